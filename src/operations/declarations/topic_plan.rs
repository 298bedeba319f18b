//! Decides what to write to a declared topic that exists.
//!
//! **A write keeps less only if a declared value has changed, and the topic still has the former one.** A value that has
//! left the settings does not count, because the webhook could not warn of its change.
//!
//! | the entry's value is | the agent |
//! |---|---|
//! | the topic's | records it |
//! | the record's, and not the topic's | reports the difference |
//! | new or changed | writes and records it. If the rule above forbids that, it only records it |
//! | removed | deletes the topic's value if that is the record's, and if no broker's default keeps less |

use std::collections::BTreeMap;

use crate::cluster::{CLEANUP_POLICY, REMOTE_STORAGE, TopicSettings, is_retention, is_same_value, topic_keeps_less};
use crate::kafka;
use crate::kafka::{ConfigValues, TopicPartitionInfo};
use crate::operations::declarations::topic_record::LEFT;

#[derive(Debug, Clone, Default)]
pub struct ObservedTopic {
    pub partitions: Vec<TopicPartitionInfo>,
    /// The topic's own, for the keys of entry and record.
    pub values: ConfigValues,
    pub record: ConfigValues,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicPlan {
    /// The new total.
    pub partitions: Option<i32>,
    /// A key without a value is deleted.
    pub writes: BTreeMap<String, Option<String>>,
    pub record: ConfigValues,
    pub differences: Vec<TopicDifference>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicDifference {
    MorePartitions {
        found: usize,
        declared: i32,
    },
    OtherReplicas {
        found: usize,
        declared: i16,
    },
    /// It was changed by hand, or the declared value keeps less. `found` is `None` for the default.
    OtherValue {
        key: String,
        found: Option<String>,
        declared: String,
    },
    /// The key has left the entry, and its default keeps less.
    KeptValue {
        key: String,
        found: String,
    },
    /// No config is written, because one of them must be compared with the defaults of all brokers.
    DefaultsUnknown,
}

/// `defaults` has those of each broker, by the keys of topics. Most plans do not need them.
pub fn plan_topic(declared: &TopicSettings, found: &ObservedTopic, defaults: Option<&[ConfigValues]>) -> TopicPlan {
    let mut plan = plan_configs(declared, found, defaults).unwrap_or_else(|| TopicPlan {
        record: found.record.clone(),
        differences: vec![TopicDifference::DefaultsUnknown],
        ..TopicPlan::default()
    });

    if let Some(declared) = declared.partitions {
        let wanted = usize::try_from(declared).unwrap_or_default();
        let found = found.partitions.len();
        if found < wanted {
            plan.partitions = Some(declared);
        } else if found > wanted {
            plan.differences.push(TopicDifference::MorePartitions { found, declared });
        }
    }

    if let Some(declared) = declared.replication_factor {
        let wanted = usize::try_from(declared).unwrap_or_default();
        // A partition that moves has further replicas, which are not in sync yet.
        let other = found.partitions.iter().find(|one| one.replicas.len() < wanted || one.isr.len() > wanted);
        plan.differences
            .extend(other.map(|one| TopicDifference::OtherReplicas { found: one.replicas.len(), declared }));
    }
    plan
}

/// Whether any value of this key keeps more than `value`. These keep most as a limit, a policy and a switch.
pub(super) fn may_keep_less(key: &str, value: &str) -> bool {
    ["-1", "", "true"].iter().any(|unlimited| topic_keeps_less(key, value, unlimited))
}

/// `None` if it needs the defaults.
fn plan_configs(
    declared: &TopicSettings,
    found: &ObservedTopic,
    defaults: Option<&[ConfigValues]>,
) -> Option<TopicPlan> {
    let defaults_of = |key: &str| Some(Vec::from_iter(defaults?.iter().filter_map(|of_broker| of_broker.get(key))));
    let has =
        |values: &ConfigValues, key: &str, value: &str| values.get(key).is_some_and(|one| is_same_value(one, value));
    let mut plan = TopicPlan { record: declared.config.clone(), ..TopicPlan::default() };
    let has_left = |key: &str| found.record.contains_key(LEFT) || found.record.contains_key(&format!("{LEFT}.{key}"));
    let mut cuts = Vec::new();
    let mut held = Vec::new();

    for (key, value) in declared.config.iter().filter(|(key, value)| !has(&found.values, key, value)) {
        if has(&found.record, key, value) {
            held.push(key);
            continue;
        }
        let present = found.values.get(key);
        let keeps_less = match present {
            Some(present) => topic_keeps_less(key, value, present),
            None => may_keep_less(key, value) && defaults_of(key)?.iter().any(|one| topic_keeps_less(key, value, one)),
        };
        if !keeps_less {
            plan.writes.insert(key.clone(), Some(value.clone()));
        } else if !has_left(key) && present.is_some_and(|present| has(&found.record, key, present)) {
            cuts.push((key, value));
        } else {
            held.push(key);
        }
    }

    // Half of a change could delete what neither the old nor the new entry does: a short retention.ms is harmless with
    // `compact`, and so is `delete` with a long one.
    let has_policy = |keys: &[&String]| keys.iter().any(|key| kafka::broker_key_of(key) == Some(CLEANUP_POLICY));
    let is_retention_held = held.iter().any(|key| decides_retention(key));
    let is_policy_held = has_policy(&held);
    for (key, value) in cuts {
        if is_policy_held || (is_retention_held && has_policy(&[key])) {
            held.push(key);
        } else {
            plan.writes.insert(key.clone(), Some(value.clone()));
        }
    }
    for (key, declared) in declared.config.iter().filter(|(key, _)| held.contains(key)) {
        let found = found.values.get(key).cloned();
        plan.differences.push(TopicDifference::OtherValue { key: key.clone(), found, declared: declared.clone() });
    }

    let removed = found.record.iter().filter(|(key, _)| !declared.config.contains_key(*key));
    for (key, value) in removed.filter(|(key, value)| has(&found.values, key, value)) {
        if decides_retention(key) && defaults_of(key)?.iter().any(|default| topic_keeps_less(key, default, value)) {
            plan.record.extend([(key.clone(), value.clone()), (format!("{LEFT}.{key}"), String::new())]);
            plan.differences.push(TopicDifference::KeptValue { key: key.clone(), found: value.clone() });
        } else {
            plan.writes.insert(key.clone(), None);
        }
    }
    Some(plan)
}

pub(super) fn decides_retention(key: &str) -> bool {
    key == REMOTE_STORAGE || kafka::broker_key_of(key).is_some_and(is_retention)
}
