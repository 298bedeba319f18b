//! The cases that have passed with the current work tree, for `--resume`.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::cache::TestCache;
use crate::process::{append_to, output_of};
use crate::repository;

/// A file with the names of the passed cases, for one commit and one content of the work tree.
#[derive(Debug)]
pub struct PassedCases {
    file: PathBuf,
}

impl PassedCases {
    /// The file for the current work tree. A temporary git index computes the hash of all files that git would add.
    /// Fails outside a git checkout.
    pub fn of_tree(cache: &TestCache) -> Result<Self> {
        let index = tempfile::NamedTempFile::new()?;
        // git creates a new index only if the file does not exist.
        let index = index.into_temp_path().with_extension("index");
        let git = |arguments: &[&str]| {
            let mut command = Command::new("git");
            command.current_dir(repository()).args(arguments).env("GIT_INDEX_FILE", &index);
            output_of(&mut command)
        };
        git(&["add", "--all"])?;
        let tree = git(&["write-tree"])?;
        let commit = git(&["rev-parse", "HEAD"])?;
        fs::remove_file(&index)?;
        let name = format!("passed-{}-{}", commit.trim(), tree.trim());
        Ok(Self { file: cache.folder("logs").join(name) })
    }

    pub fn read(&self) -> BTreeSet<String> {
        fs::read_to_string(&self.file).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    pub fn add(&self, name: &str) -> Result<()> {
        Ok(append_to(&self.file)?.write_all(format!("{name}\n").as_bytes())?)
    }
}
