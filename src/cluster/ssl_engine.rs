//! The properties and paths by which Kafka uses kraftlet's `SslEngineFactory`.
//!
//! The class (`images/ssl-engine`) follows the keystore files and reports what it has loaded. Its keys always carry a
//! listener's prefix: an unprefixed key would also apply to Kafka's own tools, which run without the jar.

use std::path::{Path, PathBuf};

use crate::cluster::listener::Listener;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};

/// The value of `ssl.engine.factory.class` (KIP-519).
pub const ENGINE_CLASS: &str = "dev.kraftlet.ssl.FileSslEngineFactory";

/// The jar with that class. `images/ssl-engine/build.sh` builds it.
pub static BUILT_IN_JAR: &[u8] = include_bytes!("../../images/ssl-engine/ssl-engine.jar");

/// The key that gives the class its report folder and its listener, as `<folder>/<listener>`.
///
/// Kafka passes a listener's own key to the class only if it defines that key, or the part after the key's first dot
/// (AbstractConfig.valuesWithPrefixOverride). So this key ends in `log.dir`. Tested with 3.9.2, 4.3.1 and 4.4.0.
const REPORT_KEY: &str = "kraftlet.log.dir";

/// The folder of the report, in the run folder. It is the only one there that Kafka writes to.
pub const REPORT_FOLDER: &str = "engine";

pub fn report_folder(run_folder: &Path) -> PathBuf {
    run_folder.join(REPORT_FOLDER)
}

/// The path of the jar, for the environment variable `CLASSPATH` of Kafka's container.
pub fn jar_path(run_folder: &Path) -> PathBuf {
    run_folder.join("ssl-engine.jar")
}

/// The file in which the engines of a node's Kafka report what they have loaded (`reload::engine`).
pub fn report_path(run_folder: &Path) -> PathBuf {
    report_folder(run_folder).join("status.jsonl")
}

/// The properties for a TLS listener, or for one to which the node only connects.
pub(crate) fn lines(listener: &Listener, run_folder: &Path) -> [PropertyLine; 2] {
    let path = report_folder(run_folder).join(listener.name.to_lowercase());
    let line = |key, value: String| PropertyLine::new(listener.property_key(key), value, PropertyOrigin::Derived);
    [line("ssl.engine.factory.class", ENGINE_CLASS.to_owned()), line(REPORT_KEY, path.display().to_string())]
}

/// Whether the properties of a node configure the engine.
pub fn is_engine_configured(lines: &[PropertyLine]) -> bool {
    lines.iter().any(|line| line.value == ENGINE_CLASS)
}
