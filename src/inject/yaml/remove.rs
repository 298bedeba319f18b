//! Removes a key or an item from the text of a document.

use std::ops::Range;

use serde_json::Value;

use crate::base::yaml::{YamlNode, YamlValue};
use crate::inject::pod_patch::unescaped;
use crate::inject::yaml::edit::{EditError, line_start, read};

/// Removes the value at a JSON pointer, and the collections that contained nothing else. The result is parsed again
/// and has to be the same value without it; otherwise it is an error.
pub fn remove_from_yaml(text: &str, pointer: &str) -> Result<String, EditError> {
    let tree = read(text)?;
    let (parent_pointer, last) = pointer.rsplit_once('/').ok_or(EditError::NotEditable)?;
    let parent = parent_pointer.split('/').skip(1).try_fold(&tree, |node, part| node.child(&unescaped(part)));
    let (parent, last) = (parent.ok_or(EditError::NotEditable)?, unescaped(last));
    let children = child_ranges(text, parent);
    if children.len() == 1 {
        return remove_from_yaml(text, parent_pointer);
    }
    let index = match &parent.kind {
        YamlValue::Mapping(entries) => entries.iter().position(|one| one.key == last),
        YamlValue::Sequence(_) | YamlValue::Scalar { .. } => last.parse().ok(),
    };
    let range = index.and_then(|index| range_to_remove(text, parent, &children, index));
    let (mut edited, mut wanted) = (text.to_owned(), tree.value());
    edited.replace_range(range.ok_or(EditError::NotEditable)?, "");
    match (wanted.pointer_mut(parent_pointer), index) {
        (Some(Value::Object(entries)), _) => drop(entries.remove(&last)),
        (Some(Value::Array(items)), Some(index)) => drop(items.remove(index)),
        _ => {}
    }
    if read(&edited)?.value() == wanted { Ok(edited) } else { Err(EditError::NotEditable) }
}

/// The range of each entry with its key, or of each item with its dash.
fn child_ranges(text: &str, parent: &YamlNode) -> Vec<Range<usize>> {
    let dash = |item: &YamlNode| text.get(..item.bytes.start)?.rfind('-').filter(|_| !parent.is_flow);
    match &parent.kind {
        YamlValue::Scalar { .. } => Vec::new(),
        YamlValue::Mapping(entries) => entries.iter().map(|one| one.start..one.value.bytes.end).collect(),
        YamlValue::Sequence(items) => {
            items.iter().map(|one| dash(one).unwrap_or(one.bytes.start)..one.bytes.end).collect()
        }
    }
}

/// Whole lines if possible, so that the comments of the neighbours remain.
fn range_to_remove(text: &str, parent: &YamlNode, children: &[Range<usize>], index: usize) -> Option<Range<usize>> {
    let own = children.get(index)?;
    let start = line_start(text, own.start);
    if !parent.is_flow && text.get(start..own.start)?.trim().is_empty() {
        // The range of a block scalar ends with its line break.
        let last = own.end.checked_sub(1)?;
        let line_break = text.bytes().skip(last).position(|byte| byte == b'\n');
        return Some(start..line_break.map_or(text.len(), |offset| last + offset + 1));
    }
    match index.checked_sub(1) {
        Some(before) => Some(children.get(before)?.end..own.end),
        None => Some(own.start..children.get(1)?.start),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_and_their_comments_remain() {
        for (text, pointer, want) in [
            ("a: 1 # one\nb:\n  c: 2 # two\n# d\nd: 3\n", "/b", "a: 1 # one\n# d\nd: 3\n"),
            ("a: 1\nb:\n  c:\n  - 2\n", "/b/c/0", "a: 1\n"),
            ("a:\n- x: 1\n  y: 2\n- z-1\n", "/a/0/x", "a:\n- y: 2\n- z-1\n"),
            ("a:\n- x: 1\n  y: 2\n- z-1\n", "/a/0", "a:\n- z-1\n"),
            ("a: |\n  text\nb: é", "/a", "b: é"),
            ("a: 1\r\nb: é\r\n", "/b", "a: 1\r\n"),
            ("a: {x: 1, \"y/z\": [2, 3]}\n", "/a/y~1z", "a: {x: 1}\n"),
            ("a: [1, 2, 3]\n", "/a/0", "a: [2, 3]\n"),
        ] {
            assert_eq!(remove_from_yaml(text, pointer).as_deref(), Ok(want), "{pointer} of {text}");
        }
        assert_eq!(remove_from_yaml("a: [1, 2]\nb: 3\n", "/a/2"), Err(EditError::NotEditable));
    }
}
