//! The note beside a dynamic config. It records the author of the config, and the value in the settings at that time.
//!
//! A note is a dynamic config too, so one request writes both, and both outlast pods and disks.
//!
//! Kafka takes a key that it does not define for a password, and beside one, `kafka-configs` of Kafka 3 refuses every
//! change (`ConfigCommand.alterConfig`). So a note is a limit for a listener that does not exist. The name of that listener
//! has the whole note, without dots: `kraftlet_v1_<key>_<agent|person>-<intent>-<value>`.

use std::collections::BTreeMap;

use crate::cluster::{LiveValue, PLACEHOLDER_CONFIG, WantedProperties};
use crate::kafka::{ConfigResource, ConfigUpdate};
use crate::pki::Fingerprint;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ValueNote {
    pub author: ValueAuthor,
    /// From [`intent`].
    pub intent: String,
    value_hash: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueAuthor {
    Agent,
    /// Also a tool, or Kafka itself.
    Person,
}

/// It has the version of the format.
pub(super) const NOTE_PREFIX: &str = "listener.name.kraftlet_v1_";

/// One of the few keys of a listener that Kafka also accepts for the whole cluster.
pub(super) const NOTE_SUFFIX: &str = ".max.connection.creation.rate";

/// The intent of a node's value that only repeats a value which was set by hand for the cluster.
pub(super) const REPEATS_CLUSTER: &str = "cluster";

/// The default of that key.
pub(super) const NOTE_VALUE: &str = "2147483647";

/// An update of the brokers' configs, whose deletions also hold after a restart.
pub(crate) fn lasting_update<'a>(
    resource: ConfigResource<'a>,
    mut values: Vec<(&'a str, Option<String>)>,
) -> ConfigUpdate<'a> {
    if values.iter().any(|(_, value)| value.is_none()) {
        let (placeholder, value) = PLACEHOLDER_CONFIG;
        values.push((placeholder, Some(value.to_owned())));
    }
    ConfigUpdate { resource, values }
}

impl ValueNote {
    pub(super) fn new(author: ValueAuthor, intent: &str, value: &str) -> Self {
        Self { author, intent: intent.to_owned(), value_hash: hash(value) }
    }

    /// `None` unless `name` is that of a note about `key`.
    pub(super) fn parse(key: &str, name: &str) -> Option<Self> {
        let note = name.strip_prefix(NOTE_PREFIX)?.strip_suffix(NOTE_SUFFIX)?;
        let (author, hashes) = note.strip_prefix(&key.replace('.', "_"))?.split_once('-')?;
        let (intent, value_hash) = hashes.split_once('-')?;
        let author = match author {
            "_agent" => ValueAuthor::Agent,
            "_person" => ValueAuthor::Person,
            _ => return None,
        };
        Some(Self { author, intent: intent.to_owned(), value_hash: value_hash.to_owned() })
    }

    pub(super) fn name(&self, key: &str) -> String {
        let author = match self.author {
            ValueAuthor::Agent => "agent",
            ValueAuthor::Person => "person",
        };
        let key = key.replace('.', "_");
        format!("{NOTE_PREFIX}{key}_{author}-{}-{}{NOTE_SUFFIX}", self.intent, self.value_hash)
    }

    /// Whether the settings had this line when the note was made.
    pub(super) fn is_for(&self, line: &LiveValue) -> bool {
        self.intent == intent(line)
    }

    pub(super) fn is_about(&self, value: &str) -> bool {
        self.value_hash == hash(value)
    }
}

/// What the settings want for a key, in a form that can be part of a note.
pub(super) fn intent(wanted: &LiveValue) -> String {
    match wanted {
        LiveValue::Text(text) | LiveValue::Reference(text) => hash(text),
        LiveValue::Default | LiveValue::Derived(_) => "default".to_owned(),
    }
}

/// A hash of the value of each key that has a line, for the status.
pub(super) fn intents(wanted: &WantedProperties) -> BTreeMap<String, String> {
    wanted.values.iter().filter_map(|(key, value)| Some(((*key).to_owned(), hash(value.line.text()?)))).collect()
}

pub(super) fn hash(text: &str) -> String {
    Fingerprint::of(text.as_bytes()).stored_prefix()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_keeps_its_format() {
        let stored = "listener.name.kraftlet_v1_max_connections_per_ip_person-default-d4735e3a265e16ee\
                      .max.connection.creation.rate";
        let note = ValueNote::new(ValueAuthor::Person, "default", "2");
        assert_eq!(note.name("max.connections.per.ip"), stored);
        assert_eq!(ValueNote::parse("max.connections.per.ip", stored), Some(note));
        assert_eq!(ValueNote::parse("max.connections", stored), None);
    }
}
