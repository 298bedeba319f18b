//! The queries of `init` for a broker with an empty disk: its registration, its partitions and their leaders.
//!
//! This file does I/O.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::error_chain;
use crate::init::peers;
use crate::init::peers::{MAX_CONCURRENT, POLL_INTERVAL, Peer, RESPONSE_TIMEOUT};
use crate::kafka::{
    CLIENT_TIMEOUT, ConnectionError, Endpoint, KafkaConnection, ListedBroker, NodeId, TopicDescription,
};
use crate::program;
use crate::storage::{BrokerDiskObservation, LeaderResponse, LeaderUnknown, LostReplicas, PartitionsUnknown};

pub(crate) struct BrokerQuery<'a> {
    pub own_id: NodeId,
    /// The log directories of this node that are not empty.
    pub intact_dirs: Vec<PathBuf>,
    pub controllers: &'a [Peer],
    pub brokers: &'a [Peer],
    pub leader: Result<LeaderResponse<'a>, LeaderUnknown>,
}

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error("it has not applied the metadata up to high watermark {0}")]
    Outdated(i64),
    #[error("it does not confirm that this node may describe all topics")]
    TopicsHidden(#[source] ConnectionError),
}

/// Kafka fences a killed broker after `broker.session.timeout.ms`, 9 s by default. It could not register before.
const FENCING_TIMEOUT: Duration = Duration::from_secs(12);

/// The brokers from which the partitions are read, one after the other, until one returns all.
const MAX_SOURCES: usize = 2;

/// So that the message fits into the termination log of the container, which has 4096 bytes.
const MAX_CAUSES: usize = 4;

impl BrokerQuery<'_> {
    pub(crate) async fn observe(&self) -> BrokerDiskObservation {
        let registration = self.registration().await;
        let mut partitions = self.read_partitions().await;
        if let (Err(PartitionsUnknown(cause)), Some(Err(error))) = (&mut partitions, &registration) {
            cause.push_str(&format!("; the registration of this node is unknown: {}", error_chain(error)));
        }
        let mut observers = self.leader.iter().flat_map(|leader| &leader.info.observers);
        BrokerDiskObservation {
            has_other_brokers: !self.brokers.is_empty() || observers.any(|other| other.replica_id != self.own_id),
            quorum_leader: self.leader.clone().map(drop),
            is_unregistered: matches!(registration, Some(Ok(false))),
            partitions,
        }
    }

    /// Whether this node may be registered. `None` without a leader.
    async fn registration(&self) -> Option<Result<bool, ConnectionError>> {
        let leader_id = self.leader.as_ref().ok()?.leader_id;
        let leader = self.controllers.iter().find(|controller| controller.node_id == leader_id)?;
        Some(may_be_registered(leader.endpoint.as_ref().ok()?, self.own_id).await)
    }

    /// Reads from the brokers with the newest metadata.
    async fn read_partitions(&self) -> Result<LostReplicas, PartitionsUnknown> {
        let mut sources = Vec::new();
        let mut causes = Vec::new();
        for (broker, offset) in self.brokers.iter().zip(peers::applied_offsets(self.brokers).await) {
            match (&broker.endpoint, offset) {
                (Ok(endpoint), Ok(offset)) => sources.push((offset, broker.node_id, endpoint)),
                (Err(error), _) => causes.push(format!("broker {}: {error}", broker.node_id)),
                (_, Err(error)) => causes.push(format!("broker {}: {error}", broker.node_id)),
            }
        }
        sources.sort_by_key(|(offset, ..)| Reverse(*offset));
        for (_, source, endpoint) in sources.into_iter().take(MAX_SOURCES) {
            match self.read_from(source, endpoint).await {
                Ok(partitions) => return Ok(partitions),
                Err(error) => causes.insert(0, format!("broker {source}: {}", error_chain(&error))),
            }
        }
        causes.truncate(MAX_CAUSES);
        let cause = if causes.is_empty() { "the settings have no other broker".to_owned() } else { causes.join("; ") };
        Err(PartitionsUnknown(cause))
    }

    async fn read_from(&self, source: NodeId, endpoint: &Endpoint) -> Result<LostReplicas, ReadError> {
        let mut connection = peers::connect(endpoint).await?;
        connection.check_topics_visible().await.map_err(ReadError::TopicsHidden)?;
        let listed = self.wait_for_current_metadata(&mut connection).await?;
        let mut partitions = LostReplicas::new(self.own_id, source);
        connection.deadline = Instant::now() + CLIENT_TIMEOUT;
        let add_topic = |topic: &TopicDescription| {
            for partition in topic.partitions.iter().filter(|partition| partition.replicas.contains(&self.own_id)) {
                let name = format!("{}-{}", topic.name, partition.index);
                if !self.intact_dirs.iter().any(|dir| dir.join(&name).is_dir()) {
                    partitions.add(&name, partition);
                }
            }
        };
        connection.read_all_topics(add_topic).await?;
        connection.close().await;
        partitions.responding_leaders = responding_brokers(endpoint, &listed, &partitions.leaders()).await;
        Ok(partitions)
    }

    /// Waits until the broker has all records that the leader of the quorum has reported, and for a short time until
    /// this node is fenced. Returns the registered brokers.
    async fn wait_for_current_metadata(
        &self,
        connection: &mut KafkaConnection,
    ) -> Result<Vec<ListedBroker>, ReadError> {
        let Ok(leader) = &self.leader else { return Ok(Vec::new()) };
        // A new leader has no high watermark. No record is committed beyond the longest log.
        let longest_log = leader.info.voters.iter().filter_map(|voter| voter.log_end_offset).max();
        let high_watermark = leader.info.high_watermark.or(longest_log).unwrap_or(i64::MAX);
        let deadline = Instant::now() + FENCING_TIMEOUT;
        loop {
            connection.deadline = Instant::now() + RESPONSE_TIMEOUT;
            let applied = connection.api_versions().await?.finalized_features_epoch;
            let is_current = applied.is_some_and(|offset| offset.saturating_add(1) >= high_watermark);
            let listed = connection.describe_cluster().await?;
            let is_fenced = listed.iter().all(|broker| broker.node_id != self.own_id || broker.is_fenced);
            let is_late = Instant::now() >= deadline;
            if is_current && (is_fenced || is_late) {
                return Ok(listed);
            }
            if is_late {
                return Err(ReadError::Outdated(high_watermark));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// A new leader rejects the request until it has applied its log, so the request is repeated.
async fn may_be_registered(leader: &Endpoint, broker: NodeId) -> Result<bool, ConnectionError> {
    let mut connection = peers::connect(leader).await?;
    let mut registration = connection.may_be_registered(broker).await;
    while registration.as_ref().is_err_and(ConnectionError::is_not_controller) {
        sleep(POLL_INTERVAL).await;
        if Instant::now() >= connection.deadline {
            break;
        }
        registration = connection.may_be_registered(broker).await;
    }
    connection.close().await;
    registration
}

/// Those of `node_ids` that respond on the listener of `source`.
async fn responding_brokers(
    source: &Endpoint,
    listed: &[ListedBroker],
    node_ids: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let wanted = listed.iter().filter(|broker| node_ids.contains(&broker.node_id));
    let queries = wanted.filter_map(|broker| {
        let node_id = broker.node_id;
        let endpoint = source.at_address(&broker.address)?;
        Some(async move { peers::applied_offset(&endpoint).await.is_ok().then_some(node_id) })
    });
    program::run_concurrently(MAX_CONCURRENT, queries).await.into_iter().flatten().collect()
}
