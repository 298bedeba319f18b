//! Tests the state machine of renewals event by event: its next action, and its result.

use std::time::{Duration, SystemTime};

use kraftlet::base::{NamedEnum, Reason};
use kraftlet::certificates::{
    FetchedContent, LeafIdentity, LeafIssuance, NodeJitter, RenewalAction, RenewalError, RenewalEvent,
    RenewalOrderState, RenewalPolicy, RenewalResult, RenewalSchedule, RenewalState, RollbackSupport, TaskResult,
    step_renewal,
};
use kraftlet::pki::{Fingerprint, RenewPoint, Validity};

const MINUTE: Duration = Duration::from_secs(60);

/// 2026-11-23 12:00:00 UTC.
fn start_time() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1_795_435_200)
}

fn days(count: u64) -> Duration {
    Duration::from_secs(count * 24 * 60 * 60)
}

fn policy(source: LeafIssuance) -> RenewalPolicy {
    RenewalPolicy {
        schedule: RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), "c", "kafka-0", 0, 3),
        jitter: NodeJitter::from_names(&["kafka-0"]),
        issuance: source,
        rollback: RollbackSupport::Possible,
    }
}

/// A leaf that is issued on this day and valid for 90 days.
fn leaf(name: &str, issued_on_day: u64) -> LeafIdentity {
    let not_before = start_time() + days(issued_on_day);
    let validity = Validity { not_before, not_after: not_before + days(90) };
    LeafIdentity { fingerprint: Fingerprint::of(name.as_bytes()), validity }
}

/// The state machine and its clock. Actions are returned as their names.
struct RenewalTestBench {
    policy: RenewalPolicy,
    state: RenewalState,
    now: SystemTime,
    last_action: RenewalAction,
}

impl RenewalTestBench {
    /// The state after the first verification, on the day on which its leaf was issued.
    fn serving(source: LeafIssuance) -> Self {
        let now = start_time();
        let state = RenewalState::new(Some(leaf("first", 0)), None);
        let mut bench = Self { policy: policy(source), state, now, last_action: RenewalAction::Wait { until: now } };
        assert_eq!(bench.send(RenewalEvent::Tick), "Reload(Keystore)");
        assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
        assert_eq!(bench.last_reason(), "LeafVerified");
        bench
    }

    fn send(&mut self, event: RenewalEvent) -> String {
        let (state, action) = step_renewal(&self.policy, self.state.clone(), event, self.now);
        (self.state, self.last_action) = (state, action);
        match action {
            RenewalAction::Wait { .. } => "Wait".to_owned(),
            RenewalAction::Run { task: work, .. } => format!("{work:?}"),
        }
    }

    fn complete_tasks<const N: usize>(&mut self, answers: [TaskResult; N]) -> String {
        let mut word = String::new();
        for answer in answers {
            let (number, _) = self.state.running().unwrap();
            word = self.send(RenewalEvent::TaskEnded(number, answer));
        }
        word
    }

    /// Advances the clock to the end of the current wait.
    fn advance_to_wait_end(&mut self) -> String {
        let RenewalAction::Wait { until } = self.last_action else { panic!("no wait: {:?}", self.last_action) };
        self.now = until;
        self.send(RenewalEvent::Tick)
    }

    fn tick_on_day(&mut self, day: u64) -> String {
        self.now = start_time() + days(day);
        self.send(RenewalEvent::Tick)
    }

    fn last_reason(&self) -> &'static str {
        self.state.last_renewal.as_ref().unwrap().result.reason().name()
    }

    /// Advances from a running fetch to the reload of the fetched leaf.
    fn install(&mut self, leaf: LeafIdentity) -> String {
        let fetched = TaskResult::Fetched { leaf, content: FetchedContent::New };
        self.complete_tasks([fetched, TaskResult::Passed, TaskResult::PeersReady, TaskResult::Installed])
    }
}

fn reason(word: &'static str) -> RenewalError {
    RenewalError::new(Reason::from_name(word).unwrap(), "simulated")
}

fn failed(word: &'static str) -> TaskResult {
    TaskResult::Failed(reason(word))
}

fn new_leaf_broken() -> TaskResult {
    TaskResult::Broken(reason("NewLeafHandshakeFailed"))
}

#[test]
fn leaf_is_renewed_when_it_is_due() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(1), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    // Between the 15th and the 59th day, by the node's slot.
    let second = leaf("second", bench.now.duration_since(start_time()).unwrap().as_secs() / days(1).as_secs());
    assert_eq!(bench.install(second), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.has_settled_leaf()), ("LeafRenewed", true));
    assert_eq!(bench.state.last_verified, Some(second));
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
}

#[test]
fn expired_or_not_yet_valid_leaf_is_renewed_at_once() {
    assert_eq!(RenewalTestBench::serving(LeafIssuance::OnRequest).tick_on_day(100), "Fetch");
    let mut early = RenewalTestBench::serving(LeafIssuance::OnRequest);
    early.now -= days(400);
    assert_eq!(early.send(RenewalEvent::Tick), "Fetch");
}

/// The delay after each of this many consecutive failures of the source.
fn waits_after_failures(bench: &mut RenewalTestBench, failures: usize) -> Vec<Duration> {
    let mut waits = Vec::new();
    for _ in 0..failures {
        assert_eq!(bench.complete_tasks([failed("SignerUnreachable")]), "Wait");
        let from = bench.now;
        assert_eq!(bench.advance_to_wait_end(), "Fetch");
        waits.push(bench.now.duration_since(from).unwrap());
    }
    waits
}

#[test]
fn failed_fetch_is_retried_in_the_slot_or_by_order() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    let waits = waits_after_failures(&mut bench, 12);
    assert!(waits.iter().all(|wait| *wait <= MINUTE * 5), "{waits:?}");
    // From one slot of the node to the next.
    assert!(waits[1] >= MINUTE * 4 && waits[1..].iter().all(|wait| *wait == waits[1]), "{waits:?}");
    assert_eq!(bench.complete_tasks([failed("SignerUnreachable")]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.failures), ("SignerUnreachable", 13));
    assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
}

#[test]
fn retries_near_expiry_start_fast_and_back_off() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    bench.now = start_time() + days(90) - MINUTE * 30;
    assert_eq!(bench.send(RenewalEvent::Tick), "Fetch");
    let waits = waits_after_failures(&mut bench, 8);
    assert!(waits[0] <= MINUTE / 60 && waits[7] >= MINUTE && waits[7] <= MINUTE * 4, "{waits:?}");
}

#[test]
fn unverified_leaf_is_reloaded_and_not_fetched_again() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    bench.install(leaf("second", 60));
    assert_eq!(bench.complete_tasks([failed("KafkaNotRunning")]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, failed("NewLeafHandshakeFailed")]), "Wait");
    assert!(bench.state.running().is_none() && !bench.state.has_settled_leaf());
    assert_eq!(bench.advance_to_wait_end(), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "LeafRenewed");
}

#[test]
fn broken_leaf_is_rolled_back_and_not_installed_again() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    bench.install(leaf("second", 60));
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken()]), "RollBack(Keystore)");
    assert_eq!(bench.complete_tasks([failed("DiskFull")]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "RollBack(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::RolledBack]), "Reload(Keystore)");
    assert_eq!(bench.state.installed, Some(leaf("first", 0)));
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "NewLeafHandshakeFailed");
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    let again = TaskResult::Fetched { leaf: leaf("second", 60), content: FetchedContent::New };
    assert_eq!(bench.complete_tasks([again.clone()]), "Wait");
    // After an order, or when the old leaf has expired, the broken one is tried again.
    assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
    assert_eq!(bench.complete_tasks([again.clone()]), "Preflight");
    assert_eq!(bench.complete_tasks([failed("HostNotCovered")]), "Wait");
    assert_eq!(bench.tick_on_day(91), "Fetch");
    assert_eq!(bench.complete_tasks([again]), "Preflight");
}

#[test]
fn pauses_between_broken_leaves_grow() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    for minutes in [5, 10, 20, 40] {
        bench.install(leaf(&minutes.to_string(), 60));
        bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken(), TaskResult::RolledBack]);
        assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
        let from = bench.now;
        assert_eq!(bench.advance_to_wait_end(), "Fetch");
        assert_eq!(bench.now.duration_since(from).unwrap(), MINUTE * minutes);
    }
    // If the source is down after that, no connection is interrupted.
    assert!(waits_after_failures(&mut bench, 3).iter().all(|wait| *wait <= MINUTE * 5));
}

#[test]
fn no_rollback_to_an_expired_or_foreign_leaf() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(91), "Fetch");
    bench.install(leaf("second", 90));
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken()]), "Wait");
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    bench.policy.rollback = RollbackSupport::Impossible;
    assert_eq!(bench.tick_on_day(60), "Fetch");
    bench.install(leaf("second", 60));
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken()]), "Wait");
}

#[test]
fn changed_files_of_a_passive_source_are_installed_in_the_slot() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::External);
    assert_eq!(bench.tick_on_day(61), "Wait");
    let last = bench.state.last_renewal.clone().unwrap();
    assert_eq!(last.result.reason().name(), "SourceNotRenewed");
    assert!(matches!(&last.result, RenewalResult::Waiting(error)
        if error.message.ends_with("it expires at 2027-02-21T12:00:00Z")));
    assert_eq!(bench.advance_to_wait_end(), "Wait");
    assert_eq!(bench.state.last_renewal, Some(last));
    let seen_at = bench.now;
    assert_eq!(bench.send(RenewalEvent::SourceChanged), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    assert!(bench.now.duration_since(seen_at).unwrap() <= 10 * MINUTE);
    assert_eq!(bench.install(leaf("second", 61)), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "LeafRenewed");
    // An order installs the leaf of the source even if it is the same.
    assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
    let same = TaskResult::Fetched { leaf: leaf("second", 61), content: FetchedContent::Unchanged };
    assert_eq!(bench.complete_tasks([same, TaskResult::Passed, TaskResult::PeersReady]), "Install(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Installed, TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "LeafVerified");
}

#[test]
fn leaf_of_a_new_ca_waits_until_all_nodes_trust_it() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    let fetched = TaskResult::Fetched { leaf: leaf("second", 60), content: FetchedContent::New };
    assert_eq!(bench.complete_tasks([fetched, TaskResult::Passed, TaskResult::TruststoreFirst]), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Installed, TaskResult::Reloaded, TaskResult::Verified]), "CheckPeers");
    for _ in 0..3 {
        let closed = TaskResult::PeersNotReady(reason("NewCaNotTrusted"));
        assert_eq!(bench.complete_tasks([closed]), "Wait");
        assert_eq!(bench.last_reason(), "NewCaNotTrusted");
        assert_eq!(bench.advance_to_wait_end(), "CheckPeers");
    }
    assert_eq!(bench.complete_tasks([TaskResult::PeersReady]), "Install(Keystore)");
    assert_eq!(bench.state.failures, 0);
}

#[test]
fn leaf_that_expires_before_the_peers_are_ready_is_replaced() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    let validity = Validity { not_before: bench.now, not_after: bench.now + days(1) };
    let short = LeafIdentity { validity, ..leaf("short", 60) };
    let fetched = TaskResult::Fetched { leaf: short, content: FetchedContent::New };
    let closed = TaskResult::PeersNotReady(reason("NewCaNotTrusted"));
    assert_eq!(bench.complete_tasks([fetched, TaskResult::Passed, closed]), "Wait");
    assert_eq!(bench.tick_on_day(62), "Fetch");
}

#[test]
fn new_ca_is_installed_beside_an_expired_leaf() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::External);
    bench.now = start_time() + days(100);
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
    assert_eq!(bench.send(RenewalEvent::SourceChanged), "Wait");
    assert_eq!(bench.complete_tasks([TaskResult::Installed]), "Fetch");
    assert_eq!(bench.install(leaf("of the next CA", 100)), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "LeafRenewed");
}

#[test]
fn broken_truststore_is_rolled_back() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
    let broken = [TaskResult::Installed, TaskResult::Reloaded, new_leaf_broken()];
    assert_eq!(bench.complete_tasks(broken), "RollBack(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::RolledBack, TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "NewLeafHandshakeFailed");
    assert_eq!(bench.advance_to_wait_end(), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Installed, TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert!(bench.state.has_settled_leaf());
}

#[test]
fn late_or_unexpected_task_results_are_ignored() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    let (first, _) = bench.state.running().unwrap();
    bench.now += MINUTE;
    assert_eq!(bench.send(RenewalEvent::Tick), "Wait");
    assert_eq!(bench.last_reason(), "FetchTimedOut");
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    let before = bench.state.clone();
    let late = TaskResult::Fetched { leaf: leaf("second", 60), content: FetchedContent::New };
    assert_eq!(bench.send(RenewalEvent::TaskEnded(first, late)), "Wait");
    assert_eq!(bench.state, before);
    assert_eq!(bench.complete_tasks([TaskResult::Verified]), "Wait");
    assert_eq!(bench.last_reason(), "TaskResultUnexpected");
}

#[test]
fn clock_that_jumps_back_does_not_extend_a_wait() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(60), "Fetch");
    assert_eq!(bench.complete_tasks([failed("SignerUnreachable")]), "Wait");
    bench.now -= days(30);
    assert_eq!(bench.send(RenewalEvent::Tick), "Wait");
    let RenewalAction::Wait { until } = bench.last_action else { panic!("{:?}", bench.last_action) };
    assert!(until <= bench.now + 5 * MINUTE);
}

#[test]
fn leaf_that_is_due_when_issued_causes_no_fetch_loop() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.tick_on_day(80), "Fetch");
    bench.install(leaf("short", 0));
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.failures), ("LeafAlreadyDue", 1));
}

#[test]
fn unverified_truststore_is_reloaded_and_not_reinstalled() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Installed, failed("KafkaNotRunning")]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Reload(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, failed("NewLeafHandshakeFailed")]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Reload(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.failures), ("LeafVerified", 0));
}

#[test]
fn truststore_that_is_due_again_is_installed_after_the_wait() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([failed("DiskFull")]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Installed, failed("KafkaNotRunning")]), "Wait");
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Install(Truststore)");
    // The wanted anchors are installed, but not verified.
    assert_eq!(bench.complete_tasks([TaskResult::NothingToInstall]), "Reload(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert!(bench.state.has_settled_leaf());
}

#[test]
fn unneeded_truststore_change_ends_without_a_failure() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([failed("DiskFull")]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::NothingToInstall]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.failures), ("LeafVerified", 0));
    // The peers are checked again before a leaf is installed, but only once.
    assert_eq!(bench.tick_on_day(60), "Fetch");
    let fetched = TaskResult::Fetched { leaf: leaf("second", 60), content: FetchedContent::New };
    assert_eq!(bench.complete_tasks([fetched, TaskResult::Passed, TaskResult::TruststoreFirst]), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::NothingToInstall]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "CheckPeers");
}

#[test]
fn truststore_is_rolled_back_only_to_a_verified_one() {
    let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Installed, failed("KafkaNotRunning")]), "Wait");
    assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Install(Truststore)");
    // The previous truststore was never verified.
    assert_eq!(bench.complete_tasks([TaskResult::Installed, TaskResult::Reloaded, new_leaf_broken()]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Reload(Truststore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    // After a restart only the leaf is verified, and the truststore is not rolled back.
    bench.state = RenewalState::new(bench.state.installed, bench.state.last_verified);
    assert_eq!(bench.send(RenewalEvent::Tick), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken()]), "Wait");
}

#[test]
fn failed_order_does_not_affect_later_attempts() {
    let same = TaskResult::Fetched { leaf: leaf("first", 0), content: FetchedContent::Unchanged };
    for last in [failed("HostNotCovered"), TaskResult::Passed] {
        let mut bench = RenewalTestBench::serving(LeafIssuance::External);
        assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
        assert_eq!(bench.state.order, RenewalOrderState::Running);
        match last {
            TaskResult::Passed => assert_eq!(
                bench.complete_tasks([same.clone(), last, TaskResult::PeersReady, failed("DiskFull")]),
                "Wait"
            ),
            _ => assert_eq!(bench.complete_tasks([same.clone(), last]), "Wait"),
        };
        assert!(matches!(bench.state.order, RenewalOrderState::Finished(RenewalResult::Failed(_))));
    }
    let mut bench = RenewalTestBench::serving(LeafIssuance::External);
    assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
    assert_eq!(bench.complete_tasks([failed("SignerUnreachable")]), "Wait");
    assert_eq!(bench.state.order, RenewalOrderState::Finished(RenewalResult::Failed(reason("SignerUnreachable"))));
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    assert_eq!(bench.complete_tasks([same]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.failures), ("LeafVerified", 0));
    assert_eq!(bench.state.order, RenewalOrderState::Finished(RenewalResult::Failed(reason("SignerUnreachable"))));
}

#[test]
fn order_ends_when_its_leaf_is_verified_or_broken() {
    let ordered = || {
        let mut bench = RenewalTestBench::serving(LeafIssuance::OnRequest);
        assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
        assert_eq!(bench.install(leaf("second", 0)), "Reload(Keystore)");
        assert_eq!(bench.complete_tasks([TaskResult::Reloaded, failed("NewLeafHandshakeFailed")]), "Wait");
        assert_eq!(
            (bench.last_reason(), &bench.state.order),
            ("NewLeafHandshakeFailed", &RenewalOrderState::Installed)
        );
        // This does not affect the order.
        assert_eq!(bench.send(RenewalEvent::TruststoreDue), "Install(Truststore)");
        assert_eq!(bench.complete_tasks([failed("DiskFull")]), "Wait");
        assert_eq!(bench.state.order, RenewalOrderState::Installed);
        assert_eq!(bench.advance_to_wait_end(), "Install(Truststore)");
        assert_eq!(bench.complete_tasks([TaskResult::NothingToInstall]), "Reload(Keystore)");
        bench
    };
    let mut bench = ordered();
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.state.order, RenewalOrderState::Finished(RenewalResult::Renewed));
    let mut bench = ordered();
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken()]), "RollBack(Keystore)");
    assert_eq!(bench.state.order, RenewalOrderState::Finished(RenewalResult::Failed(reason("NewLeafHandshakeFailed"))));
    assert_eq!(bench.complete_tasks([TaskResult::RolledBack, TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    // Later attempts do not install the rejected leaf.
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    let again = TaskResult::Fetched { leaf: leaf("second", 0), content: FetchedContent::New };
    assert_eq!(bench.complete_tasks([again]), "Wait");
}

#[test]
fn broken_leaf_without_rollback_is_replaced_by_a_new_one() {
    let broken = |source| {
        let mut bench = RenewalTestBench::serving(source);
        assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
        bench.install(leaf("second", 0));
        assert_eq!(bench.complete_tasks([TaskResult::Reloaded, new_leaf_broken()]), "RollBack(Keystore)");
        assert_eq!(bench.complete_tasks([failed("StoreBackupMissing")]), "Wait");
        bench
    };
    let mut bench = broken(LeafIssuance::External);
    assert_eq!(bench.send(RenewalEvent::Ordered), "Fetch");
    let third = |bench: &mut RenewalTestBench| {
        assert_eq!(bench.install(leaf("third", 0)), "Reload(Keystore)");
        assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
        assert_eq!(bench.last_reason(), "LeafRenewed");
    };
    third(&mut bench);
    let mut bench = broken(LeafIssuance::External);
    let mut word = bench.send(RenewalEvent::SourceChanged);
    while word != "Fetch" {
        word = if word == "Wait" {
            bench.advance_to_wait_end()
        } else {
            bench.complete_tasks([failed("StoreBackupMissing")])
        };
    }
    third(&mut bench);
    let mut bench = broken(LeafIssuance::OnRequest);
    while bench.tick_on_day(60) != "Fetch" {
        bench.complete_tasks([failed("StoreBackupMissing")]);
    }
    // If the new leaf fails the preflight checks, the broken one still has to be rolled back.
    let fetched = TaskResult::Fetched { leaf: leaf("third", 60), content: FetchedContent::New };
    assert_eq!(bench.complete_tasks([fetched, failed("HostNotCovered")]), "RollBack(Keystore)");
}

/// An agent starts and finds a changed source. It verifies the installed leaf first.
fn started_bench(day: u64, rollback: RollbackSupport, answer: TaskResult) -> (RenewalTestBench, String) {
    let now = start_time() + days(day);
    let state = RenewalState::new(Some(leaf("first", 0)), Some(leaf("first", 0)));
    let policy = RenewalPolicy { rollback, ..policy(LeafIssuance::External) };
    let mut bench = RenewalTestBench { policy, state, now, last_action: RenewalAction::Wait { until: now } };
    assert_eq!(bench.send(RenewalEvent::SourceChanged), "Reload(Keystore)");
    assert_eq!(bench.send(RenewalEvent::SourceChanged), "Wait");
    let word = bench.complete_tasks([TaskResult::Reloaded, answer]);
    (bench, word)
}

#[test]
fn source_changed_before_start_is_fetched_after_verification() {
    let same = TaskResult::Fetched { leaf: leaf("first", 0), content: FetchedContent::Unchanged };
    for rollback in [RollbackSupport::Possible, RollbackSupport::Impossible] {
        let (mut bench, word) = started_bench(1, rollback, TaskResult::Verified);
        assert_eq!((word.as_str(), bench.last_reason()), ("Wait", "LeafVerified"));
        assert_eq!(bench.state.last_verified, Some(leaf("first", 0)));
        let verified = bench.state.last_renewal.clone();
        assert_eq!(bench.advance_to_wait_end(), "Fetch");
        assert_eq!(bench.complete_tasks([same.clone()]), "Wait");
        assert_eq!(bench.state.last_renewal, verified);
        assert_eq!((bench.state.has_settled_leaf(), bench.state.failures), (true, 0));
        // A newer leaf. There is too little time left to wait for the slot of the node.
        let (mut bench, word) = started_bench(80, rollback, TaskResult::Verified);
        assert_eq!((word.as_str(), bench.last_reason()), ("Fetch", "LeafVerified"));
        assert_eq!(bench.install(leaf("second", 80)), "Reload(Keystore)");
        assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
        assert_eq!(bench.last_reason(), "LeafRenewed");
    }
}

#[test]
fn installed_leaf_is_verified_even_if_the_source_has_another() {
    let fetched = TaskResult::Fetched { leaf: leaf("second", 80), content: FetchedContent::New };
    let started = || {
        let (bench, word) = started_bench(80, RollbackSupport::Possible, failed("NewLeafHandshakeFailed"));
        // Kafka may be down because its leaf has expired.
        assert_eq!(word, "Fetch");
        bench
    };
    let mut bench = started();
    assert_eq!(bench.install(leaf("second", 80)), "Reload(Keystore)");
    let mut bench = started();
    assert_eq!(bench.complete_tasks([fetched.clone(), failed("HostNotCovered")]), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!(bench.advance_to_wait_end(), "Fetch");
    let mut bench = started();
    let closed = || TaskResult::PeersNotReady(reason("NewCaNotTrusted"));
    assert_eq!(bench.complete_tasks([fetched, TaskResult::Passed, closed()]), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "CheckPeers");
    assert_eq!(bench.complete_tasks([closed()]), "Wait");
    assert_eq!(bench.last_reason(), "NewCaNotTrusted");
    assert_eq!(bench.advance_to_wait_end(), "CheckPeers");
    let mut bench = started();
    let same = TaskResult::Fetched { leaf: leaf("first", 0), content: FetchedContent::Unchanged };
    assert_eq!(bench.complete_tasks([same]), "Reload(Keystore)");
    assert_eq!(bench.complete_tasks([TaskResult::Reloaded, TaskResult::Verified]), "Wait");
    assert_eq!((bench.last_reason(), bench.state.failures), ("SourceNotRenewed", 0));
}
