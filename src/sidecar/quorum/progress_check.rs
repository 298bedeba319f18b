//! Checks for a stop that the replicas of this broker's partitions still copy records. It writes nothing.
//!
//! A check of healthy brokers ends after one reading. One that takes longer than a verdict can wait continues beside the
//! loop, and reports what it has found so far.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::agent::BackgroundTask;
use crate::base::Reason;
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, LogEndOffsets, NodeId, PartitionSet};
use crate::program::run_concurrently;
use crate::quorum::{
    MAX_OBSERVATION_AGE, PeerLink, ReplicaEnds, ReplicationStall, SampledPartition, StopFinding, find_stalls,
};

#[derive(Default)]
pub(crate) struct ProgressCheck {
    task: BackgroundTask<()>,
    latest: Rc<RefCell<Option<ProgressReport>>>,
}

struct ProgressReport {
    at: Instant,
    stalls: Vec<ReplicationStall>,
}

struct SampledBroker {
    node_id: NodeId,
    endpoint: Endpoint,
    partitions: PartitionSet,
    connection: Option<KafkaConnection>,
}

/// How long a check waits for a broker or a follower, and the least time between two checks. Any pod can request a verdict.
const CHECK_TIME: Duration = Duration::from_secs(3);

/// A follower fetches at least so often (`replica.fetch.wait.max.ms`).
const MIN_STALL_TIME: Duration = Duration::from_millis(500);

const READ_INTERVAL: Duration = Duration::from_millis(250);

impl ProgressCheck {
    /// Starts a check unless one has just started. `extra_time` is for the busiest broker.
    pub(crate) async fn start(
        &mut self,
        sample: Arc<[SampledPartition]>,
        endpoints: impl Iterator<Item = (NodeId, Endpoint)>,
        extra_time: Duration,
    ) {
        self.task.take_result().await;
        if !self.task.is_due(CHECK_TIME) {
            return;
        }

        let mut brokers = Vec::new();
        for (node_id, endpoint) in endpoints {
            let own = sample.iter().filter(|partition| partition.in_sync.contains(&node_id));
            let partitions = PartitionSet::from_iter(own.map(|partition| partition.name.clone()));
            if !partitions.is_empty() {
                brokers.push(SampledBroker { node_id, endpoint, partitions, connection: None });
            }
        }
        self.task.start(spawn_local(check(sample, brokers, extra_time, Rc::clone(&self.latest))));
    }

    pub(crate) async fn wait(&mut self, deadline: Instant) {
        self.task.result_within(deadline.saturating_duration_since(Instant::now())).await;
    }

    pub(crate) fn has_recent_report(&self) -> bool {
        self.latest.borrow().as_ref().is_some_and(|report| report.at.elapsed() <= MAX_OBSERVATION_AGE)
    }

    /// Gives a failure to each peer that holds back commits, unless another failure at either end explains that.
    pub(crate) fn exclude_stalled_brokers(&self, links: &mut BTreeMap<NodeId, PeerLink>) {
        let latest = self.latest.borrow();
        let Some(report) = latest.as_ref().filter(|_| self.has_recent_report()) else { return };
        for ReplicationStall { suspect, counterpart, message } in &report.stalls {
            let is_explained =
                [suspect, counterpart].iter().filter_map(|id| links.get(id)).any(|link| link.failure.is_some());
            if !is_explained && let Some(link) = links.get_mut(suspect) {
                link.failure = Some(StopFinding::new(Reason::ReplicationStalled, message));
                link.is_broker_only = true;
            }
        }
    }
}

async fn check(
    sample: Arc<[SampledPartition]>,
    mut brokers: Vec<SampledBroker>,
    extra_time: Duration,
    latest: Rc<RefCell<Option<ProgressReport>>>,
) {
    let limit = CHECK_TIME + extra_time;
    let first = read_ends(&mut brokers, limit).await;
    let first_read_at = Instant::now();

    let mut stalls = find_stalls(&sample, &first, &first);
    while !stalls.is_empty() && first_read_at.elapsed() < limit {
        sleep(READ_INTERVAL).await;
        stalls = find_stalls(&sample, &first, &read_ends(&mut brokers, limit).await);
        if first_read_at.elapsed() >= MIN_STALL_TIME + extra_time {
            latest.replace(Some(ProgressReport { at: Instant::now(), stalls: stalls.clone() }));
        }
    }
    latest.replace(Some(ProgressReport { at: Instant::now(), stalls }));

    for connection in brokers.into_iter().filter_map(|broker| broker.connection) {
        connection.close().await;
    }
}

/// Removes the brokers that fail. The checks of their listeners decide about them.
async fn read_ends(brokers: &mut Vec<SampledBroker>, within: Duration) -> ReplicaEnds {
    let deadline = Instant::now() + within;
    let reads = Vec::from_iter(brokers.drain(..).map(|broker| broker.read(deadline)));

    let mut all = ReplicaEnds::new();
    for (broker, ends) in run_concurrently(reads.len(), reads).await.into_iter().flatten() {
        all.insert(broker.node_id, ends);
        brokers.push(broker);
    }
    all
}

impl SampledBroker {
    async fn read(mut self, deadline: Instant) -> Result<(Self, LogEndOffsets), ConnectionError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => KafkaConnection::open(&self.endpoint, deadline).await?,
        };
        connection.deadline = deadline;
        let ends = connection.log_end_offsets(&self.partitions).await?;
        Ok((Self { connection: Some(connection), ..self }, ends))
    }
}
