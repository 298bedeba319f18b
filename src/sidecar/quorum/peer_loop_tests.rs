//! Takes a caller through the real server and several real rounds of the peer loop.
//!
//! The agent is that of node 0 of three combined nodes, and a stop needs both peers. Kafka, the other agents and the quorum
//! loop are stand-ins. For the latter, the quorum is always healthy and all replicas are in sync.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::future::pending;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::{interval, timeout};

use crate::agent::{NodeState, SidecarContext, SnapshotPublisher, testing};
use crate::agent_api::{AgentServerContext, AgentSockets, HostNames, MAX_ROUND_AGE};
use crate::base::steady_now;
use crate::health::testing::full_snapshot;
use crate::health::{Snapshot, StopReport};
use crate::kafka::TopicDescription;
use crate::node::node_channels;
use crate::quorum::testing::{info, node, partition};
use crate::quorum::{
    BrokerPartitions, ControllerResponse, QueriedController, QuorumEvaluator, QuorumObservation, ReplicatedPartition,
};
use crate::sidecar::quorum::peer_loop;
use crate::sidecar::quorum::peer_queries::peers;
use crate::sidecar::quorum::stand_in_node::{AGENT_PORT, BROKER_PORT, CONTROLLER_PORT, StandInNode};
use crate::sidecar::quorum::stop_check::StopCheck;
use crate::{agent_api, health};

struct TestCluster {
    /// By node id.
    nodes: [StandInNode; 3],
    agent: SocketAddr,
    snapshots: watch::Receiver<Arc<Snapshot>>,
}

/// A caller that waits as long as it may.
const VERDICT: &str = "/v1/safe-to-stop?wait=30s";

/// Only a failing test waits for so long.
const TEST_TIMEOUT: Duration = Duration::from_secs(90);

/// More than the failures after which a peer counts as unstable.
const SEVERAL_ROUNDS: usize = 5;

#[tokio::test]
async fn idle_node_is_shown_as_safe_and_checks_no_progress() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_stalled = true);
        cluster.wait_for_rounds(2).await;

        let snapshot = Arc::clone(&cluster.snapshots.borrow());
        assert_eq!(snapshot.stop.as_ref().unwrap().blockers, []);
        let metrics = health::render_metrics(&snapshot, SystemTime::now(), None, health::probe_durations());
        assert!(metrics.contains("\nkraftlet_safe_to_stop 1.0\n"), "{metrics}");
        assert_eq!(cluster.nodes[0].state.borrow().group_requests, 0);
    })
    .await;
}

#[tokio::test]
async fn caller_waits_until_a_stalled_replica_is_found() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_stalled = true);
        let want = "node 2 does not count as available: broker 2 does not copy a partition (orders-0) from broker 0";
        assert_refused(cluster.call(VERDICT), want).await;
    })
    .await;
}

#[tokio::test]
async fn late_kafka_counts_as_soon_as_it_responds() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_kafka_late = true);
        let caller = cluster.waiting_caller(SEVERAL_ROUNDS).await;

        cluster.nodes[2].change(|node| node.is_kafka_late = false);
        assert_safe(caller).await;
    })
    .await;
}

#[tokio::test]
async fn late_agent_counts_as_soon_as_it_responds() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_agent_late = true);
        let caller = cluster.waiting_caller(SEVERAL_ROUNDS).await;

        cluster.nodes[2].change(|node| node.is_agent_late = false);
        assert_safe(caller).await;
    })
    .await;
}

#[tokio::test]
async fn silent_agent_permits_nothing_when_the_time_is_over() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_agent_late = true);
        assert_refused(cluster.call("/v1/safe-to-stop?wait=3s"), "it is unknown whether node 2 is about to stop").await;
    })
    .await;
}

#[tokio::test]
async fn silent_kafka_permits_nothing_when_the_time_is_over() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_kafka_late = true);
        assert_refused(cluster.call("/v1/safe-to-stop?wait=3s"), "node 2 does not count").await;
    })
    .await;
}

#[tokio::test]
async fn crash_during_the_wait_refuses_the_stop() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_agent_late = true);
        let caller = cluster.waiting_caller(2).await;

        cluster.nodes[1].crash().await;
        // The round in progress may have reached node 1 already.
        let has_noticed = |snapshot: &Arc<Snapshot>| snapshot.peers.iter().any(|link| link.failure.is_some());
        cluster.snapshots.wait_for(has_noticed).await.unwrap();
        cluster.nodes[2].change(|node| node.is_agent_late = false);
        assert_refused(caller, "node 1 does not count").await;
    })
    .await;
}

#[tokio::test]
async fn crash_after_a_safe_verdict_refuses_the_next() {
    with_cluster(async |cluster| {
        assert_safe(cluster.call(VERDICT)).await;

        cluster.nodes[1].crash().await;
        let shared_until = cluster.snapshots.borrow().taken_at + MAX_ROUND_AGE;
        cluster.snapshots.wait_for(|snapshot| snapshot.taken_at > shared_until).await.unwrap();
        assert_refused(cluster.call(VERDICT), "node 1 does not count").await;
    })
    .await;
}

#[tokio::test]
async fn announcement_during_the_wait_refuses_the_stop() {
    with_cluster(async |cluster| {
        cluster.nodes[2].change(|node| node.is_kafka_late = true);
        let caller = cluster.waiting_caller(2).await;

        cluster.nodes[1].change(|node| node.has_announced_stop = true);
        assert_refused(caller, "node 1 is about to stop and goes first").await;
    })
    .await;
}

#[tokio::test]
async fn late_announcement_replaces_the_earlier_status() {
    with_cluster(async |cluster| {
        assert_safe(cluster.call(VERDICT)).await;

        // After an idle round the check of progress is due again, so the next caller shares no earlier round.
        cluster.wait_for_rounds(1).await;
        cluster.nodes[2].change(|node| node.is_agent_late = true);
        cluster.nodes[2].change(|node| node.has_announced_stop = true);
        let caller = cluster.waiting_caller(2).await;

        cluster.nodes[2].change(|node| node.is_agent_late = false);
        assert_refused(caller, "node 2 is about to stop and goes first").await;
    })
    .await;
}

async fn assert_safe(caller: JoinHandle<StopReport>) {
    let report = caller.await.unwrap();
    assert!(report.safe, "{}", report.message);
}

async fn assert_refused(caller: JoinHandle<StopReport>, want: &str) {
    let report = caller.await.unwrap();
    let blockers = report.stop.unwrap().blockers;
    assert!(!report.safe && blockers.iter().any(|blocker| blocker.message.contains(want)), "{blockers:?}");
}

/// The test begins after the agent's first round.
async fn with_cluster(test: impl AsyncFnOnce(&mut TestCluster)) {
    let run = async {
        let mut cluster = TestCluster::start().await;
        cluster.snapshots.wait_for(|snapshot| !snapshot.peers.is_empty()).await.unwrap();
        test(&mut cluster).await;
    };
    timeout(TEST_TIMEOUT, LocalSet::new().run_until(run)).await.expect("the test does not end");
}

impl TestCluster {
    async fn start() -> Self {
        let bind = async || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let sockets = AgentSockets { read: bind().await, orders: bind().await };
        let agent = sockets.read.local_addr().unwrap();

        // No other test has this port, and so none has these addresses.
        let [high, low] = agent.port().to_be_bytes();
        let start = |id: u8, ports| StandInNode::start(id, Ipv4Addr::new(127, high, low, id + 1), ports);
        let all_ports: &[u16] = &[CONTROLLER_PORT, BROKER_PORT, AGENT_PORT];
        let nodes = [start(0, &[BROKER_PORT]).await, start(1, all_ports).await, start(2, all_ports).await];

        let (publisher, snapshots) = SnapshotPublisher::new(Snapshot { peers: Vec::new(), ..full_snapshot() });
        let context = Rc::new(context(publisher, &format!("127.{high}.{low}.{{nodeId+1}}")));
        let stop_check = StopCheck::new(context.controllers().node_config.clone(), &peers(&context));
        let stop_check = Rc::new(RefCell::new(stop_check));
        let (peer_checks, requests) = mpsc::channel(1);
        spawn_local(observe_healthy_cluster(Rc::clone(&context), Rc::clone(&stop_check)));
        spawn_local(peer_loop::run(Rc::clone(&context), stop_check, requests));

        let serving = AgentServerContext {
            snapshots: snapshots.clone(),
            peer_tls: context.state.peer_tls.subscribe(),
            host_names: HostNames::default(),
            orders: mpsc::channel(1).0,
            access_requests: mpsc::channel(1).0,
            recovery_calls: mpsc::channel(1).0,
            watchdog: context.state.watchdog.clone(),
            scale_down: context.state.scale_down.clone(),
            scale_down_policy: context.state.scale_down_policy.subscribe(),
            peer_checks: Some(peer_checks),
            prestop_calls: Arc::default(),
            max_prestop_wait: TEST_TIMEOUT,
        };
        spawn_local(agent_api::serve(sockets, serving, pending()));
        Self { nodes, agent, snapshots }
    }

    fn call(&self, path: &str) -> JoinHandle<StopReport> {
        let agent = self.agent;
        let headers = "host: 127.0.0.1\r\nconnection: close";
        let request = format!("GET {path} HTTP/1.1\r\n{headers}\r\n\r\n");
        spawn_local(async move {
            let mut stream = TcpStream::connect(agent).await.unwrap();
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            health::parse_stop_report(response.split_once("\r\n\r\n").unwrap().1.as_bytes()).unwrap()
        })
    }

    /// A caller that has no verdict when so many rounds have begun.
    async fn waiting_caller(&self, rounds: usize) -> JoinHandle<StopReport> {
        let mut caller = self.call(VERDICT);
        tokio::select! {
            report = &mut caller => panic!("the caller has not waited: {}", report.unwrap().message),
            () = self.wait_for_rounds(rounds) => caller,
        }
    }

    /// Each round begins with a request to the agent of node 1.
    async fn wait_for_rounds(&self, rounds: usize) {
        let before = self.nodes[1].state.borrow().status_requests;
        self.nodes[1].wait_until(|node| node.status_requests >= before + rounds).await;
    }
}

fn context(publisher: SnapshotPublisher, host: &str) -> SidecarContext {
    let settings = format!(
        "host: \"{host}\"\nbindHost: \"{host}\"\nagent: {{port: {AGENT_PORT}}}\nlisteners:\n\
         - {{name: CONTROLLER, port: {CONTROLLER_PORT}, for: [controllers], securityProtocol: PLAINTEXT}}\n\
         - {{name: INTERNAL, port: {BROKER_PORT}, for: [brokers, clients], securityProtocol: PLAINTEXT}}"
    );
    let pools = "{statefulSet: kafka, roles: [broker, controller], replicas: 3, nodeIds: {first: 0, last: 2}}";
    let inputs = testing::node_inputs("kafka-0", pools, &settings);
    SidecarContext {
        channels: node_channels(&inputs).unwrap().1,
        state: NodeState::new(testing::controllers(&inputs)),
        inputs: Some(inputs.into()),
        certificate_stores: Vec::new(),
        ..testing::context(publisher, &testing::memory_stores([]))
    }
}

/// Stands in for the quorum loop. Node 1 leads the quorum, and node 0 the only partition.
async fn observe_healthy_cluster(context: Rc<SidecarContext>, stop_check: Rc<RefCell<StopCheck>>) {
    let mut evaluator = QuorumEvaluator::new(context.controllers().node_config.clone());
    let mut rounds = interval(Duration::from_millis(200));
    for high_watermark in 100..i64::MAX {
        rounds.tick().await;
        let response = ControllerResponse::Leader(info(1, 7, high_watermark, &[(0, 0), (1, 0), (2, 0)]));
        let controllers = vec![QueriedController { node_id: Some(node(1)), address: String::new(), response }];
        evaluator.record_controllers(&QuorumObservation { at: steady_now(), controllers });

        let topic = TopicDescription { name: "orders".into(), partitions: vec![partition(0, &[0, 1, 2], &[0, 1, 2])] };
        let in_sync = [0, 1, 2].map(node).into();
        let mut partitions = BrokerPartitions::new(node(0), steady_now());
        partitions.add_topic(&topic, 2);
        partitions.replicated =
            [ReplicatedPartition { topic: "orders".into(), index: 0, leader: node(0), in_sync }].into();
        evaluator.record_partitions(partitions);

        stop_check.borrow_mut().record_round(&mut evaluator);
        context.publisher.update(|snapshot| stop_check.borrow().publish(snapshot));
    }
}
