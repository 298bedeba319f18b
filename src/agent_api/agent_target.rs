//! The ways to connect to an agent.

use std::fmt;

use crate::agent_api::address;
use crate::base::reporting::BoundedText;
use crate::cluster;
use crate::cluster::{Cluster, ClusterNode};
use crate::kafka::EndpointTls;
use crate::kubernetes::ApiClient;
use crate::pki::TlsClient;

/// The address of one port of an agent, and how to connect to it.
#[derive(Debug, Clone)]
pub enum AgentTarget {
    /// Directly, without TLS: `host:port`.
    Direct(String),
    /// From another node. With `tls`, the agent must present the certificate of its node. After a change of
    /// `agent.port`, a pod that has restarted refuses the connection to `address`, and listens on `next_port`.
    Peer { address: String, next_port: Option<u16>, tls: Option<Box<EndpointTls>> },
    /// Through a port-forward, which also reaches the pod's loopback address. `api` has the pod's namespace.
    PortForward { api: ApiClient, pod: String, port: u16 },
    /// No connection is possible: the agent is not running, for this reason of the API server.
    NotRunning { pod: String, reason: BoundedText },
}

impl AgentTarget {
    /// The address of the agent of `node`, for another node. If the controller listeners use TLS, so do the agents,
    /// with the same certificate; `client` is the TLS client for it. An exception is a broker with a mounted client
    /// certificate that has no DNS names: its agent is called without TLS. `None` if the node has no address.
    pub fn between_nodes(
        cluster: &Cluster,
        node: &ClusterNode,
        next_port: Option<u16>,
        client: Option<&TlsClient>,
    ) -> Option<Self> {
        let address = address::read_address(cluster, node).ok()?;
        let certificate = cluster.agent_certificate();
        let host = certificate.and_then(|certificate| cluster::node_specific_name(cluster, node, certificate));
        let tls = match client.zip(host) {
            Some((client, host)) => Some(Box::new(EndpointTls::new(client.clone(), &host.to_string())?)),
            None => None,
        };
        Some(Self::Peer { address, next_port, tls })
    }

    /// The `Host` header for a request to this address.
    pub fn host(&self) -> String {
        match self {
            Self::Direct(address) | Self::Peer { address, .. } => address.clone(),
            Self::PortForward { port, .. } => format!("localhost:{port}"),
            Self::NotRunning { .. } => "localhost".to_owned(),
        }
    }
}

impl fmt::Display for AgentTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct(address) | Self::Peer { address, next_port: None, .. } => f.write_str(address),
            Self::Peer { address, next_port: Some(port), .. } => write!(f, "{address} (or its new port {port})"),
            Self::PortForward { pod, port, .. } => write!(f, "port {port} of pod {pod}"),
            Self::NotRunning { pod, .. } => write!(f, "pod {pod}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::{testing, tls_client};

    #[test]
    fn peers_must_present_the_name_of_their_pod() {
        let settings = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
            clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
            pools: [{statefulSet: events, roles: [broker, controller], replicas: 1}]\n";
        let cluster = cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap();
        let ca = testing::root("ca");
        let client = tls_client(&ca.private_key(), [&ca.certificate], std::slice::from_ref(&ca.certificate)).unwrap();
        let target = AgentTarget::between_nodes(&cluster, &cluster.nodes(Some("prod"))[0], None, Some(&client));
        let name = if let Some(AgentTarget::Peer { tls: Some(tls), .. }) = &target {
            Some(tls.server_name.to_str())
        } else {
            None
        };
        assert_eq!(name.as_deref(), Some("events-0.events.prod.svc.cluster.local"), "{target:?}");
    }
}
