//! Recovers lost quorums in a model of Kafka and the kubelet, with a crash of the command at every call.
//!
//! The steps and the decisions of `init` are the real ones. Disks, elections and replication are a model, in which any
//! controller that could win an election counts as a leader.

use std::collections::BTreeSet;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use kraftlet::base::{HasReason, Reason, ReportedError};
use kraftlet::cluster::ProcessRoles;
use kraftlet::kafka::{NodeId, Uuid};
use kraftlet::operations::recovery::{
    BrokerPartitions, DiskReport, IntactCopy, LeaderlessReplica, MetadataCopy, NodePhase, NodeReport, NodeStart,
    QuorumLeader, RecoveryAssessment, RecoveryCluster, RecoveryNode, RecoveryProgress, RecoveryRequest,
    RecoveryResponse, RecoverySettings, SeedChunk, SeedPiece, advance, assess, begin, is_copy_outdated, node_start,
};
use kraftlet::state::{LogPosition, RecoveryRecord};
use serde::{Deserialize, Serialize};

use super::{SeededRandom, is_full_size, seeds};

/// A node, by its index, and its directory id.
type Voter = (usize, u8);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Entry {
    Record {
        epoch: i32,
    },
    /// The beginning of a recovered history, or a change of the voters. They are empty in a static quorum.
    Voters {
        epoch: i32,
        voters: Vec<Voter>,
        is_recovery: bool,
    },
}

#[derive(Debug, Clone, Default)]
struct Disk {
    directory_id: Option<u8>,
    log: Vec<Entry>,
    noted_epoch: Option<i32>,
    has_data: bool,
    transferred: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq)]
enum Pod {
    /// Until this tick.
    Off(u64),
    Starting,
    Waiting(Box<RecoveryRecord>),
    InitFailed,
    Running {
        has_broker: bool,
    },
}

#[derive(Debug, Clone)]
struct Node {
    roles: ProcessRoles,
    disk: Disk,
    pod: Pod,
}

#[derive(Debug, Clone)]
struct World {
    random: SeededRandom,
    nodes: Vec<Node>,
    settings: RecoverySettings,
    record: RecoveryRecord,
    tick: u64,
    leader: Option<usize>,
    /// The last known leader of the only partition, which has a replica on every broker.
    partition_leader: usize,
    /// Those that a copy had which could be read at the beginning.
    committed: Vec<Entry>,
    next_directory_id: u8,
    calls: u64,
    /// Each call has two numbers: before its effect, and after it.
    crash_at: u64,
    /// The negative control: `init` ignores that a copy is outdated.
    keeps_old_copies: bool,
    /// How many of the next installations of a seed are rejected, as after a request of a second command.
    spoiled_transfers: u32,
    /// How often the command was run again after a refusal.
    repetitions: u32,
    violation: Option<String>,
}

const MAX_TICKS: u64 = 400;

/// The reason of the simulated end of the command.
const CRASH: Reason = Reason::CommandInterrupted;

fn node_id(index: usize) -> NodeId {
    NodeId::try_from(i32::try_from(index).unwrap()).unwrap()
}

fn position(log: &[Entry]) -> Option<LogPosition> {
    let (Entry::Record { epoch } | Entry::Voters { epoch, .. }) = log.last()?;
    Some(LogPosition { epoch: *epoch, end_offset: log.len() as i64 })
}

fn voters_in(log: &[Entry]) -> Vec<Voter> {
    let mut sets = log.iter().rev().filter_map(|entry| match entry {
        Entry::Voters { voters, .. } => Some(voters.clone()),
        Entry::Record { .. } => None,
    });
    sets.next().unwrap_or_default()
}

fn recoveries_in(log: &[Entry]) -> usize {
    log.iter().filter(|entry| matches!(entry, Entry::Voters { is_recovery: true, .. })).count()
}

/// No future of the model ever waits.
fn now<T>(future: impl Future<Output = T>) -> T {
    let Poll::Ready(value) = pin!(future).poll(&mut Context::from_waker(Waker::noop())) else { unreachable!() };
    value
}

impl World {
    /// A cluster whose majority has lost its disks or is away. At least one broker keeps its disk.
    fn after_a_loss(mut random: SeededRandom) -> Self {
        let controllers = if random.happens_per_mille(700) { 3 } else { 5 };
        let is_dynamic = random.happens_per_mille(500);
        let controller_roles =
            if random.happens_per_mille(500) { ProcessRoles::Combined } else { ProcessRoles::Controller };
        let voters = (0..controllers).filter(|_| is_dynamic).map(|index| (index, index as u8)).collect();
        let mut history = vec![Entry::Voters { epoch: 1, voters, is_recovery: false }];
        history.extend((2..10).map(|offset| Entry::Record { epoch: offset / 2 }));
        let lost = random.between(controllers as u64 / 2 + 1, controllers as u64 + 1) as usize;
        // A static quorum needs a majority of pods, and a dynamic one a single pod.
        let mut may_be_away = if is_dynamic { controllers - 1 } else { controllers / 2 };
        let mut nodes = Vec::new();
        for index in 0..controllers + 2 {
            let roles = if index < controllers { controller_roles } else { ProcessRoles::Broker };
            let log = history[..random.between(1, 10) as usize].to_vec();
            let disk = Disk { directory_id: Some(index as u8), log, has_data: roles.is_broker(), ..Disk::default() };
            let mut node = Node { roles, disk, pod: Pod::Running { has_broker: roles.is_broker() } };
            if index < lost || (index == controllers && random.happens_per_mille(500)) {
                if may_be_away > 0 && random.happens_per_mille(500) {
                    may_be_away -= 1;
                    node.disk.log.clone_from(&history);
                    node.pod = Pod::Off(random.between(1, 60));
                } else {
                    node.disk = Disk::default();
                    node.pod = Pod::InitFailed;
                }
            }
            nodes.push(node);
        }
        let is_away = |index: &usize| matches!(nodes[*index].pod, Pod::Off(_));
        let readable = (0..nodes.len()).filter(|index| !is_away(index)).map(|index| nodes[index].disk.log.len());
        let settings = RecoverySettings {
            read_at: std::time::SystemTime::UNIX_EPOCH,
            kafka_version: "4.4.0".parse().unwrap(),
            is_dynamic,
            controllers: (0..controllers).map(node_id).collect(),
            adds_voters: true,
            loss_accepted: Vec::new(),
            without: (0..nodes.len()).filter(is_away).map(node_id).collect(),
        };
        let brokers: Vec<usize> = (0..nodes.len()).filter(|index| nodes[*index].roles.is_broker()).collect();
        Self {
            committed: history[..readable.max().unwrap()].to_vec(),
            partition_leader: brokers[random.between(0, brokers.len() as u64) as usize],
            record: RecoveryRecord::empty(&"q0vKzSbHQm6oXGrJv8mYmA".parse().unwrap()),
            next_directory_id: 100,
            crash_at: u64::MAX,
            keeps_old_copies: false,
            spoiled_transfers: 0,
            repetitions: 0,
            tick: 0,
            calls: 0,
            leader: None,
            violation: None,
            random,
            nodes,
            settings,
        }
    }

    /// Runs the command until it ends without a crash, and then the cluster until all nodes have returned.
    fn run(&mut self) -> Result<(), String> {
        let mut result = self.run_command();
        let mut may_replace_plan = false;
        if result.as_ref().is_err_and(|error| error.reason() == CRASH) {
            // The same failure may have killed a waiting `init`.
            let victim = self.random.between(0, self.nodes.len() as u64) as usize;
            if matches!(self.nodes[victim].pod, Pod::Waiting(_)) {
                self.nodes[victim].pod = Pod::Starting;
                // No step waits for a node that was given up, even if it has returned and become the source.
                may_replace_plan = self.settings.without.contains(&node_id(victim));
            }
            result = self.run_command();
            while self.is_refused_for_a_starting_node(&result) {
                self.repetitions += 1;
                result = self.run_command();
            }
        }
        let is_needless = |reason| matches!(reason, Reason::RecoveryLeaderExists | Reason::RecoveryMajorityIntact);
        if let Some(error) = result.err().filter(|error| !is_needless(error.reason())) {
            return Err(self.violation.clone().unwrap_or_else(|| format!("the command has failed: {error:?}")));
        }
        let end = self.tick.max(60) + 30;
        while self.tick < end {
            self.pass_time();
        }
        self.violation.clone().map_or(Ok(()), Err)?;
        let log = &self.nodes[self.leader.ok_or("there is no leader")?].disk.log;
        if !log.starts_with(&self.committed) {
            return Err("committed records are lost".to_owned());
        }
        let allowed = match self.record.epoch() {
            None => 0..=0,
            // A second plan may continue a seed of the first one, with which no controller has started.
            Some(_) if may_replace_plan => 1..=2,
            Some(_) => 1..=1,
        };
        if !allowed.contains(&recoveries_in(log)) {
            return Err(format!("the log was continued {} times", recoveries_in(log)));
        }
        let has_joined = |node: &Node| node.pod == Pod::Running { has_broker: node.roles.is_broker() };
        if self.nodes.iter().all(has_joined) { Ok(()) } else { Err("a node has not joined".to_owned()) }
    }

    /// Without an unfinished recovery, the command must not guess the copy of a node that is still starting. A person
    /// then runs it again.
    fn is_refused_for_a_starting_node(&self, result: &Result<(), ReportedError>) -> bool {
        let is_refused = result.as_ref().is_err_and(|error| error.reason() == Reason::RecoveryCopyUnreadable);
        let is_starting = |(index, node): (usize, &Node)| {
            node.pod == Pod::Starting && !self.settings.without.contains(&node_id(index))
        };
        is_refused && !self.record.is_unfinished() && self.nodes.iter().enumerate().any(is_starting)
    }

    fn run_command(&mut self) -> Result<(), ReportedError> {
        let settings = self.settings.clone();
        let record = now(self.load_record())?;
        if let RecoveryAssessment::New(_) = assess(&record, &now(self.observe())?, &settings)? {
            now(begin(self, &record))?;
        }
        while now(advance(self, &settings))? != RecoveryProgress::Complete {
            if self.tick > MAX_TICKS {
                return Err(ReportedError::new(
                    Reason::RecoveryTimedOut,
                    format!("{:?}", now(advance(self, &settings))),
                ));
            }
        }
        Ok(())
    }

    fn call<T>(&mut self, effect: impl FnOnce(&mut Self) -> Result<T, ReportedError>) -> Result<T, ReportedError> {
        self.calls += 2;
        if self.crash_at == self.calls - 2 {
            return Err(ReportedError::new(CRASH, "before the call"));
        }
        let result = effect(self);
        if self.crash_at == self.calls - 1 { Err(ReportedError::new(CRASH, "after the call")) } else { result }
    }

    fn pass_time(&mut self) {
        self.tick += 1;
        for index in 0..self.nodes.len() {
            match self.nodes[index].pod {
                Pod::Off(until) if until <= self.tick => self.nodes[index].pod = Pod::Starting,
                Pod::Starting | Pod::InitFailed if self.random.happens_per_mille(600) => self.init(index),
                // The kubelet updates the mounted record.
                Pod::Waiting(_)
                    if self.random.happens_per_mille(if self.record.is_unfinished() { 50 } else { 800 }) =>
                {
                    self.init(index);
                }
                _ => {}
            }
        }
        self.elect();
        self.replicate();
    }

    fn init(&mut self, index: usize) {
        let Node { roles, disk, .. } = self.nodes[index].clone();
        let start = node_start(&self.record, node_id(index), roles, disk.has_data);
        if start == NodeStart::Wait {
            self.nodes[index].pod = Pod::Waiting(Box::new(self.record.clone()));
            return;
        }
        let is_outdated =
            self.record.epoch().is_some_and(|epoch| is_copy_outdated(epoch, disk.noted_epoch, position(&disk.log)));
        let is_retired = is_outdated && !self.keeps_old_copies;
        if is_retired {
            self.nodes[index].disk.log.clear();
        }
        // The checks of every start. That of the partitions is left out, so that only the recovery protects them.
        if self.nodes[index].disk.log.is_empty() && self.leader.is_none() {
            self.nodes[index].pod = Pod::InitFailed;
            return;
        }
        if disk.directory_id.is_none() || is_retired {
            self.new_directory_id(index);
        }
        self.nodes[index].disk.noted_epoch = self.record.epoch();
        let has_broker = roles.is_broker() && start == NodeStart::AsUsual;
        if has_broker && !disk.has_data && self.partition_leader == index {
            if self.record.epoch().is_some() {
                self.violation.get_or_insert(format!("empty broker {index} is elected"));
            } else {
                // Without a recovery, the check of the partitions waits until a person has elected another replica.
                self.partition_leader = self.nodes.len() - 1;
            }
        }
        self.nodes[index].pod = Pod::Running { has_broker };
    }

    fn new_directory_id(&mut self, index: usize) -> u8 {
        self.next_directory_id += 1;
        *self.nodes[index].disk.directory_id.insert(self.next_directory_id)
    }

    fn runs_controller(&self, index: usize) -> bool {
        self.nodes[index].roles.is_controller() && matches!(self.nodes[index].pod, Pod::Running { .. })
    }

    fn runs_broker(&self, index: usize) -> bool {
        self.nodes[index].pod == Pod::Running { has_broker: true }
    }

    /// Whether a majority of the voters in its own log would vote for this controller.
    fn can_win(&self, candidate: usize) -> bool {
        let log = &self.nodes[candidate].disk.log;
        let voters = voters_in(log);
        let is_voter = |index: usize| {
            let has_id = self.nodes[index].disk.directory_id.is_some_and(|id| voters.contains(&(index, id)));
            self.runs_controller(index) && (has_id || !self.settings.is_dynamic)
        };
        let votes = (0..self.nodes.len())
            .filter(|index| is_voter(*index) && position(&self.nodes[*index].disk.log) <= position(log));
        let all = if self.settings.is_dynamic { voters.len() } else { self.settings.controllers.len() };
        is_voter(candidate) && votes.count() > all / 2
    }

    fn elect(&mut self) {
        let winners: Vec<usize> = (0..self.nodes.len()).filter(|index| self.can_win(*index)).collect();
        let is_old = |index: &&usize| recoveries_in(&self.nodes[**index].disk.log) == 0;
        if let Some(old) = winners.iter().find(is_old).filter(|_| self.record.epoch().is_some()) {
            self.violation.get_or_insert(format!("controller {old} can lead a second quorum"));
        }
        if self.leader.is_none_or(|leader| !winners.contains(&leader)) {
            self.leader = winners.first().copied();
            if let Some(leader) = self.leader {
                let log = &mut self.nodes[leader].disk.log;
                log.push(Entry::Record { epoch: position(log).map_or(1, |end| end.epoch + 1) });
            }
        }
    }

    /// Followers fetch a few records at a time. The leader adds a controller that has caught up to the voters.
    fn replicate(&mut self) {
        let Some(leader) = self.leader else { return };
        for index in 0..self.nodes.len() {
            if !matches!(self.nodes[index].pod, Pod::Running { .. }) {
                continue;
            }
            let log = self.nodes[leader].disk.log.clone();
            let own = &self.nodes[index].disk.log;
            let common = own.iter().zip(&log).take_while(|(own, other)| own == other).count();
            if common < own.len() && recoveries_in(own) < recoveries_in(&log) {
                self.violation.get_or_insert(format!("node {index} runs on a longer history"));
            }
            let length = log.len().min(common + self.random.between(1, 6) as usize);
            self.nodes[index].disk.log = log[..length].to_vec();
            self.nodes[index].disk.has_data |= self.runs_broker(index) && self.runs_broker(self.partition_leader);
            let mut voters = voters_in(&log);
            let voter = (index, self.nodes[index].disk.directory_id.unwrap());
            if self.settings.is_dynamic
                && self.runs_controller(index)
                && length == log.len()
                && !voters.contains(&voter)
            {
                voters.retain(|(other, _)| *other != index);
                voters.push(voter);
                let entry = Entry::Voters { epoch: position(&log).unwrap().epoch, voters, is_recovery: false };
                self.nodes[leader].disk.log.push(entry);
            }
        }
    }

    fn report(&self, index: usize) -> Result<NodeReport, String> {
        let Node { roles, disk, pod } = &self.nodes[index];
        let phase = match pod {
            Pod::Off(_) | Pod::Starting => return Err("no response".to_owned()),
            Pod::InitFailed => NodePhase::InitFailed,
            Pod::Waiting(record) => NodePhase::Waiting { revision: record.revision },
            Pod::Running { has_broker } if *has_broker == roles.is_broker() => NodePhase::Running,
            Pod::Running { .. } => NodePhase::ControllerOnly,
        };
        let copy = position(&disk.log).map_or(MetadataCopy::Empty, |position| {
            let length = serde_json::to_vec(&disk.log).unwrap().len() as u64;
            let piece = SeedPiece { file: String::new(), start: 0, length, seed_file: String::new() };
            let voters = voters_in(&disk.log).into_iter().map(|(index, id)| (node_id(index), Uuid([id; 16])));
            MetadataCopy::Intact(IntactCopy {
                position,
                written_at_ms: 0,
                voters: voters.collect(),
                pieces: vec![piece],
            })
        });
        let leader = self.leader.filter(|_| matches!(pod, Pod::Running { .. })).map(|leader| {
            let log = &self.nodes[leader].disk.log;
            let dynamic = voters_in(log).into_iter().map(|(index, _)| node_id(index)).collect();
            let voters = if self.settings.is_dynamic { dynamic } else { self.settings.controllers.clone() };
            QuorumLeader { node_id: node_id(leader), epoch: position(log).unwrap().epoch, voters }
        });
        let directory_id = disk.directory_id.map(|id| Uuid([id; 16]));
        let disk = DiskReport {
            copy,
            directory_id,
            election_epoch: 0,
            has_data: disk.has_data,
            is_outdated: false,
            remaining_partitions: None,
            copied_from: None,
            partitions_changed_at_ms: None,
        };
        let running_controllers = (0..self.nodes.len()).filter(|index| self.runs_controller(*index)).map(node_id);
        Ok(NodeReport { phase, disk, running_controllers: running_controllers.collect(), leader })
    }

    fn respond(&mut self, index: usize, request: RecoveryRequest) -> Result<RecoveryResponse, ReportedError> {
        let brokers: Vec<usize> = (0..self.nodes.len()).filter(|index| self.runs_broker(*index)).collect();
        match (request, self.nodes[index].pod.clone()) {
            (RecoveryRequest::Record(_), Pod::Waiting(_)) => self.init(index),
            (RecoveryRequest::ReadSeed { .. }, Pod::Waiting(_) | Pod::Running { .. }) => {
                let bytes = serde_json::to_vec(&self.nodes[index].disk.log).unwrap();
                return Ok(RecoveryResponse::Chunk(SeedChunk(bytes.into())));
            }
            (RecoveryRequest::BeginSeed, Pod::Waiting(_)) => self.nodes[index].disk.transferred.clear(),
            (RecoveryRequest::WriteSeed { chunk, .. }, Pod::Waiting(_)) => {
                self.nodes[index].disk.transferred.extend(chunk.0.iter())
            }
            (RecoveryRequest::InstallSeed, _) if self.spoiled_transfers > 0 => {
                self.spoiled_transfers -= 1;
                return Err(ReportedError::new(Reason::AgentRequestRejected, "[RecoveryDiskFailed]"));
            }
            (RecoveryRequest::InstallSeed, Pod::Waiting(record)) => {
                let record: serde_json::Value = serde_json::from_str(&record.encode()).unwrap();
                let epoch = record["preparing"]["seeding"]["epoch"].as_i64().unwrap().try_into().unwrap();
                let directory_id = self.nodes[index].disk.directory_id.unwrap_or_else(|| self.new_directory_id(index));
                let voters = Vec::from_iter(self.settings.is_dynamic.then_some((index, directory_id)));
                let disk = &mut self.nodes[index].disk;
                disk.log = serde_json::from_slice(&disk.transferred).unwrap();
                disk.log.push(Entry::Voters { epoch, voters, is_recovery: true });
            }
            (RecoveryRequest::Partitions, Pod::Running { has_broker: true }) => {
                let replicas = (0..self.nodes.len()).filter(|index| self.nodes[*index].roles.is_broker()).map(node_id);
                let position = self.nodes[index].disk.has_data.then_some(LogPosition { epoch: 0, end_offset: 1 });
                let replica =
                    LeaderlessReplica { topic: "orders".to_owned(), index: 0, replicas: replicas.collect(), position };
                return Ok(RecoveryResponse::Partitions(BrokerPartitions {
                    unfenced_brokers: brokers.iter().copied().map(node_id).collect::<BTreeSet<_>>(),
                    leaderless: Vec::from_iter((!brokers.contains(&self.partition_leader)).then_some(replica)),
                    ..BrokerPartitions::default()
                }));
            }
            (RecoveryRequest::Elect(elections), Pod::Running { has_broker: true }) => {
                self.partition_leader = elections[0].move_to_front.map_or(brokers[0], |id| id.get() as usize);
            }
            (request, pod) => {
                return Err(ReportedError::retryable(Reason::OrderInvalid, format!("{request:?} {pod:?}")));
            }
        }
        Ok(RecoveryResponse::Done)
    }
}

impl RecoveryCluster for World {
    async fn load_record(&mut self) -> Result<RecoveryRecord, ReportedError> {
        self.call(|world| Ok(world.record.clone()))
    }

    /// Time also passes between an observation and the record that follows from it.
    async fn store_record(&mut self, record: &RecoveryRecord) -> Result<(), ReportedError> {
        self.pass_time();
        self.call(|world| {
            if world.record.epoch().is_some_and(|epoch| record.epoch() != Some(epoch)) {
                world.violation.get_or_insert("a second recovery has started its voters".to_owned());
            }
            world.record = record.clone();
            Ok(())
        })
    }

    async fn observe(&mut self) -> Result<Vec<RecoveryNode>, ReportedError> {
        self.pass_time();
        self.call(|world| {
            let node = |(index, node): (usize, &Node)| RecoveryNode {
                node_id: node_id(index),
                pod: format!("node-{index}"),
                roles: node.roles,
                report: world.report(index),
            };
            Ok(world.nodes.iter().enumerate().map(node).collect())
        })
    }

    async fn ask(&mut self, node_id: NodeId, request: RecoveryRequest) -> Result<RecoveryResponse, ReportedError> {
        self.call(|world| world.respond(node_id.get() as usize, request))
    }

    async fn restart(&mut self, node_id: NodeId) -> Result<(), ReportedError> {
        self.call(|world| {
            let pod = &mut world.nodes[node_id.get() as usize].pod;
            if !matches!(pod, Pod::Off(_)) {
                *pod = Pod::Starting;
            }
            Ok(())
        })
    }
}

fn losses(seed: u64) -> impl Iterator<Item = (u64, World)> {
    let count = if is_full_size() { 1000 } else { 40 };
    (0..count).map(move |number| (number, World::after_a_loss(SeededRandom::new(seed, number))))
}

#[test]
fn recovery_survives_a_crash_at_every_step() {
    for seed in seeds() {
        let mut crashes = 0;
        let mut recovered = 0;
        for (number, world) in losses(seed) {
            let mut without_crash = world.clone();
            assert_eq!(without_crash.run(), Ok(()), "seed {seed}, loss {number}: {without_crash:?}");
            recovered += usize::from(without_crash.record.epoch().is_some());
            for crash_at in 0..without_crash.calls {
                let mut world = World { crash_at, ..world.clone() };
                assert_eq!(world.run(), Ok(()), "seed {seed}, loss {number}, crash {crash_at}: {world:?}");
                crashes += 1;
            }
        }
        println!("{recovered} recoveries, {crashes} crashes");
        assert!(recovered >= 20 && crashes >= 2000, "{recovered} recoveries, {crashes} crashes");
    }
}

/// The recovery is cancelled because a voter has returned. Then the command crashes, and a waiting `init` with it.
#[test]
fn command_after_a_cancelled_recovery_refuses_until_every_node_responds() {
    let mut world = World { crash_at: 37, ..World::after_a_loss(SeededRandom::new(4_400, 262)) };
    assert_eq!(world.run(), Ok(()), "{world:?}");
    assert!(world.repetitions > 0, "{world:?}");
    assert_eq!(world.record.epoch(), None);
}

/// A node that was given up returns with the longest copy. It restarts after two of three controllers have the seed.
#[test]
fn seed_that_was_transferred_outlives_its_source() {
    let mut world = World { crash_at: 88, ..World::after_a_loss(SeededRandom::new(4_400, 634)) };
    let longest = world.nodes[3].disk.log.clone();
    assert_eq!(world.run(), Ok(()), "{world:?}");
    let log = &world.nodes[world.leader.unwrap()].disk.log;
    assert_eq!(recoveries_in(log), 2, "{world:?}");
    assert!(log.starts_with(&longest), "{world:?}");
}

#[test]
fn disk_is_blamed_only_after_a_second_transfer() {
    let fails = |world: &World, spoiled_transfers| World { spoiled_transfers, ..world.clone() }.run().is_err();
    assert!(losses(4_400).all(|(_, world)| !fails(&world, 1)));
    assert!(losses(4_400).any(|(_, world)| fails(&world, 2)));
}

#[test]
fn old_copies_that_are_kept_break_the_cluster() {
    let violations: Vec<String> =
        losses(4_400).filter_map(|(_, world)| World { keeps_old_copies: true, ..world }.run().err()).collect();
    for text in ["a second quorum", "a longer history"] {
        assert!(violations.iter().any(|violation| violation.contains(text)), "{text}: {violations:?}");
    }
}
