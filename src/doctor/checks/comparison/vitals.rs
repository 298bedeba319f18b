//! Names the nodes whose vital signs are far worse than those of their peers, and a sign that is bad on most of them.

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::Snapshot;
use crate::quorum::VitalSigns;

/// Each is a warning, until it explains a failure.
pub fn compare_vitals(snapshots: &[&Snapshot]) -> Vec<DoctorFinding> {
    let (brokers, controllers): (Vec<&Snapshot>, Vec<&Snapshot>) =
        snapshots.iter().partition(|one| one.node.roles.is_broker());
    [compare_within("controllers", &controllers, snapshots), compare_within("brokers", &brokers, snapshots)].concat()
}

/// Dedicated controllers are idle beside brokers, so only a node without its like is compared with `all`.
fn compare_within(roles: &str, group: &[&Snapshot], all: &[&Snapshot]) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    if let Some(cause) = VitalSigns::shared_fault(&Vec::from_iter(group.iter().map(|one| &one.vitals))) {
        let object = CheckedObject::new(DoctorArea::Machine, format!("vital signs of the {roles}"));
        findings.push(object.warning(Reason::NodeUnstable, cause).with_next(NextCommand::Status));
    }

    let snapshots = if group.len() > 1 { group } else { all };
    for Snapshot { node, vitals, .. } in group {
        let peers = snapshots.iter().filter(|other| other.node.pod != node.pod).map(|other| &other.vitals);
        let Some(cause) = vitals.abnormality(peers) else { continue };
        let object = CheckedObject::of_pod(DoctorArea::Machine, node.pod.as_str(), "vital signs");
        findings.push(object.warning(Reason::NodeUnstable, cause).with_next(NextCommand::Describe));
    }
    findings
}
