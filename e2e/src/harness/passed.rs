//! The last pass of each case, for `--list`, `--resume` and `--stalest`.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{fmt, fs};

use anyhow::Result;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cache::TestCache;
use crate::harness::options::RunOptions;
use crate::process::{append_to, output_of};
use crate::repository;
use crate::testbed::programs::BuildProfile;

/// A file in the cache with a line of JSON for each pass. Lines are only appended, so parallel runs can share it.
#[derive(Debug)]
pub struct PassedCases {
    file: PathBuf,
    /// By the name of the case, as they were when the file was read.
    last: BTreeMap<String, CasePass>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct CasePass {
    name: String,
    pub inputs: RunInputs,
    /// Seconds since 1970.
    pub ended_at: i64,
    took_s: u64,
}

/// What the result of a case depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunInputs {
    commit: String,
    /// The hash of the work tree, if it differs from the commit.
    changed_tree: Option<String>,
    has_release_binary: bool,
    is_full_size: bool,
}

impl PassedCases {
    /// A line that an interrupted run has left incomplete is ignored.
    pub fn read(cache: &TestCache) -> Self {
        let file = cache.folder("logs").join("passes.v1.jsonl");
        let text = fs::read_to_string(&file).unwrap_or_default();
        let passes = text.lines().filter_map(|line| serde_json::from_str::<CasePass>(line).ok());
        Self { file, last: passes.map(|pass| (pass.name.clone(), pass)).collect() }
    }

    pub fn last(&self, name: &str) -> Option<&CasePass> {
        self.last.get(name)
    }

    pub fn add(&self, name: &str, inputs: &RunInputs, took: Duration) -> Result<()> {
        let ended_at = Timestamp::now().as_second();
        let pass = CasePass { name: name.to_owned(), inputs: inputs.clone(), ended_at, took_s: took.as_secs() };
        let line = serde_json::to_string(&pass)? + "\n";
        Ok(append_to(&self.file)?.write_all(line.as_bytes())?)
    }
}

impl fmt::Display for CasePass {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let changes = if self.inputs.changed_tree.is_some() { " with changes" } else { "" };
        write!(formatter, "{:4} s at {:.8}{changes}", self.took_s, self.inputs.commit)
    }
}

impl RunInputs {
    /// A temporary git index computes the hash of all files that git would add. Fails outside a git checkout.
    pub fn observe(options: &RunOptions) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let git = |arguments: &[&str]| {
            let mut command = Command::new("git");
            command.current_dir(repository()).args(arguments).env("GIT_INDEX_FILE", folder.path().join("index"));
            output_of(&mut command).map(|output| output.trim().to_owned())
        };

        git(&["read-tree", "HEAD"])?;
        git(&["add", "--all"])?;
        let tree = git(&["write-tree"])?;
        let is_changed = tree != git(&["rev-parse", "HEAD^{tree}"])?;

        Ok(Self {
            commit: git(&["rev-parse", "HEAD"])?,
            changed_tree: is_changed.then_some(tree),
            has_release_binary: options.profile() == BuildProfile::Release,
            is_full_size: options.full_size,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_case_keeps_the_commit_of_its_last_pass() {
        let folder = tempfile::tempdir().unwrap();
        let cache = TestCache::at(folder.path()).unwrap();
        for (name, commit) in [("a", "1111111111"), ("b", "1111111111"), ("a", "2222222222")] {
            let inputs = RunInputs { commit: commit.to_owned(), ..RunInputs::default() };
            PassedCases::read(&cache).add(name, &inputs, Duration::from_secs(7)).unwrap();
        }

        let passed = PassedCases::read(&cache);
        assert_eq!(passed.last("a").unwrap().to_string(), "   7 s at 22222222");
        assert_eq!(passed.last("b").unwrap().to_string(), "   7 s at 11111111");
        assert!(passed.last("c").is_none());
    }
}
