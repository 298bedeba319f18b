//! Checks the stores of a certificate: whether they exist, have safe permissions, hold a valid certificate, and
//! were renewed in time.

use std::path::PathBuf;
use std::time::SystemTime;

use crate::base::reporting::rfc3339;
use crate::base::{Finding, Reason};
use crate::certificates::{CertificateBundle, RenewalSchedule, expiry_warning, subject_or_fingerprint};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::doctor::checks::properties::{CheckedFile, exposed_secret};
use crate::pki::{Certificate, TlsClient};

pub(crate) struct CheckedStores {
    pub name: String,
    /// The paths of keystore and truststore, and what was found there.
    pub files: [(PathBuf, CheckedFile); 2],
    /// Key, chain and trust anchors, if the stores can be read.
    pub bundle: Option<CertificateBundle>,
    /// Whether the truststore has trust anchors.
    pub is_truststore_valid: bool,
    /// Refusals and warnings about the bundle.
    pub preflight: Vec<Finding>,
    pub schedule: RenewalSchedule,
    /// A TLS client that uses the bundle.
    pub client: Option<TlsClient>,
}

/// A failing renewal is retried. It counts as late after this fraction of the remaining lifetime.
const LATE_FRACTION: u32 = 4;

pub(crate) fn evaluate(pod: &str, stores: &CheckedStores, now: SystemTime) -> Vec<DoctorFinding> {
    let CheckedStores { name, files, bundle, preflight, schedule, .. } = stores;
    let certificate = CheckedObject::of_pod(DoctorArea::Certificates, pod, format_args!("certificate {name}"));
    let mut findings = Vec::new();
    for (path, found) in files {
        let path = path.display();
        match found {
            CheckedFile::Missing => {
                let cause = format!("{path} is missing, and Kafka cannot start without it");
                findings.push(certificate.critical(Reason::StoreMissing, cause).with_next(NextCommand::Explain));
            }
            CheckedFile::Unreadable(message) => {
                findings.push(
                    certificate.unknown(Reason::StoreUnreadable, format_args!("{path} cannot be read: {message}")),
                );
            }
            CheckedFile::Present { .. } => {}
        }
    }
    if let [(path, CheckedFile::Present { mode, .. }), _] = files {
        findings.extend(exposed_secret(pod, path.display(), *mode));
    }
    let [(keystore, _), (truststore, _)] = files;
    let Some(bundle) = bundle else {
        if files.iter().all(|(_, found)| matches!(found, CheckedFile::Present { .. })) {
            let path = if stores.is_truststore_valid { keystore } else { truststore };
            let cause = format!("{} has no usable content, and Kafka cannot start with it", path.display());
            findings.push(certificate.critical(Reason::StoreInvalid, cause).with_next(NextCommand::Renew));
        }
        return findings;
    };
    let leaf = bundle.leaf();
    let evidence = format!("{}; the current time is {:.0}", describe_leaf(leaf), rfc3339(now));
    let anchors: Vec<String> = bundle.anchors().iter().map(subject_or_fingerprint).collect();
    let trusted = format!("{} contains {}", truststore.display(), anchors.join(", "));
    let of_preflight = evaluate_preflight(&certificate, bundle, preflight, now);
    let is_ca_ending = of_preflight
        .iter()
        .any(|one| matches!(one.reason.known(), Some(Reason::CaExpired | Reason::CertificateExpiresSoon)));
    // No leaf outlasts its CA.
    let next = if is_ca_ending { NextCommand::Status } else { NextCommand::Renew };
    findings.extend(of_preflight.into_iter().map(|finding| finding.with_evidence(&trusted).with_next(next.clone())));
    let late_at = schedule.renew_point_at(leaf.validity());
    let remaining = leaf.not_after().duration_since(late_at).unwrap_or_default();
    let is_late = late_at.checked_add(remaining / LATE_FRACTION).is_some_and(|at| at <= now);
    if is_late && now < leaf.not_after() {
        let cause = format!("the certificate should have been renewed by {:.0}", rfc3339(late_at));
        let due = format!("the renewal was due at {:.0}", rfc3339(schedule.due_at(leaf.validity())));
        let found = certificate.warning(Reason::RenewalOverdue, cause).with_evidence(&evidence).with_evidence(due);
        findings.push(found.with_next(next));
    }
    findings
}

/// The findings about `certificate`, from the results of the preflight check of its `bundle`.
pub(crate) fn evaluate_preflight(
    certificate: &CheckedObject,
    bundle: &CertificateBundle,
    results: &[Finding],
    now: SystemTime,
) -> Vec<DoctorFinding> {
    let leaf = bundle.leaf();
    let evidence = format!("{}; the current time is {:.0}", describe_leaf(leaf), rfc3339(now));
    let mut findings = Vec::new();
    // The leaf's approaching expiry is ignored: leaves may be short-lived, and the schedule shows late renewals.
    for result in results.iter().filter(|result| **result != expiry_warning(leaf)) {
        // Java accepts a leaf of an expired CA, but clients with OpenSSL do not.
        let is_critical = result.is_refusal() || result.reason == Reason::CaExpired;
        let severity = if is_critical { DoctorSeverity::Critical } else { DoctorSeverity::Warning };
        findings.push(certificate.finding(severity, result.reason, result).with_evidence(&evidence));
    }
    findings
}

pub(crate) fn describe_leaf(leaf: &Certificate) -> String {
    let (from, until) = (rfc3339(leaf.not_before()), rfc3339(leaf.not_after()));
    format!("certificate {} for {}, valid from {from:.0} until {until:.0}", leaf.fingerprint().short(), leaf.subject())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::disk::FileContent;
    use crate::certificates;
    use crate::certificates::{CaLocation, CertificateRequirements, LeafAudience, PrincipalAuthorization};
    use crate::pki::{RenewPoint, testing};

    fn present_file(mode: u32) -> CheckedFile {
        CheckedFile::Present { content: FileContent::new(*b"x"), mode }
    }

    /// The findings about a leaf that is valid for 90 days, after `after_days` days.
    fn evaluate_leaf(
        host: &str,
        after_days: u64,
        keystore: &CheckedFile,
        has_bundle: bool,
    ) -> Vec<(DoctorSeverity, String)> {
        let ca = testing::root("ca");
        let leaf = ca.sign(testing::leaf_params("node", &["kafka-0"]));
        let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), [ca.certificate]);
        let requirements = CertificateRequirements {
            hosts: vec![host.parse().unwrap()],
            audience: LeafAudience::Peers,
            listeners: Vec::new(),
            authorization: PrincipalAuthorization::NotChecked,
            ca_location: CaLocation::Files,
        };
        let now = testing::now() + testing::days(after_days) - Duration::from_secs(3600);
        let preflight = certificates::preflight(&bundle, &requirements, now);
        let schedule = RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), "c", "demo-0", 0, 3);
        let stores = CheckedStores {
            name: "node".to_owned(),
            files: [
                (PathBuf::from("keystore.pem"), keystore.clone()),
                (PathBuf::from("truststore.pem"), present_file(0o444)),
            ],
            bundle: has_bundle.then_some(bundle),
            is_truststore_valid: true,
            preflight: if has_bundle { preflight } else { Vec::new() },
            schedule,
            client: None,
        };
        evaluate("demo-0", &stores, now).into_iter().map(|one| (one.severity, one.reason.to_string())).collect()
    }

    #[test]
    fn each_store_fault_has_its_reason() {
        let good = present_file(0o440);
        let unreadable = CheckedFile::Unreadable("Permission denied".to_owned());
        let check = |findings: Vec<(DoctorSeverity, String)>, want: &[(DoctorSeverity, &str)]| {
            let want: Vec<_> = want.iter().map(|(severity, reason)| (*severity, (*reason).to_owned())).collect();
            assert_eq!(findings, want);
        };
        check(evaluate_leaf("kafka-0", 1, &good, true), &[]);
        check(evaluate_leaf("kafka-1", 1, &good, true), &[(DoctorSeverity::Critical, "HostNotCovered")]);
        check(
            evaluate_leaf("kafka-0", 1, &present_file(0o644), true),
            &[(DoctorSeverity::Critical, "SecretFileExposed")],
        );
        check(evaluate_leaf("kafka-0", 1, &good, false), &[(DoctorSeverity::Critical, "StoreInvalid")]);
        check(evaluate_leaf("kafka-0", 1, &CheckedFile::Missing, false), &[(DoctorSeverity::Critical, "StoreMissing")]);
        check(evaluate_leaf("kafka-0", 1, &unreadable, false), &[(DoctorSeverity::Unknown, "StoreUnreadable")]);
        check(evaluate_leaf("kafka-0", 91, &good, true), &[(DoctorSeverity::Critical, "CertificateExpired")]);
    }

    #[test]
    fn late_renewal_follows_the_schedule() {
        let good = present_file(0o440);
        // Two thirds of 90 days are over on day 58, and a quarter of the rest on day 66.
        for (days, want) in [(58, 0), (65, 0), (68, 1), (89, 1)] {
            let findings = evaluate_leaf("kafka-0", days, &good, true);
            let late = findings.iter().filter(|one| **one == (DoctorSeverity::Warning, "RenewalOverdue".to_owned()));
            assert_eq!((late.count(), findings.len()), (want, want), "{days}");
        }
    }
}
