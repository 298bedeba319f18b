//! Reads the ends of the logs of containers.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::doctor::{ContainerFault, ContainerLog};
use crate::kubernetes::{ApiClient, ApiError, ApiResource};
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
    match api.get_text(&pod.container_log(container, is_previous, LOG_LINES)?).await {
        // `limitBytes` would cut off the end of the log, where the error is.
        Err(ApiError::TooLarge { .. }) => {
            api.get_text(&pod.container_log(container, is_previous, FEW_LOG_LINES)?).await
        }
        log => log,
    }
}
