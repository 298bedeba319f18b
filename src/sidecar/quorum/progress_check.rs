//! Checks for a stop that the replicas of this broker's partitions copy records, and that it has loaded its consumer groups.
//!
//! The check runs beside the rounds of the peer loop, so it can outlast a request and serve the next. It writes nothing.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_local;
use tokio::time::Instant;

use crate::agent::{BackgroundTask, ClusterEndpoints};
use crate::base::{SteadyTime, steady_now};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, NodeId};
use crate::quorum::{
    PROGRESS_CHECK_INTERVAL, ProgressFindings, ProgressResult, ProgressState, ReplicatedPartition, progress_lifetime,
};
use crate::sidecar::quorum::offset_reader::{OffsetReader, observe_progress};

#[derive(Default)]
pub(crate) struct ProgressCheck {
    task: BackgroundTask<ProgressReport>,
    latest: Option<ProgressReport>,
    groups_loading_since: Option<SteadyTime>,
}

pub(crate) struct ProgressQuery {
    pub own_id: NodeId,
    pub may_serve: bool,
    pub partitions: Option<Arc<[ReplicatedPartition]>>,
    /// The nodes that fetch from the leader of the quorum.
    pub fetching: BTreeSet<NodeId>,
}

struct ProgressReport {
    ended_at: Instant,
    duration: Duration,
    lacked_partitions: bool,
    findings: ProgressFindings,
    groups_loading_since: Option<SteadyTime>,
}

/// How long a broker may be silent or a replica stand still, without the extra time. After an error, a healthy follower pauses
/// for up to a second (`replica.fetch.backoff.ms`).
const STALL_TIME: Duration = Duration::from_secs(2);

impl ProgressCheck {
    /// Drops the last result if it is outdated, or if a caller has the `spare_time` for another check.
    pub(crate) async fn expire(&mut self, spare_time: Duration) {
        let finished = self.task.take_result().await;
        self.record(finished);
        self.latest.take_if(|report| report.ended_at.elapsed() > progress_lifetime(report.duration, spare_time));
    }

    /// Starts a check, or returns false if none is due. `extra_time` is how long a healthy follower may need for a fetch.
    pub(crate) fn start(&mut self, query: ProgressQuery, endpoints: &ClusterEndpoints, extra_time: Duration) -> bool {
        if !self.task.is_due(PROGRESS_CHECK_INTERVAL) {
            return false;
        }

        let patience = STALL_TIME + extra_time;
        let own_broker = if query.may_serve { endpoints.own_broker.clone() } else { None };
        let own = own_broker.clone().map(|endpoint| (query.own_id, endpoint));
        let mut readers = Vec::new();
        for (node_id, endpoint) in endpoints.other_brokers.iter().cloned().chain(own) {
            // A handshake waits for Kafka twice. A lost machine does not fetch, and must not use up the caller's time.
            let connect_timeout = if query.fetching.contains(&node_id) { 2 * patience } else { patience };
            readers.push(OffsetReader::new(node_id, endpoint, connect_timeout));
        }

        let lacked_partitions = query.partitions.is_none();
        let progress = observe_progress(query.own_id, query.partitions.unwrap_or_default(), readers, patience);
        let groups = groups_loading_since(own_broker, self.groups_loading_since, patience);
        self.task.start(spawn_local(async move {
            let began = Instant::now();
            let (findings, groups_loading_since) = tokio::join!(progress, groups);
            ProgressReport {
                ended_at: Instant::now(),
                duration: began.elapsed(),
                lacked_partitions,
                findings,
                groups_loading_since,
            }
        }));
        true
    }

    pub(crate) async fn wait(&mut self, deadline: Instant) {
        let finished = self.task.result_within(deadline.saturating_duration_since(Instant::now())).await;
        self.record(finished);
    }

    pub(crate) fn result(&self) -> ProgressResult {
        let is_running = self.task.is_running();
        match &self.latest {
            None if is_running => ProgressResult::Pending,
            None => ProgressResult::NotChecked,
            Some(report) if is_running && report.ended_at.elapsed() > PROGRESS_CHECK_INTERVAL => {
                ProgressResult::Provisional
            }
            Some(_) => ProgressResult::Settled,
        }
    }

    pub(crate) fn state(&self) -> ProgressState {
        ProgressState {
            result: self.result(),
            lacked_partitions: self.latest.as_ref().is_some_and(|report| report.lacked_partitions),
            findings: self.latest.as_ref().map(|report| report.findings.clone()).unwrap_or_default(),
            groups_loading_since: self.groups_loading_since,
        }
    }

    fn record(&mut self, finished: Option<ProgressReport>) {
        if let Some(report) = finished {
            self.groups_loading_since = report.groups_loading_since;
            self.latest = Some(report);
        }
    }
}

/// `known` is the result of the last check, which stays if the broker does not respond.
async fn groups_loading_since(
    own_broker: Option<Endpoint>,
    known: Option<SteadyTime>,
    within: Duration,
) -> Option<SteadyTime> {
    match is_loading_groups(&own_broker?, Instant::now() + within).await {
        Ok(is_loading) => is_loading.then(|| known.unwrap_or_else(steady_now)),
        Err(_) => known,
    }
}

async fn is_loading_groups(broker: &Endpoint, deadline: Instant) -> Result<bool, ConnectionError> {
    let mut connection = KafkaConnection::open(broker, deadline).await?;
    let response = connection.is_loading_groups().await;
    connection.close().await;
    response
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::advance;

    use super::*;
    use crate::quorum::ProgressResult::{Pending, Provisional, Settled};

    #[tokio::test(start_paused = true)]
    async fn old_result_serves_only_a_caller_without_time() {
        // In seconds: the duration of the last check, its age, and the caller's time.
        for (seconds, want) in [
            ([0, 3, 4], Settled),
            ([0, 4, 0], Pending),
            ([3, 4, 4], Pending),
            ([3, 9, 0], Provisional),
            ([3, 10, 0], Pending),
            ([28, 30, 4], Provisional),
            ([28, 31, 4], Pending),
        ] {
            let [duration, age, spare_time] = seconds.map(Duration::from_secs);
            let findings = ProgressFindings::default();
            let mut check = ProgressCheck::default();
            check.record(Some(ProgressReport {
                ended_at: Instant::now(),
                duration,
                lacked_partitions: false,
                findings,
                groups_loading_since: None,
            }));
            check.task.start(tokio::spawn(pending()));

            advance(age).await;
            check.expire(spare_time).await;
            assert_eq!(check.result(), want, "{seconds:?}");
        }
    }
}
