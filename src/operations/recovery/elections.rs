//! Chooses leaders for the partitions whose last replica in sync is on a broker that does not run.
//!
//! The new leader of the quorum fences all old registrations after 9 s, in no particular order. The broker that is
//! fenced last remains the last known leader of its partitions (KIP-966). If it returns with an empty disk, Kafka
//! elects it, and the other replicas delete their records. An unclean election of a running replica prevents that.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::NodeId;
use crate::operations::recovery::messages::{BrokerPartitions, LeaderElection};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ElectionPlan {
    /// With what it waits for.
    Wait(String),
    Elect(Vec<LeaderElection>),
    /// Every partition with a running replica has a running leader.
    Complete,
}

/// A broker reports at most so many partitions at a time, the first by name and index. So the first of all is in the
/// reports of all its replicas.
pub(super) const MAX_LEADERLESS: usize = 1000;

/// `brokers` has the report of each running broker.
pub(crate) fn plan_elections(brokers: &BTreeMap<NodeId, BrokerPartitions>) -> ElectionPlan {
    let running: BTreeSet<NodeId> = brokers.keys().copied().collect();
    let mut partitions = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (node_id, report) in brokers {
        if let Some(other) = report.unfenced_brokers.symmetric_difference(&running).next() {
            let state = if running.contains(other) { "is still fenced" } else { "is not fenced yet" };
            return ElectionPlan::Wait(format!("broker {other} {state}"));
        }
        for replica in &report.leaderless {
            let positions = partitions.entry((&replica.topic, replica.index, &replica.replicas)).or_default();
            positions.insert(*node_id, replica.position);
        }
    }
    if partitions.is_empty() {
        return ElectionPlan::Complete;
    }
    let mut elections = Vec::new();
    for ((topic, index, replicas), positions) in partitions {
        let candidates: Vec<NodeId> = replicas.iter().copied().filter(|replica| running.contains(replica)).collect();
        if candidates.iter().all(|candidate| positions.contains_key(candidate)) {
            // Of equal replicas this is the first, which Kafka elects by itself.
            let longest = candidates.iter().min_by_key(|candidate| Reverse(positions.get(candidate)));
            let move_to_front = longest.filter(|longest| Some(*longest) != candidates.first()).copied();
            elections.push(LeaderElection { topic: topic.clone(), index, replicas: replicas.clone(), move_to_front });
        }
    }
    if elections.is_empty() {
        return ElectionPlan::Wait("the brokers report different partitions without a leader".to_owned());
    }
    ElectionPlan::Elect(elections)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::recovery::messages::LeaderlessReplica;
    use crate::state::LogPosition;

    fn node(id: i32) -> NodeId {
        NodeId::try_from(id).unwrap()
    }

    /// The report of a broker with this end of a partition with the replicas 0, 1 and 2, if it has no leader.
    fn report(unfenced: &[i32], end: Option<(i32, i64)>) -> BrokerPartitions {
        let replica = |(epoch, end_offset)| LeaderlessReplica {
            topic: "orders".to_owned(),
            index: 0,
            replicas: [0, 1, 2].map(node).into(),
            position: Some(LogPosition { epoch, end_offset }),
        };
        BrokerPartitions {
            unfenced_brokers: unfenced.iter().copied().map(node).collect(),
            leaderless: end.into_iter().map(replica).collect(),
            stranded: BTreeMap::new(),
        }
    }

    #[test]
    fn longest_running_replica_is_elected() {
        let check = |unfenced: &[i32], first, second, want: &str| {
            let brokers = [(node(1), report(unfenced, first)), (node(2), report(unfenced, second))];
            let found = match plan_elections(&brokers.into()) {
                ElectionPlan::Wait(cause) => cause,
                ElectionPlan::Elect(elections) => format!("{:?}", elections[0].move_to_front.map(NodeId::get)),
                ElectionPlan::Complete => "complete".to_owned(),
            };
            assert_eq!(found, want);
        };
        check(&[1, 2], Some((3, 100)), Some((3, 110)), "Some(2)");
        check(&[1, 2], Some((3, 110)), Some((4, 100)), "Some(2)");
        check(&[1, 2], Some((3, 110)), Some((3, 100)), "None");
        check(&[1, 2], Some((3, 100)), Some((3, 100)), "None");
        check(&[1, 2], Some((3, 100)), None, "the brokers report different partitions without a leader");
        check(&[1, 2], None, None, "complete");
        check(&[0, 1, 2], None, None, "broker 0 is not fenced yet");
        check(&[1], None, None, "broker 2 is still fenced");
    }
}
