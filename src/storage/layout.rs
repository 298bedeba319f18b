//! The files that a format writes, by Kafka version and role, and the steps that write them.
//!
//! Up to Kafka 4.3 each directory has a `bootstrap.checkpoint`. In a dynamic quorum with initial voters, the metadata
//! log directory also has a first snapshot with these voters only. Since 4.4 (KIP-1170) there is no
//! `bootstrap.checkpoint`, and the metadata log directory of each controller has a first snapshot with the bootstrap
//! records. See `Formatter.doFormat` of each release.
//!
//! In each directory `meta.properties` is written last, so its presence proves that the other files are complete.
//! Kafka's tool only flushes this file and the first snapshot; kraftlet flushes each file before the next step.

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::base::disk::{DiskStep, FileContent, parent_dir};
use crate::kafka;
use crate::kafka::{
    BOOTSTRAP_CHECKPOINT, DirectoryId, FIRST_SNAPSHOT, InitialVoter, KafkaVersion, METADATA_PARTITION, MetaProperties,
};
use crate::storage::desired::DesiredStorage;
use crate::storage::file_names;
use crate::storage::observed::{LogDirState, MetadataLog, ObservedLogDir, ProcessUser};

/// As Kafka's tool, which uses the default umask, and makes the first snapshot read-only for its owner
/// (`FileRawSnapshotWriter.freeze`).
const DIRECTORY_MODE: u32 = 0o755;
const FILE_MODE: u32 = 0o644;
pub(super) const SNAPSHOT_MODE: u32 = 0o400;

/// The steps that format `dir`. `voters` are those in the first snapshot, if a dynamic quorum is formed with known
/// voters. `now` is written to the files.
pub(crate) fn steps(
    dir: &ObservedLogDir,
    directory_id: DirectoryId,
    voters: Option<&[InitialVoter]>,
    process: ProcessUser,
    desired: &DesiredStorage,
    now: SystemTime,
) -> Vec<DiskStep> {
    let path = &dir.path;
    let now_ms = now.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis());
    let now_ms = i64::try_from(now_ms).unwrap_or(i64::MAX);
    let mut steps = directory_steps(dir);
    if desired.is_metadata_log_dir(path)
        && let Some(bytes) = first_snapshot(voters, desired, now_ms)
    {
        let partition = path.join(METADATA_PARTITION);
        let existing = dir.contents().map(|contents| &contents.metadata_log);
        // Only the owner of an existing directory can set its mode.
        if !matches!(existing, Some(MetadataLog::Present { access, .. }) if access.uid != process.uid) {
            steps.push(DiskStep::CreateDir { path: partition.clone(), mode: DIRECTORY_MODE });
        }
        steps.push(DiskStep::ReplaceFile {
            path: partition.join(FIRST_SNAPSHOT),
            temporary_name: file_names::FIRST_SNAPSHOT_TEMPORARY.to_owned(),
            content: FileContent::new(bytes),
            mode: SNAPSHOT_MODE,
        });
    }
    if !has_bootstrap_in_snapshot(desired.reading_release()) {
        let bytes = kafka::encode_bootstrap_checkpoint(&desired.bootstrap_records, now_ms);
        steps.push(DiskStep::replace(path.join(BOOTSTRAP_CHECKPOINT), bytes, FILE_MODE));
    }
    let meta = MetaProperties {
        cluster_id: desired.cluster_id.as_str().to_owned(),
        node_id: desired.node_id,
        directory_id: Some(directory_id.uuid()),
    };
    steps.push(DiskStep::replace(path.join(file_names::META_PROPERTIES), meta.encode(now), FILE_MODE));
    steps
}

/// Whether the Kafka release reads the bootstrap records from the first snapshot (KIP-1170). Older releases ignore
/// them there and would use their newest metadata version. Newer releases support both layouts.
pub(crate) fn has_bootstrap_in_snapshot(release: KafkaVersion) -> bool {
    release.is_at_least(4, 4)
}

fn first_snapshot(voters: Option<&[InitialVoter]>, desired: &DesiredStorage, now_ms: i64) -> Option<Vec<u8>> {
    let kraft_version = if desired.initial_voters.is_some() { 1 } else { 0 };
    let has_records = has_bootstrap_in_snapshot(desired.reading_release()) && desired.roles.is_controller();
    let records = if has_records { desired.bootstrap_records.as_slice() } else { &[] };
    (has_records || voters.is_some())
        .then(|| kafka::encode_first_snapshot(Some(kraft_version), voters, records, now_ms))
}

/// Creates the directory. If an interrupted run may have created it, its name is flushed to the disk.
fn directory_steps(dir: &ObservedLogDir) -> Vec<DiskStep> {
    if let LogDirState::Missing { missing_directories, .. } = &dir.state {
        let create = |path: &PathBuf| DiskStep::CreateDir { path: path.clone(), mode: DIRECTORY_MODE };
        return missing_directories.iter().map(create).collect();
    }
    let is_perhaps_new = dir.contents().is_some_and(|contents| contents.is_perhaps_new);
    Vec::from_iter(is_perhaps_new.then(|| DiskStep::SyncDir { path: parent_dir(&dir.path).to_owned() }))
}
