//! `kubectl kraftlet log-level`: changes the log level of running agents.
//!
//! This file does I/O.

use clap::Args;

use crate::agent_api::OrderKind;
use crate::health::LogLevel;
use crate::on_call;
use crate::program::CommandError;
use crate::session::{ClusterArgs, CommandAccess, OrdersPortArgs, PodSelectionArgs, RESPONSE_TIMEOUT, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet log-level debug --namespace prod events-1
  kubectl kraftlet log-level info --namespace prod

If you name no pod, the level is set on all agents of the cluster. It applies until the agent restarts.
Required permissions: list pods; get and create pods/portforward.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlLogLevelArgs {
    /// The lowest level of messages to log
    #[arg(value_enum)]
    level: LogLevel,
    #[command(flatten)]
    selection: PodSelectionArgs,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlLogLevelArgs) -> Result<(), CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let agents = args.selection.orders_ports(&session, &args.orders).await?;
        on_call::send_to_each(&agents, &OrderKind::SetLogLevel(args.level), Some(RESPONSE_TIMEOUT), true).await
    })
}
