//! A commit to the values, and what happens while it is applied.

use std::fmt;

use serde_json::{Value, json};

#[derive(Debug, Clone, Default)]
pub(super) struct Commit {
    pub changes: Vec<ValueChange>,
    /// Whether it undoes the last commit that was admitted, which may have had no effect.
    pub is_revert: bool,
    /// The resource at which the first attempt fails, such as `services`.
    pub interrupted_at: Option<String>,
    /// Whether the user reverts the commit, and does not wait, after an interruption or during a drain.
    pub is_given_up: bool,
}

#[derive(Debug, Clone)]
pub(super) struct ValueChange {
    /// A JSON pointer into the values. It may lead beyond them.
    pub pointer: String,
    /// Null removes the key or the item.
    pub value: Value,
}

impl Commit {
    pub(super) fn applied_to(&self, values: &Value) -> Value {
        self.changes.iter().fold(values.clone(), |values, change| change.applied_to(values))
    }

    pub(super) fn without(&self, index: usize) -> Self {
        let mut others = self.clone();
        others.changes.remove(index);
        others
    }
}

impl ValueChange {
    pub(super) fn applied_to(&self, mut values: Value) -> Value {
        set(&mut values, &Vec::from_iter(self.segments()), &self.value);
        values
    }

    pub(super) fn segments(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.pointer[1..].split('/')
    }
}

impl fmt::Display for Commit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ValueChange { pointer, value } in &self.changes {
            write!(formatter, "{pointer}: {value}, ")?;
        }
        write!(formatter, "interrupted at {:?}, given up: {}", self.interrupted_at, self.is_given_up)
    }
}

/// Merges as Helm merges files of values.
pub(super) fn merge(values: &mut Value, more: &Value) {
    match more.as_object() {
        Some(entries) if values.is_object() => entries.iter().for_each(|(key, value)| merge(&mut values[key], value)),
        _ => values.clone_from(more),
    }
}

fn set(place: &mut Value, path: &[&str], value: &Value) {
    let Some((segment, rest)) = path.split_first() else { return place.clone_from(value) };
    let removes = rest.is_empty() && value.is_null();
    match (place, segment.parse::<usize>()) {
        (Value::Array(items), Ok(index)) => {
            if index >= items.len() {
                items.push(Value::Null);
            }
            let index = index.min(items.len() - 1);
            if removes {
                items.remove(index);
            } else {
                set(&mut items[index], rest, value);
            }
        }
        (Value::Object(entries), Err(_)) if removes => drop(entries.remove(*segment)),
        (Value::Object(entries), Err(_)) => set(entries.entry(*segment).or_insert(Value::Null), rest, value),
        (place, index) => {
            *place = if index.is_ok() { json!([]) } else { json!({}) };
            set(place, path, value);
        }
    }
}
