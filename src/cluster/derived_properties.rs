//! The lines of server.properties and client.properties that kraftlet derives from the settings and the node.
//!
//! They follow KafkaConfig.validateValues, KRaftConfigs and QuorumConfig, which differ by role and release.
//! `kafka_rules` checks the merged file against the same rules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::cluster::certificate::CertificateConfig;
use crate::cluster::certificate_names::external_names;
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::{ClientAuth, SecurityProtocol};
use crate::cluster::model::{Cluster, ClusterNode, QuorumVoters};
use crate::cluster::pool::{Pool, ProcessRoles};
use crate::cluster::property_keys::{AUTHORIZER_KEY, STANDARD_AUTHORIZER};
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::settings::{Authorizer, ReloadSetting, StoreType};
use crate::cluster::template::TemplateError;
use crate::cluster::{principal_mapping, ssl_engine};
use crate::pki::StorePassword;

/// The inputs for the lines of one node, in addition to the cluster.
#[derive(Debug, Clone)]
pub struct RenderContext<'a> {
    pub node: &'a ClusterNode,
    pub run_folder: &'a Path,
    /// The passwords of PKCS12 stores, by the name of the certificate.
    pub store_passwords: &'a BTreeMap<String, StorePassword>,
}

/// The time after which a connection must log in again (KIP-368). Kafka's default is no limit.
const REAUTH_KEY: &str = "connections.max.reauth.ms";

/// All derived lines, and kraftlet's defaults, which users can override (origin `Default`).
pub(super) fn derived_lines(
    cluster: &Cluster,
    context: &RenderContext<'_>,
) -> Result<Vec<PropertyLine>, TemplateError> {
    let mut lines = identity_lines(cluster, context.node)?;
    lines.extend(listener_lines(cluster, context.node)?);
    lines.extend(security_lines(cluster, context));
    lines.extend(replication_lines(cluster, context.node.pool.roles));
    Ok(lines)
}

/// `host:port`, with brackets around an IPv6 address.
pub fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn identity_lines(cluster: &Cluster, node: &ClusterNode) -> Result<Vec<PropertyLine>, TemplateError> {
    let log_dirs = cluster.templates.log_dirs_of(node.pool.roles).iter().map(|template| cluster.render(template, node));
    let mut lines = vec![
        derived_line("node.id", node.node_id.to_string()),
        derived_line("process.roles", node.pool.roles.to_string()),
        derived_line("log.dirs", log_dirs.collect::<Result<Vec<_>, _>>()?.join(",")),
    ];
    if let Some(template) = &cluster.templates.metadata_log_dir {
        lines.push(derived_line("metadata.log.dir", cluster.render(template, node)?));
    }
    lines.extend(rack_line(cluster, node)?);
    let is_static = cluster.quorum == QuorumVoters::Static;
    let mut voters = Vec::new();
    let mut addresses = BTreeSet::new();
    if let Some(listener) = cluster.controller_listener() {
        for peer in cluster.nodes(node.namespace.as_deref()).iter().filter(|peer| peer.pool.roles.is_controller()) {
            let (host, port) = cluster.address(peer, listener)?;
            let address = host_port(&host, port);
            if !addresses.insert(address.clone()) {
                let want = "use {pod}, {ordinal} or {nodeId} to give each node its own";
                let problem = format!("gives two nodes the same address {address}: {want}");
                return Err(listener.advertised_host.error(&problem));
            }
            voters.push(if is_static { format!("{}@{address}", peer.node_id) } else { address });
        }
    }
    let key = if is_static { "controller.quorum.voters" } else { "controller.quorum.bootstrap.servers" };
    lines.push(derived_line(key, voters.join(",")));
    Ok(lines)
}

/// A property of the user, such as the variable `KAFKA_BROKER_RACK`, overrides this line.
fn rack_line(cluster: &Cluster, node: &ClusterNode) -> Result<Option<PropertyLine>, TemplateError> {
    if !node.pool.roles.is_broker() {
        return Ok(None);
    }
    let rack = match &node.pool.rack {
        Some(template) => Some(cluster.render(template, node)?),
        None => node.zone.clone(),
    };
    Ok(rack.map(|rack| PropertyLine::new("broker.rack", rack, PropertyOrigin::Default)))
}

fn listener_lines(cluster: &Cluster, node: &ClusterNode) -> Result<Vec<PropertyLine>, TemplateError> {
    let bind_host = cluster.bind_host(node)?;
    let mut bound = Vec::new();
    let mut advertised = Vec::new();
    for listener in cluster.listeners_of(node) {
        bound.push(format!("{}://{}", listener.name, host_port(&bind_host, listener.port)));
        // Before 3.9 a controller listener must not be advertised. Since 3.9 peers need it (KIP-853).
        if !listener.is_for_controllers() || cluster.kafka_version.is_at_least(3, 9) {
            let (host, port) = cluster.address(node, listener)?;
            advertised.push(format!("{}://{}", listener.name, host_port(&host, port)));
        }
    }
    let mut lines = vec![derived_line("listeners", bound.join(","))];
    if !advertised.is_empty() {
        lines.push(derived_line("advertised.listeners", advertised.join(",")));
    }
    let protocols = cluster.listeners.iter().map(|one| format!("{}:{}", one.name, one.security_protocol));
    lines.push(derived_line("listener.security.protocol.map", protocols.collect::<Vec<_>>().join(",")));
    if let Some(listener) = cluster.controller_listener() {
        let names: Vec<&str> = cluster.controller_listeners().map(|one| one.name.as_str()).collect();
        lines.push(derived_line("controller.listener.names", names.join(",")));
        lines.extend(mechanism_line("sasl.mechanism.controller.protocol", listener));
    }
    // On a node without this listener the key is an error up to 3.8, and has no effect later.
    let for_brokers = cluster.listeners.iter().find(|one| one.is_for_brokers());
    if let Some(listener) = for_brokers.filter(|_| node.pool.roles.is_broker()) {
        lines.push(derived_line("inter.broker.listener.name", &listener.name));
        lines.extend(mechanism_line("sasl.mechanism.inter.broker.protocol", listener));
    }
    Ok(lines)
}

fn mechanism_line(key: &str, listener: &Listener) -> Option<PropertyLine> {
    listener.sasl_mechanisms.first().map(|mechanism| derived_line(key, mechanism.to_string()))
}

/// The stores, client certificates, SASL mechanisms and the authorizer.
fn security_lines(cluster: &Cluster, context: &RenderContext<'_>) -> Vec<PropertyLine> {
    let mut lines = Vec::new();
    for listener in &cluster.listeners {
        let serves = cluster.listeners_of(context.node).any(|own| own.name == listener.name);
        // A broker has no controller listener, but its raft client uses the certificate in that listener's keys.
        if !serves && !listener.is_for_controllers() {
            continue;
        }
        if let Some(certificate) = cluster.certificate(listener) {
            lines.extend(store_lines(context, certificate, &listener.property_key("")));
            if cluster.reload == ReloadSetting::Engine {
                lines.extend(ssl_engine::lines(listener, context.run_folder));
            }
            if serves && listener.client_auth != ClientAuth::None {
                lines.push(derived_line(listener.property_key("ssl.client.auth"), listener.client_auth.to_string()));
            }
        }
        if !listener.sasl_mechanisms.is_empty() {
            let names: Vec<String> = listener.sasl_mechanisms.iter().map(ToString::to_string).collect();
            lines.push(derived_line(listener.property_key("sasl.enabled.mechanisms"), names.join(",")));
        }
        for mechanism in listener.sasl_mechanisms.iter().filter(|one| one.is_scram()) {
            let key = listener.mechanism_key(*mechanism, "sasl.jaas.config");
            let module = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
            lines.push(PropertyLine::new(key, module, PropertyOrigin::Default));
        }
    }
    if cluster.authorizer == Authorizer::Standard {
        lines.push(derived_line(AUTHORIZER_KEY, STANDARD_AUTHORIZER));
        lines.push(derived_line("super.users", super_users(cluster).join(";")));
    }
    lines
}

/// Limits the clients' SCRAM sessions to an hour, so that a removed or changed login loses its open connections.
///
/// Kafka prefers the key of a mechanism to the more general ones (SaslChannelBuilder), so it must not hide a user's line.
pub(super) fn session_lines(cluster: &Cluster, node: &ClusterNode, user_lines: &[PropertyLine]) -> Vec<PropertyLine> {
    let mut lines = Vec::new();
    for listener in cluster.listeners_of(node).filter(|one| !one.is_between_nodes()) {
        let general_keys = [REAUTH_KEY.to_owned(), listener.property_key(REAUTH_KEY)];
        if user_lines.iter().any(|line| general_keys.contains(&line.key)) {
            continue;
        }
        for mechanism in listener.sasl_mechanisms.iter().filter(|one| one.is_scram()) {
            let key = listener.mechanism_key(*mechanism, REAUTH_KEY);
            lines.push(PropertyLine::new(key, "3600000", PropertyOrigin::Default));
        }
    }
    lines
}

/// The super users: the principals of the nodes' certificates, and those in the settings.
pub fn super_users(cluster: &Cluster) -> Vec<String> {
    let listeners = cluster.listeners.iter().filter(|listener| listener.is_between_nodes());
    let nodes = listeners.filter_map(|one| cluster.certificate(one)).map(CertificateConfig::principal);
    let mut unique = BTreeSet::new();
    let principals = nodes.chain(cluster.super_users.iter().cloned());
    principals.filter(|principal| unique.insert(principal.clone())).collect()
}

/// The lines for the stores of a certificate. `prefix` is that of a listener, or empty.
pub(crate) fn store_lines(
    context: &RenderContext<'_>,
    certificate: &CertificateConfig,
    prefix: &str,
) -> Vec<PropertyLine> {
    let (store_type, suffix) = match certificate.store_type {
        StoreType::Pem => ("PEM", "pem"),
        StoreType::Pkcs12 => ("PKCS12", "p12"),
    };
    let folder = context.run_folder.join("tls").join(&certificate.name);
    let mut lines = Vec::new();
    for store in ["keystore", "truststore"] {
        let location = folder.join(format!("{store}.{suffix}"));
        lines.push(derived_line(format!("{prefix}ssl.{store}.type"), store_type));
        lines.push(derived_line(format!("{prefix}ssl.{store}.location"), location.display().to_string()));
        if let Some(password) = context.store_passwords.get(&certificate.name) {
            lines.push(derived_line(format!("{prefix}ssl.{store}.password"), password.expose()));
        }
    }
    lines
}

/// As many replicas as there are brokers, up to three. With three, writes succeed while one replica is missing.
pub(crate) fn replication_lines(cluster: &Cluster, roles: ProcessRoles) -> Vec<PropertyLine> {
    let brokers = cluster.pools.iter().filter(|pool| pool.roles.is_broker()).flat_map(Pool::pods).count();
    let replicas = brokers.clamp(1, 3).to_string();
    let in_sync = if brokers >= 3 { "2" } else { "1" };
    let default = |key: &str, value: &str| PropertyLine::new(key, value, PropertyOrigin::Default);
    // Controllers need these two as well: since 4.1 they write min.insync.replicas into the metadata log (KIP-966).
    let mut lines = vec![default("default.replication.factor", &replicas), default("min.insync.replicas", in_sync)];
    if roles.is_broker() {
        lines.push(default("offsets.topic.replication.factor", &replicas));
        lines.push(default("transaction.state.log.replication.factor", &replicas));
        lines.push(default("transaction.state.log.min.isr", in_sync));
        // A CA rotation ends the followers' connections, and writes wait for this pause. Kafka's default is a second.
        lines.push(default("replica.fetch.backoff.ms", "100"));
        if cluster.kafka_version.is_at_least(4, 1) {
            lines.push(default("share.coordinator.state.topic.replication.factor", &replicas));
            lines.push(default("share.coordinator.state.topic.min.isr", in_sync));
        }
    }
    lines
}

/// The lines of `client.properties`, the configuration of Kafka's command-line tools in the pod: the addresses of all
/// brokers on the listener for clients, and the node's own certificate.
///
/// Empty if the file would not work on this node: the node may lack the certificate of that listener (a controller
/// without the brokers' certificates), or the address of every broker may be unknown here.
///
/// If the listener has SASL, users must add their login: everybody in the pod can read this file.
pub fn client_lines(
    cluster: &Cluster,
    context: &RenderContext<'_>,
    server_lines: &[PropertyLine],
) -> Result<Vec<PropertyLine>, TemplateError> {
    let Some(listener) = listener_of_tools(cluster, context.node, server_lines) else { return Ok(Vec::new()) };
    let mut own = cluster.listeners_of(context.node).chain(cluster.controller_listener());
    if listener.certificate.is_some() && !own.any(|one| one.certificate == listener.certificate) {
        return Ok(Vec::new());
    }
    let servers = broker_addresses(cluster, context.node, listener)?;
    if servers.is_empty() {
        return Ok(Vec::new());
    }
    let mut lines = vec![derived_line("bootstrap.servers", servers.join(","))];
    lines.push(derived_line("security.protocol", listener.security_protocol.to_string()));
    lines.extend(mechanism_line("sasl.mechanism", listener));
    if let Some(certificate) = cluster.certificate(listener) {
        lines.extend(store_lines(context, certificate, ""));
    }
    Ok(lines)
}

pub(super) fn broker_addresses(
    cluster: &Cluster,
    own: &ClusterNode,
    listener: &Listener,
) -> Result<Vec<String>, TemplateError> {
    let mut nodes = cluster.nodes(own.namespace.as_deref());
    // This node has more facts about itself than about peers, and may be beyond the `replicas` in the settings.
    nodes.retain(|node| node.pod != own.pod);
    nodes.push(own.clone());
    nodes.retain(|node| node.pool.roles.is_broker());
    nodes.sort_by_key(|node| node.node_id);
    let mut servers = Vec::new();
    for node in &nodes {
        match cluster.address(node, listener) {
            Ok((host, port)) => servers.push(host_port(&host, port)),
            // The pod IP and the Kubernetes node of a peer are unknown here. One server is enough.
            Err(TemplateError::MissingValue(..)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(servers)
}

/// The first listener for clients. If the node's certificate may not be a super user there, that for brokers.
fn listener_of_tools<'a>(
    cluster: &'a Cluster,
    node: &ClusterNode,
    server_lines: &[PropertyLine],
) -> Option<&'a Listener> {
    let for_brokers = cluster.listeners.iter().find(|listener| listener.is_for_brokers())?;
    let Some(for_clients) = cluster.listeners.iter().find(|listener| listener.is_for_clients()) else {
        return Some(for_brokers);
    };
    let is_mapped = !for_clients.allows_super_users
        || principal_mapping::has_rules(server_lines, for_clients)
        || !principal_mapping::demoted_principals(cluster, for_clients, server_lines).is_empty();
    let external_names = cluster.certificate(for_clients).and_then(|one| external_names(cluster, node, one));
    if for_clients.security_protocol == SecurityProtocol::Ssl && external_names.is_some() {
        return Some(for_brokers);
    }
    let needs_login = for_brokers.security_protocol.has_sasl();
    Some(if is_mapped && !needs_login { for_brokers } else { for_clients })
}

pub(super) fn derived_line(key: impl Into<String>, value: impl Into<String>) -> PropertyLine {
    PropertyLine::new(key, value, PropertyOrigin::Derived)
}
