//! The programs under test, built from this checkout.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::process::{BUILD_DEADLINE, output_of, output_within};
use crate::repository;

/// The cargo profile of a binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuildProfile {
    Dev,
    /// The build takes minutes, also after a small change.
    Release,
}

#[derive(Debug, Clone)]
pub struct Programs {
    pub kraftlet: PathBuf,
}

impl Programs {
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.kraftlet);
        command.args(arguments);
        command
    }

    /// A random id, usable as a cluster id or as a directory id.
    pub fn random_id(&self) -> Result<String> {
        Ok(output_of(&mut self.command(&["cluster-id"]))?.trim().to_owned())
    }
}

/// Returns a copy of kraftlet in the folder of the run, which later builds do not change.
pub fn copy_binary(profile: BuildProfile, run_folder: &Path) -> Result<PathBuf> {
    let built = match profile {
        // By `start_program` in e2e/lib.sh. A call of cargo could wait for the lock of a case that compiles.
        BuildProfile::Dev => target_folder().join("debug/kraftlet"),
        BuildProfile::Release => {
            output_within(&mut Command::new(repository().join("images/binary.sh")), BUILD_DEADLINE)?.trim().into()
        }
    };

    let copy = run_folder.join(format!("programs-{profile:?}/kraftlet"));
    copy_program(&built, &copy)?;
    Ok(copy)
}

/// Only a child process writes a program. If this process opened the file, a child that another thread starts at that
/// moment would inherit it, and the kernel would refuse to execute the program ("Text file busy").
pub fn copy_program(from: &Path, to: &Path) -> Result<()> {
    output_of(Command::new("install").arg("-D").args([from, to])).map(drop)
}

/// Writes a program for `sh`.
pub fn write_script(path: &Path, commands: &str) -> Result<()> {
    let text = tempfile::NamedTempFile::new()?;
    fs::write(&text, format!("#!/bin/sh\n{commands}\n"))?;
    copy_program(text.path(), path)
}

/// A cargo command in the checkout. It does not change Cargo.lock.
pub fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new("cargo");
    // The options follow the subcommand directly, because what follows a `--` is not for cargo.
    let (subcommand, rest) = arguments.split_at(1);
    command.current_dir(repository()).args(subcommand).args(["--quiet", "--locked"]).args(rest);
    command
}

/// Builds a program with the options of `start_program` in e2e/lib.sh, so that no dependency is compiled again.
pub fn cargo_build(program: &str) -> Command {
    cargo(&["build", "--workspace", "--examples", "--bin", program])
}

pub fn target_folder() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| repository().join("target"), PathBuf::from)
}

/// A Maven command for the SSL engine with `folder` as its build folder.
pub fn maven(folder: &Path) -> Command {
    let mut command = Command::new("mvn");
    command.args(["--quiet", "--batch-mode", "--no-transfer-progress", "-f"]);
    command.arg(repository().join("images/ssl-engine/pom.xml"));
    command.arg(format!("-Dbuild.folder={}", folder.display()));
    command
}
