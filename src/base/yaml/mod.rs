//! Reads YAML with the position of each value, and writes it in the style of `kubectl`.

mod tree;
mod write;

pub use tree::{
    TextPosition, YamlEntry, YamlError, YamlLimits, YamlNode, YamlValue, parse, parse_within, split_documents,
};
pub use write::{render_documents, render_inline, render_json, write_entry, write_item};
