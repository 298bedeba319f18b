//! Asks an agent for the partitions that clients cannot use.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::agent_api;
use crate::base::reporting::BoundedText;
use crate::base::{Reason, error_chain};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorReport, NextCommand};
use crate::health::Snapshot;
use crate::kafka::NodeId;
use crate::operations::outage::partitions::{OutageQuery, PartitionOutage};
use crate::quorum::BrokerStatus;
use crate::session::ClusterSession;

/// The request and the response, on the route of a recovery.
#[derive(Serialize, Deserialize)]
struct OutageMessage<T> {
    outage: T,
}

/// For a large or busy cluster. The agent gives up sooner if its broker stops responding.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(2);

/// A missing permission is reported at once. A read that fails after this time leaves the health of the cluster unknown.
const LATE_FAILURE: Duration = Duration::from_secs(10);

const UNREACHABLE: [Reason; 6] = [
    Reason::BrokerFrozen,
    Reason::KafkaNotResponding,
    Reason::KafkaNotRunning,
    Reason::NodeAddressMismatch,
    Reason::NodeCutOff,
    Reason::ReplicationStalled,
];

/// `pods` are by their node ids, and `report` must have the findings about the nodes already.
pub(crate) async fn check_outage(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
    pods: &BTreeMap<NodeId, String>,
    orders_port: u16,
    report: &mut DoctorReport,
) {
    for cause in snapshots.iter().filter_map(|snapshot| why_progress_is_unknown(snapshot, pods)) {
        report.add_unchecked(format_args!("the progress of replication: {cause}"));
    }

    let mut query = OutageQuery::default();
    for finding in report.all.iter().filter(|finding| UNREACHABLE.iter().any(|reason| finding.reason == *reason)) {
        query.unreachable.extend(pods.iter().filter(|(_, pod)| finding.pod() == Some(pod.as_str())).map(|(id, _)| id));
    }
    let is_serving =
        |snapshot: &&&Snapshot| snapshot.broker.as_ref().is_some_and(|one| one.status == BrokerStatus::Unfenced);
    let healthiest = snapshots.iter().filter(is_serving).min_by_key(|snapshot| {
        let findings = report.all.iter().filter(|finding| finding.pod() == Some(snapshot.node.pod.as_str()));
        (query.unreachable.contains(&snapshot.node.node_id), findings.count())
    });
    let Some(pod) = session.pods.iter().find(|pod| healthiest.is_some_and(|one| one.node.pod.as_str() == pod.name()))
    else {
        return report.add_unchecked("the partitions: no broker is known to be serving");
    };
    let agent = session.orders_port(pod, orders_port).address;
    let request = OutageMessage { outage: query };
    let partitions = CheckedObject::new(DoctorArea::Agent, "partitions");
    let begun = Instant::now();
    let deadline = begun + RESPONSE_TIMEOUT;
    let outage: PartitionOutage = match agent_api::ask_for_recovery(&agent, &request, deadline).await {
        Ok(OutageMessage { outage }) => outage,
        Err(error) if begun.elapsed() >= LATE_FAILURE => {
            return report
                .add_check([partitions.unknown(Reason::IsrNotObserved, error).with_next(NextCommand::Status)]);
        }
        Err(error) => return report.add_unchecked(format_args!("the partitions: {}", error_chain(&error))),
    };
    let lines = outage
        .lines(|id| pods.get(&id).map_or_else(|| format!("broker {id}"), |pod| with_machine(pod, session, report)));
    if lines.is_empty() && !report.is_healthy() {
        report.add_unchecked(
            "whether clients can write: Kafka lists enough in-sync replicas, but doctor sends no records",
        );
    }
    report.add_check(
        lines
            .first()
            .map(|line| partitions.critical(Reason::PartitionsUnderMinIsr, line).with_next(NextCommand::Status)),
    );
    report.effects.extend(lines.iter().map(BoundedText::new));
}

fn why_progress_is_unknown(snapshot: &Snapshot, pods: &BTreeMap<NodeId, String>) -> Option<String> {
    let stop = snapshot.stop.as_ref()?;
    if stop.is_pending() {
        return Some("an agent has no result yet; run doctor again".to_owned());
    }
    if let Some(note) = stop.notes.iter().find(|note| note.reason == Reason::IsrNotObserved) {
        return Some(format!("{}: {}", snapshot.node.pod, note.message));
    }

    let unread = snapshot.peers.iter().find(|link| link.has_reason(&[Reason::IsrNotObserved]))?;
    Some(format!("{}: {}", pods.get(&unread.node_id)?, unread.failure.as_ref()?.message))
}

/// The name of a pod, with its machine if that is down.
fn with_machine(name: &str, session: &ClusterSession, report: &DoctorReport) -> String {
    let is_down = report.all.iter().any(|one| one.reason == Reason::MachineNotReady && one.pod() == Some(name));
    match session.pods.iter().find(|pod| is_down && pod.name() == name) {
        Some(pod) => format!("{name} on the machine {}", pod.machine()),
        None => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::full_snapshot;
    use crate::quorum::testing::{failed_link, node};
    use crate::quorum::{StopDecision, StopFinding};

    #[test]
    fn unread_offsets_are_listed_as_not_checked() {
        let pods = BTreeMap::from([(node(7), "demo-7".to_owned())]);
        let unread = StopFinding::new(Reason::IsrNotObserved, "no offsets");
        let own = format!("{}: no offsets", full_snapshot().node.pod);
        for (notes, peer_failure, want) in [
            (vec![], Reason::KafkaSlow, None),
            (vec![], Reason::IsrNotObserved, Some("demo-7: cannot connect to host7:9093")),
            (vec![unread], Reason::KafkaSlow, Some(own.as_str())),
        ] {
            let mut snapshot = full_snapshot();
            snapshot.stop = snapshot.stop.map(|stop| StopDecision { blockers: Vec::new(), notes, ..stop });
            snapshot.peers = vec![failed_link(7, peer_failure)];
            assert_eq!(why_progress_is_unknown(&snapshot, &pods).as_deref(), want);
        }
    }
}
