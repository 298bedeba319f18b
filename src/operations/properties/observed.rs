//! All values that a node reports for one key.

use crate::cluster::{LiveValue, WantedValue, in_smallest_unit, is_same_value, keys_in_all_units};
use crate::kafka::{ConfigSource, NodeConfig};
use crate::operations::properties::note::{REPEATS_CLUSTER, ValueAuthor, ValueNote};

pub(super) struct ObservedKey<'a> {
    pub key: &'static str,
    pub node: DynamicValue<'a>,
    pub cluster: DynamicValue<'a>,
    pub default: Option<String>,
    of_file: Option<String>,
    in_use: Option<&'a str>,
}

/// What Kafka stores for a node, or for the cluster.
pub(super) struct DynamicValue<'a> {
    pub value: Option<&'a str>,
    pub notes: Vec<ValueNote>,
}

impl<'a> ObservedKey<'a> {
    /// `None` if the running release does not have the key.
    pub(super) fn find(key: &'static str, configs: &'a [NodeConfig]) -> Option<Self> {
        let config = configs.iter().find(|config| config.key == key)?;
        Some(Self {
            key,
            node: DynamicValue::find(key, ConfigSource::Node, configs),
            cluster: DynamicValue::find(key, ConfigSource::Cluster, configs),
            default: in_any_unit(key, ConfigSource::Default, configs),
            of_file: in_any_unit(key, ConfigSource::File, configs),
            in_use: config.value.as_deref(),
        })
    }

    /// The value without any dynamic config.
    pub(super) fn at_start(&self) -> Option<&str> {
        self.of_file.as_deref().or(self.default.as_deref())
    }

    /// Whether Kafka was started with another value than `init` has written, as by `--override`.
    pub(super) fn has_override(&self, wanted: &WantedValue) -> bool {
        !matches!(wanted.of_file, LiveValue::Reference(_)) && !is_same(self.of_file.as_deref(), wanted.of_file.text())
    }

    pub(super) fn dynamic(&self) -> Option<&'a str> {
        self.node.value.or(self.cluster.value)
    }

    /// The dynamic config that the agents have set from the settings.
    pub(super) fn dynamic_of_agents(&self) -> Option<&'a str> {
        if self.is_set_by_hand_for_cluster() {
            return None;
        }
        self.node.of_agents().or(self.cluster.of_agents())
    }

    /// An agent then at most repeats that value for its node.
    pub(super) fn is_set_by_hand_for_cluster(&self) -> bool {
        self.cluster.value.is_some() && self.cluster.of_agents().is_none()
    }

    pub(super) fn present(&self) -> Option<&str> {
        self.dynamic().or(self.at_start())
    }

    /// Whether Kafka stores a value that the node has not applied.
    pub(super) fn is_unapplied(&self) -> bool {
        self.dynamic().is_some() && !is_same(self.dynamic(), self.in_use)
    }

    /// The value nearest to `goal` that the node accepts now. A thread pool with a dynamic size can at most double or
    /// halve on its way to the value of the file (`DynamicThreadPool.validateReconfiguration`).
    pub(super) fn step_to(&self, goal: &str) -> String {
        let is_pool_size = self.key.contains("thread") || self.key == "num.replica.fetchers";
        match (self.in_use.map(str::parse::<u32>), goal.parse::<u32>()) {
            (Some(Ok(size @ 1..)), Ok(goal)) if is_pool_size => {
                goal.clamp(size / 2, size.saturating_mul(2)).to_string()
            }
            _ => goal.to_owned(),
        }
    }
}

impl<'a> DynamicValue<'a> {
    fn find(key: &str, source: ConfigSource, configs: &'a [NodeConfig]) -> Self {
        let stored = configs.iter().flat_map(|config| &config.synonyms).filter(|synonym| synonym.source == source);
        let notes = stored.filter_map(|synonym| ValueNote::parse(key, &synonym.key)).collect();
        Self { value: value_of(key, source, configs), notes }
    }

    fn of_agents(&self) -> Option<&'a str> {
        let value = self.value?;
        let is_from_settings = |note: &ValueNote| note.author == ValueAuthor::Agent && note.intent != REPEATS_CLUSTER;
        self.notes.iter().any(|note| is_from_settings(note) && note.is_about(value)).then_some(value)
    }
}

pub(super) fn is_same(one: Option<&str>, other: Option<&str>) -> bool {
    one.zip(other).map_or(one == other, |(one, other)| is_same_value(one, other))
}

fn in_any_unit(key: &str, source: ConfigSource, configs: &[NodeConfig]) -> Option<String> {
    keys_in_all_units(key).iter().find_map(|key| Some(in_smallest_unit(key, value_of(key, source, configs)?)))
}

fn value_of<'a>(key: &str, source: ConfigSource, configs: &'a [NodeConfig]) -> Option<&'a str> {
    let config = configs.iter().find(|config| config.key == key)?;
    config.synonyms.iter().find(|synonym| synonym.source == source && synonym.key == key)?.value.as_deref()
}
