//! `kubectl kraftlet doctor`: checks a cluster from outside.
//!
//! It queries the API server and all agents. The files, disks and handshakes of a node can be checked only by
//! `kraftlet doctor` in its pod.

use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use crate::cli::kubectl::session::{
    ClusterArgs, ClusterSession, CommandAccess, MAX_CONCURRENT_CLUSTERS, RESPONSE_TIMEOUT, with_api,
};
use crate::doctor::agents::{MAX_CONCURRENT, query_agent};
use crate::doctor::checks::next_command::DoctorLocation;
use crate::doctor::checks::report::DoctorReport;
use crate::doctor::checks::{agents, pods};
use crate::doctor::output::DoctorView;
use crate::health::snapshot::Snapshot;
use crate::program;
use crate::program::command_error::{CommandError, CommandOutput};
use crate::program::output_format::{BOLD, OutputFormat};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet doctor --namespace prod
  kubectl kraftlet doctor --all-namespaces
  kubectl kraftlet doctor --namespace prod --output json | jq '.findings[0]'

Each finding has a cause, its evidence and a command that is safe to run. The most severe finding comes \
first. To check the files and disks of one node, run the command in its pod:
  kubectl exec events-0 --namespace prod --container kraftlet -- kraftlet doctor

Required permissions: list pods; get and create pods/portforward.
Exit codes: 0 healthy, or only warnings; 1 there is a critical finding; \
2 something could not be checked; 64 wrong usage.")]
pub struct KubectlDoctorArgs {
    /// Check each cluster in all namespaces
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

pub fn run(cluster: &ClusterArgs, args: &KubectlDoctorArgs) -> Result<CommandOutput, CommandError> {
    with_api(cluster, CommandAccess::ReadOnly, async |api| {
        if !args.all_namespaces {
            let session = ClusterSession::open(cluster, api, CommandAccess::ReadOnly).await?;
            return Ok(CheckedCluster::check(session).await.view().render(args.output));
        }
        let checks = ClusterSession::open_all(cluster, &api).await?.into_iter().map(CheckedCluster::check);
        let clusters = program::run_concurrently(MAX_CONCURRENT_CLUSTERS, checks).await;
        let table = || Vec::from_iter(clusters.iter().map(CheckedCluster::section)).join("\n");
        let json = || json!({"clusters": clusters.iter().map(CheckedCluster::json).collect::<Json>()});
        // As for one cluster, a critical finding takes precedence over something that could not be checked.
        let errors = clusters.iter().filter_map(|one| one.view().exit_error());
        let exit_error = errors.min_by_key(|error| error.exit().code());
        Ok(CommandOutput { text: args.output.render(table, json), exit_error })
    })
}

struct CheckedCluster {
    session: ClusterSession,
    location: DoctorLocation,
    report: DoctorReport,
    duration: Duration,
}

impl CheckedCluster {
    async fn check(session: ClusterSession) -> Self {
        let begun = Instant::now();
        let report = check_cluster(&session).await;
        Self { location: session.location(), session, report, duration: begun.elapsed() }
    }

    fn view(&self) -> DoctorView<'_> {
        let nodes = self.session.pods.iter().map(|pod| pod.name().to_owned()).collect();
        DoctorView { report: &self.report, nodes, location: &self.location, duration: self.duration }
    }

    fn section(&self) -> String {
        let (namespace, cluster) = (self.session.api.namespace(), &self.session.cluster);
        format!("{BOLD}cluster {cluster} in namespace {namespace}{BOLD:#}\n{}", self.view().table())
    }

    fn json(&self) -> Json {
        json!({"namespace": self.session.api.namespace(), "name": self.session.cluster, "report": self.view().json()})
    }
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
    let snapshots: Vec<&Snapshot> = responses.iter().filter_map(|one| one.status.as_ref().ok()).collect();
    let now = SystemTime::now();
    let mut report = DoctorReport::default();
    report.add_checks(session.pods.len(), pods::evaluate(&session.pods, &snapshots, &missing, now));
    if missing.is_err_and(|error| error.is_forbidden()) {
        report.add_unchecked("whether pods are missing: no permission to get StatefulSets");
    }
    report.add_check(pods::outdated_template(&outdated));
    report.add_check(pods::different_reports(&snapshots));
    report.add_checks(2 * responses.len(), agents::evaluate(&responses, &report.all, now));
    report
}
