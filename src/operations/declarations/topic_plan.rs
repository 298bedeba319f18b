//! Decides what to write to a declared topic that exists.
//!
//! | the entry's value is | the agent |
//! |---|---|
//! | the topic's | records it |
//! | the record's, and not the topic's | reports it as changed by hand |
//! | new or changed | writes and records it |
//! | removed | deletes the topic's value if that is the record's |
//!
//! **A write that shortens the retention waits for an approval.** An approval also replaces a value that was changed by hand.

use std::collections::BTreeMap;

use crate::cluster::{
    Approvals, HeldChange, Retention, TopicChange, TopicSettings, describe_topic_change, is_same_value,
};
use crate::kafka::{ConfigValues, MIN_INSYNC_REPLICAS, TopicPartitionInfo};
use crate::operations::declarations::topic_record::{APPROVAL_PREFIX, HELD_PREFIX};

#[derive(Debug, Clone, Default)]
pub struct ObservedTopic {
    pub partitions: Vec<TopicPartitionInfo>,
    /// The topic's own, for the keys of the entry, of the record and of the retention.
    pub values: ConfigValues,
    pub record: ConfigValues,
    /// Whether all leaders have reported that no record was ever written.
    pub is_empty: bool,
    /// Whether a client has just created it in place of a deleted one with the same entry. Nothing is held back then.
    pub is_recreated: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicPlan {
    /// The new total.
    pub partitions: Option<i32>,
    pub writes: TopicWrites,
    pub record: ConfigValues,
    pub differences: Vec<TopicDifference>,
}

/// A key without a value is deleted.
type TopicWrites = BTreeMap<String, Option<String>>;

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
    /// It was changed by hand. `found` is `None` for the default.
    OtherValue {
        key: String,
        found: Option<String>,
        declared: String,
    },
    ShorterRetention {
        change: HeldChange,
        description: String,
    },
    /// The topic is compacted, and may have records.
    MovedKeys(HeldChange),
    /// With the new `min.insync.replicas`, which waits for replicas that are not in sync; `None` for the default.
    AwaitsReplicas(Option<String>),
}

struct TopicPlanner<'a> {
    declared: &'a TopicSettings,
    found: &'a ObservedTopic,
    defaults: &'a [Retention],
    approvals: Approvals<'a>,
    plan: TopicPlan,
}

/// `defaults` has the retention of each broker. An empty one stands for brokers that are unknown.
pub fn plan_topic(
    declared: &TopicSettings,
    found: &ObservedTopic,
    defaults: &[Retention],
    approvals: Approvals<'_>,
) -> TopicPlan {
    let mut record = found.record.clone();
    record.retain(|key, expires| key.starts_with(APPROVAL_PREFIX) && !approvals.has_expired(expires));
    record.extend(declared.config.clone());

    let plan = TopicPlan { record, ..TopicPlan::default() };
    let mut planner = TopicPlanner { declared, found, defaults, approvals, plan };
    planner.plan_configs();
    planner.hold_min_isr();
    planner.plan_partitions();
    planner.check_replicas();
    planner.plan
}

impl ObservedTopic {
    pub fn has_used(&self, approval_id: &str) -> bool {
        self.record.contains_key(&format!("{APPROVAL_PREFIX}{approval_id}"))
    }

    fn values_after(&self, writes: &TopicWrites) -> ConfigValues {
        let mut values = self.values.clone();
        for (key, value) in writes {
            values.remove(key);
            values.extend(value.clone().map(|value| (key.clone(), value)));
        }
        values
    }
}

impl TopicPlanner<'_> {
    fn plan_configs(&mut self) {
        let Self { declared, found, .. } = *self;
        let differing = declared.config.iter().filter(|(key, value)| !has(&found.values, key, value));
        let removed = found.record.iter().filter(|(key, _)| !declared.config.contains_key(*key));
        let removed = removed.filter(|(key, value)| has(&found.values, key, value));
        let mut all = TopicWrites::from_iter(differing.map(|(key, value)| (key.clone(), Some(value.clone()))));
        all.extend(removed.map(|(key, _)| (key.clone(), None)));

        let mut writes = all.clone();
        let is_by_hand = |key: &String| declared.config.get(key).is_some_and(|value| has(&found.record, key, value));
        writes.retain(|key, _| !is_by_hand(key));

        // Beside a value by hand, the other writes may shorten the retention although the whole entry does not.
        let of_writes = self.cut(&writes);
        let cut = self.cut(&all).or_else(|| of_writes.clone());
        if let Some(cut) = &cut
            && self.use_approvals(cut)
        {
            writes.extend(all.extract_if(.., |key, _| cut.to.contains_key(key)));
        } else if let Some(cut) = &cut {
            for key in of_writes.iter().flat_map(|held| held.to.keys()) {
                writes.remove(key);
                self.keep_record_of(key);
            }
            all.retain(|key, _| !cut.to.contains_key(key));
            let description = describe_topic_change(cut, self.defaults);
            self.plan.differences.push(TopicDifference::ShorterRetention { change: cut.clone(), description });
        }

        for (key, declared) in declared.config.iter().filter(|(key, _)| all.contains_key(*key) && is_by_hand(key)) {
            let found = found.values.get(key).cloned();
            self.plan.differences.push(TopicDifference::OtherValue {
                key: key.clone(),
                found,
                declared: declared.clone(),
            });
        }
        self.plan.writes = writes;
    }

    /// A higher value could end writes, and each change clears the eligible leader replicas (KIP-966).
    fn hold_min_isr(&mut self) {
        if self.found.partitions.iter().any(|partition| partition.isr.len() < partition.replicas.len())
            && let Some(value) = self.plan.writes.remove(MIN_INSYNC_REPLICAS)
        {
            self.keep_record_of(MIN_INSYNC_REPLICAS);
            self.plan.differences.push(TopicDifference::AwaitsReplicas(value));
        }
    }

    fn cut(&self, writes: &TopicWrites) -> Option<HeldChange> {
        if self.found.is_recreated {
            return None;
        }
        let to = self.found.values_after(writes);
        TopicChange { topic: &self.declared.name, from: &self.found.values, to: &to, defaults: self.defaults }.held()
    }

    /// Whether the change is approved. One request writes the change and the use of its approvals.
    fn use_approvals(&mut self, change: &HeldChange) -> bool {
        let approvals = self.approvals.of(change, |id| self.found.has_used(id));
        for approval in &approvals {
            self.plan.record.insert(format!("{APPROVAL_PREFIX}{}", approval.id()), approval.expires.clone());
        }
        !approvals.is_empty()
    }

    /// A value that is held back must not look like one that was changed by hand.
    fn keep_record_of(&mut self, key: &str) {
        self.plan.record.remove(key);
        self.plan.record.extend(self.found.record.get(key).map(|value| (key.to_owned(), value.clone())));
        self.plan.record.insert(format!("{HELD_PREFIX}{key}"), String::new());
    }

    fn plan_partitions(&mut self) {
        let Some(declared) = self.declared.partitions else { return };
        let found = self.found.partitions.len();
        let wanted = usize::try_from(declared).unwrap_or_default();
        if found > wanted {
            self.plan.differences.push(TopicDifference::MorePartitions { found, declared });
        }
        if found >= wanted {
            return;
        }

        // Partitions are never removed, so their approval cannot be used twice.
        let to = self.found.values_after(&self.plan.writes);
        let change =
            TopicChange { topic: &self.declared.name, from: &self.found.values, to: &to, defaults: self.defaults };
        let has_keys_to_keep = !self.found.is_empty && !self.found.is_recreated;
        match change.held_partitions(found, declared) {
            Some(held) if has_keys_to_keep && self.approvals.of(&held, |_| false).is_empty() => {
                self.plan.differences.push(TopicDifference::MovedKeys(held));
            }
            Some(_) | None => self.plan.partitions = Some(declared),
        }
    }

    fn check_replicas(&mut self) {
        let Some(declared) = self.declared.replication_factor else { return };
        let wanted = usize::try_from(declared).unwrap_or_default();
        // A partition that moves has further replicas, which are not in sync yet.
        let other = self.found.partitions.iter().find(|one| one.replicas.len() < wanted || one.isr.len() > wanted);
        self.plan
            .differences
            .extend(other.map(|one| TopicDifference::OtherReplicas { found: one.replicas.len(), declared }));
    }
}

fn has(values: &ConfigValues, key: &str, value: &str) -> bool {
    values.get(key).is_some_and(|one| is_same_value(one, value))
}
