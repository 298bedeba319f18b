//! The keys whose values must not be guessed, and which of two values is the safer one.

use crate::cluster;
use crate::cluster::{AUTHORIZER_KEY, PropertyLine, PropertyOrigin};
use crate::kafka::MIN_INSYNC_REPLICAS;

const OPEN_ACCESS: &str = "allow.everyone.if.no.acl.found";
const TIERED_STORAGE: &str = "remote.log.storage.system.enable";

/// Whether the key decides the fate of records, their place, or who may read them.
pub(super) fn is_critical(key: &str) -> bool {
    cluster::decides_fate_of_records(key)
        || is_directory(key)
        || [AUTHORIZER_KEY, OPEN_ACCESS, TIERED_STORAGE].contains(&key)
}

pub(super) fn is_directory(key: &str) -> bool {
    ["log.dirs", "log.dir", "metadata.log.dir"].contains(&key)
}

/// Kafka's default for a critical key in its smallest unit, as far as this number of brokers can meet it.
pub(super) fn default_value(key: &str, brokers: u32) -> String {
    let default = cluster::kafka_default(key).unwrap_or(if key == AUTHORIZER_KEY { "" } else { "false" });
    match default.parse::<u32>() {
        Ok(factor) if key.ends_with(".replication.factor") => factor.min(brokers).to_string(),
        _ if key.ends_with(".min.isr") && brokers < 3 => "1".to_owned(),
        _ => default.to_owned(),
    }
}

/// Whether `value` keeps at least as much as `other`, on at least as many of the `brokers`, and opens no access. `key` and
/// the values have the smallest unit.
pub(super) fn is_as_safe(key: &str, value: &str, other: &str, brokers: u32) -> bool {
    let counts_replicas =
        key.ends_with(".replication.factor") || key.ends_with(".min.isr") || key == MIN_INSYNC_REPLICAS;
    if counts_replicas && !value.parse().is_ok_and(|count: u32| count <= brokers) {
        return false;
    }
    let line = |value| PropertyLine::new(key, value, PropertyOrigin::Default);
    match key {
        _ if cluster::is_same_value(value, other) => true,
        // Without a class, everybody may do everything.
        AUTHORIZER_KEY => other.is_empty() && value.contains('.'),
        OPEN_ACCESS => value.eq_ignore_ascii_case("false"),
        TIERED_STORAGE => value.eq_ignore_ascii_case("true"),
        // These change when compaction deletes records, which `protects_less` does not compare.
        "log.cleaner.enable" | "log.cleaner.max.compaction.lag.ms" => false,
        _ => is_comparable(value) && is_comparable(other) && !cluster::protects_less(&line(value), &line(other)),
    }
}

/// A placeholder of a template, or the reference to a config provider, may stand for any value.
fn is_comparable(value: &str) -> bool {
    let is_known = |word: &str| ["delete", "compact", "true", "false"].contains(&word.trim().to_lowercase().as_str());
    value.parse::<i64>().is_ok() || value.split(',').all(is_known)
}
