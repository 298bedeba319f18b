//! The engine's part of `init`: installs its jar, and names the environment variable that Kafka needs to load it.

use std::path::Path;

use crate::cluster::{io as cluster_io, ssl_engine};
use crate::disk::step::DiskStep;
use crate::program::command_error::{CommandError, Exit, error_chain};
use crate::program::inputs::NodeInputs;
use crate::reason::Reason;

/// The jar has about 20 kB. A larger file than this is not kraftlet's jar.
const MAX_JAR_BYTES: usize = 512 * 1024;

/// Every jar begins with `PK\x03\x04` (APPNOTE 4.3.7).
const JAR_MAGIC: &[u8] = b"PK\x03\x04";

/// Writable for the group: Kafka writes its report here, and may run as another user of the pod's group.
const REPORT_FOLDER_MODE: u32 = 0o775;

const JAR_MODE: u32 = 0o644;

/// The environment variable for Kafka's container; `None` if the node does not use the engine.
pub fn kafka_environment(inputs: &NodeInputs) -> Option<String> {
    let jar = ssl_engine::jar_path(&inputs.run_folder);
    ssl_engine::is_configured(&inputs.server_properties.lines).then(|| format!("CLASSPATH={}", jar.display()))
}

/// The steps that install the jar; none if the node does not use the engine.
pub fn steps(inputs: &NodeInputs, source: &Path) -> Result<Vec<DiskStep>, CommandError> {
    if !ssl_engine::is_configured(&inputs.server_properties.lines) {
        return Ok(Vec::new());
    }
    let failure = |reason, message: String| {
        let advice = "`reload: engine` needs kraftlet's jar; set its path with --engine-jar or KRAFTLET_ENGINE_JAR, or \
                      set `reload: adminApi`";
        CommandError::new(Exit::ActionRequired, reason, format!("{message}; {advice}"))
    };
    let bytes = cluster_io::read(source).map_err(|error| failure(Reason::EngineJarUnreadable, error_chain(&error)))?;
    if bytes.len() > MAX_JAR_BYTES || !bytes.starts_with(JAR_MAGIC) {
        let found = format!("{} is not the jar of kraftlet's engine", source.display());
        return Err(failure(Reason::EngineJarInvalid, found));
    }
    Ok(vec![
        DiskStep::CreateDir { path: ssl_engine::report_folder(&inputs.run_folder), mode: REPORT_FOLDER_MODE },
        DiskStep::replace(ssl_engine::jar_path(&inputs.run_folder), bytes.to_vec(), JAR_MODE),
    ])
}
