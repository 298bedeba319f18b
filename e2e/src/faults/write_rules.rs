//! The rules that judge only by the acknowledgements that the client gets.

use std::ops::Range;
use std::time::Duration;

use crate::faults::history::{Entry, Event, History};
use crate::faults::outages::SILENCE_UNKNOWN_FOR;

/// A long time between two acknowledgements of a partition, or after its last one.
#[derive(Debug)]
struct WriteOutage {
    partition: u64,
    time: Range<Duration>,
}

/// Longer than an election, and than Kafka needs to fence a broker.
const MIN_OUTAGE: Duration = Duration::from_secs(20);

/// A broker leaves its partitions within this time of its stop.
const SHUTDOWN_TIME: Duration = Duration::from_secs(10);

pub fn are_writes_failing(history: &History) -> bool {
    let last = history.observations().last().map(|(entry, _)| entry.to);
    write_outages(history).iter().any(|outage| Some(outage.time.end) == last)
}

/// The stops with which an outage begins, unless a fault that was not known at the stop explains it.
pub fn stops_that_end_writes(history: &History) -> Vec<(&Entry, String)> {
    let outages = write_outages(history);
    let mut found = Vec::new();
    for stop in &history.entries {
        let Event::Stopped(pod) = &stop.event else { continue };
        let shutdown = stop.from..stop.to + SHUTDOWN_TIME;
        let Some(outage) = outages.iter().find(|outage| shutdown.contains(&outage.time.start)) else { continue };
        let is_explained = history.entries.iter().any(|other| {
            let is_unknown = other.to + SILENCE_UNKNOWN_FOR > stop.from && other.from < outage.time.start + MIN_OUTAGE;
            is_unknown && matches!(other.event, Event::Struck(_))
        });
        if !is_explained {
            found.push((stop, format!("after the stop of {pod}, partition {} takes no writes", outage.partition)));
        }
    }
    found
}

pub fn overlooked_outages(history: &History) -> Vec<(&Entry, String)> {
    let outages = write_outages(history);
    let mut found = Vec::new();
    for run in history.entries.iter().filter(|entry| entry.event == Event::DoctorPassed) {
        // The client needs some seconds to notice that a partition is back.
        let lasts =
            |time: &Range<Duration>| time.start + MIN_OUTAGE <= run.from && run.to + SILENCE_UNKNOWN_FOR <= time.end;
        if let Some(WriteOutage { partition, .. }) = outages.iter().find(|outage| lasts(&outage.time)) {
            found.push((run, format!("doctor exits with 0, but partition {partition} takes no writes")));
        }
    }
    found
}

fn write_outages(history: &History) -> Vec<WriteOutage> {
    let partitions = history.observations().map(|(_, seen)| seen.partitions.len() as u64).max().unwrap_or_default();
    let mut outages = Vec::new();
    for partition in 0..partitions {
        let mut silences: Vec<Range<Duration>> = Vec::new();
        for (entry, observation) in history.observations() {
            if observation.acknowledged.iter().any(|record| record % partitions == partition) {
                silences.push(entry.to..entry.to);
            } else if let Some(silence) = silences.last_mut() {
                silence.end = entry.to;
            }
        }
        silences.retain(|time| time.start + MIN_OUTAGE <= time.end);
        outages.extend(silences.into_iter().map(|time| WriteOutage { partition, time }));
    }
    outages
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::history::Event::{DoctorPassed, Observed, Stopped, Struck};
    use crate::faults::history::Observation;
    use crate::faults::testing::{history, kill, observation, pod};

    /// A run of 100 s, in which no record is acknowledged during `silence`.
    fn run(silence: Range<u64>, events: &[(u64, Event)]) -> History {
        let observe = |at| {
            let acknowledged = if silence.contains(&at) { Vec::new() } else { vec![at] };
            (at, Observed(Observation { acknowledged, ..observation(3, &[]) }))
        };
        history(3, (0..100).map(observe).chain(events.iter().cloned()))
    }

    #[test]
    fn stop_must_not_begin_an_outage() {
        let count = |silence, struck_at| {
            stops_that_end_writes(&run(silence, &[(struck_at, Struck(kill(0))), (30, Stopped(pod(1)))])).len()
        };
        assert_eq!(count(32..60, 5), 1);
        assert_eq!(count(32..40, 5), 0);
        assert_eq!(count(20..60, 5), 0);
        assert_eq!(count(32..60, 28), 0);
        assert_eq!(count(32..60, 31), 0);
    }

    #[test]
    fn doctor_must_not_pass_during_a_long_outage() {
        let counts = [20, 35, 70].map(|at| overlooked_outages(&run(10..60, &[(at, DoctorPassed)])).len());
        assert_eq!(counts, [0, 1, 0]);
    }

    #[test]
    fn writes_fail_until_the_next_acknowledgement() {
        assert_eq!(
            [70..100, 90..100, 10..60].map(|silence| are_writes_failing(&run(silence, &[]))),
            [true, false, false]
        );
    }
}
