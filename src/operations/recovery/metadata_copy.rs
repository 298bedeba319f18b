//! Reads the position of a log from its files, checks a copy of the metadata log, and reports the disks of a node.
//!
//! A segment may have 1 GiB. Only the batches after the last entry of its index are read for a position, and only the
//! newest snapshot and the batches after it for a check. Kafka needs no more than that, so that is all that a seed has.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use serde::Deserialize;
use zeroize::Zeroizing;

use crate::base::disk::SymlinkHandling;
use crate::base::{disk, error_chain};
use crate::kafka::{ClusterId, LogBatch, METADATA_PARTITION, MetaProperties, NodeId};
use crate::operations::recovery::messages::{
    DiskReport, IntactCopy, MAX_SEED_CHUNK_BYTES, MetadataCopy, SeedChunk, SeedPiece,
};
use crate::state::LogPosition;
use crate::storage::META_PROPERTIES;
use crate::{kafka, storage};

/// The log directories of this node.
#[derive(Debug, Clone)]
pub struct NodeDisks {
    pub node_id: NodeId,
    pub cluster_id: ClusterId,
    pub metadata_log_dir: PathBuf,
    /// The directories for partitions; empty on a dedicated controller.
    pub log_dirs: Vec<PathBuf>,
}

/// Where a log ends when Kafka has cut off what is not valid.
pub(super) struct ValidEnd {
    /// `None` if it has no records.
    pub position: Option<LogPosition>,
    /// Set if that is more than a write that was interrupted.
    defect: Option<String>,
}

/// The segments of a log by their base offsets, and its snapshots.
#[derive(Default)]
struct LogFiles {
    segments: BTreeSet<i64>,
    snapshots: BTreeMap<i64, LogPosition>,
}

struct BatchReader {
    file: BufReader<File>,
    /// The end of the last valid batch in the file.
    valid_bytes: u64,
    length: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QuorumStateFile {
    leader_epoch: i32,
}

/// `meta.properties`, `quorum-state` and the note of a recovery have some hundred bytes.
pub(crate) const MAX_SMALL_FILE_BYTES: u64 = 1 << 20;

/// A write that was cut off has left at most one batch (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
const MAX_TORN_BYTES: u64 = 8 << 20;

const READ_BUFFER_BYTES: usize = 64 << 10;

impl NodeDisks {
    /// An error is part of the report, so this function does not fail.
    pub fn report(&self) -> DiskReport {
        self.try_report().unwrap_or_else(|error| DiskReport {
            copy: MetadataCopy::Unreadable(format!("{}: {}", self.metadata_log_dir.display(), error_chain(&error))),
            directory_id: None,
            election_epoch: 0,
            has_data: false,
            is_outdated: false,
            remaining_partitions: None,
            copied_from: None,
            partitions_changed_at_ms: None,
        })
    }

    /// Whether all directories for partitions are formatted, and any of them has one. A broken disk counts as formatted,
    /// because Kafka leaves its replicas offline.
    pub fn has_data(&self) -> bool {
        let is_unformatted = |dir: &PathBuf| matches!(dir.join(META_PROPERTIES).try_exists(), Ok(false));
        !self.log_dirs.iter().any(is_unformatted) && self.partitions().next().is_some()
    }

    /// The position of this broker's replica of a partition, such as `orders-0`; `None` if it has no records.
    pub fn replica_position(&self, partition: &str) -> io::Result<Option<LogPosition>> {
        let folder = self.log_dirs.iter().map(|dir| dir.join(partition)).find(|folder| folder.is_dir());
        folder.map_or(Ok(None), |folder| read_position(&folder))
    }

    pub fn read_seed(&self, file: &str, start: u64, length: u64) -> io::Result<SeedChunk> {
        check_log_file_name(file)?;
        if length > MAX_SEED_CHUNK_BYTES {
            return Err(invalid(format!("{length} bytes were requested, expected at most {MAX_SEED_CHUNK_BYTES}")));
        }
        let mut file = open(&self.copy_folder().join(file))?;
        file.seek(SeekFrom::Start(start))?;
        let mut bytes = Zeroizing::new(vec![0; usize::try_from(length).unwrap_or_default()]);
        file.read_exact(&mut bytes)?;
        Ok(SeedChunk(bytes))
    }

    pub(crate) fn copy_folder(&self) -> PathBuf {
        self.metadata_log_dir.join(METADATA_PARTITION)
    }

    /// `None` if the metadata log directory is not formatted. It is an error if it belongs to another node, or if it has
    /// data of an unknown one.
    pub(crate) fn identity(&self) -> io::Result<Option<MetaProperties>> {
        let Some(bytes) = read_small_file(&self.metadata_log_dir.join(META_PROPERTIES))? else {
            let has_partitions = partitions_in(&self.metadata_log_dir).next().is_some();
            if has_partitions || storage::has_metadata_records(&self.metadata_log_dir) {
                return Err(invalid(format!("it has data, but no {META_PROPERTIES}")));
            }
            return Ok(None);
        };
        let meta = MetaProperties::decode(&bytes).map_err(invalid)?;
        if meta.node_id != self.node_id || meta.cluster_id != self.cluster_id.as_str() {
            return Err(invalid("it belongs to another node or cluster"));
        }
        Ok(Some(meta))
    }

    fn try_report(&self) -> io::Result<DiskReport> {
        let identity = self.identity()?;
        let copy = read_copy(&self.copy_folder());
        // Kafka does not start with a file that it cannot parse, so such a file has no epoch that matters.
        let state = read_small_file(&self.copy_folder().join("quorum-state"))?;
        let state = state.and_then(|bytes| serde_json::from_slice::<QuorumStateFile>(&bytes).ok());
        Ok(DiskReport {
            directory_id: identity.and_then(|meta| meta.directory_id),
            election_epoch: state.map_or(0, |state| state.leader_epoch),
            has_data: self.has_data(),
            is_outdated: false,
            remaining_partitions: None,
            copied_from: None,
            partitions_changed_at_ms: if copy.intact().is_some() { None } else { self.partitions_changed_at_ms() },
            copy,
        })
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = PathBuf> {
        self.log_dirs.iter().flat_map(|dir| partitions_in(dir))
    }

    /// Kafka writes these two files when it creates a partition, and when the partition gets a new leader epoch.
    fn partitions_changed_at_ms(&self) -> Option<i64> {
        let files = self
            .partitions()
            .flat_map(|partition| ["partition.metadata", "leader-epoch-checkpoint"].map(|name| partition.join(name)));
        let newest = files.filter_map(|file| file.metadata().ok()?.modified().ok()).max()?;
        newest.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
    }
}

/// The position of the log in `folder`, without a last batch that was cut off; `None` if it has no records.
///
/// The error has the kind `InvalidData` if the end of the log is damaged.
pub(super) fn read_position(folder: &Path) -> io::Result<Option<LogPosition>> {
    let ValidEnd { position, defect } = read_valid_end(folder)?;
    defect.map_or(Ok(position), |defect| Err(invalid(defect)))
}

pub(super) fn read_valid_end(folder: &Path) -> io::Result<ValidEnd> {
    let files = LogFiles::list(folder)?;
    let mut position = None;
    let mut defect = None;
    for base_offset in files.segments.iter().rev() {
        let mut segment = BatchReader::open_segment(folder, *base_offset, i64::MAX)?;
        while let Some(batch) = segment.next()? {
            position = Some(LogPosition { epoch: batch.leader_epoch, end_offset: batch.end_offset });
        }
        if defect.is_none() && segment.has_later_batches()? {
            defect = Some(format!("{} is damaged at byte {}", segment_name(*base_offset), segment.valid_bytes));
        }
        if position.is_some() {
            break;
        }
    }
    Ok(ValidEnd { position: position.max(files.newest_snapshot()), defect })
}

/// Reads the position of a metadata log, and checks the checksums and offsets of all that a seed would have.
pub fn read_copy(folder: &Path) -> MetadataCopy {
    match read_position(folder) {
        Err(error) => MetadataCopy::Unreadable(error_chain(&error)),
        Ok(None) => MetadataCopy::Empty,
        Ok(Some(position)) => match check_copy(folder, position) {
            Ok(copy) => MetadataCopy::Intact(copy),
            Err(error) => MetadataCopy::Damaged { position, defect: error_chain(&error) },
        },
    }
}

/// Kafka itself would become the leader with a hole in its log.
fn check_copy(folder: &Path, end: LogPosition) -> io::Result<IntactCopy> {
    let files = LogFiles::list(folder)?;
    let position = files.newest_snapshot().unwrap_or(LogPosition { epoch: 0, end_offset: 0 });
    let mut copy = IntactCopy { position, written_at_ms: 0, voters: Vec::new(), pieces: Vec::new() };
    if position.end_offset > 0 {
        check_snapshot(folder, &mut copy)?;
    }
    // A node that was killed after it had fetched a snapshot still has its older log, which Kafka drops.
    if position < end {
        let first = files.segments.range(..=position.end_offset).next_back().copied().unwrap_or_default();
        for base_offset in files.segments.range(first..) {
            check_segment(folder, *base_offset, &mut copy)?;
        }
    }
    if copy.position < end {
        return Err(invalid(format!("the log has no valid batch at offset {}", copy.position.end_offset)));
    }
    Ok(copy)
}

fn check_snapshot(folder: &Path, copy: &mut IntactCopy) -> io::Result<()> {
    let name = format!("{:020}-{:010}.checkpoint", copy.position.end_offset, copy.position.epoch);
    let mut snapshot = BatchReader::open(&folder.join(&name))?;
    let mut has_footer = false;
    while let Some(batch) = snapshot.next()? {
        has_footer = batch.is_snapshot_footer;
        add_batch(copy, batch);
    }
    if !has_footer || snapshot.valid_bytes < snapshot.length {
        return Err(invalid(format!("{name} is damaged at byte {}", snapshot.valid_bytes)));
    }
    copy.pieces.push(SeedPiece { file: name.clone(), start: 0, length: snapshot.length, seed_file: name });
    Ok(())
}

/// Adds the batches of a segment that follow the position of `copy`.
fn check_segment(folder: &Path, base_offset: i64, copy: &mut IntactCopy) -> io::Result<()> {
    let first_offset = copy.position.end_offset;
    let mut segment = BatchReader::open_segment(folder, base_offset, first_offset)?;
    let mut length = 0;
    while let Some(batch) = segment.next()? {
        if length == 0 && batch.end_offset <= first_offset {
            continue;
        }
        // The checksum covers neither the offset nor the epoch.
        if batch.base_offset != copy.position.end_offset || batch.leader_epoch < copy.position.epoch {
            return Err(invalid(format!("the log has no valid batch at offset {}", copy.position.end_offset)));
        }
        length += batch.bytes;
        copy.position = LogPosition { epoch: batch.leader_epoch, end_offset: batch.end_offset };
        add_batch(copy, batch);
    }
    if length > 0 {
        let start = segment.valid_bytes - length;
        copy.pieces.push(SeedPiece {
            file: segment_name(base_offset),
            start,
            length,
            seed_file: segment_name(first_offset),
        });
    }
    Ok(())
}

fn add_batch(copy: &mut IntactCopy, batch: LogBatch) {
    copy.written_at_ms = copy.written_at_ms.max(batch.max_timestamp_ms);
    if let Some(voters) = batch.voters {
        copy.voters = voters;
    }
}

impl LogFiles {
    /// Empty if the folder does not exist.
    fn list(folder: &Path) -> io::Result<Self> {
        let mut files = Self::default();
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
            entries => entries?,
        };
        for entry in entries {
            let name = entry?.file_name();
            let name = name.to_string_lossy();
            files.segments.extend(parse_segment_name(&name));
            files.snapshots.extend(parse_snapshot_name(&name).map(|position| (position.end_offset, position)));
        }
        Ok(files)
    }

    /// Not the one that a format writes: the first leader has repeated its content in the log.
    fn newest_snapshot(&self) -> Option<LogPosition> {
        self.snapshots.range(1..).next_back().map(|(_, position)| *position)
    }
}

impl BatchReader {
    fn open(path: &Path) -> io::Result<Self> {
        let file = open(path)?;
        Ok(Self {
            length: file.metadata()?.len(),
            file: BufReader::with_capacity(READ_BUFFER_BYTES, file),
            valid_bytes: 0,
        })
    }

    /// Opens a segment at a batch that does not begin after `offset`. Its index is only a hint: Kafka does not sync it.
    fn open_segment(folder: &Path, base_offset: i64, offset: i64) -> io::Result<Self> {
        let path = folder.join(segment_name(base_offset));
        let mut segment = Self::open(&path)?;
        let index = open(&path.with_extension("index"));
        let hint = index.map_or(0, |index| storage::indexed_position(index, offset.saturating_sub(base_offset)));
        segment.seek(hint)?;
        let is_correct = segment.next()?.is_some_and(|batch| batch.base_offset <= offset);
        segment.seek(if is_correct { hint } else { 0 })?;
        Ok(segment)
    }

    fn seek(&mut self, position: u64) -> io::Result<()> {
        self.valid_bytes = self.file.seek(SeekFrom::Start(position))?;
        Ok(())
    }

    fn next(&mut self) -> io::Result<Option<LogBatch>> {
        let batch = kafka::read_batch(&mut self.file, self.length.saturating_sub(self.valid_bytes))?;
        self.valid_bytes += batch.as_ref().map_or(0, |batch| batch.bytes);
        Ok(batch)
    }

    /// After the last valid batch: whether the rest of the file is more than a write that was cut off.
    fn has_later_batches(&mut self) -> io::Result<bool> {
        let remaining = self.length.saturating_sub(self.valid_bytes);
        if remaining > MAX_TORN_BYTES {
            return Ok(true);
        }
        self.seek(self.valid_bytes)?;
        let mut rest = Zeroizing::new(vec![0; usize::try_from(remaining).unwrap_or_default()]);
        self.file.read_exact(&mut rest)?;
        Ok(kafka::contains_batch(&rest))
    }
}

pub(crate) fn segment_name(base_offset: i64) -> String {
    format!("{base_offset:020}.log")
}

/// A name from a request must be that of a segment or a snapshot, and so cannot lead to another folder.
pub(crate) fn check_log_file_name(name: &str) -> io::Result<()> {
    if parse_segment_name(name).is_some() || parse_snapshot_name(name).is_some() {
        return Ok(());
    }
    Err(invalid("the file is neither a segment nor a snapshot"))
}

/// `None` if the file does not exist.
pub(crate) fn read_small_file(path: &Path) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
    match disk::read(path, SymlinkHandling::Refuse, MAX_SMALL_FILE_BYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some),
    }
}

pub(crate) fn invalid(defect: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, defect)
}

fn parse_segment_name(name: &str) -> Option<i64> {
    name.strip_suffix(".log")?.parse().ok().filter(|offset| *offset >= 0)
}

fn parse_snapshot_name(name: &str) -> Option<LogPosition> {
    let (end_offset, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
    Some(LogPosition { epoch: epoch.parse().ok()?, end_offset: end_offset.parse().ok()? })
}

fn partitions_in(log_dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(log_dir).into_iter().flatten().flatten();
    entries.filter(|entry| storage::is_partition(&entry.file_name().to_string_lossy())).map(|entry| entry.path())
}

fn open(path: &Path) -> io::Result<File> {
    let not_regular = || io::Error::other(format!("{} is not a regular file", path.display()));
    disk::open_regular(path, SymlinkHandling::Refuse)?.ok_or_else(not_regular)
}
