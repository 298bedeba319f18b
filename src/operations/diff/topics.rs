//! The entries of `topics` that are added, changed or removed.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{Cluster, is_same_value};
use crate::kafka::ConfigValues;
use crate::operations::diff::report::{TopicAction, TopicDiff, ValueDiff};

pub(super) fn changed_topics(before: &Cluster, after: &Cluster) -> Vec<TopicDiff> {
    let [before, after] = [before, after].map(values_by_topic);
    let no_values = ConfigValues::new();
    let diff = |name: &&str| {
        let (change, values) = match (before.get(name), after.get(name)) {
            (Some(old), Some(new)) => (TopicAction::Changed, changed_values(old, new)),
            (None, Some(new)) => (TopicAction::Created, changed_values(&no_values, new)),
            (_, None) => (TopicAction::NoLongerManaged, Vec::new()),
        };
        (change != TopicAction::Changed || !values.is_empty()).then(|| TopicDiff {
            name: (*name).to_owned(),
            change,
            values,
        })
    };
    BTreeSet::from_iter(before.keys().chain(after.keys())).into_iter().filter_map(diff).collect()
}

/// The configs of each entry, with its partitions and its replication factor.
fn values_by_topic(cluster: &Cluster) -> BTreeMap<&str, ConfigValues> {
    let mut topics = BTreeMap::new();
    for entry in cluster.topics.entries.iter().map(|entry| &entry.settings) {
        let mut values = entry.config.clone();
        values.extend(entry.partitions.map(|count| ("partitions".to_owned(), count.to_string())));
        values.extend(entry.replication_factor.map(|count| ("replicationFactor".to_owned(), count.to_string())));
        topics.insert(entry.name.as_str(), values);
    }
    topics
}

fn changed_values(before: &ConfigValues, after: &ConfigValues) -> Vec<ValueDiff> {
    let diff = |key: &String| {
        let [from, to] = [before, after].map(|values| values.get(key).cloned());
        let is_same = from.as_ref().zip(to.as_ref()).is_some_and(|(from, to)| is_same_value(from, to));
        (!is_same).then(|| ValueDiff { key: key.clone(), from, to })
    };
    BTreeSet::from_iter(before.keys().chain(after.keys())).into_iter().filter_map(diff).collect()
}
