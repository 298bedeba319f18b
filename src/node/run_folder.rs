//! The lock on the run folder, which `init` and the sidecar take.
//!
//! This file does I/O.

use std::fs::File;
use std::path::Path;

use nix::fcntl::Flock;

use crate::base::{Reason, disk};
use crate::program::{CommandError, Exit};

/// Locks the run folder. Concurrent runs would overwrite each other's files.
pub fn lock(run_folder: &Path) -> Result<Flock<File>, CommandError> {
    disk::lock_dir(run_folder)?.ok_or_else(|| {
        let message =
            format!("another kraftlet process is using {}; try again when it has exited", run_folder.display());
        CommandError::new(Exit::Retryable, Reason::RunFolderLocked, message)
    })
}
