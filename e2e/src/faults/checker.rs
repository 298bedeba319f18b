//! Checks a history against the rules. It is a pure function, so each rule is also tested with histories that break it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::faults::history::{AgentUsage, Entry, Event, History};
use crate::faults::progress_rules::{blocked_stops, defect, missing_endpoints};
use crate::faults::steps::Topology;
use crate::faults::stop_rule::unsafe_stops;
use crate::faults::write_rules::{overlooked_outages, stops_that_end_writes};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub at: Duration,
    pub rule: Rule,
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    NoRecordLost,
    StopsAreSafe,
    StopsKeepWrites,
    SomeBrokerMayStop,
    ServiceHasEndpoint,
    DoctorSeesOutages,
    RevokedIsRefused,
    ClusterHeals,
    UsageIsFlat,
}

/// An agent allocates its buffers and opens its connections in this time.
const WARM_UP: Duration = Duration::from_secs(60);

/// With fewer measurements in a third of an agent's life, a burst of work would look like a leak.
const MIN_MEASUREMENTS: usize = 6;

/// Half of what a sidecar may use in all.
const MAX_MEMORY_GROWTH_KB: f64 = 4096.0;

/// An agent has about 25 descriptors, and some more for each node that is added.
const MAX_DESCRIPTOR_GROWTH: usize = 10;

/// All violations in their order. Of those with the same message, only the first is kept.
pub fn check(history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut add = |rule: Rule, found: Vec<(&Entry, String)>| {
        let mut messages = BTreeSet::new();
        let first = found.into_iter().filter(|(_, message)| messages.insert(message.clone()));
        violations.extend(first.map(|(entry, message)| Violation { at: entry.from, rule, message }));
    };
    add(Rule::NoRecordLost, lost_records(history));
    add(Rule::StopsAreSafe, unsafe_stops(history));
    add(Rule::StopsKeepWrites, stops_that_end_writes(history));
    add(Rule::SomeBrokerMayStop, blocked_stops(history));
    add(Rule::ServiceHasEndpoint, missing_endpoints(history));
    add(Rule::DoctorSeesOutages, overlooked_outages(history));
    add(Rule::RevokedIsRefused, revoked_but_served(history));
    add(Rule::ClusterHeals, failures_to_heal(history));
    add(Rule::UsageIsFlat, growing_agents(history));
    violations.sort_by_key(|violation| violation.at);
    violations
}

/// What is missing for a healed cluster at the end of these entries, which begin with the end of the faults.
pub fn obstacle_to_healing(topology: &Topology, entries: &[Entry], unfinished_work: usize) -> Option<String> {
    if unfinished_work > 0 {
        return Some("work has not ended".to_owned());
    }
    let last_work = entries.iter().rposition(|entry| matches!(entry.event, Event::WorkEnded(_)));
    let mut of_kafka = Some("Kafka was not observed".to_owned());
    let mut of_pods = Some("the pods were not observed".to_owned());
    for entry in &entries[last_work.unwrap_or_default()..] {
        if let Event::Observed(observation) = &entry.event {
            of_kafka = defect(topology, observation);
        }
        if let Event::NotReady(pods) = &entry.event {
            of_pods = (!pods.is_empty()).then(|| format!("{} not ready", pods.join(", ")));
        }
        if of_kafka.is_none() && of_pods.is_none() {
            return None;
        }
    }
    of_kafka.or(of_pods)
}

fn lost_records(history: &History) -> Vec<(&Entry, String)> {
    let mut found = Vec::new();
    for entry in &history.entries {
        let Event::Read(present) = &entry.event else { continue };
        let earlier = history.observations().filter(|(observed, _)| observed.to <= entry.from);
        let acknowledged = earlier.flat_map(|(_, observation)| &observation.acknowledged);
        let lost: Vec<&u64> = acknowledged.filter(|record| !present.contains(record)).collect();
        if let Some(first) = lost.first() {
            found.push((entry, format!("{} acknowledged records are lost, the first is {first}", lost.len())));
        }
    }
    found
}

fn revoked_but_served(history: &History) -> Vec<(&Entry, String)> {
    let mut found = Vec::new();
    for revocation in &history.entries {
        let Event::Revoked(name) = &revocation.event else { continue };
        for (entry, observation) in history.observations().filter(|(entry, _)| entry.from > revocation.to) {
            let served = observation.served.iter().filter(|served| served.certificate == *name);
            found.extend(served.map(|served| (entry, format!("broker {} serves the revoked {name}", served.broker))));
        }
    }
    found
}

/// The driver limits the time to heal. It ends the run when that has passed, and otherwise begins the next episode.
fn failures_to_heal(history: &History) -> Vec<(&Entry, String)> {
    let mut found = Vec::new();
    for (index, entry) in history.entries.iter().enumerate().filter(|(_, entry)| entry.event == Event::HealingBegan) {
        let is_next_episode = |entry: &Entry| matches!(entry.event, Event::Struck(_) | Event::WorkBegan(_));
        let end = index + history.entries[index..].iter().take_while(|entry| !is_next_episode(entry)).count();
        let count = |is_counted: fn(&Event) -> bool| {
            history.entries[..end].iter().filter(|entry| is_counted(&entry.event)).count()
        };
        let unfinished =
            count(|event| matches!(event, Event::WorkBegan(_))) - count(|event| matches!(event, Event::WorkEnded(_)));
        if let Some(obstacle) = obstacle_to_healing(&history.topology, &history.entries[index..end], unfinished) {
            let seconds = history.entries[end - 1].to.saturating_sub(entry.from).as_secs();
            found.push((entry, format!("{seconds} s after the end of the faults, {obstacle}")));
        }
    }
    found
}

/// A leak raises the lowest value of the last third of an agent's life above the highest of the first third.
fn growing_agents(history: &History) -> Vec<(&Entry, String)> {
    let mut found = Vec::new();
    for life in agent_lives(history).values() {
        let warm = life.iter().filter(|(entry, _)| entry.from >= life[0].0.from + WARM_UP);
        let warm: Vec<&AgentUsage> = warm.map(|(_, usage)| *usage).collect();
        let third = warm.len() / 3;
        let Some(&(entry, AgentUsage { pod, .. })) = life.last().filter(|_| third >= MIN_MEASUREMENTS) else {
            continue;
        };
        let first = &warm[..third];
        let last = &warm[warm.len() - third..];
        let before = first.iter().map(|usage| usage.memory_kb).fold(0.0, f64::max);
        let after = last.iter().map(|usage| usage.memory_kb).fold(f64::MAX, f64::min);
        if after > before + MAX_MEMORY_GROWTH_KB {
            found.push((entry, format!("the memory of the agent of {pod} has grown from {before} to {after} kB")));
        }
        let before = first.iter().map(|usage| usage.descriptors).max().unwrap_or_default();
        let after = last.iter().map(|usage| usage.descriptors).min().unwrap_or_default();
        if after > before + MAX_DESCRIPTOR_GROWTH {
            found.push((entry, format!("the descriptors of the agent of {pod} have grown from {before} to {after}")));
        }
    }
    found
}

/// The measurements of each process, by pod and process id.
pub fn agent_lives(history: &History) -> BTreeMap<(&str, u32), Vec<(&Entry, &AgentUsage)>> {
    let mut lives: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for entry in &history.entries {
        if let Event::Measured(usage) = &entry.event {
            lives.entry((usage.pod.as_str(), usage.pid)).or_default().push((entry, usage));
        }
    }
    lives
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is violated at {:.1} s: {}", self.rule, self.at.as_secs_f64(), self.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::history::Event::{
        HealingBegan, NotReady, Observed, Read, Revoked, Struck, WorkBegan, WorkEnded,
    };
    use crate::faults::history::Observation;
    use crate::faults::history::ServedCertificate;
    use crate::faults::steps::Work;
    use crate::faults::testing::{history, kill, observation, pod};

    fn check_history(events: impl IntoIterator<Item = (u64, Event)>, want: &[(Rule, &str)]) {
        let violations = check(&history(3, events));
        let found: Vec<_> = violations.iter().map(|violation| (violation.rule, violation.message.as_str())).collect();
        assert_eq!(found, want);
    }

    #[test]
    fn acknowledged_record_must_be_read() {
        let acknowledge =
            |records: &[u64]| Observed(Observation { acknowledged: records.to_vec(), ..observation(3, &[]) });
        let run = |read: &[u64]| {
            [(1, acknowledge(&[1, 2])), (2, Read(read.iter().copied().collect())), (3, acknowledge(&[4]))]
        };
        check_history(run(&[1, 2, 3]), &[]);
        check_history(run(&[1, 3]), &[(Rule::NoRecordLost, "1 acknowledged records are lost, the first is 2")]);
    }

    #[test]
    fn revoked_certificate_must_not_be_served() {
        let served = vec![ServedCertificate { certificate: "client-1".to_owned(), broker: 2 }];
        let serve = Observed(Observation { served, ..observation(3, &[]) });
        check_history([(1, serve.clone()), (2, Revoked("client-1".to_owned()))], &[]);
        check_history([(2, Revoked("client-2".to_owned())), (3, serve.clone())], &[]);
        let want = [(Rule::RevokedIsRefused, "broker 2 serves the revoked client-1")];
        check_history([(2, Revoked("client-1".to_owned())), (3, serve.clone()), (4, serve)], &want);
    }

    #[test]
    fn cluster_must_heal_before_the_next_fault() {
        let run = |observed: Observation, not_ready: Vec<String>| {
            let later = [(20, Struck(kill(0))), (21, Observed(observation(3, &[]))), (21, NotReady(Vec::new()))];
            [(1, HealingBegan), (9, Observed(observed)), (10, NotReady(not_ready))].into_iter().chain(later)
        };
        check_history(run(observation(3, &[]), Vec::new()), &[]);
        for (observed, not_ready, obstacle) in [
            (observation(3, &[]), vec![pod(1)], "demo-1 not ready"),
            (observation(3, &[2]), Vec::new(), "the quorum has only {0, 1} in sync"),
            (observation(4, &[]), Vec::new(), "the voters are {0, 1, 2, 3}"),
            (Observation::default(), Vec::new(), "no leader of the quorum responds"),
            (
                Observation { acknowledged: Vec::new(), ..observation(3, &[]) },
                Vec::new(),
                "not all partitions acknowledge records",
            ),
        ] {
            let want = format!("9 s after the end of the faults, {obstacle}");
            check_history(run(observed, not_ready), &[(Rule::ClusterHeals, &want)]);
        }
    }

    #[test]
    fn work_must_end_after_the_faults() {
        let run = [
            (0, WorkBegan(Work::Renewal)),
            (1, HealingBegan),
            (9, Observed(observation(3, &[]))),
            (9, NotReady(Vec::new())),
        ];
        check_history(run.clone(), &[(Rule::ClusterHeals, "8 s after the end of the faults, work has not ended")]);
        check_history(run.into_iter().chain([(5, WorkEnded(Work::Renewal))]), &[]);
    }

    #[test]
    fn leak_is_found_and_a_burst_is_not() {
        let life = |memory_kb: fn(u32) -> u32, descriptors: fn(u32) -> u32| {
            (0..60).map(move |step| {
                let memory_kb = f64::from(memory_kb(step));
                let usage = AgentUsage { pod: pod(0), pid: 7, memory_kb, descriptors: descriptors(step) as usize };
                (5 * u64::from(step), Event::Measured(usage))
            })
        };
        check_history(life(|step| if step == 55 { 90_000 } else { 5000 }, |step| 20 + 30 * (step % 2)), &[]);
        let want = [(Rule::UsageIsFlat, "the memory of the agent of demo-0 has grown from 13100 to 18200 kB")];
        check_history(life(|step| 5000 + 300 * step, |_| 20), &want);
        let want = [(Rule::UsageIsFlat, "the descriptors of the agent of demo-0 have grown from 47 to 64")];
        check_history(life(|_| 5000, |step| 20 + step), &want);
    }
}
