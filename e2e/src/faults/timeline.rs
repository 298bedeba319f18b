//! A history as text: what was done, and each change of what Kafka and kraftlet reported.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

use crate::faults::checker::Violation;
use crate::faults::history::{Diagnosis, Event, History, Observation};

/// A pod is asked about once a second. After a longer gap, its permission is a new one.
const PERMISSION_GAP: Duration = Duration::from_secs(3);

pub fn timeline(history: &History, violations: &[Violation]) -> String {
    let mut lines: Vec<(Duration, String)> = Vec::new();
    let mut last_state = String::new();
    let mut last_not_ready = &Vec::new();
    // The failures of the present work that have a line already.
    let mut failures = BTreeSet::new();
    // The line of each pod's present permission, and when it was last confirmed.
    let mut permissions: BTreeMap<&str, (usize, Duration)> = BTreeMap::new();
    for entry in &history.entries {
        let text = match &entry.event {
            Event::Observed(observation) if state(observation) != last_state => {
                last_state = state(observation);
                format!("  Kafka: {last_state}")
            }
            Event::NotReady(pods) if pods != last_not_ready => {
                last_not_ready = pods;
                format!("  not ready: {pods:?}")
            }
            Event::StopPermitted(pod) => {
                let text = format!("  {pod} is safe to stop, until {:.1} s", entry.to.as_secs_f64());
                if let Some((line, at)) = permissions.get_mut(pod.as_str())
                    && entry.from < *at + PERMISSION_GAP
                {
                    *at = entry.to;
                    lines[*line].1 = text;
                    continue;
                }
                permissions.insert(pod, (lines.len(), entry.to));
                text
            }
            Event::WorkFailed(work, cause) if failures.insert(cause) => {
                format!("  {work:?} is repeated: {}", cause.lines().last().unwrap_or_default())
            }
            Event::Observed(_) | Event::NotReady(_) | Event::WorkFailed(..) | Event::Measured(_) => continue,
            Event::Struck(fault) => format!("FAULT: {fault}"),
            Event::Mended(fault) => format!("mended: {fault}"),
            Event::WorkBegan(work) => format!("{work:?} begins"),
            Event::WorkEnded(work) => {
                failures.clear();
                format!("{work:?} has ended")
            }
            Event::HealingBegan => "no fault is left".to_owned(),
            Event::Stopped(pod) => format!("STOP: {pod}, with permission"),
            Event::KafkaEnded(pod) => format!("  Kafka of {pod} has ended"),
            Event::KafkaStarted(pod) => format!("  Kafka of {pod} starts"),
            Event::Revoked(name) => format!("{name} is revoked"),
            Event::Diagnosed(first) => format!("doctor: {}", finding(first.as_ref())),
            Event::DoctorPassed => "doctor exits with 0".to_owned(),
            Event::Read(records) => format!("the topic has {} records", records.len()),
        };
        lines.push((entry.from, text));
    }
    lines.extend(violations.iter().map(|violation| (violation.at, format!("VIOLATION: {}", violation.message))));
    lines.sort_by_key(|(at, _)| *at);
    let mut text = String::new();
    for (at, line) in lines {
        let _ = writeln!(text, "{:7.1} s  {line}", at.as_secs_f64());
    }
    text
}

pub fn finding(first: Option<&Diagnosis>) -> String {
    first.map_or("no finding".to_owned(), |first| format!("{} ({}): {}", first.reason, first.subject, first.cause))
}

fn state(observation: &Observation) -> String {
    let quorum = match &observation.quorum {
        Some(quorum) => format!("leader {}, voters caught up {:?}", quorum.leader, quorum.replica_set().in_sync),
        None => "no leader responds".to_owned(),
    };
    let in_sync: BTreeSet<_> = observation.partitions.iter().map(|partition| &partition.in_sync).collect();
    let writes = if observation.acknowledged.is_empty() { "; no record is acknowledged" } else { "" };
    format!("{quorum}; in-sync replicas {:?}{writes}", Vec::from_iter(in_sync))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::checker::check;
    use crate::faults::testing::{history, kill, observation, pod};

    #[test]
    fn timeline_has_changes_and_violations() {
        let observations = (0..9).map(|at| (at, Event::Observed(observation(3, if at < 7 { &[] } else { &[0] }))));
        let permissions = (1..7).map(|at| (at, Event::StopPermitted(pod(1))));
        let history = history(3, observations.chain(permissions).chain([(2, Event::Struck(kill(0)))]));
        let want = [
            "    0.0 s    Kafka: leader 0, voters caught up {0, 1, 2}; in-sync replicas [{0, 1, 2}]",
            "    1.0 s    demo-1 is safe to stop, until 6.0 s",
            "    2.0 s  FAULT: Kafka of demo-0 is killed",
            "    5.0 s  VIOLATION: the stop of demo-1 is permitted, but history-0 needs 2 of the nodes {0, 1, 2}, and is left with {2}",
            "    7.0 s    Kafka: leader 0, voters caught up {1, 2}; in-sync replicas [{1, 2}]",
        ];
        assert_eq!(Vec::from_iter(timeline(&history, &check(&history)).lines()), want);
    }
}
