//! The orders that the loops receive, and their progress.
//!
//! This file does I/O.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::SystemTime;

use crate::agent::snapshot_publisher::SnapshotPublisher;
use crate::agent_api::{OrderKind, RebalanceStep};
use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::health::{OrderState, OrderStatus};

/// An order for one certificate.
pub(crate) struct CertificateOrder {
    pub kind: OrderKind,
    pub progress: Rc<OrderProgress>,
}

/// An order for the broker loop.
pub(crate) struct RebalanceOrder {
    pub step: RebalanceStep,
    pub progress: Rc<OrderProgress>,
}

/// Publishes the progress of an order. The renewal loops of its certificates share it, and the order has ended when the
/// last of them drops it.
pub(crate) struct OrderProgress {
    publisher: SnapshotPublisher,
    status: RefCell<OrderStatus>,
    result: Cell<Option<OrderState>>,
    /// Whether the status has an error, or a wait with a reason of its own.
    has_cause: Cell<bool>,
}

impl OrderProgress {
    pub(crate) fn new(publisher: SnapshotPublisher, number: u64) -> Self {
        let status = OrderStatus {
            number,
            accepted_at: SystemTime::now(),
            state: OrderState::Running,
            reason: Reason::OrderAccepted.into(),
            message: BoundedText::new("in progress"),
        };
        publisher.update(|snapshot| snapshot.report_order(status.clone()));
        Self { publisher, status: status.into(), result: Cell::default(), has_cause: Cell::default() }
    }

    /// Reports the state for one certificate. An order is done when it is done for every certificate, and fails if it
    /// fails for one.
    pub(crate) fn report(&self, state: OrderState, reason: Reason, message: &str) {
        if self.result.get() == Some(OrderState::Failed) && state != OrderState::Failed {
            return;
        }
        if state != OrderState::Running {
            self.result.set(Some(state));
        }
        self.has_cause.set(state != OrderState::Done);
        self.publish(reason, message);
    }

    /// Reports what a running order waits for, unless that would hide its cause.
    pub(crate) fn report_wait(&self, message: &str) {
        if !self.has_cause.get() {
            self.publish(Reason::OrderAccepted, message);
        }
    }

    fn publish(&self, reason: Reason, message: &str) {
        let mut status = self.status.borrow_mut();
        status.reason = reason.into();
        status.message = BoundedText::new(message);
        self.publisher.update(|snapshot| snapshot.report_order(status.clone()));
    }

    pub(crate) fn report_limit_exceeded(&self) {
        let message = "too many requests of this kind are in progress; try again later";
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
