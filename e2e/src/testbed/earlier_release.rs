//! An earlier release of kraftlet, built from its commit in the history of this checkout.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::cache::TestCache;
use crate::process::{retried, run_with_log};
use crate::repository;
use crate::testbed::programs::copy_program;

const TOOLCHAIN_FILE: &str = "rust-toolchain.toml";

#[derive(Debug)]
pub struct EarlierRelease {
    /// The files of the commit.
    pub source: PathBuf,
    /// Built with the dev profile.
    pub kraftlet: PathBuf,
    pub engine_jar: PathBuf,
}

impl EarlierRelease {
    /// Builds the release unless it is in the cache.
    pub fn build(cache: &TestCache, commit: &str, log: &Path) -> Result<Self> {
        let entry = cache.entry(&format!("kraftlet-{commit}"), |folder| {
            let source = folder.join("source");
            extract(commit, &source, log)?;
            // The releases share their dependencies, but not with this checkout, whose build settings differ.
            let target = cache.folder("target-of-releases");
            let mut cargo = Command::new("cargo");
            cargo.args(["build", "--locked", "--bin", "kraftlet", "--target-dir"]).arg(&target).current_dir(&source);
            cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
            retried(|| run_with_log(&mut cargo, log))?;
            copy_program(&target.join("debug/kraftlet"), &folder.join("kraftlet"))?;
            let mut maven = Command::new("mvn");
            maven.args(["--batch-mode", "--no-transfer-progress", "-Dmaven.test.skip=true", "package"]);
            retried(|| run_with_log(maven.current_dir(source.join("images/ssl-engine")), log))
        })?;
        let source = entry.join("source");
        let engine_jar = source.join("images/ssl-engine/target/ssl-engine.jar");
        Ok(Self { source, kraftlet: entry.join("kraftlet"), engine_jar })
    }
}

/// The files get the present time, because cargo would take the build of another release for files that are older.
fn extract(commit: &str, folder: &Path, log: &Path) -> Result<()> {
    fs::create_dir(folder)?;
    let mut bash = Command::new("bash");
    bash.args(["-o", "pipefail", "-c", "git archive \"$0\" | tar -x --touch -C \"$1\"", commit]).arg(folder);
    let extracted = run_with_log(bash.current_dir(repository()), log);
    extracted
        .with_context(|| format!("cannot read the commit {commit}; in a shallow clone, run git fetch --unshallow"))?;

    // The machine may lack the Rust of that release.
    fs::copy(repository().join(TOOLCHAIN_FILE), folder.join(TOOLCHAIN_FILE))?;
    Ok(())
}
