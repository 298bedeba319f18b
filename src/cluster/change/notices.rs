//! Warnings about changes that a rolling restart applies, but that do less or need more than it seems.

use std::collections::BTreeSet;

use crate::base::{Finding, Reason};
use crate::cluster::change::update::{SettingsUpdate, changed_keys, needs_care, without_effect};
use crate::cluster::model::Cluster;
use crate::cluster::principal_mapping::BUILDER_KEY;

/// Kafka creates its internal topics once, with the values of that time (`AutoTopicCreationManager`).
const INTERNAL_TOPICS: [&str; 3] = ["offsets.topic.", "transaction.state.log.", "share.coordinator.state.topic."];
const CREATION_KEYS: [&str; 4] = ["num.partitions", "replication.factor", "min.isr", "segment.bytes"];

/// Both ends of a connection must agree on these.
const HANDSHAKE_KEYS: [&str; 4] = ["sasl.jaas.config", "ssl.enabled.protocols", "ssl.cipher.suites", BUILDER_KEY];

pub(super) fn properties(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut changed = BTreeSet::new();
    for ((group, old), (_, new)) in before.properties.by_name().into_iter().zip(now.properties.by_name()) {
        let keys = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
        changed.extend(keys.map(|key| (group, key)));
    }
    changed.into_iter().filter_map(|(group, key)| property_notice(now, group, key)).collect()
}

fn property_notice(cluster: &Cluster, group: &str, key: &str) -> Option<Finding> {
    if INTERNAL_TOPICS.iter().filter_map(|topic| key.strip_prefix(topic)).any(|rest| CREATION_KEYS.contains(&rest)) {
        return Some(without_effect(&format!(
            "properties.{group}: {key} has no effect once Kafka has created that topic; use Kafka's tools to change \
             its replicas and configs"
        )));
    }
    let prefix = HANDSHAKE_KEYS.iter().find_map(|suffix| key.strip_suffix(suffix))?;
    let mut between_nodes = cluster.listeners.iter().filter(|listener| listener.is_between_nodes());
    if !prefix.is_empty() && !between_nodes.any(|listener| prefix.starts_with(&listener.property_key(""))) {
        return None;
    }
    Some(needs_care(&format!(
        "properties.{group}: {key} also applies between old and new nodes; first make all nodes accept both values, \
         and remove the old value in a later change"
    )))
}

pub(super) fn certificates(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, new) in &now.certificates {
        let old = before.certificates.get(name);
        if old != Some(new) && now.listeners.iter().all(|listener| listener.certificate.as_ref() != Some(name)) {
            let message =
                format!("certificates.{name} has no effect until a TLS listener refers to it in `certificate`");
            findings.push(without_effect(&message));
        } else if let Some(old) = old
            && old.is_from_files()
            && new.is_from_files()
            && let Some(keys) = changed_keys(&[
                ("names", old.names != new.names),
                ("keyAlgorithm", old.key_algorithm != new.key_algorithm),
                ("lifetime", old.lifetime != new.lifetime),
                ("renewBeforePercentage", old.renew_point != new.renew_point),
            ])
        {
            findings.push(without_effect(&format!(
                "certificates.{name}: {keys} cannot change a certificate in a Secret or a folder; change it where it \
                 is issued"
            )));
        }
    }
    findings
}

pub(super) fn racks(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let changed = update.kept_pools().filter(|(old, new)| old.rack != new.rack);
    let warnings = changed.map(|(_, pool)| {
        let key = format!("pools[].rack of pool {}", pool.stateful_set);
        if pool.roles.is_broker() {
            needs_care(&format!(
                "changing {key} moves no replicas, so existing partitions may then have several replicas in one rack"
            ))
        } else {
            without_effect(&format!("{key} has no effect; set it in the pools with brokers"))
        }
    });
    warnings.collect()
}

/// The webhook takes the port from each pod before its stop. An agent does not wait for a peer whose port refuses
/// connections, but it waits for one whose packets are dropped.
pub(super) fn addresses(SettingsUpdate { before, now, is_of_chart, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if before.agent.port != now.agent.port {
        if is_of_chart {
            let message = format!(
                "agent.port: the chart's NetworkPolicy would close port {}, on which the webhook must query the \
                 running pods before they restart. Keep that port open with networkPolicy.extraIngress until all pods \
                 have restarted",
                before.agent.port
            );
            findings.push(Finding::refusal(Reason::ChangeNeedsStages, message));
        }
        findings.push(needs_care(&format!(
            "agent.port: until all pods have restarted, NetworkPolicies must allow the nodes and the webhook to reach \
             ports {} and {}; meanwhile, do not delete pods, scale down or change the CA",
            before.agent.port, now.agent.port
        )));
    }
    if before.agent.orders_port != now.agent.orders_port {
        let port = now.agent.orders_port;
        let message = format!("agent.ordersPort: kubectl kraftlet needs --orders-port {port} to reach restarted pods");
        findings.push(needs_care(&message));
    }
    if before.templates.bind_host != now.templates.bind_host {
        findings.push(needs_care("bindHost: the advertised names of each node must lead to this address"));
    }
    findings
}
