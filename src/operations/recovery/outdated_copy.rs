//! Compares this node's copy of the metadata log with the position that kraftlet's state has for it ([`LogEnds`]).
//!
//! This file does I/O.

use std::path::Path;

use crate::base::error_chain;
use crate::operations::recovery::metadata_copy::{NodeDisks, read_valid_end};
use crate::state::{LogEnds, RecoveryRecord};
use crate::{cluster, state};

/// Why the disk counts as one that has gone back in time; `None` if it does not.
pub(super) fn outdated_cause(disks: &NodeDisks, settings: &Path, recovery: &RecoveryRecord) -> Option<String> {
    let file = state::log_ends_file(settings);
    if !file.exists() {
        return None;
    }
    // Kafka does not start with a log that cannot be read.
    let end_offset = match read_valid_end(&disks.copy_folder()).ok()?.position {
        Some(position) => position.end_offset,
        // A copy from before a recovery has been moved aside, and the partitions beside it are as old.
        None if recovery.epoch().is_some() && disks.has_data() => 0,
        // An empty disk has its own checks.
        None => return None,
    };
    let log_dir = disks.metadata_log_dir.display();
    let bytes = cluster::read_file(&file).map_err(|error| error_chain(&error));
    let recorded = match bytes.and_then(|bytes| LogEnds::decode(&bytes)) {
        Ok(ends) => ends.position(&disks.cluster_id, disks.node_id)?,
        Err(error) => return Some(format!("{log_dir} may be outdated: {} is not valid: {error}", file.display())),
    };
    // A recovery may have continued a shorter log.
    let is_of_present_history = Some(recorded.epoch) >= recovery.epoch();
    (is_of_present_history && end_offset < recorded.end_offset).then(|| {
        format!(
            "{log_dir} is outdated: its metadata log ends at offset {end_offset}, but had already reached offset {}",
            recorded.end_offset
        )
    })
}
