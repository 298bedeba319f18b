//! The topics in the settings.
//!
//! An entry that Kafka would refuse does not make the settings invalid, so it stops neither a node nor another entry. The
//! webhook and `inject --check` refuse it, and the agents report it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::reporting::quoted;
use crate::cluster::retention::{REMOTE_STORAGE, readable_value};
use crate::cluster::schema_check::nearest_name;
use crate::kafka;
use crate::kafka::{ConfigLineEffect, KafkaVersion};
use crate::pki::Fingerprint;

/// A topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicSettings {
    /// The name of the topic.
    pub name: String,
    /// The number of partitions. Defaults to num.partitions. It can only be increased.
    #[serde(default)]
    pub partitions: Option<i32>,
    /// The number of replicas. Defaults to default.replication.factor. To apply it to an existing topic, run kubectl
    /// kraftlet rebalance.
    #[serde(default)]
    pub replication_factor: Option<i16>,
    /// Configs of the topic, such as retention.ms. The agents leave all other keys as they are.
    #[serde(default)]
    #[schemars(extend("maxProperties" = 100))]
    pub config: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredTopics {
    pub entries: Vec<DeclaredTopic>,
    pub revision: Fingerprint,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredTopic {
    pub settings: TopicSettings,
    /// Why Kafka would refuse it, whatever the number of brokers.
    pub defect: Option<String>,
}

/// `Topic.MAX_NAME_LENGTH`.
const MAX_NAME_BYTES: usize = 249;

/// Kafka creates no more at once (`MAX_PARTITIONS_PER_BATCH`). It has no such check for added ones, of which millions
/// exhaust the controller's memory.
pub(super) const MAX_PARTITIONS: i32 = 10_000;

const TOPICS_OF_KAFKA: [&str; 5] =
    ["__cluster_metadata", "__consumer_offsets", "__remote_log_metadata", "__share_group_state", "__transaction_state"];

impl DeclaredTopics {
    /// The entries without a defect.
    pub fn valid(&self) -> impl Iterator<Item = &TopicSettings> {
        self.entries.iter().filter(|entry| entry.defect.is_none()).map(|entry| &entry.settings)
    }

    pub fn new(topics: Vec<TopicSettings>, version: KafkaVersion) -> Self {
        // Kafka takes two names for the same if they differ only in these characters (`Topic.hasCollision`).
        let unified = |topic: &TopicSettings| topic.name.replace('.', "_");
        let mut counts = BTreeMap::<String, usize>::new();
        for topic in &topics {
            *counts.entry(unified(topic)).or_default() += 1;
        }

        let revision = Fingerprint::of(&serde_json::to_vec(&topics).unwrap_or_default());
        let declare = |settings: TopicSettings| {
            let defect = if counts.get(&unified(&settings)) > Some(&1) {
                Some("two entries have this name ('.' and '_' count as the same character): keep only one".to_owned())
            } else {
                defect(&settings, version)
            };
            DeclaredTopic { settings, defect }
        };
        Self { entries: topics.into_iter().map(declare).collect(), revision }
    }
}

impl TopicSettings {
    /// A message if `retention.ms` is whole days in seconds, and no whole minutes in milliseconds.
    pub fn retention_in_seconds(&self) -> Option<String> {
        let text = self.config.get("retention.ms")?;
        let value: u64 = text.trim().parse().ok()?;
        let meant = value.checked_mul(1000)?.to_string();
        (value.is_multiple_of(86_400) && !value.is_multiple_of(60_000)).then(|| {
            format!(
                "retention.ms is {value}, which is only {} and looks like seconds: write {meant} for {}, or round it to whole minutes",
                readable_value("retention.ms", text),
                readable_value("retention.ms", &meant)
            )
        })
    }
}

pub fn is_topic_of_kafka(name: &str) -> bool {
    TOPICS_OF_KAFKA.contains(&name.replace('.', "_").as_str())
}

fn defect(topic: &TopicSettings, version: KafkaVersion) -> Option<String> {
    let name = topic.name.as_str();
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if matches!(name, "" | "." | "..") || name.len() > MAX_NAME_BYTES || !name.bytes().all(is_legal) {
        return Some(format!("the name is invalid, expected 1 to {MAX_NAME_BYTES} letters, digits, '.', '_' and '-'"));
    }
    if is_topic_of_kafka(name) {
        return Some("Kafka creates this topic itself: configure it in `properties`".to_owned());
    }
    if topic.partitions.is_some_and(|count| count < 1) || topic.replication_factor.is_some_and(|count| count < 1) {
        return Some("partitions or replicationFactor is below 1; omit it to use the default".to_owned());
    }
    if let Some(count) = topic.partitions.filter(|count| *count > MAX_PARTITIONS) {
        return Some(format!("partitions is {count}, expected at most {MAX_PARTITIONS}"));
    }
    topic.config.iter().find_map(|(key, value)| config_defect(key, value, version)).or_else(|| conflict(&topic.config))
}

/// What `LogConfig.validate` rejects beyond the range of each value, whatever the brokers' defaults are.
fn conflict(config: &BTreeMap<String, String>) -> Option<String> {
    let number = |key: &str| config.get(key)?.trim().parse::<i64>().ok();
    if number("min.compaction.lag.ms").zip(number("max.compaction.lag.ms")).is_some_and(|(min, max)| min > max) {
        return Some("min.compaction.lag.ms must not be above max.compaction.lag.ms".to_owned());
    }
    if number("compression.gzip.level") == Some(0) {
        return Some("compression.gzip.level must be 1 to 9, or -1 for the default".to_owned());
    }

    if !config.get(REMOTE_STORAGE)?.trim().eq_ignore_ascii_case("true") {
        return None;
    }
    if config.get("cleanup.policy").is_some_and(|policy| policy.contains("compact")) {
        return Some(format!("a compacted topic cannot have {REMOTE_STORAGE}: remove one of the two"));
    }
    ["retention.ms", "retention.bytes"].into_iter().find_map(|key| {
        let (total, local) = number(key).zip(number(&format!("local.{key}")))?;
        (total >= 0 && (local == -1 || local > total)).then(|| format!("local.{key} must not be above {key}"))
    })
}

fn config_defect(key: &str, value: &str, version: KafkaVersion) -> Option<String> {
    if let Some(known) = kafka::topic_keys(version).find(|known| known.name == key) {
        let expected = kafka::expected_value(version, known, value)?;
        return Some(format!("{key} is {}, expected {expected}", quoted(value)));
    }
    // Confluent's distribution has further keys.
    if !version.is_known() || key.starts_with("confluent.") {
        return None;
    }

    let effect = kafka::broker_key_of(key).map(|broker_key| kafka::config_line_effect(version, broker_key, value));
    if let Some(ConfigLineEffect::Removed { release, instead }) = effect {
        // The keys of topics are those of brokers without their prefix.
        let advice = if instead.is_empty() { "remove it".to_owned() } else { instead.replace("log.", "") };
        return Some(format!("Kafka {release} has removed the config {key}: {advice}"));
    }

    let names = Vec::from_iter(kafka::topic_keys(version).map(|known| known.name));
    let for_topics = names.iter().copied().find(|name| kafka::broker_key_of(name) == Some(key));
    let hint = for_topics.or_else(|| nearest_name(key, &names)).map(|name| format!("; did you mean {name}?"));
    (hint.is_some() || version.has_known_configs())
        .then(|| format!("topics of Kafka {version} have no config {}{}", quoted(key), hint.unwrap_or_default()))
}
