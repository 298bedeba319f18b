//! The steps that a seed stands for.
//!
//! A schedule is an endless series of episodes. In each, one or two faults strike, mostly during some work, and the
//! cluster must heal afterwards. In some, one fault slows all nodes or all brokers alike.
//! The steps depend only on the seed, the topology and what the system supports, so a
//! shorter run is the beginning of a longer one.

use std::time::Duration;

use fastrand::Rng;

use crate::faults::impairment::Impairment;
use crate::faults::progress_rules::PATIENCE;
use crate::faults::steps::{Container, Direction, Fault, Step, Topology, Work};

/// What a system can execute. The schedule draws again until it has such a step.
pub trait Repertoire {
    fn supports_fault(&self, fault: &Fault) -> bool;
    fn supports_work(&self, work: &Work) -> bool;
}

pub struct Schedule<'a> {
    random: Rng,
    has_impairments: bool,
    topology: &'a Topology,
    repertoire: &'a dyn Repertoire,
}

/// How long a fault has lasted when `doctor` runs. By then Kafka has fenced a silent broker (9 s).
pub const DIAGNOSIS_AFTER: Duration = Duration::from_secs(20);

/// A step forward ends with a step back, after which Kafka's timers stand still for as long as the step was
/// (`org.apache.kafka.common.utils.Timer`). So only a step back can be longer than the time to heal.
const CLOCK_STEPS_S: [i32; 5] = [-3600, -120, -30, 30, 90];

impl<'a> Schedule<'a> {
    /// Four seeds with impairments follow four without, so that each of four layouts gets both.
    pub fn new(seed: u64, topology: &'a Topology, repertoire: &'a dyn Repertoire) -> Self {
        Self { random: Rng::with_seed(seed), has_impairments: seed % 8 >= 4, topology, repertoire }
    }

    pub fn next_episode(&mut self) -> Vec<Step> {
        if self.has_impairments
            && self.random.u8(..3) == 0
            && let Some(steps) = self.shared_fault()
        {
            return steps;
        }

        let mut steps = Vec::new();
        if self.random.u8(..3) > 0 {
            steps.push(Step::Begin(self.work()));
            steps.push(Step::Pause(self.time_up_to(3)));
        }
        let fault = self.fault();
        steps.push(Step::Strike(fault.clone()));
        let mut remaining = DIAGNOSIS_AFTER;
        if self.random.bool() {
            let delay = self.time_up_to(5);
            remaining -= delay;
            steps.push(Step::Pause(delay));
            steps.push(Step::Begin(Work::Stop(self.peer_of(fault.part()))));
        }
        match self.random.u8(..6) {
            0 => steps.push(Step::Pause(self.time_up_to(8))),
            1 => {
                steps.push(Step::Pause(self.time_up_to(10)));
                steps.push(Step::Strike(self.second_fault(&fault)));
                steps.push(Step::Pause(self.time_up_to(20)));
                steps.push(Step::Mend(fault));
                steps.push(Step::Pause(self.time_up_to(20)));
            }
            _ => steps.extend([Step::Pause(remaining), Step::Diagnose, Step::Pause(self.time_up_to(15))]),
        }
        steps.push(Step::Heal);
        steps
    }

    /// It lasts long enough for the rules of progress. The agents may restart, and so lose their connections.
    fn shared_fault(&mut self) -> Option<Vec<Step>> {
        let by = match self.random.u8(..4) {
            0 => Impairment::SlowFsync { millis: 100 * self.random.u64(10..=15) },
            1 => Impairment::SlowDns { millis: 1000 * self.random.u64(2..=5) },
            2 => Impairment::Saturated,
            _ => Impairment::FullHeap { gc_percent: self.random.u64(20..=30) },
        };
        let mut nodes = self.topology.nodes.clone();
        if self.random.bool() && nodes.iter().any(|node| !node.is_controller) {
            nodes.retain(|node| !node.is_controller);
        }

        let faults = Vec::from_iter(nodes.iter().map(|node| Fault::Impaired { pod: node.pod.clone(), by }));
        if !faults.iter().all(|fault| self.repertoire.supports_fault(fault)) {
            return None;
        }

        let mut steps = Vec::from_iter(faults.into_iter().map(Step::Strike));
        if self.random.bool() {
            let kills = nodes.into_iter().map(|node| Fault::Kill { pod: node.pod, container: Container::Agent });
            steps.extend(kills.flat_map(|kill| [Step::Strike(kill.clone()), Step::Mend(kill)]));
        }
        steps.extend([Step::Pause(PATIENCE + DIAGNOSIS_AFTER), Step::Heal]);
        Some(steps)
    }

    fn work(&mut self) -> Work {
        loop {
            let pod = self.peer_of("");
            // Work that restarts several nodes takes minutes, so it is rarer.
            let work = match self.random.u8(..14) {
                0..3 => Work::Renewal,
                3..6 => Work::Revocation,
                6..8 => Work::CaRotation,
                8..10 => Work::Stop(pod),
                10 => Work::Scaling,
                11 => Work::RollingRestart,
                12 => Work::Drain(pod),
                _ => Work::Recovery,
            };
            if self.repertoire.supports_work(&work) {
                return work;
            }
        }
    }

    fn fault(&mut self) -> Fault {
        loop {
            let pod = self.peer_of("");
            let container = self.one_of(&[Container::Kafka, Container::Kafka, Container::Agent]);
            let fault = match self.random.u8(..if self.has_impairments { 75 } else { 15 }) {
                0..2 => Fault::Kill { pod, container },
                2..4 => Fault::Freeze { pod, container },
                4..7 => {
                    let peers =
                        if self.random.bool() { self.topology.peers_of(&pod) } else { vec![self.peer_of(&pod)] };
                    let direction = self.one_of(&[Direction::Both, Direction::Outbound, Direction::Inbound]);
                    Fault::Partition { pod, peers, direction }
                }
                7 => Fault::WrongDns { resolves_to: self.peer_of(&pod), pod },
                8..10 => Fault::ClockStep { pod, seconds: self.one_of(&CLOCK_STEPS_S) },
                10 => Fault::FullDisk { pod },
                11 => Fault::LostDisk { pod },
                12 => Fault::LostMachine { pod },
                13 => Fault::WebhookDown,
                14 => Fault::SignerDown,
                _ => Fault::Impaired { pod, by: Impairment::draw(&mut self.random) },
            };
            if self.repertoire.supports_fault(&fault) {
                return fault;
            }
        }
    }

    /// A record with `acks=all` is on two disks, so it may be lost with the second one.
    fn second_fault(&mut self, first: &Fault) -> Fault {
        loop {
            let fault = self.fault();
            if fault.part() != first.part() && !fault.loses_records() {
                return fault;
            }
        }
    }

    fn peer_of(&mut self, part: &str) -> String {
        self.one_of(&self.topology.peers_of(part))
    }

    fn one_of<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.random.usize(..values.len())].clone()
    }

    fn time_up_to(&mut self, seconds: u64) -> Duration {
        Duration::from_millis(100 * self.random.u64(..=10 * seconds))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::mem::discriminant;

    use super::*;
    use crate::faults::testing::topology;

    struct AllBut(Fault);

    impl Repertoire for AllBut {
        fn supports_fault(&self, fault: &Fault) -> bool {
            *fault != self.0
        }

        fn supports_work(&self, _: &Work) -> bool {
            true
        }
    }

    fn episodes(seed: u64) -> Vec<Vec<Step>> {
        let topology = topology(3);
        let mut schedule = Schedule::new(seed, &topology, &AllBut(Fault::SignerDown));
        (0..300).map(|_| schedule.next_episode()).collect()
    }

    #[test]
    fn seed_determines_the_steps() {
        assert_eq!(episodes(1), episodes(1));
        assert_ne!(episodes(1), episodes(2));
    }

    #[test]
    fn all_supported_faults_and_all_work_occur() {
        let mut faults = HashSet::new();
        let mut kinds_of_work = HashSet::new();
        for step in episodes(1).concat() {
            if let Step::Strike(fault) = &step {
                faults.insert(discriminant(fault));
            }
            if let Step::Begin(work) = &step {
                kinds_of_work.insert(discriminant(work));
            }
        }
        assert!(!faults.contains(&discriminant(&Fault::SignerDown)));
        assert_eq!(faults.len(), 9);
        assert_eq!(kinds_of_work.len(), 8);
    }

    #[test]
    fn all_impairments_occur() {
        let kinds = episodes(4).concat().into_iter().filter_map(|step| match step {
            Step::Strike(Fault::Impaired { by, .. }) => Some(discriminant(&by)),
            _ => None,
        });
        assert_eq!(kinds.collect::<HashSet<_>>().len(), 11);
    }

    #[test]
    fn episode_loses_at_most_one_disk_and_heals() {
        for episode in [episodes(3), episodes(4)].concat() {
            assert!(
                episode.iter().filter(|step| matches!(step, Step::Strike(fault) if fault.loses_records())).count() <= 1
            );
            assert_eq!(episode.last(), Some(&Step::Heal));
        }
    }
}
