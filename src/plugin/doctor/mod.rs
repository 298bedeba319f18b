//! `kubectl kraftlet doctor`: checks a cluster from outside.
//!
//! It queries the API server and all agents, and reads the logs of Kafka and of containers that have failed. The files, disks and
//! handshakes of a node can be checked only by `kraftlet doctor` in its pod.
//!
//! This file does I/O.

mod logs;
mod events;
mod machines;
mod dependencies;
mod stateful_sets;
mod agents;
mod next_stop;
mod evaluation;
mod cluster_report;

use std::time::Duration;

use clap::Args;
use serde_json::{Value as Json, json};
use tokio::time::Instant;

use crate::diagnosis::{DoctorLocation, DoctorReport};
use crate::doctor::DoctorView;
use crate::plugin::doctor::cluster_report::check_cluster;
use crate::program;
use crate::program::{BOLD, CommandError, CommandOutput, OutputFormat};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, MAX_CONCURRENT_CLUSTERS, OrdersPortArgs, with_api};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet doctor --namespace prod
  kubectl kraftlet doctor --all-namespaces
  kubectl kraftlet doctor --namespace prod --output json | jq '.findings[0]'

The output begins with the partitions that clients cannot use. Each finding has a cause, its evidence and a command \
that is safe to run. The most severe finding comes first, and a cause before its symptoms. The command compares each \
node with its peers, and also checks the machines, the settings, the webhook and the signer. It changes nothing; to \
test the webhook, it sends a ConfigMap, a pod and an eviction as dry runs. To check the files and disks of one node, \
run the command in its pod:
  kubectl exec events-0 --namespace prod --container kraftlet -- kraftlet doctor

Required permissions: list pods; get and create pods/portforward; get statefulsets. Some checks are skipped without \
these permissions: get pods/log, configmaps, secrets, namespaces, PVCs, PersistentVolumes and nodes; list events, \
nodes and statefulsets; create pods and pods/eviction; the permissions of kubectl kraftlet check.
Exit codes: 0 healthy, or only warnings; 1 there is a critical finding; 2 something could not be checked; 64 wrong \
usage.")]
pub(crate) struct KubectlDoctorArgs {
    /// Check each cluster in all namespaces
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlDoctorArgs) -> Result<CommandOutput, CommandError> {
    with_api(cluster, CommandAccess::ReadOnly, async |api| {
        if !args.all_namespaces {
            let session = ClusterSession::open_even_without_pods(cluster, api, CommandAccess::ReadOnly).await?;
            return Ok(CheckedCluster::check(session, args.orders.port).await.view().render(args.output));
        }
        let sessions = ClusterSession::open_all(cluster, &api).await?;
        let checks = sessions.into_iter().map(|session| CheckedCluster::check(session, args.orders.port));
        let clusters = program::run_concurrently(MAX_CONCURRENT_CLUSTERS, checks).await;
        let table = || Vec::from_iter(clusters.iter().map(CheckedCluster::section)).join("\n");
        let json = || json!({"clusters": clusters.iter().map(CheckedCluster::json).collect::<Json>()});
        // As for one cluster, a critical finding takes precedence over something that could not be checked.
        let errors = clusters.iter().filter_map(|one| one.view().exit_error());
        let exit_error = errors.min_by_key(|error| error.exit().code());
        Ok(CommandOutput { text: args.output.render(table, json), exit_error })
    })
}

/// The table for one cluster.
pub(crate) async fn check(session: ClusterSession, orders_port: u16) -> CommandOutput {
    CheckedCluster::check(session, orders_port).await.view().render(OutputFormat::Table)
}

struct CheckedCluster {
    session: ClusterSession,
    location: DoctorLocation,
    report: DoctorReport,
    duration: Duration,
}

impl CheckedCluster {
    async fn check(session: ClusterSession, orders_port: u16) -> Self {
        let begun = Instant::now();
        let report = check_cluster(&session, orders_port).await;
        Self { location: session.location(), session, report, duration: begun.elapsed() }
    }

    fn view(&self) -> DoctorView<'_> {
        let nodes = self.session.pods.iter().map(|pod| pod.name().to_owned()).collect();
        DoctorView { report: &self.report, nodes, location: &self.location, duration: self.duration }
    }

    fn section(&self) -> String {
        let namespace = self.session.api.namespace();
        let cluster = &self.session.cluster;
        format!("{BOLD}cluster {cluster} in namespace {namespace}{BOLD:#}\n{}", self.view().table())
    }

    fn json(&self) -> Json {
        json!({"namespace": self.session.api.namespace(), "name": self.session.cluster, "report": self.view().json()})
    }
}
