//! The checks before a step that deletes data or lets a new Kafka start.
//!
//! A refusal is retryable if the cluster can end it by itself. The command then waits.

use crate::base::{Reason, ReportedError};
use crate::kubernetes::{MachinePower, OUT_OF_SERVICE_TAINT};
use crate::operations::replacement::copies::{CopyReport, MetadataCopies, PartitionCopies};
use crate::operations::replacement::machines::DiskPlace;
use crate::operations::replacement::observation::{
    NodeDisk, NodePod, NodeProcess, ReplacedNode, ReplacementObservation,
};
use crate::quorum::{join_ids, majority};

/// Refuses while a machine may run the node, and Kubernetes cannot tell. The machine of a volume counts too, because a
/// pod that was deleted with force runs on there.
pub(crate) fn check_machines(observed: &ReplacementObservation) -> Result<(), ReportedError> {
    let of_pod = match observed.pod.as_ref().and_then(|pod| pod.machine.as_ref()) {
        Some((machine, MachinePower::Unknown)) => Some(machine),
        Some((_, MachinePower::On | MachinePower::Off)) | None => None,
    };
    let of_disk = observed.disks.iter().find_map(|NodeDisk { place, .. }| {
        if let DiskPlace::OnUnknownMachine(machine) = place { Some(machine) } else { None }
    });
    let Some(machine) = of_pod.or(of_disk) else { return Ok(()) };
    Err(refusal(format!(
        "machine {machine} is not ready, and may still be running Kafka for {}; bring the machine back, or make sure \
         that it is switched off and then run: kubectl taint node {machine} \
         {OUT_OF_SERVICE_TAINT}=nodeshutdown:NoExecute",
        observed.node.pod
    )))
}

/// Whether the old Kafka has ended, or the kubelet can end it without an outage.
pub(crate) fn check_stop(observed: &ReplacementObservation) -> Result<&CopyReport, ReportedError> {
    let ReplacedNode { pod, node_id, .. } = &observed.node;
    let unknown = |cause| obstacle(format!("it is unknown which nodes have the data of {pod}: {cause}"));
    let report = observed.copies.as_ref().map_err(unknown)?;
    if !report.is_node_alive() {
        return Ok(report);
    }
    let is_running = |pod: &NodePod| pod.power() == Some(MachinePower::On) && pod.process == NodeProcess::Running;
    if !observed.pod.as_ref().is_some_and(is_running) {
        return Err(obstacle(format!(
            "the cluster is still in contact with node {node_id}, although Kubernetes reports no running Kafka for \
             {pod}; if this persists, the old Kafka process is still running, and you must switch off its machine"
        )));
    }
    match &observed.stop_blocker {
        Some(blocker) => Err(obstacle(format!("{pod} is running, and cannot stop yet: {blocker}"))),
        None => Ok(report),
    }
}

/// Whether the node can stop, and other nodes have all its data.
pub(crate) fn check_data_deletion(observed: &ReplacementObservation) -> Result<(), ReportedError> {
    let node = &observed.node;
    check_settings(node)?;
    if let Ok(CopyReport { metadata, partitions }) = &observed.copies {
        // Waiting for a stop would hide these refusals.
        check_quorum_size(node, metadata)?;
        partitions.iter().try_for_each(|partitions| check_last_replicas(node, partitions))?;
    }
    let report = check_stop(observed)?;
    check_holders(node, &report.metadata)?;
    match &report.partitions {
        None => {
            Err(obstacle(format!("the partitions of {} are unknown; start a broker that can report them", node.pod)))
        }
        Some(PartitionCopies { without_other_copy, .. }) if !without_other_copy.is_empty() => Err(obstacle(format!(
            "no other broker that is running and keeps its disk is in sync for {without_other_copy}; start the other \
             brokers, or wait until they have caught up"
        ))),
        Some(_) => Ok(()),
    }
}

/// `init` checks the new disk once more, unless the settings turn that off.
fn check_settings(
    ReplacedNode { pod, is_cluster_formed, is_loss_accepted, .. }: &ReplacedNode,
) -> Result<(), ReportedError> {
    if !is_cluster_formed {
        return Err(refusal(format!(
            "the cluster is not marked as formed, so {pod} could treat its empty disk as a disk of a new cluster; \
             set `formed: true`, which needs no restart"
        )));
    }
    if *is_loss_accepted {
        return Err(refusal(format!(
            "storage.formatEmptyDiskOf in the settings lists {pod}, so its empty disk would be formatted without a \
             check; remove that entry"
        )));
    }
    Ok(())
}

fn check_quorum_size(node: &ReplacedNode, MetadataCopies { voters, .. }: &MetadataCopies) -> Result<(), ReportedError> {
    if !voters.contains(&node.node_id) || voters.len() > majority(voters.len()) {
        return Ok(());
    }
    let voters = join_ids(voters);
    Err(refusal(format!("the voters {voters} have no majority without {}; add controllers first", node.pod)))
}

fn check_last_replicas(node: &ReplacedNode, partitions: &PartitionCopies) -> Result<(), ReportedError> {
    let PartitionCopies { single_replica, leaderless, .. } = partitions;
    let pod = &node.pod;
    if !single_replica.is_empty() {
        return Err(refusal(format!(
            "{pod} has the only replica of {single_replica}; add replicas while its disk works, or delete these \
             topics to give up their records"
        )));
    }
    if !leaderless.is_empty() {
        return Err(refusal(format!(
            "there is no leader for {leaderless}, so {pod} may have the last copy of their records; start the other \
             brokers or bring its disk back; as a last resort, give up its replicas with kubectl kraftlet \
             recover-quorum --without {pod}"
        )));
    }
    Ok(())
}

/// A broker needs this too: if the quorum is lost, its copy of the metadata log may be the longest.
fn check_holders(
    node: &ReplacedNode,
    MetadataCopies { voters, holders, .. }: &MetadataCopies,
) -> Result<(), ReportedError> {
    let count = holders.iter().filter(|holder| **holder != node.node_id).count();
    let needed = majority(voters.len());
    if count >= needed {
        return Ok(());
    }
    Err(obstacle(format!(
        "without {}, only {count} of the voters {} have all metadata and keep their disks, but a majority of {needed} \
         is needed",
        node.pod,
        join_ids(voters)
    )))
}

pub(crate) fn refusal(message: String) -> ReportedError {
    ReportedError::new(Reason::ReplacementBlocked, message)
}

fn obstacle(message: String) -> ReportedError {
    ReportedError::retryable(Reason::ReplacementBlocked, message)
}
