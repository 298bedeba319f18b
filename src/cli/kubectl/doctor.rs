//! `kubectl kraftlet doctor`: checks a cluster from outside.
//!
//! It queries the API server and all agents. The files, disks and handshakes of a node can be checked only by
//! `kraftlet doctor` in its pod.

use std::time::SystemTime;

use tokio::time::Instant;

use crate::cli::kubectl::session::{ClusterArgs, ClusterSession, CommandAccess, RESPONSE_TIMEOUT, with_cluster};
use crate::doctor::agents::{MAX_CONCURRENT, query_agent};
use crate::doctor::checks::report::DoctorReport;
use crate::doctor::checks::{agents, pods};
use crate::doctor::output::DoctorView;
use crate::health::snapshot::Snapshot;
use crate::program;
use crate::program::command_error::{CommandError, CommandOutput};
use crate::program::output_format::OutputFormat;

pub fn run(cluster: &ClusterArgs, output: OutputFormat) -> Result<CommandOutput, CommandError> {
    let begun = Instant::now();
    with_cluster(cluster, CommandAccess::ReadOnly, async |session| {
        let report = check_cluster(&session).await;
        let nodes = session.pods.iter().map(|pod| pod.name().to_owned()).collect();
        let (location, duration) = (&session.location(), begun.elapsed());
        Ok(DoctorView { report: &report, nodes, location, duration }.render(output))
    })
}

async fn check_cluster(session: &ClusterSession) -> DoctorReport {
    let owners = session.owners().await;
    let outdated = owners.iter().flatten().flat_map(|owner| owner.outdated_pods(&session.pods).unwrap_or_default());
    let outdated: Vec<&str> = outdated.collect();
    let missing = owners.map(|owners| owners.iter().filter_map(|owner| owner.missing_pods(&session.pods)).collect());
    // The expected node ids are in the settings, which are not read here.
    let agents = session.pods.iter().map(|pod| session.status_port(pod));
    let queries = agents.map(|agent| query_agent(agent.name, None, agent.address, RESPONSE_TIMEOUT));
    let responses = program::run_concurrently(MAX_CONCURRENT, queries).await;
    let not_ready = session.pods.iter().filter_map(|pod| Some((pod.name(), pod.not_ready_reason()?)));
    let not_ready: Vec<(&str, String)> = not_ready.collect();
    let snapshots: Vec<&Snapshot> = responses.iter().filter_map(|one| one.status.as_ref().ok()).collect();
    let now = SystemTime::now();
    let mut report = DoctorReport::default();
    report.add_checks(session.pods.len(), pods::evaluate(&not_ready, &snapshots, &missing, now));
    if missing.is_err_and(|error| error.is_forbidden()) {
        report.add_unchecked("whether pods are missing: no permission to get StatefulSets");
    }
    report.add_check(pods::outdated_template(&outdated));
    report.add_check(pods::different_reports(&snapshots));
    report.add_checks(2 * responses.len(), agents::evaluate(&responses, &report.all, now));
    report
}
