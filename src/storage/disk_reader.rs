//! Observes the log directories. Each fact for the plan is read once, and the size of each file is limited.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{AccessFlags, faccessat, getegid, geteuid};
use serde_json::Value;

use crate::base::disk::{FileContent, SymlinkHandling, parent_dir};
use crate::base::{Reason, ReportedError, disk};
use crate::kafka::{BOOTSTRAP_CHECKPOINT, FIRST_SNAPSHOT, METADATA_PARTITION, MetaProperties};
use crate::storage::file_names::SubDirectoryType;
use crate::storage::observed::{
    DirectoryAccess, LogDirContents, LogDirState, MetadataLog, NameSummary, ObservedFile, ObservedLogDir,
    ObservedStorage, ProcessUser, UnusedLogDir, WriteAccess,
};
use crate::storage::{empty_files, file_names, metadata_reader};

/// Kafka writes about 120 bytes; 1 MiB leaves space for comments.
const META_PROPERTIES_LIMIT: u64 = 1 << 20;

/// A format writes some feature levels and a record of about 200 bytes for each SCRAM user, of which the settings have
/// at most 1000. `init` holds the checkpoints of all log directories in memory, and has 64 MiB.
const CHECKPOINT_LIMIT: u64 = 2 << 20;

/// The root of a volume has a few folders. This bounds the search for other log directories if it has many.
const MAX_SEARCHED_ENTRIES: usize = 64;

/// An error is part of the observed state, so this function does not fail.
pub fn observe<'a>(dirs: impl IntoIterator<Item = &'a Path>) -> ObservedStorage {
    let dirs = dirs.into_iter().map(|path| ObservedLogDir { path: path.to_owned(), state: observe_log_dir(path) });
    let dirs = Vec::from_iter(dirs);
    let process = ProcessUser { uid: geteuid().as_raw(), gid: getegid().as_raw() };
    let unused_dirs = find_unused_dirs(&dirs);
    let outer_dirs = dirs.iter().flat_map(|dir| dir.path.ancestors().skip(1)).filter_map(with_cluster_id).collect();
    ObservedStorage { process, dirs, unused_dirs, outer_dirs }
}

/// Whether the metadata log in a log directory has records, so that its quorum has had a leader. Reads no file.
pub fn has_metadata_records(log_dir: &Path) -> bool {
    metadata_written_at(log_dir).is_some()
}

/// When the last record was written to the metadata log; `None` if it has none.
pub fn metadata_written_at(log_dir: &Path) -> Option<SystemTime> {
    let written_at = |entry: fs::DirEntry| {
        let file = entry.metadata().ok()?;
        file_names::has_records(&entry.file_name().to_string_lossy(), file.len()).then_some(file.modified().ok()?)
    };
    fs::read_dir(log_dir.join(METADATA_PARTITION)).ok()?.flatten().filter_map(written_at).max()
}

/// Whether `quorum-state` has the format that Kafka writes with `kraft.version` 0 (`FileQuorumStateStore`).
pub fn has_static_quorum_state(log_dir: &Path) -> bool {
    let file = log_dir.join(METADATA_PARTITION).join(file_names::QUORUM_STATE);
    let ObservedFile::Read(content) = read_file(&file, META_PROPERTIES_LIMIT) else { return false };
    let state: Value = serde_json::from_slice(content.bytes()).unwrap_or_default();
    state.get("data_version").and_then(Value::as_u64) == Some(0)
}

/// Whether a log directory is formatted, and has no replica. Kafka keeps a moved one for a minute, as `*-delete`.
pub fn is_without_replicas(log_dir: &Path) -> bool {
    let is_replica = |name: &str| file_names::is_partition(name) && !name.ends_with("-delete");
    let is_other =
        |entry: io::Result<fs::DirEntry>| entry.is_ok_and(|one| !is_replica(&one.file_name().to_string_lossy()));
    read_meta_properties(log_dir).is_some() && fs::read_dir(log_dir).is_ok_and(|mut entries| entries.all(is_other))
}

/// `None` unless the directory has a valid one.
pub fn read_meta_properties(log_dir: &Path) -> Option<MetaProperties> {
    let file = log_dir.join(file_names::META_PROPERTIES);
    let ObservedFile::Read(content) = read_file(&file, META_PROPERTIES_LIMIT) else { return None };
    MetaProperties::decode(content.bytes()).ok()
}

fn with_cluster_id(path: &Path) -> Option<(PathBuf, String)> {
    Some((path.to_owned(), read_meta_properties(path)?.cluster_id))
}

/// Other charts have the log directory at the root of the volume, or in a folder such as `kafka-log0` or `kafka/data`.
fn find_unused_dirs(dirs: &[ObservedLogDir]) -> Vec<UnusedLogDir> {
    let mut candidates = BTreeSet::new();
    for dir in dirs {
        let is_formatted = dir.contents().is_some_and(|contents| contents.meta_properties != ObservedFile::Absent);
        let Some(access) = dir.access() else { continue };
        let parent = match &dir.state {
            // The root of the volume, if the folders in between are missing too.
            LogDirState::Missing { ancestor, .. } if !is_folder_on(parent_dir(ancestor), access.device) => ancestor,
            _ => parent_dir(&dir.path),
        };
        if is_formatted || !is_folder_on(parent, access.device) {
            continue;
        }

        candidates.insert(parent.to_owned());
        for sibling in folders_in(parent, access.device) {
            candidates.extend(folders_in(&sibling, access.device));
            candidates.insert(sibling);
        }
    }

    let used = dirs.iter().filter_map(|dir| dir.contents());
    let used = BTreeSet::from_iter(used.map(|contents| (contents.access.device, contents.access.inode)));
    candidates.retain(|path| path.join(file_names::META_PROPERTIES).is_file());
    candidates.retain(|path| fs::metadata(path).is_ok_and(|found| !used.contains(&(found.dev(), found.ino()))));
    candidates.into_iter().map(observe_unused_dir).collect()
}

/// A directory that cannot be listed may have partitions.
fn observe_unused_dir(path: PathBuf) -> UnusedLogDir {
    let is_partition =
        |entry: fs::DirEntry| file_names::is_partition(&entry.file_name().to_string_lossy()) && is_dir(&entry);
    let has_topics = fs::read_dir(&path).ok().is_none_or(|entries| entries.flatten().any(is_partition));
    let (cluster_id, node_id) = read_meta_properties(&path).map(|meta| (meta.cluster_id, meta.node_id)).unzip();
    UnusedLogDir { cluster_id, node_id, has_partitions: has_topics || has_metadata_records(&path), path }
}

fn folders_in(path: &Path, device: u64) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().take(MAX_SEARCHED_ENTRIES).flatten();
    entries.map(|entry| entry.path()).filter(|path| is_folder_on(path, device)).collect()
}

fn is_folder_on(path: &Path, device: u64) -> bool {
    fs::metadata(path).is_ok_and(|found| found.is_dir() && found.dev() == device)
}

fn observe_log_dir(path: &Path) -> LogDirState {
    try_observe_log_dir(path).unwrap_or_else(|error| {
        // A broken disk returns `EIO`. Other errors (permissions, a stale mount, a loop of links) need a user.
        let is_broken = error.raw_os_error() == Some(nix::errno::Errno::EIO as i32);
        let error = error.to_string();
        if is_broken { LogDirState::Failing(error) } else { LogDirState::Unreadable(error) }
    })
}

/// Reads the directory, and if it is missing those above it, up to the first that exists.
fn try_observe_log_dir(path: &Path) -> io::Result<LogDirState> {
    let mut missing_directories = Vec::new();
    for ancestor in path.ancestors() {
        // The last ancestor of a relative path is the empty path, which means the working directory.
        let ancestor = if ancestor.as_os_str().is_empty() { Path::new(".") } else { ancestor };
        match fs::metadata(ancestor) {
            Ok(metadata) if metadata.is_dir() && ancestor == path => {
                return Ok(LogDirState::Present(Box::new(observe_contents(path, &metadata)?)));
            }
            Ok(metadata) if metadata.is_dir() => {
                let access = directory_access(ancestor, &metadata)?;
                missing_directories.reverse();
                return Ok(LogDirState::Missing { missing_directories, ancestor: ancestor.to_owned(), access });
            }
            Ok(_) => return Ok(LogDirState::NotADirectory(ancestor.to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                let file = path.ancestors().find(|ancestor| ancestor.is_file()).unwrap_or(path);
                return Ok(LogDirState::NotADirectory(file.to_owned()));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if let Ok(target) = fs::read_link(ancestor) {
                    return Ok(LogDirState::DanglingLink(target));
                }
                missing_directories.push(ancestor.to_owned());
            }
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::other("none of its parent directories exists"))
}

fn observe_contents(path: &Path, metadata: &fs::Metadata) -> io::Result<LogDirContents> {
    let mut partitions = NameSummary::default();
    let mut foreign = NameSummary::default();
    let mut has_lost_and_found = false;
    // One pass over all partitions. Only a few names are kept.
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        match file_names::classify(&name) {
            SubDirectoryType::Partition if is_dir(&entry) => partitions.add(&name),
            SubDirectoryType::LostAndFound if is_dir(&entry) => has_lost_and_found = true,
            SubDirectoryType::Foreign if is_dir(&entry) => foreign.add(&name),
            // The metadata partition is read separately, and Kafka ignores files.
            _ => {}
        }
    }
    let metadata_partition = path.join(METADATA_PARTITION);
    let temporary_files = [
        path.join(format!("{}.tmp", file_names::META_PROPERTIES)),
        path.join(format!("{}.tmp", BOOTSTRAP_CHECKPOINT)),
        metadata_partition.join(file_names::FIRST_SNAPSHOT_TEMPORARY),
    ];
    Ok(LogDirContents {
        access: directory_access(path, metadata)?,
        is_perhaps_new: is_perhaps_new(path, metadata),
        meta_properties: read_file(&path.join(file_names::META_PROPERTIES), META_PROPERTIES_LIMIT),
        bootstrap_checkpoint: read_file(&path.join(BOOTSTRAP_CHECKPOINT), CHECKPOINT_LIMIT),
        metadata_log: observe_metadata_log(&metadata_partition).unwrap_or_else(MetadataLog::Unusable),
        partitions,
        has_lost_and_found,
        foreign,
        blocked_temporary_files: temporary_files.iter().filter_map(|file| check_temporary_file(file)).collect(),
    })
}

/// As `File.isDirectory`, which follows links.
fn is_dir(entry: &fs::DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| if kind.is_symlink() { entry.path().is_dir() } else { kind.is_dir() })
}

fn observe_metadata_log(path: &Path) -> Result<MetadataLog, ReportedError> {
    let metadata = match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => metadata,
        Ok(metadata) if metadata.is_symlink() => return Err(link_error(path)),
        Ok(_) => return Err(file_error(Reason::StorageFileNotADirectory, path, "is not a directory")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(MetadataLog::Absent),
        Err(error) => return Err(unreadable_file(path)(error)),
    };
    let mut kafka_files = NameSummary::default();
    let mut files_needing_segment = NameSummary::default();
    let mut has_segment = false;
    let mut has_records = false;
    let mut has_quorum_state = false;
    let mut sizes = BTreeMap::new();
    for entry in fs::read_dir(path).map_err(unreadable_file(path))? {
        let entry = entry.map_err(unreadable_file(path))?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if file_names::is_written_by_format(&name) {
            continue;
        }
        kafka_files.add(&name);
        has_quorum_state |= name == file_names::QUORUM_STATE;
        // A running Kafka may have deleted the file.
        let size = entry.metadata().ok().map(|file| file.len());
        sizes.extend(size.map(|size| (name.to_string(), size)));
        let size = size.unwrap_or_default();
        if file_names::is_segment(&name, size) {
            has_segment = true;
        } else if file_names::needs_segment(&name) {
            files_needing_segment.add(&name);
        }
        has_records |= file_names::has_records(&name, size);
    }
    Ok(MetadataLog::Present {
        access: directory_access(path, &metadata).map_err(unreadable_file(path))?,
        first_snapshot: read_file(&path.join(FIRST_SNAPSHOT), CHECKPOINT_LIMIT),
        kafka_files,
        has_segment,
        files_needing_segment,
        has_records,
        has_quorum_state,
        empty_files: empty_files::check(path, &sizes),
        metadata_version: metadata_reader::read_metadata_version(path),
    })
}

fn file_error(reason: Reason, path: &Path, found: &str) -> ReportedError {
    ReportedError::new(reason, format_args!("{} {found}", path.display()))
}

fn unreadable_file(path: &Path) -> impl Fn(io::Error) -> ReportedError {
    move |error| file_error(Reason::StorageFileUnreadable, path, &format!("cannot be read: {error}"))
}

/// Kafka replaces its files by renaming, which would replace the link and not the file.
fn link_error(path: &Path) -> ReportedError {
    let target = fs::read_link(path).unwrap_or_else(|_| PathBuf::from("?"));
    let found = format!("is a symbolic link to {}; replace the link with the file itself", target.display());
    file_error(Reason::StorageFileIsLink, path, &found)
}

fn read_file(path: &Path, limit: u64) -> ObservedFile {
    let error = match disk::read(path, SymlinkHandling::Refuse, limit) {
        Ok(content) => return ObservedFile::Read(FileContent(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return ObservedFile::Absent,
        Err(error) => error,
    };
    ObservedFile::Unusable(match error.kind() {
        io::ErrorKind::InvalidInput if path.is_symlink() => link_error(path),
        io::ErrorKind::InvalidInput => file_error(Reason::StorageFileNotRegular, path, "is not a regular file"),
        io::ErrorKind::FileTooLarge => {
            let size = fs::metadata(path).map_or(limit + 1, |file| file.len());
            file_error(Reason::StorageFileTooLarge, path, &format!("has {size} bytes, expected at most {limit}"))
        }
        _ => unreadable_file(path)(error),
    })
}

/// The reason why kraftlet cannot replace its temporary file `path`, if there is one.
fn check_temporary_file(path: &Path) -> Option<ReportedError> {
    let found = match fs::symlink_metadata(path) {
        // It is replaced, regardless of its owner.
        Ok(metadata) if metadata.is_file() => return None,
        Ok(metadata) if metadata.is_symlink() => "is a symbolic link".to_owned(),
        Ok(_) => "is not a regular file".to_owned(),
        // Also if the directory is missing, or is not a directory, which is reported for the directory itself.
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => return None,
        Err(error) => format!("cannot be read: {error}"),
    };
    Some(file_error(
        Reason::TemporaryFileBlocked,
        path,
        &format!("{found}; remove it, because kraftlet needs this path for a temporary file"),
    ))
}

#[allow(clippy::unnecessary_cast, reason = "the counters have other widths on other systems")]
fn directory_access(path: &Path, metadata: &fs::Metadata) -> io::Result<DirectoryAccess> {
    let space = statvfs(path)?;
    Ok(DirectoryAccess {
        device: metadata.dev(),
        inode: metadata.ino(),
        uid: metadata.uid(),
        gid: metadata.gid(),
        mode: metadata.mode() & 0o7777,
        write: write_access(path)?,
        // The bytes that a user without privileges can still write.
        free_bytes: (space.blocks_available() as u64).saturating_mul(space.fragment_size() as u64),
        // A file system without a fixed number of files reports a total of zero.
        free_files: (space.files() > 0).then(|| space.files_available() as u64),
    })
}

fn write_access(path: &Path) -> io::Result<WriteAccess> {
    // Root can write everywhere except on a read-only file system, so that is checked first.
    if statvfs(path)?.flags().contains(FsFlags::ST_RDONLY) {
        return Ok(WriteAccess::ReadOnly);
    }
    // Read access is needed as well: a directory must be opened to be flushed.
    // `access(2)` would check the real user, but the effective user writes the files.
    let flags = AccessFlags::R_OK | AccessFlags::W_OK | AccessFlags::X_OK;
    match faccessat(AT_FDCWD, path, flags, AtFlags::AT_EACCESS) {
        Ok(()) => Ok(WriteAccess::Allowed),
        Err(nix::errno::Errno::EROFS) => Ok(WriteAccess::ReadOnly),
        Err(nix::errno::Errno::EACCES | nix::errno::Errno::EPERM) => Ok(WriteAccess::Denied),
        Err(error) => Err(error.into()),
    }
}

/// Whether an interrupted run of this process may have created the directory without flushing its name. The root of a
/// volume, and a directory in a parent without write access, were created by others.
fn is_perhaps_new(path: &Path, metadata: &fs::Metadata) -> bool {
    let parent = parent_dir(path);
    fs::metadata(parent).is_ok_and(|parent| parent.dev() == metadata.dev())
        && write_access(parent).is_ok_and(|write| write == WriteAccess::Allowed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    #[test]
    fn large_checkpoint_is_not_kept_in_memory() {
        let root = tempfile::tempdir().unwrap();
        let size = 4 << 20;
        let file = fs::File::create(root.path().join(BOOTSTRAP_CHECKPOINT)).unwrap();
        file.set_len(size).unwrap();
        let found = observe([root.path()]);
        let ObservedFile::Unusable(error) = &found.dirs[0].contents().unwrap().bootstrap_checkpoint else { panic!() };
        assert_eq!(error.reason().name(), "StorageFileTooLarge");
        let want = format!("has {size} bytes, expected at most {CHECKPOINT_LIMIT}");
        assert!(error.to_string().ends_with(&want), "{error}");
    }
}
