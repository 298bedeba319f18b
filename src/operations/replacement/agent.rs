//! Queries Kafka for `kubectl kraftlet replace`: which nodes have the data of one node now.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::ClusterEndpoints;
use crate::base::{Reason, ReportedError};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, ListedBroker, NodeId, QuorumInfo, TopicDescription};
use crate::operations::replacement::copies::{CopyQuery, CopyReport, MetadataCopies, PartitionCopies};
use crate::program;

/// A busy JVM may need seconds for a handshake.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

/// For the requests before and after the read of all topics.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// A node that runs fetches twice a second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The leader itself treats a voter as gone after 2 s without a fetch (`controller.quorum.fetch.timeout.ms`).
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Each connection has the buffers of TLS, and a sidecar has little memory.
const MAX_CONCURRENT: usize = 32;

/// The error is retryable, and another agent may succeed.
pub(crate) async fn read_copies(endpoints: &ClusterEndpoints, query: &CopyQuery) -> Result<CopyReport, ReportedError> {
    let queries =
        endpoints.controllers.iter().map(|controller| watch_voters(controller.endpoint.clone(), query.clone()));
    let leaders = program::run_concurrently(MAX_CONCURRENT, queries).await.into_iter().flatten();
    let Some((quorum, metadata)) = leaders.max_by_key(|(quorum, _)| quorum.leader_epoch) else {
        return Err(ReportedError::retryable(Reason::QuorumLeaderless, "no controller responds as the leader"));
    };
    let Some(high_watermark) = quorum.high_watermark else {
        return Err(ReportedError::retryable(Reason::QuorumUnknown, "the leader has not committed a record yet"));
    };
    if !query.is_broker {
        return Ok(CopyReport { metadata, partitions: None });
    }
    let unknown = |message| ReportedError::retryable(Reason::IsrNotObserved, message);
    let broker = endpoints.own_broker.as_ref().ok_or_else(|| unknown("this node has no broker"))?;
    match read_partitions(broker, query, high_watermark).await {
        Ok(Some(partitions)) => Ok(CopyReport { metadata, partitions: Some(partitions) }),
        Ok(None) => Err(unknown("the broker has not applied all committed metadata")),
        Err(error) => Err(unknown("the broker has not returned all partitions").with_source(&error)),
    }
}

/// The last response of a leader, and what its responses show. `None` unless this controller leads all the time.
async fn watch_voters(controller: Endpoint, query: CopyQuery) -> Option<(QuorumInfo, MetadataCopies)> {
    let mut connection = KafkaConnection::open(&controller, Instant::now() + RESPONSE_TIMEOUT).await.ok()?;
    let first = connection.describe_quorum().await.ok()?;
    let deadline = Instant::now() + FETCH_TIMEOUT;
    let mut copies = MetadataCopies::default();
    loop {
        sleep(POLL_INTERVAL).await;
        connection.deadline = Instant::now() + RESPONSE_TIMEOUT;
        let latest =
            connection.describe_quorum().await.ok().filter(|latest| latest.leader_epoch == first.leader_epoch)?;
        copies.add(&query, &first, &latest);
        if (copies.is_node_fetching && copies.holders == copies.voters) || Instant::now() >= deadline {
            connection.close().await;
            return Some((latest, copies));
        }
    }
}

/// `None` if the metadata of the broker does not reach `high_watermark`: it could list outdated in-sync replicas.
async fn read_partitions(
    broker: &Endpoint,
    query: &CopyQuery,
    high_watermark: i64,
) -> Result<Option<PartitionCopies>, ConnectionError> {
    let mut connection = KafkaConnection::open(broker, Instant::now() + RESPONSE_TIMEOUT).await?;
    let deadline = Instant::now() + FETCH_TIMEOUT;
    connection.deadline = deadline + RESPONSE_TIMEOUT;
    // A broker reports the offset of its last applied record as the epoch of the features.
    while connection.api_versions().await?.finalized_features_epoch < Some(high_watermark.saturating_sub(1)) {
        if Instant::now() >= deadline {
            return Ok(None);
        }
        sleep(POLL_INTERVAL).await;
    }
    let mut unfenced = connection.describe_cluster().await?;
    unfenced.retain(|listed| !listed.is_fenced);
    let is_node_unfenced = unfenced.iter().any(|listed| listed.node_id == query.node_id);
    let responding = responding_brokers(broker, unfenced).await;
    let mut copies = PartitionCopies { is_node_unfenced, ..PartitionCopies::default() };
    let add_topic = |topic: &TopicDescription| {
        topic.partitions.iter().for_each(|partition| copies.add(query, &responding, &topic.name, partition));
    };
    connection.deadline = Instant::now() + READ_TIMEOUT;
    connection.read_all_topics(add_topic).await?;
    connection.close().await;
    Ok(Some(copies))
}

/// Those of `brokers` that respond on the listener of `source`.
async fn responding_brokers(source: &Endpoint, brokers: Vec<ListedBroker>) -> BTreeSet<NodeId> {
    let queries = brokers.into_iter().map(|broker| {
        let endpoint = source.at_address(&broker.address);
        async move {
            let mut connection = KafkaConnection::open(&endpoint?, Instant::now() + RESPONSE_TIMEOUT).await.ok()?;
            connection.api_versions().await.ok()?;
            connection.close().await;
            Some(broker.node_id)
        }
    });
    program::run_concurrently(MAX_CONCURRENT, queries).await.into_iter().flatten().collect()
}
