//! The keys that decide how long Kafka keeps records and committed offsets, and which of two values keeps less.

pub const RETENTION_TIME: &str = "log.retention.ms";
pub const CLEANUP_POLICY: &str = "log.cleanup.policy";
pub(crate) const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

/// Each key with its default, which is the same in all supported releases (`ServerLogConfigs`, `CleanerConfig`,
/// `GroupCoordinatorConfig`).
pub(crate) const RETENTION_DEFAULTS: [(&str, &str); 8] = [
    ("log.cleaner.delete.retention.ms", "86400000"),
    ("log.cleaner.min.compaction.lag.ms", "0"),
    (CLEANUP_POLICY, "delete"),
    ("log.local.retention.bytes", "-2"),
    ("log.local.retention.ms", "-2"),
    ("log.retention.bytes", "-1"),
    (RETENTION_TIME, "604800000"),
    (OFFSETS_RETENTION, "10080"),
];

pub fn is_retention(key: &str) -> bool {
    RETENTION_DEFAULTS.iter().any(|(known, _)| *known == key)
}

/// Whether Kafka deletes a record with `value` that it keeps with `other`. For `delete` and `compact`, that holds both ways.
pub fn keeps_less(key: &str, value: &str, other: &str) -> bool {
    if key == CLEANUP_POLICY {
        return ["delete", "compact"].iter().any(|policy| value.contains(policy) && !other.contains(policy));
    }
    is_retention(key) && limit(value).zip(limit(other)).is_some_and(|(value, other)| value < other)
}

/// Whether `value` keeps all records that `other` keeps, and more.
pub fn keeps_more(key: &str, value: &str, other: &str) -> bool {
    keeps_less(key, other, value) && !keeps_less(key, value, other)
}

/// A negative number sets no limit. For a local retention, -2 leaves that to the total one.
fn limit(value: &str) -> Option<u64> {
    let number: i64 = value.trim().parse().ok()?;
    Some(u64::try_from(number).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compared_by_the_records_that_they_keep() {
        for (key, value, other, want) in [
            (RETENTION_TIME, "9", "10", [true, false]),
            (RETENTION_TIME, "-1", "10", [false, true]),
            ("log.retention.bytes", "0", "-1", [true, false]),
            ("log.retention.bytes", "1", "100Gi", [false, false]),
            ("log.local.retention.ms", "-2", "-1", [false, false]),
            (CLEANUP_POLICY, "delete", "compact", [true, false]),
            (CLEANUP_POLICY, "compact", "delete", [true, false]),
            (CLEANUP_POLICY, "compact", "delete, compact", [false, true]),
            (CLEANUP_POLICY, "delete", "", [true, false]),
            ("message.max.bytes", "9", "10", [false, false]),
        ] {
            assert_eq!([keeps_less(key, value, other), keeps_more(key, value, other)], want, "{key} {value} {other}");
        }
    }
}
