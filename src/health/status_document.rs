//! The status document, which `/v1/status` serves: the snapshot as JSON, written and parsed.
//!
//! A document from a peer has a bounded size. Unknown fields are ignored, because the peer may be newer. An invalid
//! name or date is an error, never a default, because CA rotation depends on these values.

use serde::{Deserialize, Serialize};

use crate::health::order::OrderStatus;
use crate::health::snapshot::{Snapshot, StatusApiVersion};
use crate::quorum::status::{QuorumEvaluation, StopDecision};
use crate::reporting::text::BoundedText;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DocumentError(String);

/// Fifty events and fifty orders with the longest messages in four-byte characters take 250 KB; certificates the rest.
pub const MAX_BYTES: usize = 1024 * 1024;

/// The part of the status that an agent needs from its peers.
#[derive(Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub stop: Option<StopDecision>,
    /// `None` as well if it has unknown names.
    pub quorum: Option<QuorumEvaluation>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "the version is only validated")]
struct StopField {
    api_version: StatusApiVersion,
    stop: Option<StopDecision>,
}

#[derive(Deserialize)]
struct QuorumField {
    quorum: Option<QuorumEvaluation>,
}

#[derive(Serialize, Deserialize)]
struct StopDocument {
    safe: bool,
    message: BoundedText,
    stop: Option<StopDecision>,
}

pub fn render(document: &impl Serialize) -> String {
    // All keys are strings and all values can be represented in JSON, so this cannot fail.
    serde_json::to_string_pretty(document).unwrap_or_default() + "\n"
}

/// Renders whether this node can be stopped safely, with a message and the details.
pub fn render_stop(safe: bool, message: &str, stop: Option<&StopDecision>) -> String {
    render(&StopDocument { safe, message: BoundedText::new(message), stop: stop.cloned() })
}

pub fn parse(bytes: &[u8]) -> Result<Snapshot, DocumentError> {
    from_json_bytes(bytes)
}

/// Parses what another agent needs to know before its node stops. The rest of the document may be of a newer kraftlet
/// with unknown names. If it were an error, two nodes could stop at the same time during an update.
pub fn parse_peer_status(bytes: &[u8]) -> Result<PeerStatus, DocumentError> {
    let StopField { stop, .. } = from_json_bytes(bytes)?;
    let quorum = from_json_bytes(bytes).ok().and_then(|QuorumField { quorum }| quorum);
    Ok(PeerStatus { stop, quorum })
}

pub fn parse_order(bytes: &[u8]) -> Result<OrderStatus, DocumentError> {
    from_json_bytes(bytes)
}

/// Parses the output of [`render_stop`]. The inner error is the reason why the node must not be stopped.
pub fn parse_stop(bytes: &[u8]) -> Result<Result<(), BoundedText>, DocumentError> {
    let StopDocument { safe, message, .. } = from_json_bytes(bytes)?;
    Ok(if safe { Ok(()) } else { Err(message) })
}

fn from_json_bytes<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, DocumentError> {
    let size = bytes.len();
    if size > MAX_BYTES {
        return Err(DocumentError(format!("the status document has {size} bytes; want at most {MAX_BYTES}")));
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
        assert_eq!(render(&snapshot), include_str!("../../tests/fixtures/status.json"));
        assert_eq!(parse(render(&snapshot).as_bytes()).unwrap(), snapshot);
        for order in snapshot.orders.iter() {
            assert_eq!(parse_order(render(order).as_bytes()).unwrap(), *order);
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
        let json: serde_json::Value = serde_json::from_str(&render(&full_snapshot())).unwrap();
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
        let text = render(&full_snapshot());
        assert!(text.contains(from), "{from}");
        match (parse(text.replacen(from, to, 1).as_bytes()), want) {
            (Ok(_), Ok(())) => {}
            (Err(error), Err(want)) => assert!(error.to_string().contains(want), "{error}"),
            (got, want) => panic!("{to}: {got:?}, want {want:?}"),
        }
    }

    #[test]
    fn newer_names_do_not_hide_that_a_peer_stops() {
        let Snapshot { stop, quorum, .. } = full_snapshot();
        assert!(stop.is_some() && quorum.is_some());
        let text = render(&full_snapshot());
        let newer = text.replacen("\"phase\": \"Serving\"", "\"phase\": \"Newer\"", 1);
        assert!(parse(newer.as_bytes()).is_err());
        assert_eq!(parse_peer_status(newer.as_bytes()).unwrap(), PeerStatus { stop: stop.clone(), quorum });
        let newer = text.replacen("\"state\": \"Degraded\"", "\"state\": \"Newer\"", 1);
        assert_eq!(parse_peer_status(newer.as_bytes()).unwrap(), PeerStatus { stop, quorum: None });
        assert!(parse_peer_status(b"{}").is_err());
    }

    #[test]
    fn unknown_fields_are_ignored_and_known_are_checked() {
        check("\"pod\"", "\"unknown\": [{}, 7], \"pod\"", Ok(()));
        check("\"pod\"", "\"pot\"", Err("missing field `pod`"));
        check("kraftlet.dev/v1", "kraftlet.dev/v2", Err("unknown variant `kraftlet.dev/v2`"));
        check("\"nodeId\": 0", "\"nodeId\": -1", Err("node id \"-1\" is not a whole number"));
        check("broker,controller", "broker,broker", Err("\"broker,broker\" is unknown; want one of broker controller"));
        check("adminApi", "magic", Err("\"magic\" is unknown; want one of engine adminApi"));
        check("\"Serving\"", "\"Sleeping\"", Err("\"Sleeping\" is unknown; want one of Serving Fetching"));
        check("2027-01-15T08:01:00Z", "tomorrow", Err("at line 3"));
        check(
            "9f91161f43433e49a6de6db680d79f60159f2e4ac9172621a12846428158440b",
            "5f3a",
            Err("a fingerprint has 64 hex digits in lower case"),
        );
        check(
            "\"TrustAnchorsCurrent\"",
            "\"not settled\"",
            Err("\"not settled\" is not a valid name; want UpperCamelCase"),
        );
        check("\"durationMs\": 1234", "\"durationMs\": -1", Err("invalid value: integer `-1`"));
        check("\"restartPending\": true", "\"restartPending\": 7", Err("invalid type: integer `7`"));
        for optional in ["nextRenewalAt", "verifyDurationMs", "leader", "announcedAt", "changedKeys"] {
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
            let error = parse(&bytes).unwrap_err();
            assert!(error.to_string().len() < 1000, "{error}");
        }
        let text = render(&full_snapshot());
        for length in 0..text.len().saturating_sub(1) {
            assert!(parse(&text.as_bytes()[..length]).is_err(), "{length}");
        }
    }

    #[test]
    fn control_characters_of_a_peer_are_removed() {
        let text = render(&full_snapshot()).replace("demo-0", "a\\u001b[2Jb\\u0000");
        assert_eq!(parse(text.as_bytes()).unwrap().node.pod.as_str(), "a [2Jb ");
    }
}
