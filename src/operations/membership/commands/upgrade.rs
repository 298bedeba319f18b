//! `kubectl kraftlet upgrade`: finalizes Kafka's features after all nodes run a new release, and makes a static quorum
//! dynamic.
//!
//! This file does I/O.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use tokio::task::spawn_blocking;

use crate::agent_api::{FeatureUpgrade, OrderKind, healthy_for};
use crate::base::Reason;
use crate::on_call;
use crate::on_call::{SelectedAgent, span};
use crate::program::{CommandError, Exit};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, OrdersPortArgs, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet upgrade --namespace prod              # only check
  kubectl kraftlet upgrade --namespace prod --finalize
  kubectl kraftlet upgrade --namespace prod --unblock    # if a removed controller blocks it
  kubectl kraftlet upgrade --namespace prod --dynamic-quorum

Kafka uses new features only after --finalize. After that, the cluster can never be downgraded to an older release. \
The voters of a dynamic quorum follow the settings. A dynamic quorum needs Kafka 4.1 or newer, and can never be made \
static again.
Required permissions: list pods; get and create pods/portforward.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlUpgradeArgs {
    /// Finalize the features of the release that all nodes run
    #[arg(long, group = "change")]
    finalize: bool,
    /// Prevent removed, stopped controllers from blocking --finalize
    #[arg(long, group = "change")]
    unblock: bool,
    /// Change a static quorum into a dynamic one
    #[arg(long, group = "change")]
    dynamic_quorum: bool,
    /// How long every node must have been healthy before --finalize
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = on_call::parse_timeout)]
    healthy_for: Duration,
    /// Do not prompt for confirmation
    #[arg(long, requires = "change")]
    yes: bool,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

/// More than an agent needs.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlUpgradeArgs) -> Result<(), CommandError> {
    let (upgrade, permanent_effect) = match args {
        KubectlUpgradeArgs { finalize: true, .. } => (FeatureUpgrade::Finalize, Some("run an older Kafka")),
        KubectlUpgradeArgs { dynamic_quorum: true, .. } => {
            (FeatureUpgrade::DynamicQuorum, Some("have a static quorum again"))
        }
        KubectlUpgradeArgs { unblock: true, .. } => (FeatureUpgrade::Unblock, None),
        _ => (FeatureUpgrade::Check, None),
    };
    with_cluster(cluster, CommandAccess::Change, async |session| {
        if args.finalize {
            check_healthy(&session, args.healthy_for).await?;
        }
        if let Some(effect) = permanent_effect.filter(|_| !args.yes) {
            let (name, namespace) = (&session.cluster, session.api.namespace());
            let _ = write!(
                std::io::stderr(),
                "After this, cluster {name} in {namespace} can never {effect}. Type yes to continue: "
            );
            if !is_confirmed().await {
                let message = "nothing was changed: to continue, answer yes or pass --yes";
                return Err(CommandError::new(Exit::ActionRequired, Reason::UpgradeNotConfirmed, message));
            }
        }
        // Only the agent of a broker can query the brokers.
        let statuses = session.fetch_statuses(&session.pods).await;
        let mut brokers =
            statuses.iter().filter(|(_, status)| status.as_ref().is_ok_and(|found| found.node.roles.is_broker()));
        let broker = brokers.find_map(|(agent, _)| session.pods.iter().find(|pod| pod.name() == agent.name));
        let agent = broker.or(session.pods.first()).map(|pod| session.orders_port(pod, args.orders.port));
        let order = OrderKind::UpgradeFeatures(upgrade);
        on_call::send_to_each(agent.as_slice(), &order, Some(TIMEOUT), false).await
    })
}

/// A release that fails soon after its start must remain reversible.
async fn check_healthy(session: &ClusterSession, wanted: Duration) -> Result<(), CommandError> {
    for (SelectedAgent { name: pod, .. }, status) in session.fetch_statuses(&session.pods).await {
        let found = status.as_ref().map(healthy_for).unwrap_or_default();
        if found < wanted {
            let message = format!(
                "{pod} has been healthy for {}, but --healthy-for requires {}: wait, and run the command again",
                span(found),
                span(wanted)
            );
            return Err(CommandError::new(Exit::Retryable, Reason::FeatureUpgradeTooEarly, message));
        }
    }
    Ok(())
}

/// Reads the answer on another thread, so that Ctrl-C ends the command.
async fn is_confirmed() -> bool {
    let answer = spawn_blocking(|| {
        let mut line = String::new();
        std::io::stdin().read_line(&mut line).is_ok() && line.trim() == "yes"
    });
    answer.await.unwrap_or_default()
}
