//! The engine's part of `init`: installs its jar, and names the environment variable that Kafka needs to load it.
//!
//! This file does I/O.

use std::io;
use std::path::Path;

use crate::base::disk::DiskStep;
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::cluster;
use crate::cluster::{BUILT_IN_JAR, PLAIN_HANDLER, TOKEN_HANDLER};
use crate::node::inputs::NodeInputs;
use crate::program::{CommandError, Exit};

/// A jar at this path is used instead of the built-in one. The help of `--engine-jar` has the path too.
const DEFAULT_JAR_PATH: &str = "/usr/share/kraftlet/ssl-engine.jar";

/// The jar has about 100 kB. A larger file than this is not kraftlet's jar.
const MAX_JAR_BYTES: usize = 512 * 1024;

/// Every jar begins with `PK\x03\x04` (APPNOTE 4.3.7).
const JAR_MAGIC: &[u8] = b"PK\x03\x04";

/// Writable for the group: Kafka writes its report here, and may run as another user of the pod's group.
const REPORT_FOLDER_MODE: u32 = 0o775;

const JAR_MODE: u32 = 0o644;

/// The environment variable for Kafka's container; `None` if the node does not use the engine.
pub fn kafka_environment(inputs: &NodeInputs) -> Option<String> {
    let jar = cluster::jar_path(&inputs.run_folder);
    cluster::is_engine_configured(&inputs.server_properties.lines).then(|| format!("CLASSPATH={}", jar.display()))
}

/// The steps that install the jar; none if the node does not use the engine. `source` is `--engine-jar`.
pub fn engine_steps(inputs: &NodeInputs, source: Option<&Path>) -> Result<Vec<DiskStep>, CommandError> {
    if !cluster::is_engine_configured(&inputs.server_properties.lines) {
        return Ok(Vec::new());
    }
    let jar = read_jar(source).map_err(|error| {
        let advice = "`reload: engine` needs kraftlet's jar; set its path with --engine-jar or KRAFTLET_ENGINE_JAR, or \
                      set neither to use the built-in jar";
        CommandError::new(Exit::ActionRequired, error.reason(), format!("{}; {advice}", error_chain(&error)))
    })?;

    // A jar has the names of its classes in plain text.
    for class in [PLAIN_HANDLER, TOKEN_HANDLER] {
        let is_needed = inputs.server_properties.lines.iter().any(|line| line.value.starts_with(class));
        if is_needed && !String::from_utf8_lossy(&jar).contains(&class.replace('.', "/")) {
            let message = format!(
                "the given jar lacks {class}: provide the jar of this release, or omit it to use the built-in jar"
            );
            return Err(CommandError::new(Exit::ActionRequired, Reason::EngineJarInvalid, message));
        }
    }
    Ok(vec![
        DiskStep::CreateDir { path: cluster::report_folder(&inputs.run_folder), mode: REPORT_FOLDER_MODE },
        DiskStep::replace(cluster::jar_path(&inputs.run_folder), jar, JAR_MODE),
    ])
}

/// The jar for Kafka: the file `source`; without it, the file at the default path, or else the built-in jar.
pub fn read_jar(source: Option<&Path>) -> Result<Vec<u8>, ReportedError> {
    match source {
        Some(path) => read_jar_file(path),
        None => read_optional_jar(Path::new(DEFAULT_JAR_PATH)),
    }
}

/// Only a missing file selects the built-in jar. Anything else at `path` was put there in order to be used.
fn read_optional_jar(path: &Path) -> Result<Vec<u8>, ReportedError> {
    match path.symlink_metadata() {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(BUILT_IN_JAR.to_vec())
        }
        _ => read_jar_file(path),
    }
}

fn read_jar_file(path: &Path) -> Result<Vec<u8>, ReportedError> {
    let bytes = cluster::read_file(path)
        .map_err(|error| ReportedError::new(Reason::EngineJarUnreadable, error_chain(&error)))?;
    if bytes.len() > MAX_JAR_BYTES || !bytes.starts_with(JAR_MAGIC) {
        let message = format!("{} is not the jar of kraftlet's engine", path.display());
        return Err(ReportedError::new(Reason::EngineJarInvalid, message));
    }
    Ok(bytes.to_vec())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::base::HasReason;

    #[test]
    fn file_at_the_default_path_replaces_the_built_in_jar() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("ssl-engine.jar");
        let read = || read_optional_jar(&path).map_err(|error| error.reason());
        assert_eq!(read(), Ok(BUILT_IN_JAR.to_vec()));
        std::os::unix::fs::symlink("mounted.jar", &path).unwrap();
        assert_eq!(read(), Err(Reason::EngineJarUnreadable));
        fs::write(folder.path().join("mounted.jar"), "text").unwrap();
        assert_eq!(read(), Err(Reason::EngineJarInvalid));
        fs::write(folder.path().join("mounted.jar"), b"PK\x03\x04 mounted").unwrap();
        assert_eq!(read(), Ok(b"PK\x03\x04 mounted".to_vec()));
    }
}
