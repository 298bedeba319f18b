//! The command line: arguments, output and exit codes.

mod cluster_manifests;
mod new_cluster;
mod inject;
mod command_line;

pub use command_line::main;
