//! Plans the removal of a broker that is not in the settings: first its replicas move to other brokers, and after its
//! stop its registration is removed.
//!
//! There is no stored state: each plan follows from the present replicas and from Kafka's reassignments in progress
//! (KIP-455). So an agent that restarts continues where it stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::kafka::describe_cluster::ListedBroker;
use crate::kafka::node_id::NodeId;
use crate::kafka::reassignments::{OngoingReassignment, ReplicaAssignment};
use crate::kafka::topics::{TopicPage, TopicPartitionInfo};

/// The next moves of a broker's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainPlan {
    /// The replicas that the broker still has, including those that are being moved.
    pub remaining: u64,
    pub moves: Vec<ReplicaAssignment>,
    /// Why no replica can be moved, now or later.
    pub blocked: Option<String>,
}

/// Collects the replicas of one broker, page by page, and plans the next moves. It needs little memory even for a
/// million partitions.
pub struct DrainPlanner {
    broker: NodeId,
    /// All that Kafka lists or the settings have.
    brokers: BTreeMap<NodeId, BrokerLoad>,
    reassignments: BTreeMap<(String, i32), OngoingReassignment>,
    /// The first partitions to move, with their present replicas.
    movable: Vec<ReplicaAssignment>,
    remaining: u64,
    in_progress: usize,
    blocked: Option<String>,
}

#[derive(Debug, Default)]
struct BrokerLoad {
    rack: Option<String>,
    is_wanted: bool,
    is_running: bool,
    replicas: u64,
}

/// The brokers that have stopped and are not in the settings, and since when.
#[derive(Debug, Default)]
pub struct StoppedBrokers(BTreeMap<NodeId, Instant>);

/// Each move copies a whole partition. Kafka's own tool starts all of them at once.
const MAX_MOVES: usize = 20;

/// The kubelet updates a ConfigMap within about a minute. With outdated settings, a broker that was just added is not
/// in them, and it is fenced while it starts.
const UNREGISTER_AFTER: Duration = Duration::from_secs(120);

impl DrainPlanner {
    /// `listed` are the brokers of the cluster, and `wanted` those in the settings.
    pub fn new(
        broker: NodeId,
        listed: Vec<ListedBroker>,
        wanted: &BTreeSet<NodeId>,
        reassignments: BTreeMap<(String, i32), OngoingReassignment>,
    ) -> Self {
        let load = |id: &NodeId| (*id, BrokerLoad { is_wanted: true, ..BrokerLoad::default() });
        let mut brokers: BTreeMap<NodeId, BrokerLoad> = wanted.iter().map(load).collect();
        for one in listed {
            let load = brokers.entry(one.node_id).or_default();
            (load.rack, load.is_running) = (one.rack, !one.is_fenced);
        }
        Self { broker, brokers, reassignments, movable: Vec::new(), remaining: 0, in_progress: 0, blocked: None }
    }

    pub fn add_page(&mut self, page: &TopicPage) {
        for topic in &page.topics {
            topic.partitions.iter().for_each(|partition| self.add(&topic.name, partition));
        }
    }

    fn add(&mut self, topic: &str, partition: &TopicPartitionInfo) {
        for id in &partition.replicas {
            if let Some(load) = self.brokers.get_mut(id) {
                load.replicas = load.replicas.saturating_add(1);
            }
        }
        if !partition.replicas.contains(&self.broker) {
            return;
        }
        self.remaining = self.remaining.saturating_add(1);
        let Some(replicas) = self.replicas_before_move(topic, partition) else {
            self.in_progress = self.in_progress.saturating_add(1);
            return;
        };
        if self.is_moved_by_another_agent(&replicas) {
            return;
        }
        let (index, count) = (partition.index, replicas.len());
        if !self.brokers.iter().any(|(id, load)| load.is_wanted && !replicas.contains(id)) {
            let wanted = self.brokers.values().filter(|load| load.is_wanted).count();
            let message = || format!("{topic}-{index} has {count} replicas, and the settings have {wanted} brokers");
            self.blocked.get_or_insert_with(message);
        } else if let Some(id) = replicas.iter().find(|id| self.is_missing(id)) {
            // Kafka 3.8 and newer complete a move only when all replicas are in sync (KAFKA-15665).
            self.blocked.get_or_insert_with(|| format!("{topic}-{index} has a replica on broker {id}, which is down"));
        } else if self.movable.len() < MAX_MOVES && self.target(&replicas).is_some() {
            self.movable.push(ReplicaAssignment { topic: topic.to_owned(), partition: partition.index, replicas });
        }
    }

    /// Of several brokers that are to be removed, the first one moves the replicas of all. Otherwise their requests could
    /// overwrite each other.
    fn is_moved_by_another_agent(&self, replicas: &[NodeId]) -> bool {
        let is_leaving = |id: &NodeId| self.brokers.get(id).is_some_and(|load| load.is_running && !load.is_wanted);
        replicas.iter().any(|id| *id < self.broker && is_leaving(id))
    }

    fn is_missing(&self, id: &NodeId) -> bool {
        self.brokers.get(id).is_some_and(|load| load.is_wanted && !load.is_running)
    }

    /// The replicas without those of an unfinished move; `None` while the partition is being reassigned.
    fn replicas_before_move(&self, topic: &str, partition: &TopicPartitionInfo) -> Option<Vec<NodeId>> {
        let Some(ongoing) = self.reassignments.get(&(topic.to_owned(), partition.index)) else {
            return Some(partition.replicas.clone());
        };
        // A broker that has stopped and is not in the settings will never get its replica. One that restarts will.
        let is_lost = |id: &NodeId| self.brokers.get(id).is_none_or(|load| !load.is_wanted && !load.is_running);
        let is_hopeless = ongoing.removing.contains(&self.broker) && ongoing.adding.iter().any(is_lost);
        let before = ongoing.replicas.iter().filter(|id| !ongoing.adding.contains(id));
        is_hopeless.then(|| before.copied().collect())
    }

    /// The broker that gets the next replica: in a rack without another one if possible, and with the fewest replicas.
    fn target(&self, replicas: &[NodeId]) -> Option<NodeId> {
        let remaining = replicas.iter().filter_map(|id| self.brokers.get(id)).filter(|load| load.is_wanted);
        let racks: BTreeSet<&str> = remaining.filter_map(|load| load.rack.as_deref()).collect();
        let can_take = |id: &NodeId, load: &BrokerLoad| load.is_wanted && load.is_running && !replicas.contains(id);
        let targets = self.brokers.iter().filter(|(id, load)| can_take(id, load));
        let shares_rack = |load: &BrokerLoad| load.rack.as_deref().is_some_and(|rack| racks.contains(rack));
        targets.min_by_key(|(id, load)| (shares_rack(load), load.replicas, **id)).map(|(id, _)| *id)
    }

    /// Replaces this broker, and then the others that are not in the settings.
    fn replace_leaving(&mut self, replicas: &mut [NodeId]) {
        let is_leaving = |id: &NodeId| self.brokers.get(id).is_none_or(|load| !load.is_wanted);
        let mut leaving: Vec<NodeId> = replicas.iter().copied().filter(is_leaving).collect();
        leaving.sort_by_key(|id| *id != self.broker);
        for broker in leaving {
            let Some(target) = self.target(replicas) else { return };
            // The first replica is the preferred leader, so the order is kept.
            replicas.iter_mut().filter(|id| **id == broker).for_each(|id| *id = target);
            if let Some(load) = self.brokers.get_mut(&target) {
                load.replicas = load.replicas.saturating_add(1);
            }
        }
    }

    /// To be called after the last page.
    pub fn plan(mut self) -> DrainPlan {
        let mut moves = std::mem::take(&mut self.movable);
        moves.truncate(MAX_MOVES.saturating_sub(self.in_progress));
        for one in &mut moves {
            self.replace_leaving(&mut one.replicas);
        }
        let is_blocked = moves.is_empty() && self.in_progress == 0;
        DrainPlan { remaining: self.remaining, moves, blocked: self.blocked.filter(|_| is_blocked) }
    }
}

impl StoppedBrokers {
    /// Returns those that have been stopped for long enough. Kafka lists stopped brokers from release 4.0 on.
    pub fn update<'a>(
        &mut self,
        listed: &'a [ListedBroker],
        wanted: &BTreeSet<NodeId>,
        now: Instant,
    ) -> BTreeMap<NodeId, &'a ListedBroker> {
        let stopped = listed.iter().filter(|one| one.is_fenced && !wanted.contains(&one.node_id));
        let mut stopped: BTreeMap<NodeId, &ListedBroker> = stopped.map(|one| (one.node_id, one)).collect();
        self.0.retain(|id, _| stopped.contains_key(id));
        stopped.retain(|id, _| now.duration_since(*self.0.entry(*id).or_insert(now)) >= UNREGISTER_AFTER);
        stopped
    }

    /// The others come first then.
    pub fn postpone(&mut self, broker: NodeId, now: Instant) {
        self.0.insert(broker, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::topics::TopicDescription;
    use crate::quorum::testing::{node, partition};

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(node).collect()
    }

    /// Brokers such as `1a 2b 3x`: the letter is the rack, and `x` is fenced.
    fn listed(text: &str) -> Vec<ListedBroker> {
        let broker = |word: &str| {
            let (id, rack) = word.split_at(word.find(char::is_alphabetic).unwrap_or(word.len()));
            ListedBroker {
                node_id: node(id.parse().unwrap()),
                is_fenced: rack == "x",
                address: format!("kafka-{id}:9091"),
                rack: Some(rack.to_owned()).filter(|rack| !rack.is_empty()),
            }
        };
        text.split(' ').map(broker).collect()
    }

    /// The plan for broker 4. `wanted` are the brokers in the settings, and each partition has these replicas.
    fn plan(brokers: &str, wanted: &[i32], partitions: &[&[i32]], ongoing: Option<OngoingReassignment>) -> DrainPlan {
        let reassignments = ongoing.map(|one| (("orders".to_owned(), 0), one)).into_iter().collect();
        let wanted = nodes(wanted).into_iter().collect();
        let mut planner = DrainPlanner::new(node(4), listed(brokers), &wanted, reassignments);
        let partitions = (0..).zip(partitions).map(|(index, replicas)| partition(index, replicas, &[])).collect();
        let topics = vec![TopicDescription { name: "orders".to_owned(), partitions }];
        planner.add_page(&TopicPage { topics, next: None });
        planner.plan()
    }

    fn moved(plan: &DrainPlan) -> Vec<Vec<i32>> {
        plan.moves.iter().map(|one| one.replicas.iter().map(|id| id.get()).collect()).collect()
    }

    #[test]
    fn replicas_move_to_other_racks_and_lighter_brokers() {
        for (brokers, wanted, partitions, want) in [
            ("1 2 3 4", &[1, 2, 3][..], &[&[4, 1][..], &[1, 4], &[2, 3]][..], vec![vec![2, 1], vec![1, 3]]),
            ("1 2 3 4", &[1, 2, 3], &[&[1, 2]], vec![]),
            // Broker 3 has more replicas, but its rack has none of this partition.
            ("1a 2a 3b 4b", &[1, 2, 3], &[&[1, 4], &[3], &[3]], vec![vec![1, 3]]),
            ("1a 2a 3a 4b", &[1, 2, 3], &[&[1, 4], &[3]], vec![vec![1, 2]]),
            // Broker 5 is to be removed as well, and broker 2 is restarting.
            ("1 2x 3 4 5", &[1, 2, 3], &[&[4, 1]], vec![vec![3, 1]]),
            ("1 2x 3 4", &[1, 2, 3], &[&[4, 1, 3]], vec![]),
            ("1 2 3 4 5", &[1, 2, 3], &[&[5, 1, 4]], vec![vec![3, 1, 2]]),
            ("1 2 4 5", &[1, 2], &[&[5, 1, 4]], vec![vec![5, 1, 2]]),
            // Broker 0 is to be removed as well, and its agent moves both replicas.
            ("0 1 2 3 4", &[1, 2, 3], &[&[4, 0], &[4, 1]], vec![vec![2, 1]]),
            ("0x 1 2 3 4", &[1, 2, 3], &[&[4, 0]], vec![vec![1, 2]]),
        ] {
            let plan = plan(brokers, wanted, partitions, None);
            assert_eq!((moved(&plan), plan.blocked.as_deref()), (want, None), "{brokers} {partitions:?}");
        }
    }

    #[test]
    fn partition_with_a_replica_that_is_down_waits() {
        let plan = plan("1 2x 3 4", &[1, 2, 3], &[&[4, 2]], None);
        assert_eq!((moved(&plan), plan.remaining), (vec![], 1));
        assert_eq!(plan.blocked.as_deref(), Some("orders-0 has a replica on broker 2, which is down"));
    }

    #[test]
    fn partition_with_too_many_replicas_blocks_only_at_the_end() {
        let message = "orders-0 has 3 replicas, and the settings have 2 brokers";
        let both = plan("1 2 4", &[1, 2], &[&[1, 2, 4], &[4]], None);
        assert_eq!((moved(&both), both.blocked, both.remaining), (vec![vec![1]], None, 2));
        let last = plan("1 2 4", &[1, 2], &[&[1, 2, 4]], None);
        assert_eq!((last.moves, last.blocked.as_deref(), last.remaining), (vec![], Some(message), 1));
    }

    #[test]
    fn moves_in_progress_count_and_are_not_repeated() {
        let reassignment = |adding: &[i32], removing: &[i32]| {
            let replicas = nodes(&[adding, &[1], removing].concat());
            Some(OngoingReassignment { replicas, adding: nodes(adding), removing: nodes(removing) })
        };
        for (name, ongoing, want) in [
            ("its target runs", reassignment(&[2], &[4]), vec![]),
            ("its target restarts", reassignment(&[3], &[4]), vec![]),
            ("its target was removed", reassignment(&[9], &[4]), vec![vec![1, 2]]),
            ("of another tool", reassignment(&[4], &[9]), vec![]),
        ] {
            let plan = plan("1 2 3x 4", &[1, 2, 3], &[&[9, 1, 4]], ongoing);
            assert_eq!((moved(&plan), plan.remaining, plan.blocked), (want, 1, None), "{name}");
        }
        let many: Vec<&[i32]> = vec![&[1, 4]; 50];
        assert_eq!(plan("1 2 4", &[1, 2], &many, None).moves.len(), MAX_MOVES);
        assert_eq!(plan("1 2 4", &[1, 2], &many, reassignment(&[2], &[4])).moves.len(), MAX_MOVES - 1);
    }

    #[test]
    fn registration_remains_for_two_minutes() {
        let (wanted, start) = (nodes(&[1, 2]).into_iter().collect(), Instant::now());
        let mut stopped = StoppedBrokers::default();
        for (second, brokers, want) in [
            (0, "1 2x 3x 4", vec![]),
            (119, "1 2x 3x 4x", vec![]),
            (120, "1 2x 3x 4x", vec![3]),
            (200, "1 2x 3 4x", vec![]),
            (239, "1 2x 3x 4x", vec![4]),
            (300, "1 2x", vec![]),
        ] {
            let listed = listed(brokers);
            let due = stopped.update(&listed, &wanted, start + Duration::from_secs(second));
            let due: Vec<i32> = due.keys().map(|id| id.get()).collect();
            assert_eq!(due, want, "second {second}");
        }
    }
}
