//! A real sidecar among stand-ins for the other nodes: what a verdict queries, and what that costs. Each stand-in has the
//! certificate of its node, responds to ApiVersions, and serves a short status.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use rustls::ServerConfig;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use kraftlet::health;
use kraftlet::kafka::WireWriter;

use crate::support::agent_server::{healthy_snapshot, request, send_raw};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};
use crate::support::running_sidecar::RunningSidecar;
use crate::support::wait::wait_for;

const AGENT_PORT: u16 = 9640;

/// Serves the ports of one node until it is dropped.
struct StandInNode {
    _stop: oneshot::Sender<()>,
}

/// The bytes of each completed connection to an agent, with TLS.
type AgentTraffic = Arc<Mutex<Vec<u64>>>;

impl StandInNode {
    fn start(cluster: &LocalCluster, pod: &str, node_id: i32, traffic: &AgentTraffic) -> Self {
        let acceptor = acceptor(cluster, pod);
        let mut addresses = listeners(cluster, pod);
        addresses.push(SocketAddr::new(addresses[0].ip(), AGENT_PORT));
        let sockets: Vec<_> = addresses.iter().map(|address| std::net::TcpListener::bind(address).unwrap()).collect();
        let mut snapshot = healthy_snapshot(pod);
        snapshot.node.node_id = node_id.try_into().unwrap();
        let status = health::render_peer_status(&snapshot);
        let traffic = Arc::clone(traffic);
        let (stop, stopped) = oneshot::channel();
        std::thread::spawn(move || {
            Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
                for socket in sockets {
                    socket.set_nonblocking(true).unwrap();
                    let socket = TcpListener::from_std(socket).unwrap();
                    tokio::spawn(serve(socket, acceptor.clone(), status.clone(), Arc::clone(&traffic)));
                }
                let _ = stopped.await;
            });
        });
        Self { _stop: stop }
    }
}

fn acceptor(cluster: &LocalCluster, pod: &str) -> TlsAcceptor {
    let keystore = fs::read(cluster.path(&format!("pods/{pod}/run/tls/node/keystore.pem"))).unwrap();
    let chain = CertificateDer::pem_slice_iter(&keystore).map(Result::unwrap).collect();
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    Arc::new(builder.with_single_cert(chain, PrivateKeyDer::from_pem_slice(&keystore).unwrap()).unwrap()).into()
}

fn listeners(cluster: &LocalCluster, pod: &str) -> Vec<SocketAddr> {
    let properties = fs::read_to_string(cluster.path(&format!("pods/{pod}/run/server.properties"))).unwrap();
    let line = properties.lines().find_map(|line| line.strip_prefix("listeners=")).unwrap().replace('\\', "");
    line.split(',').map(|listener| listener.split_once("://").unwrap().1.parse().unwrap()).collect()
}

async fn serve(socket: TcpListener, acceptor: TlsAcceptor, status: String, traffic: AgentTraffic) {
    let is_agent = socket.local_addr().unwrap().port() == AGENT_PORT;
    while let Ok((mut outside, _)) = socket.accept().await {
        outside.set_nodelay(true).unwrap();
        let (mut counted, inside) = tokio::io::duplex(64 * 1024);
        let traffic = Arc::clone(&traffic);
        tokio::spawn(async move {
            if let Ok((received, sent)) = tokio::io::copy_bidirectional(&mut outside, &mut counted).await
                && is_agent
            {
                traffic.lock().unwrap().push(received + sent);
            }
        });
        let handshake = acceptor.accept(inside);
        let status = status.clone();
        tokio::spawn(async move {
            let stream = handshake.await?;
            if is_agent { serve_status(stream, &status).await } else { serve_versions(stream).await }
        });
    }
}

async fn serve_status(stream: TlsStream<DuplexStream>, status: &str) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
    stream.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{status}", status.len()).as_bytes()).await?;
    stream.shutdown().await?;
    stream.read_to_end(&mut Vec::new()).await.map(drop)
}

/// Reports no API, so the agent sends no other request.
async fn serve_versions(mut stream: TlsStream<DuplexStream>) -> std::io::Result<()> {
    loop {
        let mut request = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut request).await?;
        let mut body = WireWriter::new();
        body.raw(&request[4..8]).i16(0).compact_length(0).i32(0).no_tagged_fields();
        let body = body.into_bytes();
        stream.write_all(&[&(body.len() as u32).to_be_bytes()[..], &body].concat()).await?;
        stream.flush().await?;
    }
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
    let mut stand_ins: Vec<_> = (1..nodes).map(|id| StandInNode::start(&cluster, &pod(id), id, &traffic)).collect();
    let sidecar = RunningSidecar(cluster.command(&["sidecar"], &[POD_VARIABLE]).stderr(Stdio::null()).spawn().unwrap());
    let agent = listeners(&cluster, "demo-0")[0].ip();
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
