//! Compares the properties of a running node with those that `init` would write for it.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use crate::base::error_chain;
use crate::cluster::{ClientAuth, Cluster, ImageProfile, SecurityProtocol, host_port};
use crate::node::PodInputs;
use crate::operations::adoption::properties::{is_replaced, is_store_key, may_be_secret, without_listener};
use crate::operations::adoption::running::{RunningNode, log_dirs};
use crate::reload::{ListenerPurpose, NodeChannels, NodeListener, NodeProperties};
use crate::{cluster, kafka, node, reload};

pub(crate) struct NodeComparison {
    /// The lines that are added (`+`), removed (`-`) or changed (both), without those of the stores.
    pub changes: Vec<String>,
    /// What must not change, but would.
    pub obstacles: Vec<String>,
}

/// The error is why `init` would refuse the node.
pub(crate) fn compare(running: &RunningNode, cluster: &Cluster) -> Result<NodeComparison, String> {
    let node = cluster.node(&running.facts).map_err(|error| error_chain(&error))?;
    let pod =
        PodInputs { environment: BTreeMap::new(), image_profile: ImageProfile::Apache, facts: running.facts.clone() };
    let checked =
        node::server_properties(cluster, &node, &pod, &BTreeMap::new(), None).map_err(|error| error.message())?;
    let written = checked.properties;
    // The passwords replace the references to them.
    let text = Zeroizing::new(cluster::render_properties("", &[written.lines, written.secrets].concat()));
    let after = NodeProperties::parse(text.as_bytes()).map_err(|error| error_chain(&error))?;
    let channels = NodeChannels::of(&after, None).map_err(|error| error_chain(&error))?;
    let new_identity = identity(&after, &channels);
    let mut obstacles = Vec::new();
    for (what, present) in identity(running.properties(), &running.files.node) {
        let new = new_identity.get(&what).map_or("none", String::as_str);
        if new != present {
            obstacles.push(format!("{what} is {present}, and would be {new}"));
        }
    }
    obstacles.extend(new_super_users(running, &after));
    Ok(NodeComparison { changes: changed_lines(running.properties(), &after, cluster), obstacles })
}

/// kraftlet makes the nodes' certificate a super user. Clients that share it would no longer be subject to ACLs.
fn new_super_users(running: &RunningNode, after: &NodeProperties) -> Option<String> {
    let users = |properties: &NodeProperties| -> BTreeSet<String> {
        properties.value("super.users").unwrap_or_default().split(';').map(|user| user.trim().to_owned()).collect()
    };
    let added = Vec::from_iter(&users(after) - &users(running.properties()));
    let has_subjects_as_principals = |listener: &&NodeListener| {
        listener.purpose == ListenerPurpose::Clients
            && listener.security_protocol == SecurityProtocol::Ssl
            && listener.client_auth != ClientAuth::None
            && after.listener_value(&listener.name, "ssl.principal.mapping.rules").is_none()
    };
    let listener = running.files.node.listeners.iter().find(has_subjects_as_principals)?;
    let user = added.iter().find(|user| !user.is_empty())?;
    Some(format!(
        "{user} would become a super user, and so would clients with that certificate on listener {}",
        listener.name
    ))
}

/// What disks, peers and clients depend on, in a form that does not depend on how the properties are written.
fn identity(properties: &NodeProperties, node: &NodeChannels) -> BTreeMap<String, String> {
    let sorted = |items: Vec<&str>| Vec::from_iter(BTreeSet::from_iter(items)).join(",");
    let dirs = log_dirs(properties);
    let metadata_dir = properties.value("metadata.log.dir").or(dirs.first().copied());
    let controller_listener =
        node.controller_listener.as_ref().map(|(name, protocol)| format!("{name} with {protocol}"));
    let rack = properties.value("broker.rack").filter(|_| node.roles.is_broker());
    let facts = [
        ("node.id", Some(node.node_id.to_string())),
        ("process.roles", Some(node.roles.to_string())),
        ("log.dirs", node.roles.is_broker().then(|| sorted(dirs))),
        ("metadata.log.dir", metadata_dir.map(str::to_owned)),
        ("broker.rack", rack.map(str::to_owned)),
        ("controller.quorum.voters", Some(sorted(properties.list("controller.quorum.voters")))),
        ("authorizer.class.name", Some(properties.value("authorizer.class.name").unwrap_or("none").to_owned())),
        ("the listener of the controllers", controller_listener),
        ("the list of listeners", Some(sorted(node.listeners.iter().map(|one| one.name.as_str()).collect()))),
    ];
    let mut identity: BTreeMap<String, String> =
        facts.into_iter().filter_map(|(what, value)| Some((what.to_owned(), value?))).collect();
    for NodeListener { name, purpose, port, security_protocol, client_auth, .. } in &node.listeners {
        let between_brokers = if *purpose == ListenerPurpose::Brokers { " between brokers" } else { "" };
        let form =
            format!("{security_protocol}{between_brokers} on port {port} with client certificates {client_auth}");
        identity.insert(format!("listener {name}"), form);
    }
    let advertised = reload::listener_uris(properties, "advertised.listeners").unwrap_or_default();
    // In a static quorum, the address of a controller is the one among the voters.
    let is_static = properties.value("controller.quorum.voters").is_some();
    let of_voters = node.controller_listener.as_ref().map(|(name, _)| name).filter(|_| is_static);
    for (name, host, port) in advertised.iter().filter(|(name, host, _)| !host.is_empty() && Some(name) != of_voters) {
        identity.insert(format!("the advertised address of listener {name}"), host_port(host, *port));
    }
    identity
}

fn changed_lines(before: &NodeProperties, after: &NodeProperties, cluster: &Cluster) -> Vec<String> {
    // kraftlet writes the stores and loads them itself. The plan has one note for all these lines.
    let is_of_stores = |key: &str| {
        let own_key = without_listener(key);
        is_store_key(key) || own_key == "ssl.engine.factory.class" || own_key.starts_with("kraftlet.")
    };
    let is_shown = |key: &&str| !is_of_stores(key) && !key.starts_with("config.providers.kraftlet.");
    let keys: BTreeSet<&str> = before.pairs().chain(after.pairs()).map(|(key, _)| key).filter(is_shown).collect();
    let mut lines = Vec::new();
    for key in keys {
        let values = [('-', before), ('+', after)].map(|(sign, properties)| (sign, properties.value(key)));
        let [old, new] =
            values.map(|(_, value)| value.map(|list| list.split(',').map(str::trim).collect::<BTreeSet<_>>()));
        if old == new {
            continue;
        }
        for (sign, value) in values.into_iter().filter_map(|(sign, value)| Some((sign, value?))) {
            let is_hidden = may_be_secret(key, value, cluster.kafka_version) && !is_replaced(key);
            lines.push(format!("{sign} {}", kafka::render_property(key, if is_hidden { "<redacted>" } else { value })));
        }
    }
    lines
}
