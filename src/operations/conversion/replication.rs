//! The properties with which the new cluster tolerates the same failures as the former one.

use crate::kafka::MIN_INSYNC_REPLICAS;
use crate::operations::conversion::changes::{Concern, ManifestChanges};
use crate::operations::conversion::file_objects::NamedValue;
use crate::operations::conversion::former_pool::FormerPool;
use crate::operations::conversion::statements::is_kafka_key;

/// The active controller stores these for all brokers (KIP-966), or creates topics with them (`ControllerServer`).
pub(super) const SHARED_WITH_CONTROLLERS: [&str; 3] =
    [MIN_INSYNC_REPLICAS, "default.replication.factor", "num.partitions"];

/// Adds to the pools' properties. The first pool has brokers.
pub(super) fn complete(pools: &mut [FormerPool<'_>]) {
    let Some(first) = pools.first() else { return };
    let shared = SHARED_WITH_CONTROLLERS.iter().filter_map(|key| first.properties.get(key));
    let shared = Vec::from_iter(shared.filter(|one| one.value.as_deref().is_some_and(is_number)).cloned());
    for pool in pools.iter_mut().filter(|pool| !pool.roles.is_broker()) {
        let missing = Vec::from_iter(shared.iter().filter(|one| pool.properties.get(&one.name).is_none()).cloned());
        pool.properties.carried.extend(missing);
    }

    // With kraftlet's default of 2, a partition with two replicas would reject writes during each restart.
    let applied = Vec::from_iter(pools.iter().flat_map(|pool| pool.properties.applied()));
    let mut factors = applied.iter().filter(|one| one.name.ends_with(".replication.factor") && is_kafka_key(&one.name));
    let has_few_replicas = factors.any(|one| matches!(one.value.as_deref().map(str::trim), Some("1" | "2")));
    if has_few_replicas && brokers(pools) >= 3 && applied.iter().all(|one| one.name != MIN_INSYNC_REPLICAS) {
        let line = NamedValue { name: MIN_INSYNC_REPLICAS.to_owned(), value: Some("1".to_owned()), is_secret: false };
        pools.iter_mut().for_each(|pool| pool.properties.carried.push(line.clone()));
    }
}

/// Kafka's default is 1 for both keys, and kraftlet's follows the number of brokers.
pub(super) fn name_new_defaults(changes: &mut ManifestChanges, pools: &[FormerPool<'_>], first: &FormerPool<'_>) {
    let brokers = brokers(pools);
    let defaults =
        [("default.replication.factor", brokers.min(3)), (MIN_INSYNC_REPLICAS, if brokers >= 3 { 2 } else { 1 })];
    let raised = defaults.iter().filter(|(key, value)| *value > 1 && first.properties.get(key).is_none());
    let raised = Vec::from_iter(raised.map(|(key, value)| format!("{key}={value}"))).join(" and ");
    if !raised.is_empty() {
        changes.note(first.set, format!("the new cluster uses {raised} instead of Kafka's default of 1"));
    }
}

/// Only dedicated controllers with a value of their own can differ.
pub(super) fn warn_of_other_minimum(changes: &mut ManifestChanges, pools: &[FormerPool<'_>], first: &FormerPool<'_>) {
    let Some(of_brokers) = first.properties.get(MIN_INSYNC_REPLICAS) else { return };
    for pool in pools.iter().filter(|pool| !pool.roles.is_broker()) {
        if pool.properties.get(MIN_INSYNC_REPLICAS).is_some_and(|own| own.value != of_brokers.value) {
            let risk = "a controller may store its value for all brokers; set the same value in all pools";
            changes.warn(
                Concern::Records,
                pool.set,
                format!("its {MIN_INSYNC_REPLICAS} differs from the brokers' value, and {risk}"),
            );
        }
    }
}

fn brokers(pools: &[FormerPool<'_>]) -> u32 {
    pools.iter().filter(|pool| pool.roles.is_broker()).map(FormerPool::replicas).fold(0, u32::saturating_add)
}

fn is_number(value: &str) -> bool {
    value.trim().parse::<u32>().is_ok()
}
