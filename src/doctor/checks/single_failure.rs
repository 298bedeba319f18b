//! Warns of a cluster that works now, and that the loss of one broker, machine or zone would harm.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding};
use crate::health::Snapshot;
use crate::workloads::ClusterPod;

/// A pod, and what its agent reports.
#[derive(Debug)]
pub struct PlacedNode<'a> {
    pub pod: &'a ClusterPod,
    pub snapshot: &'a Snapshot,
    /// `None` if its machine has no zone, or if that is unknown.
    pub zone: Option<String>,
}

/// The notes of a stop decision about replication factors. No restart or drain waits for these partitions.
const LOW_REPLICATION: [(Reason, &str); 2] = [
    (
        Reason::PartitionsNotReplicated,
        "some partitions have only one replica, so every restart or drain of their broker takes them offline; add \
         replicas",
    ),
    (
        Reason::ReplicationFactorTooLow,
        "some partitions have no more replicas than min.insync.replicas, so every restart or drain of their brokers \
         stops their writes with acks=all; add one more replica",
    ),
];

pub fn check_single_failures(nodes: &[PlacedNode<'_>]) -> Vec<DoctorFinding> {
    let of_placement = [voters_on_one_machine(nodes), data_on_temporary_volumes(nodes), racks_missing(nodes)];
    let of_topics = LOW_REPLICATION.map(|(reason, cause)| low_replication(nodes, reason, cause));
    of_placement.into_iter().chain(of_topics).flatten().collect()
}

fn low_replication(nodes: &[PlacedNode<'_>], reason: Reason, cause: &str) -> Option<DoctorFinding> {
    let mut evidence = Vec::new();
    for node in nodes {
        let notes = node.snapshot.stop.iter().flat_map(|stop| &stop.notes).filter(|note| note.reason == reason);
        evidence.extend(notes.map(|note| format!("{}: {}", node.pod.name(), note.message)));
    }
    if evidence.is_empty() {
        return None;
    }
    Some(CheckedObject::new(DoctorArea::Kafka, "topics").warning(reason, cause).with_evidence_lines(evidence))
}

fn voters_on_one_machine(nodes: &[PlacedNode<'_>]) -> Option<DoctorFinding> {
    let quorums = nodes.iter().filter_map(|node| node.snapshot.quorum.as_ref());
    let voters: BTreeSet<_> = quorums.flat_map(|quorum| &quorum.voters).map(|voter| voter.node_id).collect();
    let mut by_machine: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let scheduled = nodes.iter().filter(|node| !node.pod.machine().is_empty());
    for node in scheduled.filter(|node| voters.contains(&node.snapshot.node.node_id)) {
        by_machine.entry(node.pod.machine()).or_default().push(node.pod.name());
    }
    let (machine, pods) = by_machine.into_iter().max_by_key(|(_, pods)| pods.len())?;
    // One or two voters survive no failure wherever they run.
    if pods.len() < 2 || 2 * pods.len() < voters.len() {
        return None;
    }
    let cause = format!(
        "{} of {} voters run on one machine, whose failure would take down the quorum; provide enough machines and a \
         podAntiAffinity, then move a pod: docs/how-to/replace-a-disk.md#move-a-node",
        pods.len(),
        voters.len()
    );
    let found = CheckedObject::new(DoctorArea::Quorum, "voters").warning(Reason::VotersOnOneMachine, cause);
    Some(found.with_evidence(format_args!("{machine}: {}", pods.join(", "))))
}

fn data_on_temporary_volumes(nodes: &[PlacedNode<'_>]) -> Option<DoctorFinding> {
    let mut evidence = Vec::new();
    for node in nodes {
        for log_dir in &node.snapshot.log_dirs {
            if let Some(volume) = node.pod.temporary_volume(Path::new(log_dir.path.as_str())) {
                evidence.push(format!("{}: {} is in the volume {volume}", node.pod.name(), log_dir.path));
            }
        }
    }
    if evidence.is_empty() {
        return None;
    }
    let cause =
        "log directories are in volumes that are deleted with their pods, such as emptyDir; use volumeClaimTemplates";
    let found = CheckedObject::new(DoctorArea::Kafka, "log directories").warning(Reason::DataNotPersistent, cause);
    Some(found.with_evidence_lines(evidence))
}

fn racks_missing(nodes: &[PlacedNode<'_>]) -> Option<DoctorFinding> {
    let brokers: Vec<_> = nodes.iter().filter(|node| node.snapshot.node.roles.is_broker()).collect();
    let zones: BTreeSet<&str> = brokers.iter().filter_map(|node| node.zone.as_deref()).collect();
    let without_rack: Vec<&str> = brokers.iter().filter(|node| node.lacks_rack()).map(|node| node.pod.name()).collect();
    if zones.len() < 2 || without_rack.is_empty() {
        return None;
    }
    let cause = format!(
        "the brokers run in {} zones, but not all of them have broker.rack, so all replicas of a partition can be in \
         one zone",
        zones.len()
    );
    let found = CheckedObject::new(DoctorArea::Kafka, "brokers").warning(Reason::RackMissing, cause);
    Some(found.with_evidence(format_args!("without a rack: {}", without_rack.join(", "))))
}

impl PlacedNode<'_> {
    /// Whether this is a broker whose Kafka has reported that it has no rack.
    pub fn lacks_rack(&self) -> bool {
        self.snapshot.node.roles.is_broker() && self.snapshot.rack.as_ref().is_some_and(|rack| rack.as_str().is_empty())
    }
}
