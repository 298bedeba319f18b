//! Collects what was observed of a node's channels: installed stores, handshakes, engine reports, and whether Kafka
//! runs.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use crate::pki::Fingerprint;
use crate::reload::channel::ChannelName;
use crate::reload::engine::EngineState;
use crate::reload::node_properties::ListenerName;
use crate::reload::start_note::{InstalledFingerprints, MAX_LISTENERS, StartNote, StoreFingerprint};

/// The latest observations of one node.
#[derive(Debug, Clone, Default)]
pub struct ChannelObservations {
    /// Must be written to disk before the installed files are replaced the next time.
    pub start_note: StartNote,
    /// The content of the stores of each listener's prefix.
    pub installed: BTreeMap<ListenerName, InstalledFingerprints>,
    /// Their previous content, and when it was replaced.
    replaced: BTreeMap<ListenerName, (InstalledFingerprints, SystemTime)>,
    /// The leaves that handshakes have shown since Kafka started.
    pub served: BTreeMap<ListenerName, StoreFingerprint>,
    /// What the engine has reported since Kafka started.
    pub loaded: BTreeMap<ChannelName, EngineState>,
    /// When the leaves expire that were installed or served.
    pub expiry_dates: BTreeMap<Fingerprint, SystemTime>,
}

/// The longest time between reading the stores and listening while Kafka starts: seconds, or minutes on an overloaded
/// machine.
const MAX_START_DURATION: Duration = Duration::from_secs(10 * 60);

/// How many expiry dates of leaves are kept. No working channel uses an older leaf.
const MAX_DATES: usize = 64;

impl ChannelObservations {
    /// Starts with the start note of the previous agent, or with [`StartNote::default`].
    pub fn new(start_note: StartNote) -> Self {
        Self { start_note, ..Self::default() }
    }

    /// Must be called for every prefix that a channel uses, at start and after each change, before anything else is
    /// recorded.
    pub fn record_installed(&mut self, listener: &ListenerName, installed: InstalledFingerprints, now: SystemTime) {
        self.start_note.record_installed(listener, &installed);
        if let Some(leaf) = installed.leaf {
            self.record_expiry(leaf);
        }
        let previous = insert_bounded(&mut self.installed, listener.clone(), installed);
        if let Some(previous) = previous.filter(|previous| *previous != installed) {
            self.replaced.insert(listener.clone(), (previous, now));
        }
    }

    /// Records that every handshake of a series presented this leaf.
    pub fn record_served(&mut self, listener: ListenerName, leaf: StoreFingerprint) {
        self.record_expiry(leaf);
        insert_bounded(&mut self.served, listener, leaf);
        // The next start of Kafka is later than this handshake, so it cannot read stores that were replaced before.
        self.replaced.clear();
    }

    /// Records what the engine reports for a channel; if its instances differ, the state of an outdated one.
    pub fn record_loaded(&mut self, channel: ChannelName, state: EngineState) {
        insert_bounded(&mut self.loaded, channel, state);
    }

    /// Records that every listener refuses connections, so Kafka is stopped. A timeout is not enough.
    pub fn record_stopped(&mut self, now: SystemTime) {
        self.served.clear();
        self.loaded.clear();
        // Kafka may have read these stores before they were replaced.
        let is_recent = |replaced_at| now.duration_since(replaced_at).is_ok_and(|ago| ago < MAX_START_DURATION);
        let replaced = self.replaced.iter().filter(|(_, (_, replaced_at))| is_recent(*replaced_at));
        let replaced = replaced.map(|(listener, (previous, _))| (listener, previous));
        self.start_note.record_stopped(replaced.chain(&self.installed));
    }

    pub fn installed_leaf(&self, listener: &ListenerName) -> Option<StoreFingerprint> {
        self.installed.get(listener)?.leaf
    }

    fn record_expiry(&mut self, leaf: StoreFingerprint) {
        self.expiry_dates.insert(leaf.fingerprint, leaf.not_after);
        if self.expiry_dates.len() > MAX_DATES {
            let earliest = self.expiry_dates.iter().min_by_key(|(_, not_after)| **not_after).map(|(leaf, _)| *leaf);
            earliest.and_then(|leaf| self.expiry_dates.remove(&leaf));
        }
    }
}

/// Keeps at most [`MAX_LISTENERS`] keys. Existing ones are always updated. Returns the previous value.
fn insert_bounded<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: V) -> Option<V> {
    if map.len() < MAX_LISTENERS || map.contains_key(&key) { map.insert(key, value) } else { None }
}
