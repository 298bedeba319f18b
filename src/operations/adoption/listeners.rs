//! The listeners of the running nodes, as entries of the settings.

use serde_json::{Value, json};

use crate::cluster::default_cluster_domain;
use crate::operations::adoption::certificates::{AdoptedCertificates, DEFAULT_CERTIFICATE};
use crate::operations::adoption::draft::{AdoptionDraft, mapping};
use crate::operations::adoption::running::RunningNode;
use crate::operations::adoption::templates::{common_template, nearest_template};
use crate::reload;
use crate::reload::{ListenerName, ListenerPurpose, NodeListener, NodeProperties};

/// A listener of the cluster, as the first node that binds it has it.
pub(crate) struct AdoptedListener<'a> {
    pub listener: &'a NodeListener,
    pub properties: &'a NodeProperties,
}

/// The listeners of all nodes: those for controllers, the one in use first, then that for brokers, then the others.
pub(crate) fn all_listeners<'a>(draft: &AdoptionDraft<'a>) -> Vec<AdoptedListener<'a>> {
    let mut all: Vec<AdoptedListener<'a>> = Vec::new();
    for node in &draft.nodes {
        for listener in &node.files.node.listeners {
            if all.iter().all(|known| known.listener.name != listener.name) {
                all.push(AdoptedListener { listener, properties: node.properties() });
            }
        }
    }
    all.sort_by_key(|one| (!one.is_used_by_nodes(), one.listener.purpose != ListenerPurpose::Controllers));
    all
}

/// The DNS domain in the names of the pods, or Kubernetes' default.
pub(crate) fn cluster_domain(draft: &AdoptionDraft<'_>, listeners: &[AdoptedListener<'_>]) -> String {
    let infix = format!(".{}.svc.", draft.running.namespace);
    let mut addresses = listeners.iter().flat_map(|one| addresses(draft, one));
    addresses
        .find_map(|(_, host, _)| Some(host.split_once(&infix)?.1.to_owned()))
        .unwrap_or_else(default_cluster_domain)
}

/// The setting `bindHost`; `None` for all addresses.
pub(crate) fn bind_host(draft: &mut AdoptionDraft<'_>) -> Option<String> {
    let mut hosts = Vec::new();
    let mut restricted = None;
    for node in &draft.nodes {
        for (name, host, _) in reload::listener_uris(node.properties(), "listeners").unwrap_or_default() {
            if !reload::is_wildcard(&host) {
                restricted.get_or_insert_with(|| format!("listener {name} of {} is bound to {host}", node.facts.name));
            }
            hosts.push((*node, host));
        }
    }
    let restricted = restricted?;
    let template = common_template(&hosts);
    if template.is_none() {
        draft.obstacles.push(format!("{restricted}; kraftlet binds all listeners to the same address (`bindHost`)"));
    }
    template
}

impl<'a> AdoptedListener<'a> {
    /// Whether nodes connect to it.
    pub(crate) fn is_used_by_nodes(&self) -> bool {
        let in_use = self.properties.list("controller.listener.names").first().map(|name| ListenerName::new(name));
        self.listener.purpose == ListenerPurpose::Brokers || in_use.as_ref() == Some(&self.listener.name)
    }

    /// The enabled SASL mechanisms, the one that the nodes use first.
    pub(crate) fn mechanisms(&self) -> Vec<&'a str> {
        if !self.listener.security_protocol.has_sasl() {
            return Vec::new();
        }
        let enabled = self.properties.listener_value(&self.listener.name, "sasl.enabled.mechanisms");
        let mut mechanisms: Vec<&str> = enabled.unwrap_or(DEFAULT_MECHANISM).split(',').map(str::trim).collect();
        let key = match self.listener.purpose {
            ListenerPurpose::Controllers => "sasl.mechanism.controller.protocol",
            ListenerPurpose::Brokers => "sasl.mechanism.inter.broker.protocol",
            ListenerPurpose::Clients => return mechanisms,
        };
        let in_use = self.properties.value(key).unwrap_or(DEFAULT_MECHANISM);
        mechanisms.sort_by_key(|mechanism| *mechanism != in_use);
        if self.listener.purpose == ListenerPurpose::Controllers {
            // The settings refuse SCRAM here. Bitnami's chart enables it on every listener, but uses PLAIN.
            mechanisms.retain(|mechanism| *mechanism == in_use || !mechanism.starts_with("SCRAM-"));
        }
        mechanisms
    }

    /// Its entry in `listeners`. `domain` is the DNS domain of the Kubernetes cluster.
    pub(crate) fn line(&self, draft: &AdoptionDraft<'_>, domain: &str, certificates: &AdoptedCertificates) -> String {
        let NodeListener { name, purpose, port, security_protocol, client_auth, .. } = self.listener;
        let peers: &[&str] = match purpose {
            ListenerPurpose::Controllers => &["controllers"],
            ListenerPurpose::Brokers if has_client_listener(draft) => &["brokers"],
            ListenerPurpose::Brokers => &["brokers", "clients"],
            ListenerPurpose::Clients => &["clients"],
        };
        let addresses = addresses(draft, self);
        let hosts: Vec<_> = addresses.iter().map(|(node, host, _)| (*node, host.clone())).collect();
        let ports: Vec<_> = addresses.iter().map(|(node, _, port)| (*node, port.to_string())).collect();
        let default_host = format!("{{pod}}.{{service}}.{}.svc.{domain}", draft.running.namespace);
        let mechanisms = self.mechanisms();
        let mechanisms = if mechanisms.is_empty() { Value::Null } else { json!(mechanisms) };
        mapping(&[
            ("name", json!(name.as_str())),
            ("port", json!(port)),
            ("for", json!(peers)),
            ("securityProtocol", json!(security_protocol.to_string())),
            ("clientAuth", json!(security_protocol.has_tls().then(|| client_auth.to_string()))),
            ("certificate", json!(certificates.names.get(name).filter(|name| *name != DEFAULT_CERTIFICATE))),
            ("saslMechanisms", mechanisms),
            ("advertisedHost", json!(nearest_template(&hosts).filter(|host| *host != default_host))),
            ("advertisedPort", json!(nearest_template(&ports).filter(|text| *text != port.to_string()))),
        ])
    }
}

/// Kafka's default for the enabled mechanisms and for those of the nodes (BrokerSecurityConfigs).
const DEFAULT_MECHANISM: &str = "GSSAPI";

fn has_client_listener(draft: &AdoptionDraft<'_>) -> bool {
    let mut listeners = draft.nodes.iter().flat_map(|node| &node.files.node.listeners);
    listeners.any(|listener| listener.purpose == ListenerPurpose::Clients)
}

/// The host and port of each node on a listener. A node that names none advertises the name of its pod.
fn addresses<'a>(draft: &AdoptionDraft<'a>, adopted: &AdoptedListener<'_>) -> Vec<(&'a RunningNode, String, u16)> {
    let name = &adopted.listener.name;
    let is_of_voters = adopted.listener.purpose == ListenerPurpose::Controllers && adopted.is_used_by_nodes();
    let address = |node: &&'a RunningNode| {
        let properties = node.properties();
        let as_voter = || {
            let id = format!("{}@", node.node_id());
            let voter = properties.list("controller.quorum.voters").into_iter().find_map(|one| one.strip_prefix(&id));
            reload::host_and_port(voter.filter(|_| is_of_voters)?)
        };
        let listed = |key: &str| {
            let uris = reload::listener_uris(properties, key).ok()?;
            let (_, host, port) = uris.into_iter().find(|(one, host, _)| one == name && !reload::is_wildcard(host))?;
            Some((host, port))
        };
        let (host, port) = as_voter().or_else(|| listed("advertised.listeners")).or_else(|| listed("listeners"))?;
        Some((*node, host, port))
    };
    draft.nodes.iter().filter_map(address).collect()
}
