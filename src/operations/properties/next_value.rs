//! Decides which value one key gets next.
//!
//! Kafka uses the first of these that has the key. Rows 3 to 5 together are the value `at_start`.
//!
//! | | source | written by | what a changed line does |
//! |---|---|---|---|
//! | 1 | dynamic config of the node | the agent | replaces it, or deletes it if the next row with a value fits (`of_node`) |
//! | | | a person | replaces it, unless that shortens a retention or is a revert (`replacement`) |
//! | 2 | dynamic config of the cluster | the agents | replaces it when the brokers agree (`of_cluster`) |
//! | | | a person | the same as in row 1 |
//! | 3 | `--override` in Kafka's command | a person | nothing (`yields_to_override`) |
//! | 4 | `server.properties` | `init` | goes into row 1 until the pod restarts (`goal`) |
//! | 5 | Kafka's default | | the same |
//!
//! The *line* is what `init` would write now: a variable of this pod, else a property file, else the settings of the
//! role, else those for all. Before that order, the smallest unit of a duration wins. In place of a shorter retention
//! without an approval, the line has the stored value (`src/operations/properties/retention_guard.rs`).

use crate::cluster::{LiveValue, WantedValue, is_longer, is_retention, is_same_value, is_shorter};
use crate::kafka::MIN_INSYNC_REPLICAS;
use crate::operations::properties::note::ValueNote;
use crate::operations::properties::observed::{ObservedKey, is_same};

#[derive(Clone, Copy)]
pub(super) struct KeyRules<'a> {
    pub observed: &'a ObservedKey<'a>,
    pub wanted: &'a WantedValue,
}

impl<'a> KeyRules<'a> {
    /// The line that replaces a value of a person: one that has changed since, and is not known to be a revert. The agent
    /// cannot recognise every revert, so no line shortens such a retention.
    pub(super) fn replacement(self, value: &str, note: &ValueNote) -> Option<&'a str> {
        let line = self.contradiction(value, note)?;
        let is_new = self.wanted.is_changed && !self.wanted.is_in_file();
        (is_new && !is_shorter(self.observed.key, line, value)).then_some(line)
    }

    /// The line, if it has changed since a person set this value, and has another one.
    pub(super) fn contradiction(self, value: &str, note: &ValueNote) -> Option<&'a str> {
        let line = self.live_line()?;
        (!self.wanted.is_held && !note.is_for(&self.wanted.line) && !is_same_value(line, value)).then_some(line)
    }

    /// What replaces the agents' value of the cluster. It is not deleted, because the brokers would return to their files.
    pub(super) fn of_cluster(self, note: &ValueNote) -> Option<&'a str> {
        if !self.wanted.is_live || note.is_for(&self.wanted.line) {
            return None;
        }
        match &self.wanted.line {
            LiveValue::Text(line) | LiveValue::Derived(line) => Some(line),
            LiveValue::Default => self.default_retention(),
            LiveValue::Reference(_) => None,
        }
    }

    /// Whether the agents' value of the cluster can go, once all brokers have restarted with the present settings.
    pub(super) fn is_superseded(self, value: &str) -> bool {
        // With eligible leader replicas, Kafka refuses to delete that key (KIP-966).
        let key = self.observed.key;
        let Some(at_start) = self.observed.at_start() else { return false };
        if key == MIN_INSYNC_REPLICAS || !self.wanted.is_in_file() {
            return false;
        }

        let is_removed_or_restarted = self.live_line().is_none() && !is_shorter(key, at_start, value);
        is_removed_or_restarted || is_same_value(at_start, value) || is_longer(key, at_start, value)
    }

    /// The agent's value for its node; `None` where the file or a value of the cluster counts.
    pub(super) fn of_node(self) -> Option<String> {
        if let Some(of_cluster) = self.observed.cluster.value {
            return self.beside_cluster_value(of_cluster);
        }

        let next = self.observed.step_to(self.goal(self.observed.present()?)?);
        (!is_same(Some(&next), self.observed.at_start())).then_some(next)
    }

    /// The value that a new pod would have without dynamic configs.
    pub(super) fn after_restart(self) -> Option<&'a str> {
        if self.wanted.is_in_file() && self.live_line().is_none() {
            return self.observed.at_start();
        }
        self.wanted.line.text().or(self.observed.default.as_deref())
    }

    pub(super) fn live_line(self) -> Option<&'a str> {
        if self.wanted.is_live { self.wanted.line.named() } else { None }
    }

    /// A node never hides a value of the cluster, except with a step towards it. It repeats a retention that a person may
    /// delete at any time, while its file is outdated and keeps less.
    fn beside_cluster_value(self, of_cluster: &str) -> Option<String> {
        let step = self.observed.step_to(of_cluster);
        if !is_same_value(&step, of_cluster) {
            return Some(step);
        }

        let at_start = self.observed.at_start()?;
        let is_needed =
            [self.live_line()?, of_cluster].iter().all(|value| is_shorter(self.observed.key, at_start, value));
        (is_needed && !self.wanted.is_in_file()).then_some(step)
    }

    fn goal(self, present: &'a str) -> Option<&'a str> {
        let Self { observed, wanted } = self;
        if let Some(line) = wanted.line.named()
            && (wanted.is_live || is_same_value(line, present))
            && !self.yields_to_override(line)
        {
            return Some(line);
        }
        if wanted.is_in_file() {
            return observed.at_start();
        }

        if wanted.is_live && wanted.line == LiveValue::Default && !observed.has_override(wanted) {
            return self.default_retention().or(Some(present));
        }
        Some(present)
    }

    /// An override hides a line, as it does without the agent. A line that is applied already stays, unless it keeps less.
    fn yields_to_override(self, line: &str) -> bool {
        let Self { observed, wanted } = self;
        let is_override_longer = observed.at_start().is_some_and(|value| is_longer(observed.key, value, line));
        observed.has_override(wanted) && (observed.node.value.is_none() || is_override_longer)
    }

    /// Other keys whose property is removed keep their value until the pod restarts.
    fn default_retention(self) -> Option<&'a str> {
        if is_retention(self.observed.key) { self.observed.default.as_deref() } else { None }
    }
}
