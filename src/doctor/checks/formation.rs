//! Checks that a cluster with a leader is marked as formed.

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding};
use crate::health::Snapshot;

/// For a cluster of several nodes that is not marked as formed. Settings without an id of their own cannot have `formed`.
pub fn check_unmarked_cluster(has_own_id: bool, snapshots: &[&Snapshot]) -> Option<DoctorFinding> {
    let has_leader = |snapshot: &&Snapshot| snapshot.quorum.as_ref().is_some_and(|quorum| quorum.leader.is_some());
    let cause = if has_own_id {
        "the cluster has a leader, but neither the settings nor the webhook's stored state mark it as formed, so no \
         pod would be able to start again; set formed: true in the settings"
    } else {
        "the cluster has a leader, but the webhook has not marked it as formed, so after a stop of all nodes one empty \
         disk could erase all replicas; make sure that the webhook can reach the agents"
    };
    let settings = CheckedObject::new(DoctorArea::Quorum, "settings");
    snapshots.iter().any(has_leader).then(|| settings.warning(Reason::ClusterNotMarkedFormed, cause))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::full_snapshot;

    #[test]
    fn mark_is_needed_from_the_first_leader_on() {
        let mut snapshot = full_snapshot();
        assert!(check_unmarked_cluster(true, &[&snapshot]).is_some());
        snapshot.quorum.as_mut().unwrap().leader = None;
        assert!(check_unmarked_cluster(true, &[&snapshot]).is_none());
    }
}
