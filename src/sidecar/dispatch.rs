//! Dispatches orders to the loops or to Kafka.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::sync::mpsc;

use crate::agent::{CertificateOrder, OrderProgress, RebalanceOrder, SidecarContext};
use crate::agent_api::{AcceptedOrder, OrderKind};
use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::health::OrderState;
use crate::operations::membership;
use crate::program;

/// Dispatches orders to the broker loop or to the renewal loops of their certificates, and executes the others. Returns
/// when `orders` is closed.
pub(crate) async fn dispatch(
    context: Rc<SidecarContext>,
    mut orders: mpsc::Receiver<AcceptedOrder>,
    renewal_loops: BTreeMap<String, mpsc::Sender<CertificateOrder>>,
    broker_loop: mpsc::Sender<RebalanceOrder>,
) {
    while let Some(order) = orders.recv().await {
        let progress = Rc::new(OrderProgress::new(context.publisher.clone(), order.number));
        match order.kind {
            OrderKind::UpgradeFeatures(upgrade) => {
                let (state, reason, message) = membership::upgrade_features(&context, upgrade).await;
                progress.report(state, reason, &message);
            }
            OrderKind::Rebalance(step) => {
                if broker_loop.try_send(RebalanceOrder { step, progress: Rc::clone(&progress) }).is_err() {
                    progress.report_limit_exceeded();
                }
            }
            OrderKind::SetLogLevel(level) => {
                program::set_log_level(level);
                let message = format!("the log level is {level} until the agent restarts");
                progress.report(OrderState::Done, Reason::LogLevelChanged, &message);
            }
            OrderKind::Renew { .. } | OrderKind::RefreshTrust { .. } | OrderKind::ForgetOldTrust { .. } => {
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
    }
}
