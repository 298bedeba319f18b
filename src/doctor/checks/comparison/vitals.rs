//! Names the nodes whose vital signs are far worse than those of their peers.

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::Snapshot;

/// Each is a warning, until it explains a failure.
pub fn compare_vitals(snapshots: &[&Snapshot]) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    for Snapshot { node, vitals, .. } in snapshots {
        let peers = snapshots.iter().filter(|other| other.node.pod != node.pod).map(|other| &other.vitals);
        let Some(cause) = vitals.abnormality(peers) else { continue };
        let object = CheckedObject::of_pod(DoctorArea::Machine, node.pod.as_str(), "vital signs");
        findings.push(object.warning(Reason::NodeUnstable, cause).with_next(NextCommand::Describe));
    }
    findings
}
