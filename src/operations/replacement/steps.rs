//! Chooses the disks that a replacement deletes, and derives its next step from an observation.

use std::collections::BTreeSet;

use crate::base::ReportedError;
use crate::kubernetes::MachinePower;
use crate::operations::replacement::copies::CopyReport;
use crate::operations::replacement::guards;
use crate::operations::replacement::observation::{
    DiskId, DiskOwner, NodeDisk, NodePod, NodeProcess, ReplacedNode, ReplacementObservation,
};

/// What one run of the command may delete. It has uids, so it never includes an object that is created later.
#[derive(Debug, Clone)]
pub struct ReplacementPlan {
    lost_disks: BTreeSet<String>,
    named_disks: Vec<DiskId>,
    /// If this pod fails, it is created again, so that `init` runs again. Only `init` formats a disk that was emptied.
    first_pod: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplacementStep {
    DeleteClaim(NodeDisk),
    DeletePod(NodePod),
    /// With what it waits for.
    Wait(String),
    /// The node votes and is in sync.
    Complete,
}

impl ReplacementPlan {
    /// The plan for the disks that are lost, and for those with these ids.
    pub fn new(observed: &ReplacementObservation, named: &[DiskId]) -> Self {
        let lost_disks = observed.disks.iter().filter(|disk| disk.is_lost());
        Self {
            lost_disks: lost_disks.map(|disk| disk.uid.clone()).collect(),
            named_disks: named.to_vec(),
            first_pod: observed.pod.as_ref().map(|pod| pod.uid.clone()),
        }
    }

    /// A disk whose machine has returned is kept. The deletion of a claim cannot be undone, so one that has begun is a
    /// part of every plan.
    pub fn deletes(&self, disk: &NodeDisk) -> bool {
        let is_lost = disk.is_lost() && self.lost_disks.contains(&disk.uid);
        is_lost || self.named_disks.contains(&disk.id()) || disk.owner == DiskOwner::DeletedClaim
    }

    pub fn deletes_any(&self, disks: &[NodeDisk]) -> bool {
        disks.iter().any(|disk| self.deletes(disk))
    }

    /// Why the pod must be deleted; `None` if it can stay.
    pub(crate) fn pod_deletion(&self, observed: &ReplacementObservation) -> Option<PodDeletion> {
        let pod = observed.pod.as_ref().filter(|pod| !pod.is_being_deleted)?;
        let has_failed = matches!(pod.process, NodeProcess::Failed | NodeProcess::Refused);
        let owns_disk = observed.disks.iter().any(|disk| disk.owner == DiskOwner::Pod);
        let Some(power) = pod.power() else {
            return observed.is_claim_missing.then_some(PodDeletion::LacksClaim);
        };
        if self.deletes_any(&observed.disks) {
            Some(PodDeletion::HoldsDisk)
        } else if power == MachinePower::Off {
            Some(PodDeletion::OnLostMachine)
        } else if has_failed && !owns_disk && self.first_pod.as_ref() == Some(&pod.uid) {
            Some(PodDeletion::HasFailed)
        } else {
            None
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PodDeletion {
    /// The data is deleted with the pod.
    HoldsDisk,
    OnLostMachine,
    /// The pod was created while its old claim still existed. The StatefulSet creates the claim with the next pod.
    LacksClaim,
    HasFailed,
}

/// Claims are deleted before the pod, because a new pod would use a claim that still exists.
pub fn next_step(plan: &ReplacementPlan, observed: &ReplacementObservation) -> Result<ReplacementStep, ReportedError> {
    guards::check_machines(observed)?;
    if let Some(disk) = observed.disks.iter().find(|disk| disk.is_lost() && !plan.deletes(disk)) {
        let message =
            format!("disk {} ({}) was lost after the plan was made; run the command again", disk.name, disk.id());
        return Err(guards::refusal(message));
    }
    if let Some(disk) = observed.disks.iter().find(|disk| disk.owner == DiskOwner::Claim && plan.deletes(disk)) {
        guards::check_data_deletion(observed)?;
        return Ok(ReplacementStep::DeleteClaim(disk.clone()));
    }
    let Some((cause, pod)) = plan.pod_deletion(observed).zip(observed.pod.as_ref()) else {
        return wait_for_node(plan, observed);
    };
    match cause {
        PodDeletion::HoldsDisk => guards::check_data_deletion(observed)?,
        PodDeletion::OnLostMachine => guards::check_stop(observed).map(drop)?,
        PodDeletion::LacksClaim | PodDeletion::HasFailed => {}
    }
    Ok(ReplacementStep::DeletePod(pod.clone()))
}

fn wait_for_node(plan: &ReplacementPlan, observed: &ReplacementObservation) -> Result<ReplacementStep, ReportedError> {
    let name = &observed.node.pod;
    let old_disk = observed.disks.iter().find(|disk| plan.deletes(disk));
    let cause = match (&observed.pod, old_disk) {
        (Some(pod), _) if pod.is_being_deleted && pod.power() == Some(MachinePower::Off) => {
            format!("Kubernetes has not removed the old pod {name} yet, which takes up to a minute")
        }
        (Some(pod), _) if pod.is_being_deleted => format!("the old pod {name} is stopping"),
        (_, Some(disk)) => format!("PVC {} is being deleted", disk.name),
        (None, None) => format!("the StatefulSet has not created {name} yet; its Events may show why"),
        (Some(NodePod { not_ready_reason: Some(reason), process: NodeProcess::Refused, .. }), None) => {
            return Err(guards::refusal(format!("{name} does not start: {reason}")));
        }
        (Some(NodePod { not_ready_reason, .. }), None) => {
            let missing = match &observed.copies {
                Ok(report) => missing_membership(&observed.node, report),
                Err(cause) => Some(format!("the state of {name} in the cluster is unknown: {cause}")),
            };
            let not_ready = not_ready_reason.as_ref().map(|reason| format!("{name} is not ready: {reason}"));
            // A node that has joined as an observer is not ready until it votes, and the vote is the better message.
            let is_started = observed.copies.as_ref().is_ok_and(|report| report.metadata.is_node_fetching);
            let cause = if is_started { missing.or(not_ready) } else { not_ready.or(missing) };
            let Some(cause) = cause else { return Ok(ReplacementStep::Complete) };
            cause
        }
    };
    Ok(ReplacementStep::Wait(cause))
}

/// What the node lacks to vote and be in sync. In a dynamic quorum, the vote of the old disk never fetches.
fn missing_membership(node: &ReplacedNode, CopyReport { metadata, partitions }: &CopyReport) -> Option<String> {
    let pod = &node.pod;
    if node.roles.is_controller() && !metadata.holders.contains(&node.node_id) {
        let advice = if node.has_manual_vote {
            "; with membership.controllers: manual, you must update the voters yourself"
        } else {
            ""
        };
        return Some(format!("{pod} is not a voter with all metadata yet{advice}"));
    }
    if !metadata.is_node_fetching {
        return Some(format!("{pod} does not fetch the metadata yet"));
    }
    if !node.roles.is_broker() {
        return None;
    }
    match partitions {
        None => Some(format!("the partitions of {pod} are unknown")),
        Some(copies) if !copies.is_node_unfenced => Some(format!("the broker in {pod} is still fenced")),
        Some(copies) if copies.out_of_sync.is_empty() => None,
        Some(copies) => Some(format!(
            "{} of the {} replicas of {pod} are not in sync yet: {}",
            copies.out_of_sync.count, copies.count, copies.out_of_sync
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::cluster::ProcessRoles;
    use crate::operations::replacement::machines::DiskPlace;
    use crate::operations::replacement::testing::{
        DISK_ID, claim, down, healthy, ids, lost_machine, metadata, partitions, pod, set_machine,
    };

    type Change = fn(&mut ReplacementObservation);

    fn describe(plan: &ReplacementPlan, observed: &ReplacementObservation) -> String {
        match next_step(plan, observed) {
            Ok(ReplacementStep::DeleteClaim(disk)) => format!("delete {}", disk.name),
            Ok(ReplacementStep::DeletePod(_)) => "delete pod".to_owned(),
            Ok(ReplacementStep::Wait(cause)) => format!("wait: {cause}"),
            Ok(ReplacementStep::Complete) => "complete".to_owned(),
            Err(error) if error.is_retryable() => format!("not yet: {error}"),
            Err(error) => format!("refused: {error}"),
        }
    }

    /// Plans after each change of `base`. The step must begin with the wanted text.
    fn check(base: &ReplacementObservation, named: &[&str], table: &[(Change, &str)]) {
        let named: Vec<DiskId> = named.iter().map(|id| id.parse().unwrap()).collect();
        for (change, want) in table {
            let mut observed = base.clone();
            change(&mut observed);
            let got = describe(&ReplacementPlan::new(&observed, &named), &observed);
            assert!(got.starts_with(want), "got {got:?}; want {want:?}");
        }
    }

    #[test]
    fn disk_of_a_lost_machine_needs_copies_elsewhere() {
        let table: &[(Change, &str)] = &[
            (|_| {}, "delete data-events-1"),
            (|it| it.pod = None, "delete data-events-1"),
            (|it| pod(it).machine = None, "delete data-events-1"),
            (|it| it.node.is_cluster_formed = false, "refused: the cluster is not marked as formed"),
            (|it| it.node.is_loss_accepted = true, "refused: storage.formatEmptyDiskOf"),
            (|it| it.copies = Err("no leader".to_owned()), "not yet: it is unknown which nodes have the data"),
            (|it| it.copies.as_mut().unwrap().partitions = None, "not yet: the partitions of events-1 are unknown"),
            (|it| metadata(it).holders = ids(&[0]), "not yet: without events-1, only 1 of the voters 0, 1, 2"),
            (|it| metadata(it).holders = ids(&[0, 1]), "not yet: without events-1, only 1 of the voters"),
            (|it| metadata(it).voters = ids(&[0, 1, 2, 3]), "not yet: without events-1, only 2 of the voters"),
            (|it| partitions(it).single_replica.add("a-0"), "refused: events-1 has the only replica of a-0"),
            (|it| partitions(it).leaderless.add("a-0"), "refused: there is no leader for a-0"),
            (|it| partitions(it).without_other_copy.add("a-0"), "not yet: no other broker that is running"),
        ];
        check(&lost_machine(), &[], table);
        let mut controller = lost_machine();
        controller.node.roles = ProcessRoles::Controller;
        check(
            &controller,
            &[],
            &[
                (|it| partitions(it).count = 0, "delete data-events-1"),
                (|it| it.copies.as_mut().unwrap().partitions = None, "not yet: the partitions of events-1 are unknown"),
            ],
        );
        let mut broker = lost_machine();
        broker.node.roles = ProcessRoles::Broker;
        metadata(&mut broker).voters = ids(&[0]);
        check(&broker, &[], &[(|_| {}, "delete data"), (|it| metadata(it).holders.clear(), "not yet: without")]);
    }

    #[test]
    fn no_step_starts_a_second_kafka() {
        const MAY_RUN: &str = "refused: machine m1 is not ready, and may still be running Kafka for events-1";
        const IN_CONTACT: &str = "not yet: the cluster is still in contact with node 1";
        let table: &[(Change, &str)] = &[
            (|it| set_machine(it, MachinePower::Unknown), MAY_RUN),
            (|it| it.disks[0].place = DiskPlace::OnUnknownMachine("m1".to_owned()), MAY_RUN),
            (|it| metadata(it).is_node_fetching = true, IN_CONTACT),
            (|it| partitions(it).is_node_unfenced = true, IN_CONTACT),
        ];
        check(&lost_machine(), &[DISK_ID], table);
        let mut network_volume = lost_machine();
        network_volume.disks[0].place = DiskPlace::Reachable;
        check(&network_volume, &[], table);
        check(&network_volume, &[], &[(|_| {}, "delete pod"), (|it| it.node.is_cluster_formed = false, "delete pod")]);
    }

    #[test]
    fn disk_on_a_running_machine_is_deleted_only_by_its_id() {
        let unnamed: &[(Change, &str)] = &[
            (|_| {}, "delete pod"),
            (|it| pod(it).process = NodeProcess::Starting, "wait: events-1 is not ready"),
            (|it| it.disks[0].owner = DiskOwner::Pod, "wait: events-1 is not ready"),
            (|it| it.disks[0].place = DiskPlace::WithoutMachine, "delete pod"),
            (|it| it.disks[0].place = DiskPlace::VolumeDeleted, "delete data-events-1"),
        ];
        check(&down(), &[], unnamed);
        check(&healthy(), &[], &[(|_| {}, "complete")]);
        check(&healthy(), &["0badc0de"], &[(|_| {}, "complete")]);
        let named: &[(Change, &str)] = &[
            (|_| {}, "delete data-events-1"),
            (|it| it.disks.insert(0, claim("logs-events-1", "0badc0de")), "delete data-events-1"),
            (|it| it.disks[0].owner = DiskOwner::Pod, "delete pod"),
            (|it| it.stop_blocker = Some("at min ISR".to_owned()), "not yet: events-1 is running, and cannot stop yet"),
            (|it| metadata(it).voters = ids(&[0, 1]), "refused: the voters 0, 1 have no majority without events-1"),
        ];
        check(&healthy(), &[DISK_ID], named);
    }

    #[test]
    fn interrupted_deletion_is_checked_and_continued() {
        let mut observed = healthy();
        observed.disks[0].owner = DiskOwner::DeletedClaim;
        let table: &[(Change, &str)] = &[
            (|_| {}, "delete pod"),
            (|it| partitions(it).without_other_copy.add("a-0"), "not yet: no other broker"),
            (|it| pod(it).is_being_deleted = true, "wait: the old pod events-1 is stopping"),
            (|it| pod(it).machine = None, "wait: PVC data-events-1 is being deleted"),
            (|it| it.pod = None, "wait: PVC data-events-1 is being deleted"),
        ];
        check(&observed, &[], table);
        observed.disks.clear();
        observed.is_claim_missing = true;
        check(&observed, &[], &[(|it| pod(it).machine = None, "delete pod"), (|it| it.pod = None, "wait: the State")]);
    }

    #[test]
    fn objects_that_are_created_later_are_never_deleted() {
        let plan = ReplacementPlan::new(&down(), &[DISK_ID.parse().unwrap()]);
        let mut observed = down();
        observed.disks = vec![claim("data-events-1", "0badc0de")];
        pod(&mut observed).uid = "new".to_owned();
        assert!(describe(&plan, &observed).starts_with("wait: events-1 is not ready"));
        pod(&mut observed).process = NodeProcess::Refused;
        assert!(describe(&plan, &observed).starts_with("refused: events-1 does not start"));
        observed.disks[0].place = DiskPlace::VolumeDeleted;
        assert!(describe(&plan, &observed).starts_with("refused: disk data-events-1 (0badc0de) was lost after"));
    }

    #[test]
    fn disk_is_kept_if_its_machine_returns() {
        assert_eq!(describe(&ReplacementPlan::new(&lost_machine(), &[]), &healthy()), "complete");
    }

    #[test]
    fn replacement_ends_when_the_node_votes_and_is_in_sync() {
        let table: &[(Change, &str)] = &[
            (|it| pod(it).not_ready_reason = Some("why".to_owned()), "wait: events-1 is not ready: why"),
            (|it| it.copies = Err("no leader".to_owned()), "wait: the state of events-1 in the cluster is unknown"),
            (|it| metadata(it).holders = ids(&[0, 2]), "wait: events-1 is not a voter with all metadata"),
            (|it| metadata(it).is_node_fetching = false, "wait: events-1 does not fetch"),
            (|it| partitions(it).is_node_unfenced = false, "wait: the broker in events-1 is still fenced"),
            (|it| partitions(it).out_of_sync.add("a-0"), "wait: 1 of the 6 replicas of events-1 are not in sync"),
            (|it| it.copies.as_mut().unwrap().partitions = None, "wait: the partitions of events-1 are unknown"),
        ];
        check(&healthy(), &[], table);
        let mut broker = healthy();
        broker.node.roles = ProcessRoles::Broker;
        check(&broker, &[], &[(|it| metadata(it).holders = ids(&[0, 2]), "complete")]);
    }
}
