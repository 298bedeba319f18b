//! The start note: which stores Kafka may have read when it last started, kept across restarts of the agent.
//!
//! A channel that cannot be reloaded uses the stores that Kafka read at its start, and Kafka reports neither that
//! time nor what it read. So the agent records every leaf and every set of trust anchors that was installed between
//! the stop of Kafka and the moment when it responded again. Each of them is a candidate, and the one that expires
//! first counts: a restart may be requested too early, but never too late.
//!
//! The first line has the format version. A line never changes its meaning, so the reader takes the lines that it knows
//! from a note of any version, and skips the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use crate::base::{Reason, ReportedError};
use crate::certificates::CertificateBundle;
use crate::pki::{Certificate, Fingerprint};
use crate::reload::node_properties::ListenerName;

/// Identifies a leaf or a set of trust anchors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoreFingerprint {
    /// Of a set of trust anchors, the latest `not_after`.
    pub not_after: SystemTime,
    /// SHA-256 of the leaf, or over the sorted SHA-256 of each trust anchor.
    pub fingerprint: Fingerprint,
}

/// What the stores of a listener's prefix hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstalledFingerprints {
    /// `None` without a readable keystore.
    pub leaf: Option<StoreFingerprint>,
    /// `None` without a readable truststore.
    pub trust: Option<StoreFingerprint>,
}

/// What Kafka has loaded at its start or will load at the next one, by the prefix of the channels and sorted by expiry.
pub(crate) type StartCandidates = BTreeMap<ListenerName, BTreeSet<StoreFingerprint>>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StartNote {
    pub start: KafkaStart,
    /// Whether this agent has observed that Kafka runs. What is installed from then on is no candidate.
    is_running: bool,
    pub leaves: StartCandidates,
    pub trust_anchors: StartCandidates,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KafkaStart {
    /// Kafka may have read stores that were replaced before the agent started.
    #[default]
    NotObserved,
    /// Kafka has read one of the candidates.
    Observed,
    /// Kafka is stopped, and will read what is installed now or later.
    Pending,
}

/// A start note with 64 listeners and all their candidates has about 120 KiB.
pub(crate) const MAX_BYTES: usize = 128 * 1024;

/// More than any broker has.
pub(crate) const MAX_LISTENERS: usize = 64;

/// Further candidates are dropped. They expire last, and only the first to expire counts.
const MAX_CANDIDATES: usize = 8;

const HEADER: &str = "kraftlet start note";

const FORMAT_VERSION: u32 = 1;

impl InstalledFingerprints {
    pub fn of(bundle: &CertificateBundle) -> Self {
        let leaf = StoreFingerprint::of_leaf(bundle.leaf());
        Self { leaf: Some(leaf), trust: StoreFingerprint::of_trust(bundle.anchors()) }
    }
}

impl StoreFingerprint {
    pub fn of_leaf(leaf: &Certificate) -> Self {
        Self { not_after: leaf.not_after(), fingerprint: leaf.fingerprint() }
    }

    /// Does not depend on the order of the anchors. `None` without any.
    pub fn of_trust(anchors: &[Certificate]) -> Option<Self> {
        let not_after = anchors.iter().map(Certificate::not_after).max()?;
        let each: BTreeSet<String> = anchors.iter().map(|anchor| anchor.fingerprint().to_string()).collect();
        Some(Self { not_after, fingerprint: Fingerprint::of(String::from_iter(each).as_bytes()) })
    }
}

impl StartNote {
    pub fn record_installed(&mut self, listener: &ListenerName, installed: &InstalledFingerprints) {
        // Until Kafka is observed: it may have been restarted while the agent was not running.
        if !self.is_running {
            add_candidate(&mut self.leaves, listener, installed.leaf);
            add_candidate(&mut self.trust_anchors, listener, installed.trust);
        }
    }

    /// Records that Kafka is stopped, which is certain only if every listener refuses connections. `candidates` are
    /// the installed stores and those that were replaced shortly before, because a starting Kafka reads them before
    /// it listens.
    pub fn record_stopped<'a>(
        &mut self,
        candidates: impl IntoIterator<Item = (&'a ListenerName, &'a InstalledFingerprints)>,
    ) {
        if self.start == KafkaStart::Pending {
            return;
        }
        *self = Self { start: KafkaStart::Pending, ..Self::default() };
        for (listener, installed) in candidates {
            self.record_installed(listener, installed);
        }
    }

    pub fn record_running(&mut self) {
        self.is_running = true;
        if self.start == KafkaStart::Pending {
            self.start = KafkaStart::Observed;
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let start = match self.start {
            KafkaStart::NotObserved => "up unseen",
            KafkaStart::Observed => "up seen",
            KafkaStart::Pending => "away",
        };
        let mut text = format!("{HEADER} {FORMAT_VERSION}\n{start}\n");
        for (kind, candidates) in [("leaf", &self.leaves), ("trust", &self.trust_anchors)] {
            for (listener, all) in candidates {
                for one in all {
                    let since = one.not_after.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                    text.push_str(&format!("{kind} {} {} {listener}\n", one.fingerprint, since.as_secs()));
                }
            }
        }
        text.into_bytes()
    }

    /// Reads the start note of the previous agent. This agent has not observed Kafka yet. After an error, the start of
    /// Kafka counts as not observed.
    pub fn decode(bytes: &[u8]) -> Result<Self, ReportedError> {
        if bytes.len() > MAX_BYTES {
            let message = format!("the start note has {} bytes, expected at most {MAX_BYTES}", bytes.len());
            return Err(ReportedError::new(Reason::StartNoteTooLarge, message));
        }
        let invalid = |message: String| ReportedError::new(Reason::StartNoteInvalid, message);
        let invalid_line = |number: i32| invalid(format!("line {number} of the start note cannot be parsed"));
        let mut lines = std::str::from_utf8(bytes).unwrap_or_default().lines().zip(1..);
        if lines.next().is_none_or(|(line, _)| !line.starts_with(HEADER)) {
            return Err(invalid(format!("the start note does not begin with {HEADER:?}")));
        }
        let start = match lines.next() {
            Some(("away", _)) => KafkaStart::Pending,
            Some(("up seen", _)) => KafkaStart::Observed,
            // An unknown state proves nothing about Kafka's start, like `up unseen`.
            Some(_) => KafkaStart::NotObserved,
            None => return Err(invalid_line(2)),
        };
        let mut note = Self { start, ..Self::default() };
        for (line, number) in lines {
            note.add_line(line).ok_or_else(|| invalid_line(number))?;
        }
        Ok(note)
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let mut fields = line.splitn(4, ' ');
        let candidates = match fields.next()? {
            "leaf" => &mut self.leaves,
            "trust" => &mut self.trust_anchors,
            _ => return Some(()),
        };
        let (fingerprint, seconds) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        let not_after = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds))?;
        let listener = ListenerName::new(fields.next()?);
        add_candidate(candidates, &listener, Some(StoreFingerprint { not_after, fingerprint }));
        Some(())
    }
}

fn add_candidate(all: &mut StartCandidates, listener: &ListenerName, one: Option<StoreFingerprint>) {
    let has_room = all.len() < MAX_LISTENERS || all.contains_key(listener);
    if let Some(one) = one.filter(|_| has_room) {
        let candidates = all.entry(listener.clone()).or_default();
        candidates.insert(one);
        if candidates.len() > MAX_CANDIDATES {
            candidates.pop_last();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;

    fn name(text: &str) -> ListenerName {
        ListenerName::new(text)
    }

    fn installed(leaf: u64) -> InstalledFingerprints {
        let store_fingerprint = |seconds| StoreFingerprint {
            not_after: SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
            fingerprint: Fingerprint::of(&seconds.to_be_bytes()),
        };
        InstalledFingerprints { leaf: Some(store_fingerprint(leaf)), trust: Some(store_fingerprint(1)) }
    }

    fn leaves(note: &StartNote) -> Vec<u64> {
        let seconds = |one: &StoreFingerprint| one.not_after.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        note.leaves.get(&name("A")).into_iter().flatten().map(seconds).collect()
    }

    #[test]
    fn stores_installed_while_kafka_runs_are_no_candidates() {
        let mut note = StartNote::default();
        assert_eq!(note.start, KafkaStart::NotObserved);
        note.record_installed(&name("A"), &installed(10));
        note.record_stopped([(&name("A"), &installed(20))]);
        assert_eq!((note.start, leaves(&note)), (KafkaStart::Pending, vec![20]));
        note.record_installed(&name("A"), &installed(30));
        note.record_running();
        note.record_installed(&name("A"), &installed(40));
        assert_eq!((note.start, leaves(&note)), (KafkaStart::Observed, vec![20, 30]));
    }

    #[test]
    fn start_notes_survive_a_restart_of_the_agent() {
        for (prepare, want) in [
            ((|_| {}) as fn(&mut StartNote), KafkaStart::NotObserved),
            (|note| note.record_running(), KafkaStart::NotObserved),
            (|note| note.record_stopped([(&name("A"), &installed(10))]), KafkaStart::Observed),
            (
                |note| {
                    note.record_stopped([(&name("A"), &installed(10))]);
                    note.record_running();
                },
                KafkaStart::Observed,
            ),
        ] {
            let mut note = StartNote::default();
            note.record_installed(&name("A"), &installed(10));
            prepare(&mut note);
            let mut decoded = StartNote::decode(&note.encode()).unwrap();
            assert_eq!(leaves(&decoded), [10]);
            decoded.record_installed(&name("A"), &installed(20));
            decoded.record_running();
            assert_eq!((decoded.start, leaves(&decoded)), (want, vec![10, 20]));
        }
    }

    #[test]
    fn notes_of_earlier_agents_are_read() {
        let hex = Fingerprint::of(b"").to_string();
        let lines = format!("unlooked\nleaf {hex} 10 A\ntrust {hex} 1 A\nleaf {hex} 20 B\ntrust {hex} 1 B\n");
        let note = StartNote::decode(format!("kraftlet start note 1\n{lines}").as_bytes()).unwrap();
        assert_eq!((note.start, leaves(&note)), (KafkaStart::NotObserved, vec![10]));
        assert_eq!((note.leaves.len(), note.trust_anchors.len()), (2, 2));
    }

    #[test]
    fn notes_of_later_agents_are_read() {
        let hex = Fingerprint::of(b"").to_string();
        for (state, want) in [("up seen", KafkaStart::Observed), ("restarting", KafkaStart::NotObserved)] {
            let text = format!("kraftlet start note 2\n{state}\nkey {hex} 5 A\nprocess 7\nleaf {hex} 10 A\n");
            let note = StartNote::decode(text.as_bytes()).unwrap();
            assert_eq!((note.start, leaves(&note)), (want, vec![10]));
        }
    }

    #[test]
    fn notes_are_written_as_earlier_agents_read_them() {
        assert_eq!(StartNote::default().encode(), b"kraftlet start note 1\nup unseen\n");
    }

    #[test]
    fn malformed_start_notes_are_refused_and_size_is_bounded() {
        let check = |bytes: &[u8], want| assert_eq!(StartNote::decode(bytes).unwrap_err().reason().name(), want);
        check(b"", "StartNoteInvalid");
        check(b"another file\naway\n", "StartNoteInvalid");
        check(b"\xff", "StartNoteInvalid");
        check(&vec![b'x'; MAX_BYTES + 1], "StartNoteTooLarge");
        check(b"kraftlet start note 1\n", "StartNoteInvalid");
        let line = |line: &str| format!("kraftlet start note 1\naway\n{line}\n").into_bytes();
        let hex = Fingerprint::of(b"").to_string();
        check(&line("leaf"), "StartNoteInvalid");
        check(&line(&format!("leaf {hex} x A")), "StartNoteInvalid");
        check(&line(&format!("leaf {hex} 99999999999999999999 A")), "StartNoteInvalid");
        check(&line(&format!("leaf {hex} {} A", u64::MAX)), "StartNoteInvalid");

        let mut note = StartNote::default();
        for number in 0..2000 {
            note.record_installed(&name("A"), &installed(2000 - number));
            note.record_installed(&name(&format!("L{number}")), &installed(1));
        }
        assert_eq!(leaves(&note), [1, 2, 3, 4, 5, 6, 7, 8]);
        assert!(note.encode().len() < MAX_BYTES && note.leaves.len() == MAX_LISTENERS);
    }

    #[test]
    fn trust_fingerprint_does_not_depend_on_the_order() {
        let [a, b] = ["a", "b"].map(|name| testing::root(name).certificate);
        let both = StoreFingerprint::of_trust(&[a.clone(), b.clone()]);
        assert_eq!(both, StoreFingerprint::of_trust(&[b.clone(), a.clone(), b]));
        assert_ne!(both, StoreFingerprint::of_trust(std::slice::from_ref(&a)));
        assert_eq!((both.unwrap().not_after, StoreFingerprint::of_trust(&[])), (a.not_after(), None));
    }
}
