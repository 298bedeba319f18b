//! Programs that a test writes and then executes.

use std::path::Path;
use std::process::Command;

/// Only a child process writes a program. If this process opened the file, a child that another test starts at that
/// moment would inherit it, and the kernel would refuse to execute the program ("Text file busy").
pub(crate) fn copy_program(from: &Path, to: &Path) {
    assert!(Command::new("install").args([from, to]).status().unwrap().success());
}
