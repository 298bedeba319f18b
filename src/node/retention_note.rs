//! A note on a broker's disk of the properties by which it keeps more than Kafka's defaults do.
//!
//! The webhook compares only two versions of the same object. It cannot see a new installation, nor a variable or a
//! properties file that is gone. The note has no dynamic config, `--override` or reference, because `init` could not tell
//! whether these still apply.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::base::disk::DiskStep;
use crate::base::{Finding, HasReason, Reason, disk, error_chain};
use crate::cluster::{
    LiveValue, PropertyLine, PropertyOrigin, RETENTION_DEFAULTS, ServerProperties, WantedProperties, in_smallest_unit,
    keeps_less, read_no_follow,
};
use crate::kafka::ClusterId;
use crate::node::inputs::NodeInputs;
use crate::node::notes::NOTE_MODE;
use crate::program::{CommandError, Exit};

pub struct RetentionNote {
    file: PathBuf,
    cluster_id: ClusterId,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredRetention {
    format_version: u32,
    cluster_id: ClusterId,
    /// In the units that the user has chosen.
    properties: BTreeMap<String, String>,
}

/// In the metadata log directory. Kafka ignores files there.
const FILE: &str = "kraftlet-retention.json";

const FORMAT_VERSION: u32 = 1;

impl RetentionNote {
    /// `None` for a node that is no broker.
    pub fn of(inputs: &NodeInputs) -> Option<Self> {
        let NodeInputs { cluster, node, cluster_id, .. } = inputs;
        let folder = cluster.render(cluster.templates.metadata_folder()?, node).ok()?;
        let note = Self { file: Path::new(&folder).join(FILE), cluster_id: cluster_id.clone() };
        node.pool.roles.is_broker().then_some(note)
    }

    /// Refuses a start at which a noted key would fall to Kafka's default.
    pub fn check(inputs: &NodeInputs) -> Result<(), CommandError> {
        let noted = Self::of(inputs).map(|note| note.read()).unwrap_or_default();
        let mut refusals = Vec::new();
        for (key, default) in RETENTION_DEFAULTS {
            if let Some(line) = noted.line_in_use(key)
                && inputs.server_properties.line_in_use(key).is_none()
            {
                refusals.push((refusal(line, default), Reason::RetentionDropped));
            }
        }
        CommandError::from_messages(Exit::ActionRequired, refusals).map_or(Ok(()), Err)
    }

    /// Notes the lines with which Kafka starts. A failure is only a warning, so that a full disk still starts.
    pub fn update(&self, properties: &ServerProperties) -> Option<Finding> {
        let mut longer = BTreeMap::new();
        for (key, default) in RETENTION_DEFAULTS {
            let line = properties.line_in_use(key);
            if LiveValue::of(line).named().is_some_and(|value| keeps_less(key, default, value)) {
                longer.extend(line.map(|line| (line.key.clone(), line.value.clone())));
            }
        }
        if self.read().lines.iter().map(|line| (&line.key, &line.value)).eq(&longer) {
            return None;
        }

        let cluster_id = self.cluster_id.clone();
        let stored = StoredRetention { format_version: FORMAT_VERSION, cluster_id, properties: longer };
        let text = format!("{:#}\n", serde_json::json!(stored));
        let error = disk::apply([&DiskStep::replace(&self.file, text, NOTE_MODE)]).err()?;
        Some(Finding::warning(error.reason(), format!("the retention is not noted: {}", error_chain(&error))))
    }

    /// Notes the lines that the agent applies while Kafka runs. A removed line stays, and so does one that waits for a restart.
    pub fn update_live(&self, wanted: &WantedProperties) -> Option<Finding> {
        let noted = self.read();
        let mut lines = Vec::new();
        for (key, default) in RETENTION_DEFAULTS {
            let former = LiveValue::of(noted.line_in_use(key));
            let is_applied = wanted.values.get(key).is_some_and(|value| {
                let is_permitted = |line| value.is_ordered || !keeps_less(key, line, former.text().unwrap_or(default));
                value.is_live && value.line.named().is_some_and(is_permitted)
            });
            let source = if is_applied { &wanted.properties } else { &noted };
            lines.extend(source.line_in_use(key).cloned());
        }
        self.update(&ServerProperties::of_user(lines))
    }

    /// Empty if the disk has no readable note of this cluster, as that of an earlier release.
    fn read(&self) -> ServerProperties {
        let bytes = read_no_follow(&self.file).unwrap_or_default();
        let stored = serde_json::from_slice::<StoredRetention>(&bytes).ok();
        let pairs = stored.filter(|one| one.cluster_id == self.cluster_id).into_iter().flat_map(|one| one.properties);
        let line = |(key, value): (String, String)| PropertyLine::new(key, value, PropertyOrigin::File(FILE.into()));
        ServerProperties::of_user(pairs.map(line).collect())
    }
}

/// Both lines have the unit of the `noted` one. A smaller unit would also hide the lines and variables of other pools.
fn refusal(noted: &PropertyLine, default: &str) -> String {
    let key = &noted.key;
    let value = if noted.value.is_empty() { "\"\"" } else { &noted.value };
    let default = match (default.parse::<i64>(), in_smallest_unit(key, "1").parse::<i64>()) {
        (Ok(default), Ok(unit)) => (default / unit).to_string(),
        _ => default.to_owned(),
    };
    format!(
        "this broker has run with {key}={value:.40}, which no setting, variable or properties file has now, and Kafka's \
         default would delete records. Write one of these lines in properties.all of the settings: `{key}: {value:.40}` \
         to keep the records, or `{key}: {default}` to delete them"
    )
}
