//! Starts the moves of replicas from or to this node's broker, with the throttle and the cordon that they need.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::{ClusterEndpoints, SidecarContext};
use crate::agent_api::RebalanceStep;
use crate::base::reporting::pluralize;
use crate::base::{Reason, error_chain};
use crate::health::{OrderResult, OrderState};
use crate::kafka::{
    ConnectionError, Endpoint, KafkaConnection, ListedBroker, NodeId, PartitionSet, ReplicaAssignment, ReplicaCount,
    TopicReference, describe_log_dirs,
};
use crate::operations::membership::agent::cordon::BrokerCordon;
use crate::operations::membership::agent::replication_throttle::{REQUEST_TIMEOUT, ReplicationThrottle, begin_step};
use crate::operations::membership::broker_removal::{DrainPlan, DrainPlanner};
use crate::operations::membership::disk_space::DiskSpace;
use crate::operations::membership::preferred_leaders::PreferredElections;
use crate::operations::membership::rebalance::RebalancePlanner;
use crate::program::run_concurrently;

pub(crate) struct ReplicaMover {
    pub(super) context: Rc<SidecarContext>,
    pub endpoints: ClusterEndpoints,
    throttle: ReplicationThrottle,
    cordon: BrokerCordon,
    last_drain: Option<LastDrainPlan>,
}

struct LastDrainPlan {
    at: Instant,
    plan: DrainPlan,
    /// The partitions of the broker that were being moved afterwards.
    moving: PartitionSet,
}

/// A plan needs all topics of the cluster. Until a move ends, a new one is made only after this time, for changes of the
/// brokers and of the throttle.
const MAX_PLAN_AGE: Duration = Duration::from_secs(30);

/// For the log directories of one broker, which responds from memory.
const LOG_DIRS_TIMEOUT: Duration = Duration::from_secs(5);

/// Each TLS connection needs about 50 kB.
const MAX_CONNECTIONS: usize = 8;

/// A broker applies a change of the metadata within milliseconds. Without this pause, a move that has just ended would
/// be in neither the list of reassignments nor the metadata of the broker.
pub(super) const METADATA_DELAY: Duration = Duration::from_secs(1);

impl ReplicaMover {
    pub(crate) fn new(context: Rc<SidecarContext>) -> Self {
        let (endpoints, throttle, cordon) = Default::default();
        Self { context, endpoints, throttle, cordon, last_drain: None }
    }

    /// Starts the next moves of the replicas of this node's broker, whose endpoint this is.
    pub(crate) async fn drain(
        &mut self,
        own: &Endpoint,
        wanted: &BTreeSet<NodeId>,
    ) -> Result<DrainPlan, ConnectionError> {
        let broker = self.context.channels.node_id;
        let mut connection = connect(own).await?;
        let listed = connection.describe_cluster().await?;
        let is_drained = |_: &str, _, replicas: &[NodeId]| replicas.iter().any(|id| !wanted.contains(id));
        let reassignments = connection.list_reassignments(&is_drained).await?;
        let own_moves = reassignments.iter().filter(|(_, reassignment)| reassignment.replicas.contains(&broker));
        let mut moving: PartitionSet = own_moves.map(|(partition, _)| partition.clone()).collect();
        if let Some(last) = &self.last_drain
            && !moving.is_empty()
            && last.moving == moving
            && last.at.elapsed() < MAX_PLAN_AGE
        {
            connection.close().await;
            return Ok(DrainPlan { moves: Vec::new(), ..last.plan.clone() });
        }
        sleep(METADATA_DELAY).await;
        let mut planner = DrainPlanner::new(broker, listed.clone(), wanted, reassignments);
        begin_step(&mut connection).read_all_topics(|topic| planner.add_topic(topic)).await?;
        let space = self.disk_space(own, &listed, planner.partitions()).await?;
        let mut plan = planner.plan(space);
        // With too few other brokers, no topic like the existing ones could be created.
        self.update_cordon(&mut connection, !plan.is_broker_needed).await?;
        if self.context.controllers().throttle_rate().is_some() {
            self.throttle.assume_in_use();
        }
        self.start_moves(&mut connection, &mut plan.moves, plan.remaining > 0, ReplicaCount::Same).await?;
        connection.close().await;
        moving.extend(plan.moves.iter().map(|started| (started.topic.clone(), started.partition)));
        self.last_drain = Some(LastDrainPlan { at: Instant::now(), plan: plan.clone(), moving });
        Ok(plan)
    }

    /// One step towards the share of this node's broker. `own` is its endpoint.
    pub(crate) async fn rebalance(&mut self, own: &Endpoint, step: &RebalanceStep) -> OrderResult {
        let result = match step {
            RebalanceStep::Check | RebalanceStep::Move => self.take_replicas(own, step).await,
            RebalanceStep::ElectLeaders => elect_leaders(own, self.context.channels.node_id).await,
            RebalanceStep::Factor(order) => return self.change_factor(own, order).await,
        };
        result.unwrap_or_else(|error| (OrderState::Failed, Reason::RebalanceBlocked, error_chain(&error)))
    }

    /// Starts the next moves of replicas to this node's broker when the last ones have ended, or only describes them.
    async fn take_replicas(&mut self, own: &Endpoint, step: &RebalanceStep) -> Result<OrderResult, ConnectionError> {
        let (broker, controllers) = (self.context.channels.node_id, self.context.controllers());
        let blocked = |state, message| Ok((state, Reason::RebalanceBlocked, message));
        if !controllers.node_config.brokers.contains(&broker) {
            return blocked(OrderState::Refused, format!("broker {broker} is not in the settings"));
        }
        let mut connection = connect(own).await?;
        let listed = connection.describe_cluster().await?;
        let ongoing = connection.reassignments_of(broker).await?.len();
        if ongoing > 0 {
            connection.close().await;
            return Ok((
                OrderState::Done,
                Reason::BrokerRebalancing,
                format!("{} being moved", pluralize(ongoing, "partition")),
            ));
        }
        sleep(METADATA_DELAY).await;
        let mut planner = match RebalancePlanner::new(broker, &listed, &controllers.node_config.brokers) {
            Ok(planner) => planner,
            Err(stopped) => return blocked(OrderState::Failed, format!("broker {stopped} is down")),
        };
        for add_topic in [RebalancePlanner::count_topic, RebalancePlanner::plan_topic] {
            begin_step(&mut connection).read_all_topics(|topic| add_topic(&mut planner, topic)).await?;
        }
        let (remaining, skipped) = (planner.remaining, planner.skipped.take());
        let space = self.disk_space(own, &listed, planner.partitions()).await?;
        let state_if_full = if space.failure.is_some() { OrderState::Failed } else { OrderState::Refused };
        let mut moves = match planner.next_moves(space) {
            Ok(moves) => moves,
            Err(message) => return blocked(state_if_full, message),
        };
        let names: Vec<String> = moves.iter().take(3).map(|one| format!("{}-{}", one.topic, one.partition)).collect();
        if *step == RebalanceStep::Move {
            self.start_moves(&mut connection, &mut moves, remaining > 0, ReplicaCount::Same).await?;
        }
        connection.close().await;
        if remaining > 0 {
            let message = format!(
                "{} left to move to broker {broker}, first {}",
                pluralize(remaining as usize, "replica"),
                names.join(", ")
            );
            return Ok((OrderState::Done, Reason::BrokerRebalancing, message));
        }
        let note = skipped
            .map(|name| format!(", except for partitions that are being drained or are not in sync, such as {name}"));
        Ok((
            OrderState::Done,
            Reason::BrokerRebalanced,
            format!("broker {broker} has its share{}", note.unwrap_or_default()),
        ))
    }

    /// `has_moves` is also true for moves that are in progress or follow later.
    pub(super) async fn start_moves(
        &mut self,
        own: &mut KafkaConnection,
        moves: &mut Vec<ReplicaAssignment>,
        has_moves: bool,
        count: ReplicaCount,
    ) -> Result<(), ConnectionError> {
        if self.throttle.needs_update(self.context.controllers().throttle_rate(), has_moves) {
            self.throttle.update(&self.context, &self.endpoints, own, moves).await?;
        }
        if moves.is_empty() {
            return Ok(());
        }
        // Another agent or tool may have started one meanwhile.
        let is_planned =
            |topic: &str, index, _: &[NodeId]| moves.iter().any(|one| one.partition == index && one.topic == topic);
        let started = begin_step(own).list_reassignments(&is_planned).await?;
        moves.retain(|one| !started.contains_key(&(one.topic.clone(), one.partition)));
        // A drain may have begun since a rebalance was planned, and an empty broker may be removed within seconds.
        if self.context.controllers().is_draining() {
            moves.retain(|one| !one.replicas.contains(&self.context.channels.node_id));
        }
        own.reassign_partitions(moves, count).await
    }

    /// For a broker that is not drained: removes the cordon, and the throttle when the last moves have ended.
    pub(crate) async fn clean_up(&mut self, own: &Endpoint) -> Result<(), ConnectionError> {
        let (broker, controllers) = (self.context.channels.node_id, self.context.controllers());
        // A drain also pauses while the settings have errors.
        let is_cordoned = self.cordon != BrokerCordon::Removed && controllers.node_config.brokers.contains(&broker);
        let is_throttled = self.throttle.needs_update(controllers.throttle_rate(), false);
        if !is_cordoned && !is_throttled {
            return Ok(());
        }
        let mut connection = connect(own).await?;
        if is_cordoned {
            self.update_cordon(&mut connection, false).await?;
        }
        if is_throttled {
            self.throttle.update(&self.context, &self.endpoints, &mut connection, &[]).await?;
        }
        connection.close().await;
        Ok(())
    }

    /// A rejection must not block moves or the removal of a throttle. The next call tries again.
    async fn update_cordon(&mut self, own: &mut KafkaConnection, is_wanted: bool) -> Result<(), ConnectionError> {
        match self.cordon.update(begin_step(own), self.context.channels.node_id, is_wanted).await {
            Err(error) if error.is_rejection() => Ok(()),
            result => result,
        }
    }

    /// Queries the running brokers, unless there are no `partitions`. Another broker that fails gets no replica.
    pub(super) async fn disk_space(
        &self,
        own: &Endpoint,
        listed: &[ListedBroker],
        partitions: PartitionSet,
    ) -> Result<DiskSpace, ConnectionError> {
        let partitions = Arc::new(partitions);
        let queries = listed.iter().filter(|one| !one.is_fenced && !partitions.is_empty()).filter_map(|one| {
            let (broker, endpoint, partitions) = (one.node_id, own.at_address(&one.address)?, Arc::clone(&partitions));
            Some(async move {
                (broker, describe_log_dirs(&endpoint, Some(&partitions), Instant::now() + LOG_DIRS_TIMEOUT).await)
            })
        });
        let mut space = DiskSpace::default();
        for (broker, result) in run_concurrently(MAX_CONNECTIONS, queries).await {
            match result {
                Ok(log_dirs) => space.add(broker, log_dirs),
                Err(error) if broker == self.context.channels.node_id => return Err(error),
                Err(error) => space.failure = Some(error_chain(&error)),
            }
        }
        Ok(space)
    }
}

/// Makes `broker` the leader of the next partitions whose preferred leader it is. The next call shows the result.
async fn elect_leaders(own: &Endpoint, broker: NodeId) -> Result<OrderResult, ConnectionError> {
    let (mut connection, mut elections) = (connect(own).await?, PreferredElections::default());
    // A replica without a log cannot lead.
    let names = connection.log_dirs(None).await?.topics;
    let topics: Vec<_> = names.iter().map(|name| TopicReference::Name(name)).collect();
    let add = |_, topic| elections.add_topic(broker, &topic);
    connection.read_topics(&topics, add).await?;
    if !elections.next.is_empty() {
        connection.elect_preferred_leaders(&elections.next).await?;
    }
    connection.close().await;
    let (reason, message) = match elections.remaining {
        0 => (
            Reason::LeadersElected,
            format!("broker {broker} leads all partitions for which it is the preferred leader"),
        ),
        count => {
            (Reason::LeadersPending, format!("{} left for broker {broker} to lead", pluralize(count, "partition")))
        }
    };
    Ok((OrderState::Done, reason, message))
}

pub(crate) async fn connect(broker: &Endpoint) -> Result<KafkaConnection, ConnectionError> {
    let mut connection = KafkaConnection::open(broker, Instant::now() + REQUEST_TIMEOUT).await?;
    begin_step(&mut connection);
    Ok(connection)
}

/// The size of all replicas of a broker.
pub(crate) async fn replica_bytes(broker: &Endpoint) -> Result<u64, ConnectionError> {
    Ok(describe_log_dirs(broker, None, Instant::now() + LOG_DIRS_TIMEOUT).await?.replica_bytes)
}
