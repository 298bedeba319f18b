//! Tests the probes and the preStop hook on loopback, with a snapshot that the test publishes.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use kraftlet::agent_api::{AgentServerContext, AgentSockets, AgentTarget, MAX_WAITING_PER_SOURCE, RoundOutcome};
use kraftlet::base::reporting::HealthCondition;
use kraftlet::base::{HasReason, Reason};
use kraftlet::cluster::ScaleDownPolicy;
use kraftlet::health::{Snapshot, Watchdog};
use kraftlet::quorum::{
    ControllerStatus, LogRecovery, ProgressResult, QuorumState, StartupProgress, StopBasis, StopDecision, StopFinding,
};
use kraftlet::{agent_api, inject};

use crate::support::agent_server::{ORDER_HEADER, SHORT_TIMEOUT, healthy_snapshot, request, run, send_raw, serving};
use crate::support::fake_kafka::{LONG_TIMEOUT, TestCa};
use crate::support::local_cluster::assert_exit;

/// Serves the read port and the orders port while `test` runs.
async fn with_agent(serving: AgentServerContext, test: impl AsyncFnOnce(SocketAddr, SocketAddr)) {
    let bind = async || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let listeners = AgentSockets { read: bind().await, orders: bind().await };
    let [read, orders] = [&listeners.read, &listeners.orders].map(|one| one.local_addr().unwrap());
    tokio::select! {
        () = agent_api::serve(listeners, serving, std::future::pending()) => {}
        () = test(read, orders) => {}
    }
}

/// [`raw`] on a blocking thread.
async fn send(address: SocketAddr, request: Vec<u8>) -> String {
    tokio::task::spawn_blocking(move || send_raw(address, &request)).await.unwrap()
}

async fn probe(address: SocketAddr, path: &str) -> String {
    let answer = send(address, request("GET", path, "", "")).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    format!("{} {body}", &head["HTTP/1.1 ".len().."HTTP/1.1 200".len()])
}

/// A node that is safe to stop, and whose stop was not announced.
fn stoppable_snapshot() -> Snapshot {
    let mut snapshot = healthy_snapshot("demo-0");
    let now = SystemTime::now();
    snapshot.stop = Some(StopDecision {
        removal_blockers: Vec::new(),
        may_stop_with: Vec::new(),
        blockers: Vec::new(),
        notes: Vec::new(),
        observed_at: Some(now),
        announced_at: None,
        released_at: None,
        basis: StopBasis { progress: ProgressResult::Settled, ..StopBasis::default() },
    });
    snapshot
}

#[test]
fn probes_respond_from_the_snapshot() {
    let (publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    run(with_agent(serving(snapshots, orders), async |address, _| {
        let ready = "200 [+]listeners ok\n[+]quorum ok: Degraded: 2 of 3 voters follow leader 1 in epoch 7; voter 2 has \
                     not fetched for 41 s\n[+]controller ok\n[+]broker ok\nreadyz check passed\n";
        for (path, want) in [
            ("/readyz", "200 ok\n"),
            ("/readyz?verbose", ready),
            ("/livez?verbose", "200 livez check passed\n"),
            ("/startupz", "200 ok\n"),
        ] {
            assert_eq!(probe(address, path).await, want);
        }
        let may = probe(address, "/v1/safe-to-stop").await;
        assert!(may.starts_with("200 ") && may.contains("\"safe\": true"), "{may}");

        publish.send_modify(|snapshot| {
            let snapshot = Arc::make_mut(snapshot);
            snapshot.quorum.as_mut().unwrap().state = QuorumState::Healthy;
            snapshot.controller.as_mut().unwrap().status = ControllerStatus::Behind;
            snapshot.startup = Some(StartupProgress {
                formatted: true,
                metadata_applied: false,
                recovery: Some(LogRecovery { recovered_partitions: 3, all_partitions: 12 }),
            });
            let blocker = StopFinding::new(Reason::QuorumMajorityAtRisk, "want 2");
            snapshot.stop.as_mut().unwrap().blockers.push(blocker);
        });
        let sick = "voter 0 has all records of leader 1\n";
        let recovering =
            "503 [+]storage ok\n[-]recovery failed: LogRecoveryRunning: 3 of 12 logs recovered\n[-]metadata failed: ";
        assert_eq!(probe(address, "/readyz").await, format!("503 controller: Behind: {sick}"));
        let startup = probe(address, "/startupz?verbose").await;
        assert!(startup.starts_with(recovering), "{startup}");
        let must_not = probe(address, "/v1/safe-to-stop").await;
        for want in [
            "503 ",
            "\"safe\": false",
            "\"message\": \"QuorumMajorityAtRisk: want 2\"",
            "\"reason\": \"QuorumMajorityAtRisk\"",
        ] {
            assert!(must_not.contains(want), "want {want} in {must_not}");
        }
        assert_eq!(probe(address, "/livez").await, "200 ok\n");
        let metrics = probe(address, "/metrics").await;
        for want in [
            "\nkraftlet_ready 0.0\n",
            "\nkraftlet_safe_to_stop 0.0\n",
            "\nkraftlet_probe_duration_seconds_count{path=\"/readyz\"} 3\n",
        ] {
            assert!(metrics.contains(want), "want {want} in {metrics}");
        }
    }));
}

#[test]
fn verdict_waits_for_a_new_query_of_the_peers() {
    let (publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (peer_checks, mut requests) = mpsc::channel(1);
    let serving = AgentServerContext { peer_checks: Some(peer_checks), ..serving(snapshots, mpsc::channel(1).0) };
    run(with_agent(serving, async |address, _| {
        let finds_crash = async {
            let request = requests.recv().await.unwrap();
            let blocker = StopFinding::new(Reason::PartitionsAtMinIsr, "node 1 does not count");
            publish.send_modify(|snapshot| Arc::make_mut(snapshot).stop.as_mut().unwrap().blockers.push(blocker));
            request.reply.send(RoundOutcome::Decided).unwrap();
        };
        let (verdict, ()) = tokio::join!(probe(address, "/v1/safe-to-stop"), finds_crash);
        assert!(verdict.starts_with("503 ") && verdict.contains("node 1 does not count"), "{verdict}");

        // The query does not end.
        publish.send_replace(Arc::new(stoppable_snapshot()));
        let verdict = probe(address, "/v1/safe-to-stop").await;
        assert!(verdict.starts_with("503 ") && verdict.contains("could not be queried in time"), "{verdict}");
    }));
}

#[test]
fn few_callers_wait_for_a_round_that_decides() {
    const WAITING: &str = "/v1/safe-to-stop?wait=30s";
    let mut pending = stoppable_snapshot();
    pending.stop.as_mut().unwrap().blockers.push(StopFinding::new(Reason::PeerNotQueried, ""));
    let (publish, snapshots) = watch::channel(Arc::new(pending));
    let (peer_checks, mut requests) = mpsc::channel(1);
    let serving =
        AgentServerContext { peer_checks: Some(peer_checks), ..serving(snapshots.clone(), mpsc::channel(1).0) };
    run(with_agent(serving, async |address, _| {
        tokio::spawn(async move {
            while let Some(request) = requests.recv().await {
                let is_pending = snapshots.borrow().stop.as_ref().unwrap().is_pending();
                let _ = request.reply.send(if is_pending { RoundOutcome::Undecided } else { RoundOutcome::Decided });
            }
        });
        for path in ["/v1/safe-to-stop", "/v1/safe-to-stop?wait=1s"] {
            assert!(probe(address, path).await.contains("PeerNotQueried"), "{path}");
        }

        let mut callers = JoinSet::from_iter((0..=MAX_WAITING_PER_SOURCE).map(|_| probe(address, WAITING)));
        assert!(callers.join_next().await.unwrap().unwrap().contains("PeerNotQueried"));
        assert!(probe(address, "/livez").await.starts_with("200 "));

        publish.send_replace(Arc::new(stoppable_snapshot()));
        for verdict in callers.join_all().await {
            assert!(verdict.starts_with("200 "), "{verdict}");
        }
    }));
}

#[test]
fn unchecked_stop_is_safe_only_in_the_metrics() {
    let mut snapshot = stoppable_snapshot();
    snapshot.stop.as_mut().unwrap().basis = StopBasis::default();
    let (_publish, snapshots) = watch::channel(Arc::new(snapshot));
    run(with_agent(serving(snapshots, mpsc::channel(1).0), async |address, _| {
        let verdict = probe(address, "/v1/safe-to-stop").await;
        assert!(verdict.starts_with("503 ") && verdict.contains("PeerStatusUnknown"), "{verdict}");
        assert!(probe(address, "/metrics").await.contains("\nkraftlet_safe_to_stop 1.0\n"));
    }));
}

#[test]
fn invalid_wait_is_refused() {
    let (_publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    run(with_agent(serving(snapshots, mpsc::channel(1).0), async |address, _| {
        for wait in ["", "5", "-1s", "31s", "soon"] {
            let response = probe(address, &format!("/v1/safe-to-stop?wait={wait}")).await;
            assert!(response.starts_with("400 ") && response.contains("such as 5s, up to 30s"), "{wait}: {response}");
        }
    }));
}

#[test]
fn verdict_notes_that_the_pod_could_not_start_again() {
    let mut snapshot = stoppable_snapshot();
    let now = SystemTime::now();
    snapshot.conditions.push(HealthCondition::new(Reason::SettingsRefused, "unknown key", now, now));
    let (_publish, snapshots) = watch::channel(Arc::new(snapshot));
    run(with_agent(serving(snapshots, mpsc::channel(1).0), async |address, _| {
        let target = AgentTarget::Direct(address.to_string());
        let report =
            agent_api::fetch_stop_report(&target, LONG_TIMEOUT, (Instant::now() + LONG_TIMEOUT).into()).await.unwrap();
        assert!(report.safe && report.at.is_some());
        assert_eq!(report.stop.unwrap().notes, [StopFinding::new(Reason::SettingsRefused, "unknown key")]);
    }));
}

#[test]
fn liveness_fails_only_if_a_loop_is_stuck() {
    let (_publish, snapshots) = watch::channel(Arc::new(healthy_snapshot("demo-0")));
    let (orders, _taken) = mpsc::channel(1);
    let serving = serving(snapshots, orders);
    let long_ago = Instant::now().checked_sub(Duration::from_secs(60)).unwrap();
    let watchdog = Watchdog::default();
    let observer = watchdog.watch_loop("observer", Duration::from_secs(30), long_ago);
    run(with_agent(AgentServerContext { watchdog, ..serving }, async |address, _| {
        let stuck = probe(address, "/livez?verbose").await;
        assert!(stuck.starts_with("503 [-]observer failed: LoopStuck: no heartbeat for 6"), "{stuck}");
        observer.record(Instant::now());
        assert_eq!(probe(address, "/livez?verbose").await, "200 [+]observer ok\nlivez check passed\n");
    }));
}

/// What the preStop hook of a pod calls.
async fn call_prestop(orders: SocketAddr) -> String {
    send(orders, request("POST", "/v1/prestop", ORDER_HEADER, "")).await
}

/// A stop that was released at this time.
fn stop_released_at(released_at: Option<SystemTime>) -> StopDecision {
    StopDecision { announced_at: Some(SystemTime::now()), released_at, ..stoppable_snapshot().stop.unwrap() }
}

#[test]
fn all_prestop_hooks_end_when_the_node_may_stop() {
    let before = Snapshot { stop: Some(stop_released_at(Some(SystemTime::UNIX_EPOCH))), ..stoppable_snapshot() };
    let (publish, snapshots) = watch::channel(Arc::new(before));
    let (orders, _taken) = mpsc::channel(1);
    let serving = serving(snapshots, orders);
    let stops = Arc::clone(&serving.prestop_calls);
    run(with_agent(serving, async |address, orders| {
        let first = tokio::spawn(call_prestop(orders));
        stops.notified().await;
        let second = tokio::spawn(call_prestop(orders));
        stops.notified().await;
        // Neither an earlier release nor an announcement ends these calls.
        for stop in [stop_released_at(Some(SystemTime::UNIX_EPOCH)), stop_released_at(None)] {
            publish.send_modify(|snapshot| Arc::make_mut(snapshot).stop = Some(stop));
            assert_eq!(probe(address, "/livez").await, "200 ok\n");
            assert!(!first.is_finished() && !second.is_finished());
        }
        publish.send_modify(|snapshot| Arc::make_mut(snapshot).stop = Some(stop_released_at(Some(SystemTime::now()))));
        for answer in [first.await.unwrap(), second.await.unwrap()] {
            assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("\"safe\": true"), "{answer}");
        }
    }));
}

#[test]
fn injected_prestop_hook_ends_when_the_node_may_stop() {
    let (publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    let serving = serving(snapshots, orders);
    let stops = Arc::clone(&serving.prestop_calls);
    run(with_agent(serving, async |address, orders| {
        let hook = inject::pre_stop_hook(orders.port(), 3 * LONG_TIMEOUT);
        let command: Vec<String> = serde_json::from_value(hook["exec"]["command"].clone()).unwrap();
        let run = move || Command::new(&command[0]).args(&command[1..]).output().unwrap();
        let hook = tokio::task::spawn_blocking(run);
        stops.notified().await;
        assert_eq!(probe(address, "/livez").await, "200 ok\n");
        assert!(!hook.is_finished());
        publish.send_modify(|snapshot| Arc::make_mut(snapshot).stop = Some(stop_released_at(Some(SystemTime::now()))));
        assert_exit(&hook.await.unwrap(), 0, &[]);
    }));
}

#[test]
fn prestop_hook_has_a_timeout_and_names_what_is_open() {
    let (_publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    let serving = AgentServerContext { max_prestop_wait: SHORT_TIMEOUT, ..serving(snapshots, orders) };
    run(with_agent(serving, async |_, orders| {
        let answer = call_prestop(orders).await;
        for want in ["HTTP/1.1 200", "\"safe\": false", "not resolved: no stop check has run since"] {
            assert!(answer.contains(want), "want {want} in {answer}");
        }
    }));
}

#[test]
fn other_pods_start_a_drain_only_if_that_is_automatic() {
    let (_publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    let (policy, scale_down_policy) = watch::channel(ScaleDownPolicy::default());
    let serving = AgentServerContext { scale_down_policy, ..serving(snapshots, orders) };
    let requests = serving.scale_down.clone();
    run(with_agent(serving, async |read, orders| {
        let body = r#"{"replicas": 3}"#;
        for (address, is_automatic, header, body, want) in [
            (read, false, ORDER_HEADER, body, "ScaleDownNotAutomatic"),
            (read, true, "", body, "BrowserRequestRejected"),
            (read, true, ORDER_HEADER, r#"{"replicas": -1}"#, "OrderInvalid"),
            (read, true, ORDER_HEADER, body, "safe to remove"),
            // It does not remove this broker.
            (read, true, ORDER_HEADER, r#"{"replicas": 4}"#, "HTTP/1.1 200"),
            (orders, false, ORDER_HEADER, body, "safe to remove"),
        ] {
            policy.send_replace(ScaleDownPolicy { is_automatic, own_replicas: 4 });
            let answer = send(address, request("POST", "/v1/scale-down", header, body)).await;
            assert!(answer.contains(want), "want {want} in {answer}");
            let requested = requests.send_replace(None).map(|request| request.replicas);
            assert_eq!(requested, (want == "safe to remove").then_some(3), "{want}");
        }
    }));
}

#[test]
fn agent_presents_its_leaf_to_peers() {
    let (ours, other) = (TestCa::new(), TestCa::new());
    let (_publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    let (_serve, peer_tls) = watch::channel(Some(ours.server_without_client_auth()));
    run(with_agent(AgentServerContext { peer_tls, ..serving(snapshots, orders) }, async |address, _| {
        for (trusted, name, want) in [
            (&ours, "kafka-0.kafka", Ok(())),
            (&ours, "kafka-1.kafka", Err("AgentNotAuthenticated")),
            (&other, "kafka-0.kafka", Err("AgentNotAuthenticated")),
        ] {
            let tls = Some(Box::new(trusted.client(None, name)));
            let target = AgentTarget::Peer { address: address.to_string(), next_port: None, tls };
            let status = agent_api::fetch_status(&target, tokio::time::Instant::now() + LONG_TIMEOUT).await;
            assert_eq!(status.map(drop).map_err(|error| error.reason().name()), want, "{name}");
        }
        // The kubelet and people use the same port without TLS.
        assert!(probe(address, "/livez").await.starts_with("200 "));
    }));
}

#[test]
fn restarted_peer_is_found_on_the_next_port() {
    // A socket that does not listen refuses connections, and keeps other tests from its port.
    let former = tokio::net::TcpSocket::new_v4().unwrap();
    former.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let (_publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);

    run(with_agent(serving(snapshots, orders), async |address, _| {
        for (next_port, want) in [(None, false), (Some(address.port()), true)] {
            let target = AgentTarget::Peer { address: former.local_addr().unwrap().to_string(), next_port, tls: None };
            let status = agent_api::fetch_status(&target, tokio::time::Instant::now() + LONG_TIMEOUT).await;
            assert_eq!(status.is_ok(), want, "{status:?}");
        }
    }));
}

#[test]
fn nothing_is_taken_from_a_peer_without_tls() {
    let ca = TestCa::new();
    let (publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    let (serve_tls, peer_tls) = watch::channel(None);
    run(with_agent(AgentServerContext { peer_tls, ..serving(snapshots, orders) }, async |address, _| {
        let tls = Some(Box::new(ca.client(None, "kafka-0.kafka")));
        let target = AgentTarget::Peer { address: address.to_string(), next_port: None, tls };
        let deadline = tokio::time::Instant::now() + LONG_TIMEOUT;
        let fetch = async || {
            let status = agent_api::fetch_peer_status(&target, deadline).await.map_err(|error| error.reason());
            status.map(|status| (status.shutdown, status.quorum))
        };
        assert_eq!(fetch().await, Err(Reason::AgentNotAuthenticated));
        publish.send_modify(|snapshot| Arc::make_mut(snapshot).stop = Some(stop_released_at(None)));
        assert_eq!(fetch().await, Err(Reason::AgentNotAuthenticated));
        assert!(agent_api::fetch_peer_certificates(&target, deadline).await.is_err());
        // Nor from a peer with a certificate of another CA.
        serve_tls.send_replace(Some(TestCa::new().server_without_client_auth()));
        assert_eq!(fetch().await, Err(Reason::AgentNotAuthenticated));
    }));
}

#[test]
fn other_pods_cannot_announce_or_end_a_stop() {
    let (publish, snapshots) = watch::channel(Arc::new(stoppable_snapshot()));
    let (orders, _taken) = mpsc::channel(1);
    let serving = serving(snapshots, orders);
    let stops = Arc::clone(&serving.prestop_calls);
    run(with_agent(serving, async |address, orders| {
        for header in ["", ORDER_HEADER, "x-kraftlet: prestop\r\n"] {
            let answer = send(address, request("POST", "/v1/prestop", header, "")).await;
            assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
        }
        assert!(timeout(Duration::ZERO, stops.notified()).await.is_err(), "a stop was announced");
        let mut crowd = Vec::new();
        for _ in 0..200 {
            crowd.push(TcpStream::connect(address).await.unwrap());
        }
        let hook = tokio::spawn(call_prestop(orders));
        stops.notified().await;
        assert_eq!(probe(address, "/livez").await, "200 ok\n");
        publish.send_modify(|snapshot| Arc::make_mut(snapshot).stop = Some(stop_released_at(Some(SystemTime::now()))));
        let answer = hook.await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }));
}
