//! Makes handshakes with every listener that a node has or connects to: its own listeners at their bind address,
//! those of its peers at the advertised name.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::base::Reason;
use crate::cluster::{ClusterNode, Listener, host_port};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::doctor::checks::listeners::HandshakeResult;
use crate::doctor::node_files::NodeFiles;
use crate::kafka::{Endpoint, EndpointTls};
use crate::pki::{Fingerprint, Host};
use crate::program::CommandError;
use crate::reload::{AttachedCertificate, AttachedNode, ListenerHandshake};
use crate::{pki, program, reload};

/// A handshake takes milliseconds, and some hundred on a busy machine. A busy broker gets `extra_time` on top.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(4);

/// Limits open files and CPU load.
const MAX_CONCURRENT: usize = 32;

/// Makes all handshakes from the checked nodes. Also returns findings about the listeners that cannot be checked.
pub(crate) async fn check_listeners(
    node_files: &[NodeFiles<'_>],
    all: &[ClusterNode],
    extra_time: Duration,
) -> Result<(Vec<HandshakeResult>, Vec<DoctorFinding>), CommandError> {
    let mut planned = Vec::new();
    for local in node_files {
        let (cluster, node) = (&local.inputs.cluster, &local.inputs.node);
        for bound in &local.channels.listeners {
            if let Some(listener) = cluster.listeners.iter().find(|one| one.name == bound.name.as_str()) {
                let host = bound.tls_name.as_ref().map_or_else(|| bound.host.clone(), Host::to_string);
                planned.push(plan_handshake(
                    local,
                    &local.pod,
                    listener,
                    &host,
                    bound.address(),
                    Some(local),
                    extra_time,
                ));
            }
        }
        // Only listeners that nodes use among themselves. The address of a client listener may be a load balancer,
        // which nodes never use.
        let is_broker = node.pool.roles.is_broker();
        let is_connected = |one: &&Listener| one.is_for_controllers() || (is_broker && one.is_for_brokers());
        for peer in all.iter().filter(|peer| peer.node_id != node.node_id) {
            let peer_files = node_files.iter().find(|one| one.inputs.node.node_id == peer.node_id);
            for listener in cluster.listeners_of(peer).filter(is_connected) {
                let (host, port) = cluster.address(peer, listener)?;
                let (pod, address) = (peer.pod.to_string(), host_port(&host, port));
                planned.push(plan_handshake(local, &pod, listener, &host, address, peer_files, extra_time));
            }
        }
    }
    let unchecked =
        planned.iter().filter_map(|one| one.as_ref().err().map(|finding| DoctorFinding::clone(finding))).collect();
    Ok((program::run_concurrently(MAX_CONCURRENT, planned.into_iter().flatten()).await, unchecked))
}

/// The same for an attached node. Its peers are not known, so only its own listeners are checked.
pub(crate) async fn check_attached_listeners(
    pod: &str,
    node: &AttachedNode,
    extra_time: Duration,
) -> (Vec<HandshakeResult>, Vec<DoctorFinding>) {
    let mut planned = Vec::new();
    let mut unchecked = Vec::new();
    for listener in &node.node.listeners {
        let name = listener.name.as_str();
        let has_tls = listener.security_protocol.has_tls();
        let certificate = node.certificates.iter().find(|certificate| certificate.listeners.contains(&listener.name));
        let bundle = if has_tls { certificate.and_then(AttachedCertificate::bundle) } else { None };
        let installed_leaf = bundle.as_ref().map(|bundle| bundle.leaf().fingerprint());
        let mut client = bundle.and_then(|bundle| pki::tls_client(bundle.key(), bundle.chain(), bundle.anchors()).ok());
        if listener.tls_name.is_none() {
            // No name is known for which the leaf must be valid.
            client = client.map(|client| client.with_pinned_leaves(installed_leaf.into_iter().collect()));
        }
        let host = listener.tls_name.as_ref().map_or_else(|| listener.host.clone(), Host::to_string);
        let tls = client.and_then(|client| EndpointTls::new(client, &host));
        if has_tls && tls.is_none() {
            unchecked.push(not_checked(pod, name));
            continue;
        }
        let endpoint = Endpoint { address: listener.address(), tls, login: None };
        planned.push(handshake(pod.to_owned(), pod.to_owned(), name.to_owned(), endpoint, installed_leaf, extra_time));
    }
    (program::run_concurrently(MAX_CONCURRENT, planned).await, unchecked)
}

/// Plans a handshake with a listener of `pod`, whose leaf must be valid for `host`. `pod_files` are the files of that
/// pod, if they can be read. Returns a finding if the node has no usable certificate for a listener with TLS.
fn plan_handshake(
    local: &NodeFiles<'_>,
    pod: &str,
    listener: &Listener,
    host: &str,
    address: String,
    pod_files: Option<&NodeFiles<'_>>,
    extra_time: Duration,
) -> Result<impl Future<Output = HandshakeResult> + use<>, Box<DoctorFinding>> {
    let stores = local.stores_of(listener).filter(|_| listener.security_protocol.has_tls());
    let tls = stores.and_then(|stores| EndpointTls::new(stores.client.clone()?, host));
    if listener.security_protocol.has_tls() && tls.is_none() {
        return Err(Box::new(not_checked(&local.pod, &listener.name)));
    }
    let installed = pod_files.and_then(|files| files.stores_of(listener)?.bundle.as_ref());
    let installed_leaf = installed.map(|bundle| bundle.leaf().fingerprint());
    let endpoint = Endpoint { address, tls, login: None };
    Ok(handshake(local.pod.clone(), pod.to_owned(), listener.name.clone(), endpoint, installed_leaf, extra_time))
}

async fn handshake(
    client_pod: String,
    pod: String,
    listener: String,
    endpoint: Endpoint,
    installed_leaf: Option<Fingerprint>,
    extra_time: Duration,
) -> HandshakeResult {
    let (presented, response) = reload::handshake(&endpoint, Instant::now() + HANDSHAKE_TIMEOUT + extra_time).await;
    let observation = ListenerHandshake::new(&presented, response);
    let leaf = presented.certificates().ok().and_then(|chain| chain.into_iter().next());
    HandshakeResult { client_pod, pod, listener, observation, leaf, installed_leaf }
}

fn not_checked(client_pod: &str, listener: &str) -> DoctorFinding {
    let cause = "no handshake was made, because the node has no certificate that kraftlet can use for the listener";
    CheckedObject::of_pod(DoctorArea::Kafka, client_pod, "handshakes")
        .unknown(Reason::ListenerNotChecked, cause)
        .with_evidence(format_args!("listener {listener}"))
        .with_next(NextCommand::Status)
}
