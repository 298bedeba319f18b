//! Warnings about settings with which every node starts, but the cluster as a whole does not work.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::{Finding, Reason};
use crate::cluster::denied_clients::denied_clients;
use crate::cluster::derived_properties::host_port;
use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::property_check::{PropertyCheck, property_warning};
use crate::cluster::typography;
use crate::kafka::MIN_INSYNC_REPLICAS;

/// Each replication factor, the topics that it is for, and the key of their minimum of replicas in sync.
const REPLICATION_FACTORS: [(&str, &str, &str); 4] = [
    ("default.replication.factor", "topics with the default replication factor", MIN_INSYNC_REPLICAS),
    ("offsets.topic.replication.factor", "the consumer offsets topic", MIN_INSYNC_REPLICAS),
    ("transaction.state.log.replication.factor", "the transaction state topic", "transaction.state.log.min.isr"),
    (
        "share.coordinator.state.topic.replication.factor",
        "the share group state topic",
        "share.coordinator.state.topic.min.isr",
    ),
];

/// The default of the signer's `--max-leaf-lifetime`.
const SIGNER_MAX_LIFETIME: Duration = Duration::from_hours(90 * 24);

/// Templates are linear in the ordinal, so the first brokers show a mistake. The webhook has no time for ten thousand.
const MAX_COMPARED_BROKERS: usize = 256;

pub(crate) fn check_replication(check: &mut PropertyCheck<'_>) {
    let brokers = check.cluster.pools.iter().filter(|pool| pool.roles.is_broker()).flat_map(Pool::pods).count();
    for (key, topics, min_key) in REPLICATION_FACTORS {
        let number = |key| check.value(key)?.parse::<usize>().ok();
        let Some(factor) = number(key) else { continue };
        if factor > brokers {
            let message = format!(
                "the replication factor is {factor}, but the number of brokers is {brokers}, so Kafka cannot create \
                 {topics}"
            );
            check.warn(Reason::ReplicationCannotBeMet, key, &message);
        } else if let Some(min) = number(min_key).filter(|min| *min > factor) {
            // Partition.effectiveMinIsr.
            let message = format!(
                "the value is {min}, but {key} is {factor}; writes to {topics} have fewer copies than that, and fail \
                 while any replica is down"
            );
            check.warn(Reason::ReplicationCannotBeMet, min_key, &message);
        }
    }
}

/// The findings that need no properties. `namespace` is used if the settings have none.
pub(crate) fn settings_findings(cluster: &Cluster, namespace: Option<&str>) -> Vec<Finding> {
    let mut findings = shared_addresses(cluster, namespace);
    findings.extend(unused_properties(cluster));
    let newer = cluster.kafka_version.newer_release_warning();
    findings.extend(newer.map(|message| property_warning(Reason::KafkaNewerThanKraftlet, &message)));
    let agent_ports = [cluster.agent.port, cluster.agent.orders_port];
    for listener in cluster.listeners.iter().filter(|listener| agent_ports.contains(&listener.port)) {
        let message = format!(
            "listener {} uses port {}, which the agent also uses: change one of the two ports",
            listener.name, listener.port
        );
        findings.push(property_warning(Reason::ListenerAddressShared, &message));
    }
    for user in cluster.super_users.iter().filter(|user| is_misspelt_principal(user)) {
        let message =
            format!("super user {user} will match no client; Kafka writes User:CN=name,O=unit without spaces");
        findings.push(property_warning(Reason::TextSuspicious, &message));
    }
    if cluster.super_users.iter().any(|user| user.trim() == "User:") {
        let message = "super user User: matches every certificate without a subject; set a commonName in the nodes' \
                       certificate, and use that name here";
        findings.push(property_warning(Reason::TextSuspicious, message));
    }
    let names = (cluster.super_users.iter())
        .chain(cluster.scram_users.iter().map(|user| &user.name))
        .chain(cluster.agent.sasl.iter().map(|login| &login.username))
        .chain(cluster.certificates.values().map(|certificate| &certificate.common_name));
    for name in names {
        let message =
            typography::stray_character(name).map(|found| format!("the name {name} in the settings has {found}"));
        findings.extend(message.map(|message| property_warning(Reason::TextSuspicious, &message)));
    }
    findings
}

/// Choices that are valid, and most likely not intended.
pub fn design_warnings(cluster: &Cluster) -> Vec<Finding> {
    let mut findings = denied_clients(cluster);
    if cluster.controller_ids().count() == 2 {
        let message = "with two controllers, the cluster stops if either fails, and during each restart: use one or \
                       three controllers";
        findings.push(property_warning(Reason::QuorumNotRedundant, message));
    }
    let mut mechanisms = cluster.listeners.iter().flat_map(|listener| &listener.sasl_mechanisms);
    if cluster.templates.scram_users_folder.is_some() && !mechanisms.any(|mechanism| mechanism.is_scram()) {
        let message = "no listener has SCRAM, so the users of scramSecret or scramUsersFolder cannot log in: add a \
                       listener with SCRAM";
        findings.push(property_warning(Reason::DeclarationNotApplied, message));
    }
    let of_signer = cluster.certificates.values().filter(|certificate| certificate.is_from_signer());
    for certificate in of_signer.filter(|certificate| certificate.lifetime > SIGNER_MAX_LIFETIME) {
        let message = format!(
            "certificate {}: by default the signer refuses a lifetime above 90d, and the pods then stay in Init: \
             shorten the lifetime, or raise the signer's --max-leaf-lifetime",
            certificate.name
        );
        findings.push(property_warning(Reason::LifetimeNotPermitted, &message));
    }
    findings
}

/// `properties.broker` is not for combined nodes, although these are brokers too.
fn unused_properties(cluster: &Cluster) -> impl Iterator<Item = Finding> {
    let has_pool = |group: &str| group == "all" || cluster.pools.iter().any(|pool| pool.roles.short_name() == group);
    let groups = cluster.properties.by_name().into_iter();
    groups.filter(move |(group, properties)| !properties.is_empty() && !has_pool(group)).map(|(group, _)| {
        let message = format!(
            "properties.{group} has no effect, because no pool has exactly that role, so Kafka uses its defaults: \
             move these properties to properties.all"
        );
        property_warning(Reason::PropertiesUnused, &message)
    })
}

/// Kafka compares principals exactly. openssl prints subjects with blanks.
fn is_misspelt_principal(principal: &str) -> bool {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    let has_blanks = name.contains(" = ") || (name.contains('=') && name.replace("\\,", "").contains(", "));
    kind.eq_ignore_ascii_case("User") && (kind != "User" || has_blanks)
}

/// A proxy that speaks Kafka's protocol could tell such brokers apart, so this is no refusal.
fn shared_addresses(cluster: &Cluster, namespace: Option<&str>) -> Vec<Finding> {
    let mut brokers = cluster.nodes(namespace);
    brokers.retain(|node| node.pool.roles.is_broker());
    brokers.truncate(MAX_COMPARED_BROKERS);
    let mut findings = Vec::new();
    for listener in cluster.listeners.iter().filter(|listener| !listener.is_for_controllers()) {
        let mut pods = BTreeMap::new();
        // An address with {podIp}, {hostIp} or {nodeName} is only known in its own pod.
        let mut addresses = brokers.iter().filter_map(|node| Some((cluster.address(node, listener).ok()?, &node.pod)));
        let shared = addresses.find_map(|(address, pod)| Some((pods.insert(address.clone(), pod)?, pod, address)));
        if let Some((first, second, (host, port))) = shared {
            let message = format!(
                "listener {}: {first} and {second} advertise the same address {}, so requests reach the wrong broker: \
                 use {{pod}} or {{nodeId}} to give each its own",
                listener.name,
                host_port(&host, port)
            );
            findings.push(property_warning(Reason::ListenerAddressShared, &message));
        }
    }
    findings
}
