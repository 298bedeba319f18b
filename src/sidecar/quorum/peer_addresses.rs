//! Reaches the agents of peers whose names no longer resolve.
//!
//! An uninstallation deletes the headless Service together with the pods. Without their last addresses, the nodes would
//! not learn that they all stop. A response from such an address counts only for that, and permits no other stop.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{SidecarContext, agent_tls_client, peer_agent};
use crate::agent_api::{AgentTarget, fetch_peer_status};
use crate::base::network::resolve_address;
use crate::cluster::ClusterNode;
use crate::kafka::NodeId;
use crate::program::run_concurrently;
use crate::quorum::PeerShutdownPhase;

#[derive(Default)]
pub(crate) struct PeerAddresses(BTreeMap<NodeId, LastAddress>);

struct LastAddress {
    address: SocketAddr,
    refresh_at: Instant,
}

/// In a large cluster, a pod can be replaced between two of its queries.
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);

const TIMEOUT: Duration = Duration::from_secs(1);

impl PeerAddresses {
    /// Looks up the names of the peers that have `responded`, unless that was done a short time ago.
    pub(crate) async fn refresh(&mut self, context: &SidecarContext, queried: &[ClusterNode], responded: &[NodeId]) {
        let now = Instant::now();
        for node in queried {
            if !responded.contains(&node.node_id) {
                self.0.entry(node.node_id).and_modify(|last| last.refresh_at = now);
            } else if self.0.get(&node.node_id).is_none_or(|last| last.refresh_at <= now)
                && let Some(target) = peer_agent(context, node, None)
                && let Ok([address, ..]) = resolve_address(&target.host(), now + TIMEOUT).await.as_deref()
            {
                self.0.insert(node.node_id, LastAddress { address: *address, refresh_at: now + REFRESH_INTERVAL });
            }
        }
    }

    /// The phases of those peers that respond at their last addresses.
    pub(crate) async fn query(
        &self,
        context: &SidecarContext,
        peers: &[&ClusterNode],
    ) -> Vec<(NodeId, PeerShutdownPhase)> {
        let Ok(client) = agent_tls_client(context) else { return Vec::new() };
        let deadline = Instant::now() + TIMEOUT;
        let queries = peers.iter().filter_map(|node| {
            let node_id = node.node_id;
            let mut target = peer_agent(context, node, client.as_ref())?;
            if let AgentTarget::Peer { address, .. } = &mut target {
                *address = self.0.get(&node_id)?.address.to_string();
            }
            Some(async move {
                let status = fetch_peer_status(&target, deadline).await.ok()?;
                (status.node_id == Some(node_id)).then_some((node_id, status.shutdown))
            })
        });
        run_concurrently(peers.len(), queries).await.into_iter().flatten().collect()
    }
}
