//! Plans the removal of a broker that is not in the settings: first its replicas move to other brokers, and after its
//! stop its registration is removed.
//!
//! There is no stored state: each plan follows from the present replicas and from Kafka's reassignments in progress
//! (KIP-455). So an agent that restarts continues where it stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::base::reporting::{named, pluralize};
use crate::kafka::{
    ListedBroker, NodeId, OngoingReassignment, OngoingReassignments, PartitionSet, ReplicaAssignment, TopicDescription,
    TopicPartitionInfo,
};
use crate::operations::membership::disk_space::DiskSpace;
use crate::operations::membership::portion::{MAX_MOVES, MovePortion};

/// The next moves of a broker's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DrainPlan {
    /// The replicas that the broker still has, including those that are being moved.
    pub remaining: u64,
    pub moves: Vec<ReplicaAssignment>,
    /// Why no replica can be moved, now or later.
    pub blocked: Option<String>,
    /// How many moves cannot start or cannot end, with the cause of the first. Other moves may continue.
    pub skipped: Option<String>,
    /// Whether a partition has more replicas than the settings have brokers.
    pub is_broker_needed: bool,
}

/// Collects the replicas of one broker, page by page, and plans the next moves. It needs little memory even for a
/// million partitions.
pub(super) struct DrainPlanner {
    broker: NodeId,
    /// All that Kafka lists or the settings have.
    brokers: BTreeMap<NodeId, BrokerLoad>,
    reassignments: OngoingReassignments,
    /// The first partitions to move, with their present replicas.
    movable: Vec<ReplicaAssignment>,
    remaining: u64,
    in_progress: usize,
    /// The moves in progress that have copied their records and cannot end. They need no bandwidth.
    stalled: PartitionSet,
    /// The number of moves that cannot start or cannot end.
    skipped: usize,
    /// The cause of the first one.
    blocked: Option<String>,
    is_broker_needed: bool,
}

#[derive(Debug, Default)]
struct BrokerLoad {
    rack: Option<String>,
    is_wanted: bool,
    is_running: bool,
    replicas: u64,
    /// The partitions whose preferred leader it is.
    leaders: u64,
}

/// The brokers that have stopped and are not in the settings, and since when.
#[derive(Debug, Default)]
pub(super) struct StoppedBrokers(BTreeMap<NodeId, Instant>);

/// The moves in progress whose sizes are requested: at least those of five drains.
const MAX_SIZED_MOVES: usize = 5 * MAX_MOVES;

/// The kubelet updates a ConfigMap within about a minute. With outdated settings, a broker that was just added is not
/// in them, and it is fenced while it starts.
const UNREGISTER_AFTER: Duration = Duration::from_secs(120);

impl DrainPlanner {
    /// `listed` are the brokers of the cluster, and `wanted` those in the settings. `reassignments` has those of all
    /// brokers that are drained, because they need space on the same targets.
    pub(super) fn new(
        broker: NodeId,
        listed: Vec<ListedBroker>,
        wanted: &BTreeSet<NodeId>,
        reassignments: OngoingReassignments,
    ) -> Self {
        let load = |id: &NodeId| (*id, BrokerLoad { is_wanted: true, ..BrokerLoad::default() });
        let mut brokers: BTreeMap<NodeId, BrokerLoad> = wanted.iter().map(load).collect();
        for one in listed {
            let load = brokers.entry(one.node_id).or_default();
            (load.rack, load.is_running) = (one.rack, !one.is_fenced);
        }
        Self {
            broker,
            brokers,
            reassignments,
            movable: Vec::new(),
            remaining: 0,
            in_progress: 0,
            stalled: PartitionSet::new(),
            skipped: 0,
            blocked: None,
            is_broker_needed: false,
        }
    }

    pub(super) fn add_topic(&mut self, topic: &TopicDescription) {
        topic.partitions.iter().for_each(|partition| self.add(&topic.name, partition));
    }

    fn add(&mut self, topic: &str, partition: &TopicPartitionInfo) {
        for (position, id) in partition.replicas.iter().enumerate() {
            self.count_replica(*id, position);
        }
        if !partition.replicas.contains(&self.broker) {
            return;
        }
        self.remaining = self.remaining.saturating_add(1);
        let Some(replicas) = self.replicas_before_move(topic, partition) else {
            self.add_move_in_progress(topic, partition);
            return;
        };
        let count = replicas.len();
        let name = || named("a partition", format_args!("{topic}-{}", partition.index));
        let wanted = self.brokers.values().filter(|load| load.is_wanted).count();
        if count > wanted {
            self.skip(format!("{} has {count} replicas, and only {wanted} brokers would remain", name()));
            self.is_broker_needed = true;
        } else if self.is_moved_by_another_agent(&replicas) {
            // Not in this plan.
        } else if let Some(obstacle) = self.obstacle(partition, &replicas) {
            self.skip(format!("{} {obstacle}", name()));
        } else if self.targets(&replicas).next().is_none() || self.count_running() < count {
            self.skip(format!("the brokers that could receive {} are down", name()));
        } else if self.movable.len() < MAX_MOVES {
            self.movable.push(ReplicaAssignment { topic: topic.to_owned(), partition: partition.index, replicas });
        }
    }

    fn add_move_in_progress(&mut self, topic: &str, partition: &TopicPartitionInfo) {
        let key = (topic.to_owned(), partition.index);
        let Some(ongoing) = self.reassignments.get(&key) else { return };
        // A new replica is out of sync until it is copied.
        let is_copying = |id: &NodeId| ongoing.adding.contains(id) && !partition.isr.contains(id);
        let has_copied = !ongoing.adding.iter().any(is_copying);
        let mut needed = ongoing.replicas.clone();
        needed.retain(|id| !ongoing.removing.contains(id) && (!is_copying(id) || self.is_missing(id)));
        let obstacle = self.obstacle(partition, &needed);
        if obstacle.is_some() && has_copied {
            self.stalled.insert(key);
        } else {
            self.in_progress = self.in_progress.saturating_add(1);
        }
        if let Some(obstacle) = obstacle {
            let name = named("a partition", format_args!("{topic}-{}", partition.index));
            self.skip(format!("the move of {name} cannot finish, because it {obstacle}"));
        }
    }

    /// Why a move would not end in which those of `replicas` remain that are in the settings. Kafka 3.8 to 4.2 complete
    /// a move only when all of them are in sync (KAFKA-15665, KAFKA-19975).
    fn obstacle(&self, partition: &TopicPartitionInfo, replicas: &[NodeId]) -> Option<String> {
        if let Some(id) = replicas.iter().find(|id| self.is_missing(id)) {
            return Some(format!("has a replica on broker {id}, which is down"));
        }
        if partition.leader.is_none() {
            return Some("has no leader to copy from".to_owned());
        }
        let remains = |id: &NodeId| self.brokers.get(id).is_some_and(|load| load.is_wanted);
        let lagging = replicas.iter().find(|id| remains(id) && !partition.isr.contains(id))?;
        Some(format!("has a replica on broker {lagging} that is not in sync"))
    }

    fn skip(&mut self, cause: String) {
        self.skipped = self.skipped.saturating_add(1);
        self.blocked.get_or_insert(cause);
    }

    /// Of several brokers that are to be removed, the first one moves the replicas of all. Otherwise their requests could
    /// overwrite each other.
    fn is_moved_by_another_agent(&self, replicas: &[NodeId]) -> bool {
        let is_leaving = |id: &NodeId| self.brokers.get(id).is_some_and(|load| load.is_running && !load.is_wanted);
        replicas.iter().any(|id| *id < self.broker && is_leaving(id))
    }

    /// Of the brokers in the settings.
    fn count_running(&self) -> usize {
        self.brokers.values().filter(|load| load.is_wanted && load.is_running).count()
    }

    fn is_missing(&self, id: &NodeId) -> bool {
        self.brokers.get(id).is_some_and(|load| load.is_wanted && !load.is_running)
    }

    /// The replicas without those of an unfinished move; `None` while the partition is being reassigned.
    fn replicas_before_move(&self, topic: &str, partition: &TopicPartitionInfo) -> Option<Vec<NodeId>> {
        let Some(ongoing) = self.reassignments.get(&(topic.to_owned(), partition.index)) else {
            return Some(partition.replicas.clone());
        };
        let before = ongoing.replicas.iter().filter(|id| !ongoing.adding.contains(id));
        self.is_hopeless(ongoing).then(|| before.copied().collect())
    }

    /// A broker that has stopped and is not in the settings will never get its replica. One that restarts will.
    fn is_hopeless(&self, ongoing: &OngoingReassignment) -> bool {
        let is_lost = |id: &NodeId| self.brokers.get(id).is_none_or(|load| !load.is_wanted && !load.is_running);
        ongoing.removing.contains(&self.broker) && ongoing.adding.iter().any(is_lost)
    }

    /// The first replica is the preferred leader.
    fn count_replica(&mut self, broker: NodeId, position: usize) {
        if let Some(load) = self.brokers.get_mut(&broker) {
            load.replicas = load.replicas.saturating_add(1);
            load.leaders = load.leaders.saturating_add((position == 0).into());
        }
    }

    /// The running brokers that may get the next replica. If a broker in the settings is in a rack without another
    /// replica, only such brokers may: a later move would not repair a lost rack.
    fn targets<'a>(&'a self, replicas: &'a [NodeId]) -> impl Iterator<Item = (&'a NodeId, &'a BrokerLoad)> {
        let remaining = replicas.iter().filter_map(|id| self.brokers.get(id)).filter(|load| load.is_wanted);
        let racks: BTreeSet<&str> = remaining.filter_map(|load| load.rack.as_deref()).collect();
        let shares_rack = move |load: &BrokerLoad| load.rack.as_deref().is_some_and(|rack| racks.contains(rack));
        let others = self.brokers.iter().filter(|(id, load)| load.is_wanted && !replicas.contains(id));
        // The rack of a broker that Kafka does not list is unknown.
        let must_share = others
            .clone()
            .filter(|(_, load)| load.is_running || load.rack.is_some())
            .all(|(_, load)| shares_rack(load));
        others.filter(move |(_, load)| load.is_running && (must_share || !shares_rack(load)))
    }

    /// Replaces this broker, and then the others that are not in the settings. Returns whether all were replaced: Kafka
    /// 4.4 rejects an assignment that keeps a cordoned broker (`validateManualPartitionAssignment`).
    fn replace_leaving(&mut self, replicas: &mut [NodeId], bytes: u64, space: &mut DiskSpace) -> bool {
        let is_leaving = |id: &NodeId| self.brokers.get(id).is_none_or(|load| !load.is_wanted);
        let mut leaving: Vec<_> = replicas.iter().copied().enumerate().filter(|(_, id)| is_leaving(id)).collect();
        leaving.sort_by_key(|(_, id)| *id != self.broker);
        for (position, broker) in leaving {
            // The target keeps the position, so it may become the preferred leader.
            let leaders = |load: &BrokerLoad| if position == 0 { load.leaders } else { 0 };
            let targets = self.targets(replicas).filter(|(id, _)| space.fits(**id, bytes));
            let lightest = targets.min_by_key(|(id, load)| (leaders(load), load.replicas, **id));
            let Some(target) = lightest.map(|(id, _)| *id) else { return false };
            replicas.iter_mut().filter(|id| **id == broker).for_each(|id| *id = target);
            self.count_replica(target, position);
            space.reserve(target, bytes);
        }
        true
    }

    /// After the last page: the partitions whose sizes [`Self::plan`] needs. Empty if no move can start.
    pub(super) fn partitions(&self) -> PartitionSet {
        let movable = self.movable.iter().map(|one| (one.topic.clone(), one.partition));
        let can_start = !self.movable.is_empty() && self.in_progress < MAX_MOVES;
        movable.chain(self.reassignments.keys().take(MAX_SIZED_MOVES).cloned()).filter(|_| can_start).collect()
    }

    pub(super) fn plan(mut self, mut space: DiskSpace) -> DrainPlan {
        let count = pluralize(self.skipped, "move");
        let skipped = self.blocked.as_ref().map(|first| format!("{count} cannot finish; {first}"));
        let mut portion = MovePortion::default();
        for (key, one) in self.reassignments.iter().filter(|(key, _)| !self.stalled.contains(*key)) {
            let (topic, partition) = key;
            // With all its bytes, because Kafka does not report how many are copied.
            let bytes = space.size_of(topic, *partition);
            one.adding.iter().for_each(|target| space.reserve(*target, bytes));
            if one.replicas.contains(&self.broker) && !self.is_hopeless(one) {
                portion.add(bytes);
            }
        }
        let mut moves = std::mem::take(&mut self.movable);
        moves.retain_mut(|ReplicaAssignment { topic, partition, replicas }| {
            let bytes = space.size_of(topic, *partition);
            if portion.is_full() {
                false
            } else if self.replace_leaving(replicas, bytes, &mut space) {
                portion.add(bytes);
                true
            } else {
                self.blocked.get_or_insert_with(|| space.describe_shortage(topic, *partition));
                false
            }
        });
        let is_blocked = moves.is_empty() && self.in_progress == 0;
        let Self { remaining, blocked, is_broker_needed, .. } = self;
        DrainPlan { remaining, moves, blocked: blocked.filter(|_| is_blocked), skipped, is_broker_needed }
    }
}

impl StoppedBrokers {
    /// Returns those that have been stopped for long enough. Kafka lists stopped brokers from release 4.0 on.
    pub(super) fn update<'a>(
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
    pub(super) fn postpone(&mut self, broker: NodeId, now: Instant) {
        self.0.insert(broker, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::membership::disk_space::tests::space;
    use crate::quorum::testing::{listed, node, partition};

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(node).collect()
    }

    /// The plan for broker 4. `wanted` are the brokers in the settings, and each partition has these replicas.
    fn plan(brokers: &str, wanted: &[i32], partitions: &[&[i32]], ongoing: Option<OngoingReassignment>) -> DrainPlan {
        planner(brokers, wanted, partitions, ongoing).plan(space(&[9000; 5]))
    }

    fn planner(
        brokers: &str,
        wanted: &[i32],
        partitions: &[&[i32]],
        ongoing: Option<OngoingReassignment>,
    ) -> DrainPlanner {
        let partitions = (0..).zip(partitions).map(|(index, replicas)| led_partition(index, replicas, replicas));
        planner_of(brokers, wanted, partitions.collect(), ongoing)
    }

    fn led_partition(index: i32, replicas: &[i32], isr: &[i32]) -> TopicPartitionInfo {
        TopicPartitionInfo { leader: isr.first().copied().map(node), ..partition(index, replicas, isr) }
    }

    fn planner_of(
        brokers: &str,
        wanted: &[i32],
        partitions: Vec<TopicPartitionInfo>,
        ongoing: Option<OngoingReassignment>,
    ) -> DrainPlanner {
        let reassignments = ongoing.map(|one| (("orders".to_owned(), 0), one)).into_iter().collect();
        let wanted = nodes(wanted).into_iter().collect();
        let mut planner = DrainPlanner::new(node(4), listed(brokers), &wanted, reassignments);
        planner.add_topic(&TopicDescription { name: "orders".to_owned(), partitions });
        planner
    }

    fn moved(plan: &DrainPlan) -> Vec<Vec<i32>> {
        plan.moves.iter().map(|one| one.replicas.iter().map(|id| id.get()).collect()).collect()
    }

    #[test]
    fn replicas_move_to_other_racks_and_lighter_brokers() {
        for (brokers, wanted, partitions, want) in [
            ("1 2 3 4", &[1, 2, 3][..], &[&[4, 1][..], &[1, 4], &[2, 3]][..], vec![vec![3, 1], vec![1, 2]]),
            ("1 2 3 4", &[1, 2, 3], &[&[1, 2]], vec![]),
            // Broker 3 has more replicas, but its rack has none of this partition.
            ("1a 2a 3b 4b", &[1, 2, 3], &[&[1, 4], &[3], &[3]], vec![vec![1, 3]]),
            ("1a 2a 3a 4b", &[1, 2, 3], &[&[1, 4], &[3]], vec![vec![1, 2]]),
            // Broker 5 is to be removed as well, and broker 2 is restarting.
            ("1 2x 3 4 5", &[1, 2, 3], &[&[4, 1]], vec![vec![3, 1]]),
            ("1 2 3 4 5", &[1, 2, 3], &[&[5, 1, 4]], vec![vec![3, 1, 2]]),
            // Broker 1 has more replicas, but leads fewer partitions.
            ("1 2 3 4", &[1, 2, 3], &[&[4, 3], &[2, 1], &[3, 1]], vec![vec![1, 3]]),
            // Broker 3 has never started.
            ("1a 2a 4a", &[1, 2, 3], &[&[1, 4]], vec![vec![1, 2]]),
            // Broker 0 is to be removed as well, and its agent moves both replicas.
            ("0 1 2 3 4", &[1, 2, 3], &[&[4, 0], &[4, 1]], vec![vec![2, 1]]),
            ("0x 1 2 3 4", &[1, 2, 3], &[&[4, 0]], vec![vec![1, 2]]),
        ] {
            let plan = plan(brokers, wanted, partitions, None);
            assert_eq!((moved(&plan), plan.blocked.as_deref()), (want, None), "{brokers} {partitions:?}");
        }
    }

    #[test]
    fn partition_waits_for_brokers_that_are_down() {
        for (brokers, replicas, want) in [
            ("1 2x 3 4", &[4, 2][..], "a partition (orders-0) has a replica on broker 2, which is down"),
            ("1 2x 3 4", &[4, 1, 3], "the brokers that could receive a partition (orders-0) are down"),
            ("1 2x 3 4 5", &[4, 5, 1], "the brokers that could receive a partition (orders-0) are down"),
            // Broker 3 would put both replicas in rack a.
            ("1a 2x 3a 4b", &[4, 1], "the brokers that could receive a partition (orders-0) are down"),
        ] {
            let plan = plan(brokers, &[1, 2, 3], &[replicas], None);
            assert_eq!((moved(&plan), plan.remaining, plan.blocked.as_deref()), (vec![], 1, Some(want)));
        }
    }

    #[test]
    fn moves_that_cannot_finish_are_skipped_and_named() {
        let lags = "has a replica on broker 1 that is not in sync";
        let cannot_end = |cause| Some(format!("the move of a partition (orders-0) cannot finish, because it {cause}"));
        for (target, isr, cause, count) in [
            (None, &[4, 1][..], None, 103),
            (None, &[1], None, 103),
            (None, &[4], Some(format!("a partition (orders-0) {lags}")), 103),
            (None, &[], Some("a partition (orders-0) has no leader to copy from".to_owned()), 103),
            // A move that still copies counts for the portion.
            (Some(2), &[4, 1], None, 102),
            (Some(2), &[4], cannot_end(lags), 102),
            (Some(2), &[4, 2], cannot_end(lags), 103),
            (Some(3), &[4, 1], cannot_end("has a replica on broker 3, which is down"), 102),
        ] {
            let adding = Vec::from_iter(target);
            let replicas = [&adding[..], &[1, 4]].concat();
            let ongoing = target.map(|_| OngoingReassignment {
                replicas: nodes(&replicas),
                adding: nodes(&adding),
                removing: nodes(&[4]),
            });
            let mut partitions = vec![led_partition(0, &replicas, isr)];
            partitions.extend((1..300).map(|index| led_partition(index, &[1, 4], &[1, 4])));
            let plan = planner_of("1 2 3x 4", &[1, 2, 3], partitions, ongoing).plan(space(&[9000; 5]));
            let is_moved = plan.moves.iter().any(|planned| planned.partition == 0);
            assert_eq!(is_moved, target.is_none() && cause.is_none(), "{target:?} {isr:?}");
            let skipped = cause.map(|cause| format!("1 move cannot finish; {cause}"));
            assert_eq!((plan.skipped, plan.moves.len(), plan.blocked), (skipped, count, None), "{target:?} {isr:?}");
        }
    }

    #[test]
    fn no_target_runs_out_of_space() {
        let full = "no broker that could receive a partition (orders-0) reports enough space for its 10 MiB; 10 % of \
            each disk must stay free";
        let moving = OngoingReassignment { replicas: nodes(&[1, 4]), adding: nodes(&[1]), removing: nodes(&[4]) };
        for (mib, ongoing, want, blocked) in [
            ([0, 15, 99], None, vec![1, 2, 2, 2], None),
            ([0, 15, 15], None, vec![1, 2], None),
            ([0, 15, 15], Some(moving), vec![2], None),
            ([0, 10, 0], None, vec![], Some(full)),
        ] {
            let planner = planner("1 2 4", &[1, 2], &[&[4][..]; 4], ongoing);
            assert_eq!(planner.partitions().len(), 4);
            let plan = planner.plan(space(&mib));
            assert_eq!((moved(&plan).concat(), plan.blocked.as_deref()), (want, blocked), "{mib:?}");
        }
    }

    #[test]
    fn partition_with_too_many_replicas_blocks_only_at_the_end() {
        let message = "a partition (orders-0) has 3 replicas, and only 2 brokers would remain";
        let both = plan("1 2 4", &[1, 2], &[&[1, 2, 4], &[4]], None);
        assert!(both.is_broker_needed);
        assert_eq!((moved(&both), both.blocked, both.remaining), (vec![vec![2]], None, 2));
        // Broker 0 is to be removed as well.
        for replicas in [&[1, 2, 4], &[0, 1, 4]] {
            let last = plan("0 1 2 4", &[1, 2], &[replicas], None);
            assert_eq!((last.moves, last.blocked.as_deref(), last.is_broker_needed), (vec![], Some(message), true));
        }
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
        let many: Vec<&[i32]> = vec![&[1, 4]; 300];
        // Each has 10 MiB.
        assert_eq!(plan("1 2 4", &[1, 2], &many, None).moves.len(), 103);
        assert_eq!(plan("1 2 4", &[1, 2], &many, reassignment(&[2], &[4])).moves.len(), 102);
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
