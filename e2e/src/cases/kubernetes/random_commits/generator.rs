//! Draws commits: valid changes, typos, two changes at once, and reverts.

use anyhow::Result;
use fastrand::Rng;
use serde_json::{Value, json};

use crate::cases::kubernetes::random_commits::commit::{Commit, ValueChange};
use crate::cases::kubernetes::random_commits::keys::{KeyCatalogue, ValuesKey};

pub(super) struct CommitGenerator {
    pub random: Rng,
    pub catalogue: KeyCatalogue,
    /// The keys that this round has not drawn yet. So no key is drawn a second time before all others.
    deck: Vec<ValuesKey>,
    pub drawn: usize,
}

/// These add and remove objects and ports, so they are also drawn outside the rounds.
const FREQUENT_KEYS: [&str; 6] = [
    "pools[]",
    "replicas",
    "pools[].replicas",
    "extraListeners[]",
    "settings.listeners[]",
    "settings.listeners[].port",
];

const INTERRUPTED_RESOURCES: [&str; 4] = ["networkpolicies", "poddisruptionbudgets", "services", "statefulsets"];

impl CommitGenerator {
    pub(super) fn new(seed: u64) -> Result<Self> {
        Ok(Self { random: Rng::with_seed(seed), catalogue: KeyCatalogue::read()?, deck: Vec::new(), drawn: 0 })
    }

    /// `former` are the values before the last commit that was admitted.
    pub(super) fn commit(&mut self, values: &Value, former: &Value) -> Commit {
        let kind = self.random.u8(..20);
        let is_revert = kind < 2 && values != former;
        let changes = match kind {
            _ if is_revert => differences("", values, former),
            0..4 => vec![self.typo(values)],
            4..6 => vec![self.frequent_change(values)],
            6..9 => vec![self.change(values), self.frequent_change(values)],
            9..10 => vec![self.frequent_change(values), self.typo(values)],
            10..12 => vec![self.change(values), self.change(values)],
            _ => vec![self.change(values)],
        };
        let interrupted_at = if self.random.u8(..5) == 0 { self.random.choice(INTERRUPTED_RESOURCES) } else { None };
        Commit {
            changes,
            is_revert,
            interrupted_at: interrupted_at.map(str::to_owned),
            is_given_up: self.random.u8(..3) == 0,
        }
    }

    fn change(&mut self, values: &Value) -> ValueChange {
        loop {
            let Some(key) = self.deck.pop() else {
                self.deck.clone_from(&self.catalogue.keys);
                self.random.shuffle(&mut self.deck);
                continue;
            };
            self.drawn += 1;
            if let Some(change) = self.change_of(&key, values) {
                return change;
            }
        }
    }

    fn frequent_change(&mut self, values: &Value) -> ValueChange {
        self.change_among(values, |key| FREQUENT_KEYS.contains(&key.path.as_str()))
    }

    pub(super) fn change_among(&mut self, values: &Value, is_wanted: fn(&ValuesKey) -> bool) -> ValueChange {
        loop {
            let key = self.catalogue.keys[self.random.usize(..self.catalogue.keys.len())].clone();
            if is_wanted(&key)
                && let Some(change) = self.change_of(&key, values)
            {
                return change;
            }
        }
    }

    /// A misspelt key, a misspelt text, or another type. Other charts may read any key of `global`.
    fn typo(&mut self, values: &Value) -> ValueChange {
        let mut change = self.change_among(values, |key| !key.path.ends_with("[]") && !key.path.starts_with("global"));
        match (self.random.u8(..3), &change.value) {
            (0, _) => change.pointer.push('x'),
            (1, Value::String(text)) => change.value = json!(format!("{text} ")),
            (1, value) => change.value = json!(value.to_string()),
            (_, value) => change.value = json!([value]),
        }
        change
    }

    /// `None` if the key already has the only value to try.
    fn change_of(&mut self, key: &ValuesKey, values: &Value) -> Option<ValueChange> {
        let (parents, last) = key.path.rsplit_once('.').unwrap_or(("", &key.path));
        let (parent, creation) = self.parent_of(parents, values);
        let pointer = format!("{parent}/{}", last.trim_end_matches("[]"));
        let present = values.pointer(&pointer).unwrap_or(&key.default);
        let mut change = if last.ends_with("[]") {
            let items = present.as_array().map_or(&[][..], Vec::as_slice);
            let added = self.random.choice(&key.candidates)?;
            if items.contains(added) || (items.len() > 1 && self.random.bool()) {
                ValueChange { pointer: format!("{pointer}/{}", self.random.usize(..items.len())), value: Value::Null }
            } else {
                ValueChange { pointer: format!("{pointer}/{}", items.len()), value: added.clone() }
            }
        } else {
            let others = Vec::from_iter(key.candidates.iter().filter(|candidate| *candidate != present));
            ValueChange { pointer, value: self.random.choice(others)?.clone() }
        };
        if let Some(creation) = creation {
            let changed = change.applied_to(creation.applied_to(values.clone()));
            change = ValueChange { value: changed.pointer(&creation.pointer)?.clone(), pointer: creation.pointer };
        }
        Some(change)
    }

    /// The pointer to one of the objects at a path of the schema. If the values have none, also the change that adds one
    /// with its required keys.
    fn parent_of(&mut self, path: &str, values: &Value) -> (String, Option<ValueChange>) {
        let mut pointer = String::new();
        let mut walked = String::new();
        let mut creation = None;
        for segment in path.split_terminator('.') {
            walked += &format!(".{segment}");
            let name = match segment {
                "*" if self.random.u8(..4) == 0 => "other",
                "*" => "node",
                _ => segment.trim_end_matches("[]"),
            };
            pointer += &format!("/{name}");
            if segment.ends_with("[]") {
                let length = values.pointer(&pointer).and_then(Value::as_array).map_or(0, Vec::len);
                pointer += &format!("/{}", self.random.usize(..length.max(1)));
            }
            let sample = self.catalogue.samples(&walked).first().filter(|sample| sample.is_object());
            if values.pointer(&pointer).is_none()
                && let Some(sample) = sample
            {
                creation = Some(ValueChange { pointer: pointer.clone(), value: sample.clone() });
            }
        }
        (pointer, creation)
    }
}

/// The changes that turn `from` into `to`.
fn differences(pointer: &str, from: &Value, to: &Value) -> Vec<ValueChange> {
    if from == to {
        return Vec::new();
    }
    let mut names =
        Vec::from_iter([from, to].into_iter().filter_map(Value::as_object).flat_map(|entries| entries.keys()));
    names.sort();
    names.dedup();
    // A pointer would have to escape the names of annotations.
    if !from.is_object() || !to.is_object() || names.iter().any(|name| name.contains('/')) {
        return vec![ValueChange { pointer: pointer.to_owned(), value: to.clone() }];
    }
    names.into_iter().flat_map(|name| differences(&format!("{pointer}/{name}"), &from[name], &to[name])).collect()
}
