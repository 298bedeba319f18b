//! The plan of a replacement as text, for the person who confirms it.

use crate::base::reporting::{BoundedText, pluralize};
use crate::cluster::ProcessRoles;
use crate::kubernetes::MachinePower;
use crate::operations::replacement::copies::CopyReport;
use crate::operations::replacement::machines::DiskPlace;
use crate::operations::replacement::observation::{DiskOwner, NodeDisk, NodePod, ReplacementObservation};
use crate::operations::replacement::steps::{PodDeletion, ReplacementPlan};
use crate::quorum::join_ids;

/// Kubernetes needs about 50 s to notice that a machine is down.
const SILENT: &str = "has no contact with the quorum, although Kubernetes lists it as ready. If its machine is down, run \
    this command again in a minute";

/// The default placement only prefers another machine, and a local volume then keeps the pod where it has started.
const PLACEMENT_ADVICE: &str = "If there is no new machine yet, add it first. Otherwise the pod can start on the \
    same machine as another Kafka pod, and its new volume keeps it there.";

/// The node, and the state of its pod.
pub(super) fn describe_pod(ReplacementObservation { node, pod, copies, .. }: &ReplacementObservation) -> String {
    let is_silent = copies.as_ref().is_ok_and(|report| !report.metadata.is_node_fetching);
    let state = match pod {
        None => "has no pod".to_owned(),
        Some(NodePod { machine: Some((name, MachinePower::Off)), .. }) => {
            format!("was on {name}, a machine that is deleted or out of service")
        }
        Some(NodePod { machine: Some((name, MachinePower::Unknown)), .. }) => {
            format!("is on {name}, which is not ready")
        }
        Some(NodePod { not_ready_reason: Some(reason), .. }) => format!("is not ready: {reason}"),
        Some(NodePod { not_ready_reason: None, .. }) if is_silent => SILENT.to_owned(),
        Some(NodePod { not_ready_reason: None, .. }) => "is ready".to_owned(),
    };
    format!("{} (node {}, {}) {state}", node.pod, node.node_id, node.roles.short_name())
}

/// The name of the disk, its id, its state, and what the plan does with it.
pub(super) fn describe_disk(plan: &ReplacementPlan, disk: &NodeDisk) -> [String; 4] {
    let state = match (disk.owner, &disk.place) {
        (DiskOwner::DeletedClaim, _) => "is being deleted".to_owned(),
        (DiskOwner::Pod, DiskPlace::Reachable) => "is part of the pod".to_owned(),
        (_, DiskPlace::Unbound) => "has no volume yet".to_owned(),
        (_, DiskPlace::Reachable) => "a machine can use it".to_owned(),
        (_, DiskPlace::OnUnknownMachine(machine)) => format!("needs {machine}, which is not ready"),
        (_, DiskPlace::OnLostMachine(machine)) => format!("lost with {machine}"),
        (_, DiskPlace::WithoutMachine) => "no machine can use it".to_owned(),
        (_, DiskPlace::VolumeDeleted) => "its volume was deleted".to_owned(),
    };
    let fate = if plan.deletes(disk) { "delete" } else { "keep" };
    [disk.name.clone(), disk.id().to_string(), BoundedText::new(state).to_string(), fate.to_owned()]
}

/// What is true of a node with these roles when its replacement is complete.
pub(super) fn describe_goal(roles: ProcessRoles) -> &'static str {
    match roles {
        ProcessRoles::Combined => "is a voter and is in sync",
        ProcessRoles::Controller => "is a voter",
        ProcessRoles::Broker => "is in sync",
    }
}

/// The evidence and the steps of a plan that has passed its checks.
pub(super) fn render_plan(plan: &ReplacementPlan, observed: &ReplacementObservation) -> String {
    let pod = &observed.node.pod;
    let deleted: Vec<&NodeDisk> = observed.disks.iter().filter(|disk| plan.deletes(disk)).collect();
    let claims = deleted.iter().filter(|disk| disk.owner == DiskOwner::Claim);
    let effect = "This deletes the data on its volume, unless its reclaim policy is Retain";
    let mut steps: Vec<String> = claims.map(|disk| format!("Delete the PVC {}. {effect}.", disk.name)).collect();
    steps.extend(plan.pod_deletion(observed).map(|cause| match cause {
        PodDeletion::HoldsDisk => {
            format!("Delete the pod {pod}. The StatefulSet creates it again, with an empty disk.")
        }
        PodDeletion::OnLostMachine => format!("Delete the pod {pod}. It starts on another machine, with its disks."),
        PodDeletion::LacksClaim => format!("Delete the pod {pod}. The StatefulSet creates it again, with its PVCs."),
        PodDeletion::HasFailed => format!("Delete the pod {pod}, so that init runs again. Its disks are kept."),
    }));
    steps.push(format!("Wait until {pod} {}.", describe_goal(observed.node.roles)));
    let mut lines = Vec::new();
    if let Ok(report) = &observed.copies
        && (deleted.iter().any(|disk| disk.owner == DiskOwner::Claim)
            || plan.pod_deletion(observed) == Some(PodDeletion::HoldsDisk))
    {
        lines.extend(describe_copies(observed, report));
    }
    lines.push("Steps:".to_owned());
    lines.extend((1..).zip(steps).map(|(number, step)| format!("{number}. {step}")));
    if deleted.iter().any(|disk| disk.owner == DiskOwner::Claim && matches!(disk.place, DiskPlace::OnLostMachine(_))) {
        lines.push(format!("\n{PLACEMENT_ADVICE}"));
    }
    lines.join("\n")
}

fn describe_copies(observed: &ReplacementObservation, CopyReport { metadata, partitions }: &CopyReport) -> Vec<String> {
    let holders = join_ids(metadata.holders.iter().filter(|holder| **holder != observed.node.node_id));
    let mut lines = vec!["Other copies:".to_owned(), format!("- The voters {holders} have all committed metadata.")];
    lines.extend(partitions.iter().map(|copies| {
        if copies.count == 0 {
            return "- The node has no partition replicas.".to_owned();
        }
        let partitions = pluralize(copies.count, "partition");
        format!("- The node has replicas of {partitions}. Each is in sync on another broker that responds.")
    }));
    lines.push(String::new());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::replacement::testing::{DISK_ID, healthy, lost_machine, metadata};

    #[test]
    fn silent_node_is_not_called_ready() {
        let mut observed = healthy();
        assert_eq!(describe_pod(&observed), "events-1 (node 1, combined) is ready");
        metadata(&mut observed).is_node_fetching = false;
        assert!(describe_pod(&observed).starts_with("events-1 (node 1, combined) has no contact with the quorum"));
    }

    #[test]
    fn plan_for_a_lost_machine_asks_for_a_new_one() {
        let plan_of = |observed| render_plan(&ReplacementPlan::new(&observed, &[DISK_ID.parse().unwrap()]), &observed);
        assert!(plan_of(lost_machine()).contains("If there is no new machine yet, add it first."));
        assert!(!plan_of(healthy()).contains("new machine"));
    }
}
