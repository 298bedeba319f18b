//! Queries the agents of the other nodes: whether they are about to stop, and which quorum they report.

use std::rc::Rc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::agent_api;
use crate::agent_api::{AgentError, AgentTarget};
use crate::base::error_chain;
use crate::base::network::DialError;
use crate::cluster::{ClusterNode, ProcessRoles};
use crate::health::PeerStatus;
use crate::kafka::NodeId;
use crate::program::run_concurrently;
use crate::quorum::{PeerShutdown, QuorumEvaluation, UnknownPeer};
use crate::sidecar::context::{SidecarContext, agent_tls_client};

/// The result of one query of all peers. A peer on which no agent runs is in none of the lists.
#[derive(Debug, Default)]
pub struct PeerReports {
    pub stops: Vec<PeerShutdown>,
    pub quorums: Vec<(NodeId, QuorumEvaluation)>,
    pub unknown: Vec<UnknownPeer>,
}

/// For all agents, which are queried concurrently.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// An attached agent has no peers, because the properties do not name the other agents.
pub(crate) async fn query_peer_agents(context: Rc<SidecarContext>) -> PeerReports {
    let mut reports = PeerReports::default();
    let Some(inputs) = &context.inputs else { return reports };
    let client = match agent_tls_client(&context) {
        Ok(client) => client,
        Err(error) => return PeerReports { unknown: unknown_peers(&context, &error.message), ..reports },
    };
    let queried_at = SystemTime::now();
    let deadline = Instant::now() + QUERY_TIMEOUT;
    let mut queries = Vec::new();
    for node in peers(&context) {
        let (node_id, roles) = (node.node_id, node.pool.roles);
        match AgentTarget::between_nodes(&inputs.cluster, &node, client.as_ref()) {
            Some(target) => {
                queries.push(async move { (node_id, roles, agent_api::fetch_peer_status(&target, deadline).await) });
            }
            None => reports.unknown.push(unknown_peer(&node, "the settings give its agent no valid address")),
        }
    }
    for (node_id, roles, response) in run_concurrently(queries.len(), queries).await {
        reports.add(node_id, roles, queried_at, response);
    }
    reports
}

/// All peers, with the same cause.
pub(crate) fn unknown_peers(context: &SidecarContext, cause: &str) -> Vec<UnknownPeer> {
    peers(context).iter().map(|node| unknown_peer(node, cause)).collect()
}

impl PeerReports {
    pub fn add(
        &mut self,
        node_id: NodeId,
        roles: ProcessRoles,
        queried_at: SystemTime,
        response: Result<PeerStatus, AgentError>,
    ) {
        match response {
            Ok(status) => {
                self.stops.push(PeerShutdown { node_id, roles, phase: status.shutdown, queried_at });
                self.quorums.extend(status.quorum.map(|quorum| (node_id, quorum)));
            }
            // No agent runs there, so none has announced a stop. A missing DNS name does not prove that: without
            // `publishNotReadyAddresses`, a pod loses its name as soon as it is deleted.
            Err(AgentError::Unreachable(DialError::ConnectionRefused { .. })) => {}
            Err(error) => self.unknown.push(UnknownPeer { node_id, roles, cause: error_chain(&error) }),
        }
    }
}

fn peers(context: &SidecarContext) -> Vec<ClusterNode> {
    let mut nodes = context.controllers().nodes.clone();
    nodes.retain(|node| node.node_id != context.channels.node_id);
    nodes
}

fn unknown_peer(node: &ClusterNode, cause: &str) -> UnknownPeer {
    UnknownPeer { node_id: node.node_id, roles: node.pool.roles, cause: cause.to_owned() }
}
