//! Histories of a quorum whose voters follow the settings.
//!
//! The model has the rules of KRaft on which the planner depends (KIP-595, KIP-853). The last voters in a leader's log
//! count, committed or not. A record is committed when a majority of them has it. A node becomes a candidate only if
//! its own log lists it as a voter, and gets votes only from voters whose log is not longer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use kraftlet::kafka::{NodeId, QuorumInfo, ReplicaState, Uuid};
use kraftlet::node::WantedController;
use kraftlet::operations::membership::{VoterChange, VoterPlan, VoterPlanner};

use super::{SeededRandom, is_full_size, seeds};

const NODES: usize = 7;
const SECOND: u64 = 1000;
/// The longest time between two plans. Clocks are set back by at least as much, so that the next plan notices it.
const MAX_STEP: u64 = 20 * SECOND;

/// The disk of each voter, by node: 1 is the first one. 0 is no voter.
type VoterDisks = [u8; NODES];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LogRecord {
    epoch: u32,
    /// The voters from this record on.
    voters: VoterDisks,
}

/// The state of another replica at the leader. Times are from the leader's clock.
#[derive(Default)]
struct FollowerRow {
    log_end: usize,
    fetched_at: u64,
    leader_end_at_fetch: usize,
    /// 0 is never.
    caught_up_at: u64,
    /// True times.
    really_fetched_at: u64,
    really_caught_up_at: u64,
}

#[derive(Default)]
struct SimulatedLeadership {
    first_record: usize,
    high_watermark: Option<usize>,
    followers: BTreeMap<(usize, u8), FollowerRow>,
    /// How many times in a row nothing was committed.
    stalled: u32,
}

/// A controller and its agent.
#[derive(Default)]
struct SimulatedController {
    is_running: bool,
    stopped_at: u64,
    disk: u8,
    log: Vec<LogRecord>,
    epoch: u32,
    leadership: Option<SimulatedLeadership>,
    /// The network has two parts, and this node is in the smaller one.
    is_apart: bool,
    clock_offset: u64,
    planner: VoterPlanner,
    /// Whether the settings have listed this node ever since it became a voter.
    was_always_wanted: bool,
    settings: Vec<WantedController>,
    /// All that the settings have listed since the agent started.
    known: BTreeSet<NodeId>,
    /// When the agent gets the present settings.
    settings_due_at: u64,
}

struct QuorumSimulation {
    random: SeededRandom,
    start: Instant,
    /// True time in milliseconds.
    now: u64,
    nodes: Vec<SimulatedController>,
    settings: Vec<WantedController>,
    committed: Vec<LogRecord>,
    epoch: u32,
    /// Requests in transit to a node, with the time of their arrival.
    requests: Vec<(u64, usize, VoterChange)>,
    changes: u64,
    log: String,
}

impl SimulatedController {
    fn voters(&self) -> VoterDisks {
        self.log.last().map_or([0; NODES], |last| last.voters)
    }

    /// A log is longer than another one if this is greater.
    fn log_end(&self) -> (Option<u32>, usize) {
        (self.log.last().map(|last| last.epoch), self.log.len())
    }
}

impl QuorumSimulation {
    fn new(seed: u64, history: u64) -> Self {
        let mut random = SeededRandom::new(seed, history);
        let settings = random_settings(&mut random);
        // An adopted cluster may have other voters.
        let first = if random.happens_per_mille(250) { random_settings(&mut random) } else { settings.clone() };
        let first = LogRecord { epoch: 0, voters: std::array::from_fn(|node| u8::from(lists(&first, node))) };
        let node = |index| SimulatedController {
            is_running: true,
            disk: 1,
            log: if first.voters[index] == 1 { vec![first] } else { Vec::new() },
            clock_offset: random.between(50, 54) * MAX_STEP,
            was_always_wanted: lists(&settings, index),
            settings: settings.clone(),
            ..SimulatedController::default()
        };
        Self {
            nodes: (0..NODES).map(node).collect(),
            random,
            start: Instant::now(),
            now: 0,
            settings,
            committed: vec![first],
            epoch: 0,
            requests: Vec::new(),
            changes: 0,
            log: format!("seed {seed}, history {history}\n"),
        }
    }

    fn note(&mut self, event: &str) {
        self.log += &format!("{:>8} ms: {event}\n", self.now);
    }

    fn describe(&self) -> String {
        let node = |(index, node): (usize, &SimulatedController)| {
            let SimulatedController { is_running, disk, .. } = node;
            let (end, voters) = (node.log_end(), node.voters());
            format!("node {index}: running {is_running}, disk {disk}, log end {end:?}, voters {voters:?}\n")
        };
        let nodes: String = self.nodes.iter().enumerate().map(node).collect();
        format!("{}{nodes}wanted voters: {:?}", self.log, self.wanted_voters())
    }

    fn wanted_voters(&self) -> VoterDisks {
        std::array::from_fn(|node| if lists(&self.settings, node) { self.nodes[node].disk } else { 0 })
    }

    fn random_node(&mut self) -> usize {
        usize::try_from(self.random.between(0, NODES as u64)).unwrap()
    }

    fn clock(&self, node: usize) -> u64 {
        self.now + self.nodes[node].clock_offset
    }

    fn reaches(&self, a: usize, b: usize) -> bool {
        let (a, b) = (&self.nodes[a], &self.nodes[b]);
        a.is_running && b.is_running && a.is_apart == b.is_apart
    }

    /// Whether a node wins an election in which these nodes vote.
    fn is_electable(&self, candidate: usize, votes: impl Fn(usize) -> bool) -> bool {
        let (voters, end) = (self.nodes[candidate].voters(), self.nodes[candidate].log_end());
        let grants = |node: &usize| {
            let voter = &self.nodes[*node];
            votes(*node) && voters[*node] == voter.disk && voter.log_end() <= end
        };
        grants(&candidate) && (0..NODES).filter(grants).count() >= majority(voters)
    }

    /// Whether the quorum works when only these nodes run: the one with the longest log must win.
    fn is_recoverable(&self, runs: impl Fn(usize) -> bool + Copy) -> bool {
        let longest = (0..NODES).filter(|node| runs(*node)).map(|node| self.nodes[node].log_end()).max();
        (0..NODES).any(|node| Some(self.nodes[node].log_end()) == longest && self.is_electable(node, runs))
    }

    fn elect(&mut self, node: usize) {
        if !self.nodes[node].is_running || !self.is_electable(node, |voter| self.reaches(node, voter)) {
            return;
        }
        self.epoch += 1;
        for voter in 0..NODES {
            if self.reaches(node, voter) {
                (self.nodes[voter].epoch, self.nodes[voter].leadership) = (self.epoch, None);
            }
        }
        self.note(&format!("node {node} leads"));
        let first_record = self.nodes[node].log.len();
        self.nodes[node].leadership = Some(SimulatedLeadership { first_record, ..SimulatedLeadership::default() });
        self.check_committed(node);
        self.append(node, self.nodes[node].voters());
    }

    fn check_committed(&self, leader: usize) {
        let has_all = self.nodes[leader].log.get(self.committed.len() - 1) == self.committed.last();
        assert!(has_all, "committed records are not in the log of leader {leader}\n{}", self.describe());
    }

    fn append(&mut self, leader: usize, voters: VoterDisks) {
        let node = &mut self.nodes[leader];
        node.log.push(LogRecord { epoch: node.epoch, voters });
    }

    /// Advances the high watermark as `LeaderState.maybeUpdateHighWatermark` does. A leader that cannot resigns, and so
    /// does one that has committed its own removal.
    fn commit(&mut self, leader: usize) {
        let node = &mut self.nodes[leader];
        let (voters, own) = (node.voters(), (leader, node.disk));
        let Some(leadership) = &mut node.leadership else { return };
        let log_end = |replica| {
            let row = leadership.followers.get(&replica);
            if replica == own { node.log.len() } else { row.map_or(0, |row| row.log_end) }
        };
        let mut ends: Vec<usize> = replicas(voters).map(log_end).collect();
        ends.sort_unstable();
        let end = ends[ends.len() - majority(voters)];
        let is_newer = end > leadership.high_watermark.unwrap_or(leadership.first_record);
        let resigns = if is_newer {
            (leadership.high_watermark, leadership.stalled) = (Some(end), 0);
            voters[leader] != node.disk && node.log[end - 1].voters == voters
        } else {
            leadership.stalled += 1;
            leadership.stalled > 5
        };
        if is_newer && end > self.committed.len() {
            self.check_committed(leader);
            self.committed.extend_from_slice(&self.nodes[leader].log[self.committed.len()..end]);
        }
        if resigns {
            self.nodes[leader].leadership = None;
            self.note(&format!("leader {leader} resigns"));
        }
    }

    fn fetch(&mut self, follower: usize, leader: usize) {
        let (clock, now) = (self.clock(leader), self.now);
        let [node, from] = self.nodes.get_disjoint_mut([follower, leader]).unwrap();
        let Some(leadership) = &mut from.leadership else { return };
        (node.epoch, node.leadership) = (from.epoch, None);
        while !node.log.is_empty() && from.log.get(node.log.len() - 1) != node.log.last() {
            node.log.pop();
        }
        // As `LeaderState.ReplicaState.updateFollowerState` does.
        let row = leadership.followers.entry((follower, node.disk)).or_default();
        row.log_end = node.log.len();
        if row.log_end >= from.log.len() {
            (row.caught_up_at, row.really_caught_up_at) = (row.caught_up_at.max(clock), now);
        } else if (1..=row.log_end).contains(&row.leader_end_at_fetch) {
            row.caught_up_at = row.caught_up_at.max(row.fetched_at);
            row.really_caught_up_at = row.really_caught_up_at.max(row.really_fetched_at);
        }
        row.really_fetched_at = now;
        (row.leader_end_at_fetch, row.fetched_at) = (from.log.len(), row.fetched_at.max(clock));
        // Some responses are lost.
        if self.random.happens_per_mille(950) {
            node.log.extend_from_slice(&from.log[node.log.len()..]);
        }
    }

    /// Each follower may fetch at the end of this time.
    fn run_kafka(&mut self, duration: u64, fetch_per_mille: u64) {
        self.now += duration;
        for leader in 0..NODES {
            if self.nodes[leader].leadership.is_none() {
                continue;
            }
            self.append(leader, self.nodes[leader].voters());
            for follower in 0..NODES {
                if follower != leader
                    && self.reaches(follower, leader)
                    && self.nodes[follower].epoch <= self.nodes[leader].epoch
                    && self.random.happens_per_mille(fetch_per_mille)
                {
                    self.fetch(follower, leader);
                }
            }
            self.commit(leader);
        }
    }

    fn describe_quorum(&self, leader: usize) -> Option<QuorumInfo> {
        let (node, clock) = (&self.nodes[leader], self.clock(leader));
        let leadership = node.leadership.as_ref()?;
        let signed = |value: usize| i64::try_from(value).unwrap();
        let state = |replica: (usize, u8)| {
            let row = leadership.followers.get(&replica);
            let is_own = replica == (leader, node.disk);
            let time = |at: Option<u64>| if is_own { Some(clock) } else { at }.map(|at| i64::try_from(at).unwrap());
            ReplicaState {
                replica_id: node_id(replica.0),
                directory_id: Some(directory_id(replica)),
                log_end_offset: if is_own { Some(node.log.len()) } else { row.map(|row| row.log_end) }.map(signed),
                last_fetch_timestamp_ms: time(row.map(|row| row.fetched_at)),
                last_caught_up_timestamp_ms: time(row.map(|row| row.caught_up_at)),
            }
        };
        let voters = node.voters();
        let observers = leadership.followers.keys().copied().filter(|(index, disk)| voters[*index] != *disk);
        Some(QuorumInfo {
            voter_hosts: Vec::new(),
            leader_id: Some(node_id(leader)),
            leader_epoch: i32::try_from(node.epoch).unwrap(),
            high_watermark: leadership.high_watermark.map(signed),
            voters: replicas(voters).map(state).collect(),
            observers: observers.map(state).collect(),
        })
    }

    /// The agent queries its own controller, and may send a change to it.
    fn step_agent(&mut self, index: usize) -> VoterPlan {
        let info = self.describe_quorum(index);
        let now = self.start + Duration::from_millis(self.now);
        let node = &mut self.nodes[index];
        if node.settings_due_at <= self.now {
            (node.settings, node.settings_due_at) = (self.settings.clone(), u64::MAX);
        }
        node.known.extend(node.settings.iter().map(|one| one.node_id));
        let Some(info) = info else {
            node.planner = VoterPlanner::default();
            return VoterPlan::Waiting("no leader".to_owned());
        };
        let plan = node.planner.plan(&info, &node.settings, &node.known, now);
        if let VoterPlan::Change(change) = &plan {
            node.planner.change_sent(change, now);
            self.changes += 1;
            self.note(&format!("node {index} sends {change:?}"));
            self.check_change(index, change);
            match self.random.between(0, 10) {
                0 => self.note("the request is lost"),
                1 => self.requests.push((self.now + self.random.between(0, 5 * SECOND), index, change.clone())),
                _ => self.requests.push((self.now, index, change.clone())),
            }
        }
        plan
    }

    fn check_change(&self, leader: usize, change: &VoterChange) {
        let node = &self.nodes[leader];
        let leadership = node.leadership.as_ref().unwrap();
        let is_alive = |replica: &(usize, u8)| {
            let row = leadership.followers.get(replica);
            *replica == (leader, node.disk) || row.is_some_and(|row| self.now - row.really_caught_up_at <= 2 * SECOND)
        };
        let (before, after) = (node.voters(), changed(node.voters(), change));
        let is_committed = leadership.high_watermark.is_some_and(|end| node.log[end - 1].voters == before);
        let is_sent = self.requests.iter().any(|(at, to, _)| *to == leader && *at > self.now);
        assert!(is_committed && !is_sent, "another change is in flight\n{}", self.describe());
        let (index, disk) = replica_of(change);
        if after[index] == 0 {
            let is_wanted = self.nodes[index].was_always_wanted
                || !node.known.contains(&node_id(index))
                || lists(&self.settings, index) && self.nodes.iter().all(|node| lists(&node.settings, index));
            let is_present = self.nodes[index].disk == disk && is_alive(&(index, disk));
            assert!(!is_wanted || !is_present, "a voter is removed that must stay\n{}", self.describe());
            let is_enough = replicas(after).count() >= node.settings.len();
            assert!(is_enough || lists(&node.settings, index), "too few voters remain\n{}", self.describe());
        }
        // A leader that is no voter any more is no candidate. The others must do without its log.
        let needed = majority(if after[leader] == 0 { before } else { after });
        let alive = replicas(after).filter(is_alive).count();
        assert!(alive >= needed, "{alive} voters of {after:?} are alive, want {needed}\n{}", self.describe());
    }

    /// As `AddVoterHandler` and `RemoveVoterHandler` do, if the node still leads.
    fn apply_requests(&mut self) {
        let now = self.now;
        for (_, leader, change) in self.requests.extract_if(.., |(at, ..)| *at <= now).collect::<Vec<_>>() {
            let node = &self.nodes[leader];
            let (voters, replica) = (node.voters(), replica_of(&change));
            let Some(leadership) = &node.leadership else { continue };
            let is_committed = leadership.high_watermark.is_some_and(|end| node.log[end - 1].voters == voters);
            let is_possible = match change {
                VoterChange::Add { .. } => {
                    let has_caught_up = leadership.followers.get(&replica).is_some_and(|row| row.caught_up_at > 0);
                    voters[replica.0] == 0 && has_caught_up && self.reaches(leader, replica.0)
                }
                VoterChange::Remove { .. } => voters[replica.0] == replica.1,
            };
            if is_committed && is_possible {
                let voters = changed(voters, &change);
                self.note(&format!("leader {leader} appends voters {voters:?}"));
                self.append(leader, voters);
                self.nodes[replica.0].was_always_wanted = lists(&self.settings, replica.0);
            }
        }
    }

    /// Some time passes. Returns whether a leader's agent has nothing left to do.
    fn step(&mut self, longest: u64) -> bool {
        let duration = self.random.between(200, longest);
        if duration > SECOND {
            self.run_kafka(duration - SECOND / 2, 1000);
            self.run_kafka(SECOND / 2, 1000);
        } else {
            self.run_kafka(duration, 900);
        }
        self.apply_requests();
        let is_complete = (0..NODES).filter(|node| self.step_agent(*node) == VoterPlan::Complete).count() > 0;
        if self.nodes.iter().all(|node| node.leadership.is_none()) {
            let node = self.random_node();
            self.elect(node);
        }
        is_complete
    }

    fn random_fault(&mut self) {
        let node = self.random_node();
        match self.random.between(0, 100) {
            0..18 => self.stop(node),
            18..50 => self.start(node),
            50..68 => self.lose_disk(node),
            68..78 => {
                // Every other time, all nodes reach each other again.
                let share = self.random.between(0, 2) * 250;
                self.nodes.iter_mut().for_each(|node| node.is_apart = self.random.happens_per_mille(share));
                let apart: Vec<_> = (0..NODES).filter(|node| self.nodes[*node].is_apart).collect();
                self.note(&format!("nodes {apart:?} reach only each other"));
            }
            78..82 => {
                let leader = self.nodes.iter().position(|node| node.leadership.is_some()).unwrap_or(node);
                self.nodes[leader].clock_offset = self.random.between(50, 54) * MAX_STEP;
                self.note(&format!("the clock of node {leader} is now {}", self.clock(leader)));
            }
            82..90 => {
                self.settings = random_settings(&mut self.random);
                for (index, node) in self.nodes.iter_mut().enumerate() {
                    node.was_always_wanted &= lists(&self.settings, index);
                    node.settings_due_at = self.now + self.random.between(0, 60 * SECOND);
                }
                self.note(&format!("wanted voters {:?}", self.wanted_voters()));
            }
            90..95 => self.elect(node),
            _ => {
                let node = &mut self.nodes[node];
                (node.planner, node.known) = (VoterPlanner::default(), BTreeSet::new());
            }
        }
    }

    fn stop(&mut self, node: usize) {
        if self.nodes[node].is_running {
            self.nodes[node].is_running = false;
            self.nodes[node].stopped_at = self.now;
            self.nodes[node].leadership = None;
            self.note(&format!("node {node} stops"));
        }
    }

    fn start(&mut self, node: usize) {
        if !self.nodes[node].is_running {
            self.nodes[node].is_running = true;
            self.note(&format!("node {node} starts"));
        }
    }

    /// A stopped node gets an empty disk, if the quorum can recover from that. Its stop was noticed before: no agent
    /// can prevent the end of a quorum that loses a disk at the moment of a change.
    fn lose_disk(&mut self, index: usize) {
        let is_recoverable = self.requests.is_empty() && self.is_recoverable(|other| other != index);
        let node = &mut self.nodes[index];
        if !node.is_running && self.now - node.stopped_at > 3 * SECOND && is_recoverable {
            node.disk += 1;
            node.log.clear();
            node.epoch = 0;
            self.note(&format!("node {index} loses its disk"));
        }
    }

    /// All faults are over. The controllers that are not wanted are stopped, unless their vote may be needed.
    fn run_to_end(&mut self) {
        self.note("the faults end");
        let settings = self.settings.clone();
        let is_known = self.requests.is_empty() && self.nodes.iter().all(|node| node.settings == settings);
        let others_stop = is_known && self.is_recoverable(|node| lists(&settings, node));
        for node in 0..NODES {
            self.nodes[node].is_apart = false;
            if lists(&settings, node) || !others_stop { self.start(node) } else { self.stop(node) }
        }
        let mut deadline = self.now + 900 * SECOND;
        loop {
            let is_complete = self.step(MAX_STEP);
            let (voters, wanted) = (self.committed[self.committed.len() - 1].voters, self.wanted_voters());
            if is_complete && voters == wanted {
                return;
            }
            assert!(self.now < deadline, "the voters do not become the wanted controllers\n{}", self.describe());
            // A voter that the leader's agent does not know remains until it is stopped.
            let is_known = self.nodes.iter().all(|node| node.settings == settings);
            let is_surplus = |node: &usize| wanted[*node] == 0 && self.nodes[*node].is_running;
            let others: Vec<usize> = (0..NODES).filter(|node| voters[*node] != wanted[*node]).collect();
            if is_complete && is_known && others.iter().all(is_surplus) {
                self.stop(others[0]);
                deadline += 180 * SECOND;
            }
        }
    }
}

/// An odd number of controllers with consecutive ids, as in a pool.
fn random_settings(random: &mut SeededRandom) -> Vec<WantedController> {
    let count = usize::try_from(random.between(1, 4)).unwrap() * 2 + 1;
    let first = usize::try_from(random.next()).unwrap() % (NODES - count + 1);
    let controller = |index| WantedController {
        node_id: node_id(index),
        listener_name: "CONTROLLER".to_owned(),
        host: format!("kafka-{index}"),
        port: 9093,
    };
    (first..first + count).map(controller).collect()
}

fn lists(settings: &[WantedController], index: usize) -> bool {
    settings.iter().any(|one| one.node_id == node_id(index))
}

fn replicas(voters: VoterDisks) -> impl Iterator<Item = (usize, u8)> {
    voters.into_iter().enumerate().filter(|(_, disk)| *disk != 0)
}

fn majority(voters: VoterDisks) -> usize {
    replicas(voters).count() / 2 + 1
}

fn changed(mut voters: VoterDisks, change: &VoterChange) -> VoterDisks {
    let (index, disk) = replica_of(change);
    voters[index] = if matches!(change, VoterChange::Add { .. }) { disk } else { 0 };
    voters
}

fn node_id(index: usize) -> NodeId {
    NodeId::try_from(i32::try_from(index).unwrap()).unwrap()
}

fn directory_id((index, disk): (usize, u8)) -> Uuid {
    Uuid([u8::try_from(index).unwrap(), disk, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1])
}

/// The node and disk that a change names.
fn replica_of(change: &VoterChange) -> (usize, u8) {
    let (VoterChange::Add { directory_id, .. } | VoterChange::Remove { directory_id, .. }) = change;
    (usize::from(directory_id.0[0]), directory_id.0[1])
}

#[test]
fn voters_become_the_wanted_controllers() {
    let histories = if is_full_size() { 35_000 } else { 200 };
    for seed in seeds() {
        let mut changes = 0;
        for history in 0..histories {
            let mut world = QuorumSimulation::new(seed, history);
            for _ in 0..world.random.between(0, 40) {
                world.random_fault();
                let longest = if world.random.happens_per_mille(300) { MAX_STEP } else { SECOND };
                for _ in 0..world.random.between(0, 12) {
                    world.step(longest);
                }
            }
            world.run_to_end();
            changes += world.changes;
        }
        println!("seed {seed}: {histories} histories with {changes} changes of the voters");
        assert!(changes > 2 * histories);
    }
}
