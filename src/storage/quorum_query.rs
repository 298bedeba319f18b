//! The responses of the other controllers to the queries of a node with an empty disk.

use crate::kafka::{NodeId, QuorumInfo};

/// The response of another controller to a DescribeQuorum request.
#[derive(Debug, Clone)]
pub struct QuorumQueryResponse {
    pub node_id: NodeId,
    /// The state of the quorum according to its leader, or why it is unknown.
    pub result: Result<QuorumInfo, QuorumQueryError>,
    /// The first response of this controller in this run of `init`, if it was the leader and `result` is a later one.
    pub first: Option<QuorumInfo>,
}

/// The response of the leader.
#[derive(Debug, Clone, Copy)]
pub struct LeaderResponse<'a> {
    pub leader_id: NodeId,
    pub info: &'a QuorumInfo,
    pub first: Option<&'a QuorumInfo>,
}

/// Why a controller did not return the state of the quorum, with a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum QuorumQueryError {
    /// Kafka is certainly not running there.
    NotRunning(String),
    /// Kafka is running there and is not the leader.
    NotLeader(String),
    /// Kafka may be running there, but rejects the request, or cannot be queried from this node.
    MayBeRunning(String),
}

/// Whether any controller has reported a leader. Without this node there only is one if the others have elected it, so
/// the cluster has formed or is forming now.
pub fn has_leader(responses: &[QuorumQueryResponse]) -> bool {
    leader(responses).is_some() || responses.iter().any(|response| response.first.is_some())
}

/// Whether this node is new to the leader, and all `others` are its voters. An empty log of this node is harmless then:
/// every majority of the new voters includes one with all committed records.
pub fn is_only_new_voter(responses: &[QuorumQueryResponse], own_id: NodeId, others: &[NodeId]) -> bool {
    leader(responses).is_some_and(|LeaderResponse { info, .. }| {
        let is_voter = |id: &NodeId| info.voters.iter().any(|voter| voter.replica_id == *id);
        !is_voter(&own_id) && others.iter().all(is_voter)
    })
}

/// The leader of the highest epoch. A previous leader may also respond for a short time.
pub fn leader(responses: &[QuorumQueryResponse]) -> Option<LeaderResponse<'_>> {
    let leaders = responses.iter().filter_map(|response| {
        let info = response.result.as_ref().ok()?;
        Some(LeaderResponse { leader_id: info.leader_id?, info, first: response.first.as_ref() })
    });
    leaders.max_by_key(|leader| leader.info.leader_epoch)
}

pub fn render_responses(responses: &[QuorumQueryResponse]) -> String {
    let render = |QuorumQueryResponse { node_id, result, .. }: &QuorumQueryResponse| match result {
        Ok(_) => format!("controller {node_id}: reports no leader"),
        Err(error) => format!("controller {node_id}: {error}"),
    };
    let rendered: Vec<String> = responses.iter().map(render).collect();
    if rendered.is_empty() { "none was queried".to_owned() } else { rendered.join("; ") }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::kafka::{DirectoryId, ReplicaState};

    pub(crate) fn node(id: i32) -> NodeId {
        NodeId::try_from(id).unwrap()
    }

    pub(crate) fn directory(number: u8) -> DirectoryId {
        DirectoryId::from_random([number; 16]).unwrap()
    }

    /// Voters as (node id, log end offset, milliseconds since the last fetch). The first one is the leader.
    /// Its first response was 3001 ms earlier.
    pub(crate) fn quorum(epoch: i32, high_watermark: Option<i64>, voters: &[(i32, i64, i64)]) -> QuorumQueryResponse {
        let voters: Vec<_> = voters
            .iter()
            .map(|&(id, log_end_offset, silent_ms)| ReplicaState {
                replica_id: node(id),
                directory_id: Some(directory(u8::try_from(id).unwrap()).uuid()),
                log_end_offset: Some(log_end_offset),
                last_fetch_timestamp_ms: Some(5_000_000 - silent_ms),
                last_caught_up_timestamp_ms: None,
            })
            .collect();
        let leader_id = voters.first().map(|leader| leader.replica_id);
        let (observers, voter_hosts) = Default::default();
        let info = QuorumInfo { leader_id, leader_epoch: epoch, high_watermark, voters, observers, voter_hosts };
        let mut first = info.clone();
        for voter in &mut first.voters {
            voter.last_fetch_timestamp_ms = voter.last_fetch_timestamp_ms.min(Some(5_000_000 - 3_001));
        }
        QuorumQueryResponse { node_id: node(9), result: Ok(info), first: Some(first) }
    }

    pub(crate) fn failure(from: i32, error: QuorumQueryError) -> QuorumQueryResponse {
        QuorumQueryResponse { node_id: node(from), result: Err(error), first: None }
    }

    #[test]
    fn one_new_voter_is_harmless() {
        let responses = [quorum(5, Some(100), &[(2, 100, 0), (3, 100, 0)])];
        let check = |own, others: &[i32], want| {
            let others: Vec<_> = others.iter().map(|id| node(*id)).collect();
            assert_eq!(is_only_new_voter(&responses, node(own), &others), want, "{own} {others:?}");
        };
        check(1, &[2, 3], true);
        check(1, &[2, 3, 4], false);
        check(2, &[3], false);
        assert!(!is_only_new_voter(&[], node(1), &[]));
    }
}
