//! The score of `doctor`: does its first finding name the faulty node or part?
//!
//! A finding names the parts in its subject. Only if the subject has none, as with `controller quorum`, it names those
//! in its cause. A finding that names a healthy part beside the faulty one is a miss, unless the fault involves both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::faults::history::{Diagnosis, Entry, Event, History};
use crate::faults::impairment::Impairment;
use crate::faults::steps::{Fault, Topology};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScoredDiagnosis {
    pub fault: Fault,
    pub first: Option<Diagnosis>,
    pub is_hit: bool,
}

/// For about this time after its start a node is not ready, which `doctor` rightly reports.
const START_TIME: Duration = Duration::from_secs(20);

/// The diagnoses during which there was one fault, and no other node was down or starting.
pub fn score(history: &History) -> Vec<ScoredDiagnosis> {
    let mut active: Vec<&Fault> = Vec::new();
    // For each pod, until when its Kafka was down or starting.
    let mut down_until: BTreeMap<&str, Duration> = BTreeMap::new();
    let mut are_all_ready = false;
    let mut scored = Vec::new();
    for Entry { from, event, .. } in &history.entries {
        match (event, active.as_slice()) {
            (Event::Struck(fault), _) => active.push(fault),
            (Event::Mended(fault), _) => active.retain(|other| *other != fault),
            (Event::Stopped(pod) | Event::KafkaEnded(pod), _) => drop(down_until.insert(pod, Duration::MAX)),
            (Event::KafkaStarted(pod), _) => drop(down_until.insert(pod, *from + START_TIME)),
            (Event::NotReady(pods), _) => are_all_ready = pods.is_empty(),
            (Event::Diagnosed(first), [fault]) => {
                let is_other_down = down_until.iter().any(|(pod, until)| *pod != fault.part() && until > from);
                // The kubelet ends these faults by itself.
                let is_over = are_all_ready
                    && first.is_none()
                    && matches!(
                        fault,
                        Fault::Kill { .. }
                            | Fault::LostDisk { .. }
                            | Fault::Impaired { by: Impairment::OldSnapshot { .. }, .. }
                    );
                if !is_other_down && !is_over {
                    let is_hit = first.as_ref().is_some_and(|first| names(&history.topology, first, fault));
                    scored.push(ScoredDiagnosis { fault: (*fault).clone(), first: first.clone(), is_hit });
                }
            }
            _ => {}
        }
    }
    scored
}

fn names(topology: &Topology, finding: &Diagnosis, fault: &Fault) -> bool {
    let mut named = parts_in(topology, &finding.subject);
    if named.is_empty() {
        named = parts_in(topology, &finding.cause);
    }
    match fault {
        // Both ends of a single broken link are equally faulty.
        Fault::Partition { pod, peers, .. } if peers.len() == 1 => {
            !named.is_empty() && named.iter().all(|part| part == pod || peers.iter().any(|peer| peer == part))
        }
        Fault::WrongDns { pod, resolves_to } => {
            named.contains(pod.as_str()) && named.iter().all(|part| part == pod || part == resolves_to)
        }
        _ => named == BTreeSet::from([fault.part()]),
    }
}

fn parts_in<'a>(topology: &Topology, text: &'a str) -> BTreeSet<&'a str> {
    let words = text.split(|char: char| !char.is_alphanumeric() && char != '-');
    let words = words.map(|word| word.trim_start_matches("kraftlet-"));
    words.filter(|word| topology.id_of(word).is_some() || ["webhook", "signer"].contains(word)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::steps::Direction;
    use crate::faults::testing::{history, kill, pod};

    fn diagnosed(subject: &str, cause: &str) -> Event {
        Event::Diagnosed(Some(Diagnosis {
            severity: String::new(),
            reason: String::new(),
            subject: subject.to_owned(),
            cause: cause.to_owned(),
        }))
    }

    fn check(before: &[Event], diagnosis: Event, want: &[bool]) {
        let events = before.iter().cloned().map(|event| (1, event)).chain([(20, diagnosis)]);
        assert_eq!(Vec::from_iter(score(&history(3, events)).iter().map(|scored| scored.is_hit)), want);
    }

    #[test]
    fn first_finding_must_name_only_the_faulty_part() {
        let killed = [Event::Struck(kill(1))];
        check(&killed, diagnosed("demo-1: Kafka", "demo-0 cannot reach it"), &[true]);
        check(&killed, diagnosed("controller quorum", "demo-1.demo.svc:9093 is unreachable"), &[true]);
        check(&killed, diagnosed("demo-0: agent", "demo-1 is unreachable"), &[false]);
        check(&killed, diagnosed("demo-0, demo-1, demo-2", ""), &[false]);
        check(&killed, diagnosed("demo-10: Kafka", ""), &[false]);
        check(&killed, Event::Diagnosed(None), &[false]);
        check(&[Event::Struck(Fault::SignerDown)], diagnosed("Deployment kraftlet-signer", ""), &[true]);
        let cut = [Event::Struck(Fault::Partition { pod: pod(0), peers: vec![pod(1)], direction: Direction::Both })];
        check(&cut, diagnosed("demo-1: network", ""), &[true]);
        check(&cut, diagnosed("demo-2: network", ""), &[false]);
    }

    #[test]
    fn diagnosis_with_two_causes_is_not_scored() {
        check(&[Event::Struck(kill(1)), Event::Struck(kill(2))], diagnosed("demo-1", ""), &[]);
        check(&[Event::Struck(kill(1)), Event::Stopped(pod(2))], diagnosed("demo-2", ""), &[]);
    }
}
