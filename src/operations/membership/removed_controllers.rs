//! Finds controllers that were removed from the cluster and are still registered.
//!
//! Kafka rejects every level of a feature that the last release of such a controller did not support (KAFKA-20295).

use std::collections::BTreeSet;

use crate::kafka::{ListedBroker, NodeId, QuorumInfo};

/// Five times `controller.quorum.fetch.timeout.ms`. The leader lists an observer for five minutes after its last fetch.
const SILENT_MS: i64 = 10_000;

/// The host in a registration that was replaced by one without limits. Kafka does not report the limits, so this shows
/// that it blocks no upgrade. The domain never resolves (RFC 2606).
pub(super) const RELEASED_HOST: &str = "removed.invalid";

/// The `registered` controllers that are not `wanted` by the settings, have no vote, and have not fetched lately.
pub(super) fn find_removed_controllers(
    mut registered: Vec<ListedBroker>,
    quorum: &QuorumInfo,
    wanted: &BTreeSet<NodeId>,
) -> Vec<ListedBroker> {
    let members: BTreeSet<NodeId> =
        quorum.voters.iter().map(|one| one.replica_id).chain(fetching_controllers(quorum)).collect();
    registered.retain(|one| !wanted.contains(&one.node_id) && !members.contains(&one.node_id));
    registered
}

/// The observers that have fetched lately: running brokers, and running controllers without a vote.
pub fn fetching_controllers(quorum: &QuorumInfo) -> impl Iterator<Item = NodeId> {
    let now = quorum.voters.iter().filter_map(|voter| voter.last_fetch_timestamp_ms).max();
    let is_silent =
        move |last_fetch: Option<i64>| now.zip(last_fetch).is_some_and(|(now, at)| now.saturating_sub(at) >= SILENT_MS);
    quorum.observers.iter().filter(move |one| !is_silent(one.last_fetch_timestamp_ms)).map(|one| one.replica_id)
}

pub(super) fn is_released(controller: &ListedBroker) -> bool {
    controller.address.rsplit_once(':').is_some_and(|(host, _)| host == RELEASED_HOST)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::ReplicaState;
    use crate::quorum::testing::{info, node, replica};

    #[test]
    fn only_a_silent_controller_without_a_vote_is_removed() {
        let listed = |id| ListedBroker { node_id: node(id), address: String::new(), rack: None, is_fenced: false };
        // Controller 2 is a voter that is down, and controller 3 is in the settings and has not started.
        let mut quorum = info(1, 1, 100, &[(1, 0), (2, 60_000)]);
        let without_time = ReplicaState { last_fetch_timestamp_ms: None, ..replica(6, 0, 100) };
        quorum.observers = vec![replica(4, 9_999, 100), replica(5, 10_000, 100), without_time];
        let found = find_removed_controllers((1..=7).map(listed).collect(), &quorum, &[node(1), node(3)].into());
        assert_eq!(found, [listed(5), listed(7)]);
    }
}
