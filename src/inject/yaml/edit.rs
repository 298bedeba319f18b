//! Changes the text of a document so that it has another value.
//!
//! One walk over the old and the new value collects all edits, so the time is linear in the size of the document.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::{Map, Value};

use crate::base::yaml;
use crate::base::yaml::{YamlEntry, YamlNode, YamlValue};
use crate::inject::repair::identity;
use crate::inject::yaml::lines::{dash_before, line_start, next_line_start};
use crate::manifest::escaped;

/// The rank of each JSON pointer. New keys of a mapping are written in this order; those without a rank come first.
pub(crate) type KeyOrder = BTreeMap<String, usize>;

/// The text with the value `new` instead of `old`. The caller has to read the result again: anchors, tags and unusual
/// layouts can give it another value.
pub(crate) fn edit(text: &str, old: &Value, new: &Value, key_order: &KeyOrder) -> Option<String> {
    let mut editor = TextEditor { text, key_order, edits: Vec::new() };
    editor.change(&yaml::parse_layout(text)?, false, "", old, new);
    editor.apply()
}

struct TextEditor<'a> {
    text: &'a str,
    key_order: &'a KeyOrder,
    /// Each range with its new text. At the same position, additions to inner collections come first.
    edits: Vec<(Range<usize>, String)>,
}

/// An entry with its key, or an item with its dash.
struct ChildText {
    bytes: Range<usize>,
    is_kept: bool,
}

/// A new entry with its key, or a new item.
type AddedChild<'a> = (Option<&'a str>, &'a Value);

impl TextEditor<'_> {
    fn change(&mut self, node: &YamlNode, is_in_flow: bool, pointer: &str, old: &Value, new: &Value) {
        if old == new {
            return;
        }
        let is_changed = match (&node.kind, old, new) {
            (YamlValue::Mapping(entries), Value::Object(old), Value::Object(new)) => {
                self.change_mapping(node, entries, pointer, old, new)
            }
            (YamlValue::Sequence(items), Value::Array(old), Value::Array(new)) => {
                self.change_sequence(node, items, pointer, old, new)
            }
            _ => false,
        };
        if !is_changed {
            self.replace(node, is_in_flow, new);
        }
    }

    /// Returns false, without an edit, if the mapping has to be replaced as a whole.
    fn change_mapping(
        &mut self,
        node: &YamlNode,
        entries: &[YamlEntry],
        pointer: &str,
        old: &Map<String, Value>,
        new: &Map<String, Value>,
    ) -> bool {
        // Of repeated keys the last one counts. Keys of `old` that are not here come from a merge key.
        let written: BTreeMap<&str, &YamlNode> = entries.iter().map(|one| (one.key.as_str(), &one.value)).collect();
        if old.keys().any(|key| !new.contains_key(key) && !written.contains_key(key.as_str())) {
            return false;
        }
        let pointer_of = |key: &str| format!("{pointer}/{}", escaped(key));
        let mut changed = Vec::new();
        let mut added = Vec::new();
        for (key, value) in new.iter().filter(|(key, value)| old.get(*key) != Some(value)) {
            match written.get(key.as_str()).zip(old.get(key)) {
                Some((child, old_value)) => changed.push((*child, pointer_of(key), old_value, value)),
                None => added.push((Some(key.as_str()), value)),
            }
        }
        added.sort_by_cached_key(|(key, _)| self.key_order.get(&pointer_of(key.unwrap_or_default())));
        let child_text = |entry: &YamlEntry| ChildText {
            bytes: entry.start..entry.value.bytes.end,
            is_kept: new.contains_key(&entry.key) || !old.contains_key(&entry.key),
        };
        self.change_children(node, &entries.iter().map(child_text).collect::<Vec<_>>(), &changed, &added)
    }

    /// Items can only be appended, so an item that is not at its wanted place is removed too.
    fn change_sequence(
        &mut self,
        node: &YamlNode,
        items: &[YamlNode],
        pointer: &str,
        old: &[Value],
        new: &[Value],
    ) -> bool {
        let mut wanted = new.iter().enumerate().peekable();
        let mut children = Vec::new();
        let mut changed = Vec::new();
        for (item, old_value) in items.iter().zip(old) {
            let same = wanted.next_if(|(_, value)| identity(value) == identity(old_value));
            changed.extend(same.map(|(index, value)| (item, format!("{pointer}/{index}"), old_value, value)));
            let start = if node.is_flow { item.bytes.start } else { dash_before(self.text, item.bytes.start) };
            children.push(ChildText { bytes: start..item.bytes.end, is_kept: same.is_some() });
        }
        let added: Vec<AddedChild<'_>> = wanted.map(|(_, value)| (None, value)).collect();
        self.change_children(node, &children, &changed, &added)
    }

    fn change_children(
        &mut self,
        parent: &YamlNode,
        children: &[ChildText],
        changed: &[(&YamlNode, String, &Value, &Value)],
        added: &[AddedChild<'_>],
    ) -> bool {
        let first_kept = children.iter().position(|child| child.is_kept);
        let first_start = children.first().map_or(parent.bytes.start, |child| child.bytes.start);
        let has_own_lines = !parent.is_flow && self.begins_line(first_start);
        if first_kept.is_none() && !children.is_empty() && (added.is_empty() || !has_own_lines) {
            return false;
        }
        for (child, pointer, old, new) in changed {
            self.change(child, parent.is_flow, pointer, old, new);
        }
        // A first child that follows a dash or a bracket gives its place to the first one that remains.
        let leading_count = if has_own_lines { 0 } else { first_kept.unwrap_or_default() };
        if leading_count > 0
            && let Some(kept) = children.get(leading_count)
        {
            self.edits.push((first_start..kept.bytes.start, String::new()));
        }
        let mut previous_end = first_start;
        for (index, ChildText { bytes, is_kept }) in children.iter().enumerate() {
            if !is_kept && index >= leading_count {
                if parent.is_flow {
                    self.edits.push((previous_end..bytes.end, self.blank_after_colon(previous_end).to_owned()));
                } else {
                    self.edits.push((self.whole_lines(bytes), String::new()));
                }
            }
            previous_end = bytes.end;
        }
        if parent.is_flow {
            self.append_in_brackets(parent, children.last(), added);
        } else {
            self.append_lines(parent, first_start - line_start(self.text, first_start), added);
        }
        true
    }

    fn append_lines(&mut self, parent: &YamlNode, column: usize, added: &[AddedChild<'_>]) {
        if added.is_empty() {
            return;
        }
        let mut lines = String::new();
        for (key, value) in added {
            match key {
                Some(key) => yaml::write_entry(&mut lines, column, key, value),
                None => yaml::write_item(&mut lines, column, value),
            }
        }
        let at = next_line_start(self.text, parent.bytes.end);
        self.edits.push((at..at, lines));
    }

    /// The additions are JSON, so that a JSON document remains one.
    fn append_in_brackets(&mut self, parent: &YamlNode, last: Option<&ChildText>, added: &[AddedChild<'_>]) {
        if added.is_empty() {
            return;
        }
        let render = |(key, value): &AddedChild<'_>| match key {
            Some(key) => format!("{}: {}", yaml::render_json(&Value::from(*key)), yaml::render_json(value)),
            None => yaml::render_json(value),
        };
        let added = added.iter().map(render).collect::<Vec<_>>().join(", ");
        // A comma or a comment after the last child remains after the additions.
        let (at, added) = match last {
            Some(last) => (last.bytes.end, format!("{}, {added}", self.blank_after_colon(last.bytes.end))),
            None => (parent.bytes.end.saturating_sub(1), added),
        };
        self.edits.push((at..at, added));
    }

    /// What must follow an entry without a value that ends at `end`. kubectl reads `{a:, b: 1}` with the key `a:`.
    fn blank_after_colon(&self, end: usize) -> &'static str {
        if self.text.get(..end).is_some_and(|before| before.ends_with(':')) { " " } else { "" }
    }

    fn replace(&mut self, node: &YamlNode, is_in_flow: bool, value: &Value) {
        let mut range = node.bytes.clone();
        // There is no space before an empty value.
        let mut space = if range.is_empty() { " " } else { "" };
        if let YamlValue::Sequence(items) = &node.kind
            && let Some(first) = items.first().filter(|_| !node.is_flow)
        {
            // The dashes may be in the column of their key, but no other value may.
            range.start = dash_before(self.text, first.bytes.start);
            space = "  ";
        }
        // The range of a block scalar includes its last line break.
        let end = if self.text.get(range.clone()).is_some_and(|old| old.ends_with('\n')) { "\n" } else { "" };
        let rendered = if is_in_flow { yaml::render_json(value) } else { yaml::render_inline(value) };
        self.edits.push((range, format!("{space}{rendered}{end}")));
    }

    fn begins_line(&self, at: usize) -> bool {
        self.text.get(line_start(self.text, at)..at).is_some_and(|before| before.trim().is_empty())
    }

    /// Whole lines are removed, so that the comments of the neighbours remain.
    fn whole_lines(&self, bytes: &Range<usize>) -> Range<usize> {
        line_start(self.text, bytes.start)..next_line_start(self.text, bytes.end)
    }

    /// `None` if edits overlap.
    fn apply(mut self) -> Option<String> {
        let line_break = if self.text.contains("\r\n") { "\r\n" } else { "\n" };
        self.edits.sort_by_key(|(range, _)| (range.start, range.end));
        let mut edited = String::new();
        let mut copied_until = 0;
        for (range, added) in &self.edits {
            edited.push_str(self.text.get(copied_until..range.start)?);
            let follows_last_line = range.start == self.text.len() && added.ends_with('\n');
            if follows_last_line && !edited.ends_with('\n') {
                edited.push_str(line_break);
            }
            edited.push_str(&added.replace('\n', line_break));
            copied_until = range.end;
        }
        Some(edited + self.text.get(copied_until..)?)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::manifest::PodPatch;

    /// The operations have the same effect on the text as on the value.
    fn check(text: &str, change: impl FnOnce(&mut PodPatch<'_>), want: &str) {
        let mut value = yaml::parse(text).unwrap().unwrap().value();
        let mut pod_patch = PodPatch::new(&value);
        change(&mut pod_patch);
        let operations = pod_patch.operations;
        let patch: json_patch::Patch = serde_json::from_value(serde_json::to_value(&operations).unwrap()).unwrap();
        json_patch::patch(&mut value, &patch).unwrap();
        check_value(text, &value, want);
    }

    fn check_value(text: &str, value: &Value, want: &str) {
        let read = |text: &str| yaml::parse(text).unwrap().unwrap().value();
        assert_eq!(edit(text, &read(text), value, &KeyOrder::new()).unwrap(), want);
        assert_eq!(read(want), *value, "{want}");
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
            "{a: [1, 2,], b: {x: 1, \"y\": 2 , # y, z\n}, c: [ # no, comma\n1], d: [1, 2 # ,\n]}",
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
            "a:\n- name: x # one\n  args:\n  - p\n  env:\n  - name: B\n- name: y # two\n  policy: Always\n- 3\nb: 1\n",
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
    fn neighbours_of_removed_values_keep_their_comments() {
        check_value("a: 1 # one\nb:\n  c: 2 # two\n# d\nd: 3\n", &json!({"a": 1, "d": 3}), "a: 1 # one\n# d\nd: 3\n");
        check_value("a: 1\nb:\n  c:\n  - 2\n", &json!({"a": 1}), "a: 1\n");
        check_value("- x: 1\n  w: 1\n  z: 2\n- z-1\n", &json!([{"z": 2}, "z-1"]), "- z: 2\n- z-1\n");
        check_value("a:\n- name: x\n  z: 2\n- z-1\n", &json!({"a": ["z-1"]}), "a:\n- z-1\n");
        check_value("a: |\n  text\nb: é", &json!({"b": "é"}), "b: é");
        check_value("a: 1\r\nb: é\r\n", &json!({"a": 1}), "a: 1\r\n");
        check_value("a: {x: 1, \"y/z\": [2, 3]}\n", &json!({"a": {"x": 1}}), "a: {x: 1}\n");
        check_value("a: {x: 1, w: 2, z: 3}\n", &json!({"a": {"z": 3}}), "a: {z: 3}\n");
        check_value("a:\n- 1\nb: 2\n", &json!({"a": [], "b": 2}), "a:\n  []\nb: 2\n");
    }

    #[test]
    fn replaced_values_keep_block_style_and_comments() {
        let named = |names: &[&str]| json!({"env": names.iter().map(|name| json!({"name": name})).collect::<Vec<_>>()});
        let list = "env:\n- name: A # first\n- name: B\n- name: C # last\n";
        check_value(list, &named(&["A", "C"]), "env:\n- name: A # first\n- name: C # last\n");
        check_value(list, &named(&["A", "X", "B"]), "env:\n- name: A # first\n- name: X\n- name: B\n");
        let hook = json!({"hook": {"exec": [1]}, "b": 2});
        check_value("hook:\n  get: 1\nb: 2 # two\n", &hook, "hook:\n  exec:\n  - 1\nb: 2 # two\n");
        check_value("args:\n- p\n- q\n", &json!({"args": ["r"]}), "args:\n- r\n");
    }
}
