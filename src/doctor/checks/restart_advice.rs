//! Withdraws the advice to restart pods while a restart could make things worse.
//!
//! While one node is down, the stop of another may cost the quorum its majority, and the restarted node may fail in the
//! same way. Without webhook, certificate source or settings, a deleted pod does not come back.

use std::time::SystemTime;

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::diagnosis::{DoctorArea, DoctorFinding, DoctorSeverity, FaultStage, NextCommand, StopAdvice};
use crate::health::{CertificateSnapshot, START_REFUSALS, Snapshot};
use crate::pki::MAX_BACKDATED_BY;

pub(crate) const FROZEN_REMEDY: &str =
    "if this persists, take a thread dump and restart this pod: docs/how-to/restart-nodes.md#restart-a-node-that-hangs";

/// The reasons whose messages ask for a restart.
const RESTART_REASONS: [Reason; 9] = [
    Reason::DedicatedControllerNotReloadable,
    Reason::EngineJarMismatch,
    Reason::InlinePemNotReloadable,
    Reason::RaftClientNotReloadable,
    Reason::RestartNeeded,
    Reason::RestartNeededForLeaf,
    Reason::RestartNeededForTrust,
    Reason::RestartPending,
    Reason::StoreNotUpdated,
];

/// The errors of a renewal whose source has given no usable leaf. The others are mostly those of a Kafka that hangs or
/// cannot reload, which a restart may cure.
const SOURCE_ERRORS: &[Reason] = &[
    Reason::ApiServerNotResponding,
    Reason::ApiServerRequestRejected,
    Reason::ApiServerUnreachable,
    Reason::CaExpired,
    Reason::CaKeyMissing,
    Reason::CaLost,
    Reason::CaMissing,
    Reason::CertificateExpired,
    Reason::CertificateNotYetValid,
    Reason::CertificateRequestDenied,
    Reason::CertificateRequestFailed,
    Reason::CertificateRequestInvalid,
    Reason::CertificateRequestPending,
    Reason::FetchTimedOut,
    Reason::NameNotPermitted,
    Reason::SignerNotLeader,
    Reason::SignerNotResponding,
    Reason::SignerRequestRejected,
    Reason::SignerResponseInvalid,
    Reason::SignerUnreachable,
    Reason::SubjectNotPermitted,
];

/// `findings` are those of all checks.
pub fn withdraw_harmful_restarts(findings: &mut [DoctorFinding], snapshots: &[&Snapshot], now: SystemTime) {
    // Then no restart helps, not even that of a node that hangs or is cut off.
    let has_failed = has_failing_source(snapshots, now);
    if has_failed || findings.iter().any(is_service_down) {
        let obstacle = if has_failed { "the certificate source fails" } else { "new pods cannot start" };
        for finding in findings.iter_mut().filter(|finding| advises_restart(finding) || offers_stop(finding)) {
            warn_against_restart(finding, obstacle);
            finding.next = Some(NextCommand::Status);
        }
        return;
    }

    let down: Vec<BoundedText> = findings.iter().filter_map(down_pod).cloned().collect();
    let obstacle = if let Some(pod) = down.first() {
        format!("{pod} is down")
    } else if findings.iter().any(|finding| finding.reason == Reason::PodsMissing) {
        "pods are missing".to_owned()
    } else if findings.iter().any(prevents_new_pods) {
        "new pods cannot start".to_owned()
    } else {
        return;
    };
    for finding in findings.iter_mut().filter(|finding| advises_restart(finding)) {
        // A restart may repair a node that is down itself. But the command would restart the others too.
        if finding.pod.as_ref().is_none_or(|pod| !down.contains(pod)) {
            warn_against_restart(finding, &obstacle);
        }
        finding.next = Some(NextCommand::Status);
    }
}

/// Whether a pod that is deleted now could not start again.
pub(crate) fn new_pod_would_fail(findings: &[DoctorFinding], snapshots: &[&Snapshot], now: SystemTime) -> bool {
    findings.iter().any(prevents_new_pods) || has_failing_source(snapshots, now)
}

/// Whether the source has not replaced an expired leaf, or has failed a renewal and issued nothing since.
pub(crate) fn has_failing_source(snapshots: &[&Snapshot], now: SystemTime) -> bool {
    // A copy of a store shows nothing about its source, and only a new pod gets a new one.
    let has_copy = |snapshot: &Snapshot| snapshot.conditions.iter().any(|one| one.reason == Reason::StoreNotUpdated);
    let is_failing = |certificate: &CertificateSnapshot| {
        let is_expired = certificate.installed.as_ref().is_some_and(|leaf| leaf.not_after <= now);
        let error =
            certificate.last_renewal.as_ref().filter(|last| SOURCE_ERRORS.iter().any(|one| last.reason == *one));
        is_expired || error.is_some_and(|error| !is_issued_since(snapshots, &certificate.name, error.ended_at))
    };
    snapshots.iter().filter(|snapshot| !has_copy(snapshot)).flat_map(|snapshot| &snapshot.certificates).any(is_failing)
}

/// Whether any node has got a new leaf of this certificate since that time, by a renewal or with a new pod.
fn is_issued_since(snapshots: &[&Snapshot], name: &BoundedText, time: SystemTime) -> bool {
    snapshots.iter().any(|snapshot| {
        let Some(certificate) = snapshot.certificates.iter().find(|one| one.name == *name) else { return false };
        let installed_at = certificate.last_renewal.as_ref().map_or(snapshot.agent.started_at, |last| last.ended_at);
        let is_new = certificate.installed.as_ref().is_some_and(|leaf| leaf.not_before + MAX_BACKDATED_BY > time);
        certificate.attempts == 0 && installed_at > time && is_new
    })
}

/// The plugin's doctor withdraws advice again after its later checks. The first warning stays.
fn warn_against_restart(finding: &mut DoctorFinding, obstacle: &str) {
    match std::mem::replace(&mut finding.stop_advice, StopAdvice::Withdrawn) {
        StopAdvice::Withdrawn => return,
        StopAdvice::Evidence(advice) => finding.evidence.retain(|line| *line != advice),
        StopAdvice::Unstated => {}
    }
    finding.cause = BoundedText::new(format_args!("do not restart this pod while {obstacle}: {}", finding.cause));
}

/// The pod of a finding, if that finding shows that the cluster cannot count on its node.
fn down_pod(finding: &DoctorFinding) -> Option<&BoundedText> {
    use FaultStage::{
        Absent, Agent, Certificates, Changed, Clock, Cluster, Disk, Down, Ended, Engine, Files, Isolated, Leaf,
        Machine, Network, NotReady, Renewal,
    };
    let is_now = finding.severity != DoctorSeverity::Warning || finding.reason == Reason::LogRecoveryRunning;
    let is_down = match FaultStage::of_finding(finding) {
        Some(Machine | Changed | Network | Ended | Down | Isolated | NotReady | Absent | Agent) => true,
        Some(Clock | Disk | Files | Renewal | Certificates | Engine | Leaf | Cluster) => false,
        None => finding.area == DoctorArea::Machine || finding.reason == Reason::HealthCheckFailed,
    };
    if is_now && is_down { finding.pod.as_ref() } else { None }
}

fn prevents_new_pods(finding: &DoctorFinding) -> bool {
    is_service_down(finding) || START_REFUSALS.iter().any(|reason| finding.reason == *reason)
}

/// Webhook, signer or the ConfigMap of the settings.
fn is_service_down(finding: &DoctorFinding) -> bool {
    finding.area == DoctorArea::Installation && finding.severity == DoctorSeverity::Critical
}

fn advises_restart(finding: &DoctorFinding) -> bool {
    finding.next == Some(NextCommand::Restart) || RESTART_REASONS.iter().any(|reason| finding.reason == *reason)
}

/// Whether the finding shows how to stop its own sick pod.
fn offers_stop(finding: &DoctorFinding) -> bool {
    let has_command = matches!(finding.next, Some(NextCommand::PlanRestart | NextCommand::RollOut(_)));
    has_command || matches!(finding.stop_advice, StopAdvice::Evidence(_)) || finding.reason == Reason::NodeCutOff
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::CheckedObject;
    use crate::health::testing::{at, full_snapshot};

    /// `want` is the beginning of the cause of the advice to restart demo-0.
    fn check(other: DoctorFinding, want: &str, want_next: NextCommand) {
        let advice = kafka("demo-0").warning(Reason::RestartPending, "restart it").with_next(NextCommand::Restart);
        let mut findings = [advice, other];
        withdraw_harmful_restarts(&mut findings, &[], at(60));
        assert_eq!(findings[0].cause.as_str(), format!("{want}restart it"));
        assert_eq!(findings[0].next, Some(want_next));
    }

    #[test]
    fn no_restart_is_advised_while_the_source_fails() {
        let mut snapshot = full_snapshot();
        snapshot.certificates[0].last_renewal.as_mut().unwrap().reason = Reason::CertificateRequestPending.into();
        let advice = |reason| kafka("demo-0").critical(reason, "restart it");
        let mut findings = [
            kafka("demo-0").critical(Reason::PodNotReady, ""),
            advice(Reason::RaftClientNotReloadable),
            advice(Reason::BrokerFrozen).with_next(NextCommand::PlanRestart),
            advice(Reason::NodeCutOff),
        ];
        for _ in 0..2 {
            withdraw_harmful_restarts(&mut findings, &[&snapshot], at(60));
        }
        for finding in &findings[1..] {
            let want = "do not restart this pod while the certificate source fails: restart it";
            assert_eq!((finding.cause.as_str(), &finding.next), (want, &Some(NextCommand::Status)));
        }
    }

    /// No renewal has failed yet.
    #[test]
    fn frozen_node_gets_no_restart_while_the_signer_is_down() {
        let frozen = kafka("demo-0").critical(Reason::BrokerFrozen, "it hangs").with_stop_advice(FROZEN_REMEDY);
        let signer = CheckedObject::new(DoctorArea::Installation, "signer").critical(Reason::ReplicasUnavailable, "");
        let mut findings = [frozen.with_next(NextCommand::PlanRestart), signer];
        withdraw_harmful_restarts(&mut findings, &[], at(60));

        let [frozen, _] = findings;
        assert_eq!(frozen.cause.as_str(), "do not restart this pod while new pods cannot start: it hangs");
        assert_eq!((frozen.evidence, frozen.next), (Vec::new(), Some(NextCommand::Status)));
    }

    #[test]
    fn expired_copy_of_a_store_is_no_failure_of_its_source() {
        let mut snapshot = full_snapshot();
        assert!(has_failing_source(&[&snapshot], at(600)));
        snapshot.conditions[0].reason = Reason::StoreNotUpdated.into();
        assert!(!has_failing_source(&[&snapshot], at(600)));
    }

    #[test]
    fn newer_leaf_on_any_node_clears_an_error_of_the_source() {
        let mut failed = full_snapshot();
        let error = failed.certificates[0].last_renewal.as_mut().unwrap();
        (error.reason, error.ended_at) = (Reason::SignerUnreachable.into(), at(30));
        let check = |started_at, not_before, want| {
            let mut other = full_snapshot();
            other.agent.started_at = started_at;
            (other.certificates[0].last_renewal, other.certificates[0].attempts) = (None, 0);
            other.certificates[0].installed.as_mut().unwrap().not_before = not_before;
            assert_eq!(has_failing_source(&[&failed, &other], at(60)), want);
        };
        check(at(40), at(40) - MAX_BACKDATED_BY, false);
        check(at(20), at(20), true);
        // Only the agent's container has restarted.
        check(at(40), at(0) - MAX_BACKDATED_BY, true);
    }

    fn kafka(pod: &str) -> CheckedObject {
        CheckedObject::of_pod(DoctorArea::Kafka, pod, "Kafka")
    }

    #[test]
    fn no_restart_is_advised_while_another_node_is_down() {
        let held = "do not restart this pod while demo-1 is down: ";
        check(kafka("demo-1").critical(Reason::ListenerUnreachable, ""), held, NextCommand::Status);
        check(kafka("demo-1").critical(Reason::PodNotReady, ""), held, NextCommand::Status);
        check(kafka("demo-1").unknown(Reason::AgentNotResponding, ""), held, NextCommand::Status);
        check(kafka("demo-1").warning(Reason::LogRecoveryRunning, ""), held, NextCommand::Status);
        check(kafka("demo-0").critical(Reason::KafkaNotRunning, ""), "", NextCommand::Status);
        check(kafka("demo-1").warning(Reason::KafkaEnded, ""), "", NextCommand::Restart);
        check(kafka("demo-1").critical(Reason::LeafExpired, ""), "", NextCommand::Restart);
    }

    #[test]
    fn no_restart_is_advised_while_pods_do_not_come_back() {
        let missing = CheckedObject::new(DoctorArea::Kafka, "StatefulSet").critical(Reason::PodsMissing, "");
        check(missing, "do not restart this pod while pods are missing: ", NextCommand::Status);
        let webhook = CheckedObject::new(DoctorArea::Installation, "webhook");
        let held = "do not restart this pod while new pods cannot start: ";
        check(webhook.critical(Reason::ReplicasUnavailable, ""), held, NextCommand::Status);
        check(kafka("demo-0").warning(Reason::SettingsRefused, ""), held, NextCommand::Status);
        check(webhook.warning(Reason::ReplicasUnavailable, ""), "", NextCommand::Restart);
    }
}
