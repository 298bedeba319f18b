//! Applies operations whose values lack keys or items of the values that they replace.
//!
//! [`edit::edit_yaml`] alone would write such a value in one line, without its comments.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::inject::pod_patch::{PatchOperation, escaped};
use crate::inject::yaml::edit::EditError;
use crate::inject::yaml::{edit, remove};
use crate::inject::{pod_patch, repair};

/// As [`edit::edit_yaml`], but it first removes the keys and items that the result does not have.
pub(crate) fn apply(text: &str, root: &str, operations: &[PatchOperation]) -> Result<String, EditError> {
    let present = edit::read(text)?.value();
    let mut wanted = present.clone();
    pod_patch::apply_patch(&mut wanted, root, operations).ok_or(EditError::NotEditable)?;
    let surplus = surplus("", &present, &wanted);
    if surplus.is_empty() {
        return edit::edit_yaml(text, root, operations);
    }
    // From the end, so that a removal does not change the indexes of the next ones.
    let text =
        surplus.iter().rev().try_fold(text.to_owned(), |text, pointer| remove::remove_from_yaml(&text, pointer))?;
    // A removal also removes the parents that it has emptied, so the paths of the operations may not exist any more.
    let keys: BTreeSet<&str> = operations.iter().filter_map(|one| one.path.split('/').nth(1)).collect();
    let set_key = |key: &str| {
        let value = wanted.pointer(&format!("{root}/{key}"))?.clone();
        Some(PatchOperation { path: format!("/{key}"), value })
    };
    edit::edit_yaml(&text, root, &keys.into_iter().filter_map(set_key).collect::<Vec<_>>())
}

/// The JSON pointers of what `present` has and `wanted` lacks. The items of a list are in ascending order. Items can
/// only be appended, so an item that is not at its wanted place is surplus too.
fn surplus(pointer: &str, present: &Value, wanted: &Value) -> Vec<String> {
    let mut found = Vec::new();
    let mut compare = |part: String, present: &Value, wanted: Option<&Value>| match wanted {
        Some(wanted) if wanted == present => {}
        Some(wanted) => found.extend(surplus(&format!("{pointer}/{part}"), present, wanted)),
        None => found.push(format!("{pointer}/{part}")),
    };
    match (present, wanted) {
        (Value::Object(present), Value::Object(wanted)) => {
            for (key, value) in present {
                compare(escaped(key), value, wanted.get(key));
            }
        }
        (Value::Array(present), Value::Array(wanted)) => {
            let mut wanted = wanted.iter().peekable();
            for (index, item) in present.iter().enumerate() {
                let same = wanted.next_if(|next| repair::identity(next) == repair::identity(item));
                compare(index.to_string(), item, same);
            }
        }
        _ => {}
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replaced_values_keep_block_style_and_comments() {
        let named = |names: &[&str]| json!({"env": names.iter().map(|name| json!({"name": name})).collect::<Vec<_>>()});
        let list = "a:\n  env:\n  - name: A # first\n  - name: B\n  - name: C # last\n";
        for (text, value, want) in [
            (list, named(&["A", "C"]), "a:\n  env:\n  - name: A # first\n  - name: C # last\n"),
            (list, named(&["A", "X", "B"]), "a:\n  env:\n  - name: A # first\n  - name: X\n  - name: B\n"),
            (
                "a:\n  hook:\n    get: 1\n  b: 2 # two\n",
                json!({"hook": {"exec": [1]}, "b": 2}),
                "a:\n  b: 2 # two\n  hook:\n    exec:\n    - 1\n",
            ),
            ("a:\n  args:\n  - p\n  - q\n", json!({"args": ["r"]}), "a:\n  args:\n  - r\n"),
        ] {
            let operations = [PatchOperation { path: "/a".to_owned(), value }];
            assert_eq!(apply(text, "", &operations).as_deref(), Ok(want));
        }
    }
}
