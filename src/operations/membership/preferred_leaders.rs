//! Finds the partitions that a broker should lead and does not, as after its restart or a rebalance.
//!
//! Kafka elects them too, but only every five minutes (`leader.imbalance.check.interval.seconds`). Until then the other
//! brokers have all the load.

use crate::kafka::{NodeId, PartitionSet, TopicDescription};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PreferredElections {
    /// The first partitions in which the broker is in sync.
    pub next: PartitionSet,
    /// All partitions that the broker should lead and does not.
    pub remaining: usize,
}

/// As many as Kafka itself elects at once (`ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE`).
const MAX_ELECTIONS: usize = 1000;

impl PreferredElections {
    pub(super) fn add_topic(&mut self, broker: NodeId, topic: &TopicDescription) {
        let preferred = topic.partitions.iter().filter(|one| one.replicas.first() == Some(&broker));
        for partition in preferred.filter(|one| one.leader != Some(broker)) {
            self.remaining = self.remaining.saturating_add(1);
            if partition.isr.contains(&broker) && self.next.len() < MAX_ELECTIONS {
                self.next.insert((topic.name.clone(), partition.index));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicPartitionInfo;
    use crate::quorum::testing::{node, partition};

    #[test]
    fn broker_is_elected_where_it_is_first_and_in_sync() {
        for (replicas, in_sync, leader, count, want) in [
            ([1, 2], &[1, 2][..], 2, 1, (1, 1)),
            ([1, 2], &[1, 2], 2, 1500, (1000, 1500)),
            ([1, 2], &[2], 2, 1, (0, 1)),
            ([1, 2], &[1, 2], 1, 1, (0, 0)),
            ([2, 1], &[1, 2], 2, 1, (0, 0)),
        ] {
            let one = |index| TopicPartitionInfo { leader: Some(node(leader)), ..partition(index, &replicas, in_sync) };
            let topic = TopicDescription { name: "orders".to_owned(), partitions: (0..count).map(one).collect() };
            let mut elections = PreferredElections::default();
            elections.add_topic(node(1), &topic);
            assert_eq!((elections.next.len(), elections.remaining), want, "{replicas:?} {in_sync:?} {leader}");
        }
    }
}
