//! Quotes the Events of Kubernetes as evidence.

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::kubernetes::text;
use crate::workloads::ClusterPod;

/// Puts the newest warning about each of `pods` first in the evidence that it is not ready.
pub fn quote_pod_warnings(pods: &[&ClusterPod], warnings: &[Value], findings: &mut [DoctorFinding]) {
    for finding in findings.iter_mut().filter(|finding| finding.reason == Reason::PodNotReady) {
        let Some(pod) = pods.iter().find(|pod| finding.pod() == Some(pod.name())) else { continue };
        // The Events of a former pod with this name outlive it.
        let is_own = |event: &&Value| event.pointer("/involvedObject/uid").is_some_and(|uid| *uid == pod.metadata.uid);
        if let Some(quote) = quote_newest(warnings.iter().filter(is_own)) {
            finding.evidence.insert(0, BoundedText::new(format_args!("{}: {quote}", pod.name())));
        }
    }
}

/// A warning for as long as Kubernetes keeps the Event, by default an hour.
pub fn evicted_by_kubelet(pod: &str, events: &[Value]) -> Option<DoctorFinding> {
    let is_own = |event: &&Value| event.pointer("/involvedObject/name").is_some_and(|name| name == pod);
    let evictions = events.iter().filter(is_own).filter(|event| text(event, "reason") == Some("Evicted"));
    // The descheduler and autoscalers use that reason too, with the type Normal.
    let quote = quote_newest(evictions.filter(|event| text(event, "type") == Some("Warning")))?;
    let cause = "the kubelet has evicted a pod of this node without checking that it was safe to stop";
    let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, "pod").warning(Reason::PodEvicted, cause);
    Some(found.with_evidence(format_args!("{pod}: {quote}")).with_next(NextCommand::Events))
}

pub(super) fn quote_newest<'a>(events: impl IntoIterator<Item = &'a Value>) -> Option<String> {
    let time = |event: &'a Value| text(event, "lastTimestamp").unwrap_or_default();
    let newest = events.into_iter().max_by_key(|event| time(event))?;
    Some(format!("{} at {}: {}", text(newest, "reason")?, time(newest), text(newest, "message")?))
}
