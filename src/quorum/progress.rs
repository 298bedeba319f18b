//! Finds the brokers that hold back commits, from two readings of the log end offsets of in-sync replicas.
//!
//! Kafka lists a follower that has stopped copying as in sync for another 30 to 45 s (`replica.lag.time.max.ms`). Meanwhile
//! the high watermark stays at its log end. A replica that copies anything is only slow, and a partition without new records
//! shows nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::{LogEndOffsets, NodeId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SampledPartition {
    pub name: (String, i32),
    pub leader: NodeId,
    /// With the leader.
    pub in_sync: Vec<NodeId>,
}

/// A replica that is behind its leader and stands still.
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
    let mut copied_leaders = BTreeSet::new();
    let mut behind = Vec::new();
    for partition in sample {
        let SampledPartition { name, leader, in_sync } = partition;
        let end = |ends: &ReplicaEnds, broker| ends.get(broker)?.get(name).copied();
        // A broker that has just lost the leadership may truncate its log.
        let Some(leader_end) = end(earlier, leader).min(end(later, leader)) else { continue };
        for follower in in_sync.iter().filter(|broker| *broker != leader) {
            let Some((before, after)) = end(earlier, follower).zip(end(later, follower)) else { continue };
            if after != before {
                copied_leaders.insert(*leader);
            } else if after < leader_end {
                behind.push((partition, *follower, leader_end.saturating_sub(after)));
            }
        }
    }

    let mut stalls = Vec::new();
    for &(SampledPartition { name: (topic, index), leader, in_sync }, follower, lag) in &behind {
        let may_be_leader = !copied_leaders.contains(leader);
        let is_shared = behind.iter().any(|(partition, other, _)| partition.leader == *leader && *other != follower);
        let (suspect, counterpart) = if may_be_leader && is_shared { (*leader, follower) } else { (follower, *leader) };

        let doubt = if may_be_leader && !is_shared && in_sync.len() == 2 { "; either may be the cause" } else { "" };
        let message =
            format!("broker {follower} does not copy {topic}-{index} from broker {leader} (lag {lag}){doubt}");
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
            (&[9, 2, 2], &[2, 2, 2], &[]),
            (&[9, 9, 2], &[9, 9, 2], &[2]),
            (&[9, 2, 2], &[9, 3, 2], &[2]),
            (&[9, 2, 2], &[9, 2, 2], &[0, 0]),
        ] {
            let stalls = find_stalls(&sample, &ends(earlier), &ends(later));
            assert_eq!(Vec::from_iter(stalls.iter().map(|stall| stall.suspect.get())), want, "{earlier:?} {later:?}");
        }
    }

    #[test]
    fn replica_that_copies_hides_no_other_one() {
        let name = |index| ("orders".to_owned(), index);
        let in_sync = vec![node(0), node(1)];
        let sample =
            [0, 1].map(|index| SampledPartition { name: name(index), leader: node(0), in_sync: in_sync.clone() });
        let of_broker = |id, first, second| (node(id), [(name(0), first), (name(1), second)].into());
        let ends = |first| ReplicaEnds::from([of_broker(0, 9, 9), of_broker(1, first, 2)]);

        let stalls = find_stalls(&sample, &ends(2), &ends(9));
        let messages = Vec::from_iter(stalls.iter().map(|stall| &stall.message));
        assert_eq!(messages, ["broker 1 does not copy orders-1 from broker 0 (lag 7)"]);
        assert!(find_stalls(&sample, &ends(2), &ends(2))[0].message.ends_with("either may be the cause"));
    }
}
