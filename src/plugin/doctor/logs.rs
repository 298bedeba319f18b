//! Reads the ends of the logs of containers.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::base::error_chain;
use crate::diagnosis::DoctorReport;
use crate::doctor::{ContainerFault, ContainerLog, LoggedDenial};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, ResourcePath};
use crate::session::{ClusterSession, FEW_LOG_LINES};
use crate::{doctor, program};

/// A fault of the containers of a pod, and the log that has its details.
pub(super) struct LoggedFault<'a> {
    pub pod: &'a str,
    pub fault: ContainerFault,
    pub log: ContainerLog,
}

/// After a fatal error, Kafka logs hundreds of lines while it shuts down.
const LOG_LINES: u32 = 2000;

/// Logs, machines and the installation are read at the same time. Together they stay below the number of requests that
/// the client sends at a time, so that none times out while it waits for its turn.
pub(super) const MAX_CONCURRENT_READS: usize = 6;

pub(super) async fn read_faults(session: &ClusterSession) -> Vec<LoggedFault<'_>> {
    let now = SystemTime::now();
    let mut faults = Vec::new();
    for pod in &session.pods {
        faults.extend(doctor::container_faults(pod, now).into_iter().map(|fault| (pod.name(), fault)));
    }
    let reads = faults.iter().map(|(pod, fault)| read_fault_log(session.api.clone(), (*pod).to_owned(), fault.clone()));
    let logs = program::run_concurrently(MAX_CONCURRENT_READS, reads).await;
    faults.into_iter().zip(logs).map(|((pod, fault), log)| LoggedFault { pod, fault, log }).collect()
}

async fn read_fault_log(api: ApiClient, pod: String, fault: ContainerFault) -> ContainerLog {
    let (container, is_previous) = fault.log();
    let pod = ApiResource::PODS.named(api.namespace(), &pod)?;
    read_end(&api, |lines| pod.container_log(container, is_previous, lines)).await
}

/// Adds the errors and the denials in the log of each Kafka that runs. A healthy cluster gets only the newest kind of
/// error of each node.
pub(super) async fn check_running_logs(session: &ClusterSession, report: &mut DoctorReport) {
    let checks = session.pods.iter().filter_map(|pod| {
        let kafka = pod.kafka_container().filter(|kafka| pod.is_running(kafka))?;
        Some(check_running_log(session.api.clone(), pod.name().to_owned(), kafka.to_owned()))
    });

    let mut first_error = None;
    let mut reports = Vec::new();
    let mut denials = Vec::new();
    for result in program::run_concurrently(MAX_CONCURRENT_READS, checks).await {
        match result {
            Ok((of_pod, denied)) => {
                reports.push(of_pod);
                denials.extend(denied);
            }
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }

    let is_healthy = report.is_healthy() && reports.iter().all(DoctorReport::is_healthy);
    for mut of_pod in reports {
        if is_healthy {
            of_pod.notes.truncate(1);
        }
        report.append(&of_pod);
    }
    report.notes.extend(doctor::denial_notes(denials));

    if let Some(error) = first_error {
        report.add_unchecked(format_args!("the errors in Kafka's log: {}", error_chain(&error)));
    }
}

async fn check_running_log(
    api: ApiClient,
    pod: String,
    container: String,
) -> ApiResult<(DoctorReport, Vec<LoggedDenial>)> {
    let path = ApiResource::PODS.named(api.namespace(), &pod)?;
    let log = read_end(&api, |lines| Ok(path.container_log(&container, false, lines)?.with_timestamps())).await?;

    let mut report = DoctorReport::default();
    doctor::check_logged_errors(&pod, &container, &log, SystemTime::now(), &mut report);
    Ok((report, doctor::recent_denials(&log, SystemTime::now())))
}

/// `path` gets the number of lines.
async fn read_end(api: &ApiClient, path: impl Fn(u32) -> ApiResult<ResourcePath>) -> ContainerLog {
    match api.get_text(&path(LOG_LINES)?).await {
        // `limitBytes` would cut off the end of the log, where the error is.
        Err(ApiError::TooLarge { .. }) => api.get_text(&path(FEW_LOG_LINES)?).await,
        log => log,
    }
}
