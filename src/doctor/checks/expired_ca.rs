//! Finds an expired CA in the status of an agent before 0.4.0. Later ones report it as a condition.

use std::time::SystemTime;

use crate::base::Reason;
use crate::base::reporting::rfc3339;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::{AnchorSnapshot, CertificateSnapshot, Snapshot};

pub(crate) fn evaluate(pod: &str, snapshot: &Snapshot, now: SystemTime) -> Vec<DoctorFinding> {
    if snapshot.conditions.iter().any(|condition| condition.reason == Reason::CaExpired) {
        return Vec::new();
    }
    snapshot.certificates.iter().filter_map(|certificate| expired_anchor(pod, certificate, now)).collect()
}

fn expired_anchor(pod: &str, certificate: &CertificateSnapshot, now: SystemTime) -> Option<DoctorFinding> {
    let anchors = &certificate.trust.anchors;
    let fingerprint = certificate.installed.as_ref()?.anchor?;
    let AnchorSnapshot { subject, not_after, .. } = anchors.iter().find(|anchor| anchor.fingerprint == fingerprint)?;
    // A CA may have been issued again with the same name and key.
    if anchors.iter().any(|anchor| anchor.subject == *subject && now <= anchor.not_after) {
        return None;
    }
    let name = format_args!("certificate {}", certificate.name);
    let cause = format!("its CA {subject} has expired at {:.0}; want a new CA in its source", rfc3339(*not_after));
    let finding = CheckedObject::of_pod(DoctorArea::Certificates, pod, name).critical(Reason::CaExpired, cause);
    Some(finding.with_next(NextCommand::Status))
}
