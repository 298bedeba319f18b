//! The node's configuration, with the state that the sidecar's loops share beside the snapshot.
//!
//! This file does I/O.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::ServerConfig;
use tokio::sync::watch;

use crate::agent::certificate_stores::CertificateStores;
use crate::agent::snapshot_publisher::SnapshotPublisher;
use crate::agent_api::AgentTarget;
use crate::base::Reason;
use crate::certificates::{CertificateBundle, RenewalError};
use crate::cluster::{
    Approval, ClientAuth, ClientRights, ClusterNode, DeclaredTopics, FollowedUsers, ReloadSetting, ScaleDownPolicy,
    ScaleDownRequest, WantedProperties,
};
use crate::health::Watchdog;
use crate::kafka::{Endpoint, EndpointTls, KafkaVersion, NodeId};
use crate::node::{NodeInputs, QuorumClientConfig, peer_tls_client};
use crate::pki::{Fingerprint, Host, TlsClient};
use crate::quorum::{OwnListenerObservation, ShutdownTimeouts, VitalSigns};
use crate::reload::{
    ListenerName, ListenerPurpose, ListenerReport, NodeChannels, NodeListener, StartNote, StoreFingerprint, TlsChannel,
};
use crate::{cluster, reload};

pub(crate) struct SidecarContext {
    pub publisher: SnapshotPublisher,
    pub state: NodeState,
    pub pod: String,
    pub channels: NodeChannels,
    pub reload: ReloadSetting,
    pub kafka_version: Option<KafkaVersion>,
    /// Where the engines in Kafka write which files they have loaded.
    pub engine_report: Option<PathBuf>,
    /// Where the agent notes which files Kafka was started with.
    pub start_note: Option<PathBuf>,
    /// The settings with all peers; `None` in attach mode.
    pub inputs: Option<Rc<NodeInputs>>,
    pub certificate_stores: Vec<Rc<dyn CertificateStores>>,
    pub shutdown_timeouts: ShutdownTimeouts,
}

/// What one loop passes to others, beside the snapshot. Each part has one writer.
pub(crate) struct NodeState {
    /// From the settings loop, which replaces it when the nodes in the settings change.
    pub controllers: watch::Sender<Rc<QuorumClientConfig>>,
    /// By the name of the certificate; each from its renewal loop, for the channel loop.
    pub verifications: watch::Sender<BTreeMap<String, LastVerification>>,
    /// The last response of the node's own listener, from the quorum loop for the startup and access loops.
    pub own_listener: watch::Sender<Option<OwnListenerObservation>>,
    /// The TLS configuration of the read port, from a renewal loop for the HTTP server. It presents the controller
    /// listener's certificate, which every node has.
    pub peer_tls: watch::Sender<Option<Arc<ServerConfig>>>,
    /// The observers that fetch from the leader, from the quorum loop for the settings loop.
    pub running_observers: watch::Sender<Vec<NodeId>>,
    /// From the HTTP server for the settings loop.
    pub scale_down: watch::Sender<Option<ScaleDownRequest>>,
    /// From the settings loop for the HTTP server.
    pub scale_down_policy: watch::Sender<ScaleDownPolicy>,
    /// From the settings loop for the rights loop. `None` if the settings are refused, or have no authorizer.
    pub rights: watch::Sender<Option<Arc<ClientRights>>>,
    /// From the settings loop, for the loops that hold changes back. Empty if the settings are refused.
    pub approvals: watch::Sender<Arc<[Approval]>>,
    /// These two are from the settings loop, for the loops that apply them. `None` if the settings are refused.
    pub topics: watch::Sender<Option<Arc<DeclaredTopics>>>,
    pub followed_users: watch::Sender<Option<FollowedUsers>>,
    /// From the settings loop for the config loop. `None` if the settings are refused.
    pub properties: watch::Sender<Option<Arc<WantedProperties>>>,
    /// The keys among them that the agent leaves to the next restart of the pod.
    pub awaiting_restart: watch::Sender<Vec<&'static str>>,
    /// From the settings loop for the lag loop. Refused settings do not change it.
    pub exports_lag: watch::Sender<bool>,
    /// The installed leaves that are revoked, from the access loop for the renewal loops.
    pub revoked_leaves: watch::Sender<Vec<Fingerprint>>,
    /// The certificates whose source may have a new CA, from the peer loop for the renewal loops.
    pub doubtful_certificates: watch::Sender<BTreeSet<String>>,
    /// From the startup loop for the peer loop.
    pub own_vitals: Cell<VitalSigns>,
    /// Each loop has its own heartbeat in it.
    pub watchdog: Watchdog,
}

#[derive(Default)]
pub(crate) struct LastVerification {
    /// Counts the verifications of all certificates, from 1.
    pub number: u64,
    pub handshakes: Vec<ListenerReport>,
    /// The trust anchors of the last successful verification ([`StoreFingerprint::of_trust`]). Kafka reloads leaf and
    /// trust anchors together, so a verified leaf proves both.
    pub reloaded_trust: Option<Fingerprint>,
}

impl NodeState {
    pub(crate) fn new(controllers: QuorumClientConfig) -> Self {
        Self {
            controllers: watch::Sender::new(Rc::new(controllers)),
            verifications: watch::Sender::default(),
            own_listener: watch::Sender::default(),
            peer_tls: watch::Sender::default(),
            running_observers: watch::Sender::default(),
            scale_down: watch::Sender::default(),
            scale_down_policy: watch::Sender::default(),
            rights: watch::Sender::default(),
            approvals: watch::Sender::default(),
            topics: watch::Sender::default(),
            followed_users: watch::Sender::default(),
            properties: watch::Sender::default(),
            awaiting_restart: watch::Sender::default(),
            exports_lag: watch::Sender::default(),
            revoked_leaves: watch::Sender::default(),
            doubtful_certificates: watch::Sender::default(),
            own_vitals: Cell::default(),
            watchdog: Watchdog::default(),
        }
    }

    /// Wakes the channel loop. Its last observation may be from before the engines had loaded a new leaf.
    pub(crate) fn request_channel_observation(&self) {
        self.verifications.send_modify(|_| {});
    }

    pub(crate) fn record_verification(
        &self,
        certificate: &str,
        bundle: &CertificateBundle,
        handshakes: &[ListenerReport],
    ) {
        self.verifications.send_modify(|all| {
            let number = all.values().map(|one| one.number).max().unwrap_or_default() + 1;
            let last = all.entry(certificate.to_owned()).or_default();
            (last.number, last.handshakes) = (number, handshakes.to_vec());
            if reload::first_not_served(handshakes).is_none() {
                last.reloaded_trust = StoreFingerprint::of_trust(bundle.anchors()).map(|trust| trust.fingerprint);
            }
        });
    }
}

impl SidecarContext {
    /// What to add to the timeout of a request to this node's broker, which may be busy.
    pub(crate) fn extra_time(&self) -> Duration {
        self.publisher.latest().response_times().extra_time()
    }

    /// Whether other means have configured Kafka, so that the agent has no settings.
    pub(crate) fn is_attached(&self) -> bool {
        self.inputs.is_none()
    }

    pub(crate) fn controllers(&self) -> Rc<QuorumClientConfig> {
        Rc::clone(&self.state.controllers.borrow())
    }

    pub(crate) fn channels_of<'a>(&'a self, prefixes: &'a [ListenerName]) -> impl Iterator<Item = &'a TlsChannel> {
        self.channels.channels.iter().filter(|channel| prefixes.contains(&channel.listener))
    }

    pub(crate) fn installed_bundle(&self, listener: &ListenerName) -> Result<CertificateBundle, RenewalError> {
        let installed = self.stores_of(listener).and_then(|one| one.installed());
        let message = || format!("the keystore of listener {listener} is missing or cannot be read");
        installed.ok_or_else(|| RenewalError::new(Reason::StoreMissing, message()))
    }

    /// Former leaves that a listener may still present, with their `not_after`: from its stores, and from the note
    /// of what Kafka was started with.
    pub(crate) fn former_leaves(&self, listener: &ListenerName) -> BTreeMap<Fingerprint, SystemTime> {
        let start_note = self.read_start_note().unwrap_or_default();
        let started_with = start_note.leaves.get(listener).into_iter().flatten().copied();
        let kept = self.stores_of(listener).map(|one| one.former_leaves()).unwrap_or_default();
        kept.into_iter().chain(started_with).map(|leaf| (leaf.fingerprint, leaf.not_after)).collect()
    }

    /// The note that the channel loop of this agent or of a previous one has written.
    pub(crate) fn read_start_note(&self) -> Option<StartNote> {
        let bytes = cluster::read_no_follow(self.start_note.as_ref()?).ok()?;
        StartNote::decode(&bytes).ok()
    }

    /// Whether this agent presents the certificate with this name to other agents.
    pub(crate) fn is_agent_certificate(&self, name: &str) -> bool {
        let certificate = self.inputs.as_ref().and_then(|inputs| inputs.cluster.agent_certificate());
        certificate.is_some_and(|certificate| certificate.name == name)
    }

    fn stores_of(&self, listener: &ListenerName) -> Option<&Rc<dyn CertificateStores>> {
        self.certificate_stores.iter().find(|one| one.profile().listeners.contains(listener))
    }

    /// The endpoint of one of this node's listeners, with TLS if the listener has it and `client` is given.
    pub(crate) fn endpoint(&self, listener: &NodeListener, client: Option<&TlsClient>) -> Endpoint {
        // If the properties do not have the name that peers use, any name of the leaf serves to verify its chain.
        let name_of_leaf = || Host::first_of(self.installed_bundle(&listener.name).ok()?.leaf());
        let name = listener.tls_name.clone().or_else(name_of_leaf);
        let name = name.as_ref().map_or_else(|| listener.host.clone(), Host::to_string);
        let client = client.filter(|_| listener.security_protocol.has_tls());
        Endpoint {
            address: listener.address(),
            tls: client.and_then(|client| EndpointTls::new(client.clone(), &name)),
            // A listener without SASL takes no login (ILLEGAL_SASL_STATE).
            login: self.controllers().login.clone().filter(|_| listener.security_protocol.has_sasl()),
        }
    }

    /// Whether one of these listeners verifies client certificates against its truststore. Such clients are unknown
    /// to the agent.
    pub(crate) fn verifies_external_clients(&self, names: &[ListenerName]) -> bool {
        let serves_clients = |listener: &NodeListener| match listener.purpose {
            ListenerPurpose::Clients => true,
            ListenerPurpose::Controllers => false,
            ListenerPurpose::Brokers => self.inputs.as_ref().is_none_or(|inputs| {
                let name = listener.name.as_str();
                inputs.cluster.listeners.iter().any(|one| one.name == name && one.is_for_clients())
            }),
        };
        self.channels.tls_listeners(names).any(|one| one.client_auth != ClientAuth::None && serves_clients(one))
    }
}

/// The agent of `node`; `None` if the settings give it no address.
pub(crate) fn peer_agent(
    context: &SidecarContext,
    node: &ClusterNode,
    client: Option<&TlsClient>,
) -> Option<AgentTarget> {
    let cluster = &context.inputs.as_ref()?.cluster;
    AgentTarget::between_nodes(cluster, node, context.controllers().next_agent_port, client)
}

/// The TLS client for agents of other nodes; `None` if the controller listener has no TLS.
pub(crate) fn agent_tls_client(context: &SidecarContext) -> Result<Option<TlsClient>, RenewalError> {
    let controllers = context.controllers();
    controllers.tls_listener().map(|listener| peer_tls_client(&context.installed_bundle(listener)?)).transpose()
}
