//! Kafka's rules for values that its table of types and ranges does not have, and for pairs of values.
//!
//! Sources: KafkaConfig.validateValues, GroupCoordinatorConfig, ShareGroupConfig and
//! LogConfig.validateBrokerLogConfigValues. A rule applies from the first release in which it was read. The case
//! `java/preflight-oracle/properties` compares them with Kafka 4.4.

use crate::base::Reason;
use crate::cluster::principal_mapping::LISTENER_KEY;
use crate::cluster::property_check::{PropertyCheck, UNKNOWN_VALUE, UnseenInputs};
use crate::cluster::property_line::PropertyOrigin;
use crate::cluster::{property_keys, typography};
use crate::kafka;

/// A key and Kafka's default for it.
type KeyWithDefault<'a> = (&'a str, i64);

/// Keys of a group protocol (KIP-848), with the defaults of the value, of its `min.` key and of its `max.` key.
type BoundedKey = (&'static str, [i64; 3]);

/// A key, whether a value is valid for it, and what is wanted.
type ValueRule = (&'static str, fn(&str) -> bool, &'static str);

const HEARTBEAT: BoundedKey = ("heartbeat.interval.ms", [5000, 5000, 15_000]);
const SESSION: BoundedKey = ("session.timeout.ms", [45_000, 45_000, 60_000]);
const ASSIGNMENT: BoundedKey = ("assignment.interval.ms", [1000, 0, 15_000]);

/// The protocol, the first release with the rule, and the keys that must be within their bounds. A bound that Kafka
/// does not have is the limit of the type.
const GROUP_BOUNDS: &[(&str, (u8, u8), &[BoundedKey])] = &[
    ("consumer", (3, 7), &[HEARTBEAT, SESSION]),
    ("consumer", (4, 3), &[ASSIGNMENT]),
    ("share", (3, 9), &[HEARTBEAT, SESSION, ("record.lock.duration.ms", [30_000, 15_000, 60_000])]),
    (
        "share",
        (4, 3),
        &[ASSIGNMENT, ("delivery.count.limit", [5, 2, 10]), ("partition.max.record.locks", [2000, 100, 4000])],
    ),
    ("streams", (4, 3), &[HEARTBEAT, SESSION, ASSIGNMENT]),
    ("streams", (4, 4), &[("task.offset.interval.ms", [60_000, 15_000, i64::MAX])]),
];

/// From this release on, the first value must be at most the second.
const ORDERED: &[((u8, u8), KeyWithDefault, KeyWithDefault)] = &[
    ((3, 7), ("replica.fetch.wait.max.ms", 500), ("replica.socket.timeout.ms", 30_000)),
    ((3, 7), ("replica.fetch.wait.max.ms", 500), ("replica.lag.time.max.ms", 30_000)),
    ((4, 3), ("group.share.max.size", 200), ("group.share.max.share.sessions", 2000)),
    ((4, 3), ("group.streams.num.standby.replicas", 0), ("group.streams.max.standby.replicas", 2)),
    ((4, 4), ("group.streams.num.warmup.replicas", 2), ("group.streams.max.warmup.replicas", 20)),
];

const MIB: i64 = 1024 * 1024;

pub(crate) fn check_values(check: &mut PropertyCheck<'_>) {
    check.text();
    check.providers();
    check.pairs();
    check.group_protocols();
    check.log_times();
    check.connections();
    check.names_in_lists();
    check.single_values();
    if check.roles.is_broker() {
        check.log_defaults();
    }
}

impl PropertyCheck<'_> {
    /// Characters that the author of a line does not see, or that Kafka reads as other ones.
    fn text(&mut self) {
        for line in self.user_lines() {
            let text = format!("{}={}", line.key, line.value);
            let is_of_file = matches!(line.origin, PropertyOrigin::File(_));
            let saved = if is_of_file { typography::misread_utf8(&text) } else { None };
            let message = if let Some(character) = typography::stray_character(saved.as_ref().unwrap_or(&text)) {
                format!("the property has {character}, which Kafka takes literally: replace it with plain ASCII")
            } else if saved.is_some() {
                "the property is saved as UTF-8, but Kafka reads it as ISO-8859-1: use escapes such as \\u00fc"
                    .to_owned()
            } else if line.value.ends_with([' ', '\t']) {
                "the value ends with whitespace, which a plug-in may treat as part of the value".to_owned()
            } else {
                continue;
            };
            self.warn(Reason::TextSuspicious, &line.key, &message);
        }
    }

    /// Kafka leaves a variable as it is unless `config.providers` has the provider, without blanks, and it has a class
    /// (AbstractConfig.instantiateConfigProviders).
    fn providers(&mut self) {
        let listed = self.value("config.providers").unwrap_or_default();
        if self.unseen == UnseenInputs::Properties || listed.contains(UNKNOWN_VALUE) {
            return;
        }
        let listed: Vec<&str> = listed.split(',').collect();
        for line in self.user_lines().into_iter().filter(|line| line.value != UNKNOWN_VALUE) {
            let is_unknown = |name: &&str| {
                !listed.contains(name) || !self.lines.contains_key(format!("config.providers.{name}.class").as_str())
            };
            let Some(name) = property_keys::providers_in(&line.value).find(is_unknown) else { continue };
            // A password may look like a variable by chance.
            let name = if property_keys::is_secret(&line.key) { "NAME" } else { name };
            let want = format!("add {name} to config.providers, and set config.providers.{name}.class");
            let message = format!("Kafka does not replace the variable: {want}");
            let is_typed = kafka::config_key(self.cluster.kafka_version, &line.key)
                .is_some_and(|key| !matches!(key.value_type, "string" | "password" | "list"));
            if is_typed {
                self.refuse(&line.key, &message);
            } else {
                self.warn(Reason::ConfigProviderMissing, &line.key, &message);
            }
        }
    }

    fn pairs(&mut self) {
        for (since, small, large) in ORDERED {
            if self.cluster.kafka_version.release >= *since {
                self.at_most(*small, *large);
            }
        }
        let buffer = ("log.cleaner.dedupe.buffer.size", 128 * MIB);
        let threads = ("log.cleaner.threads", 1);
        if let Some((bytes, count)) = self.numbers(buffer, threads)
            && bytes.checked_div(count).is_none_or(|each| each <= MIB)
        {
            self.refuse_pair(buffer, threads, "at least one thread, and more than 1 MiB per thread");
        }
    }

    fn group_protocols(&mut self) {
        let version = self.cluster.kafka_version;
        for (protocol, _, keys) in GROUP_BOUNDS.iter().filter(|(_, since, _)| version.release >= *since) {
            for (key, [default, min, max]) in *keys {
                let name = format!("group.{protocol}.{key}");
                self.at_most((&format!("group.{protocol}.min.{key}"), *min), (&name, *default));
                self.at_most((&name, *default), (&format!("group.{protocol}.max.{key}"), *max));
            }
        }
        if version.is_at_least(4, 3) {
            for protocol in ["consumer", "share", "streams"] {
                let [heartbeat, session] =
                    [HEARTBEAT, SESSION].map(|(key, [default, ..])| (format!("group.{protocol}.{key}"), default));
                self.less_than((&heartbeat.0, heartbeat.1), (&session.0, session.1));
            }
        }
        let key = "group.coordinator.rebalance.protocols";
        if self.literal(key).is_some_and(|list| !list.to_lowercase().contains("classic")) {
            self.refuse(key, "the protocol classic cannot be disabled");
        }
    }

    fn log_times(&mut self) {
        let (key, _) = self.retention_key();
        if self.number(key, 1) == Some(0) {
            self.refuse(key, "the value is 0, expected at least 1, or -1 for no limit");
        }
        self.at_least("log.roll.ms", 1);
        self.at_least("log.roll.jitter.ms", 0);
    }

    /// The defaults of topics, which only brokers check.
    fn log_defaults(&mut self) {
        let has_interval = self.lines.contains_key("log.flush.interval.ms");
        self.at_least(if has_interval { "log.flush.interval.ms" } else { "log.flush.scheduler.interval.ms" }, 0);
        self.at_most(("log.cleaner.min.compaction.lag.ms", 0), ("log.cleaner.max.compaction.lag.ms", i64::MAX));
        if !self.is_true("remote.log.storage.system.enable") {
            return;
        }
        let (time_key, unit_ms) = self.retention_key();
        let total_ms = self.number(time_key, 168).map(|count| count.saturating_mul(unit_ms));
        for (unit, total) in [("bytes", self.number("log.retention.bytes", -1)), ("ms", total_ms)] {
            // -2 means the same as the total, and -1 no limit.
            let key = format!("log.local.retention.{unit}");
            if let Some((local, total)) = self.number(&key, -2).zip(total)
                && total >= 0
                && (local == -1 || local > total)
            {
                self.refuse(
                    &key,
                    &format!("the value is {local}, expected -2, or at most the total retention of {total}"),
                );
            }
        }
    }

    /// The key of the retention time that Kafka uses, and the milliseconds of its unit. The default is 168 hours.
    fn retention_key(&self) -> (&'static str, i64) {
        let mut finer_keys = [("log.retention.ms", 1), ("log.retention.minutes", 60_000)].into_iter();
        finer_keys.find(|(key, _)| self.lines.contains_key(key)).unwrap_or(("log.retention.hours", 3_600_000))
    }

    fn connections(&mut self) {
        let idle = ("connections.max.idle.ms", 600_000);
        if self.number(idle.0, idle.1) >= Some(0) {
            self.less_than(("connection.failed.authentication.delay.ms", 100), idle);
        }
        let queued = ("queued.max.request.bytes", -1);
        if self.number(queued.0, queued.1) > Some(0) {
            self.at_most(("socket.request.max.bytes", 100 * MIB), queued);
        }
        let overrides = "max.connections.per.ip.overrides";
        if self.number("max.connections.per.ip", 1) == Some(0) && self.value(overrides).is_none_or(str::is_empty) {
            self.refuse("max.connections.per.ip", &format!("the value is 0: raise it, or set {overrides}"));
        }
        let is_valid = |entry: &str| {
            let Some((host, count)) = entry.rsplit_once(':') else { return false };
            let is_host = host.trim().chars().all(|c| c.is_ascii_alphanumeric() || "-%._:".contains(c));
            is_host && count.trim().parse::<i32>().is_ok()
        };
        let entries = self.literal(overrides).unwrap_or_default().trim_end_matches([',', ' ']);
        if !entries.is_empty() && !entries.split(',').all(is_valid) {
            self.refuse(overrides, "invalid value, expected a list of <host or address>:<number>");
        }
    }

    /// Lists whose items must be in another list.
    fn names_in_lists(&mut self) {
        let items = |key| self.literal(key).unwrap_or_default().split(',').map(str::trim).filter(|one| !one.is_empty());
        let listeners: Vec<&str> = items("listeners").filter_map(|one| Some(one.split_once("://")?.0)).collect();
        let unknown_listener = items("early.start.listeners").find(|name| !listeners.contains(name));
        let has_cordons = self.roles.is_broker() && self.cluster.kafka_version.is_at_least(4, 3);
        let is_all = self.literal("cordoned.log.dirs") == Some("*");
        let unknown_dir = items("cordoned.log.dirs").find(|dir| items("log.dirs").all(|known| known != *dir));
        let has_tiers = self.roles.is_broker() && self.is_true("remote.log.storage.system.enable");
        if let Some(name) = self.literal(LISTENER_KEY)
            && has_tiers
            && !listeners.iter().any(|known| known.eq_ignore_ascii_case(name))
        {
            self.refuse(
                LISTENER_KEY,
                &format!(
                    "the node has no listener {name}; without this property, tiered storage uses the listener for \
                     brokers"
                ),
            );
        }
        if let Some(name) = unknown_listener {
            let want = format!("expected names from {}", listeners.join(", "));
            self.refuse("early.start.listeners", &format!("the node has no listener {name}, {want}"));
        }
        if let Some(dir) = unknown_dir.filter(|_| has_cordons && !is_all) {
            self.refuse(
                "cordoned.log.dirs",
                &format!("{dir} is not in log.dirs, expected directories from log.dirs, or * alone"),
            );
        }
    }

    /// Values that a validator of its own checks, or the class that uses them.
    fn single_values(&mut self) {
        let version = self.cluster.kafka_version;
        let is_codec: fn(&str) -> bool = |value| value.parse().is_ok_and(|id: i32| (0..=4).contains(&id));
        let is_set: fn(&str) -> bool = |value| !value.is_empty();
        let codecs = "0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)";
        let rules: [ValueRule; 9] = [
            ("offsets.topic.compression.codec", is_codec, codecs),
            (
                "compression.gzip.level",
                |value| value.parse().is_ok_and(|level: i32| matches!(level, -1 | 1..=9)),
                "1 to 9, or -1",
            ),
            (
                "metrics.recording.level",
                |value| ["INFO", "DEBUG", "TRACE"].contains(&value.to_uppercase().as_str()),
                "INFO, DEBUG or TRACE",
            ),
            ("remote.log.metadata.manager.class.name", is_set, "a class"),
            ("remote.log.storage.manager.class.name", is_set, "a class"),
            ("remote.log.metadata.manager.impl.prefix", is_set, "a prefix"),
            ("remote.log.storage.manager.impl.prefix", is_set, "a prefix"),
            ("remote.log.metadata.manager.listener.name", is_set, "a listener"),
            ("share.coordinator.state.topic.compression.codec", is_codec, codecs),
        ];
        for (key, is_valid, want) in rules {
            if let Some(value) = self.literal(key).filter(|value| !is_valid(value))
                && kafka::config_key(version, key).is_some()
            {
                self.refuse(key, &format!("the value is {value:?}, expected {want}"));
            }
        }
    }

    fn at_least(&mut self, key: &str, min: i64) {
        if let Some(value) = self.number(key, min).filter(|value| *value < min) {
            self.refuse(key, &format!("the value is {value}, expected at least {min}"));
        }
    }

    fn at_most(&mut self, small: KeyWithDefault<'_>, large: KeyWithDefault<'_>) {
        if self.numbers(small, large).is_some_and(|(small, large)| small > large) {
            self.refuse_pair(small, large, "the first to be at most the second");
        }
    }

    fn less_than(&mut self, small: KeyWithDefault<'_>, large: KeyWithDefault<'_>) {
        if self.numbers(small, large).is_some_and(|(small, large)| small >= large) {
            self.refuse_pair(small, large, "the first to be less than the second");
        }
    }

    /// `None` if a value is from a config provider, or is no number, which the check of types reports.
    fn numbers(&self, first: KeyWithDefault<'_>, second: KeyWithDefault<'_>) -> Option<(i64, i64)> {
        self.number(first.0, first.1).zip(self.number(second.0, second.1))
    }

    fn refuse_pair(&mut self, first: KeyWithDefault<'_>, second: KeyWithDefault<'_>, want: &str) {
        let Some((a, b)) = self.numbers(first, second) else { return };
        let key = if self.lines.contains_key(first.0) { first.0 } else { second.0 };
        self.refuse(key, &format!("{} is {a} and {} is {b}, expected {want}", first.0, second.0));
    }
}
