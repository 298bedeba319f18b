//! The queries of `init` to the other nodes: about the quorum, and whether the cluster has formed.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent_api::AgentTarget;
use crate::base::{HasReason, Reason, error_chain};
use crate::cluster::{ClusterNode, Listener};
use crate::health::FormationReport;
use crate::kafka::{ClusterId, ConnectionError, Endpoint, EndpointTls, KafkaConnection, NodeId, SaslLogin};
use crate::node::{CheckedCertificate, NodeInputs, other_brokers, other_controllers, tls_client};
use crate::pki::TlsClient;
use crate::program::{CommandError, Exit};
use crate::storage::{ClusterFormation, Holders, QuorumQueryError, QuorumQueryResponse};
use crate::{agent_api, cluster, program};

/// What this node presents and trusts when it queries others.
pub(crate) enum PeerTls {
    Client(Box<TlsClient>),
    /// The listener has no TLS, or its certificate was refused.
    NoCertificate,
    /// A local CA is created only after all refusals were ruled out.
    CaNotCreated,
}

/// The other nodes of the settings. A combined node is in both lists.
#[derive(Debug)]
pub(crate) struct Peers {
    pub controllers: Vec<Peer>,
    pub brokers: Vec<Peer>,
    agents: PeerAgents,
}

/// The read ports of the agents of the controllers and of some brokers. They need no certificate.
#[derive(Debug)]
pub(crate) struct PeerAgents {
    agents: Vec<(ClusterNode, AgentTarget)>,
    cluster_id: ClusterId,
}

/// A listener of another node.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub node_id: NodeId,
    pub endpoint: Result<Endpoint, QuorumQueryError>,
}

/// More than a quorum has controllers.
pub(crate) const MAX_CONCURRENT: usize = 64;

/// A healthy voter fetches twice a second.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// For a node that accepts connections. A busy JVM may need seconds for a handshake.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// When a cluster is formed no other node runs yet, and each node may wait for this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Agents respond from memory. Each start waits so long for one whose machine is down.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

/// The leader itself treats a voter as gone after 2 s without a fetch (`controller.quorum.fetch.timeout.ms`).
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

impl Peers {
    /// `client` is for the controllers, and for the brokers if this node lacks the certificate of their listener.
    pub(crate) fn new(
        inputs: &NodeInputs,
        tls: &PeerTls,
        certificates: &[CheckedCertificate],
    ) -> Result<Self, CommandError> {
        let controllers = endpoints(inputs, &other_controllers(inputs), inputs.cluster.controller_listener(), tls)?;

        let listener = inputs.cluster.listeners.iter().find(|listener| listener.is_for_brokers());
        let name = listener.and_then(|listener| listener.certificate.as_ref());
        let certificate = certificates.iter().find(|certificate| Some(&certificate.name) == name);
        let broker_client = certificate.map(|certificate| tls_client(&certificate.bundle)).transpose()?;
        let broker_tls = broker_client.map(Box::new).map(PeerTls::Client);
        let brokers = endpoints(inputs, &other_brokers(inputs), listener, broker_tls.as_ref().unwrap_or(tls))?;
        Ok(Self { controllers, brokers, agents: PeerAgents::new(inputs)? })
    }

    /// Whether the other nodes show that the cluster has formed.
    pub(crate) async fn formation(&self) -> ClusterFormation {
        let (formation, reports) = tokio::join!(self.formation_by_kafka(), self.agents.reports());
        // An agent keeps running if only Kafka crashes, and that Kafka restarts without `init`.
        match (formation, reports.iter().find(|(_, report)| report.has_formed)) {
            (ClusterFormation::NeverFormed, Some((peer, _))) => ClusterFormation::AgentReports(peer.node_id),
            (formation, _) => formation,
        }
    }

    /// A node keeps its metadata when the leader is lost.
    async fn formation_by_kafka(&self) -> ClusterFormation {
        let (controller, broker) =
            tokio::join!(first_peer(&self.controllers, has_metadata), first_peer(&self.brokers, has_registered));
        match (controller, broker) {
            (Some(node_id), _) => ClusterFormation::ControllerHasMetadata(node_id),
            (None, Some(node_id)) => ClusterFormation::BrokerServes(node_id),
            (None, None) => ClusterFormation::NeverFormed,
        }
    }
}

/// The first of the peers whose [`applied_offset`] passes the check.
async fn first_peer(peers: &[Peer], check: fn(Result<Option<i64>, ConnectionError>) -> bool) -> Option<NodeId> {
    let queries = peers.iter().cloned().map(|Peer { node_id, endpoint }| async move {
        check(applied_offset(&endpoint.ok()?).await).then_some(node_id)
    });
    program::run_concurrently(MAX_CONCURRENT, queries).await.into_iter().flatten().next()
}

fn has_metadata(offset: Result<Option<i64>, ConnectionError>) -> bool {
    offset.is_ok_and(|offset| offset > Some(0))
}

/// A broker opens its listeners only after it has registered (`BrokerServer.startup`).
fn has_registered(offset: Result<Option<i64>, ConnectionError>) -> bool {
    offset.map_or_else(|error| rejects_this_node(&error), |offset| offset.is_some())
}

impl PeerAgents {
    /// As many as can be queried at once, the controllers first.
    pub(crate) fn new(inputs: &NodeInputs) -> Result<Self, CommandError> {
        let dedicated_brokers = other_brokers(inputs).into_iter().filter(|peer| !peer.pool.roles.is_controller());
        let mut agents = Vec::new();
        for peer in other_controllers(inputs).into_iter().chain(dedicated_brokers).take(MAX_CONCURRENT) {
            let target = AgentTarget::Direct(agent_api::read_address(&inputs.cluster, &peer)?);
            agents.push((peer, target));
        }
        Ok(Self { agents, cluster_id: inputs.cluster_id.clone() })
    }

    /// The reports about this cluster. They are not authenticated, because they only make this node wait.
    pub(crate) async fn reports(&self) -> Vec<(ClusterNode, FormationReport)> {
        let deadline = Instant::now() + AGENT_TIMEOUT;
        let queries =
            self.agents.iter().cloned().map(|(peer, agent)| async move {
                Some((peer, agent_api::fetch_formation(&agent, deadline).await.ok()?))
            });
        let reports = program::run_concurrently(MAX_CONCURRENT, queries).await.into_iter().flatten();
        reports.filter(|(_, report)| report.cluster_id == self.cluster_id).collect()
    }
}

/// The endpoints of `listener` on these nodes. `client` is an error if its certificate does not exist yet.
fn endpoints(
    inputs: &NodeInputs,
    nodes: &[ClusterNode],
    listener: Option<&Listener>,
    tls: &PeerTls,
) -> Result<Vec<Peer>, CommandError> {
    let Some(listener) = listener else { return Ok(Vec::new()) };
    let login = login(inputs, listener);
    let client = match tls {
        PeerTls::Client(client) => Ok(Some(client.as_ref())),
        PeerTls::NoCertificate => Ok(None),
        PeerTls::CaNotCreated => Err("not queried: the local CA does not exist yet".to_owned()),
    };

    let mut peers = Vec::new();
    for node in nodes {
        let (host, port) = inputs.cluster.address(node, listener)?;
        let endpoint = match (&login, &client) {
            (Ok(login), Ok(client)) => tls_for(&host, listener, *client)
                .map(|tls| Endpoint { address: cluster::host_port(&host, port), tls, login: login.clone() })
                .map_err(QuorumQueryError::MayBeRunning),
            // No node can be queried. A new cluster forms all the same. With an empty disk of a cluster that has
            // formed, `init` refuses and shows this message.
            (Err(message), _) | (_, Err(message)) => Err(QuorumQueryError::NotRunning(message.clone())),
        };
        peers.push(Peer { node_id: node.node_id, endpoint });
    }
    Ok(peers)
}

/// Queries the controllers about the quorum, concurrently.
pub(crate) fn query_controllers(
    own_id: NodeId,
    controllers: &[Peer],
) -> Result<Vec<QuorumQueryResponse>, CommandError> {
    let queries = controllers.iter().cloned().map(|controller| query_controller(own_id, controller));
    program::block_on(Exit::Retryable, program::run_concurrently(MAX_CONCURRENT, queries))
}

/// Opens a connection, whose deadline is [`RESPONSE_TIMEOUT`] from now.
pub(crate) async fn connect(endpoint: &Endpoint) -> Result<KafkaConnection, ConnectionError> {
    let mut connection = match KafkaConnection::open(endpoint, Instant::now() + CONNECT_TIMEOUT).await {
        Err(ConnectionError::ResponseTimedOut { .. }) => {
            KafkaConnection::open(endpoint, Instant::now() + RESPONSE_TIMEOUT).await?
        }
        opened => opened?,
    };
    connection.deadline = Instant::now() + RESPONSE_TIMEOUT;
    Ok(connection)
}

/// The offset up to which each node has applied the metadata, if it has applied any. Queries them concurrently.
pub(crate) async fn applied_offsets(peers: &[Peer]) -> Vec<Result<Option<i64>, QuorumQueryError>> {
    let queries = peers.iter().map(|peer| {
        let endpoint = peer.endpoint.clone();
        async move { applied_offset(&endpoint?).await.map_err(classify_query_error) }
    });
    program::run_concurrently(MAX_CONCURRENT, queries).await
}

/// On a controller, the offset only changes with the features.
pub(crate) async fn applied_offset(endpoint: &Endpoint) -> Result<Option<i64>, ConnectionError> {
    let mut connection = connect(endpoint).await?;
    let versions = connection.api_versions().await;
    connection.close().await;
    Ok(versions?.finalized_features_epoch)
}

/// Repeats the query to a leader until enough voters have fetched since its first response.
async fn query_controller(own_id: NodeId, controller: Peer) -> QuorumQueryResponse {
    let mut first = None;
    let query = async {
        let mut connection = connect(&controller.endpoint?).await.map_err(classify_query_error)?;
        let mut result = connection.describe_quorum().await;
        first = result.as_ref().ok().filter(|info| info.leader_id.is_some()).cloned();
        let deadline = Instant::now() + FETCH_TIMEOUT;
        while first.is_some() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            connection.deadline = Instant::now() + RESPONSE_TIMEOUT;
            result = connection.describe_quorum().await;
            let Ok(latest) = &result else { break };
            let holders = latest.high_watermark.map(|offset| Holders::count(own_id, first.as_ref(), latest, offset));
            if holders.is_some_and(|holders| holders.are_enough()) {
                break;
            }
        }
        connection.close().await;
        result.map_err(classify_query_error)
    };
    let result = query.await;
    QuorumQueryResponse { node_id: controller.node_id, result, first }
}

/// The login for a listener; `None` if it has no SASL.
fn login(inputs: &NodeInputs, listener: &Listener) -> Result<Option<SaslLogin>, String> {
    let name = &listener.name;
    let missing =
        || format!("not queried: listener {name} needs SASL credentials, and the settings have no `agent.sasl`");
    listener.security_protocol.has_sasl().then(|| inputs.login.clone().ok_or_else(missing)).transpose()
}

/// The TLS parameters for `host`; `None` for a plaintext listener. One with TLS is never queried in plaintext.
fn tls_for(host: &str, listener: &Listener, client: Option<&TlsClient>) -> Result<Option<EndpointTls>, String> {
    if !listener.security_protocol.has_tls() {
        return Ok(None);
    }
    let refused = |cause: &str| format!("not queried: listener {} needs TLS, and {cause}", listener.name);
    let client = client.ok_or_else(|| refused("the certificate is not usable"))?;
    let tls = EndpointTls::new(client.clone(), host);
    tls.map(Some).ok_or_else(|| refused(&format!("{host:?} is not a valid TLS server name")))
}

/// Whether the peer has rejected the certificate or the login of this node.
fn rejects_this_node(error: &ConnectionError) -> bool {
    use rustls::AlertDescription::{BadCertificate, CertificateRequired, CertificateUnknown, UnknownCA};
    let is_leaf_rejected = matches!(
        error.tls_error(),
        Some(rustls::Error::AlertReceived(BadCertificate | CertificateRequired | CertificateUnknown | UnknownCA))
    );
    is_leaf_rejected || error.reason() == Reason::LoginRejected
}

fn classify_query_error(error: ConnectionError) -> QuorumQueryError {
    let message = error_chain(&error);
    match error {
        error if error.is_peer_absent() => QuorumQueryError::NotRunning(message),
        error if error.is_not_leader() => QuorumQueryError::NotLeader(message),
        _ => QuorumQueryError::MayBeRunning(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::{testing, tls_client};

    #[test]
    fn tls_listener_is_never_queried_in_plaintext() {
        let ca = testing::root("ca");
        let client = tls_client(&ca.private_key(), [&ca.certificate], std::slice::from_ref(&ca.certificate)).unwrap();
        for (protocol, host, client, want) in [
            ("PLAINTEXT", "kafka-1.kafka", None, Ok(None)),
            ("PLAINTEXT", "kafka 1", Some(&client), Ok(None)),
            ("SSL", "kafka-1.kafka", Some(&client), Ok(Some("kafka-1.kafka"))),
            ("SSL", "2001:db8::1", Some(&client), Ok(Some("2001:db8::1"))),
            (
                "SSL",
                "kafka-1.kafka",
                None,
                Err("not queried: listener CONTROLLER needs TLS, and the certificate is not usable"),
            ),
            (
                "SSL",
                "kafka 1",
                Some(&client),
                Err("not queried: listener CONTROLLER needs TLS, and \"kafka 1\" is not a valid TLS server name"),
            ),
        ] {
            let text = format!("{{name: CONTROLLER, port: 9093, for: [controllers], securityProtocol: {protocol}}}");
            let settings = serde_saphyr::from_str(&text).unwrap();
            let listener = Listener::new(&settings, Some(&"{pod}".parse().unwrap())).unwrap();
            let got = tls_for(host, &listener, client);
            let got = got.map(|tls| tls.map(|tls| tls.server_name.to_str().into_owned()));
            assert_eq!(got, want.map(|name| name.map(str::to_owned)).map_err(str::to_owned), "{protocol} {host}");
        }
    }
}
