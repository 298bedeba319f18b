//! What the parts of the derivation share: the running nodes, and what has been found so far.

use std::collections::BTreeMap;

use serde_json::Value;
use zeroize::Zeroizing;

use crate::base::yaml;
use crate::operations::adoption::running::{RunningCluster, RunningNode};

pub(crate) struct AdoptionDraft<'a> {
    pub running: &'a RunningCluster,
    /// The nodes of all StatefulSets.
    pub nodes: Vec<&'a RunningNode>,
    /// The files of the new Secret, by their path in [`SECRET_FOLDER`].
    pub secret_files: BTreeMap<String, Zeroizing<Vec<u8>>>,
    /// What cannot be carried over.
    pub obstacles: Vec<String>,
    pub notes: Vec<String>,
}

/// Where the pods mount the Secret with the passwords and keys of the running cluster.
pub(crate) const SECRET_FOLDER: &str = "/etc/kraftlet/adopted";

impl<'a> AdoptionDraft<'a> {
    pub(crate) fn new(running: &'a RunningCluster) -> Self {
        let nodes = running.stateful_sets.iter().flat_map(|set| &set.nodes).collect();
        Self { running, nodes, secret_files: BTreeMap::new(), obstacles: Vec::new(), notes: Vec::new() }
    }

    pub(crate) fn secret_name(&self) -> String {
        format!("{}-adopted", self.running.name)
    }

    /// The value of a property on the first node that has it.
    pub(crate) fn first_value(&self, key: &str) -> Option<&'a str> {
        self.nodes.iter().find_map(|node| node.properties().value(key))
    }
}

/// The key in the Secret for a path in [`SECRET_FOLDER`].
pub(crate) fn secret_key(path: &str) -> String {
    path.replace('/', ".")
}

/// A YAML mapping in one line, with the keys in this order. Fields with the value null are left out.
pub(crate) fn mapping(fields: &[(&str, Value)]) -> String {
    let set = fields.iter().filter(|(_, value)| !value.is_null());
    let entries: Vec<String> = set.map(|(key, value)| format!("{key}: {}", inline(value))).collect();
    format!("{{{}}}", entries.join(", "))
}

/// A YAML value in one line, with quotes only where they are needed.
pub(crate) fn inline(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => {
            mapping(&fields.iter().map(|(key, value)| (key.as_str(), value.clone())).collect::<Vec<_>>())
        }
        scalar => yaml::render_inline(scalar),
    }
}
