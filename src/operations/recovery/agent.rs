//! Responds to the requests of `kubectl kraftlet recover-quorum` and `replace`, one at a time. It writes no file.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext};
use crate::agent_api::RecoveryCall;
use crate::base::{HasReason, Reason, ReportedError};
use crate::health::Snapshot;
use crate::kafka::{
    ClusterId, ConnectionError, KafkaConnection, NodeId, OngoingReassignments, ReplicaAssignment, ReplicaCount,
    TopicDescription,
};
use crate::operations::recovery::elections::MAX_LEADERLESS;
use crate::operations::recovery::messages::{
    BrokerPartitions, LeaderElection, LeaderlessReplica, NodePhase, QuorumLeader, RecoveryRequest, RecoveryResponse,
};
use crate::operations::recovery::participant::{RecoveryParticipant, read_recovery_record};
use crate::operations::{outage, replacement};
use crate::quorum::QuorumState;
use crate::{kafka, program};

/// A busy JVM may need seconds for a handshake.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(4);

/// For all requests on one connection, apart from the read of all topics.
const BROKER_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) async fn run(
    context: Rc<SidecarContext>,
    settings_file: PathBuf,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    mut calls: mpsc::Receiver<RecoveryCall>,
) {
    while let Some(call) = calls.recv().await {
        let state = snapshots.borrow().quorum.as_ref().map(|quorum| quorum.state).unwrap_or_default();
        call.respond(async |request| respond(&context, request, state, &settings_file).await).await;
    }
}

async fn respond(
    context: &SidecarContext,
    request: RecoveryRequest,
    state: QuorumState,
    settings_file: &Path,
) -> Result<RecoveryResponse, ReportedError> {
    let attached =
        || ReportedError::new(Reason::RecoveryUnsupported, "a node in attach mode does not run kraftlet init");
    let inputs = context.inputs.as_ref().ok_or_else(attached)?;
    let node = RecoveryParticipant::new(inputs).map_err(|error| ReportedError::new(Reason::TemplateInvalid, error))?;
    let mut endpoints = ClusterEndpoints::default();
    endpoints.refresh(context);
    match request {
        RecoveryRequest::Report => {
            let is_complete = context.channels.roles == inputs.node.pool.roles;
            let phase = if is_complete { NodePhase::Running } else { NodePhase::ControllerOnly };
            let (report, leader) = tokio::join!(node.report(phase), find_leader(&endpoints));
            let mut report = Box::new(report?);
            report.leader = leader;
            Ok(RecoveryResponse::Report(report))
        }
        RecoveryRequest::ReadSeed { file, start, length } => {
            if !may_serve_seed(state, settings_file, &inputs.cluster_id)? {
                let message =
                    "the metadata log contains credentials, so it is not served while the quorum may have a leader";
                return Err(ReportedError::retryable(Reason::RecoveryLeaderExists, message));
            }
            node.read_seed(file, start, length).await
        }
        RecoveryRequest::Partitions => {
            let broker = connect_to_broker(&endpoints).await?;
            let mut partitions = read_partitions(broker, inputs.node.node_id).await.map_err(broker_error)?;
            let add_positions = node.on_disks("cannot read a replica", move |disks| {
                for replica in &mut partitions.leaderless {
                    replica.position = disks.replica_position(&replica.name())?;
                }
                Ok(partitions)
            });
            add_positions.await.map(RecoveryResponse::Partitions).map_err(|error| error.retryable_if(true))
        }
        RecoveryRequest::Elect(elections) => {
            elect(&endpoints, &elections).await?;
            Ok(RecoveryResponse::Done)
        }
        RecoveryRequest::Copies(query) => {
            Ok(RecoveryResponse::Copies(Box::new(replacement::read_copies(&endpoints, &query).await?)))
        }
        RecoveryRequest::Outage(query) => {
            let mut broker = connect_to_broker(&endpoints).await?;
            broker.deadline += 2 * context.extra_time();
            let outage = outage::read_outage(broker, &query).await;
            Ok(RecoveryResponse::Outage(Box::new(outage.map_err(broker_error)?)))
        }
        RecoveryRequest::Addresses => {
            let current = context.controllers();
            let peers = current.nodes.iter().filter(|peer| peer.node_id != inputs.node.node_id);
            Ok(RecoveryResponse::Addresses(outage::dial_addresses(&inputs.cluster, peers).await))
        }
        RecoveryRequest::Record(_)
        | RecoveryRequest::BeginSeed
        | RecoveryRequest::WriteSeed { .. }
        | RecoveryRequest::InstallSeed => {
            Err(ReportedError::retryable(Reason::OrderInvalid, "this node is not waiting in kraftlet init"))
        }
    }
}

/// If this agent cannot tell that the quorum is lost, the mounted record must show that a recovery is being prepared.
fn may_serve_seed(state: QuorumState, settings_file: &Path, cluster_id: &ClusterId) -> Result<bool, ReportedError> {
    match state {
        QuorumState::Healthy | QuorumState::Degraded => return Ok(false),
        QuorumState::MajorityLost | QuorumState::Leaderless => return Ok(true),
        QuorumState::Unknown | QuorumState::Forming | QuorumState::Unstable | QuorumState::Wedged => {}
    }
    let record = read_recovery_record(settings_file, cluster_id).map_err(|error| error.retryable_if(true))?;
    Ok(record.preparing.is_some())
}

/// Only a leader returns the state of the quorum, so an error shows nothing.
async fn find_leader(endpoints: &ClusterEndpoints) -> Option<QuorumLeader> {
    let queries = endpoints.controllers.iter().map(|controller| {
        let endpoint = controller.endpoint.clone();
        async move {
            let info = kafka::describe_quorum(&endpoint, Instant::now() + CONTROLLER_TIMEOUT).await.ok()?;
            let voters = info.voters.iter().map(|voter| voter.replica_id).collect();
            Some(QuorumLeader { node_id: info.leader_id?, epoch: info.leader_epoch, voters })
        }
    });
    let leaders = program::run_concurrently(endpoints.controllers.len(), queries).await;
    leaders.into_iter().flatten().max_by_key(|leader| leader.epoch)
}

async fn connect_to_broker(endpoints: &ClusterEndpoints) -> Result<KafkaConnection, ReportedError> {
    let missing = || {
        ReportedError::retryable(
            Reason::StoreMissing,
            "this node is not a broker, or has no certificate to connect to its broker",
        )
    };
    let endpoint = endpoints.own_broker.as_ref().ok_or_else(missing)?;
    KafkaConnection::open(endpoint, Instant::now() + BROKER_TIMEOUT).await.map_err(broker_error)
}

/// The brokers are read first. A broker is fenced together with the change of its partitions, so none is missed.
async fn read_partitions(mut broker: KafkaConnection, own_id: NodeId) -> Result<BrokerPartitions, ConnectionError> {
    let listed = broker.describe_cluster().await?;
    let unfenced_brokers = listed.iter().filter(|listed| !listed.is_fenced).map(|listed| listed.node_id).collect();
    let mut report = BrokerPartitions { unfenced_brokers, ..BrokerPartitions::default() };
    let mut leaderless = BTreeMap::new();
    let add_topic = |topic: &TopicDescription| {
        for partition in topic.partitions.iter().filter(|partition| partition.leader.is_none()) {
            let replicas = &partition.replicas;
            if replicas.contains(&own_id) {
                leaderless.insert((topic.name.clone(), partition.index), replicas.clone());
            } else if replicas.len() > 1 && !replicas.iter().any(|id| report.unfenced_brokers.contains(id)) {
                report.stranded.extend(replicas.iter().map(|id| (*id, format!("{}-{}", topic.name, partition.index))));
            }
            if leaderless.len() > MAX_LEADERLESS {
                leaderless.pop_last();
            }
        }
    };
    broker.read_all_topics(add_topic).await?;
    broker.close().await;
    let replica = |((topic, index), replicas)| LeaderlessReplica { topic, index, replicas, position: None };
    report.leaderless = leaderless.into_iter().map(replica).collect();
    Ok(report)
}

/// An unclean election takes the first running replica. So the chosen one is first for the time of the election.
async fn elect(endpoints: &ClusterEndpoints, elections: &[LeaderElection]) -> Result<(), ReportedError> {
    let mut broker = connect_to_broker(endpoints).await?;
    let mut ongoing = OngoingReassignments::new();
    if elections.iter().any(|one| one.move_to_front.is_some()) {
        let is_elected = |topic: &str, index: i32, _: &[NodeId]| {
            elections.iter().any(|one| one.index == index && one.topic == topic)
        };
        ongoing = broker.list_reassignments(&is_elected).await.map_err(broker_error)?;
    }
    let (reordered, restored) = plan_orders(elections, &ongoing);
    let election = async {
        if !reordered.is_empty() {
            broker.reassign_partitions(&reordered, ReplicaCount::Same).await?;
        }
        broker.elect_unclean_leaders(&elections.iter().map(|one| (one.topic.clone(), one.index)).collect()).await
    };
    let elected = election.await.map_err(broker_error);
    broker.close().await;
    if !restored.is_empty() {
        // A request that has failed may have left the first connection unusable.
        let not_restored = |error: ReportedError| error.context("cannot restore the order of the replicas");
        let mut broker = connect_to_broker(endpoints).await.map_err(not_restored)?;
        broker.reassign_partitions(&restored, ReplicaCount::Same).await.map_err(broker_error).map_err(not_restored)?;
        broker.close().await;
    }
    elected
}

/// The assignments for the time of the elections, and those for afterwards. A partition that is being reassigned has
/// its old and its new replicas, and gets its target back.
fn plan_orders(
    elections: &[LeaderElection],
    ongoing: &OngoingReassignments,
) -> (Vec<ReplicaAssignment>, Vec<ReplicaAssignment>) {
    let mut reordered = Vec::new();
    let mut restored = Vec::new();
    for LeaderElection { topic, index, replicas, move_to_front } in elections {
        let Some(leader) = move_to_front else { continue };
        let mut during = ReplicaAssignment { topic: topic.clone(), partition: *index, replicas: replicas.clone() };
        let mut afterwards = during.clone();
        during.replicas.sort_by_key(|replica| replica != leader);
        if let Some(reassignment) = ongoing.get(&(topic.clone(), *index)) {
            afterwards.replicas.retain(|replica| !reassignment.removing.contains(replica));
        }
        reordered.push(during);
        restored.push(afterwards);
    }
    (reordered, restored)
}

fn broker_error(error: ConnectionError) -> ReportedError {
    ReportedError::retryable(error.reason(), "the request to the broker failed").with_source(&error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk;
    use crate::base::disk::DiskStep;
    use crate::kafka::OngoingReassignment;
    use crate::state::{RECOVERY_KEY, RecoveryRecord};

    #[test]
    fn reassignment_gets_its_target_back() {
        let nodes = |ids: &[i32]| ids.iter().map(|id| NodeId::try_from(*id).unwrap()).collect::<Vec<NodeId>>();
        let replicas = nodes(&[3, 1, 2]);
        let election = |index: i32| LeaderElection {
            topic: "orders".to_owned(),
            index,
            replicas: replicas.clone(),
            move_to_front: replicas.last().copied(),
        };
        let moving = OngoingReassignment { replicas: replicas.clone(), adding: nodes(&[3]), removing: nodes(&[2]) };
        let ongoing = OngoingReassignments::from([(("orders".to_owned(), 1), moving)]);
        let (reordered, restored) = plan_orders(&[election(0), election(1)], &ongoing);
        let lists = |all: Vec<ReplicaAssignment>| all.into_iter().map(|one| one.replicas).collect::<Vec<_>>();
        assert_eq!(lists(reordered), [nodes(&[2, 3, 1]), nodes(&[2, 3, 1])]);
        assert_eq!(lists(restored), [nodes(&[3, 1, 2]), nodes(&[3, 1])]);
    }

    #[test]
    fn seed_is_served_only_for_a_lost_quorum_or_a_recovery() {
        let folder = tempfile::tempdir().unwrap();
        let record_file = folder.path().join(RECOVERY_KEY);
        let cluster_id: ClusterId = "q0vKzSbHQm6oXGrJv8mYmA".parse().unwrap();
        let states = [QuorumState::Healthy, QuorumState::Wedged, QuorumState::Unknown, QuorumState::MajorityLost];
        let served =
            || states.map(|state| may_serve_seed(state, &folder.path().join("cluster.yaml"), &cluster_id).unwrap());
        let write = |text: String| disk::apply([&DiskStep::replace(record_file.clone(), text, 0o644)]).unwrap();
        assert_eq!(served(), [false, false, false, true]);
        let record = RecoveryRecord::empty(&cluster_id).encode();
        write(record.clone());
        assert_eq!(served(), [false, false, false, true]);
        write(record.replace(r#""preparing":null"#, r#""preparing":"stopping""#));
        assert_eq!(served(), [false, true, true, true]);
    }
}
