//! Dynamic configs that override lines of `server.properties`, and the commands that end this (KIP-226).
//!
//! They are records of the metadata log, so a restart does not remove them. A person may have set one on purpose, so
//! it stays unless a changed line replaces it (`src/operations/properties`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use crate::base::reporting::{BoundedText, ShellQuoted};
use crate::base::{Finding, Reason, Severity};
use crate::cluster::config_values::is_same_value;
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::retention::{RETENTION_TIME, is_retention, is_shorter};
use crate::kafka::{ConfigSource, ConfigSynonym, MIN_INSYNC_REPLICAS, NodeConfig, NodeId, ScramLogin};

/// What a node reports, and the lines that it should use.
pub struct ConfigComparison<'a> {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    pub configs: &'a [NodeConfig],
    /// The lines of the present settings. Without them, the file that Kafka was started with counts.
    pub wanted: Option<&'a [PropertyLine]>,
    pub tool: &'a ConfigTool,
}

/// `kafka-configs.sh` with the options by which it connects from this pod.
pub struct ConfigTool {
    pub to_brokers: String,
    /// The tool reaches a dedicated controller only on its own listener (KIP-919).
    pub to_own_node: String,
}

/// A config without effect, which is set with every deletion of a broker's configs. From 4.1 on, a starting broker takes its
/// dynamic configs from the last snapshot (`DynamicBrokerConfig.readDynamicBrokerConfigsFromSnapshot`), and keeps them if it
/// has none at all by now. A reverted retention would then delete records again, and a removed cordon would return.
pub const PLACEHOLDER_CONFIG: (&str, &str) =
    ("listener.name.kraftlet_v1_placeholder.max.connection.creation.rate", "2147483647");

/// kraftlet sets these while it moves replicas, and removes them afterwards.
const TEMPORARY_KEYS: [&str; 3] =
    ["cordoned.log.dirs", "follower.replication.throttled.rate", "leader.replication.throttled.rate"];

/// The beginnings of the keys of a listener's stores.
const STORE_KEYS: [&str; 3] = ["ssl.keystore.", "ssl.truststore.", "ssl.key.password"];

/// The durations that have several keys, each beginning with the smallest unit.
const DURATIONS: [&[&str]; 3] = [
    &[RETENTION_TIME, "log.retention.minutes", "log.retention.hours"],
    &["log.roll.ms", "log.roll.hours"],
    &["log.roll.jitter.ms", "log.roll.jitter.hours"],
];

/// Enough for a path.
const MAX_VALUE_CHARS: usize = 80;

/// The keys whose line in the file has no effect, whatever its value. A restart does not apply a change to them.
pub fn overridden_keys(configs: &[NodeConfig]) -> impl Iterator<Item = &str> {
    let dynamic = configs.iter().filter(|config| dynamic_value(config).is_some());
    let keys: BTreeSet<String> = dynamic.flat_map(|config| keys_in_all_units(&config.key)).collect();
    configs.iter().map(|config| config.key.as_str()).filter(move |key| keys.contains(*key))
}

impl ConfigComparison<'_> {
    /// The dynamic configs with another value than their line, the harmful ones first.
    ///
    /// A warning means that records have fewer copies than wanted, or that a listener has stores that kraftlet does not
    /// renew. Each message ends with the command.
    pub fn overrides(&self) -> Vec<Finding> {
        let mut by_command = BTreeMap::new();
        for config in self.configs {
            let Some(dynamic) = dynamic_value(config) else { continue };
            let Some(line) = self.line_of(config) else { continue };
            if has_same_value(dynamic, &line) {
                continue;
            }
            if let Some((command, found)) = self.describe(dynamic, &line) {
                let has_harmful =
                    by_command.get(&command).is_some_and(|known: &Finding| known.severity == Severity::Warning);
                if !has_harmful {
                    by_command.insert(command, found);
                }
            }
        }
        let mut overrides: Vec<Finding> = by_command.into_values().collect();
        overrides.sort_by_key(|found| found.severity);
        overrides
    }

    /// The line that would apply without the dynamic value.
    fn line_of(&self, config: &NodeConfig) -> Option<ConfigSynonym> {
        let mut keys = keys_in_all_units(&config.key);
        keys.extend(without_listener(&config.key).map(|(_, key)| key.to_owned()));
        let started_with = |key: &str| {
            config.synonyms.iter().find(|synonym| synonym.source == ConfigSource::File && synonym.key == key)
        };
        let Some(wanted) = self.wanted else { return keys.iter().find_map(|key| started_with(key)).cloned() };
        let line = keys.iter().find_map(|key| wanted.iter().find(|line| line.key == *key))?;
        // Only Kafka can resolve the reference to a config provider.
        let value = if line.value.contains("${") {
            started_with(&line.key).and_then(|synonym| synonym.value.clone())
        } else {
            Some(line.value.trim().to_owned())
        };
        Some(ConfigSynonym { key: line.key.clone(), value, source: ConfigSource::File })
    }

    /// The command and the report; `None` if the difference has no effect on this node.
    fn describe(&self, dynamic: &ConfigSynonym, line: &ConfigSynonym) -> Option<(String, Finding)> {
        let scope = if dynamic.source == ConfigSource::Cluster { "the cluster" } else { "this node" };
        let found = match (&dynamic.value, &line.value) {
            (Some(value), Some(wanted)) => {
                let [value, wanted] = [value, wanted].map(|text| format!("{text:.MAX_VALUE_CHARS$}"));
                format!("the dynamic config {}={value} of {scope} overrides {}={wanted}", dynamic.key, line.key)
            }
            _ => {
                format!("the dynamic config {} of {scope}, whose value is hidden, overrides the property", dynamic.key)
            }
        };
        let (reason, command, is_harmful) = if dynamic.key == MIN_INSYNC_REPLICAS {
            if !self.roles.is_broker() {
                return None;
            }
            let wanted = config_number(line)?;
            // With eligible leader replicas, Kafka does not remove the value of the cluster (KIP-966).
            let command = if dynamic.source == ConfigSource::Cluster {
                self.tool.set_for_cluster(MIN_INSYNC_REPLICAS, wanted)
            } else {
                self.tool.delete(self.node_id, dynamic.source, &dynamic.key)
            };
            (Reason::MinIsrOverridden, command, config_number(dynamic).is_none_or(|value| value < wanted))
        } else if let Some(listener) = store_listener(&dynamic.key) {
            // A reload by hand sets the same location again, with its password, which Kafka hides.
            let is_other_store = !dynamic.key.ends_with(".password");
            (
                Reason::StoreOverridden,
                self.tool.delete(self.node_id, dynamic.source, &self.store_keys(listener)),
                is_other_store,
            )
        } else if is_retention(&dynamic.key) && self.wanted.is_some() {
            // After a deletion, each broker would use its file, which may be older than the line and keep less.
            let value = in_smallest_unit(&line.key, line.value.as_ref()?);
            (Reason::PropertyOverridden, self.tool.set(self.node_id, dynamic.source, &dynamic.key, &value), false)
        } else {
            (Reason::PropertyOverridden, self.tool.delete(self.node_id, dynamic.source, &dynamic.key), false)
        };
        let effect = if shortens_retention(dynamic, line) {
            "to keep the records, set the property to Kafka's value. The following command DELETES the records beyond \
             the property's retention"
        } else {
            "a restart does not change that"
        };
        let advice = format!("; {effect}. Run in Kafka's container: {command}");
        // A message that is too long must not lose the end of its command.
        let length = BoundedText::MAX_CHARS.saturating_sub(advice.chars().count() + 1);
        let severity = if is_harmful { Severity::Warning } else { Severity::Note };
        Some((command, Finding { severity, reason, message: format!("{found:.length$}{advice}") }))
    }

    /// All dynamic keys of a listener's stores. Kafka rejects a location that does not fit the type and the password.
    fn store_keys(&self, listener: &str) -> String {
        let keys = self.configs.iter().filter_map(dynamic_value).map(|dynamic| dynamic.key.as_str());
        let keys: BTreeSet<&str> = keys.filter(|key| store_listener(key) == Some(listener)).collect();
        Vec::from_iter(keys).join(",")
    }
}

impl ConfigTool {
    /// The command that sets a value of the cluster.
    pub fn set_for_cluster(&self, key: &str, value: impl Display) -> String {
        command(&self.to_brokers, "--entity-default", &format!("--add-config {key}={value}"))
    }

    /// The command that sets a value of the cluster, or of the node in this pod.
    pub fn set(&self, node_id: NodeId, source: ConfigSource, key: &str, value: &str) -> String {
        self.alter(node_id, source, &add_config(key, value))
    }

    /// The command that sets a value of a topic, or deletes it.
    pub fn alter_topic(&self, topic: &str, key: &str, value: Option<&str>) -> String {
        let change = value.map_or_else(|| format!("--delete-config {key}"), |value| add_config(key, value));
        format!("{} --alter --topic {topic} {change}", self.to_brokers)
    }

    /// The command that deletes a SCRAM login.
    pub fn delete_login(&self, (user, mechanism): &ScramLogin) -> String {
        format!("{} --alter --user {} --delete-config {mechanism}", self.to_brokers, ShellQuoted(user))
    }

    /// The command that deletes values of the cluster, or of the node in this pod.
    pub fn delete(&self, node_id: NodeId, source: ConfigSource, keys: &str) -> String {
        let (placeholder, value) = PLACEHOLDER_CONFIG;
        self.alter(node_id, source, &format!("--delete-config {keys} {}", add_config(placeholder, value)))
    }

    fn alter(&self, node_id: NodeId, source: ConfigSource, change: &str) -> String {
        if source == ConfigSource::Cluster {
            command(&self.to_brokers, "--entity-default", change)
        } else {
            command(&self.to_own_node, &format!("--entity-name {node_id}"), change)
        }
    }
}

pub fn config_number(synonym: &ConfigSynonym) -> Option<u64> {
    synonym.value.as_ref()?.trim().parse().ok()
}

/// The tool takes a list in brackets.
fn add_config(key: &str, value: &str) -> String {
    let is_list = value.is_empty() || value.contains(',');
    if is_list { format!("--add-config '{key}=[{value}]'") } else { format!("--add-config {key}={value}") }
}

fn command(tool: &str, entity: &str, change: &str) -> String {
    format!("{tool} --alter --entity-type brokers {entity} {change}")
}

/// The dynamic value that Kafka uses for this key.
fn dynamic_value(config: &NodeConfig) -> Option<&ConfigSynonym> {
    // Kafka also lists the dynamic value of the general key first, but a listener's own line overrides it.
    let applies = |synonym: &&ConfigSynonym| without_listener(&config.key).is_none() || synonym.key == config.key;
    let first = config.synonyms.iter().find(applies)?;
    let is_dynamic = matches!(first.source, ConfigSource::Node | ConfigSource::Cluster);
    // The key becomes a part of a shell command. Kafka reads no key with other characters.
    let is_plain = first.key.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
    (is_dynamic && is_plain && !TEMPORARY_KEYS.contains(&first.key.as_str())).then_some(first)
}

/// The key, and those of the same duration in larger units, which it overrides. Kafka lists them only as synonyms of the
/// key in milliseconds (`ConfigHelper.configSynonyms`).
pub fn keys_in_all_units(key: &str) -> Vec<String> {
    let units = DURATIONS.iter().find(|units| units.first() == Some(&key));
    units.map_or_else(|| vec![key.to_owned()], |units| units.iter().copied().map(str::to_owned).collect())
}

/// The key in milliseconds for one of [`keys_in_all_units`], and otherwise the key itself.
pub fn smallest_unit_key(key: &str) -> &str {
    DURATIONS.iter().find(|units| units.contains(&key)).and_then(|units| units.first().copied()).unwrap_or(key)
}

/// The value of one of [`keys_in_all_units`] as a value of the first. Each negative retention means no limit.
pub fn in_smallest_unit(key: &str, value: &str) -> String {
    let value = value.trim();
    let factor = match key.rsplit('.').next().filter(|_| smallest_unit_key(key) != key) {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => return value.to_owned(),
    };
    value.parse().map_or_else(|_| value.to_owned(), |number: i64| number.saturating_mul(factor).max(-1).to_string())
}

fn has_same_value(dynamic: &ConfigSynonym, line: &ConfigSynonym) -> bool {
    let (Some(value), Some(wanted)) = (&dynamic.value, &line.value) else { return false };
    is_same_value(&in_smallest_unit(&dynamic.key, value), &in_smallest_unit(&line.key, wanted))
}

fn shortens_retention(dynamic: &ConfigSynonym, line: &ConfigSynonym) -> bool {
    let (Some(value), Some(wanted)) = (&dynamic.value, &line.value) else { return false };
    is_shorter(&dynamic.key, &in_smallest_unit(&line.key, wanted), value)
}

/// The listener, if this is a key of its keystore or truststore.
fn store_listener(key: &str) -> Option<&str> {
    let (listener, key) = without_listener(key)?;
    STORE_KEYS.iter().any(|start| key.starts_with(start)).then_some(listener)
}

/// The listener and the rest of a key with a listener's prefix.
fn without_listener(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix("listener.name.")?.split_once('.')
}

#[cfg(test)]
mod tests {
    use ConfigSource::{Cluster, File, Node};

    use super::*;
    use crate::cluster::property_line::PropertyOrigin;
    use crate::kafka::testing::config;

    const LOCATION: &str = "listener.name.a.ssl.keystore.location";
    const ADD_PLACEHOLDER: &str =
        "--add-config listener.name.kraftlet_v1_placeholder.max.connection.creation.rate=2147483647";

    fn overrides(roles: ProcessRoles, configs: &[NodeConfig], lines: Option<&str>) -> Vec<Finding> {
        let line = |(key, value)| PropertyLine::new(key, value, PropertyOrigin::Default);
        let wanted =
            lines.map(|text| Vec::from_iter(text.split(' ').filter_map(|pair| pair.split_once('=')).map(line)));
        let tool = &ConfigTool { to_brokers: "BROKERS".to_owned(), to_own_node: "NODE".to_owned() };
        ConfigComparison { node_id: 7.try_into().unwrap(), roles, configs, wanted: wanted.as_deref(), tool }.overrides()
    }

    /// `want` has the reason, `!` if it is harmful, and the end of the command without the placeholder.
    fn check(configs: &[NodeConfig], lines: Option<&str>, want: &[&str]) {
        let found = overrides(ProcessRoles::Broker, configs, lines).into_iter().map(|found| {
            let change = found.message.split_once("--entity-type brokers ").unwrap().1;
            let is_deletion = change.contains("--delete-config");
            let change = if is_deletion { change.strip_suffix(ADD_PLACEHOLDER).unwrap().trim_end() } else { change };
            format!("{}{} {change}", found.reason, if found.severity == Severity::Warning { "!" } else { "" })
        });
        assert_eq!(Vec::from_iter(found), want, "{configs:?} {lines:?}");
    }

    #[test]
    fn min_isr_of_the_cluster_is_set_and_not_deleted() {
        let configs = [config(MIN_INSYNC_REPLICAS, &[(Cluster, "=2"), (File, "=1")])];
        let set = "--entity-default --add-config min.insync.replicas";
        check(&configs, Some("min.insync.replicas=2"), &[]);
        check(&configs, Some("min.insync.replicas=3"), &[&format!("MinIsrOverridden! {set}=3")]);
        check(&configs, None, &[&format!("MinIsrOverridden {set}=1")]);
        assert_eq!(overrides(ProcessRoles::Controller, &configs, None), []);
        let of_node = [config(MIN_INSYNC_REPLICAS, &[(Node, "=1"), (Cluster, "=2"), (File, "=2")])];
        check(&of_node, None, &["MinIsrOverridden! --entity-name 7 --delete-config min.insync.replicas"]);
    }

    #[test]
    fn retention_is_set_and_not_left_to_an_older_file() {
        let time = [config(RETENTION_TIME, &[(Cluster, "=-1"), (File, "log.retention.hours=1")])];
        let set = "PropertyOverridden --entity-default --add-config log.retention.ms=7200000";
        check(&time, Some("log.retention.hours=2"), &[set]);

        let policy = [config("log.cleanup.policy", &[(Node, "=compact")])];
        let set = "PropertyOverridden --entity-name 7 --add-config 'log.cleanup.policy=[compact,delete]'";
        check(&policy, Some("log.cleanup.policy=compact,delete"), &[set]);
    }

    #[test]
    fn command_that_deletes_records_says_so() {
        let ninety_days = [config(RETENTION_TIME, &[(Cluster, "=7776000000"), (File, "log.retention.hours=168")])];
        for (lines, want) in
            [(Some("log.retention.hours=168"), true), (None, true), (Some("log.retention.ms=-1"), false)]
        {
            let found = overrides(ProcessRoles::Broker, &ninety_days, lines);
            assert_eq!(found[0].message.contains("DELETES"), want, "{found:?}");
        }
    }

    #[test]
    fn only_another_value_than_that_of_a_line_is_reported() {
        let threads = [config("threads", &[(Node, "= 4")])];
        check(&threads, None, &[]);
        check(&threads, Some("other=1"), &[]);
        check(&threads, Some("threads=4"), &[]);
        check(&threads, Some("threads=5"), &["PropertyOverridden --entity-name 7 --delete-config threads"]);
        check(&[config("list", &[(Cluster, "=a, b"), (File, "=a,b")])], Some("list=${file:/a:b}"), &[]);
        let hours = [
            config("log.roll.ms", &[(Cluster, "=7200000"), (File, "log.roll.hours=3")]),
            config("log.roll.hours", &[(File, "=3")]),
        ];
        assert_eq!(Vec::from_iter(overridden_keys(&hours)), ["log.roll.ms", "log.roll.hours"]);
        check(&hours, None, &["PropertyOverridden --entity-default --delete-config log.roll.ms"]);
        check(&hours, Some("log.roll.hours=2"), &[]);
        check(&hours, Some("log.roll.hours=3"), &["PropertyOverridden --entity-default --delete-config log.roll.ms"]);
        let password = [config("password", &[(Node, ""), (File, "")])];
        check(&password, None, &["PropertyOverridden --entity-name 7 --delete-config password"]);
    }

    #[test]
    fn some_dynamic_values_override_nothing() {
        let configs = [
            config("cordoned.log.dirs", &[(Node, "=* "), (File, "=/a")]),
            config("listener.name.a.max.connections", &[(Cluster, "max.connections=1"), (File, "=2")]),
            config("listener.name.$(id).threads", &[(Node, "=1"), (File, "threads=2")]),
            config("threads", &[(File, "=2")]),
        ];
        check(&configs, None, &[]);
        assert_eq!(overridden_keys(&configs).count(), 0);
    }

    #[test]
    fn keys_of_a_listeners_stores_are_deleted_together() {
        let configs = [
            config("threads", &[(Cluster, "=1"), (File, "=2")]),
            config(LOCATION, &[(Node, "=/other"), (File, "ssl.keystore.location=/run")]),
            config("listener.name.a.ssl.keystore.type", &[(Node, "=JKS"), (File, "=PEM")]),
            config("listener.name.a.ssl.key.password", &[(Node, "")]),
            config("listener.name.b.ssl.keystore.location", &[(Node, "=/run"), (File, "=/run")]),
        ];
        let keys = format!("listener.name.a.ssl.key.password,{LOCATION},listener.name.a.ssl.keystore.type");
        let stores = format!("StoreOverridden! --entity-name 7 --delete-config {keys}");
        check(&configs, None, &[&stores, "PropertyOverridden --entity-default --delete-config threads"]);
        assert_eq!(overridden_keys(&configs).count(), configs.len());
    }

    #[test]
    fn same_store_with_a_hidden_password_is_not_harmful() {
        let password = "listener.name.a.ssl.keystore.password";
        let configs =
            [config(LOCATION, &[(Node, "=/run"), (File, "=/run")]), config(password, &[(Node, ""), (File, "")])];
        check(&configs, None, &[&format!("StoreOverridden --entity-name 7 --delete-config {LOCATION},{password}")]);
    }

    #[test]
    fn long_message_keeps_its_command() {
        let key = "k".repeat(200);
        let found = overrides(ProcessRoles::Broker, &[config(&key, &[(Node, "=1"), (File, "=2")])], None);
        assert!(
            BoundedText::new(&found[0].message).as_str().ends_with(&format!("--delete-config {key} {ADD_PLACEHOLDER}"))
        );
    }
}
