//! The properties that change, and the pools that restart, grow or shrink.

use serde_json::Value;

use crate::cluster;
use crate::cluster::{ChangeKind, Pool, PropertyDifference, PropertyOrigin, ServerProperties};
use crate::manifest::settings_text;
use crate::operations::diff::report::{PoolDiff, PropertyDiff, Restart, ValueDiff};
use crate::operations::diff::versions::{ClusterVersion, Versions};

/// The report has lists of their own for these.
const LISTED_SETTINGS: [&str; 5] = ["approvals", "clients", "pools", "properties", "topics"];

/// Those of the settings and of variables, without secrets. Pools with the same change share an entry.
pub(super) fn changed_properties(Versions { before, after, .. }: Versions<'_>) -> Vec<PropertyDiff> {
    let live_keys = Vec::from_iter(cluster::keys_without_restart(after.cluster.kafka_version));
    let mut changed = Vec::<PropertyDiff>::new();
    for pool in &after.cluster.pools {
        let Some(former) = before.cluster.pool(&pool.stateful_set) else { continue };
        let versions = [properties(before, former), properties(after, pool)];
        let [old, new] = versions.each_ref().map(|properties| {
            Vec::from_iter(properties.values().into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())))
        });

        for PropertyDifference { key, before, after } in cluster::property_differences(&old, &new) {
            // Only Kafka resolves a reference, and only a new pod gets a variable.
            let mut lines = versions.iter().filter_map(|properties| properties.line_in_use(&key));
            let live = live_keys.contains(&key)
                && !lines
                    .any(|line| line.value.contains("${") || matches!(line.origin, PropertyOrigin::Environment(_)));
            let value = ValueDiff { key, from: before, to: after };
            match changed.iter_mut().find(|known| known.value == value && known.live == live) {
                Some(known) => known.pools.push(pool.stateful_set.clone()),
                None => changed.push(PropertyDiff { value, live, pools: vec![pool.stateful_set.clone()] }),
            }
        }
    }
    changed
}

pub(super) fn changed_settings(Versions { before, after, .. }: Versions<'_>) -> Vec<(&'static str, ChangeKind)> {
    let [old, new] = [before, after].map(|version| {
        let tree =
            settings_text(&version.config_map).and_then(|yaml| cluster::parse_settings_tree(yaml.as_bytes()).ok());
        tree.map_or(Value::Null, |tree| tree.value())
    });
    let changed = cluster::changed_settings(&old, &new);
    changed.filter(|(key, _)| !LISTED_SETTINGS.iter().any(|listed| key.starts_with(listed))).collect()
}

/// `is_outdated` tells whether the other settings and the properties of a pool need a restart.
pub(super) fn changed_pools(
    Versions { before, after, .. }: Versions<'_>,
    is_outdated: impl Fn(&String) -> bool,
) -> Vec<PoolDiff> {
    let removed = before.cluster.pools.iter().filter(|pool| after.cluster.pool(&pool.stateful_set).is_none());
    let diff = |pool: &Pool| {
        let name = &pool.stateful_set;
        let [old, new] = [before, after].map(|version| version.cluster.pool(name));
        let strategy = after.stateful_sets.get(name).and_then(|set| set.pointer("/spec/updateStrategy/type"));
        let has_new_template = before.template(name) != after.template(name);
        let restart = match old.zip(new) {
            Some(_) if has_new_template && strategy.is_none_or(|strategy| strategy != "OnDelete") => Restart::Automatic,
            Some((old, new))
                if has_new_template || is_outdated(name) || (old.roles, &old.rack) != (new.roles, &new.rack) =>
            {
                Restart::Manual
            }
            Some(_) | None => Restart::None,
        };

        let [replicas_before, replicas_after] = [old, new].map(|pool| pool.map_or(0, |pool| pool.ordinals().len()));
        (restart != Restart::None || replicas_before != replicas_after).then(|| PoolDiff {
            name: name.clone(),
            replicas_before,
            replicas_after,
            restart,
        })
    };
    after.cluster.pools.iter().chain(removed).filter_map(diff).collect()
}

fn properties(version: &ClusterVersion, pool: &Pool) -> ServerProperties {
    cluster::pool_properties(
        &version.cluster,
        pool,
        version.variables.get(&pool.stateful_set).map_or_default(Vec::as_slice),
    )
}
