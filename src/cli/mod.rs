//! The command line: arguments, output and exit codes.

pub mod cluster_manifests;
pub mod new_cluster;
pub mod inject;
pub mod command_line;

pub use command_line::main;
