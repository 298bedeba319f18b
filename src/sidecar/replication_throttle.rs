//! Limits the speed at which replicas are moved from or to this broker, and removes the limit afterwards (KIP-73).
//!
//! Kafka throttles a replica if its topic lists it and its broker has a rate. Both are dynamic configurations, which
//! remain until they are deleted. Replicas that are in sync are never throttled.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::configs::ConfigResource;
use crate::kafka::connection_error::ConnectionError;
use crate::kafka::io::KafkaConnection;
use crate::kafka::node_id::NodeId;
use crate::kafka::reassignments::{OngoingReassignment, ReplicaAssignment};
use crate::kafka::topics::TopicDescription;
use crate::membership::throttled_replicas;
use crate::pki::reported_error::ReportedError;
use crate::reason::Reason;
use crate::sidecar::cluster_queries::{ClusterEndpoints, read_topics};
use crate::sidecar::context::SidecarContext;

/// By topic, each partition that is being moved with each of its new replicas.
type MovingReplicas = BTreeMap<String, BTreeSet<(i32, NodeId)>>;

/// What one agent has configured in Kafka.
#[derive(Debug, Default, PartialEq, Eq)]
pub enum ReplicationThrottle {
    /// The agent has just started. It may have set a throttle before.
    #[default]
    Unknown,
    Removed,
    /// With the rate in bytes per second and the brokers that have it, if all of them have accepted it.
    InUse(Option<(u32, BTreeSet<NodeId>)>),
}

const LIST_KEYS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

const RATE_KEYS: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

impl ReplicationThrottle {
    /// Whether [`Self::update`] may have something to do. Without a `rate`, a throttle of other tools is never changed.
    pub fn needs_update(&self, rate: Option<u32>, has_moves: bool) -> bool {
        match self {
            Self::Unknown => rate.is_some(),
            Self::Removed => rate.is_some() && has_moves,
            Self::InUse(_) => true,
        }
    }

    /// For the agent of a drained broker. Before it started, it may have removed the lists but not the rates.
    pub fn assume_in_use(&mut self) {
        if *self == Self::Unknown {
            *self = Self::InUse(None);
        }
    }

    /// Throttles the moves in progress and the `next` ones. Reads the lists of all topics from the node's own `broker`.
    /// Changes go to the active controller, which accepts the configuration of every broker.
    pub async fn update(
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
        let mut moving = MovingReplicas::new();
        let mut add = |topic: &str, partition: i32, replicas: &[NodeId]| {
            moving.entry(topic.to_owned()).or_default().extend(replicas.iter().map(|id| (partition, *id)));
        };
        let ongoing = broker.reassignments_of(own_id).await?;
        // The agent may have been restarted during a rebalance. Its throttle remains until these moves have ended.
        if *self == Self::Unknown && ongoing.values().any(|one| one.adding.contains(&own_id)) {
            return Ok(());
        }
        // Any agent or tool may move replicas to this broker. They count as its own only if it has set the throttle.
        let may_add = matches!(self, Self::InUse(_));
        let is_own =
            |one: &OngoingReassignment| one.removing.contains(&own_id) || (may_add && one.adding.contains(&own_id));
        for ((topic, partition), one) in ongoing.iter().filter(|(_, one)| is_own(one)) {
            add(topic, *partition, &one.replicas);
        }
        next.iter().for_each(|one| add(&one.topic, one.partition, &one.replicas));
        let brokers = broker.describe_cluster().await?.iter().map(|one| one.node_id).collect();
        let rate = context.controllers().throttle_rate().filter(|_| !moving.is_empty());
        if rate.is_none() {
            moving.clear();
        }
        let mut leader = KafkaConnection::open(&leader.endpoint, broker.deadline).await?;
        let mut has_markers = false;
        read_topics(broker, async |broker, page| {
            page.topics.iter().for_each(|topic| add_present_replicas(&mut moving, topic));
            let names: Vec<&str> = page.topics.iter().map(|topic| topic.name.as_str()).collect();
            for key in LIST_KEYS {
                for (topic, present) in broker.topic_configs(&names, key, |list| Ok(list.to_owned())).await? {
                    let none = BTreeSet::new();
                    let changed = throttled_replicas::plan(&present, own_id, moving.get(&topic).unwrap_or(&none));
                    has_markers |= throttled_replicas::is_marked(changed.as_ref().unwrap_or(&present));
                    let Some(list) = changed else { continue };
                    if !matches!(self, Self::InUse(_)) {
                        *self = Self::InUse(None);
                    }
                    let list = Some(list.as_str()).filter(|list| !list.is_empty());
                    leader.alter_config(ConfigResource::Topic(&topic), key, list).await?;
                }
            }
            Ok(())
        })
        .await?;
        self.apply_rates(&mut leader, rate, brokers, has_markers).await?;
        leader.close().await;
        Ok(())
    }

    /// `rate` is in bytes per second, and `brokers` are all registered ones.
    async fn apply_rates(
        &mut self,
        leader: &mut KafkaConnection,
        rate: Option<u32>,
        brokers: BTreeSet<NodeId>,
        has_markers: bool,
    ) -> Result<(), ConnectionError> {
        let wanted = match (rate, &*self) {
            (Some(rate), _) => Self::InUse(Some((rate, brokers.clone()))),
            // The drain of another broker still needs the rates, and its agent removes them.
            (None, Self::InUse(_)) if has_markers => return Ok(()),
            (None, Self::InUse(_) | Self::Removed) => Self::Removed,
            (None, Self::Unknown) => {
                *self = Self::Removed;
                return Ok(());
            }
        };
        // Each request is a record in the metadata log, even if the value is the same.
        if *self != wanted {
            *self = Self::InUse(None);
            let rate = rate.map(|rate| rate.to_string());
            for (broker, key) in brokers.into_iter().flat_map(|broker| RATE_KEYS.map(|key| (broker, key))) {
                leader.alter_config(ConfigResource::Node(broker), key, rate.as_deref()).await?;
            }
            *self = wanted;
        }
        Ok(())
    }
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
