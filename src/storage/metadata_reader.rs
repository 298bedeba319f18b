//! Reads records from the newest snapshot of a metadata log, and from the log after it. Kafka may run meanwhile.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use crate::base::disk;
use crate::base::disk::SymlinkHandling;
use crate::kafka::{MetadataRecord, MetadataVersion, ScramCredential, ScramLogin};
use crate::storage::file_names::base_offset;
use crate::storage::finalized_level;

struct MetadataFiles {
    snapshot: Option<(PathBuf, File)>,
    snapshot_end: i64,
    /// Each is positioned at `snapshot_end`, or shortly before it.
    segments: Vec<File>,
}

/// `KafkaRaftClient.MAX_BATCH_SIZE_BYTES`.
const WHOLE_BATCH_BYTES: usize = 8 << 20;

/// The credential of each login, or `None` for a login that was deleted after the snapshot. Returns `None` without a log.
pub fn read_scram_credentials(partition: &Path) -> Option<BTreeMap<ScramLogin, Option<ScramCredential>>> {
    let MetadataFiles { snapshot, snapshot_end, segments } = open_files(partition)?;
    let mut found = BTreeMap::from_iter(snapshot.into_iter().flat_map(|(_, file)| scram_changes(file, 0)));
    found.extend(segments.into_iter().flat_map(|file| scram_changes(file, snapshot_end)));
    Some(found)
}

/// The newest snapshot, if it lacks logins that the log after it deletes, and those logins.
pub(super) fn read_dangling_deletions(partition: &Path) -> Option<(PathBuf, Vec<ScramLogin>)> {
    let MetadataFiles { snapshot, snapshot_end, segments } = open_files(partition)?;
    let (path, file) = snapshot?;
    let mut first_changes = BTreeMap::new();
    for segment in segments {
        for (login, credential) in scram_changes(segment.take(finalized_level::MAX_BYTES), snapshot_end) {
            first_changes.entry(login).or_insert(credential);
        }
    }
    first_changes.retain(|_, credential| credential.is_none());
    if !first_changes.is_empty() {
        for (login, _) in scram_changes(file, 0) {
            first_changes.remove(&login);
        }
    }
    (!first_changes.is_empty()).then(|| (path, first_changes.into_keys().collect()))
}

/// Reads only the parts that [`finalized_level`] describes.
pub(super) fn read_metadata_version(partition: &Path) -> Option<MetadataVersion> {
    let MetadataFiles { snapshot, snapshot_end, segments } = open_files(partition)?;
    let mut remaining_bytes = finalized_level::MAX_BYTES;
    let mut latest =
        snapshot.and_then(|(_, file)| finalized_level::finalized_levels(file.take(remaining_bytes), 0).next());
    for segment in segments {
        let mut log = segment.take(remaining_bytes);
        latest = finalized_level::finalized_levels(&mut log, snapshot_end).last().or(latest);
        remaining_bytes = log.limit();
    }
    latest
}

fn scram_changes(log: impl Read, first_offset: i64) -> impl Iterator<Item = (ScramLogin, Option<ScramCredential>)> {
    finalized_level::metadata_records(log, first_offset, WHOLE_BATCH_BYTES)
        .filter_map(MetadataRecord::into_scram_change)
}

fn open_files(partition: &Path) -> Option<MetadataFiles> {
    let entries = fs::read_dir(partition).ok()?.flatten();
    let names: BTreeSet<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    let open = |name: &str| disk::open_regular(&partition.join(name), SymlinkHandling::Refuse).ok().flatten();
    let snapshot = names.iter().rfind(|name| name.ends_with(".checkpoint"));
    let snapshot_end = snapshot.map_or(0, |name| base_offset(name));

    let segments: Vec<_> = names.iter().filter(|name| name.ends_with(".log")).collect();
    // The snapshot may end inside a segment.
    let first = segments.partition_point(|name| base_offset(name) <= snapshot_end).saturating_sub(1);
    let open_segment = |name: &String| {
        let relative_offset = snapshot_end.saturating_sub(base_offset(name));
        let index = open(&name.replace(".log", ".index"));
        let position = index.map_or(0, |index| finalized_level::indexed_position(index, relative_offset));
        let mut segment = open(name)?;
        segment.seek(SeekFrom::Start(position)).ok()?;
        Some(segment)
    };
    let segments = segments.into_iter().skip(first).filter_map(open_segment).collect();
    Some(MetadataFiles {
        snapshot: snapshot.and_then(|name| Some((partition.join(name), open(name)?))),
        snapshot_end,
        segments,
    })
}
