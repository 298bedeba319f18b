//! Checks for a stop that the replicas of this broker's partitions still copy records. It writes nothing.
//!
//! A check of healthy brokers takes less time than a verdict can wait. A longer one continues beside the loop, and the stop is
//! refused until it has a result.
//!
//! This file does I/O.

use std::collections::BTreeMap;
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
    task: BackgroundTask<ProgressReport>,
    latest: Option<ProgressReport>,
}

struct ProgressReport {
    valid_until: Instant,
    stalls: Vec<ReplicationStall>,
}

struct SampledBroker {
    node_id: NodeId,
    endpoint: Endpoint,
    partitions: PartitionSet,
    state: ReadState,
}

enum ReadState {
    NotConnected,
    Connected(Box<KafkaConnection>),
    /// It has taken a connection, and not returned its offsets in time. They are behind the same locks as its writes.
    Hanging,
    /// The check of its listeners decides about it.
    Failed,
}

/// The least time between two checks, because any pod can request a verdict.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// How long a broker may be silent or a replica stand still, without the extra time. After an error, a healthy follower pauses
/// for a second (`replica.fetch.backoff.ms`).
const STALL_TIME: Duration = Duration::from_secs(2);

/// A follower with a backlog fetches its partitions in turn. While it copies some, the others may wait so much longer.
const BACKLOG_TIME: Duration = Duration::from_secs(10);

const READ_INTERVAL: Duration = Duration::from_millis(250);

impl ProgressCheck {
    /// Starts a check, or returns false if none is due. `extra_time` is how long a healthy follower may need for a fetch.
    pub(crate) async fn start(
        &mut self,
        sample: Arc<[SampledPartition]>,
        endpoints: impl Iterator<Item = (NodeId, Endpoint)>,
        extra_time: Duration,
    ) -> bool {
        if let Some(report) = self.task.take_result().await {
            self.latest = Some(report);
        }
        if !self.task.is_due(CHECK_INTERVAL) {
            return false;
        }

        let mut brokers = Vec::new();
        for (node_id, endpoint) in endpoints {
            let own = sample.iter().filter(|partition| partition.in_sync.contains(&node_id));
            let partitions = PartitionSet::from_iter(own.map(|partition| partition.name.clone()));
            if !partitions.is_empty() {
                brokers.push(SampledBroker { node_id, endpoint, partitions, state: ReadState::NotConnected });
            }
        }
        self.task.start(spawn_local(check(sample, brokers, STALL_TIME + extra_time)));
        true
    }

    pub(crate) async fn wait(&mut self, deadline: Instant) {
        if let Some(report) = self.task.result_within(deadline.saturating_duration_since(Instant::now())).await {
            self.latest = Some(report);
        }
    }

    /// Whether a check is running, and no earlier result is recent enough to stand in for it.
    pub(crate) fn is_pending(&self) -> bool {
        self.task.is_running() && self.valid_report().is_none()
    }

    /// Gives a failure to each peer that holds back commits, unless a failure of the other end explains that. `failed_self` is
    /// this broker, if it is stuck.
    pub(crate) fn exclude_stalled_brokers(&self, links: &mut BTreeMap<NodeId, PeerLink>, failed_self: Option<NodeId>) {
        let Some(report) = self.valid_report() else { return };
        let failed_peers = links.values().filter(|link| link.failure.is_some()).map(|link| link.node_id);
        let failed = Vec::from_iter(failed_peers.chain(failed_self));

        for stall in report.stalls.iter().filter(|stall| !failed.contains(&stall.counterpart)) {
            if let Some(link) = links.get_mut(&stall.suspect).filter(|link| link.failure.is_none()) {
                link.failure = Some(StopFinding::new(Reason::ReplicationStalled, &stall.message));
                link.is_broker_only = true;
            }
        }
    }

    fn valid_report(&self) -> Option<&ProgressReport> {
        self.latest.as_ref().filter(|report| Instant::now() <= report.valid_until)
    }
}

async fn check(sample: Arc<[SampledPartition]>, mut brokers: Vec<SampledBroker>, patience: Duration) -> ProgressReport {
    let began = Instant::now();
    let first = read_ends(&mut brokers, patience).await;

    let mut stalls = find_stalls(&sample, &first, &first);
    let mut moved_at = Instant::now();
    let limit = |stall: &ReplicationStall| if stall.is_partial { patience + BACKLOG_TIME } else { patience };
    while stalls.iter().any(|stall| moved_at.elapsed() < limit(stall)) {
        sleep(READ_INTERVAL).await;
        let remaining = find_stalls(&sample, &first, &read_ends(&mut brokers, patience).await);
        if remaining.len() < stalls.len() && began.elapsed() < MAX_OBSERVATION_AGE {
            moved_at = Instant::now();
        }
        stalls = remaining;
    }

    for SampledBroker { node_id, state, .. } in brokers {
        match state {
            ReadState::Connected(connection) => connection.close().await,
            ReadState::Hanging => {
                let message = format!("broker {node_id} does not return the offsets of its partitions");
                stalls.push(ReplicationStall { suspect: node_id, counterpart: node_id, is_partial: false, message });
            }
            ReadState::NotConnected | ReadState::Failed => {}
        }
    }

    // The result must last until the next check has one, or busy brokers could never stop.
    let validity = (CHECK_INTERVAL + 2 * began.elapsed()).min(MAX_OBSERVATION_AGE);
    ProgressReport { valid_until: Instant::now() + validity, stalls }
}

async fn read_ends(brokers: &mut Vec<SampledBroker>, within: Duration) -> ReplicaEnds {
    let reads = Vec::from_iter(brokers.drain(..).map(|mut broker| async move { (broker.read(within).await, broker) }));

    let mut all = ReplicaEnds::new();
    for (ends, broker) in run_concurrently(reads.len(), reads).await {
        all.extend(ends.map(|ends| (broker.node_id, ends)));
        brokers.push(broker);
    }
    all
}

impl SampledBroker {
    async fn read(&mut self, within: Duration) -> Option<LogEndOffsets> {
        if matches!(self.state, ReadState::NotConnected) {
            let opened = KafkaConnection::open(&self.endpoint, Instant::now() + within).await;
            self.state = opened.map(Box::new).map_or(ReadState::Failed, ReadState::Connected);
        }

        let ReadState::Connected(connection) = &mut self.state else { return None };
        connection.deadline = Instant::now() + within;
        self.state = match connection.log_end_offsets(&self.partitions).await {
            Ok(ends) => return Some(ends),
            Err(ConnectionError::ResponseTimedOut { .. }) => ReadState::Hanging,
            Err(_) => ReadState::Failed,
        };
        None
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::advance;

    use super::*;
    use crate::quorum::testing::node;

    #[tokio::test(start_paused = true)]
    async fn stop_waits_for_a_check_unless_a_result_is_recent() {
        let mut progress = ProgressCheck::default();
        assert!(!progress.is_pending());

        progress.task.start(tokio::spawn(pending()));
        assert!(progress.is_pending());

        progress.latest = Some(check(Arc::default(), Vec::new(), STALL_TIME).await);
        assert!(!progress.is_pending());

        advance(Duration::from_secs(4)).await;
        assert!(progress.is_pending());
    }

    #[tokio::test(start_paused = true)]
    async fn follower_of_a_stuck_broker_is_not_blamed() {
        let stalls = vec![ReplicationStall {
            suspect: node(1),
            counterpart: node(0),
            is_partial: false,
            message: String::new(),
        }];
        let latest = Some(ProgressReport { valid_until: Instant::now(), stalls });
        let progress = ProgressCheck { latest, ..ProgressCheck::default() };
        for (failed_self, want) in [(None, true), (Some(node(0)), false), (Some(node(2)), true)] {
            let mut links = [(node(1), PeerLink::reached(node(1), None))].into();
            progress.exclude_stalled_brokers(&mut links, failed_self);
            assert_eq!(links[&node(1)].has_reason(&[Reason::ReplicationStalled]), want);
        }
    }
}
