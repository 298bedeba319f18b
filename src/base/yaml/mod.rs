//! Reads YAML with the position of each value, and writes it in the style of `kubectl`.

pub mod tree;
pub mod write;
