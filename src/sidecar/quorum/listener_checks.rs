//! Checks that the Kafka of other nodes responds at its advertised names.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use tokio::time::Instant;

use crate::agent::ClusterEndpoints;
use crate::base::network::{DialError, resolve_address};
use crate::base::{HasReason, Reason, error_chain};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, NodeId};
use crate::pki::is_unknown_ca;
use crate::program::run_concurrently;
use crate::quorum::{PeerLink, StopFinding};

/// Keeps the connections of the last check, so that a repeated check costs Kafka no handshake.
#[derive(Default)]
pub(crate) struct ListenerChecks {
    /// By the address of the listener, each with what its name had resolved to.
    connections: BTreeMap<String, (Option<IpAddr>, KafkaConnection)>,
}

struct CheckedListener {
    address: Option<IpAddr>,
    result: Result<KafkaConnection, ConnectionError>,
}

/// More than a jumbo frame. With a wrong MTU, small requests still pass, and records do not.
const REQUEST_BYTES: u16 = 10_000;

impl ListenerChecks {
    /// Checks the controller listener and the inter-broker listener of each peer. A dedicated controller has no certificate
    /// for the latter, and gets no link to a dedicated broker.
    pub(crate) async fn check(
        &mut self,
        endpoints: &ClusterEndpoints,
        peers: &[NodeId],
        deadline: Instant,
    ) -> BTreeMap<NodeId, PeerLink> {
        let controllers = endpoints.controllers.iter().filter_map(|one| Some((one.node_id?, &one.endpoint)));
        let brokers = endpoints.other_brokers.iter().map(|(node_id, endpoint)| (*node_id, endpoint));
        let listeners: Vec<_> = controllers.chain(brokers).filter(|(node_id, _)| peers.contains(node_id)).collect();
        let mut kept = std::mem::take(&mut self.connections);
        let checks = listeners.iter().map(|(_, endpoint)| {
            // A SASL listener responds to ApiVersions without a login.
            let endpoint = Endpoint { login: None, ..(*endpoint).clone() };
            check_listener(kept.remove(&endpoint.address), endpoint, deadline)
        });
        let results = run_concurrently(listeners.len(), checks).await;
        let mut links: BTreeMap<NodeId, PeerLink> = BTreeMap::new();
        for ((node_id, endpoint), CheckedListener { address, result }) in listeners.into_iter().zip(results) {
            let has_controller = links.contains_key(&node_id);
            let link = links.entry(node_id).or_insert(PeerLink::reached(node_id, address));
            match result {
                Ok(connection) => drop(self.connections.insert(endpoint.address.clone(), (address, connection))),
                Err(_) if link.failure.is_some() => {}
                Err(error) => {
                    link.failure = Some(listener_failure(&error));
                    link.is_broker_only = has_controller;
                }
            }
        }
        links
    }
}

async fn check_listener(
    kept: Option<(Option<IpAddr>, KafkaConnection)>,
    endpoint: Endpoint,
    deadline: Instant,
) -> CheckedListener {
    let address = match resolve_address(&endpoint.address, deadline).await {
        Ok(resolved) => resolved.iter().map(|address| address.ip()).min(),
        Err(error) => return CheckedListener { address: None, result: Err(error.into()) },
    };
    // A connection from before the name has changed proves nothing about the name.
    let kept = kept.filter(|(former_address, _)| *former_address == address).map(|(_, connection)| connection);
    CheckedListener { address, result: request_versions(kept, &endpoint, deadline).await }
}

async fn request_versions(
    kept: Option<KafkaConnection>,
    endpoint: &Endpoint,
    deadline: Instant,
) -> Result<KafkaConnection, ConnectionError> {
    if let Some(mut connection) = kept {
        connection.deadline = deadline;
        match connection.padded_api_versions(REQUEST_BYTES).await {
            // Kafka may have restarted since.
            Err(ConnectionError::ConnectionClosed { .. }) => {}
            result => return result.map(|_| connection),
        }
    }
    let mut connection = KafkaConnection::open(endpoint, deadline).await?;
    connection.padded_api_versions(REQUEST_BYTES).await?;
    Ok(connection)
}

fn listener_failure(error: &ConnectionError) -> StopFinding {
    let reason = match error {
        ConnectionError::Dial(DialError::ConnectionRefused { .. }) => Reason::KafkaNotRunning,
        _ if error.tls_error().is_some_and(is_unknown_ca) => Reason::IssuerNotTrusted,
        _ => error.reason(),
    };
    StopFinding::new(reason, error_chain(error))
}
