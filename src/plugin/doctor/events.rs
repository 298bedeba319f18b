//! Reads the Events that explain why pods are missing or do not start.
//!
//! This file does I/O.

use kube::core::params::ListParams;
use serde_json::Value;

use crate::base::error_chain;
use crate::diagnosis::DoctorReport;
use crate::doctor;
use crate::kubernetes::{ApiResource, ApiResult};
use crate::session::ClusterSession;

/// Of a pod that has a machine, the scheduler's warnings are outdated.
const POD_WARNINGS: &str = "involvedObject.kind=Pod,type=Warning,reason!=FailedScheduling";

/// The status of a pod does not say that it waits for a volume or for its network.
pub(super) async fn explain_waiting_pods(session: &ClusterSession, report: &mut DoctorReport) {
    let waiting =
        Vec::from_iter(session.pods.iter().filter(|pod| !pod.machine().is_empty() && !pod.has_run_container()));
    if waiting.is_empty() {
        return;
    }
    match list_events(session, POD_WARNINGS).await {
        Ok(warnings) => doctor::quote_pod_warnings(&waiting, &warnings, &mut report.all),
        Err(error) => report.add_unchecked(format_args!("why pods do not start: {}", error_chain(&error))),
    }
}

pub(super) async fn list_events(session: &ClusterSession, field_selector: &str) -> ApiResult<Vec<Value>> {
    let path = ApiResource::CORE_EVENTS.in_namespace(session.api.namespace())?;
    let mut events = Vec::new();
    session.api.for_each(&path, ListParams::default().fields(field_selector), &mut |event| events.push(event)).await?;
    Ok(events)
}
