//! The agent's HTTP server with a snapshot, and requests to it.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream as StdStream};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kraftlet::agent_api::{AcceptedOrder, AgentServerContext, HostNames};
use kraftlet::base::reporting::BoundedText;
use kraftlet::health;
use kraftlet::health::{RecentItems, Snapshot, Watchdog};
use tokio::sync::{mpsc, watch};

use crate::support::local_cluster::text;

/// Long enough for any machine; only a failing test waits for so long.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(30);

/// For tests that expect a timeout.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_millis(300);

/// A server whose loops all have a recent heartbeat, and whose preStop hook waits without a timeout.
pub(crate) fn serving(
    snapshots: watch::Receiver<Arc<Snapshot>>,
    orders: mpsc::Sender<AcceptedOrder>,
) -> AgentServerContext {
    let watchdog = Watchdog::default();
    AgentServerContext {
        recovery_calls: tokio::sync::mpsc::channel(1).0,
        snapshots,
        peer_tls: watch::channel(None).1,
        host_names: HostNames::default(),
        orders,
        access_requests: mpsc::channel(1).0,
        watchdog,
        scale_down: watch::Sender::default(),
        scale_down_policy: watch::Sender::default().subscribe(),
        peer_checks: None,
        prestop_calls: Arc::default(),
        max_prestop_wait: LONG_TIMEOUT,
    }
}

pub(crate) fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// The snapshot of the fixture without conditions, and with leaves that are valid for another hour.
pub(crate) fn healthy_snapshot(pod: &str) -> Snapshot {
    let mut snapshot = health::parse_status(include_bytes!("../../fixtures/status.json")).unwrap();
    let later = SystemTime::now() + Duration::from_secs(3600);
    snapshot.node.pod = BoundedText::new(pod);
    for certificate in &mut snapshot.certificates {
        certificate.installed.as_mut().unwrap().not_after = later;
        certificate.trust.anchors.iter_mut().for_each(|anchor| anchor.not_after = later);
    }
    for channel in &mut snapshot.channels {
        if let Some(leaf) = &mut channel.leaf {
            leaf.not_after = Some(later);
        }
    }
    snapshot.conditions.clear();
    snapshot.orders = RecentItems::from(Vec::new());
    snapshot
}

/// Sends these bytes and reads to the end of the connection.
pub(crate) fn send_raw(address: SocketAddr, request: &[u8]) -> String {
    let mut stream = StdStream::connect(address).unwrap();
    stream.set_read_timeout(Some(LONG_TIMEOUT)).unwrap();
    // An agent that refuses an incomplete request may close the connection before the rest is written.
    let _ = stream.write_all(request);
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    text(&answer)
}

pub(crate) fn request(method: &str, path: &str, headers: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!("{method} {path} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}")
        .into_bytes()
}

pub(crate) const ORDER_HEADER: &str = "x-kraftlet: order\r\n";
