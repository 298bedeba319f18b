//! When a node or a connection between two nodes did not work, according to the faults and the containers' states.

use std::time::Duration;

use crate::faults::history::{Entry, Event, History};
use crate::faults::impairment::Impairment;
use crate::faults::steps::{Container, Fault};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    pub of: OutageSubject,
    /// Only threads of the broker hang. Whether the node still works as a voter shows in Kafka's responses.
    pub may_spare_voter: bool,
    /// The earliest time at which it may have begun.
    earliest: Duration,
    /// From this time on, kraftlet must take it into account.
    known_from: Duration,
    /// The earliest and the latest time of its end.
    end: [Duration; 2],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutageSubject {
    Node(i32),
    Link { client: i32, server: i32 },
}

/// The time in which the end of a process cannot be known to the other nodes. Its agent must notice it, and the other
/// agents must query that agent.
pub const CRASH_UNKNOWN_FOR: Duration = Duration::from_secs(3);

/// The same for a fault that shows only when a request times out: a frozen process, dropped packets, a wrong name.
pub const SILENCE_UNKNOWN_FOR: Duration = Duration::from_secs(10);

impl Outage {
    /// Whether it has certainly lasted during the whole entry, and for long enough to be known.
    pub fn is_known_during(&self, entry: &Entry) -> bool {
        self.known_from <= entry.from && entry.to < self.end[0]
    }

    /// Whether it may have lasted at some time in this period.
    pub fn may_overlap(&self, from: Duration, to: Duration) -> bool {
        self.earliest <= to && from <= self.end[1]
    }

    pub fn begins_with(&self, entry: &Entry) -> bool {
        self.earliest == entry.from
    }

    /// The time of its end, if that was before the entry.
    pub fn end_before(&self, entry: &Entry) -> Option<Duration> {
        (self.end[0] <= entry.to).then_some(self.end[0])
    }
}

/// The outages that this history shows. A full disk, a clock step and slowness are none, until Kafka reports their effects.
pub fn outages(history: &History) -> Vec<Outage> {
    let node = |pod: &str| history.topology.id_of(pod).map(OutageSubject::Node);
    let mut outages = Vec::new();
    for (index, entry) in history.entries.iter().enumerate() {
        let may_spare_voter =
            matches!(entry.event, Event::Struck(Fault::Impaired { by: Impairment::BlockedThreads { .. }, .. }));
        let mut add = |of: Option<OutageSubject>, unknown_for: Duration, ends: &[Event]| {
            let end = history.entries[index..].iter().find(|later| ends.contains(&later.event));
            let end = end.map_or([Duration::MAX; 2], |end| [end.from, end.to]);
            let known_from = entry.to + unknown_for;
            outages.extend(of.map(|of| Outage { of, may_spare_voter, earliest: entry.from, known_from, end }));
        };
        match &entry.event {
            Event::Stopped(pod) => add(node(pod), Duration::ZERO, &[Event::KafkaStarted(pod.clone())]),
            Event::KafkaEnded(pod) => add(node(pod), CRASH_UNKNOWN_FOR, &[Event::KafkaStarted(pod.clone())]),
            Event::Struck(fault) => {
                let mended = [Event::Mended(fault.clone())];
                // A new container is not affected by a signal to the previous one.
                let replaced = [Event::Mended(fault.clone()), Event::KafkaStarted(fault.part().to_owned())];
                match fault {
                    Fault::Kill { pod, container: Container::Kafka } => add(node(pod), CRASH_UNKNOWN_FOR, &replaced),
                    Fault::Freeze { pod, container: Container::Kafka }
                    | Fault::LostDisk { pod }
                    | Fault::Impaired { pod, by: Impairment::OldSnapshot { .. } } => {
                        add(node(pod), SILENCE_UNKNOWN_FOR, &replaced);
                    }
                    Fault::WrongDns { pod, .. }
                    | Fault::LostMachine { pod }
                    | Fault::Impaired {
                        pod,
                        by:
                            Impairment::PowerLoss { .. } | Impairment::SmallMtu { .. } | Impairment::BlockedThreads { .. },
                    } => {
                        add(node(pod), SILENCE_UNKNOWN_FOR, &mended);
                    }
                    Fault::Partition { .. } => {
                        for (client, server) in fault.broken_links() {
                            let ids = history.topology.id_of(client).zip(history.topology.id_of(server));
                            let link = ids.map(|(client, server)| OutageSubject::Link { client, server });
                            add(link, SILENCE_UNKNOWN_FOR, &mended);
                        }
                    }
                    Fault::Kill { container: Container::Agent, .. }
                    | Fault::Freeze { container: Container::Agent, .. }
                    | Fault::ClockStep { .. }
                    | Fault::Impaired { .. }
                    | Fault::FullDisk { .. }
                    | Fault::WebhookDown
                    | Fault::SignerDown => {}
                }
            }
            _ => {}
        }
    }
    outages
}
