//! Applies the operations of a patch to the text of a document.

use serde_json::Value;

use crate::base::yaml;
use crate::base::yaml::{YamlError, YamlNode, YamlValue};
use crate::inject::pod_patch;
use crate::inject::pod_patch::{PatchOperation, unescaped};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    #[error(transparent)]
    Unreadable(#[from] YamlError),
    /// After the change, the text would be read as another value.
    #[error("this document cannot be edited in its present form; want it as kubectl prints it")]
    NotEditable,
}

/// Applies the operations in order. Their paths are relative to `root`, a JSON pointer. The result is parsed again
/// and has to be the value that the operations produce; otherwise it is an error.
pub fn edit_yaml(text: &str, root: &str, operations: &[PatchOperation]) -> Result<String, EditError> {
    let mut wanted = yaml::parse(text)?.map(|tree| tree.value()).unwrap_or_default();
    pod_patch::apply_patch(&mut wanted, root, operations).ok_or(EditError::NotEditable)?;
    let mut text = text.to_owned();
    for operation in operations {
        let path: Vec<String> = format!("{root}{}", operation.path).split('/').skip(1).map(unescaped).collect();
        set(&mut text, &path, &operation.value)?;
    }
    if read(&text)?.value() == wanted { Ok(text) } else { Err(EditError::NotEditable) }
}

pub(super) fn read(text: &str) -> Result<YamlNode, EditError> {
    yaml::parse(text).ok().flatten().ok_or(EditError::NotEditable)
}

/// Adds or replaces the value at `path`. Of a collection that keeps all its keys or items, only those that differ are
/// edited, so that its comments remain.
fn set(text: &mut String, path: &[String], value: &Value) -> Result<(), EditError> {
    let tree = read(text)?;
    let (last, parents) = path.split_last().ok_or(EditError::NotEditable)?;
    let parent = parents.iter().try_fold(&tree, |node, part| node.child(part)).ok_or(EditError::NotEditable)?;
    if let Some(changed) = parent.child(last).and_then(|old| changed_children(&old.value(), value)) {
        return changed.into_iter().try_for_each(|(part, child)| set(text, &[path, &[part]].concat(), child));
    }
    let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let (at, added) = plan_edit(text, parent, last, value);
    text.replace_range(at, &added.replace('\n', line_end));
    Ok(())
}

/// The keys or indexes at which `new` differs from `old`; `None` unless it is a collection that has all of the old
/// ones.
fn changed_children<'a>(old: &Value, new: &'a Value) -> Option<Vec<(String, &'a Value)>> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) if old.keys().all(|key| new.contains_key(key)) => {
            let changed = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
            Some(changed.map(|(key, value)| (key.clone(), value)).collect())
        }
        (Value::Array(old), Value::Array(new)) if old.len() <= new.len() => {
            let changed = new.iter().enumerate().filter(|(index, value)| old.get(*index) != Some(value));
            Some(changed.map(|(index, value)| (index.to_string(), value)).collect())
        }
        _ => None,
    }
}

/// The range of a value, and the text that replaces it.
fn replace(text: &str, old: &YamlNode, value: &Value) -> (std::ops::Range<usize>, String) {
    let mut at = old.bytes.clone();
    // There is no space before an empty value.
    let mut space = if at.is_empty() { " " } else { "" };
    if let YamlValue::Sequence(items) = &old.kind
        && let Some(first) = items.first().filter(|_| !old.is_flow)
    {
        // The dashes may be in the column of their key, but no other value may.
        at.start = text.get(..first.bytes.start).and_then(|before| before.rfind('-')).unwrap_or(at.start);
        space = "  ";
    }
    // The range of a block scalar includes its last line break.
    let end = if text.get(at.clone()).is_some_and(|old| old.ends_with('\n')) { "\n" } else { "" };
    (at, format!("{space}{}{end}", yaml::render_inline(value)))
}

/// The range to replace, and the new text.
fn plan_edit(text: &str, parent: &YamlNode, last: &str, value: &Value) -> (std::ops::Range<usize>, String) {
    if let Some(old) = parent.child(last) {
        return replace(text, old, value);
    }
    let mut added = String::new();
    let (at, added) = match &parent.kind {
        // A scalar has no children. `PodPatch` replaces it with an operation on its parent.
        YamlValue::Scalar { .. } => return (parent.bytes.clone(), added),
        YamlValue::Mapping(entries) => {
            if let Some(first) = entries.first().filter(|_| !parent.is_flow) {
                yaml::write_entry(&mut added, first.start - line_start(text, first.start), last, value);
                insert_after_line(text, parent.bytes.end, added)
            } else {
                let added = format!("{}: {}", Value::from(last), yaml::render_json(value));
                insert_before_bracket(text, parent, entries.last().map(|one| &one.value), &added)
            }
        }
        YamlValue::Sequence(items) => {
            if let Some(first) = items.first().filter(|_| !parent.is_flow) {
                yaml::write_item(&mut added, dash_column(text, first.bytes.start), value);
                insert_after_line(text, parent.bytes.end, added)
            } else {
                insert_before_bracket(text, parent, items.last(), &yaml::render_json(value))
            }
        }
    };
    (at..at, added)
}

/// Inserts `added` before the closing bracket or brace, with a comma unless the last value already has one.
fn insert_before_bracket(text: &str, parent: &YamlNode, last: Option<&YamlNode>, added: &str) -> (usize, String) {
    let end = parent.bytes.end.saturating_sub(1);
    let Some(last) = last else { return (end, added.to_owned()) };
    let mut rest = text.get(last.bytes.end..end).unwrap_or_default().lines();
    let has_comma = rest.any(|line| line.split('#').next().is_some_and(|line| line.contains(',')));
    (end, if has_comma { format!(" {added}") } else { format!(", {added}") })
}

/// Inserts `added` on new lines, after the line that contains the byte before `end`.
fn insert_after_line(text: &str, end: usize, added: String) -> (usize, String) {
    if text.get(..end).unwrap_or(text).ends_with('\n') {
        return (end, added);
    }
    match text.get(end..).unwrap_or_default().find('\n') {
        Some(line_end) => (end + line_end + 1, added),
        None => (text.len(), format!("\n{added}")),
    }
}

pub(super) fn line_start(text: &str, at: usize) -> usize {
    text.get(..at).and_then(|before| before.rfind('\n')).map_or(0, |end| end + 1)
}

/// The column of the dash of the item at `at`. If a comment follows the dash, the item begins on a later line.
fn dash_column(text: &str, at: usize) -> usize {
    let mut end = at;
    loop {
        let start = line_start(text, end);
        let line = text.get(start..end).and_then(|line| line.split('#').next()).unwrap_or_default();
        match line.rfind('-') {
            Some(column) => return column,
            None if start == 0 => return 0,
            None => end = start - 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::inject::pod_patch::PodPatch;

    /// The operations have the same effect on the text as on the value.
    fn check(text: &str, change: impl FnOnce(&mut PodPatch<'_>), want: &str) {
        let mut value = yaml::parse(text).unwrap().unwrap().value();
        let mut pod_patch = PodPatch::new(&value);
        change(&mut pod_patch);
        let operations = pod_patch.operations;
        let patch: json_patch::Patch = serde_json::from_value(serde_json::to_value(&operations).unwrap()).unwrap();
        json_patch::patch(&mut value, &patch).unwrap();
        let found = edit_yaml(text, "", &operations).unwrap();
        assert_eq!(found, want);
        assert_eq!(yaml::parse(&found).unwrap().unwrap().value(), value, "{found}");
    }

    #[test]
    fn additions_follow_the_existing_indentation() {
        check(
            "# ours\nspec:\n  replicas: 3 # three\n  containers:\n  - name: kafka   # the one\n    image: \"k:1\"\n\n# end\n",
            |pod_patch| {
                pod_patch.push("/spec/containers/0", "env", json!({"name": "A", "value": "yes"}));
                pod_patch.push("/spec/containers/0", "env", json!({"name": "B", "value": ""}));
                pod_patch.push("/spec", "containers", json!({"name": "x", "ports": [{"containerPort": 1}]}));
                pod_patch.set("/spec", "replicas", json!(5));
                pod_patch.set("/metadata/labels", "a/b", json!("c"));
            },
            "# ours\nspec:\n  replicas: 5 # three\n  containers:\n  - name: kafka   # the one\n    image: \"k:1\"\n    env:\n    - name: A\n      value: \"yes\"\n    - name: B\n      value: \"\"\n  - name: x\n    ports:\n    - containerPort: 1\nmetadata:\n  labels:\n    a/b: c\n\n# end\n",
        );
    }

    #[test]
    fn flow_style_is_kept() {
        check(
            "{spec: {containers: [{name: kafka}], x: {}}}",
            |pod_patch| {
                pod_patch.push("/spec", "containers", json!("y"));
                pod_patch.set("/spec/x", "k", json!([1]));
                pod_patch.set("/spec/containers/0", "image", json!("i"));
            },
            "{spec: {containers: [{name: kafka, \"image\": \"i\"}, \"y\"], x: {\"k\": [1]}}}",
        );
    }

    #[test]
    fn deeper_lists_and_block_scalars_keep_their_form() {
        check(
            "data:\n    cluster.yaml: |\n        a: 1\n        b: 2\n\n    list:\n        - one\n        -   two",
            |pod_patch| {
                pod_patch.push("/data", "list", json!({"pem": "-----BEGIN-----\nAAAA\n-----END-----\n"}));
                pod_patch.set("/data", "text", json!("x y"));
            },
            "data:\n    cluster.yaml: |\n        a: 1\n        b: 2\n\n    list:\n        - one\n        -   two\n        - pem: |\n            -----BEGIN-----\n            AAAA\n            -----END-----\n    text: \"x y\"\n",
        );
    }

    #[test]
    fn a_block_scalar_ends_with_its_last_line() {
        check(
            "a:\n  b:\n    c: |\n      x\n  d: 1\n",
            |pod_patch| pod_patch.set("/a/b", "e", json!(2)),
            "a:\n  b:\n    c: |\n      x\n    e: 2\n  d: 1\n",
        );
    }

    #[test]
    fn empty_values_are_replaced() {
        check(
            "metadata:\n  annotations:\n  name: a\nspec: ~\n",
            |pod_patch| {
                pod_patch.set("/metadata/annotations", "k", json!("v"));
                pod_patch.set("/spec", "a", json!(1));
            },
            "metadata:\n  annotations: {\"k\":\"v\"}\n  name: a\nspec: {\"a\":1}\n",
        );
    }

    #[test]
    fn a_trailing_comma_is_not_doubled() {
        check(
            "{a: [1,], b: {x: 1 , # y, z\n}, c: [ # no, comma\n], d: [1 # ,\n]}",
            |pod_patch| {
                pod_patch.push("", "a", json!(2));
                pod_patch.set("/b", "y", json!(2));
                pod_patch.push("", "c", json!(1));
                pod_patch.push("", "d", json!(2));
            },
            "{a: [1, 2], b: {x: 1 , # y, z\n \"y\": 2}, c: [ # no, comma\n1], d: [1 # ,\n, 2]}",
        );
    }

    #[test]
    fn a_comment_after_a_dash_does_not_move_the_item() {
        check(
            "spec:\n  containers:\n  - # the one - or not\n\n    # really\n    name: x\n",
            |pod_patch| {
                pod_patch.push("/spec", "containers", json!({"name": "two"}));
                pod_patch.push("/spec/containers/0", "env", json!("z"));
            },
            "spec:\n  containers:\n  - # the one - or not\n\n    # really\n    name: x\n    env:\n    - z\n  - name: two\n",
        );
    }

    #[test]
    fn a_block_scalar_is_replaced_as_a_whole() {
        check(
            "env:\n- value: |\n    /x.jar\n  name: CLASSPATH\n- value: >-\n    a\n    b\n",
            |pod_patch| {
                pod_patch.set("/env/0", "value", json!("/j.jar:/x.jar\n"));
                pod_patch.set("/env/1", "value", json!("c"));
            },
            "env:\n- value: \"/j.jar:/x.jar\\n\"\n  name: CLASSPATH\n- value: c\n",
        );
    }

    #[test]
    fn a_replaced_list_keeps_what_does_not_change() {
        check(
            "a:\n- name: x # one\n  args:\n  - p\n  - q\n  env:\n  - name: B\n    value: b\n- name: y # two\nb: 1\n",
            |pod_patch| {
                let first = json!({"name": "x", "args": ["p"], "env": [{"name": "B"}]});
                pod_patch.set("", "a", json!([first, {"name": "y", "policy": "Always"}, 3]));
            },
            "a:\n- name: x # one\n  args:\n    [\"p\"]\n  env:\n  - {\"name\":\"B\"}\n- name: y # two\n  policy: Always\n- 3\nb: 1\n",
        );
    }

    #[test]
    fn line_breaks_are_kept() {
        check(
            "a:\r\n- b: |\r\n    x\r\n    y\r\n  c: 1\r\n",
            |pod_patch| {
                pod_patch.set("/a/0", "d", json!({"e": "-----BEGIN-----\nAAAA\n"}));
                pod_patch.push("", "a", json!(1));
                pod_patch.set("/a/0", "b", json!("z"));
            },
            "a:\r\n- b: z\r\n  c: 1\r\n  d:\r\n    e: |\r\n      -----BEGIN-----\r\n      AAAA\r\n- 1\r\n",
        );
    }

    #[test]
    fn an_ambiguous_document_is_refused() {
        // Of two keys with the same name, JSON keeps the last.
        let text = "a:\n  b: 1\na:\n  c: 1\n";
        let value = yaml::parse(text).unwrap().unwrap().value();
        let mut pod_patch = PodPatch::new(&value);
        pod_patch.set("/a", "d", json!(1));
        let error = edit_yaml(text, "", &pod_patch.operations).unwrap_err();
        assert_eq!(error, EditError::NotEditable);
    }

    #[test]
    fn unsupported_yaml_is_reported() {
        let error = |text: &str| yaml::parse(text).unwrap_err().to_string();
        assert_eq!(error("a: &x 1\nb: *x\n"), "line 1: anchors and aliases are not supported; write the value out");
        assert_eq!(error("a: !!int 1\n"), "line 1: tags are not supported");
        assert!(error("a: [1").starts_with("line 1: not YAML"), "{}", error("a: [1"));
    }
}
