//! The keys that decide how long Kafka keeps records and committed offsets, and the comparison of two retentions.
//!
//! `local.retention.*` is not among them: it deletes only segments that tiered storage has copied (`UnifiedLog`).

use crate::kafka::ConfigValues;

/// The values of a broker in their smallest units, or those of a topic.
pub type Retention = ConfigValues;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetentionChange {
    /// Kafka would delete records that it has kept so far. Between `delete` and `compact`, that holds in both directions.
    Shorter,
    NotShorter,
    /// A value refers to a config provider, or cannot be read for another reason.
    Unknown,
}

pub const RETENTION_TIME: &str = "log.retention.ms";
pub(crate) const MIN_COMPACTION_LAG: &str = "log.cleaner.min.compaction.lag.ms";
pub(crate) const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

/// Without it, Kafka deletes a topic's segments in tiered storage.
pub(crate) const REMOTE_STORAGE: &str = "remote.storage.enable";

/// The brokers' keys, each with its default, which is the same in all supported releases (`ServerLogConfigs`,
/// `CleanerConfig`, `GroupCoordinatorConfig`).
pub(crate) const RETENTION_DEFAULTS: [(&str, &str); 6] = [
    ("log.cleaner.delete.retention.ms", "86400000"),
    (MIN_COMPACTION_LAG, "0"),
    ("log.cleanup.policy", "delete"),
    ("log.retention.bytes", "-1"),
    (RETENTION_TIME, "604800000"),
    (OFFSETS_RETENTION, "10080"),
];

pub(crate) fn retention_keys() -> impl Iterator<Item = &'static str> {
    RETENTION_DEFAULTS.into_iter().map(|(key, _)| key)
}

/// Whether a broker's key is part of its retention.
pub fn is_retention(key: &str) -> bool {
    retention_keys().any(|known| known == key)
}

pub fn is_cleanup_policy(key: &str) -> bool {
    key.ends_with("cleanup.policy")
}

impl RetentionChange {
    /// `key` is part of the retention of a broker or of a topic.
    pub fn of(key: &str, from: &str, to: &str) -> Self {
        let is_shorter = if from == to {
            Some(false)
        } else if is_cleanup_policy(key) {
            policies(from).zip(policies(to)).map(|(from, to)| to.iter().any(|policy| !from.contains(policy)))
        } else if key == REMOTE_STORAGE {
            switch(from).zip(switch(to)).map(|(was_on, is_on)| was_on && !is_on)
        } else if limit(to) == Some(i64::MAX) {
            Some(false)
        } else {
            limit(from).zip(limit(to)).map(|(from, to)| to < from)
        };
        match is_shorter {
            Some(true) => Self::Shorter,
            Some(false) => Self::NotShorter,
            None => Self::Unknown,
        }
    }
}

/// Whether `value` is known to be a shorter retention than `other`, for any key of a broker.
pub fn is_shorter(key: &str, value: &str, other: &str) -> bool {
    is_retention(key) && RetentionChange::of(key, other, value) == RetentionChange::Shorter
}

/// Whether `value` keeps all records that `other` keeps, and more.
pub fn is_longer(key: &str, value: &str, other: &str) -> bool {
    is_shorter(key, other, value) && !is_shorter(key, value, other)
}

/// The keys whose value is shorter in `to`, or may be.
pub(crate) fn shortened_keys(from: &Retention, to: &Retention) -> Vec<String> {
    let is_safe = |key: &String, new: &String| {
        from.get(key).is_none_or(|old| RetentionChange::of(key, old, new) == RetentionChange::NotShorter)
    };
    to.iter().filter(|(key, new)| !is_safe(key, new)).map(|(key, _)| key.clone()).collect()
}

/// The items of a cleanup policy. `None` if it is unknown.
pub(crate) fn policies(value: &str) -> Option<Vec<&str>> {
    let items = Vec::from_iter(value.split(',').map(str::trim).filter(|item| !item.is_empty()));
    items.iter().all(|item| ["compact", "delete"].contains(item)).then_some(items)
}

fn switch(value: &str) -> Option<bool> {
    value.trim().to_ascii_lowercase().parse().ok()
}

/// A negative number sets no limit.
fn limit(value: &str) -> Option<i64> {
    let number: i64 = value.trim().parse().ok()?;
    Some(if number < 0 { i64::MAX } else { number })
}

/// A value as people read it, such as `90d`, `2h 10m` or `1.5 GiB`.
pub(crate) fn readable_value(key: &str, value: &str) -> String {
    match (limit(value), key.rsplit('.').next()) {
        (Some(i64::MAX), _) => "unlimited".to_owned(),
        (Some(ms), Some("ms")) => readable_duration(ms),
        (Some(hours), Some("hours")) => readable_duration(hours.saturating_mul(3_600_000)),
        (Some(minutes), Some("minutes")) => readable_duration(minutes.saturating_mul(60_000)),
        (Some(bytes), Some("bytes")) => readable_size(bytes),
        _ if value.is_empty() => "\"\"".to_owned(),
        _ => format!("{value:.80}"),
    }
}

/// Rounded to its two largest units.
fn readable_duration(ms: i64) -> String {
    const UNITS: [(i64, &str); 5] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s"), (1, "ms")];
    let Some([(large, large_name), (small, small_name)]) = UNITS.array_windows().find(|[(unit, _), _]| ms >= *unit)
    else {
        return format!("{ms}ms");
    };
    let rounded = ms.saturating_add(small / 2);
    match rounded % large / small {
        0 => format!("{}{large_name}", rounded / large),
        rest => format!("{}{large_name} {rest}{small_name}", rounded / large),
    }
}

fn readable_size(bytes: i64) -> String {
    match [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{} {unit}", (bytes as f64 * 10.0 / 2f64.powi(bits)).round() / 10.0),
        None => format!("{bytes} bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::RetentionChange::{NotShorter, Shorter, Unknown};
    use super::*;

    #[test]
    fn change_is_shorter_not_shorter_or_unknown() {
        for (key, from, to, want) in [
            (RETENTION_TIME, "10", "9", Shorter),
            (RETENTION_TIME, "10", "-1", NotShorter),
            (RETENTION_TIME, "-1", "9223372036854775807", NotShorter),
            (RETENTION_TIME, "10", "${file:a:b}", Unknown),
            (RETENTION_TIME, "${file:a:b}", "10", Unknown),
            (RETENTION_TIME, "${file:a:b}", "${file:a:b}", NotShorter),
            (RETENTION_TIME, "${file:a:b}", "-1", NotShorter),
            ("retention.bytes", "-1", "0", Shorter),
            ("retention.bytes", "1", "100Gi", Unknown),
            ("cleanup.policy", "compact", "delete", Shorter),
            ("cleanup.policy", "delete", "compact", Shorter),
            ("cleanup.policy", "delete, compact", "compact", NotShorter),
            ("log.cleanup.policy", "", "delete", Shorter),
            ("log.cleanup.policy", "delete", "${env:POLICY}", Unknown),
            (REMOTE_STORAGE, "TRUE", "false", Shorter),
            (REMOTE_STORAGE, "false", "true", NotShorter),
        ] {
            assert_eq!(RetentionChange::of(key, from, to), want, "{key} {from} {to}");
        }
    }

    #[test]
    fn other_keys_are_never_shorter() {
        assert!(is_shorter(RETENTION_TIME, "9", "10"));
        assert!(!is_shorter("message.max.bytes", "9", "10"));
        assert!(!is_shorter("log.local.retention.ms", "9", "10"));
    }

    #[test]
    fn values_are_shown_as_people_read_them() {
        for (key, value, want) in [
            ("retention.ms", "7776000000", "90d"),
            ("retention.ms", "7776000", "2h 10m"),
            ("retention.ms", "7199999", "2h"),
            ("retention.ms", "999", "999ms"),
            ("retention.ms", "-1", "unlimited"),
            (OFFSETS_RETENTION, "10080", "7d"),
            ("retention.bytes", "1610612736", "1.5 GiB"),
            ("retention.bytes", "1073741824", "1 GiB"),
            ("partitions", "6", "6"),
            ("cleanup.policy", "compact", "compact"),
        ] {
            assert_eq!(readable_value(key, value), want);
        }
    }
}
