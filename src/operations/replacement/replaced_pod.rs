//! Observes the pod of a replacement, its disks and machines, and the copies of its data. Deletes claims and pods.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain};
use crate::cluster::{Cluster, ClusterNode};
use crate::kafka::NodeId;
use crate::kubernetes::{ApiError, ApiResource, MachineObject, MachinePower};
use crate::operations::replacement::copies::{CopyQuery, CopyReport};
use crate::operations::replacement::machines::{DiskPlace, VolumeObject};
use crate::operations::replacement::observation::{
    DiskId, DiskOwner, NodeDisk, NodePod, ReplacedNode, ReplacementObservation,
};
use crate::operations::replacement::steps::ReplacementPlan;
use crate::program::{CommandError, Exit};
use crate::session::{ClusterSession, CommandAccess, RESPONSE_TIMEOUT, SettingsConfigMap};
use crate::workloads::{ClusterPod, KnownMetadata, StatefulSet};
use crate::{agent_api, session};

pub(crate) struct ReplacedPod<'a> {
    pub session: &'a ClusterSession,
    pub name: &'a str,
    pub named_disks: &'a [DiskId],
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ClaimObject {
    metadata: KnownMetadata,
    spec: ClaimSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClaimSpec {
    /// Empty until the claim is bound.
    volume_name: String,
}

/// The request and the response, on the route of a recovery.
#[derive(Serialize, Deserialize)]
struct CopiesMessage<T> {
    copies: T,
}

/// The agent watches the voters for 3 s, waits for nodes that are down, and reads all topics.
const REPORT_TIMEOUT: Duration = Duration::from_secs(45);

/// The agents that are asked, one after the other, until one reports. Each verifies that its view is current.
const MAX_REPORTERS: usize = 3;

impl ReplacedPod<'_> {
    /// Reads the settings, the pod, the claims and Kafka, in this order.
    pub(crate) async fn observe(&self) -> Result<ReplacementObservation, CommandError> {
        let (cluster, node) = self.read_settings().await?;
        let claim_names = self.claim_names(&node).await?;
        let pods = self.session.list_pods().await.map_err(failure("cannot list pods"))?;
        let own_pod = pods.iter().find(|pod| pod.name() == self.name);
        let mut pod = None;
        let mut disks = Vec::new();
        if let Some(own_pod) = own_pod {
            let found = NodePod::new(own_pod, self.machine_power(own_pod).await?);
            disks.extend(
                temporary_volumes(&cluster, &node, own_pod)?.iter().filter_map(|name| found.temporary_disk(name)),
            );
            pod = Some(found);
        }
        let api = &self.session.api;
        let list = async { api.list(&ApiResource::CLAIMS.in_namespace(api.namespace())?, "").await };
        let claims: Vec<ClaimObject> = list.await.map_err(failure("cannot list PVCs"))?;
        let own_claims: Vec<_> = claims.iter().filter(|claim| claim_names.contains(&claim.metadata.name)).collect();
        let power = pod.as_ref().and_then(NodePod::power);
        for claim in &own_claims {
            disks.push(self.read_disk(claim, power).await.map_err(failure("cannot read a volume and its machines"))?);
        }
        let nodes = cluster.clone().scaled(u32::MAX).nodes(None);
        let leaving = nodes.iter().filter(|other| other.node_id != node.node_id && is_leaving(other, &pods, &claims));
        let leaving: BTreeSet<NodeId> = leaving.map(|other| other.node_id).collect();
        // A pool may have lost the role broker before its drain, so only Kafka knows whether the node has replicas.
        let mut query = CopyQuery { node_id: node.node_id, is_broker: true, leaving };
        let mut copies = self.read_copies(&query, &nodes, &pods, cluster.agent.orders_port).await?;
        if copies.is_err() && !node.pool.roles.is_broker() {
            // The steps of a controller that delete no data also work while all brokers are down.
            query.is_broker = false;
            copies = self.read_copies(&query, &nodes, &pods, cluster.agent.orders_port).await?;
        }
        let stop_blocker = Some("its stop was not checked".to_owned());
        let is_claim_missing = own_claims.len() < claim_names.len();
        let node = ReplacedNode::new(&cluster, &node, SystemTime::now());
        let mut observed = ReplacementObservation { node, pod, disks, is_claim_missing, copies, stop_blocker };
        if let Some(own_pod) = own_pod
            && power == Some(MachinePower::On)
            && ReplacementPlan::new(&observed, self.named_disks).deletes_any(&observed.disks)
        {
            observed.stop_blocker = self.stop_blocker(own_pod).await;
        }
        Ok(observed)
    }

    /// The uid protects a new claim of the same name. Returns whether this request has deleted it.
    pub(crate) async fn delete_claim(&self, disk: &NodeDisk) -> Result<bool, CommandError> {
        let deleted = self.delete(ApiResource::CLAIMS, &disk.name, json!({"uid": disk.uid})).await;
        deleted.map_err(failure(&format!("cannot delete PVC {}", disk.name)))
    }

    /// A PodDisruptionBudget would refuse the eviction of a pod that is down. The version protects a pod that was
    /// scheduled or has started since the observation.
    pub(crate) async fn delete_pod(&self, pod: &NodePod) -> Result<bool, CommandError> {
        let preconditions = json!({"uid": pod.uid, "resourceVersion": pod.resource_version});
        let deleted = self.delete(ApiResource::PODS, self.name, preconditions).await;
        deleted.map_err(failure(&format!("cannot delete pod {}", self.name)))
    }

    async fn delete(&self, resource: ApiResource, name: &str, preconditions: Value) -> Result<bool, ApiError> {
        let api = &self.session.api;
        match api.delete(&resource.named(api.namespace(), name)?, &json!({"preconditions": preconditions})).await {
            Err(error) if error.is_not_found() || error.is_conflict() => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// The pod need not exist, so the settings are those of its StatefulSet's pods, or of any pod.
    async fn read_settings(&self) -> Result<(Cluster, ClusterNode), CommandError> {
        let set_of = |pod: &str| pod.rsplit_once('-').map(|(set, _)| set.to_owned());
        let pods = &self.session.pods;
        let sibling = pods.iter().find(|pod| set_of(pod.name()) == set_of(self.name)).or(pods.first());
        let no_pod = || CommandError::new(Exit::Usage, Reason::ClusterNotFound, "the cluster has no pod");
        let cluster = SettingsConfigMap::read(self.session, sibling.ok_or_else(no_pod)?).await?.cluster;
        let nodes = cluster.clone().scaled(u32::MAX).nodes(Some(self.session.api.namespace()));
        let Some(node) = nodes.iter().find(|node| node.pod.to_string() == self.name) else {
            let pods = BoundedText::new(Vec::from_iter(nodes.iter().map(|node| node.pod.to_string())).join(", "));
            let message = format!("{} is not a node of cluster {}; the settings list {pods}", self.name, cluster.name);
            return Err(CommandError::new(Exit::Usage, Reason::PodNotFound, message));
        };
        Ok((cluster, node.clone()))
    }

    /// The claims that the StatefulSet creates for the pod. It is an error if it would not create the pod again.
    async fn claim_names(&self, node: &ClusterNode) -> Result<Vec<String>, CommandError> {
        let api = &self.session.api;
        let name = &node.pool.stateful_set;
        let find = async { api.find(&ApiResource::STATEFUL_SETS.named(api.namespace(), name)?).await };
        let found: Option<StatefulSet> = find.await.map_err(failure("cannot read the StatefulSet"))?;
        let set = found.unwrap_or_default();
        if !set.includes(node.pod.ordinal()) {
            let message =
                format!("no StatefulSet {name} has {} among its replicas, so no new pod would start", self.name);
            return Err(CommandError::new(Exit::ActionRequired, Reason::ReplacementBlocked, message));
        }
        Ok(set.claim_names(self.name))
    }

    /// `None` until the pod is scheduled.
    async fn machine_power(&self, pod: &ClusterPod) -> Result<Option<MachinePower>, CommandError> {
        if pod.machine().is_empty() {
            return Ok(None);
        }
        let find = async { self.session.api.find(&ApiResource::NODES.cluster_scoped(pod.machine())?).await };
        let machine: Option<MachineObject> = find.await.map_err(failure("cannot read the machine"))?;
        Ok(Some(machine.as_ref().map_or(MachinePower::Off, MachineObject::power)))
    }

    /// `power` is that of the pod's machine. If that runs, the list of all machines is not needed.
    pub(super) async fn read_disk(
        &self,
        claim: &ClaimObject,
        power: Option<MachinePower>,
    ) -> Result<NodeDisk, ApiError> {
        let api = &self.session.api;
        let place = if claim.spec.volume_name.is_empty() {
            DiskPlace::Unbound
        } else {
            match api.find::<VolumeObject>(&ApiResource::VOLUMES.cluster_scoped(&claim.spec.volume_name)?).await? {
                None => DiskPlace::VolumeDeleted,
                Some(_) if power == Some(MachinePower::On) => DiskPlace::Reachable,
                Some(volume) => volume.place(&api.list(&ApiResource::NODES.all(), "").await?),
            }
        };
        let KnownMetadata { name, uid, deletion_timestamp, .. } = claim.metadata.clone();
        let owner = if deletion_timestamp.is_some() { DiskOwner::DeletedClaim } else { DiskOwner::Claim };
        Ok(NodeDisk { name, uid, owner, place })
    }

    /// The inner error is why no agent has reported. The outer one does not end by itself.
    async fn read_copies(
        &self,
        query: &CopyQuery,
        nodes: &[ClusterNode],
        pods: &[ClusterPod],
        orders_port: u16,
    ) -> Result<Result<CopyReport, String>, CommandError> {
        let is_broker = |pod: &ClusterPod| {
            nodes.iter().any(|node| node.pool.roles.is_broker() && node.pod.to_string() == pod.name())
        };
        let mut reporters: Vec<_> = pods.iter().filter(|pod| pod.read_port().is_ok()).collect();
        reporters.retain(|pod| !query.is_broker || is_broker(pod));
        reporters.sort_by_key(|pod| (pod.not_ready_reason().is_some(), pod.name() == self.name));
        let mut errors = Vec::new();
        for pod in reporters.into_iter().take(MAX_REPORTERS) {
            let agent = self.session.orders_port(pod, orders_port).address;
            let request = CopiesMessage { copies: query };
            match agent_api::ask_for_recovery(&agent, &request, Instant::now() + REPORT_TIMEOUT).await {
                Ok(CopiesMessage { copies }) => return Ok(Ok(copies)),
                Err(error) => errors.push(error),
            }
        }
        match errors.iter().find(|error| error.is_retryable()).or(errors.first()) {
            None => Ok(Err("no agent is running that could report it".to_owned())),
            Some(error) if error.is_retryable() => Ok(Err(error_chain(error))),
            Some(error) => {
                let cause = error_chain(error);
                let message = format!("no agent reports which nodes have copies of the data: {cause}");
                Err(CommandError::new(Exit::ActionRequired, Reason::ReplacementBlocked, message))
            }
        }
    }

    async fn stop_blocker(&self, pod: &ClusterPod) -> Option<String> {
        let agent = self.session.status_port(pod).address;
        match agent_api::wait_for_stop_report(&agent, agent_api::MAX_PENDING_TIME, RESPONSE_TIMEOUT).await {
            Ok(report) if report.safe => {}
            Ok(report) => return Some(report.message.to_string()),
            Err(error) => return Some(error_chain(&error)),
        }
        match session::find_obstacle(&self.session.api, pod).await {
            Ok(obstacle) => obstacle.map(|cause| format!("it would not be created again: {cause}")),
            Err(error) => Some(error_chain(&error)),
        }
    }
}

/// The volumes with a log directory that are deleted with the pod.
fn temporary_volumes<'a>(
    cluster: &Cluster,
    node: &ClusterNode,
    pod: &'a ClusterPod,
) -> Result<BTreeSet<&'a str>, CommandError> {
    let mut volumes = BTreeSet::new();
    for template in cluster.templates.log_dirs_of(node.pool.roles).iter().chain(&cluster.templates.metadata_log_dir) {
        volumes.extend(pod.temporary_volume(Path::new(&cluster.render(template, node)?)));
    }
    Ok(volumes)
}

/// Whether the pod or a claim of the node is being deleted, perhaps by another replacement.
fn is_leaving(node: &ClusterNode, pods: &[ClusterPod], claims: &[ClaimObject]) -> bool {
    let name = node.pod.to_string();
    let suffix = format!("-{name}");
    let pods = pods.iter().map(|pod| &pod.metadata).filter(|pod| pod.name == name);
    let claims = claims.iter().map(|claim| &claim.metadata).filter(|claim| claim.name.ends_with(&suffix));
    pods.chain(claims).any(|object| object.deletion_timestamp.is_some())
}

fn failure(what: &str) -> impl Fn(ApiError) -> CommandError {
    move |error| CommandAccess::Change.api_failure(what, &error)
}
