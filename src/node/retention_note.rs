//! A note on a broker's disk of the lines for retention with which it has run.
//!
//! The webhook compares only two versions of the same object. It cannot see a new installation, nor a variable or a
//! properties file that is gone. The note has no dynamic config and no `--override`, because `init` could not tell whether
//! these still apply.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::base::disk::DiskStep;
use crate::base::{Finding, HasReason, Reason, disk, error_chain};
use crate::cluster::{
    FallOccasion, PropertyLine, PropertyOrigin, Retention, ServerProperties, WantedProperties, read_no_follow,
    retention_falls, retentions,
};
use crate::kafka::ClusterId;
use crate::node::inputs::NodeInputs;
use crate::node::notes::NOTE_MODE;
use crate::program::{CommandError, Exit};

pub struct RetentionNote {
    file: PathBuf,
    cluster_id: ClusterId,
}

#[derive(PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredRetention {
    format_version: u32,
    cluster_id: ClusterId,
    /// The properties of format 1, which has no `lines`. It is written empty, because 0.10.0 requires the key.
    #[serde(default)]
    properties: BTreeMap<String, String>,
    /// The lines in use and those that they hide.
    lines: Option<Vec<StoredLine>>,
    #[serde(default)]
    other_roles: Vec<StoredLine>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct StoredLine {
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

    /// Refuses a start at which the broker would keep less than before, unless a new or changed line says so.
    pub fn check(inputs: &NodeInputs) -> Result<(), CommandError> {
        let Some(Ok(noted)) = Self::of(inputs).map(|note| note.read()) else { return Ok(()) };
        let falls = retention_falls(&noted, &inputs.server_properties).into_iter().filter(|fall| !fall.is_named);
        let messages = falls.map(|fall| fall.refusal(&inputs.cluster, &inputs.node.pool, FallOccasion::Start));
        let refusals = messages.map(|message| (message, Reason::RetentionDropped)).collect();
        CommandError::from_messages(Exit::ActionRequired, refusals).map_or(Ok(()), Err)
    }

    /// Notes the lines with which Kafka starts. A failure is only a warning, so that a full disk still starts.
    pub fn update(&self, properties: &ServerProperties) -> Option<Finding> {
        self.read().and_then(|noted| self.write(&noted, &retentions(properties))).err()
    }

    /// Notes the lines that the agent applies while Kafka runs. A removed line stays, and so does one that waits for a restart.
    pub fn update_live(&self, wanted: &WantedProperties) -> Option<Finding> {
        let noted = match self.read() {
            Ok(noted) => noted,
            Err(warning) => return Some(warning),
        };

        let mut running = retentions(&noted);
        for (former, next) in running.iter_mut().zip(retentions(&wanted.properties)) {
            let is_applied = wanted.values.get(next.key).is_some_and(|value| {
                let is_permitted = value.is_ordered || next.fall_from(*former).is_none();
                value.is_live && value.line.named().is_some() && is_permitted
            });
            if is_applied {
                *former = next;
            }
        }
        self.write(&noted, &running).err()
    }

    /// Empty if the disk has no note of this cluster. A damaged note stays, because a person may still read the values in it.
    pub fn read(&self) -> Result<ServerProperties, Finding> {
        if !self.file.exists() {
            return Ok(ServerProperties::default());
        }

        let unreadable = |cause: String| {
            let message = format!(
                "{} cannot be read, so a lost retention goes unnoticed: {cause}; check the retention, and delete the file",
                self.file.display()
            );
            Finding::warning(Reason::FileUnreadable, message)
        };
        let bytes = read_no_follow(&self.file).map_err(|error| unreadable(error_chain(&error)))?;
        let stored: StoredRetention = serde_json::from_slice(&bytes).map_err(|error| unreadable(error.to_string()))?;
        Ok(if stored.cluster_id == self.cluster_id { stored.into_properties() } else { ServerProperties::default() })
    }

    fn write(&self, noted: &ServerProperties, running: &[Retention<'_>]) -> Result<(), Finding> {
        let stored = self.stored(running);
        if stored == self.stored(&retentions(noted)) {
            return Ok(());
        }

        let text = format!("{:#}\n", serde_json::json!(stored));
        disk::apply([&DiskStep::replace(&self.file, text, NOTE_MODE)]).map_err(|error| {
            Finding::warning(error.reason(), format!("the retention is not noted: {}", error_chain(&error)))
        })
    }

    fn stored(&self, retentions: &[Retention<'_>]) -> StoredRetention {
        StoredRetention {
            format_version: FORMAT_VERSION,
            cluster_id: self.cluster_id.clone(),
            properties: BTreeMap::new(),
            lines: Some(retentions.iter().flat_map(|one| one.lines()).map(StoredLine::of).collect()),
            other_roles: retentions.iter().flat_map(|one| one.lines_of_other_roles()).map(StoredLine::of).collect(),
        }
    }
}

impl StoredRetention {
    fn into_properties(self) -> ServerProperties {
        let without_origin = |(key, value)| StoredLine { origin: String::new(), key, value };
        let lines = self.lines.unwrap_or_else(|| self.properties.into_iter().map(without_origin).collect());
        ServerProperties {
            of_other_roles: self.other_roles.into_iter().map(StoredLine::into_line).collect(),
            ..ServerProperties::of_user(lines.into_iter().map(StoredLine::into_line).collect())
        }
    }
}

impl StoredLine {
    fn of(line: &PropertyLine) -> Self {
        Self { origin: line.origin.to_string(), key: line.key.clone(), value: line.value.clone() }
    }

    fn into_line(self) -> PropertyLine {
        // Format 1 has no origins. A way out with a variable changes no other pool.
        let origin = PropertyOrigin::of_user(&self.origin).unwrap_or_else(|| PropertyOrigin::variable_for(&self.key));
        PropertyLine::new(self.key, self.value, origin)
    }
}
