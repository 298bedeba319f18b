//! Plans the moves that give one broker its share of the replicas, as after it was added.
//!
//! Each topic is spread by itself. Its partitions have similar sizes and traffic, so both are spread too, and the plan
//! needs no measurements. Topics with few replicas are spread by the total number on each broker.
//!
//! Each move makes the numbers more equal, so the moves end. A plan follows from the present replicas alone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::kafka::{ListedBroker, NodeId, PartitionSet, ReplicaAssignment, TopicDescription, TopicPartitionInfo};
use crate::operations::membership::disk_space::DiskSpace;
use crate::operations::membership::portion::{MAX_MOVES, fitting_moves};

/// Reads all topics twice: first with [`Self::count_topic`], then with [`Self::plan_topic`].
pub(super) struct RebalancePlanner {
    broker: NodeId,
    /// Of each broker in the settings.
    racks: BTreeMap<NodeId, Option<String>>,
    totals: ReplicaCounts,
    /// All partitions, and those whose preferred leader is this broker.
    partitions: u64,
    leaders: u64,
    /// The first moves.
    moves: Vec<ReplicaAssignment>,
    /// The number of all moves.
    pub remaining: u64,
    /// A partition that is left out. Either a drain moves it, or a replica is not in sync, so a move would not end.
    pub skipped: Option<String>,
}

/// The number of replicas on each broker in the settings.
struct ReplicaCounts(BTreeMap<NodeId, u64>);

impl RebalancePlanner {
    /// `listed` are the brokers of the cluster, and `wanted` those in the settings. The error is one that is down.
    pub(super) fn new(broker: NodeId, listed: &[ListedBroker], wanted: &BTreeSet<NodeId>) -> Result<Self, NodeId> {
        let running = |id: &NodeId| listed.iter().find(|one| one.node_id == *id && !one.is_fenced).ok_or(*id);
        let racks: Result<BTreeMap<_, _>, NodeId> =
            wanted.iter().map(|id| Ok((*id, running(id)?.rack.clone()))).collect();
        let (racks, totals) = (racks?, ReplicaCounts::new(wanted.iter()));
        Ok(Self { broker, racks, totals, partitions: 0, leaders: 0, moves: Vec::new(), remaining: 0, skipped: None })
    }

    pub(super) fn count_topic(&mut self, topic: &TopicDescription) {
        for partition in &topic.partitions {
            self.totals.add(partition);
            self.partitions += 1;
            self.leaders += u64::from(partition.replicas.first() == Some(&self.broker));
        }
    }

    pub(super) fn plan_topic(&mut self, topic: &TopicDescription) {
        let mut counts = ReplicaCounts::new(self.racks.keys());
        topic.partitions.iter().for_each(|partition| counts.add(partition));
        let (mut offers, mut taken) = (self.offers(topic), BTreeSet::new());
        // Each iteration removes one offer.
        while let Some(source) = self.next_source(&counts, &offers) {
            // The broker should lead as many of its replicas as the others do.
            let wants_leader = self.leaders * self.totals.sum() < (self.totals.of(self.broker) + 1) * self.partitions;
            let pop = if wants_leader { VecDeque::pop_front } else { VecDeque::pop_back };
            let Some(partition) = offers.get_mut(&source).and_then(pop).filter(|one| taken.insert(one.index)) else {
                continue;
            };
            counts.shift(source, self.broker);
            self.totals.shift(source, self.broker);
            self.leaders += u64::from(partition.replicas.first() == Some(&source));
            self.remaining += 1;
            if self.moves.len() < MAX_MOVES {
                let replicas = self.replaced(partition, source).collect();
                self.moves.push(ReplicaAssignment { topic: topic.name.clone(), partition: partition.index, replicas });
            }
        }
    }

    /// For each other broker, the partitions whose replica could move from it; first those that it leads.
    fn offers<'a>(&mut self, topic: &'a TopicDescription) -> BTreeMap<NodeId, VecDeque<&'a TopicPartitionInfo>> {
        let mut offers: BTreeMap<NodeId, VecDeque<_>> = BTreeMap::new();
        for partition in topic.partitions.iter().filter(|one| !one.replicas.contains(&self.broker)) {
            let is_drained = partition.replicas.iter().any(|id| !self.racks.contains_key(id));
            if is_drained || partition.isr.len() < partition.replicas.len() {
                self.skipped.get_or_insert_with(|| format!("{}-{}", topic.name, partition.index));
                continue;
            }
            let racks = self.count_racks(partition.replicas.iter().copied());
            for (position, source) in partition.replicas.iter().enumerate() {
                if self.count_racks(self.replaced(partition, *source)) >= racks {
                    let push = if position == 0 { VecDeque::push_front } else { VecDeque::push_back };
                    push(offers.entry(*source).or_default(), partition);
                }
            }
        }
        offers
    }

    /// The fullest broker, if a move from it makes the topic more equal, or else the totals. No move takes more than a
    /// share, because other new brokers may follow.
    fn next_source<T>(&self, counts: &ReplicaCounts, offers: &BTreeMap<NodeId, VecDeque<T>>) -> Option<NodeId> {
        let is_gain =
            |all: &ReplicaCounts, source| all.of(self.broker) < all.share() && all.of(source) > all.of(self.broker) + 1;
        let has_surplus = |source| self.totals.of(source) * self.racks.len() as u64 > self.totals.sum();
        let is_useful = |source: &NodeId| {
            let keeps_topic = counts.of(*source) > counts.of(self.broker);
            is_gain(counts, *source) || (keeps_topic && is_gain(&self.totals, *source) && has_surplus(*source))
        };
        let sources = offers.iter().filter(|(_, partitions)| !partitions.is_empty()).map(|(source, _)| *source);
        sources.filter(is_useful).max_by_key(|source| (counts.of(*source), self.totals.of(*source)))
    }

    /// The order is kept, so this broker may become the preferred leader.
    fn replaced(&self, partition: &TopicPartitionInfo, source: NodeId) -> impl Iterator<Item = NodeId> {
        partition.replicas.iter().map(move |id| if *id == source { self.broker } else { *id })
    }

    fn count_racks(&self, replicas: impl Iterator<Item = NodeId>) -> usize {
        replicas.filter_map(|id| self.racks.get(&id)?.as_deref()).collect::<BTreeSet<_>>().len()
    }

    /// The partitions whose sizes [`Self::next_moves`] needs.
    pub(super) fn partitions(&self) -> PartitionSet {
        self.moves.iter().map(|one| (one.topic.clone(), one.partition)).collect()
    }

    /// The first moves that fit on the broker's disks. The error is a message.
    pub(super) fn next_moves(self, space: DiskSpace) -> Result<Vec<ReplicaAssignment>, String> {
        fitting_moves(self.moves, self.broker, space)
    }
}

impl ReplicaCounts {
    fn new<'a>(brokers: impl Iterator<Item = &'a NodeId>) -> Self {
        Self(brokers.map(|id| (*id, 0)).collect())
    }

    fn add(&mut self, partition: &TopicPartitionInfo) {
        for id in &partition.replicas {
            self.0.entry(*id).and_modify(|count| *count += 1);
        }
    }

    fn shift(&mut self, from: NodeId, to: NodeId) {
        self.0.entry(from).and_modify(|count| *count = count.saturating_sub(1));
        self.0.entry(to).and_modify(|count| *count += 1);
    }

    fn of(&self, broker: NodeId) -> u64 {
        self.0.get(&broker).copied().unwrap_or(0)
    }

    fn sum(&self) -> u64 {
        self.0.values().sum()
    }

    /// Of one broker, rounded up.
    fn share(&self) -> u64 {
        self.sum().div_ceil(self.0.len().max(1) as u64)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::operations::membership::disk_space::tests::space;
    use crate::quorum::testing::{listed, node, partition};

    /// Topics with so many partitions and replicas, in turn on brokers 0, 1 and 2.
    fn topics(sizes: &[(i32, i32)]) -> Vec<TopicDescription> {
        let mut first = 0;
        let topic = |(number, (partitions, factor)): (usize, &(i32, i32))| {
            let one = |index| {
                first += 1;
                let replicas: Vec<i32> = (first..first + factor).map(|id| id % 3).collect();
                partition(index, &replicas, &replicas)
            };
            let name = if number == 0 { "orders".to_owned() } else { format!("topic{number}") };
            TopicDescription { name, partitions: (0..*partitions).map(one).collect() }
        };
        sizes.iter().enumerate().map(topic).collect()
    }

    fn planner(broker: i32, brokers: &str, cluster: &[TopicDescription]) -> RebalancePlanner {
        let listed = listed(brokers);
        let wanted = listed.iter().map(|one| one.node_id).collect();
        let mut planner = RebalancePlanner::new(node(broker), &listed, &wanted).unwrap();
        cluster.iter().for_each(|topic| planner.count_topic(topic));
        cluster.iter().for_each(|topic| planner.plan_topic(topic));
        planner
    }

    /// Applies plans for a broker until one has no moves.
    fn rebalance(broker: i32, brokers: &str, cluster: &mut [TopicDescription]) {
        for _ in 0..100 {
            let moves = planner(broker, brokers, cluster).next_moves(space(&[1000; 5])).unwrap();
            if moves.is_empty() {
                return;
            }
            for one in moves {
                let topic = cluster.iter_mut().find(|topic| topic.name == one.topic).unwrap();
                let partition = &mut topic.partitions[usize::try_from(one.partition).unwrap()];
                (partition.isr, partition.replicas) = (one.replicas.clone(), one.replicas);
            }
        }
        panic!("the moves do not end");
    }

    /// For brokers 0 to 4, how many of the first so many replicas of each partition they have.
    fn counts(topics: &[TopicDescription], positions: usize) -> [usize; 5] {
        let replicas =
            topics.iter().flat_map(|topic| &topic.partitions).flat_map(|one| one.replicas.iter().take(positions));
        [0, 1, 2, 3, 4].map(|id| replicas.clone().filter(|one| **one == node(id)).count())
    }

    #[test]
    fn new_brokers_get_their_share_of_replicas_and_leaders() {
        for (sizes, replicas, leaders) in [(&[(50, 3)][..], 30, 10), (&[(1, 1); 20], 4, 4)] {
            let mut cluster = topics(sizes);
            assert_eq!(planner(3, "0 1 2 3 4", &cluster).remaining, replicas as u64);
            [3, 4].into_iter().for_each(|broker| rebalance(broker, "0 1 2 3 4", &mut cluster));
            assert_eq!(counts(&cluster, 3), [replicas; 5]);
            assert!(counts(&cluster, 1)[3..].iter().all(|count| count.abs_diff(leaders) <= 1), "{cluster:?}");
        }
    }

    #[test]
    fn partition_keeps_its_racks() {
        let mut cluster = topics(&[(12, 3)]);
        rebalance(3, "0a 1b 2c 3a", &mut cluster);
        assert_eq!(counts(&cluster, 3), [6, 12, 12, 6, 0]);
    }

    #[test]
    fn partitions_of_a_drained_broker_are_left_alone() {
        assert_eq!(planner(3, "0 1 3", &topics(&[(12, 3)])).remaining, 0);
    }

    #[test]
    fn stopped_broker_lagging_replica_and_full_disk_are_found() {
        assert_eq!(RebalancePlanner::new(node(1), &listed("0x 1"), &[node(0), node(1)].into()).err(), Some(node(0)));
        let mut cluster = topics(&[(8, 3)]);
        assert_eq!(planner(3, "0 1 2 3", &cluster).next_moves(space(&[0, 0, 0, 25])).unwrap().len(), 2);
        assert!(planner(3, "0 1 2 3", &cluster).next_moves(space(&[0, 0, 0, 5])).is_err());
        cluster[0].partitions.iter_mut().for_each(|one| one.isr.truncate(2));
        let lagging = planner(3, "0 1 2 3", &cluster);
        assert_eq!((lagging.remaining, lagging.skipped.as_deref()), (0, Some("orders-0")));
    }

    proptest! {
        #[test]
        fn every_topic_is_spread(sizes in prop::collection::vec((1..20, 1..=3), 1..6)) {
            let mut cluster = topics(&sizes);
            rebalance(3, "0 1 2 3", &mut cluster);
            for (topic, (partitions, factor)) in cluster.iter().zip(sizes) {
                let found = counts(std::slice::from_ref(topic), 3)[3];
                let all = usize::try_from(partitions * factor).unwrap();
                prop_assert!((all / 4..=all.div_ceil(4)).contains(&found), "{topic:?}");
                let distinct = topic.partitions.iter().map(|one| BTreeSet::from_iter(&one.replicas).len());
                prop_assert_eq!(distinct.sum::<usize>(), all);
            }
        }
    }
}
