//! A note on a broker's disk with its stored retention.
//!
//! The note has no value that was set by hand and no `--override`, because `init` could not tell whether these still apply.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::base::disk::DiskStep;
use crate::base::{Finding, HasReason, Reason, disk, error_chain};
use crate::cluster::{
    HeldChange, PropertyLine, PropertyOrigin, Retention, RetentionBasis, ServerProperties, StoredRetention,
    broker_retention, is_retention, read_no_follow, smallest_unit_key,
};
use crate::kafka::ClusterId;
use crate::node::inputs::NodeInputs;
use crate::node::notes::NOTE_MODE;

#[derive(Clone)]
pub struct RetentionNote {
    file: PathBuf,
    cluster_id: ClusterId,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct NoteContent {
    format_version: u32,
    cluster_id: ClusterId,
    /// The properties of format 1, which has no `lines`. It is written empty, because 0.10.0 requires the key.
    #[serde(default)]
    properties: BTreeMap<String, String>,
    /// With increasing precedence: the node's properties for retention, and then the stored values. After a rollback, 0.10.0
    /// applies a shorter property only if it is not among these.
    lines: Option<Vec<NotedLine>>,
    #[serde(default)]
    resolved: Retention,
    #[serde(default)]
    basis: RetentionBasis,
}

#[derive(Serialize, Deserialize)]
struct NotedLine {
    origin: String,
    key: String,
    value: String,
}

/// In the metadata log directory. Kafka ignores files there.
const FILE: &str = "kraftlet-retention.json";

const FORMAT_VERSION: u32 = 2;

impl RetentionNote {
    /// `None` for a node that is no broker.
    pub fn of(inputs: &NodeInputs) -> Option<Self> {
        let NodeInputs { cluster, node, cluster_id, .. } = inputs;
        let note = Self { file: cluster.metadata_folder_of(node)?.join(FILE), cluster_id: cluster_id.clone() };
        node.pool.roles.is_broker().then_some(note)
    }

    /// What `init` would hold back of these inputs, as far as the note shows.
    pub fn held_change(inputs: &NodeInputs) -> Option<HeldChange> {
        let wanted = broker_retention(&inputs.server_properties);
        let stored = Self::of(inputs)?.read().unwrap_or_else(|_| Some(StoredRetention::lost(wanted.clone())))?;
        stored.held_change(&inputs.node.pool.stateful_set, &wanted)
    }

    pub fn exists(&self) -> bool {
        self.file.exists()
    }

    /// `None` if the disk has no note of this cluster.
    pub fn read(&self) -> Result<Option<StoredRetention>, Finding> {
        if !self.exists() {
            return Ok(None);
        }

        let unreadable = |cause: String| {
            let message = format!(
                "{} cannot be read: {cause}. The broker deletes no records until it has the retention of its pool, or an approval",
                self.file.display()
            );
            Finding::warning(Reason::FileUnreadable, message)
        };
        let bytes = read_no_follow(&self.file).map_err(|error| unreadable(error_chain(&error)))?;
        let content: NoteContent = serde_json::from_slice(&bytes).map_err(|error| unreadable(error.to_string()))?;
        Ok((content.cluster_id == self.cluster_id).then(|| content.into_retention()))
    }

    /// A failure is only a warning, so that a full disk still starts. A damaged note stays while the retention is unknown,
    /// because a person may still read the values in it.
    pub fn write(&self, stored: &StoredRetention, properties: &ServerProperties) -> Option<Finding> {
        let text = format!("{:#}\n", serde_json::json!(self.content(stored, properties)));
        let is_current = read_no_follow(&self.file).is_ok_and(|bytes| *bytes == text.as_bytes());
        if is_current || stored.basis == RetentionBasis::Lost {
            return None;
        }
        let error = disk::apply([&DiskStep::replace(&self.file, text, NOTE_MODE)]).err()?;
        Some(Finding::warning(error.reason(), format!("the retention cannot be saved: {}", error_chain(&error))))
    }

    fn content(&self, stored: &StoredRetention, properties: &ServerProperties) -> NoteContent {
        let of_node = properties.of_other_roles.iter().chain(&properties.replaced).chain(&properties.lines);
        let of_node = of_node.filter(|line| is_retention(smallest_unit_key(&line.key))).cloned();
        // 0.10.0 would take a reference with its unit for another one.
        let of_lines = broker_retention(&ServerProperties::of_user(of_node.clone().collect()));
        let values =
            stored.values.iter().filter(|(key, value)| !value.contains("${") || of_lines.get(*key) != Some(value));
        let values = values.map(|(key, value)| PropertyLine::new(key, value, PropertyOrigin::Derived));
        let noted =
            |line: PropertyLine| NotedLine { origin: line.origin.to_string(), key: line.key, value: line.value };
        NoteContent {
            format_version: FORMAT_VERSION,
            cluster_id: self.cluster_id.clone(),
            properties: BTreeMap::new(),
            lines: Some(of_node.chain(values).map(noted).collect()),
            resolved: stored.resolved.clone(),
            basis: stored.basis,
        }
    }
}

impl NoteContent {
    fn into_retention(self) -> StoredRetention {
        let pairs = match self.lines {
            Some(lines) => Vec::from_iter(lines.into_iter().map(|line| (line.key, line.value))),
            None => Vec::from_iter(self.properties),
        };
        let lines = pairs.into_iter().map(|(key, value)| PropertyLine::new(key, value, PropertyOrigin::Default));
        let values = broker_retention(&ServerProperties::of_user(lines.collect()));
        StoredRetention { values, resolved: self.resolved, basis: self.basis }
    }
}
