//! Names the changes of members and features that were begun and are not finished. Kafka still serves, so each is a
//! warning.

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::{Snapshot, UnfinishedChanges};
use crate::quorum::join_ids;

/// The findings in the status of the agent of `pod`.
pub(crate) fn check_unfinished_changes(pod: &str, snapshot: &Snapshot) -> Vec<DoctorFinding> {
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
        let cause = "the quorum is dynamic, but the settings describe a static quorum; set quorum: {type: dynamic} \
            and formed: true";
        findings.push(quorum.warning(Reason::QuorumMigrationUnfinished, cause));
    }
    if *rebalance {
        let cause = "a rebalance of the broker is in progress, or was interrupted";
        let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, "broker").warning(Reason::BrokerRebalancing, cause);
        findings.push(found.with_next(NextCommand::Rebalance));
    }
    findings
}

fn removal(pod: &str, snapshot: &Snapshot) -> Option<DoctorFinding> {
    let blockers = &snapshot.stop.as_ref().filter(|_| snapshot.is_being_removed())?.removal_blockers;
    let next = if blockers.is_empty() { "scale its StatefulSet down" } else { "keep its pod running" };
    let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, "node")
        .warning(Reason::NodeRemovalUnfinished, format!("the node is being removed from the cluster; {next}"));
    Some(found.with_evidence_lines(blockers.iter().map(|one| &one.message)).with_next(NextCommand::Status))
}
