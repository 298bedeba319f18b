//! Publishes the state of a renewal in the snapshot and in the log, and its leaf on the agent's own port.
//!
//! This file does I/O.

use std::iter::once;
use std::time::SystemTime;

use rustls::server::WebPkiClientVerifier;

use crate::base::Reason;
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::certificates::{CertificateBundle, LastRenewal, RenewalPolicy, RenewalResult, RenewalState, RenewalTask};
use crate::health::{AnchorSnapshot, InstalledLeaf, RenewalOutcome, RenewalPhase};
use crate::pki::{Certificate, Fingerprint};
use crate::program::LoggedReasons;
use crate::sidecar::tls::renewal_executor::RenewalExecutor;
use crate::{certificates, health, pki};

/// The failures since the last successful renewal.
#[derive(Default)]
pub(crate) struct RenewalErrorLog {
    since: Option<SystemTime>,
    logged: LoggedReasons,
}

impl RenewalErrorLog {
    /// Whether to log a failure. The status has the number of attempts.
    fn add(&mut self, reason: Reason, at: SystemTime) -> bool {
        let since = *self.since.get_or_insert(at);
        let failing_for = at.duration_since(since).unwrap_or_default();
        !health::may_be_kafka_restart(reason, failing_for) && self.logged.add(reason)
    }
}

/// Publishes the state of a certificate's renewal, and its `outcome` if it has just ended.
pub(crate) fn publish(
    executor: &RenewalExecutor,
    policy: &RenewalPolicy,
    state: &RenewalState,
    outcome: Option<&LastRenewal>,
    failures: &mut RenewalErrorLog,
) {
    let (publisher, name) = (&executor.context.publisher, executor.name());
    let installed = executor.installed().ok();
    let installed = installed.as_ref();
    publish_on_port(executor, installed);

    let outcome = outcome.map(|outcome| report_outcome(executor, installed, outcome, failures));
    let phase = renewal_phase(state);
    publisher.update_certificate(name, |status| {
        status.installed = installed.map(|bundle| InstalledLeaf::new(bundle.leaf(), issuing_anchor(bundle)));
        let anchors = installed.iter().flat_map(|bundle| bundle.anchors());
        status.trust.anchors = anchors.map(AnchorSnapshot::new).collect();
        if phase != RenewalPhase::Serving {
            // In a large cluster, some node may always be renewing. If each renewal hid them, no CA would be removed.
            status.trust.needed_anchors.take_if(|needed| !has_only_issuers(executor, installed, needed));
        } else if status.phase != phase {
            executor.context.state.request_channel_observation();
        }
        status.phase = phase;
        status.next_renewal_at = state.next_at(policy);
        if let Some(outcome) = outcome {
            status.record_renewal(outcome);
        }
        status.attempts = state.failures;
    });
    let condition = state.last_renewal.as_ref().and_then(|last| condition(name, last, state));
    publisher.set_conditions(&format!("certificate {name}"), condition);
    publish_ca_expiry(executor, installed);
}

/// The port gets a new leaf before the status reports it, because the peers may then remove the CA of the former one.
fn publish_on_port(executor: &RenewalExecutor, installed: Option<&CertificateBundle>) {
    let Some(bundle) = installed else { return };
    let is_presented = executor.on_port.borrow().as_ref().is_some_and(|known| known.has_same_key_and_chain(bundle));
    if is_presented || !executor.context.is_agent_certificate(executor.name()) {
        return;
    }

    // A leaf that cannot be served fails the checks of its renewal.
    let server_config = pki::tls_server(bundle.key(), bundle.chain(), WebPkiClientVerifier::no_client_auth()).ok();
    executor.context.state.peer_tls.send_replace(server_config);
    executor.on_port.replace(Some(bundle.clone()));
}

fn publish_ca_expiry(executor: &RenewalExecutor, installed: Option<&CertificateBundle>) {
    let publisher = &executor.context.publisher;
    let name = executor.name();
    let mut expiry = installed.and_then(|bundle| executor.stores.ca_expiry(bundle, SystemTime::now()));
    if let Some(condition) = &mut expiry {
        condition.message = BoundedText::new(format_args!("certificate {name}: {}", condition.message));
        if publisher.latest().conditions.iter().all(|known| known.message != condition.message) {
            publisher.publish_warning(condition.reason.clone(), condition.message.as_str());
        }
    }
    publisher.set_conditions(&format!("CA of {name}"), expiry);
}

/// The trust anchor of the bundle that issued the leaf's chain, if there is one.
pub(crate) fn issuing_anchor(bundle: &CertificateBundle) -> Option<Fingerprint> {
    // When the newest certificate began. The leaf may have expired, and the chain may have an old root that had expired
    // before the leaf was issued.
    let at = bundle.chain().map(Certificate::not_before).fold(SystemTime::UNIX_EPOCH, SystemTime::max);
    certificates::verifying_anchors(bundle.leaf(), bundle.intermediates(), bundle.anchors(), at).first().copied()
}

/// Whether these trust anchors, and no others, verify the `installed` leaf and a fetched one.
fn has_only_issuers(
    executor: &RenewalExecutor,
    installed: Option<&CertificateBundle>,
    issuers: &[Fingerprint],
) -> bool {
    let Some(installed) = installed else { return false };
    once(installed).chain(&*executor.fetched.borrow()).all(|one| {
        let at = one.valid_time(SystemTime::now());
        certificates::verifying_anchors(one.leaf(), one.intermediates(), installed.anchors(), at).iter().eq(issuers)
    })
}

fn renewal_phase(state: &RenewalState) -> RenewalPhase {
    match state.running().map(|(_, work)| work) {
        Some(RenewalTask::Fetch | RenewalTask::Preflight | RenewalTask::CheckPeers) => RenewalPhase::Fetching,
        Some(RenewalTask::Install(_)) => RenewalPhase::Installing,
        Some(RenewalTask::Reload(_)) => RenewalPhase::Reloading,
        Some(RenewalTask::Verify(_)) => RenewalPhase::Verifying,
        Some(RenewalTask::RollBack(_)) => RenewalPhase::RollingBack,
        Some(RenewalTask::RefreshTrust) | None if state.has_settled_leaf() => RenewalPhase::Serving,
        Some(RenewalTask::RefreshTrust) | None => RenewalPhase::Waiting,
    }
}

/// The reason and the message for the end of a renewal.
///
/// The reason `LeafRenewed` means that every channel uses the new leaf. Channels that cannot reload keep the leaf that
/// Kafka was started with: they are named in the message, and their deadline is shown with the channels.
pub(crate) fn reason_and_message(executor: &RenewalExecutor, ending: &RenewalResult) -> (Reason, String) {
    let unreloadable = executor.unreloadable_channels().join(", ");
    let subject = if unreloadable.is_empty() { "every channel" } else { "every listener" };
    let renewed = format!("{subject} uses the new certificate");
    match ending {
        RenewalResult::Renewed if unreloadable.is_empty() => (Reason::LeafRenewed, renewed),
        RenewalResult::Renewed => {
            (Reason::ListenersRenewed, format!("{renewed}; a restart is needed for {unreloadable}"))
        }
        RenewalResult::Verified => (Reason::LeafVerified, format!("{subject} uses the installed certificate")),
        RenewalResult::Failed(error) | RenewalResult::Waiting(error) => (error.reason, error.message.clone()),
    }
}

/// Logs the outcome, and returns it for the snapshot.
fn report_outcome(
    executor: &RenewalExecutor,
    installed: Option<&CertificateBundle>,
    outcome: &LastRenewal,
    failures: &mut RenewalErrorLog,
) -> RenewalOutcome {
    let (publisher, name) = (&executor.context.publisher, executor.name());
    let (reason, message) = reason_and_message(executor, &outcome.result);
    match &outcome.result {
        RenewalResult::Renewed | RenewalResult::Verified => {
            *failures = RenewalErrorLog::default();
            let leaf = installed.map(|bundle| bundle.leaf().fingerprint().short()).unwrap_or_default();
            let duration = outcome.duration.as_millis();
            let duration = if duration > 0 { format!(", {duration} ms after the fetch began") } else { String::new() };
            publisher.publish_info(reason, &format!("certificate {name}: {message} ({leaf}){duration}"));
        }
        RenewalResult::Failed(_) | RenewalResult::Waiting(_) => {
            if !publisher.latest().is_restart_symptom(&reason.into()) && failures.add(reason, outcome.at) {
                publisher.publish_warning(reason, &format!("certificate {name}: {message}"));
            }
        }
    }
    RenewalOutcome {
        reason: reason.into(),
        message: BoundedText::new(message),
        ended_at: outcome.at,
        duration: outcome.duration,
        verify_duration: executor.verify_duration.take(),
    }
}

fn condition(name: &str, last: &LastRenewal, state: &RenewalState) -> Option<HealthCondition> {
    let (RenewalResult::Failed(error) | RenewalResult::Waiting(error)) = &last.result else { return None };
    let attempts = if state.failures > 1 { format!(" ({} attempts)", state.failures) } else { String::new() };
    let message = format!("certificate {name}: {}{attempts}", error.message);
    // Without an installed leaf the deadline has passed already.
    let deadline = state.installed.map_or(last.at, |leaf| leaf.validity.not_after);
    Some(HealthCondition::new(error.reason, &message, last.at, deadline))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::pki::testing::{TestCertificate, ca_params, days, leaf_params, now, root};

    #[test]
    fn alternating_failures_are_logged_once() {
        let mut log = RenewalErrorLog::default();
        let mut is_logged = |reason, seconds| log.add(reason, now() + Duration::from_secs(seconds));
        assert!(!is_logged(Reason::ListenerUnreachable, 0), "Kafka may be starting");
        assert!(is_logged(Reason::NewCaNotTrusted, 1) && is_logged(Reason::ListenerUnreachable, 60));
        assert!(!is_logged(Reason::NewCaNotTrusted, 61) && !is_logged(Reason::ListenerUnreachable, 62));
    }

    #[test]
    fn expired_root_in_the_chain_does_not_hide_the_issuer() {
        let mut old_params = ca_params("old");
        (old_params.not_before, old_params.not_after) = ((now() - days(900)).into(), (now() - days(800)).into());
        let old = TestCertificate::self_signed(old_params, &rcgen::PKCS_ECDSA_P256_SHA256).certificate;
        let ca = root("ca");
        let leaf = ca.sign(leaf_params("node", &["a"]));
        let issuer = Some(ca.certificate.fingerprint());
        let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate, vec![old], [ca.certificate]);
        assert_eq!(issuing_anchor(&bundle), issuer);
    }
}
