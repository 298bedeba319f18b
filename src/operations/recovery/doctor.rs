//! Reads what `doctor` needs to find out whether the quorum needs a recovery.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, error_chain};
use crate::diagnosis::{DoctorFinding, NextCommand};
use crate::health::Snapshot;
use crate::kubernetes::INIT_CONTAINER;
use crate::operations::recovery::driver::RecoveryCluster;
use crate::operations::recovery::plan::RecoverySettings;
use crate::operations::recovery::recovery_pods::RecoveryPods;
use crate::operations::recovery::{lost_quorum, plan_text, steps};
use crate::quorum::QuorumState;
use crate::session::ClusterSession;

/// For `doctor`: whether the quorum needs a recovery. The disks are only read if it has no leader, or if a pod waits in
/// `init`. The error is why that is unknown.
pub(crate) async fn lost_quorum_finding(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
) -> Result<Option<DoctorFinding>, String> {
    let mut states = snapshots.iter().filter_map(|snapshot| snapshot.quorum.as_ref()).map(|quorum| quorum.state);
    let has_leader = states.any(|state| matches!(state, QuorumState::Healthy | QuorumState::Degraded));
    if has_leader && !session.pods.iter().any(|pod| pod.is_running(INIT_CONTAINER)) {
        return Ok(None);
    }
    let mut pods = RecoveryPods::new(session).await.map_err(|error| error.message())?;
    let record = pods.load_record().await.map_err(|error| error_chain(&error))?;
    if has_leader && !record.is_unfinished() {
        return Ok(None);
    }
    let nodes = pods.observe().await.map_err(|error| error_chain(&error))?;
    let settings = RecoverySettings::new(&pods.cluster, BTreeSet::new(), SystemTime::now());
    let mut finding = lost_quorum::check_empty_disks(&pods.cluster, session.api.namespace(), &nodes)
        .or_else(|| lost_quorum::check_lost_quorum(&steps::assess(&record, &nodes, &settings), &nodes));
    if let Some(finding) = &mut finding
        && !record.is_unfinished()
    {
        finding.evidence.splice(..0, plan_text::advise_on_mounts(&nodes, &session.flags).map(BoundedText::new));
    }
    // Without the mark, "start them" is not the first step. The refusals of `init` have the safe order.
    finding.take_if(|one| one.reason == Reason::RecoveryMajorityIntact && pods.cluster.lacks_formed_mark());

    // The disks of these pods are intact until something else shows.
    let is_unscheduled = |name: &String| session.pods.iter().any(|pod| pod.name() == name && pod.machine().is_empty());
    let unread = Vec::from_iter(nodes.iter().filter(|node| node.report.is_err()).map(|node| &node.pod));
    if let Some(finding) = finding.as_mut().filter(|one| one.reason == Reason::RecoveryCopyUnreadable)
        && let Some(first) = unread.first().filter(|_| unread.iter().copied().all(is_unscheduled))
    {
        finding.pod = Some(BoundedText::new(first));
        finding.next = Some(NextCommand::Describe);
    }
    Ok(finding)
}
