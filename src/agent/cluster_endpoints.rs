//! The endpoints of the cluster.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::agent::context::SidecarContext;
use crate::certificates::CertificateBundle;
use crate::kafka::{Endpoint, NodeId};
use crate::node::{QuorumClientConfig, peer_tls_client};
use crate::quorum::ControllerEndpoint;
use crate::reload::{ListenerName, ListenerPurpose};

#[derive(Default)]
pub(crate) struct ClusterEndpoints {
    /// The certificates of the controller listener and of the inter-broker listener.
    bundles: [Option<CertificateBundle>; 2],
    /// The nodes that the endpoints are for.
    nodes: Option<Rc<QuorumClientConfig>>,
    pub controllers: Vec<ControllerEndpoint>,
    pub own_broker: Option<Endpoint>,
    pub other_brokers: Vec<(NodeId, Endpoint)>,
}

const PEER_BROKERS_PER_ROUND: usize = 2;

impl ClusterEndpoints {
    /// Uses the present nodes, and the certificates that are installed now. Open connections are kept.
    pub(crate) fn refresh(&mut self, context: &SidecarContext) {
        let cluster = context.controllers();
        let brokers = context.channels.listeners.iter().find(|one| one.purpose == ListenerPurpose::Brokers);
        let installed = |name: &ListenerName| context.installed_bundle(name).ok();
        let found = [cluster.listener().and_then(installed), brokers.and_then(|one| installed(&one.name))];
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
        let [controllers, own] = self.bundles.each_ref().map(|bundle| peer_tls_client(bundle.as_ref()?).ok());
        self.controllers = cluster.endpoints(controllers.as_ref());
        if let Some(listener) = brokers {
            let client = own.as_ref();
            let is_reachable = client.is_some() || !listener.security_protocol.has_tls();
            self.own_broker = is_reachable.then(|| context.endpoint(listener, client));
            self.other_brokers = cluster.other_brokers(listener.security_protocol, client);
        }
    }

    /// The present endpoint of each broker, also of this one.
    pub(crate) fn brokers(context: &SidecarContext) -> BTreeMap<NodeId, Endpoint> {
        let mut endpoints = Self::default();
        endpoints.refresh(context);
        let own = endpoints.own_broker.map(|endpoint| (context.channels.node_id, endpoint));
        endpoints.other_brokers.into_iter().chain(own).collect()
    }

    /// One endpoint of each node: that of its controller if it has one. `own_id` is the id of this node.
    pub(crate) fn by_node(self, own_id: NodeId) -> BTreeMap<NodeId, Endpoint> {
        let own_broker = self.own_broker.map(|endpoint| (own_id, endpoint));
        let controllers = self.controllers.into_iter().filter_map(|one| Some((one.node_id?, one.endpoint)));
        self.other_brokers.into_iter().chain(own_broker).chain(controllers).collect()
    }

    /// Two peer brokers, different ones in each round.
    pub(crate) fn peer_brokers(&self, round: usize) -> Vec<(NodeId, Endpoint)> {
        let start = round.checked_rem(self.other_brokers.len()).unwrap_or(0);
        let count = PEER_BROKERS_PER_ROUND.min(self.other_brokers.len());
        self.other_brokers.iter().cycle().skip(start).take(count).cloned().collect()
    }
}
