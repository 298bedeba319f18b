//! Checks a cluster from outside: the pods' status from the API server, together with the reports of their agents.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use crate::base::reporting::BoundedText;
use crate::base::{Reason, system_time};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::doctor::checks::containers;
use crate::doctor::checks::containers::ContainerFault;
use crate::doctor::checks::properties::difference_reason;
use crate::health::{NodeInfo, Snapshot};
use crate::workloads::{ClusterPod, StatefulSet};
use crate::{agent_api, health};

/// On a busy machine, or with a new disk, a node needs minutes to become ready.
const START_DURATION: Duration = Duration::from_mins(5);

/// Checks all pods.
pub fn check_pods(
    pods: &[ClusterPod],
    sets: &[StatefulSet],
    snapshots: &[&Snapshot],
    now: SystemTime,
) -> Vec<DoctorFinding> {
    // A controller that runs is not ready while the quorum lacks the others, so the nodes that are down come first.
    let mut pods: Vec<&ClusterPod> = pods.iter().collect();
    pods.sort_by_cached_key(|pod| !is_down(pod, snapshots));
    let mut findings: Vec<DoctorFinding> = pods.iter().filter_map(|pod| not_ready(pod, sets, snapshots, now)).collect();
    // Pods with the same node id replace each other in the quorum.
    for (node_id, pods) in group_pods(snapshots, |node| Some(node.node_id)) {
        if pods.len() > 1 {
            let cause = format!("these pods have the same node id {node_id}; give each pod its own node id");
            let found =
                CheckedObject::new(DoctorArea::Quorum, pods.join(", ")).critical(Reason::NodeIdDuplicate, cause);
            findings.push(found.with_next(NextCommand::Status));
        }
    }
    findings.extend(different_cluster_ids(snapshots));
    findings.extend(snapshots.iter().filter_map(|snapshot| pending_restart(snapshot)));
    findings
}

/// Whether a pod was created so recently that it may still be starting.
pub(crate) fn is_new(pod: &ClusterPod, now: SystemTime) -> bool {
    pod.created_at().is_some_and(|created| now < system_time(created) + START_DURATION)
}

/// Whether the agent of a pod does not respond, or a peer does not reach its Kafka.
fn is_down(pod: &ClusterPod, snapshots: &[&Snapshot]) -> bool {
    let Some(own) = snapshots.iter().find(|one| one.node.pod.as_str() == pod.name()) else { return true };
    let mut links = snapshots.iter().flat_map(|snapshot| &snapshot.peers);
    links.any(|link| link.node_id == own.node.node_id && link.failure.is_some())
}

fn not_ready(
    pod: &ClusterPod,
    sets: &[StatefulSet],
    snapshots: &[&Snapshot],
    now: SystemTime,
) -> Option<DoctorFinding> {
    let cause = pod.not_ready_reason()?;
    // The agent serves the readiness probe. Its end has a finding of its own.
    if containers::container_faults(pod, now).iter().any(|fault| matches!(fault, ContainerFault::AgentEnded(_))) {
        return None;
    }
    let starting =
        is_new(pod, now).then_some("the pod is less than five minutes old; if it is still starting, check again later");
    let snapshot = snapshots.iter().find(|one| one.node.pod.as_str() == pod.name());
    let failed = snapshot.map(|snapshot| health::readyz(snapshot, now).failures()).unwrap_or_default();
    let object = CheckedObject::of_pod(DoctorArea::Kafka, pod.name(), "pod");
    let is_agent_ready = snapshot.is_some() && failed.is_empty() && pod.needs_stop_check();
    if is_agent_ready && pod.status.are_containers_ready() {
        return Some(outdated_readiness(&object, pod, sets));
    }
    let other_cause = is_agent_ready.then_some("the agent is ready; the Events of the pod show what is not ready");
    let found =
        object.critical(Reason::PodNotReady, cause).with_evidence_lines(starting.into_iter().chain(other_cause));
    Some(found.with_evidence_lines(failed).with_next(NextCommand::Describe))
}

/// A PodDisruptionBudget counts such pods as down, and may refuse every eviction. A rolling update evicts nothing.
fn outdated_readiness(object: &CheckedObject, pod: &ClusterPod, sets: &[StatefulSet]) -> DoctorFinding {
    let cause = "the agent and the containers are ready, but Kubernetes still reports the pod as not ready, so \
                 Services send no new clients to it; replacing the pod fixes this";
    let found = object.critical(Reason::PodNotReady, cause);
    match sets.iter().find(|set| set.replaces(pod) && set.needs_webhook() && set.updates_unready_pods()) {
        // With a partition, or with the feature MaxUnavailableStatefulSet, the update may replace nothing.
        Some(set) => found
            .with_stop_advice(
                "if the next command replaces no pod, delete the affected pods one at a time, each when `kubectl \
                 kraftlet status` shows that it is safe to stop",
            )
            .with_next(NextCommand::RollOut(BoundedText::new(&set.metadata.name))),
        None => found
            .with_stop_advice(
                "delete the affected pods one at a time, each when the next command shows that it is safe to stop",
            )
            .with_next(NextCommand::Status),
    }
}

/// A finding for each difference between the quorums that the agents report.
pub fn different_reports(snapshots: &[&Snapshot]) -> impl Iterator<Item = DoctorFinding> {
    let quorum = CheckedObject::new(DoctorArea::Quorum, "controller quorum");
    let evidence = "during an election, reports can differ for about a second";
    agent_api::disagreements(snapshots).into_iter().map(move |message| {
        quorum.warning(Reason::QuorumReportsMismatch, message).with_evidence(evidence).with_next(NextCommand::Status)
    })
}

/// The names of the pods, by a property of their nodes.
fn group_pods<'a, K: Ord>(snapshots: &[&'a Snapshot], key: fn(&NodeInfo) -> Option<K>) -> BTreeMap<K, Vec<&'a str>> {
    let mut groups: BTreeMap<K, Vec<&str>> = BTreeMap::new();
    for Snapshot { node, .. } in snapshots {
        if let Some(key) = key(node) {
            groups.entry(key).or_default().push(node.pod.as_str());
        }
    }
    groups
}

fn different_cluster_ids(snapshots: &[&Snapshot]) -> Option<DoctorFinding> {
    let ids = group_pods(snapshots, |node| node.cluster_id.clone());
    let cause = "the pods have different cluster ids, so they cannot form one cluster";
    let found = CheckedObject::new(DoctorArea::Quorum, "cluster id").critical(Reason::ClusterIdMismatch, cause);
    let evidence = ids.iter().map(|(id, pods)| format!("{id}: {}", pods.join(", ")));
    (ids.len() > 1).then(|| found.with_evidence_lines(evidence).with_next(NextCommand::Status))
}

fn pending_restart(snapshot: &Snapshot) -> Option<DoctorFinding> {
    let pod = snapshot.node.pod.as_str();
    let keys = snapshot.changed_keys.as_ref().filter(|keys| !keys.is_empty())?;
    let keys: Vec<&str> = keys.iter().map(BoundedText::as_str).collect();
    let cause = "the properties of Kafka differ from the settings; a restart applies the settings";
    let found = CheckedObject::of_pod(DoctorArea::Files, pod, "properties")
        .warning(difference_reason(keys.iter().copied()), cause)
        .with_evidence(format_args!("{pod}: {}", keys.join(", ")));
    Some(found.with_next(NextCommand::Restart))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    use crate::diagnosis::DoctorSeverity;
    use crate::health::testing::{at, full_snapshot};

    fn snapshot_of_node(node_id: i32) -> Snapshot {
        let mut snapshot = full_snapshot();
        snapshot.node.node_id = node_id.try_into().unwrap();
        snapshot.set_changed_keys(Some(Vec::new()));
        snapshot
    }

    fn pending_pod(name: &str) -> ClusterPod {
        crate::workloads::testing::pod(name, json!({"phase": "Pending"}))
    }

    fn check(all: &[(&str, bool, &Snapshot)], want: &[(DoctorSeverity, &str, &str)]) {
        let (mut pending, mut snapshots) = (Vec::new(), Vec::new());
        for (pod, is_ready, snapshot) in all {
            pending.extend((!is_ready).then(|| pending_pod(pod)));
            let mut snapshot = Snapshot::clone(snapshot);
            snapshot.node.pod = BoundedText::new(pod);
            snapshots.push(snapshot);
        }
        let found = check_pods(&pending, &[], &Vec::from_iter(&snapshots), at(60));
        let got: Vec<_> = found.iter().map(|one| (one.severity, one.reason.as_str(), one.subject.as_str())).collect();
        assert_eq!(got, want);
    }

    #[test]
    fn new_pod_may_still_be_starting() {
        let mut pod = pending_pod("events-0");
        pod.metadata.creation_timestamp = Some(system_time("2027-01-15T08:00:00Z".parse().unwrap()));
        assert_eq!([299, 300].map(|age| not_ready(&pod, &[], &[], at(age)).unwrap().evidence.len()), [1, 0]);
    }

    #[test]
    fn pods_are_checked_together() {
        use DoctorSeverity::{Critical, Warning};
        let (zero, one) = (snapshot_of_node(0), snapshot_of_node(1));
        let well = [("events-0", true, &zero), ("events-1", true, &one)];
        check(&well, &[]);
        let away = [("events-0", true, &zero), ("events-1", false, &one)];
        check(&away, &[(Critical, "PodNotReady", "events-1: pod")]);
        let twins = [("events-0", true, &zero), ("events-1", true, &zero)];
        check(&twins, &[(Critical, "NodeIdDuplicate", "events-0, events-1")]);
        let mut other = snapshot_of_node(1);
        other.node.cluster_id = Some(BoundedText::new("another"));
        check(
            &[("events-0", true, &zero), ("events-1", true, &other)],
            &[(Critical, "ClusterIdMismatch", "cluster id")],
        );
        let mut changed = snapshot_of_node(1);
        changed.set_changed_keys(Some(vec![BoundedText::new("log.retention.hours")]));
        check(
            &[("events-0", true, &zero), ("events-1", true, &changed)],
            &[(Warning, "RestartPending", "events-1: properties")],
        );
    }
}
