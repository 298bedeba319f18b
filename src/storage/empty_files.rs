//! Finds empty files in the metadata log at which Kafka would end, as a power loss or a repair of the file system can leave
//! them. For a snapshot, Kafka's own error does not name the file (`NoSuchElementException`).

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::Reason;
use crate::storage::file_names::{QUORUM_STATE, base_offset};
use crate::storage::refusal::StorageRefusal;

const REPLACE: &str = "replace the disk with kubectl kraftlet replace";

/// `sizes` has the files that Kafka has written in `folder`, by name.
pub(crate) fn check(folder: &Path, sizes: &BTreeMap<String, u64>) -> Vec<StorageRefusal> {
    let mut remedies = Vec::new();
    if sizes.get(QUORUM_STATE) == Some(&0) {
        remedies.push((QUORUM_STATE, format!("delete this file, which Kafka creates again, or {REPLACE}")));
    }
    // Kafka only loads the newest snapshot.
    let mut snapshots = sizes.iter().rev().filter(|(name, _)| name.ends_with(".checkpoint"));
    if let Some((newest, 0)) = snapshots.next() {
        let earlier_end = snapshots.find(|(_, size)| **size > 0).map_or(0, |(name, _)| base_offset(name));
        let first_segment = sizes.keys().find(|name| name.ends_with(".log"));
        let remedy = if first_segment.is_some_and(|name| base_offset(name) <= earlier_end) {
            format!("delete this file, as the log does not depend on it, or {REPLACE}")
        } else {
            format!("the log no longer has the records of this snapshot, so {REPLACE}")
        };
        remedies.push((newest.as_str(), remedy));
    }
    let refuse = |(name, remedy): (&str, String)| {
        let message =
            format!("{} is empty, and Kafka would exit when it reads the file; {remedy}", folder.join(name).display());
        StorageRefusal::new(Reason::MetadataFileEmpty, message)
    };
    remedies.into_iter().map(refuse).collect()
}
