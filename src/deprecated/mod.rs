//! The spellings of earlier releases that still work: JSON keys, metric names, a settings key, a flag and a path.
//!
//! They are translated where a document, the metrics, the settings or a command line enter or leave the program, so no
//! other module has an old name. `docs/reference/deprecated.md` is generated from these tables.

mod reasons;
mod json_keys;
mod metrics;
mod settings;
mod flags;

pub use flags::{ElectionFlags, PodFlag, PodsFlag};
pub use json_keys::{
    DOCTOR_KEYS, ORDER_KEYS, RenamedKey, STATUS_KEYS, STOP_KEYS, add_old_keys, translate_old_document,
};
pub use metrics::{METRICS, RenamedMetric};
pub use reasons::REASONS;
pub use settings::{OLD_RENEW_KEY, RENEW_KEY, add_to_schema, translate_settings};

/// The value of the header `x-kraftlet` in the former preStop hook, which is a GET at the read port.
pub const PRESTOP_HEADER_VALUE: &str = "prestop";

/// The path of the engine's jar in the run folder that the `CLASSPATH` of older manifests has.
pub const JAR_PATH: &str = "engine/ssl-engine.jar";
