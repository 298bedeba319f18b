//! Reads the status of other agents.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::context::{SidecarContext, agent_tls_client, peer_agent};
use crate::agent_api::fetch_status;
use crate::health::Snapshot;
use crate::kafka::NodeId;
use crate::program::run_concurrently;

/// Agents respond from memory.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// Each query has a whole status in memory.
const MAX_CONCURRENT_QUERIES: usize = 16;

/// What `select` takes from each of `node_ids` but this node. It gets `None` for an agent that does not respond.
pub(crate) async fn peer_snapshots<T: Send + 'static>(
    context: &SidecarContext,
    node_ids: &BTreeSet<NodeId>,
    select: fn(NodeId, Option<&Snapshot>) -> T,
) -> Vec<T> {
    let client = agent_tls_client(context).ok();
    let cluster = context.controllers();
    let target_of = |node_id| {
        let node = cluster.nodes.iter().find(|node| node.node_id == node_id)?;
        peer_agent(context, node, client.as_ref()?.as_ref())
    };

    let queries = node_ids.iter().copied().filter(|id| *id != context.channels.node_id).map(|node_id| {
        let target = target_of(node_id);
        async move {
            let Some(target) = target else { return select(node_id, None) };
            select(node_id, fetch_status(&target, Instant::now() + PEER_TIMEOUT).await.ok().as_ref())
        }
    });
    run_concurrently(MAX_CONCURRENT_QUERIES, queries).await
}
