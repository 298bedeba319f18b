//! Finds the pods that are not scheduled because their disk is on a machine that is down.
//!
//! This file does I/O.

use crate::base::{Reason, error_chain};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorReport, NextCommand};
use crate::kubernetes::{ApiResource, ApiResult};
use crate::operations::replacement::machines::DiskPlace;
use crate::operations::replacement::replaced_pod::ReplacedPod;
use crate::session::ClusterSession;
use crate::workloads::{ClusterPod, StatefulSet};

pub(crate) async fn check_unscheduled_pods(session: &ClusterSession, report: &mut DoctorReport) {
    for pod in session.pods.iter().filter(|pod| pod.machine().is_empty() && !pod.has_run_container()) {
        match check_disks(session, pod).await {
            Ok(finding) => report.add_check(finding),
            Err(error) => report.add_unchecked(format_args!("the disks of {}: {}", pod.name(), error_chain(&error))),
        }
    }
}

async fn check_disks(session: &ClusterSession, pod: &ClusterPod) -> ApiResult<Option<DoctorFinding>> {
    let api = &session.api;
    let Some(owner) = pod.stateful_set() else { return Ok(None) };
    let set: StatefulSet = api.get(&ApiResource::STATEFUL_SETS.named(api.namespace(), &owner.name)?).await?;
    for name in set.claim_names(pod.name()) {
        let Some(claim) = api.find(&ApiResource::CLAIMS.named(api.namespace(), &name)?).await? else { continue };
        let disk = ReplacedPod { session, name: pod.name(), named_disks: &[] }.read_disk(&claim, None).await?;
        if let DiskPlace::OnUnknownMachine(machine) | DiskPlace::OnLostMachine(machine) = disk.place {
            let object = CheckedObject::of_pod(DoctorArea::Machine, pod.name(), format_args!("machine {machine}"));
            let cause = format!(
                "the pod is waiting for this machine, which is down and holds the pod's disk {name}; bring the \
                 machine back if you can"
            );
            return Ok(Some(object.critical(Reason::MachineNotReady, cause).with_next(NextCommand::Replace)));
        }
    }
    Ok(None)
}
