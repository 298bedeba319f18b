//! Finds the brokers that hold back commits, from repeated readings of the log end offsets of in-sync replicas.
//!
//! Kafka lists a follower that has stopped copying as in sync for another 30 to 45 s (`replica.lag.time.max.ms`). Meanwhile
//! the high watermark stays at its log end. A replica that copies anything is only slow, and a partition without new records
//! shows nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::{ErrorCode, LogEndOffset, NodeId};
use crate::quorum::partitions::ReplicatedPartition;

/// Compares each reading with the first. A partition is identified by its position in `partitions`.
#[derive(Debug)]
pub struct ReplicaProgress<'a> {
    own_id: NodeId,
    partitions: &'a [ReplicatedPartition],
    /// The partitions to read next: at first all, then those with a replica that is behind or unread.
    pub open: BTreeSet<usize>,
    first_ends: BTreeMap<(usize, NodeId), i64>,
    /// Each leader with a follower that has copied from it.
    copying: BTreeSet<(NodeId, NodeId)>,
    behind: Vec<LaggingReplica<'a>>,
    unread: BTreeMap<NodeId, String>,
    moved: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProgressFindings {
    /// The messages by the suspect, and the broker at the other end.
    pub stalls: BTreeMap<(NodeId, NodeId), String>,
    /// The brokers of which an offset is unknown, with the cause.
    pub unread: BTreeMap<NodeId, String>,
    /// A message about a replica that has left its broker since the in-sync replicas were read.
    pub moved: Option<String>,
}

/// A follower that is behind its leader and stands still.
#[derive(Debug)]
struct LaggingReplica<'a> {
    partition: &'a ReplicatedPartition,
    follower: NodeId,
    lag: i64,
}

/// By the position of the partition, and the broker. It lacks the brokers whose request has failed.
pub type ReplicaEnds = BTreeMap<(usize, NodeId), LogEndOffset>;

impl<'a> ReplicaProgress<'a> {
    pub fn new(own_id: NodeId, partitions: &'a [ReplicatedPartition]) -> Self {
        Self {
            own_id,
            partitions,
            open: (0..partitions.len()).collect(),
            first_ends: BTreeMap::new(),
            copying: BTreeSet::new(),
            behind: Vec::new(),
            unread: BTreeMap::new(),
            moved: None,
        }
    }

    /// Takes a reading of the open partitions.
    pub fn record(&mut self, ends: &ReplicaEnds) {
        self.behind.clear();
        self.unread.clear();
        for position in std::mem::take(&mut self.open) {
            let Some(partition) = self.partitions.get(position) else { continue };
            self.record_errors(position, partition, ends);
            self.record_followers(position, partition, ends);
        }
    }

    /// Makes the next reading cover all partitions. Those that were caught up at first show who has copied since.
    pub fn reopen_all(&mut self) {
        self.open.extend(0..self.partitions.len());
    }

    /// Whether a further reading can change which peers count.
    pub fn has_doubt(&self) -> bool {
        !self.unread.is_empty() || self.behind.iter().any(|replica| replica.follower != self.own_id)
    }

    /// Whether a follower that stands still in one partition has copied another one from the same leader.
    pub fn may_have_backlog(&self) -> bool {
        self.behind.iter().any(|replica| self.copying.contains(&(replica.partition.leader, replica.follower)))
    }

    /// The follower is the suspect, unless the same leader keeps several waiting: in one partition, or in all that have records.
    pub fn findings(self) -> ProgressFindings {
        let serving = BTreeSet::from_iter(self.copying.iter().map(|(leader, _)| *leader));
        let mut waiting_for: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
        for replica in self.behind.iter().filter(|replica| !serving.contains(&replica.partition.leader)) {
            waiting_for.entry(replica.partition.leader).or_default().insert(replica.follower);
        }

        let mut stalls = BTreeMap::new();
        for of_partition in self.behind.chunk_by(|one, next| one.partition == next.partition) {
            for LaggingReplica { partition, follower, lag } in of_partition {
                let leader = partition.leader;
                let is_of_leader = of_partition.len() > 1 || waiting_for.get(&leader).is_some_and(|all| all.len() > 1);
                let brokers = if is_of_leader { (leader, *follower) } else { (*follower, leader) };
                let doubt =
                    if !is_of_leader && partition.in_sync.len() == 2 { "; either broker may be the cause" } else { "" };
                stalls.entry(brokers).or_insert_with(|| {
                    format!("broker {follower} does not copy {partition} from broker {leader} (lag {lag}){doubt}")
                });
            }
        }
        ProgressFindings { stalls, unread: self.unread, moved: self.moved }
    }

    fn record_errors(&mut self, position: usize, partition: &ReplicatedPartition, ends: &ReplicaEnds) {
        let responses = partition.in_sync.iter().filter_map(|broker| Some((*broker, *ends.get(&(position, *broker))?)));
        let is_deleted = responses.clone().all(|(_, end)| end == Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        if is_deleted {
            return;
        }

        for (broker, code) in responses.filter_map(|(broker, end)| Some((broker, end.err()?))) {
            // This is no fault of the broker. Kafka removes a replica only when those that replace it are in sync.
            if code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
                self.moved.get_or_insert_with(|| format!("{partition} has moved away from broker {broker}"));
                continue;
            }
            self.unread.entry(broker).or_insert_with(|| format!("the response for {partition} is {code}"));
            self.open.insert(position);
        }
    }

    fn record_followers(&mut self, position: usize, partition: &'a ReplicatedPartition, ends: &ReplicaEnds) {
        let mut first_and_last = |broker| {
            let last = ends.get(&(position, broker))?.ok()?;
            Some((*self.first_ends.entry((position, broker)).or_insert(last), last))
        };
        // A broker that has just lost the leadership may truncate its log.
        let mut lasting_end = |broker| first_and_last(broker).map(|(first, last)| first.min(last));
        let mut leader_end = lasting_end(partition.leader);
        // An unread peer does not count. If this broker is unread, or the leader has moved, the followers are compared.
        let has_moved = ends.get(&(position, partition.leader)) == Some(&Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        if leader_end.is_none() && (partition.leader == self.own_id || has_moved) {
            leader_end = partition.in_sync.iter().copied().filter_map(lasting_end).max();
        }
        let Some(leader_end) = leader_end else { return };

        for follower in partition.in_sync.iter().copied().filter(|broker| *broker != partition.leader) {
            let Some((first, last)) = first_and_last(follower) else { continue };
            if last != first {
                self.copying.insert((partition.leader, follower));
            } else if last < leader_end {
                self.behind.push(LaggingReplica { partition, follower, lag: leader_end.saturating_sub(last) });
                self.open.insert(position);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::node;

    /// Broker 0 leads them.
    fn partitions(count: i32) -> Vec<ReplicatedPartition> {
        let in_sync = [0, 1, 2].map(node);
        let partition =
            |index| ReplicatedPartition { topic: "orders".into(), index, leader: node(0), in_sync: in_sync.into() };
        (0..count).map(partition).collect()
    }

    /// A row for each partition, and a column for each broker. A negative number is an error code.
    fn reading(rows: &[&[i16]]) -> ReplicaEnds {
        let mut ends = ReplicaEnds::new();
        for (position, row) in rows.iter().enumerate() {
            for (broker, &end) in (0..).zip(*row) {
                ends.insert((position, node(broker)), if end < 0 { Err(ErrorCode(-end)) } else { Ok(end.into()) });
            }
        }
        ends
    }

    fn findings(earlier: &[i16], later: &[i16]) -> ProgressFindings {
        let partitions = partitions(1);
        let mut progress = ReplicaProgress::new(node(0), &partitions);
        progress.record(&reading(&[earlier]));
        progress.record(&reading(&[later]));
        progress.findings()
    }

    fn suspects(findings: &ProgressFindings) -> Vec<i32> {
        findings.stalls.keys().map(|(suspect, _)| suspect.get()).collect()
    }

    #[test]
    fn only_a_replica_that_is_behind_and_stands_still_stalls() {
        for (earlier, later, want) in [
            (&[9, 9, 9][..], &[9, 9, 9][..], &[][..]),
            (&[9, 9, 9], &[12, 9, 9], &[]),
            (&[9, 9, 2], &[99, 99, 3], &[]),
            (&[9, 9, 2], &[9, 9], &[]),
            (&[9, 2, 2], &[2, 2, 2], &[]),
            (&[9, 9, 2], &[9, 9, 2], &[2]),
            (&[9, 2, 2], &[9, 3, 2], &[2]),
            (&[-7, 9, 2], &[-7, 9, 2], &[2]),
            (&[9, 2, 2], &[9, 2, 2], &[0, 0]),
        ] {
            assert_eq!(suspects(&findings(earlier, later)), want, "{earlier:?} {later:?}");
        }
    }

    #[test]
    fn lasting_error_counts_unless_the_topic_is_deleted() {
        for (earlier, later, want) in [
            ([9, 9, -56], [9, 9, -56], &[2][..]),
            ([9, 9, -3], [9, 9, -3], &[2]),
            ([-29, -29, -29], [-29, -29, -29], &[0, 1, 2]),
            ([9, 9, -3], [9, 9, 9], &[]),
            ([9, -3, -3], [-3, -3, -3], &[]),
        ] {
            let unread = findings(&earlier, &later).unread;
            assert_eq!(Vec::from_iter(unread.keys().map(|broker| broker.get())), want, "{earlier:?} {later:?}");
        }
    }

    #[test]
    fn moved_replica_is_named_and_hides_no_stall() {
        for (ends, want) in [([9, 9, -6], &[][..]), ([9, 2, -6], &[1]), ([-6, 9, 2], &[2])] {
            let findings = findings(&ends, &ends);
            assert_eq!(suspects(&findings), want);
            assert!(findings.unread.is_empty());
            assert!(findings.moved.unwrap().starts_with("a partition (orders-0) has moved away"));
        }
    }

    #[test]
    fn leader_that_serves_another_partition_is_no_suspect() {
        let partitions = partitions(3);
        let mut progress = ReplicaProgress::new(node(0), &partitions);
        progress.record(&reading(&[&[5, 5, 5], &[9, 2, 9], &[9, 9, 2]]));
        progress.reopen_all();
        progress.record(&reading(&[&[7, 7, 7], &[9, 2, 9], &[9, 9, 2]]));
        assert_eq!(suspects(&progress.findings()), [1, 2]);
    }

    #[test]
    fn replica_that_copies_hides_no_other_one() {
        let partitions = partitions(3);
        for (last_end, want) in [(9, &[1][..]), (2, &[0, 0])] {
            let mut progress = ReplicaProgress::new(node(1), &partitions);
            progress.record(&reading(&[&[9, 2, 2], &[9, 2, last_end], &[9, 9, 9]]));
            assert_eq!(progress.open, [0, 1].into());
            assert!(!progress.may_have_backlog());

            progress.record(&reading(&[&[9, 9, 9], &[9, 2, last_end]]));
            assert_eq!(progress.open, [1].into());
            assert!(progress.may_have_backlog());
            assert_eq!(progress.has_doubt(), last_end == 2);

            let findings = progress.findings();
            assert_eq!(suspects(&findings), want);
            assert_eq!(
                findings.stalls.values().next().unwrap(),
                "broker 1 does not copy a partition (orders-1) from broker 0 (lag 7)"
            );
        }
    }
}
