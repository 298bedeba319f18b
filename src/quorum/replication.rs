//! The conditions of one broker's replicas: an offline log directory, replicas that stay out of sync, and a throttle
//! that was not removed.
//!
//! Only the agent of that broker reports them, because it observes whether the broker has just restarted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::base::reporting::{HealthCondition, pluralize};
use crate::kafka::{NodeId, PartitionSet};
use crate::quorum::conditions::{STATUS, condition_with_remedy};
use crate::quorum::partitions::PartitionSample;
use crate::quorum::status::BrokerStatus;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationObservation {
    pub offline_log_dirs: Vec<String>,
    /// Without the new replicas of reassignments.
    pub out_of_sync: PartitionSet,
    /// The topics of this broker that list throttled replicas.
    pub throttled_topics: BTreeSet<String>,
    /// The rates of this broker, each as `key=value`.
    pub throttle_rates: Vec<String>,
    /// Whether a reassignment of any partition may have run since the last observation.
    pub may_have_moves: bool,
}

/// The last observation, and since when its parts have lasted.
#[derive(Debug, Default)]
pub struct ReplicationHistory {
    latest: ReplicationObservation,
    out_of_sync_since: BTreeMap<(String, i32), SystemTime>,
    unused_throttle_since: Option<SystemTime>,
    /// When the broker was last observed to be starting, fenced or frozen.
    not_serving_at: Option<SystemTime>,
}

/// After a burst of writes a follower is back within seconds. A tool starts its moves right after it sets its throttle.
const GRACE_TIME: Duration = Duration::from_secs(60);

/// After a restart, a broker copies what was written meanwhile.
const CATCH_UP_TIME: Duration = Duration::from_secs(5 * 60);

/// The partitions still serve without the replica, but the failure of another broker may stop their writes.
const REPAIR_TIME: Duration = Duration::from_secs(60 * 60);

/// A throttle does no harm while all replicas are in sync, so its deadline is always this far away.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

const MAX_TOPIC_NAMES: usize = 3;

impl ReplicationObservation {
    pub fn has_throttle(&self) -> bool {
        !self.throttled_topics.is_empty() || !self.throttle_rates.is_empty()
    }
}

impl ReplicationHistory {
    pub fn record_status(&mut self, status: BrokerStatus, now: SystemTime) {
        if !status.may_serve() {
            self.not_serving_at = Some(now);
        }
    }

    pub fn record(&mut self, observation: ReplicationObservation, at: SystemTime) {
        self.out_of_sync_since.retain(|partition, _| observation.out_of_sync.contains(partition));
        for partition in &observation.out_of_sync {
            self.out_of_sync_since.entry(partition.clone()).or_insert(at);
        }
        if observation.has_throttle() && !observation.may_have_moves {
            self.unused_throttle_since.get_or_insert(at);
        } else {
            self.unused_throttle_since = None;
        }
        self.latest = observation;
    }

    /// Causes come before their consequences.
    pub fn conditions(&self, broker: NodeId, now: SystemTime) -> Vec<HealthCondition> {
        let lagging = self.lagging(now);
        let all = [self.offline(broker, now), self.forgotten_throttle(&lagging, now), out_of_sync(broker, &lagging)];
        all.into_iter().flatten().collect()
    }

    /// The replicas that have been out of sync for longer than a burst or a restart explains, and since when.
    fn lagging(&self, now: SystemTime) -> Vec<(&(String, i32), SystemTime)> {
        let has_restarted = self.not_serving_at.is_some_and(|at| age(at, now) < CATCH_UP_TIME);
        // The replicas in an offline directory are out of sync too, and Kafka does not report which these are.
        if has_restarted || !self.latest.offline_log_dirs.is_empty() {
            return Vec::new();
        }
        let all = self.out_of_sync_since.iter().map(|(partition, since)| (partition, *since));
        all.filter(|(_, since)| age(*since, now) >= GRACE_TIME).collect()
    }

    fn offline(&self, broker: NodeId, now: SystemTime) -> Option<HealthCondition> {
        if self.latest.offline_log_dirs.is_empty() {
            return None;
        }
        let paths = self.latest.offline_log_dirs.join(", ");
        let message = format!(
            "broker {broker} has taken log directory {paths} offline after an I/O error; \
             the replicas there are not in sync until the disk is repaired and Kafka restarts"
        );
        Some(condition_with_remedy(Reason::LogDirOffline, message, now, Duration::ZERO, STATUS))
    }

    fn forgotten_throttle(&self, lagging: &[(&(String, i32), SystemTime)], now: SystemTime) -> Option<HealthCondition> {
        let since = self.unused_throttle_since.filter(|since| age(*since, now) >= GRACE_TIME)?;
        let ReplicationObservation { throttled_topics, throttle_rates, .. } = &self.latest;
        let mut parts = Vec::new();
        if !throttle_rates.is_empty() {
            parts.push(format!("the broker has {}", throttle_rates.join(" and ")));
        }
        if !throttled_topics.is_empty() {
            let names: Vec<&str> = throttled_topics.iter().take(MAX_TOPIC_NAMES).map(String::as_str).collect();
            let more = if throttled_topics.len() > MAX_TOPIC_NAMES { ", …" } else { "" };
            let topics = pluralize(throttled_topics.len(), "topic");
            parts.push(format!("replicas are throttled in {topics} ({}{more})", names.join(", ")));
        }
        let message = format!(
            "no reassignment runs, but {}; a throttled replica that is out of sync may never catch up",
            parts.join(", and ")
        );
        let is_harmful = lagging.iter().any(|((topic, _), _)| throttled_topics.contains(topic));
        let after = if is_harmful { Duration::ZERO } else { age(since, now) + DAY };
        Some(condition_with_remedy(Reason::ReplicationThrottleForgotten, message, since, after, STATUS))
    }
}

fn out_of_sync(broker: NodeId, lagging: &[(&(String, i32), SystemTime)]) -> Option<HealthCondition> {
    let since = lagging.iter().map(|(_, since)| *since).min()?;
    let mut sample = PartitionSample::default();
    for ((topic, index), _) in lagging {
        sample.add(topic, *index);
    }
    let message = format!("{sample}: the replica on broker {broker} stays out of sync, although that broker runs");
    Some(condition_with_remedy(Reason::ReplicasOutOfSync, message, since, REPAIR_TIME, STATUS))
}

/// Zero for a time in the future, which is possible after the clock was set back.
fn age(at: SystemTime, now: SystemTime) -> Duration {
    now.duration_since(at).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{at, node};

    /// Each letter adds something: `l` orders-0 lags, `m` orders-1 lags, `t` throttled replicas, `r` a rate, `a` a
    /// reassignment, `o` an offline log directory. With `s` the broker is starting.
    fn conditions(steps: &[(u64, &str)]) -> Vec<HealthCondition> {
        let mut history = ReplicationHistory::default();
        for (second, letters) in steps {
            let text = |letter, text: &str| letters.contains(letter).then(|| text.to_owned());
            let lagging = [text('l', "orders").zip(Some(0)), text('m', "orders").zip(Some(1))];
            let observation = ReplicationObservation {
                offline_log_dirs: text('o', "/data/1").into_iter().collect(),
                out_of_sync: lagging.into_iter().flatten().collect(),
                throttled_topics: text('t', "orders").into_iter().collect(),
                throttle_rates: text('r', "follower.replication.throttled.rate=1").into_iter().collect(),
                may_have_moves: letters.contains('a'),
            };
            let status = if letters.contains('s') { BrokerStatus::Starting } else { BrokerStatus::Unfenced };
            history.record_status(status, at(*second));
            history.record(observation, at(*second));
        }
        history.conditions(node(2), at(steps.last().unwrap().0))
    }

    #[test]
    fn only_lasting_faults_are_reported() {
        let lag = "ReplicasOutOfSync";
        let throttle = "ReplicationThrottleForgotten";
        for (steps, want) in [
            (&[(0, "l"), (59, "l")][..], vec![]),
            (&[(0, "l"), (60, "l")], vec![lag]),
            (&[(0, "l"), (30, ""), (60, "l")], vec![]),
            (&[(0, "l"), (30, "lm"), (60, "m")], vec![]),
            // The broker recovers its logs for an hour, and then catches up.
            (&[(0, "ls"), (3600, "ls")], vec![]),
            (&[(0, "ls"), (3600, "ls"), (3899, "l")], vec![]),
            (&[(0, "ls"), (3600, "ls"), (3900, "l")], vec![lag]),
            (&[(0, "t"), (59, "t")], vec![]),
            (&[(0, "t"), (60, "t")], vec![throttle]),
            (&[(0, "r"), (60, "r")], vec![throttle]),
            (&[(0, "tr"), (30, "tra"), (60, "tr")], vec![]),
            (&[(0, "trl"), (60, "trl")], vec![throttle, lag]),
            (&[(0, "ol"), (60, "ol")], vec!["LogDirOffline"]),
        ] {
            let found = conditions(steps);
            let reasons: Vec<&str> = found.iter().map(|condition| condition.reason.as_str()).collect();
            assert_eq!(reasons, want, "{steps:?}");
        }
    }

    #[test]
    fn throttle_does_harm_only_with_a_lagging_replica() {
        let week = 7 * DAY.as_secs();
        assert!(!conditions(&[(0, "tr"), (week, "tr")])[0].affects_service(at(week)));
        let found = conditions(&[(0, "trl"), (60, "trl")]);
        assert!(found[0].affects_service(at(60)));
        let throttle = "no reassignment runs, but the broker has follower.replication.throttled.rate=1, and replicas \
                        are throttled in 1 topic (orders); a throttled replica that is out of sync may never catch up";
        let lag = "1 partition (orders-0): the replica on broker 2 stays out of sync, although that broker runs";
        assert_eq!([found[0].message.as_str(), found[1].message.as_str()], [throttle, lag]);
    }
}
