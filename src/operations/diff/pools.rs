//! The properties that change, and the pools that restart, grow or shrink.

use serde_json::Value;

use crate::cluster::{ALLOW_EVERYONE_KEY, CHANGE_RULES, ChangeKind, Pool, PropertyDifference, PropertyOrigin};
use crate::kafka::KafkaVersion;
use crate::manifest::settings_value;
use crate::operations::diff::report::{PoolDiff, PropertyDiff, Restart, ValueDiff};
use crate::operations::diff::versions::{ClusterVersion, Versions};
use crate::{cluster, kafka};

/// The report has lists of their own for these.
const LISTED_SETTINGS: [&str; 5] = ["approvals", "clients", "pools", "properties", "topics"];

/// Those of the settings and of variables, without secrets. Pools with the same change share an entry.
pub(super) fn changed_properties(Versions { before, after, .. }: Versions<'_>) -> Vec<PropertyDiff> {
    let version = after.cluster.kafka_version;
    let live_keys = Vec::from_iter(cluster::keys_without_restart(version));
    let mut changed = Vec::<PropertyDiff>::new();
    for pool in &after.cluster.pools {
        let Some(former) = before.cluster.pool(&pool.stateful_set) else { continue };
        let versions = [before.properties(former), after.properties(pool)];
        let [old, new] = versions.each_ref().map(|properties| {
            let of_user = properties
                .lines
                .iter()
                .chain(&properties.secrets)
                .filter(|line| line.origin != PropertyOrigin::Derived);
            Vec::from_iter(of_user.map(|line| (line.key.clone(), line.value.clone())))
        });

        for PropertyDifference { key, before, after } in cluster::property_differences(&old, &new) {
            // Only Kafka resolves a reference, and only a new pod gets a variable.
            let mut lines = versions.iter().filter_map(|properties| properties.line_in_use(&key));
            let live = live_keys.contains(&key)
                && !lines
                    .any(|line| line.value.contains("${") || matches!(line.origin, PropertyOrigin::Environment(_)));
            let [from, to] = [before, after].map(|value| value.map(|value| printable(version, &key, value)));
            let value = ValueDiff { key, from, to };
            match changed.iter_mut().find(|known| known.value == value && known.live == live) {
                Some(known) => known.pools.push(pool.stateful_set.clone()),
                None => changed.push(PropertyDiff { value, live, pools: vec![pool.stateful_set.clone()] }),
            }
        }
    }
    changed
}

pub(super) fn changed_settings(Versions { before, after, .. }: Versions<'_>) -> Vec<(ValueDiff, ChangeKind)> {
    let trees = [before, after].map(|version| settings_value(&version.config_map).unwrap_or_default());
    let keys = CHANGE_RULES.iter().flat_map(|rule| rule.keys.iter().map(|key| (*key, rule.kind)));
    let keys = keys.filter(|(key, _)| !LISTED_SETTINGS.contains(&key.split(['.', '[']).next().unwrap_or(key)));
    let diff = |(key, kind): (&str, ChangeKind)| {
        let [from, to] = trees.each_ref().map(|tree| {
            let texts = cluster::values_at(tree, key)
                .into_iter()
                .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
            Some(Vec::from_iter(texts).join(", ")).filter(|text| !text.is_empty())
        });
        (from != to).then(|| (ValueDiff { key: key.to_owned(), from, to }, kind))
    };
    keys.chain(["clients.lifetime", "clients.listener"].map(|key| (key, ChangeKind::AtOnce))).filter_map(diff).collect()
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

        let [replicas_before, replicas_after] = [before, after].map(|version| replicas(version, name));
        (restart != Restart::None || replicas_before != replicas_after).then(|| PoolDiff {
            name: name.clone(),
            replicas_before,
            replicas_after,
            restart,
        })
    };
    after.cluster.pools.iter().chain(removed).filter_map(diff).collect()
}

/// The StatefulSets of a stopped cluster have fewer than its settings.
fn replicas(version: &ClusterVersion, pool: &str) -> usize {
    let of_set = version.stateful_sets.get(pool).and_then(|set| set.pointer("/spec/replicas")).and_then(Value::as_u64);
    let of_settings = || version.cluster.pool(pool).map_or(0, |pool| pool.ordinals().len());
    of_set.and_then(|count| usize::try_from(count).ok()).unwrap_or_else(of_settings)
}

/// Only Kafka's own keys are known to hold no secret, and a URL may have a password.
fn printable(version: KafkaVersion, key: &str, value: String) -> String {
    let is_known = kafka::config_key(version, key).is_some() || key == ALLOW_EVERYONE_KEY;
    if is_known && !value.contains('@') { value } else { "<redacted>".to_owned() }
}
