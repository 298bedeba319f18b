//! Counts the voters that are known to have all committed records, from two responses of the leader.
//!
//! The leader keeps the last offset of a voter that is down, and the disk of that voter may be lost as well. So a voter
//! only counts if it has fetched after the first response: it still had its log when the disk of this node was empty.

use crate::kafka::{NodeId, QuorumInfo, ReplicaState};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holders {
    pub node_ids: Vec<NodeId>,
    /// With this number of holders, the remaining voters are no majority.
    pub needed: usize,
    /// Why each other voter does not count.
    pub others: Vec<String>,
}

/// The leader keeps a fetch for up to 500 ms until it has new records, and then records it again with the present time
/// (`KafkaRaftClient.handleFetchRequest`), even if the voter has stopped. This is twice that time.
const PENDING_FETCH_MS: i64 = 1_000;

impl Holders {
    /// `first` and `latest` are responses of the same controller. The voter `own_id` never counts.
    pub fn count(own_id: NodeId, first: Option<&QuorumInfo>, latest: &QuorumInfo, high_watermark: i64) -> Self {
        let first =
            first.filter(|first| first.leader_id == latest.leader_id && first.leader_epoch == latest.leader_epoch);
        let needed = latest.voters.len() - latest.voters.len() / 2;
        let mut holders = Self { node_ids: Vec::new(), needed, others: Vec::new() };
        for voter in latest.voters.iter().filter(|voter| voter.replica_id != own_id) {
            match objection(voter, first, high_watermark) {
                None => holders.node_ids.push(voter.replica_id),
                Some(objection) => holders.others.push(format!("voter {} {objection}", voter.replica_id)),
            }
        }
        holders
    }

    pub fn are_enough(&self) -> bool {
        self.node_ids.len() >= self.needed
    }
}

/// Why a voter does not count as a holder, or `None` if it does.
fn objection(voter: &ReplicaState, first: Option<&QuorumInfo>, high_watermark: i64) -> Option<String> {
    let Some(first) = first else { return Some("was not reported twice in this epoch".to_owned()) };
    if first.leader_id == Some(voter.replica_id) {
        return None;
    }
    match voter.log_end_offset {
        None => Some("has not fetched".to_owned()),
        Some(offset) if offset < high_watermark => Some(format!("has log end offset {offset}")),
        Some(_) if has_fetched_since(voter, first) => None,
        Some(_) => Some("has not fetched since the first query".to_owned()),
    }
}

fn has_fetched_since(voter: &ReplicaState, first: &QuorumInfo) -> bool {
    let Some(leader) = first.voters.iter().find(|state| Some(state.replica_id) == first.leader_id) else {
        return false;
    };
    // By default the leader appends a record twice a second (`metadata.max.idle.interval.ms`).
    if leader.log_end_offset.is_some() && voter.log_end_offset > leader.log_end_offset {
        return true;
    }
    // All timestamps are of the leader's clock, and its own is the time of the response.
    let Some(queried_ms) = leader.last_fetch_timestamp_ms else { return false };
    // After the leader's clock was set back, the time of an old fetch is in the future, but does not change
    // (`LeaderState.ReplicaState.updateFollowerState`).
    let is_same_voter = |state: &&ReplicaState| state.replica_id == voter.replica_id;
    let previous_ms = first.voters.iter().filter(is_same_voter).filter_map(|state| state.last_fetch_timestamp_ms).max();
    voter.last_fetch_timestamp_ms > previous_ms.max(Some(queried_ms.saturating_add(PENDING_FETCH_MS)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::quorum_query::tests::{node, quorum};

    /// Leader 2 has log end offset 100. Voter 3 has this offset, and this time since its last fetch.
    fn response(epoch: i32, age_ms: i64, offset: i64, silent_ms: i64) -> QuorumInfo {
        let voters = [(2, 100, age_ms), (1, 100, age_ms), (3, offset, silent_ms)];
        quorum(epoch, Some(100), &voters).result.unwrap()
    }

    #[test]
    fn voter_counts_only_after_a_new_fetch() {
        // The first response is 1500 ms old.
        for (first_silent_ms, offset, silent_ms, want) in [
            (1_600, 100, 100, true),
            // It stopped just before the first query.
            (1_510, 100, 1_510, false),
            // The leader has recorded its pending fetch again.
            (1_510, 100, 1_020, false),
            // It has a record that was appended after the first query.
            (1_510, 101, 1_020, true),
            (1_600, 99, 100, false),
            // The leader's clock was set back by an hour.
            (-3_600_000, 100, -3_600_000, false),
            (-3_600_000, 101, -3_600_000, true),
        ] {
            let first = response(7, 1_500, 100, first_silent_ms);
            let holders = Holders::count(node(1), Some(&first), &response(7, 0, offset, silent_ms), 100);
            assert_eq!(holders.are_enough(), want, "{first_silent_ms} {offset} {silent_ms}");
        }
    }

    #[test]
    fn leader_must_respond_twice_in_one_epoch() {
        let latest = response(7, 0, 101, 0);
        let mut other_leader = response(7, 1_500, 100, 1_500);
        other_leader.leader_id = Some(node(3));
        for first in [None, Some(response(6, 1_500, 100, 1_500)), Some(other_leader)] {
            assert_eq!(Holders::count(node(1), first.as_ref(), &latest, 100).node_ids, [], "{first:?}");
        }
    }
}
