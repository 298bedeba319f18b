//! The keys whose values must not be guessed, and which of two values is the safer one.

use crate::cluster;
use crate::cluster::AUTHORIZER_KEY;

const OPEN_ACCESS: &str = "allow.everyone.if.no.acl.found";
const TIERED_STORAGE: &str = "remote.log.storage.system.enable";

/// `Long.MAX_VALUE`, the default of the intervals for flushing and of the longest delay of compaction.
const NEVER: &str = "9223372036854775807";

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
    if let Some((_, default)) = cluster::RETENTION_DEFAULTS.iter().find(|(known, _)| *known == key) {
        return (*default).to_owned();
    }
    match key {
        "default.replication.factor" | "min.insync.replicas" => "1".to_owned(),
        _ if key.ends_with(".replication.factor") => brokers.min(3).to_string(),
        _ if key.ends_with(".min.isr") => if brokers >= 3 { "2" } else { "1" }.to_owned(),
        _ if key.ends_with(".ms") || key.ends_with(".messages") => NEVER.to_owned(),
        "log.cleaner.enable" => "true".to_owned(),
        AUTHORIZER_KEY => String::new(),
        _ => "false".to_owned(),
    }
}

/// Whether `value` keeps at least as much as `other`, on at least as many of the `brokers`, and opens no access. `key` and
/// the values have the smallest unit.
pub(super) fn is_as_safe(key: &str, value: &str, other: &str, brokers: u32) -> bool {
    let numbers = value.parse::<i64>().ok().zip(other.parse::<i64>().ok());
    if key.ends_with(".replication.factor") || key.ends_with(".min.isr") || key == "min.insync.replicas" {
        return numbers.is_some_and(|(value, other)| (other..=brokers.into()).contains(&value));
    }
    if cluster::is_same_value(value, other) {
        return true;
    }
    match key {
        cluster::CLEANUP_POLICY => {
            let is_valid = value.split(',').all(|policy| ["delete", "compact"].contains(&policy.trim()));
            is_valid && !cluster::keeps_less(key, value, other)
        }
        _ if cluster::is_retention(key) => numbers.is_some() && !cluster::keeps_less(key, value, other),
        _ if key.starts_with("log.flush.") => numbers.is_some_and(|(value, other)| value <= other),
        "log.cleaner.max.compaction.lag.ms" => numbers.is_some_and(|(value, other)| value >= other),
        // Without a class, everybody may do everything.
        AUTHORIZER_KEY => other.is_empty() && value.contains('.'),
        OPEN_ACCESS | "unclean.leader.election.enable" => value.eq_ignore_ascii_case("false"),
        TIERED_STORAGE => value.eq_ignore_ascii_case("true"),
        _ => false,
    }
}
