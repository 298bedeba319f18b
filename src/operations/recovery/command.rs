//! `kubectl kraftlet recover-quorum`: plans the recovery of a lost quorum, and executes it if it is confirmed.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use clap::Args;
use tokio::time::{Instant, sleep};

use crate::base::{HasReason, Reason};
use crate::on_call::{Cell, parse_timeout, render_table, span};
use crate::operations::recovery::driver::{RecoveryCluster, RecoveryProgress};
use crate::operations::recovery::plan::RecoverySettings;
use crate::operations::recovery::recovery_pods::RecoveryPods;
use crate::operations::recovery::steps::RecoveryAssessment;
use crate::operations::recovery::{driver, isolation, plan, plan_text, steps};
use crate::program::{CommandError, CommandOutput, Exit};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, CommandProgress, ObjectName, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet recover-quorum --namespace prod             # only prints the plan
  kubectl kraftlet recover-quorum --namespace prod --confirm
  kubectl kraftlet recover-quorum --namespace prod --confirm --without events-2

Use this command if a majority of the voters have lost their disks. The longest remaining metadata log, from a \
controller or a broker, becomes the log of the new voters. Other logs are moved aside, and no log is deleted. The \
command refuses to run while the quorum has a leader or a majority could still start. If the command is interrupted, \
run it again. If it runs twice at the same time, the later run takes over.

If the quorum has a leader, and a broker is waiting with an empty or outdated disk or is named with --without, the \
command only elects the most complete running replica for each of that broker's partitions that has no leader.

Required permissions: list pods; get and create pods/portforward; get pods/log, configmaps and statefulsets; with \
--confirm also create and patch configmaps, and delete pods.
Exit codes: 0 planned, or recovered and healthy; 1 may succeed if tried again, or not healthy yet; 2 manual action \
is required; 64 wrong usage.")]
pub(crate) struct KubectlRecoverQuorumArgs {
    /// Execute the plan
    #[arg(long)]
    confirm: bool,
    /// Give up a pod that is unreachable or has a damaged disk; may be repeated. Kafka must not keep running in it
    #[arg(long, value_name = "POD", value_parser = ObjectName::parse_pod)]
    without: Vec<String>,
    /// Confirm that a cluster copied from another namespace cannot connect to the original cluster
    #[arg(long)]
    isolated: bool,
    /// How long to wait for each step
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse_timeout)]
    timeout: Duration,
}

/// Each observation has every node check its metadata log.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Brokers may need much longer to copy their partitions. `doctor` then reports that.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);

/// `doctor` checks the cluster afterwards. It gets the orders port of the agents.
pub(crate) fn run(
    cluster: &ClusterArgs,
    args: &KubectlRecoverQuorumArgs,
    doctor: impl AsyncFn(ClusterSession, u16) -> CommandOutput,
) -> Result<CommandOutput, CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let session = without_network_proxy(session).await?;
        let operation = format!("cannot recover the quorum of {}", session.cluster);
        let progress = CommandProgress::new(operation, args.timeout, Reason::RecoveryTimedOut);
        let mut pods = RecoveryPods::new(&session).await?;
        let settings = RecoverySettings::new(&pods.cluster, pods.node_ids(&args.without)?, SystemTime::now());
        plan(&session, &mut pods, &settings, args, &progress).await?;
        if !args.confirm {
            return Ok("\nNothing has been changed. To proceed, add --confirm.\n".to_owned().into());
        }
        recover(&mut pods, &settings, &progress).await.map_err(advise_to_continue)?;
        check_health(&session, pods.cluster.agent.orders_port, &progress, doctor).await
    })
}

/// A command whose recovery another one has taken over must not be repeated.
fn advise_to_continue(error: CommandError) -> CommandError {
    let advice = "run the same command again to continue this recovery; add --without POD to give up a node that does \
                  not come back";
    if error.reason() == Reason::RecoveryUnfinished { error } else { error.with_notes(vec![advice.to_owned()]) }
}

/// `kubectl port-forward` refuses a pod whose `init` waits, which would show only after the nodes have stopped.
async fn without_network_proxy(session: ClusterSession) -> Result<ClusterSession, CommandError> {
    if !session.api.has_kubectl_forwards() {
        return Ok(session);
    }
    let direct = ClusterSession { api: session.api.with_kubectl_forwards(None), ..session };
    if direct.fetch_statuses(&direct.pods).await.iter().any(|(_, status)| status.is_ok()) {
        return Ok(direct);
    }
    let message = "behind a proxy, kubectl cannot reach pods that are waiting in their init container; run this \
                   command on a machine that can reach the API server without proxy-url and HTTPS_PROXY";
    Err(CommandError::new(Exit::ActionRequired, Reason::RecoveryUnsupported, message))
}

/// Prints the copies and the plan. If it is confirmed, stores the beginning of the recovery.
async fn plan(
    session: &ClusterSession,
    pods: &mut RecoveryPods<'_>,
    settings: &RecoverySettings,
    args: &KubectlRecoverQuorumArgs,
    progress: &CommandProgress,
) -> Result<(), CommandError> {
    let record = pods.load_record().await?;
    let nodes = pods.observe().await?;
    let rows: Vec<_> = nodes.iter().map(|node| plan_text::describe_node(node).map(Cell::plain)).collect();
    progress.print(&render_table(["POD", "ROLES", "STATE", "METADATA LOG"], &rows));
    if !record.is_unfinished()
        && let Some(advice) = plan_text::advise_on_mounts(&nodes, &session.flags)
    {
        progress.print(&format!("Note: {advice}\n"));
    }
    let lost = plan::lost_beside_leader(&record, &nodes, settings)?;
    if !lost.is_empty() {
        progress.print(&plan_text::render_elections(&plan::names_of(&nodes, &lost)));
        return Ok(());
    }
    match steps::assess(&record, &nodes, settings)? {
        RecoveryAssessment::Unfinished => {
            progress.print("A recovery has started but is not complete.");
            // Its voters may have been lost too. Then this refusal says what a person has to do.
            if record.preparing.is_none()
                && let Err(refusal) = plan::plan_recovery(&record, &nodes, settings)
            {
                progress.print(&format!("A new recovery cannot replace it: {refusal} [{}]", refusal.reason()));
            }
            if args.confirm {
                driver::take_over(pods, &record).await?;
            }
        }
        RecoveryAssessment::New(plan) => {
            progress.print(&plan_text::render_plan(&plan, &nodes, settings));
            if !args.isolated {
                isolation::check(session, &pods.cluster, &nodes).await?;
            }
            if args.confirm {
                driver::begin(pods, &record).await?;
            }
        }
    }
    Ok(())
}

async fn recover(
    pods: &mut RecoveryPods<'_>,
    settings: &RecoverySettings,
    progress: &CommandProgress,
) -> Result<(), CommandError> {
    let begun = Instant::now();
    let mut steps = Vec::new();
    let mut last_wait = String::new();
    progress.print("");
    loop {
        let next_step = async {
            loop {
                let message = match driver::advance(pods, settings).await? {
                    RecoveryProgress::Complete => return Ok(None),
                    RecoveryProgress::Advanced(step) if !steps.contains(&step) => return Ok(Some(step)),
                    // A step that has to be repeated is no progress.
                    RecoveryProgress::Advanced(message) | RecoveryProgress::Waiting(message) => message,
                };
                progress.show_wait(&span(begun.elapsed()), message, &mut last_wait);
                sleep(POLL_INTERVAL).await;
            }
        };
        let Some(step) = progress.limit("the next step", next_step).await? else { return Ok(()) };
        progress.print(&format!("{:>4}  {step}", span(begun.elapsed())));
        steps.push(step);
    }
}

/// The output of `doctor`, as soon as the cluster is healthy.
async fn check_health(
    session: &ClusterSession,
    orders_port: u16,
    progress: &CommandProgress,
    doctor: impl AsyncFn(ClusterSession, u16) -> CommandOutput,
) -> Result<CommandOutput, CommandError> {
    progress.print("The recovery is complete. Checking the cluster.\n");
    let deadline = Instant::now() + HEALTH_TIMEOUT.min(progress.timeout);
    loop {
        let pods = session.list_pods().await.map_err(|error| progress.api_failure(&error))?;
        let output = doctor(ClusterSession { pods, ..session.clone() }, orders_port).await;
        if output.exit_error.is_none() || Instant::now() >= deadline {
            return Ok(output);
        }
        sleep(POLL_INTERVAL).await;
    }
}
