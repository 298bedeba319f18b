//! Changes of properties with which no pod starts, or that have no effect.
//!
//! Some properties restart no pod, so no rollout would stop at such a change.

use std::collections::BTreeSet;

use crate::base::{Finding, Reason};
use crate::cluster::change::records::pool_properties;
use crate::cluster::change::update::{SettingsUpdate, without_effect};
use crate::cluster::change::{notices, records};
use crate::cluster::live_properties::live_keys;
use crate::cluster::model::Cluster;
use crate::cluster::node_properties::pool_refusals;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::retention::is_retention;
use crate::cluster::server_properties::ServerProperties;
use crate::kafka::MIN_INSYNC_REPLICAS;

pub(super) fn check(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = new_refusals(update);
    findings.extend(records::check(update));
    for (old_pool, pool) in update.kept_pools() {
        let variables = update.variables_of(pool);
        let before = pool_properties(update.before, old_pool, variables);
        let now = pool_properties(update.now, pool, variables);

        if old_pool.roles.is_broker() && pool.roles.is_broker() {
            findings.extend(removed_lines(update.now, &before, &now));
        }

        // The warnings about the settings alone have the other hidden lines.
        let known = pool_properties(update.now, pool, &[]).hidden_lines();
        let hidden = now.hidden_lines().into_iter().filter(|message| !known.contains(message));
        findings.extend(hidden.map(|message| without_effect(&format!("{message} in pool {}", pool.stateful_set))));
    }
    findings.extend(notices::properties(update));

    let mut known = BTreeSet::new();
    findings.retain(|finding| known.insert(finding.message.clone()));
    findings
}

/// What `init` refuses only with the new settings. So those that run stay admitted, and so does each step of a correction.
fn new_refusals(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let new = refusals(update, update.now);
    if new.is_empty() {
        return Vec::new();
    }
    let refuse = |message: &String| Finding::refusal(Reason::PropertiesInvalid, message.clone());
    new.difference(&refusals(update, update.before)).map(refuse).collect()
}

/// Pools with the same roles and no variables have the same properties.
fn refusals(update: SettingsUpdate<'_>, cluster: &Cluster) -> BTreeSet<String> {
    let mut roles = BTreeSet::new();
    let pools = cluster.pools.iter().filter(|pool| !update.variables_of(pool).is_empty() || roles.insert(pool.roles));
    pools
        .flat_map(|pool| {
            pool_refusals(cluster, update.before, pool, update.namespace, update.variables_of(pool).to_vec())
        })
        .collect()
}

/// The agents write no default for these keys, and the chart restarts no pod.
fn removed_lines(cluster: &Cluster, before: &ServerProperties, now: &ServerProperties) -> Vec<Finding> {
    let keys = live_keys(cluster.kafka_version).iter().filter(|key| !is_retention(key) && **key != MIN_INSYNC_REPLICAS);
    let removed = keys.filter(|key| now.line_in_use(key).is_none()).filter_map(|key| before.line_in_use(key));
    let warning = |line: &PropertyLine| {
        without_effect(&format!(
            "properties: pods that were started with {} keep their value until they restart; to change it now, set \
             the new value explicitly",
            line.key
        ))
    };
    removed.map(warning).collect()
}
