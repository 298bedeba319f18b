//! The addresses of a node's agent: where it listens, and how other nodes connect to it.
//!
//! In Kubernetes, the read port listens on all addresses of the pod, and the orders port on 127.0.0.1, which other
//! pods cannot reach. If all nodes run on one machine, each node and its agent use their own loopback address.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::agent_api::routes::HostNames;
use crate::cluster;
use crate::cluster::{Cluster, ClusterNode, TemplateError};

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AgentListenAddresses {
    /// The IP address of the read port; `None`: all addresses of the pod.
    pub read_ip: Option<IpAddr>,
    pub read_port: u16,
    /// The orders port, always on loopback.
    pub orders: SocketAddr,
}

pub fn listen_addresses(cluster: &Cluster, node: &ClusterNode) -> Result<AgentListenAddresses, TemplateError> {
    let agent = &cluster.agent;
    let own = loopback_address(cluster, node)?;
    let orders = own.unwrap_or(LOCALHOST);
    Ok(AgentListenAddresses { read_ip: own, read_port: agent.port, orders: SocketAddr::new(orders, agent.orders_port) })
}

/// The `host:port` at which other nodes read the status of `node`.
pub fn read_address(cluster: &Cluster, node: &ClusterNode) -> Result<String, TemplateError> {
    let host = match loopback_address(cluster, node)? {
        Some(own) => own.to_string(),
        None => cluster.render(&cluster.templates.host, node)?,
    };
    Ok(cluster::host_port(&host, cluster.agent.port))
}

pub fn host_names(cluster: &Cluster, node: &ClusterNode) -> HostNames {
    let own = cluster.render(&cluster.templates.host, node).ok();
    HostNames::new(own, node.namespace.as_deref(), &cluster.cluster_domain)
}

/// The address at which programs in the same pod read the status of their agent.
pub fn local_read_address(cluster: &Cluster, node: &ClusterNode) -> Result<String, TemplateError> {
    let own = loopback_address(cluster, node)?.unwrap_or(LOCALHOST);
    Ok(SocketAddr::new(own, cluster.agent.port).to_string())
}

fn loopback_address(cluster: &Cluster, node: &ClusterNode) -> Result<Option<IpAddr>, TemplateError> {
    let host = cluster.bind_host(node)?;
    Ok(host.parse().ok().filter(IpAddr::is_loopback))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(settings: &str, want_read: &str, want_orders: &str, want_address: &str) {
        let text = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: demo\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
             kafkaVersion: 4.4.0\npools:\n- {{statefulSet: demo, roles: [broker, controller], replicas: 2}}\n{settings}"
        );
        let cluster = cluster::parse_settings("test", text.as_bytes()).unwrap();
        let nodes = cluster.nodes(Some("prod"));
        let node = &nodes[1];
        let bound = listen_addresses(&cluster, node).unwrap();
        let read = bound.read_ip.map_or("all".to_owned(), |ip| ip.to_string());
        assert_eq!(format!("{read}:{}", bound.read_port), want_read);
        assert_eq!(bound.orders.to_string(), want_orders);
        assert_eq!(read_address(&cluster, node).unwrap(), want_address);
    }

    #[test]
    fn orders_port_is_always_on_loopback() {
        check("", "all:9640", "127.0.0.1:9641", "demo-1.demo.prod.svc.cluster.local:9640");
        check(
            "bindHost: \"127.7.0.{ordinal+1}\"\nhost: \"127.7.0.{ordinal+1}\"\n",
            "127.7.0.2:9640",
            "127.7.0.2:9641",
            "127.7.0.2:9640",
        );
        check(
            "bindHost: 10.0.0.7\nagent: {port: 1, ordersPort: 2}\n",
            "all:1",
            "127.0.0.1:2",
            "demo-1.demo.prod.svc.cluster.local:1",
        );
        check("bindHost: \"::1\"\n", "::1:9640", "[::1]:9641", "[::1]:9640");
    }
}
