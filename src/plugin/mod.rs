//! `kubectl kraftlet`: commands for all pods of a cluster, from outside the cluster.
//!
//! They use the person's own permissions and need no others: to list pods and forward their ports for status and
//! orders, to evict pods for restarts, and to change settings and StatefulSets for scaling.

mod decisions;
mod all_clusters;
mod status;
mod page;
mod check;
mod doctor;
mod explain;
mod signer;
mod client_signing;
mod client;
mod renew;
mod forget_old_trust;
mod log_level;
mod restart;
mod completion;

pub use decisions::restart_order::{ObservedPod, check_restarted};

use std::ffi::OsString;
use std::path::Path;

use clap::{CommandFactory, Parser, Subcommand};

use crate::operations::access::{KubectlClientsArgs, KubectlRevokeArgs};
use crate::operations::adoption::KubectlAdoptArgs;
use crate::operations::life::{KubectlEnlargeArgs, KubectlRemoveArgs, KubectlStartArgs, KubectlStopArgs};
use crate::operations::membership::{KubectlDrainArgs, KubectlRebalanceArgs, KubectlScaleArgs, KubectlUpgradeArgs};
use crate::operations::recovery::KubectlRecoverQuorumArgs;
use crate::operations::replacement::KubectlReplaceArgs;
use crate::operations::rotation::KubectlRotateCaArgs;
use crate::operations::{access, adoption, life, membership, recovery, replacement, rotation};
use crate::plugin::check::KubectlCheckArgs;
use crate::plugin::client::KubectlClientArgs;
use crate::plugin::doctor::KubectlDoctorArgs;
use crate::plugin::explain::KubectlExplainArgs;
use crate::plugin::forget_old_trust::KubectlForgetOldTrustArgs;
use crate::plugin::log_level::KubectlLogLevelArgs;
use crate::plugin::renew::KubectlRenewArgs;
use crate::plugin::restart::KubectlRestartArgs;
use crate::plugin::signer::KubectlSignerCommand;
use crate::plugin::status::KubectlStatusArgs;
use crate::program::{CommandError, CommandOutput};
use crate::session::{ClusterArgs, OrdersPortArgs};

/// Inspect, renew, restart and scale the pods of a Kafka cluster that run kraftlet
#[derive(Debug, Parser)]
#[command(
    name = "kubectl-kraftlet",
    bin_name = "kubectl kraftlet",
    version,
    max_term_width = 110,
    after_help = "These commands need no cluster: new-cluster, diff, inject, uninject, schema, cluster-id, engine-jar.\n\n\
                  Without kubectl-kraftlet on the PATH, use \"kraftlet --kubernetes <COMMAND>\". For shell \
                  completion, also link the binary as kubectl_complete-kraftlet."
)]
pub struct KubectlCommandLine {
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(subcommand)]
    command: KubectlCommand,
}

#[derive(Debug, Subcommand)]
enum KubectlCommand {
    /// Show the certificate in use on every TLS channel, the quorum, the status of each node, and conditions
    Status(KubectlStatusArgs),
    /// Check the pods and their agents, and print the cause and the next command to run for each finding
    Doctor(KubectlDoctorArgs),
    /// Show the clients of the cluster with their certificates, and the handshakes that have failed
    Clients(KubectlClientsArgs),
    /// Renew certificates now: the agents fetch, install, reload and verify them
    Renew(KubectlRenewArgs),
    /// Restart the pods one at a time, each when its node can stop safely
    Restart(KubectlRestartArgs),
    /// Revoke a certificate on all nodes, and close its connections
    Revoke(KubectlRevokeArgs),
    /// Replace the CA of the cluster, for the nodes and for their clients
    RotateCa(KubectlRotateCaArgs),
    /// Bring back a node whose machine or disk is lost, and wait until it votes and is in sync
    Replace(KubectlReplaceArgs),
    /// Rebuild a quorum whose majority has lost its disks, from the longest remaining metadata log
    RecoverQuorum(KubectlRecoverQuorumArgs),
    /// Add or remove nodes, in the settings and in their StatefulSet
    Scale(KubectlScaleArgs),
    /// Move all replicas and votes away from the last pods of a StatefulSet, and leave them running
    Drain(KubectlDrainArgs),
    /// Move replicas to the brokers that have less than their share, such as new brokers
    Rebalance(KubectlRebalanceArgs),
    /// Check and finalize the features of a new Kafka release, or make the quorum dynamic
    Upgrade(KubectlUpgradeArgs),
    /// Expand the disks of a running cluster
    Enlarge(KubectlEnlargeArgs),
    /// Stop all nodes of a cluster, and keep their disks
    Stop(KubectlStopArgs),
    /// Start a cluster that was stopped
    Start(KubectlStartArgs),
    /// Delete the PVCs, kraftlet's stored state and the CA of a cluster that is uninstalled
    Remove(KubectlRemoveArgs),
    /// Check Kubernetes before you install kraftlet, or the webhook and the signer afterwards
    Check(KubectlCheckArgs),
    /// Serve the status as a web page on this machine
    #[command(after_help = "Examples:
  kubectl kraftlet page --namespace prod
  kubectl kraftlet page --namespace prod --port 8080

The command prints the address of the page, which contains a secret token and works only on this machine. The page is \
read-only. Press Ctrl-C to stop the command.
Required permissions: list pods; get and create pods/portforward.")]
    Page {
        /// The local port; 0 selects a free port
        #[arg(long, default_value_t = 9645)]
        port: u16,
        #[command(flatten)]
        orders: OrdersPortArgs,
    },
    /// Print every property in a pod's server.properties with its origin
    Explain(KubectlExplainArgs),
    /// Issue a certificate to a Kafka client, and print it as the manifest of a Secret
    Client(KubectlClientArgs),
    /// Print the settings for a running cluster without kraftlet, and show what they would change
    Adopt(KubectlAdoptArgs),
    /// Remove the old CA from the nodes' truststores after a CA rotation
    ForgetOldTrust(KubectlForgetOldTrustArgs),
    /// Change the log level of running agents
    LogLevel(KubectlLogLevelArgs),
    /// Show what the signer issues to the pods of the cluster
    #[command(subcommand)]
    Signer(KubectlSignerCommand),
}

/// The name by which kubectl runs this plugin.
const PLUGIN_NAME: &str = "kubectl-kraftlet";

/// The name by which kubectl runs its completion.
const COMPLETION_NAME: &str = "kubectl_complete-kraftlet";

/// Has the same effect as the name of the plugin.
const PLUGIN_FLAG: &str = "--kubernetes";

/// Returns the arguments of `kubectl kraftlet`, or `None` for a command line of `kraftlet`. The two have separate
/// parsers, because most flags apply to only one of them.
pub fn kubectl_arguments(mut arguments: Vec<OsString>) -> Option<Vec<OsString>> {
    let name = arguments.first().map(Path::new).and_then(Path::file_name);
    let is_plugin = name.is_some_and(|name| name == PLUGIN_NAME);
    let flag = arguments.iter().position(|one| one == PLUGIN_FLAG);
    if let Some(flag) = flag {
        arguments.remove(flag);
    }
    (is_plugin || flag.is_some()).then_some(arguments)
}

/// The candidates for the last argument, if kubectl has started this program to complete a command line.
pub fn complete(mut arguments: impl Iterator<Item = OsString>) -> Option<String> {
    (Path::new(&arguments.next()?).file_name()? == COMPLETION_NAME).then(|| {
        let words: Vec<String> = arguments.map(|word| word.to_string_lossy().into_owned()).collect();
        completion::complete(&KubectlCommandLine::command(), &words)
    })
}

pub fn run(line: &KubectlCommandLine) -> Result<CommandOutput, CommandError> {
    let KubectlCommandLine { cluster, command } = line;
    match command {
        KubectlCommand::Status(args) => status::run(cluster, args),
        KubectlCommand::Clients(args) => access::show_clients(cluster, args),
        KubectlCommand::Page { port, orders } => {
            page::run(cluster, *port, orders.port).map(|()| CommandOutput::default())
        }
        KubectlCommand::Doctor(args) => doctor::run(cluster, args),
        KubectlCommand::Check(args) => check::run(cluster, args),
        KubectlCommand::Enlarge(args) => life::enlarge(cluster, args),
        KubectlCommand::Stop(args) => life::stop(cluster, args),
        KubectlCommand::Start(args) => life::start(cluster, args),
        KubectlCommand::Remove(args) => life::remove(cluster, args),
        KubectlCommand::Adopt(args) => adoption::adopt(cluster, args),
        KubectlCommand::Renew(args) => renew::run(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::Revoke(args) => access::revoke(cluster, args),
        KubectlCommand::RotateCa(args) => rotation::rotate_ca(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::ForgetOldTrust(args) => forget_old_trust::run(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::LogLevel(args) => log_level::run(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::Upgrade(args) => membership::upgrade_command(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::Explain(args) => explain::run(cluster, args).map(CommandOutput::from),
        KubectlCommand::Client(args) => client::run(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::Signer(command) => signer::run(cluster, command).map(CommandOutput::from),
        KubectlCommand::Rebalance(args) => {
            membership::rebalance_command(cluster, args).map(|()| CommandOutput::default())
        }
        KubectlCommand::Replace(args) => replacement::replace(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::RecoverQuorum(args) => recovery::recover_quorum(cluster, args, doctor::check),
        KubectlCommand::Scale(args) => membership::scale_command(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::Drain(args) => membership::drain_command(cluster, args).map(|()| CommandOutput::default()),
        KubectlCommand::Restart(args) => restart::run(cluster, args).map(|()| CommandOutput::default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_name_or_flag_selects_the_cluster_commands() {
        for (line, want) in [
            ("kraftlet status", None),
            ("/usr/bin/kubectl-kraftlet status -n prod", Some("/usr/bin/kubectl-kraftlet status -n prod")),
            ("kraftlet --kubernetes status", Some("kraftlet status")),
            ("kraftlet status --kubernetes -n prod", Some("kraftlet status -n prod")),
            ("./kraftlet-kubectl-kraftlet status", None),
        ] {
            let split = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
            assert_eq!(kubectl_arguments(split(line)), want.map(split), "{line}");
        }
    }

    #[test]
    fn command_line_is_consistent() {
        KubectlCommandLine::command().debug_assert();
    }
}
