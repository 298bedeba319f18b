//! Checks that the settings of a running cluster protect its empty disks.

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding};
use crate::doctor::checks::agents::AgentReport;
use crate::health::Snapshot;
use crate::quorum::QuorumState;
use crate::storage::ClusterFormation;

/// A new cluster must have `formed: false`, and a trial does not need the protection.
const NEW_CLUSTER_AGE: Duration = Duration::from_secs(24 * 60 * 60);

/// `formation` is that of the settings.
pub(crate) fn evaluate(formation: ClusterFormation, agents: &[AgentReport], now: SystemTime) -> Option<DoctorFinding> {
    if formation != ClusterFormation::NeverFormed && !formation.is_shown_by_peer() {
        return None;
    }
    let is_established = |snapshot: &Snapshot| {
        let state = snapshot.quorum.as_ref().map(|quorum| quorum.state);
        let age = now.duration_since(snapshot.agent.started_at).unwrap_or_default();
        matches!(state, Some(QuorumState::Healthy | QuorumState::Degraded)) && age >= NEW_CLUSTER_AGE
    };
    if !agents.iter().any(|agent| agent.status.as_ref().is_ok_and(is_established)) {
        return None;
    }
    let cause = "the cluster runs with formed: false, so after a stop of all nodes an empty disk would be formatted \
                 without a check; set formed: true in the settings";
    Some(CheckedObject::new(DoctorArea::Quorum, "settings").warning(Reason::ClusterNotMarkedFormed, cause))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::full_snapshot;

    #[test]
    fn only_an_established_cluster_needs_formed() {
        for (formation, state, hours, want) in [
            (ClusterFormation::NeverFormed, QuorumState::Healthy, 24, true),
            (ClusterFormation::LeaderSeen, QuorumState::Degraded, 24, true),
            (ClusterFormation::NeverFormed, QuorumState::Healthy, 23, false),
            (ClusterFormation::NeverFormed, QuorumState::Forming, 24, false),
            (ClusterFormation::Formed, QuorumState::Healthy, 24, false),
        ] {
            let mut snapshot = full_snapshot();
            snapshot.quorum.as_mut().unwrap().state = state;
            let now = snapshot.agent.started_at + Duration::from_secs(hours * 3600);
            let pod = "demo-0".to_owned();
            let agent = AgentReport { pod, node_id: None, status: Ok(snapshot), queried: now..now, liveness: Ok(()) };
            assert_eq!(evaluate(formation, &[agent], now).is_some(), want, "{formation:?} {state:?} {hours}");
        }
    }
}
