//! The keys that decide the fate of records: retention, cleanup, replication and flushing.

use crate::cluster::dynamic_configs::{in_smallest_unit, smallest_unit_key};
use crate::cluster::property_line::PropertyLine;
use crate::cluster::retention::{RETENTION_DEFAULTS, is_shorter};
use crate::kafka::{ConfigLineEffect, MIN_INSYNC_REPLICAS};

/// The keys for the number of copies, each with Kafka's default.
const REPLICA_DEFAULTS: [(&str, &str); 7] = [
    ("default.replication.factor", "1"),
    (MIN_INSYNC_REPLICAS, "1"),
    ("offsets.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("transaction.state.log.replication.factor", "3"),
];

const OTHER_DEFAULTS: [(&str, &str); 8] = [
    ("log.cleaner.enable", "true"),
    ("log.cleaner.max.compaction.lag.ms", NO_LIMIT),
    ("log.flush.interval.messages", NO_LIMIT),
    ("log.flush.interval.ms", NO_LIMIT),
    ("log.flush.scheduler.interval.ms", NO_LIMIT),
    ("log.local.retention.bytes", "-2"),
    ("log.local.retention.ms", "-2"),
    (UNCLEAN_ELECTION, "false"),
];

pub(super) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// `Long.MAX_VALUE`.
const NO_LIMIT: &str = "9223372036854775807";

/// The words that people put before a subject. The key of a plug-in begins with a name of its own.
const SCOPES: [&str; 17] = [
    "broker",
    "cleaner",
    "consumer",
    "default",
    "delete",
    "group",
    "kafka",
    "local",
    "log",
    "logs",
    "message",
    "offset",
    "offsets",
    "segment",
    "state",
    "topic",
    "transaction",
];

const SUBJECTS: [&str; 12] = [
    "cleanup",
    "compaction",
    "flush",
    "min.compaction",
    "min.in.sync",
    "min.insync",
    "min.isr",
    "replica.factor",
    "replication.factor",
    "retain",
    "retention",
    "unclean.leader",
];

/// Whether this key of Kafka decides how long records are kept, on how many brokers, or when they reach the disk. Keys that
/// only tune that work, such as `log.cleaner.threads`, do not.
pub fn decides_fate_of_records(key: &str) -> bool {
    kafka_default(key).is_some()
}

/// The default of such a key, in its smallest unit.
pub fn kafka_default(key: &str) -> Option<&'static str> {
    let mut all = RETENTION_DEFAULTS.into_iter().chain(REPLICA_DEFAULTS).chain(OTHER_DEFAULTS);
    all.find(|(known, _)| *known == smallest_unit_key(key)).map(|(_, default)| default)
}

/// Whether `line` keeps fewer records than the `other` one for the same setting, or keeps them on fewer brokers.
pub fn protects_less(line: &PropertyLine, other: &PropertyLine) -> bool {
    let key = smallest_unit_key(&line.key);
    let [value, other] = [line, other].map(|line| in_smallest_unit(&line.key, &line.value).to_lowercase());
    if REPLICA_DEFAULTS.iter().any(|(known, _)| *known == key) {
        return matches!([value, other].map(|text| text.parse::<i64>()), [Ok(value), Ok(other)] if value < other);
    }
    is_shorter(key, &value, &other) || (key == UNCLEAN_ELECTION && value == "true" && other == "false")
}

/// Whether Kafka ignores a key with this `effect`, although it is plainly meant to decide the fate of records.
pub(super) fn is_misspelt_for_records(key: &str, effect: &ConfigLineEffect) -> bool {
    match effect {
        ConfigLineEffect::Misspelt(nearest) => decides_fate_of_records(nearest),
        ConfigLineEffect::Misplaced { instead, .. } => instead.is_some_and(decides_fate_of_records),
        ConfigLineEffect::UnknownLogKey => words_after_subject(key).is_some(),
        // From a variable for Bitnami's image.
        ConfigLineEffect::Unknown if key.strip_prefix("cfg.").is_some_and(decides_fate_of_records) => true,
        // A unit may follow. A longer key, such as `topic.retention.max.ms`, may be one of a plug-in.
        ConfigLineEffect::Unknown => words_after_subject(key).is_some_and(|count| count <= 1),
        ConfigLineEffect::Used
        | ConfigLineEffect::InvalidValue(_)
        | ConfigLineEffect::Removed { .. }
        | ConfigLineEffect::NeedsRelease(_) => false,
    }
}

/// `None` unless the key has one of the [`SUBJECTS`], with at most one wrong letter, after nothing but [`SCOPES`].
fn words_after_subject(key: &str) -> Option<usize> {
    let key = key.to_ascii_lowercase();
    let words = key.split(['.', '_', '-']).skip_while(|word| SCOPES.contains(word));
    let words = Vec::from_iter(words.filter(|word| !["period", "time"].contains(word)));
    SUBJECTS.iter().find_map(|subject| {
        let (first, rest) = words.split_at_checked(subject.split('.').count())?;
        (strsim::osa_distance(&first.join("."), subject) <= 1).then_some(rest.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka;

    #[test]
    fn keys_that_only_tune_decide_no_fate() {
        let check = |keys: &str, want| {
            for key in keys.split_whitespace() {
                assert!(kafka::is_key_of_any_release(key), "{key}");
                assert_eq!(decides_fate_of_records(key), want, "{key}");
            }
        };
        REPLICA_DEFAULTS.into_iter().chain(OTHER_DEFAULTS).for_each(|(key, _)| check(key, true));
        check("log.retention.hours log.retention.bytes log.cleanup.policy offsets.retention.minutes", true);
        check("offsets.topic.replication.factor transaction.state.log.min.isr", true);
        check("log.cleaner.threads log.retention.check.interval.ms num.replica.fetchers num.partitions", false);
    }

    #[test]
    fn keys_of_plug_ins_are_not_taken_for_misspelt_ones() {
        let check = |keys: &str, want| {
            for key in keys.split_whitespace() {
                let effect = kafka::config_line_effect("4.4.0".parse().unwrap(), key, "1");
                assert_eq!(is_misspelt_for_records(key, &effect), want, "{key}");
            }
        };
        check(
            "log.retention.days log.retention.hour log.retension.days log.retention retention.ms retention.days \
             LOG_RETENTION_DAYS kafka.log.retention.hours log.local.retention.hours offsets.retention.days \
             delete.retention.ms cleanup.policy log.cleaner.policy log.compaction.enable min.insync.replica min.isr \
             replication.factor default.topic.replication.factor offset.topic.replication.factor \
             unclean.leader.election flush.ms log.cleaner.delete.retention.hours log.flush.interval.seconds \
             log.message.retention.hours log.segment.retention.hours default.replica.factor \
             transaction.state.replication.factor transaction.state.log.min.insync.replicas \
             retention.time.ms retention.period.days log.retain.hours group.offsets.retention.minutes \
             consumer.offsets.retention.minutes default.min.in.sync.replicas \
             cfg.log.retention.hours cfg.unclean.leader.election.enable cfg.offsets.topic.replication.factor",
            true,
        );
        check(
            "log.retention.hours acme.audit.retention.days log.audit.retention.days topic.retention.max.ms \
             min.replication.factor replication.policy.class cruise.control.metrics.topic.retention.ms \
             rlmm.config.remote.log.metadata.topic.replication.factor confluent.tier.retention.ms num.io.thread \
             log.cleaner.thread segment.ms log.message.format.version acks log",
            false,
        );
    }
}
