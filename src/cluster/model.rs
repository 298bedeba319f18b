//! The validated model of a cluster.
//!
//! The node ids, names and voters of all nodes are calculated from it. A [`Cluster`] only exists if the settings had
//! no findings, so its users need no further checks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::slice;
use std::sync::Arc;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError};
use crate::cluster::accepted_loss::AcceptedLoss;
use crate::cluster::approvals::Approval;
use crate::cluster::certificate::CertificateConfig;
use crate::cluster::client_policy::ClientPolicy;
use crate::cluster::client_rights::ClientRights;
use crate::cluster::declared_topics::DeclaredTopics;
use crate::cluster::identity::{ClusterIdentity, IDENTITY_KEY};
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::ClientAuth;
use crate::cluster::pool::{Pool, ProcessRoles};
use crate::cluster::settings::{
    AgentSettings, Authorizer, MembershipSettings, PropertiesByRole, ReloadSetting, ScramUserSettings,
};
use crate::cluster::template::{Template, TemplateError, TemplateVariable};
use crate::kafka::{ClusterId, DirectoryId, KafkaVersion, MetadataVersion, NodeId};
use crate::kubernetes::{HOST_IP_VARIABLE, PodMetadata, PodName};
use crate::pki::Host;

#[derive(Debug, Clone)]
pub struct Cluster {
    pub name: String,
    /// `None` if the settings have none, until [`Self::with_identity`] adds that of the record.
    pub cluster_id: Option<ClusterId>,
    /// Whether `cluster_id` and the initial voters are from the settings, and not from the record.
    pub has_own_id: bool,
    /// The webhook's record of this cluster.
    pub identity: Option<ClusterIdentity>,
    pub kafka_version: KafkaVersion,
    /// The metadata version of a new cluster.
    pub metadata_version: MetadataVersion,
    /// Whether the settings name that version. Otherwise it is the newest that kraftlet knows for the release.
    pub has_chosen_metadata_version: bool,
    pub quorum: QuorumVoters,
    /// The pools; at least one has controllers and at least one has brokers.
    pub pools: Vec<Pool>,
    /// The listeners; exactly one for brokers, and at least one for controllers.
    pub listeners: Vec<Listener>,
    /// The certificates by name; there always is one called `node`.
    pub certificates: BTreeMap<String, CertificateConfig>,
    /// `None` if no pod of an application gets a certificate.
    pub clients: Option<ClientPolicy>,
    pub rights: Arc<ClientRights>,
    pub topics: Arc<DeclaredTopics>,
    pub approvals: Arc<[Approval]>,
    pub templates: Templates,
    /// If set, it replaces the namespace of the pod.
    pub namespace: Option<String>,
    pub cluster_domain: String,
    /// The Service of the ready brokers.
    pub bootstrap_service: Option<String>,
    pub(super) formed: Result<bool, RecordNotRead>,
    pub format_empty_disk_of: Vec<AcceptedLoss>,
    pub membership: MembershipSettings,
    pub authorizer: Authorizer,
    pub super_users: Vec<String>,
    pub scram_users: Vec<ScramUserSettings>,
    pub properties: PropertiesByRole,
    pub properties_folder: String,
    pub strict_properties: bool,
    pub reload: ReloadSetting,
    pub agent: AgentSettings,
    pub consumer_lag_metrics: bool,
}

/// The settings do not mark the cluster as formed, and the webhook's record may.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordNotRead;

/// How the nodes find the voters of the quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuorumVoters {
    /// By `controller.quorum.voters`.
    Static,
    /// In the metadata log. The map has the initial voters; if it is empty, a single controller forms the quorum.
    Dynamic(BTreeMap<NodeId, DirectoryId>),
}

/// The templates of the settings, without those of the listeners.
#[derive(Debug, Clone)]
pub struct Templates {
    pub host: Template,
    pub bind_host: Template,
    pub log_dirs: Vec<Template>,
    pub metadata_log_dir: Option<Template>,
    pub run_folder: Template,
    pub scram_users_folder: Option<Template>,
}

/// A Kafka node: the one in this pod, or one of its peers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNode {
    pub pod: PodName,
    pub node_id: NodeId,
    pub pool: Pool,
    pub namespace: Option<String>,
    /// The availability zone. As the next three, it is only known for the node in this pod.
    pub zone: Option<String>,
    ip: Option<IpAddr>,
    host_ip: Option<IpAddr>,
    kubernetes_node: Option<String>,
}

/// Stands for the address of a machine that is not known yet (RFC 5737).
pub(crate) const EXAMPLE_HOST_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

impl Templates {
    /// The directory with the metadata log.
    pub(crate) fn metadata_folder(&self) -> Option<&Template> {
        self.metadata_log_dir.as_ref().or(self.log_dirs.first())
    }

    /// `log.dirs` of a node. A dedicated controller has no partitions, so it needs only the disk with its metadata log.
    pub fn log_dirs_of(&self, roles: ProcessRoles) -> &[Template] {
        match self.metadata_folder() {
            Some(metadata_log_dir) if !roles.is_broker() => slice::from_ref(metadata_log_dir),
            _ => &self.log_dirs,
        }
    }
}

impl Cluster {
    /// The cluster with the values of its record. Settings with a `clusterId` only take `formed`, and only from a record
    /// with that id: another id under the same name is another cluster.
    pub fn with_identity(mut self, identity: ClusterIdentity) -> Result<Self, ReportedError> {
        self.set_mark_of(Some(&identity));
        if let Some(own_id) = &self.cluster_id {
            if *own_id == identity.cluster_id {
                self.identity = Some(identity);
            }
            return Ok(self);
        }
        if self.quorum != QuorumVoters::Static && !identity.formed {
            // Nodes that are formatted with different voters could form two quorums.
            let controllers = Vec::from_iter(self.controller_ids());
            let has_all = identity.initial_controllers.keys().all(|node_id| controllers.contains(node_id));
            if !has_all || identity.initial_controllers.is_empty() {
                let message = format!(
                    "the cluster has not formed, and the settings lack one of the controllers that it was installed \
                     with; restore them, or {}",
                    self.reinstallation_advice()
                );
                return Err(ReportedError::new(Reason::SettingsInvalid, message));
            }
            self.quorum = QuorumVoters::Dynamic(identity.initial_controllers.clone());
        }
        self.cluster_id = Some(identity.cluster_id.clone());
        self.identity = Some(identity);
        Ok(self)
    }

    /// Takes only the mark from the record, which is `None` if it does not exist.
    pub fn set_mark_of(&mut self, record: Option<&ClusterIdentity>) {
        let is_own = |record: &ClusterIdentity| self.cluster_id.as_ref().is_none_or(|id| *id == record.cluster_id);
        self.formed = Ok(self.formed == Ok(true) || record.is_some_and(|record| record.formed && is_own(record)));
    }

    /// For a cluster that has recovered its quorum, or that must be treated as formed.
    pub fn set_formed(&mut self) {
        self.formed = Ok(true);
    }

    /// Whether the quorum has had a leader. Unless the settings say so, there is no answer before the record is read.
    pub fn is_formed(&self) -> Result<bool, RecordNotRead> {
        self.formed
    }

    /// Whether `storage.formatEmptyDiskOf` has an entry for this pod that holds now.
    pub fn accepts_loss_of(&self, pod: &str, now: SystemTime) -> bool {
        self.format_empty_disk_of.iter().any(|entry| entry.pod == pod && entry.holds_at(now))
    }

    /// Whether a node with an empty disk would take this cluster for a new one, and so could erase the other replicas.
    /// Without a `clusterId` the webhook admits no pod before it has updated the record.
    pub fn lacks_formed_mark(&self) -> bool {
        self.has_own_id && self.formed != Ok(true) && !self.is_single_node()
    }

    pub fn is_single_node(&self) -> bool {
        self.pools.iter().map(|pool| pool.ordinals().len()).sum::<usize>() == 1
    }

    /// How a cluster without a `clusterId` starts anew. Its record outlasts an uninstallation.
    pub(crate) fn reinstallation_advice(&self) -> String {
        format!("uninstall it, run kubectl kraftlet remove {} in its namespace, and install it again", self.name)
    }

    /// The id of the settings, or that of [`Self::with_identity`].
    pub fn required_id(&self) -> Result<&ClusterId, ReportedError> {
        self.cluster_id.as_ref().ok_or_else(|| {
            let message = format!(
                "`clusterId` is missing in the settings, and ConfigMap kraftlet-state has no {}.{IDENTITY_KEY}, which \
                 the webhook writes; if you do not use the webhook, set a clusterId from `kraftlet cluster-id`",
                self.name
            );
            ReportedError::new(Reason::SettingsInvalid, message)
        })
    }

    /// The node that runs in a pod, or why the pod is not a node of this cluster.
    pub fn node(&self, facts: &PodMetadata) -> Result<ClusterNode, ReportedError> {
        let pod = &facts.name;
        let set = pod.stateful_set();
        let error = |reason, message: String| ReportedError::new(reason, format!("POD_NAME: {message}"));
        let pool = self.pool(set).ok_or_else(|| {
            let known = format!("the settings have pools only for {}", self.pool_names());
            error(Reason::StatefulSetUnknown, format!("pod {pod} belongs to StatefulSet {set:?}, but {known}"))
        })?;
        let node_id = pool.node_id(pod.ordinal()).ok_or_else(|| {
            let range = pool.node_id_range();
            let message =
                format!("pod {pod} has no node id; pool {set} has the node ids {range}, one for each ordinal");
            error(Reason::OrdinalOutOfRange, message)
        })?;
        if self.quorum == QuorumVoters::Static && pool.roles.is_controller() && pool.pods().all(|one| one != *pod) {
            let message = format!(
                "controller {pod} (node {node_id}) is not among the voters; a static quorum has one voter for each of \
                 the pool's `replicas`, so raise `replicas` and restart all other nodes before this controller starts"
            );
            return Err(error(Reason::ControllerNotVoter, message));
        }
        let node = self.build_node(pool, pod.clone(), node_id, facts.namespace.as_deref());
        Ok(ClusterNode {
            zone: facts.zone.clone(),
            ip: facts.ip,
            host_ip: facts.host_ip,
            kubernetes_node: facts.node_name.clone(),
            ..node
        })
    }

    pub(crate) fn pool(&self, stateful_set: &str) -> Option<&Pool> {
        self.pools.iter().find(|pool| pool.stateful_set == stateful_set)
    }

    pub(crate) fn listener(&self, name: &str) -> Option<&Listener> {
        self.listeners.iter().find(|listener| listener.name == name)
    }

    /// The names of the StatefulSets, for messages.
    pub fn pool_names(&self) -> String {
        self.pools.iter().map(|pool| pool.stateful_set.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// The nodes that the cluster should have, sorted by node id. `namespace` is used if the settings have none.
    pub fn nodes(&self, namespace: Option<&str>) -> Vec<ClusterNode> {
        let mut nodes: Vec<ClusterNode> = Vec::new();
        for pool in &self.pools {
            nodes.extend(pool.nodes().map(|(pod, node_id)| self.build_node(pool, pod, node_id, namespace)));
        }
        nodes.sort_by_key(|node| node.node_id);
        nodes
    }

    /// The first node of a pool, for checks outside its pod. Its addresses and its machine are examples (RFC 5737).
    pub(crate) fn first_node(&self, pool: &Pool, namespace: &str) -> Option<ClusterNode> {
        let (pod, node_id) = pool.nodes().next()?;
        let node = self.build_node(pool, pod, node_id, Some(namespace));
        Some(ClusterNode {
            ip: Some(IpAddr::from([192, 0, 2, 1])),
            host_ip: Some(EXAMPLE_HOST_IP),
            kubernetes_node: Some("machine".to_owned()),
            ..node
        })
    }

    pub fn controller_ids(&self) -> impl Iterator<Item = NodeId> {
        let pools = self.pools.iter().filter(|pool| pool.roles.is_controller());
        pools.flat_map(Pool::nodes).map(|(_, node_id)| node_id)
    }

    /// The pool with `maxReplicas`.
    pub fn scalable_pool(&self) -> Option<&Pool> {
        self.pools.iter().find(|pool| pool.has_optional_brokers())
    }

    /// The same cluster with so many replicas in that pool, within its limits.
    pub fn scaled(mut self, replicas: u32) -> Self {
        self.pools.iter_mut().for_each(|pool| *pool = pool.scaled(replicas));
        self
    }

    /// Whether a controller at `host` is the pod that a pool has for its node id, also beyond the pool's `replicas`.
    pub fn is_controller_pod(&self, node_id: NodeId, host: &str, namespace: Option<&str>) -> bool {
        let host_in = |pool: &Pool| {
            let node = self.build_node(pool, pool.pod_of(node_id)?, node_id, namespace);
            Some(self.address(&node, self.controller_listener()?).ok()?.0)
        };
        self.pools.iter().filter(|pool| pool.roles.is_controller()).filter_map(host_in).any(|one| one == host)
    }

    /// The listener in use for controllers. KRaft takes the first of `controller.listener.names`.
    pub fn controller_listener(&self) -> Option<&Listener> {
        self.controller_listeners().next()
    }

    /// All listeners for controllers; the first is in use.
    pub fn controller_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|listener| listener.is_for_controllers())
    }

    /// The certificate with which agents authenticate to each other: that of the first listener for controllers that
    /// has one. Every node has this certificate, because brokers are clients of the controllers.
    pub fn agent_certificate(&self) -> Option<&CertificateConfig> {
        self.controller_listeners().find_map(|listener| self.certificate(listener))
    }

    /// Whether a listener verifies nodes or clients with the truststore of this certificate.
    pub fn uses_truststore(&self, certificate: &str) -> bool {
        let mut listeners = self.listeners.iter().filter(|one| one.certificate.as_deref() == Some(certificate));
        listeners.any(|listener| listener.is_between_nodes() || listener.client_auth != ClientAuth::None)
    }

    /// The listeners that `node` has, depending on its roles.
    pub fn listeners_of(&self, node: &ClusterNode) -> impl Iterator<Item = &Listener> {
        let (broker, controller) = (node.pool.roles.is_broker(), node.pool.roles.is_controller());
        self.listeners.iter().filter(move |one| if one.is_for_controllers() { controller } else { broker })
    }

    /// The certificates that `node` needs: those of its own listeners, and that of its agent and its raft client.
    pub fn certificates_of(&self, node: &ClusterNode) -> Vec<&CertificateConfig> {
        let mut names = BTreeSet::new();
        let of_listeners = self.listeners_of(node).filter_map(|listener| self.certificate(listener));
        of_listeners.chain(self.agent_certificate()).filter(|one| names.insert(one.name.as_str())).collect()
    }

    /// Whether a pod needs the address of its machine.
    pub(crate) fn uses_host_ip(&self) -> bool {
        let hosts = self.listeners.iter().map(|listener| &listener.advertised_host);
        let names = self.certificates.values().flat_map(|certificate| &certificate.names);
        let racks = self.pools.iter().filter_map(|pool| pool.rack.as_ref());
        hosts.chain(names).chain(racks).any(|template| template.has(TemplateVariable::HostIp))
    }

    /// The advertised host and port of `node` on `listener`. An IPv6 address has no brackets.
    pub fn address(&self, node: &ClusterNode, listener: &Listener) -> Result<(String, u16), TemplateError> {
        let port = self.render(&listener.advertised_port, node)?;
        match port.parse() {
            Ok(0) | Err(_) => {
                Err(listener.advertised_port.error(&format!("gives {port:?}, expected a port from 1 to 65535")))
            }
            Ok(port) => Ok((self.render_host(&listener.advertised_host, node)?, port)),
        }
    }

    /// The address to which `node` binds its listeners; empty for all addresses of the pod.
    pub fn bind_host(&self, node: &ClusterNode) -> Result<String, TemplateError> {
        let template = &self.templates.bind_host;
        let text = self.render(template, node)?;
        let is_any = text.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
        if text.is_empty() || is_any { Ok(text) } else { self.render_host(template, node) }
    }

    pub fn render(&self, template: &Template, node: &ClusterNode) -> Result<String, TemplateError> {
        let missing = |variable| TemplateError::MissingValue(template.to_string(), variable);
        template.render(node.pod.ordinal().into(), node.node_id.get().into(), |variable| match variable {
            TemplateVariable::Pod => Ok(node.pod.to_string()),
            TemplateVariable::StatefulSet => Ok(node.pod.stateful_set().to_owned()),
            TemplateVariable::Namespace => node.namespace.clone().ok_or_else(|| {
                template.error("needs the namespace: set POD_NAMESPACE, or `namespace` in the settings")
            }),
            TemplateVariable::Service => Ok(node.pool.service.clone()),
            TemplateVariable::ClusterDomain => Ok(self.cluster_domain.clone()),
            TemplateVariable::Name => Ok(self.name.clone()),
            TemplateVariable::PodIp => node.ip.map(|ip| ip.to_string()).ok_or_else(|| missing("POD_IP")),
            TemplateVariable::HostIp => node.host_ip.map(|ip| ip.to_string()).ok_or_else(|| missing(HOST_IP_VARIABLE)),
            TemplateVariable::NodeName => node.kubernetes_node.clone().ok_or_else(|| missing("NODE_NAME")),
        })
    }

    /// The directory with the metadata log of `node`.
    pub fn metadata_folder_of(&self, node: &ClusterNode) -> Option<PathBuf> {
        self.render(self.templates.metadata_folder()?, node).ok().map(PathBuf::from)
    }

    /// The certificate of a listener, if it has TLS.
    pub fn certificate(&self, listener: &Listener) -> Option<&CertificateConfig> {
        listener.certificate.as_ref().and_then(|name| self.certificates.get(name))
    }

    fn build_node(&self, pool: &Pool, pod: PodName, node_id: NodeId, namespace: Option<&str>) -> ClusterNode {
        let namespace = self.namespace.clone().or_else(|| namespace.map(str::to_owned));
        ClusterNode {
            pod,
            node_id,
            pool: pool.clone(),
            namespace,
            zone: None,
            ip: None,
            host_ip: None,
            kubernetes_node: None,
        }
    }

    /// Renders a template to a DNS name or an IP address, without the brackets of an IPv6 address.
    fn render_host(&self, template: &Template, node: &ClusterNode) -> Result<String, TemplateError> {
        let text = self.render(template, node)?;
        let is_unspecified = |host: &Host| matches!(host, Host::Address(address) if address.is_unspecified());
        if text.parse::<Host>().is_ok_and(|host| !is_unspecified(&host)) {
            return Ok(text.trim_matches(['[', ']']).to_owned());
        }
        Err(template.error(&format!("gives {text:?}, expected a DNS name, or an IP address other than 0.0.0.0 and ::")))
    }
}
