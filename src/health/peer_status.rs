//! The parts of the status document that an agent reads from its peers.
//!
//! A peer may have another release. Each part is parsed alone, so that no other key or value can hide it. If a peer's
//! announced stop were missed, two nodes could stop at the same time during an upgrade.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::base::reporting::BoundedText;
use crate::deprecated::STATUS_KEYS;
use crate::health::snapshot::StatusApiVersion;
use crate::health::status_document::{DocumentError, from_json_bytes};
use crate::pki::Fingerprint;
use crate::quorum::{PeerShutdownPhase, QuorumEvaluation};

/// What an agent needs from a peer before its own node stops.
#[derive(Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub shutdown: PeerShutdownPhase,
    /// `None` as well if it cannot be read.
    pub quorum: Option<QuorumEvaluation>,
}

/// What an agent needs to know of a peer's certificate in a CA rotation.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct PeerCertificate {
    pub name: BoundedText,
    pub trust: PeerTrust,
}

/// These fields of [`TrustSnapshot`](crate::health::snapshot::TrustSnapshot).
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerTrust {
    pub loaded_anchors: Vec<Fingerprint>,
    pub needed_anchors: Option<Vec<Fingerprint>>,
}

#[derive(Deserialize)]
struct StopField<T> {
    stop: T,
}

/// The times are by the peer's clock, so only their presence matters.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StopTimes {
    announced_at: Option<IgnoredAny>,
    released_at: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct QuorumField {
    quorum: Option<QuorumEvaluation>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "the version is only validated")]
struct CertificatesField {
    api_version: StatusApiVersion,
    certificates: Vec<PeerCertificate>,
}

/// Accepts every JSON object that has the key `stop`.
pub fn parse_peer_status(bytes: &[u8]) -> Result<PeerStatus, DocumentError> {
    let shutdown = match from_json_bytes::<StopField<Option<StopTimes>>>(bytes, &[]).map(|field| field.stop) {
        Ok(Some(StopTimes { released_at: Some(_), .. })) => PeerShutdownPhase::Released,
        Ok(Some(StopTimes { announced_at: Some(_), .. })) => PeerShutdownPhase::Announced,
        Ok(Some(_)) => PeerShutdownPhase::NotAnnounced,
        Ok(None) => require_stop_key(bytes).map(|()| PeerShutdownPhase::NotAnnounced)?,
        // A stop in an unknown format counts as one in progress.
        Err(_) => require_stop_key(bytes).map(|()| PeerShutdownPhase::Released)?,
    };
    let quorum = from_json_bytes(bytes, STATUS_KEYS).ok().and_then(|QuorumField { quorum }| quorum);
    Ok(PeerStatus { shutdown, quorum })
}

/// An error makes a CA rotation wait for this peer.
pub fn parse_certificates(bytes: &[u8]) -> Result<Vec<PeerCertificate>, DocumentError> {
    from_json_bytes(bytes, STATUS_KEYS).map(|CertificatesField { certificates, .. }| certificates)
}

fn require_stop_key(bytes: &[u8]) -> Result<(), DocumentError> {
    from_json_bytes::<StopField<IgnoredAny>>(bytes, &[]).map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::health::testing::full_snapshot;
    use crate::quorum::QuorumState;

    const OLD_STATUS: &[u8] = include_bytes!("../../tests/releases/3f19185/running-status.json");

    fn with_value(pointer: &str, value: Json) -> Vec<u8> {
        let mut document = json!(full_snapshot());
        *document.pointer_mut(pointer).unwrap() = value;
        document.to_string().into_bytes()
    }

    #[test]
    fn no_other_value_hides_that_a_peer_stops() {
        let document = json!(full_snapshot());
        let others = document.as_object().unwrap().keys().filter(|key| *key != "stop").map(|key| format!("/{key}"));
        let inside = ["blockers", "notes", "observedAt", "announcedAt"].map(|key| format!("/stop/{key}"));
        for pointer in others.chain(inside) {
            let status = parse_peer_status(&with_value(&pointer, json!({"newer": [1]}))).unwrap();
            assert_eq!(status.shutdown, PeerShutdownPhase::Announced, "{pointer}");
        }
    }

    #[test]
    fn only_the_key_stop_is_needed() {
        for (document, want) in [
            (r#"{"stop": null}"#, Some(PeerShutdownPhase::NotAnnounced)),
            (r#"{"stop": {"announcedAt": null, "releasedAt": null}}"#, Some(PeerShutdownPhase::NotAnnounced)),
            (r#"{"stop": {"announcedAt": 1}}"#, Some(PeerShutdownPhase::Announced)),
            (r#"{"stop": {"announcedAt": 1, "releasedAt": 2}}"#, Some(PeerShutdownPhase::Released)),
            (r#"{"stop": "soon"}"#, Some(PeerShutdownPhase::Released)),
            ("{}", None),
            ("not JSON", None),
        ] {
            assert_eq!(parse_peer_status(document.as_bytes()).ok().map(|status| status.shutdown), want, "{document}");
        }
    }

    #[test]
    fn quorum_is_read_if_that_is_possible() {
        let state = |bytes: &[u8]| parse_peer_status(bytes).unwrap().quorum.map(|quorum| quorum.state);
        assert_eq!(state(&with_value("/certificates", json!(7))), Some(QuorumState::Degraded));
        assert_eq!(state(&with_value("/quorum/state", json!("Newer"))), Some(QuorumState::Unknown));
        assert_eq!(state(&with_value("/quorum/voters", json!(7))), None);
    }

    #[test]
    fn trust_is_read_alone_and_never_guessed() {
        let want = full_snapshot().certificates.remove(0).trust.loaded_anchors;
        for pointer in ["/quorum", "/channels", "/certificates/0/phase", "/certificates/0/trust/stage"] {
            let certificates = parse_certificates(&with_value(pointer, json!(7))).unwrap();
            assert_eq!(certificates[0].trust.loaded_anchors, want, "{pointer}");
        }
        for pointer in ["/apiVersion", "/certificates/0/trust/loadedAnchors/0", "/certificates/0/trust/neededAnchors"] {
            assert!(parse_certificates(&with_value(pointer, json!("newer"))).is_err(), "{pointer}");
        }
    }

    #[test]
    fn stop_quorum_and_trust_of_3f19185_are_read() {
        let status = parse_peer_status(OLD_STATUS).unwrap();
        assert_eq!(status.shutdown, PeerShutdownPhase::Announced);
        assert_eq!(status.quorum.unwrap().spare_voters, Some(0));
        let current = json!(full_snapshot()).to_string();
        assert_eq!(parse_certificates(OLD_STATUS).unwrap(), parse_certificates(current.as_bytes()).unwrap());
    }
}
