//! Limits the speed at which replicas are moved from or to this broker, and removes the limit afterwards (KIP-73).
//!
//! Kafka throttles a replica if its topic lists it and its broker has a rate. Both are dynamic configurations, which
//! remain until they are deleted. Replicas that are in sync are never throttled.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext};
use crate::base::{Reason, ReportedError};
use crate::kafka::{
    ConfigResource, ConfigUpdate, ConfigValues, ConnectionError, KafkaConnection, NodeId, OngoingReassignment,
    OngoingReassignments, ReplicaAssignment, THROTTLE_RATE_KEYS, THROTTLED_REPLICAS_KEYS, TopicDescription,
    TopicReference,
};
use crate::operations::membership::throttled_replicas;
use crate::operations::properties::lasting_update;

/// By topic, each partition that is being moved with each of its new replicas.
type MovingReplicas = BTreeMap<String, BTreeSet<(i32, NodeId)>>;

/// What one agent has configured in Kafka.
#[derive(Debug, Default)]
pub(crate) struct ReplicationThrottle {
    state: ThrottleState,
    /// The topics whose lists may have the marker of an agent; `None` until the lists of all topics were read.
    marked_topics: Option<BTreeSet<String>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum ThrottleState {
    /// The agent has just started. It may have set a throttle before.
    #[default]
    Unknown,
    Removed,
    /// With the rate in bytes per second and the brokers that have it, if all of them have accepted it.
    InUse(Option<(u32, BTreeSet<NodeId>)>),
}

/// What to do with the rates of all brokers.
#[derive(Debug, PartialEq, Eq)]
enum RateChange {
    Keep,
    /// No request is sent, because the rates may be those of another tool.
    AssumeRemoved,
    Set(u32),
    Delete,
}

/// For one step of a drain or a rebalance. The longest reads all topics of the cluster, or their configurations.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// For one request, which a broker may forward to the controller.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Gives the next requests their own deadline, so that a slow step does not use up the time of the following ones.
pub(crate) fn begin_step(connection: &mut KafkaConnection) -> &mut KafkaConnection {
    connection.allow(STEP_TIMEOUT, REQUEST_TIMEOUT);
    connection
}

impl ReplicationThrottle {
    /// Whether [`Self::update`] may have something to do. Without a `rate`, a throttle of other tools is never changed.
    pub(crate) fn needs_update(&self, rate: Option<u32>, has_moves: bool) -> bool {
        match self.state {
            ThrottleState::Unknown => rate.is_some(),
            ThrottleState::Removed => rate.is_some() && has_moves,
            ThrottleState::InUse(_) => true,
        }
    }

    /// For the agent of a drained broker. Before it started, it may have removed the lists but not the rates.
    pub(crate) fn assume_in_use(&mut self) {
        if self.state == ThrottleState::Unknown {
            self.state = ThrottleState::InUse(None);
        }
    }

    /// Throttles the moves in progress and the `next` ones. Reads the lists from the node's own `broker`: those of all
    /// topics only at the first call and before the rates are removed. Changes go to the active controller, which accepts
    /// the configuration of every broker.
    pub(crate) async fn update(
        &mut self,
        context: &SidecarContext,
        endpoints: &ClusterEndpoints,
        broker: &mut KafkaConnection,
        next: &[ReplicaAssignment],
    ) -> Result<(), ConnectionError> {
        let (own_id, leader) = (context.channels.node_id, context.publisher.leader());
        let leader = endpoints.controllers.iter().find(|one| leader.is_some() && one.node_id == leader);
        let unknown = ReportedError::new(Reason::QuorumUnknown, "the leader of the quorum is unknown");
        let leader = leader.ok_or(ConnectionError::Other(unknown))?;
        let ongoing = begin_step(broker).reassignments_of(own_id).await?;
        // The agent may have been restarted during a rebalance. Its throttle remains until these moves have ended.
        if self.state == ThrottleState::Unknown && ongoing.values().any(|one| one.adding.contains(&own_id)) {
            return Ok(());
        }
        let mut moving = self.own_moves(own_id, &ongoing, next);
        let rate = context.controllers().throttle_rate().filter(|_| !moving.is_empty());
        if rate.is_none() {
            moving.clear();
        }
        let brokers = broker.describe_cluster().await?.iter().map(|one| one.node_id).collect();
        let names: Vec<String> = moving.keys().cloned().collect();
        let references: Vec<_> = names.iter().map(|name| TopicReference::Name(name)).collect();
        broker.read_topics(&references, |_, topic| add_present_replicas(&mut moving, &topic)).await?;

        let has_read_all = self.marked_topics.is_none();
        if has_read_all {
            self.marked_topics = Some(find_marked_topics(broker).await?);
        }
        let mut leader = KafkaConnection::open(&leader.endpoint, Instant::now() + REQUEST_TIMEOUT).await?;
        let changed = self.apply_lists(broker, &mut leader, own_id, &moving).await?;
        let marked = self.marked_topics.get_or_insert_default();
        if marked.is_empty() && rate.is_none() && !has_read_all && self.state != ThrottleState::Removed {
            // Another agent may have begun to move replicas. The broker may not have applied the changes yet.
            marked.extend(find_marked_topics(broker).await?.difference(&changed).cloned());
        }
        let has_markers = !marked.is_empty();
        self.apply_rates(begin_step(&mut leader), rate, brokers, has_markers).await?;
        leader.close().await;
        Ok(())
    }

    fn own_moves(&self, own_id: NodeId, ongoing: &OngoingReassignments, next: &[ReplicaAssignment]) -> MovingReplicas {
        let mut moving = MovingReplicas::new();
        let mut add = |topic: &str, partition: i32, replicas: &[NodeId]| {
            moving.entry(topic.to_owned()).or_default().extend(replicas.iter().map(|id| (partition, *id)));
        };
        // Any agent or tool may move replicas to this broker. They count as its own only if it has set the throttle.
        let may_add = matches!(self.state, ThrottleState::InUse(_));
        let is_own =
            |one: &OngoingReassignment| one.removing.contains(&own_id) || (may_add && one.adding.contains(&own_id));
        for ((topic, partition), one) in ongoing.iter().filter(|(_, one)| is_own(one)) {
            add(topic, *partition, &one.replicas);
        }
        next.iter().for_each(|one| add(&one.topic, one.partition, &one.replicas));
        moving
    }

    /// Makes the lists of the marked and the moving topics match `moving`. Returns the topics that it has changed.
    async fn apply_lists(
        &mut self,
        broker: &mut KafkaConnection,
        leader: &mut KafkaConnection,
        own_id: NodeId,
        moving: &MovingReplicas,
    ) -> Result<BTreeSet<String>, ConnectionError> {
        // Before the change, because it may be applied even if its request fails.
        let topics = self.marked_topics.get_or_insert_default();
        topics.extend(moving.keys().cloned());
        let mut lists = Vec::new();
        read_lists(broker, topics, |topic, values| lists.push((topic, values))).await?;
        let mut marked = BTreeSet::new();
        let mut changed = BTreeSet::new();
        let mut updates = Vec::new();
        let none = BTreeSet::new();
        for (topic, present) in &lists {
            let mut values = Vec::new();
            for key in THROTTLED_REPLICAS_KEYS {
                let present = present.get(key).map_or("", String::as_str);
                let planned = throttled_replicas::plan_throttle(present, own_id, moving.get(topic).unwrap_or(&none));
                if throttled_replicas::is_throttle_marked(planned.as_deref().unwrap_or(present)) {
                    marked.insert(topic.clone());
                }
                if let Some(list) = planned {
                    values.push((key, Some(list).filter(|list| !list.is_empty())));
                }
            }
            if !values.is_empty() {
                changed.insert(topic.clone());
                updates.push(ConfigUpdate { resource: ConfigResource::Topic(topic), values });
            }
        }
        if !updates.is_empty() && !matches!(self.state, ThrottleState::InUse(_)) {
            self.state = ThrottleState::InUse(None);
        }
        begin_step(leader).alter_configs(&updates).await?;
        self.marked_topics = Some(marked);
        Ok(changed)
    }

    /// `rate` is in bytes per second, and `brokers` are all registered ones.
    async fn apply_rates(
        &mut self,
        leader: &mut KafkaConnection,
        rate: Option<u32>,
        brokers: BTreeSet<NodeId>,
        has_markers: bool,
    ) -> Result<(), ConnectionError> {
        let wanted = match plan_rates(&self.state, rate, &brokers, has_markers) {
            RateChange::Keep => return Ok(()),
            RateChange::AssumeRemoved => {
                self.state = ThrottleState::Removed;
                return Ok(());
            }
            RateChange::Set(rate) => ThrottleState::InUse(Some((rate, brokers.clone()))),
            RateChange::Delete => ThrottleState::Removed,
        };

        self.state = ThrottleState::InUse(None);
        let values = Vec::from(THROTTLE_RATE_KEYS.map(|key| (key, rate.map(|rate| rate.to_string()))));
        let update = |broker| lasting_update(ConfigResource::Node(broker), values.clone());
        leader.alter_configs(&brokers.into_iter().map(update).collect::<Vec<_>>()).await?;
        self.state = wanted;
        Ok(())
    }
}

/// `has_markers` is whether the list of any topic has the marker of an agent.
fn plan_rates(state: &ThrottleState, rate: Option<u32>, brokers: &BTreeSet<NodeId>, has_markers: bool) -> RateChange {
    match (rate, state) {
        // Each value is a record in the metadata log, even if it is the same.
        (Some(rate), ThrottleState::InUse(Some((set, on)))) if rate == *set && brokers == on => RateChange::Keep,
        (Some(rate), ThrottleState::Unknown | ThrottleState::Removed | ThrottleState::InUse(_)) => {
            RateChange::Set(rate)
        }
        // The drain of another broker still needs the rates, and its agent removes them.
        (None, ThrottleState::InUse(_)) if has_markers => RateChange::Keep,
        (None, ThrottleState::InUse(_)) => RateChange::Delete,
        (None, ThrottleState::Removed) => RateChange::Keep,
        (None, ThrottleState::Unknown) => RateChange::AssumeRemoved,
    }
}

/// The topics of the cluster whose lists have the marker of any agent.
async fn find_marked_topics(broker: &mut KafkaConnection) -> Result<BTreeSet<String>, ConnectionError> {
    let mut all = BTreeSet::new();
    begin_step(broker).read_all_topics(|topic| all.extend([topic.name.clone()])).await?;
    let mut marked = BTreeSet::new();
    let add = |topic, lists: ConfigValues| {
        if lists.values().any(|list| throttled_replicas::is_throttle_marked(list)) {
            marked.insert(topic);
        }
    };
    read_lists(broker, &all, add).await?;
    Ok(marked)
}

async fn read_lists(
    broker: &mut KafkaConnection,
    topics: &BTreeSet<String>,
    add: impl FnMut(String, ConfigValues),
) -> Result<(), ConnectionError> {
    let resources: Vec<_> = topics.iter().map(|topic| ConfigResource::Topic(topic)).collect();
    begin_step(broker).read_configs(&resources, &THROTTLED_REPLICAS_KEYS, add).await
}

/// The leader of a partition is among its present replicas, and throttles only if it is listed itself.
fn add_present_replicas(moving: &mut MovingReplicas, topic: &TopicDescription) {
    let Some(entries) = moving.get_mut(&topic.name) else { return };
    for partition in &topic.partitions {
        if entries.iter().any(|(index, _)| *index == partition.index) {
            entries.extend(partition.replicas.iter().map(|broker| (partition.index, *broker)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_written_only_if_they_differ_and_are_ours() {
        use RateChange::{AssumeRemoved, Delete, Keep, Set};
        use ThrottleState::{InUse, Removed, Unknown};

        let brokers = |ids: &[&str]| BTreeSet::from_iter(ids.iter().map(|id| id.parse::<NodeId>().unwrap()));
        let set_on = |ids: &[&str]| InUse(Some((100, brokers(ids))));
        // The last two columns are the change without markers, and with them.
        for (state, rate, unmarked, marked) in [
            (Unknown, Some(100), Set(100), Set(100)),
            (Removed, Some(100), Set(100), Set(100)),
            (InUse(None), Some(100), Set(100), Set(100)),
            (set_on(&["1", "2"]), Some(100), Keep, Keep),
            (set_on(&["1", "2"]), Some(200), Set(200), Set(200)),
            (set_on(&["1"]), Some(100), Set(100), Set(100)),
            (Unknown, None, AssumeRemoved, AssumeRemoved),
            (Removed, None, Keep, Keep),
            (InUse(None), None, Delete, Keep),
            (set_on(&["1", "2"]), None, Delete, Keep),
        ] {
            let plan = |has_markers| plan_rates(&state, rate, &brokers(&["1", "2"]), has_markers);
            assert_eq!((plan(false), plan(true)), (unmarked, marked), "{state:?}, {rate:?}");
        }
    }
}
