//! The status document, which `/v1/status` serves: the snapshot as JSON, written and parsed.
//!
//! A document from a peer has a bounded size. The peer may be newer, so unknown keys are ignored, and an unknown value
//! of an enum is read as one that permits nothing. An invalid fingerprint or date is an error, never a default.
//! To see an announced stop in an unreadable status, agents read only `.stop.announcedAt` and `.stop.releasedAt`.

use std::time::SystemTime;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::base::reporting::{BoundedText, json_format, rfc3339};
use crate::health::order::OrderStatus;
use crate::health::snapshot::Snapshot;
use crate::quorum::StopDecision;
use crate::state::LogEnds;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DocumentError(String);

/// Fifty events and fifty orders with the longest messages in four-byte characters take 250 KB; certificates the rest.
pub const MAX_BYTES: usize = 1024 * 1024;

/// What a client needs from the output of [`render_stop`] and [`render_removal`].
#[derive(Deserialize)]
struct StopVerdict {
    safe: bool,
    message: BoundedText,
}

/// The output of [`render_stop`] with its details.
#[derive(Debug, Deserialize)]
pub struct StopReport {
    pub safe: bool,
    pub message: BoundedText,
    pub stop: Option<StopDecision>,
    /// The time of the response, by the clock that the times in `stop` are from.
    #[serde(default, with = "json_format")]
    pub at: Option<SystemTime>,
}

pub fn render_document(document: &impl Serialize) -> String {
    // All keys are strings and all values can be represented in JSON, so this cannot fail.
    serde_json::to_string_pretty(document).unwrap_or_default() + "\n"
}

/// Renders whether this node can be stopped safely, with a message and the details.
pub fn render_stop(safe: bool, message: &str, stop: Option<&StopDecision>) -> String {
    render_stop_at(safe, message, stop, None)
}

/// The same with the time of the response.
pub fn render_stop_at(safe: bool, message: &str, stop: Option<&StopDecision>, at: Option<SystemTime>) -> String {
    let at = at.map(|at| rfc3339(at).to_string());
    let document = json!({"safe": safe, "message": BoundedText::new(message), "stop": stop, "at": at});
    render_document(&document)
}

/// Renders whether this node can be removed. It has no details, because the webhook reads only a short response.
pub fn render_removal(safe: bool, message: &str) -> String {
    render_document(&json!({"safe": safe, "message": BoundedText::new(message), "stop": null}))
}

pub fn parse_status(bytes: &[u8]) -> Result<Snapshot, DocumentError> {
    from_json_bytes(bytes)
}

pub fn parse_order(bytes: &[u8]) -> Result<OrderStatus, DocumentError> {
    from_json_bytes(bytes)
}

/// Parses the output of [`render_stop`] or [`render_removal`]. The inner error is the reason why the node must stay.
pub fn parse_stop(bytes: &[u8]) -> Result<Result<(), BoundedText>, DocumentError> {
    let StopVerdict { safe, message } = from_json_bytes(bytes)?;
    Ok(if safe { Ok(()) } else { Err(message) })
}

pub fn parse_stop_report(bytes: &[u8]) -> Result<StopReport, DocumentError> {
    from_json_bytes(bytes)
}

pub fn render_log_ends(snapshot: &Snapshot) -> String {
    let cluster_id = snapshot.node.cluster_id.as_ref().map(ToString::to_string).unwrap_or_default();
    LogEnds::new(cluster_id, snapshot.log_ends.clone()).encode()
}

pub fn parse_log_ends(bytes: &[u8]) -> Result<LogEnds, DocumentError> {
    LogEnds::decode(bytes).map_err(DocumentError)
}

pub(crate) fn from_json_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DocumentError> {
    let size = bytes.len();
    if size > MAX_BYTES {
        return Err(DocumentError(format!("the status document has {size} bytes, expected at most {MAX_BYTES}")));
    }
    serde_json::from_slice(bytes).map_err(|error| {
        let error = BoundedText::new(error);
        DocumentError(format!("not a status document of version kraftlet.dev/v1: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::full_snapshot;

    #[test]
    fn snapshot_round_trips() {
        let snapshot = full_snapshot();
        assert_eq!(render_document(&snapshot), include_str!("../../tests/fixtures/status.json"));
        assert_eq!(parse_status(render_document(&snapshot).as_bytes()).unwrap(), snapshot);
        for order in snapshot.orders.iter() {
            assert_eq!(parse_order(render_document(order).as_bytes()).unwrap(), *order);
        }
    }

    #[test]
    fn stop_document_round_trips() {
        assert_eq!(parse_stop(render_stop(true, "this node may stop", None).as_bytes()).unwrap(), Ok(()));
        let message = "PartitionsNotInSync: 3 partitions";
        let unsafe_stop = render_stop(false, message, full_snapshot().stop.as_ref());
        assert_eq!(parse_stop(unsafe_stop.as_bytes()).unwrap(), Err(BoundedText::new(message)));
        assert!(parse_stop(b"{}").is_err());
    }

    #[test]
    fn json_keys_and_formats_are_stable() {
        let json: serde_json::Value = serde_json::from_str(&render_document(&full_snapshot())).unwrap();
        for (pointer, want) in [
            ("/apiVersion", "kraftlet.dev/v1"),
            ("/at", "2027-01-15T08:01:00Z"),
            ("/node/roles", "broker,controller"),
            ("/agent/mode", "managed"),
            ("/agent/reload", "adminApi"),
            ("/certificates/0/phase", "Serving"),
            ("/certificates/0/lastRenewal/reason", "LeafRenewed"),
            ("/channels/0/status", "served"),
            ("/channels/1/restartNeededBy", "2027-01-15T08:01:50Z"),
            ("/conditions/0/deadline", "2027-01-15T08:01:50Z"),
            ("/conditions/0/remedy", "kubectl get pods -o wide"),
        ] {
            assert_eq!(json.pointer(pointer).and_then(|value| value.as_str()), Some(want), "{pointer}");
        }
        assert_eq!(json.pointer("/certificates/0/lastRenewal/durationMs"), Some(&1234.into()));
    }

    /// Parses the document after one replacement, and compares the result or a part of the error message.
    fn check(from: &str, to: &str, want: Result<(), &str>) {
        let text = render_document(&full_snapshot());
        assert!(text.contains(from), "{from}");
        match (parse_status(text.replacen(from, to, 1).as_bytes()), want) {
            (Ok(_), Ok(())) => {}
            (Err(error), Err(want)) => assert!(error.to_string().contains(want), "{error}"),
            (got, want) => panic!("{to}: {got:?}, want {want:?}"),
        }
    }

    #[test]
    fn verdict_is_read_whatever_its_details_are() {
        let newer = br#"{"safe": false, "message": "no", "stop": {"blockers": 7}, "newer": 1}"#;
        assert_eq!(parse_stop(newer).unwrap(), Err(BoundedText::new("no")));
        assert!(parse_stop(br#"{"safe": "probably", "message": ""}"#).is_err());
    }

    #[test]
    fn unknown_fields_are_ignored_and_known_are_checked() {
        check("\"pod\"", "\"unknown\": [{}, 7], \"pod\"", Ok(()));
        check("\"pod\"", "\"pot\"", Err("missing field `pod`"));
        check("kraftlet.dev/v1", "kraftlet.dev/v2", Err("unknown variant `kraftlet.dev/v2`"));
        check("\"nodeId\": 0", "\"nodeId\": -1", Err("node id \"-1\" is not a whole number"));
        check("\"Serving\"", "7", Err("invalid type: integer `7`"));
        check("2027-01-15T08:01:00Z", "tomorrow", Err("at line 3"));
        check(
            "9f91161f43433e49a6de6db680d79f60159f2e4ac9172621a12846428158440b",
            "5f3a",
            Err("expected a fingerprint of 64 lower-case hex digits"),
        );
        check(
            "\"TrustAnchorsCurrent\"",
            "\"not settled\"",
            Err("\"not settled\" is not a valid name, expected UpperCamelCase"),
        );
        check("\"durationMs\": 1234", "\"durationMs\": -1", Err("invalid value: integer `-1`"));
        check("\"restartPending\": true", "\"restartPending\": 7", Err("invalid type: integer `7`"));
        for optional in
            ["nextRenewalAt", "verifyDurationMs", "leader", "announcedAt", "changedKeys", "events", "orders"]
        {
            check(&format!("\"{optional}\":"), "\"unknown\":", Ok(()));
        }
        check("demo-0", "a\\u001b[2Jb", Ok(()));
    }

    #[test]
    fn malformed_documents_are_rejected() {
        for bytes in [
            vec![],
            b"\xff\xfe".to_vec(),
            b"[".repeat(MAX_BYTES),
            b"{\"node\":".repeat(1000),
            vec![b' '; MAX_BYTES + 1],
            b"{} {}".to_vec(),
        ] {
            let error = parse_status(&bytes).unwrap_err();
            assert!(error.to_string().len() < 1000, "{error}");
        }
        let text = render_document(&full_snapshot());
        for length in 0..text.len().saturating_sub(1) {
            assert!(parse_status(&text.as_bytes()[..length]).is_err(), "{length}");
        }
    }

    #[test]
    fn control_characters_of_a_peer_are_removed() {
        let text = render_document(&full_snapshot()).replace("demo-0", "a\\u001b[2Jb\\u0000");
        assert_eq!(parse_status(text.as_bytes()).unwrap().node.pod.as_str(), "a [2Jb ");
    }
}
