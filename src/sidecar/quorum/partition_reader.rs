//! Reads the partitions of one broker, at a cost that does not depend on the size of the cluster.
//!
//! The broker's log directories name its topics. After the first read, only those are read again that the metadata log
//! names in a change. If that log cannot be followed, all of the broker's topics are read each time. The topics of the
//! whole cluster are read only to prove that a broker has no replica, or if the broker itself does not respond.
//!
//! A broker that is cut off from the controllers reports outdated partitions. So a broker is read from only after it has
//! applied the metadata up to the leader's high watermark.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::reporting::named;
use crate::base::{SteadyTime, error_chain};
use crate::kafka::{
    ConfigResource, ConfigValues, ConnectionError, Endpoint, KafkaConnection, ListedBroker, MIN_INSYNC_REPLICAS,
    NodeId, PartitionSet, THROTTLE_RATE_KEYS, THROTTLED_REPLICAS_KEYS, TopicReference,
};
use crate::program::run_concurrently;
use crate::quorum::{
    BrokerPartitions, IncomingReplicas, MeasuredSize, OwnTopicConfig, OwnTopics, ReplicationObservation, TopicCoverage,
};
use crate::sidecar::quorum::metadata_follower::{FollowOutcome, MetadataFollower, ObservedLeader};

pub struct PartitionReader {
    broker: NodeId,
    follower: MetadataFollower,
    topics: OwnTopics,
    listed: Vec<ListedBroker>,
    offline_log_dirs: Vec<String>,
    throttle_rates: Vec<String>,
    throttled_size: Option<MeasuredSize>,
    /// Whether any partition is reassigned, and those that get a replica on this broker; `None` if unknown.
    reassignments: Option<(bool, PartitionSet)>,
    incoming: Option<IncomingReplicas>,
    configs_marked_at: Option<Instant>,
    log_dirs_requested_at: Option<Instant>,
    details_requested_at: Option<Instant>,
    details_failure: Option<String>,
}

#[derive(Debug, Clone)]
pub struct PartitionQuery {
    pub own_broker: Option<Endpoint>,
    /// They are read from only if the own broker fails.
    pub peer_brokers: Vec<Endpoint>,
    pub leader: Option<ObservedLeader>,
    /// When the leader was queried.
    pub observed_at: SteadyTime,
    pub now: Instant,
    pub may_serve: bool,
    /// Also for a broker that seems fenced or frozen, until others confirm that.
    pub may_lead: bool,
    /// Whether the settings do not list the broker, so that it may be removed if it has no replica.
    pub is_removable: bool,
    pub is_stopping: bool,
    /// Added to each timeout, for a busy broker.
    pub extra_time: Duration,
}

#[derive(Debug)]
pub struct PartitionReport {
    pub partitions: BrokerPartitions,
    pub replication: ReplicationObservation,
    /// Why the throttle rates or the reassignments are unknown. No verdict depends on them.
    pub details_failure: Option<String>,
    /// Whether the next read needs only the changes.
    pub follows_changes: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum PartitionReadError {
    #[error("the agent has no certificate for the listener of the brokers")]
    NoEndpoint,
    #[error("{address} has not applied the metadata before offset {offset}")]
    MetadataOutdated { address: String, offset: i64 },
    #[error("the response has no valid {MIN_INSYNC_REPLICAS} for {}", named("a topic", .0))]
    MinIsrInvalid(String),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
}

/// For each broker, to connect and to apply the metadata. It learns of a new high watermark within 500 ms.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// For each request, and for all requests to one broker. A broker responds from memory.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// A broker creates a log some time after it has applied the metadata, so the first listing may lack a new topic.
const LOG_DIRS_INTERVAL: Duration = Duration::from_secs(60);
const LOG_DIRS_INTERVAL_WHILE_STOPPING: Duration = Duration::from_secs(2);

/// How old a configuration may be if the metadata log is not followed and no stop is announced. It costs the broker more
/// than the partitions of its topic.
const MAX_CONFIG_AGE: Duration = Duration::from_secs(60);

/// For the throttle rates and the reassignments. Half of the time after which they lead to a condition.
const DETAILS_INTERVAL: Duration = Duration::from_secs(30);

impl PartitionReader {
    pub fn new(broker: NodeId) -> Self {
        Self {
            broker,
            follower: MetadataFollower::default(),
            topics: OwnTopics::new(broker),
            listed: Vec::new(),
            offline_log_dirs: Vec::new(),
            throttle_rates: Vec::new(),
            throttled_size: None,
            reassignments: None,
            incoming: None,
            configs_marked_at: None,
            log_dirs_requested_at: None,
            details_requested_at: None,
            details_failure: None,
        }
    }

    /// Returns `None` for a broker whose topics are unknown, while neither a stop nor a removal depends on them.
    pub async fn read(&mut self, query: &PartitionQuery) -> Result<Option<PartitionReport>, PartitionReadError> {
        let outcome = self.mark_outdated(query).await;
        if self.topics.coverage == TopicCoverage::Unknown && !query.may_lead && !query.is_removable {
            return Ok(None);
        }
        if self.needs_broker(query) {
            self.update_from_any_broker(query).await?;
        }
        let replication = self.replication();
        self.topics.has_new_moves = false;
        Ok(Some(PartitionReport {
            partitions: self.topics.evaluate(&self.listed, query.observed_at),
            replication,
            details_failure: self.details_failure.clone(),
            follows_changes: outcome != FollowOutcome::Unavailable,
        }))
    }

    async fn mark_outdated(&mut self, query: &PartitionQuery) -> FollowOutcome {
        let topics = &mut self.topics;
        let outcome =
            self.follower.advance(query.leader.as_ref(), query.now, |change| topics.mark_change(change)).await;
        if outcome != FollowOutcome::Followed {
            topics.mark_partitions();
            let are_configs_old = is_due(self.configs_marked_at, MAX_CONFIG_AGE, query.now);
            if outcome == FollowOutcome::Restarted || query.is_stopping || are_configs_old {
                topics.mark_configs();
                self.configs_marked_at = Some(query.now);
            }
        }
        let interval = if query.is_stopping { LOG_DIRS_INTERVAL_WHILE_STOPPING } else { LOG_DIRS_INTERVAL };
        if query.may_serve && is_due(self.log_dirs_requested_at, interval, query.now) {
            topics.outdated.log_dirs = true;
        }
        if !query.may_serve {
            self.offline_log_dirs.clear();
        }
        outcome
    }

    fn needs_broker(&self, query: &PartitionQuery) -> bool {
        let outdated = &self.topics.outdated;
        !outdated.topics.is_empty()
            || outdated.brokers
            || (outdated.log_dirs && query.may_serve)
            || !self.topics.names_without_config().is_empty()
            || self.needs_all_topics(query)
            || self.needs_details(query)
    }

    fn needs_all_topics(&self, query: &PartitionQuery) -> bool {
        match self.topics.coverage {
            TopicCoverage::Unknown => true,
            TopicCoverage::LogDirs => query.is_removable && self.topics.is_empty(),
            TopicCoverage::Complete => false,
        }
    }

    /// A broker forwards the request for reassignments to the leader. That delays the verdict on a stop only if a throttle
    /// decides about it.
    fn needs_details(&self, query: &PartitionQuery) -> bool {
        let is_possible = query.may_serve && query.leader.is_some() && (!query.is_stopping || self.is_throttled());
        is_possible
            && is_due(self.details_requested_at, DETAILS_INTERVAL, query.now)
            && (self.topics.outdated.throttle_rates
                || self.needs_reassignments()
                || self.is_throttled()
                || !self.incoming_partitions().is_empty())
    }

    fn is_throttled(&self) -> bool {
        !self.throttle_rates.is_empty() && !self.topics.throttled_topics().is_empty()
    }

    /// Reassignments matter only as the explanation of a throttle or of a replica that is not in sync.
    fn needs_reassignments(&self) -> bool {
        if !self.topics.outdated.reassignments {
            return false;
        }
        let replication = self.replication();
        replication.has_throttle() || !replication.out_of_sync.is_empty()
    }

    /// Each broker has deadlines of its own, and continues where the one before has failed. The error is the first one.
    async fn update_from_any_broker(&mut self, query: &PartitionQuery) -> Result<(), PartitionReadError> {
        let mut sources: Vec<(&Endpoint, bool)> = query.peer_brokers.iter().map(|peer| (peer, false)).collect();
        if let Some(own) = &query.own_broker {
            sources.insert(if query.may_serve { 0 } else { sources.len() }, (own, true));
        }
        let offset = match &query.leader {
            Some(leader) => leader.high_watermark,
            None => newest_offset(sources.iter().map(|(endpoint, _)| (*endpoint).clone()).collect()).await,
        };
        let mut first_error = None;
        for (endpoint, is_own) in sources {
            let Err(error) = self.update_from(endpoint, is_own, offset, query).await else { return Ok(()) };
            // All brokers have the same ACLs.
            if error.is_denial() {
                return Err(error);
            }
            first_error.get_or_insert(error);
        }
        Err(first_error.unwrap_or(PartitionReadError::NoEndpoint))
    }

    async fn update_from(
        &mut self,
        endpoint: &Endpoint,
        is_own: bool,
        offset: i64,
        query: &PartitionQuery,
    ) -> Result<(), PartitionReadError> {
        let mut connection = connect_at_offset(endpoint, offset, query.extra_time).await?;
        if self.topics.outdated.brokers {
            self.listed = connection.describe_cluster().await?;
            self.topics.outdated.brokers = false;
        }
        let outdated: Vec<_> = self.topics.outdated.topics.iter().copied().map(TopicReference::Id).collect();
        connection.read_topics(&outdated, |id, topic| self.topics.set_topic(id, topic)).await?;
        self.topics.remove_outdated_topics();
        if is_own && (self.topics.outdated.log_dirs || self.topics.coverage == TopicCoverage::Unknown) {
            self.add_topics_of_log_dirs(&mut connection).await?;
        }
        if self.topics.outdated.log_dirs && query.may_serve {
            // Also if the own broker has failed, so that it delays only one read in each interval.
            self.topics.outdated.log_dirs = false;
            self.log_dirs_requested_at = Some(query.now);
        }
        if self.needs_all_topics(query) {
            self.add_topics_of_cluster(&mut connection).await?;
        }
        self.update_configs(&mut connection).await?;
        if self.needs_details(query) {
            self.details_requested_at = Some(query.now);
            if is_own {
                let details = self.update_details(&mut connection).await;
                let sizes = self.measure_replicas(&mut connection, query.observed_at).await;
                self.details_failure = details.and(sizes).err().map(|error| error_chain(&error));
            }
        }
        connection.close().await;
        Ok(())
    }

    /// Kafka rejects a request that names a topic which the principal may not describe, so none is missed.
    async fn add_topics_of_log_dirs(&mut self, own: &mut KafkaConnection) -> Result<(), ConnectionError> {
        let log_dirs = own.log_dirs(None).await?;
        self.offline_log_dirs = log_dirs.offline;
        self.add_topics(own, log_dirs.topics).await?;
        self.topics.coverage = self.topics.coverage.max(TopicCoverage::LogDirs);
        Ok(())
    }

    async fn add_topics_of_cluster(&mut self, connection: &mut KafkaConnection) -> Result<(), ConnectionError> {
        let mut names = BTreeSet::new();
        let broker = self.broker;
        connection
            .read_all_topics(|topic| {
                if topic.partitions.iter().any(|partition| partition.replicas.contains(&broker)) {
                    names.insert(topic.name.clone());
                }
            })
            .await?;
        self.add_topics(connection, names).await?;
        self.topics.coverage = TopicCoverage::Complete;
        Ok(())
    }

    /// Reads those of `names` that are not known yet.
    async fn add_topics(
        &mut self,
        connection: &mut KafkaConnection,
        mut names: BTreeSet<String>,
    ) -> Result<(), ConnectionError> {
        for known in self.topics.names() {
            names.remove(known);
        }
        let names: Vec<_> = names.iter().map(|name| TopicReference::Name(name)).collect();
        connection.read_topics(&names, |id, topic| self.topics.set_topic(id, topic)).await
    }

    async fn update_configs(&mut self, connection: &mut KafkaConnection) -> Result<(), PartitionReadError> {
        let names = self.topics.names_without_config();
        let resources: Vec<_> = names.iter().map(|name| ConfigResource::Topic(name)).collect();
        let [leader_key, follower_key] = THROTTLED_REPLICAS_KEYS;
        let mut configs = Vec::new();
        let keys = [MIN_INSYNC_REPLICAS, leader_key, follower_key];
        connection.read_configs(&resources, &keys, |name, values| configs.push((name, topic_config(&values)))).await?;
        let mut valid = Vec::new();
        for (name, config) in configs {
            let Some(config) = config else { return Err(PartitionReadError::MinIsrInvalid(name)) };
            valid.push((name, config));
        }
        self.topics.set_configs(valid);
        Ok(())
    }

    async fn update_details(&mut self, own: &mut KafkaConnection) -> Result<(), ConnectionError> {
        // Each of the two requests needs another permission, so a rejection of one does not prevent the other.
        let rates = if self.topics.outdated.throttle_rates { self.update_throttle_rates(own).await } else { Ok(()) };
        if rates.as_ref().is_err_and(|error| !error.is_rejection()) || !self.needs_reassignments() {
            return rates;
        }
        let broker = self.broker;
        let has_any = AtomicBool::new(false);
        let is_own = |_: &str, _, replicas: &[NodeId]| {
            has_any.store(true, Ordering::Relaxed);
            replicas.contains(&broker)
        };
        self.reassignments = None;
        let ongoing = own.list_reassignments(&is_own).await?;
        let added = ongoing.into_iter().filter(|(_, reassignment)| reassignment.adding.contains(&broker));
        self.reassignments = Some((has_any.load(Ordering::Relaxed), added.map(|(partition, _)| partition).collect()));
        self.topics.outdated.reassignments = false;
        rates
    }

    /// The new replicas of reassignments that are not in sync yet.
    fn incoming_partitions(&self) -> PartitionSet {
        match &self.reassignments {
            Some((_, added)) if !added.is_empty() => added.intersection(&self.topics.out_of_sync()).cloned().collect(),
            Some(_) | None => PartitionSet::new(),
        }
    }

    async fn measure_replicas(&mut self, own: &mut KafkaConnection, at: SteadyTime) -> Result<(), ConnectionError> {
        self.incoming = None;
        let partitions = self.incoming_partitions();
        if !partitions.is_empty() {
            let bytes = own.log_dirs(Some(&partitions)).await?.replica_bytes;
            self.incoming = Some(IncomingReplicas { partitions, bytes, measured_at: at });
        }

        self.throttled_size = None;
        if self.is_throttled() {
            let bytes = own.log_dirs(Some(&self.topics.throttled_partitions())).await?.replica_bytes;
            self.throttled_size = Some(MeasuredSize { bytes, at });
        }
        Ok(())
    }

    async fn update_throttle_rates(&mut self, own: &mut KafkaConnection) -> Result<(), ConnectionError> {
        let mut values = ConfigValues::new();
        own.read_configs(&[ConfigResource::Node(self.broker)], &THROTTLE_RATE_KEYS, |_, found| values = found).await?;
        // The default, which some releases report, is the largest number.
        values.retain(|_, rate| rate.parse() != Ok(i64::MAX));
        self.throttle_rates = values.iter().map(|(key, rate)| format!("{key}={rate}")).collect();
        self.topics.outdated.throttle_rates = false;
        Ok(())
    }

    fn replication(&self) -> ReplicationObservation {
        let mut out_of_sync = self.topics.out_of_sync();
        if let Some((_, added)) = &self.reassignments {
            out_of_sync.retain(|partition| !added.contains(partition));
        }
        ReplicationObservation {
            offline_log_dirs: self.offline_log_dirs.clone(),
            out_of_sync,
            throttled_topics: self.topics.throttled_topics(),
            throttle_rates: self.throttle_rates.clone(),
            throttled_size: if self.is_throttled() { self.throttled_size } else { None },
            may_have_moves: self.topics.has_new_moves
                || self.reassignments.as_ref().is_none_or(|(has_any, _)| *has_any),
            incoming: self.incoming.clone().filter(|incoming| incoming.partitions == self.incoming_partitions()),
        }
    }
}

impl PartitionReadError {
    /// Whether Kafka's authorizer has denied a request.
    pub fn is_denial(&self) -> bool {
        matches!(self, Self::Connection(error) if error.is_denial())
    }
}

/// Connects to a broker, and waits until it has applied all records before `offset`.
async fn connect_at_offset(
    endpoint: &Endpoint,
    offset: i64,
    extra_time: Duration,
) -> Result<KafkaConnection, PartitionReadError> {
    let deadline = Instant::now() + CONNECT_TIMEOUT + extra_time;
    let mut connection = KafkaConnection::open(endpoint, deadline).await?;
    while next_offset(&mut connection).await? < offset {
        if Instant::now() + 2 * POLL_INTERVAL >= deadline {
            return Err(PartitionReadError::MetadataOutdated { address: endpoint.address.clone(), offset });
        }
        sleep(POLL_INTERVAL).await;
    }
    connection.allow(READ_TIMEOUT + extra_time, REQUEST_TIMEOUT + extra_time);
    Ok(connection)
}

/// Without a leader, the broker with the newest metadata counts. One that fails here fails again, with its error, when
/// it is read from.
async fn newest_offset(brokers: Vec<Endpoint>) -> i64 {
    let count = brokers.len();
    let queries = brokers.into_iter().map(|endpoint| async move {
        let mut connection = KafkaConnection::open(&endpoint, Instant::now() + CONNECT_TIMEOUT).await?;
        let offset = next_offset(&mut connection).await;
        connection.close().await;
        offset
    });
    // A broker that has applied nothing reports no topics.
    run_concurrently(count, queries).await.into_iter().flatten().fold(1, i64::max)
}

/// The offset of the first record of the metadata log that the broker has not applied.
async fn next_offset(broker: &mut KafkaConnection) -> Result<i64, ConnectionError> {
    Ok(broker.api_versions().await?.finalized_features_epoch.map_or(0, |applied| applied.saturating_add(1)))
}

fn topic_config(values: &ConfigValues) -> Option<OwnTopicConfig> {
    let has_list = |key: &&str| values.get(*key).is_some_and(|list| !list.is_empty());
    Some(OwnTopicConfig {
        min_insync_replicas: values.get(MIN_INSYNC_REPLICAS)?.parse().ok()?,
        has_throttled_replicas: THROTTLED_REPLICAS_KEYS.iter().any(has_list),
    })
}

fn is_due(last_at: Option<Instant>, interval: Duration, now: Instant) -> bool {
    last_at.is_none_or(|at| now.duration_since(at) >= interval)
}
