//! The second rule: each changed key takes effect, or is named in a warning or a refusal.
//!
//! The lists in this file follow the manual, and not kraftlet's own table of the settings.

use serde_json::Value;

use crate::cases::kubernetes::random_commits::commit::ValueChange;
use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, SETTINGS, items, text};

/// Running agents and the signer read these from the ConfigMap, or they say what a later start may do.
const NEEDS_NO_RESTART: [&str; 10] = [
    "/teams",
    "/settings/approvals",
    "/settings/clients",
    "/settings/consumerLagMetrics",
    "/settings/membership",
    "/settings/scramUsersFolder",
    "/settings/topics",
    "/settings/storage/formatEmptyDiskOf",
    "/settings/strictProperties",
    "/settings/formed",
];

/// Those of the samples that Kafka changes while it runs.
const LIVE_PROPERTIES: [&str; 2] = ["log.retention.hours", "min.insync.replicas"];

const UNUSED_VALUES: &str = "kraftlet.dev/unused-values";

/// Values that only say what holds without them, in the clusters of this case.
const IMPLIED: [(&str, &[&str]); 5] = [
    ("/enabled", &["true"]),
    ("/image/profile", &["apache", "bitnami", ""]),
    ("/metrics/jmxFrom", &["kraftlet", "image", ""]),
    ("/settings/quorum/type", &["dynamic"]),
    ("/external/lastNodePort", &["30101"]),
];

/// `with` and `without` are the rendered objects of the commit, and of the commit without this change.
pub(super) fn has_effect(change: &ValueChange, with: &ReleaseObjects, without: &ReleaseObjects) -> bool {
    if NEEDS_NO_RESTART.iter().any(|key| change.pointer.starts_with(key)) {
        return with != without;
    }
    if change.pointer.starts_with("/settings/properties") && live_lines(with) != live_lines(without) {
        return true;
    }

    // Other settings reach a node only by a new pod template.
    let mut keys = with.0.keys().chain(without.0.keys());
    keys.any(|key| match key.as_str() {
        SETTINGS => with.get(key)["metadata"] != without.get(key)["metadata"],
        _ => without_warnings(with.get(key)) != without_warnings(without.get(key)),
    })
}

/// The values of which the user has been warned before. The webhook does not repeat that while nothing changes.
pub(super) fn known_as_unused(objects: &ReleaseObjects) -> String {
    objects.0.values().map(|object| text(&object["metadata"]["annotations"][UNUSED_VALUES])).collect()
}

/// Whether the values themselves show why the change needs no effect.
pub(super) fn is_dormant(change: &ValueChange, values: &Value) -> bool {
    let pointer = &change.pointer;
    let written = change.value.as_str().map_or_else(|| change.value.to_string(), str::to_owned);
    let overrides = |pool: &Value| spellings(pointer).iter().any(|key| pool.pointer(key).is_some());
    let is_overridden = items(&values["pools"]).iter().all(overrides);
    let in_pool = pointer.strip_prefix("/pools/").and_then(|rest| rest.find('/').map(|start| &rest[start..]));
    let repeats_common = in_pool.into_iter().flat_map(spellings).any(|key| values.pointer(key) == Some(&change.value));
    IMPLIED.iter().any(|(key, implied)| pointer == key && implied.contains(&written.as_str()))
        || is_overridden
        || repeats_common
}

/// Whether the messages have a part of the key, or a text of its new value.
pub(super) fn is_named(change: &ValueChange, messages: &str) -> bool {
    let messages = messages.to_lowercase();
    let mut words = Vec::from_iter(change.segments().filter(|word| !["settings", "node", "name"].contains(word)));
    add_words(&change.value, &mut words);

    // Nearly every message has this key of a listener as a word.
    words.retain(|word| *word != "for");
    words.into_iter().any(|word| {
        // A message about one listener does not say which list it is from.
        let singular = word.trim_start_matches("extra").trim_end_matches('s').to_lowercase();
        singular.len() > 2 && messages.contains(&singular)
    })
}

fn live_lines(objects: &ReleaseObjects) -> Vec<&str> {
    let lines = text(&objects.get(SETTINGS)["data"]["cluster.yaml"]).lines();
    lines.filter(|line| LIVE_PROPERTIES.iter().any(|key| line.contains(key))).collect()
}

fn without_warnings(object: &Value) -> Value {
    let mut object = object.clone();
    object["metadata"]["annotations"][UNUSED_VALUES].take();
    object
}

/// The keys that set the same as this one. CPU and memory have several.
fn spellings(pointer: &str) -> Vec<&str> {
    let cpu = vec!["/cpu", "/resources/requests/cpu"];
    let memory = vec!["/memory", "/resources/requests/memory", "/resources/limits/memory"];
    [cpu, memory].into_iter().find(|keys| keys.contains(&pointer)).unwrap_or(vec![pointer])
}

fn add_words<'a>(value: &'a Value, words: &mut Vec<&'a str>) {
    words.push(text(value));
    items(value).iter().for_each(|item| add_words(item, words));
    for (key, inner) in value.as_object().into_iter().flatten() {
        if key != "name" {
            words.push(key);
        }
        add_words(inner, words);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pool_may_repeat_a_common_value_in_another_spelling() {
        for (request, want) in [("100m", true), ("200m", false)] {
            let change = ValueChange { pointer: "/pools/0/resources/requests/cpu".to_owned(), value: json!(request) };
            let values = json!({"cpu": "100m", "pools": [{"resources": {"requests": {"cpu": request}}}]});
            assert_eq!(is_dormant(&change, &values), want, "{request}");
        }
    }
}
