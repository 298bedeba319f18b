//! Plans the reassignments that give a topic its declared replication factor.
//!
//! Each reassignment adds or removes one replica, and keeps the order of the others, so the preferred leader stays. A plan
//! follows from the present replicas alone.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::{NodeId, ReplicaAssignment, TopicDescription, TopicPartitionInfo};

/// The rack of each broker in the settings.
pub(super) type Racks = BTreeMap<NodeId, Option<String>>;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct FactorPlan {
    /// The new replica is the last one.
    pub additions: Vec<ReplicaAssignment>,
    pub removals: Vec<ReplicaAssignment>,
    /// The partitions that are being moved, or that cannot change before their replicas are in sync.
    pub waiting: usize,
    pub has_surplus: bool,
}

struct FactorPlanner<'a> {
    racks: &'a Racks,
    /// The replicas of this topic on each broker.
    counts: BTreeMap<NodeId, usize>,
}

/// `moving` are the partitions with a reassignment in progress.
pub(super) fn plan_factor(
    topic: &TopicDescription,
    factor: usize,
    racks: &Racks,
    moving: &BTreeSet<i32>,
) -> FactorPlan {
    let mut planner = FactorPlanner { racks, counts: BTreeMap::new() };
    for broker in topic.partitions.iter().flat_map(|partition| &partition.replicas) {
        *planner.counts.entry(*broker).or_default() += 1;
    }

    // Brokers list the partitions in any order, and each agent must get the same plan.
    let mut partitions = Vec::from_iter(topic.partitions.iter().filter(|partition| !moving.contains(&partition.index)));
    partitions.sort_by_key(|partition| partition.index);

    let mut plan = FactorPlan { waiting: moving.len(), ..FactorPlan::default() };
    for partition in partitions.into_iter().filter(|partition| partition.replicas.len() != factor) {
        let has_surplus = partition.replicas.len() > factor;
        plan.has_surplus |= has_surplus;
        let replicas = if has_surplus { planner.without_one(partition) } else { planner.with_one_more(partition) };
        let Some(replicas) = replicas else {
            plan.waiting += 1;
            continue;
        };
        let assignments = if has_surplus { &mut plan.removals } else { &mut plan.additions };
        assignments.push(ReplicaAssignment { topic: topic.name.clone(), partition: partition.index, replicas });
    }
    plan
}

impl FactorPlan {
    pub(super) fn remaining(&self) -> usize {
        self.additions.len() + self.removals.len() + self.waiting
    }
}

impl FactorPlanner<'_> {
    /// The new replica is in a further rack if there is one, and then on the broker with the fewest.
    fn with_one_more(&mut self, partition: &TopicPartitionInfo) -> Option<Vec<NodeId>> {
        let with = |broker: NodeId| [partition.replicas.as_slice(), &[broker]].concat();
        let candidates = self.racks.keys().copied().filter(|broker| !partition.replicas.contains(broker));
        let chosen =
            candidates.min_by_key(|broker| (Reverse(self.count_racks(&with(*broker))), self.count(*broker)))?;
        *self.counts.entry(chosen).or_default() += 1;
        Some(with(chosen))
    }

    /// The remaining replicas span as many racks as they can, and are all in sync. A broker that has left the
    /// settings goes first, and the leader stays if it can.
    fn without_one(&mut self, partition: &TopicPartitionInfo) -> Option<Vec<NodeId>> {
        let without = |broker: NodeId| Vec::from_iter(partition.replicas.iter().copied().filter(|id| *id != broker));
        let most_racks = partition.replicas.iter().map(|broker| self.count_racks(&without(*broker))).max()?;
        let is_safe = |broker: &NodeId| {
            let rest = without(*broker);
            self.count_racks(&rest) == most_racks && rest.iter().all(|id| partition.isr.contains(id))
        };
        let leads = |broker: NodeId| partition.leader == Some(broker) || partition.replicas.first() == Some(&broker);

        let candidates = partition.replicas.iter().copied().filter(is_safe);
        let chosen =
            candidates.max_by_key(|broker| (!self.racks.contains_key(broker), !leads(*broker), self.count(*broker)))?;
        self.counts.entry(chosen).and_modify(|count| *count -= 1);
        Some(without(chosen))
    }

    fn count(&self, broker: NodeId) -> usize {
        self.counts.get(&broker).copied().unwrap_or(0)
    }

    fn count_racks(&self, replicas: &[NodeId]) -> usize {
        BTreeSet::from_iter(replicas.iter().filter_map(|id| self.racks.get(id)?.as_deref())).len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(digits: &str) -> Vec<NodeId> {
        digits.chars().map(|digit| digit.to_string().parse().unwrap()).collect()
    }

    /// `racks` has a letter for each broker. A partition is its replicas, and after a slash those in sync.
    fn plan(racks: &str, partitions: &str, factor: usize) -> (String, usize) {
        let racks = Racks::from_iter(ids("012345").into_iter().zip(racks.chars().map(|rack| Some(rack.to_string()))));
        let partition = |(index, text): (i32, &str)| {
            let (replicas, isr) = text.split_once('/').unwrap_or((text, text));
            TopicPartitionInfo { index, leader: ids(isr).first().copied(), replicas: ids(replicas), isr: ids(isr) }
        };
        let partitions = (0..).zip(partitions.split(' ')).map(partition).collect();
        let plan =
            plan_factor(&TopicDescription { name: "a".to_owned(), partitions }, factor, &racks, &BTreeSet::new());

        let render = |one: &ReplicaAssignment| String::from_iter(one.replicas.iter().map(NodeId::to_string));
        (Vec::from_iter(plan.additions.iter().chain(&plan.removals).map(render)).join(" "), plan.waiting)
    }

    #[test]
    fn new_replicas_go_to_further_racks_evenly() {
        assert_eq!(plan("aabbcc", "02 13 03", 3), ("024 135 034".to_owned(), 0));
        assert_eq!(plan("aaaa", "0 1", 3), ("02 13".to_owned(), 0));
        assert_eq!(plan("aaa", "01 12", 2), (String::new(), 0));
    }

    #[test]
    fn removal_keeps_racks_leaders_and_synced_replicas() {
        assert_eq!(plan("aab", "012 210", 2), ("02 21".to_owned(), 0));
        assert_eq!(plan("aa", "201", 2), ("01".to_owned(), 0));
        assert_eq!(plan("abc", "012/02", 2), ("02".to_owned(), 0));
        assert_eq!(plan("abc", "012/0", 2), (String::new(), 1));
        assert_eq!(plan("aab", "012/01", 2), (String::new(), 1));
    }
}
