//! Compares two JSON schemas of the settings.

use serde_json::{Value as Json, json};

use crate::releases::facts::Facts;

/// What settings of the `old` schema may use and the `new` one lacks, and the keys that have become required.
pub(crate) fn breaks(old: &Json, new: &Json) -> Facts {
    let old = facts(old, old, "");
    let new = facts(new, new, "");
    let mut breaks = &old - &new;
    breaks.retain(|fact| !fact.ends_with(" is required"));
    // A required key below a new key breaks nothing.
    let has_old_parent = |path: &str| {
        let parent = path.rsplit_once('.').unwrap().0.trim_end_matches("[]").trim_end_matches(".*");
        parent.is_empty() || old.contains(&format!("{parent} exists"))
    };
    let is_required = |fact: &&String| fact.strip_suffix(" is required").is_some_and(has_old_parent);
    breaks.extend(new.difference(&old).filter(is_required).cloned());
    breaks
}

fn facts(root: &Json, schema: &Json, path: &str) -> Facts {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let mut found: Facts = list("enum").chain(schema.get("const")).map(|value| format!("{path} = {value}")).collect();
    found.extend(list("required").map(|key| format!("{path}.{} is required", key.as_str().unwrap())));
    let default = &schema["default"];
    if default.is_string() || default.is_number() || default.is_boolean() {
        found.insert(format!("{path} has the default {default}"));
    }
    for (key, inner) in schema["properties"].as_object().into_iter().flatten() {
        found.insert(format!("{path}.{key} exists"));
        found.extend(facts(root, inner, &format!("{path}.{key}")));
    }
    for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        found.extend(schema.get(keyword).into_iter().flat_map(|inner| facts(root, inner, &format!("{path}{suffix}"))));
    }
    let referenced = schema["$ref"].as_str().map(|reference| root.pointer(&reference[1..]).unwrap());
    for alternative in list("oneOf").chain(list("anyOf")).chain(list("allOf")).chain(referenced) {
        found.extend(facts(root, alternative, path));
    }
    found
}

#[test]
fn lost_keys_and_new_requirements_are_breaks() {
    let old = json!({"properties": {"a": {"enum": ["x", "y"], "default": "x"}, "b": {}}});
    let new = json!({"required": ["a"], "properties": {"a": {"enum": ["y"]}, "c": {"required": ["d"]}}});
    let want = [".a = \"x\"", ".a has the default \"x\"", ".a is required", ".b exists"];
    assert_eq!(Vec::from_iter(breaks(&old, &new)), want);
    assert_eq!(breaks(&new, &new), Facts::new());
}
