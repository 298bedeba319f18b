//! A cache outside the checkout for files that are slow to create: `${XDG_CACHE_HOME:-~/.cache}/kraftlet`.
//!
//! Each entry is a folder whose name contains a hash of its inputs. An entry is created under a lock in a temporary
//! folder and then renamed, so that parallel or interrupted runs leave no incomplete entry.

use std::fs;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// `e2e/test.sh --clean-cache` removes it.
#[derive(Debug, Clone)]
pub struct TestCache {
    folder: PathBuf,
}

impl TestCache {
    pub fn of_user() -> Result<Self> {
        let base = match std::env::var_os("XDG_CACHE_HOME") {
            Some(folder) => PathBuf::from(folder),
            None => PathBuf::from(std::env::var_os("HOME").context("HOME is not set")?).join(".cache"),
        };
        Self::at(&base.join("kraftlet"))
    }

    pub fn at(folder: &Path) -> Result<Self> {
        fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        Ok(Self { folder: folder.to_owned() })
    }

    pub fn remove(&self) -> Result<()> {
        fs::remove_dir_all(&self.folder).with_context(|| format!("cannot remove {}", self.folder.display()))
    }

    /// A folder that is not managed as an entry, for example cargo's target folder and the logs.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Returns the folder of an entry. If it does not exist, `make` fills a new folder for it, after a line of
    /// progress on standard error.
    pub fn entry(&self, key: &str, make: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
        let entry = self.folder.join(key);
        if entry.exists() {
            return Ok(entry);
        }
        // Held until the end of this call. If the run is killed, the kernel releases the lock.
        let lock = File::create(self.folder.join(format!("{key}.lock")))?;
        lock.lock()?;
        if entry.exists() {
            return Ok(entry);
        }
        let unfinished = self.folder.join(format!("{key}.unfinished"));
        if unfinished.exists() {
            fs::remove_dir_all(&unfinished)?;
        }
        fs::create_dir(&unfinished)?;
        eprintln!("preparing {key} ...");
        make(&unfinished)?;
        fs::rename(&unfinished, &entry)?;
        Ok(entry)
    }
}

/// A hash for the keys of entries. It is not cryptographic, because all inputs are trusted.
pub fn hash_of(parts: &[&[u8]]) -> String {
    let mut hash = 0_u64;
    for part in parts {
        hash = hash.rotate_left(32) ^ (u64::from(crc32c::crc32c(part)) << 32 | part.len() as u64);
    }
    format!("{hash:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_created_once() {
        let folder = tempfile::tempdir().unwrap();
        let cache = TestCache::at(folder.path()).unwrap();
        for _ in 0..2 {
            let entry = cache
                .entry("jars", |folder| {
                    // A second call would fail, because the file exists.
                    File::create_new(folder.join("a.jar"))?;
                    Ok(())
                })
                .unwrap();
            assert!(entry.join("a.jar").exists());
        }
    }

    #[test]
    fn interrupted_entry_is_created_again() {
        let folder = tempfile::tempdir().unwrap();
        let cache = TestCache::at(folder.path()).unwrap();
        let interrupted = cache.entry("jars", |folder| {
            File::create_new(folder.join("a.jar"))?;
            anyhow::bail!("interrupted")
        });
        assert!(interrupted.is_err() && !folder.path().join("jars").exists());
        let entry = cache.entry("jars", |_| Ok(())).unwrap();
        assert!(!entry.join("a.jar").exists());
    }
}
