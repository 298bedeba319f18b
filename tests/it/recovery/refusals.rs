//! The plan for three controllers and a broker, its refusals, and what `doctor` makes of them.

use std::collections::BTreeSet;

use kraftlet::base::{HasReason, Reason};
use kraftlet::cluster::ProcessRoles;
use kraftlet::kafka::{NodeId, Uuid};
use kraftlet::operations::recovery::{
    DiskReport, IntactCopy, MetadataCopy, NodePhase, NodeReport, QuorumLeader, RecoveryAssessment, RecoveryNode,
    RecoverySettings, assess, check_lost_quorum, render_plan,
};
use kraftlet::state::{LogPosition, RecoveryRecord};

struct Loss {
    nodes: Vec<RecoveryNode>,
    settings: RecoverySettings,
}

fn node_id(id: i32) -> NodeId {
    NodeId::try_from(id).unwrap()
}

fn intact(epoch: i32, end_offset: i64) -> MetadataCopy {
    let position = LogPosition { epoch, end_offset };
    let voters = (0..3).map(|id| (node_id(id), Uuid([1; 16]))).collect();
    MetadataCopy::Intact(IntactCopy { position, written_at_ms: 60_000, voters, pieces: Vec::new() })
}

impl Loss {
    /// Two controllers of a dynamic quorum have empty disks.
    fn new() -> Self {
        let copies = [intact(3, 100), MetadataCopy::Empty, MetadataCopy::Empty, intact(3, 90)];
        let node = |(id, copy)| {
            let directory_id = Some(Uuid([1; 16]));
            let disk = DiskReport {
                copy,
                directory_id,
                election_epoch: 7,
                has_data: id == 3,
                is_outdated: false,
                remaining_partitions: None,
                copied_from: None,
                partitions_changed_at_ms: None,
            };
            let report =
                NodeReport { phase: NodePhase::Running, disk, running_controllers: BTreeSet::new(), leader: None };
            let roles = if id == 3 { ProcessRoles::Broker } else { ProcessRoles::Controller };
            RecoveryNode { node_id: node_id(id), pod: format!("node-{id}"), roles, report: Ok(report) }
        };
        let settings = RecoverySettings {
            read_at: std::time::SystemTime::UNIX_EPOCH,
            kafka_version: "4.4.0".parse().unwrap(),
            is_dynamic: true,
            controllers: (0..3).map(node_id).collect(),
            adds_voters: true,
            loss_accepted: Vec::new(),
            without: BTreeSet::new(),
        };
        Self { nodes: (0..).zip(copies).map(node).collect(), settings }
    }

    fn report(&mut self, index: usize) -> &mut NodeReport {
        self.nodes[index].report.as_mut().unwrap()
    }

    fn set(&mut self, index: usize, copy: MetadataCopy) -> &mut Self {
        self.report(index).disk.copy = copy;
        self
    }

    fn outdated(&mut self, index: usize) -> &mut Self {
        self.report(index).disk.is_outdated = true;
        self.set(index, intact(3, 50))
    }

    fn away(&mut self, index: usize) -> &mut Self {
        self.nodes[index].report = Err("no pod".to_owned());
        self
    }

    fn without(&mut self, id: i32) -> &mut Self {
        self.settings.without.insert(node_id(id));
        self
    }

    /// `want` is the pod with the seed, or the refusal. `finding` is that of `doctor`.
    #[track_caller]
    fn check(&self, want: Result<&str, Reason>, finding: Option<Reason>) {
        let record = RecoveryRecord::empty(&"q0vKzSbHQm6oXGrJv8mYmA".parse().unwrap());
        let assessment = assess(&record, &self.nodes, &self.settings);
        match (&assessment, want) {
            (Ok(RecoveryAssessment::New(plan)), Ok(pod)) => {
                let text = render_plan(plan, &self.nodes, &self.settings);
                assert!(text.starts_with(&format!("Seed: the metadata log of {pod} ")), "{text}");
            }
            (found, _) => assert_eq!(found.as_ref().map(|_| "a plan").map_err(|refusal| refusal.reason()), want),
        }
        let found = check_lost_quorum(&assessment, &self.nodes);
        assert_eq!(found.map(|found| found.reason), finding.map(Into::into));
    }
}

const NEEDED: Option<Reason> = Some(Reason::RecoveryNeeded);

#[test]
fn seed_is_the_greatest_position_by_epoch_first() {
    Loss::new().check(Ok("node-0"), NEEDED);
    Loss::new().set(3, intact(3, 101)).check(Ok("node-3"), NEEDED);
    Loss::new().set(3, intact(4, 90)).check(Ok("node-3"), NEEDED);
    Loss::new().set(0, MetadataCopy::Empty).check(Ok("node-3"), NEEDED);
    Loss::new().without(0).check(Ok("node-0"), NEEDED);
    Loss::new().set(0, MetadataCopy::Empty).set(3, MetadataCopy::Empty).check(Err(Reason::RecoverySeedMissing), None);
}

#[test]
fn quorum_that_is_not_lost_is_refused() {
    let mut loss = Loss::new();
    loss.report(3).leader = Some(QuorumLeader { node_id: node_id(1), epoch: 3, voters: BTreeSet::new() });
    loss.check(Err(Reason::RecoveryLeaderExists), None);
    let mut loss = Loss::new();
    let only_down = Reason::RecoveryMajorityIntact;
    loss.set(1, intact(2, 50)).away(2).without(1).check(Err(only_down), Some(only_down));
    // An observer with a new disk has no vote.
    loss.report(1).disk.directory_id = Some(Uuid([2; 16]));
    loss.without(2).check(Ok("node-0"), NEEDED);
}

#[test]
fn each_copy_that_cannot_be_used_must_be_named() {
    let unreadable = Reason::RecoveryCopyUnreadable;
    let mut loss = Loss::new();
    loss.away(1).set(3, MetadataCopy::Unreadable("EIO".to_owned())).check(Err(unreadable), Some(unreadable));
    loss.without(1).check(Err(unreadable), Some(unreadable));
    loss.without(3).check(Ok("node-0"), NEEDED);
    let damaged =
        |end_offset| MetadataCopy::Damaged { position: LogPosition { epoch: 3, end_offset }, defect: String::new() };
    let mut loss = Loss::new();
    loss.set(3, damaged(100)).check(Ok("node-0"), NEEDED);
    loss.set(3, damaged(101)).check(Err(Reason::RecoverySeedDamaged), NEEDED);
    loss.without(3).check(Ok("node-0"), NEEDED);
}

#[test]
fn old_backup_is_refused() {
    let mut loss = Loss::new();
    loss.set(3, MetadataCopy::Empty).report(3).disk.partitions_changed_at_ms = Some(61_000);
    loss.check(Ok("node-0"), NEEDED);
    loss.report(3).disk.partitions_changed_at_ms = Some(120_000);
    loss.without(3).check(Err(Reason::RecoverySeedOutdated), NEEDED);
}

#[test]
fn what_cannot_be_recovered_is_refused_beforehand() {
    let unsupported = Err(Reason::RecoveryUnsupported);
    let mut loss = Loss::new();
    loss.settings.kafka_version = "3.8.1".parse().unwrap();
    loss.check(unsupported, NEEDED);
    let mut loss = Loss::new();
    loss.settings.is_dynamic = false;
    loss.check(unsupported, NEEDED);
    let mut loss = Loss::new();
    loss.report(3).disk.election_epoch = i32::MAX - 1;
    loss.check(unsupported, NEEDED);
    let mut loss = Loss::new();
    loss.away(0).away(1).away(2).without(0).without(1).without(2);
    loss.check(Err(Reason::RecoveryControllersMissing), NEEDED);
}

#[test]
fn outdated_voters_are_lost_unless_all_disks_are_old() {
    Loss::new().outdated(1).outdated(2).check(Ok("node-0"), NEEDED);
    Loss::new().outdated(0).outdated(1).outdated(2).check(Ok("node-3"), NEEDED);
    let unread = Reason::RecoveryCopyUnreadable;
    Loss::new().outdated(1).away(2).check(Err(unread), Some(unread));
    Loss::new().outdated(1).away(2).without(2).check(Ok("node-0"), NEEDED);
    let startable = Reason::RecoveryMajorityIntact;
    Loss::new().outdated(1).set(2, intact(3, 80)).check(Err(startable), Some(startable));
    Loss::new().outdated(0).outdated(1).outdated(2).outdated(3).check(Err(startable), Some(startable));
}
