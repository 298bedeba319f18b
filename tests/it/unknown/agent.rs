//! An agent that has observed a healthy cluster for 70 s, with a gap in one source.

use std::net::Ipv4Addr;
use std::ops::{Add, Sub};
use std::time::{Duration, SystemTime};

use kraftlet::agent_api::AgentError;
use kraftlet::base::reporting::BoundedText;
use kraftlet::base::{ClockStep, SteadyTime, steady_now};
use kraftlet::cluster::{ProcessRoles, QuorumKind};
use kraftlet::health;
use kraftlet::health::{DocumentError, MAX_BYTES, Snapshot};
use kraftlet::kafka::{Endpoint, NodeId, QuorumInfo, ReplicaState, Uuid};
use kraftlet::quorum::{
    AccessObstacles, BrokerObservation, BrokerPartitions, ControllerEndpoint, ControllerResponse, FETCH_TIMEOUT,
    JudgedPeers, LogDir, LogDirLock, NO_OP_INTERVAL, NodeConfig, NodeSelfReport, OwnListenerObservation, PeerFailures,
    PeerObservation, PeerRound, ProgressState, QueriedController, QuorumEvaluator, QuorumObservation, QuorumPoller,
    SESSION_TIMEOUT, StartupTracker, StopInputs, quorum_conditions,
};
use kraftlet::sidecar::{AgentResponse, PeerReports};
use tokio::net::TcpListener;

use crate::support::agent_server::healthy_snapshot;
use crate::support::fake_kafka;
use crate::support::fake_kafka::{FakeListener, LONG_TIMEOUT};
use crate::unknown::{Gap, Verdict, safe_to_stop, verdict_of};

/// The voters are 1, 2 and 3, and 3 leads.
#[derive(Debug, Clone, Copy)]
pub(super) enum TestNode {
    Controller,
    Combined,
    RemovedController,
    DrainedBroker,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Quorum,
    Partitions,
    Peer,
}

/// Longer than a quorum may be without a leader.
const SECONDS: u64 = 70;

pub(super) fn node(id: u8) -> NodeId {
    NodeId::try_from(i32::from(id)).unwrap()
}

/// The response of leader 3 in this second. Node 4 is an observer.
pub(super) fn leader_response(second: u64) -> QuorumInfo {
    let second = i64::try_from(second).unwrap();
    let replica = |id| ReplicaState {
        replica_id: node(id),
        directory_id: Some(Uuid([100 + id; 16])),
        log_end_offset: Some(100 + second),
        last_fetch_timestamp_ms: Some(1_000_000 + 1000 * second),
        last_caught_up_timestamp_ms: Some(1_000_000 + 1000 * second),
    };
    QuorumInfo {
        leader_id: Some(node(3)),
        leader_epoch: 7,
        high_watermark: Some(100 + second),
        voters: [1, 2, 3].map(replica).into(),
        observers: vec![replica(4)],
        voter_hosts: Vec::new(),
    }
}

pub(super) fn snapshot(own: TestNode, source: Source, gap: Option<Gap>) -> Snapshot {
    let gap_in = |wanted| gap.filter(|_| source == wanted);
    let now = steady_now();
    let mut evaluator = QuorumEvaluator::new(config(own));
    if gap_in(Source::Quorum) != Some(Gap::Missing) {
        observe(&mut evaluator, gap_in(Source::Quorum), now, |second| {
            vec![
                ControllerResponse::NotLeader,
                ControllerResponse::NotQueried,
                ControllerResponse::Leader(leader_response(second)),
            ]
        });
    }
    match gap_in(Source::Partitions) {
        Some(Gap::Missing) => {}
        Some(Gap::Unauthorised) => {
            evaluator.access = Some(AccessObstacles { controllers: None, broker: Some("no login".to_owned()) });
        }
        Some(gap @ (Gap::Partial | Gap::TooLarge | Gap::Unreadable)) => {
            // An earlier read was complete, and is still recent.
            evaluator.record_partitions(BrokerPartitions::new(evaluator.config.node_id, now));
            evaluator.partitions_failure = Some(format!("the read has failed ({gap:?})"));
        }
        gap => evaluator.record_partitions(BrokerPartitions::new(evaluator.config.node_id, observed_at(gap, now))),
    }
    publish(&mut evaluator, peer_reports(gap_in(Source::Peer), now), now)
}

/// With complete knowledge, the other two controllers refuse connections.
pub(super) fn safe_to_stop_while_forming(gap: Option<Gap>) -> Verdict {
    let now = steady_now();
    let mut evaluator = QuorumEvaluator::new(NodeConfig { formed: false, ..config(TestNode::Controller) });
    let down = ControllerResponse::ConnectionRefused(String::new());
    observe(&mut evaluator, gap, now, |_| vec![ControllerResponse::NotLeader, down.clone(), down.clone()]);
    safe_to_stop(publish(&mut evaluator, JudgedPeers::default(), now))
}

pub(super) fn started(gap: Option<Gap>) -> Verdict {
    let now = SystemTime::now();
    let log_dirs = || vec![LogDir { is_formatted: true, lock: LogDirLock::Held, stopped_cleanly: true }];
    let state = failed_query(gap).unwrap_or(ControllerResponse::NotLeader).listener_state();
    let response = OwnListenerObservation { at: observed_at(gap, now), state };
    let mut tracker = StartupTracker::default();
    tracker.record(log_dirs(), None, now - Duration::from_secs(1));
    tracker.record(log_dirs(), (gap != Some(Gap::Missing)).then_some(response), now);
    verdict_of(&health::startupz(&Snapshot { startup: tracker.progress(), ..healthy_snapshot("demo-0") }))
}

/// The error of a request for a status, which `parse` reads.
pub(super) fn failed_status<T: std::fmt::Debug>(gap: Gap, parse: fn(&[u8]) -> Result<T, DocumentError>) -> AgentError {
    let address = "node-2".to_owned();
    let body = match gap {
        Gap::Missing | Gap::Stale | Gap::FromFuture => return AgentError::TimedOut { address },
        Gap::Unauthorised => {
            let text = BoundedText::new("HostInvalid");
            return AgentError::Refused { address, status: 403, reason: text.clone(), message: text };
        }
        Gap::Partial => b"{}".to_vec(),
        Gap::TooLarge => vec![b' '; MAX_BYTES + 1],
        Gap::Unreadable => b"<html>".to_vec(),
    };
    AgentError::Unreadable { address, source: parse(&body).unwrap_err() }
}

fn config(own: TestNode) -> NodeConfig {
    let (id, roles) = match own {
        TestNode::Controller => (1, ProcessRoles::Controller),
        TestNode::Combined => (1, ProcessRoles::Combined),
        TestNode::RemovedController => (4, ProcessRoles::Controller),
        TestNode::DrainedBroker => (4, ProcessRoles::Broker),
    };
    let brokers = [1, 2, 3].into_iter().filter(|broker| *broker != id || roles.is_broker());
    NodeConfig {
        node_id: node(id),
        roles,
        directory_id: None,
        quorum: QuorumKind::Dynamic,
        formed: true,
        controllers: [1, 2, 3].map(node).into(),
        brokers: brokers.map(node).collect(),
        is_draining: false,
        is_optional: false,
        fetch_timeout: FETCH_TIMEOUT,
        no_op_interval: Some(NO_OP_INTERVAL),
        session_timeout: SESSION_TIMEOUT,
    }
}

fn observed_at<Time: Add<Duration, Output = Time> + Sub<Duration, Output = Time>>(gap: Option<Gap>, now: Time) -> Time {
    match gap {
        Some(Gap::Stale) => now - Duration::from_secs(31),
        Some(Gap::FromFuture) => now + Duration::from_secs(600),
        _ => now,
    }
}

/// `complete` returns the responses of the controllers in each second, as they are without a gap.
fn observe(
    evaluator: &mut QuorumEvaluator,
    gap: Option<Gap>,
    now: SteadyTime,
    complete: impl Fn(u64) -> Vec<ControllerResponse>,
) {
    let failure = failed_query(gap);
    for second in 0..=SECONDS {
        let at = observed_at(gap, now) - Duration::from_secs(SECONDS - second);
        let responses = match (gap, &failure) {
            (_, Some(failure)) => vec![failure.clone(); 3],
            (Some(Gap::Missing), _) => Vec::new(),
            (Some(Gap::Partial), _) => vec![ControllerResponse::NotLeader],
            _ => complete(second),
        };
        let own_listener = responses.first().cloned().unwrap_or_default().listener_state();
        let queried = |(id, response)| QueriedController { node_id: Some(node(id)), address: String::new(), response };
        evaluator
            .record_controllers(&QuorumObservation { at, controllers: (1..).zip(responses).map(queried).collect() });
        evaluator.record_broker(&BrokerObservation {
            at,
            own_listener,
            applied_offset: None,
            response_times: None,
            listed_as_unfenced: vec![],
        });
    }
}

/// What the agent's poller makes of a controller on loopback that responds with this gap.
fn failed_query(gap: Option<Gap>) -> Option<ControllerResponse> {
    let fake = match gap? {
        // CLUSTER_AUTHORIZATION_FAILED.
        Gap::Unauthorised => FakeListener::Controller(31),
        Gap::TooLarge => FakeListener::Bytes(b"\x7f\xff\xff\xff"),
        Gap::Unreadable => FakeListener::Bytes(b"\0\0\0\x05\0\0\0\x01\xff"),
        Gap::Missing | Gap::Stale | Gap::FromFuture | Gap::Partial => return None,
    };
    fake_kafka::run(async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let endpoint = Endpoint { address: listener.local_addr().unwrap().to_string(), tls: None, login: None };
        tokio::spawn(async move { fake_kafka::serve(listener.accept().await?.0, fake).await });
        let controllers = [ControllerEndpoint { node_id: None, endpoint }];
        let mut observation = QuorumPoller::default().observe(&controllers, None, LONG_TIMEOUT).await;
        Some(observation.controllers.remove(0).response)
    })
}

/// Two queries of node 2. A report only becomes old because the later query fails.
fn peer_reports(gap: Option<Gap>, now: SteadyTime) -> JudgedPeers {
    let mut judged = JudgedPeers::default();
    let mut add = |queried_at, status| {
        let mut reports = PeerReports::default();
        let agent = reports.add(node(2), AgentResponse { queried_at, status });
        let peer = PeerObservation { node_id: node(2), roles: ProcessRoles::Combined, listeners: None, agent };
        let round = PeerRound {
            own_id: node(1),
            own: &NodeSelfReport::default(),
            peers: &[],
            failures: &PeerFailures::default(),
            progress: &reports.progress.findings,
            now,
        };
        judged.record(vec![round.judge(&peer)], reports.links_of_peers);
    };
    if matches!(gap, None | Some(Gap::Stale | Gap::FromFuture)) {
        let status = health::parse_peer_status(br#"{"stop": null}"#).unwrap();
        add(observed_at(gap, now), Ok(status));
    }
    // A failed query blocks by itself, and would hide the report from the future.
    if let Some(gap) = gap.filter(|gap| !matches!(gap, Gap::FromFuture)) {
        add(now, Err(failed_status(gap, health::parse_peer_status)));
    }
    judged
}

fn publish(evaluator: &mut QuorumEvaluator, peers: JudgedPeers, now: SteadyTime) -> Snapshot {
    evaluator.record_unknown_peers(peers.unknown);
    let mut snapshot = healthy_snapshot("demo-0");
    snapshot.node.roles = evaluator.config.roles;
    let step = ClockStep::default();
    snapshot.taken_at = step.to_wall(now);
    snapshot.observed_at = evaluator.history.timeline.observed_at.map(|at| step.to_wall(at));
    snapshot.quorum = evaluator.quorum.clone().map(|one| one.into_wall(step));
    snapshot.controller = evaluator.controller.clone().map(|one| one.into_wall(step));
    snapshot.broker = evaluator.broker.clone().map(|one| one.into_wall(step));
    snapshot.conditions = quorum_conditions(evaluator).into_iter().map(|one| one.into_wall(step)).collect();
    snapshot.stop = Some(
        StopInputs {
            evaluator,
            peers: &Vec::from_iter(peers.stops.into_values()),
            links: &peers.links,
            progress: &ProgressState::default(),
            announced_at: None,
            now,
        }
        .evaluate()
        .into_wall(step),
    );
    snapshot
}
