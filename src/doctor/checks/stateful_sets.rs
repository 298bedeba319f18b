//! Checks the StatefulSets of a cluster: pods that are missing, and changes of a template that do not reach all pods.

use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain, system_time};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::doctor::checks::changed_node::DownNode;
use crate::doctor::checks::events::quote_newest;
use crate::kubernetes::ApiError;
use crate::workloads::ClusterPod;

/// A broker that was fenced, or whose container has restarted, is usually ready again within this time.
const RETURN_DURATION: Duration = Duration::from_mins(2);

pub fn stateful_sets_unknown(error: &ApiError) -> DoctorFinding {
    let cause = if error.is_forbidden() { "no permission to get StatefulSets".into() } else { error_chain(error) };
    let cause = format!("not checked: whether pods are missing: {cause}");
    CheckedObject::new(DoctorArea::Kafka, "StatefulSet").unknown(error.reason(), cause)
}

pub fn cluster_stopped(advice: &str) -> DoctorFinding {
    CheckedObject::new(DoctorArea::Kafka, "cluster")
        .warning(Reason::ClusterStopped, format!("the cluster is stopped; {advice}"))
}

/// `message` has the numbers of pods and replicas. `failed_creations` are the Events `FailedCreate` of `owner`, which is
/// such as `statefulset/events`.
pub fn pods_missing(owner: &str, message: &str, failed_creations: &[Value]) -> DoctorFinding {
    let stateful_set = CheckedObject::new(DoctorArea::Kafka, "StatefulSet");
    let found = stateful_set
        .critical(Reason::PodsMissing, "the StatefulSet has fewer pods than replicas")
        .with_evidence(message);
    let Some(failure) = quote_newest(failed_creations) else { return found.with_next(NextCommand::Events) };

    let delay = "after you fix the cause, Kubernetes may wait 17 minutes before it tries again; the next command skips \
                 that wait";
    found.with_evidence(failure).with_evidence(delay).with_next(NextCommand::RetryCreation(BoundedText::new(owner)))
}

/// The finding about a pod of the cluster's StatefulSet that lacks kraftlet's label and containers.
pub fn pod_not_injected(pod: &ClusterPod) -> DoctorFinding {
    // A pod that is ready must stay, such as one of a cluster under adoption.
    let is_down = !pod.is_ready() && pod.metadata.deletion_timestamp.is_none();
    let asks_for_kraftlet = pod.metadata.annotations.config_map().is_some();
    let cause = if is_down && asks_for_kraftlet {
        "the pod was created without kraftlet, as happens before the webhook is installed; if kubectl kraftlet check \
         reports a healthy installation, delete the pod, so that its replacement gets the agent"
    } else {
        "the pod was created without kraftlet; the webhook is not installed, or the pod template does not request the \
         injection"
    };

    let found = CheckedObject::of_pod(DoctorArea::Kafka, pod.name(), "pod").critical(Reason::PodNotInjected, cause);
    found.with_evidence_lines(pod.not_ready_reason()).with_next(NextCommand::Check)
}

/// The finding about `pods` that were created before the last change of their StatefulSet.
pub fn outdated_template(pods: &[&str]) -> Option<DoctorFinding> {
    let cause =
        "the pod template has changed; with updateStrategy OnDelete, only a restart applies the change to these pods";
    let found = CheckedObject::new(DoctorArea::Files, "StatefulSet").warning(Reason::PodTemplateOutdated, cause);
    (!pods.is_empty()).then(|| found.with_evidence(pods.join(", ")).with_next(NextCommand::Restart))
}

/// The finding about a StatefulSet whose outdated pods are not known.
pub fn template_unknown(message: &str) -> DoctorFinding {
    let cause = format!("not checked: whether pods have an outdated template: {message}");
    CheckedObject::new(DoctorArea::Files, "StatefulSet").unknown(Reason::HealthUnknown, cause)
}

/// The finding if the only pod that is not ready has an outdated template, and stays down. The StatefulSet controller
/// always replaces the highest outdated ordinal next (`updateStatefulSet`), which the cluster cannot spare then.
pub(crate) fn blocked_update(
    pods: &[ClusterPod],
    outdated_pods: &[&str],
    down: &[DownNode],
    known: &[DoctorFinding],
    now: SystemTime,
) -> Option<DoctorFinding> {
    let not_ready: Vec<&ClusterPod> = pods.iter().filter(|pod| pod.not_ready_reason().is_some()).collect();
    let [pod] = not_ready.as_slice() else { return None };
    let name = pod.name();
    let stays_down = down.iter().any(|node| node.finding.pod() == Some(name))
        || pod.not_ready_since().is_some_and(|since| system_time(since) + RETURN_DURATION < now);
    // A deletion would begin a log recovery again, and does not end on a machine that is down.
    let needs_time = |finding: &DoctorFinding| {
        let is_on_dead_machine = finding.area == DoctorArea::Machine;
        finding.pod() == Some(name) && (finding.reason == Reason::LogRecoveryRunning || is_on_dead_machine)
    };
    let is_deleted = pod.metadata.deletion_timestamp.is_some();
    if !stays_down || is_deleted || !outdated_pods.contains(&name) || known.iter().any(needs_time) {
        return None;
    }
    let cause = format!(
        "the pod is down and has an outdated template, and the rolling update cannot stop other pods while it is down; \
         delete the pod {name}, so that it gets the new template first"
    );
    let found = CheckedObject::of_pod(DoctorArea::Kafka, name, "pod").warning(Reason::RollingUpdateBlocked, cause);
    Some(found.with_evidence(format_args!("outdated: {}", outdated_pods.join(", "))).with_next(NextCommand::Events))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::DoctorSeverity;

    #[test]
    fn health_is_unknown_if_stateful_sets_cannot_be_read() {
        for code in [403, 500] {
            let found = stateful_sets_unknown(&ApiError::from_response(code, b"etcd is away"));
            assert_eq!(found.severity, DoctorSeverity::Unknown, "{code}");
        }
    }
}
