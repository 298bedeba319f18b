//! Reads the configs that a node uses, and names the command with which a person changes them.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::cluster_endpoints::ClusterEndpoints;
use crate::agent::context::SidecarContext;
use crate::cluster::{ConfigTool, TOOL_SCRIPT_FILE, host_port};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, NodeConfig, NodeId};
use crate::program::run_concurrently;

/// For each listener. Kafka responds from memory.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_CONCURRENT_BROKERS: usize = 8;

/// `kafka-configs.sh` in this pod. The options that an attached agent does not know are in capitals.
pub(crate) fn config_tool(context: &SidecarContext) -> ConfigTool {
    let (tool, brokers) = match &context.inputs {
        Some(inputs) => (format!("{} configs", inputs.run_folder.join(TOOL_SCRIPT_FILE).display()), ""),
        None => ("kafka-configs.sh --command-config CLIENT_PROPERTIES".to_owned(), " --bootstrap-server HOST:PORT"),
    };
    let to_brokers = format!("{tool}{brokers}");
    let controller = if context.channels.roles.is_broker() { None } else { context.channels.listeners.first() };
    let to_own_node = controller.map_or(to_brokers.clone(), |listener| {
        let host = listener.tls_name.as_ref().map_or_else(|| listener.host.clone(), ToString::to_string);
        format!("{tool} --bootstrap-controller {}", host_port(&host, listener.port))
    });
    ConfigTool { to_brokers, to_own_node }
}

/// What `select` takes from all configs of each of these brokers, in their order. `None` for one that does not respond.
pub(crate) async fn read_broker_configs<T: Send + 'static>(
    context: &SidecarContext,
    node_ids: &[NodeId],
    select: fn(&[NodeConfig]) -> T,
) -> Vec<Option<T>> {
    if node_ids.is_empty() {
        return Vec::new();
    }
    let mut endpoints = ClusterEndpoints::brokers(context);
    let queries = node_ids.iter().copied().map(|node_id| {
        let endpoint = endpoints.remove(&node_id);
        async move { Some(select(&read_configs(&endpoint?, node_id, &[]).await.ok()?)) }
    });
    run_concurrently(MAX_CONCURRENT_BROKERS, queries).await
}

/// Without `keys`, all are read.
pub(crate) async fn read_configs(
    endpoint: &Endpoint,
    node_id: NodeId,
    keys: &[&str],
) -> Result<Vec<NodeConfig>, ConnectionError> {
    let mut connection = KafkaConnection::open(endpoint, Instant::now() + READ_TIMEOUT).await?;
    let response = connection.node_configs(node_id, keys).await;
    connection.close().await;
    response
}
