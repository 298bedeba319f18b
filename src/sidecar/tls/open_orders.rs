//! The orders that the renewal loop of one certificate has accepted. It turns them into events, and reports their
//! progress from the state.

use std::rc::Rc;

use crate::agent::{CertificateOrder, OrderProgress};
use crate::agent_api::OrderKind;
use crate::base::Reason;
use crate::certificates::{
    AnchorFingerprints, LastRenewal, RefreshOrderState, RemovalOrderState, RenewalError, RenewalEvent,
    RenewalOrderState, RenewalResult, RenewalState, RenewalTask,
};
use crate::cluster::ReloadSetting;
use crate::health::OrderState;
use crate::sidecar::tls::publish_renewal;
use crate::sidecar::tls::renewal_executor::RenewalExecutor;

/// Accepted orders that have not ended.
#[derive(Default)]
pub(crate) struct OpenOrders {
    renewals: Vec<Rc<OrderProgress>>,
    trust_refreshes: Vec<Rc<OrderProgress>>,
    anchor_removals: Vec<Rc<OrderProgress>>,
    /// The CAs that these orders have covered. They only decide the reported result.
    old_cas: AnchorFingerprints,
}

/// People give one order at a time, but orders accumulate while a renewal waits for peers.
const MAX_OPEN_ORDERS: usize = 32;

impl OpenOrders {
    /// Accepts or refuses an order, and returns the event for the state machine.
    pub(crate) fn accept(&mut self, executor: &RenewalExecutor, order: CertificateOrder) -> RenewalEvent {
        if MAX_OPEN_ORDERS <= self.renewals.len() + self.trust_refreshes.len() + self.anchor_removals.len() {
            order.progress.report_limit_exceeded();
            return RenewalEvent::Tick;
        }
        match order.kind {
            OrderKind::Renew { .. } => {
                self.renewals.push(order.progress);
                RenewalEvent::Ordered
            }
            OrderKind::RefreshTrust { .. } => {
                self.trust_refreshes.push(order.progress);
                RenewalEvent::RefreshOrdered
            }
            OrderKind::ForgetOldTrust { .. } if executor.stores.profile().is_managed => {
                self.anchor_removals.push(order.progress);
                RenewalEvent::RemovalOrdered
            }
            OrderKind::ForgetOldTrust { .. } => {
                let message = "kraftlet does not write this truststore: the agent runs in attach mode";
                order.progress.report(OrderState::Failed, Reason::StoreNotManaged, message);
                RenewalEvent::Tick
            }
            // `dispatch` does not send them here.
            OrderKind::UpgradeFeatures(_) | OrderKind::Rebalance(_) | OrderKind::SetLogLevel(_) => RenewalEvent::Tick,
        }
    }

    /// Reports the progress of all open orders, and drops those that have ended. `outcome` is that of a renewal that
    /// has just ended.
    pub(crate) fn report_progress(
        &mut self,
        executor: &RenewalExecutor,
        state: &RenewalState,
        outcome: Option<&LastRenewal>,
    ) {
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
        self.end_trust_refreshes(state);
        match &state.removal_order {
            RemovalOrderState::Given => {}
            RemovalOrderState::Running(remaining) => self.old_cas.extend(remaining),
            RemovalOrderState::None => self.end_anchor_removals(executor, state),
        }
        for order in self.renewals.iter().chain(&self.trust_refreshes).chain(&self.anchor_removals) {
            order.report_wait(&describe_wait(executor, state));
        }
    }

    pub(crate) fn fail_anchor_removals(&mut self, error: &RenewalError) {
        self.old_cas.clear();
        self.anchor_removals.drain(..).for_each(|one| one.report(OrderState::Failed, error.reason, &error.message));
    }

    fn end_trust_refreshes(&mut self, state: &RenewalState) {
        let (order_state, reason, message) = match &state.refresh_order {
            RefreshOrderState::None
            | RefreshOrderState::Given
            | RefreshOrderState::Running
            | RefreshOrderState::Fetched
            | RefreshOrderState::Planned => return,
            RefreshOrderState::Finished(Ok(())) => {
                (OrderState::Done, Reason::TrustAnchorsCurrent, "Kafka trusts the current CAs of the source")
            }
            RefreshOrderState::Finished(Err(error)) => (OrderState::Failed, error.reason, error.message.as_str()),
        };
        self.trust_refreshes.drain(..).for_each(|one| one.report(order_state, reason, message));
    }

    /// The CAs were removed from the truststore. The orders end when Kafka has loaded it, or is not running.
    fn end_anchor_removals(&mut self, executor: &RenewalExecutor, state: &RenewalState) {
        let is_restored = || {
            let installed = executor.installed();
            installed.is_ok_and(|bundle| bundle.anchors().iter().any(|ca| self.old_cas.contains(&ca.fingerprint())))
        };
        let (order_state, reason, message) = if self.old_cas.is_empty() {
            let message = "no CA was removed, because the source still lists all of them; if the source has changed in \
                the last ten minutes, renew the certificate and try again";
            (OrderState::Done, Reason::TrustAnchorsCurrent, message)
        } else if is_restored() {
            (
                OrderState::Failed,
                Reason::OldCaRetained,
                "the old CA is in the truststore again; the agent's log has the cause",
            )
        } else if state.has_verified_truststore() {
            let message = match executor.context.reload {
                ReloadSetting::Engine => "the old CA is no longer trusted, and connections that rely on it are closed",
                ReloadSetting::AdminApi => {
                    "the old CA is no longer trusted; connections that rely on it stay open until Kafka restarts"
                }
            };
            (OrderState::Done, Reason::OldCaRemoved, message)
        } else if state.open_error().is_some_and(|error| error.reason == Reason::ListenerUnreachable) {
            let message = "the old CA is no longer in the truststore, which Kafka loads when it starts";
            (OrderState::Done, Reason::OldCaRemoved, message)
        } else {
            return;
        };
        self.old_cas.clear();
        self.anchor_removals.drain(..).for_each(|one| one.report(order_state, reason, message));
    }
}

/// What keeps the orders of this certificate from ending.
fn describe_wait(executor: &RenewalExecutor, state: &RenewalState) -> String {
    let snapshot = executor.context.publisher.latest();
    let own = snapshot.certificates.iter().filter(|one| one.name.as_str() == executor.name());
    let peers = Vec::from_iter(own.flat_map(|one| &one.trust.waits_for).map(|peer| peer.as_str()));
    let awaited = match (state.running().map(|(_, task)| task), state.open_error()) {
        (Some(RenewalTask::Reload(_) | RenewalTask::Verify(_)), _) => "Kafka to load the stores",
        (Some(RenewalTask::CheckPeers), _) => "the other nodes",
        (None, _) if !peers.is_empty() => &peers.join(", "),
        (None, Some(error)) => &format!("the next attempt: {}", error.message),
        _ => &executor.stores.profile().source,
    };
    format!("certificate {} is waiting for {awaited}", executor.name())
}
