//! Plans changes of the voters of a dynamic quorum (KIP-853) until they are the controllers in the settings.
//!
//! There is one change at a time, and no stored state: each plan follows from the leader's response and the settings.
//! So the agent of the next leader continues where this one stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::kafka::{NodeId, QuorumInfo, ReplicaState, Uuid};
use crate::node::WantedController;
use crate::quorum::majority;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VoterChange {
    Add { controller: WantedController, directory_id: Uuid },
    Remove { node_id: NodeId, directory_id: Uuid },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VoterPlan {
    /// The voters match the settings, or the quorum is static.
    Complete,
    /// A change is wanted, and this is what it waits for.
    Waiting(String),
    Change(VoterChange),
}

/// Plans the changes of one leader. `Default` at the start, and whenever this node does not lead.
#[derive(Debug, Clone, Default)]
pub struct VoterPlanner {
    observed: Option<ObservedVoters>,
    /// The earliest time of the next change.
    next_change_at: Option<Instant>,
    /// The voters to remove, and since when.
    unwanted_since: BTreeMap<NodeId, Instant>,
    /// The observers that are alive, and since when.
    alive_since: BTreeMap<(NodeId, Uuid), Instant>,
    /// The controller of the last request to add one.
    last_added: Option<NodeId>,
}

/// The last voter set, and the end of the leader's log when it was first seen.
#[derive(Debug, Clone)]
struct ObservedVoters {
    epoch: i32,
    voters: BTreeMap<NodeId, Uuid>,
    log_end_offset: Option<i64>,
}

/// The replicas in a leader's response. One is alive if it fetches and has all records.
struct ObservedReplicas<'a> {
    leader: &'a ReplicaState,
    voters: BTreeMap<NodeId, Uuid>,
    alive_voters: BTreeSet<NodeId>,
    alive_observers: BTreeMap<NodeId, Uuid>,
}

/// A replica fetches at least every 500 ms (`KafkaRaftClient.MAX_FETCH_WAIT_MS`). Kafka itself adds any observer that
/// has fetched within the last hour (`LeaderState.isReplicaCaughtUp`).
const ALIVE_WITHIN: Duration = Duration::from_secs(2);

/// The time from a new voter set or leader to the next change. It is longer than [`ALIVE_WITHIN`], so that a new leader
/// has received fetches.
const PAUSE_AFTER_CHANGE: Duration = Duration::from_secs(3);

/// A request that timed out may still succeed. Kafka gives up after 2 s (`controller.quorum.request.timeout.ms`).
const PAUSE_AFTER_REQUEST: Duration = Duration::from_secs(5);

/// A pod that crashes again and again must not become a voter.
const JOIN_AFTER: Duration = Duration::from_secs(10);

/// The kubelet updates a ConfigMap within about a minute, and not on all nodes at once. A leader with outdated settings
/// must not remove a voter that was just added.
const REMOVE_AFTER: Duration = Duration::from_secs(120);

impl VoterPlanner {
    /// Plans the next change from the leader's response. `wanted` are all controllers in the settings, `known` are those
    /// that may be removed while they run, and `now` is monotonic.
    pub fn plan(
        &mut self,
        info: &QuorumInfo,
        wanted: &[WantedController],
        known: &BTreeSet<NodeId>,
        now: Instant,
    ) -> VoterPlan {
        if wanted.is_empty() || !info.is_dynamic() {
            return VoterPlan::Complete;
        }
        let Some(leader) = info.voters.iter().find(|row| Some(row.replica_id) == info.leader_id) else {
            return VoterPlan::Waiting("the leader was removed from the voters, and is resigning".to_owned());
        };
        let mut replicas = ObservedReplicas::new(info, leader);
        let is_settled = self.is_settled(info, &replicas, now);
        self.alive_since.retain(|(id, directory_id), _| replicas.alive_observers.get(id) == Some(directory_id));
        replicas.alive_observers.retain(|id, directory_id| {
            let since = self.alive_since.entry((*id, *directory_id)).or_insert(now);
            now.duration_since(*since) >= JOIN_AFTER
        });
        // The settings of an adopted cluster may lack a controller. It remains a voter until it stops.
        let is_removable = |id: &NodeId| known.contains(id) || !replicas.alive_voters.contains(id);
        let is_unwanted = |id: &NodeId| wanted.iter().all(|one| one.node_id != *id) && is_removable(id);
        self.unwanted_since.retain(|id, _| replicas.voters.contains_key(id) && is_unwanted(id));
        for id in replicas.voters.keys().filter(|id| is_unwanted(id)) {
            self.unwanted_since.entry(*id).or_insert(now);
        }
        let plan = self.next_change(&replicas, wanted, now);
        let VoterPlan::Change(change) = &plan else { return plan };
        if let Err(reason) = replicas.check_majority(change) {
            VoterPlan::Waiting(reason)
        } else if is_settled {
            plan
        } else {
            VoterPlan::Waiting("the last change is not committed yet, or was made only a few seconds ago".to_owned())
        }
    }

    /// To be called when a change was sent, whatever its result: the next one waits until the result shows.
    pub fn change_sent(&mut self, change: &VoterChange, now: Instant) {
        self.next_change_at = Some(now + PAUSE_AFTER_REQUEST);
        if let VoterChange::Add { controller, .. } = change {
            self.last_added = Some(controller.node_id);
        }
    }

    /// Whether the last change is over. The leader reports new voters before they are committed, and an election may
    /// revert them.
    fn is_settled(&mut self, info: &QuorumInfo, replicas: &ObservedReplicas<'_>, now: Instant) -> bool {
        let ObservedReplicas { leader, voters, .. } = replicas;
        // After the leader's clock was set back, the times of dead and alive voters remain ahead of it
        // (`LeaderState.ReplicaState`). When it catches up with them, all look recent for a moment.
        if info.voters.iter().any(|row| row.last_fetch_timestamp_ms > leader.last_fetch_timestamp_ms) {
            self.observed = None;
            return false;
        }
        let is_same = |observed: &ObservedVoters| observed.epoch == info.leader_epoch && observed.voters == *voters;
        if !self.observed.as_ref().is_some_and(is_same) {
            let (epoch, voters) = (info.leader_epoch, voters.clone());
            self.observed = Some(ObservedVoters { epoch, voters, log_end_offset: leader.log_end_offset });
            self.next_change_at = self.next_change_at.max(Some(now + PAUSE_AFTER_CHANGE));
        }
        let log_end_offset = self.observed.as_ref().and_then(|observed| observed.log_end_offset);
        let is_committed = log_end_offset.is_some() && info.high_watermark >= log_end_offset;
        is_committed && self.next_change_at.is_some_and(|at| now >= at)
    }

    /// The most urgent change, whether it is possible now or not.
    fn next_change(&self, replicas: &ObservedReplicas<'_>, wanted: &[WantedController], now: Instant) -> VoterPlan {
        let ObservedReplicas { leader, voters, alive_voters, alive_observers } = replicas;
        // As long as wanted controllers are missing, others stay in their place.
        let is_surplus = |id: &NodeId| {
            let is_due = |since: &Instant| now.duration_since(*since) >= REMOVE_AFTER;
            voters.len() > wanted.len() && self.unwanted_since.get(id).is_some_and(is_due)
        };
        // A new disk has a new directory id. It cannot be added while the old one is a voter (DUPLICATE_VOTER).
        let is_replaced = |id: &NodeId| !self.unwanted_since.contains_key(id) && alive_observers.contains_key(id);
        let dead = voters.iter().find(|(id, _)| !alive_voters.contains(id) && (is_replaced(id) || is_surplus(id)));
        let missing = || wanted.iter().filter(|one| !voters.contains_key(&one.node_id));
        let joining = missing().filter_map(|one| Some((one, *alive_observers.get(&one.node_id)?)));
        // In turn, so that the others do not wait for one that the leader does not reach.
        let order = |id: NodeId| (Some(id) <= self.last_added, id);
        // The leader is last, because its removal causes an election.
        let surplus = voters.iter().filter(|(id, _)| is_surplus(id));
        let surplus = surplus.max_by_key(|(id, _)| (**id != leader.replica_id, **id));
        let remove = |(node_id, directory_id): (&NodeId, &Uuid)| {
            VoterPlan::Change(VoterChange::Remove { node_id: *node_id, directory_id: *directory_id })
        };
        if let Some(voter) = dead {
            remove(voter)
        } else if let Some((one, directory_id)) = joining.min_by_key(|(one, _)| order(one.node_id)) {
            VoterPlan::Change(VoterChange::Add { controller: one.clone(), directory_id })
        } else if let Some(voter) = surplus {
            remove(voter)
        } else if let Some(id) = missing().map(|one| one.node_id).min() {
            VoterPlan::Waiting(format!(
                "controller {id} has no vote; it must follow the leader for 10 s without interruption"
            ))
        } else if let Some(id) = self.unwanted_since.keys().next() {
            VoterPlan::Waiting(format!("voter {id} is not in the settings; it is removed after 2 minutes"))
        } else {
            VoterPlan::Complete
        }
    }
}

impl<'a> ObservedReplicas<'a> {
    fn new(info: &QuorumInfo, leader: &'a ReplicaState) -> Self {
        let is_alive = |row: &&ReplicaState| is_alive(row, leader);
        let key = |row: &ReplicaState| Some((row.replica_id, row.directory_id?));
        // The old directory of a replaced disk remains an observer for a while. The latest fetch decides.
        let mut observers: Vec<_> = info.observers.iter().filter(is_alive).collect();
        observers.sort_by_key(|row| row.last_fetch_timestamp_ms);
        Self {
            leader,
            voters: info.voters.iter().filter_map(key).collect(),
            alive_voters: info.voters.iter().filter(is_alive).map(|row| row.replica_id).collect(),
            alive_observers: observers.into_iter().filter_map(key).collect(),
        }
    }

    /// Checks that a majority is alive after a change. Kafka does not: the new voters count at once, and without their
    /// majority there is no leader, and no way back.
    fn check_majority(&self, change: &VoterChange) -> Result<(), String> {
        let mut alive = self.alive_voters.clone();
        let (voters, needed) = match change {
            VoterChange::Add { controller, .. } => {
                alive.insert(controller.node_id);
                (self.voters.len() + 1, majority(self.voters.len() + 1))
            }
            VoterChange::Remove { node_id, .. } => {
                alive.remove(node_id);
                // If the leader removes itself and stops, the change may be in its log only. Then it is no candidate
                // (`QuorumState.isVoter`), and votes for no shorter log. So the others must be a majority without it.
                let counted = self.voters.len() - usize::from(*node_id != self.leader.replica_id);
                (self.voters.len() - 1, majority(counted))
            }
        };
        if alive.len() >= needed {
            return Ok(());
        }
        let dead = self.voters.keys().filter(|id| !self.alive_voters.contains(id)).map(NodeId::to_string);
        let (alive, dead) = (alive.len(), dead.collect::<Vec<_>>().join(", "));
        if dead.is_empty() {
            // One of the last two voters is not wanted, and leads.
            let next = "restart its pod, so that the other voter becomes the leader";
            return Err(format!("voter {} is not in the settings, but is the leader; {next}", self.leader.replica_id));
        }
        Err(format!(
            "{alive} of {voters} voters would be alive after the next change, but {needed} are needed; not alive: \
             {dead}"
        ))
    }
}

/// Compares a replica with the leader, whose times are those of the response. All are of the leader's clock.
fn is_alive(row: &ReplicaState, leader: &ReplicaState) -> bool {
    let is_recent = |then_ms: Option<i64>, now_ms: Option<i64>| {
        let ago = then_ms.zip(now_ms).map(|(then_ms, now_ms)| Duration::from_millis(now_ms.abs_diff(then_ms)));
        ago.is_some_and(|ago| ago <= ALIVE_WITHIN)
    };
    is_recent(row.last_fetch_timestamp_ms, leader.last_fetch_timestamp_ms)
        && is_recent(row.last_caught_up_timestamp_ms, leader.last_caught_up_timestamp_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{directory, info, node, replica};

    /// Replicas such as `1 2x 3'`. `x` is dead, and `'` has a new disk.
    fn replicas(text: &str) -> Vec<ReplicaState> {
        let row = |word: &str| {
            let id = word.trim_end_matches(['x', '\'']).parse().unwrap();
            let disk = if word.contains('\'') { 50 } else { 0 };
            let row = replica(id, if word.contains('x') { 60_000 } else { 0 }, 100);
            ReplicaState { directory_id: Some(directory(id + disk)), ..row }
        };
        text.split_whitespace().map(row).collect()
    }

    /// The first voter leads.
    fn quorum(voters: &str, observers: &str) -> QuorumInfo {
        let (voters, observers) = (replicas(voters), replicas(observers));
        QuorumInfo { leader_id: Some(voters[0].replica_id), voters, observers, ..info(1, 7, 100, &[]) }
    }

    fn controllers(ids: &str) -> Vec<WantedController> {
        let controller = |id: &str| {
            let (listener_name, host) = ("CONTROLLER".to_owned(), format!("kafka-{id}"));
            WantedController { node_id: id.parse().unwrap(), listener_name, host, port: 9093 }
        };
        ids.split_whitespace().map(controller).collect()
    }

    /// The settings have never listed controller 9.
    fn known() -> BTreeSet<NodeId> {
        (1..9).map(node).collect()
    }

    fn describe(plan: VoterPlan) -> String {
        let replica = |id: NodeId, disk| format!("{id}{}", if disk == directory(id.get()) { "" } else { "'" });
        match plan {
            VoterPlan::Complete => "complete".to_owned(),
            VoterPlan::Waiting(reason) => reason,
            VoterPlan::Change(VoterChange::Add { controller, directory_id }) => {
                format!("add {}", replica(controller.node_id, directory_id))
            }
            VoterPlan::Change(VoterChange::Remove { node_id, directory_id }) => {
                format!("remove {}", replica(node_id, directory_id))
            }
        }
    }

    #[test]
    fn next_change_follows_from_replicas_and_settings() {
        for (voters, observers, wanted, want) in [
            ("1 2 3", "101", "1 2 3", "complete"),
            ("1 2 3", "", "", "complete"),
            ("1 2 3x", "", "1 2 3", "complete"),
            // 3 to 5 controllers.
            ("1 2 3", "5 4", "1 2 3 4 5", "add 4"),
            ("1 2 3", "4x 5", "1 2 3 4 5", "add 5"),
            (
                "1 2 3 5",
                "4x",
                "1 2 3 4 5",
                "controller 4 has no vote; it must follow the leader for 10 s without interruption",
            ),
            // A replaced disk. The old one may have been a voter, or is still an observer.
            ("1 2 3x", "3'", "1 2 3", "remove 3"),
            ("1 2", "3' 3x", "1 2 3", "add 3'"),
            ("1 2 3'", "3x", "1 2 3", "complete"),
            ("1 2 3", "3'", "1 2 3", "complete"),
            ("1 2 3x 4x 5", "3' 4'", "1 2 3 4 5", "remove 3"),
            // 5 to 3 controllers: dead voters first, the leader last.
            ("1 2 3 4 5", "", "1 2 3", "remove 5"),
            ("5 1 2 3 4", "", "1 2 3", "remove 4"),
            ("5 1 2 3", "", "1 2 3", "remove 5"),
            ("1 2 3 4x 5", "", "1 2 3", "remove 4"),
            ("1 2 3x 4", "", "1 2 3", "remove 4"),
            // A voter is in the settings, but dead.
            (
                "4 1 2 3x",
                "",
                "1 2 3",
                "2 of 3 voters would be alive after the next change, but 3 are needed; not alive: 3",
            ),
            (
                "1 2 3x 4x 5",
                "",
                "1 2 3 4",
                "2 of 4 voters would be alive after the next change, but 3 are needed; not alive: 3, 4",
            ),
            (
                "1 2x 3x",
                "4",
                "1 2 3 4",
                "2 of 4 voters would be alive after the next change, but 3 are needed; not alive: 2, 3",
            ),
            // Other controllers: the present ones stay until those are voters.
            ("1 2 3", "4 5 6", "4 5 6", "add 4"),
            ("1 2 3 4", "5x 6x", "4 5 6", "remove 3"),
            (
                "1 2 4",
                "5x 6x",
                "4 5 6",
                "controller 5 has no vote; it must follow the leader for 10 s without interruption",
            ),
            // An adopted cluster.
            ("1 2 3 9", "", "1 2 3", "complete"),
            ("9 1 2 3 4", "", "1 2 3", "remove 4"),
            ("1 2 3 9x", "9'", "1 2 3", "remove 9"),
            // A single controller remains.
            ("1 2", "", "1", "remove 2"),
            (
                "2 1",
                "",
                "1",
                "voter 2 is not in the settings, but is the leader; restart its pod, so that the other voter becomes \
                 the leader",
            ),
        ] {
            let (info, wanted, start) = (quorum(voters, observers), controllers(wanted), Instant::now());
            let mut planner = VoterPlanner::default();
            planner.plan(&info, &wanted, &known(), start);
            let plan = planner.plan(&info, &wanted, &known(), start + REMOVE_AFTER);
            assert_eq!(describe(plan), want, "voters {voters}, observers {observers}, wanted {wanted:?}");
        }
    }

    #[test]
    fn static_quorum_and_removed_leader_are_left_alone() {
        let (wanted, now) = (controllers("1 2 3 4"), Instant::now());
        let mut info = quorum("1 2 3", "4");
        info.leader_id = Some(node(4));
        let plan = VoterPlanner::default().plan(&info, &wanted, &known(), now);
        assert_eq!(describe(plan), "the leader was removed from the voters, and is resigning");
        info.voters[2].directory_id = None;
        assert_eq!(VoterPlanner::default().plan(&info, &wanted, &known(), now), VoterPlan::Complete);
    }

    #[test]
    fn changes_wait_for_the_last_one() {
        const RECENT: &str = "the last change is not committed yet, or was made only a few seconds ago";
        const JOINING: &str = "controller 4 has no vote; it must follow the leader for 10 s without interruption";
        const UNWANTED: &str = "voter 4 is not in the settings; it is removed after 2 minutes";
        const UNLISTED: &str = "voter 9 is not in the settings; it is removed after 2 minutes";
        let (mut planner, start) = (VoterPlanner::default(), Instant::now());
        let mut check = |second, info: &QuorumInfo, wanted: &str, want: &str| {
            let now = start + Duration::from_secs(second);
            let plan = planner.plan(info, &controllers(wanted), &known(), now);
            if let VoterPlan::Change(change) = &plan {
                planner.change_sent(change, now);
            }
            assert_eq!(describe(plan), want, "second {second}");
        };
        let mut info = quorum("1 2 3", "4 5");
        // Controller 4 crashes once.
        check(0, &info, "1 2 3 4 5", JOINING);
        check(1, &quorum("1 2 3", "4x 5"), "1 2 3 4 5", JOINING);
        check(2, &info, "1 2 3 4 5", JOINING);
        check(10, &info, "1 2 3 4 5", "add 5");
        // The requests have no effect.
        check(14, &info, "1 2 3 4 5", RECENT);
        check(15, &info, "1 2 3 4 5", "add 4");
        check(20, &info, "1 2 3 4 5", "add 5");
        // The new voters are committed when the high watermark has reached this end of the log.
        info = quorum("1 2 3 4", "5");
        info.voters[0].log_end_offset = Some(101);
        check(21, &info, "1 2 3 4 5", RECENT);
        check(25, &info, "1 2 3 4 5", RECENT);
        info.high_watermark = Some(101);
        check(26, &info, "1 2 3 4 5", "add 5");
        // The same leader was elected again.
        info.leader_epoch += 1;
        check(32, &info, "1 2 3 4 5", RECENT);
        check(35, &info, "1 2 3 4 5", "add 5");
        // Its clock is set back, and later passes the last fetches.
        let times = info.voters[0].last_fetch_timestamp_ms;
        info.voters[0].last_fetch_timestamp_ms = times.map(|ms| ms - 1000);
        check(42, &info, "1 2 3 4 5", RECENT);
        info.voters[0].last_fetch_timestamp_ms = times;
        check(43, &info, "1 2 3 4 5", RECENT);
        check(46, &info, "1 2 3 4 5", "add 5");
        // The settings change twice.
        check(60, &info, "1 2 3", UNWANTED);
        check(150, &info, "1 2 3 4", "complete");
        check(151, &info, "1 2 3", UNWANTED);
        check(270, &info, "1 2 3", UNWANTED);
        check(271, &info, "1 2 3", "remove 4");
        // The settings have never listed a voter. It stops twice.
        let (alive, dead) = (quorum("1 2 3 9", ""), quorum("1 2 3 9x", ""));
        for (second, info, want) in [
            (300, &dead, UNLISTED),
            (400, &alive, "complete"),
            (401, &dead, UNLISTED),
            (520, &dead, UNLISTED),
            (521, &dead, "remove 9"),
        ] {
            check(second, info, "1 2 3", want);
        }
    }
}
