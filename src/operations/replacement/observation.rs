//! What a replacement is derived from: the node in the settings, its pod and disks, and the copies of its data.

use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

use crate::base::reporting::BoundedText;
use crate::cluster::{Cluster, ClusterNode, MembershipMode, ProcessRoles, QuorumVoters};
use crate::kafka::NodeId;
use crate::kubernetes::{ContainerExit, ExitSequel, INIT_CONTAINER, MachinePower};
use crate::operations::replacement::copies::CopyReport;
use crate::operations::replacement::machines::DiskPlace;
use crate::workloads::ClusterPod;

#[derive(Debug, Clone)]
pub struct ReplacementObservation {
    pub node: ReplacedNode,
    pub pod: Option<NodePod>,
    pub disks: Vec<NodeDisk>,
    /// Whether a claim of the StatefulSet's templates does not exist. It was read after the pod.
    pub is_claim_missing: bool,
    /// Or why they are unknown. They were read after the claims, so they include what the deletions of others have done.
    pub copies: Result<CopyReport, String>,
    /// Why the pod must not be stopped: its own agent does not report that as safe, or it would not be created again.
    pub stop_blocker: Option<String>,
}

/// The node in the present settings.
#[derive(Debug, Clone)]
pub struct ReplacedNode {
    pub pod: String,
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    pub is_cluster_formed: bool,
    /// Whether `storage.formatEmptyDiskOf` has the pod.
    pub is_loss_accepted: bool,
    /// Whether the quorum is dynamic, and the agents do not change its voters.
    pub has_manual_vote: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodePod {
    pub uid: String,
    pub resource_version: String,
    /// `None` until the pod is scheduled.
    pub machine: Option<(String, MachinePower)>,
    pub is_being_deleted: bool,
    pub process: NodeProcess,
    pub not_ready_reason: Option<String>,
}

/// What the kubelet has last reported about Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeProcess {
    Starting,
    Running,
    /// Kafka or `init` has failed, and the kubelet will run it again.
    Failed,
    /// `init` has failed, and a person must change something.
    Refused,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeDisk {
    /// The name of the claim, or of the volume in the pod.
    pub name: String,
    /// The uid of the owner.
    pub uid: String,
    pub owner: DiskOwner,
    pub place: DiskPlace,
}

/// The object whose deletion deletes the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskOwner {
    Claim,
    /// A claim that is being deleted. Kubernetes keeps its volume as long as a scheduled pod has it.
    DeletedClaim,
    /// The disk is an `emptyDir` or an ephemeral volume.
    Pod,
}

/// The beginning of the uid of a disk's owner. A new disk has the same name as the old one, but another id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskId(String);

/// The first group of a UUID.
const ID_LENGTH: usize = 8;

/// The exit code of `init` if a retry may succeed.
const RETRYABLE_EXIT_CODE: i32 = 1;

impl ReplacedNode {
    pub fn new(cluster: &Cluster, node: &ClusterNode, now: SystemTime) -> Self {
        let pod = node.pod.to_string();
        let is_manual = cluster.membership.controllers != MembershipMode::Auto;
        Self {
            node_id: node.node_id,
            roles: node.pool.roles,
            is_cluster_formed: cluster.is_formed() == Ok(true),
            is_loss_accepted: cluster.accepts_loss_of(&pod, now),
            has_manual_vote: is_manual && cluster.quorum != QuorumVoters::Static,
            pod,
        }
    }
}

impl NodePod {
    /// `power` is that of its machine, if it has one.
    pub fn new(pod: &ClusterPod, power: Option<MachinePower>) -> Self {
        let kafka = pod.kafka_container().unwrap_or_default();
        let is_down = |exit: &ContainerExit| exit.is_failure() && exit.sequel != ExitSequel::Running;
        let process = match pod.last_exit(INIT_CONTAINER).filter(is_down) {
            _ if pod.is_running(kafka) => NodeProcess::Running,
            Some(exit) if exit.exit_code == RETRYABLE_EXIT_CODE || exit.message.is_empty() => NodeProcess::Failed,
            Some(_) => NodeProcess::Refused,
            None if pod.last_exit(kafka).as_ref().is_some_and(is_down) => NodeProcess::Failed,
            None => NodeProcess::Starting,
        };
        Self {
            uid: pod.metadata.uid.clone(),
            resource_version: pod.metadata.resource_version.clone(),
            machine: power.map(|power| (BoundedText::new(pod.machine()).to_string(), power)),
            is_being_deleted: pod.metadata.deletion_timestamp.is_some(),
            process,
            not_ready_reason: pod.not_ready_reason(),
        }
    }

    pub fn power(&self) -> Option<MachinePower> {
        self.machine.as_ref().map(|(_, power)| *power)
    }

    /// The volume with this name, which is deleted with the pod. `None` until the pod is scheduled.
    pub fn temporary_disk(&self, name: &str) -> Option<NodeDisk> {
        let place = match self.machine.clone()? {
            (_, MachinePower::On) => DiskPlace::Reachable,
            (machine, MachinePower::Unknown) => DiskPlace::OnUnknownMachine(machine),
            (machine, MachinePower::Off) => DiskPlace::OnLostMachine(machine),
        };
        Some(NodeDisk { name: name.to_owned(), uid: self.uid.clone(), owner: DiskOwner::Pod, place })
    }
}

impl NodeDisk {
    pub fn id(&self) -> DiskId {
        DiskId(self.uid.chars().take(ID_LENGTH).collect())
    }

    pub(crate) fn is_lost(&self) -> bool {
        matches!(self.place, DiskPlace::OnLostMachine(_) | DiskPlace::VolumeDeleted)
    }
}

impl FromStr for DiskId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() == ID_LENGTH && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Ok(Self(text.to_ascii_lowercase()));
        }
        Err(format!(
            "expected {ID_LENGTH} hexadecimal digits, as in the ID column that the command prints without --disk"
        ))
    }
}

impl fmt::Display for DiskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
