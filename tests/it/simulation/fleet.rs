//! Ten years of a fleet, node by node.
//!
//! Nodes share only the time, so each is simulated alone from its first leaf to the last year, and its renewals are
//! counted by the minute. Source, preflight checks, Kafka, the agent and the clock fail at random.

use std::time::{Duration, SystemTime};

use kraftlet::base::Reason;
use kraftlet::certificates;
use kraftlet::certificates::{
    FetchedContent, LeafIdentity, LeafIssuance, NodeJitter, RenewalAction, RenewalError, RenewalEvent, RenewalPolicy,
    RenewalSchedule, RenewalState, RenewalTask, RollbackSupport, StoreRole, TaskResult,
};
use kraftlet::pki::{Fingerprint, RenewPoint, Validity};

use super::{SeededRandom, is_full_size, seeds};

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const YEAR: u64 = 365 * DAY;
/// 2026-11-23 12:00:00 UTC, in milliseconds. All times here are true times, counted from this one.
const BEGIN: u64 = 1_795_435_200 * SECOND;

/// The faults that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SimulatedFaults {
    None,
    /// The source works half of the time, and other tasks fail occasionally.
    Random,
}

#[derive(Debug, Clone, Copy)]
struct FleetPlan {
    seed: u64,
    nodes: u64,
    /// Nodes of one cluster; the first three are its voters.
    cluster_size: u64,
    duration: u64,
    lifetime: u64,
    /// With faults, the source is down half of the time, at most for this long. A quarter of a lifetime is the limit.
    max_source_outage: u64,
    /// The start and the end of one outage of the source, for all nodes. It applies without other faults.
    outage: (u64, u64),
    faults: SimulatedFaults,
}

/// Clusters of three controllers and four brokers, with leaves of a day, and with faults.
const DEFAULT_FLEET: FleetPlan = FleetPlan {
    seed: 1,
    nodes: 9_996,
    cluster_size: 7,
    duration: 0,
    lifetime: DAY,
    max_source_outage: 6 * HOUR,
    outage: (0, 0),
    faults: SimulatedFaults::Random,
};

/// The renewals of a fleet.
#[derive(Debug, Default)]
struct FleetCounts {
    renewals: u64,
    fetches: u64,
    by_minute: Vec<u32>,
}

/// One node and its environment.
struct SimulatedNode<'a> {
    plan: &'a FleetPlan,
    policy: RenewalPolicy,
    random: SeededRandom,
    state: RenewalState,
    /// True time.
    now: u64,
    /// When faults stop, shortly before the end.
    faults_end_at: u64,
    /// The error of the node's clock, and until when it lasts.
    clock_offset: i64,
    clock_changes_at: u64,
    source_seed: u64,
    source_works_until: u64,
    fetched: Option<LeafIdentity>,
    /// The leaf on the disk. It differs from the state if the agent was killed just after the installation.
    on_disk: Option<LeafIdentity>,
    issued_count: u64,
    /// When renewals began because a leaf was due, by the clock of the node.
    renewals_started_at: Vec<u64>,
    /// When a leaf was fetched after failures.
    retries_at: Vec<u64>,
    counts: &'a mut FleetCounts,
}

impl<'a> SimulatedNode<'a> {
    fn new(plan: &'a FleetPlan, id: u64, counted: &'a mut FleetCounts) -> Self {
        let cluster = format!("cluster-{}", id / plan.cluster_size);
        let name = format!("kafka-{}", id % plan.cluster_size);
        let rank = usize::try_from(id % plan.cluster_size).unwrap();
        let nodes = usize::try_from(plan.cluster_size).unwrap();
        let policy = RenewalPolicy {
            schedule: RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), &cluster, &name, rank, nodes),
            jitter: NodeJitter::from_names(&[&cluster, &name]),
            issuance: LeafIssuance::OnRequest,
            rollback: RollbackSupport::Possible,
        };
        let mut node = Self {
            plan,
            policy,
            random: SeededRandom::new(plan.seed, id),
            state: RenewalState::new(None, None),
            now: 0,
            faults_end_at: 0,
            clock_offset: 0,
            clock_changes_at: u64::MAX,
            source_seed: 0,
            source_works_until: 0,
            fetched: None,
            on_disk: None,
            issued_count: 0,
            renewals_started_at: Vec::new(),
            retries_at: Vec::new(),
            counts: counted,
        };
        let leaf = node.issue();
        node.on_disk = Some(leaf);
        node.state = RenewalState::new(Some(leaf), None);
        if plan.faults == SimulatedFaults::Random {
            node.clock_changes_at = node.random.between(0, YEAR);
            node.source_seed = node.random.next() >> 1;
            // The nodes of a fleet must not all retry at once after an outage.
            node.faults_end_at = plan.duration - node.random.between(plan.lifetime, 2 * plan.lifetime);
        }
        node
    }

    fn has_faults(&self) -> bool {
        self.now < self.faults_end_at
    }

    fn clock(&self) -> SystemTime {
        let at = (BEGIN + self.now).saturating_add_signed(self.clock_offset);
        SystemTime::UNIX_EPOCH + Duration::from_millis(at)
    }

    /// A leaf from a CA with a correct clock.
    fn issue(&mut self) -> LeafIdentity {
        self.issued_count += 1;
        let at = |ms: u64| SystemTime::UNIX_EPOCH + Duration::from_secs((BEGIN + ms) / SECOND);
        let not_after = at(self.now + self.plan.lifetime);
        let backdated_by = Duration::from_millis((self.plan.lifetime / 20).min(5 * MINUTE));
        LeafIdentity {
            fingerprint: Fingerprint::of(&self.issued_count.to_be_bytes()),
            validity: Validity { not_before: at(self.now) - backdated_by, not_after },
        }
    }

    fn run(&mut self) {
        let mut event = RenewalEvent::Tick;
        // A renewal that has begun before the end is completed.
        while self.now < self.plan.duration
            || (self.now < self.plan.duration + MINUTE && !self.state.has_settled_leaf())
        {
            let state = std::mem::replace(&mut self.state, RenewalState::new(None, None));
            let was_calm = state.failures == 0 && state.has_settled_leaf();
            let (state, action) = certificates::step_renewal(&self.policy, state, event, self.clock());
            self.state = state;
            event = match action {
                RenewalAction::Wait { until } => self.wait(until),
                RenewalAction::Run { number, task: work, .. } => {
                    if work == RenewalTask::Fetch && was_calm {
                        self.record_start();
                    }
                    match self.execute(work) {
                        Some(answer) => RenewalEvent::TaskEnded(number, answer),
                        None => RenewalEvent::Tick,
                    }
                }
            };
            if self.has_faults() && self.random.happens_per_mille(2) {
                self.restart();
                event = RenewalEvent::Tick;
            }
        }
    }

    /// Records a renewal that begins on schedule, and not because a clock has jumped.
    fn record_start(&mut self) {
        let Some(leaf) = self.state.installed else { return };
        let due_at = self.policy.schedule.due_at(leaf.validity);
        if self.clock().duration_since(due_at).is_ok_and(|late| late < Duration::from_secs(1)) {
            let own = self.clock().duration_since(SystemTime::UNIX_EPOCH).unwrap();
            self.renewals_started_at.push(u64::try_from(own.as_millis()).unwrap());
        }
    }

    /// The agent is killed and restarts. Only the files are kept.
    fn restart(&mut self) {
        self.fetched = None;
        self.state = RenewalState::new(self.on_disk, self.state.last_verified);
    }

    fn wait(&mut self, until: SystemTime) -> RenewalEvent {
        let until = u64::try_from(until.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis()).unwrap();
        let until = until.saturating_add_signed(-self.clock_offset).saturating_sub(BEGIN);
        assert!(self.now <= until, "a wait that is over before it begins");
        if !self.has_faults() {
            // From now on, clocks are correct.
            self.clock_changes_at = if self.clock_offset == 0 { u64::MAX } else { self.now };
        }
        if until < self.clock_changes_at {
            self.now = until;
            let trust_is_due = self.has_faults() && self.random.happens_per_mille(5);
            return if trust_is_due { RenewalEvent::TruststoreDue } else { RenewalEvent::Tick };
        }
        self.now = self.now.max(self.clock_changes_at);
        self.change_clock();
        RenewalEvent::Tick
    }

    /// The node's clock jumps, mostly by minutes and rarely by years, or is corrected.
    fn change_clock(&mut self) {
        let lasts = if self.clock_offset != 0 {
            self.clock_offset = 0;
            self.random.between(DAY, YEAR)
        } else {
            let (off, lasts) = match self.random.between(0, 10) {
                0 => (10 * YEAR, 10 * MINUTE),
                _ => (HOUR, HOUR),
            };
            let off = i64::try_from(self.random.between(1, off)).unwrap();
            self.clock_offset = if self.random.happens_per_mille(500) { off } else { -off };
            self.random.between(1, lasts)
        };
        self.clock_changes_at = self.now + lasts;
    }

    /// The source is down for half of each period, from a random time on.
    fn source_works(&self) -> bool {
        let span = self.plan.max_source_outage;
        let now = self.now + self.source_seed % span;
        if (self.plan.outage.0..self.plan.outage.1).contains(&self.now) {
            return false;
        }
        let away_from = SeededRandom::new(self.source_seed, now / span).between(0, span / 2);
        !self.has_faults()
            || self.now < self.source_works_until
            || !(away_from..away_from + span / 2).contains(&(now % span))
    }

    /// The result of the task; `None` if it never ends.
    fn execute(&mut self, work: RenewalTask) -> Option<TaskResult> {
        let bad = self.has_faults();
        self.now += self.random.between(1, 200);
        if bad && self.random.happens_per_mille(3) {
            return None;
        }
        let fails = bad && self.random.happens_per_mille(20);
        let failed = |word| Some(TaskResult::Failed(RenewalError::new(word, "simulated")));
        match work {
            RenewalTask::Fetch => {
                self.counts.fetches += 1;
                if !self.source_works() || fails {
                    return failed(Reason::SignerUnreachable);
                }
                if self.state.failures > 0 {
                    self.retries_at.push(self.now);
                }
                let leaf = self.issue();
                self.fetched = Some(leaf);
                Some(TaskResult::Fetched { leaf, content: FetchedContent::New })
            }
            RenewalTask::Preflight => {
                let valid = self.fetched.is_some_and(|leaf| leaf.validity.is_valid_at(self.clock()));
                if fails || !valid { failed(Reason::HostNotCovered) } else { Some(TaskResult::Passed) }
            }
            RenewalTask::CheckPeers if fails => {
                Some(TaskResult::PeersNotReady(RenewalError::new(Reason::NewCaNotTrusted, "simulated")))
            }
            RenewalTask::CheckPeers => Some(TaskResult::PeersReady),
            RenewalTask::RefreshTrust => unreachable!("no refresh is ordered"),
            RenewalTask::Install(_) if fails => failed(Reason::DiskFull),
            RenewalTask::Install(StoreRole::Keystore) => {
                self.install();
                Some(TaskResult::Installed)
            }
            RenewalTask::Install(StoreRole::Truststore) if self.random.happens_per_mille(300) => {
                Some(TaskResult::NothingToInstall)
            }
            RenewalTask::Install(StoreRole::Truststore) => Some(TaskResult::Installed),
            RenewalTask::Reload(_) if fails => failed(Reason::KafkaNotRunning),
            RenewalTask::Reload(_) => Some(TaskResult::Reloaded),
            RenewalTask::Verify(_) if fails && self.random.happens_per_mille(100) => {
                Some(TaskResult::Broken(RenewalError::new(Reason::NewLeafHandshakeFailed, "simulated")))
            }
            RenewalTask::Verify(_) if fails => failed(Reason::NewLeafHandshakeFailed),
            RenewalTask::Verify(_) => Some(TaskResult::Verified),
            RenewalTask::RollBack(_) if fails => failed(Reason::DiskFull),
            RenewalTask::RollBack(StoreRole::Truststore) => Some(TaskResult::RolledBack),
            RenewalTask::RollBack(StoreRole::Keystore) => {
                self.on_disk = self.state.last_verified;
                // Kafka cannot serve a leaf, and no other one arrives in time. No agent can prevent that.
                self.source_works_until = self.now + HOUR;
                Some(TaskResult::RolledBack)
            }
        }
    }

    fn check_leaf(&self) {
        let is_valid = self.on_disk.is_some_and(|leaf| self.now <= not_after(leaf));
        assert!(is_valid, "{:?}: a leaf ran out: {:?}", self.plan, self.state);
    }

    fn install(&mut self) {
        let Some(leaf) = self.fetched.take() else { return };
        self.check_leaf();
        self.on_disk = Some(leaf);
        self.counts.renewals += 1;
        let minute = usize::try_from(self.now / MINUTE).unwrap();
        if self.counts.by_minute.len() <= minute {
            self.counts.by_minute.resize(minute + 1, 0);
        }
        self.counts.by_minute[minute] += 1;
    }
}

fn not_after(leaf: LeafIdentity) -> u64 {
    let at = leaf.validity.not_after.duration_since(SystemTime::UNIX_EPOCH).unwrap();
    u64::try_from(at.as_millis()).unwrap() - BEGIN
}

impl FleetCounts {
    fn add(&mut self, other: Self) {
        self.renewals += other.renewals;
        self.fetches += other.fetches;
        if self.by_minute.len() < other.by_minute.len() {
            self.by_minute.resize(other.by_minute.len(), 0);
        }
        for (sum, count) in self.by_minute.iter_mut().zip(other.by_minute) {
            *sum += count;
        }
    }
}

/// Simulates the clusters of a fleet on two threads, and checks each node at its end.
fn simulate(plan: &FleetPlan) -> FleetCounts {
    let clusters = plan.nodes / plan.cluster_size;
    let part = |first: u64| {
        let mut counted = FleetCounts::default();
        for cluster in (first..clusters).step_by(2) {
            simulate_cluster(plan, cluster, &mut counted);
        }
        counted
    };
    std::thread::scope(|scope| {
        let other = scope.spawn(|| part(1));
        let mut counted = part(0);
        counted.add(other.join().unwrap());
        counted
    })
}

fn simulate_cluster(plan: &FleetPlan, cluster: u64, counted: &mut FleetCounts) {
    let mut begun = Vec::new();
    for rank in 0..plan.cluster_size {
        let mut node = SimulatedNode::new(plan, cluster * plan.cluster_size + rank, counted);
        node.run();
        node.check_leaf();
        let calm = node.state.has_settled_leaf() && node.state.failures == 0;
        assert!(calm, "{plan:?}: faults are over and it does not serve: {:?}", node.state);
        if rank < 3 {
            begun.extend(node.renewals_started_at.iter().map(|at| (*at, rank)));
        }
    }
    begun.sort_unstable();
    let slots = (2 * plan.cluster_size).next_power_of_two().max(8);
    // Periods are at least 3/8 of a life; half a slot is left between two nodes.
    let apart = plan.lifetime * 3 / 8 / slots / 2;
    for pair in begun.windows(2) {
        let ((a_at, a), (b_at, b)) = (pair[0], pair[1]);
        assert!(a == b || b_at - a_at > apart, "{plan:?}: voters {a} and {b} begin {} ms apart", b_at - a_at);
    }
}

#[test]
fn leaves_stay_valid_for_ten_years() {
    let nodes = if is_full_size() { DEFAULT_FLEET.nodes } else { 350 };
    let daily = FleetPlan { nodes, duration: 10 * YEAR, ..DEFAULT_FLEET };
    let quarterly = FleetPlan { lifetime: 90 * DAY, max_source_outage: HOUR / 3, ..daily };
    let plans = seeds().into_iter().map(|seed| FleetPlan { seed, ..quarterly });
    // With leaves of a day, these are 76 million renewals. The next test has a year of them for every seed.
    for plan in plans.chain(is_full_size().then_some(daily)) {
        let counted = simulate(&plan);
        println!("{plan:?}: {} renewals, {} fetches", counted.renewals, counted.fetches);
        // More often than once in two thirds of a life.
        assert!(counted.renewals > plan.nodes * (plan.duration / plan.lifetime) * 3 / 2);
    }
}

#[test]
fn busiest_minute_is_at_most_three_times_the_mean() {
    let (lasts, count) = if is_full_size() { (YEAR, usize::MAX) } else { (2 * DAY, 1) };
    let bad = seeds().into_iter().map(|seed| FleetPlan { seed, duration: lasts, ..DEFAULT_FLEET }).take(count);
    let good = FleetPlan { duration: lasts, faults: SimulatedFaults::None, ..DEFAULT_FLEET };
    let one_cluster = FleetPlan { cluster_size: DEFAULT_FLEET.nodes, ..good };
    for plan in bad.chain([good, one_cluster]) {
        let counted = simulate(&plan);
        // All leaves were made in the first minute. After two thirds of their life all of them have been renewed.
        let minutes = &counted.by_minute[usize::try_from(DAY * 2 / 3 / MINUTE).unwrap()..];
        let busiest = counted.by_minute.iter().max().copied().unwrap_or(0);
        let mean = f64::from(minutes.iter().sum::<u32>()) / minutes.len() as f64;
        println!("{plan:?}: mean minute {mean:.1}, busiest {busiest}");
        assert!(f64::from(busiest) <= 3.0 * mean, "{plan:?}: busiest minute {busiest}, mean {mean:.1}");
    }
}

#[test]
fn voters_renew_one_by_one_after_a_source_outage() {
    for seed in seeds() {
        let mut waited = 0;
        for cluster in 0..300 {
            // The outage is long enough for most voters to become due, but no leaf comes close to its expiry.
            let from = SeededRandom::new(seed, cluster).between(4 * HOUR, 8 * HOUR);
            let plan = FleetPlan {
                seed,
                duration: DAY,
                outage: (from, from + 7 * HOUR),
                faults: SimulatedFaults::None,
                ..DEFAULT_FLEET
            };
            let mut counted = FleetCounts::default();
            let mut retried = Vec::new();
            for rank in 0..3 {
                let mut node = SimulatedNode::new(&plan, cluster * plan.cluster_size + rank, &mut counted);
                node.run();
                node.check_leaf();
                retried.extend(node.retries_at);
            }
            retried.sort_unstable();
            waited += retried.len();
            for pair in retried.windows(2) {
                // Half of a slot of five minutes, of which there are twice as many as nodes.
                assert!(pair[1] - pair[0] > 9 * SECOND - 200, "{plan:?}: voters renew at {pair:?}");
            }
        }
        println!("seed {seed}: {waited} renewals waited for the source");
        assert!(waited > 300);
    }
}

#[test]
fn leaves_of_two_minutes_are_renewed_once_a_minute() {
    for seed in seeds() {
        let plan = FleetPlan { seed, nodes: 30, cluster_size: 3, duration: DAY, lifetime: 2 * MINUTE, ..DEFAULT_FLEET };
        let plan = FleetPlan { faults: SimulatedFaults::None, ..plan };
        let counted = simulate(&plan);
        println!("{plan:?}: {} renewals", counted.renewals);
        assert!((30 * 24 * 60..30 * 24 * 65).contains(&counted.renewals), "{}", counted.renewals);
    }
}
