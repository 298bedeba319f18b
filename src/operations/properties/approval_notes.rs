//! The use of a pool's approvals, as notes for the whole cluster (`src/operations/properties/note.rs`).
//!
//! | name of the note | meaning |
//! |---|---|
//! | `approval-<id>-<target>-<node id>` | this broker has applied one value of the approval. The others of its pool follow, also after the expiry |
//! | `approval-<id>-closed` | such a broker has got another value since. No broker follows any more, so a rollback repeats no cut |
//!
//! The settings of a pod never go back. So a broker that has applied a value can tell newer settings from older ones, and no
//! other broker can.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::Retention;
use crate::kafka::{ConfigSource, NodeConfig, NodeId};
use crate::operations::properties::note::{NOTE_PREFIX, NOTE_SUFFIX, NOTE_VALUE, hash};

/// A name without a value is deleted.
pub(super) type NoteWrites = BTreeMap<String, Option<String>>;

pub(super) struct ApprovalNotes<'a> {
    pool: &'a str,
    node_id: NodeId,
    uses: Vec<ApprovalUse<'a>>,
    closed: BTreeSet<&'a str>,
}

struct ApprovalUse<'a> {
    id: &'a str,
    /// A hash of the pool, a key and its new value.
    target: &'a str,
    node_id: &'a str,
}

impl<'a> ApprovalNotes<'a> {
    pub(super) fn read(pool: &'a str, node_id: NodeId, configs: &'a [NodeConfig]) -> Self {
        let mut notes = Self { pool, node_id, uses: Vec::new(), closed: BTreeSet::new() };
        let stored =
            configs.iter().flat_map(|config| &config.synonyms).filter(|one| one.source == ConfigSource::Cluster);
        for note in stored.filter_map(|synonym| synonym.key.strip_circumfix(NOTE_PREFIX, NOTE_SUFFIX)) {
            match Vec::from_iter(note.split('-')).as_slice() {
                ["approval", id, "closed"] => drop(notes.closed.insert(id)),
                ["approval", id, target, node_id] => notes.uses.push(ApprovalUse { id, target, node_id }),
                _ => {}
            }
        }
        notes
    }

    pub(super) fn is_used(&self, id: &str) -> bool {
        self.closed.contains(id) || self.uses.iter().any(|used| used.id == id)
    }

    /// The notes with which this broker follows its pool to these values. `None` unless the pool has applied them all.
    pub(super) fn follow(&self, values: &Retention) -> Option<NoteWrites> {
        let note = |target: String| {
            let used = self.uses.iter().find(|used| used.target == target && !self.closed.contains(used.id))?;
            Some((self.use_name(used.id, &target), Some(NOTE_VALUE.to_owned())))
        };
        self.targets(values).into_iter().map(note).collect()
    }

    /// The notes with which this broker is the first to use an approval.
    pub(super) fn first_use(&self, id: &str, values: &Retention) -> NoteWrites {
        let targets = self.targets(values).into_iter();
        targets.map(|target| (self.use_name(id, &target), Some(NOTE_VALUE.to_owned()))).collect()
    }

    /// Closes the approvals that this broker has applied, and whose values it no longer wants.
    pub(super) fn close_outdated(&self, wanted: &Retention) -> NoteWrites {
        let targets = self.targets(wanted);
        let own = self.uses.iter().filter(|used| used.node_id == self.node_id.to_string());

        let mut writes = NoteWrites::new();
        for used in own.filter(|used| self.closed.contains(used.id) || !targets.contains(used.target)) {
            writes.insert(self.use_name(used.id, used.target), None);
            writes
                .insert(format!("{NOTE_PREFIX}approval-{}-closed{NOTE_SUFFIX}", used.id), Some(NOTE_VALUE.to_owned()));
        }
        writes
    }

    fn targets(&self, values: &Retention) -> BTreeSet<String> {
        values.iter().map(|(key, value)| hash(&format!("{} {key}={value}", self.pool))).collect()
    }

    fn use_name(&self, id: &str, target: &str) -> String {
        format!("{NOTE_PREFIX}approval-{id}-{target}-{}{NOTE_SUFFIX}", self.node_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_keep_their_format() {
        let notes = ApprovalNotes::read("events", "7".parse().unwrap(), &[]);
        let writes = notes.first_use("1a", &Retention::from([("log.retention.ms".to_owned(), "5".to_owned())]));
        let target = hash("events log.retention.ms=5");
        let want = format!("listener.name.kraftlet_v1_approval-1a-{target}-7.max.connection.creation.rate");
        assert_eq!(Vec::from_iter(writes.into_keys()), [want]);
    }
}
