//! Executes the steps of a recovery on a cluster: pods in Kubernetes, processes in a test, or a simulation.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::reporting::{BoundedText, pluralize};
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::cluster::AcceptedLoss;
use crate::kafka::NodeId;
use crate::operations::recovery::elections::{ElectionPlan, plan_elections};
use crate::operations::recovery::messages::{
    BrokerPartitions, LeaderlessReplica, MAX_SEED_CHUNK_BYTES, NodePhase, RecoveryRequest, RecoveryResponse, SeedPiece,
};
use crate::operations::recovery::node_start::{NodeStart, node_start};
use crate::operations::recovery::plan::{RecoveryNode, RecoverySettings, lost_beside_leader, names_of};
use crate::operations::recovery::steps::{RecoveryStep, next_step};
use crate::state::{RecoveryPreparation, RecoveryRecord};

/// What a recovery needs of its environment. After a retryable error, the step is derived again.
#[expect(async_fn_in_trait, reason = "a recovery runs on one thread")]
pub trait RecoveryCluster {
    /// Must fail if another command has changed the record since this one last loaded or stored it.
    async fn load_record(&mut self) -> Result<RecoveryRecord, ReportedError>;

    /// Must fail if the record has changed since it was last loaded, so that two commands never both choose a seed.
    async fn store_record(&mut self, record: &RecoveryRecord) -> Result<(), ReportedError>;

    /// All nodes, also those without a pod.
    async fn observe(&mut self) -> Result<Vec<RecoveryNode>, ReportedError>;

    async fn ask(&mut self, node_id: NodeId, request: RecoveryRequest) -> Result<RecoveryResponse, ReportedError>;

    /// Ends Kafka and the sidecar, and runs `init` again. It need not wait for that.
    async fn restart(&mut self, node_id: NodeId) -> Result<(), ReportedError>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveryProgress {
    /// With the step that was executed.
    Advanced(String),
    /// With what it waits for.
    Waiting(String),
    Complete,
}

/// A request to a sidecar has at most 4 KiB, and the name of a topic up to 249 bytes.
const ELECTIONS_PER_REQUEST: usize = 10;

/// Stores the beginning of a new recovery. `record` is the one that was loaded for the plan.
pub async fn begin(cluster: &mut impl RecoveryCluster, record: &RecoveryRecord) -> Result<(), ReportedError> {
    let record = record.changed(|record| {
        record.given_up.clear();
        record.awaited_brokers.clear();
        record.preparing = Some(RecoveryPreparation::Stopping);
    });
    cluster.store_record(&record).await
}

/// Continues an unfinished recovery. Its command may have ended or still run, and no clock could tell. The new revision
/// of the record ends a command that runs.
pub(super) async fn take_over(
    cluster: &mut impl RecoveryCluster,
    record: &RecoveryRecord,
) -> Result<(), ReportedError> {
    cluster.store_record(&record.changed(|_| {})).await
}

/// Observes the cluster, and executes one step. An error needs a person.
pub async fn advance(
    cluster: &mut impl RecoveryCluster,
    settings: &RecoverySettings,
) -> Result<RecoveryProgress, ReportedError> {
    let is_rejected = |result: &Result<RecoveryProgress, ReportedError>| {
        result.as_ref().is_err_and(|error| error.reason() == Reason::AgentRequestRejected && !error.is_retryable())
    };
    let mut result = try_advance(cluster, settings).await;
    // The transfers of two commands to one controller spoil each other, and the agent reports that as a defect of its
    // disk. In the second attempt, the earlier command ends with the changed record, and the later one is alone.
    if is_rejected(&result) {
        result = try_advance(cluster, settings).await;
    }
    if is_rejected(&result) {
        result = cluster.load_record().await.and(result);
    }
    match result {
        Err(error) if error.is_retryable() => Ok(RecoveryProgress::Waiting(error_chain(&error))),
        result => result,
    }
}

async fn try_advance(
    cluster: &mut impl RecoveryCluster,
    settings: &RecoverySettings,
) -> Result<RecoveryProgress, ReportedError> {
    let record = cluster.load_record().await?;
    let nodes = cluster.observe().await?;
    let lost = lost_beside_leader(&record, &nodes, settings)?;
    if !lost.is_empty() {
        return elect_beside_leader(cluster, record, &nodes, &lost, settings).await;
    }
    let mut step = next_step(&record, &nodes, settings)?;
    let message = loop {
        break match step {
            RecoveryStep::Complete => return Ok(RecoveryProgress::Complete),
            RecoveryStep::Wait(cause) => return Ok(RecoveryProgress::Waiting(cause)),
            RecoveryStep::AfterElections(next) => {
                if let Some(progress) = elect_leaders(cluster, &record, &nodes, settings, |_| true).await? {
                    return Ok(progress);
                }
                step = *next;
                continue;
            }
            RecoveryStep::Store(record, message) => {
                cluster.store_record(&record).await?;
                message
            }
            RecoveryStep::Notify(waiting) => {
                for node_id in &waiting {
                    cluster.ask(*node_id, RecoveryRequest::Record(record.encode())).await?;
                }
                let cause = format!("the new recovery record was sent to {}", names_of(&nodes, &waiting));
                return Ok(RecoveryProgress::Waiting(cause));
            }
            RecoveryStep::Restart(restarted) => restart(cluster, &nodes, &restarted).await?,
            RecoveryStep::GiveUp(restarted, record) => {
                restart(cluster, &nodes, &restarted).await?;
                cluster.store_record(&record).await?;
                format!("continuing without {}", names_of(&nodes, &record.given_up))
            }
            RecoveryStep::Seed { source, pieces, controller } => {
                transfer_seed(cluster, source, &pieces, controller).await?;
                format!("{} has the seed", names_of(&nodes, &BTreeSet::from([controller])))
            }
            RecoveryStep::Cancel(record, refusal) => {
                cluster.store_record(&record).await?;
                return Err(
                    refusal.context("the recovery is cancelled, and the waiting nodes will start within two minutes")
                );
            }
        };
    };
    Ok(RecoveryProgress::Advanced(message))
}

/// Elects leaders for the partitions of the `lost` brokers, so that these may start. The record is not stored.
async fn elect_beside_leader(
    cluster: &mut impl RecoveryCluster,
    mut record: RecoveryRecord,
    nodes: &[RecoveryNode],
    lost: &BTreeSet<NodeId>,
    settings: &RecoverySettings,
) -> Result<RecoveryProgress, ReportedError> {
    record.given_up = lost | &settings.without;
    record.awaited_brokers.clear();

    // A replica in an intact directory of a waiting broker may be the most complete one.
    let counted = nodes.iter().filter(|node| !settings.without.contains(&node.node_id));
    let remaining = BTreeSet::from_iter(counted.filter_map(RecoveryNode::remaining_partitions).flatten());
    let needs_election = |partition: &LeaderlessReplica| {
        partition.replicas.iter().any(|node_id| lost.contains(node_id)) && !remaining.contains(&partition.name())
    };
    if let Some(progress) = elect_leaders(cluster, &record, nodes, settings, needs_election).await? {
        return Ok(progress);
    }

    // A new pod has no back-off.
    let waiting = nodes.iter().filter(|node| lost.contains(&node.node_id) && node.waits_with_lost_disk());
    restart(cluster, nodes, &waiting.map(|node| node.node_id).collect()).await?;
    Ok(RecoveryProgress::Complete)
}

async fn restart(
    cluster: &mut impl RecoveryCluster,
    nodes: &[RecoveryNode],
    restarted: &BTreeSet<NodeId>,
) -> Result<String, ReportedError> {
    for node_id in restarted {
        cluster.restart(*node_id).await?;
    }
    Ok(format!("restarting {}", names_of(nodes, restarted)))
}

/// The controller checks the result, so a source that changes meanwhile does no harm.
async fn transfer_seed(
    cluster: &mut impl RecoveryCluster,
    source: NodeId,
    pieces: &[SeedPiece],
    controller: NodeId,
) -> Result<(), ReportedError> {
    write_seed(cluster, controller, RecoveryRequest::BeginSeed).await?;
    for piece in pieces {
        let mut copied = 0;
        while copied < piece.length {
            let length = MAX_SEED_CHUNK_BYTES.min(piece.length - copied);
            let start = piece.start.saturating_add(copied);
            let read = RecoveryRequest::ReadSeed { file: piece.file.clone(), start, length };
            let RecoveryResponse::Chunk(chunk) = cluster.ask(source, read).await? else {
                return Err(unexpected_response(source));
            };
            let write = RecoveryRequest::WriteSeed { file: piece.seed_file.clone(), start: copied, chunk };
            write_seed(cluster, controller, write).await?;
            copied += length;
        }
    }
    write_seed(cluster, controller, RecoveryRequest::InstallSeed).await
}

/// Loads the record first, so that at most one request follows after another command has taken over.
async fn write_seed(
    cluster: &mut impl RecoveryCluster,
    controller: NodeId,
    request: RecoveryRequest,
) -> Result<(), ReportedError> {
    cluster.load_record().await?;
    cluster.ask(controller, request).await.map(drop)
}

/// `None` if brokers without data may start.
async fn elect_leaders(
    cluster: &mut impl RecoveryCluster,
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    settings: &RecoverySettings,
    needs_election: impl Fn(&LeaderlessReplica) -> bool,
) -> Result<Option<RecoveryProgress>, ReportedError> {
    let mut running = BTreeMap::new();
    let mut empty = Vec::new();
    for node in nodes.iter().filter(|node| node.roles.is_broker()) {
        let is_awaited = record.awaited_brokers.contains(&node.node_id) && !settings.loss_accepted.contains(&node.pod);
        let is_given_up = record.given_up.contains(&node.node_id) && !is_awaited;
        let accept = AcceptedLoss::instruction(&node.pod, settings.read_at);
        let advice = if is_awaited { format!(" (to give up its records too, {accept})") } else { String::new() };
        if node.phase() == Some(NodePhase::Running) {
            match cluster.ask(node.node_id, RecoveryRequest::Partitions).await {
                Ok(RecoveryResponse::Partitions(partitions)) => drop(running.insert(node.node_id, partitions)),
                Ok(_) => return Err(unexpected_response(node.node_id)),
                // If this broker runs after all, it is not fenced, and the elections wait for that.
                Err(_) if is_given_up => {}
                Err(error) => {
                    return Err(
                        error.context(format!("the broker in {} is not serving requests yet{advice}", node.pod))
                    );
                }
            }
        } else if is_empty_broker(record, node) {
            empty.push(node);
        } else if !is_given_up {
            let cause = format!("the broker in {} has not started yet{advice}", node.pod);
            return Ok(Some(RecoveryProgress::Waiting(cause)));
        }
    }
    running.values_mut().for_each(|report| report.leaderless.retain(&needs_election));
    let elections = match plan_elections(&running) {
        ElectionPlan::Wait(cause) => return Ok(Some(RecoveryProgress::Waiting(cause))),
        ElectionPlan::Complete => return check_stranded(record, nodes, &running, &empty, settings).map(|()| None),
        ElectionPlan::Elect(elections) => elections,
    };
    if let Some(broker) = running.keys().next() {
        for some in elections.chunks(ELECTIONS_PER_REQUEST) {
            cluster.ask(*broker, RecoveryRequest::Elect(some.to_vec())).await?;
        }
    }
    let mut message = format!("elected leaders for {}", pluralize(elections.len(), "partition"));
    let reordered = elections.iter().filter(|election| election.move_to_front.is_some()).count();
    if reordered > 0 {
        message.push_str(&format!("; in {reordered} of them, the longest replica is not the first"));
    }
    Ok(Some(RecoveryProgress::Advanced(message)))
}

fn is_empty_broker(record: &RecoveryRecord, node: &RecoveryNode) -> bool {
    let is_planned = record.unfinished_plan().is_some_and(|plan| plan.empty_brokers.contains(&node.node_id));
    let is_held = |has_data| node_start(record, node.node_id, node.roles, has_data) != NodeStart::AsUsual;
    is_planned
        || node.phase() == Some(NodePhase::ControllerOnly)
        || node.report.as_ref().is_ok_and(|report| is_held(report.disk.has_data))
}

/// Refuses to start an empty broker for a partition of which no replica runs. Kafka could elect it, and a broker that
/// returns later would delete the only records.
fn check_stranded(
    record: &RecoveryRecord,
    nodes: &[RecoveryNode],
    running: &BTreeMap<NodeId, BrokerPartitions>,
    empty: &[&RecoveryNode],
    settings: &RecoverySettings,
) -> Result<(), ReportedError> {
    let is_absent_broker = |node: &RecoveryNode| node.roles.is_broker() && node.report.is_err();
    let is_unknown = running.is_empty() && nodes.iter().any(is_absent_broker);
    for node in empty {
        // `init` checks a node that was given up when it returns, unless the seed has formatted its disk.
        let is_seeded = record.unfinished_plan().is_some_and(|plan| plan.controllers.contains(&node.node_id));
        let is_checked_later = record.given_up.contains(&node.node_id) && !is_seeded;
        if settings.loss_accepted.contains(&node.pod) || is_checked_later {
            continue;
        }
        let stranded = running.values().find_map(|report| report.stranded.get(&node.node_id));
        let partition = match stranded {
            Some(partition) => format!("partition {}", BoundedText::new(partition)),
            None if is_unknown => "any partition".to_owned(),
            None => continue,
        };
        let message = format!(
            "the quorum has a leader, but the broker in {} has no data, and no running broker has {partition}; start a \
             broker that has the partition, or, to accept the loss of its records, {}",
            node.pod,
            AcceptedLoss::instruction(&node.pod, settings.read_at)
        );
        return Err(ReportedError::new(Reason::EmptyDiskPartitionsAtRisk, message));
    }
    Ok(())
}

fn unexpected_response(node_id: NodeId) -> ReportedError {
    ReportedError::new(
        Reason::AgentResponseInvalid,
        format!("node {node_id} sent a response that does not match the request"),
    )
}
