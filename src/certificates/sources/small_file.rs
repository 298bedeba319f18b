//! Reads small files that may contain keys. Their size is limited, and the buffers are wiped on drop.
//!
//! This file does I/O.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use zeroize::Zeroizing;

use crate::base::disk::SymlinkHandling;
use crate::base::{ErrorClass, HasReason, Reason, ReportedError, disk};
use crate::pki::Fingerprint;

/// A Secret or ConfigMap has at most 1 MiB. A larger file does not come from one.
pub(crate) const MAX_BYTES: u64 = 1024 * 1024;

/// The kubelet updates a volume at most once a minute. Files that change during five attempts are written all the time.
pub(crate) const MAX_READS: usize = 5;

#[derive(Debug, thiserror::Error)]
pub enum SmallFileError {
    /// Its Secret may be created later.
    #[error("is missing")]
    Missing,
    /// cert-manager leaves `ca.crt` empty if the issuer provides no CA.
    #[error("is empty")]
    Empty,
    /// The path is a folder, a socket or a pipe.
    #[error("is not a regular file")]
    NotAFile,
    #[error("has more than {MAX_BYTES} bytes")]
    TooLarge,
    #[error("cannot be read: {0}")]
    Io(io::Error),
}

/// The content of a file, which is wiped on drop, or why it cannot be used.
pub(crate) type SmallFileResult = Result<Zeroizing<Vec<u8>>, SmallFileError>;

pub type ReadFile<'a> = dyn FnMut(&Path) -> SmallFileResult + 'a;

/// The hash of each file, or the reason why it cannot be read. It shows which changes matter: file system events can be
/// lost, and a file may be rewritten with the same content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentHash(Vec<Result<Fingerprint, Reason>>);

impl ContentHash {
    pub fn of(files: &[PathBuf]) -> Self {
        let hash = |file: &PathBuf| read(file).map(|bytes| Fingerprint::of(&bytes)).map_err(|error| error.reason());
        Self(files.iter().map(hash).collect())
    }
}

impl SmallFileError {
    pub fn at(&self, path: &Path) -> ReportedError {
        ReportedError::new(self.reason(), format!("{} {self}", path.display())).retryable_if(self.is_retryable())
    }
}

impl HasReason for SmallFileError {
    fn reason(&self) -> Reason {
        match self {
            Self::Missing => Reason::FileMissing,
            Self::Empty => Reason::FileEmpty,
            Self::NotAFile => Reason::FileNotRegular,
            Self::TooLarge => Reason::FileTooLarge,
            Self::Io(_) => Reason::FileUnreadable,
        }
    }

    fn class(&self) -> ErrorClass {
        let is_retryable = match self {
            Self::Missing | Self::Empty => true,
            Self::NotAFile | Self::TooLarge => false,
            Self::Io(error) => disk::is_retryable(error),
        };
        ErrorClass::retry_if(is_retryable)
    }
}

/// The content of a file that may be a symbolic link in a mounted volume. At least one byte.
pub(crate) fn read(path: &Path) -> SmallFileResult {
    let bytes = disk::read(path, SymlinkHandling::Follow, MAX_BYTES).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => SmallFileError::Missing,
        io::ErrorKind::InvalidInput => SmallFileError::NotAFile,
        io::ErrorKind::FileTooLarge => SmallFileError::TooLarge,
        _ => SmallFileError::Io(error),
    })?;
    if bytes.is_empty() { Err(SmallFileError::Empty) } else { Ok(bytes) }
}

/// Reads files that belong together, so that a key is never combined with the certificate of another version: if one
/// of them changes meanwhile, `read_all` is called again. `None` after [`MAX_READS`] attempts.
///
/// To update a mounted Secret, the kubelet writes all new files into a new folder, points the symbolic link `..data`
/// to it, creates the links to files that the old version did not have, and deletes the old folder.
pub(crate) fn read_together<T>(mut read_all: impl FnMut(&mut ReadFile<'_>) -> T) -> Option<T> {
    for _ in 0..MAX_READS {
        let mut versions = Vec::new();
        let result = read_all(&mut |path: &Path| {
            let found = version(path);
            let content = read(found.as_ref().map_or(path, |(target, ..)| target.as_path()));
            versions.push((path.to_owned(), found));
            content
        });
        if versions.iter().all(|(path, before)| version(path) == *before) {
            return Some(result);
        }
    }
    None
}

/// The path without symbolic links, which differs for each version of a mounted Secret, and the inode, size and
/// modification time, which identify other versions. A file behind `..data` is found before its own link exists.
fn version(path: &Path) -> Option<(PathBuf, u64, u64, i64, i64)> {
    let in_volume = path.with_file_name("..data").join(path.file_name()?);
    let target = in_volume.canonicalize().or_else(|_| path.canonicalize()).ok()?;
    let found = fs::metadata(&target).ok()?;
    Some((target, found.ino(), found.size(), found.mtime(), found.mtime_nsec()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::base::HasReason;

    #[test]
    fn each_unusable_file_has_its_own_message() {
        let root = tempfile::tempdir().unwrap();
        let check = |name: &str, reason, message: &str| {
            let error = read(&root.path().join(name)).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), (reason, message), "{name}");
        };
        let file = |name: &str, length: u64| {
            fs::File::create(root.path().join(name)).unwrap().set_len(length).unwrap();
        };
        file("empty", 0);
        file("large", MAX_BYTES + 1);
        file("full", MAX_BYTES);
        nix::unistd::mkfifo(&root.path().join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        symlink("loop", root.path().join("loop")).unwrap();
        check("absent", "FileMissing", "is missing");
        check("empty", "FileEmpty", "is empty");
        check("large", "FileTooLarge", "has more than 1048576 bytes");
        check("pipe", "FileNotRegular", "is not a regular file");
        check(".", "FileNotRegular", "is not a regular file");
        assert!(!read(&root.path().join("loop")).unwrap_err().is_retryable());
        check("loop", "FileUnreadable", "cannot be read: Too many levels of symbolic links (os error 40)");
        assert_eq!(read(&root.path().join("full")).unwrap().len() as u64, MAX_BYTES);
    }

    /// Replaces both files after the first one was read.
    fn check_update_between_files(folder: &Path, update: impl Fn(&str)) {
        update("1");
        let mut attempts = 0;
        let files = read_together(|read| {
            attempts += 1;
            let key = read(&folder.join("tls.key")).unwrap();
            if attempts == 1 {
                update("2");
            }
            [key, read(&folder.join("tls.crt")).unwrap()]
        });
        assert_eq!(files.unwrap().each_ref().map(|file| file.as_slice()), [b"2", b"2"]);
        assert_eq!(attempts, 2);
    }

    #[test]
    fn hash_depends_only_on_content() {
        let root = tempfile::tempdir().unwrap();
        let files = [root.path().join("tls.crt"), root.path().join("tls.key")];
        let hash = || ContentHash::of(&files);
        let without_files = hash();
        fs::write(&files[0], "a").unwrap();
        let first = hash();
        assert_ne!(first, without_files);
        fs::write(&files[0], "a").unwrap();
        assert_eq!(hash(), first);
        fs::write(&files[1], "a").unwrap();
        fs::remove_file(&files[0]).unwrap();
        assert_ne!(hash(), first);
        fs::write(&files[1], "").unwrap();
        assert_ne!(hash(), without_files);
    }

    #[test]
    fn replaced_files_are_read_again() {
        let root = tempfile::tempdir().unwrap();
        check_update_between_files(root.path(), |content| {
            for name in ["tls.key", "tls.crt"] {
                fs::write(root.path().join("new"), content).unwrap();
                fs::rename(root.path().join("new"), root.path().join(name)).unwrap();
            }
        });
    }

    #[test]
    fn new_files_of_a_volume_are_read_before_their_links_exist() {
        let root = tempfile::tempdir().unwrap();
        check_update_between_files(root.path(), |content| {
            let version = root.path().join(format!("..{content}"));
            fs::create_dir(&version).unwrap();
            for name in ["tls.key", "tls.crt"] {
                fs::write(version.join(name), content).unwrap();
            }
            symlink(&version, root.path().join("..data_tmp")).unwrap();
            fs::rename(root.path().join("..data_tmp"), root.path().join("..data")).unwrap();
        });
    }
}
