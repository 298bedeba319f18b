//! The settings that `init` accepted, as a file in the run folder.
//!
//! The mounted ConfigMap changes while a pod runs, but Kafka keeps what it was started with. A restarted sidecar reads
//! this file, so that it works like the one before it. The file is JSON. A key never changes its meaning, so the reader
//! takes the keys that it needs from a file of any format version.
//!
//! The file has no passwords: `properties` and all comments are left out. The properties files beside it have those.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::yaml;
use crate::base::yaml::{YamlEntry, YamlNode, YamlValue};
use crate::cluster::ClusterIdentity;
use crate::pki::Fingerprint;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedSettings {
    format_version: u32,
    pub pod: String,
    /// The hash of the `server.properties` that was written with this file.
    server_properties_sha256: String,
    /// YAML in one line.
    pub settings: String,
    /// For settings without a `clusterId`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<ClusterIdentity>,
}

#[derive(Debug, thiserror::Error)]
pub enum AcceptedSettingsError {
    #[error("it is not valid")]
    Malformed(#[source] serde_json::Error),
    /// An `init` of a release without this file has run since, or a person has edited the properties.
    #[error("server.properties has changed since it was written")]
    Outdated,
}

/// The name of the file in the run folder.
pub const ACCEPTED_SETTINGS_FILE: &str = "accepted-settings.json";

const FORMAT_VERSION: u32 = 1;

impl AcceptedSettings {
    /// `server_properties` is the content of the file that `init` writes from these settings.
    pub fn new(pod: String, settings: &YamlNode, server_properties: &[u8]) -> Self {
        let settings = match &settings.kind {
            YamlValue::Mapping(entries) => render_mapping(entries.iter().filter(|entry| entry.key != "properties")),
            YamlValue::Scalar { .. } | YamlValue::Sequence(_) => render(settings),
        };
        let server_properties_sha256 = Fingerprint::of(server_properties).to_string();
        Self { format_version: FORMAT_VERSION, pod, server_properties_sha256, settings, identity: None }
    }

    pub fn encode(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }

    /// `server_properties` is the present content of that file in the same folder.
    pub fn decode(bytes: &[u8], server_properties: &[u8]) -> Result<Self, AcceptedSettingsError> {
        let accepted: Self = serde_json::from_slice(bytes).map_err(AcceptedSettingsError::Malformed)?;
        if accepted.server_properties_sha256 != Fingerprint::of(server_properties).to_string() {
            return Err(AcceptedSettingsError::Outdated);
        }
        Ok(accepted)
    }
}

/// YAML in flow style. A scalar that looks like a number keeps its spelling, because it may be a text: `name: 007`.
fn render(node: &YamlNode) -> String {
    match &node.kind {
        YamlValue::Scalar { text, .. } => match node.value() {
            value @ Value::String(_) => yaml::render_json(&value),
            _ if text.is_empty() => "null".to_owned(),
            _ => text.clone(),
        },
        YamlValue::Sequence(items) => format!("[{}]", items.iter().map(render).collect::<Vec<_>>().join(", ")),
        YamlValue::Mapping(entries) => render_mapping(entries.iter()),
    }
}

fn render_mapping<'a>(entries: impl Iterator<Item = &'a YamlEntry>) -> String {
    let render_entry =
        |entry: &YamlEntry| format!("{}: {}", yaml::render_inline(&entry.key.as_str().into()), render(&entry.value));
    format!("{{{}}}", entries.map(render_entry).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster;

    const PROPERTIES: &[u8] = b"node.id=0\n";

    const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: kafka\nnamespace: 007\n\
        kafkaVersion: 4.4.0 # not hunter2\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nformed: true\n\
        runFolder: /run/a [b]/{pod}\npools:\n- statefulSet: kafka\n  service:\n  roles: [broker, controller]\n  replicas: 3\n";

    fn accepted(settings: &str) -> AcceptedSettings {
        AcceptedSettings::new(
            "kafka-0".to_owned(),
            &cluster::parse_settings_tree(settings.as_bytes()).unwrap(),
            PROPERTIES,
        )
    }

    #[test]
    fn settings_keep_their_meaning_and_lose_their_passwords() {
        let cluster =
            |settings: &str| format!("{:?}", cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap());
        let accepted = accepted(&format!("{SETTINGS}properties:\n  all:\n    ssl.key.password: hunter2\n"));
        assert_eq!(cluster(&accepted.settings), cluster(SETTINGS));
        assert!(!accepted.encode().contains("hunter2"));
    }

    #[test]
    fn files_of_this_and_of_later_versions_are_read() {
        let written = accepted(SETTINGS);
        let decode = |text: &str| AcceptedSettings::decode(text.as_bytes(), PROPERTIES).unwrap();
        assert_eq!(decode(&written.encode()), written);
        let later = written.encode().replace("\"formatVersion\": 1", "\"formatVersion\": 2, \"more\": [1]");
        assert_eq!(decode(&later), AcceptedSettings { format_version: 2, ..written });
    }

    #[test]
    fn truncated_and_outdated_files_are_errors() {
        let text = accepted(SETTINGS).encode();
        let error = |bytes: &[u8], properties| AcceptedSettings::decode(bytes, properties).unwrap_err().to_string();
        assert_eq!(error(text.as_bytes(), b"node.id=1\n"), "server.properties has changed since it was written");
        assert_eq!(error(&text.as_bytes()[..text.len() / 2], PROPERTIES), "it is not valid");
    }
}
