//! What is unknown permits nothing: every verdict that permits something, against every kind of missing knowledge.

mod agent;
mod blind_agent;
mod changes;

use std::time::SystemTime;

use kraftlet::agent_api::AgentError;
use kraftlet::health::{PrestopWait, ProbeResult, Snapshot};
use kraftlet::kubernetes::ApiError;
use kraftlet::operations::membership;
use kraftlet::plugin::ObservedPod;
use kraftlet::{agent_api, health, plugin};
use serde_json::json;

use crate::unknown::agent::{Source, TestNode, failed_status, snapshot};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gap {
    Missing,
    Stale,
    /// The clock was set back after the observation.
    FromFuture,
    Partial,
    Unauthorised,
    TooLarge,
    Unreadable,
}

const GAPS: [Gap; 7] =
    [Gap::Missing, Gap::Stale, Gap::FromFuture, Gap::Partial, Gap::Unauthorised, Gap::TooLarge, Gap::Unreadable];

/// The error is the cause of a refusal.
type Verdict = Result<(), String>;

/// A verdict, how it is reached with a gap or without, and a part of its cause for each of [`GAPS`].
type Row = (&'static str, fn(Option<Gap>) -> Verdict, [&'static str; 7]);

/// The input of the verdict cannot express this gap: it has no time, or a failed query is the same as a missing one.
const NONE: &str = "-";

#[test]
fn only_complete_knowledge_permits() {
    use Source::{Partitions, Peer, Quorum};
    use TestNode::{Combined, Controller, DrainedBroker, RemovedController};
    const OLD: &str = "s ago, expected at most 30 s";
    const FUTURE: &str = "s in the future, expected at most 30 s";
    const HIDDEN: &str = "controllers that this agent cannot query";
    const REJECTED: &str = "rejecting this agent";
    const NO_LEADER: &str = "no leader has reported recently";
    const NO_ISR: &str = "IsrNotObserved";
    const FAILED: &str = "the read has failed";
    const NO_PEER: &str = "PeerStatusUnknown: it is unknown whether node 2 is about to stop: node-2 did not respond";
    const NOT_APPLIED: &str = "MetadataNotApplied";
    const NO_BROKER: &str = "broker: Unknown";
    const NO_STATUS: &str = "only a leader reports this status";
    const NOT_RECENT: &str = "QuorumUnknown: the quorum was not observed in the last 30";
    const LARGE: &str = "expected at most 1048576";
    const INVALID: &str = "not a status document";
    #[rustfmt::skip]
    let table: [Row; 22] = [
        ("a controller is ready", |gap| ready(snapshot(Controller, Quorum, gap)),
            ["QuorumNotObserved", OLD, FUTURE, HIDDEN, REJECTED, REJECTED, REJECTED]),
        ("a broker is ready", |gap| ready(snapshot(Combined, Quorum, gap)),
            ["QuorumNotObserved", OLD, FUTURE, NO_BROKER, NO_BROKER, NO_BROKER, NO_BROKER]),
        ("started", agent::started, [NOT_APPLIED, NOT_APPLIED, NOT_APPLIED, NONE, NOT_APPLIED, NOT_APPLIED, NOT_APPLIED]),
        ("safe to stop, by the quorum", |gap| safe_to_stop(snapshot(Controller, Quorum, gap)),
            ["QuorumNotObserved", OLD, FUTURE, HIDDEN, REJECTED, REJECTED, REJECTED]),
        ("safe to stop, while no leader was observed", agent::safe_to_stop_while_forming,
            ["QuorumUnknown", NOT_RECENT, NOT_RECENT, "QuorumUnknown", REJECTED, REJECTED, REJECTED]),
        ("safe to stop, by the partitions", |gap| safe_to_stop(snapshot(Combined, Partitions, gap)),
            [NO_ISR, NO_ISR, NO_ISR, FAILED, "QuorumNotObservable: the partitions cannot be observed", FAILED, FAILED]),
        ("safe to stop, by the peers", |gap| safe_to_stop(snapshot(Combined, Peer, gap)),
            [NO_PEER, NO_PEER, "PeerNotQueried", "missing field `stop`", "refused the request", LARGE, INVALID]),
        ("preStop, by the quorum", |gap| released(snapshot(Controller, Quorum, gap)),
            ["QuorumNotObserved", NOT_RECENT, NOT_RECENT, HIDDEN, REJECTED, REJECTED, REJECTED]),
        ("preStop, by the peers", |gap| released(snapshot(Combined, Peer, gap)),
            [NO_PEER, NO_PEER, "PeerNotQueried", "missing field `stop`", "refused the request", LARGE, INVALID]),
        ("a controller is safe to remove", |gap| safe_to_remove(snapshot(RemovedController, Quorum, gap)),
            [NO_LEADER; 7]),
        ("a broker is safe to remove", |gap| safe_to_remove(snapshot(DrainedBroker, Partitions, gap)),
            [NO_ISR, NO_ISR, NO_ISR, FAILED, NO_ISR, FAILED, FAILED]),
        ("a node is healthy", |gap| healthy(snapshot(Combined, Quorum, gap)),
            ["QuorumNotObserved", OLD, FUTURE, "QuorumUnknown", "QuorumUnknown", "QuorumUnknown", "QuorumUnknown"]),
        ("a cluster is healthy", cluster_is_healthy,
            ["did not respond", OLD, FUTURE, "etcd is away", "statefulsets is forbidden", LARGE, INVALID]),
        ("restart continues, by the quorum", |gap| restarted(Ok(snapshot(Combined, Quorum, gap))),
            ["has not observed the quorum", OLD, FUTURE, HIDDEN, REJECTED, REJECTED, REJECTED]),
        ("restart continues, by the status", |gap| restarted(fetched_status(gap)),
            ["did not respond", OLD, FUTURE, "missing field", "refused the request", LARGE, INVALID]),
        ("scale continues", |gap| membership::check_member(&snapshot(Controller, Quorum, gap)),
            ["has not been observed yet", OLD, FUTURE, NO_STATUS, NO_STATUS, NO_STATUS, NO_STATUS]),
        ("a voter is added", changes::voter_is_added,
            ["must follow the leader", "must follow the leader", "not committed", "not committed", NONE, NONE, NONE]),
        ("features are finalized", changes::features_are_finalized,
            ["metadata.version is", NONE, NONE, "needs a newer Kafka on demo-1", NONE, NONE, NONE]),
        ("a leaf of the new CA is installed", changes::new_leaf_is_installed,
            ["not known to be trusted by demo-1", "not known to be trusted", NONE, "not known to be trusted", NONE, NONE, NONE]),
        ("the old CA is removed", changes::old_ca_is_removed,
            ["may still be needed by demo-1", "may still be needed", NONE, "may still be needed", NONE, NONE, NONE]),
        ("a controller's empty disk is formatted", changes::controller_is_formatted,
            ["none was queried", "has not fetched since", "has not fetched since", "waiting for a high watermark", "denied", NONE, NONE]),
        ("a broker's empty disk is formatted", changes::broker_is_formatted,
            ["no broker responds", "no controller reports a leader", NONE, "but that leader does not respond", NONE, NONE, NONE]),
    ];
    let mut failures = Vec::new();
    for (verdict, decide, causes) in table {
        if let Err(cause) = decide(None) {
            failures.push(format!("{verdict}: refused with complete knowledge: {cause}"));
        }
        for (gap, want) in GAPS.into_iter().zip(causes).filter(|(_, want)| *want != NONE) {
            match decide(Some(gap)) {
                Ok(()) => failures.push(format!("{verdict}: permitted with {gap:?}")),
                Err(cause) if !cause.contains(want) => {
                    failures.push(format!("{verdict}, {gap:?}: {cause}; want {want}"))
                }
                Err(_) => {}
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn verdict_of(result: &ProbeResult) -> Verdict {
    if result.passes() { Ok(()) } else { Err(result.brief()) }
}

fn ready(snapshot: Snapshot) -> Verdict {
    verdict_of(&health::readyz(&snapshot, snapshot.taken_at))
}

fn safe_to_stop(snapshot: Snapshot) -> Verdict {
    verdict_of(&health::safe_to_stop(&snapshot, snapshot.taken_at))
}

fn safe_to_remove(snapshot: Snapshot) -> Verdict {
    verdict_of(&health::safe_to_remove(&snapshot, snapshot.taken_at))
}

fn released(snapshot: Snapshot) -> Verdict {
    let (is_safe, message) = health::prestop_outcome(PrestopWait::Released, snapshot.stop.as_ref());
    if is_safe { Ok(()) } else { Err(message) }
}

fn healthy(snapshot: Snapshot) -> Verdict {
    let (health, causes) = snapshot.health_and_causes(snapshot.taken_at);
    if health.is_healthy() { Ok(()) } else { Err(causes.join(", ")) }
}

/// What the plugin gets from the agent of a combined node.
fn fetched_status(gap: Option<Gap>) -> Result<Snapshot, AgentError> {
    match gap {
        None | Some(Gap::Stale | Gap::FromFuture) => Ok(snapshot(TestNode::Combined, Source::Quorum, gap)),
        Some(gap) => Err(failed_status(gap, health::parse_status)),
    }
}

fn cluster_is_healthy(gap: Option<Gap>) -> Verdict {
    let (status, missing) = match gap {
        Some(Gap::Partial) => (fetched_status(None), Err(ApiError::from_response(500, b"etcd is away"))),
        Some(Gap::Unauthorised) => {
            (fetched_status(None), Err(ApiError::from_response(403, b"statefulsets is forbidden")))
        }
        gap => (fetched_status(gap), Ok(Vec::new())),
    };
    let broker = Ok(snapshot(TestNode::DrainedBroker, Source::Quorum, None));
    let nodes = [("demo-0", &status), ("demo-3", &broker)];
    let (health, causes) = agent_api::evaluate_cluster(nodes.into_iter(), Some(&missing), SystemTime::now());
    if health.is_healthy() { Ok(()) } else { Err(format!("{causes:?}")) }
}

fn restarted(status: Result<Snapshot, AgentError>) -> Verdict {
    let pod = json!({
        "metadata": {"name": "demo-0", "uid": "new"},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let status = status.map_err(|error| kraftlet::base::error_chain(&error));
    let found = ObservedPod { pod: serde_json::from_value(pod).unwrap(), status };
    plugin::check_restarted(&found, "old", false, SystemTime::now())
}
