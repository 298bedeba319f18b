//! Finds the brokers that hold back commits, from two readings of the log end offsets of in-sync replicas.
//!
//! Kafka lists a follower that has stopped copying as in sync for another 30 to 45 s (`replica.lag.time.max.ms`). Meanwhile
//! the high watermark stays at its log end. A follower that copies anything from a leader is only slow, and a partition
//! without new records shows nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::{LogEndOffsets, NodeId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SampledPartition {
    pub name: (String, i32),
    pub leader: NodeId,
    /// With the leader.
    pub in_sync: Vec<NodeId>,
}

/// Replication between two brokers that stands still.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationStall {
    pub suspect: NodeId,
    /// The broker at the other end.
    pub counterpart: NodeId,
    pub message: String,
}

/// By broker.
pub type ReplicaEnds = BTreeMap<NodeId, LogEndOffsets>;

/// A follower is the suspect, unless several stand still behind the same leader and none copies from it.
pub fn find_stalls(sample: &[SampledPartition], earlier: &ReplicaEnds, later: &ReplicaEnds) -> Vec<ReplicationStall> {
    let mut copying = BTreeSet::new();
    let mut behind = BTreeMap::new();
    for SampledPartition { name, leader, in_sync } in sample {
        let end = |ends: &ReplicaEnds, broker| ends.get(broker)?.get(name).copied();
        let Some(leader_end) = end(earlier, leader) else { continue };
        for follower in in_sync.iter().filter(|broker| *broker != leader) {
            let Some((before, after)) = end(earlier, follower).zip(end(later, follower)) else { continue };
            if after != before {
                copying.insert((*leader, *follower));
            } else if after < leader_end {
                behind.entry((*leader, *follower)).or_insert((name, after, leader_end));
            }
        }
    }
    behind.retain(|pair, _| !copying.contains(pair));

    let mut stalls = Vec::new();
    for (&(leader, follower), ((topic, index), end, leader_end)) in &behind {
        let followers = behind.keys().filter(|(other, _)| *other == leader).count();
        let is_leader_stuck = followers > 1 && copying.iter().all(|(other, _)| *other != leader);
        let (suspect, counterpart) = if is_leader_stuck { (leader, follower) } else { (follower, leader) };
        let message = format!(
            "broker {follower} copies nothing from broker {leader}: {topic}-{index} stays at offset {end} of {leader_end}"
        );
        stalls.push(ReplicationStall { suspect, counterpart, message });
    }
    stalls
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::node;

    #[test]
    fn only_a_replica_that_is_behind_and_stands_still_stalls() {
        let name = ("orders".to_owned(), 0);
        let sample = [SampledPartition { name: name.clone(), leader: node(0), in_sync: [0, 1, 2].map(node).into() }];
        let ends =
            |offsets: &[i64]| (0..).map(node).zip(offsets.iter().map(|end| [(name.clone(), *end)].into())).collect();
        for (earlier, later, want) in [
            (&[9, 9, 9][..], &[9, 9, 9][..], &[][..]),
            (&[9, 9, 9], &[12, 9, 9], &[]),
            (&[9, 9, 2], &[99, 99, 3], &[]),
            (&[9, 9, 2], &[9, 9], &[]),
            (&[9, 9, 2], &[9, 9, 2], &[2]),
            (&[9, 2, 2], &[9, 3, 2], &[2]),
            (&[9, 2, 2], &[9, 2, 2], &[0, 0]),
        ] {
            let stalls = find_stalls(&sample, &ends(earlier), &ends(later));
            assert_eq!(Vec::from_iter(stalls.iter().map(|stall| stall.suspect.get())), want, "{earlier:?} {later:?}");
        }
    }
}
