//! Executes one step towards the declared replication factor of a topic.
//!
//! Each agent adds only replicas on its own broker, so that the throttle has one owner, as in a rebalance. A removal copies
//! nothing, so any agent makes all that are safe.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use tokio::time::sleep;

use crate::agent::{SidecarContext, peer_snapshots};
use crate::agent_api::{FactorMode, FactorOrder};
use crate::base::reporting::{named, pluralize};
use crate::base::{Reason, error_chain};
use crate::health::{OrderResult, OrderState};
use crate::kafka::{
    ConfigResource, ConfigValues, ConnectionError, Endpoint, KafkaConnection, ListedBroker, MIN_INSYNC_REPLICAS,
    ReplicaAssignment, ReplicaCount, TopicReference,
};
use crate::operations::membership::agent::replica_mover::{METADATA_DELAY, ReplicaMover, connect};
use crate::operations::membership::portion::{MAX_MOVES, fitting_moves};
use crate::operations::membership::replication_factor::{Racks, plan_factor};

/// A step that is not taken.
enum FactorError {
    Refused(String),
    /// It may succeed later.
    Failed(String),
}

impl ReplicaMover {
    pub(super) async fn change_factor(&mut self, own: &Endpoint, order: &FactorOrder) -> OrderResult {
        let subject = named("topic", &order.topic);
        match self.step_to_factor(own, order).await {
            Ok((reason, message)) => (OrderState::Done, reason, format!("{subject} {message}")),
            Err(FactorError::Refused(cause)) => {
                (OrderState::Refused, Reason::RebalanceBlocked, format!("{subject}: {cause}"))
            }
            Err(FactorError::Failed(cause)) => {
                (OrderState::Failed, Reason::RebalanceBlocked, format!("{subject}: {cause}"))
            }
        }
    }

    /// Returns what was left to do before this step.
    async fn step_to_factor(&mut self, own: &Endpoint, order: &FactorOrder) -> Result<(Reason, String), FactorError> {
        let factor = declared_factor(&self.context, &order.topic).await?;
        let mut connection = connect(own).await?;
        let listed = connection.describe_cluster().await?;
        let racks = racks(&self.context, &listed)?;
        if factor > racks.len() {
            return Err(FactorError::Refused(format!(
                "{factor} replicas need more than the {} brokers that the cluster has: add brokers, or lower \
                 replicationFactor",
                racks.len()
            )));
        }

        let ongoing = connection.list_reassignments(&|topic, _, _| topic == order.topic).await?;
        sleep(METADATA_DELAY).await;
        let mut found = None;
        connection.read_topics(&[TopicReference::Name(&order.topic)], |_, topic| found = Some(topic)).await?;
        let topic = found.ok_or_else(|| FactorError::Refused("it does not exist".to_owned()))?;
        let mut plan =
            plan_factor(&topic, factor, &racks, &BTreeSet::from_iter(ongoing.keys().map(|(_, index)| *index)));
        let remaining = plan.remaining();

        if plan.has_surplus && order.mode == FactorMode::Raise {
            let advice =
                format!("a replication factor of {factor} deletes replicas: run the command again with --confirm");
            return Err(FactorError::Refused(advice));
        }
        check_minimum(&mut connection, &order.topic, &plan.additions).await?;
        if order.mode != FactorMode::Check {
            plan.removals.truncate(MAX_MOVES);
            if !plan.removals.is_empty() {
                connection.reassign_partitions(&plan.removals, ReplicaCount::MayChange).await?;
            }
            let own_id = self.context.channels.node_id;
            if !ongoing.values().any(|one| one.adding.contains(&own_id)) {
                self.add_own_replicas(&mut connection, own, &listed, plan.additions).await?;
            }
        }
        connection.close().await;
        if remaining == 0 {
            return Ok((Reason::BrokerRebalanced, format!("has {factor} replicas")));
        }
        let effect = if plan.has_surplus { ", which deletes replicas" } else { "" };
        Ok((
            Reason::BrokerRebalancing,
            format!("has {} left to change to {factor} replicas{effect}", pluralize(remaining, "partition")),
        ))
    }

    async fn add_own_replicas(
        &mut self,
        connection: &mut KafkaConnection,
        own: &Endpoint,
        listed: &[ListedBroker],
        mut moves: Vec<ReplicaAssignment>,
    ) -> Result<(), FactorError> {
        let broker = self.context.channels.node_id;
        moves.retain(|one| one.replicas.last() == Some(&broker));
        moves.truncate(MAX_MOVES);

        let partitions = moves.iter().map(|one| (one.topic.clone(), one.partition)).collect();
        let space = self.disk_space(own, listed, partitions).await?;
        let error = if space.failure.is_some() { FactorError::Failed } else { FactorError::Refused };
        let mut moves =
            fitting_moves(moves, broker, space).map_err(|cause| error(format!("broker {broker}: {cause}")))?;
        let has_moves = !moves.is_empty();
        Ok(self.start_moves(connection, &mut moves, has_moves, ReplicaCount::MayChange).await?)
    }
}

/// Kafka needs at most as many replicas in sync as a partition has, and a new one counts at once (`Partition.effectiveMinIsr`).
/// So a partition with fewer than `min.insync.replicas` would take no writes until the copy has ended.
async fn check_minimum(
    connection: &mut KafkaConnection,
    topic: &str,
    additions: &[ReplicaAssignment],
) -> Result<(), FactorError> {
    let Some(present) = additions.iter().map(|one| one.replicas.len() - 1).min() else { return Ok(()) };
    let mut minimum = None;
    let read =
        |_, values: ConfigValues| minimum = values.get(MIN_INSYNC_REPLICAS).and_then(|text| text.parse::<usize>().ok());
    connection.read_configs(&[ConfigResource::Topic(topic)], &[MIN_INSYNC_REPLICAS], read).await?;

    let minimum = minimum.ok_or_else(|| FactorError::Failed(format!("its {MIN_INSYNC_REPLICAS} is unknown")))?;
    if present >= minimum {
        return Ok(());
    }
    Err(FactorError::Refused(format!(
        "with {MIN_INSYNC_REPLICAS} {minimum}, writes would fail until the new replicas are in sync. Declare \
         {MIN_INSYNC_REPLICAS}: {present} for the topic first, and remove that config afterwards"
    )))
}

/// An agent with older settings could undo the changes of the others.
async fn declared_factor(context: &SidecarContext, topic: &str) -> Result<usize, FactorError> {
    let topics = context
        .state
        .topics
        .borrow()
        .clone()
        .ok_or(FactorError::Failed("the agent refuses its settings".to_owned()))?;
    let brokers = context.controllers().node_config.brokers.clone();
    let revisions =
        peer_snapshots(context, &brokers, |_, snapshot| snapshot?.declarations.get("topics")?.revision).await;
    if revisions.iter().flatten().any(|revision| *revision != topics.revision) {
        return Err(FactorError::Failed("the brokers do not all have the same settings yet".to_owned()));
    }

    let entry = topics.valid().find(|entry| entry.name == topic);
    let factor = entry.and_then(|entry| usize::try_from(entry.replication_factor?).ok());
    factor.ok_or_else(|| FactorError::Refused("the settings declare no replicationFactor for it".to_owned()))
}

/// Without all brokers, the replicas could end up in fewer racks.
fn racks(context: &SidecarContext, listed: &[ListedBroker]) -> Result<Racks, FactorError> {
    let rack = |id| {
        let running = listed.iter().find(|one| one.node_id == id && !one.is_fenced);
        running
            .map(|broker| (id, broker.rack.clone()))
            .ok_or_else(|| FactorError::Failed(format!("broker {id} is down")))
    };
    context.controllers().node_config.brokers.iter().copied().map(rack).collect()
}

impl From<ConnectionError> for FactorError {
    fn from(error: ConnectionError) -> Self {
        Self::Failed(error_chain(&error))
    }
}
