//! Reads the Events that explain why pods are missing, do not start, or were evicted.
//!
//! This file does I/O.

use kube::core::params::ListParams;
use serde_json::Value;

use crate::diagnosis::DoctorReport;
use crate::doctor;
use crate::kubernetes::{ApiResource, ApiResult};
use crate::session::ClusterSession;
use crate::workloads::ClusterPod;

/// Of a pod that has a machine, the scheduler's warnings are outdated.
const POD_WARNINGS: &str = "involvedObject.kind=Pod,type=Warning,reason!=FailedScheduling";

/// The status of a pod does not say that it waits for a volume or for its network.
pub(super) async fn read_pod_warnings(session: &ClusterSession) -> ApiResult<Vec<Value>> {
    if waiting_pods(&session.pods).is_empty() { Ok(Vec::new()) } else { list_events(session, POD_WARNINGS).await }
}

/// The new pod hides the eviction of the former one. The permission to list Events is optional.
pub(super) async fn check_evictions(session: &ClusterSession, report: &mut DoctorReport) {
    let events = list_events(session, "involvedObject.kind=Pod,reason=Evicted").await.unwrap_or_default();
    report.all.extend(session.pods.iter().filter_map(|pod| doctor::evicted_by_kubelet(pod.name(), &events)));
}

pub(super) fn waiting_pods(pods: &[ClusterPod]) -> Vec<&ClusterPod> {
    pods.iter().filter(|pod| !pod.machine().is_empty() && !pod.has_run_container()).collect()
}

pub(super) async fn list_events(session: &ClusterSession, field_selector: &str) -> ApiResult<Vec<Value>> {
    let path = ApiResource::CORE_EVENTS.in_namespace(session.api.namespace())?;
    let mut events = Vec::new();
    session.api.for_each(&path, ListParams::default().fields(field_selector), &mut |event| events.push(event)).await?;
    Ok(events)
}
