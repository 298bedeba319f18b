//! What an agent reports about the copies of one node's data, usually another node's: which nodes have them now.
//!
//! Kafka lists a node that has died as a voter and as in sync for some time. So a voter counts only if it fetches during
//! the query, and a broker only if it responds.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::kafka::{NodeId, QuorumInfo, TopicPartitionInfo};
use crate::storage::{Holders, NameSummary};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyQuery {
    pub node_id: NodeId,
    /// Whether the partitions of the node are wanted. Only the agent of a broker can read them.
    pub is_broker: bool,
    /// The other nodes whose pods or disks are being deleted. Their copies do not count.
    pub leaving: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyReport {
    pub metadata: MetadataCopies,
    /// `None` if the query has not asked for them.
    pub partitions: Option<PartitionCopies>,
}

/// The copies of the metadata log, from several responses of the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataCopies {
    pub voters: BTreeSet<NodeId>,
    /// The voters that have shown all committed records during the query.
    pub holders: BTreeSet<NodeId>,
    /// Whether a Kafka with the id of the node has fetched during the query, or is the leader.
    pub is_node_fetching: bool,
}

/// The partitions with a replica on the node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionCopies {
    pub is_node_unfenced: bool,
    pub count: usize,
    pub single_replica: NameSummary,
    /// Any replica of these may be the only one with all records: Kafka lists none as in sync (KIP-966).
    pub leaderless: NameSummary,
    /// These have a leader, but no other replica in sync is on a broker that responds and stays.
    pub without_other_copy: NameSummary,
    /// The replica on the node is not in sync.
    pub out_of_sync: NameSummary,
}

impl MetadataCopies {
    /// Adds a response that the leader has given after its `first` one. A response of another epoch shows nothing.
    pub fn add(&mut self, query: &CopyQuery, first: &QuorumInfo, latest: &QuorumInfo) {
        let Some(leader) = latest.leader_id else { return };
        if first.leader_id != Some(leader) || first.leader_epoch != latest.leader_epoch {
            return;
        }
        self.voters = latest.voters.iter().map(|voter| voter.replica_id).collect();
        if let Some(high_watermark) = latest.high_watermark {
            self.holders.insert(leader);
            self.holders.extend(Holders::count(leader, Some(first), latest, high_watermark).node_ids);
        }
        self.holders.retain(|holder| self.voters.contains(holder) && !query.leaving.contains(holder));
        // A fetch changes the row of the node, whatever the leader's clock does.
        let rows = |info: &QuorumInfo| -> Vec<_> {
            let replicas = info.voters.iter().chain(&info.observers);
            let own = replicas.filter(|replica| replica.replica_id == query.node_id);
            own.map(|replica| (replica.log_end_offset, replica.last_fetch_timestamp_ms)).collect()
        };
        let first_rows = rows(first);
        self.is_node_fetching |= leader == query.node_id || rows(latest).iter().any(|row| !first_rows.contains(row));
    }
}

impl PartitionCopies {
    /// `responding` are the unfenced brokers that have responded. A partition without a replica on the node is skipped.
    pub fn add(&mut self, query: &CopyQuery, responding: &BTreeSet<NodeId>, topic: &str, info: &TopicPartitionInfo) {
        if !info.replicas.contains(&query.node_id) {
            return;
        }
        self.count += 1;
        let name = format!("{topic}-{}", info.index);
        if info.leader.is_none() || !info.isr.contains(&query.node_id) {
            self.out_of_sync.add(&name);
        }
        let has_copy = |broker: &NodeId| {
            *broker != query.node_id && responding.contains(broker) && !query.leaving.contains(broker)
        };
        if info.replicas.len() == 1 {
            self.single_replica.add(&name);
        } else if info.leader.is_none() {
            self.leaderless.add(&name);
        } else if !info.isr.iter().any(has_copy) {
            self.without_other_copy.add(&name);
        }
    }
}

impl CopyReport {
    /// Whether the cluster is in contact with a Kafka that has the id of the node.
    pub(crate) fn is_node_alive(&self) -> bool {
        self.metadata.is_node_fetching || self.partitions.as_ref().is_some_and(|copies| copies.is_node_unfenced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::ReplicaState;
    use crate::operations::replacement::testing::{id, ids};

    fn query(leaving: &[i32]) -> CopyQuery {
        CopyQuery { node_id: id(1), is_broker: true, leaving: ids(leaving) }
    }

    /// Leader 0 and the voters 1 and 2, each with its log end offset and the time of its last fetch.
    fn quorum(epoch: i32, high_watermark: Option<i64>, rows: [(i64, i64); 3]) -> QuorumInfo {
        let voters = (0..).zip(rows).map(|(node_id, (offset, time_ms))| ReplicaState {
            replica_id: id(node_id),
            directory_id: None,
            log_end_offset: Some(offset),
            last_fetch_timestamp_ms: Some(time_ms),
            last_caught_up_timestamp_ms: Some(time_ms),
        });
        QuorumInfo {
            leader_id: Some(id(0)),
            leader_epoch: epoch,
            high_watermark,
            voters: voters.collect(),
            observers: Vec::new(),
            voter_hosts: Vec::new(),
        }
    }

    #[test]
    fn voter_counts_only_if_it_fetches_during_the_query() {
        let first = quorum(7, Some(100), [(100, 9_000); 3]);
        let check = |latest: QuorumInfo, leaving: &[i32], holders: &[i32], is_node_fetching: bool| {
            let mut copies = MetadataCopies::default();
            copies.add(&query(leaving), &first, &latest);
            assert_eq!((copies.holders, copies.is_node_fetching), (ids(holders), is_node_fetching), "{latest:?}");
        };
        let fetched = (104, 11_000);
        let silent = (100, 9_000);
        check(quorum(7, Some(104), [fetched; 3]), &[], &[0, 1, 2], true);
        check(quorum(7, Some(104), [fetched; 3]), &[2], &[0, 1], true);
        check(quorum(7, Some(104), [fetched, silent, fetched]), &[], &[0, 2], false);
        check(quorum(7, Some(100), [fetched, silent, silent]), &[], &[0], false);
        check(quorum(7, Some(104), [fetched, (20, 11_000), fetched]), &[], &[0, 2], true);
        check(quorum(7, None, [fetched; 3]), &[], &[], true);
        check(quorum(8, Some(104), [fetched; 3]), &[], &[], false);
        // The leader's clock was set back, so the times of the followers do not change.
        check(quorum(7, Some(104), [(104, 1_000), (104, 9_000), (104, 9_000)]), &[], &[0, 1, 2], true);
    }

    #[test]
    fn partition_needs_another_replica_that_is_in_sync() {
        // The counts are: single replica, leaderless, without another copy, out of sync. Broker 3 does not respond.
        let check = |replicas: &[i32], leader: Option<i32>, isr: &[i32], leaving: &[i32], want: [usize; 4]| {
            let replicas = ids(replicas).into_iter().collect();
            let isr = ids(isr).into_iter().collect();
            let info = TopicPartitionInfo { index: 0, leader: leader.map(id), replicas, isr };
            let mut copies = PartitionCopies::default();
            copies.add(&query(leaving), &ids(&[0, 1, 2]), "orders", &info);
            let got = [copies.single_replica, copies.leaderless, copies.without_other_copy, copies.out_of_sync];
            assert_eq!(got.map(|sample| sample.count), want, "{info:?}");
        };
        check(&[0, 1, 2], Some(1), &[0, 1, 2], &[], [0, 0, 0, 0]);
        check(&[0, 1, 2], Some(0), &[0], &[], [0, 0, 0, 1]);
        check(&[0, 1, 2], Some(1), &[1], &[], [0, 0, 1, 0]);
        check(&[0, 1, 2], Some(0), &[0, 1], &[0], [0, 0, 1, 0]);
        check(&[0, 1, 3], Some(3), &[3], &[], [0, 0, 1, 1]);
        check(&[0, 1, 2], None, &[], &[], [0, 1, 0, 1]);
        check(&[0, 1, 2], None, &[0], &[], [0, 1, 0, 1]);
        check(&[0, 1, 2], None, &[1], &[], [0, 1, 0, 1]);
        check(&[1], Some(1), &[1], &[], [1, 0, 0, 0]);
        check(&[1], None, &[], &[], [1, 0, 0, 1]);
        check(&[0, 2], None, &[], &[], [0, 0, 0, 0]);
    }
}
