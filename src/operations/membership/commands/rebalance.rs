//! `kubectl kraftlet rebalance`: gives brokers their share of the replicas, one after the other, or gives
//! topics their declared replication factor.
//!
//! The agent of a broker plans and starts a few moves for each order. So the command needs no state, and no new move
//! starts after it has ended.
//!
//! This file does I/O.

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;

use crate::agent_api::{FactorMode, FactorOrder, OrderKind, RebalanceStep};
use crate::base::Reason;
use crate::health::OrderStatus;
use crate::on_call;
use crate::on_call::SelectedAgent;
use crate::program::{CommandError, Exit};
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, CommandProgress, OrdersPortArgs, PodSelectionArgs, StepError,
    with_cluster,
};
use crate::workloads::ClusterPod;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet rebalance --namespace prod --dry-run      # print what would be moved
  kubectl kraftlet rebalance --namespace prod                # all brokers
  kubectl kraftlet rebalance --namespace prod events-3
  kubectl kraftlet rebalance --namespace prod --topic orders # apply its declared replicationFactor

Each selected broker (by default, every broker) takes replicas from brokers that have more, until it has its share \
of every topic. It then becomes the leader of the partitions for which it is the preferred leader. Without --topic, \
each partition keeps its replication factor and its number of racks. membership.throttleBytesPerSecond in the \
settings limits the speed. After Ctrl-C, only the moves in progress are completed. Run the command again to continue.

Required permissions: list pods; get and create pods/portforward.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlRebalanceArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    /// Apply the replicationFactor that the settings declare for this topic, and move nothing else; may be repeated
    #[arg(long = "topic", value_name = "NAME", conflicts_with = "PodSelectionArgs")]
    topics: Vec<String>,
    /// Also lower the replication factor of these topics, which deletes replicas
    #[arg(long, requires = "topics")]
    confirm: bool,
    /// Only print what would change
    #[arg(long)]
    dry_run: bool,
    /// How long to wait for each broker or topic
    #[arg(long, value_name = "TIME", default_value = "6h", value_parser = on_call::parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

/// More than an agent needs for one order.
const ORDER_TIMEOUT: Duration = Duration::from_secs(120);

/// How long an election waits for replicas that are not in sync.
const ELECTION_TIME: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlRebalanceArgs) -> Result<(), CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let operation = format!("cannot rebalance the brokers of {}", session.cluster);
        let progress = CommandProgress::new(operation, args.timeout, Reason::RebalanceTimedOut);
        let pods = args.selection.select(&session).await?;
        if !args.topics.is_empty() {
            return change_factors(&session, &pods, args, &progress).await;
        }
        progress.bar.set_length(pods.len() as u64);
        for pod in &pods {
            // The agent of a single pod explains why it has no broker.
            if pods.len() == 1 || is_broker(&session, pod).await? {
                let agent = session.orders_port(pod, args.orders.port);
                if args.dry_run {
                    let order = progress.limit(&agent.name, execute(&agent, RebalanceStep::Check, &progress)).await?;
                    progress.print(&format!("{}: {}", agent.name, order.message));
                } else {
                    rebalance(&agent, &progress).await?;
                }
            }
            progress.bar.inc(1);
        }
        Ok(())
    })
}

async fn change_factors(
    session: &ClusterSession,
    pods: &[&ClusterPod],
    args: &KubectlRebalanceArgs,
    progress: &CommandProgress,
) -> Result<(), CommandError> {
    let mut agents = Vec::new();
    for pod in pods {
        if is_broker(session, pod).await? {
            agents.push(session.orders_port(pod, args.orders.port));
        }
    }
    let mode = match (args.dry_run, args.confirm) {
        (true, _) => FactorMode::Check,
        (false, false) => FactorMode::Raise,
        (false, true) => FactorMode::RaiseOrLower,
    };

    progress.bar.set_length(args.topics.len() as u64);
    for topic in &args.topics {
        let order = FactorOrder { topic: topic.clone(), mode };
        let step = async || step_to_factor(&agents, &order, progress).await;
        progress.print(&progress.retry_until(&format!("changing the replicas of {topic}"), step).await?);
        progress.bar.inc(1);
    }
    Ok(())
}

/// Each agent adds the next replicas on its own broker.
async fn step_to_factor(
    agents: &[SelectedAgent],
    order: &FactorOrder,
    progress: &CommandProgress,
) -> Result<String, StepError> {
    let mut pending = "the cluster has no broker".to_owned();
    for agent in agents {
        let result = execute(agent, RebalanceStep::Factor(order.clone()), progress).await;
        match result {
            Ok(done) if done.reason == Reason::BrokerRebalanced || order.mode == FactorMode::Check => {
                return Ok(done.message.to_string());
            }
            Ok(step) => pending = step.message.to_string(),
            Err(failure) if failure.exit() == Exit::Retryable => return Err(StepError::NotYet(failure.message())),
            Err(failure) => return Err(StepError::Failed(failure)),
        }
    }
    Err(StepError::NotYet(pending))
}

/// Gives the broker its share of the replicas, and then of the leaders. `agent` has the port for orders.
pub(crate) async fn rebalance(agent: &SelectedAgent, progress: &CommandProgress) -> Result<(), CommandError> {
    let begun = Instant::now();
    let step = async || match execute(agent, RebalanceStep::Move, progress).await {
        Ok(order) if order.reason == Reason::BrokerRebalanced => Ok(order.message),
        Ok(order) => Err(StepError::NotYet(order.message.to_string())),
        Err(failure) if failure.exit() == Exit::Retryable => Err(StepError::NotYet(failure.message())),
        Err(failure) => Err(StepError::Failed(failure)),
    };
    let message = progress.retry_until(&format!("rebalancing {}", agent.name), step).await?;
    progress.print(&format!("{}: {message}", agent.name));
    elect_leaders(agent, progress, ELECTION_TIME.min(progress.timeout.saturating_sub(begun.elapsed()))).await;
    Ok(())
}

/// Makes the broker the leader of the partitions whose preferred leader it is. A failure is only printed, because
/// by default Kafka does the same within five minutes.
async fn elect_leaders(agent: &SelectedAgent, progress: &CommandProgress, limit: Duration) {
    let check = async || match execute(agent, RebalanceStep::ElectLeaders, progress).await {
        Ok(order) if order.reason == Reason::LeadersPending => Err(StepError::NotYet(order.message.to_string())),
        Ok(order) => Ok(order.message),
        Err(failure) => Err(StepError::Failed(failure)),
    };
    let state = format!("electing leaders on {}", agent.name);
    let result = progress.wait.limit(limit, &state, progress.retry_within_step(&state, check)).await;
    match result.and_then(|ended| ended.map_err(|failure| failure.message())) {
        Ok(message) => progress.print(&format!("{}: {message}", agent.name)),
        Err(cause) => progress.print(&format!("preferred leaders were not elected: {cause}")),
    }
}

async fn execute(
    agent: &SelectedAgent,
    step: RebalanceStep,
    progress: &CommandProgress,
) -> Result<OrderStatus, CommandError> {
    let number = on_call::send(agent, &OrderKind::Rebalance(step)).await?;
    on_call::wait_until_done(agent, number, ORDER_TIMEOUT, &progress.wait).await
}

async fn is_broker(session: &ClusterSession, pod: &ClusterPod) -> Result<bool, CommandError> {
    let unknown =
        |cause| CommandError::new(Exit::Retryable, Reason::RebalanceBlocked, format!("{}: {cause}", pod.name()));
    Ok(session.fetch_status(pod).await.map_err(unknown)?.node.roles.is_broker())
}
