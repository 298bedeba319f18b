//! The endpoints of the cluster, and the query of the partitions of all topics.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use rustls::server::WebPkiClientVerifier;
use tokio::time::Instant;

use crate::certificates::bundle::CertificateBundle;
use crate::kafka::connection_error::ConnectionError;
use crate::kafka::endpoint::Endpoint;
use crate::kafka::io::KafkaConnection;
use crate::kafka::node_id::NodeId;
use crate::kafka::topics::TopicPage;
use crate::pki::io as pki_io;
use crate::quorum::io::ControllerEndpoint;
use crate::quorum::partitions::BrokerPartitions;
use crate::reload::listener::ListenerPurpose;
use crate::reload::node_properties::ListenerName;
use crate::sidecar::context::SidecarContext;
use crate::sidecar::controllers::QuorumClientConfig;
use crate::sidecar::reload::tls_client;

#[derive(Default)]
pub struct ClusterEndpoints {
    /// The certificates of the controller listener, of the inter-broker listener and of the agent's own port.
    bundles: [Option<CertificateBundle>; 3],
    /// The nodes that the endpoints are for.
    nodes: Option<Rc<QuorumClientConfig>>,
    pub controllers: Vec<ControllerEndpoint>,
    pub own_broker: Option<Endpoint>,
    other_brokers: Vec<(NodeId, Endpoint)>,
}

const PEER_BROKERS_PER_ROUND: usize = 2;

/// For one page of a thousand partitions with their `min.insync.replicas`.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// For all pages. The age of a result counts from the beginning of the read, and it must not be outdated before the
/// next read ends.
const READ_TIMEOUT: Duration = Duration::from_secs(12);

/// Enough for a million partitions, the most that KRaft is designed for.
const MAX_PAGES: usize = 1_000;

impl ClusterEndpoints {
    /// Uses the present nodes, and the certificates that are installed now. Open connections are kept.
    pub fn refresh(&mut self, context: &SidecarContext) {
        let cluster = context.controllers();
        let brokers = context.channels.listeners.iter().find(|one| one.purpose == ListenerPurpose::Brokers);
        let installed = |name: &ListenerName| context.installed_bundle(name).ok();
        let found = [
            cluster.listener().and_then(installed),
            brokers.and_then(|one| installed(&one.name)),
            context.agent_bundle(),
        ];
        let is_changed = |known: &CertificateBundle, found: &CertificateBundle| {
            known.leaf().fingerprint() != found.leaf().fingerprint() || known.anchors() != found.anchors()
        };
        // The first endpoints need no certificate if no listener has TLS.
        let mut is_new = self.controllers.is_empty() && cluster.tls_listener().is_none();
        is_new |= self.nodes.replace(Rc::clone(&cluster)).is_some_and(|known| !Rc::ptr_eq(&known, &cluster));
        for (known, found) in self.bundles.iter_mut().zip(found) {
            // While a renewal replaces the files, they may be unreadable. The former certificate is still valid then.
            let Some(found) = found else { continue };
            is_new |= known.as_ref().is_none_or(|known| is_changed(known, &found));
            *known = Some(found);
        }
        if !is_new {
            return;
        }
        if let [_, _, Some(bundle)] = &self.bundles {
            let clients = WebPkiClientVerifier::no_client_auth();
            // A leaf that cannot be served is reported by its renewal loop.
            let server_config = pki_io::tls_server(bundle.key(), bundle.chain(), clients).ok();
            context.state.peer_tls.send_replace(server_config);
        }
        let [controllers, own, _] = self.bundles.each_ref().map(|bundle| tls_client(bundle.as_ref()?).ok());
        self.controllers = cluster.endpoints(controllers.as_ref());
        if let Some(listener) = brokers {
            let client = own.as_ref();
            let is_reachable = client.is_some() || !listener.security_protocol.has_tls();
            self.own_broker = is_reachable.then(|| context.endpoint(listener, client));
            self.other_brokers = cluster.other_brokers(listener.security_protocol, client);
        }
    }

    /// One endpoint of each node: that of its controller if it has one. `own_id` is the id of this node.
    pub fn by_node(self, own_id: NodeId) -> BTreeMap<NodeId, Endpoint> {
        let own_broker = self.own_broker.map(|endpoint| (own_id, endpoint));
        let controllers = self.controllers.into_iter().filter_map(|one| Some((one.node_id?, one.endpoint)));
        self.other_brokers.into_iter().chain(own_broker).chain(controllers).collect()
    }

    /// Two peer brokers, different ones in each round.
    pub fn peer_brokers(&self, round: usize) -> Vec<(NodeId, Endpoint)> {
        let start = round.checked_rem(self.other_brokers.len()).unwrap_or(0);
        let count = PEER_BROKERS_PER_ROUND.min(self.other_brokers.len());
        self.other_brokers.iter().cycle().skip(start).take(count).cloned().collect()
    }
}

/// Reads the partitions of all topics, page by page. `add_page` may send further requests.
pub async fn read_topics(
    connection: &mut KafkaConnection,
    mut add_page: impl AsyncFnMut(&mut KafkaConnection, &TopicPage) -> Result<(), ConnectionError>,
) -> Result<(), ConnectionError> {
    let mut cursor = None;
    // Each page begins after the one before, and the connection has a deadline.
    loop {
        let page = connection.topics_page(cursor.as_ref()).await?;
        add_page(connection, &page).await?;
        cursor = page.next;
        if cursor.is_none() {
            return Ok(());
        }
    }
}

/// Reads from the first two brokers that return all pages; `None` if none does. A broker that is cut off from the
/// controllers returns outdated metadata, so a result with a reason against the shutdown takes precedence, and then the
/// one with more replicas.
pub async fn read_isr(broker: NodeId, brokers: Vec<Endpoint>) -> Option<BrokerPartitions> {
    let deadline = Instant::now() + READ_TIMEOUT;
    let mut first: Option<BrokerPartitions> = None;
    for endpoint in &brokers {
        if let Some(isr) = read_isr_from(broker, endpoint, deadline).await {
            if !isr.blockers().is_empty() {
                return Some(isr);
            }
            if let Some(first) = first {
                return Some(if first.count > isr.count { first } else { isr });
            }
            first = Some(isr);
        }
    }
    first
}

async fn read_isr_from(broker: NodeId, endpoint: &Endpoint, deadline: Instant) -> Option<BrokerPartitions> {
    let next = || deadline.min(Instant::now() + PAGE_TIMEOUT);
    let mut isr = BrokerPartitions::new(broker, SystemTime::now());
    let mut connection = KafkaConnection::open(endpoint, next()).await.ok()?;
    isr.add_racks(&connection.describe_cluster().await.ok()?);
    let mut cursor = None;
    for _page in 0..MAX_PAGES {
        connection.deadline = next();
        let page = connection.topics_page(cursor.as_ref()).await.ok()?;
        let min_insync_replicas = connection.min_insync_replicas(&isr.hosted_topics(&page)).await.ok()?;
        isr.add_page(&page, &min_insync_replicas);
        cursor = page.next;
        if cursor.is_none() {
            connection.close().await;
            return Some(isr);
        }
    }
    None
}
