//! The renewal loop of one certificate. It executes the actions of the state machine in
//! `src/certificates/renewal/mod.rs`, feeds the results back, and publishes the state.
//!
//! This file does I/O.

use std::collections::VecDeque;
use std::future::pending;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::agent::{CertificateOrder, CertificateStores, SidecarContext};
use crate::certificates;
use crate::certificates::{
    CertificateBundle, LeafIssuance, NodeJitter, RenewalAction, RenewalEvent, RenewalPolicy, RenewalState, RenewalTask,
    RollbackSupport, TaskResult,
};
use crate::sidecar::file_watch::FileWatch;
use crate::sidecar::tls::open_orders::OpenOrders;
use crate::sidecar::tls::peer_ca_watch::PeerCaWatch;
use crate::sidecar::tls::publish_renewal;
use crate::sidecar::tls::publish_renewal::RenewalErrorLog;
use crate::sidecar::tls::renewal_executor::{RenewalExecutor, TaskOutput, renewal_leaf};
use crate::sidecar::tls::revocation_watch::RevocationWatch;
use crate::sidecar::tls::rotation_planner::RotationPlanner;
use crate::sidecar::tls::step_log::log_step;

/// The clock and the executor of the renewal loop. Tests replace both.
pub(crate) trait RenewalEnvironment {
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn execute(
        &self,
        executor: &RenewalExecutor,
        work: RenewalTask,
        state: RenewalState,
    ) -> impl Future<Output = TaskOutput> {
        executor.execute(work, state)
    }
}

pub(crate) struct SystemEnvironment;

impl RenewalEnvironment for SystemEnvironment {}

/// The system clock may jump, so the loop checks it at least this often.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Several times the interval above.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(60);

struct RenewalLoop<'a> {
    executor: &'a RenewalExecutor,
    policy: RenewalPolicy,
    /// It ends with its number and its output. If no task runs, it never ends.
    task: Pin<Box<dyn Future<Output = (u64, TaskOutput)> + 'a>>,
    /// A plan or a task can have several events. No other event comes between them.
    events: VecDeque<RenewalEvent>,
    orders: mpsc::Receiver<CertificateOrder>,
    open_orders: OpenOrders,
    files: FileWatch,
    trust: &'a RotationPlanner,
    /// The next events of `trust`. No `Tick` cancels it, because a source may be slower than the ticks.
    plan: Pin<Box<dyn Future<Output = Vec<RenewalEvent>> + 'a>>,
    revocation: RevocationWatch,
    peer_cas: PeerCaWatch,
    failures: RenewalErrorLog,
}

/// Renews one certificate. Never returns.
pub(crate) async fn run(
    world: impl RenewalEnvironment,
    context: Rc<SidecarContext>,
    stores: Rc<dyn CertificateStores>,
    orders: mpsc::Receiver<CertificateOrder>,
) {
    let executor = RenewalExecutor::new(context, stores);
    let heartbeat = executor.context.state.watchdog.watch_loop("renewal", HEARTBEAT_TIMEOUT, Instant::now());
    let trust = RotationPlanner::start();
    let mut renewal = RenewalLoop::new(&executor, &trust, orders);
    let mut state = initial_state(&executor);
    let mut event = RenewalEvent::Tick;
    renewal.start_plan(state.clone());
    loop {
        heartbeat.record(Instant::now());
        let is_tick = event == RenewalEvent::Tick;
        let (next_state, action) = renewal.step_and_publish(state, event, world.now());
        state = next_state;
        if !is_tick {
            renewal.start_plan(state.clone());
        }

        let longest_wait = renewal.start(action, &state, &world);
        event = renewal.next_event(&state, longest_wait).await;
    }
}

impl<'a> RenewalLoop<'a> {
    fn new(
        executor: &'a RenewalExecutor,
        trust: &'a RotationPlanner,
        orders: mpsc::Receiver<CertificateOrder>,
    ) -> Self {
        let policy = policy(executor);
        // Stores that others write may have changed while no agent was running.
        let first_event = (policy.issuance == LeafIssuance::External).then_some(RenewalEvent::SourceChanged);
        Self {
            executor,
            policy,
            task: Box::pin(pending()),
            events: VecDeque::from_iter(first_event),
            orders,
            open_orders: OpenOrders::default(),
            files: FileWatch::new(executor.stores.source_files()),
            trust,
            plan: Box::pin(pending()),
            revocation: RevocationWatch::new(&executor.context.state),
            peer_cas: PeerCaWatch::new(executor.context.state.doubtful_certificates.subscribe()),
            failures: RenewalErrorLog::default(),
        }
    }

    fn start_plan(&mut self, state: RenewalState) {
        let (trust, executor) = (self.trust, self.executor);
        self.plan = Box::pin(async move { trust.next_events(executor, &state).await });
    }

    fn step_and_publish(
        &mut self,
        state: RenewalState,
        event: RenewalEvent,
        now: SystemTime,
    ) -> (RenewalState, RenewalAction) {
        let earlier_renewal = state.last_renewal.clone();
        let earlier_task = state.running().map(|(_, task)| task);
        let (state, action) = certificates::step_renewal(&self.policy, state, event.clone(), now);
        log_step(self.executor.name(), &event, [earlier_task, state.running().map(|(_, task)| task)], action);

        // The executor has the keys, and drops one that will not be installed.
        if !state.has_fetched_leaf() {
            self.executor.fetched.replace(None);
        }

        let just_ended = if state.last_renewal == earlier_renewal { None } else { state.last_renewal.as_ref() };
        publish_renewal::publish(self.executor, &self.policy, &state, just_ended, &mut self.failures);
        if let RenewalEvent::PlannedForOrder(Err(error)) = &event {
            self.open_orders.fail_anchor_removals(error);
        }
        self.open_orders.report_progress(self.executor, &state, just_ended);
        (state, action)
    }

    /// Starts the task of an action, or cancels one that the state has given up. Returns the time until the next `Tick`.
    fn start(&mut self, action: RenewalAction, state: &RenewalState, world: &'a impl RenewalEnvironment) -> Duration {
        let wait = match action {
            RenewalAction::Run { number, task, time_limit } => {
                let output = world.execute(self.executor, task, state.clone());
                self.task = Box::pin(async move { (number, output.await) });
                time_limit
            }
            RenewalAction::Wait { until } => until.duration_since(world.now()).unwrap_or_default(),
        };

        if state.running().is_none() {
            self.task = Box::pin(pending());
        }
        wait.min(CLOCK_CHECK_INTERVAL)
    }

    async fn next_event(&mut self, state: &RenewalState, longest_wait: Duration) -> RenewalEvent {
        if self.events.is_empty() {
            self.events = self.wait_for_events(state, longest_wait).await.into();
        }
        self.events.pop_front().unwrap_or(RenewalEvent::Tick)
    }

    /// All triggers of the state machine. A certificate that has become due is found at a `Tick`.
    async fn wait_for_events(&mut self, state: &RenewalState, longest_wait: Duration) -> Vec<RenewalEvent> {
        tokio::select! {
            (number, output) = &mut self.task => self.after_task(number, output),
            () = sleep(longest_wait) => vec![RenewalEvent::Tick],
            () = self.files.wait_for_change() => vec![self.after_changed_files()],
            Some(order) = self.orders.recv() => {
                self.trust.plan_now();
                vec![self.open_orders.accept(self.executor, order)]
            }
            () = self.revocation.wait_until_revoked(state.installed) => vec![RenewalEvent::Ordered],
            () = self.peer_cas.wait_until_due(self.executor.name()) => vec![RenewalEvent::PeerHasOtherCa],
            events = &mut self.plan => events,
        }
    }

    fn after_task(&mut self, number: u64, output: TaskOutput) -> Vec<RenewalEvent> {
        self.task = Box::pin(pending());
        if matches!(output.result, TaskResult::Verified | TaskResult::TrustRefreshed) {
            self.trust.plan_now();
        }
        let mut events = Vec::from_iter(output.truststore.map(RenewalEvent::TruststorePlanned));
        events.push(RenewalEvent::TaskEnded(number, output.result));
        events
    }

    fn after_changed_files(&mut self) -> RenewalEvent {
        // If a folder was replaced, the old watch follows the deleted one.
        self.files = FileWatch::new(self.executor.stores.source_files());
        self.trust.plan_now();
        self.peer_cas.end_pause();

        // A failure with the new files is logged even if it has the same reason as one before.
        self.failures = RenewalErrorLog::default();
        RenewalEvent::SourceChanged
    }
}

fn policy(executor: &RenewalExecutor) -> RenewalPolicy {
    let profile = executor.stores.profile();
    RenewalPolicy {
        schedule: profile.schedule,
        jitter: NodeJitter::from_names(&[&executor.context.pod, executor.name()]),
        issuance: profile.issuance,
        rollback: if profile.is_managed { RollbackSupport::Possible } else { RollbackSupport::Impossible },
    }
}

/// The state with the leaves on the disk, which are not verified yet.
fn initial_state(executor: &RenewalExecutor) -> RenewalState {
    let installed = executor.stores.installed();
    let is_trusted = |bundle: &CertificateBundle| publish_renewal::issuing_anchor(bundle).is_some();
    let is_usable = |backup: &CertificateBundle| {
        // After a CA rotation no peer trusts the former leaf any more.
        is_trusted(backup) || installed.as_ref().is_none_or(|installed| !is_trusted(installed))
    };
    let backup = executor.stores.last_good().filter(is_usable);
    let leaf = |bundle: &CertificateBundle| renewal_leaf(bundle.leaf());
    RenewalState::new(installed.as_ref().map(leaf), backup.as_ref().map(leaf))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::sync::{Arc, mpsc as threads};

    use tokio::sync::watch;
    use tokio::task::{JoinHandle, spawn_local};
    use tokio::time::{Instant, advance, timeout};

    use super::*;
    use crate::agent::testing::{FakeFetch, MemoryStores, bundle, memory_stores, run_with_paused_clock};
    use crate::agent::{OrderProgress, SnapshotPublisher, testing};
    use crate::agent_api::OrderKind;
    use crate::base::Reason;
    use crate::base::reporting::{BoundedText, ReasonText};
    use crate::certificates::{RenewalError, StoreRole};
    use crate::health::RenewalPhase::Verifying;
    use crate::health::testing::full_snapshot;
    use crate::health::{CertificateSnapshot as Shown, OrderState, OrderStatus, Snapshot};
    use crate::node::NodeInputs;
    use crate::pki::testing::{TestCertificate, leaf_params, now, root};

    /// How a verification ends.
    enum FakeVerification {
        InstalledLeaf,
        Broken,
        Hangs,
    }

    /// A clock that follows tokio's paused clock, and a Kafka without listeners.
    struct FakeEnvironment {
        started_at: Instant,
        verifications: RefCell<VecDeque<FakeVerification>>,
    }

    impl RenewalEnvironment for FakeEnvironment {
        fn now(&self) -> SystemTime {
            now() + self.started_at.elapsed()
        }

        async fn execute(&self, executor: &RenewalExecutor, work: RenewalTask, state: RenewalState) -> TaskOutput {
            let next = match work {
                RenewalTask::Verify(_) => self.verifications.borrow_mut().pop_front(),
                _ => None,
            };
            match next {
                None | Some(FakeVerification::InstalledLeaf) => executor.execute(work, state).await,
                Some(FakeVerification::Broken) => {
                    TaskResult::Broken(RenewalError::new(Reason::NewLeafHandshakeFailed, "no client can connect"))
                        .into()
                }
                Some(FakeVerification::Hangs) => pending().await,
            }
        }
    }

    /// A renewal loop with its stores, snapshots and orders.
    struct TestLoop {
        stores: Rc<MemoryStores>,
        publisher: SnapshotPublisher,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        orders: mpsc::Sender<CertificateOrder>,
        context: Rc<SidecarContext>,
        task: JoinHandle<()>,
    }

    impl TestLoop {
        fn start(stores: &Rc<MemoryStores>, shows: impl IntoIterator<Item = FakeVerification>) -> Self {
            Self::with_inputs(stores, shows, None)
        }

        fn with_inputs(
            stores: &Rc<MemoryStores>,
            shows: impl IntoIterator<Item = FakeVerification>,
            inputs: Option<Rc<NodeInputs>>,
        ) -> Self {
            let mut certificate = Shown::new(BoundedText::new("node"), now());
            certificate.trust.needed_anchors = Some(Vec::new());
            let (publisher, shown) =
                SnapshotPublisher::new(Snapshot { certificates: vec![certificate], ..full_snapshot() });
            let context = Rc::new(SidecarContext { inputs, ..testing::context(publisher.clone(), stores) });
            let (orders, receiver) = mpsc::channel(4);
            let world = FakeEnvironment {
                started_at: Instant::now(),
                verifications: shows.into_iter().collect::<VecDeque<_>>().into(),
            };
            let certificate_stores = Rc::clone(stores) as Rc<dyn CertificateStores>;
            let task = spawn_local(run(world, Rc::clone(&context), certificate_stores, receiver));
            Self { stores: Rc::clone(stores), publisher, snapshots: shown, orders, context, task }
        }

        /// Waits until `count` renewals have ended with `reason`.
        async fn wait_for_outcome(&mut self, reason: &'static str, count: u64) {
            let turns = |shown: &Arc<Snapshot>| {
                shown.certificates[0].renewals_by_reason.get(&reason.parse::<ReasonText>().unwrap()).copied()
            };
            let reached = self.snapshots.wait_for(|shown| turns(shown) >= Some(count));
            assert!(timeout(HOUR, reached).await.is_ok(), "{reason}, after {:?}", self.stores.operation_names());
        }

        /// Orders a renewal and returns how it ended.
        async fn order(&mut self, number: u64) -> OrderStatus {
            let kind = OrderKind::Renew { certificate: None };
            let progress = Rc::new(OrderProgress::new(self.publisher.clone(), number));
            self.orders.send(CertificateOrder { kind, progress }).await.unwrap();
            let has_ended = |one: &&OrderStatus| one.number == number && one.state != OrderState::Running;
            let ended = self.snapshots.wait_for(|snapshot| snapshot.orders.iter().any(|one| has_ended(&one)));
            ended.await.unwrap().orders.iter().find(has_ended).unwrap().clone()
        }
    }

    /// Passes at once, because the clock is paused.
    const HOUR: Duration = Duration::from_secs(60 * 60);

    #[test]
    fn failed_fetch_is_retried_with_growing_pauses() {
        run_with_paused_clock(async {
            let stores =
                memory_stores([FakeFetch::Fails, FakeFetch::Fails, FakeFetch::Fails, FakeFetch::Succeeds(bundle(600))]);
            let mut bench = TestLoop::start(&stores, []);
            bench.wait_for_outcome("LeafRenewed", 1).await;
            assert_eq!(stores.operation_names(), ["fetch", "fetch", "fetch", "fetch", "install"]);
            let pauses: Vec<Duration> = stores.operations.borrow().windows(2).map(|two| two[1].1 - two[0].1).collect();
            assert!(pauses[0] < pauses[1] && pauses[1] < pauses[2], "{pauses:?}");
            assert_eq!(bench.snapshots.borrow().certificates[0].attempts, 0);
        });
    }

    #[test]
    fn order_reports_failure_and_success() {
        run_with_paused_clock(async {
            let stores = memory_stores([FakeFetch::Fails, FakeFetch::Succeeds(bundle(600))]);
            let mut bench = TestLoop::start(&stores, []);
            bench.wait_for_outcome("LeafVerified", 1).await;
            let first = bench.order(1001).await;
            assert_eq!((first.state, first.reason.as_str()), (OrderState::Failed, "SignerUnreachable"));
            let second = bench.order(1002).await;
            assert_eq!((second.state, second.reason.as_str()), (OrderState::Done, "LeafRenewed"));
            assert_eq!(stores.operation_names(), ["fetch", "fetch", "install"]);
        });
    }

    #[test]
    fn port_changes_its_leaf_with_the_keystore() {
        run_with_paused_clock(async {
            let stores = memory_stores([FakeFetch::Fails, FakeFetch::Succeeds(bundle(600))]);
            let pool = "{statefulSet: kafka, roles: [broker, controller], replicas: 1}";
            let inputs = testing::node_inputs("kafka-0", pool, "certificates: {node: {source: {signer: {}}}}");
            let mut bench = TestLoop::with_inputs(&stores, [], Some(inputs.into()));
            let mut port = bench.context.state.peer_tls.subscribe();
            bench.wait_for_outcome("LeafVerified", 1).await;
            assert!(port.borrow_and_update().is_some());

            bench.order(1001).await;
            assert!(!port.has_changed().unwrap());

            bench.order(1002).await;
            assert!(port.has_changed().unwrap() && port.borrow().is_some());
        });
    }

    #[test]
    fn revoked_leaf_is_renewed_once() {
        run_with_paused_clock(async {
            // It is not due for weeks.
            let revoked = bundle(90 * 24 * 60);
            for (source, want) in [
                (vec![FakeFetch::Fails, FakeFetch::Succeeds(bundle(90 * 24 * 60))], vec!["fetch", "fetch", "install"]),
                (vec![FakeFetch::Succeeds(revoked.clone())], vec!["fetch", "install"]),
            ] {
                let stores = memory_stores(source);
                stores.installed.replace(revoked.clone());
                let bench = TestLoop::start(&stores, []);
                sleep(HOUR).await;
                assert_eq!(stores.operation_names(), [""; 0]);
                for _ in 0..2 {
                    bench.context.state.revoked_leaves.send_replace(vec![revoked.leaf().fingerprint()]);
                    sleep(HOUR).await;
                    assert_eq!(stores.operation_names(), want);
                }
            }
        });
    }

    #[test]
    fn check_of_the_peers_has_its_anchors_installed_at_once() {
        run_with_paused_clock(async {
            let (old, new) = (bundle(90 * 24 * 60), bundle(90 * 24 * 60));
            let stores = memory_stores([FakeFetch::Succeeds(new.clone())]);
            stores.installed.replace(old.clone());
            let mut bench = TestLoop::start(&stores, []);
            bench.wait_for_outcome("LeafVerified", 1).await;
            // The planner is idle after this. Unlike an order, a revocation does not wake it.
            sleep(Duration::from_secs(1)).await;
            stores.source_anchors.replace(Some([old.anchors(), new.anchors()].concat()));
            bench.context.state.revoked_leaves.send_replace(vec![old.leaf().fingerprint()]);

            bench.wait_for_outcome("LeafRenewed", 1).await;
            assert_eq!(stores.operation_names(), ["fetch", "install", "install"]);
            let operations = stores.operations.borrow();
            assert_eq!(operations[0].1, operations[1].1, "the truststore waits for no timer");
        });
    }

    #[test]
    fn hanging_fetch_is_abandoned_at_its_deadline() {
        run_with_paused_clock(async {
            let (release, released) = threads::channel();
            let stores = memory_stores([FakeFetch::Hangs(released), FakeFetch::Succeeds(bundle(600))]);
            let mut bench = TestLoop::start(&stores, []);
            // Tokio does not advance a paused clock while a blocking thread runs.
            let timed_out = async {
                loop {
                    advance(Duration::from_secs(1)).await;
                }
            };
            tokio::select! {
                () = bench.wait_for_outcome("FetchTimedOut", 1) => {}
                () = timed_out => {}
            }
            drop(release);
            bench.wait_for_outcome("LeafRenewed", 1).await;
            assert_eq!(stores.operation_names(), ["fetch", "fetch", "install"]);
        });
    }

    #[test]
    fn broken_new_leaf_is_rolled_back_and_not_reinstalled() {
        run_with_paused_clock(async {
            let broken = bundle(600);
            let stores = memory_stores([FakeFetch::Succeeds(broken.clone()), FakeFetch::Succeeds(broken)]);
            let before = stores.installed.borrow().leaf().fingerprint();
            let mut bench = TestLoop::start(&stores, [FakeVerification::InstalledLeaf, FakeVerification::Broken]);
            bench.wait_for_outcome("NewLeafHandshakeFailed", 2).await;
            assert_eq!(stores.operation_names(), ["fetch", "install", "roll back", "fetch"]);
            assert_eq!(stores.installed.borrow().leaf().fingerprint(), before);
            let last_renewal = bench.snapshots.borrow().certificates[0].last_renewal.clone().unwrap();
            assert_eq!(
                last_renewal.message.to_string(),
                "no client can connect; the previous certificate was restored"
            );
        });
    }

    #[test]
    fn leaf_whose_ca_was_removed_is_not_restored() {
        run_with_paused_clock(async {
            let stores = memory_stores([]);
            // The next leaf and the truststore have another CA.
            stores.install(StoreRole::Keystore, &bundle(600), true).unwrap();
            let mut bench = TestLoop::start(&stores, [FakeVerification::Broken]);
            bench.wait_for_outcome("NewLeafHandshakeFailed", 1).await;
            assert_eq!(stores.operation_names(), ["install"]);
        });
    }

    #[test]
    fn needed_anchors_remain_known_unless_the_ca_changes() {
        let (old, new) = (root("old"), root("new"));
        let issue = |ca: &TestCertificate| {
            let leaf = ca.sign(leaf_params("kafka-0", &["kafka-0.kafka"]));
            let anchors = [old.certificate.clone(), new.certificate.clone()];
            CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), anchors)
        };
        let needed = Some(vec![old.certificate.fingerprint()]);
        for (next, want) in [(issue(&old), needed.clone()), (issue(&new), None)] {
            run_with_paused_clock(async {
                let stores = memory_stores([FakeFetch::Succeeds(next)]);
                stores.installed.replace(issue(&old));
                let mut bench = TestLoop::start(&stores, []);
                bench.wait_for_outcome("LeafVerified", 1).await;
                bench.publisher.update_certificate("node", |one| one.set_needed_anchors(needed.clone()));
                let channel_loop = bench.context.state.verifications.subscribe();
                assert_eq!(bench.order(1).await.reason, Reason::LeafRenewed);
                assert_eq!(bench.snapshots.borrow().certificates[0].trust.needed_anchors, want);
                assert!(channel_loop.has_changed().unwrap(), "the end of a renewal wakes the channel loop");
            });
        }
    }

    #[test]
    fn interrupted_renewal_is_completed_after_restart() {
        run_with_paused_clock(async {
            let stores = memory_stores([FakeFetch::Succeeds(bundle(600))]);
            let mut bench = TestLoop::start(&stores, [FakeVerification::InstalledLeaf, FakeVerification::Hangs]);
            let is_verifying = |installed: &Arc<Snapshot>| installed.certificates[0].phase == Verifying;
            bench.wait_for_outcome("LeafVerified", 1).await;
            let verifying = Arc::clone(&bench.snapshots.wait_for(is_verifying).await.unwrap());
            assert_eq!(verifying.certificates[0].trust.needed_anchors, None);
            bench.task.abort();
            assert!(bench.task.await.unwrap_err().is_cancelled());
            let new = stores.installed.borrow().leaf().fingerprint();

            let mut next = TestLoop::start(&stores, []);
            next.wait_for_outcome("LeafVerified", 1).await;
            assert_eq!(stores.operation_names(), ["fetch", "install"]);
            let installed = next.snapshots.borrow().certificates[0].installed.clone();
            assert_eq!(installed.map(|leaf| leaf.fingerprint), Some(new));
        });
    }
}
