//! The properties that change without a restart, and the values that the settings give them on one node.

use std::collections::BTreeMap;

use crate::cluster::dynamic_configs::{in_smallest_unit, keys_in_all_units};
use crate::cluster::model::Cluster;
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::kafka;
use crate::kafka::KafkaVersion;
use crate::pki::Fingerprint;

/// The properties of one node according to the present settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedProperties {
    pub lines: Vec<PropertyLine>,
    pub live: LiveValues,
    /// From [`live_revision`].
    pub revision: Fingerprint,
    /// Whether Kafka was started with these lines.
    pub has_current_file: bool,
}

/// The keys that the agent applies.
pub type LiveValues = BTreeMap<&'static str, LiveValue>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LiveValue {
    /// A duration is in milliseconds.
    Text(String),
    /// kraftlet's default, which follows the number of brokers. Its change is no commit of this key.
    Derived(String),
    /// No line has the key.
    Default,
    /// The line refers to a config provider, which Kafka has resolved at its start.
    OfFile(String),
}

/// Plug-ins need their classes and options, and Kafka ignores a throttle in its file before 4.3.
const EXCLUDED_KEYS: [&str; 5] = [
    "config.providers",
    "metric.reporters",
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// The beginnings of the dynamic keys of which a dedicated controller uses its own value.
const OF_CONTROLLERS: [&str; 4] =
    ["max.connection", "num.io.threads", "num.network.threads", "unclean.leader.election.enable"];

impl LiveValue {
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Derived(text) | Self::OfFile(text) => Some(text),
            Self::Default => None,
        }
    }
}

impl WantedProperties {
    /// `running` and `started_with` are the settings and the lines of Kafka's start.
    pub fn new(
        running: &Cluster,
        roles: ProcessRoles,
        started_with: &[PropertyLine],
        present: &Cluster,
        lines: Vec<PropertyLine>,
    ) -> Self {
        let mut live = LiveValues::new();
        let mut has_current_file = true;
        for key in live_keys(running.kafka_version, roles).filter(|key| is_used(key, roles)) {
            let value = live_value(key, &lines);
            let is_in_file = value.text() == live_value(key, started_with).text();
            has_current_file &= is_in_file;
            if is_in_file || !matches!(value, LiveValue::OfFile(_)) {
                live.insert(key, value);
            }
        }
        Self { lines, live, revision: live_revision(present), has_current_file }
    }
}

/// The keys whose change needs no restart of such a node, also those with durations in larger units.
pub fn keys_without_restart(version: KafkaVersion, roles: ProcessRoles) -> impl Iterator<Item = String> {
    live_keys(version, roles).flat_map(keys_in_all_units)
}

/// The lines of the settings that need no restart of a broker, each as `group key=value`.
pub fn live_lines(cluster: &Cluster) -> Vec<String> {
    let keys = Vec::from_iter(keys_without_restart(cluster.kafka_version, ProcessRoles::Broker));
    let mut lines = Vec::new();
    for (group, properties) in cluster.properties.by_name() {
        let live = properties.iter().filter(|(key, _)| keys.contains(key));
        lines.extend(live.map(|(key, value)| format!("{group} {key}={value}")));
    }
    lines
}

/// The same on all nodes whose settings have the same [`live_lines`].
pub fn live_revision(cluster: &Cluster) -> Fingerprint {
    Fingerprint::of(live_lines(cluster).join("\n").as_bytes())
}

fn live_keys(version: KafkaVersion, roles: ProcessRoles) -> impl Iterator<Item = &'static str> {
    // Before 4.3, a dynamic quorum refuses the configs of a dedicated controller with BROKER_ID_NOT_REGISTERED.
    let has_own_configs = roles.is_broker() || version.is_at_least(4, 3);
    kafka::dynamic_keys(version)
        .filter(move |key| !EXCLUDED_KEYS.contains(key) && (has_own_configs || !is_used(key, roles)))
}

fn is_used(key: &str, roles: ProcessRoles) -> bool {
    roles.is_broker() || OF_CONTROLLERS.iter().any(|start| key.starts_with(start))
}

fn live_value(key: &str, lines: &[PropertyLine]) -> LiveValue {
    match keys_in_all_units(key).iter().find_map(|key| lines.iter().find(|line| line.key == *key)) {
        None => LiveValue::Default,
        Some(line) if line.value.contains("${") => LiveValue::OfFile(line.value.clone()),
        Some(line) if line.origin == PropertyOrigin::Default => LiveValue::Derived(line.value.clone()),
        Some(line) => LiveValue::Text(in_smallest_unit(&line.key, &line.value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smallest_unit_wins() {
        for (lines, want) in [
            (&[("hours", "2")][..], "7200000"),
            (&[("hours", "-1")], "-1"),
            (&[("hours", "2"), ("minutes", "1")], "60000"),
            (&[("hours", "2"), ("ms", "5 ")], "5"),
        ] {
            let lines = lines.iter().map(|(unit, value)| {
                PropertyLine::new(format!("log.retention.{unit}"), *value, PropertyOrigin::Settings("all"))
            });
            assert_eq!(live_value("log.retention.ms", &Vec::from_iter(lines)), LiveValue::Text(want.to_owned()));
        }
    }
}
