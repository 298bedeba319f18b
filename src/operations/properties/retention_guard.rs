//! Decides which retention a running broker gets: that of its settings, unless that is shorter and has no approval.
//!
//! The planner gets its values from here, and applies them like any other property.

use crate::cluster::{
    Approvals, HeldChange, LiveValue, Retention, RetentionBasis, StoredRetention, WantedProperties, broker_retention,
    describe_held_retention, is_cleanup_policy, is_same_value, retention_keys,
};
use crate::kafka::{NodeConfig, NodeId};
use crate::operations::properties::approval_notes::{ApprovalNotes, NoteWrites};
use crate::operations::properties::observed::ObservedKey;
use crate::operations::properties::peer_retention::{PeerRetention, responses};

#[derive(Debug)]
pub struct RetentionGuard {
    pub pool: String,
    node_id: NodeId,
    pub stored: StoredRetention,
    /// The retention in the file that Kafka was started with.
    of_file: Retention,
    has_observed_kafka: bool,
    /// A broker that was down may have missed an extension that its pool holds on to. So each agent compares once.
    has_compared: bool,
}

/// What an agent does about the retention in one round.
#[derive(Debug, Default)]
pub struct RetentionStep {
    /// For approvals whose values the settings no longer have. They are written before the retention is extended.
    pub closing_notes: NoteWrites,
    pub cut: Option<RetentionCut>,
}

#[derive(Debug)]
pub enum RetentionCut {
    /// With the message.
    Held(String),
    /// The notes record the use of the approval. They are written before the cut.
    Approved { change: HeldChange, notes: NoteWrites },
}

impl RetentionGuard {
    /// `stored` is from the broker's disk.
    pub fn new(pool: String, node_id: NodeId, stored: Option<StoredRetention>, of_file: Retention) -> Self {
        let stored = stored.unwrap_or_else(|| StoredRetention::new(of_file.clone()));
        Self { pool, node_id, stored, of_file, has_observed_kafka: false, has_compared: false }
    }

    pub fn held_change(&self, wanted: &WantedProperties) -> Option<HeldChange> {
        self.stored.held_change(&self.pool, &broker_retention(&wanted.properties))
    }

    /// Stores the wanted values that need no approval. One that needs a restart counts only after it.
    pub fn follow_settings(&mut self, wanted: &WantedProperties) {
        if self.stored.basis == RetentionBasis::Lost {
            return;
        }
        let held = self.held_change(wanted);
        for (key, value) in broker_retention(&wanted.properties) {
            if is_live(wanted, &key) {
                if held.as_ref().is_none_or(|change| !change.to.contains_key(&key)) {
                    self.stored.set(&key, &value);
                }
            } else if let Some(running) = self.of_file.get(&key)
                && self.stored.values.get(&key) != Some(&value)
            {
                // The approval of a value that waits for a restart ends with that value.
                self.stored.adopt(&key, running);
            }
        }
    }

    /// Whether these configs have all notes. A node that has not applied its dynamic configs reports none.
    pub fn is_complete(wanted: &WantedProperties, configs: &[NodeConfig]) -> bool {
        !wanted.values.keys().filter_map(|key| ObservedKey::find(key, configs)).any(|observed| observed.is_unapplied())
    }

    /// Adds what only Kafka shows: the values behind references, and an extension that could not be noted on the disk.
    pub fn observe_kafka(&mut self, wanted: &WantedProperties, configs: &[NodeConfig]) {
        if std::mem::replace(&mut self.has_observed_kafka, true) {
            return;
        }
        for observed in plain_keys(wanted, configs) {
            let key = observed.key;
            let reference = self.of_file.get(key).filter(|value| value.contains("${"));
            if let Some(value) = observed.at_start()
                && reference.is_some()
                && reference == self.stored.values.get(key)
            {
                self.stored.resolved.insert(key.to_owned(), value.to_owned());
            }
            if let Some(value) = observed.present()
                && wanted.values.get(key).is_some_and(|value| value.is_live)
            {
                self.stored.adopt(key, value);
            }
        }
    }

    /// Whether the brokers of the own pool, or those of the others, are still needed for [`Self::compare_with_peers`].
    pub fn needs_peer(&self, is_of_pool: bool) -> bool {
        if is_of_pool { !self.has_compared } else { self.stored.basis == RetentionBasis::NewBroker }
    }

    /// A broker with a damaged note takes the retention of its pool in place of none.
    pub fn compare_with_peers(&mut self, wanted: &WantedProperties, configs: &[NodeConfig], peers: &[PeerRetention]) {
        let [of_pool, of_others] = [true, false].map(|is_of_pool| responses(peers, is_of_pool));
        if of_pool.is_empty() && of_others.is_empty() {
            return;
        }

        let mut keys = Vec::from_iter(plain_keys(wanted, configs).map(|observed| observed.key));
        let has_own_policy = self.stored.basis == RetentionBasis::Known || self.has_compared;
        if self.stored.basis == RetentionBasis::Lost {
            self.stored = StoredRetention::new(broker_retention(&wanted.properties));
            keys = retention_keys().collect();
        }
        let take = if has_own_policy { StoredRetention::extend_to } else { StoredRetention::adopt };
        // The policy of the own pool comes last, so that it wins.
        for (key, value) in of_others.iter().chain(&of_pool).copied().flatten() {
            if keys.contains(&key.as_str()) {
                take(&mut self.stored, key, value);
            }
        }

        self.has_compared |= !of_pool.is_empty();
        let has_response = |peer: &PeerRetention| !responses(peers, peer.is_of_pool).is_empty();
        if peers.iter().all(has_response) {
            self.stored.basis = RetentionBasis::Known;
        }
    }

    /// `configs` are all keys of the node. Without them, the step has only the message.
    pub fn step(&self, wanted: &WantedProperties, configs: &[NodeConfig], approvals: Approvals<'_>) -> RetentionStep {
        let notes = ApprovalNotes::read(&self.pool, self.node_id, configs);
        let closing_notes = notes.close_outdated(&broker_retention(&wanted.properties));
        let cut = self.held_change(wanted).map(|change| {
            let entries = approvals.of(&change, |id| notes.is_used(id));
            let mut uses = notes.follow(&change.to).unwrap_or_default();
            uses.extend(entries.iter().flat_map(|approval| notes.first_use(&approval.id(), &change.to)));

            if uses.is_empty() {
                let problem = describe_held_retention(&change);
                RetentionCut::Held(approvals.request(&problem, &change, |id| notes.is_used(id)))
            } else if let Some(key) = lagging_key(&change, wanted, configs) {
                RetentionCut::Held(format!(
                    "the approved change of {} is held back, because applying only part of it could delete records. \
                     {key} was set manually, by --override, or to a ${{…}} placeholder: set the new value there \
                     first",
                    change.describe()
                ))
            } else {
                RetentionCut::Approved { change, notes: uses }
            }
        });
        RetentionStep { closing_notes, cut }
    }

    /// To be called when the use of the approval is recorded.
    pub fn accept(&mut self, change: &HeldChange) {
        for (key, value) in &change.to {
            self.stored.set(key, value);
        }
        self.stored.basis = RetentionBasis::Known;
    }
}

/// Whether the agent applies the wanted value while Kafka runs.
fn is_live(wanted: &WantedProperties, key: &str) -> bool {
    wanted.values.get(key).is_some_and(|value| value.is_live && !matches!(value.line, LiveValue::Reference(_)))
}

/// The keys of the retention that neither a value by hand nor `--override` hides.
fn plain_keys<'a>(wanted: &WantedProperties, configs: &'a [NodeConfig]) -> impl Iterator<Item = ObservedKey<'a>> {
    retention_keys().filter_map(|key| ObservedKey::find(key, configs)).filter(|observed| {
        let has_override = wanted.values.get(observed.key).is_some_and(|value| observed.has_override(value));
        !has_override && observed.dynamic() == observed.dynamic_of_agents()
    })
}

/// A key that would not get its new value together with a new cleanup policy. Before Kafka 3.9, one restart applies them all.
fn lagging_key(change: &HeldChange, wanted: &WantedProperties, configs: &[NodeConfig]) -> Option<&'static str> {
    if !change.to.keys().any(|key| is_cleanup_policy(key)) {
        return None;
    }
    let plain = Vec::from_iter(plain_keys(wanted, configs).map(|observed| observed.key));
    retention_keys().find(|key| {
        let Some((value, observed)) = change.to.get(*key).zip(ObservedKey::find(key, configs)) else { return false };
        let is_hidden = !plain.contains(key) && observed.present().is_none_or(|present| !is_same_value(present, value));
        is_hidden || (value.contains("${") && wanted.values.get(key).is_some_and(|value| value.is_live))
    })
}
