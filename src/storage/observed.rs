//! The observed state of the log directories.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::base::ReportedError;
use crate::base::disk::FileContent;
use crate::kafka::{MetadataVersion, NodeId};
use crate::storage::desired::DesiredStorage;

/// The state of all directories, in the order of the request.
#[derive(Debug, Clone)]
pub struct ObservedStorage {
    pub process: ProcessUser,
    pub dirs: Vec<ObservedLogDir>,
    /// Formatted log directories that were not requested, on the volumes of unformatted ones.
    pub unused_dirs: Vec<UnusedLogDir>,
    /// The directories above the requested ones that are formatted, each with its cluster id.
    pub outer_dirs: BTreeMap<PathBuf, String>,
}

#[derive(Debug, Clone)]
pub struct UnusedLogDir {
    pub path: PathBuf,
    /// `None` if its `meta.properties` is not valid.
    pub cluster_id: Option<String>,
    pub node_id: Option<NodeId>,
    /// A metadata log with records counts as one.
    pub has_partitions: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessUser {
    pub uid: u32,
    pub gid: u32,
}

#[derive(Debug, Clone)]
pub struct ObservedLogDir {
    /// The path exactly as it was requested.
    pub path: PathBuf,
    pub state: LogDirState,
}

#[derive(Debug, Clone)]
pub enum LogDirState {
    /// The directories to create, from the outermost to the log directory itself, and the nearest one that exists.
    Missing { missing_directories: Vec<PathBuf>, ancestor: PathBuf, access: DirectoryAccess },
    /// A symbolic link to this path, which does not exist.
    DanglingLink(PathBuf),
    /// The log directory, or a directory above it, is this file.
    NotADirectory(PathBuf),
    /// The operating system does not let this process read it, for this reason.
    Unreadable(String),
    /// The disk has I/O errors, such as this one.
    Failing(String),
    /// It exists and can be read.
    Present(Box<LogDirContents>),
}

/// The owner of a directory, and what this process can do in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirectoryAccess {
    /// The device number of the file system.
    pub device: u64,
    /// Together with `device` it identifies the directory, whatever its path.
    pub inode: u64,
    pub uid: u32,
    pub gid: u32,
    pub mode: u32,
    pub write: WriteAccess,
    /// The bytes that this process can still write.
    pub free_bytes: u64,
    /// The number of files that can still be created; `None` if the file system has no fixed limit.
    pub free_files: Option<u64>,
}

/// Whether this process can create files in a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteAccess {
    Allowed,
    /// The owner or the mode of the directory does not permit it.
    Denied,
    ReadOnly,
}

#[derive(Debug, Clone)]
pub struct LogDirContents {
    pub access: DirectoryAccess,
    /// Whether the directory may have been created by an interrupted run that did not flush its name to the disk.
    /// This is only possible if this process can create directories in the parent.
    pub is_perhaps_new: bool,
    pub meta_properties: ObservedFile,
    pub bootstrap_checkpoint: ObservedFile,
    pub metadata_log: MetadataLog,
    /// Sub-directories that are topic partitions.
    pub partitions: NameSummary,
    /// Whether it has `lost+found`, and so is the root of a file system.
    pub has_lost_and_found: bool,
    /// Other sub-directories, at which Kafka's `LogManager` would stop.
    pub foreign: NameSummary,
    /// Files with the names of kraftlet's temporary files that cannot be replaced.
    pub blocked_temporary_files: Vec<ReportedError>,
}

/// A file that may exist, with its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ObservedFile {
    Absent,
    /// The whole content. It may have SCRAM credentials, so it is not printed.
    Read(FileContent),
    /// The message begins with the path of the file.
    Unusable(ReportedError),
}

/// The metadata log, `__cluster_metadata-0`, in a log directory.
#[derive(Debug, Clone)]
pub enum MetadataLog {
    Absent,
    /// It is not a directory, or cannot be read.
    Unusable(ReportedError),
    Present {
        access: DirectoryAccess,
        first_snapshot: ObservedFile,
        /// The files that no format writes. If there are any, Kafka has run on this directory.
        kafka_files: NameSummary,
        /// Whether there is a log segment, which may be empty.
        has_segment: bool,
        /// Files that Kafka only writes beside a log segment ([`crate::storage::file_names::needs_segment`]).
        files_needing_segment: NameSummary,
        /// Whether there is a log segment that is not empty, or a snapshot other than the first.
        has_records: bool,
        has_quorum_state: bool,
        /// A refusal for each empty file at which Kafka would end.
        empty_files: Vec<ReportedError>,
        /// The last level that Kafka reads at its start, if one was found ([`crate::storage::finalized_level`]).
        metadata_version: Option<MetadataVersion>,
    },
}

/// A count of names, and the first few of them for a message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameSummary {
    /// The first few names, sorted.
    pub first: Vec<String>,
    pub count: usize,
}

impl ObservedStorage {
    /// Whether an intact directory has partitions or metadata records, which only a formed cluster writes.
    pub fn has_records(&self) -> bool {
        self.dirs.iter().filter_map(ObservedLogDir::contents).any(|contents| {
            !contents.partitions.is_empty()
                || matches!(contents.metadata_log, MetadataLog::Present { has_records: true, .. })
        })
    }
}

impl UnusedLogDir {
    /// Nodes that share a volume have other node ids.
    pub fn is_of(&self, desired: &DesiredStorage) -> bool {
        self.cluster_id.as_deref() == Some(desired.cluster_id.as_str()) && self.node_id == Some(desired.node_id)
    }
}

impl ObservedLogDir {
    pub fn contents(&self) -> Option<&LogDirContents> {
        let LogDirState::Present(contents) = &self.state else { return None };
        Some(contents)
    }

    /// The access to the directory, or to its nearest existing ancestor.
    pub fn access(&self) -> Option<&DirectoryAccess> {
        if let LogDirState::Missing { access, .. } = &self.state {
            return Some(access);
        }
        self.contents().map(|contents| &contents.access)
    }
}

impl LogDirContents {
    /// Whether Kafka's metadata log exists and has records. A segment without any is left by a Kafka that was killed
    /// during its first start, but also by the repair of a file system. So it counts as an empty disk.
    ///
    /// The log may also end before the newest snapshot: a follower downloads a snapshot and then truncates its log.
    /// If it is killed in between, Kafka truncates the log at its next start
    /// (`KafkaMetadataLog.truncateToLatestSnapshot`).
    pub fn has_metadata_log(&self) -> bool {
        matches!(&self.metadata_log, MetadataLog::Present { has_segment: true, has_records: true, .. })
    }

    /// If Kafka had a metadata log here that was deleted: the remaining files that prove it.
    pub fn lost_metadata_log(&self) -> Option<&NameSummary> {
        let MetadataLog::Present { has_segment: false, files_needing_segment: files, .. } = &self.metadata_log else {
            return None;
        };
        Some(files).filter(|files| !files.is_empty())
    }

    /// The snapshot that a format writes.
    pub fn first_snapshot(&self) -> &ObservedFile {
        match &self.metadata_log {
            MetadataLog::Present { first_snapshot, .. } => first_snapshot,
            MetadataLog::Absent | MetadataLog::Unusable(_) => &ObservedFile::Absent,
        }
    }
}

impl NameSummary {
    const MAX_SHOWN: usize = 5;

    pub fn add(&mut self, name: &str) {
        self.count += 1;
        let index = self.first.partition_point(|known| known.as_str() < name);
        if index < Self::MAX_SHOWN {
            // A file name has at most 255 bytes on Linux; this also limits it on other systems.
            self.first.insert(index, name.chars().take(255).collect());
            self.first.truncate(Self::MAX_SHOWN);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

/// For example `a-0, b-1 and 7 more`.
impl fmt::Display for NameSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.first.join(", "))?;
        match self.count.saturating_sub(self.first.len()) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_names_are_listed_and_others_counted() {
        let mut names = NameSummary::default();
        for number in (0..8).rev() {
            names.add(&format!("t-{number}"));
        }
        assert_eq!(names.to_string(), "t-0, t-1, t-2, t-3, t-4 and 3 more");
        let mut one = NameSummary::default();
        one.add("lost+found");
        assert_eq!(one.to_string(), "lost+found");
    }
}
