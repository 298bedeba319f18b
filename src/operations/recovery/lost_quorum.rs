//! Tells a majority that has lost its disks from controllers that are only down.

use crate::base::{HasReason, Reason, ReportedError};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::operations::recovery::plan::RecoveryNode;
use crate::operations::recovery::plan_text;
use crate::operations::recovery::steps::RecoveryAssessment;

/// `assessment` is what `recover-quorum` would do with these nodes.
pub fn check_lost_quorum(
    assessment: &Result<RecoveryAssessment, ReportedError>,
    nodes: &[RecoveryNode],
) -> Option<DoctorFinding> {
    let quorum = CheckedObject::new(DoctorArea::Disk, "quorum");
    let lost = || {
        let cause = "most controllers have lost their metadata log, or have one from another namespace, so no restart can \
                     bring a leader back";
        quorum.finding(DoctorSeverity::Outage, Reason::RecoveryNeeded, cause).with_next(NextCommand::RecoverQuorum)
    };
    let finding = match assessment {
        Ok(RecoveryAssessment::New(_)) => lost(),
        Ok(RecoveryAssessment::Unfinished) => {
            let cause = "a recovery has begun and is not complete; nodes may wait for it in init";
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
                    let cause = "it is unknown whether disks are lost; start the nodes that are down first";
                    quorum.warning(refusal.reason(), cause).with_next(NextCommand::RecoverQuorum)
                }
                _ => lost().with_evidence(refusal),
            }
        }
    };
    let controllers = nodes.iter().filter(|node| node.roles.is_controller()).map(plan_text::describe_node);
    Some(finding.with_evidence_lines(controllers.map(|[pod, _, _, copy]| format!("metadata log of {pod}: {copy}"))))
}
