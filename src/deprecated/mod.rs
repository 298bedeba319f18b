//! The spellings of earlier releases that still work: JSON keys, metric names, a settings key, a flag and a path.
//!
//! They are translated where a document, the metrics, the settings or a command line enter or leave the program, so no
//! other module has an old name. `docs/reference/deprecated.md` is generated from these tables.

pub mod reasons;
pub mod json_keys;
pub mod metrics;
pub mod settings;
pub mod flags;

/// The value of the header `x-kraftlet` in the former preStop hook, which is a GET at the read port.
pub const PRESTOP_HEADER_VALUE: &str = "prestop";

/// The path of the engine's jar in the run folder that the `CLASSPATH` of older manifests has.
pub const JAR_PATH: &str = "engine/ssl-engine.jar";
