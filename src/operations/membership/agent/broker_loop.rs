//! The loop that removes a broker from the cluster when the settings no longer list it, and rebalances one on order or
//! if it is optional.
//!
//! The agent beside that broker moves its replicas to the others, so there is one actor for each broker. After the stop
//! of the broker, the agent of the first broker in the settings removes its registration, which would block an upgrade.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::mpsc;
use tokio::time::timeout_at;

use crate::agent::{ConditionLog, RebalanceOrder, SidecarContext, SnapshotPublisher};
use crate::agent_api::RebalanceStep;
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, SteadyTime, error_chain, steady_now};
use crate::health::{ClusterMembers, OrderState, UnfinishedChanges};
use crate::kafka::{ConnectionError, Endpoint, ListedBroker, NodeId, TopicDescription};
use crate::operations::membership::agent::optional_broker::{AutomaticRebalance, MAX_FAILURES, MOVE_TIME};
use crate::operations::membership::agent::removed_nodes::has_stopped;
use crate::operations::membership::agent::replica_mover::{ReplicaMover, connect, replica_bytes};
use crate::operations::membership::agent::replication_throttle::begin_step;
use crate::operations::membership::broker_removal::{DrainPlan, StoppedBrokers};
use crate::operations::membership::broker_task::{BrokerSituation, BrokerTask, next_broker_task};
use crate::operations::membership::drain_progress::DrainProgress;
use crate::quorum::BrokerStatus;

/// The interval between the moves of a few replicas each.
const DRAIN_INTERVAL: Duration = Duration::from_secs(3);

/// The interval at which a broker without replicas, or one in the settings, looks for changes.
const IDLE_INTERVAL: Duration = Duration::from_secs(15);

/// An iteration that has read all topics of a large cluster is followed by a pause of twice its length, up to this one.
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// Each step of an iteration has its own deadline of a minute.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// How long some partitions may be left out of a drain before it counts as blocked. A replica that has just fallen out of
/// sync is back by then.
const MAX_SKIP_TIME: Duration = Duration::from_secs(60);

struct BrokerLoop {
    mover: ReplicaMover,
    drain: BrokerDrain,
    stopped: StoppedBrokers,
    automatic: AutomaticRebalance,
    failures: FailureLog,
}

/// The condition after a task, and the interval until the next one.
type TaskOutcome = (Option<HealthCondition>, Duration);

/// The removal of this node's broker.
#[derive(Default)]
struct BrokerDrain {
    since: Option<SystemTime>,
    /// The replicas that are left, if known.
    remaining: Option<u64>,
    /// Consecutive iterations without progress.
    failures: u32,
    /// Since when some partitions cannot be moved.
    skipping_since: Option<Instant>,
    progress: DrainProgress,
}

/// Logs the failures of work that the next iteration repeats: each message once, if it occurs twice in a row.
#[derive(Default)]
struct FailureLog {
    previous: BTreeSet<String>,
    current: BTreeSet<String>,
    logged: BTreeSet<String>,
}

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>, mut orders: mpsc::Receiver<RebalanceOrder>) {
    if !context.channels.roles.is_broker() || context.inputs.is_none() {
        while let Some(RebalanceOrder { progress, .. }) = orders.recv().await {
            progress.report(
                OrderState::Refused,
                Reason::RebalanceBlocked,
                "the node is not a broker, or runs in attach mode; select a broker that kraftlet configures",
            );
        }
        return pending().await;
    }
    let heartbeat = context.state.watchdog.watch_loop("brokers", HEARTBEAT_TIMEOUT, Instant::now());
    let mut state = BrokerLoop {
        mover: ReplicaMover::new(Rc::clone(&context)),
        drain: BrokerDrain::default(),
        stopped: StoppedBrokers::default(),
        automatic: AutomaticRebalance::default(),
        failures: FailureLog::default(),
    };
    loop {
        let started_at = Instant::now();
        heartbeat.record(started_at);
        state.mover.endpoints.refresh(&context);
        let own_broker = state.mover.endpoints.own_broker.clone();
        let (condition, interval) = match &own_broker {
            Some(endpoint) => state.execute_next_task(&context, endpoint).await,
            None => (None, IDLE_INTERVAL),
        };
        context.publisher.set_conditions("brokers", condition);
        publish_unfinished(&context, own_broker.as_ref(), &mut state.failures).await;
        state.failures.log_new(&context.publisher);
        let next_at = Instant::now() + (2 * started_at.elapsed()).clamp(interval, MAX_INTERVAL);
        while let Ok(order) = timeout_at(next_at.into(), orders.recv()).await {
            // The channel is closed only while the sidecar ends.
            let Some(order) = order else { return pending().await };
            heartbeat.record(Instant::now());
            rebalance(&context.publisher, &mut state.mover, own_broker.as_ref(), order).await;
        }
    }
}

impl BrokerLoop {
    async fn execute_next_task(&mut self, context: &SidecarContext, own: &Endpoint) -> TaskOutcome {
        let controllers = context.controllers();
        if !controllers.is_draining() {
            self.failures.check("a cordon or a throttle may remain", self.mover.clean_up(own).await);
        }
        let task = next_broker_task(&BrokerSituation {
            own_id: context.channels.node_id,
            wanted: controllers.wanted_brokers(),
            may_take_replicas: may_take_replicas(context),
            is_rebalance_paused: self.automatic.is_paused(Instant::now()),
        });
        if !matches!(task, BrokerTask::Drain(_)) {
            self.drain = BrokerDrain::default();
        }
        match task {
            BrokerTask::Drain(wanted) => self.drain(context, own, wanted).await,
            BrokerTask::Unregister(wanted) => {
                let result = unregister_stopped(context, &mut self.stopped, own, wanted).await;
                (self.failures.check("stopped brokers may remain registered", result).flatten(), IDLE_INTERVAL)
            }
            BrokerTask::Rebalance => self.take_replicas(context, own).await,
            BrokerTask::Idle => (None, IDLE_INTERVAL),
        }
    }

    async fn drain(&mut self, context: &SidecarContext, own: &Endpoint, wanted: &BTreeSet<NodeId>) -> TaskOutcome {
        self.automatic = AutomaticRebalance::Drained(Instant::now());
        let result = self.mover.drain(own, wanted).await;
        let is_empty = result.as_ref().is_ok_and(|plan| plan.remaining == 0);
        let bytes = if is_empty { Ok(0) } else { replica_bytes(own).await };
        let bytes = self.failures.check("the size of the replicas is unknown", bytes);
        let condition = self.drain.record(&context.publisher, context.channels.node_id, result, bytes, Instant::now());
        // Kafka logs each request that it rejects.
        let is_moving = self.drain.remaining != Some(0) && self.drain.failures == 0;
        (condition, if is_moving { DRAIN_INTERVAL } else { IDLE_INTERVAL })
    }

    async fn take_replicas(&mut self, context: &SidecarContext, own: &Endpoint) -> TaskOutcome {
        let was_moving = self.automatic.is_moving();
        let result = self.mover.rebalance(own, &RebalanceStep::Move).await;
        let condition = self.automatic.record(&context.publisher, result);
        if was_moving {
            // After a failure, Kafka elects them itself.
            self.mover.rebalance(own, &RebalanceStep::ElectLeaders).await;
        }
        (condition, if self.automatic.is_moving() { DRAIN_INTERVAL } else { IDLE_INTERVAL })
    }
}

/// If the agents do not remove brokers, that of the first broker in the settings reports those that are left.
async fn publish_unfinished(context: &SidecarContext, own: Option<&Endpoint>, failures: &mut FailureLog) {
    let controllers = context.controllers();
    let in_settings = &controllers.node_config.brokers;
    let reports = controllers.wanted_brokers().is_none() && in_settings.first() == Some(&context.channels.node_id);
    let removed = match own.filter(|_| reports) {
        Some(own) => {
            failures.check("removed brokers are not reported", find_fenced(own, in_settings).await).unwrap_or_default()
        }
        None => Vec::new(),
    };
    context.publisher.update(|snapshot| {
        snapshot.unfinished.removed_brokers = removed;
        snapshot.unfinished.rebalance &= !controllers.is_draining();
    });
}

/// Whether the broker is optional, serves, and is not about to stop.
fn may_take_replicas(context: &SidecarContext) -> bool {
    let snapshot = context.publisher.latest();
    context.controllers().node_config.is_optional
        && snapshot.broker.as_ref().is_some_and(|broker| broker.status == BrokerStatus::Unfenced)
        && snapshot.stop.as_ref().is_some_and(|stop| stop.announced_at.is_none())
}

async fn rebalance(
    publisher: &SnapshotPublisher,
    mover: &mut ReplicaMover,
    own: Option<&Endpoint>,
    RebalanceOrder { step, progress }: RebalanceOrder,
) {
    let (state, reason, message) = match own {
        Some(own) => mover.rebalance(own, &step).await,
        None => (OrderState::Failed, Reason::RebalanceBlocked, "the agent has no certificate yet".to_owned()),
    };
    let has_share = reason == Reason::BrokerRebalanced && !matches!(step, RebalanceStep::Factor(_));
    if has_share || (reason == Reason::BrokerRebalancing && step == RebalanceStep::Move) {
        publisher.update(|snapshot| snapshot.unfinished.rebalance = reason == Reason::BrokerRebalancing);
    }
    progress.report(state, reason, &message);
}

impl FailureLog {
    /// `effect` describes what a failure means.
    fn check<T>(&mut self, effect: &str, result: Result<T, ConnectionError>) -> Option<T> {
        if let Err(error) = &result {
            self.current.insert(format!("{effect}: {}", error_chain(error)));
        }
        result.ok()
    }

    /// Ends an iteration. A broker that does not serve fails every request, and has a condition of its own.
    fn log_new(&mut self, publisher: &SnapshotPublisher) {
        if publisher.latest().broker.as_ref().is_none_or(|broker| broker.status != BrokerStatus::Unfenced) {
            self.current.clear();
        }
        let lasting = &self.current & &self.previous;
        for message in lasting.difference(&self.logged) {
            tracing::warn!(reason = Reason::BrokerCleanupFailed.name(), "{}", BoundedText::new(message));
        }
        self.logged = lasting;
        self.previous = std::mem::take(&mut self.current);
    }
}

impl BrokerDrain {
    /// Logs the end, and returns the condition until then. `bytes` is the size of the broker's replicas.
    fn record(
        &mut self,
        publisher: &SnapshotPublisher,
        broker: NodeId,
        result: Result<DrainPlan, ConnectionError>,
        bytes: Option<u64>,
        at: Instant,
    ) -> Option<HealthCondition> {
        let now = SystemTime::now();
        let since = *self.since.get_or_insert(now);
        let previous = self.remaining;
        let (failure, skipped) = match result {
            Ok(plan) => {
                self.remaining = Some(plan.remaining);
                (plan.blocked, plan.skipped)
            }
            Err(error) => (Some(error_chain(&error)), None),
        };
        self.skipping_since = skipped.as_ref().map(|_| self.skipping_since.unwrap_or(at));
        self.failures = if failure.is_some() { self.failures.saturating_add(1) } else { 0 };
        if self.remaining == Some(0) {
            if previous != Some(0) {
                let message = format!("broker {broker} has no replicas left; its pod can be stopped");
                publisher.publish_info(Reason::BrokerDrained, &message);
            }
            return None;
        }
        let left = self.remaining.map(|replicas| self.progress.describe(replicas, bytes, at));
        let left = left.as_deref().unwrap_or("its replicas still have to be moved");
        let message = format!("broker {broker} is being removed; {left}");
        let is_skipping_long = self.skipping_since.is_some_and(|since| at.duration_since(since) >= MAX_SKIP_TIME);
        let is_blocked = self.failures >= MAX_FAILURES || is_skipping_long;
        let message = match skipped.or(failure.filter(|_| is_blocked)) {
            Some(cause) => format!("{message}: {cause}"),
            None => message,
        };
        let blocked = is_blocked.then(|| HealthCondition::new(Reason::BrokerDrainBlocked, &message, now, now));
        publisher.log_conditions("drain", blocked.as_slice(), ConditionLog::EachReason);
        blocked.or_else(|| Some(HealthCondition::new(Reason::BrokerDraining, &message, since, since + MOVE_TIME)))
    }
}

/// The fenced brokers that are not `in_settings`. Kafka lists them from 4.0 on.
async fn find_fenced(endpoint: &Endpoint, in_settings: &BTreeSet<NodeId>) -> Result<Vec<NodeId>, ConnectionError> {
    let mut connection = connect(endpoint).await?;
    let listed = connection.describe_cluster().await?;
    connection.close().await;
    let removed = listed.iter().filter(|one| one.is_fenced && !in_settings.contains(&one.node_id));
    Ok(removed.map(|one| one.node_id).take(UnfinishedChanges::MAX_NODES).collect())
}

/// Publishes nothing unless the list is complete: Kafka lists fenced brokers from 4.0 on, and only a leader the voters.
fn publish_members(context: &SidecarContext, listed: &[ListedBroker], observed_at: SteadyTime) {
    let lists_fenced = context.inputs.as_ref().is_some_and(|inputs| inputs.cluster.kafka_version.is_at_least(4, 0));
    let snapshot = context.publisher.latest();
    let quorum = snapshot.quorum.as_ref().filter(|quorum| quorum.spare_voters.is_some());
    let Some(quorum) = quorum else { return };
    if !lists_fenced {
        return;
    }
    let settings = &context.controllers().node_config;
    let mut node_ids = &settings.brokers | &settings.controllers;
    node_ids.extend(listed.iter().map(|broker| broker.node_id));
    node_ids.extend(quorum.voters.iter().map(|voter| voter.node_id));
    let members = ClusterMembers { observed_at, node_ids: Arc::new(node_ids) };
    context.publisher.update(|snapshot| snapshot.members = Some(members));
}

/// Removes the registration of a stopped broker that is not in the settings. Those that still have replicas are kept,
/// with a condition: only the brokers themselves have their data.
async fn unregister_stopped(
    context: &SidecarContext,
    stopped: &mut StoppedBrokers,
    endpoint: &Endpoint,
    wanted: &BTreeSet<NodeId>,
) -> Result<Option<HealthCondition>, ConnectionError> {
    let mut connection = connect(endpoint).await?;
    let queried_at = steady_now();
    let listed = connection.describe_cluster().await?;
    publish_members(context, &listed, queried_at);
    let due = stopped.update(&listed, wanted, Instant::now());
    let mut with_replicas = BTreeSet::new();
    if !due.is_empty() {
        let add_topic = |topic: &TopicDescription| {
            let replicas = topic.partitions.iter().flat_map(|partition| &partition.replicas);
            with_replicas.extend(replicas.filter(|id| due.contains_key(id)));
        };
        connection.read_all_topics(add_topic).await?;
    }
    // One in each iteration. The agent makes few DNS lookups at a time, and a registration can have any name.
    if let Some((broker, one)) = due.into_iter().find(|(broker, _)| !with_replicas.contains(broker)) {
        if has_stopped(context, &one.address).await {
            begin_step(&mut connection).unregister_broker(broker).await?;
            let message = format!("broker {broker} has stopped and is not in the settings; removed its registration");
            context.publisher.publish_info(Reason::BrokerUnregistered, &message);
        }
        stopped.postpone(broker, Instant::now());
    }
    connection.close().await;
    let (names, now) = (with_replicas.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", "), SystemTime::now());
    let message =
        format!("brokers that are optional or not in the settings are down, but still have replicas: {names}");
    Ok((!with_replicas.is_empty()).then(|| HealthCondition::new(Reason::StoppedBrokerHasReplicas, &message, now, now)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::network::DialError;
    use crate::health::testing::full_snapshot;
    use crate::quorum::testing::node;

    #[test]
    fn drain_has_one_condition_and_ends_with_one_event() {
        let (publisher, _snapshots) = SnapshotPublisher::new(full_snapshot());
        let before = publisher.latest().events.iter().count();
        let mut drain = BrokerDrain::default();
        let mut check = |remaining, blocked: Option<&str>, want: Option<(&str, &str)>| {
            let plan = DrainPlan {
                remaining,
                moves: Vec::new(),
                blocked: blocked.map(str::to_owned),
                skipped: None,
                is_broker_needed: false,
            };
            let found = drain.record(&publisher, node(4), Ok(plan), None, Instant::now());
            let found = found.as_ref().map(|one| (one.reason.as_str(), one.message.as_str()));
            assert_eq!(found, want, "{remaining}");
        };
        let left = "broker 4 is being removed; 7 replicas left to move";
        for _ in 1..MAX_FAILURES {
            check(7, Some("too many"), Some(("BrokerDraining", left)));
        }
        let blocked = format!("{left}: too many");
        check(7, Some("too many"), Some(("BrokerDrainBlocked", &blocked)));
        check(7, Some("too many"), Some(("BrokerDrainBlocked", &blocked)));
        check(7, None, Some(("BrokerDraining", left)));
        check(0, None, None);
        check(0, None, None);
        let snapshot = publisher.latest();
        let reasons: Vec<&str> = snapshot.events.iter().skip(before).map(|event| event.reason.as_str()).collect();
        assert_eq!(reasons, ["BrokerDrainBlocked", "BrokerDrained"]);
    }

    #[test]
    fn skipped_partitions_are_named_while_others_move() {
        let (publisher, _snapshots) = SnapshotPublisher::new(full_snapshot());
        let mut drain = BrokerDrain::default();
        let start = Instant::now();
        for (second, is_skipped, reason) in [
            (0, true, "BrokerDraining"),
            (59, true, "BrokerDraining"),
            (60, true, "BrokerDrainBlocked"),
            (61, false, "BrokerDraining"),
            (62, true, "BrokerDraining"),
        ] {
            let skipped = is_skipped.then(|| "orders-0 lags".to_owned());
            let plan = DrainPlan { remaining: 7, moves: Vec::new(), blocked: None, skipped, is_broker_needed: false };
            let found = drain.record(&publisher, node(4), Ok(plan), None, start + Duration::from_secs(second)).unwrap();
            assert_eq!(found.reason.as_str(), reason, "{second}");
            assert_eq!(found.message.as_str().ends_with(": orders-0 lags"), is_skipped, "{second}");
            // The other partitions are still moved at full speed.
            assert_eq!(drain.failures, 0);
        }
    }

    #[test]
    fn failure_before_the_first_plan_is_reported() {
        let (publisher, _snapshots) = SnapshotPublisher::new(full_snapshot());
        let mut drain = BrokerDrain { failures: MAX_FAILURES - 1, ..BrokerDrain::default() };
        let error = ConnectionError::Dial(DialError::ConnectTimedOut { address: "kafka-4:9091".to_owned() });
        let found = drain.record(&publisher, node(4), Err(error), None, Instant::now()).unwrap();
        let message = "broker 4 is being removed; its replicas still have to be moved: ";
        assert_eq!(found.reason.as_str(), "BrokerDrainBlocked");
        assert!(found.message.as_str().starts_with(message), "{}", found.message.as_str());
    }
}
