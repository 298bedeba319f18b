//! Reads the fields of an object that is kept as JSON.

use serde_json::Value;

use crate::kubernetes::annotations::GUARD_LABEL;

pub fn annotation<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    pod.get("metadata")?.get("annotations")?.get(name)?.as_str()
}

/// Whether the comma-separated annotation `list` contains `word`.
pub fn annotation_lists(object: &Value, list: &str, word: &str) -> bool {
    lists(annotation(object, list).unwrap_or_default(), word)
}

pub fn lists(comma_separated: &str, word: &str) -> bool {
    comma_separated.split(',').any(|one| one.trim() == word)
}

/// The name of an object; empty if it has none.
pub fn object_name(object: &Value) -> &str {
    object.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default()
}

/// The value of [`GUARD_LABEL`].
pub fn guard_of(namespace: &Value) -> Option<&str> {
    text(namespace.pointer("/metadata/labels")?, GUARD_LABEL)
}

pub fn text<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object.get(key).and_then(Value::as_str)
}

/// A list in an object; empty if it is missing.
pub fn list<'a>(object: Option<&'a Value>, key: &str) -> &'a [Value] {
    object.and_then(|object| object.get(key)?.as_array()).map_or(&[], Vec::as_slice)
}

pub fn has_named(items: &[Value], name: &str) -> bool {
    position_of_named(items, name).is_some()
}

pub fn position_of_named(items: &[Value], name: &str) -> Option<usize> {
    items.iter().position(|item| text(item, "name") == Some(name))
}
