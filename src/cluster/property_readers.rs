//! Which nodes read a property, and warnings about properties that the settings give only to others.
//!
//! Such a property is not passed on, because that would change running clusters with an upgrade of kraftlet.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::{Finding, Reason};
use crate::cluster::model::Cluster;
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_check::property_warning;
use crate::cluster::property_line::PropertyLine;

/// The keys with which the active controller decides for the whole cluster. A `*` matches any text.
///
/// They are those that `ControllerServer`, `ControllerApis`, `ControllerConfigurationValidator` and
/// `ConfigurationControlManager` read in Kafka 3.7 to 4.3, and those of the authorizer and the quotas that these create.
const OF_CONTROLLERS: &[&str] = &[
    "alter.config.policy.*",
    "auto.leader.rebalance.enable",
    "broker.session.timeout.ms",
    "controller.performance.*",
    "controller.quorum.auto.join.enable",
    "controller.quota.*",
    "create.topic.policy.class.name",
    "delegation.token.expiry.*",
    "delegation.token.max.lifetime.ms",
    "delete.topic.enable",
    "eligible.leader.replicas.enable",
    "leader.imbalance.check.interval.seconds",
    "metadata.max.idle.interval.ms",
    "unclean.leader.election.*",
];

/// The keys of the same classes that brokers read too. The controller checks the configs of a group against the bounds.
const OF_BOTH: &[&str] = &[
    "allow.everyone.if.no.acl.found",
    "authorizer.class.name",
    "client.quota.callback.class",
    "default.replication.factor",
    "delegation.token.*.key",
    "group.consumer.max.*.ms",
    "group.consumer.min.*",
    "group.share.max.*.limit",
    "group.share.max.*.locks",
    "group.share.max.*.ms",
    "group.share.min.*",
    "group.streams.max.*.ms",
    "group.streams.max.*.replicas",
    "group.streams.min.*",
    "min.insync.replicas",
    "num.partitions",
    "principal.builder.class",
    "remote.log.storage.system.enable",
    "unstable.*",
];

/// The keys for partitions, groups and transactions, which only brokers have.
const OF_BROKERS: &[&str] = &[
    "auto.create.topics.enable",
    "compression.*",
    "controlled.shutdown.*",
    "fetch.*",
    "group.*",
    "log.*",
    "message.max.bytes",
    "num.recovery.threads.per.data.dir",
    "num.replica.*",
    "offset*",
    "producer.*",
    "remote.*",
    "replica.*",
    "share.*",
    "transaction*",
];

/// These fit a node to its machine, so they may differ between brokers.
const OF_ONE_NODE: &[&str] = &[
    "*.buffer.bytes",
    "*.buffer.size",
    "*.thread.pool.size",
    "*.threads",
    "broker.rack",
    "controller.*",
    "metadata.*",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "queued.*",
];

/// The webhook cuts a warning after 250 bytes.
const KEYS_IN_A_WARNING: usize = 3;

/// Warnings for the keys of a role that the nodes of another role read, and have no value of their own for.
/// `of_files` are the lines in `propertiesFolder`, if they are known.
pub fn misplaced_properties(cluster: &Cluster, of_files: &[PropertyLine]) -> Vec<Finding> {
    let lines = [&cluster.properties.all_lines(), of_files].concat();
    let mut by_roles = BTreeMap::new();
    for roles in BTreeSet::from_iter(cluster.pools.iter().map(|pool| pool.roles)) {
        let own = lines.iter().filter(|line| line.is_for(roles));
        by_roles.insert(roles, BTreeMap::from_iter(own.map(|line| (&line.key, line))));
    }
    let mut missing: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (&given, lines) in &by_roles {
        for (key, line) in lines.iter().filter(|(_, line)| is_only_for(given, line)) {
            for (&other, others) in &by_roles {
                let has_value = others.get(key).is_some_and(|own| own.value == line.value || is_only_for(other, own));
                if !has_value && is_needed(cluster, key, given, other) {
                    missing.entry((line.origin.to_string(), other)).or_default().push(key);
                }
            }
        }
    }
    let mut findings = Vec::new();
    for ((origin, other), keys) in missing {
        findings.extend(keys.chunks(KEYS_IN_A_WARNING).map(|keys| warning(keys, &origin, other)));
    }
    findings
}

/// Whether nodes with these roles read a key that decides the fate of records.
pub(crate) fn is_read_by(key: &str, roles: ProcessRoles) -> bool {
    matches_any(OF_BOTH, key)
        || if matches_any(OF_CONTROLLERS, key) { roles.is_controller() } else { roles.is_broker() }
}

fn is_only_for(roles: ProcessRoles, line: &PropertyLine) -> bool {
    line.origin.group() == roles.short_name()
}

/// Whether nodes with the roles `other` need a key that is set for those with the roles `given`.
fn is_needed(cluster: &Cluster, key: &str, given: ProcessRoles, other: ProcessRoles) -> bool {
    if matches_any(OF_BOTH, key) {
        return true;
    }
    if matches_any(OF_CONTROLLERS, key) {
        return other.is_controller();
    }
    if let Some((name, _)) = key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'))
        && let Some(listener) = cluster.listener(&name.to_uppercase())
    {
        // Brokers log in at the controllers with the JAAS line of that listener.
        let is_login = key.ends_with(".sasl.jaas.config");
        return if listener.is_for_controllers() { other.is_controller() || is_login } else { other.is_broker() };
    }
    other.is_broker() && if given.is_broker() { !matches_any(OF_ONE_NODE, key) } else { matches_any(OF_BROKERS, key) }
}

fn matches_any(patterns: &[&str], key: &str) -> bool {
    patterns.iter().any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => key.starts_with(start) && key.ends_with(end),
        None => key == *pattern,
    })
}

fn warning(keys: &[&str], origin: &str, other: ProcessRoles) -> Finding {
    let message = format!(
        "{} ({origin}): {} nodes read this too, but do not get it from there: move it to properties.all",
        keys.join(", "),
        other.short_name()
    );
    property_warning(Reason::PropertiesUnused, &message)
}
