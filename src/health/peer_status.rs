//! The parts of the status document that an agent reads from its peers.
//!
//! A peer may have another release. Each part is parsed alone, so that no other key or value can hide it. If a peer's
//! announced stop were missed, two nodes could stop at the same time during an upgrade.

use std::time::{Duration, SystemTime};

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::base::Reason;
use crate::base::reporting::{BoundedText, open_enum};
use crate::health::snapshot::{Snapshot, StatusApiVersion};
use crate::health::status_document::{DocumentError, from_json_bytes};
use crate::kafka::{ClusterId, NodeId};
use crate::pki::Fingerprint;
use crate::quorum::{BrokerEvaluation, PeerLink, PeerShutdownPhase, QuorumEvaluation, QuorumState, VitalSigns};

/// What an agent needs from a peer before its own node stops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerStatus {
    pub shutdown: PeerShutdownPhase,
    /// This and the next two are `None` as well if they cannot be read.
    pub node_id: Option<NodeId>,
    pub quorum: Option<QuorumEvaluation>,
    pub broker: Option<BrokerEvaluation>,
    pub vitals: VitalSigns,
    /// The nodes that the peer cannot reach, although they may be running.
    pub broken_links: Vec<PeerLink>,
    /// Whether the peer has the condition `MetadataLost`.
    pub reports_loss: bool,
    pub awaited_trust: Vec<AwaitedTrust>,
    /// See [`Snapshot::silent_listener`].
    pub silent_listener: Option<BoundedText>,
}

/// A peer has a leaf of a new CA for this certificate, and waits until this pod trusts that CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitedTrust {
    pub certificate: BoundedText,
    pub pod: BoundedText,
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
    #[serde(default)]
    pub anchors: Vec<PeerAnchor>,
    pub loaded_anchors: Vec<Fingerprint>,
    pub needed_anchors: Option<Vec<Fingerprint>>,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct PeerAnchor {
    pub fingerprint: Fingerprint,
}

/// What an agent has observed of the formation of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormationReport {
    pub cluster_id: ClusterId,
    /// Whether it has ever observed a leader.
    pub has_leader: bool,
    /// Also true if the agent has started without a leader, and its disk or its settings show that there was one.
    pub has_formed: bool,
    /// Since its disk was formatted as that of a new cluster. An age does not depend on the difference of two clocks.
    pub new_disk_age: Option<Duration>,
    /// Whether its metadata log may have records. A new pod would then start without a check of its disk.
    pub is_disk_used: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FormationFields {
    node: ClusterIdField,
    new_disk_age_ms: Option<u64>,
    #[serde(default)]
    had_records: bool,
    quorum: Option<LeaderField>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClusterIdField {
    cluster_id: ClusterId,
}

#[derive(Deserialize)]
struct LeaderField {
    leader: Option<NodeId>,
    #[serde(default, with = "open_enum")]
    state: QuorumState,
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
struct VitalsField {
    vitals: VitalSigns,
}

#[derive(Deserialize)]
struct BrokerField {
    broker: Option<BrokerEvaluation>,
}

#[derive(Deserialize)]
struct PeersField {
    peers: Vec<PeerLink>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LossField {
    metadata_lost: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AwaitedTrustField {
    awaited_trust: Vec<AwaitedTrust>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SilentListenerField {
    silent_listener: Option<BoundedText>,
}

#[derive(Deserialize)]
struct NodeField {
    node: NodeIdField,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NodeIdField {
    node_id: NodeId,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "the version is only validated")]
struct CertificatesField {
    api_version: StatusApiVersion,
    certificates: Vec<PeerCertificate>,
}

/// A peer that reaches no node would otherwise cost each agent memory for the whole cluster.
const MAX_BROKEN_LINKS: usize = 8;

/// Further pods are named when these trust the new CA.
const MAX_AWAITED_PODS: usize = 8;

/// The keys of the status document that [`parse_peer_status`] and [`parse_formation`] read. Their size does not depend on
/// the number of brokers.
pub fn render_peer_status(snapshot: &Snapshot, now: SystemTime) -> String {
    let new_disk_age = snapshot.formatted_as_new_at.and_then(|at| now.duration_since(at).ok());
    let Snapshot { node, quorum, broker, stop, peers, vitals, .. } = snapshot;
    let peers = broken_links(peers);
    let node = json!({"nodeId": node.node_id, "clusterId": node.cluster_id});
    let is_lost = snapshot.conditions.iter().any(|condition| condition.reason == Reason::MetadataLost);
    json!({
        "node": node,
        "newDiskAgeMs": new_disk_age.and_then(|age| u64::try_from(age.as_millis()).ok()),
        "hadRecords": snapshot.had_records,
        "quorum": quorum,
        "broker": broker,
        "stop": stop,
        "vitals": vitals,
        "peers": peers,
        "metadataLost": is_lost,
        "awaitedTrust": awaited_trust(snapshot),
        "silentListener": snapshot.silent_listener(),
    })
    .to_string()
}

pub fn parse_formation(bytes: &[u8]) -> Result<FormationReport, DocumentError> {
    let FormationFields { node, quorum, new_disk_age_ms, had_records } = from_json_bytes(bytes)?;
    let has_leader = quorum.as_ref().is_some_and(|quorum| quorum.leader.is_some());
    let has_lost_leader =
        quorum.is_some_and(|quorum| matches!(quorum.state, QuorumState::MajorityLost | QuorumState::Leaderless));
    let new_disk_age = new_disk_age_ms.map(Duration::from_millis);
    Ok(FormationReport {
        cluster_id: node.cluster_id,
        has_leader,
        has_formed: has_leader || has_lost_leader,
        new_disk_age,
        is_disk_used: has_leader || had_records,
    })
}

/// Accepts every JSON object that has the key `stop`.
pub fn parse_peer_status(bytes: &[u8]) -> Result<PeerStatus, DocumentError> {
    let shutdown = match from_json_bytes::<StopField<Option<StopTimes>>>(bytes).map(|field| field.stop) {
        Ok(Some(StopTimes { released_at: Some(_), .. })) => PeerShutdownPhase::Released,
        Ok(Some(StopTimes { announced_at: Some(_), .. })) => PeerShutdownPhase::Announced,
        Ok(Some(_)) => PeerShutdownPhase::NotAnnounced,
        Ok(None) => require_stop_key(bytes).map(|()| PeerShutdownPhase::NotAnnounced)?,
        // A stop in an unknown format counts as one in progress.
        Err(_) => require_stop_key(bytes).map(|()| PeerShutdownPhase::Released)?,
    };
    let quorum = from_json_bytes(bytes).ok().and_then(|QuorumField { quorum }| quorum);
    let broker = from_json_bytes(bytes).ok().and_then(|BrokerField { broker }| broker);
    let vitals = from_json_bytes(bytes).map(|VitalsField { vitals }| vitals).unwrap_or_default();
    let node_id = from_json_bytes(bytes).ok().map(|NodeField { node }| node.node_id);
    let links = from_json_bytes(bytes).map(|PeersField { peers }| peers).unwrap_or_default();
    let reports_loss = from_json_bytes(bytes).is_ok_and(|LossField { metadata_lost }| metadata_lost);
    let awaited = from_json_bytes(bytes).map(|AwaitedTrustField { awaited_trust }| awaited_trust);
    let awaited_trust = awaited.into_iter().flatten().take(MAX_AWAITED_PODS).collect();
    Ok(PeerStatus {
        shutdown,
        node_id,
        quorum,
        broker,
        vitals,
        broken_links: broken_links(&links),
        reports_loss,
        awaited_trust,
        silent_listener: from_json_bytes(bytes).ok().and_then(|field: SilentListenerField| field.silent_listener),
    })
}

fn awaited_trust(snapshot: &Snapshot) -> Vec<AwaitedTrust> {
    let mut awaited = Vec::new();
    for certificate in snapshot.certificates.iter().filter(|one| one.trust.stage == Reason::NewCaNotTrusted) {
        for pod in &certificate.trust.waits_for {
            awaited.push(AwaitedTrust { certificate: certificate.name.clone(), pod: pod.clone() });
        }
    }
    awaited.truncate(MAX_AWAITED_PODS);
    awaited
}

fn broken_links(links: &[PeerLink]) -> Vec<PeerLink> {
    links.iter().filter(|link| link.is_broken_connection()).take(MAX_BROKEN_LINKS).cloned().collect()
}

/// An error makes a CA rotation wait for this peer.
pub fn parse_certificates(bytes: &[u8]) -> Result<Vec<PeerCertificate>, DocumentError> {
    from_json_bytes(bytes).map(|CertificatesField { certificates, .. }| certificates)
}

fn require_stop_key(bytes: &[u8]) -> Result<(), DocumentError> {
    from_json_bytes::<StopField<IgnoredAny>>(bytes).map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::base::Reason;
    use crate::health::testing::full_snapshot;
    use crate::quorum::QuorumState;
    use crate::quorum::testing::{failed_link, node};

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
    fn short_status_tells_a_peer_the_same_as_the_whole_one() {
        let mut snapshot = full_snapshot();
        snapshot.peers = (0..100).map(|id| PeerLink::reached(node(id), Some([10, 0, 0, 1].into()))).collect();
        snapshot.peers[7] = failed_link(7, Reason::PeerUnreachable);
        snapshot.peers[8] = failed_link(8, Reason::KafkaNotRunning);
        let short = render_peer_status(&snapshot, snapshot.taken_at);
        let status = parse_peer_status(short.as_bytes()).unwrap();
        assert_eq!(status, parse_peer_status(json!(snapshot).to_string().as_bytes()).unwrap());
        assert_eq!((status.node_id, status.broker), (Some(node(0)), snapshot.broker));
        assert_eq!(status.broken_links, [snapshot.peers[7].clone()]);
        assert!(short.len() < 2_000, "{short}");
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
}
