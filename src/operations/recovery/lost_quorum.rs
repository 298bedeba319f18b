//! Tells a majority that has lost its disks from controllers that are only down.

use crate::base::{HasReason, Reason, ReportedError};
use crate::cluster::Cluster;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::operations::recovery::messages::MetadataCopy;
use crate::operations::recovery::plan::RecoveryNode;
use crate::operations::recovery::plan_text;
use crate::operations::recovery::steps::RecoveryAssessment;
use crate::state;

/// An uninstallation keeps the mark that the cluster has formed, so no node starts after the deletion of all PVCs.
pub(super) fn check_empty_disks(cluster: &Cluster, namespace: &str, nodes: &[RecoveryNode]) -> Option<DoctorFinding> {
    let is_empty = |node: &RecoveryNode| node.copy() == Some(&MetadataCopy::Empty) && !node.has_data();
    if cluster.is_formed() != Ok(true) || !nodes.iter().all(is_empty) {
        return None;
    }
    let cause = "all disks are empty, but the cluster has formed before; if you need its records, restore its volumes";
    let edit = if cluster.identity.is_none() { " with `formed: false`" } else { "" };
    let steps = state::steps_to_start_anew(Some(namespace), &cluster.name);
    let disks = CheckedObject::new(DoctorArea::Disk, "disks");
    let finding = disks.finding(DoctorSeverity::Outage, Reason::RecoverySeedMissing, cause);
    Some(finding.with_evidence(format_args!("otherwise, start over with an empty cluster: {steps}{edit}")))
}

/// `assessment` is what `recover-quorum` would do with these nodes.
pub fn check_lost_quorum(
    assessment: &Result<RecoveryAssessment, ReportedError>,
    nodes: &[RecoveryNode],
) -> Option<DoctorFinding> {
    let quorum = CheckedObject::new(DoctorArea::Disk, "quorum");
    let lost = || {
        let cause = "most controllers have no metadata log, or have a log from another namespace, so the quorum cannot \
                     elect a leader";
        quorum.finding(DoctorSeverity::Outage, Reason::RecoveryNeeded, cause).with_next(NextCommand::RecoverQuorum)
    };
    let finding = match assessment {
        Ok(RecoveryAssessment::New(_)) => lost(),
        Ok(RecoveryAssessment::Unfinished) => {
            let cause = "a recovery has started but is not complete; nodes may be waiting for it in init";
            quorum.critical(Reason::RecoveryUnfinished, cause).with_next(NextCommand::RecoverQuorum)
        }
        Err(refusal) => {
            // These two explain nothing, so they are not in the area of causes.
            let quorum = CheckedObject::new(DoctorArea::Quorum, "quorum");
            match refusal.reason() {
                // A cluster that is forming has no log yet.
                Reason::RecoveryLeaderExists | Reason::RecoverySeedMissing => return None,
                Reason::RecoveryMajorityIntact => {
                    quorum.warning(refusal.reason(), format_args!("no recovery is needed: {refusal}"))
                }
                Reason::RecoveryCopyUnreadable => {
                    let cause = "cannot determine whether disks are lost; first start the nodes that are down";
                    quorum.warning(refusal.reason(), cause).with_next(NextCommand::RecoverQuorum)
                }
                _ => lost().with_evidence(refusal),
            }
        }
    };
    let controllers = nodes.iter().filter(|node| node.roles.is_controller()).map(plan_text::describe_node);
    Some(finding.with_evidence_lines(controllers.map(|[pod, _, _, copy]| format!("metadata log of {pod}: {copy}"))))
}
