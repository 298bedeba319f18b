//! Tests the agent's HTTP server on loopback, and the commands that use it. Fake loops execute the orders.

use std::fs;
use std::future::pending;
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener as StdListener, TcpStream as StdStream};
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use kraftlet::agent_api::{AcceptedOrder, AgentSockets, AgentTarget, OrderKind};
use kraftlet::base::reporting::{BoundedText, HealthCondition, ReasonText};
use kraftlet::base::{HasReason, Reason};
use kraftlet::health::{AgentEvent, OrderState, OrderStatus, Snapshot};
use kraftlet::quorum::{ControllerStatus, PartitionSample, StopFinding};
use kraftlet::{agent_api, health};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::support::agent_server::{
    LONG_TIMEOUT, ORDER_HEADER, SHORT_TIMEOUT, healthy_snapshot, request, run, send_raw, serving,
};
use crate::support::local_cluster::{assert_exit, text};

/// How the fake loops end an order of a node.
type OrderScript = fn(&str) -> OrderState;

/// An agent with fake loops, on its own thread. It ends when it is dropped.
struct TestAgent {
    read: SocketAddr,
    orders: SocketAddr,
    thread: Option<JoinHandle<()>>,
    stop: Option<oneshot::Sender<()>>,
}

impl TestAgent {
    fn start(
        listeners: (StdListener, StdListener),
        snapshot: Snapshot,
        taken: &ReceivedOrders,
        script: OrderScript,
    ) -> Self {
        let (stop, stopped) = oneshot::channel::<()>();
        let (read, orders) = (listeners.0.local_addr().unwrap(), listeners.1.local_addr().unwrap());
        let taken = Arc::clone(taken);
        let thread = std::thread::spawn(move || {
            let listen = |listener: StdListener| {
                listener.set_nonblocking(true).unwrap();
                TcpListener::from_std(listener).unwrap()
            };
            run(async {
                let listeners = AgentSockets { read: listen(listeners.0), orders: listen(listeners.1) };
                let (publish, snapshots) = watch::channel(Arc::new(snapshot));
                let (sender, orders) = mpsc::channel(1);
                let shutdown = async {
                    let _ = stopped.await;
                };
                let serving = serving(snapshots, sender);
                tokio::select! {
                    () = agent_api::serve(listeners, serving, shutdown) => {}
                    () = run_orders(publish, orders, taken, script) => {}
                }
            });
        });
        Self { read, orders, thread: Some(thread), stop: Some(stop) }
    }

    fn with_snapshot(snapshot: Snapshot) -> Self {
        let bind = || StdListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        Self::start((bind(), bind()), snapshot, &ReceivedOrders::default(), |_| OrderState::Done)
    }
}

impl Drop for TestAgent {
    fn drop(&mut self) {
        drop(self.stop.take());
        self.thread.take().unwrap().join().unwrap();
    }
}

/// The orders that the agents of a test have received, in their order.
type ReceivedOrders = Arc<Mutex<Vec<String>>>;

async fn run_orders(
    publish: watch::Sender<Arc<Snapshot>>,
    mut orders: mpsc::Receiver<AcceptedOrder>,
    taken: ReceivedOrders,
    script: OrderScript,
) {
    while let Some(order) = orders.recv().await {
        let pod = publish.borrow().node.pod.to_string();
        let kind = match &order.kind {
            OrderKind::Renew { certificate: None } => "renew".to_owned(),
            OrderKind::Renew { certificate: Some(name) } => format!("renew {name}"),
            OrderKind::RefreshTrust { certificate } => format!("refresh {certificate:?}"),
            OrderKind::ForgetOldTrust { certificate } => format!("forget {certificate}"),
            OrderKind::UpgradeFeatures(upgrade) => format!("upgrade {upgrade:?}"),
            OrderKind::Rebalance(step) => format!("rebalance {step:?}"),
            OrderKind::SetLogLevel(level) => format!("log level {level}"),
        };
        taken.lock().unwrap().push(format!("{pod} {kind}"));
        let state = script(&pod);
        let (reason, message) = match state {
            OrderState::Done => ("LeafRenewed", "leaf 9f91161f is served by every listener"),
            OrderState::Running | OrderState::Unknown => ("Verifying", "listener CLIENT still presents leaf 5f3a91c2"),
            OrderState::Failed => ("SignerUnreachable", "the source does not answer"),
            OrderState::Refused => ("KeyMismatch", "the key is of another leaf"),
        };
        publish.send_modify(|snapshot| {
            Arc::make_mut(snapshot).report_order(OrderStatus {
                number: order.number,
                accepted_at: SystemTime::now(),
                state,
                reason: reason.parse::<ReasonText>().unwrap(),
                message: BoundedText::new(message),
            });
        });
    }
    pending().await
}

#[test]
fn the_read_port_answers_from_the_snapshot() {
    let agent = TestAgent::with_snapshot(healthy_snapshot("demo-0"));
    let get = |path| send_raw(agent.read, &request("GET", path, "", ""));
    let livez = get("/livez");
    assert!(livez.starts_with("HTTP/1.1 200 OK\r\n") && livez.ends_with("\r\n\r\nok\n"), "{livez}");
    let status = get("/v1/status");
    assert!(status.contains("content-type: application/json\r\n"), "{status}");
    let body = status.split_once("\r\n\r\n").unwrap().1;
    assert_eq!(health::parse_status(body.as_bytes()).unwrap().node.pod.as_str(), "demo-0");
    let metrics = get("/metrics");
    for want in [
        "content-type: application/openmetrics-text",
        "kraftlet_leaf_not_after_timestamp_seconds{",
        "process_resident_memory_bytes ",
        "# EOF\n",
    ] {
        assert!(metrics.contains(want), "want {want} in\n{metrics}");
    }
    let page = get("/");
    for want in [
        "content-type: text/html; charset=utf-8\r\n",
        "content-security-policy: default-src 'none';",
        "<h1>demo-0</h1>",
    ] {
        assert!(page.contains(want), "want {want} in\n{page}");
    }
    for (method, path, want) in [
        ("GET", "/nothing", "404 Not Found"),
        ("POST", "/v1/renew", "404 Not Found"),
        ("GET", "/v1/orders/1", "404 Not Found"),
        ("DELETE", "/v1/status", "405 Method Not Allowed"),
    ] {
        let answer = send_raw(agent.read, &request(method, path, ORDER_HEADER, ""));
        assert!(answer.starts_with(&format!("HTTP/1.1 {want}\r\n")), "{method} {path}: {answer}");
        assert!(answer.contains("\"reason\""), "{answer}");
    }
}

#[test]
fn other_pods_get_counts_and_no_names() {
    let mut snapshot = healthy_snapshot("demo-0");
    let now = SystemTime::now();
    let mut sample = PartitionSample::default();
    (0..5).for_each(|index| sample.add("private", index));
    let at_risk = format!("{sample}: User:private needs an ACL; run tool --topic private --alter");
    let stop = snapshot.stop.as_mut().unwrap();
    stop.observed_at = Some(now + LONG_TIMEOUT);
    stop.blockers = vec![StopFinding::new(Reason::PartitionsAtMinIsr, &at_risk)];
    snapshot.conditions = vec![
        HealthCondition::new(Reason::BrokerDrainBlocked, &at_risk, now, now),
        HealthCondition::new(Reason::SettingsRefused, "unknown key in the entry of private", now, now),
    ];
    let (reason, message) = (ReasonText::from(Reason::BrokerRebalancing), BoundedText::new("first private-0"));
    snapshot.events.push(AgentEvent { at: now, reason: reason.clone(), message: message.clone() });
    snapshot.report_order(OrderStatus { number: 1, accepted_at: now, state: OrderState::Done, reason, message });
    snapshot.certificates[0].installed.as_mut().unwrap().subject = BoundedText::new("CN=private");
    let agent = TestAgent::with_snapshot(snapshot);

    let minimal = "prefer: return=minimal\r\n";
    for (path, headers, has_names) in [
        ("/", "", true),
        ("/v1/status", "", true),
        ("/v1/status", minimal, true),
        ("/v1/safe-to-remove", "", true),
        ("/v1/safe-to-stop", "", false),
        ("/readyz?verbose", "", false),
        ("/metrics", "", false),
    ] {
        let request = request("GET", path, headers, "");
        let (in_pod, outside) = (send_raw(agent.read, &request), send_from_proxy(agent.read, &request));
        assert!(!outside.contains("private"), "{path}: {outside}");
        assert_eq!(outside.lines().next(), in_pod.lines().next(), "{path}");
        if has_names {
            assert!(in_pod.contains("5 partitions (private-0, ") && outside.contains("5 partitions: "), "{outside}");
        }
    }

    let status = send_from_proxy(agent.read, &request("GET", "/v1/status", "", ""));
    let status = health::parse_status(status.split_once("\r\n\r\n").unwrap().1.as_bytes()).unwrap();
    assert!(health::is_refusal_of_newer_key("0.10.0", status.conditions[1].message.as_str()));
}

#[test]
fn other_pods_get_the_names_of_groups_unchanged() {
    let names = ["User:a", "User:b", "a topic (b)"];
    let reading = health::LagReading {
        began_at: kraftlet::base::steady_now(),
        duration: Duration::ZERO,
        samples: names
            .map(|name| health::GroupSample { group: name.into(), value: health::GroupValue::Members(1) })
            .into(),
        omitted_groups: 0,
        unreadable_groups: 0,
    };
    let mut snapshot = healthy_snapshot("demo-0");
    snapshot.consumer_lag = health::ConsumerLag::Read(reading.into());
    let agent = TestAgent::with_snapshot(snapshot);

    let metrics = send_from_proxy(agent.read, &request("GET", "/metrics", "", ""));
    assert!(names.iter().all(|name| metrics.contains(&format!("{{consumergroup=\"{name}\"}} 1.0"))), "{metrics}");
    let status = send_from_proxy(agent.read, &request("GET", "/v1/status", "", ""));
    assert!(!status.contains("User:"), "{status}");
}

/// From the address of Istio's proxy, which stands for another pod.
fn send_from_proxy(address: SocketAddr, request: &[u8]) -> String {
    run(async {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::new(127, 0, 0, 6), 0).into()).unwrap();
        let mut stream = socket.connect(address).await.unwrap().into_std().unwrap();
        stream.set_nonblocking(false).unwrap();
        stream.write_all(request).unwrap();
        std::io::read_to_string(stream).unwrap()
    })
}

#[test]
fn accepted_order_has_a_number_to_query_its_result() {
    let agent = TestAgent::with_snapshot(healthy_snapshot("demo-0"));
    let address = agent.orders.to_string();
    let deadline = || Instant::now() + LONG_TIMEOUT;
    let status = run(async {
        let kind = OrderKind::Renew { certificate: Some(BoundedText::new("node")) };
        let first = agent_api::send_order(&AgentTarget::Direct(address.to_string()), &kind, deadline()).await.unwrap();
        let status = loop {
            let status = agent_api::fetch_order_status(&AgentTarget::Direct(address.to_string()), first, deadline())
                .await
                .unwrap();
            if status.state != OrderState::Running {
                break status;
            }
            tokio::task::yield_now().await;
        };
        let second = agent_api::send_order(&AgentTarget::Direct(address.to_string()), &kind, deadline()).await.unwrap();
        assert!(second > first, "{second} {first}");
        status
    });
    assert_eq!((status.state, status.reason.as_str()), (OrderState::Done, "LeafRenewed"));
    for (request, want) in [
        (request("GET", "/v1/orders/7", ORDER_HEADER, ""), "OrderUnknown"),
        (
            request("POST", "/v1/renew", ORDER_HEADER, "{\"certificate\": \"moon\"}"),
            "node demo-0 has no certificate moon",
        ),
        (request("POST", "/v1/renew", ORDER_HEADER, "{\"what\": 1}"), "unknown field `what`"),
        (request("POST", "/v1/forget-old-trust", ORDER_HEADER, ""), "the request does not specify a certificate"),
        (request("POST", "/v1/renew", "", ""), "BrowserRequestRejected"),
        (
            request("POST", "/v1/renew", "x-kraftlet: order\r\norigin: http://localhost\r\n", ""),
            "BrowserRequestRejected",
        ),
        (request("OPTIONS", "/v1/renew", "origin: http://example.com\r\n", ""), "BrowserRequestRejected"),
        (request("GET", "/v1/status", ORDER_HEADER, ""), "PathNotFound"),
    ] {
        let answer = send_raw(agent.orders, &request);
        assert!(answer.contains(want) && answer.starts_with("HTTP/1.1 4"), "want {want} in {answer}");
    }
}

#[test]
fn orders_are_refused_when_the_queue_is_full() {
    run(async {
        let bind = async || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let listeners = AgentSockets { read: bind().await, orders: bind().await };
        let address = listeners.orders.local_addr().unwrap().to_string();
        let (_publish, snapshots) = watch::channel(Arc::new(healthy_snapshot("demo-0")));
        let (sender, orders) = mpsc::channel(2);
        let asking = async {
            let give = async || {
                let kind = OrderKind::Renew { certificate: None };
                agent_api::send_order(&AgentTarget::Direct(address.to_string()), &kind, Instant::now() + LONG_TIMEOUT)
                    .await
            };
            let number = give().await.unwrap();
            let waiting = agent_api::fetch_order_status(
                &AgentTarget::Direct(address.to_string()),
                number,
                Instant::now() + LONG_TIMEOUT,
            )
            .await
            .unwrap();
            assert_eq!((waiting.state, waiting.reason.as_str()), (OrderState::Running, "OrderAccepted"));
            give().await.unwrap();
            let refused = give().await.unwrap_err();
            assert!(refused.to_string().ends_with("[OrderLimitExceeded]") && refused.is_retryable(), "{refused}");
            drop(orders);
            let refused = give().await.unwrap_err();
            assert!(refused.to_string().ends_with("[AgentStopping]"), "{refused}");
        };
        tokio::select! {
            () = agent_api::serve(listeners, serving(snapshots, sender), pending()) => {}
            () = asking => {}
        }
    });
}

#[test]
fn oversized_request_does_not_affect_the_next_one() {
    let agent = TestAgent::with_snapshot(healthy_snapshot("demo-0"));
    let long = "x".repeat(100_000);
    let many: String = (0..100).map(|n| format!("h{n}: x\r\n")).collect();
    for (bytes, want) in [
        (request("GET", &format!("/{long}"), "", ""), "HTTP/1.1 4"),
        (request("GET", "/livez", &format!("x: {long}\r\n"), ""), "HTTP/1.1 431"),
        (request("GET", "/livez", &many, ""), "HTTP/1.1 431"),
        (b"\x16\x03\x01\x00\xc8\x01\x00\x00\xc4\x03\x03".repeat(50), "HTTP/1.1 400"),
        (b"\0".repeat(100_000), "HTTP/1.1 400"),
    ] {
        let answer = send_raw(agent.read, &bytes);
        assert!(answer.starts_with(want) || answer.is_empty(), "want {want}: {answer}");
        assert!(send_raw(agent.read, &request("GET", "/livez", "", "")).ends_with("ok\n"));
    }
    let order = request("POST", "/v1/renew", ORDER_HEADER, &format!("{{\"certificate\": \"{long}\"}}"));
    let answer = send_raw(agent.orders, &order);
    assert!(answer.contains("expected at most 4096 bytes") || answer.is_empty(), "{answer}");
}

#[test]
fn idle_connections_do_not_block_new_requests() {
    let agent = TestAgent::with_snapshot(healthy_snapshot("demo-0"));
    let silent: Vec<StdStream> = (0..100).map(|_| StdStream::connect(agent.read).unwrap()).collect();
    assert!(send_raw(agent.read, &request("GET", "/livez", "", "")).ends_with("ok\n"));
    drop(silent);
}

#[test]
fn agent_stops_despite_open_connections() {
    let agent = TestAgent::with_snapshot(healthy_snapshot("demo-0"));
    let mut kept = StdStream::connect(agent.read).unwrap();
    kept.write_all(b"GET /livez HTTP/1.1\r\nhost: x\r\n\r\n").unwrap();
    let mut begin = [0; 12];
    kept.read_exact(&mut begin).unwrap();
    assert_eq!(&begin, b"HTTP/1.1 200");
    let mut silent = StdStream::connect(agent.orders).unwrap();
    // Waits until the agent has ended. A new connection would prove nothing: another test may have the port already.
    drop(agent);
    for connection in [&mut kept, &mut silent] {
        // Returns when the connection is closed or reset.
        let _ = connection.read_to_end(&mut Vec::new());
    }
}

/// A server that reads a request, writes these bytes, and then keeps the connection or ends it.
fn serve_bytes(bytes: Vec<u8>, keeps: bool) -> SocketAddr {
    let listener = StdListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let _ = stream.read(&mut [0; 4096]);
        let _ = stream.write_all(&bytes);
        if keeps {
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    address
}

#[test]
fn any_response_of_a_peer_is_handled() {
    let head = "HTTP/1.1 200 OK\r\n";
    let status = health::render_document(&healthy_snapshot("demo-1"));
    for (bytes, keeps, want) in [
        (format!("{head}\r\n{status}").into_bytes(), false, None),
        (format!("{head}content-length: {}\r\n\r\n{status}", status.len()).into_bytes(), true, None),
        (format!("{head}\r\n").into_bytes(), false, Some("AgentResponseInvalid")),
        (format!("{head}\r\n{{}}").into_bytes(), false, Some("AgentResponseInvalid")),
        (format!("{head}content-length: 4\r\n\r\n{{}}").into_bytes(), false, Some("AgentResponseInvalid")),
        (format!("{head}\r\n{}", " ".repeat(2 << 20)).into_bytes(), false, Some("AgentResponseInvalid")),
        (format!("{head}x: {}\r\n\r\n", "x".repeat(1 << 20)).into_bytes(), false, Some("AgentResponseInvalid")),
        (b"SSH-2.0-OpenSSH_9.2\r\n".to_vec(), false, Some("AgentResponseInvalid")),
        (b"\x15\x03\x03\x00\x02\x02\x28".to_vec(), false, Some("AgentResponseInvalid")),
        (b"HTTP/1.1 302 Found\r\nlocation: /\r\n\r\n".to_vec(), false, Some("AgentResponseInvalid")),
        (
            b"HTTP/1.1 503 No\r\n\r\n{\"reason\": \"A\", \"message\": \"b\\u001b[2J\"}".to_vec(),
            false,
            Some("AgentRequestRejected"),
        ),
        (vec![], false, Some("AgentResponseInvalid")),
        (head.as_bytes().to_vec(), true, Some("AgentNotResponding")),
    ] {
        let patience = if want == Some("AgentNotResponding") { SHORT_TIMEOUT } else { LONG_TIMEOUT };
        let shown = text(&bytes[..bytes.len().min(60)]);
        let address = serve_bytes(bytes, keeps).to_string();
        let got = run(agent_api::fetch_status(&AgentTarget::Direct(address.to_string()), Instant::now() + patience));
        assert_eq!(got.as_ref().err().map(|error| error.reason().name()), want, "{shown:?}: {got:?}");
        if let Err(error) = got {
            assert!(!error.to_string().contains('\u{1b}'), "{error}");
        }
    }
    let closed_address = StdListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().to_string();
    let error =
        run(agent_api::fetch_status(&AgentTarget::Direct(closed_address.to_string()), Instant::now() + LONG_TIMEOUT))
            .unwrap_err();
    assert_eq!((error.reason().name(), error.is_retryable()), ("AgentUnreachable", true));
}

/// The nodes of one machine: settings, and an agent for each.
struct TestFleet {
    folder: TempDir,
    agents: Vec<TestAgent>,
    received_orders: ReceivedOrders,
}

impl TestFleet {
    /// `net` is the third number of the nodes' addresses. It differs for each test.
    fn new(net: u8, snapshots: Vec<Snapshot>, script: OrderScript) -> Self {
        let taken = ReceivedOrders::default();
        let mut ports = (0, 0);
        let mut agents = Vec::new();
        let replicas = snapshots.len();
        for (ordinal, snapshot) in snapshots.into_iter().enumerate() {
            let ip = IpAddr::from([127, 83, net, u8::try_from(ordinal).unwrap() + 1]);
            let read = StdListener::bind((ip, ports.0)).unwrap();
            let orders = StdListener::bind((ip, ports.1)).unwrap();
            ports = (read.local_addr().unwrap().port(), orders.local_addr().unwrap().port());
            agents.push(TestAgent::start((read, orders), snapshot, &taken, script));
        }
        let folder = tempfile::tempdir().unwrap();
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: demo\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
             kafkaVersion: 4.4.0\npools:\n- {{statefulSet: demo, roles: [broker, controller], replicas: {replicas}}}\n\
             host: \"127.83.{net}.{{ordinal+1}}\"\nbindHost: \"127.83.{net}.{{ordinal+1}}\"\n\
             agent: {{port: {}, ordersPort: {}}}\n",
            ports.0, ports.1
        );
        fs::write(folder.path().join("cluster.yaml"), settings).unwrap();
        Self { folder, agents, received_orders: taken }
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        let settings = self.folder.path().join("cluster.yaml");
        command.args(arguments).env_clear().env("KRAFTLET_SETTINGS", settings).env("POD_NAME", "demo-0");
        command.output().unwrap()
    }

    fn received_orders(&self) -> Vec<String> {
        self.received_orders.lock().unwrap().clone()
    }
}

#[test]
fn status_of_a_healthy_cluster_exits_with_0() {
    let fleet = TestFleet::new(1, vec![healthy_snapshot("demo-0"), healthy_snapshot("demo-1")], |_| OrderState::Done);
    let one = fleet.run(&["status"]);
    assert_exit(&one, 0, &[]);
    let output = text(&one.stdout);
    for want in [
        "demo-0: healthy, restart pending, node 0, broker,controller, managed, agent 0.1.0\n\nquorum: Degraded since 2027-01-15T08:00:20Z, reported by demo-0: ",
        "\nleader 1, epoch 7, high watermark 4711, 3 voters, none can fail, observed ",
        "\n\nVOTER  STATUS    LAG  LAST FETCH\n0      CaughtUp  0    0s ago\n",
        "\n\nNODE    QUORUM    BROKER    READY\ndemo-0  CaughtUp  Unfenced  yes\n",
        "\n\nNODE    CERTIFICATE  STATE    LEAF      NEXT RENEWAL",
        "demo-0  node         Serving  9f91161f  2027-01-15T08:01:20Z  LeafRenewed ",
        "listener CLIENT  9f91161f",
        "inUseUntilRestart, restart needed by 2027-01-15T08:01:50Z\n",
        "demo-0  replica fetcher  -         -                     -     unknown\n",
        "\ndemo-0: restart pending for log.retention.hours\n",
    ] {
        assert!(output.contains(want), "want {want:?} in\n{output}");
    }
    assert!(!output.contains("demo-1") && !output.contains('\u{1b}'), "{output}");
    let all = fleet.run(&["status", "--all", "--output", "json"]);
    assert_exit(&all, 0, &[]);
    let json: serde_json::Value = serde_json::from_slice(&all.stdout).unwrap();
    for (pointer, want) in [
        ("/nodes/0/agent", "demo-0"),
        ("/nodes/1/agent", "demo-1"),
        ("/nodes/1/verdict", "healthy"),
        ("/nodes/1/status/node/pod", "demo-1"),
    ] {
        assert_eq!(json.pointer(pointer).and_then(|value| value.as_str()), Some(want), "{json:#}");
    }
    assert_eq!(json.pointer("/nodes/1/ready"), Some(&true.into()), "{json:#}");
    assert_eq!(json.pointer("/nodes/1/status/quorum/leader"), Some(&1.into()), "{json:#}");
    assert_eq!(json.pointer("/disagreements"), Some(&serde_json::json!([])), "{json:#}");
}

#[test]
fn status_shows_one_quorum_and_disagreeing_nodes() {
    let (mut elsewhere, mut behind) = (healthy_snapshot("demo-1"), healthy_snapshot("demo-2"));
    elsewhere.quorum.as_mut().unwrap().epoch = Some(6);
    elsewhere.node.node_id = 1.try_into().unwrap();
    behind.node.node_id = 2.try_into().unwrap();
    behind.controller.as_mut().unwrap().status = ControllerStatus::Behind;
    let fleet = TestFleet::new(8, vec![healthy_snapshot("demo-0"), elsewhere, behind], |_| OrderState::Done);
    let all = fleet.run(&["status", "--all"]);
    assert_exit(&all, 1, &["demo-2 is not healthy: controller: Behind: "]);
    let output = text(&all.stdout);
    for want in [
        "\nnode 1 reports leader 1 in epoch 6 with voters 0, 1, 2; nodes 0, 2 report leader 1 in epoch 7 with voters 0, 1, 2\n",
        "\ndemo-1  CaughtUp  Unfenced  yes\n",
        "\ndemo-2  Behind    Unfenced  no\n\ndemo-2 is not ready: controller: Behind: ",
    ] {
        assert!(output.contains(want), "want {want:?} in\n{output}");
    }
    assert_eq!(output.matches("VOTER  STATUS").count(), 1, "{output}");
    let json = fleet.run(&["status", "--all", "--output", "json"]);
    let json: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!(json.pointer("/nodes/2/ready"), Some(&false.into()), "{json:#}");
    assert_eq!(json["disagreements"].as_array().map(Vec::len), Some(1), "{json:#}");
}

#[test]
fn status_exits_with_1_if_unhealthy_and_2_if_unknown() {
    let fixture = health::parse_status(include_bytes!("../fixtures/status.json")).unwrap();
    let mut warned = healthy_snapshot("demo-0");
    warned.conditions = fixture.conditions;
    warned.conditions[0].deadline = warned.taken_at.max(SystemTime::now()) + Duration::from_secs(3600);
    let mut hurt = warned.clone();
    hurt.node.pod = BoundedText::new("demo-1");
    hurt.conditions[0].deadline = SystemTime::now();
    let mut expired = healthy_snapshot("demo-2");
    expired.channels[0].leaf.as_mut().unwrap().not_after = Some(SystemTime::UNIX_EPOCH);
    let mut fleet = TestFleet::new(2, vec![warned, hurt, expired, healthy_snapshot("demo-3")], |_| OrderState::Done);

    let one = fleet.run(&["status"]);
    assert_exit(&one, 0, &[]);
    let output = text(&one.stdout);
    for want in ["demo-0: healthy, with warnings", "demo-0: RestartNeeded, deadline ", "  try: kubectl get pods"] {
        assert!(output.contains(want), "want {want:?} in\n{output}");
    }
    let all = [
        "demo-1 is not healthy: RestartNeeded [HealthCheckFailed]",
        "demo-2 is not healthy: listener CLIENT uses an expired certificate",
    ];
    assert_exit(&fleet.run(&["status", "--all"]), 1, &all);

    fleet.agents.truncate(3);
    let down = ["demo-3: the agent is unreachable: cannot connect to 127.83.2.4:", "[AgentUnreachable]"];
    assert_exit(&fleet.run(&["status", "--all"]), 1, &[&down[..], &all[..]].concat());
    assert_exit(&fleet.run(&["status", "--pod-name", "demo-3"]), 2, &down);
    let json = fleet.run(&["status", "--pod-name", "demo-3", "--output", "json"]);
    assert_exit(&json, 2, &[]);
    assert!(text(&json.stdout).contains("\"verdict\": \"unknown\""), "{}", text(&json.stdout));
    let address = fleet.agents[0].read.to_string();
    assert_exit(&fleet.run(&["status", "--settings", "/nowhere", "--address", &address]), 0, &[]);
    assert_exit(&fleet.run(&["status", "--settings", "/nowhere"]), 64, &["[FileUnreadable]"]);
    assert_exit(&fleet.run(&["status", "--address", "moon"]), 2, &["\"moon\" is not an address, expected host:port"]);
}

#[test]
fn renew_all_goes_to_one_node_first_and_stops_if_that_fails() {
    let nodes = || ["demo-0", "demo-1", "demo-2"].map(healthy_snapshot).to_vec();
    let fleet = TestFleet::new(3, nodes(), |_| OrderState::Done);
    let all = fleet.run(&["renew", "--all"]);
    assert_exit(&all, 0, &[]);
    let mut orders = fleet.received_orders();
    orders[1..].sort();
    assert_eq!(orders, ["demo-0 renew", "demo-1 renew", "demo-2 renew"]);
    let want = "demo-2: LeafRenewed: leaf 9f91161f is served by every listener\n";
    assert!(text(&all.stdout).ends_with(want), "{}", text(&all.stdout));
    assert_exit(&fleet.run(&["renew", "--wait", "--certificate", "node"]), 0, &[]);
    assert_exit(&fleet.run(&["forget-old-trust", "--certificate", "node", "--pod-name", "demo-1"]), 0, &[]);
    assert_eq!(fleet.received_orders()[3..], ["demo-0 renew node", "demo-1 forget node"]);
    assert_exit(
        &fleet.run(&["renew", "--certificate", "moon"]),
        2,
        &["node demo-0 has no certificate moon [CertificateUnknown]"],
    );

    let script = |pod: &str| if pod == "demo-0" { OrderState::Failed } else { OrderState::Done };
    let fleet = TestFleet::new(4, nodes(), script);
    let failed = fleet.run(&["renew", "--all"]);
    assert_exit(&failed, 1, &["demo-0: the source does not answer (SignerUnreachable) [OrderFailed]"]);
    assert!(text(&failed.stdout).ends_with("skipped: demo-1, demo-2\n"), "{}", text(&failed.stdout));
    assert_eq!(fleet.received_orders(), ["demo-0 renew"]);
}

#[test]
fn exit_code_of_renew_is_the_result_of_the_order() {
    let fleet = TestFleet::new(5, vec![healthy_snapshot("demo-0")], |_| OrderState::Refused);
    assert_exit(
        &fleet.run(&["renew", "--wait"]),
        2,
        &["demo-0: the key is of another leaf (KeyMismatch) [OrderFailed]"],
    );
    let taken = fleet.run(&["renew"]);
    assert_exit(&taken, 0, &[]);
    assert!(text(&taken.stdout).starts_with("demo-0: accepted as request 1800000000001"), "{}", text(&taken.stdout));

    let fleet = TestFleet::new(6, vec![healthy_snapshot("demo-0")], |_| OrderState::Running);
    let want = "demo-0: not done after 1 s: listener CLIENT still presents leaf 5f3a91c2 (Verifying) [OrderTimedOut]";
    assert_exit(&fleet.run(&["renew", "--wait", "--timeout", "1s"]), 1, &[want]);
    assert_exit(&fleet.run(&["renew", "--timeout", "soon"]), 64, &["expected a duration such as 90s or 2m"]);
    assert_exit(&fleet.run(&["forget-old-trust"]), 64, &["--certificate <NAME>"]);
}

#[test]
fn nodes_with_the_same_orders_address_are_rejected() {
    let fleet = TestFleet::new(7, vec![healthy_snapshot("demo-0"), healthy_snapshot("demo-1")], |_| OrderState::Done);
    let settings = fleet.folder.path().join("cluster.yaml");
    let without = fs::read_to_string(&settings).unwrap();
    let without: String =
        without.lines().filter(|line| !line.starts_with("bindHost")).map(|line| format!("{line}\n")).collect();
    fs::write(&settings, without).unwrap();
    let want = ["the agents of demo-0 and demo-1 both accept commands at 127.0.0.1:", "[AgentAddressDuplicate]"];
    assert_exit(&fleet.run(&["renew", "--all"]), 64, &want);
    assert_eq!(fleet.received_orders(), [""; 0]);
    let address = fleet.agents[1].orders.to_string();
    assert_exit(&fleet.run(&["renew", "--wait", "--address", &address]), 0, &[]);
    assert_eq!(fleet.received_orders(), ["demo-1 renew"]);
}
