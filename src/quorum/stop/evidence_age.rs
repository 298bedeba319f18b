//! How old the evidence may be for a "safe" that a caller or a hook gets.
//!
//! The status and the metrics start no query. There, a peer's last response can be minutes old in a large cluster.
//!
//! | evidence | counts for |
//! |---|---|
//! | the quorum and the in-sync replicas, from the quorum loop | [`MAX_OBSERVATION_AGE`] from the start of the observation |
//! | the responses of each peer's Kafka and agent | one round. A caller's round began at most 0.5 s before its request (`MAX_ROUND_AGE`) |
//! | the last stop that a peer has reported, after its agent has become silent | [`MAX_OBSERVATION_AGE`] from the query. It can only block |
//!
//! A round lasts a second, so it cannot wait for everything. Three rules let an earlier result stand in for a missing one.
//! They differ, because each has another sign that the result still holds:
//!
//! | result | counts again | at most | why |
//! |---|---|---|---|
//! | [an agent's status](agent_status_lifetime) | while a caller waits, for twice the time that it took | 3 s from its arrival | Several slow agents seldom respond in the same round. But nothing else shows a new announcement |
//! | [a response of a busy Kafka](busy_kafka_counts) | while the next one is not overdue | 30 s from its arrival | Requests wait behind those of producers. Its agent confirms the delay, and it still fetches metadata |
//! | [the check of progress](progress_lifetime) | for 3 s; without time for another check, also for twice its duration | 30 s from its end | A check of busy brokers outlasts a caller, so they could never stop. Each round still notices a crash |
//!
//! The check of progress can itself last over 40 s while followers copy a backlog (`src/sidecar/quorum/offset_reader.rs`).
//! So the evidence about one partition can be over a minute old.
//!
//! After an announcement, the hook also needs observations that are newer than that ([`crate::quorum::stop::release`]).

use std::time::Duration;

use crate::base::SteadyTime;
use crate::quorum::response_times::ResponseTimes;

/// How old an observation may be. Observations come every second, those of many topics every few seconds. The last
/// report of an unreachable peer counts for the same time: after that, the leader and the in-sync replicas show that
/// it is down.
pub const MAX_OBSERVATION_AGE: Duration = Duration::from_secs(30);

/// How long an announcement takes to reach every peer. Agents query each other every second, within a second.
pub(super) const ANNOUNCEMENT_DELAY: Duration = Duration::from_secs(3);

/// The least time between two checks of progress, because any pod can request a verdict.
pub const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// An observation from the future has no known age.
pub(super) fn is_fresh(at: SteadyTime, now: SteadyTime) -> bool {
    now.duration_since(at).is_ok_and(|age| age <= MAX_OBSERVATION_AGE)
}

/// How long the status of an agent counts after a query of this `duration`.
pub fn agent_status_lifetime(duration: Duration) -> Duration {
    (2 * duration).min(ANNOUNCEMENT_DELAY)
}

/// Whether a busy Kafka counts although a request has been open for `silence`. Its own agent has measured the `times`.
pub fn busy_kafka_counts(times: ResponseTimes, silence: Duration, last_response_age: Option<Duration>) -> bool {
    silence <= times.extra_time() && last_response_age.is_some_and(|age| age <= MAX_OBSERVATION_AGE)
}

/// How long the result counts after a check of this `duration`, for a caller with so much `spare_time`.
pub fn progress_lifetime(duration: Duration, spare_time: Duration) -> Duration {
    let until_next = if duration < spare_time { Duration::ZERO } else { 2 * duration };
    (PROGRESS_CHECK_INTERVAL + until_next).min(MAX_OBSERVATION_AGE)
}
