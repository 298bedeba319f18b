//! Dispatches orders to the loops or to Kafka, and tracks their progress.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::SystemTime;

use tokio::sync::mpsc;

use crate::base::reason::Reason;
use crate::base::reporting::text::BoundedText;
use crate::certificates::ca_rotation::AnchorFingerprints;
use crate::certificates::renewal::RenewalState;
use crate::certificates::renewal_task::{LastRenewal, RenewalEvent, RenewalOrderState, RenewalResult};
use crate::health::order::{AcceptedOrder, OrderKind, OrderState, OrderStatus, RebalanceStep};
use crate::program::log;
use crate::sidecar::context::SidecarContext;
use crate::sidecar::renewal_executor::RenewalExecutor;
use crate::sidecar::snapshot_publisher::SnapshotPublisher;
use crate::sidecar::{feature_upgrade, publish_renewal};

/// An order for one certificate.
pub struct CertificateOrder {
    pub kind: OrderKind,
    pub progress: Rc<OrderProgress>,
}

/// An order for the broker loop.
pub struct RebalanceOrder {
    pub step: RebalanceStep,
    pub progress: Rc<OrderProgress>,
}

/// Publishes the progress of an order. The renewal loops of its certificates share it, and the order has ended when the
/// last of them drops it.
pub struct OrderProgress {
    publisher: SnapshotPublisher,
    status: RefCell<OrderStatus>,
    result: Cell<Option<OrderState>>,
}

/// Accepted orders that have not ended.
#[derive(Default)]
pub struct OpenOrders {
    renewals: Vec<Rc<OrderProgress>>,
    anchor_removals: Vec<Rc<OrderProgress>>,
    /// Whether the truststore had a CA that these orders remove.
    has_found_old_ca: bool,
}

/// People give one order at a time, but orders accumulate while a renewal waits for peers.
const MAX_OPEN_ORDERS: usize = 32;

/// Dispatches orders to the broker loop or to the renewal loops of their certificates, and executes the others. Returns
/// when `orders` is closed.
pub async fn dispatch(
    context: Rc<SidecarContext>,
    mut orders: mpsc::Receiver<AcceptedOrder>,
    renewal_loops: BTreeMap<String, mpsc::Sender<CertificateOrder>>,
    broker_loop: mpsc::Sender<RebalanceOrder>,
) {
    while let Some(order) = orders.recv().await {
        let progress = Rc::new(OrderProgress::new(context.publisher.clone(), order.number));
        if let OrderKind::UpgradeFeatures(upgrade) = order.kind {
            let (state, reason, message) = feature_upgrade::execute(&context, upgrade).await;
            progress.report(state, reason, &message);
            continue;
        }
        if let OrderKind::Rebalance(step) = order.kind {
            if broker_loop.try_send(RebalanceOrder { step, progress: Rc::clone(&progress) }).is_err() {
                progress.report_limit_exceeded();
            }
            continue;
        }
        if let OrderKind::SetLogLevel(level) = order.kind {
            log::set_level(level);
            let message = format!("the log level is {level} until the agent restarts");
            progress.report(OrderState::Done, Reason::LogLevelChanged, &message);
            continue;
        }
        let wanted = order.kind.certificate().map(BoundedText::as_str);
        let is_wanted = |name: &str| wanted.is_none_or(|wanted| wanted == name);
        for (_, renewal_loop) in renewal_loops.iter().filter(|(name, _)| is_wanted(name)) {
            let request = CertificateOrder { kind: order.kind.clone(), progress: Rc::clone(&progress) };
            if renewal_loop.try_send(request).is_err() {
                progress.report_limit_exceeded();
            }
        }
    }
}

impl OrderProgress {
    pub fn new(publisher: SnapshotPublisher, number: u64) -> Self {
        let status = OrderStatus {
            number,
            accepted_at: SystemTime::now(),
            state: OrderState::Running,
            reason: Reason::OrderAccepted.into(),
            message: BoundedText::new("in progress"),
        };
        publisher.update(|snapshot| snapshot.report_order(status.clone()));
        Self { publisher, status: status.into(), result: Cell::default() }
    }

    /// Reports the state for one certificate. An order is done when it is done for every certificate, and fails if it
    /// fails for one.
    pub fn report(&self, state: OrderState, reason: Reason, message: &str) {
        if self.result.get() == Some(OrderState::Failed) && state != OrderState::Failed {
            return;
        }
        if state != OrderState::Running {
            self.result.set(Some(state));
        }
        let mut status = self.status.borrow_mut();
        status.reason = reason.into();
        status.message = BoundedText::new(message);
        self.publisher.update(|snapshot| snapshot.report_order(status.clone()));
    }

    fn report_limit_exceeded(&self) {
        let message = "too many orders of this kind are open; try again later";
        self.report(OrderState::Failed, Reason::OrderLimitExceeded, message);
    }
}

impl Drop for OrderProgress {
    fn drop(&mut self) {
        let status = self.status.get_mut();
        // An order without a result has failed.
        status.state = self.result.get().unwrap_or(OrderState::Failed);
        self.publisher.update(|snapshot| snapshot.report_order(status.clone()));
    }
}

impl OpenOrders {
    /// Accepts or refuses an order, and returns the event for the state machine.
    pub fn accept(&mut self, executor: &RenewalExecutor, order: CertificateOrder) -> RenewalEvent {
        if MAX_OPEN_ORDERS <= self.renewals.len() + self.anchor_removals.len() {
            order.progress.report_limit_exceeded();
            return RenewalEvent::Tick;
        }
        match order.kind {
            OrderKind::Renew { .. } => {
                self.renewals.push(order.progress);
                return RenewalEvent::Ordered;
            }
            OrderKind::ForgetOldTrust { .. } if executor.stores.profile().is_managed => {
                executor.forgotten_anchors.replace(Some(AnchorFingerprints::new()));
                self.anchor_removals.push(order.progress);
            }
            OrderKind::ForgetOldTrust { .. } => {
                let message = "kraftlet does not write this truststore: the node is attached";
                order.progress.report(OrderState::Failed, Reason::StoreNotManaged, message);
            }
            // `dispatch` does not send them here.
            OrderKind::UpgradeFeatures(_) | OrderKind::Rebalance(_) | OrderKind::SetLogLevel(_) => {}
        }
        RenewalEvent::Tick
    }

    /// Reports the progress of all open orders, and drops those that have ended. `outcome` is that of a renewal that
    /// has just ended.
    pub fn report_progress(&mut self, executor: &RenewalExecutor, state: &RenewalState, outcome: Option<&LastRenewal>) {
        let (order_state, ending) = match &state.order {
            RenewalOrderState::None | RenewalOrderState::Given => (OrderState::Running, None),
            RenewalOrderState::Running | RenewalOrderState::Installed => {
                (OrderState::Running, outcome.map(|outcome| &outcome.result))
            }
            RenewalOrderState::Finished(ending) => match ending {
                RenewalResult::Renewed | RenewalResult::Verified => (OrderState::Done, Some(ending)),
                RenewalResult::Failed(_) | RenewalResult::Waiting(_) => (OrderState::Failed, Some(ending)),
            },
        };
        if let Some(ending) = ending {
            let (reason, message) = publish_renewal::reason_and_message(executor, ending);
            self.renewals.iter().for_each(|one| one.report(order_state, reason, &message));
            self.renewals.retain(|_| order_state == OrderState::Running);
        }
        match &*executor.forgotten_anchors.borrow() {
            Some(remaining) => self.has_found_old_ca |= !remaining.is_empty(),
            None => self.end_anchor_removals(),
        }
    }

    fn end_anchor_removals(&mut self) {
        let (reason, message) = if std::mem::take(&mut self.has_found_old_ca) {
            (Reason::OldCaRemoved, "the old CA is no longer trusted")
        } else {
            let message = "no CA was removed, because the source names all of them; if it has changed in the last \
                           ten minutes, renew the certificate and try again";
            (Reason::TrustAnchorsCurrent, message)
        };
        self.anchor_removals.drain(..).for_each(|one| one.report(OrderState::Done, reason, message));
    }
}
