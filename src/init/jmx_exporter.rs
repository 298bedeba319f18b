//! Copies the Prometheus JMX exporter from kraftlet's image to the run folder, which Kafka's container mounts.
//!
//! This file does I/O.

use std::fs;
use std::path::Path;

use crate::base::Reason;
use crate::base::disk::DiskStep;
use crate::cluster::JMX_FILES;
use crate::program::{CommandError, Exit};

const MODE: u32 = 0o644;

/// `source` is `--jmx-exporter`.
pub(crate) fn copy_steps(source: Option<&Path>, run_folder: &Path) -> Result<Vec<DiskStep>, CommandError> {
    let Some(source) = source else { return Ok(Vec::new()) };
    let mut steps = Vec::new();
    for name in JMX_FILES {
        let path = source.join(name);
        let content = fs::read(&path).map_err(|error| {
            let message = format!("cannot read {} for Kafka's own metrics: {error}", path.display());
            CommandError::new(Exit::ActionRequired, Reason::FileUnreadable, message)
        })?;
        steps.push(DiskStep::replace(run_folder.join(name), content, MODE));
    }
    Ok(steps)
}
