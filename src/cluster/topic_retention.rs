//! Compares two sets of a topic's own configs by their effect, together with the defaults of each broker.

use crate::cluster::approvals::HeldChange;
use crate::cluster::retention::{REMOTE_STORAGE, Retention, policies, shortened_keys};
use crate::kafka;
use crate::kafka::ConfigValues;

/// A topic's own configs before and after a change.
#[derive(Debug, Clone, Copy)]
pub struct TopicChange<'a> {
    pub topic: &'a str,
    pub from: &'a ConfigValues,
    pub to: &'a ConfigValues,
    /// The different retentions of the brokers. An empty one stands for brokers whose defaults are unknown.
    pub defaults: &'a [Retention],
}

const POLICY: &str = "cleanup.policy";

pub const TOPIC_RETENTION_KEYS: [&str; 6] =
    [POLICY, "delete.retention.ms", "min.compaction.lag.ms", REMOTE_STORAGE, "retention.bytes", "retention.ms"];

/// The limits that only one item of the cleanup policy applies.
const LIMITS_OF_POLICY: [(&str, [&str; 2]); 2] =
    [("delete", ["retention.bytes", "retention.ms"]), ("compact", ["delete.retention.ms", "min.compaction.lag.ms"])];

/// In place of a value that the topic takes from its brokers.
const INHERITED: &str = "default";

impl TopicChange<'_> {
    /// What needs an approval, because it deletes records on some broker or may do so. It has `default` for an inherited
    /// value, so the webhook and the agents print the same approval.
    pub fn held(self) -> Option<HeldChange> {
        let on_broker = |defaults| shortened(&effective(self.from, defaults), &effective(self.to, defaults));
        let shortened = Vec::from_iter(self.defaults.iter().flat_map(on_broker));
        let own = |values| effective(values, &Retention::new());
        HeldChange::of_retention(format!("topic/{}", self.topic), &own(self.from), &own(self.to), &shortened)
    }

    /// Kafka chooses the partition of a key by their number. With more partitions, most keys move, and compaction never
    /// replaces or deletes their old values.
    pub fn held_partitions(self, from: usize, to: i32) -> Option<HeldChange> {
        let may_compact = |own: &ConfigValues, defaults: &Retention| {
            let policy = own.get(POLICY).map_or(inherited(POLICY, defaults), String::as_str);
            policies(policy).is_none_or(|items| items.contains(&"compact"))
        };
        let is_compacted = self.defaults.iter().any(|one| may_compact(self.from, one) || may_compact(self.to, one));
        is_compacted.then(|| HeldChange::of_one_key(format!("topic/{}", self.topic), "partitions", from, to))
    }
}

/// Whether a broker's change `from` one retention `to` another must wait for the entry of a topic: with its `own` configs,
/// the topic would lose records that it keeps now, and that the `declared` configs keep too.
pub fn waits_for_entry(own: &ConfigValues, declared: &ConfigValues, from: &Retention, to: &Retention) -> bool {
    let after_cut = effective(own, to);
    let with_entry = ConfigValues::from_iter(own.clone().into_iter().chain(declared.clone()));
    [effective(own, from), effective(&with_entry, to)].iter().all(|longer| !shortened(longer, &after_cut).is_empty())
}

/// Describes a topic's change with the real values in place of `default`, if all brokers have the same ones.
pub fn describe_topic_change(held: &HeldChange, defaults: &[Retention]) -> String {
    let mut real = held.clone();
    if let [defaults] = defaults {
        for (key, value) in real.from.iter_mut().chain(&mut real.to).filter(|(_, value)| *value == INHERITED) {
            *value = inherited(key, defaults).to_owned();
        }
    }
    real.describe()
}

fn shortened(from: &Retention, to: &Retention) -> Vec<String> {
    match limits_in_use(from).zip(limits_in_use(to)) {
        Some((from, to)) => shortened_keys(&from, &to),
        None => shortened_keys(from, to),
    }
}

fn effective(own: &ConfigValues, defaults: &Retention) -> Retention {
    let value = |key: &str| own.get(key).map_or(inherited(key, defaults), String::as_str).to_owned();
    TOPIC_RETENTION_KEYS.map(|key| (key.to_owned(), value(key))).into()
}

fn inherited<'a>(key: &str, defaults: &'a Retention) -> &'a str {
    if key == REMOTE_STORAGE {
        return "false";
    }
    kafka::broker_key_of(key).and_then(|key| defaults.get(key)).map_or(INHERITED, String::as_str)
}

/// The limits that Kafka applies, in place of the policy. `None` if the policy is unknown.
fn limits_in_use(retention: &Retention) -> Option<Retention> {
    let items = policies(retention.get(POLICY)?)?;
    let mut limits = retention.clone();
    limits.remove(POLICY);
    for (_, keys) in LIMITS_OF_POLICY.iter().filter(|(policy, _)| !items.contains(policy)) {
        limits.extend(keys.map(|key| (key.to_owned(), "-1".to_owned())));
    }
    Some(limits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::retention::RETENTION_DEFAULTS;

    fn values(text: &str) -> ConfigValues {
        let pairs = text.split_whitespace().map(|line| line.split_once('=').unwrap());
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// Kafka's defaults with these changes; `?` for a broker that has not responded.
    fn broker(text: &str) -> Retention {
        let defaults = RETENTION_DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned()));
        if text == "?" { Retention::new() } else { defaults.into_iter().chain(values(text)).collect() }
    }

    #[test]
    fn topic_is_compared_by_its_effective_values() {
        const COMPACT: &str = "log.cleanup.policy=compact";
        for (brokers, from, to, want) in [
            (&[""][..], "", "retention.ms=86400000", "retention.ms from 7d to 1d"),
            (&[""], "", "retention.ms=-1", ""),
            (&[""], "retention.ms=-1", "", "retention.ms from unlimited to 7d"),
            (&["", "log.retention.ms=-1"], "", "retention.ms=864000000", "retention.ms from default to 10d"),
            (&["?"], "", "retention.ms=864000000", "retention.ms from default to 10d"),
            (&["?"], "retention.ms=1", "retention.ms=2", ""),
            (&[COMPACT], "retention.ms=2", "retention.ms=1", ""),
            (&[""], "cleanup.policy=compact", "retention.ms=-1", ""),
            (&[""], "", "cleanup.policy=compact", "cleanup.policy from delete to compact"),
            (
                &[COMPACT],
                "cleanup.policy=delete retention.ms=-1",
                "retention.ms=3600000",
                "cleanup.policy from delete to compact, retention.ms from unlimited to 1h",
            ),
            (&[""], "", "remote.storage.enable=true retention.ms=-1 local.retention.ms=1", ""),
            (&[""], "remote.storage.enable=true", "", "remote.storage.enable from true to false"),
        ] {
            let defaults = Vec::from_iter(brokers.iter().map(|text| broker(text)));
            let change = TopicChange { topic: "a", from: &values(from), to: &values(to), defaults: &defaults };
            assert_eq!(change.held().map_or_default(|held| describe_topic_change(&held, &defaults)), want, "{to}");
        }
    }
}
