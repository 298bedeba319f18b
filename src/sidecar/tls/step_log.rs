//! Logs each step of a renewal, at the level `debug`. The state machine has no key.
//!
//! This file does I/O.

use crate::base::reporting::rfc3339;
use crate::certificates::{PlannedTruststore, RenewalAction, RenewalEvent, RenewalTask, TaskResult};

/// `before` and `after` are the tasks that run before and after the `event`.
pub(super) fn log_step(
    certificate: &str,
    event: &RenewalEvent,
    [before, after]: [Option<RenewalTask>; 2],
    action: RenewalAction,
) {
    let next = match (action, after) {
        // A tick that neither starts nor ends a task is no step.
        (RenewalAction::Wait { .. }, _) if *event == RenewalEvent::Tick && before == after => return,
        (RenewalAction::Run { task, .. }, _) | (RenewalAction::Wait { .. }, Some(task)) => format!("{task:?}"),
        (RenewalAction::Wait { until }, None) => format!("wait until {:.0}", rfc3339(until)),
    };
    let task = before.map(tracing::field::debug);
    tracing::debug!(certificate, task, event = describe_event(event), next, "renewal step");
}

fn describe_event(event: &RenewalEvent) -> String {
    // A truststore can have hundreds of certificates.
    if let RenewalEvent::TruststorePlanned(PlannedTruststore::Anchors(anchors)) = event {
        return format!("TruststorePlanned({} anchors)", anchors.len());
    }
    let RenewalEvent::TaskEnded(_, result) = event else { return format!("{event:?}") };
    match result {
        TaskResult::Fetched { leaf, content } => format!("Fetched {} ({content:?})", leaf.fingerprint.short()),
        TaskResult::LeafOutdated(error)
        | TaskResult::PeersNotReady(error)
        | TaskResult::Broken(error)
        | TaskResult::Failed(error) => error.reason.with_message(&error.message),
        TaskResult::TrustRefreshed
        | TaskResult::Passed
        | TaskResult::PeersReady
        | TaskResult::TruststoreFirst
        | TaskResult::Installed
        | TaskResult::NothingToInstall
        | TaskResult::Reloaded
        | TaskResult::Verified
        | TaskResult::RolledBack => format!("{result:?}"),
    }
}
