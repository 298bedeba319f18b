//! The health of a cluster, and the differences between the reports of its agents.

use std::time::{Duration, SystemTime};

use crate::agent_api::client::AgentError;
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain};
use crate::health::{NodeHealth, Snapshot};
use crate::kubernetes::ApiError;
use crate::quorum::{BrokerStatus, QuorumEvaluation, QuorumState, describe_disagreement};

/// A message for each StatefulSet that has too few pods.
pub type MissingPods = Result<Vec<String>, ApiError>;

/// Returns the health of the least healthy node, and a message for each one that is not healthy; unknown ones first.
/// `nodes` has the name of each agent and its response. `missing` is `None` if there is no API server.
pub fn evaluate_cluster<'a>(
    nodes: impl Iterator<Item = (&'a str, &'a Result<Snapshot, AgentError>)>,
    missing: Option<&MissingPods>,
    now: SystemTime,
) -> (NodeHealth, Vec<(String, Reason)>) {
    let nodes: Vec<_> = nodes.collect();
    let mut all: Vec<_> = nodes.iter().map(|(name, status)| evaluate_node(name, status, now)).collect();
    let are_controllers = nodes.iter().flat_map(|(_, status)| *status).all(|node| node.node.roles.is_controller());
    match missing {
        // Without permission to read StatefulSets, the quorum still shows a missing controller, but no missing broker.
        Some(Err(error)) if !(error.is_forbidden() && are_controllers) => {
            all.push((NodeHealth::Unknown, missing_pods_unknown(error), error.reason()));
        }
        Some(Ok(missing)) => {
            all.extend(missing.iter().map(|one| (NodeHealth::Unhealthy, one.clone(), Reason::PodsMissing)))
        }
        Some(Err(_)) | None => {}
    }
    all.sort_by_key(|(health, ..)| *health);
    let health = all.last().map_or(NodeHealth::Unknown, |(health, ..)| *health);
    let not_healthy = all.into_iter().filter(|(health, ..)| !health.is_healthy());
    (health, not_healthy.map(|(_, message, reason)| (message, reason)).collect())
}

fn evaluate_node(name: &str, status: &Result<Snapshot, AgentError>, now: SystemTime) -> (NodeHealth, String, Reason) {
    let snapshot = match status {
        Ok(snapshot) => snapshot,
        Err(error) => return (NodeHealth::Unknown, format!("{name}: {}", error_chain(error)), error.reason()),
    };
    let (health, causes) = snapshot.health_and_causes(now);
    let verdict = if health == NodeHealth::Unknown { "not known to be healthy" } else { "not healthy" };
    let message = BoundedText::new(format_args!("{} is {verdict}: {}", snapshot.node.pod, causes.join(", ")));
    (health, message.to_string(), health.error_reason())
}

pub fn missing_pods_unknown(error: &ApiError) -> String {
    BoundedText::new(format_args!("cannot check whether pods are missing: {}", error_chain(error))).to_string()
}

/// Returns a message if nodes report different quorums, and one for each node without a leader if another node
/// reports one. During an election the reports can differ for about a second.
pub fn disagreements(snapshots: &[&Snapshot]) -> Vec<String> {
    let by_node_id = reports(snapshots).map(|(one, quorum)| (one.node.node_id, quorum));
    let mut messages = Vec::from_iter(describe_disagreement(by_node_id));
    if reports(snapshots).any(|(_, quorum)| quorum.spare_voters.is_some()) {
        for (snapshot, quorum) in reports(snapshots).filter(|(_, quorum)| quorum.spare_voters.is_none()) {
            messages.push(format!("{} reports no leader: {}: {}", snapshot.node.pod, quorum.state, quorum.message));
        }
    }
    messages
}

/// For how long the quorum has been healthy and the broker has served without a break, by the agent's own clock.
pub fn healthy_for(snapshot: &Snapshot) -> Duration {
    let quorum = snapshot.quorum.as_ref().filter(|one| one.state == QuorumState::Healthy).map(|one| one.since);
    let broker = snapshot.broker.as_ref().filter(|one| one.status == BrokerStatus::Unfenced).map(|one| one.since);
    let since = if snapshot.node.roles.is_broker() { quorum.zip(broker).map(|(a, b)| a.max(b)) } else { quorum };
    since.and_then(|since| snapshot.taken_at.duration_since(since).ok()).unwrap_or_default()
}

/// The nodes that have observed the quorum.
pub fn reports<'a>(snapshots: &[&'a Snapshot]) -> impl Iterator<Item = (&'a Snapshot, &'a QuorumEvaluation)> {
    snapshots.iter().filter_map(|one| Some((*one, one.quorum.as_ref()?)))
}
