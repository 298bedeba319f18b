//! A real sidecar among stand-ins for the other nodes: what a verdict queries, and what that costs.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;

use serde_json::{Value, json};

use kraftlet::health;

use crate::support::agent_server::{healthy_snapshot, request, send_raw};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};
use crate::support::running_sidecar::{RunningSidecar, start_sidecar};
use crate::support::stand_in_node::{AGENT_PORT, AgentTraffic, StandInNode, listeners};
use crate::support::wait::wait_for;

fn start_stand_in(cluster: &LocalCluster, pod: &str, node_id: i32, traffic: &AgentTraffic) -> StandInNode {
    let mut snapshot = healthy_snapshot(pod);
    snapshot.node.node_id = node_id.try_into().unwrap();
    StandInNode::start(
        &cluster.path(&format!("pods/{pod}/run")),
        health::render_peer_status(&snapshot, snapshot.taken_at),
        traffic,
    )
}

/// Requests a verdict, and returns the links that the status has then.
fn links_after_verdict(agent: IpAddr) -> Option<Vec<Value>> {
    let address = SocketAddr::new(agent, AGENT_PORT);
    std::net::TcpStream::connect(address).ok()?;
    let get = |path| -> Value {
        let response = send_raw(address, &request("GET", path, "", ""));
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    };
    get("/v1/safe-to-stop");
    get("/v1/status")["peers"].as_array().cloned()
}

/// `bench/watching` prints the output of this test, with `KRAFTLET_MODEL_NODES=100`.
#[test]
fn verdict_queries_every_peer_by_its_name() {
    let nodes: i32 = std::env::var("KRAFTLET_MODEL_NODES").map_or(6, |text| text.parse().unwrap());
    let cluster = LocalCluster::new(&[]);
    let brokers =
        format!("{{statefulSet: more, roles: [broker], replicas: {}, nodeIds: {{first: 3, last: 253}}}}", nodes - 3);
    cluster.edit("last: 253}\n", &format!("last: 2}}\n- {brokers}\n"));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let traffic = AgentTraffic::default();
    let pod = |id| if id < 3 { format!("demo-{id}") } else { format!("more-{}", id - 3) };
    // `init` refuses an empty disk if another node serves, so all disks are formatted before a stand-in starts.
    (1..nodes).for_each(|id| assert_exit(&cluster.init(&[("POD_NAME", &pod(id))]), 0, &[]));
    let mut stand_ins: Vec<_> = (1..nodes).map(|id| start_stand_in(&cluster, &pod(id), id, &traffic)).collect();
    let sidecar = RunningSidecar(cluster.command(&["sidecar"], &[POD_VARIABLE]).stderr(Stdio::null()).spawn().unwrap());
    let agent = listeners(&cluster.path("pods/demo-0/run"))[0].ip();
    let failed = || -> Option<Vec<Value>> {
        let links = links_after_verdict(agent)?;
        assert_eq!(links.len(), nodes as usize - 1);
        let failed = links.iter().filter(|link| !link["failure"].is_null());
        Some(failed.map(|link| json!([link["nodeId"], link["failure"]["reason"]])).collect())
    };
    wait_for("links to all peers", || failed()?.is_empty().then_some(()));

    let memory = fs::read_to_string(format!("/proc/{}/status", sidecar.0.id())).unwrap();
    let memory = memory.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap().trim();
    println!("model: the sidecar's own memory after a verdict among {nodes} nodes: {memory}");
    let bytes = wait_for("a completed query", || traffic.lock().unwrap().iter().copied().max());
    println!("model: a query of one agent, with TLS: {bytes} bytes");
    assert!(bytes < 10_000);

    stand_ins.pop();
    wait_for("the failure of the last peer", || (failed()? == [json!([nodes - 1, "KafkaNotRunning"])]).then_some(()));
}

#[test]
fn level_debug_explains_decisions() {
    let cluster = LocalCluster::new(&[]);
    for pod in ["demo-0", "demo-1"] {
        assert_exit(&cluster.init(&[("POD_NAME", pod)]), 0, &[]);
    }
    let _running_peer = start_stand_in(&cluster, "demo-1", 1, &AgentTraffic::default());
    let agent = listeners(&cluster.path("pods/demo-0/run"))[0].ip();
    let log_after_verdict = || {
        links_after_verdict(agent)?;
        fs::read_to_string(cluster.path("sidecar.log")).ok()
    };
    let wanted = [
        r#"stop verdict asked_by="caller" safe=false quorum="#,
        "; 2: does not count (KafkaNotRunning)",
        "readiness changed ready=false",
        r#"renewal step certificate="node" task=Reload(Keystore) event="Reloaded" next="Verify(Keystore)""#,
    ];

    let sidecar = start_sidecar(&cluster, &[("KRAFTLET_LOG_LEVEL", "debug")]);
    let is_complete = |log: &String| wanted.iter().all(|text| log.contains(text));
    let log = wait_for("an event of each kind", || log_after_verdict().filter(is_complete));
    assert!(!log.contains("PRIVATE KEY"), "{log}");
    drop(sidecar);

    let _sidecar = start_sidecar(&cluster, &[]);
    let log = wait_for("a verdict", log_after_verdict);
    assert!(wanted.iter().all(|text| !log.contains(text)), "{log}");
}
