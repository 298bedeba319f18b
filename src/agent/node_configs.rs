//! Reads the configs that a node uses, and names the command with which a person changes them.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::context::SidecarContext;
use crate::cluster::{ConfigTool, host_port};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, NodeConfig, NodeId};

/// For each listener. Kafka responds from memory.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The options of `kafka-configs.sh` in this pod. Those that the agent does not know are in capitals.
pub(crate) fn config_tool(context: &SidecarContext) -> ConfigTool {
    let client = context.inputs.as_ref().and_then(|inputs| {
        let servers = inputs.client_properties.lines.iter().find(|line| line.key == "bootstrap.servers")?;
        Some((servers.value.split(',').next()?, inputs.run_folder.join("client.properties").display().to_string()))
    });
    let (server, file) = client.unwrap_or(("HOST:PORT", "CLIENT_PROPERTIES".to_owned()));
    let to_brokers = format!("--bootstrap-server {server} --command-config {file}");
    let controller = if context.channels.roles.is_broker() { None } else { context.channels.listeners.first() };
    let to_own_node = controller.map_or(to_brokers.clone(), |listener| {
        let host = listener.tls_name.as_ref().map_or_else(|| listener.host.clone(), ToString::to_string);
        let address = host_port(&host, listener.port);
        // The tool rejects a configuration with both kinds of bootstrap addresses.
        format!("--bootstrap-controller {address} --command-config <(grep -v ^bootstrap {file})")
    });
    ConfigTool { to_brokers, to_own_node }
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
