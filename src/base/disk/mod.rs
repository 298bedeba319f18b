//! Plans changes to files as a list of steps, and applies them so that a crash leaves no partial file.

pub mod step;
pub mod io;
