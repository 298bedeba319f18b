//! Names the changes of a cluster that were begun and are not finished. Kafka still serves, so each is a warning.

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::{AnchorSnapshot, CertificateSnapshot, Snapshot, UnfinishedChanges};
use crate::quorum::join_ids;

/// The findings in the status of the agent of `pod`.
pub(crate) fn evaluate(pod: &str, snapshot: &Snapshot) -> Vec<DoctorFinding> {
    let UnfinishedChanges { removed_controllers, removed_brokers, feature_upgrade, quorum_migration, rebalance } =
        &snapshot.unfinished;
    let quorum = CheckedObject::new(DoctorArea::Quorum, "controller quorum");
    let mut findings = Vec::from_iter(removal(pod, snapshot));
    if !removed_controllers.is_empty() {
        let cause = "removed controllers are still registered; they may block the next upgrade of Kafka";
        let found = quorum.warning(Reason::RemovedControllerRegistered, cause).with_next(NextCommand::Unblock);
        findings.push(found.with_evidence(format_args!("node ids: {}", join_ids(removed_controllers))));
    }
    if !removed_brokers.is_empty() {
        let cause = "fenced brokers that are not in the settings are still registered; they may block the next upgrade \
                     of Kafka; with membership: {brokers: auto} the agents remove them";
        let found = CheckedObject::new(DoctorArea::Kafka, "brokers").warning(Reason::RemovedBrokerRegistered, cause);
        findings.push(found.with_evidence(format_args!("node ids: {}", join_ids(removed_brokers))));
    }
    if *feature_upgrade {
        let cause = "the upgrade of Kafka is not finalized; the cluster still has the features of an older release";
        let found = CheckedObject::new(DoctorArea::Kafka, "features").warning(Reason::FeaturesNotFinalized, cause);
        findings.push(found.with_next(NextCommand::Upgrade));
    }
    if *quorum_migration {
        let cause = "the quorum is dynamic, but the settings have a static one; they need quorum: {type: dynamic} and \
                     formed: true";
        findings.push(quorum.warning(Reason::QuorumMigrationUnfinished, cause));
    }
    if *rebalance {
        let cause = "a rebalance of the broker is in progress, or was interrupted";
        let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, "broker").warning(Reason::BrokerRebalancing, cause);
        findings.push(found.with_next(NextCommand::Rebalance));
    }
    findings.extend(snapshot.certificates.iter().filter_map(|certificate| retained_ca(pod, certificate)));
    findings.extend(snapshot.certificates.iter().filter_map(ca_rotation));
    findings
}

/// The signer's CAs of one cluster differ only in the last word of their subjects (`CaOwner::common_name`). A node trusts
/// two of them only during a rotation.
fn ca_rotation(certificate: &CertificateSnapshot) -> Option<DoctorFinding> {
    let anchors = &certificate.trust.anchors;
    let leaf_anchor = certificate.installed.as_ref()?.anchor?;
    let issuer = anchors.iter().find(|anchor| anchor.fingerprint == leaf_anchor)?;
    let stem = subject_stem(issuer).filter(|stem| stem.starts_with("CN=kraftlet CA "))?;
    let other = anchors.iter().find(|anchor| *anchor != issuer && subject_stem(anchor) == Some(stem))?;
    if certificate.trust.stage == Reason::OldCaRetained {
        return None;
    }
    let cause = "a rotation is in progress, or was interrupted; without kubectl kraftlet rotate-ca, the signer \
                 completes it in its own time, and does not wait for clients";
    let found = CheckedObject::new(DoctorArea::Certificates, "CA").warning(Reason::CaRotationUnfinished, cause);
    let evidence = format!("nodes have a leaf of {}, and also trust {}", issuer.subject, other.subject);
    Some(found.with_evidence(evidence).with_next(NextCommand::RotateCa))
}

fn subject_stem(anchor: &AnchorSnapshot) -> Option<&str> {
    anchor.subject.as_str().rsplit_once(' ').map(|(stem, _)| stem)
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

fn removal(pod: &str, snapshot: &Snapshot) -> Option<DoctorFinding> {
    let blockers = &snapshot.stop.as_ref().filter(|_| snapshot.is_being_removed())?.removal_blockers;
    let next = if blockers.is_empty() { "scale its StatefulSet down" } else { "its pod must continue to run" };
    let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, "node")
        .warning(Reason::NodeRemovalUnfinished, format!("the node is being removed from the cluster; {next}"));
    Some(found.with_evidence_lines(blockers.iter().map(|one| &one.message)).with_next(NextCommand::Status))
}
