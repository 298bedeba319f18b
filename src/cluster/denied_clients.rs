//! Warns of listeners on which the authorizer denies every client.
//!
//! Most Kafka installations have no authorizer, so their listeners come without ACLs. The notes of the chart repeat
//! the rule (`manifests/kafka/templates/_access.tpl`), also for listeners that expect no clients yet.

use crate::base::{Finding, Reason};
use crate::cluster::access_rules::{ANONYMOUS, broker_lines, has_own_authorizer, is_open_without_acls};
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::ClientAuth;
use crate::cluster::model::Cluster;
use crate::cluster::principal_mapping;
use crate::cluster::property_check::property_warning;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::settings::Authorizer;

/// Whether the settings make Kafka deny a client that has no ACL and is no super user.
pub(crate) fn needs_acls(cluster: &Cluster) -> bool {
    let lines = broker_lines(cluster);
    cluster.authorizer != Authorizer::None && !has_own_authorizer(&lines) && !is_open_without_acls(cluster, &lines)
}

pub(crate) fn denied_clients(cluster: &Cluster) -> Vec<Finding> {
    if !needs_acls(cluster) {
        return Vec::new();
    }

    let lines = broker_lines(cluster);
    let of_agent = cluster.agent.sasl.as_ref().map(|login| format!("User:{}", login.username));
    let mut principals = Vec::from_iter(cluster.rights.entries.keys().map(|right| &right.principal));
    principals.extend(cluster.super_users.iter().filter(|user| Some(*user) != of_agent.as_ref()));

    let mut warnings = Vec::new();
    for listener in cluster.listeners.iter().filter(|listener| expects_clients(cluster, listener)) {
        if !has_any_principal(listener, &principals, &lines) {
            warnings.push(property_warning(Reason::RightsNotInForce, &describe(listener)));
        }
    }
    warnings
}

/// A new cluster has a listener with mutual TLS, for which no client has a certificate yet. That needs no warning.
fn expects_clients(cluster: &Cluster, listener: &Listener) -> bool {
    let has_pods = cluster.clients.as_ref().is_some_and(|policy| !policy.namespaces().is_empty());
    let has_client_ca = cluster.certificate(listener).is_some_and(|one| !one.trust_anchor_files.is_empty());
    let is_external = listener.advertised_host != cluster.templates.host;
    let has_only_subjects = listener.client_auth == ClientAuth::Required && !listener.security_protocol.has_sasl();
    listener.is_for_clients() && (!has_only_subjects || has_pods || has_client_ca || is_external)
}

/// Whether a client of the listener can be one of these principals (`DefaultKafkaPrincipalBuilder`).
fn has_any_principal(listener: &Listener, principals: &[&String], lines: &[PropertyLine]) -> bool {
    let has_sasl = listener.security_protocol.has_sasl();
    let has_rules = principal_mapping::has_rules(lines, listener);
    principal_mapping::has_own_builder(lines, listener)
        || principals.iter().any(|principal| match principal.as_str() {
            "User:*" => true,
            ANONYMOUS => !has_sasl && listener.client_auth != ClientAuth::Required,
            name if has_sasl => !name.contains('='),
            name => listener.client_auth != ClientAuth::None && (name.contains('=') || has_rules),
        })
}

fn describe(listener: &Listener) -> String {
    let client = if listener.security_protocol.has_sasl() {
        "principal: 'User:NAME'"
    } else if listener.client_auth == ClientAuth::Required {
        "principal: 'User:CN=NAME'"
    } else {
        "principal: 'User:ANONYMOUS'"
    };
    format!(
        "without ACLs, Kafka denies all clients of listener {}: add an entry to clients.allow such as {{{client}, \
         produce: [TOPIC], consume: [TOPIC], groups: [GROUP]}}, or set `authorizer: none`",
        listener.name
    )
}
