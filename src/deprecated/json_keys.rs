//! The former keys of the JSON documents. They are written beside the current keys, and read in their absence.

use serde_json::{Map, Value as Json, json};

use crate::base::Reason;
use crate::deprecated::reasons;

/// A key that was renamed.
#[derive(Debug)]
pub struct RenamedKey {
    /// The objects that have the key, in current names. `[]` stands for all items of a list.
    pub parent: &'static str,
    pub old: &'static str,
    pub current: &'static str,
    /// Renamed keys of its value. The value of the old key has only their old names.
    pub inside: &'static [RenamedKey],
}

const fn key(parent: &'static str, old: &'static str, current: &'static str) -> RenamedKey {
    RenamedKey { parent, old, current, inside: &[] }
}

const RENEWAL: &[RenamedKey] = &[
    key("", "sentence", "message"),
    key("", "at", "endedAt"),
    key("", "tookMs", "durationMs"),
    key("", "verifyTookMs", "verifyDurationMs"),
];

const CONTROLLER: &[RenamedKey] = &[key("", "standing", "status"), key("", "sentence", "message")];

/// `/v1/status`, and each status in the output of `status`.
pub const STATUS_KEYS: &[RenamedKey] = &[
    key("certificates[]", "state", "phase"),
    RenamedKey { inside: RENEWAL, ..key("certificates[]", "lastOutcome", "lastRenewal") },
    key("certificates[]", "turns", COUNTS_BY_REASON),
    key("certificates[].trust", "proven", "loadedAnchors"),
    key("certificates[].trust", "issuedBy", "neededAnchors"),
    key("channels[]", "standing", "status"),
    key("channels[]", "seenAt", "observedAt"),
    key("quorum", "sentence", "message"),
    key("quorum", "seenAt", "leaderRespondedAt"),
    key("quorum", "spare", "spareVoters"),
    key("quorum.voters[]", "standing", "status"),
    RenamedKey { inside: CONTROLLER, ..key("", "member", "controller") },
    key("broker", "standing", "status"),
    key("broker", "sentence", "message"),
    key("startup.recovery", "done", "recoveredPartitions"),
    key("startup.recovery", "all", "allPartitions"),
    key("stop", "seenAt", "observedAt"),
    key("stop.blockers[]", "sentence", "message"),
    key("stop.notes[]", "sentence", "message"),
    key("conditions[]", "sentence", "message"),
    key("conditions[]", "mattersAt", "deadline"),
    key("conditions[]", "try", "remedy"),
    key("events[]", "sentence", "message"),
    key("orders[]", "at", "acceptedAt"),
    key("orders[]", "sentence", "message"),
];

/// `/v1/orders/<number>`.
pub const ORDER_KEYS: &[RenamedKey] = &[key("", "at", "acceptedAt"), key("", "sentence", "message")];

/// `/v1/safe-to-stop` and `/v1/prestop`.
pub const STOP_KEYS: &[RenamedKey] = &[
    key("", "sentence", "message"),
    key("stop", "seenAt", "observedAt"),
    key("stop.blockers[]", "sentence", "message"),
    key("stop.notes[]", "sentence", "message"),
];

/// The output of `doctor`.
pub const DOCTOR_KEYS: &[RenamedKey] = &[key("", "tookMs", "durationMs"), key("findings[]", "thing", "subject")];

/// The one object whose keys are reasons.
const COUNTS_BY_REASON: &str = "renewalsByReason";

/// A tree needs about 650 bytes for an object and 100 for another value, far more than their text. These limits keep
/// the tree of a hostile document below 5 MB. A status with fifty events and fifty orders has about 130 objects.
const MAX_OBJECTS: usize = 2_000;
const MAX_VALUES: usize = 30_000;

/// Adds the old keys to a document that has the current ones.
pub fn add_old_keys(mut document: Json, keys: &[RenamedKey]) -> Json {
    for key in keys {
        for object in objects_at(&mut document, key.parent) {
            let Some(mut value) = object.get(key.current).cloned() else { continue };
            rename_inside(&mut value, key, |inner| (inner.current, inner.old), reasons::old_name);
            object.insert(key.old.to_owned(), value);
        }
    }
    document
}

/// A document of an old agent with the current keys. `None` if the bytes are not such a document.
pub fn translate_old_document(bytes: &[u8], keys: &[RenamedKey]) -> Option<Json> {
    let count = |marks: &[u8]| bytes.iter().filter(|byte| marks.contains(byte)).count();
    if count(b"{") > MAX_OBJECTS || count(b",[") > MAX_VALUES {
        return None;
    }
    let mut document: Json = serde_json::from_slice(bytes).ok()?;
    let mut is_old = false;
    for key in keys {
        for object in objects_at(&mut document, key.parent) {
            // An agent that writes both keys is not old.
            if object.contains_key(key.current) {
                return None;
            }
            let Some(mut value) = object.remove(key.old) else { continue };
            rename_inside(&mut value, key, |inner| (inner.old, inner.current), reasons::current_name);
            object.insert(key.current.to_owned(), value);
            is_old = true;
        }
    }
    add_implied_keys(&mut document);
    is_old.then_some(document)
}

/// Adds what an old agent does not report because it follows from the rest.
fn add_implied_keys(document: &mut Json) {
    for channel in objects_at(document, "channels[]") {
        let kind = match channel.get("name").and_then(Json::as_str) {
            Some(name) if name.starts_with("listener ") => "listener",
            Some("raft client") => "raftClient",
            _ => "otherClient",
        };
        channel.insert("kind".to_owned(), kind.into());
    }
    // Without a blocker, the node would count as removed from the cluster.
    for stop in objects_at(document, "stop") {
        let blocker = json!({"reason": Reason::NodeInSettings, "message": "this agent never removes its node"});
        stop.insert("removalBlockers".to_owned(), json!([blocker]));
    }
}

/// Renames the keys and reasons in the value of `key`. `direction` returns a key's name before and after.
fn rename_inside(
    value: &mut Json,
    key: &RenamedKey,
    direction: fn(&RenamedKey) -> (&'static str, &'static str),
    rename_reason: fn(&str) -> &str,
) {
    let Some(object) = value.as_object_mut() else { return };
    for (from, to) in key.inside.iter().map(direction) {
        if let Some(inner) = object.remove(from) {
            object.insert(to.to_owned(), inner);
        }
    }
    if let Some(Json::String(reason)) = object.get_mut("reason") {
        *reason = rename_reason(reason).to_owned();
    }
    if key.current == COUNTS_BY_REASON {
        let counts = std::mem::take(object).into_iter();
        *object = counts.map(|(reason, count)| (rename_reason(&reason).to_owned(), count)).collect();
    }
}

/// The objects at a path such as `quorum.voters[]`. Values of other types are skipped.
fn objects_at<'a>(document: &'a mut Json, path: &str) -> Vec<&'a mut Map<String, Json>> {
    let mut values = vec![document];
    for part in path.split_terminator('.') {
        let name = part.trim_end_matches("[]");
        values = values.into_iter().filter_map(|value| value.get_mut(name)).collect();
        if name != part {
            values = values.into_iter().filter_map(Json::as_array_mut).flatten().collect();
        }
    }
    values.into_iter().filter_map(Json::as_object_mut).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_key_has_old_names_and_current_key_is_unchanged() {
        let renewal = json!({"reason": "LeafRenewed", "durationMs": 7});
        let current = json!({"certificates": [{"lastRenewal": renewal, "renewalsByReason": {"LeafRenewed": 1}}]});
        let want = json!({"certificates": [{
            "lastRenewal": renewal, "lastOutcome": {"reason": "Renewed", "tookMs": 7},
            "renewalsByReason": {"LeafRenewed": 1}, "turns": {"Renewed": 1},
        }]});
        assert_eq!(add_old_keys(current, STATUS_KEYS), want);
    }

    #[test]
    fn only_small_documents_of_old_agents_are_translated() {
        let translate = |document: Json| translate_old_document(document.to_string().as_bytes(), ORDER_KEYS);
        assert_eq!(translate(json!({"sentence": "a"})), Some(json!({"message": "a"})));
        for other in [
            json!({"sentence": "a", "message": "b"}),
            json!({"number": 1}),
            json!([]),
            json!({"sentence": "a", "more": vec![json!({}); MAX_OBJECTS]}),
            json!({"sentence": "a", "more": vec![0; MAX_VALUES]}),
        ] {
            assert_eq!(translate(other), None);
        }
    }
}
