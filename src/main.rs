//! The program: passes its arguments to the command and its result to the shell.
//!
//! This file does I/O.

use std::process::ExitCode;

fn main() -> ExitCode {
    kraftlet::cli::main()
}
