//! One reading: the groups and their offsets from this node's broker, and then the high watermarks from the leaders.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::base::{HasReason, Reason, error_chain, steady_now};
use crate::health::LagReading;
use crate::kafka::{
    ByGroup, CommittedOffsets, ConnectionError, Endpoint, GroupProtocol, KafkaConnection, NodeId, OFFSETS_PER_REQUEST,
    TopicDescription, TopicReference,
};
use crate::operations::lag::tally::{HighWatermarks, LagTally};
use crate::program::run_concurrently;

struct LagReader<'a> {
    own_broker: &'a Endpoint,
    connection: KafkaConnection,
    /// Without those that have failed in this reading.
    brokers: BTreeMap<NodeId, Endpoint>,
    groups_per_request: usize,
}

/// The name of a topic, and an index.
type PartitionId = (Arc<str>, i32);

/// For a connection or a request, and for all requests to one leader.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The groups that are left after this time count as unreadable.
const MAX_DURATION: Duration = Duration::from_secs(20);

const MAX_GROUPS_PER_REQUEST: usize = 100;

/// So many committed offsets are held until their high watermarks are read. They take a few megabytes.
const OFFSETS_PER_ROUND: usize = 50_000;

/// The name of a topic and its samples take as much memory as this number of offsets.
const OFFSETS_PER_TOPIC: usize = 20;

/// Each has a response of up to 1 MiB in memory.
const MAX_CONCURRENT_LEADERS: usize = 8;

/// Fails if `own_broker` does. A leader that fails only makes the groups of its partitions unreadable.
pub(super) async fn read(own_broker: &Endpoint) -> Result<LagReading, ConnectionError> {
    let began_at = steady_now();
    let began = Instant::now();
    let mut reader = LagReader::open(own_broker).await?;
    let mut tally = LagTally::default();
    reader.connection.list_groups(|name, protocol| tally.add_group(name, protocol)).await?;
    let groups = tally.groups();

    for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
        let mut left = Vec::from_iter(groups.iter().filter(|(_, of)| *of == protocol).map(|(name, _)| &**name));
        // Half of the time is kept for the offsets.
        while !left.is_empty() && began.elapsed() < MAX_DURATION / 2 {
            let request =
                async |kafka: &mut KafkaConnection, names: &[&str]| kafka.count_members(protocol, names).await;
            tally.add_members(reader.read_next(&mut left, request).await?);
        }
    }

    let mut left = Vec::from_iter(groups.iter().map(|(name, _)| &**name));
    let mut committed = Vec::new();
    while !left.is_empty() && began.elapsed() < MAX_DURATION {
        let request = async |kafka: &mut KafkaConnection, names: &[&str]| kafka.committed_offsets(names).await;
        committed.extend(reader.read_next(&mut left, request).await?);
        if topics_of(&committed).map(|topic| OFFSETS_PER_TOPIC + topic.partitions.len()).sum::<usize>()
            >= OFFSETS_PER_ROUND
        {
            reader.add_lags(mem::take(&mut committed), &mut tally).await?;
        }
    }
    reader.add_lags(committed, &mut tally).await?;

    reader.connection.close().await;
    Ok(tally.finish(began_at, began.elapsed()))
}

impl<'a> LagReader<'a> {
    async fn open(own_broker: &'a Endpoint) -> Result<Self, ConnectionError> {
        let mut connection = connect(own_broker).await?;
        // The settings lack a broker that is being drained, and it may still lead partitions.
        let listed = connection.describe_cluster().await?;
        let brokers = listed.iter().filter_map(|one| Some((one.node_id, own_broker.at_address(&one.address)?)));
        Ok(Self { own_broker, connection, brokers: brokers.collect(), groups_per_request: MAX_GROUPS_PER_REQUEST })
    }

    /// Sends `request` for the last of the groups that are `left`, and removes them. If the response is too large, the
    /// next call asks for fewer. A group that is too large by itself is given up.
    async fn read_next<T>(
        &mut self,
        left: &mut Vec<&str>,
        request: impl AsyncFnOnce(&mut KafkaConnection, &[&str]) -> Result<ByGroup<T>, ConnectionError>,
    ) -> Result<ByGroup<T>, ConnectionError> {
        let mut names = left.split_off(left.len().saturating_sub(self.groups_per_request));
        match request(&mut self.connection, &names).await {
            Err(error) if error.reason() == Reason::PeerResponseInvalid => {
                self.connection = connect(self.own_broker).await?;
                if let [name] = names.as_slice() {
                    tracing::debug!("cannot read group {name}: {}", error_chain(&error));
                    self.groups_per_request = MAX_GROUPS_PER_REQUEST;
                } else {
                    self.groups_per_request = names.len() / 2;
                    left.append(&mut names);
                }
                Ok(Vec::new())
            }
            result => result,
        }
    }

    async fn add_lags(
        &mut self,
        committed: ByGroup<Vec<CommittedOffsets>>,
        tally: &mut LagTally,
    ) -> Result<(), ConnectionError> {
        let names: BTreeSet<&str> = topics_of(&committed).map(|topic| topic.topic.as_str()).collect();
        let wanted = Vec::from_iter(names.into_iter().map(TopicReference::Name));
        let mut ends = HighWatermarks::new();
        let mut by_leader = BTreeMap::<NodeId, Vec<PartitionId>>::new();
        let add_topic = |_, topic: TopicDescription| {
            let name: Arc<str> = topic.name.into();
            for (leader, index) in topic.partitions.iter().filter_map(|one| Some((one.leader?, one.index))) {
                by_leader.entry(leader).or_default().push((Arc::clone(&name), index));
            }
            ends.insert(name, BTreeMap::new());
        };
        self.connection.read_topics(&wanted, add_topic).await?;

        let reads = by_leader.into_iter().filter_map(|(leader, partitions)| {
            let endpoint = self.brokers.get(&leader)?.clone();
            Some(async move { (leader, read_high_watermarks(&endpoint, partitions).await) })
        });
        for (leader, result) in run_concurrently(MAX_CONCURRENT_LEADERS, Vec::from_iter(reads)).await {
            match result {
                Ok(found) => {
                    for ((topic, index), end) in found {
                        ends.entry(topic).or_default().insert(index, end);
                    }
                }
                Err(error) => {
                    tracing::debug!("cannot read the high watermarks of broker {leader}: {}", error_chain(&error));
                    self.brokers.remove(&leader);
                }
            }
        }
        tally.add_offsets(committed, &ends);
        Ok(())
    }
}

async fn connect(own_broker: &Endpoint) -> Result<KafkaConnection, ConnectionError> {
    let mut connection = KafkaConnection::open(own_broker, Instant::now() + TIMEOUT).await?;
    connection.allow(LagReading::MAX_AGE, TIMEOUT);
    Ok(connection)
}

/// Omits the partitions with an error, such as those that have another leader by now.
async fn read_high_watermarks(
    leader: &Endpoint,
    partitions: Vec<PartitionId>,
) -> Result<Vec<(PartitionId, i64)>, ConnectionError> {
    let mut connection = KafkaConnection::open(leader, Instant::now() + TIMEOUT).await?;
    let mut ends = Vec::new();
    for batch in partitions.chunks(OFFSETS_PER_REQUEST) {
        let names = Vec::from_iter(batch.iter().map(|(topic, index)| (&**topic, *index)));
        ends.extend(connection.high_watermarks(&names).await?);
    }
    connection.close().await;
    let known = |(partition, end): (_, Result<i64, _>)| Some((partition, end.ok().filter(|end| *end >= 0)?));
    Ok(partitions.into_iter().zip(ends).filter_map(known).collect())
}

fn topics_of(committed: &ByGroup<Vec<CommittedOffsets>>) -> impl Iterator<Item = &CommittedOffsets> {
    committed.iter().flat_map(|(_, topics)| topics)
}
