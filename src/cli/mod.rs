//! The command line: arguments, output and exit codes.

mod cluster_manifests;
mod inject;
mod diff;
mod new_cluster;
mod command_line;

pub use command_line::main;
