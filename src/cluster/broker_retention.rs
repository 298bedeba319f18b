//! The retention that a broker has stored, and the part of its properties that would shorten it.
//!
//! Brokers are compared key by key, because a topic inherits single keys.

use serde::{Deserialize, Serialize};

use crate::cluster::approvals::HeldChange;
use crate::cluster::dynamic_configs::in_smallest_unit;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::retention::{
    MIN_COMPACTION_LAG, OFFSETS_RETENTION, RETENTION_DEFAULTS, RETENTION_TIME, Retention, is_shorter, shortened_keys,
};
use crate::cluster::server_properties::ServerProperties;

/// The retention below which a broker goes only with an approval.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRetention {
    pub values: Retention,
    /// What Kafka has read for the values that refer to a config provider.
    pub resolved: Retention,
    pub basis: RetentionBasis,
}

/// What a stored retention is known from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RetentionBasis {
    #[default]
    Known,
    /// The broker may be in a new pool, and has not been compared with the other pools yet.
    NewBroker,
    /// The note is damaged, and no broker of the pool has responded. The values set no limit.
    Lost,
}

const MAX_COMPACTION_LAG: &str = "log.cleaner.max.compaction.lag.ms";

/// A hundred years stand for no limit where Kafka takes no -1. The largest number would overflow the time of a deletion.
const WITHOUT_LIMITS: [(&str, &str); 5] = [
    ("log.cleaner.delete.retention.ms", "3153600000000"),
    (MIN_COMPACTION_LAG, "3153600000000"),
    ("log.retention.bytes", "-1"),
    (RETENTION_TIME, "-1"),
    (OFFSETS_RETENTION, "52560000"),
];

/// The retention of a broker that starts with these properties.
pub fn broker_retention(properties: &ServerProperties) -> Retention {
    let value = |key: &str| properties.line_in_use(key).map(|line| in_smallest_unit(&line.key, &line.value));
    RETENTION_DEFAULTS.map(|(key, default)| (key.to_owned(), value(key).unwrap_or_else(|| default.to_owned()))).into()
}

/// The lines of `server.properties`, with the old values of a `held` change.
pub fn with_held_retention(lines: &[PropertyLine], held: Option<&HeldChange>) -> Vec<PropertyLine> {
    let mut lines = lines.to_vec();
    for (key, value) in held.iter().flat_map(|change| &change.from) {
        // Kafka does not start with a maximum below the minimum (`LogConfig.validateValues`).
        let is_in_conflict = |line: &PropertyLine| {
            key == MIN_COMPACTION_LAG && line.key == MAX_COMPACTION_LAG && is_shorter(key, &line.value, value)
        };
        lines.retain(|line| line.key != *key && !is_in_conflict(line));
        lines.push(PropertyLine::new(key, value, PropertyOrigin::Derived));
    }
    lines.sort_by(|one, other| one.key.cmp(&other.key));
    lines
}

/// The first part of a message about the held change of a broker.
pub fn describe_held_retention(change: &HeldChange) -> String {
    format!(
        "the change of {} deletes records, so this broker keeps its longer retention. To keep that for good, set the \
         longer value",
        change.describe()
    )
}

impl StoredRetention {
    pub fn new(values: Retention) -> Self {
        Self { values, resolved: Retention::new(), basis: RetentionBasis::Known }
    }

    /// It deletes nothing, whatever the cleanup policy.
    pub fn lost(mut wanted: Retention) -> Self {
        wanted.extend(WITHOUT_LIMITS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        Self { basis: RetentionBasis::Lost, ..Self::new(wanted) }
    }

    /// The part of `wanted` that needs an approval for the pool with this name.
    pub fn held_change(&self, pool: &str, wanted: &Retention) -> Option<HeldChange> {
        let mut from = self.values.clone();
        let changed = self.resolved.iter().filter(|(key, _)| self.values.get(*key) != wanted.get(*key));
        from.extend(changed.map(|(key, value)| (key.clone(), value.clone())));
        HeldChange::of_retention(format!("pool/{pool}"), &from, wanted, &shortened_keys(&from, wanted))
    }

    pub fn set(&mut self, key: &str, value: &str) {
        if self.values.insert(key.to_owned(), value.to_owned()).as_deref() != Some(value) {
            self.resolved.remove(key);
        }
    }

    /// Takes a value that is known to be longer. It never shortens the retention, so it needs no approval.
    pub fn extend_to(&mut self, key: &str, value: &str) {
        if self.resolved.get(key).or(self.values.get(key)).is_some_and(|own| is_shorter(key, own, value)) {
            self.set(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(text: &str) -> ServerProperties {
        let pairs = text.split_whitespace().map(|line| line.split_once('=').unwrap());
        ServerProperties::of_user(
            pairs.map(|(key, value)| PropertyLine::new(key, value, PropertyOrigin::Settings("all"))).collect(),
        )
    }

    fn held(stored: &StoredRetention, wanted: &str) -> String {
        stored.held_change("a", &broker_retention(&properties(wanted))).map_or_default(|change| change.describe())
    }

    #[test]
    fn only_shorter_keys_wait_unless_the_policy_changes() {
        let stored = StoredRetention::new(broker_retention(&properties("log.retention.bytes=1024")));
        for (wanted, want) in [
            ("log.retention.hours=720", ""),
            ("log.retention.hours=24", "log.retention.ms from 7d to 1d"),
            ("log.local.retention.ms=1", ""),
            ("offsets.retention.minutes=60", "offsets.retention.minutes from 7d to 1h"),
            ("log.retention.hours=${env:HOURS}", "log.retention.ms from 7d to ${env:HOURS}"),
            (
                "log.cleanup.policy=compact",
                "log.cleanup.policy from delete to compact, log.retention.bytes from 1 KiB to unlimited",
            ),
        ] {
            assert_eq!(held(&stored, wanted), want);
        }
    }

    #[test]
    fn changed_reference_is_compared_by_its_real_value() {
        let mut stored = StoredRetention::new(broker_retention(&properties("log.retention.ms=${env:MS}")));
        stored.resolved.insert(RETENTION_TIME.to_owned(), "86400000".to_owned());
        assert_eq!(held(&stored, "log.retention.ms=${env:MS}"), "");
        assert_eq!(held(&stored, "log.retention.hours=24"), "");
        assert_eq!(held(&stored, "log.retention.hours=1"), "log.retention.ms from 1d to 1h");
        assert_eq!(held(&stored, "log.retention.ms=${env:B}"), "log.retention.ms from 1d to ${env:B}");
    }

    #[test]
    fn held_minimum_lag_displaces_a_lower_maximum() {
        let stored = StoredRetention::new(broker_retention(&properties("log.cleaner.min.compaction.lag.ms=100")));
        for (maximum, want) in [(99, 1), (100, 2)] {
            let wanted = properties(&format!("{MAX_COMPACTION_LAG}={maximum}"));
            let change = stored.held_change("a", &broker_retention(&wanted));
            assert_eq!(with_held_retention(&wanted.lines, change.as_ref()).len(), want);
        }
    }
}
