//! Quotes the Events of Kubernetes as evidence.

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::diagnosis::DoctorFinding;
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

pub(super) fn quote_newest<'a>(events: impl IntoIterator<Item = &'a Value>) -> Option<String> {
    let time = |event: &'a Value| text(event, "lastTimestamp").unwrap_or_default();
    let newest = events.into_iter().max_by_key(|event| time(event))?;
    Some(format!("{} at {}: {}", text(newest, "reason")?, time(newest), text(newest, "message")?))
}
