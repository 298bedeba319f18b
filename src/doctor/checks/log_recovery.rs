//! Tells a broker that recovers its logs from one that is down. Both refuse connections, but a restart would begin
//! the recovery again.

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::Snapshot;
use crate::quorum::{ControllerStatus, LogRecovery};

/// What every broker shows until it has recovered its logs.
const EXPECTED: [Reason; 9] = [
    Reason::BrokerFenced,
    Reason::EngineReportMissing,
    Reason::KafkaNotRunning,
    Reason::ListenerNotVerified,
    Reason::ListenerUnreachable,
    Reason::ListenersOutdated,
    Reason::LogNotRead,
    Reason::PeerUnreachable,
    Reason::PodNotReady,
];

/// Replaces the expected findings about each recovering broker by one warning.
pub(crate) fn check_recovery(snapshots: &[&Snapshot], findings: &mut Vec<DoctorFinding>) {
    for snapshot in snapshots {
        let Some(LogRecovery { recovered_partitions, all_partitions }) = ongoing(snapshot) else { continue };
        let pod = snapshot.node.pod.as_str();
        let is_expected = |finding: &DoctorFinding| EXPECTED.iter().any(|reason| finding.reason == *reason);
        findings.retain(|finding| finding.pod() != Some(pod) || !is_expected(finding));
        // The kill that has caused the recovery is over. An error of a known kind, which may recur, stays a finding.
        let is_kill = |finding: &mut DoctorFinding| finding.pod() == Some(pod) && finding.reason == Reason::KafkaEnded;
        let kills: Vec<DoctorFinding> = findings.extract_if(.., is_kill).collect();
        let cause = "Kafka is recovering its logs after an unclean shutdown; wait, because a restart would begin the \
                     recovery again";
        let finding = CheckedObject::of_pod(DoctorArea::Kafka, pod, "Kafka")
            .warning(Reason::LogRecoveryRunning, cause)
            .with_evidence(format_args!("{pod} has recovered {recovered_partitions} of {all_partitions} logs"));
        let history = kills.iter().flat_map(|kill| std::iter::once(&kill.cause).chain(kill.evidence.last()));
        findings.push(finding.with_evidence_lines(history).with_next(NextCommand::Status));
    }
}

/// A recovery that has begun and is not complete. Before and after it, a broker may wait for the quorum for ever.
pub(crate) fn ongoing(snapshot: &Snapshot) -> Option<LogRecovery> {
    let recovery = snapshot.startup.as_ref()?.recovery?;
    // `BrokerMetadataPublisher` starts the `LogManager` as soon as the node has caught up with the leader.
    let has_metadata = snapshot.controller.as_ref().is_some_and(|controller| {
        matches!(controller.status, ControllerStatus::Leader | ControllerStatus::CaughtUp | ControllerStatus::Observer)
    });
    let has_begun = recovery.recovered_partitions > 0 || has_metadata;
    (has_begun && recovery.recovered_partitions < recovery.all_partitions).then_some(recovery)
}
