//! Takes the orders, above all `refresh-trust` and `forget-old-trust`, through the real renewal loop.
//!
//! The node has no peers, and verifies clients, so it keeps an old CA until it gets an order. The stores, the source and
//! Kafka are stand-ins, and the clock is paused.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout};

use crate::agent::testing::{FakeFetch, FakeResponse, MemoryStores, lasting_ca, run_with_paused_clock};
use crate::agent::{CertificateOrder, CertificateStores, OrderProgress, SidecarContext, SnapshotPublisher, testing};
use crate::agent_api::OrderKind;
use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::certificates::{CertificateBundle, RenewalError, RenewalState, RenewalTask, StoreRole, TaskResult};
use crate::health::testing::full_snapshot;
use crate::health::{CertificateSnapshot, OrderState, RenewalPhase, Snapshot};
use crate::pki::Certificate;
use crate::pki::testing::{TestCertificate, days, leaf_params, now};
use crate::reload::{NodeChannels, NodeProperties};
use crate::sidecar::tls::renewal_executor::{RenewalExecutor, TaskOutput};
use crate::sidecar::tls::renewal_loop;
use crate::sidecar::tls::renewal_loop::RenewalEnvironment;

/// Several steps of a rotation are planned in this time, so an order that ends too early is noticed.
const LOAD_TIME: Duration = Duration::from_secs(20);

const INSTALL: RenewalTask = RenewalTask::Install(StoreRole::Truststore);
const VERIFY: RenewalTask = RenewalTask::Verify(StoreRole::Truststore);

/// A Kafka that is slow to load its stores.
struct SlowKafka {
    started_at: Instant,
    stores: Rc<MemoryStores>,
    /// The names of the CAs in each truststore that it has loaded.
    loaded: RefCell<Vec<String>>,
    /// Each replaces the result of its task once.
    faults: RefCell<VecDeque<(RenewalTask, TaskResult)>>,
}

struct TestNode {
    cas: Vec<Certificate>,
    /// Another leaf of the CA `own`.
    next_leaf: CertificateBundle,
    kafka: Rc<SlowKafka>,
    agent: TestAgent,
}

struct TestAgent {
    publisher: SnapshotPublisher,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    orders: mpsc::Sender<CertificateOrder>,
    task: JoinHandle<()>,
}

impl RenewalEnvironment for Rc<SlowKafka> {
    fn now(&self) -> SystemTime {
        now() + self.started_at.elapsed()
    }

    async fn execute(&self, executor: &RenewalExecutor, work: RenewalTask, state: RenewalState) -> TaskOutput {
        let is_verification = matches!(work, RenewalTask::Verify(_));
        if is_verification {
            sleep(LOAD_TIME).await;
        }
        if let Some((_, result)) = self.faults.borrow_mut().pop_front_if(|(task, _)| *task == work) {
            return result.into();
        }
        if is_verification {
            self.loaded.borrow_mut().push(ca_names(&self.stores));
            return TaskResult::Verified.into();
        }
        executor.execute(work, state).await
    }
}

impl TestNode {
    /// A node that has verified its stores. Its truststore has the CAs `own`, which has issued its leaf, `a` and `b`.
    async fn start(source: &str) -> Self {
        let [own, a, b, c] = ["own", "a", "b", "c"].map(lasting_ca);
        let [installed, next_leaf] = [(); 2].map(|()| lasting_leaf(&own));
        let cas = Vec::from([own, a, b, c].map(|ca| ca.certificate));
        let stores = testing::listener_stores("SSL");
        stores.installed.replace(installed.with_anchors(cas[..3].to_vec()));
        stores.source_anchors.replace(Some(named(&cas, source)));

        let (loaded, faults) = (RefCell::default(), RefCell::default());
        let kafka = Rc::new(SlowKafka { started_at: Instant::now(), stores, loaded, faults });
        let mut node = Self { cas, next_leaf, agent: TestAgent::start(&kafka), kafka };
        node.wait_for_result(Reason::LeafVerified).await;
        node
    }

    /// The node has the former anchors in its cache, so only a refresh finds these.
    fn set_uncached_source(&self, names: &str) {
        self.kafka.stores.uncached_anchors.replace(Some(named(&self.cas, names)));
    }

    fn add_fault(&self, task: RenewalTask, result: TaskResult) {
        self.kafka.faults.borrow_mut().push_back((task, result));
    }

    async fn give(&self, number: u64, kind: OrderKind) {
        let progress = Rc::new(OrderProgress::new(self.agent.publisher.clone(), number));
        self.agent.orders.send(CertificateOrder { kind, progress }).await.unwrap();
    }

    /// Waits for the end of the order. `loaded` is the truststore that Kafka must have at that moment.
    async fn check_end(&mut self, number: u64, state: OrderState, reason: Reason, loaded: &str) {
        let order = |snapshot: &Snapshot| snapshot.orders.iter().find(|one| one.number == number).unwrap().clone();
        self.wait_until(|snapshot| order(snapshot).state != OrderState::Running).await;
        let ended = order(&self.agent.snapshots.borrow());
        let found = (ended.state, ended.reason.known(), self.kafka.loaded.borrow().last().cloned());
        assert_eq!(found, (state, Some(reason), Some(loaded.to_owned())));
    }

    async fn wait_for_result(&mut self, reason: Reason) {
        self.wait_until(|snapshot| snapshot.certificates[0].renewals_by_reason.contains_key(&reason.into())).await;
    }

    async fn wait_until(&mut self, condition: impl Fn(&Snapshot) -> bool) {
        let reached = self.agent.snapshots.wait_for(|snapshot| condition(snapshot));
        assert!(timeout(Duration::from_hours(1), reached).await.is_ok(), "loaded {:?}", self.kafka.loaded);
    }
}

impl TestAgent {
    fn start(kafka: &Rc<SlowKafka>) -> Self {
        let certificates = vec![CertificateSnapshot::new(BoundedText::new("node"), now())];
        let (publisher, snapshots) =
            SnapshotPublisher::new(Snapshot { certificates, orders: Default::default(), ..full_snapshot() });
        let lines = b"node.id=0\nprocess.roles=broker\nlisteners=SSL://:9092\nssl.client.auth=required";
        let channels = NodeChannels::of(&NodeProperties::parse(lines).unwrap(), None).unwrap();
        let context = Rc::new(SidecarContext { channels, ..testing::context(publisher.clone(), &kafka.stores) });
        let stores = Rc::clone(&kafka.stores) as Rc<dyn CertificateStores>;
        let (orders, received) = mpsc::channel(4);
        let task = spawn_local(renewal_loop::run(Rc::clone(kafka), context, stores, received));
        Self { publisher, snapshots, orders, task }
    }
}

fn lasting_leaf(ca: &TestCertificate) -> CertificateBundle {
    let mut params = leaf_params("kafka-0", &["kafka-0.kafka"]);
    params.not_before = (now() - days(4000)).into();
    params.not_after = (now() + days(9000)).into();
    let leaf = ca.sign(params);
    CertificateBundle::new(leaf.private_key(), leaf.certificate, vec![], [ca.certificate.clone()])
}

fn named(cas: &[Certificate], names: &str) -> Vec<Certificate> {
    cas.iter().filter(|ca| names.split(' ').any(|name| ca.subject() == format!("CN={name}"))).cloned().collect()
}

fn ca_names(stores: &MemoryStores) -> String {
    let installed = stores.installed.borrow();
    Vec::from_iter(installed.anchors().iter().map(|ca| ca.subject().trim_start_matches("CN="))).join(" ")
}

fn refresh() -> OrderKind {
    OrderKind::RefreshTrust { certificate: None }
}

fn forget() -> OrderKind {
    OrderKind::ForgetOldTrust { certificate: BoundedText::new("node") }
}

fn error(reason: Reason) -> RenewalError {
    RenewalError::new(reason, "simulated")
}

#[test]
fn each_order_ends_with_its_cause_whatever_the_source_does() {
    // Ticks come every 10 s.
    let slow = FakeResponse::After(Duration::from_secs(19));
    for (order, done, loaded) in [
        (OrderKind::Renew { certificate: None }, Reason::LeafRenewed, "own a b"),
        (refresh(), Reason::TrustAnchorsCurrent, "own a b c"),
        (forget(), Reason::OldCaRemoved, "own b"),
    ] {
        for (response, failure) in [
            (FakeResponse::Refusal, Some(Reason::SignerRequestRejected)),
            (FakeResponse::Never, Some(Reason::FetchTimedOut)),
            (slow, None),
        ] {
            println!("{order:?} with {response:?}");
            run_with_paused_clock(async {
                let mut node = TestNode::start("own b").await;
                let stores = Rc::clone(&node.kafka.stores);
                stores.fetches.borrow_mut().extend([(); 2].map(|()| FakeFetch::Succeeds(node.next_leaf.clone())));
                stores.response.set(response);
                node.set_uncached_source("own b c");
                node.give(1, order.clone()).await;

                let given_at = Instant::now();
                if !matches!(response, FakeResponse::Refusal) {
                    let wait = "certificate node is waiting for the signer";
                    node.wait_until(|snapshot| snapshot.orders.iter().any(|one| one.message.as_str() == wait)).await;
                }
                let Some(failure) = failure else { return node.check_end(1, OrderState::Done, done, loaded).await };
                node.check_end(1, OrderState::Failed, failure, "own a b").await;
                // The clock is paused, so this does not depend on the machine.
                assert!(given_at.elapsed() <= Duration::from_secs(31), "{:?}", given_at.elapsed());

                stores.response.set(FakeResponse::AtOnce);
                node.give(2, order.clone()).await;
                node.check_end(2, OrderState::Done, done, loaded).await;
            });
        }
    }
}

#[test]
fn refresh_ends_when_kafka_has_loaded_the_new_ca() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own a b").await;
        node.set_uncached_source("own a b c");
        node.add_fault(INSTALL, TaskResult::Failed(error(Reason::DiskFull)));
        node.give(1, refresh()).await;
        node.check_end(1, OrderState::Done, Reason::TrustAnchorsCurrent, "own a b c").await;
        assert_eq!(node.kafka.stores.operation_names(), ["install"], "no leaf is fetched");
    });
}

#[test]
fn failed_refresh_does_not_affect_the_next_one() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own a b").await;
        node.give(1, refresh()).await;
        node.check_end(1, OrderState::Failed, Reason::SignerUnreachable, "own a b").await;

        node.set_uncached_source("own a b");
        node.give(2, refresh()).await;
        node.check_end(2, OrderState::Done, Reason::TrustAnchorsCurrent, "own a b").await;
        assert_eq!(node.kafka.stores.operation_names(), [""; 0]);
    });
}

#[test]
fn removal_ends_when_kafka_has_dropped_the_old_ca() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own b").await;
        assert_eq!(ca_names(&node.kafka.stores), "own a b");
        node.give(1, forget()).await;
        node.check_end(1, OrderState::Done, Reason::OldCaRemoved, "own b").await;

        node.give(2, forget()).await;
        node.check_end(2, OrderState::Done, Reason::TrustAnchorsCurrent, "own b").await;
    });
}

#[test]
fn removal_spares_a_ca_that_is_replaced_after_the_order() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own b").await;
        node.add_fault(INSTALL, TaskResult::Failed(error(Reason::DiskFull)));
        node.give(1, forget()).await;
        node.wait_for_result(Reason::DiskFull).await;
        node.kafka.stores.source_anchors.replace(Some(named(&node.cas, "own")));
        node.check_end(1, OrderState::Done, Reason::OldCaRemoved, "own b").await;

        node.give(2, forget()).await;
        node.check_end(2, OrderState::Done, Reason::OldCaRemoved, "own").await;
    });
}

#[test]
fn removal_fails_if_its_truststore_is_rolled_back() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own b").await;
        node.add_fault(VERIFY, TaskResult::Broken(error(Reason::NewLeafHandshakeFailed)));
        node.give(1, forget()).await;
        node.check_end(1, OrderState::Failed, Reason::OldCaRetained, "own a b").await;
        assert_eq!(node.kafka.stores.operation_names(), ["install", "roll back"]);
    });
}

#[test]
fn removal_does_not_wait_for_a_stopped_kafka() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own b").await;
        node.add_fault(VERIFY, TaskResult::Failed(error(Reason::ListenerUnreachable)));
        node.give(1, forget()).await;
        node.check_end(1, OrderState::Done, Reason::OldCaRemoved, "own a b").await;
        assert_eq!(ca_names(&node.kafka.stores), "own b");
    });
}

#[test]
fn order_during_a_reload_is_executed_after_it() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own b").await;
        node.set_uncached_source("own b c");
        node.give(1, refresh()).await;
        node.wait_until(|snapshot| snapshot.certificates[0].phase == RenewalPhase::Verifying).await;
        node.give(2, forget()).await;
        node.check_end(2, OrderState::Done, Reason::OldCaRemoved, "own b c").await;
        node.check_end(1, OrderState::Done, Reason::TrustAnchorsCurrent, "own b c").await;
        assert_eq!(*node.kafka.loaded.borrow(), ["own a b", "own a b c", "own b c"]);
    });
}

#[test]
fn restart_forgets_an_order_and_keeps_the_old_ca() {
    run_with_paused_clock(async {
        let mut node = TestNode::start("own b").await;
        node.add_fault(INSTALL, TaskResult::Failed(error(Reason::DiskFull)));
        node.give(1, forget()).await;
        node.wait_for_result(Reason::DiskFull).await;
        node.agent.task.abort();

        node.agent = TestAgent::start(&node.kafka);
        node.wait_for_result(Reason::LeafVerified).await;
        assert_eq!(node.agent.snapshots.borrow().certificates[0].trust.stage, Reason::OldCaRetained);
        assert_eq!(ca_names(&node.kafka.stores), "own a b");
    });
}
