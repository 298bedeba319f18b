//! Applies steps durably and in order, and opens files.
//!
//! The run folder and the log directories are shared with other containers, and any of them can create a pipe or a
//! link where a file is expected. Opening a pipe without `O_NONBLOCK` blocks until another process opens its other
//! end, so every file in these places is opened by this module.
//!
//! This file does I/O.

use std::io::{Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg, OFlag};
use nix::libc;
use zeroize::Zeroizing;

use crate::base::disk::step::{DiskStep, parent_dir};
use crate::base::{ErrorClass, HasReason, Reason};

#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {}", path.display())]
pub struct DiskError {
    action: &'static str,
    path: PathBuf,
    source: io::Error,
}

impl HasReason for DiskError {
    fn reason(&self) -> Reason {
        match self.source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Reason::DiskFull,
            io::ErrorKind::ReadOnlyFilesystem => Reason::DiskReadOnly,
            io::ErrorKind::PermissionDenied => Reason::DiskPermissionDenied,
            _ => Reason::DiskFailed,
        }
    }

    fn class(&self) -> ErrorClass {
        ErrorClass::retry_if(is_retryable(&self.source))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SymlinkHandling {
    /// The target is opened. All files of a mounted Secret, ConfigMap or projected volume are links.
    Follow,
    /// The link is not opened. Files that kraftlet and Kafka replace by rename are never links.
    Refuse,
}

/// Whether an operation may succeed later without an intervention: disk space becomes free, a disk or network
/// recovers, the load decreases. Owners, modes, file types and mounts do not change by themselves.
pub fn is_retryable(error: &io::Error) -> bool {
    let Some(errno) = error.raw_os_error().map(Errno::from_raw) else { return false };
    let is_disk_full = matches!(errno, Errno::ENOSPC | Errno::EDQUOT);
    let is_disturbed = matches!(errno, Errno::EIO | Errno::EINTR | Errno::EAGAIN | Errno::EBUSY | Errno::ETIMEDOUT);
    let is_overloaded = matches!(errno, Errno::ENOMEM | Errno::ENOLCK | Errno::EMFILE | Errno::ENFILE);
    is_disk_full || is_disturbed || is_overloaded
}

/// Applies the steps in order and stops at the first error. A later call with the same steps completes them.
///
/// Each step is synced to disk before the next one starts. So if the last file exists, all others exist too.
pub fn apply<'a>(steps: impl IntoIterator<Item = &'a DiskStep>) -> Result<(), DiskError> {
    for step in steps {
        match step {
            DiskStep::CreateDir { path, mode } => create_dir(path, *mode)?,
            DiskStep::SyncDir { path } => sync_dir(path)?,
            DiskStep::ReplaceFile { path, temporary_name, content, mode } => {
                replace_file(path, &path.with_file_name(temporary_name), content.bytes(), *mode)?;
            }
        }
    }
    Ok(())
}

/// The steps that create `path` with `mode`, and its missing parents with 0755. None if it exists.
pub fn create_dir_steps(path: &Path, mode: u32) -> Vec<DiskStep> {
    let missing = path.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists());
    let mut steps: Vec<DiskStep> = missing
        .map(|dir| DiskStep::CreateDir { path: dir.to_owned(), mode: if dir == path { mode } else { 0o755 } })
        .collect();
    steps.reverse();
    steps
}

/// Opens a regular file for reading, without blocking. `None` for anything else, such as a link that is not followed.
pub fn open_regular(path: &Path, links: SymlinkHandling) -> io::Result<Option<fs::File>> {
    let flags = match links {
        SymlinkHandling::Follow => OFlag::O_NONBLOCK,
        SymlinkHandling::Refuse => OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW,
    };
    match fs::OpenOptions::new().read(true).custom_flags(flags.bits()).open(path) {
        Ok(file) => Ok(if file.metadata()?.is_file() { Some(file) } else { None }),
        Err(error) => match error.raw_os_error().map(Errno::from_raw) {
            // A socket (open(2)).
            Some(Errno::ENXIO) => Ok(None),
            Some(Errno::ELOOP) if links == SymlinkHandling::Refuse && path.is_symlink() => Ok(None),
            _ => Err(error),
        },
    }
}

/// Reads a whole regular file. It is an error if the file has more than `max_bytes`, or is not a regular file.
pub fn read(path: &Path, links: SymlinkHandling, max_bytes: u64) -> io::Result<Zeroizing<Vec<u8>>> {
    let file = open_regular(path, links)?.ok_or_else(not_regular)?;
    let bytes = read_up_to(&file, file.metadata()?.len(), max_bytes + 1)?;
    if bytes.len() as u64 > max_bytes {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("more than {max_bytes} bytes")));
    }
    Ok(bytes)
}

/// Reads at most `limit` bytes. The buffer begins with the expected size: one that grows would leave copies of a key in
/// memory.
pub fn read_up_to(source: impl Read, expected_bytes: u64, limit: u64) -> io::Result<Zeroizing<Vec<u8>>> {
    let capacity = usize::try_from(expected_bytes.min(limit) + 1).unwrap_or_default();
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
    source.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Opens a directory to lock or sync it. Everything else is an error, and the call does not block.
pub(crate) fn open_dir(path: &Path) -> io::Result<fs::File> {
    fs::OpenOptions::new().read(true).custom_flags(OFlag::O_DIRECTORY.bits()).open(path)
}

/// Locks `dir` until the value is dropped or the process ends. `None` if another process holds the lock.
pub fn lock_dir(dir: &Path) -> Result<Option<Flock<fs::File>>, DiskError> {
    let file = open_dir(dir).map_err(disk_error("open", dir))?;
    match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(Some(lock)),
        Err((_, Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, error)) => Err(disk_error("lock", dir)(error.into())),
    }
}

/// The `st_dev` of a file as `major:minor`, as in `/proc/self/mountinfo`.
pub fn device_name(device: u64) -> String {
    // The type has 32 bits on macOS.
    let device = device as libc::dev_t;
    format!("{}:{}", libc::major(device), libc::minor(device))
}

fn not_regular() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, "not a regular file")
}

fn create_dir(path: &Path, mode: u32) -> Result<(), DiskError> {
    match fs::DirBuilder::new().mode(mode).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        created => created.map_err(disk_error("create directory", path))?,
    }
    // The mode at creation was reduced by the umask, and a directory left by a crash may still have that mode. The
    // root of a volume, which may have another owner, always exists and never gets here.
    // The inherited set-group-ID bit (0o2000) is kept: with an `fsGroup`, it gives all files in the volume to the group
    // of the pod. Without it, Kafka could not read its key if it runs as another user.
    // A link is not followed: its target may be any directory, whose mode must not change.
    let set_mode = || {
        let flags = OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW;
        let directory = fs::OpenOptions::new().read(true).custom_flags(flags.bits()).open(path)?;
        let mode = mode | (directory.metadata()?.permissions().mode() & 0o2000);
        directory.set_permissions(fs::Permissions::from_mode(mode))
    };
    set_mode().map_err(disk_error("set the mode of", path))?;
    sync_dir(parent_dir(path))
}

fn replace_file(path: &Path, temporary: &Path, bytes: &[u8], mode: u32) -> Result<(), DiskError> {
    let mut file = create_temporary(temporary, mode).map_err(disk_error("create", temporary))?;
    // The mode at creation was reduced by the umask.
    file.set_permissions(fs::Permissions::from_mode(mode)).map_err(disk_error("set the mode of", temporary))?;
    file.write_all(bytes).map_err(disk_error("write", temporary))?;
    file.sync_all().map_err(disk_error("sync", temporary))?;
    drop(file);
    fs::rename(temporary, path).map_err(disk_error("write", path))?;
    sync_dir(parent_dir(path))
}

/// Creates a new file, in place of one that an interrupted run may have left.
///
/// The old file is not written to. Another user may have created it, and could then read a key in it. It may also be a
/// hard link to another file.
#[expect(clippy::disallowed_methods, reason = "only this module gives files such a name")]
fn create_temporary(path: &Path, mode: u32) -> io::Result<fs::File> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_file() => fs::remove_file(path)?,
        Ok(_) => return Err(not_regular()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path)
}

fn sync_dir(directory: &Path) -> Result<(), DiskError> {
    open_dir(directory).and_then(|directory| directory.sync_all()).map_err(disk_error("sync", directory))
}

fn disk_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DiskError {
    move |source| DiskError { action, path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    #[test]
    fn steps_set_modes_and_can_be_repeated() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("tls");
        let steps = [
            DiskStep::CreateDir { path: dir.clone(), mode: 0o750 },
            DiskStep::replace(dir.join("keystore.pem"), "key", 0o440),
        ];
        for _ in 0..2 {
            apply(&steps).unwrap();
            assert_eq!(fs::read(dir.join("keystore.pem")).unwrap(), b"key");
            assert_eq!(fs::metadata(&dir).unwrap().permissions().mode() & 0o7777, 0o750);
            assert_eq!(fs::metadata(dir.join("keystore.pem")).unwrap().permissions().mode() & 0o7777, 0o440);
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
        }
    }

    #[test]
    fn directory_keeps_set_group_id_of_the_volume() {
        let root = tempfile::tempdir().unwrap();
        fs::set_permissions(root.path(), fs::Permissions::from_mode(0o2777)).unwrap();
        let [outer, inner] = ["tls", "tls/node"].map(|name| root.path().join(name));
        let steps = [(&outer, 0o755), (&inner, 0o750)];
        let steps = steps.map(|(path, mode)| DiskStep::CreateDir { path: path.clone(), mode });
        for _ in 0..2 {
            apply(&steps).unwrap();
            let modes = [&outer, &inner].map(|dir| fs::metadata(dir).unwrap().permissions().mode() & 0o7777);
            assert_eq!(modes, [0o2755, 0o2750]);
        }
    }

    #[test]
    fn full_disk_is_transient_and_permissions_are_not() {
        let check = |errno: Errno, want| {
            let error = disk_error("write", Path::new("/a"))(errno.into());
            assert_eq!(error.is_retryable(), want, "{errno}");
        };
        for errno in [Errno::ENOSPC, Errno::EDQUOT, Errno::EIO, Errno::EINTR, Errno::EMFILE] {
            check(errno, true);
        }
        let permanent =
            [Errno::EACCES, Errno::EPERM, Errno::EROFS, Errno::ENOTDIR, Errno::EISDIR, Errno::ELOOP, Errno::ENOENT];
        for errno in permanent {
            check(errno, false);
        }
    }

    #[test]
    fn temporary_file_of_a_crash_is_overwritten() {
        let root = tempfile::tempdir().unwrap();
        let left = root.path().join("a.tmp");
        apply([&DiskStep::replace(&left, "half of someth", 0o400)]).unwrap();
        apply([&DiskStep::replace(root.path().join("a"), "whole", 0o400)]).unwrap();
        assert!(!left.exists());
        assert_eq!(fs::read(root.path().join("a")).unwrap(), b"whole");
    }

    #[test]
    fn directory_is_locked_only_once() {
        let root = tempfile::tempdir().unwrap();
        let first = lock_dir(root.path()).unwrap();
        assert!(first.is_some());
        assert!(lock_dir(root.path()).unwrap().is_none());
        drop(first);
        assert!(lock_dir(root.path()).unwrap().is_some());
    }

    #[test]
    fn temporary_file_that_is_a_link_is_not_followed() {
        let root = tempfile::tempdir().unwrap();
        apply([&DiskStep::replace(root.path().join("precious"), "content", 0o644)]).unwrap();
        std::os::unix::fs::symlink("precious", root.path().join("a.tmp")).unwrap();
        let error = apply([&DiskStep::replace(root.path().join("a"), "whole", 0o400)]).unwrap_err();
        assert!(error.to_string().ends_with("/a.tmp"), "{error}");
        assert_eq!(fs::read(root.path().join("precious")).unwrap(), b"content");
        assert!(!root.path().join("a").exists());
    }

    #[test]
    fn hard_link_in_place_of_a_temporary_file_is_replaced() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        apply([&DiskStep::replace(path("precious"), "content", 0o600)]).unwrap();
        fs::hard_link(path("precious"), path("a.tmp")).unwrap();
        apply([&DiskStep::replace(path("a"), "whole", 0o644)]).unwrap();
        let found = ["precious", "a"].map(|name| {
            let mode = fs::metadata(path(name)).unwrap().permissions().mode() & 0o7777;
            (fs::read_to_string(path(name)).unwrap(), mode)
        });
        assert_eq!(found, [("content".to_owned(), 0o600), ("whole".to_owned(), 0o644)]);
    }

    #[test]
    fn link_in_place_of_a_directory_is_not_followed() {
        let root = tempfile::tempdir().unwrap();
        let [target, link] = ["target", "link"].map(|name| root.path().join(name));
        apply([&DiskStep::CreateDir { path: target.clone(), mode: 0o700 }]).unwrap();
        std::os::unix::fs::symlink("target", &link).unwrap();
        let error = apply([&DiskStep::CreateDir { path: link, mode: 0o775 }]).unwrap_err();
        assert!(error.to_string().ends_with("/link") && !error.is_retryable(), "{error}");
        assert_eq!(fs::metadata(target).unwrap().permissions().mode() & 0o7777, 0o700);
    }

    #[test]
    fn pipe_in_place_of_a_file_is_an_error() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        for name in ["pipe", "keystore.pem.tmp"] {
            nix::unistd::mkfifo(&path(name), nix::sys::stat::Mode::S_IRWXU).unwrap();
        }
        let error = apply([&DiskStep::replace(path("keystore.pem"), "key", 0o440)]).unwrap_err();
        assert!(error.to_string().ends_with("/keystore.pem.tmp") && !error.is_retryable(), "{error}");
        assert_eq!(error.source.to_string(), "not a regular file");
        assert_eq!(read(&path("pipe"), SymlinkHandling::Follow, 9).unwrap_err().to_string(), "not a regular file");
        assert!(open_regular(&path("pipe"), SymlinkHandling::Refuse).unwrap().is_none());
        assert!(lock_dir(&path("pipe")).is_err());
        assert!(apply([&DiskStep::SyncDir { path: path("pipe") }]).is_err());
    }

    #[test]
    fn read_checks_size_and_follows_links_on_request() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        fs::write(path("file"), "four").unwrap();
        std::os::unix::fs::symlink("file", path("link")).unwrap();
        for (name, links, max_bytes, want) in [
            ("file", SymlinkHandling::Refuse, 4, Ok("four")),
            ("file", SymlinkHandling::Follow, 3, Err("more than 3 bytes")),
            ("link", SymlinkHandling::Follow, 4, Ok("four")),
            ("link", SymlinkHandling::Refuse, 4, Err("not a regular file")),
            (".", SymlinkHandling::Follow, 4, Err("not a regular file")),
        ] {
            let got = read(&path(name), links, max_bytes).map_err(|error| error.to_string());
            let got = got.as_deref().map(Vec::as_slice).map_err(String::as_str);
            assert_eq!(got, want.map(str::as_bytes), "{name} {links:?} {max_bytes}");
        }
    }

    #[test]
    fn sync_dir_needs_an_existing_directory() {
        let root = tempfile::tempdir().unwrap();
        apply([&DiskStep::SyncDir { path: root.path().to_owned() }]).unwrap();
        let error = apply([&DiskStep::SyncDir { path: root.path().join("none") }]).unwrap_err();
        assert!(error.to_string().starts_with("cannot sync "), "{error}");
    }

    #[test]
    fn error_names_the_file() {
        let error = apply([&DiskStep::replace("/nowhere/at/all", "", 0o644)]).unwrap_err();
        assert_eq!(error.to_string(), "cannot create /nowhere/at/all.tmp");
        assert_eq!(error.reason().name(), "DiskFailed");
    }
}
