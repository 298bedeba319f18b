//! The retention that a broker has stored, and the part of its properties that would shorten it.
//!
//! Brokers are compared key by key, because a topic inherits single keys.

use serde::{Deserialize, Serialize};

use crate::cluster::approvals::HeldChange;
use crate::cluster::dynamic_configs::{in_smallest_unit, keys_in_all_units};
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::retention::{
    MIN_COMPACTION_LAG, OFFSETS_RETENTION, RETENTION_DEFAULTS, RETENTION_TIME, Retention, is_longer, is_shorter,
    shortened_keys,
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
    /// The broker has started with an empty disk, and has not been compared with its own pool and with the others yet.
    NewBroker,
    /// The note is damaged, and no broker of the pool has responded. The values set no limit.
    Lost,
}

const MAX_COMPACTION_LAG: &str = "log.cleaner.max.compaction.lag.ms";

/// A hundred years stand for no limit where Kafka takes no -1. The largest number would overflow the time of a deletion. The
/// last digit tells these values from a user's.
const CENTURY_MS: &str = "3153600000001";
const CENTURY_MINUTES: &str = "52560001";

const WITHOUT_LIMITS: [(&str, &str); 5] = [
    ("log.cleaner.delete.retention.ms", CENTURY_MS),
    (MIN_COMPACTION_LAG, CENTURY_MS),
    ("log.retention.bytes", "-1"),
    (RETENTION_TIME, "-1"),
    (OFFSETS_RETENTION, CENTURY_MINUTES),
];

/// The retention of a broker that starts with these properties.
pub fn broker_retention(properties: &ServerProperties) -> Retention {
    let value = |key: &str| {
        let line = properties.line_in_use(key)?;
        // A reference cannot be converted, so it keeps its unit.
        let unit = line.key.rsplit('.').next()?;
        let has_unit = line.key != key && line.value.contains("${");
        Some(if has_unit { format!("{} {unit}", line.value) } else { in_smallest_unit(&line.key, &line.value) })
    };
    RETENTION_DEFAULTS.map(|(key, default)| (key.to_owned(), value(key).unwrap_or_else(|| default.to_owned()))).into()
}

/// Whether a broker with these values does not know its own retention.
pub fn is_lost_retention(values: &Retention) -> bool {
    values.get(MIN_COMPACTION_LAG).is_some_and(|value| value == CENTURY_MS)
}

/// The lines of `server.properties`, with the old values of a `held` change.
pub fn with_held_retention(lines: &[PropertyLine], held: Option<&HeldChange>) -> Vec<PropertyLine> {
    let mut lines = lines.to_vec();
    for (key, value) in held.iter().flat_map(|change| &change.from) {
        // Kafka does not start with a maximum below the minimum (`LogConfig.validateValues`).
        let is_in_conflict = |line: &PropertyLine| {
            key == MIN_COMPACTION_LAG && line.key == MAX_COMPACTION_LAG && is_shorter(key, &line.value, value)
        };
        let held_line = in_present_unit(key, value, &lines);
        lines.retain(|line| line.key != held_line.key && !is_in_conflict(line));
        lines.push(held_line);
    }
    lines.sort_by(|one, other| one.key.cmp(&other.key));
    lines
}

/// A line in a smaller unit than `lines` have would hide a longer `--override`. So it has one only if the value needs it.
fn in_present_unit(key: &str, value: &str, lines: &[PropertyLine]) -> PropertyLine {
    let mut held = PropertyLine::new(key, value, PropertyOrigin::Derived);
    for (unit, factor) in keys_in_all_units(key).iter().zip([1, 60_000, 3_600_000]) {
        let count = value.parse::<i64>().ok().filter(|ms| *ms == -1 || ms % factor == 0);
        // Kafka reads the larger units as 32 bits.
        if let Some(count) = count.and_then(|ms| i32::try_from(ms.div_euclid(factor)).ok()) {
            held = PropertyLine::new(unit, count.to_string(), PropertyOrigin::Derived);
        }
        if lines.iter().any(|line| line.key == *unit) {
            break;
        }
    }
    held
}

/// The first part of a message about the held change of a broker.
pub fn describe_held_retention(change: &HeldChange) -> String {
    format!(
        "the change of {} deletes records, so this broker keeps its longer retention. To keep it permanently, set the \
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
        for (key, value) in
            from.iter_mut().filter(|(key, value)| value.contains("${") && wanted.get(*key) != Some(value))
        {
            // The provider may be gone, so a reference is never written back if a number can stand for it.
            let unlimited = WITHOUT_LIMITS.iter().find(|(known, _)| known == key).map(|(_, value)| (*value).to_owned());
            *value = self.resolved.get(key).cloned().or(unlimited).unwrap_or_else(|| value.clone());
        }
        HeldChange::of_retention(format!("pool/{pool}"), &from, wanted, &shortened_keys(&from, wanted))
    }

    pub fn set(&mut self, key: &str, value: &str) {
        if self.values.insert(key.to_owned(), value.to_owned()).as_deref() != Some(value) {
            self.resolved.remove(key);
        }
    }

    /// Takes a value that keeps all records that the stored one keeps. So it needs no approval.
    pub fn extend_to(&mut self, key: &str, value: &str) {
        if self.real_value(key).is_some_and(|own| is_longer(key, value, own)) {
            self.adopt(key, value);
        }
    }

    /// Also takes another cleanup policy. That is right only if the broker's records have had that policy so far.
    pub fn adopt(&mut self, key: &str, value: &str) {
        let is_real = ![CENTURY_MS, CENTURY_MINUTES].contains(&value);
        if is_real && self.real_value(key).is_some_and(|own| is_shorter(key, own, value)) {
            self.set(key, value);
        }
    }

    fn real_value(&self, key: &str) -> Option<&String> {
        self.resolved.get(key).or(self.values.get(key))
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
            ("log.retention.hours=${env:HOURS}", "log.retention.ms from 7d to ${env:HOURS} hours"),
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
    fn reference_with_an_unknown_value_is_held_without_a_limit() {
        let stored = StoredRetention::new(broker_retention(&properties("log.retention.hours=${env:H}")));
        assert_eq!(held(&stored, "log.retention.hours=${env:H}"), "");
        assert_eq!(held(&stored, "log.retention.hours=24"), "log.retention.ms from unlimited to 1d");
        assert_eq!(held(&stored, "log.retention.ms=${env:H}"), "log.retention.ms from unlimited to ${env:H}");
    }

    #[test]
    fn held_time_keeps_the_unit_of_the_properties() {
        for (stored, wanted, want) in [
            ("hours=720", "log.retention.hours=1", "hours=720"),
            ("hours=720", "", "hours=720"),
            ("hours=720", "log.retention.hours=1 log.retention.ms=1", "hours=1 ms=2592000000"),
            ("ms=-1", "log.retention.minutes=1", "minutes=-1"),
            ("minutes=90", "log.retention.hours=1", "hours=1 minutes=90"),
            ("ms=3600001", "log.retention.hours=1", "hours=1 ms=3600001"),
        ] {
            let stored = StoredRetention::new(broker_retention(&properties(&format!("log.retention.{stored}"))));
            let wanted = properties(wanted);
            let lines =
                with_held_retention(&wanted.lines, stored.held_change("a", &broker_retention(&wanted)).as_ref());
            let found = Vec::from_iter(lines.iter().map(|line| format!("{}={}", line.key, line.value))).join(" ");
            assert_eq!(found.replace("log.retention.", ""), want);
        }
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
