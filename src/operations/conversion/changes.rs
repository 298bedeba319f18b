//! The changed and the added objects of a conversion, and the lines that describe them.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

use serde_json::{Map, Value, json};

use crate::base::Severity;
use crate::kubernetes::{object_name, text};

#[derive(Default)]
pub(super) struct ManifestChanges {
    /// The new value of each object of the file that changes, by the address of the former one.
    changed: BTreeMap<usize, Value>,
    pub added: Vec<Value>,
    pub report: ConversionReport,
}

/// The lines for standard error. They have no value of a Secret, and no password.
#[derive(Default)]
pub(super) struct ConversionReport {
    /// The names of the objects of one kind that share a message.
    names: BTreeMap<(Concern, String, String), BTreeSet<String>>,
}

/// What a line is about, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Concern {
    Records,
    Start,
    Clients,
    Other,
    /// This and the following ones are notes.
    Summary,
    Change,
}

/// More names make a line hard to read.
const MAX_NAMES: usize = 20;

impl ManifestChanges {
    pub(super) fn note(&mut self, object: &Value, change: impl Into<String>) {
        self.warn(Concern::Change, object, change);
    }

    pub(super) fn warn(&mut self, concern: Concern, object: &Value, message: impl Into<String>) {
        let kind = text(object, "kind").unwrap_or_default().to_owned();
        self.report.names.entry((concern, kind, message.into())).or_default().insert(object_name(object).to_owned());
    }

    /// Sets a field of an object of the file.
    pub(super) fn set(&mut self, object: &Value, path: &[&str], value: Value) {
        set_field(self.changed.entry(ptr::from_ref(object).addr()).or_insert_with(|| object.clone()), path, value);
    }

    pub(super) fn new_value(&self, object: &Value) -> Option<&Value> {
        self.changed.get(&ptr::from_ref(object).addr())
    }

    /// Several pools may add the same object.
    pub(super) fn add(&mut self, object: Value) {
        if !self.added.contains(&object) {
            self.added.push(object);
        }
    }
}

impl ConversionReport {
    /// Adds a line that is about no single object, or that names its object.
    pub(super) fn add(&mut self, concern: Concern, message: String) {
        self.names.entry((concern, String::new(), message)).or_default();
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let line = |((concern, kind, message), names): (&(Concern, String, String), &BTreeSet<String>)| {
            let severity = if *concern < Concern::Summary { Severity::Warning } else { Severity::Note };
            let shown = Vec::from_iter(names.iter().take(MAX_NAMES).map(String::as_str)).join(", ");
            match names.len() {
                0 => severity.label(message),
                1..=MAX_NAMES => severity.label(format_args!("{kind} {shown}: {message}")),
                all => severity.label(format_args!("{kind} {shown} and {} more: {message}", all - MAX_NAMES)),
            }
        };
        self.names.iter().map(line).collect()
    }
}

/// An empty object of the core API, in the namespace of `beside`.
pub(super) fn new_object(kind: &str, name: &str, beside: &Value) -> Value {
    let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}});
    if let Some(namespace) = beside.pointer("/metadata/namespace") {
        set_field(&mut object, &["metadata", "namespace"], namespace.clone());
    }
    object
}

/// Creates the maps on the way. An empty list removes the field.
pub(super) fn set_field(object: &mut Value, path: &[&str], value: Value) {
    if !object.is_object() {
        *object = Value::Object(Map::new());
    }
    let Some(fields) = object.as_object_mut() else { return };
    match path {
        [] => {}
        [key] if value.as_array().is_some_and(Vec::is_empty) => drop(fields.remove(*key)),
        [key] => drop(fields.insert((*key).to_owned(), value)),
        [key, rest @ ..] => set_field(fields.entry(*key).or_insert(Value::Null), rest, value),
    }
}
