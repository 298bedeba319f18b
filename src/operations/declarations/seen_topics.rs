//! Recognises a declared topic that was deleted, and that a client has created again before the agents could.
//!
//! Such a topic has only the records of a few minutes, and its entry was never meant to differ. So it needs no approval.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::cluster::{DeclaredTopics, TopicSettings};
use crate::kafka::Uuid;

/// By name: when a topic was last seen, with its id and its entry.
#[derive(Debug, Default)]
pub(super) struct SeenTopics(BTreeMap<String, (Instant, Uuid, TopicSettings)>);

/// The agents look once a minute.
const MAX_AGE: Duration = Duration::from_mins(5);

impl SeenTopics {
    pub(super) fn is_recreated(&self, entry: &TopicSettings, id: Uuid, now: Instant) -> bool {
        let seen = self.0.get(&entry.name);
        seen.is_some_and(|(at, former_id, former)| *former_id != id && former == entry && now - *at <= MAX_AGE)
    }

    pub(super) fn add(&mut self, entry: &TopicSettings, id: Uuid, now: Instant) {
        self.0.insert(entry.name.clone(), (now, id, entry.clone()));
    }

    /// Forgets the topics that are no longer declared.
    pub(super) fn retain_declared(&mut self, topics: &DeclaredTopics) {
        let declared = BTreeSet::from_iter(topics.entries.iter().map(|entry| &entry.settings.name));
        self.0.retain(|name, _| declared.contains(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prompt_return_under_one_entry_counts() {
        let entry = TopicSettings { name: "a".to_owned(), ..TopicSettings::default() };
        let changed = TopicSettings { partitions: Some(2), ..entry.clone() };
        let begun = Instant::now();
        let mut seen = SeenTopics::default();
        assert!(!seen.is_recreated(&entry, Uuid([2; 16]), begun));

        seen.add(&entry, Uuid([1; 16]), begun);
        for (entry, id, seconds, want) in
            [(&entry, 2, 300, true), (&entry, 2, 301, false), (&entry, 1, 1, false), (&changed, 2, 1, false)]
        {
            assert_eq!(seen.is_recreated(entry, Uuid([id; 16]), begun + Duration::from_secs(seconds)), want);
        }
    }
}
