//! Finds what an earlier operation has left behind.

use serde_json::Value;

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, claim_capacity, list, object_name, quantity_bytes, requested_storage, text,
};
use crate::workloads::StatefulSet;

/// `flags` are those of kubectl, each with a leading space.
pub fn remaining_override(set: &StatefulSet, flags: &str) -> Option<DoctorFinding> {
    let name = &set.metadata.name;
    let accepted = &set.metadata.annotations.accept;
    if accepted.is_empty() {
        return None;
    }

    let cause = format!(
        "the webhook does not check {accepted} for this StatefulSet; to remove this override, run `kubectl annotate \
         statefulset {name}{flags} {ACCEPT_ANNOTATION}-`"
    );
    let object = CheckedObject::new(DoctorArea::Kafka, format!("StatefulSet {name}"));
    Some(object.warning(Reason::GuardOverridden, cause).with_next(NextCommand::Status))
}

pub fn claim_not_grown(claim: &Value) -> Option<DoctorFinding> {
    let capacity = claim_capacity(claim);
    let requested = requested_storage(claim);
    if capacity.is_empty() || quantity_bytes(capacity) >= quantity_bytes(requested) {
        return None;
    }

    let messages = list(claim.get("status"), "conditions").iter().filter_map(|condition| text(condition, "message"));
    let object = CheckedObject::new(DoctorArea::Disk, format!("PVC {}", object_name(claim)));
    let found =
        object.warning(Reason::DisksNotEnlarged, format!("the PVC requests {requested}, but has only {capacity}"));
    Some(found.with_evidence_lines(messages).with_next(NextCommand::Status))
}
