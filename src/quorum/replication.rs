//! The conditions of one broker's replicas: an offline log directory, replicas that stay out of sync, a throttle that was
//! not removed, and a reassignment that does not progress.
//!
//! Only the agent of that broker reports them, because it observes whether the broker has just restarted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::base::reporting::{HealthCondition, named, pluralize};
use crate::base::{Reason, SteadyTime};
use crate::kafka::{NodeId, PartitionSet, THROTTLED_REPLICAS_KEYS};
use crate::quorum::conditions::{STATUS, condition_with_remedy};
use crate::quorum::partitions::PartitionSample;
use crate::quorum::status::{BrokerStatus, StopFinding};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationObservation {
    pub offline_log_dirs: Vec<String>,
    /// Without the new replicas of reassignments.
    pub out_of_sync: PartitionSet,
    /// The topics of this broker that list throttled replicas.
    pub throttled_topics: BTreeSet<String>,
    /// The rates of this broker, each as `key=value`.
    pub throttle_rates: Vec<String>,
    /// The size of this broker's replicas of those topics. It is measured only while the broker has a rate too.
    pub throttled_size: Option<MeasuredSize>,
    /// Whether a reassignment of any partition may have run since the last observation.
    pub may_have_moves: bool,
    /// `None` if there are none, or if they are unknown.
    pub incoming: Option<IncomingReplicas>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MeasuredSize {
    pub bytes: u64,
    pub at: SteadyTime,
}

/// The new replicas that reassignments copy to this broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncomingReplicas {
    pub partitions: PartitionSet,
    /// Their size on this broker.
    pub bytes: u64,
    pub measured_at: SteadyTime,
}

/// The last observation, and since when its parts have lasted.
#[derive(Debug, Default)]
pub struct ReplicationHistory {
    latest: ReplicationObservation,
    out_of_sync_since: BTreeMap<(String, i32), SteadyTime>,
    unused_throttle_since: Option<SteadyTime>,
    /// The bytes per second that the throttled replicas have got; `None` before the second measurement.
    throttled_traffic: Option<u64>,
    /// When the broker was last observed to be starting, fenced or frozen.
    not_serving_at: Option<SteadyTime>,
    /// The incoming replicas when they last made progress.
    last_progress: Option<IncomingReplicas>,
}

/// After a burst of writes a follower is back within seconds. A tool starts its moves right after it sets its throttle.
const GRACE_TIME: Duration = Duration::from_secs(60);

/// After a restart, a broker copies what was written meanwhile.
const CATCH_UP_TIME: Duration = Duration::from_secs(5 * 60);

/// The partitions still serve without the replica, but the failure of another broker may stop their writes.
const REPAIR_TIME: Duration = Duration::from_secs(60 * 60);

/// A throttle does no harm until a replica lags or gets another leader, so its deadline is always this far away.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The bytes per second below which a reassignment counts as stalled: a gigabyte would take more than an hour. No throttle
/// stops it completely, because Kafka permits one fetch of 1 MiB in each quota window of 11 s (`ReplicationQuotaManager`).
const MIN_COPY_RATE: u64 = 256 * 1024;

const MAX_TOPIC_NAMES: usize = 3;

impl ReplicationObservation {
    pub fn has_throttle(&self) -> bool {
        !self.throttled_topics.is_empty() || !self.throttle_rates.is_empty()
    }
}

impl ReplicationHistory {
    pub fn record_status(&mut self, status: BrokerStatus, now: SteadyTime) {
        if !status.may_serve() {
            self.not_serving_at = Some(now);
        }
    }

    pub fn record(&mut self, observation: ReplicationObservation, at: SteadyTime) {
        self.out_of_sync_since.retain(|partition, _| observation.out_of_sync.contains(partition));
        for partition in &observation.out_of_sync {
            self.out_of_sync_since.entry(partition.clone()).or_insert(at);
        }
        if observation.has_throttle() && !observation.may_have_moves {
            self.unused_throttle_since.get_or_insert(at);
        } else {
            self.unused_throttle_since = None;
        }
        let is_stalled = |(before, now): (&IncomingReplicas, &IncomingReplicas)| {
            let least = MIN_COPY_RATE.saturating_mul(age(before.measured_at, now.measured_at).as_secs());
            before.partitions == now.partitions && now.bytes.saturating_sub(before.bytes) <= least
        };
        if !self.last_progress.as_ref().zip(observation.incoming.as_ref()).is_some_and(is_stalled) {
            self.last_progress.clone_from(&observation.incoming);
        }
        self.record_traffic(observation.throttled_size);
        self.latest = observation;
    }

    /// If retention has deleted more than was written, the last figure stays.
    fn record_traffic(&mut self, size: Option<MeasuredSize>) {
        let Some((before, now)) = self.latest.throttled_size.zip(size) else {
            self.throttled_traffic = None;
            return;
        };
        let traffic =
            now.bytes.checked_sub(before.bytes).and_then(|bytes| bytes.checked_div(age(before.at, now.at).as_secs()));
        self.throttled_traffic = traffic.or(self.throttled_traffic);
    }

    /// After a change of leader, a follower counts as out of sync until its first fetch, and its throttle can keep it from
    /// that fetch (`RemoteLeaderEndPoint.shouldFollowerThrottle`). The traffic of its other partitions uses up the rate.
    /// This broker's rates and traffic stand for those of its peers. `tool` is the command for Kafka's configs.
    pub fn throttle_blocker(&self, tool: &str, now: SteadyTime) -> Option<StopFinding> {
        let unused_since = self.unused_throttle_since?;
        let topic = self.latest.throttled_topics.first()?;
        let rate: u64 =
            self.latest.throttle_rates.iter().filter_map(|rate| rate.split_once('=')?.1.parse().ok()).min()?;
        let traffic = match self.throttled_traffic {
            Some(traffic) if traffic < rate => return None,
            Some(traffic) => format!("receive {traffic} bytes/s"),
            None => "may receive more".to_owned(),
        };

        let effect = format!(
            "permits {rate} bytes/s, and its topics {traffic}, so a change of leaders could stop writes to them"
        );
        let message = if age(unused_since, now) < GRACE_TIME {
            format!("a throttle {effect}; a reassignment may still need it")
        } else {
            let keys = THROTTLED_REPLICAS_KEYS.join("=,");
            format!(
                "a forgotten throttle {effect}. Run in Kafka's container: {tool} --alter --topic {topic} --add-config {keys}="
            )
        };
        Some(StopFinding::new(Reason::ReplicationThrottleForgotten, message))
    }

    /// Causes come before their consequences.
    pub fn conditions(&self, broker: NodeId, now: SteadyTime) -> Vec<HealthCondition<SteadyTime>> {
        let lagging = self.lagging(now);
        let all = [
            self.offline(broker, now),
            self.forgotten_throttle(&lagging, now),
            out_of_sync(broker, &lagging),
            self.stalled_reassignment(broker, now),
        ];
        all.into_iter().flatten().collect()
    }

    /// The replicas that have been out of sync for longer than a burst or a restart explains, and since when.
    fn lagging(&self, now: SteadyTime) -> Vec<(&(String, i32), SteadyTime)> {
        let has_restarted = self.not_serving_at.is_some_and(|at| age(at, now) < CATCH_UP_TIME);
        // The replicas in an offline directory are out of sync too, and Kafka does not report which these are.
        if has_restarted || !self.latest.offline_log_dirs.is_empty() {
            return Vec::new();
        }
        let all = self.out_of_sync_since.iter().map(|(partition, since)| (partition, *since));
        all.filter(|(_, since)| age(*since, now) >= GRACE_TIME).collect()
    }

    fn offline(&self, broker: NodeId, now: SteadyTime) -> Option<HealthCondition<SteadyTime>> {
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

    fn stalled_reassignment(&self, broker: NodeId, now: SteadyTime) -> Option<HealthCondition<SteadyTime>> {
        let before = self.last_progress.as_ref()?;
        let incoming = self.latest.incoming.as_ref()?;
        let lasted = age(before.measured_at, incoming.measured_at);
        if lasted < GRACE_TIME {
            return None;
        }
        let mut sample = PartitionSample::default();
        for (topic, index) in &incoming.partitions {
            sample.add(topic, *index);
        }
        let copied_kib = incoming.bytes.saturating_sub(before.bytes) / 1024;
        let mut message = format!(
            "{sample}: the reassignment to broker {broker} has copied only {copied_kib} KiB in {} s, and can prevent \
             other brokers from stopping",
            lasted.as_secs()
        );
        if !self.latest.throttle_rates.is_empty() {
            message += &format!("; the broker has {}", self.latest.throttle_rates.join(" and "));
        }
        let since = before.measured_at;
        Some(condition_with_remedy(Reason::ReassignmentStalled, message, since, age(since, now) + DAY, STATUS))
    }

    fn forgotten_throttle(
        &self,
        lagging: &[(&(String, i32), SteadyTime)],
        now: SteadyTime,
    ) -> Option<HealthCondition<SteadyTime>> {
        let since = self.unused_throttle_since.filter(|since| age(*since, now) >= GRACE_TIME)?;
        let ReplicationObservation { throttled_topics, throttle_rates, .. } = &self.latest;
        let mut parts = Vec::new();
        if !throttle_rates.is_empty() {
            parts.push(format!("the broker has {}", throttle_rates.join(" and ")));
        }
        if !throttled_topics.is_empty() {
            let names: Vec<&str> = throttled_topics.iter().take(MAX_TOPIC_NAMES).map(String::as_str).collect();
            let more = if throttled_topics.len() > MAX_TOPIC_NAMES { ", …" } else { "" };
            let topics = named(&pluralize(throttled_topics.len(), "topic"), names.join(", ") + more);
            parts.push(format!("replicas are throttled in {topics}"));
        }
        let message = format!(
            "no reassignment is running, but {}; a throttled replica that is out of sync may never catch up",
            parts.join(", and ")
        );
        let is_harmful = lagging.iter().any(|((topic, _), _)| throttled_topics.contains(topic));
        let after = if is_harmful { Duration::ZERO } else { age(since, now) + DAY };
        Some(condition_with_remedy(Reason::ReplicationThrottleForgotten, message, since, after, STATUS))
    }
}

fn out_of_sync(broker: NodeId, lagging: &[(&(String, i32), SteadyTime)]) -> Option<HealthCondition<SteadyTime>> {
    let since = lagging.iter().map(|(_, since)| *since).min()?;
    let mut sample = PartitionSample::default();
    for ((topic, index), _) in lagging {
        sample.add(topic, *index);
    }
    let message =
        format!("{sample}: the replica on broker {broker} stays out of sync, although that broker is running");
    Some(condition_with_remedy(Reason::ReplicasOutOfSync, message, since, REPAIR_TIME, STATUS))
}

fn age(at: SteadyTime, now: SteadyTime) -> Duration {
    now.duration_since(at).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{at, node};

    /// Each letter adds something: `l` orders-0 lags, `m` orders-1 lags, `t` throttled replicas, `r` a rate, `a` a
    /// reassignment, `o` an offline log directory. With `s` the broker is starting.
    fn conditions(steps: &[(u64, &str)]) -> Vec<HealthCondition<SteadyTime>> {
        let mut history = ReplicationHistory::default();
        for (second, letters) in steps {
            let text = |letter, text: &str| letters.contains(letter).then(|| text.to_owned());
            let lagging = [text('l', "orders").zip(Some(0)), text('m', "orders").zip(Some(1))];
            let observation = ReplicationObservation {
                throttled_size: None,
                incoming: None,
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
        let throttle = "no reassignment is running, but the broker has follower.replication.throttled.rate=1, and \
                        replicas are throttled in 1 topic (orders); a throttled replica that is out of sync may never \
                        catch up";
        let lag = "1 partition (orders-0): the replica on broker 2 stays out of sync, although that broker is running";
        assert_eq!([found[0].message.as_str(), found[1].message.as_str()], [throttle, lag]);
    }

    /// The conditions after these sizes in KiB, which are measured every 30 s. Each has the number of its partitions.
    fn after_copying(sizes: &[(i32, u64)]) -> Vec<String> {
        let mut history = ReplicationHistory::default();
        for (second, (partitions, kib)) in (0..).step_by(30).zip(sizes) {
            let partitions = (0..*partitions).map(|index| ("moved".to_owned(), index)).collect();
            let observation = ReplicationObservation {
                incoming: Some(IncomingReplicas { partitions, bytes: kib * 1024, measured_at: at(second) }),
                throttle_rates: vec!["follower.replication.throttled.rate=10".to_owned()],
                may_have_moves: true,
                ..ReplicationObservation::default()
            };
            history.record(observation, at(second));
        }
        history.conditions(node(101), at(1000)).iter().map(|condition| condition.message.to_string()).collect()
    }

    #[test]
    fn reassignment_without_progress_for_a_minute_is_stalled() {
        let stalled = "1 partition (moved-0): the reassignment to broker 101 has copied only 5000 KiB in 60 s, and can \
                       prevent other brokers from stopping; the broker has follower.replication.throttled.rate=10";
        assert_eq!(after_copying(&[(1, 1000), (1, 3000), (1, 6000)]), [stalled]);
        assert_eq!(after_copying(&[(1, 1000), (1, 1000)]), [""; 0]);
        assert_eq!(after_copying(&[(1, 1000), (1, 1000), (1, 90_000)]), [""; 0]);
        assert_eq!(after_copying(&[(2, 1000), (2, 1000), (1, 1000)]), [""; 0]);
    }

    #[test]
    fn throttle_blocks_a_stop_only_below_the_traffic() {
        for (sizes, may_have_moves, want) in [
            (&[0][..], false, true),
            (&[0, 3000], false, false),
            (&[0, 300_000], false, true),
            (&[0, 300_000, 0], false, true),
            (&[0, 300_000, 300_000], false, false),
            (&[0, 300_000], true, false),
        ] {
            let mut history = ReplicationHistory::default();
            for (round, bytes) in (0..).zip(sizes) {
                let at = at(30 * round);
                let observation = ReplicationObservation {
                    throttled_topics: ["orders".to_owned()].into(),
                    throttle_rates: vec!["follower.replication.throttled.rate=1024".to_owned()],
                    throttled_size: Some(MeasuredSize { bytes: *bytes, at }),
                    may_have_moves,
                    ..ReplicationObservation::default()
                };
                history.record(observation, at);
            }
            for (second, has_command) in [(59, false), (999, true)] {
                let found = history.throttle_blocker("configs", at(second)).map(|one| one.message.contains("--alter"));
                assert_eq!(found, want.then_some(has_command), "{sizes:?}");
            }
        }
    }
}
