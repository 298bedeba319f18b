//! Has agents connect to the addresses that the other brokers advertise to clients.
//!
//! This file does I/O.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use tokio::time::Instant;

use crate::agent_api;
use crate::base::error_chain;
use crate::base::network::{DialError, connect_tcp};
use crate::base::reporting::BoundedText;
use crate::cluster::{Cluster, ClusterNode, host_port};
use crate::diagnosis::{DoctorReport, DoctorSeverity};
use crate::health::Snapshot;
use crate::operations::outage::addresses::{DialedAddress, evaluate_addresses};
use crate::program::run_concurrently;
use crate::quorum::BrokerStatus;
use crate::session::ClusterSession;

/// On the route of a recovery.
#[derive(Deserialize)]
struct AddressesResponse {
    addresses: Vec<DialedAddress>,
}

/// TCP repeats a lost first packet after a second.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// So each of them is tried by two others.
const DIALING_AGENTS: usize = 3;

/// DNS and load balancers need some time to lead to a new pod.
const SETUP_TIME: Duration = Duration::from_mins(1);

/// The part of `doctor`. `report` must have the findings about the nodes already, because a faulty one is left out.
pub(crate) async fn check_addresses(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
    orders_port: u16,
    report: &mut DoctorReport,
) {
    if snapshots.iter().any(|snapshot| snapshot.restart_pending == Some(true)) {
        return report.add_unchecked("the advertised addresses: a pending restart may change them");
    }

    let is_checked = |pod: &str| {
        let is_faulty = report.all.iter().any(|one| one.pod() == Some(pod) && one.severity != DoctorSeverity::Warning);
        !is_faulty && snapshots.iter().any(|snapshot| snapshot.node.pod.as_str() == pod && serves_steadily(snapshot))
    };
    let queries = session.pods.iter().filter(|pod| is_checked(pod.name())).take(DIALING_AGENTS).map(|pod| {
        let agent = session.orders_port(pod, orders_port).address;
        async move { agent_api::ask_for_recovery(&agent, &"addresses", Instant::now() + RESPONSE_TIMEOUT).await }
    });
    let responses = run_concurrently(DIALING_AGENTS, queries).await.into_iter().flatten();
    let mut dialed = Vec::from_iter(responses.flat_map(|AddressesResponse { addresses }| addresses));
    dialed.retain(|one| is_checked(&one.pod));

    if dialed.is_empty() {
        report.add_unchecked(
            "the advertised addresses: the check needs two brokers that have been serving for a minute, and their \
             agents",
        );
    }
    evaluate_addresses(&dialed, report);
}

fn serves_steadily(snapshot: &Snapshot) -> bool {
    let Some(broker) = &snapshot.broker else { return false };
    let is_stopping = snapshot.stop.as_ref().is_some_and(|stop| stop.announced_at.is_some());
    let is_set_up = snapshot.taken_at.duration_since(broker.since).is_ok_and(|time| time >= SETUP_TIME);
    broker.status == BrokerStatus::Unfenced && is_set_up && !is_stopping
}

/// The part of the agent. It sends nothing, because it may have no certificate or login for these listeners.
pub(crate) async fn dial_addresses(cluster: &Cluster, peers: impl Iterator<Item = &ClusterNode>) -> Vec<DialedAddress> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    let mut dials = Vec::new();
    for peer in peers {
        for listener in cluster.listeners_of(peer).filter(|listener| listener.is_for_clients()) {
            let address = cluster.address(peer, listener).map(|(host, port)| host_port(&host, port));
            let address = address.map_err(BoundedText::new);
            let listener = listener.name.clone();
            let pod = peer.pod.to_string();
            dials.push(async move { Some(DialedAddress { listener, pod, result: dial(address, deadline).await? }) });
        }
    }
    run_concurrently(dials.len(), dials).await.into_iter().flatten().collect()
}

/// Returns where the connection has led, or `None` if DNS is slow in this pod, which shows nothing about the address.
async fn dial(address: Result<String, BoundedText>, deadline: Instant) -> Option<Result<SocketAddr, BoundedText>> {
    let address = match address {
        Ok(address) => address,
        Err(unknown) => return Some(Err(unknown)),
    };
    match connect_tcp(&address, deadline).await {
        Err(DialError::LookupTimedOut { .. } | DialError::LookupFailed { .. }) => None,
        Err(error) => Some(Err(BoundedText::new(error_chain(&error)))),
        Ok(stream) => Some(stream.peer_addr().map_err(BoundedText::new)),
    }
}
