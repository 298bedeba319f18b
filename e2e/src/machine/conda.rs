//! Programs that come from conda-forge. micromamba installs them into the cache, so they need no root.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::cache::{TestCache, hash_of};
use crate::machine::apt::find_program;
use crate::process::{output_of, retried};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CondaEnvironment {
    /// For messages, and for its folder in the cache.
    pub name: &'static str,
    pub packages: &'static [&'static str],
}

/// The C compiler for macOS. `.github/workflows/release.yaml` installs the same release.
pub const ZIG: CondaEnvironment = CondaEnvironment { name: "zig-0.15", packages: &["zig=0.15"] };

/// micromamba refuses a folder that exists, so the environment is below the entry of the cache.
const PREFIX: &str = "environment";

impl CondaEnvironment {
    /// The folder that contains `bin`, if the environment is installed.
    pub fn find(self, cache: &TestCache) -> Option<PathBuf> {
        Some(cache.folder(&self.key()).join(PREFIX)).filter(|prefix| prefix.exists())
    }

    pub fn install(self, cache: &TestCache) -> Result<()> {
        let create = |folder: &std::path::Path| {
            let mut micromamba = Command::new("micromamba");
            micromamba.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
            micromamba.arg("--root-prefix").arg(cache.folder("conda"));
            micromamba.arg("--prefix").arg(folder.join(PREFIX)).args(self.packages);
            retried(|| output_of(&mut micromamba)).map(drop)
        };
        cache.entry(&self.key(), create).map(drop)
    }

    fn key(self) -> String {
        format!("{}-{}", self.name, hash_of(&[self.packages.join(" ").as_bytes()]))
    }
}

pub fn has_micromamba() -> bool {
    find_program("micromamba").is_some()
}
