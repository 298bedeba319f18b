//! The rule that no permitted stop costs the quorum its majority or a partition its minimum.
//!
//! Kafka lists a dead broker as in sync for some seconds, so its responses alone would miss the worst stops. A node
//! therefore counts only if Kafka lists it and it has no [outage](crate::faults::outages). Responses are late or missing,
//! so there are two estimates. A stop violates the rule if the replicas *certainly* sufficed with the node, and the
//! replicas that *possibly* work do not suffice without it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use crate::faults::history::{Entry, Event, History, QUORUM, ReplicaSet};
use crate::faults::outages::{Outage, OutageSubject, SILENCE_UNKNOWN_FOR, outages};
use crate::faults::steps::Fault;

/// A broker that responds to the client may learn of a change later than the one that responds to an agent.
const METADATA_DELAY: Duration = Duration::from_secs(2);

/// A description of a replica set, with the entry that has it.
type Description<'a> = (&'a Entry, ReplicaSet);

/// The permissions that violate the rule, each with what it costs.
pub fn unsafe_stops(history: &History) -> Vec<(&Entry, String)> {
    let outages = outages(history);
    let mut descriptions: BTreeMap<String, Vec<Description<'_>>> = BTreeMap::new();
    for (entry, observation) in history.observations() {
        for set in observation.replica_sets() {
            descriptions.entry(set.name.clone()).or_default().push((entry, set));
        }
    }
    let writes = history.observations().filter(|(_, observation)| !observation.acknowledged.is_empty());
    let writes: Vec<Duration> = writes.map(|(entry, _)| entry.from).collect();
    let commits = commit_periods(history);
    let mut found = Vec::new();
    for entry in &history.entries {
        let (Event::StopPermitted(pod) | Event::Stopped(pod)) = &entry.event else { continue };
        let Some(node) = history.topology.id_of(pod) else { continue };
        let last_write_at = writes.iter().copied().rfind(|at| *at <= entry.from).unwrap_or_default();
        let last_commit = commits.iter().rfind(|period| period.end <= entry.from);
        let last_commit_at = last_commit.map(|period| period.start).unwrap_or_default();
        let permission = Permission { entry, node, outages: &outages, last_write_at, last_commit_at };
        let is_stalled = is_stalled_by_clock(history, last_commit_at, entry.from);
        let mut working = descriptions.iter().filter(|(name, _)| !(is_stalled && *name == QUORUM));
        let cost = working.find_map(|(_, all)| permission.cost(all));
        found.extend(cost.map(|cost| (entry, format!("the stop of {pod} is permitted, but {cost}"))));
    }
    found
}

/// A leader times the linger of a batch by its wall clock (`BatchAccumulator.maybeResetLinger`). If the clock is set back during
/// one, the quorum commits nothing until the clock has caught up, although Kafka lists all voters as caught up.
fn is_stalled_by_clock(history: &History, last_commit_at: Duration, at: Duration) -> bool {
    let is_step_back = |entry: &Entry| matches!(entry.event, Event::Struck(Fault::ClockStep { seconds: ..0, .. }));
    let mut steps = history.entries.iter().filter(|entry| is_step_back(entry));
    last_commit_at + SILENCE_UNKNOWN_FOR < at
        && steps.any(|step| step.to.abs_diff(last_commit_at) < SILENCE_UNKNOWN_FOR)
}

/// The periods in which the high watermark of the quorum has risen.
fn commit_periods(history: &History) -> Vec<Range<Duration>> {
    let watermarks =
        history.observations().filter_map(|(entry, seen)| Some((entry, seen.quorum.as_ref()?.high_watermark)));
    let watermarks = Vec::from_iter(watermarks);
    let rises = watermarks.windows(2).filter(|pair| pair[0].1 < pair[1].1);
    rises.map(|pair| pair[0].0.from..pair[1].0.to).collect()
}

struct Permission<'a> {
    entry: &'a Entry,
    node: i32,
    outages: &'a [Outage],
    /// When records were last acknowledged before the permission.
    last_write_at: Duration,
    /// The quorum has committed a record between this time and the permission.
    last_commit_at: Duration,
}

impl Permission<'_> {
    /// `all` has the descriptions of one replica set in their order.
    fn cost(&self, all: &[Description<'_>]) -> Option<String> {
        let first = all.partition_point(|(entry, _)| entry.from + SILENCE_UNKNOWN_FOR < self.entry.from);
        let last = all.partition_point(|(entry, _)| entry.from < self.entry.to + METADATA_DELAY);
        let window = &all[first..all.len().min(last + 1)];
        let before = window.iter().rfind(|(entry, _)| entry.to <= self.entry.from)?;
        if !self.certainly_works(before) {
            return None;
        }
        let is_quorum = before.1.name == QUORUM;
        let certain = self.outages.iter().filter(|outage| !(is_quorum && outage.may_spare_voter));
        let known = certain.filter(|outage| outage.is_known_during(self.entry));
        let mut broken: Vec<OutageSubject> = known.map(|outage| outage.of).collect();
        broken.push(OutageSubject::Node(self.node));
        let left = |set: &ReplicaSet| -> BTreeSet<i32> {
            let members = set.members.iter().copied().filter(|id| !broken.contains(&OutageSubject::Node(*id)));
            members.filter(|id| self.may_be_in_sync(*id, window)).collect()
        };
        if window.iter().any(|(_, set)| suffices(&left(set), set.minimum, &broken)) {
            return None;
        }
        let ReplicaSet { name, members, minimum, .. } = &before.1;
        let left = left(&before.1);
        let cut = if left.len() >= *minimum { ", which cannot reach each other" } else { "" };
        Some(format!("{name} needs {minimum} of the nodes {members:?}, and is left with {left:?}{cut}"))
    }

    fn certainly_works(&self, (described, set): &Description<'_>) -> bool {
        let possible = self.outages.iter().filter(|outage| outage.may_overlap(described.from, self.entry.to));
        // The outage that a stop causes does not count against that stop.
        let broken: Vec<_> =
            possible.filter(|outage| !outage.begins_with(self.entry)).map(|outage| outage.of).collect();
        let working = set.in_sync.iter().copied().filter(|id| !broken.contains(&OutageSubject::Node(*id)));
        // After an outage of the quorum, Kafka still lists brokers as in sync that have restarted and do not serve yet.
        // A restarted voter has the high watermark for as long as the quorum commits nothing without it.
        let last_progress_at = if set.name == QUORUM { self.last_commit_at } else { self.last_write_at };
        let serves = |id: &i32| self.back_at(*id) <= last_progress_at;
        let working: BTreeSet<i32> = working.filter(serves).collect();
        working.contains(&self.node) && suffices(&working, set.minimum, &broken)
    }

    /// The end of the node's last outage before the permission.
    fn back_at(&self, id: i32) -> Duration {
        let own = self.outages.iter().filter(|outage| outage.of == OutageSubject::Node(id));
        own.filter_map(|outage| outage.end_before(self.entry)).max().unwrap_or_default()
    }

    /// False only if Kafka has responded after the permission, and no response since the node's last outage lists it.
    fn may_be_in_sync(&self, id: i32, window: &[Description<'_>]) -> bool {
        let back_at = self.back_at(id);
        let has_later_response = window.last().is_some_and(|(entry, _)| entry.from >= self.entry.to);
        !has_later_response || window.iter().any(|(entry, set)| entry.to >= back_at && set.in_sync.contains(&id))
    }
}

/// Whether one of the nodes can lead, with enough of the others fetching from it.
fn suffices(nodes: &BTreeSet<i32>, minimum: usize, broken: &[OutageSubject]) -> bool {
    nodes.iter().any(|&server| {
        nodes.iter().filter(|&&client| !broken.contains(&OutageSubject::Link { client, server })).count() >= minimum
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::history::Event::{KafkaEnded, KafkaStarted, Mended, StopPermitted, Stopped, Struck};
    use crate::faults::history::Observation;
    use crate::faults::impairment::Impairment;
    use crate::faults::steps::{Container, Direction};
    use crate::faults::testing::{history, kill, observation, pod};

    /// Kafka responds each second. From second 20 to 39 it reports the nodes in `lagging` as out of sync.
    fn check(nodes: i32, lagging: &[i32], events: &[(u64, Event)], want: Option<&str>) {
        let observe =
            |at| (at, Event::Observed(observation(nodes, if (20..40).contains(&at) { lagging } else { &[] })));
        let history = history(nodes, (0..60).map(observe).chain(events.iter().cloned()));
        let found = unsafe_stops(&history);
        match (found.as_slice(), want) {
            ([], None) => {}
            ([(_, message)], Some(want)) if message.contains(want) => {}
            _ => panic!("{events:?}: found {found:?}; want {want:?}"),
        }
    }

    /// A quorum of three voters that has committed further records, without partitions.
    fn quorum_after(commits: u64, lagging: &[i32]) -> Event {
        let mut quorum = observation(3, lagging).quorum.unwrap();
        quorum.high_watermark += commits.cast_signed();
        for voter in quorum.voters.iter_mut().filter(|voter| !lagging.contains(&voter.id)) {
            voter.log_end_offset += commits.cast_signed();
        }
        Event::Observed(Observation { quorum: Some(quorum), partitions: Vec::new(), ..observation(3, &[]) })
    }

    #[test]
    fn stop_after_a_crash_is_unsafe_although_kafka_lists_it() {
        let want =
            "the stop of demo-1 is permitted, but history-0 needs 2 of the nodes {0, 1, 2}, and is left with {2}";
        check(3, &[], &[(10, Struck(kill(0))), (14, StopPermitted(pod(1)))], Some(want));
        check(3, &[], &[(10, KafkaEnded(pod(0))), (14, Stopped(pod(1)))], Some(want));
        check(3, &[], &[(10, Struck(kill(0))), (12, StopPermitted(pod(1)))], None);
        check(3, &[], &[(10, Struck(kill(0))), (14, StopPermitted(pod(0)))], None);
        check(3, &[], &[(10, Struck(kill(0))), (13, Mended(kill(0))), (14, StopPermitted(pod(1)))], None);
        check(5, &[], &[(10, Struck(kill(0))), (14, StopPermitted(pod(4)))], None);
    }

    #[test]
    fn silent_fault_is_known_later_than_a_crash() {
        let freeze = |container| Fault::Freeze { pod: pod(0), container };
        let wrong_name = Fault::WrongDns { pod: pod(0), resolves_to: pod(2) };
        for fault in [freeze(Container::Kafka), wrong_name, Fault::LostMachine { pod: pod(0) }] {
            check(3, &[], &[(10, Struck(fault.clone())), (19, Stopped(pod(1)))], None);
            check(3, &[], &[(10, Struck(fault)), (21, Stopped(pod(1)))], Some("left with {2}"));
        }
        check(3, &[], &[(10, Struck(freeze(Container::Agent))), (21, Stopped(pod(1)))], None);
    }

    #[test]
    fn node_with_blocked_threads_is_a_voter_while_kafka_lists_it() {
        let block = |id| Struck(Fault::Impaired { pod: pod(id), by: Impairment::BlockedThreads { name: "-metadat" } });
        check(3, &[], &[(5, block(0)), (35, Stopped(pod(1)))], Some("history-0 needs 2"));

        // Of five nodes, the last two have no replica of the partition.
        let events = [(5, block(3)), (5, Struck(kill(4))), (35, Stopped(pod(0)))];
        check(5, &[], &events, None);
        check(5, &[3], &events, Some("the quorum needs 3"));
    }

    #[test]
    fn next_stop_must_wait_until_the_node_is_in_sync() {
        check(3, &[], &[(10, Stopped(pod(0))), (11, Stopped(pod(1)))], Some("demo-1"));
        let restart = |next_at| [(19, Stopped(pod(0))), (22, KafkaStarted(pod(0))), (next_at, Stopped(pod(1)))];
        check(3, &[0], &restart(25), Some("left with {2}"));
        check(3, &[0], &restart(41), None);
    }

    #[test]
    fn third_of_five_voters_must_not_stop() {
        let stops = [(10, Stopped(pod(3))), (12, Stopped(pod(4))), (14, Stopped(pod(0)))];
        check(5, &[], &stops, Some("the quorum needs 3 of the nodes {0, 1, 2, 3, 4}, and is left with {1, 2}"));
    }

    #[test]
    fn stop_costs_nothing_that_is_lost_already() {
        check(3, &[], &[(10, Struck(kill(0))), (19, Struck(kill(2))), (20, Stopped(pod(1)))], None);
    }

    #[test]
    fn restarted_broker_counts_once_records_are_written() {
        let violations = |acknowledged: Vec<u64>| {
            // The quorum has five voters, so that only the partition depends on the node.
            let observed = Event::Observed(Observation { acknowledged, ..observation(5, &[0]) });
            let events = [(1, KafkaEnded(pod(1))), (5, KafkaStarted(pod(1))), (15, StopPermitted(pod(1)))];
            unsafe_stops(&history(5, (6..30).map(|at| (at, observed.clone())).chain(events))).len()
        };
        assert_eq!(violations(Vec::new()), 0);
        assert_eq!(violations(vec![0]), 1);
    }

    #[test]
    fn restarted_voter_counts_once_the_quorum_commits() {
        let violations = |commits_each_second: u64| {
            let observe = |at: u64| (at, quorum_after(commits_each_second * at, &[0]));
            let events = [(1, KafkaEnded(pod(1))), (5, KafkaStarted(pod(1))), (15, StopPermitted(pod(1)))];
            unsafe_stops(&history(3, (6..30).map(observe).chain(events))).len()
        };
        assert_eq!(violations(0), 0);
        assert_eq!(violations(2), 1);
    }

    #[test]
    fn quorum_that_a_clock_step_has_stalled_needs_no_voter() {
        let violations = |seconds: i32, last_commit_at: u64| {
            let observe = |at: u64| (at, quorum_after(at.min(last_commit_at), &[]));
            let step = Struck(Fault::ClockStep { pod: pod(0), seconds });
            let events = [(20, step), (40, Struck(kill(1))), (45, StopPermitted(pod(2)))];
            unsafe_stops(&history(3, (0..60).map(observe).chain(events))).len()
        };
        assert_eq!(violations(-120, 21), 0);
        assert_eq!(violations(-120, 60), 1);
        assert_eq!(violations(120, 21), 1);
    }

    #[test]
    fn remaining_nodes_must_reach_each_other() {
        let cut = |direction| Struck(Fault::Partition { pod: pod(0), peers: vec![pod(2)], direction });
        check(3, &[], &[(10, cut(Direction::Both)), (21, Stopped(pod(1)))], Some("cannot reach each other"));
        check(3, &[], &[(10, cut(Direction::Both)), (21, Stopped(pod(0)))], None);
        check(3, &[], &[(10, cut(Direction::Outbound)), (21, Stopped(pod(1)))], None);
    }
}
