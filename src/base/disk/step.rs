//! One change to the disk, planned before it is applied.
//!
//! `init` first collects all its steps, so that nothing is written if it refuses to continue, and so that `explain`
//! prints exactly the steps that `init` would apply. No step deletes a file, except the temporary file of an
//! interrupted run. If another file must be removed, a refusal names it, and a person decides.

use std::fmt;
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

/// An idempotent change: applying it twice, or again after a crash, gives the same result as applying it once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DiskStep {
    /// Create one directory. Its parent exists or is created by an earlier step.
    CreateDir {
        path: PathBuf,
        /// Permission bits, for example `0o755`, not reduced by the umask. An inherited set-group-ID bit is kept.
        mode: u32,
    },
    /// Sync a directory, because an interrupted run may have created an entry without syncing it.
    SyncDir { path: PathBuf },
    /// Replace a whole file: write a temporary file beside it, fsync it, rename it, fsync the directory.
    ReplaceFile {
        path: PathBuf,
        /// In the same directory. Each run uses the same name, so that a run after a crash replaces the remaining file.
        temporary_name: String,
        content: FileContent,
        /// Permission bits, set before the first byte is written.
        mode: u32,
    },
}

/// The content of a file that may contain a key. `Debug` prints only its size, and it is wiped on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct FileContent(pub Zeroizing<Vec<u8>>);

/// The directory that lists `path`. For a relative name, this is the working directory.
pub fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

impl DiskStep {
    /// A [`DiskStep::ReplaceFile`] with the temporary file `<name>.tmp`.
    pub fn replace(path: impl Into<PathBuf>, content: impl Into<Vec<u8>>, mode: u32) -> Self {
        let path = path.into();
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        Self::ReplaceFile { path, temporary_name: format!("{name}.tmp"), content: FileContent::new(content), mode }
    }
}

impl FileContent {
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Zeroizing::new(bytes.into()))
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for DiskStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateDir { path, mode } => write!(f, "create directory {} (mode {mode:04o})", path.display()),
            Self::SyncDir { path } => write!(f, "sync directory {}", path.display()),
            Self::ReplaceFile { path, content, mode, .. } => {
                write!(f, "write {} ({} bytes, mode {mode:04o})", path.display(), content.0.len())
            }
        }
    }
}

impl fmt::Debug for FileContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{} bytes>", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_never_prints_file_content() {
        let step = DiskStep::replace("/run/kraftlet/tls/node/keystore.pem", "-----BEGIN PRIVATE KEY-----", 0o440);
        let text = format!("{step} {step:?}");
        assert!(!text.contains("PRIVATE"), "{text}");
        assert!(text.contains("write /run/kraftlet/tls/node/keystore.pem (27 bytes, mode 0440)"), "{text}");
    }
}
