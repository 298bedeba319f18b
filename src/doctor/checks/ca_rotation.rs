//! Names the CA rotations that were begun and are not finished. Kafka still serves, so each is a warning.

use crate::base::Reason;
use crate::certificates::signer_ca_stem;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::{CertificateSnapshot, Snapshot};

/// The findings in the status of the agent of `pod`.
pub(crate) fn evaluate(pod: &str, snapshot: &Snapshot) -> Vec<DoctorFinding> {
    let retained = snapshot.certificates.iter().filter_map(|certificate| retained_ca(pod, certificate));
    retained.chain(snapshot.certificates.iter().filter_map(ca_rotation)).collect()
}

/// The signer's CAs of one cluster differ only in the last word of their subjects (`CaOwner::common_name`). A node trusts
/// two of them only during a rotation.
fn ca_rotation(certificate: &CertificateSnapshot) -> Option<DoctorFinding> {
    let anchors = &certificate.trust.anchors;
    let leaf_anchor = certificate.installed.as_ref()?.anchor?;
    let issuer = anchors.iter().find(|anchor| anchor.fingerprint == leaf_anchor)?;
    let stem = signer_ca_stem(issuer.subject.as_str())?;
    let other =
        anchors.iter().find(|anchor| *anchor != issuer && signer_ca_stem(anchor.subject.as_str()) == Some(stem))?;
    if certificate.trust.stage == Reason::OldCaRetained {
        return None;
    }
    let cause = "a rotation is in progress, or was interrupted; without kubectl kraftlet rotate-ca, the signer \
                 completes it on its own schedule, and does not wait for clients";
    let found = CheckedObject::new(DoctorArea::Certificates, "CA").warning(Reason::CaRotationUnfinished, cause);
    let evidence = format!("nodes have a certificate issued by {}, and also trust {}", issuer.subject, other.subject);
    Some(found.with_evidence(evidence).with_next(NextCommand::RotateCa))
}

fn retained_ca(pod: &str, certificate: &CertificateSnapshot) -> Option<DoctorFinding> {
    let name = &certificate.name;
    let cause = format!(
        "the old CA is still trusted after a rotation; when all clients have new certificates, run kubectl kraftlet \
         forget-old-trust --certificate {name}"
    );
    let truststore = CheckedObject::of_pod(DoctorArea::Certificates, pod, "truststore");
    (certificate.trust.stage == Reason::OldCaRetained)
        .then(|| truststore.warning(Reason::OldCaRetained, cause).with_next(NextCommand::Status))
}
