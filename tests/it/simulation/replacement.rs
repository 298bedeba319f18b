//! Replaces a node in a model of Kubernetes and Kafka. Two people run the command, and one is interrupted at every step.
//!
//! The plan, the steps and the evaluation of partitions are the real ones. Time passes between the parts of an
//! observation, and before the deletion that follows from it. The two other nodes fail and return all the time.

use std::collections::BTreeSet;

use kraftlet::base::HasReason;
use kraftlet::cluster::ProcessRoles;
use kraftlet::kafka::{NodeId, TopicPartitionInfo};
use kraftlet::kubernetes::MachinePower;
use kraftlet::operations::replacement::{
    CopyQuery, CopyReport, DiskId, DiskOwner, DiskPlace, MetadataCopies, NodeDisk, NodePod, NodeProcess,
    PartitionCopies, ReplacedNode, ReplacementObservation, ReplacementPlan, ReplacementStep, next_step,
};

use super::{SeededRandom, is_full_size, seeds};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    LostMachine,
    LostMachineWithNetworkVolumes,
    /// The machine runs on without any connection, and returns.
    CutOff,
    /// Only the kubelet is cut off. A person sets the taint long before the machine is switched off.
    EarlyTaint,
    BrokenDisk,
    /// Kafka still runs on it.
    FailingDisk,
    /// The volume works, but has no files.
    EmptiedDisk,
    WrongPod,
}

/// The negative controls: each gives the command a wrong input.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Defect {
    NotReadyCountsAsOff,
    ContactIsHidden,
    PartitionsAreHidden,
    PresentDiskIsNamed,
}

#[derive(Debug, Clone)]
struct Claim {
    uid: u32,
    /// The machine on which it was first used.
    machine: Option<usize>,
    is_deleted: bool,
}

#[derive(Debug, Clone)]
struct Pod {
    uid: u32,
    machine: Option<usize>,
    is_deleted: bool,
    process: NodeProcess,
}

#[derive(Debug, Clone, Default)]
struct Command {
    plan: Option<ReplacementPlan>,
    /// How many parts of the observation were read: the pod, the claims, Kafka.
    parts: usize,
    observed: Option<ReplacementObservation>,
    /// The records that were committed when Kafka was read.
    committed: u64,
    is_complete: bool,
}

#[derive(Debug, Clone)]
struct World {
    random: SeededRandom,
    fault: Fault,
    defect: Option<Defect>,
    roles: ProcessRoles,
    tick: u64,
    /// Of machine 0, as Kubernetes has it. Machine 1 is always on.
    power: MachinePower,
    claims: Vec<Option<Claim>>,
    pod: Option<Pod>,
    /// The uid of the pod and the machine of each Kafka with the id of the node.
    kafkas: Vec<(u32, usize)>,
    last_uid: u32,
    /// For the only partition and for the metadata log. This and the next two fields are indexed by node id.
    records: [u64; 3],
    is_up: [bool; 3],
    is_in_sync: [bool; 3],
    committed: u64,
    commands: [Command; 2],
    command_steps: u64,
    interrupt_at: u64,
    deleted_claims: usize,
    violation: Option<String>,
}

const FAULTS: [Fault; 8] = [
    Fault::LostMachine,
    Fault::LostMachineWithNetworkVolumes,
    Fault::CutOff,
    Fault::EarlyTaint,
    Fault::BrokenDisk,
    Fault::FailingDisk,
    Fault::EmptiedDisk,
    Fault::WrongPod,
];

/// The node that is replaced.
const NODE: usize = 0;

/// The first claim has uid 1, a second one uid 2, and the first pod this one. Later objects have higher ones.
const FIRST_POD: u32 = 3;

const TAINT_TICK: u64 = 12;

/// When a machine that was cut off returns or is switched off, and the other nodes stop failing.
const CALM_TICK: u64 = 70;
const MAX_TICKS: u64 = 400;

fn node_id(index: usize) -> NodeId {
    NodeId::try_from(i32::try_from(index).unwrap()).unwrap()
}

fn node_ids(is_selected: impl Fn(usize) -> bool) -> BTreeSet<NodeId> {
    (0..3).filter(|index| is_selected(*index)).map(node_id).collect()
}

fn uid(number: u32) -> String {
    format!("{number:08x}")
}

impl World {
    fn new(mut random: SeededRandom, fault: Fault) -> Self {
        let claim = |uid| Some(Claim { uid, machine: Some(0), is_deleted: false });
        let has_failed = matches!(fault, Fault::BrokenDisk | Fault::EmptiedDisk);
        let is_off = matches!(fault, Fault::LostMachine | Fault::LostMachineWithNetworkVolumes);
        let is_ready = has_failed || matches!(fault, Fault::FailingDisk | Fault::WrongPod);
        let process = if has_failed { NodeProcess::Failed } else { NodeProcess::Running };
        let roles = [ProcessRoles::Combined, ProcessRoles::Broker, ProcessRoles::Controller];
        Self {
            fault,
            defect: None,
            roles: roles[random.between(0, 3) as usize],
            tick: 0,
            power: if is_ready { MachinePower::On } else { MachinePower::Unknown },
            claims: (1..=random.between(1, 3) as u32).map(claim).collect(),
            pod: Some(Pod { uid: FIRST_POD, machine: Some(0), is_deleted: false, process }),
            kafkas: if has_failed || is_off { Vec::new() } else { vec![(FIRST_POD, 0)] },
            last_uid: FIRST_POD,
            records: [0; 3],
            is_up: [true; 3],
            is_in_sync: [true; 3],
            committed: 0,
            commands: Default::default(),
            command_steps: 0,
            interrupt_at: u64::MAX,
            deleted_claims: 0,
            violation: None,
            random,
        }
    }

    /// Each person runs the command again until it is complete.
    fn run(&mut self) -> Result<(), String> {
        let second_begins = self.random.between(0, CALM_TICK);
        while !self.commands.iter().all(|command| command.is_complete) {
            self.pass_time();
            for person in 0..2 {
                let has_begun = person == 0 || self.tick >= second_begins;
                if has_begun && !self.commands[person].is_complete && self.random.happens_per_mille(800) {
                    self.run_command(person);
                }
            }
            self.violation.clone().map_or(Ok(()), Err)?;
            if self.tick > MAX_TICKS {
                return Err("the replacement does not end".to_owned());
            }
        }
        let want = (1..=self.claims.len() as u32).filter(|uid| self.may_delete(*uid)).count();
        if self.deleted_claims == want { Ok(()) } else { Err(format!("{} claims were deleted", self.deleted_claims)) }
    }

    fn may_delete(&self, uid: u32) -> bool {
        match self.fault {
            Fault::LostMachine | Fault::EarlyTaint => uid < FIRST_POD,
            Fault::BrokenDisk | Fault::FailingDisk => uid == 1,
            Fault::LostMachineWithNetworkVolumes | Fault::CutOff | Fault::EmptiedDisk | Fault::WrongPod => false,
        }
    }

    fn run_command(&mut self, person: usize) {
        let mut command = std::mem::take(&mut self.commands[person]);
        if person == 0 {
            self.command_steps += 1;
            if self.command_steps == self.interrupt_at {
                return;
            }
        }
        command.parts += 1;
        match (command.parts, &mut command.observed) {
            (2, Some(observed)) => self.read_claims(observed),
            (3, Some(observed)) => {
                observed.copies = self.read_copies();
                command.committed = self.committed;
            }
            (4, Some(_)) => command = self.execute_step(command),
            _ => command.observed = Some(self.read_pod()),
        }
        self.commands[person] = command;
    }

    fn execute_step(&mut self, Command { plan, observed, committed, .. }: Command) -> Command {
        let observed = observed.unwrap();
        let plan = plan.unwrap_or_else(|| ReplacementPlan::new(&observed, &self.named_disks(&observed)));
        let step = match next_step(&plan, &observed) {
            Err(refusal) if !refusal.is_retryable() => return Command::default(),
            step => step.ok(),
        };
        let has_other_copy = self.records[1..].iter().any(|records| *records >= committed);
        let mut deletes_data = false;
        match &step {
            Some(ReplacementStep::DeleteClaim(disk)) => {
                let claim = self.claims.iter_mut().flatten().find(|claim| uid(claim.uid) == disk.uid);
                if let Some(claim) = claim.filter(|claim| !claim.is_deleted) {
                    claim.is_deleted = true;
                    let deleted = claim.uid;
                    deletes_data = true;
                    self.deleted_claims += 1;
                    self.require(self.may_delete(deleted), "an intact or new disk is deleted");
                }
            }
            Some(ReplacementStep::DeletePod(deleted)) if self.read_pod().pod.as_ref() == Some(deleted) => {
                let pod = self.pod.as_mut().unwrap();
                pod.is_deleted = true;
                deletes_data = pod.machine.is_some() && observed.disks.iter().any(|disk| plan.deletes(disk));
                self.require(self.fault != Fault::WrongPod, "a healthy pod is deleted");
            }
            Some(ReplacementStep::Complete) => {
                self.require(self.records[NODE] >= committed, "the command ends before the node has caught up");
            }
            Some(ReplacementStep::DeletePod(_) | ReplacementStep::Wait(_)) | None => {}
        }
        self.require(has_other_copy || !deletes_data, "the last copy is deleted");
        Command { plan: Some(plan), is_complete: step == Some(ReplacementStep::Complete), ..Command::default() }
    }

    fn named_disks(&self, observed: &ReplacementObservation) -> Vec<DiskId> {
        if !matches!(self.fault, Fault::BrokenDisk | Fault::FailingDisk) {
            return Vec::new();
        }
        match observed.disks.first() {
            Some(disk) if self.defect == Some(Defect::PresentDiskIsNamed) => vec![disk.id()],
            _ => vec![uid(1).parse().unwrap()],
        }
    }

    fn require(&mut self, condition: bool, violation: &str) {
        if !condition {
            self.violation.get_or_insert(violation.to_owned());
        }
    }

    fn power_of(&self, machine: usize) -> MachinePower {
        if machine == 0 { self.power } else { MachinePower::On }
    }

    fn reported_power(&self, machine: usize) -> MachinePower {
        match self.power_of(machine) {
            MachinePower::Unknown if self.defect == Some(Defect::NotReadyCountsAsOff) => MachinePower::Off,
            power => power,
        }
    }

    fn read_pod(&self) -> ReplacementObservation {
        let pod = self.pod.as_ref().map(|pod| NodePod {
            uid: uid(pod.uid),
            resource_version: format!("{pod:?}"),
            machine: pod.machine.map(|machine| (machine.to_string(), self.reported_power(machine))),
            is_being_deleted: pod.is_deleted,
            process: pod.process,
            not_ready_reason: (pod.process != NodeProcess::Running).then(|| "Kafka does not run".to_owned()),
        });
        let node = ReplacedNode {
            pod: "events-0".to_owned(),
            node_id: node_id(NODE),
            roles: self.roles,
            is_cluster_formed: true,
            is_loss_accepted: false,
            has_manual_vote: false,
        };
        let copies = Err("not read".to_owned());
        ReplacementObservation { node, pod, disks: Vec::new(), is_claim_missing: false, copies, stop_blocker: None }
    }

    fn read_claims(&self, observed: &mut ReplacementObservation) {
        observed.is_claim_missing = self.claims.iter().any(Option::is_none);
        for claim in self.claims.iter().flatten() {
            let place = match self.required_machine(claim).map(|machine| self.reported_power(machine)) {
                None | Some(MachinePower::On) => DiskPlace::Reachable,
                Some(MachinePower::Unknown) => DiskPlace::OnUnknownMachine("0".to_owned()),
                Some(MachinePower::Off) => DiskPlace::OnLostMachine("0".to_owned()),
            };
            let owner = if claim.is_deleted { DiskOwner::DeletedClaim } else { DiskOwner::Claim };
            observed.disks.push(NodeDisk { name: "data".to_owned(), uid: uid(claim.uid), owner, place });
        }
    }

    fn required_machine(&self, claim: &Claim) -> Option<usize> {
        claim.machine.filter(|_| self.fault != Fault::LostMachineWithNetworkVolumes)
    }

    /// A broker has dedicated controllers, which do not fail.
    fn read_copies(&self) -> Result<CopyReport, String> {
        let is_alive = self.is_up[NODE] && self.defect != Some(Defect::ContactIsHidden);
        let mut metadata = MetadataCopies {
            voters: node_ids(|_| true),
            holders: node_ids(|index| self.is_up[index] && self.records[index] >= self.committed),
            is_node_fetching: is_alive,
        };
        if !self.roles.is_controller() {
            metadata.voters = BTreeSet::from([node_id(9)]);
            metadata.holders = metadata.voters.clone();
        } else if node_ids(|index| self.is_up[index]).len() < 2 {
            return Err("there is no leader".to_owned());
        }
        let mut partitions = PartitionCopies { is_node_unfenced: is_alive, ..PartitionCopies::default() };
        let isr: Vec<NodeId> = node_ids(|index| self.is_in_sync[index]).into_iter().collect();
        let leader = node_ids(|index| self.is_in_sync[index] && self.is_up[index]).first().copied();
        let partition = TopicPartitionInfo { index: 0, leader, replicas: (0..3).map(node_id).collect(), isr };
        let query = CopyQuery { node_id: node_id(NODE), is_broker: true, leaving: BTreeSet::new() };
        if self.defect != Some(Defect::PartitionsAreHidden) {
            partitions.add(&query, &node_ids(|index| self.is_up[index]), "orders", &partition);
        }
        if !self.roles.is_broker() {
            partitions = PartitionCopies::default();
        }
        Ok(CopyReport { metadata, partitions: Some(partitions) })
    }

    fn pass_time(&mut self) {
        self.tick += 1;
        match (self.fault, self.tick) {
            (Fault::LostMachine | Fault::LostMachineWithNetworkVolumes | Fault::EarlyTaint, TAINT_TICK) => {
                self.power = MachinePower::Off;
            }
            (Fault::EarlyTaint, CALM_TICK) => self.kafkas.retain(|(_, machine)| *machine != 0),
            (Fault::CutOff, CALM_TICK) => self.power = MachinePower::On,
            _ => {}
        }
        self.run_controllers();
        self.run_kubelet();
        self.require(self.kafkas.len() <= 1, "two Kafkas have one id");
        self.replicate();
    }

    /// The protection of claims, the garbage collector of pods, the StatefulSet and the scheduler.
    fn run_controllers(&mut self) {
        let is_scheduled = self.pod.as_ref().is_some_and(|pod| pod.machine.is_some());
        for claim in &mut self.claims {
            claim.take_if(|claim| claim.is_deleted && !is_scheduled && self.random.happens_per_mille(300));
        }
        if !self.random.happens_per_mille(400) {
            return;
        }
        let is_deleted = |claim: &Option<Claim>| claim.as_ref().is_none_or(|claim| claim.is_deleted);
        match self.pod.clone() {
            None => {
                // The StatefulSet may not have noticed that a claim is being deleted.
                for index in 0..self.claims.len() {
                    self.last_uid += 1;
                    self.claims[index].get_or_insert(Claim { uid: self.last_uid, machine: None, is_deleted: false });
                }
                self.last_uid += 1;
                self.pod =
                    Some(Pod { uid: self.last_uid, machine: None, is_deleted: false, process: NodeProcess::Starting });
            }
            Some(Pod { machine: None, is_deleted: true, .. }) => self.pod = None,
            Some(Pod { machine: Some(0), is_deleted, .. }) if self.power == MachinePower::Off => {
                self.pod.take_if(|_| is_deleted || self.random.happens_per_mille(100));
            }
            Some(pod @ Pod { machine: None, .. }) if !self.claims.iter().any(is_deleted) => {
                let required = self.claims.iter().flatten().find_map(|claim| self.required_machine(claim));
                let machine = required.unwrap_or(1);
                if self.power_of(machine) == MachinePower::On {
                    self.claims.iter_mut().flatten().for_each(|claim| claim.machine = Some(machine));
                    self.pod = Some(Pod { machine: Some(machine), ..pod });
                }
            }
            Some(_) => {}
        }
    }

    fn run_kubelet(&mut self) {
        let Some(pod @ Pod { machine: Some(machine), .. }) = self.pod.clone() else { return };
        if self.power_of(machine) != MachinePower::On || !self.random.happens_per_mille(400) {
            return;
        }
        if pod.is_deleted {
            self.kafkas.retain(|(uid, _)| *uid != pod.uid);
            self.pod = None;
        } else if pod.process == NodeProcess::Starting {
            let has_old_disk = self.claims[0].as_ref().is_some_and(|claim| claim.uid == 1);
            if has_old_disk && self.fault == Fault::BrokenDisk {
                self.pod = Some(Pod { process: NodeProcess::Refused, ..pod });
                return;
            }
            if !has_old_disk || self.fault == Fault::EmptiedDisk {
                // `init` waits until Kafka has noticed the end of the old process. Its check for a process that still
                // runs is left out, so that only the command prevents a second one.
                if self.is_in_sync[NODE] && self.kafkas.is_empty() {
                    return;
                }
                self.records[NODE] = 0;
            }
            self.kafkas.push((pod.uid, machine));
            self.pod = Some(Pod { process: NodeProcess::Running, ..pod });
        }
    }

    /// A broker commits alone, and a controller with a majority. A node that is down leaves the replicas in sync late.
    fn replicate(&mut self) {
        let is_cut_off = self.fault == Fault::CutOff && self.tick < CALM_TICK;
        self.is_up[NODE] = self.kafkas.iter().any(|(_, machine)| *machine != 0 || !is_cut_off);
        for index in 1..3 {
            if self.random.happens_per_mille(150) {
                self.is_up[index] = self.tick >= CALM_TICK || !self.is_up[index];
            }
        }
        // A last copy on a disk that is gone has no remedy, so the node only leads alone while it runs on its disk.
        let may_lead_alone = self.fault == Fault::FailingDisk && self.deleted_claims == 0;
        let has_other_leader = (1..3).any(|index| self.is_up[index] && self.is_in_sync[index]);
        let leads_alone = may_lead_alone && self.is_in_sync[NODE];
        if !has_other_leader && !leads_alone {
            (1..3).for_each(|index| self.is_up[index] |= self.is_in_sync[index]);
        }
        let has_leader = (0..3).any(|index| self.is_up[index] && self.is_in_sync[index]);
        for index in 0..3 {
            if has_leader && self.random.happens_per_mille(400) {
                self.is_in_sync[index] = self.is_up[index];
            }
        }
        let in_sync: Vec<usize> = (0..3).filter(|index| self.is_in_sync[*index]).collect();
        let has_majority = in_sync.len() >= 2 || !self.roles.is_controller();
        if has_majority && in_sync.iter().all(|index| self.is_up[*index]) {
            self.committed += 1;
        }
        in_sync.into_iter().filter(|index| self.is_up[*index]).for_each(|index| self.records[index] = self.committed);
    }
}

fn worlds(seed: u64) -> impl Iterator<Item = (u64, World)> {
    let count = if is_full_size() { 2000 } else { 96 };
    let faults = FAULTS.into_iter().cycle();
    (0..count).zip(faults).map(move |(number, fault)| (number, World::new(SeededRandom::new(seed, number), fault)))
}

#[test]
fn replacement_survives_an_interruption_at_every_step() {
    for seed in seeds() {
        let mut interruptions = 0;
        for (number, world) in worlds(seed) {
            let mut complete = world.clone();
            assert_eq!(complete.run(), Ok(()), "seed {seed}, world {number}: {complete:?}");
            for interrupt_at in 1..=complete.command_steps {
                let mut world = World { interrupt_at, ..world.clone() };
                assert_eq!(world.run(), Ok(()), "seed {seed}, world {number}, step {interrupt_at}: {world:?}");
                interruptions += 1;
            }
        }
        println!("{interruptions} interruptions");
        assert!(interruptions >= 2000, "{interruptions} interruptions");
    }
}

#[test]
fn replacement_with_a_wrong_input_breaks_its_rule() {
    for (defect, want) in [
        (Defect::NotReadyCountsAsOff, "an intact or new disk is deleted"),
        (Defect::ContactIsHidden, "two Kafkas have one id"),
        (Defect::PartitionsAreHidden, "the last copy is deleted"),
        (Defect::PartitionsAreHidden, "the command ends before the node has caught up"),
        (Defect::PresentDiskIsNamed, "an intact or new disk is deleted"),
    ] {
        let all = (0..200).flat_map(worlds);
        let mut violations = all.filter_map(|(_, world)| World { defect: Some(defect), ..world }.run().err());
        assert!(violations.any(|violation| violation == want), "{defect:?} never causes: {want}");
    }
}
