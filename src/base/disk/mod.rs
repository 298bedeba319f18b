//! Plans changes to files as a list of steps, and applies them so that a crash leaves no partial file.

mod step;
mod files;

pub use files::{
    DiskError, SymlinkHandling, apply, create_dir_steps, device_name, is_retryable, lock_dir, open_regular, read,
    read_up_to,
};
pub use step::{DiskStep, FileContent, parent_dir};
