//! Checks the machine of a pod, which Kubernetes calls a node.
//!
//! A StatefulSet replaces no pod while its object exists, and only the kubelet confirms a deletion. So the pod of a dead
//! machine stays until a person declares that machine to be off.

use std::time::{Duration, SystemTime};

use serde::Deserialize;
use serde_json::Value;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, system_time};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::kubernetes::{ApiResult, MachineObject};
use crate::workloads::ClusterPod;

/// After the grace period, the kubelet kills the containers and unmounts the volumes.
const CLEANUP_DURATION: Duration = Duration::from_mins(1);

const REMEDY: &str =
    "if the machine comes back, so does the Kafka node; if the machine is lost, the next command plans the replacement";

/// `machine` is the `Node` of the pod; `None` if it does not exist.
pub fn check_machine(pod: &ClusterPod, machine: &ApiResult<Option<Value>>, now: SystemTime) -> Option<DoctorFinding> {
    let object = CheckedObject::of_pod(DoctorArea::Machine, pod.name(), format_args!("machine {}", pod.machine()));
    let deadline = pod.deletion_deadline().filter(|deadline| system_time(*deadline) + CLEANUP_DURATION < now);
    let overdue =
        deadline.map(|deadline| format!("the pod should have terminated at {deadline}, but is still Terminating"));
    let fault = match machine {
        Ok(Some(machine)) => MachineObject::deserialize(machine).unwrap_or_default().not_ready_cause(),
        Ok(None) => Some("the machine is gone: its Node was deleted".to_owned()),
        Err(_) => None,
    };
    let found = match (fault, overdue) {
        (Some(cause), overdue) => object.critical(Reason::MachineNotReady, cause).with_evidence_lines(overdue),
        (None, Some(overdue)) if machine.is_ok() => {
            let cause = match Vec::from_iter(pod.metadata.finalizers.iter().map(BoundedText::as_str)).join(", ") {
                finalizers if finalizers.is_empty() => {
                    format!("{overdue}; it has no finalizer, so a volume may be blocking its deletion")
                }
                finalizers => format!("{overdue}; it is waiting for its finalizers: {finalizers}"),
            };
            return Some(object.critical(Reason::PodTerminating, cause).with_next(NextCommand::Describe));
        }
        (None, Some(overdue)) => object.critical(Reason::PodTerminating, format!("{overdue}; its machine may be down")),
        (None, None) => return None,
    };
    Some(found.with_evidence(REMEDY).with_next(NextCommand::Replace))
}
