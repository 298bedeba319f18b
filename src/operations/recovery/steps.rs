//! Derives the next step of a recovery from its record and from the reports of the nodes.
//!
//! Nothing else is remembered, and each step can be repeated. So a second run continues where the first one stopped.

use std::collections::BTreeSet;

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, ReportedError};
use crate::kafka::NodeId;
use crate::operations::recovery::messages::{NodePhase, QuorumLeader, SeedPiece};
use crate::operations::recovery::plan::{
    RecoveryNode, RecoveryPlan, RecoverySettings, names_of, plan_recovery, pod_names,
};
use crate::state::{RecoveryPreparation, RecoveryRecord, RecoveryStage, SeedPlan, StartedRecovery};

/// What a confirmed command would do.
#[derive(Debug, Clone)]
pub enum RecoveryAssessment {
    New(RecoveryPlan),
    /// It continues the recovery in the record.
    Unfinished,
}

#[derive(Debug)]
pub(crate) enum RecoveryStep {
    /// With what it waits for.
    Wait(String),
    /// With what the new record means.
    Store(RecoveryRecord, String),
    /// Sends the record to these waiting nodes.
    Notify(BTreeSet<NodeId>),
    Restart(BTreeSet<NodeId>),
    /// Restarts these nodes, so that none of them runs on without `init`, and then stores the record.
    GiveUp(BTreeSet<NodeId>, RecoveryRecord),
    Seed {
        source: NodeId,
        pieces: Vec<SeedPiece>,
        controller: NodeId,
    },
    /// Elects leaders of partitions. The inner step follows if all have one.
    AfterElections(Box<RecoveryStep>),
    /// Stores a record without the recovery, because it is not needed.
    Cancel(RecoveryRecord, ReportedError),
    Complete,
}

struct RecoveryState<'a> {
    record: &'a RecoveryRecord,
    nodes: &'a [RecoveryNode],
    settings: &'a RecoverySettings,
}

/// A recovery whose new quorum has been lost too is replaced by a new one.
pub fn assess(
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
) -> Result<RecoveryAssessment, ReportedError> {
    match plan_recovery(record, nodes, settings) {
        Ok(plan) if record.preparing.is_none() => Ok(RecoveryAssessment::New(plan)),
        Err(refusal) if !record.is_unfinished() => Err(refusal),
        Ok(_) | Err(_) => Ok(RecoveryAssessment::Unfinished),
    }
}

pub(crate) fn next_step(
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
) -> Result<RecoveryStep, ReportedError> {
    let state = RecoveryState { record, nodes, settings };
    let is_behind = |node: &RecoveryNode| matches!(node.phase(), Some(NodePhase::Waiting { revision }) if revision < record.revision);
    let behind = state.select(is_behind);
    if !behind.is_empty() {
        return Ok(RecoveryStep::Notify(behind));
    }
    if let Some(step) = state.give_up() {
        return Ok(step);
    }
    match (&record.preparing, &record.current) {
        (Some(RecoveryPreparation::Stopping), _) => state.stopping(),
        (Some(RecoveryPreparation::Seeding(plan)), _) => state.seeding(plan),
        (None, Some(current)) => Ok(state.started(current)),
        (None, None) => Ok(RecoveryStep::Complete),
    }
}

impl RecoveryState<'_> {
    /// The nodes that the person has named since the last change of the record.
    fn give_up(&self) -> Option<RecoveryStep> {
        let seeded = self.record.unfinished_plan().map(|plan| &plan.controllers);
        let is_new = |node: &RecoveryNode| {
            let is_in_use = node.report.is_ok() && seeded.is_some_and(|seeded| seeded.contains(&node.node_id));
            self.settings.without.contains(&node.node_id) && !self.is_given_up(node) && !is_in_use
        };
        let named = self.select(is_new);
        if named.is_empty() || !self.record.is_unfinished() {
            return None;
        }
        let restarted = self.select(|node| is_new(node) && !node.is_waiting());
        // This is recorded, because a node that restarts cannot be told from one that is away.
        let awaited = self.select(|node| is_new(node) && node.has_data_beside_defect());
        let record = self.record.changed(|record| {
            record.given_up.extend(named);
            record.awaited_brokers.extend(awaited);
        });
        Some(RecoveryStep::GiveUp(restarted, record))
    }

    fn stopping(&self) -> Result<RecoveryStep, ReportedError> {
        let plan = plan_recovery(self.record, self.nodes, self.settings);
        if let Err(refusal) = &plan
            && matches!(refusal.reason(), Reason::RecoveryLeaderExists | Reason::RecoveryMajorityIntact)
        {
            return Ok(RecoveryStep::Cancel(self.record.changed(|record| record.preparing = None), refusal.clone()));
        }
        match self.stop_nodes() {
            Some(step) => Ok(step),
            None => Ok(self.store_plan(plan?)),
        }
    }

    /// `None` when no copy can change any more.
    fn stop_nodes(&self) -> Option<RecoveryStep> {
        let running = self.select(|node| match node.phase() {
            None | Some(NodePhase::Waiting { .. }) => false,
            // A new pod has no back-off. But one with a broken disk would fail again and again.
            Some(NodePhase::InitFailed) => !self.is_given_up(node),
            Some(NodePhase::Running | NodePhase::ControllerOnly) => !node.keeps_running(),
        });
        if !running.is_empty() {
            return Some(RecoveryStep::Restart(running));
        }
        if let Some(step) = self.wait_for_reports() {
            return Some(step);
        }
        let mut reports = self.nodes.iter().filter_map(|node| node.report.as_ref().ok());
        let controller = reports.find_map(|report| report.running_controllers.first())?;
        Some(RecoveryStep::Wait(format!("controller {controller} still accepts connections, and must be stopped")))
    }

    fn store_plan(&self, RecoveryPlan { seed, .. }: RecoveryPlan) -> RecoveryStep {
        let source = names_of(self.nodes, &BTreeSet::from([seed.source]));
        let message =
            format!("the seed is the metadata log of {source} ({}); the new epoch is {}", seed.position, seed.epoch);
        let awaited = self.select(|node| self.is_given_up(node) && node.has_data_beside_defect());
        let record = self.record.changed(|record| {
            record.awaited_brokers.extend(awaited);
            record.given_up.retain(|node_id| !seed.controllers.contains(node_id));
            record.preparing = Some(RecoveryPreparation::Seeding(seed));
        });
        RecoveryStep::Store(record, message)
    }

    fn seeding(&self, plan: &SeedPlan) -> Result<RecoveryStep, ReportedError> {
        if let Some(step) = self.stop_nodes() {
            return Ok(step);
        }
        let is_seeded = |node: &RecoveryNode| node.intact_copy().is_some_and(|copy| copy.position.epoch == plan.epoch);
        let seeded = self.select(is_seeded);
        // The source is last, because the seed replaces its copy.
        let Some(controller) = plan.controllers.difference(&seeded).min_by_key(|node_id| **node_id == plan.source)
        else {
            let record = self.record.changed(|record| {
                record.preparing = None;
                record.current = Some(StartedRecovery { plan: plan.clone(), stage: RecoveryStage::Starting });
            });
            return Ok(RecoveryStep::Store(record, format!("starting {}", names_of(self.nodes, &plan.controllers))));
        };
        let source = self.nodes.iter().find(|node| node.node_id == plan.source);
        let seed = source.and_then(RecoveryNode::intact_copy).filter(|copy| copy.position == plan.position);
        match seed {
            Some(seed) if self.select(RecoveryNode::is_waiting).is_superset(&plan.controllers) => {
                Ok(RecoveryStep::Seed { source: plan.source, pieces: seed.pieces.clone(), controller: *controller })
            }
            // Another disk or node was lost. No controller has started with this plan, so a new one can replace it.
            Some(_) | None => Ok(self.store_plan(plan_recovery(self.record, self.nodes, self.settings)?)),
        }
    }

    fn started(&self, StartedRecovery { plan, stage }: &StartedRecovery) -> RecoveryStep {
        let store = |stage, message: String| RecoveryStep::Store(self.record.at_stage(stage), message);
        let leaders = self.nodes.iter().filter_map(|node| node.report.as_ref().ok()?.leader.as_ref());
        let leader = leaders.filter(|leader| leader.epoch >= plan.epoch).max_by_key(|leader| leader.epoch);
        match (stage, leader) {
            (RecoveryStage::Complete, _) => RecoveryStep::Complete,
            (_, None) => self.wait_for_reports().unwrap_or_else(|| {
                let failed = self.nodes.iter().find(|node| node.phase() == Some(NodePhase::InitFailed));
                let cause = failed.map(|node| format!(", and init of {} has failed", node.pod)).unwrap_or_default();
                RecoveryStep::Wait(format!("the quorum has no leader yet{cause}{}", self.named_in_vain(plan)))
            }),
            (RecoveryStage::Starting, Some(QuorumLeader { node_id, epoch, .. })) => {
                store(RecoveryStage::Electing, format!("node {node_id} is the leader in epoch {epoch}"))
            }
            (RecoveryStage::Electing, Some(_)) => {
                let message = "every partition with a running replica has a leader; starting the other nodes";
                RecoveryStep::AfterElections(Box::new(store(RecoveryStage::Joining, message.to_owned())))
            }
            (RecoveryStage::Joining, Some(leader)) => self
                .joining(leader)
                .unwrap_or_else(|| store(RecoveryStage::Complete, "all nodes have joined".to_owned())),
        }
    }

    /// The end of a message on the controllers that `give_up` keeps; empty if there are none.
    fn named_in_vain(&self, plan: &SeedPlan) -> String {
        let is_kept = |node: &RecoveryNode| plan.controllers.contains(&node.node_id) && node.report.is_ok();
        let kept = self.select(|node| is_kept(node) && self.settings.without.contains(&node.node_id));
        if kept.is_empty() {
            return String::new();
        }
        format!(
            "; --without does not give up a controller that has the seed and responds ({}); if it cannot start, \
             repair it or replace its disk, and run the command again",
            names_of(self.nodes, &kept)
        )
    }

    /// `None` when all nodes run with their roles and votes.
    fn joining(&self, leader: &QuorumLeader) -> Option<RecoveryStep> {
        let without_broker = self.select(|node| node.phase() == Some(NodePhase::ControllerOnly));
        if !without_broker.is_empty() {
            // Their disks are formatted, so `init` does not check their partitions.
            return Some(RecoveryStep::AfterElections(Box::new(RecoveryStep::Restart(without_broker))));
        }
        if let Some(step) = self.wait_for_reports() {
            return Some(step);
        }
        let expected = || self.nodes.iter().filter(|node| !self.is_given_up(node));
        let in_init = pod_names(expected().filter(|node| node.phase() != Some(NodePhase::Running)));
        if !in_init.is_empty() {
            return Some(RecoveryStep::Wait(format!("init of {in_init} has not succeeded yet")));
        }
        let controllers = expected().filter(|node| self.settings.controllers.contains(&node.node_id));
        let observers = pod_names(controllers.filter(|node| !leader.voters.contains(&node.node_id)));
        if self.settings.adds_voters && !observers.is_empty() {
            return Some(RecoveryStep::Wait(format!("the voters do not include {observers} yet")));
        }
        None
    }

    fn wait_for_reports(&self) -> Option<RecoveryStep> {
        let mut expected = self.nodes.iter().filter(|node| !self.is_given_up(node));
        let (pod, cause) = expected.find_map(|node| Some((&node.pod, node.report.as_ref().err()?)))?;
        Some(RecoveryStep::Wait(format!("{pod}: {}", BoundedText::new(cause))))
    }

    fn is_given_up(&self, node: &RecoveryNode) -> bool {
        self.record.given_up.contains(&node.node_id)
    }

    fn select(&self, is_selected: impl Fn(&RecoveryNode) -> bool) -> BTreeSet<NodeId> {
        self.nodes.iter().filter(|node| is_selected(node)).map(|node| node.node_id).collect()
    }
}
