//! The properties that change without a restart, and the values that the settings give them on one node.

use std::collections::BTreeMap;

use crate::cluster::approvals::HeldChange;
use crate::cluster::dynamic_configs::{in_smallest_unit, keys_in_all_units};
use crate::cluster::model::Cluster;
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::server_properties::ServerProperties;
use crate::kafka;
use crate::kafka::KafkaVersion;
use crate::pki::Fingerprint;

/// The properties of one node according to the present settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedProperties {
    /// The release that runs.
    pub version: KafkaVersion,
    pub roles: ProcessRoles,
    pub properties: ServerProperties,
    /// For each key that may have a dynamic config of an agent.
    pub values: BTreeMap<&'static str, WantedValue>,
    /// From [`live_revision`].
    pub revision: Fingerprint,
    /// The message about the first line for records that has no effect.
    pub dead_line: Option<String>,
    /// Before that, the agent cannot tell a changed line from one that a removal has uncovered.
    has_read_settings: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedValue {
    pub line: LiveValue,
    /// In the file that Kafka was started with.
    pub of_file: LiveValue,
    /// Otherwise the agent only withdraws the values that an agent has stored in Kafka.
    pub is_live: bool,
    /// Whether the value comes from an added or changed property. Only then may it replace a value that was set by hand.
    pub is_changed: bool,
    /// Whether `line` is the stored retention, because the settings have a shorter one.
    pub is_held: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LiveValue {
    /// A duration is in milliseconds.
    Text(String),
    /// kraftlet's default, which follows the number of brokers. Its change is no commit of this key.
    Derived(String),
    /// No line has the key.
    Default,
    /// The line refers to a config provider, which Kafka resolves at its start.
    Reference(String),
}

/// The brokers' defaults for topics. All other keys restart the pods, so that one node tries a value first.
const LIVE_KEYS: [&str; 22] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.max.compaction.lag.ms",
    "log.cleaner.min.cleanable.ratio",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleanup.policy",
    "log.local.retention.bytes",
    "log.local.retention.ms",
    "log.message.timestamp.after.max.ms",
    "log.message.timestamp.before.max.ms",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.ms",
    "log.roll.jitter.ms",
    "log.roll.ms",
    "log.segment.bytes",
    "log.segment.delete.delay.ms",
    "message.max.bytes",
    "min.insync.replicas",
];

/// Kafka's metadata may still have a value from an agent for every dynamic key but these.
const NEVER_SET: [&str; 5] = [
    "config.providers",
    "metric.reporters",
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

impl WantedProperties {
    /// What a node wants before it has read the present settings.
    pub fn at_start(cluster: &Cluster, roles: ProcessRoles, file: &ServerProperties) -> Self {
        let version = cluster.kafka_version;
        let mut values = BTreeMap::new();
        for key in keys_of_agents(version) {
            let line = LiveValue::of(file.line_in_use(key));
            let is_live = roles.is_broker() && live_keys(version).contains(&key);
            values.insert(key, WantedValue { of_file: line.clone(), line, is_live, is_changed: false, is_held: false });
        }
        Self {
            version,
            roles,
            properties: file.clone(),
            values,
            revision: live_revision(cluster),
            dead_line: None,
            has_read_settings: false,
        }
    }

    /// Takes the `properties` that the `present` settings give this node.
    pub fn update(&mut self, present: &Cluster, properties: ServerProperties) {
        for (key, wanted) in &mut self.values {
            let line = LiveValue::of(properties.line_in_use(key));
            if self.has_read_settings && properties.uses_new_line(key, &self.properties) {
                wanted.is_changed = true;
            } else if line.text() != wanted.line.text() {
                wanted.is_changed = false;
            }
            wanted.line = line;
        }
        self.properties = properties;
        self.revision = live_revision(present);
        self.has_read_settings = true;
    }

    /// The same, with the old values of a `held` change.
    pub fn holding(&self, held: Option<&HeldChange>) -> Self {
        let mut wanted = self.clone();
        for (key, old) in held.iter().flat_map(|change| &change.from) {
            if let Some(value) = wanted.values.get_mut(key.as_str()) {
                value.line = LiveValue::of(Some(&PropertyLine::new(key, old, PropertyOrigin::Derived)));
                value.is_held = true;
            }
        }
        wanted
    }

    /// Whether Kafka was started with these values.
    pub fn has_current_file(&self) -> bool {
        self.values.values().all(WantedValue::is_in_file)
    }
}

impl WantedValue {
    pub fn is_in_file(&self) -> bool {
        self.line.text() == self.of_file.text()
    }
}

impl LiveValue {
    fn of(line: Option<&PropertyLine>) -> Self {
        match line {
            None => Self::Default,
            Some(line) if line.value.contains("${") => Self::Reference(line.value.clone()),
            Some(line) if line.origin == PropertyOrigin::Default => Self::Derived(line.value.clone()),
            Some(line) => Self::Text(in_smallest_unit(&line.key, &line.value)),
        }
    }

    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Derived(text) | Self::Reference(text) => Some(text),
            Self::Default => None,
        }
    }

    /// The value that a user has written.
    pub fn named(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Derived(_) | Self::Default | Self::Reference(_) => None,
        }
    }
}

/// Whether a dynamic change of any default for topics may reset a retention in hours to seven days (KAFKA-17584). 3.7.2
/// and 3.8.1 have the fix, but the settings need not name the patch release that runs.
pub fn may_forget_retention(version: KafkaVersion) -> bool {
    !version.is_at_least(3, 9)
}

/// The keys whose change needs no restart, also those with durations in larger units.
pub fn keys_without_restart(version: KafkaVersion) -> impl Iterator<Item = String> {
    live_keys(version).iter().copied().flat_map(keys_in_all_units)
}

/// The same on all nodes whose settings have the same dynamic keys. Agents of two releases compare it.
pub fn live_revision(cluster: &Cluster) -> Fingerprint {
    let keys = Vec::from_iter(keys_of_agents(cluster.kafka_version).flat_map(keys_in_all_units));
    let mut lines = Vec::new();
    for (group, properties) in cluster.properties.by_name() {
        let dynamic = properties.iter().filter(|(key, _)| keys.contains(key));
        lines.extend(dynamic.map(|(key, value)| format!("{group} {key}={value}")));
    }
    Fingerprint::of(lines.join("\n").as_bytes())
}

pub(crate) fn live_keys(version: KafkaVersion) -> &'static [&'static str] {
    if may_forget_retention(version) { &[] } else { &LIVE_KEYS }
}

fn keys_of_agents(version: KafkaVersion) -> impl Iterator<Item = &'static str> {
    kafka::dynamic_keys(version).filter(|key| !NEVER_SET.contains(key))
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
            let properties = ServerProperties::of_user(lines.collect());
            assert_eq!(LiveValue::of(properties.line_in_use("log.retention.ms")).named(), Some(want));
        }
    }

    #[test]
    fn live_keys_are_dynamic_and_need_kafka_3_9() {
        for (release, want) in [("3.7.1", 0), ("3.8.0", 0), ("3.9.0", LIVE_KEYS.len()), ("4.4.0", LIVE_KEYS.len())] {
            let version = release.parse().unwrap();
            assert_eq!(keys_of_agents(version).filter(|key| live_keys(version).contains(key)).count(), want);
        }
    }
}
