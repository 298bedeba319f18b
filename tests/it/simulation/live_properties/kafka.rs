//! A stand-in for Kafka, which uses no logic of the product. Its configs follow `DynamicBrokerConfig`.
//!
//! The tests give all values as small numbers: days for a duration, and a set of bits for a cleanup policy.

use std::collections::BTreeMap;

use kraftlet::kafka::{ConfigSource, ConfigSynonym, NodeConfig};

pub(super) const RETENTION: &str = "log.retention.ms";
pub(super) const HOURS: &str = "log.retention.hours";
pub(super) const BYTES: &str = "log.retention.bytes";
pub(super) const POLICY: &str = "log.cleanup.policy";
pub(super) const LAG: &str = "log.cleaner.min.compaction.lag.ms";
pub(super) const OFFSETS: &str = "offsets.retention.minutes";
pub(super) const SIZE: &str = "message.max.bytes";
pub(super) const THREADS: &str = "num.io.threads";
pub(super) const MIN_ISR: &str = "min.insync.replicas";

pub(super) const RETENTION_KEYS: [&str; 5] = [RETENTION, BYTES, POLICY, LAG, OFFSETS];

/// In the order of [`RETENTION_KEYS`].
pub(super) const TOPIC_KEYS: [&str; 4] = ["retention.ms", "retention.bytes", "cleanup.policy", "min.compaction.lag.ms"];

pub(super) const DELETE: i32 = 1;
pub(super) const COMPACT: i32 = 2;
const POLICIES: [&str; 4] = ["", "delete", "compact", "compact,delete"];

pub(super) const DEFAULT: i32 = 8;
pub(super) const DEFAULT_DAYS: i32 = 7;
const DEFAULTS: [(&str, i32); 8] = [
    (HOURS, DEFAULT_DAYS),
    (BYTES, -1),
    (POLICY, DELETE),
    (LAG, 0),
    (OFFSETS, DEFAULT_DAYS),
    (SIZE, DEFAULT),
    (THREADS, DEFAULT),
    (MIN_ISR, DEFAULT),
];

pub(super) type Values = BTreeMap<String, String>;

/// The values of [`RETENTION_KEYS`].
pub(super) type Limits = [i32; 5];

/// Those that a topic has of its own.
pub(super) type TopicLimits = [Option<i32>; 5];

/// How far back the records of a replica reach, for each of [`RECORD_KINDS`].
pub(super) type Records = [i32; 4];

pub(super) const RECORD_KINDS: [&str; 4] = ["days of records", "bytes", "days of replaced values", "days of offsets"];

#[derive(Default)]
pub(super) struct Broker {
    /// With the overrides.
    pub file: Values,
    pub dynamic: Values,
    pub in_use: Values,
    pub is_running: bool,
}

/// What outlasts the log cleaner and the deletion of segments (`UnifiedLog.deleteOldSegments`).
pub(super) fn kept(defaults: Limits, own: TopicLimits) -> Records {
    let [days, bytes, policy, lag, offsets] = std::array::from_fn(|index| own[index].unwrap_or(defaults[index]));
    let limit = |item: i32, value: i32| if policy & item == 0 || value < 0 { i32::MAX } else { value };
    [limit(DELETE, days), limit(DELETE, bytes), limit(COMPACT, lag), offsets]
}

pub(super) fn text(key: &str, number: i32) -> String {
    match usize::try_from(number) {
        Ok(index) if key.ends_with("policy") => POLICIES[index].to_owned(),
        Ok(_) => (i64::from(number) * unit(key)).to_string(),
        Err(_) => number.to_string(),
    }
}

pub(super) fn number(key: &str, text: &str) -> i32 {
    let number = match POLICIES.iter().position(|policy| *policy == text) {
        Some(index) => index.try_into().unwrap(),
        None => text.parse::<i64>().unwrap(),
    };
    (if number < 0 { number } else { number / unit(key) }).try_into().unwrap()
}

fn unit(key: &str) -> i64 {
    match key.rsplit('.').next() {
        Some("ms") => 86_400_000,
        Some("minutes") => 1440,
        Some("hours") => 24,
        _ => 1,
    }
}

/// What a broker with these properties uses.
pub(super) fn value(values: &Values, key: &str) -> i32 {
    match values.get(key) {
        Some(text) => number(key, text),
        None if key == RETENTION => value(values, HOURS),
        None => DEFAULTS.iter().find(|(other, _)| *other == key).unwrap().1,
    }
}

pub(super) fn limits(values: &Values) -> Limits {
    RETENTION_KEYS.map(|key| value(values, key))
}

pub(super) fn topic_limits(own: &Values) -> TopicLimits {
    std::array::from_fn(|index| TOPIC_KEYS.get(index).and_then(|key| Some(number(key, own.get(*key)?))))
}

/// A key without a value is deleted.
pub(super) fn alter(values: &mut Values, writes: impl IntoIterator<Item = (String, Option<String>)>) {
    for (key, value) in writes {
        match value {
            Some(value) => values.insert(key, value),
            None => values.remove(&key),
        };
    }
}

impl Broker {
    pub(super) fn start(&mut self, cluster: &Values) {
        self.is_running = true;
        self.in_use = self.file.clone();
        self.reconfigure(cluster);
    }

    /// Applies all configs, or none.
    pub(super) fn reconfigure(&mut self, cluster: &Values) -> bool {
        let next = Values::from_iter([&self.file, cluster, &self.dynamic].into_iter().flat_map(Values::clone));
        let threads = value(&self.in_use, THREADS);
        let is_valid = (threads / 2..=threads * 2).contains(&value(&next, THREADS));
        if is_valid {
            self.in_use = next;
        }
        is_valid
    }

    pub(super) fn describe(&self, cluster: &Values) -> Vec<NodeConfig> {
        let defaults = Values::from(DEFAULTS.map(|(key, number)| (key.to_owned(), text(key, number))));
        let sources = [
            (ConfigSource::Node, &self.dynamic),
            (ConfigSource::Cluster, cluster),
            (ConfigSource::File, &self.file),
            (ConfigSource::Default, &defaults),
        ];

        let mut in_use = BTreeMap::from([(RETENTION, None)]);
        in_use.extend(defaults.iter().chain(&self.in_use).map(|(key, value)| (key.as_str(), Some(value))));
        let mut configs = Vec::new();
        for (key, in_use) in in_use {
            let synonyms = sources.iter().filter_map(|(source, values)| {
                Some(ConfigSynonym { value: Some(values.get(key)?.clone()), key: key.to_owned(), source: *source })
            });
            configs.push(NodeConfig { key: key.to_owned(), value: in_use.cloned(), synonyms: synonyms.collect() });
        }
        configs
    }
}
