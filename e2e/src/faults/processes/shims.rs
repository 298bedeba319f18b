//! Builds the code that impairs a process from within: `slow_calls.c` and `FullHeap.java`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::cache::{TestCache, hash_of};
use crate::machine::jdk::OLDEST_JAVA;
use crate::process::output_of;
use crate::repository;

pub const SLOW_CALLS_LIBRARY: &str = "slow_calls.so";
pub const FULL_HEAP_CLASS: &str = "FullHeap";

/// Returns the folder with the library and the class.
pub fn build_shims(cache: &TestCache) -> Result<PathBuf> {
    let library = repository().join("e2e/src/faults/processes/slow_calls.c");
    let class = library.with_file_name(format!("{FULL_HEAP_CLASS}.java"));
    cache.entry(&format!("fault-shims-{}", hash_of(&[&fs::read(&library)?, &fs::read(&class)?])), |folder| {
        let mut cc = Command::new("cc");
        cc.args(["-std=c23", "-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", "-o"]);
        output_of(cc.arg(folder.join(SLOW_CALLS_LIBRARY)).arg(&library))?;
        let mut javac = Command::new("javac");
        javac.args(["--release", &OLDEST_JAVA.to_string(), "-Xlint:all,-options", "-Werror", "-d"]);
        output_of(javac.arg(folder).arg(&class)).map(drop)
    })
}
