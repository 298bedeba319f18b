//! The effects that a stop of one broker would have on its partitions now.
//!
//! Topics are evaluated one by one, and each category keeps a count and the first few names.
//!
//! Only a category that can improve by waiting blocks a stop. A partition that
//! has no more replicas than `min.insync.replicas` (most often a single replica) is affected by every stop, now or
//! later, so waiting for it would never end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::reporting::named;
use crate::base::{Reason, SteadyTime};
use crate::kafka::{ListedBroker, NodeId, TopicDescription, TopicPartitionInfo};
use crate::quorum::peer_links::{PeerLinks, SpareRole, describe_unavailable};
use crate::quorum::status::StopFinding;

/// The partitions with a replica on one broker, by how a stop would affect them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerPartitions {
    broker: NodeId,
    /// When the observation began.
    pub observed_at: SteadyTime,
    pub count: u64,
    /// All partitions with fewer replicas in sync than their `min.insync.replicas`, even if they do not block a stop.
    pub under_min_isr: PartitionSample,
    /// Partitions of which only the replica on this broker is in sync, although they have others.
    pub sole_in_sync: PartitionSample,
    /// The other brokers in its rack that have no replica of its partitions. They may stop at the same time.
    pub may_stop_with: BTreeSet<NodeId>,
    /// Why a replication throttle would keep the other replicas from following a new leader.
    pub throttle_blocker: Option<StopFinding>,
    /// Those whose progress is checked for a stop.
    pub replicated: Arc<[ReplicatedPartition]>,
    /// Whether a partition with another leader would lack replicas in sync without this broker.
    pub is_needed_as_follower: bool,
    recoverable_under_min_isr: PartitionSample,
    would_fall_under_min_isr: PartitionSample,
    out_of_sync: PartitionSample,
    /// Those of `out_of_sync` that have too few replicas in sync, and one to copy from.
    awaiting_this_replica: PartitionSample,
    single_replica: PartitionSample,
    no_spare_replica: PartitionSample,
    /// The partitions that can do without this broker: by how many of their other in-sync replicas may fail too, and by the
    /// brokers of these replicas.
    by_margin: BTreeMap<usize, BTreeMap<NodeId, PartitionSample>>,
}

/// A partition with a follower in sync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicatedPartition {
    pub topic: Arc<str>,
    pub index: i32,
    pub leader: NodeId,
    /// With the leader.
    pub in_sync: Vec<NodeId>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionSample {
    pub count: u64,
    /// The first few.
    names: Vec<String>,
}

const MAX_NAMES: usize = 3;

/// The list is in the status. In a larger rack, the other brokers stop afterwards.
const MAX_RACK_SIZE: usize = 100;

/// Kafka's longest topic name (`Topic.MAX_NAME_LENGTH`).
const MAX_TOPIC_BYTES: usize = 249;

impl BrokerPartitions {
    pub fn new(broker: NodeId, observed_at: SteadyTime) -> Self {
        let empty = PartitionSample::default;
        Self {
            broker,
            observed_at,
            count: 0,
            under_min_isr: empty(),
            sole_in_sync: empty(),
            may_stop_with: BTreeSet::new(),
            throttle_blocker: None,
            replicated: Arc::default(),
            is_needed_as_follower: false,
            recoverable_under_min_isr: empty(),
            would_fall_under_min_isr: empty(),
            out_of_sync: empty(),
            awaiting_this_replica: empty(),
            single_replica: empty(),
            no_spare_replica: empty(),
            by_margin: BTreeMap::new(),
        }
    }

    /// Takes the racks from the `listed` brokers, before the first topic.
    pub fn add_racks(&mut self, listed: &[ListedBroker]) {
        let rack = listed.iter().find(|one| one.node_id == self.broker).and_then(|one| one.rack.as_ref());
        let in_rack = listed.iter().filter(|one| rack.is_some() && one.rack.as_ref() == rack).map(|one| one.node_id);
        self.may_stop_with = in_rack.filter(|id| *id != self.broker).take(MAX_RACK_SIZE).collect();
    }

    pub fn add_topic(&mut self, topic: &TopicDescription, min_insync_replicas: u32) {
        for partition in &topic.partitions {
            self.add(&topic.name, partition, min_insync_replicas);
        }
    }

    /// Adds a partition to its worst category. One without a replica on the broker is skipped.
    fn add(&mut self, topic: &str, partition: &TopicPartitionInfo, min_insync: u32) {
        if !partition.replicas.contains(&self.broker) {
            return;
        }
        self.count = self.count.saturating_add(1);
        for replica in &partition.replicas {
            self.may_stop_with.remove(replica);
        }
        let (replicas, isr) = (partition.replicas.len(), partition.isr.len());
        let min_insync = usize::try_from(min_insync).unwrap_or(usize::MAX);
        // Kafka never requires more replicas than the partition has (`Partition.effectiveMinIsr`).
        if isr < min_insync.min(replicas) {
            self.under_min_isr.add(topic, partition.index);
            if isr > 0 && !partition.isr.contains(&self.broker) {
                self.awaiting_this_replica.add(topic, partition.index);
            }
        }
        // Without a spare replica, a stop ends the writes anyway, but one replica must remain.
        let needed = if replicas <= min_insync { 1 } else { min_insync };
        if partition.isr.contains(&self.broker)
            && let Some(margin) = (isr - 1).checked_sub(needed)
        {
            let by_broker = self.by_margin.entry(margin).or_default();
            for other in partition.isr.iter().filter(|other| **other != self.broker) {
                by_broker.entry(*other).or_default().add(topic, partition.index);
            }
        }
        let follows = partition.isr.contains(&self.broker) && partition.leader != Some(self.broker);
        self.is_needed_as_follower |= follows && isr <= needed;

        let category = match (partition.isr.contains(&self.broker), isr) {
            // Waiting does not help: there is no other replica.
            (true, _) if replicas == 1 => &mut self.single_replica,
            (true, 0 | 1) => &mut self.sole_in_sync,
            (true, isr) if isr < min_insync && replicas > min_insync => &mut self.recoverable_under_min_isr,
            (true, _) if replicas <= min_insync => &mut self.no_spare_replica,
            (true, isr) if isr - 1 < min_insync => &mut self.would_fall_under_min_isr,
            (true, _) => return,
            // The partition does not depend on this replica.
            (false, _) => &mut self.out_of_sync,
        };
        category.add(topic, partition.index);
    }

    /// Why the broker must not stop now, worst first.
    pub fn blockers(&self) -> Vec<StopFinding> {
        let broker = self.broker;
        let sole =
            format!("only the replica on broker {broker} is in sync; without it, clients can neither read nor write");
        let under =
            format!("fewer replicas are in sync than min.insync.replicas, and one of them is on broker {broker}");
        let would_fall = format!("without broker {broker}, fewer replicas would be in sync than min.insync.replicas");
        let findings = [
            self.sole_in_sync.finding(Reason::OtherReplicasNotInSync, &sole),
            self.recoverable_under_min_isr.finding(Reason::PartitionsUnderMinIsr, &under),
            self.would_fall_under_min_isr.finding(Reason::PartitionsAtMinIsr, &would_fall),
            self.throttle_blocker.clone(),
        ];
        findings.into_iter().flatten().collect()
    }

    /// Why a broker that is catching up must not stop. Its replicas may be in sync, and needed, before the next observation.
    pub(crate) fn catch_up_blocker(&self) -> Option<StopFinding> {
        let effect = format!("too few replicas are in sync until the replica on broker {} has caught up", self.broker);
        self.awaiting_this_replica.finding(Reason::PartitionsUnderMinIsr, &effect)
    }

    /// Why the broker must not stop although Kafka lists enough replicas as in sync. With several unavailable brokers, it
    /// assumes that they have a partition in common.
    pub(crate) fn spare_blocker(&self, links: &PeerLinks) -> Option<StopFinding> {
        self.by_margin.iter().find_map(|(margin, by_broker)| {
            let unavailable = links.unavailable(&by_broker.keys().copied().collect(), SpareRole::Replica);
            if unavailable.len() <= *margin {
                return None;
            }
            let cause = describe_unavailable(&unavailable)?;
            let effect = format!("without broker {}, too few replicas remain, because {cause}", self.broker);
            by_broker.get(unavailable.keys().next()?)?.finding(Reason::PartitionsAtMinIsr, &effect)
        })
    }

    /// Effects of a stop of this broker that waiting does not avoid.
    pub fn notes(&self) -> Vec<StopFinding> {
        let broker = self.broker;
        let single =
            format!("the only replica is on broker {broker}, so the data is unavailable until that broker is back");
        let tight = format!(
            "there are no more replicas than min.insync.replicas, so writes with acks=all fail until broker {broker} \
             is back"
        );
        let out_of_sync =
            format!("the replica on broker {broker} is not in sync, so stopping the broker has no effect");
        let findings = [
            self.single_replica.finding(Reason::PartitionsNotReplicated, &single),
            self.no_spare_replica.finding(Reason::ReplicationFactorTooLow, &tight),
            self.out_of_sync.finding(Reason::ReplicaNotInSync, &out_of_sync),
        ];
        findings.into_iter().flatten().collect()
    }
}

impl PartitionSample {
    pub fn add(&mut self, topic: &str, index: i32) {
        self.count = self.count.saturating_add(1);
        if self.names.len() < MAX_NAMES {
            let end = topic.floor_char_boundary(MAX_TOPIC_BYTES);
            self.names.push(format!("{}-{index}", topic.get(..end).unwrap_or_default()));
        }
    }

    /// `None` if there are no such partitions.
    fn finding(&self, reason: Reason, effect: &str) -> Option<StopFinding> {
        (self.count > 0).then(|| StopFinding::new(reason, format!("{self}: {effect}")))
    }
}

/// `a partition (orders-0)`.
impl fmt::Display for ReplicatedPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&named("a partition", format_args!("{}-{}", self.topic, self.index)))
    }
}

/// `2 partitions (orders-0, orders-1)`.
impl fmt::Display for PartitionSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let more = if self.count > MAX_NAMES as u64 { ", …" } else { "" };
        let noun = if self.count == 1 { "partition" } else { "partitions" };
        write!(f, "{} {}", self.count, named(noun, self.names.join(", ") + more))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::quorum::testing::{at, listed, node, partition};

    /// The reasons against a stop of broker 1, and those of the notes. The last number is `min.insync.replicas`.
    fn reasons(partitions: &[(&[i32], &[i32], u32)]) -> (Vec<String>, Vec<String>) {
        let mut isr = BrokerPartitions::new(node(1), at(0));
        for (replicas, in_sync, min_insync) in partitions {
            isr.add("orders", &partition(0, replicas, in_sync), *min_insync);
        }
        let blockers = isr.blockers().into_iter().map(|blocker| blocker.reason.to_string()).collect();
        (blockers, isr.notes().into_iter().map(|note| note.reason.to_string()).collect())
    }

    #[test]
    fn only_what_waiting_improves_blocks_a_stop() {
        let all: &[i32] = &[1, 2, 3];
        for (replicas, in_sync, min_insync, blocker, note) in [
            (all, all, 2, None, None),
            (all, &[1, 2][..], 1, None, None),
            (all, &[1, 2], 2, Some("PartitionsAtMinIsr"), None),
            (all, &[1], 2, Some("OtherReplicasNotInSync"), None),
            (all, &[1], 1, Some("OtherReplicasNotInSync"), None),
            (&[1, 2, 3, 4], &[1, 2], 3, Some("PartitionsUnderMinIsr"), None),
            (all, all, 3, None, Some("ReplicationFactorTooLow")),
            (all, &[1, 2], 3, None, Some("ReplicationFactorTooLow")),
            (&[1, 2], &[1, 2], 2, None, Some("ReplicationFactorTooLow")),
            (&[1, 2], &[1], 2, Some("OtherReplicasNotInSync"), None),
            (&[1, 2], &[1, 2], 1, None, None),
            (&[1], &[1], 1, None, Some("PartitionsNotReplicated")),
            (&[1], &[1], 2, None, Some("PartitionsNotReplicated")),
            // The broker's replica is not in sync, or it has none.
            (all, &[2, 3], 2, None, Some("ReplicaNotInSync")),
            (all, &[2], 2, None, Some("ReplicaNotInSync")),
            (all, &[], 2, None, Some("ReplicaNotInSync")),
            (&[1], &[], 1, None, Some("ReplicaNotInSync")),
            (&[2, 3], &[2], 2, None, None),
            (&[1, 2], &[1, 2], 0, None, None),
        ] {
            let want = (Vec::from_iter(blocker.map(str::to_owned)), Vec::from_iter(note.map(str::to_owned)));
            assert_eq!(reasons(&[(replicas, in_sync, min_insync)]), want, "{replicas:?} {in_sync:?} {min_insync}");
        }
    }

    #[test]
    fn min_isr_is_limited_to_the_number_of_replicas() {
        for (replicas, in_sync, min_insync, want) in [
            (&[1][..], &[1][..], 2, 0),
            (&[1, 2], &[1, 2], 3, 0),
            (&[1], &[], 2, 1),
            (&[1, 2], &[1], 3, 1),
            (&[1, 2, 3], &[1], 2, 1),
        ] {
            let mut partitions = BrokerPartitions::new(node(1), at(0));
            partitions.add("orders", &partition(0, replicas, in_sync), min_insync);
            assert_eq!(partitions.under_min_isr.count, want, "{replicas:?} {in_sync:?} {min_insync}");
        }
    }

    #[test]
    fn blockers_are_sorted_and_name_few_partitions() {
        let all: &[i32] = &[1, 2, 3];
        let some = [(all, &[1, 2][..], 2), (&[1, 2, 3, 4], &[1, 2], 3), (all, &[1], 2)];
        assert_eq!(reasons(&some).0, ["OtherReplicasNotInSync", "PartitionsUnderMinIsr", "PartitionsAtMinIsr"]);
        let mut isr = BrokerPartitions::new(node(1), at(0));
        for index in 0..5 {
            isr.add("orders", &partition(index, &[1, 2, 3], &[1, 2]), 2);
        }
        assert_eq!(
            isr.blockers()[0].message,
            "5 partitions (orders-0, orders-1, orders-2, …): without broker 1, fewer replicas would be in sync than \
             min.insync.replicas"
        );
        assert_eq!((isr.count, isr.under_min_isr.count, isr.sole_in_sync.count), (5, 0, 0));
    }

    #[test]
    fn brokers_of_a_rack_stop_together_without_common_partitions() {
        for (brokers, want) in [("1a 2a 3a 4b", vec![node(3)]), ("1a 2b 3b", vec![]), ("1 2 3", vec![])] {
            let mut isr = BrokerPartitions::new(node(1), at(0));
            isr.add_racks(&listed(brokers));
            isr.add("orders", &partition(0, &[1, 2], &[1]), 1);
            isr.add("orders", &partition(1, &[2, 3], &[2, 3]), 1);
            assert_eq!(Vec::from_iter(isr.may_stop_with), want, "{brokers}");
        }
    }

    /// Up to 300 characters of any width. A short text is repeated, because each generated character is slow.
    fn any_topic() -> impl Strategy<Value = String> {
        (".{1,5}", 0..=60usize).prop_map(|(text, count)| text.repeat(count))
    }

    proptest! {
        #[test]
        fn memory_is_bounded_and_each_partition_is_counted_once(
            partitions in prop::collection::vec(
                (any_topic(), any::<i32>(), prop::collection::vec(0i32..5, 0..6), prop::collection::vec(0i32..5, 0..6), any::<u32>()),
                0..60,
            ),
        ) {
            let mut isr = BrokerPartitions::new(node(1), at(0));
            for (topic, index, replicas, in_sync, min_insync) in &partitions {
                isr.add(topic, &partition(*index, replicas, in_sync), *min_insync % 5);
            }
            let categories = [&isr.sole_in_sync, &isr.recoverable_under_min_isr, &isr.would_fall_under_min_isr, &isr.out_of_sync, &isr.single_replica, &isr.no_spare_replica];
            let counted: u64 = categories.iter().map(|sample| sample.count).sum();
            prop_assert!(counted <= isr.count);
            prop_assert!(categories.iter().all(|sample| sample.names.len() <= MAX_NAMES));
            let is_bounded = |sample: &&PartitionSample| sample.names.iter().all(|name| name.len() <= MAX_TOPIC_BYTES + 12);
            prop_assert!(categories.iter().all(is_bounded));
        }
    }
}
