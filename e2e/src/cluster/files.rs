//! The modes and contents of files, to compare them before and after an operation.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Result;

use crate::cache::hash_of;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FolderContent {
    entries: BTreeMap<PathBuf, String>,
}

impl FolderContent {
    /// Reads these files, and everything in these folders. A missing path has no entry.
    pub fn read(paths: &[PathBuf]) -> Result<Self> {
        let mut entries = BTreeMap::new();
        for (path, metadata) in walk(paths)? {
            let mode = metadata.permissions().mode() & 0o7777;
            let content =
                if metadata.is_file() { hash_of(&[&fs::read(&path)?]) } else { format!("{:?}", metadata.file_type()) };
            entries.insert(path, format!("{mode:o} {content}"));
        }
        Ok(Self { entries })
    }

    /// The paths that were added, removed or changed since `before`.
    pub fn changes_since(&self, before: &Self) -> Vec<PathBuf> {
        let paths = self.entries.keys().chain(before.entries.keys());
        let mut changed: Vec<PathBuf> =
            paths.filter(|path| self.entries.get(*path) != before.entries.get(*path)).cloned().collect();
        changed.sort();
        changed.dedup();
        changed
    }
}

/// The files that contain `text`, among these files and all files in these folders.
pub fn files_with(paths: &[PathBuf], text: &str) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for (path, metadata) in walk(paths)? {
        if metadata.is_file()
            && unless_missing(fs::read(&path))?.is_some_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
        {
            found.push(path);
        }
    }
    Ok(found)
}

/// These paths and everything below them, with the metadata of each. Ignores files that are deleted during the search,
/// as Kafka does with its own.
pub fn walk(paths: &[PathBuf]) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let mut found = BTreeMap::new();
    let mut pending = paths.to_vec();
    while let Some(path) = pending.pop() {
        let Some(metadata) = unless_missing(fs::symlink_metadata(&path))? else { continue };
        if metadata.is_dir() {
            for entry in unless_missing(fs::read_dir(&path))?.into_iter().flatten() {
                pending.push(entry?.path());
            }
        }
        found.insert(path, metadata);
    }
    Ok(found)
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Writes a file atomically, so that no program reads a part of it. Keeps the mode of an existing file.
pub fn replace_file(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, content)?;
    if let Some(metadata) = unless_missing(fs::metadata(path))? {
        fs::set_permissions(&new, metadata.permissions())?;
    }
    fs::rename(new, path)
}
