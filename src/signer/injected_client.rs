//! Decides whether the pod of an application gets a certificate, and which one.
//!
//! The pod only names the settings. Its namespace and service account are those that the API server has confirmed, and
//! the CA is that of the namespace with the settings. These count only if a pod of the cluster uses them, because
//! any ConfigMap can claim the cluster's name. So only the owner of a cluster decides who its clients are.

use std::time::Duration;

use crate::base::{HasReason, Reason};
use crate::cluster::{Cluster, Listener, bootstrap_address, host_port};
use crate::kafka::ClusterId;
use crate::kubernetes::{CLIENT_ANNOTATION, CLUSTER_ANNOTATION, PodMetadata, SettingsReference};
use crate::signer::pod_claim;
use crate::signer::pod_claim::PodClaim;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::state::CaOwner;
use crate::workloads::Pod;

#[derive(Debug)]
pub(crate) struct PermittedClient {
    pub ca: CaOwner,
    pub cluster_id: Option<ClusterId>,
    pub common_name: String,
    pub lifetime: Duration,
    pub bootstrap_servers: Vec<String>,
}

/// The pods that can show that a ConfigMap has the settings of their cluster.
#[derive(Debug)]
pub(crate) struct SettingsWitnesses {
    cluster: String,
    pub pods: Vec<String>,
}

/// Each one may cost a request to the API server.
const MAX_WITNESSES: usize = 9;

/// One running broker is enough for a client to learn the others.
const MAX_BOOTSTRAP_SERVERS: usize = 9;

impl SettingsWitnesses {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        let pods = cluster.pools.iter().flat_map(|pool| pool.pods()).take(MAX_WITNESSES);
        Self { cluster: cluster.name.clone(), pods: pods.map(|pod| pod.to_string()).collect() }
    }

    /// The label has the name of the pod's cluster, and the annotation that of its ConfigMap.
    pub(crate) fn confirms(&self, pod: &Pod, settings: &SettingsReference) -> bool {
        let is_of_cluster = pod.metadata.labels.cluster.as_ref() == Some(&self.cluster);
        let config_map = pod.metadata.annotations.cluster.as_deref();
        is_of_cluster && config_map == Some(settings.name())
    }

    pub(crate) fn refusal(&self, settings: &SettingsReference) -> SignerRefusal {
        let message = format!(
            "no pod of cluster {} uses ConfigMap {settings}; if the cluster is stopped, wait until it starts; \
             otherwise, use the ConfigMap that is named in its pods' annotation {CLUSTER_ANNOTATION}",
            self.cluster
        );
        SignerRefusal::new(RefusalKind::Misconfigured, Reason::ClientNotAllowed, message)
    }
}

/// Compares the claim with the pod, and returns the settings that the pod names.
pub(crate) fn requested_settings(claim: &PodClaim, pod: &Pod) -> Result<SettingsReference, SignerRefusal> {
    pod_claim::check_identity(claim, pod)?;
    let annotation = pod.metadata.annotations.client.as_deref().unwrap_or_default();
    annotation.parse().map_err(|want| {
        let message = format!("the pod has no valid annotation {CLIENT_ANNOTATION}, expected {want}");
        SignerRefusal::new(RefusalKind::Misconfigured, Reason::PodNotInjected, message)
    })
}

/// The same refusal for settings that are missing, are invalid or do not list the pod. They may be of another tenant.
pub(crate) fn not_allowed(claim: &PodClaim, settings: &SettingsReference) -> SignerRefusal {
    let PodClaim { namespace, service_account, .. } = claim;
    let message = format!(
        "ConfigMap {}/{} does not exist, or has no settings that allow this pod: add {{namespace: {namespace}, \
         serviceAccount: {service_account}}} to clients.allow, and for a cluster in another namespace set \
         {CLIENT_ANNOTATION} to NAMESPACE/NAME",
        settings.namespace(namespace),
        settings.name()
    );
    SignerRefusal::new(RefusalKind::Misconfigured, Reason::ClientNotAllowed, message)
}

pub(crate) fn permit(
    claim: &PodClaim,
    settings: &SettingsReference,
    cluster: &Cluster,
) -> Result<PermittedClient, SignerRefusal> {
    let policy = cluster.clients.as_ref().ok_or_else(|| not_allowed(claim, settings))?;
    let common_name = policy.common_name(&claim.namespace, &claim.service_account);
    let common_name = common_name
        .map_err(|error| SignerRefusal::new(RefusalKind::Misconfigured, error.reason(), error.to_string()))?
        .ok_or_else(|| not_allowed(claim, settings))?;
    let namespace = settings.namespace(&claim.namespace);
    Ok(PermittedClient {
        ca: CaOwner::Cluster { namespace: namespace.to_owned(), cluster: cluster.name.clone() },
        cluster_id: cluster.cluster_id.clone(),
        common_name,
        lifetime: policy.lifetime(&claim.namespace, &claim.service_account),
        bootstrap_servers: bootstrap_servers(cluster, namespace, &policy.listener)?,
    })
}

fn bootstrap_servers(cluster: &Cluster, namespace: &str, listener: &Listener) -> Result<Vec<String>, SignerRefusal> {
    if let Some(address) = bootstrap_address(cluster, listener, namespace) {
        return Ok(vec![address]);
    }
    let unknown = |cause: String| {
        let name = &listener.name;
        let message =
            format!("listener {name} has no fixed addresses ({cause}): set clients.listener to another listener");
        SignerRefusal::new(RefusalKind::Misconfigured, Reason::TemplateInvalid, message)
    };
    let brokers = cluster.pools.iter().filter(|pool| pool.roles.is_broker()).flat_map(|pool| pool.pods());
    let mut servers = Vec::new();
    for name in brokers.take(MAX_BOOTSTRAP_SERVERS) {
        let pod = PodMetadata {
            name,
            namespace: Some(namespace.to_owned()),
            ip: None,
            host_ip: None,
            node_name: None,
            zone: None,
        };
        let node = cluster.node(&pod).map_err(|error| unknown(error.to_string()))?;
        let (host, port) = cluster.address(&node, listener).map_err(|error| unknown(error.to_string()))?;
        servers.push(host_port(&host, port));
    }
    Ok(servers)
}
