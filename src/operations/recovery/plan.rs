//! Chooses the seed and the controllers that get it, or refuses the recovery.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError};
use crate::cluster::{Cluster, MembershipMode, ProcessRoles, QuorumVoters};
use crate::kafka::{KafkaVersion, NodeId};
use crate::operations::recovery::messages::{IntactCopy, MetadataCopy, NodePhase, NodeReport};
use crate::quorum::majority;
use crate::state::{RecoveryPreparation, RecoveryRecord, SeedPlan};

/// A node of the cluster, with its report or why there is none.
#[derive(Debug, Clone)]
pub struct RecoveryNode {
    pub node_id: NodeId,
    pub pod: String,
    pub roles: ProcessRoles,
    pub report: Result<NodeReport, String>,
}

/// What a recovery needs of the settings and of the command line.
#[derive(Debug, Clone)]
pub struct RecoverySettings {
    pub kafka_version: KafkaVersion,
    pub is_dynamic: bool,
    pub controllers: BTreeSet<NodeId>,
    /// Whether the agents add the controllers to the voters of a dynamic quorum.
    pub adds_voters: bool,
    /// The pods in `storage.formatEmptyDiskOf`.
    pub loss_accepted: Vec<String>,
    pub read_at: SystemTime,
    /// The nodes that the person gives up.
    pub without: BTreeSet<NodeId>,
}

#[derive(Debug, Clone)]
pub struct RecoveryPlan {
    pub(crate) seed: SeedPlan,
    /// The time of the seed's last batch.
    pub(crate) written_at_ms: i64,
}

/// The new epoch must be above those of nodes that cannot be read too. Without pre-vote (Kafka 3.9), a voter that runs
/// alone raises its epoch about once a second. An epoch has 31 bits, which leaves room for 2,000 recoveries.
const EPOCH_MARGIN: i32 = 1_000_000;

/// For different clocks, and for the time that a broker needs to apply a record.
const CLOCK_TOLERANCE_MS: i64 = 10_000;

impl RecoverySettings {
    pub fn new(cluster: &Cluster, without: BTreeSet<NodeId>, now: SystemTime) -> Self {
        let listed = cluster.format_empty_disk_of.iter().map(|entry| entry.pod.clone());
        let controllers = cluster.nodes(None).into_iter().filter(|node| node.pool.roles.is_controller());
        Self {
            kafka_version: cluster.kafka_version,
            is_dynamic: cluster.quorum != QuorumVoters::Static,
            controllers: controllers.map(|node| node.node_id).collect(),
            adds_voters: cluster.membership.controllers == MembershipMode::Auto,
            loss_accepted: listed.filter(|pod| cluster.accepts_loss_of(pod, now)).collect(),
            read_at: now,
            without,
        }
    }
}

impl RecoveryNode {
    pub(crate) fn phase(&self) -> Option<NodePhase> {
        self.report.as_ref().ok().map(|report| report.phase)
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.phase(), Some(NodePhase::Waiting { .. }))
    }

    pub(crate) fn copy(&self) -> Option<&MetadataCopy> {
        self.report.as_ref().ok().map(|report| &report.disk.copy)
    }

    pub(crate) fn intact_copy(&self) -> Option<&IntactCopy> {
        self.copy()?.intact()
    }

    /// A broker with an intact copy follows the new leader without a restart, because no copy is longer than the seed.
    pub(crate) fn keeps_running(&self) -> bool {
        self.roles == ProcessRoles::Broker && self.phase() == Some(NodePhase::Running) && self.intact_copy().is_some()
    }

    /// Whether it responds, and has partitions beside a copy that cannot be used.
    pub(crate) fn has_data_beside_defect(&self) -> bool {
        self.has_data() && matches!(self.copy(), Some(MetadataCopy::Damaged { .. } | MetadataCopy::Unreadable(_)))
    }

    pub(super) fn has_data(&self) -> bool {
        self.report.as_ref().is_ok_and(|report| report.disk.has_data)
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.report.as_ref().is_ok_and(|report| report.disk.is_outdated)
    }

    /// `None` unless `init` has refused an empty log directory.
    pub(crate) fn remaining_partitions(&self) -> Option<&BTreeSet<String>> {
        self.report.as_ref().ok()?.disk.remaining_partitions.as_ref()
    }

    pub(crate) fn waits_with_lost_disk(&self) -> bool {
        self.is_outdated() || self.remaining_partitions().is_some()
    }

    /// Why the position of its copy is unknown.
    pub(crate) fn unreadable_cause(&self) -> Option<&str> {
        match self.report.as_ref().map(|report| &report.disk.copy) {
            Err(cause) | Ok(MetadataCopy::Unreadable(cause)) => Some(cause),
            Ok(MetadataCopy::Empty | MetadataCopy::Intact(_) | MetadataCopy::Damaged { .. }) => None,
        }
    }
}

/// Plans a recovery from the reports of all nodes.
pub(super) fn plan_recovery(
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
) -> Result<RecoveryPlan, ReportedError> {
    let mut named = settings.without.clone();
    if record.preparing.is_some() {
        named.extend(&record.given_up);
    }
    check_no_leader(nodes)?;
    // Controllers with a seed that was not used yet must not count as a majority.
    if !matches!(record.preparing, Some(RecoveryPreparation::Seeding(_))) {
        check_majority_lost(record, nodes, settings)?;
    }
    check_all_copies_read(nodes, &named)?;
    let (source, seed) = choose_seed(nodes, &named)?;
    check_supported(seed, settings)?;
    check_seed_is_current(nodes, source, seed)?;
    let has_current_data = nodes.iter().any(|node| node.has_data() && !node.is_outdated());
    let is_empty_broker = |node: &&RecoveryNode| {
        let lacks_data = !node.has_data() || (node.is_outdated() && has_current_data);
        node.roles.is_broker() && node.report.is_ok() && lacks_data && !node.keeps_running()
    };
    let mut empty_brokers: BTreeSet<_> = nodes.iter().filter(is_empty_broker).map(|node| node.node_id).collect();
    empty_brokers.extend(record.unfinished_plan().iter().flat_map(|plan| &plan.empty_brokers));
    let plan = SeedPlan {
        epoch: next_epoch(record, nodes)?,
        source: source.node_id,
        position: seed.position,
        controllers: choose_controllers(nodes, settings, &named)?,
        empty_brokers,
    };
    Ok(RecoveryPlan { seed: plan, written_at_ms: seed.written_at_ms })
}

/// The brokers whose partitions get elections although the quorum has a leader: those whose `init` refuses an empty or
/// outdated disk, or else those of `--without`.
pub(crate) fn lost_beside_leader(
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
) -> Result<BTreeSet<NodeId>, ReportedError> {
    if record.is_unfinished() || check_no_leader(nodes).is_ok() {
        return Ok(BTreeSet::new());
    }
    let brokers = nodes.iter().filter(|node| node.roles.is_broker());
    let is_named = |node: &&RecoveryNode| settings.without.contains(&node.node_id);
    let waiting = Vec::from_iter(brokers.clone().filter(|node| node.waits_with_lost_disk()));
    let unconfirmed = waiting.iter().filter(|node| !node.is_outdated() && !is_named(node));
    let flags = String::from_iter(unconfirmed.map(|node| format!(" --without {}", node.pod)));
    if waiting.len() > 1 && !flags.is_empty() {
        let message = format!(
            "several brokers are waiting ({}), and an empty disk may only lack its mount. If the disks are lost, add{flags}",
            pod_names(waiting)
        );
        return Err(ReportedError::new(Reason::EmptyDiskPartitionsAtRisk, message));
    }
    let lost = if waiting.is_empty() { brokers.filter(is_named).collect() } else { waiting };
    Ok(lost.iter().map(|node| node.node_id).collect())
}

/// The names of these nodes, for a message.
pub(crate) fn pod_names<'a>(nodes: impl IntoIterator<Item = &'a RecoveryNode>) -> String {
    nodes.into_iter().map(|node| node.pod.as_str()).collect::<Vec<_>>().join(", ")
}

/// The same by their ids.
pub(crate) fn names_of(nodes: &[RecoveryNode], node_ids: &BTreeSet<NodeId>) -> String {
    pod_names(nodes.iter().filter(|node| node_ids.contains(&node.node_id)))
}

fn check_no_leader(nodes: &[RecoveryNode]) -> Result<(), ReportedError> {
    let reported = nodes.iter().find_map(|node| Some((&node.pod, node.report.as_ref().ok()?.leader.as_ref()?)));
    let Some((pod, leader)) = reported else { return Ok(()) };
    let message = format!(
        "the quorum is not lost: {pod} reports that node {} is the leader in epoch {}",
        leader.node_id, leader.epoch
    );
    Err(ReportedError::new(Reason::RecoveryLeaderExists, message))
}

/// A voter can start if it has an intact copy of the present history, and in a dynamic quorum also its directory id.
/// An outdated copy only counts if no node can have a current one, as after a restore of all disks.
fn check_majority_lost(
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
) -> Result<(), ReportedError> {
    let Some(best) = nodes.iter().filter_map(RecoveryNode::intact_copy).max_by_key(|copy| copy.position) else {
        return Ok(());
    };
    let may_be_current = |node: &RecoveryNode| node.copy() != Some(&MetadataCopy::Empty) && !node.is_outdated();
    let counts_outdated = !nodes.iter().any(may_be_current);
    let can_vote = |node: &&RecoveryNode| {
        let Ok(NodeReport { disk, .. }) = &node.report else { return false };
        let is_voter = match disk.directory_id {
            _ if best.voters.is_empty() => settings.controllers.contains(&node.node_id),
            Some(directory_id) => best.voters.contains(&(node.node_id, directory_id)),
            None => false,
        };
        is_voter
            && (counts_outdated || !disk.is_outdated)
            && disk.copy.intact().is_some_and(|copy| Some(copy.position.epoch) >= record.epoch())
    };
    let able: Vec<_> = nodes.iter().filter(can_vote).collect();
    let voters = if best.voters.is_empty() { settings.controllers.len() } else { best.voters.len() };
    if able.len() < majority(voters) {
        return Ok(());
    }
    let are_restored = able.iter().any(|node| node.is_outdated());
    let advice = if are_restored {
        "confirm their old disks with the command shown in the init container's log"
    } else {
        "start them"
    };
    let message = format!(
        "{} of {voters} voters still have their metadata log ({}), and can elect a leader; {advice}",
        able.len(),
        pod_names(able.iter().copied())
    );
    Err(ReportedError::new(Reason::RecoveryMajorityIntact, message))
}

fn check_all_copies_read(nodes: &[RecoveryNode], named: &BTreeSet<NodeId>) -> Result<(), ReportedError> {
    let is_missing = |node: &&RecoveryNode| node.unreadable_cause().is_some() && !named.contains(&node.node_id);
    let missing: Vec<_> = nodes.iter().filter(is_missing).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let flags: String = missing.iter().map(|node| format!(" --without {}", node.pod)).collect();
    let message = format!(
        "the metadata log of {} cannot be read, and may be the longest; start the nodes that are down, or make sure \
         that they are stopped and add{flags}",
        pod_names(missing)
    );
    Err(ReportedError::new(Reason::RecoveryCopyUnreadable, message))
}

/// Of equal copies an intact one is preferred, and then that of a broker that keeps running.
fn choose_seed<'a>(
    nodes: &'a [RecoveryNode],
    named: &BTreeSet<NodeId>,
) -> Result<(&'a RecoveryNode, &'a IntactCopy), ReportedError> {
    let counted = nodes.iter().filter(|node| node.intact_copy().is_some() || !named.contains(&node.node_id));
    let best = counted.max_by_key(|node| {
        let position = node.copy().and_then(MetadataCopy::position);
        (position, node.intact_copy().is_some(), node.keeps_running(), Reverse(node.node_id))
    });
    match best.and_then(|node| Some((node, node.copy()?))) {
        Some((node, MetadataCopy::Intact(seed))) => Ok((node, seed)),
        Some((RecoveryNode { pod, .. }, MetadataCopy::Damaged { position, defect })) => {
            let message = format!(
                "the longest metadata log, on {pod} ({position}), is damaged: {defect}; to give up the metadata that \
                 only this log has, add --without {pod}"
            );
            Err(ReportedError::new(Reason::RecoverySeedDamaged, message))
        }
        Some((_, MetadataCopy::Empty | MetadataCopy::Unreadable(_))) | None => {
            Err(ReportedError::new(Reason::RecoverySeedMissing, "no node has an intact copy of the metadata log"))
        }
    }
}

fn check_supported(seed: &IntactCopy, settings: &RecoverySettings) -> Result<(), ReportedError> {
    let message = if !settings.kafka_version.is_at_least(3, 9) {
        format!("the settings specify Kafka {}, but a recovery requires 3.9 or newer", settings.kafka_version)
    } else if settings.is_dynamic && seed.voters.is_empty() {
        "the settings specify a dynamic quorum, but the metadata log is from a static quorum; set quorum.type back to \
         static"
            .to_owned()
    } else if !settings.is_dynamic && !seed.voters.is_empty() {
        "the settings specify a static quorum, but the metadata log lists voters; set quorum.type to dynamic".to_owned()
    } else {
        return Ok(());
    };
    Err(ReportedError::new(Reason::RecoveryUnsupported, message))
}

/// The positions show that the seed is as new as each broker with an intact copy. For the others, the times of their
/// partitions must show it: a leader appends a record twice a second, so the seed ends when the quorum was lost.
///
/// An old copy that was restored beside the newer partitions of a broker is intact, and is not detected.
fn check_seed_is_current(
    nodes: &[RecoveryNode],
    source: &RecoveryNode,
    seed: &IntactCopy,
) -> Result<(), ReportedError> {
    for node in nodes {
        let Some(changed_at_ms) = node.report.as_ref().ok().and_then(|report| report.disk.partitions_changed_at_ms)
        else {
            continue;
        };
        let newer_ms = changed_at_ms.saturating_sub(seed.written_at_ms);
        if newer_ms > CLOCK_TOLERANCE_MS {
            let message = format!(
                "the longest metadata log, on {}, ends {} s before the last change to a partition on {}, so it is an \
                 old backup; with this log, Kafka would drop newer topics, and leader epochs would go backwards",
                source.pod,
                newer_ms / 1000,
                node.pod
            );
            return Err(ReportedError::new(Reason::RecoverySeedOutdated, message));
        }
    }
    Ok(())
}

/// A dynamic quorum starts with one voter. The voters of a static one cannot be changed, so all that run get the seed.
fn choose_controllers(
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
    named: &BTreeSet<NodeId>,
) -> Result<BTreeSet<NodeId>, ReportedError> {
    // A node that was named for the defect of its copy can still take another one.
    let is_available = |node: &&RecoveryNode| match node.copy() {
        None => false,
        Some(MetadataCopy::Damaged { .. } | MetadataCopy::Unreadable(_)) => true,
        Some(MetadataCopy::Empty | MetadataCopy::Intact(_)) => !named.contains(&node.node_id),
    };
    let controllers = nodes.iter().filter(|node| settings.controllers.contains(&node.node_id));
    let mut available: Vec<_> = controllers.filter(is_available).collect();
    available.sort_by_key(|node| {
        (named.contains(&node.node_id), !node.has_data(), node.is_outdated(), node.intact_copy().is_none())
    });
    let needed = if settings.is_dynamic { 1 } else { majority(settings.controllers.len()) };
    if available.len() < needed {
        let message = format!(
            "the pods of {} controllers respond, but the new quorum needs {needed}; start more controller pods, which \
             may have empty disks",
            available.len()
        );
        return Err(ReportedError::new(Reason::RecoveryControllersMissing, message));
    }
    let unnamed = available.iter().filter(|node| !named.contains(&node.node_id)).count();
    let count = if settings.is_dynamic { needed } else { needed.max(unnamed) };
    Ok(available.iter().take(count).map(|node| node.node_id).collect())
}

fn next_epoch(record: &RecoveryRecord, nodes: &[RecoveryNode]) -> Result<i32, ReportedError> {
    let disks = nodes.iter().filter_map(|node| node.report.as_ref().ok()).map(|report| &report.disk);
    let of_nodes = disks.flat_map(|disk| [Some(disk.election_epoch), disk.copy.position().map(|end| end.epoch)]);
    let of_record = [record.epoch(), record.unfinished_plan().map(|plan| plan.epoch)];
    let highest = of_nodes.chain(of_record).flatten().max().unwrap_or_default();
    // Later elections need room too.
    if highest > i32::MAX - 2 * EPOCH_MARGIN {
        let message = format!("a node has epoch {highest}, which leaves no room for a higher epoch");
        return Err(ReportedError::new(Reason::RecoveryUnsupported, message));
    }
    Ok(highest + EPOCH_MARGIN)
}
