//! Checks each log directory by itself: does it belong to this node, is it formatted, and may it be formatted?

use std::path::Path;

use crate::base::{Finding, Reason};
use crate::kafka;
use crate::kafka::{BOOTSTRAP_CHECKPOINT, Checkpoint, FIRST_SNAPSHOT, METADATA_PARTITION, MetaProperties};
use crate::storage::desired::{ClusterFormation, DesiredStorage};
use crate::storage::observed::{
    DirectoryAccess, LogDirContents, LogDirState, MetadataLog, ObservedFile, ObservedLogDir, ObservedStorage,
    WriteAccess,
};
use crate::storage::quorum_query::{QuorumQueryResponse, has_leader};
use crate::storage::refusal::StorageRefusal;

/// The inputs of a plan, and what has been found in them so far.
#[derive(Debug)]
pub struct StorageCheck<'a> {
    pub observed: &'a ObservedStorage,
    pub desired: &'a DesiredStorage,
    pub responses: &'a [QuorumQueryResponse],
    pub refusals: Vec<StorageRefusal>,
    pub notes: Vec<Finding>,
}

/// The status of a directory without refusals.
#[derive(Debug, Clone)]
pub enum LogDirStatus {
    /// Formatted for this node and cluster. It is not changed.
    Formatted(MetaProperties),
    Unformatted,
    /// On a disk with I/O errors. Kafka continues without such a directory if it has others (KIP-112), so one broken
    /// disk of many does not prevent the start of the node.
    Failing(String),
}

#[derive(Debug, Clone)]
pub(crate) struct InspectedLogDir<'a> {
    pub dir: &'a ObservedLogDir,
    pub status: LogDirStatus,
}

/// Whether nothing shows that the cluster has formed: no mark, no other node, and no record on these disks.
pub fn is_new_cluster(observed: &ObservedStorage, desired: &DesiredStorage, responses: &[QuorumQueryResponse]) -> bool {
    desired.formation == ClusterFormation::NeverFormed && !has_leader(responses) && !observed.has_records()
}

impl InspectedLogDir<'_> {
    pub(crate) fn meta_properties(&self) -> Option<&MetaProperties> {
        let LogDirStatus::Formatted(meta) = &self.status else { return None };
        Some(meta)
    }
}

impl<'a> StorageCheck<'a> {
    pub fn new(
        observed: &'a ObservedStorage,
        desired: &'a DesiredStorage,
        responses: &'a [QuorumQueryResponse],
    ) -> Self {
        Self { observed, desired, responses, refusals: Vec::new(), notes: Vec::new() }
    }

    pub(crate) fn is_new_cluster(&self) -> bool {
        is_new_cluster(self.observed, self.desired, self.responses)
    }

    pub fn refuse(&mut self, reason: Reason, message: String) {
        self.refusals.push(StorageRefusal::new(reason, message));
    }

    /// Refuses a log directory. `found` continues a sentence about it.
    pub fn refuse_dir(&mut self, path: &Path, reason: Reason, found: &str) {
        self.refuse(reason, format!("log directory {} {found}", path.display()));
    }

    pub fn note(&mut self, reason: Reason, message: String) {
        self.notes.push(Finding::note(reason, message));
    }

    /// The status of one directory, or `None` if it is refused.
    pub fn inspect(&mut self, dir: &ObservedLogDir) -> Option<LogDirStatus> {
        let path = &dir.path;
        let previous = self.refusals.len();
        let mut status = LogDirStatus::Unformatted;
        match &dir.state {
            LogDirState::NotADirectory(file) => {
                let (path, file) = (path.display(), file.display());
                self.refuse(
                    Reason::LogDirNotADirectory,
                    format!(
                        "log directory {path}: {file} is a file, expected a directory; move the file away, or correct \
                         the path in the settings"
                    ),
                );
            }
            // For example a volume that is not mounted, or a copied link.
            LogDirState::DanglingLink(target) => {
                let found = format!("is a symbolic link to {}, which does not exist", target.display());
                self.refuse_dir(path, Reason::LogDirLinkBroken, &found);
            }
            LogDirState::Unreadable(error) => self.refuse_unreadable(path, error),
            LogDirState::Failing(error) => status = LogDirStatus::Failing(error.clone()),
            LogDirState::Missing { ancestor, access, .. } => self.check_write_access(path, ancestor, access),
            LogDirState::Present(contents) => {
                self.check_sub_directories(path, contents);
                match &contents.meta_properties {
                    ObservedFile::Absent => self.check_unformatted(path, contents),
                    ObservedFile::Unusable(error) => self.refusals.push(error.clone()),
                    ObservedFile::Read(content) => {
                        status = LogDirStatus::Formatted(self.inspect_identity(path, content.bytes())?);
                    }
                }
            }
        }
        (self.refusals.len() == previous).then_some(status)
    }

    pub fn refuse_unreadable(&mut self, path: &Path, error: &str) {
        let uid = self.observed.process.uid;
        self.refuse_dir(path, Reason::LogDirUnreadable, &format!("cannot be read by uid {uid}: {error}"));
    }

    /// Checks both checkpoints of a formatted metadata log directory, which Kafka reads at every start. Returns the
    /// first snapshot, at offset 0 and epoch 0.
    pub fn inspect_checkpoints(&mut self, path: &Path, contents: &LogDirContents) -> Option<Checkpoint> {
        match &contents.metadata_log {
            MetadataLog::Unusable(error) => self.refusals.push(error.clone()),
            MetadataLog::Present { empty_files, .. } => self.refusals.extend(empty_files.iter().cloned()),
            MetadataLog::Absent => {}
        }
        self.decode_checkpoint(&path.join(BOOTSTRAP_CHECKPOINT), &contents.bootstrap_checkpoint);
        let first_snapshot = path.join(METADATA_PARTITION).join(FIRST_SNAPSHOT);
        self.decode_checkpoint(&first_snapshot, contents.first_snapshot())
    }

    /// Refuses a checkpoint at which Kafka would stop, or with which it would start with other records.
    fn decode_checkpoint(&mut self, path: &Path, file: &ObservedFile) -> Option<Checkpoint> {
        match file {
            ObservedFile::Absent => return None,
            ObservedFile::Unusable(error) => self.refusals.push(error.clone()),
            ObservedFile::Read(content) => match kafka::decode_checkpoint(content.bytes()) {
                Ok(checkpoint) => return Some(checkpoint),
                Err(error) => self.refusals.push(error.context(format!("{} cannot be used", path.display()))),
            },
        }
        None
    }

    fn check_sub_directories(&mut self, path: &Path, contents: &LogDirContents) {
        let desired = self.desired;
        // `metadata.log.dir` was changed without moving the data.
        if !desired.is_metadata_log_dir(path) && !matches!(contents.metadata_log, MetadataLog::Absent) {
            let (log, wanted) = (METADATA_PARTITION, desired.metadata_log_dir.display());
            let found =
                format!("holds the metadata log {log}, but storage.metadataLogDir is {wanted}; correct the setting");
            self.refuse_dir(path, Reason::MetadataLogMisplaced, &found);
        }
        // `LogManager` does not read a controller's directory, so this may be the root of a volume.
        if !desired.is_read_by_log_manager(path) {
            return;
        }
        if contents.has_lost_and_found {
            let found = format!(
                "holds lost+found, so it is the root of a file system, but a broker allows only partition directories \
                 there; for a new cluster, use a subdirectory such as {}; for a cluster with data, add an init \
                 container that runs rmdir on lost+found",
                path.join("kafka").display()
            );
            self.refuse_dir(path, Reason::LogDirIsVolumeRoot, &found);
        }
        if !contents.foreign.is_empty() {
            let names = &contents.foreign;
            let found = format!(
                "holds {names}, but a broker allows only partition directories (<topic>-<n>) there; move the other \
                 folders elsewhere"
            );
            self.refuse_dir(path, Reason::LogDirContentUnexpected, &found);
        }
    }

    /// Checks the content of `meta.properties`. `None` if it cannot be decoded.
    fn inspect_identity(&mut self, path: &Path, meta_properties: &[u8]) -> Option<MetaProperties> {
        let desired = self.desired;
        let message = format!("the identity of log directory {} is unknown", path.display());
        let meta =
            MetaProperties::decode(meta_properties).map_err(|error| self.refusals.push(error.context(message))).ok()?;
        if meta.cluster_id != desired.cluster_id.as_str() {
            let (found, wanted): (String, _) = (meta.cluster_id.chars().take(64).collect(), &desired.cluster_id);
            let found = format!("belongs to cluster.id {found}, expected {wanted}");
            self.refuse_dir(path, Reason::LogDirClusterIdMismatch, &found);
        }
        if meta.node_id != desired.node_id {
            let found = format!("belongs to node.id {}, expected {}", meta.node_id, desired.node_id);
            self.refuse_dir(path, Reason::LogDirNodeIdMismatch, &found);
        }
        if MetaProperties::is_from_zookeeper(meta_properties) && !self.has_metadata_log_folder() {
            let found = format!(
                "is from a broker with ZooKeeper (meta.properties has version 0), and {} has no {METADATA_PARTITION}; \
                 migrate the broker to KRaft first",
                desired.metadata_log_dir.display()
            );
            self.refuse_dir(path, Reason::MetaPropertiesFromZooKeeper, &found);
        }
        // Kafka does not start with such an id.
        if let Some(id) = meta.directory_id.filter(|id| id.is_reserved()) {
            let found = format!(
                "has directory.id {id}, which Kafka reserves; restore the previous directory.id from a backup, or \
                 replace the disk"
            );
            self.refuse_dir(path, Reason::DirectoryIdReserved, &found);
        }
        Some(meta)
    }

    /// A broker gets this folder in its migration from ZooKeeper (KIP-866).
    fn has_metadata_log_folder(&self) -> bool {
        let dir = self.observed.dirs.iter().find(|dir| self.desired.is_metadata_log_dir(&dir.path));
        let contents = dir.and_then(ObservedLogDir::contents);
        contents.is_some_and(|contents| matches!(contents.metadata_log, MetadataLog::Present { .. }))
    }

    fn check_unformatted(&mut self, path: &Path, contents: &LogDirContents) {
        // After meta.properties was deleted, Kafka's tool would give the data a new directory id. A voter would lose
        // its vote, and partitions would be assigned to a directory that no longer exists (KIP-858).
        let kafka_files = match &contents.metadata_log {
            MetadataLog::Present { kafka_files, .. } => Some(kafka_files),
            MetadataLog::Unusable(_) | MetadataLog::Absent => None,
        };
        for (data, names) in [("topic partitions", Some(&contents.partitions)), ("a metadata log", kafka_files)] {
            if let Some(names) = names.filter(|names| !names.is_empty()) {
                let found =
                    format!("has {data} ({names}) but no meta.properties; restore that file, do not format the disk");
                self.refuse_dir(path, Reason::MetaPropertiesMissing, &found);
            }
        }
        for file in [&contents.bootstrap_checkpoint, contents.first_snapshot()] {
            // A complete or partial file of a format is overwritten, but no format creates a link or a pipe.
            if let ObservedFile::Unusable(error) = file {
                self.refusals.push(error.clone());
            }
        }
        self.refusals.extend(contents.blocked_temporary_files.iter().cloned());
        self.check_write_access(path, path, &contents.access);
        // In another directory the metadata log has already been refused.
        if self.desired.is_metadata_log_dir(path) {
            match &contents.metadata_log {
                MetadataLog::Present { access, .. } => {
                    self.check_write_access(path, &path.join(METADATA_PARTITION), access);
                }
                MetadataLog::Unusable(error) => self.refusals.push(error.clone()),
                MetadataLog::Absent => {}
            }
        }
    }

    /// Refuses a log directory `path` if this process cannot create its files in `write_dir`.
    fn check_write_access(&mut self, path: &Path, write_dir: &Path, access: &DirectoryAccess) {
        let DirectoryAccess { uid, gid, mode, .. } = *access;
        let process = self.observed.process;
        let (reason, found) = match access.write {
            WriteAccess::ReadOnly => (Reason::DiskReadOnly, "is on a read-only file system".to_owned()),
            WriteAccess::Denied => {
                let wanted =
                    format!("make it writable for this process, which runs as {}:{}", process.uid, process.gid);
                (Reason::LogDirNotWritable, format!("belongs to {uid}:{gid} with mode {mode:04o}; {wanted}"))
            }
            // Only the owner can read the first snapshot, and write to the directories.
            WriteAccess::Allowed if process.uid == 0 && uid != 0 => {
                let found = format!(
                    "belongs to uid {uid}, but this process is root, and Kafka could not use what root writes there; \
                     run this process as uid {uid}"
                );
                (Reason::LogDirOwnerMismatch, found)
            }
            WriteAccess::Allowed => return,
        };
        self.refuse_dir(path, reason, &format!("is not formatted and {} {found}", write_dir.display()));
    }
}
