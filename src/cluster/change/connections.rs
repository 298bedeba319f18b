//! Changes of listeners and host names, after which nodes or clients may not reach a node.

use crate::base::Finding;
use crate::cluster::certificate::CertificateConfig;
use crate::cluster::certificate_names::certificate_names;
use crate::cluster::change::update::{
    NodeConnection, NodeTraffic, SettingsUpdate, changed_keys, needs_care, needs_stages,
};
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::ClientAuth;
use crate::cluster::model::{Cluster, ClusterNode};
use crate::pki::Host;

const CONTROLLER_STAGES: &str = "1. add a listener for controllers with another name and port, below the current one; \
                                 2. put it first; 3. remove the old one";

const BROKER_STAGES: &str = "1. add a listener for clients with another name and port; 2. use the new listener for \
                             brokers, and the old one for clients; 3. remove the old one";

pub(super) fn listeners(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = update.obstacles(listener_mismatch);
    for traffic in NodeTraffic::ALL {
        if let Some(old) = traffic.listener(update.before)
            && let Some(new) = traffic.listener(update.now)
            && old.name != new.name
            && update.before.listener(&new.name).is_some()
        {
            findings.push(needs_care(&format!(
                "listeners: the nodes switch from listener {} to {}, which every running pod must already have; if \
                 the last rolling restart is not complete, revert this change until it is",
                old.name, new.name
            )));
        }
    }
    let for_clients = update.before.listeners.iter().filter(|listener| listener.is_for_clients());
    findings.extend(for_clients.filter_map(|old| client_warning(update, old)));
    if update.is_of_chart {
        findings.extend(moved_client_port(update));
    }
    findings
}

/// The chart's Services and NetworkPolicy get the new ports at once, and each broker only when it restarts.
fn moved_client_port(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Option<Finding> {
    let for_clients = Vec::from_iter(now.listeners.iter().filter(|listener| listener.is_for_clients()));
    let has_new_port = for_clients.iter().any(|new| before.listeners.iter().all(|old| old.port != new.port));
    before.listeners.iter().filter(|listener| listener.is_for_clients()).find_map(|old| {
        let key = match for_clients.iter().find(|new| new.port == old.port) {
            None if has_new_port => "port",
            Some(new) if new.advertised_port != old.advertised_port && old.advertised_host != before.templates.host => {
                "advertisedPort"
            }
            Some(_) | None => return None,
        };
        let problem = format!("listeners[].{key}: clients of {} would reach a broker only after its restart", old.name);
        Some(needs_stages(
            &problem,
            "1. add a listener with another name and port; 2. move the clients; 3. remove the old one",
        ))
    })
}

/// Brokers learn each other's ports from the metadata. But an agent checks its peers at the port of its own settings,
/// and permits no stop while they do not respond there.
fn listener_mismatch(NodeConnection { used, served, .. }: NodeConnection<'_>) -> Option<Finding> {
    let keys = match served {
        None => "listeners[].name, listeners[].for".to_owned(),
        Some(served) => changed_keys(&[
            ("listeners[].port", used.port != served.port),
            ("listeners[].advertisedPort", used.port == served.port && used.advertised_port != served.advertised_port),
            ("listeners[].securityProtocol", used.security_protocol != served.security_protocol),
        ])?,
    };
    let problem = format!("{keys}: old and new nodes would be unable to reach each other on listener {}", used.name);
    Some(needs_stages(&problem, if used.is_for_controllers() { CONTROLLER_STAGES } else { BROKER_STAGES }))
}

fn client_warning(update: SettingsUpdate<'_>, old: &Listener) -> Option<Finding> {
    let name = &old.name;
    let advice = "make two changes: add a new listener, and remove the old one when its clients have moved";
    let Some(new) = update.now.listener(name) else {
        return Some(needs_care(&format!("listeners: clients that still use {name} lose their access; {advice}")));
    };
    let has_other_ca = match (update.before.certificate(old), update.now.certificate(new)) {
        (Some(old), Some(new)) => !old.has_issuer_of(new),
        _ => false,
    };
    let has_same_protocol = old.security_protocol == new.security_protocol;
    let has_other_auth = old.client_auth != new.client_auth && new.client_auth != ClientAuth::Requested;
    let keys = changed_keys(&[
        ("for", !new.is_for_clients()),
        ("port", old.port != new.port),
        ("securityProtocol", !has_same_protocol),
        ("clientAuth", has_same_protocol && has_other_auth),
        ("saslMechanisms", old.sasl_mechanisms.iter().any(|one| !new.sasl_mechanisms.contains(one))),
        ("certificate", has_other_ca),
    ])?;
    Some(needs_care(&format!("listeners: the change of {keys} can lock out clients of {name}; {advice}")))
}

pub(super) fn mechanisms(update: SettingsUpdate<'_>) -> Vec<Finding> {
    update.obstacles(|NodeConnection { used, served, .. }| {
        let mechanism = used.sasl_mechanisms.first()?;
        let served = served.filter(|served| served.security_protocol.has_sasl())?;
        if served.sasl_mechanisms.contains(mechanism) {
            return None;
        }
        let problem = format!(
            "listeners[].saslMechanisms: some nodes would authenticate on listener {} with {mechanism}, which the \
             other nodes reject",
            used.name
        );
        Some(needs_stages(&problem, "1. add the new mechanism at the end; 2. put it first; 3. remove the old one"))
    })
}

pub(super) fn host_names(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let SettingsUpdate { before, now, namespace, .. } = update;
    let has_other_host = before.templates.host != now.templates.host;
    let advertises_other_host = before.listeners.iter().any(|old| {
        now.listener(&old.name).is_some_and(|new| {
            (old.is_between_nodes() || new.is_between_nodes()) && old.advertised_host != new.advertised_host
        })
    });
    let keys = changed_keys(&[
        ("host", has_other_host),
        ("listeners[].advertisedHost", advertises_other_host && !has_other_host),
        ("clusterDomain", before.cluster_domain != now.cluster_domain),
        (
            "namespace",
            before.namespace.as_deref().unwrap_or(namespace) != now.namespace.as_deref().unwrap_or(namespace),
        ),
    ]);
    let Some(keys) = keys else { return Vec::new() };
    let mut findings = update.obstacles(|connection| {
        let host = uncertified_host(connection, namespace)?;
        let problem = format!(
            "{keys}: some nodes would connect to {host}, a name that is not in the certificate of the target node"
        );
        let stages = "1. add the old and the new name to `names` of the certificate, as templates; 2. make this change, \
                      while both names resolve; 3. remove them from `names`";
        Some(needs_stages(&problem, stages))
    });
    findings.truncate(1);
    findings.push(needs_care(&format!(
        "{keys}: until all pods have restarted, the old and the new names of the nodes must resolve, and be in their \
         certificates"
    )));
    findings
}

/// A name by which Kafka or the agent of the client calls a server, and which the server does not request.
fn uncertified_host(connection: NodeConnection<'_>, namespace: &str) -> Option<Host> {
    let NodeConnection { client, server, used, served } = connection;
    let served = served?;
    client.pools.iter().find_map(|pool| {
        let called = client.first_node(pool, namespace)?;
        let node = server.first_node(server.pool(&pool.stateful_set)?, namespace)?;
        let is_served = server.listeners_of(&node).any(|listener| listener.name == served.name);
        let calls = [
            (&used.advertised_host, if is_served { server.certificate(served) } else { None }),
            (&client.templates.host, server.agent_certificate()),
        ];
        calls.into_iter().find_map(|(template, certificate)| {
            let host = client.render(template, &called).ok()?.parse().ok()?;
            lacks_name(server, &node, certificate?, &host).then_some(host)
        })
    })
}

/// The names in a mounted certificate are unknown here.
fn lacks_name(cluster: &Cluster, node: &ClusterNode, certificate: &CertificateConfig, host: &Host) -> bool {
    !certificate.is_from_files() && certificate_names(cluster, node, certificate).is_ok_and(|all| !all.contains(host))
}
