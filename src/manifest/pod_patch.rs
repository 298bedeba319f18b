//! A JSON patch for a pod (RFC 6902). Each operation fits the pod after the operations before it.
//!
//! A change sets a key of an object, or appends an item to a list. Missing parents are created in the same operation.

use serde::Serialize;
use serde_json::{Map, Value};

/// Operations and warnings for a pod. The pod is not copied: that would take a quarter of the time of a review.
#[derive(Debug, Clone)]
pub(crate) struct PodPatch<'a> {
    /// Without the operations.
    pub pod: &'a Value,
    pub operations: Vec<PatchOperation>,
    /// For the pod's owner.
    pub warnings: Vec<String>,
}

/// One change. Both kinds are `add` in a JSON patch, which also replaces an existing key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "op", rename = "add")]
pub struct PatchOperation {
    /// A JSON pointer (RFC 6901); the last part is `-` to append an item.
    pub path: String,
    pub value: Value,
}

impl<'a> PodPatch<'a> {
    pub(crate) fn new(pod: &'a Value) -> Self {
        Self { pod, operations: Vec::new(), warnings: Vec::new() }
    }

    /// Sets the key `key` of the object at `parent`.
    pub(crate) fn set(&mut self, parent: &str, key: &str, value: Value) {
        if self.has_value(parent, Value::is_object) {
            self.operations.push(PatchOperation { path: format!("{parent}/{}", escaped(key)), value });
        } else if let Some((grandparent, own)) = parent.rsplit_once('/') {
            let object = Map::from_iter([(key.to_owned(), value)]);
            self.set(grandparent, &unescaped(own), Value::Object(object));
        }
    }

    /// Appends `item` to the list `key` of the object at `parent`.
    pub(crate) fn push(&mut self, parent: &str, key: &str, item: Value) {
        let list = format!("{parent}/{}", escaped(key));
        if self.has_value(&list, Value::is_array) {
            self.operations.push(PatchOperation { path: format!("{list}/-"), value: item });
        } else {
            self.set(parent, key, Value::Array(vec![item]));
        }
    }

    /// Whether there is such a value: in the pod, or in an operation.
    fn has_value(&self, pointer: &str, is_such: fn(&Value) -> bool) -> bool {
        let inside = |one: &PatchOperation| {
            let rest = pointer.strip_prefix(&one.path).filter(|rest| rest.is_empty() || rest.starts_with('/'));
            rest.and_then(|rest| find(&one.value, rest)).is_some_and(is_such)
        };
        find(self.pod, pointer).is_some_and(is_such) || self.operations.iter().any(inside)
    }
}

/// As [`Value::pointer`], which allocates twice for each part of the pointer.
fn find<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    pointer.split('/').skip(1).try_fold(value, |value, part| match value {
        Value::Array(items) => items.get(part.parse::<usize>().ok()?),
        _ if part.contains('~') => value.get(unescaped(part)),
        _ => value.get(part),
    })
}

/// Applies the operations to a value. Their paths are relative to `root`, a JSON pointer. `None` if an operation
/// needs an object or a list that does not exist.
pub fn apply_patch(value: &mut Value, root: &str, operations: &[PatchOperation]) -> Option<()> {
    for operation in operations {
        let (parent, last) = operation.path.rsplit_once('/')?;
        match value.pointer_mut(&format!("{root}{parent}"))? {
            Value::Object(entries) => {
                entries.insert(unescaped(last), operation.value.clone());
            }
            Value::Array(items) if last == "-" => items.push(operation.value.clone()),
            _ => return None,
        }
    }
    Some(())
}

/// A key as a part of a JSON pointer.
pub(crate) fn escaped(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

/// The key in a part of a JSON pointer.
pub(crate) fn unescaped(part: &str) -> String {
    part.replace("~1", "/").replace("~0", "~")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_parents_are_created_in_one_operation() {
        let pod = json!({"spec": {"containers": [{"name": "kafka"}]}});
        let mut patch = PodPatch::new(&pod);
        patch.set("/metadata/annotations", "kraftlet.dev/injected", json!("1"));
        patch.push("/spec/containers/0", "env", json!({"name": "A"}));
        patch.push("/spec/containers/0", "env", json!({"name": "B"}));
        patch.set("/spec", "enableServiceLinks", json!(false));
        let operations = serde_json::to_value(patch.operations).unwrap();
        assert_eq!(
            operations,
            json!([
                {"op": "add", "path": "/metadata", "value": {"annotations": {"kraftlet.dev/injected": "1"}}},
                {"op": "add", "path": "/spec/containers/0/env", "value": [{"name": "A"}]},
                {"op": "add", "path": "/spec/containers/0/env/-", "value": {"name": "B"}},
                {"op": "add", "path": "/spec/enableServiceLinks", "value": false}
            ])
        );
    }
}
