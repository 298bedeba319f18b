//! The broker's configuration names in each release of Kafka, and what Kafka does with a key and its value.
//!
//! Kafka ignores a key that it does not define, because a plug-in may read it. A misspelt key therefore has no
//! effect and causes no error. A value of the wrong type, or out of range, keeps Kafka from starting.
//!
//! `config_names.tsv` and `dynamic_keys.tsv` are generated from each release: `cargo run -p kraftlet-e2e --bin golden`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::kafka::version::KafkaVersion;

/// What a release of Kafka does with a line of `server.properties`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigLineEffect {
    /// Kafka uses the value, or passes it on to a plug-in.
    Used,
    /// Kafka does not start with this value. Has the expected value.
    InvalidValue(String),
    /// Kafka ignores the key, because it has been removed.
    Removed {
        release: &'static str,
        /// What to do instead; empty if there is no replacement.
        instead: &'static str,
    },
    /// Kafka ignores the key, because it needs this release or a newer one.
    NeedsRelease(&'static str),
    /// Kafka ignores the key. It is similar to this one, which Kafka defines.
    Misspelt(String),
    /// Kafka ignores the key, because it is not one of brokers.
    Misplaced {
        /// `clients` or `topics`.
        owners: &'static str,
        /// The broker's key for the same purpose.
        instead: Option<&'static str>,
    },
    /// Kafka ignores the key. It is not similar to any key that Kafka defines, so a plug-in may read it.
    Unknown,
    /// The same for a key that begins with `log.`, such as `log.retention.days`. It is hardly one of a plug-in.
    UnknownLogKey,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigKey {
    pub name: &'static str,
    /// `ConfigDef.Type` in lower case.
    pub value_type: &'static str,
    /// The valid values: `1..17` or `0..`, `a|b`, or `~a|b` if case does not matter; empty if all of the type are.
    pub valid: &'static str,
    /// The first release with this definition of the key; empty if the oldest release in the table has it.
    since: &'static str,
    /// The first release without this definition; empty if the newest release has it.
    until: &'static str,
}

const TABLE: &str = include_str!("config_names.tsv");

/// The definitions of each name in [`TABLE`].
static DEFINITIONS: LazyLock<BTreeMap<&str, Vec<ConfigKey>>> = LazyLock::new(|| {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for key in TABLE.lines().map(parse_definition) {
        by_name.entry(key.name).or_default().push(key);
    }
    by_name
});

/// The keys with the update mode `cluster-wide` (`DynamicBrokerConfig`), each with `since` and `until` as in [`ConfigKey`].
const DYNAMIC_TABLE: &str = include_str!("dynamic_keys.tsv");

/// The keys that only ProducerConfig, ConsumerConfig or LogConfig of Kafka 4.4 define, each with the fields of
/// [`ConfigLineEffect::Misplaced`]. Those with which a plug-in may connect, such as `bootstrap.servers`, are left out.
const OTHER_TABLE: &str = include_str!("other_config_names.tsv");

/// The keys of topics (`LogConfig`), each with the fields of [`ConfigKey`] and the broker's key for its default.
const TOPIC_TABLE: &str = include_str!("topic_config_names.tsv");

/// Keys and prefixes of keys that are not in the broker's ConfigDef of every release, but are read by other parts: by
/// StandardAuthorizer, AbstractConfig (KIP-297), metrics reporters (KIP-606), plug-ins of tiered storage (KIP-405),
/// Confluent's distribution and kraftlet's SSL engine.
const READ_ELSEWHERE: &[&str] = &[
    "super.users",
    "allow.everyone.if.no.acl.found",
    "config.providers",
    "metrics.context.",
    "rlmm.config.",
    "rsm.config.",
    "confluent.",
    "kraftlet.",
];

/// The replacements of removed keys, by the prefix of the key (from Kafka's upgrade notes). Others have none.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("auto.include.jmx.reporter", "use metric.reporters"),
    ("broker.id.generation.enable", "each node has its own node.id"),
    ("delegation.token.master.key", "use delegation.token.secret.key"),
    ("eligible.leader.replicas.enable", "use the feature eligible.leader.replicas.version"),
    ("group.share.enable", "use the feature share.version"),
    ("inter.broker.protocol.version", "use the feature metadata.version"),
    ("log.message.format.version", "the message format is always the newest"),
    (
        "log.message.timestamp.difference.max.ms",
        "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
    ),
    ("password.encoder.", "it was only for passwords in ZooKeeper"),
    ("reserved.broker.max.id", "each node has its own node.id"),
    ("unstable.metadata.versions.enable", "use unstable.feature.versions.enable"),
    ("zookeeper.", "KRaft controllers replace ZooKeeper"),
];

/// What Kafka does with `key` and `value`. A value with a variable of a config provider (KIP-297) is not checked.
pub fn config_line_effect(version: KafkaVersion, key: &str, value: &str) -> ConfigLineEffect {
    let without_listener = key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
    let Some((_, rest)) = without_listener else {
        let effect = effect_of_name(version, key, value);
        return if effect == ConfigLineEffect::Unknown { effect_of_other_key(key) } else { effect };
    };
    // A SASL mechanism may be between listener and name (AbstractConfig.valuesWithPrefixOverride).
    let mut found = None;
    for name in [rest, rest.split_once('.').map_or(rest, |(_, name)| name)] {
        let effect = effect_of_name(version, name, value);
        if matches!(effect, ConfigLineEffect::Used | ConfigLineEffect::InvalidValue(_)) {
            found = Some((name, effect));
            break;
        }
        found = found.or_else(|| (effect != ConfigLineEffect::Unknown).then_some((name, effect)));
    }
    // Plug-ins of the listener may read any other key.
    let Some((name, effect)) = found else { return ConfigLineEffect::Used };
    let prefix = key.strip_suffix(name).unwrap_or_default();
    match effect {
        ConfigLineEffect::Misspelt(nearest) => ConfigLineEffect::Misspelt(prefix.to_lowercase() + &nearest),
        // Kafka expects listener and mechanism in lower case (ListenerName.configPrefix).
        _ if prefix.to_lowercase() != prefix => ConfigLineEffect::Misspelt(prefix.to_lowercase() + name),
        effect => effect,
    }
}

pub fn supported_keys(version: KafkaVersion) -> impl Iterator<Item = ConfigKey> {
    TABLE.lines().map(parse_definition).filter(move |key| key.is_defined_in(version))
}

pub fn topic_keys(version: KafkaVersion) -> impl Iterator<Item = ConfigKey> {
    TOPIC_TABLE.lines().map(parse_definition).filter(move |key| key.is_defined_in(version))
}

/// Keys of topics, each with the broker's key for its default (`ServerTopicConfigSynonyms`).
pub fn topic_synonyms() -> impl Iterator<Item = (&'static str, &'static str)> {
    TOPIC_TABLE.lines().filter_map(|line| line.split('\t').next().zip(line.split('\t').nth(5)))
}

pub fn broker_key_of(topic_key: &str) -> Option<&'static str> {
    static BROKER_KEYS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| topic_synonyms().collect());
    BROKER_KEYS.get(topic_key).copied()
}

/// The keys that Kafka can change while it runs, both for one node and for the cluster.
pub fn dynamic_keys(version: KafkaVersion) -> impl Iterator<Item = &'static str> {
    DYNAMIC_TABLE.lines().filter_map(move |line| {
        let mut cells = line.split('\t');
        let name = cells.next()?;
        let since = cells.next().unwrap_or_default();
        let until = cells.next().unwrap_or_default();
        is_between(version, since, until).then_some(name)
    })
}

pub fn is_key_of_any_release(key: &str) -> bool {
    definitions(key).next().is_some()
}

/// The definition of a key, which may have the prefix of a listener and that of a SASL mechanism.
pub fn config_key(version: KafkaVersion, key: &str) -> Option<ConfigKey> {
    let defined = |name| definitions(name).find(|key| key.is_defined_in(version));
    let Some((_, rest)) = key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.')) else {
        return defined(key);
    };
    defined(rest).or_else(|| defined(rest.split_once('.')?.1))
}

impl ConfigKey {
    fn is_defined_in(&self, version: KafkaVersion) -> bool {
        is_between(version, self.since, self.until)
    }
}

fn is_between(version: KafkaVersion, since: &str, until: &str) -> bool {
    (since.is_empty() || is_at_least(version, since)) && !is_at_least(version, until)
}

fn effect_of_name(version: KafkaVersion, name: &str, value: &str) -> ConfigLineEffect {
    if let Some(key) = definitions(name).find(|key| key.is_defined_in(version)) {
        let has_variable = value.split_once("${").is_some_and(|(_, rest)| rest.contains(':'));
        let wanted = if has_variable { None } else { expected_value(version, key, value) };
        return wanted.map_or(ConfigLineEffect::Used, ConfigLineEffect::InvalidValue);
    }
    if READ_ELSEWHERE.iter().any(|prefix| name.starts_with(prefix)) {
        return ConfigLineEffect::Used;
    }
    if let Some(later) = definitions(name).find(|key| !key.since.is_empty() && !is_at_least(version, key.since)) {
        return ConfigLineEffect::NeedsRelease(later.since);
    }
    if let Some(last) = definitions(name).next_back() {
        let replacement = REPLACEMENTS.iter().find(|(prefix, _)| name.starts_with(prefix));
        let instead = replacement.map_or("", |(_, instead)| instead);
        return ConfigLineEffect::Removed { release: last.until, instead };
    }
    most_similar_key(version, name).map_or(ConfigLineEffect::Unknown, |key| ConfigLineEffect::Misspelt(key.to_owned()))
}

fn effect_of_other_key(key: &str) -> ConfigLineEffect {
    for line in OTHER_TABLE.lines() {
        let mut cells = line.split('\t');
        if cells.next() == Some(key) {
            return ConfigLineEffect::Misplaced { owners: cells.next().unwrap_or_default(), instead: cells.next() };
        }
    }
    if key.starts_with("log.") { ConfigLineEffect::UnknownLogKey } else { ConfigLineEffect::Unknown }
}

fn definitions(name: &str) -> impl DoubleEndedIterator<Item = ConfigKey> {
    DEFINITIONS.get(name).into_iter().flatten().copied()
}

fn parse_definition(line: &'static str) -> ConfigKey {
    let mut cells = line.split('\t');
    let mut cell = || cells.next().unwrap_or_default();
    ConfigKey { name: cell(), value_type: cell(), valid: cell(), since: cell(), until: cell() }
}

/// Whether `version` is `release` or newer; false if `release` is empty.
fn is_at_least(version: KafkaVersion, release: &str) -> bool {
    !release.is_empty() && release.parse::<KafkaVersion>().is_ok_and(|release| version >= release)
}

/// Returns the expected value if Kafka rejects this one (`ConfigDef.parseType`, then the key's validator).
pub fn expected_value(version: KafkaVersion, key: ConfigKey, value: &str) -> Option<String> {
    let value = value.trim_matches(|character| character <= ' ');
    let (from, to) = key.valid.split_once("..").unwrap_or_default();
    let whole_number = |min: i64, max: i64| {
        let (from, to) = (from.parse().unwrap_or(min), to.parse().unwrap_or(max));
        let fits = value.parse().is_ok_and(|number: i64| (from..=to).contains(&number));
        (fits, format!("a whole number from {from} to {to}"))
    };
    let (choices, any_case) = key.valid.strip_prefix('~').map_or((key.valid, false), |valid| (valid, true));
    let is_valid =
        |text: &str| choices.split('|').any(|choice| choice == text || (any_case && choice.eq_ignore_ascii_case(text)));
    let list = choices.replace('|', ", ");
    let (fits, expected) = match key.value_type {
        "boolean" => (matches!(value.to_ascii_lowercase().as_str(), "true" | "false"), "true or false".to_owned()),
        "short" => whole_number(i16::MIN.into(), i16::MAX.into()),
        "int" => whole_number(i32::MIN.into(), i32::MAX.into()),
        "long" => whole_number(i64::MIN, i64::MAX),
        "double" => {
            let is_below = |number: f64| from.parse().is_ok_and(|min: f64| number < min);
            let is_above = |number: f64| to.parse().is_ok_and(|max: f64| number > max);
            // Double.parseDouble accepts the type suffix of a literal.
            let number = value.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(value).parse();
            let fits = number.is_ok_and(|number| !is_below(number) && !is_above(number));
            let range = if key.valid.is_empty() { "" } else { " in " };
            (fits, format!("a number{range}{}", key.valid))
        }
        "string" if !choices.is_empty() => (is_valid(value), format!("one of {list}")),
        "list" if !choices.is_empty() && !value.is_empty() => {
            (value.split(',').all(|item| is_valid(item.trim())), format!("a list of {list}"))
        }
        // ConfigDef.ValidList, which every list has in these releases.
        "list" if version.is_at_least(4, 3) && !value.is_empty() => {
            (value.split(',').all(|item| !item.trim().is_empty()), "a list without empty items".to_owned())
        }
        "class" => {
            let is_name = value.chars().all(|character| character.is_alphanumeric() || "._$".contains(character));
            (is_name && !value.is_empty(), "the name of a class".to_owned())
        }
        _ => return None,
    };
    (!fits).then_some(expected)
}

/// Finds the key that is most similar to `name`: it differs by a few letters only, so that the key of a plug-in is not
/// taken for one of Kafka's, or `name` is a topic's key, which the broker has with the prefix `log.`.
fn most_similar_key(version: KafkaVersion, name: &str) -> Option<&'static str> {
    let max_distance = match name.len() {
        ..8 => 1,
        8..24 => 2,
        24.. => 3,
    };
    let is_defined = |key: &&str| definitions(key).any(|key| key.is_defined_in(version));
    let topic_key = DEFINITIONS.get_key_value(format!("log.{name}").as_str()).map(|(key, _)| *key);

    // A name may have up to a megabyte, and settings thousands of names. So the cheap comparisons come first.
    let lower_case = name.to_lowercase();
    let candidates = DEFINITIONS.keys().copied().filter(|key| key.len().abs_diff(name.len()) <= max_distance);
    let candidates = candidates.filter(|key| surplus_bytes(&lower_case, key) <= max_distance).filter(is_defined);
    let similar = candidates.map(|key| (strsim::osa_distance(&lower_case, key), key));
    let nearest = similar.filter(|(distance, _)| *distance <= max_distance).min();
    topic_key.filter(is_defined).or(nearest.map(|(_, key)| key))
}

/// How many bytes of `key` are missing in `name`, in any order. The edit distance is at least this.
fn surplus_bytes(name: &str, key: &str) -> usize {
    let mut counts = [0_i16; 256];
    for (text, step) in [(key, 1), (name, -1)] {
        for byte in text.bytes() {
            if let Some(count) = counts.get_mut(usize::from(byte)) {
                *count += step;
            }
        }
    }
    counts.into_iter().map(|count| usize::try_from(count).unwrap_or(0)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(version: &str, line: &str, want: ConfigLineEffect) {
        let (key, value) = line.split_once('=').unwrap();
        assert_eq!(config_line_effect(version.parse().unwrap(), key, value), want, "{version} {line}");
    }

    fn misspelt(nearest: &str) -> ConfigLineEffect {
        ConfigLineEffect::Misspelt(nearest.to_owned())
    }

    #[test]
    fn ignored_keys_are_detected() {
        for (line, want) in [
            ("log.retention.hours=5", ConfigLineEffect::Used),
            ("log.retention.hour=5", misspelt("log.retention.hours")),
            ("num.recovery.thread.per.data.dir=2", misspelt("num.recovery.threads.per.data.dir")),
            ("Num.Partitoins=2", misspelt("num.partitions")),
            ("retention.ms=1000", misspelt("log.retention.ms")),
            ("my.plugin.setting=kept", ConfigLineEffect::Unknown),
            ("port=9092", ConfigLineEffect::Unknown),
            ("confluent.license=x", ConfigLineEffect::Used),
            ("allow.everyone.if.no.acl.found=true", ConfigLineEffect::Used),
        ] {
            check("4.4.0", line, want);
        }
        let long = format!("{}=x", "a".repeat(1_000_000));
        check("4.4.0", &long, ConfigLineEffect::Unknown);
    }

    #[test]
    fn removed_keys_have_release_and_replacement() {
        let removed = |instead| ConfigLineEffect::Removed { release: "4.0", instead };
        let zookeeper = removed("KRaft controllers replace ZooKeeper");
        check("4.0", "zookeeper.connect=zk:2181", zookeeper.clone());
        check("4.4.0", "zookeeper.connect=zk:2181", zookeeper);
        check("3.9.2", "zookeeper.connect=zk:2181", ConfigLineEffect::Used);
        let format = "the message format is always the newest";
        check("4.4.0", "log.message.format.version=2.8", removed(format));
        check("4.4.0", "offsets.commit.required.acks=-1", removed(""));
        check("3.9.2", "group.streams.max.size=9", ConfigLineEffect::NeedsRelease("4.1"));
        // The valid values of this key changed in 4.2.
        check("3.7.2", "group.coordinator.append.linger.ms=5", ConfigLineEffect::NeedsRelease("3.8"));
        for (removed, _) in REPLACEMENTS {
            let is_removed = |key: ConfigKey| key.name.starts_with(removed) && !key.until.is_empty();
            assert!(TABLE.lines().map(parse_definition).any(is_removed), "{removed}");
        }
    }

    #[test]
    fn keys_of_listeners_are_checked_without_their_prefix() {
        for (line, want) in [
            ("listener.name.client.plain.sasl.jaas.config=x", ConfigLineEffect::Used),
            ("listener.name.client.ssl.cipher.suites=x", ConfigLineEffect::Used),
            ("listener.name.client.oauth.setting.of.plug.in=x", ConfigLineEffect::Used),
            ("listener.name.client.ssl.cipher.suite=x", misspelt("listener.name.client.ssl.cipher.suites")),
            ("listener.name.client.plain.sasl.jaas.confg=x", misspelt("listener.name.client.plain.sasl.jaas.config")),
            ("listener.name.CLIENT.PLAIN.sasl.jaas.config=x", misspelt("listener.name.client.plain.sasl.jaas.config")),
            (
                "listener.name.client.max.connections=many",
                ConfigLineEffect::InvalidValue("a whole number from 0 to 2147483647".to_owned()),
            ),
        ] {
            check("4.4.0", line, want);
        }
    }

    #[test]
    fn values_that_kafka_rejects_are_refused() {
        for (line, want) in [
            ("num.partitions=three", "a whole number from 1 to 2147483647"),
            ("num.partitions= 3 ", ""),
            ("num.partitions=${env:PARTITIONS}", ""),
            ("num.partitions=${PARTITIONS}", "a whole number from 1 to 2147483647"),
            ("principal.builder.class=a.B$C", ""),
            ("principal.builder.class=\"a.B\"", "the name of a class"),
            ("metric.reporters=a.B,", "a list without empty items"),
            ("num.partitions=3000000000", "a whole number from 1 to 2147483647"),
            ("num.partitions=", "a whole number from 1 to 2147483647"),
            ("min.insync.replicas=0", "a whole number from 1 to 2147483647"),
            ("log.retention.ms=-1", ""),
            ("auto.create.topics.enable=True", ""),
            ("auto.create.topics.enable=yes", "true or false"),
            ("log.cleaner.min.cleanable.ratio=0.5", ""),
            ("log.cleaner.min.cleanable.ratio=1.5", "a number in 0..1"),
            ("compression.type=zip", "one of uncompressed, zstd, lz4, snappy, gzip, producer"),
            ("group.consumer.migration.policy=upgrade", ""),
            ("log.cleanup.policy=compact, delete", ""),
            ("log.cleanup.policy=compact,remove", "a list of compact, delete"),
        ] {
            let refused = || ConfigLineEffect::InvalidValue(want.to_owned());
            check("4.4.0", line, if want.is_empty() { ConfigLineEffect::Used } else { refused() });
        }
    }
}
