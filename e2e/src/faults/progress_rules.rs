//! The rules that the agents do not make a working cluster worse.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::faults::history::{Entry, Event, History, Observation};
use crate::faults::impairment::Impairment;
use crate::faults::steps::{Container, Fault, Topology};

/// What holds at one entry of a history.
#[derive(Default)]
struct Situation<'a> {
    faults: Vec<&'a Fault>,
    unfinished_work: usize,
    observation: Option<&'a Observation>,
    not_ready: &'a [String],
    /// The pods that have ever served a client.
    brokers: BTreeSet<&'a str>,
}

/// A peer that has failed counts again after 30 s, and a new agent needs some observations.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// While all replicas are in sync, all brokers serve new clients and the agents reach each other, some broker may stop.
pub fn blocked_stops(history: &History) -> Vec<(&Entry, String)> {
    lasting(history, "the cluster works, and no broker may stop", |now, event| {
        let works = now.observation.is_some_and(|observed| {
            defect(&history.topology, observed).is_none() && observed.serving_new_clients.len() >= now.brokers.len()
        });
        let is_permitted = matches!(event, Event::StopPermitted(pod) if now.brokers.contains(pod.as_str()));
        works && now.unfinished_work == 0 && now.faults.iter().all(|fault| only_slows(fault)) && !is_permitted
    })
}

/// While Kafka serves new clients and the agents run, some broker is ready, and so an endpoint of the bootstrap Service.
pub fn missing_endpoints(history: &History) -> Vec<(&Entry, String)> {
    lasting(history, "Kafka serves new clients, and no broker is ready", |now, _| {
        let serves =
            now.observation.is_some_and(|one| !one.serving_new_clients.is_empty() && !one.acknowledged.is_empty());
        let lacks_agent = now.faults.iter().any(|fault| {
            matches!(
                fault,
                Fault::Kill { container: Container::Agent, .. } | Fault::Freeze { container: Container::Agent, .. }
            )
        });
        serves && !lacks_agent && now.brokers.iter().all(|broker| now.not_ready.iter().any(|pod| pod == broker))
    })
}

/// The first way in which this is not the observation of a healthy cluster.
pub fn defect(topology: &Topology, observation: &Observation) -> Option<String> {
    let Some(quorum) = &observation.quorum else { return Some("no leader of the quorum responds".to_owned()) };
    let controllers: BTreeSet<i32> =
        topology.nodes.iter().filter(|node| node.is_controller).map(|node| node.id).collect();
    let voters = quorum.replica_set().members;
    if voters != controllers {
        return Some(format!("the voters are {voters:?}"));
    }
    if let Some(set) = observation.replica_sets().iter().find(|set| set.in_sync != set.members) {
        return Some(format!("{} has only {:?} in sync", set.name, set.in_sync));
    }
    let partitions = observation.partitions.len() as u64;
    if partitions == 0 {
        return Some("no broker describes the topic".to_owned());
    }
    let writable: BTreeSet<u64> = observation.acknowledged.iter().map(|record| record % partitions).collect();
    (writable.len() as u64 != partitions).then(|| "not all partitions acknowledge records".to_owned())
}

fn only_slows(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Impaired {
            by: Impairment::SlowFsync { .. }
                | Impairment::SlowDns { .. }
                | Impairment::FullHeap { .. }
                | Impairment::Saturated,
            ..
        }
    )
}

/// The entries at which something has been wrong for [`PATIENCE`] without a break.
fn lasting<'a>(
    history: &'a History,
    message: &str,
    is_wrong: impl Fn(&Situation<'_>, &Event) -> bool,
) -> Vec<(&'a Entry, String)> {
    let mut situation = Situation::default();
    let mut wrong_since = None;
    let mut found = Vec::new();
    for entry in &history.entries {
        situation.update(&history.topology, &entry.event);
        if !is_wrong(&situation, &entry.event) {
            wrong_since = None;
        } else if *wrong_since.get_or_insert(entry.from) + PATIENCE <= entry.from {
            found.push((entry, message.to_owned()));
        }
    }
    found
}

impl<'a> Situation<'a> {
    fn update(&mut self, topology: &'a Topology, event: &'a Event) {
        match event {
            Event::Struck(fault) => self.faults.push(fault),
            Event::Mended(fault) => self.faults.retain(|other| *other != fault),
            Event::WorkBegan(_) => self.unfinished_work += 1,
            Event::WorkEnded(_) => self.unfinished_work -= 1,
            Event::NotReady(pods) => self.not_ready = pods,
            Event::Observed(observation) => {
                self.observation = Some(observation);
                self.brokers.extend(observation.serving_new_clients.iter().filter_map(|id| topology.pod_of(*id)));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::testing::{history, kill, observation, pod};

    /// Nodes 3 and 4 are dedicated controllers.
    fn working_with(second: u64, event: Event) -> History {
        let observations = [0, 40, 80].map(|second| (second, Event::Observed(observation(5, &[]))));
        history(5, observations.into_iter().chain([(second, event)]))
    }

    #[test]
    fn working_cluster_lets_some_broker_stop() {
        for (event, is_violated) in [
            (Event::StopPermitted(pod(1)), false),
            (Event::StopPermitted(pod(4)), true),
            (Event::Struck(Fault::Impaired { pod: pod(0), by: Impairment::SlowFsync { millis: 1200 } }), true),
            (Event::Struck(kill(0)), false),
            (Event::Observed(observation(5, &[1])), false),
            (Event::Observed(Observation { serving_new_clients: [0, 1].into(), ..observation(5, &[]) }), false),
        ] {
            assert_eq!(!blocked_stops(&working_with(30, event.clone())).is_empty(), is_violated, "{event:?}");
        }
    }

    #[test]
    fn serving_cluster_has_a_ready_broker() {
        for (second, not_ready, is_violated) in [(10, 0..3, true), (10, 1..5, false), (30, 0..3, false)] {
            let history = working_with(second, Event::NotReady(not_ready.map(pod).collect()));
            assert_eq!(!missing_endpoints(&history).is_empty(), is_violated);
        }
    }
}
