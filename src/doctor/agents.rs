//! Queries every agent for the status of its node and for its own liveness.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::agent_api::AgentTarget;
use crate::doctor::checks::agents::AgentReport;
use crate::doctor::node_files::DoctorNodes;
use crate::kafka::NodeId;
use crate::on_call::{MAX_CONCURRENT, fetch_status};
use crate::program::CommandError;
use crate::{agent_api, program};

/// An agent responds from memory, so this time is for the network.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Queries the agents of all nodes concurrently. The results have the order of the nodes.
pub(crate) async fn query_agents(nodes: &DoctorNodes) -> Result<Vec<AgentReport>, CommandError> {
    let Some(first) = nodes.local.first() else { return Ok(Vec::new()) };
    let mut queries = Vec::new();
    for node in &nodes.all {
        let pod = node.pod.to_string();
        let target = match nodes.local.iter().find(|local| local.inputs.node.pod == node.pod) {
            Some(local) => AgentTarget::Direct(local.agent_address.clone()),
            None => AgentTarget::Direct(agent_api::read_address(&first.inputs.cluster, node)?),
        };
        queries.push(query_agent(pod, Some(node.node_id), target, QUERY_TIMEOUT));
    }
    Ok(program::run_concurrently(MAX_CONCURRENT, queries).await)
}

/// Reads the status of an agent and calls its liveness probe, each within `timeout`.
pub async fn query_agent(pod: String, node_id: Option<NodeId>, target: AgentTarget, timeout: Duration) -> AgentReport {
    let sent_at = SystemTime::now();
    let status = fetch_status(&pod, &target, timeout).await;
    let queried = sent_at..SystemTime::now();
    let liveness = match &status {
        Ok(_) => agent_api::check_liveness(&target, Instant::now() + timeout).await,
        Err(_) => Ok(()),
    };
    AgentReport { pod, node_id, status, queried, liveness }
}
