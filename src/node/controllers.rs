//! The cluster's controllers and brokers as this node's configuration names them, and how the node connects to them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use crate::cluster::{
    Cluster, ClusterNode, MembershipMode, MembershipSettings, ProcessRoles, QuorumKind, QuorumVoters, SecurityProtocol,
    TemplateError, host_port,
};
use crate::kafka::{Endpoint, EndpointTls, NodeId, SaslLogin};
use crate::node::inputs::NodeInputs;
use crate::pki::TlsClient;
use crate::program::CommandError;
use crate::quorum::{ControllerEndpoint, FETCH_TIMEOUT, NO_OP_INTERVAL, NodeConfig, SESSION_TIMEOUT};
use crate::reload;
use crate::reload::{ListenerName, NodeChannels, NodeProperties};

/// The node's configuration, as far as it concerns the quorum.
#[derive(Clone, PartialEq, Eq)]
pub struct QuorumClientConfig {
    /// The controller listener and its security protocol; `None` if the properties name none.
    listener: Option<(ListenerName, SecurityProtocol)>,
    /// The nodes of the settings, this node, and members that have left the settings; empty in attach mode.
    pub nodes: Vec<ClusterNode>,
    addresses: Vec<NodeAddress>,
    /// The inter-broker listeners of the other brokers; empty in attach mode.
    other_brokers: Vec<NodeAddress>,
    /// The `agent.port` of the present settings, if this agent was started with another one.
    pub next_agent_port: Option<u16>,
    membership: MembershipSettings,
    /// `controller.quorum.auto.join.enable`: Kafka itself adds the voters, also those that were just removed.
    has_auto_join: bool,
    /// The agent's login for listeners with SASL.
    pub login: Option<SaslLogin>,
    pub node_config: NodeConfig,
    pub metadata_log_dir: Option<PathBuf>,
    /// All log directories, including that of the metadata log.
    pub log_dirs: Vec<PathBuf>,
}

#[derive(Clone, PartialEq, Eq)]
struct NodeAddress {
    node_id: Option<NodeId>,
    host: String,
    port: u16,
}

impl QuorumClientConfig {
    /// From the settings, which list every node.
    pub fn from_settings(
        inputs: &NodeInputs,
        properties: &NodeProperties,
        channels: &NodeChannels,
    ) -> Result<Self, CommandError> {
        let mut controllers = Self::from_properties(properties, channels, inputs.login.clone());
        controllers.nodes = vec![inputs.node.clone()];
        controllers.node_config.controllers.clear();
        controllers.node_config.formed = inputs.is_formed();
        let replicas = inputs.node.pool.replicas_up_to(inputs.node.node_id).unwrap_or(0);
        Ok(controllers.with_nodes(inputs, &inputs.cluster.clone().scaled(replicas), &[])?)
    }

    /// The same with the nodes of the `present` settings. The addresses follow from the settings that Kafka was started
    /// with. A node that is still among the `members`, the voters and running observers, remains known: it may be the
    /// leader, and it is a peer in a CA rotation.
    pub fn with_nodes(
        &self,
        started_with: &NodeInputs,
        present: &Cluster,
        members: &[NodeId],
    ) -> Result<Self, TemplateError> {
        let mut nodes = present.nodes(started_with.facts.namespace.as_deref());
        let mut updated = self.clone();
        updated.membership = present.membership;
        updated.next_agent_port = Some(present.agent.port).filter(|port| *port != started_with.cluster.agent.port);
        updated.node_config.brokers = with_role(&nodes, ProcessRoles::is_broker);
        if present.quorum == QuorumVoters::Static && !self.node_config.controllers.is_empty() {
            // Its nodes keep the voters that Kafka was started with.
            nodes.retain(|node| !node.pool.roles.is_controller());
        } else {
            updated.node_config.controllers = with_role(&nodes, ProcessRoles::is_controller);
        }
        let own_id = self.node_config.node_id;
        updated.node_config.is_optional =
            present.scalable_pool().and_then(|pool| pool.replicas_up_to(own_id)).is_some();
        let is_kept = |id| id == own_id || members.contains(&id) || updated.node_config.controllers.contains(&id);
        for node in self.nodes.iter().filter(|node| is_kept(node.node_id)) {
            match nodes.iter_mut().find(|one| one.node_id == node.node_id) {
                None => nodes.push(node.clone()),
                // It has its former roles until it restarts, and may be the leader.
                Some(one) if !one.pool.roles.is_controller() && node.pool.roles.is_controller() => one.clone_from(node),
                Some(_) => {}
            }
        }
        nodes.sort_by_key(|node| node.node_id);
        updated.nodes = nodes;
        updated.with_addresses(&started_with.cluster)
    }

    fn with_addresses(mut self, cluster: &Cluster) -> Result<Self, TemplateError> {
        let address = |node: &ClusterNode, listener| {
            let (host, port) = cluster.address(node, listener)?;
            Ok::<_, TemplateError>(NodeAddress { node_id: Some(node.node_id), host, port })
        };
        (self.addresses, self.other_brokers) = (Vec::new(), Vec::new());
        for node in &self.nodes {
            let for_brokers = cluster.listeners_of(node).find(|one| one.is_for_brokers());
            if let Some(listener) = for_brokers.filter(|_| node.node_id != self.node_config.node_id) {
                self.other_brokers.push(address(node, listener)?);
            }
            if let Some(listener) = cluster.controller_listener().filter(|_| node.pool.roles.is_controller()) {
                self.addresses.push(address(node, listener)?);
            }
        }
        Ok(self)
    }

    /// The same while the settings are refused: the last valid ones may be outdated, so no member is changed.
    pub fn without_settings(&self) -> Self {
        let throttle_bytes_per_second = self.membership.throttle_bytes_per_second;
        let membership = MembershipSettings { throttle_bytes_per_second, ..MembershipSettings::MANUAL };
        Self { membership, ..self.clone() }
    }

    /// From the properties alone, as for an attached node.
    pub fn from_properties(properties: &NodeProperties, channels: &NodeChannels, login: Option<SaslLogin>) -> Self {
        let addresses = parse_addresses(properties);
        // As in Kafka, `log.dirs` takes precedence over `log.dir`.
        let keys = ["log.dirs", "log.dir"].map(|key| properties.list(key));
        let log_dirs = keys.into_iter().find(|list| !list.is_empty()).unwrap_or_default();
        let metadata_log_dir = properties.list("metadata.log.dir").first().or(log_dirs.first()).map(PathBuf::from);
        let all: BTreeSet<PathBuf> = log_dirs.into_iter().map(PathBuf::from).chain(metadata_log_dir.clone()).collect();
        Self {
            listener: channels.controller_listener.clone(),
            node_config: parse_node_config(properties, channels, &addresses),
            nodes: Vec::new(),
            addresses,
            other_brokers: Vec::new(),
            next_agent_port: None,
            membership: MembershipSettings::MANUAL,
            has_auto_join: properties.value("controller.quorum.auto.join.enable") == Some("true"),
            login,
            metadata_log_dir,
            log_dirs: all.into_iter().collect(),
        }
    }

    pub fn listener(&self) -> Option<&ListenerName> {
        self.listener.as_ref().map(|(name, _)| name)
    }

    pub fn tls_listener(&self) -> Option<&ListenerName> {
        self.listener.as_ref().filter(|(_, protocol)| protocol.has_tls()).map(|(name, _)| name)
    }

    /// The endpoints of all controllers. Without `client` there are none if the listener has TLS.
    pub fn endpoints(&self, client: Option<&TlsClient>) -> Vec<ControllerEndpoint> {
        let controller = |one: &NodeAddress| {
            let endpoint = self.endpoint(one, self.listener.as_ref()?.1, client)?;
            Some(ControllerEndpoint { node_id: one.node_id, endpoint })
        };
        self.addresses.iter().filter_map(controller).collect()
    }

    /// The `host:port` of each controller, with its node id if that is known.
    pub fn controller_addresses(&self) -> Vec<(Option<NodeId>, String)> {
        self.addresses.iter().map(|address| (address.node_id, host_port(&address.host, address.port))).collect()
    }

    /// The controllers that the agents make the voters, if the leader reports a dynamic quorum; empty if they leave the
    /// voters alone. The node may have started while the quorum was static.
    pub fn wanted_voters(&self) -> Vec<WantedController> {
        let is_managed = self.membership.controllers == MembershipMode::Auto && !self.has_auto_join;
        let wanted = |one: &NodeAddress| {
            Some(WantedController {
                node_id: one.node_id.filter(|node_id| self.node_config.controllers.contains(node_id))?,
                listener_name: self.listener()?.as_str().to_owned(),
                host: one.host.clone(),
                port: one.port,
            })
        };
        self.addresses.iter().filter(|_| is_managed).filter_map(wanted).collect()
    }

    /// The brokers in the settings, if the agents remove all others.
    pub fn wanted_brokers(&self) -> Option<&BTreeSet<NodeId>> {
        let is_managed = self.membership.brokers == MembershipMode::Auto;
        Some(&self.node_config.brokers).filter(|brokers| is_managed && !brokers.is_empty())
    }

    /// In bytes per second.
    pub fn throttle_rate(&self) -> Option<u32> {
        self.membership.throttle_bytes_per_second.map(u32::from)
    }

    pub fn is_draining(&self) -> bool {
        let is_unwanted = |wanted: &BTreeSet<NodeId>| !wanted.contains(&self.node_config.node_id);
        self.node_config.roles.is_broker() && self.wanted_brokers().is_some_and(is_unwanted)
    }

    /// The inter-broker endpoints of the other brokers. They have the same security protocol as this node's.
    pub fn other_brokers(&self, protocol: SecurityProtocol, client: Option<&TlsClient>) -> Vec<(NodeId, Endpoint)> {
        let broker = |one: &NodeAddress| Some((one.node_id?, self.endpoint(one, protocol, client)?));
        self.other_brokers.iter().filter_map(broker).collect()
    }

    /// `None` if it needs TLS and there is no client, or if its host is no valid TLS server name.
    fn endpoint(&self, one: &NodeAddress, protocol: SecurityProtocol, client: Option<&TlsClient>) -> Option<Endpoint> {
        let tls = if protocol.has_tls() { Some(EndpointTls::new(client?.clone(), &one.host)?) } else { None };
        let login = self.login.clone().filter(|_| protocol.has_sasl());
        Some(Endpoint { address: host_port(&one.host, one.port), tls, login })
    }
}

fn with_role(nodes: &[ClusterNode], has_role: fn(ProcessRoles) -> bool) -> BTreeSet<NodeId> {
    nodes.iter().filter(|node| has_role(node.pool.roles)).map(|node| node.node_id).collect()
}

fn parse_addresses(properties: &NodeProperties) -> Vec<NodeAddress> {
    let address = |node_id, text| reload::host_and_port(text).map(|(host, port)| NodeAddress { node_id, host, port });
    let voters = properties.list("controller.quorum.voters").into_iter().filter_map(|voter| voter.split_once('@'));
    let voters = voters.filter_map(|(node_id, text)| address(node_id.parse().ok(), text));
    let servers = properties.list("controller.quorum.bootstrap.servers");
    voters.chain(servers.into_iter().filter_map(|text| address(None, text))).collect()
}

/// Kafka's defaults apply to properties that are not set.
fn parse_node_config(properties: &NodeProperties, channels: &NodeChannels, controllers: &[NodeAddress]) -> NodeConfig {
    let milliseconds = |key, default: Duration| {
        let value = properties.value(key).and_then(|text| text.trim().parse().ok());
        value.map_or(default, Duration::from_millis)
    };
    let is_static = !properties.list("controller.quorum.voters").is_empty();
    let no_op_interval = milliseconds("metadata.max.idle.interval.ms", NO_OP_INTERVAL);
    NodeConfig {
        node_id: channels.node_id,
        roles: channels.roles,
        directory_id: None,
        quorum: if is_static { QuorumKind::Static } else { QuorumKind::Dynamic },
        // The properties do not show it.
        formed: false,
        controllers: controllers.iter().filter_map(|one| one.node_id).collect(),
        brokers: BTreeSet::new(),
        is_draining: false,
        is_optional: false,
        fetch_timeout: milliseconds("controller.quorum.fetch.timeout.ms", FETCH_TIMEOUT),
        no_op_interval: Some(no_op_interval).filter(|interval| !interval.is_zero()),
        session_timeout: milliseconds("broker.session.timeout.ms", SESSION_TIMEOUT),
    }
}

/// A controller that should be a voter, from the present settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedController {
    pub node_id: NodeId,
    pub listener_name: String,
    pub host: String,
    pub port: u16,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{controllers, node_inputs};

    /// The inputs of a pod of a cluster with so many combined nodes.
    fn inputs(pod: &str, replicas: u32, more: &str) -> NodeInputs {
        node_inputs(pod, &format!("{{statefulSet: kafka, roles: [broker, controller], replicas: {replicas}}}"), more)
    }

    fn known_controllers(controllers: &QuorumClientConfig) -> Vec<i32> {
        controllers.addresses.iter().filter_map(|one| Some(one.node_id?.get())).collect()
    }

    const DYNAMIC: &str = "quorum: {type: dynamic}";

    #[test]
    fn nodes_follow_the_settings_and_voters_stay_known() {
        let started_with = inputs("kafka-0", 3, DYNAMIC);
        let mut controllers = controllers(&started_with);
        for (replicas, voters, want_known, want_voters) in [
            (3, 0..3, vec![0, 1, 2], 3),
            (5, 0..3, vec![0, 1, 2, 3, 4], 5),
            (3, 0..5, vec![0, 1, 2, 3, 4], 3),
            (3, 0..4, vec![0, 1, 2, 3], 3),
            (3, 0..3, vec![0, 1, 2], 3),
        ] {
            let voters: Vec<NodeId> = voters.map(|id| NodeId::try_from(id).unwrap()).collect();
            let present = inputs("kafka-0", replicas, DYNAMIC);
            controllers = controllers.with_nodes(&started_with, &present.cluster, &voters).unwrap();
            let found = (known_controllers(&controllers), controllers.wanted_voters().len());
            assert_eq!(found, (want_known, want_voters), "{replicas} {voters:?}");
            assert_eq!(controllers.other_brokers.len() + 1, controllers.nodes.len());
        }
    }

    #[test]
    fn static_quorum_keeps_its_voters_and_follows_the_brokers() {
        let inputs = |controllers, brokers| {
            let pools = format!(
                "{{statefulSet: kafka, roles: [controller], replicas: {controllers}, nodeIds: {{last: 9}}}}, \
                 {{statefulSet: broker, roles: [broker], replicas: {brokers}, nodeIds: {{first: 10}}}}"
            );
            node_inputs("kafka-0", &pools, "")
        };
        let started_with = inputs(3, 2);
        for (present, want) in [(inputs(4, 3), vec![0, 1, 2, 10, 11, 12]), (inputs(2, 1), vec![0, 1, 2, 10])] {
            let updated = controllers(&started_with).with_nodes(&started_with, &present.cluster, &[]).unwrap();
            assert_eq!(Vec::from_iter(updated.nodes.iter().map(|node| node.node_id.get())), want);
            assert_eq!((known_controllers(&updated), updated.other_brokers.len()), (vec![0, 1, 2], want.len() - 3));
        }
    }

    /// The pods of the old pool still run with both roles, and the voters are among them.
    #[test]
    fn voters_that_become_brokers_stay_known() {
        let started_with = inputs("kafka-0", 3, DYNAMIC);
        let pools = "{statefulSet: kafka, roles: [broker], replicas: 3}, \
                     {statefulSet: controller, roles: [controller], replicas: 1, nodeIds: {first: 1000}}";
        let present = node_inputs("kafka-0", pools, DYNAMIC);
        let mut controllers = controllers(&started_with);
        for (voters, want) in [(vec![0, 1, 2], vec![0, 1, 2, 1000]), (vec![0, 1000], vec![0, 1000])] {
            let voters: Vec<NodeId> = voters.into_iter().map(|id| NodeId::try_from(id).unwrap()).collect();
            controllers = controllers.with_nodes(&started_with, &present.cluster, &voters).unwrap();
            assert_eq!((known_controllers(&controllers), controllers.wanted_voters().len()), (want, 1), "{voters:?}");
        }
    }

    #[test]
    fn node_that_left_the_settings_still_knows_itself() {
        let controllers = controllers(&inputs("kafka-4", 3, DYNAMIC));
        let known: Vec<i32> = controllers.nodes.iter().map(|node| node.node_id.get()).collect();
        assert_eq!(known, [0, 1, 2, 4]);
        assert!(!controllers.node_config.is_expected_voter());
    }

    #[test]
    fn voters_are_left_alone_if_others_change_them() {
        for (settings, want) in [
            (DYNAMIC, 3),
            ("quorum: {type: static}", 3),
            ("quorum: {type: dynamic}\nmembership: {controllers: manual}", 0),
            ("quorum: {type: dynamic}\nproperties: {all: {controller.quorum.auto.join.enable: 'true'}}", 0),
        ] {
            assert_eq!(controllers(&inputs("kafka-0", 3, settings)).wanted_voters().len(), want, "{settings}");
        }
    }
}
