//! Observations of the combined node 1 in a cluster of three, for tests.

use std::collections::BTreeSet;

use crate::cluster::ProcessRoles;
use crate::kafka::NodeId;
use crate::kubernetes::MachinePower;
use crate::operations::replacement::copies::{CopyReport, MetadataCopies, PartitionCopies};
use crate::operations::replacement::machines::DiskPlace;
use crate::operations::replacement::observation::{
    DiskOwner, NodeDisk, NodePod, NodeProcess, ReplacedNode, ReplacementObservation,
};

pub(crate) const DISK_ID: &str = "3f2a91c2";

pub(crate) fn id(node_id: i32) -> NodeId {
    NodeId::try_from(node_id).expect("the id is not negative")
}

pub(crate) fn ids(node_ids: &[i32]) -> BTreeSet<NodeId> {
    node_ids.iter().copied().map(id).collect()
}

pub(crate) fn claim(name: &str, disk_id: &str) -> NodeDisk {
    let uid = format!("{disk_id}-0000");
    NodeDisk { name: name.to_owned(), uid, owner: DiskOwner::Claim, place: DiskPlace::Reachable }
}

pub(crate) fn healthy() -> ReplacementObservation {
    let node = ReplacedNode {
        pod: "events-1".to_owned(),
        node_id: id(1),
        roles: ProcessRoles::Combined,
        is_cluster_formed: true,
        is_loss_accepted: false,
        has_manual_vote: false,
    };
    let pod = NodePod {
        uid: "old".to_owned(),
        resource_version: "1".to_owned(),
        machine: Some(("m1".to_owned(), MachinePower::On)),
        is_being_deleted: false,
        process: NodeProcess::Running,
        not_ready_reason: None,
    };
    let metadata = MetadataCopies { voters: ids(&[0, 1, 2]), holders: ids(&[0, 1, 2]), is_node_fetching: true };
    let partitions = PartitionCopies { is_node_unfenced: true, count: 6, ..PartitionCopies::default() };
    ReplacementObservation {
        node,
        pod: Some(pod),
        disks: vec![claim("data-events-1", DISK_ID)],
        is_claim_missing: false,
        copies: Ok(CopyReport { metadata, partitions: Some(partitions) }),
        stop_blocker: None,
    }
}

/// Kafka has failed on a machine that runs.
pub(crate) fn down() -> ReplacementObservation {
    let mut observed = healthy();
    pod(&mut observed).process = NodeProcess::Failed;
    pod(&mut observed).not_ready_reason = Some("container kafka is waiting (CrashLoopBackOff)".to_owned());
    metadata(&mut observed).holders = ids(&[0, 2]);
    metadata(&mut observed).is_node_fetching = false;
    partitions(&mut observed).is_node_unfenced = false;
    observed.stop_blocker = Some("its agent does not respond".to_owned());
    observed
}

/// The machine with the volume is off. The last report of its kubelet has a running Kafka.
pub(crate) fn lost_machine() -> ReplacementObservation {
    let mut observed = down();
    pod(&mut observed).process = NodeProcess::Running;
    set_machine(&mut observed, MachinePower::Off);
    observed.disks[0].place = DiskPlace::OnLostMachine("m1".to_owned());
    observed
}

pub(crate) fn set_machine(observed: &mut ReplacementObservation, power: MachinePower) {
    pod(observed).machine = Some(("m1".to_owned(), power));
}

pub(crate) fn pod(observed: &mut ReplacementObservation) -> &mut NodePod {
    observed.pod.as_mut().expect("there is a pod")
}

pub(crate) fn metadata(observed: &mut ReplacementObservation) -> &mut MetadataCopies {
    &mut observed.copies.as_mut().expect("there is a report").metadata
}

pub(crate) fn partitions(observed: &mut ReplacementObservation) -> &mut PartitionCopies {
    observed.copies.as_mut().ok().and_then(|report| report.partitions.as_mut()).expect("there are partitions")
}
