//! Checks whether a node is down after a change that other nodes do not have yet.
//!
//! The change may be the cause. Then each further restart takes one more node down.

use std::time::Duration;

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding};
use crate::health::Snapshot;

/// A node that does not start.
pub struct DownNode {
    /// The finding that reports it.
    pub finding: DoctorFinding,
    /// Whether its properties are those of the present settings.
    pub has_present_settings: bool,
}

/// The agent starts before Kafka, and Kafka opens its first listener within this time.
const START_DURATION: Duration = Duration::from_secs(30);

/// The nodes that have not opened a listener in time, for a doctor that cannot see the states of containers.
pub(crate) fn nodes_without_listeners(known: &[DoctorFinding], snapshots: &[&Snapshot]) -> Vec<DownNode> {
    let down_node = |finding: &DoctorFinding| {
        let snapshot = snapshots.iter().find(|snapshot| finding.pod() == Some(snapshot.node.pod.as_str()))?;
        let started_at = snapshot.clock_step.apply(snapshot.agent.started_at);
        let uptime = snapshot.taken_at.duration_since(started_at).unwrap_or_default();
        let has_present_settings = snapshot.restart_pending == Some(false);
        (uptime >= START_DURATION).then(|| DownNode { finding: finding.clone(), has_present_settings })
    };
    known.iter().filter(|finding| finding.reason == Reason::KafkaNotRunning).filter_map(down_node).collect()
}

/// The nodes whose Kafka runs and cannot join the others, so that no container fails.
pub(crate) fn nodes_that_cannot_join(known: &[DoctorFinding], snapshots: &[&Snapshot]) -> Vec<DownNode> {
    let reasons = [Reason::LoginRejected, Reason::NodeAddressMismatch, Reason::NodeCutOff, Reason::NodePrincipalDenied];
    let down_node = |snapshot: &&Snapshot| {
        let mut of_pod = known.iter().filter(|finding| finding.pod() == Some(snapshot.node.pod.as_str()));
        let is_not_ready = of_pod.clone().any(|finding| finding.reason == Reason::PodNotReady);
        let finding = of_pod.find(|finding| reasons.iter().any(|reason| finding.reason == *reason))?;
        let has_present_settings = snapshot.restart_pending == Some(false);
        is_not_ready.then(|| DownNode { finding: finding.clone(), has_present_settings })
    };
    snapshots.iter().filter_map(down_node).collect()
}

/// Adds a finding for each node that is down after a change. `outdated_pods` were created from an earlier template of
/// their StatefulSet.
pub(crate) fn check_changed_nodes(
    down: &[DownNode],
    snapshots: &[&Snapshot],
    outdated_pods: &[&str],
    findings: &mut Vec<DoctorFinding>,
) {
    let pending = snapshots.iter().filter(|snapshot| snapshot.is_restart_pending());
    let unchanged_pods: Vec<&str> = pending.clone().map(|snapshot| snapshot.node.pod.as_str()).collect();
    let mut keys: Vec<&str> =
        pending.flat_map(|snapshot| snapshot.changed_keys.iter().flatten()).map(BoundedText::as_str).collect();
    keys.sort_unstable();
    keys.dedup();
    for DownNode { finding, has_present_settings } in down {
        let Some(pod) = finding.pod() else { continue };
        let mut outdated_pods = outdated_pods.to_vec();
        outdated_pods.retain(|other| stateful_set(other) == stateful_set(pod));
        let (change, others) = if *has_present_settings && !unchanged_pods.is_empty() {
            (format!("the settings ({})", keys.join(", ")), unchanged_pods.join(", "))
        } else if !outdated_pods.is_empty() && !outdated_pods.contains(&pod) {
            ("the pod template".to_owned(), outdated_pods.join(", "))
        } else {
            continue;
        };
        let cause = format!("the node is down after a change to {change}; do not restart the other nodes");
        let changed = CheckedObject::of_pod(DoctorArea::Kafka, pod, "node")
            .critical(Reason::NodeDownAfterChange, cause)
            .with_evidence(format_args!("still without the change: {others}"))
            .with_evidence("if the change is the cause, undo it, then delete only the pod that is down");
        findings.push(DoctorFinding { next: finding.next.clone(), ..changed });
    }
}

fn stateful_set(pod: &str) -> Option<&str> {
    pod.rsplit_once('-').map(|(stateful_set, _)| stateful_set)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::{at, full_snapshot};

    fn snapshot(pod: &str, changed_keys: &[&str], uptime_s: u64) -> Snapshot {
        let mut snapshot = full_snapshot();
        snapshot.node.pod = BoundedText::new(pod);
        snapshot.taken_at = at(uptime_s);
        snapshot.set_changed_keys(Some(changed_keys.iter().map(BoundedText::new).collect()));
        snapshot
    }

    #[test]
    fn only_a_changed_node_that_stays_down_is_reported() {
        let changed: &[&str] = &["num.io.threads"];
        for (name, down, other, want) in [
            ("down after the change", snapshot("demo-2", &[], 30), changed, true),
            ("still starting", snapshot("demo-2", &[], 29), changed, false),
            ("down before the change", snapshot("demo-2", changed, 30), changed, false),
            ("no change", snapshot("demo-2", &[], 30), &[], false),
        ] {
            let kafka = CheckedObject::of_pod(DoctorArea::Kafka, "demo-2", "Kafka");
            let mut findings = vec![kafka.critical(Reason::KafkaNotRunning, "down")];
            let snapshots = [&snapshot("demo-0", other, 60), &down];
            check_changed_nodes(&nodes_without_listeners(&findings, &snapshots), &snapshots, &[], &mut findings);
            let is_reported = findings.iter().any(|finding| finding.reason == Reason::NodeDownAfterChange);
            assert_eq!(is_reported, want, "{name}");
        }
    }
}
