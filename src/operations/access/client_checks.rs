//! Names the clients that cannot connect, or soon will not. The cluster itself works, so each finding is a warning.

use std::time::{Duration, SystemTime};

use jiff::{SignedDuration, Timestamp};

use crate::base::reporting::{BoundedText, rfc3339};
use crate::base::{Reason, system_time};
use crate::clients::{
    ClusterClients, FailedHandshakes, FailureCause, PresentedCertificate, SerialNumber, expiring_clients,
};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand, without_secrets};
use crate::health::Snapshot;
use crate::kubernetes::{CLIENT_INIT_CONTAINER, SettingsReference};
use crate::workloads::ClusterPod;

/// A client that still fails has tried again within this time.
const RECENT: Duration = Duration::from_mins(10);

/// The signer issues the first certificate of an application within seconds.
const MAX_INIT_DURATION: Duration = Duration::from_mins(1);

const NOT_RENEWED: &str =
    "clients use certificates that expire soon or have expired; a client cannot reconnect with an expired certificate";

const NOT_LOADED: &str = "applications use certificates that are overdue for replacement, and cannot reconnect after \
    the certificates expire; restart these pods now, and then on a schedule \
    (docs/how-to/applications.md#restart-in-time)";

/// `snapshots` name the listeners for clients. Other checks report failures between the nodes.
pub(super) fn evaluate_clients(
    found: &ClusterClients,
    snapshots: &[&Snapshot],
    applications: &[ClusterPod],
    now: SystemTime,
) -> Vec<DoctorFinding> {
    let listeners = || snapshots.iter().filter_map(|one| one.access.as_ref()).flat_map(|access| &access.listeners);
    let is_for_clients = |name: &BoundedText| listeners().any(|one| one.listener == *name);
    let clients = CheckedObject::new(DoctorArea::Kafka, "clients");
    let mut findings = Vec::new();
    let failing = found.failures.iter().filter(|one| is_for_clients(&one.listener) && is_lasting(one, now));
    let failing = Vec::from_iter(failing.map(|one| {
        format!("{} from {} at {}: {}", one.principal(), one.address, one.listener, one.cause.explanation())
    }));
    if !failing.is_empty() {
        let cause = "TLS handshakes of clients have failed in the last ten minutes";
        findings.push(clients.warning(Reason::ClientHandshakesFailing, cause).with_evidence_lines(failing));
    }
    let expiring = expiring_clients(&found.clients, now).into_iter().filter(|one| is_for_clients(&one.listener));
    let (of_pods, of_others): (Vec<_>, Vec<_>) =
        expiring.filter_map(|client| client.certificate.as_ref()).partition(|certificate| certificate.is_for_pod());
    for (certificates, cause) in [(of_pods, NOT_LOADED), (of_others, NOT_RENEWED)] {
        if !certificates.is_empty() {
            let lines = certificates.into_iter().map(|certificate| describe_expiring(certificate, applications));
            findings.push(clients.warning(Reason::ClientCertificatesExpiring, cause).with_evidence_lines(lines));
        }
    }
    findings.into_iter().map(|finding| finding.with_next(NextCommand::Clients)).collect()
}

fn describe_expiring(certificate: &PresentedCertificate, applications: &[ClusterPod]) -> String {
    let mut names = applications.iter().map(|pod| format!("{}/{}", pod.metadata.namespace, pod.name()));
    let holder = match names.find(|name| certificate.serial.pod() == Some(SerialNumber::of_pod(name))) {
        Some(name) => format!("pod {name}"),
        None => format!("serial {}", certificate.serial),
    };
    format!("User:{}, {holder}: {:.0}", certificate.subject, rfc3339(certificate.not_after))
}

/// Whether `pod` is an application that has waited too long for its first certificate. `settings` is the name of the
/// cluster's ConfigMap in `namespace`.
pub(super) fn is_waiting_application(pod: &ClusterPod, namespace: &str, settings: &str, now: SystemTime) -> bool {
    let is_late = pod.created_at().is_some_and(|created| system_time(created) + MAX_INIT_DURATION < now);
    uses_settings(pod, namespace, settings) && is_late && pod.is_running(CLIENT_INIT_CONTAINER)
}

pub(super) fn uses_settings(pod: &ClusterPod, namespace: &str, settings: &str) -> bool {
    let annotation = pod.metadata.annotations.client.as_ref();
    annotation.and_then(|text| text.parse::<SettingsReference>().ok()).is_some_and(|reference| {
        reference.name() == settings && reference.namespace(&pod.metadata.namespace) == namespace
    })
}

/// Each pod comes with the error of its sidecar's last request to the signer.
pub(super) fn failing_renewals(failures: &[(&ClusterPod, BoundedText)]) -> Option<DoctorFinding> {
    let (_, first_error) = failures.first()?;
    let cause = "pods cannot renew their certificates, and cannot connect after the certificates expire";
    let found = CheckedObject::new(DoctorArea::Kafka, "applications").warning(Reason::ClientFilesNotWritten, cause);
    Some(found.with_evidence(first_error).with_evidence_lines(failures.iter().map(|(pod, _)| describe_pod(pod))))
}

fn describe_pod(pod: &ClusterPod) -> String {
    format!("pod {} in namespace {}", pod.name(), pod.metadata.namespace)
}

/// `log` is that of the init container of the first pod, if it could be read.
pub(super) fn waiting_applications(pods: &[ClusterPod], log: Option<&str>) -> DoctorFinding {
    let cause = format!("pods do not start, because their container {CLIENT_INIT_CONTAINER} gets no certificate");
    let last_line = log.and_then(|log| log.lines().last()).map(without_secrets);
    let names = pods.iter().map(describe_pod);
    let found = CheckedObject::new(DoctorArea::Kafka, "applications").warning(Reason::ClientFilesNotWritten, cause);
    found.with_evidence_lines(last_line).with_evidence_lines(names)
}

/// Leaves out what port scans, health checks and clients that stop cause, as the alert `KraftletClientHandshakesFailing`
/// does. A revoked client needs no alert, but is named here.
fn is_lasting(failure: &FailedHandshakes, now: SystemTime) -> bool {
    let is_noise = matches!(failure.cause, FailureCause::NotTls | FailureCause::Closed | FailureCause::Other);
    !is_noise && now.duration_since(failure.last_failed_at).unwrap_or_default() <= RECENT
}

/// Nothing shows what was revoked after the backup, so a person has to compare the list.
pub(crate) fn recent_restore(restored_at: Timestamp, now: Timestamp) -> Option<DoctorFinding> {
    if now.duration_since(restored_at) > SignedDuration::from_hours(24) {
        return None;
    }
    let cause = format!(
        "the cluster was restored at {restored_at}, and has only the revocations from its backup; repeat any \
         revocation that is missing from `kubectl kraftlet revoke --list`"
    );
    Some(CheckedObject::new(DoctorArea::Agent, "revocations").warning(Reason::RevocationsMayBeMissing, cause))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::NodeClients;
    use crate::clients::testing::{DAY, at, certificate, client, cluster, failure, node};
    use crate::health::testing::full_snapshot;

    #[test]
    fn failing_and_expiring_clients_are_named() {
        let shop = certificate("CN=shop", "1a");
        let failures = vec![
            failure(&certificate("CN=old", "2")),
            FailedHandshakes { cause: FailureCause::Closed, ..failure(&shop) },
            FailedHandshakes { cause: FailureCause::NotTls, ..failure(&shop) },
            FailedHandshakes { cause: FailureCause::Other, ..failure(&shop) },
            FailedHandshakes { listener: BoundedText::new("CONTROLLER"), ..failure(&shop) },
        ];
        let found = cluster(vec![Ok(NodeClients { failures, ..node(vec![client(&shop, 1)]) })]);
        let evidence = |seconds| {
            let findings = evaluate_clients(&found, &[&full_snapshot()], &[], at(seconds));
            Vec::from_iter(findings.iter().flat_map(|one| &one.evidence).map(BoundedText::to_string))
        };
        assert_eq!(evidence(600), ["User:CN=old from 10.0.0.8 at CLIENT: the client's certificate has expired"]);
        assert_eq!(evidence(601), [""; 0]);
        assert_eq!(evidence(360 * DAY), ["User:CN=shop, serial 1a: 2028-01-15T08:00:00Z"]);
    }
}
