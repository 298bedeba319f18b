//! Evaluates a leader's response: how each voter follows, how many more may fail, and this node's own row.
//!
//! The leader's own row has the time of the response, so only differences of timestamps are used. They have been corrected
//! for steps of the leader's clock ([`crate::quorum::fetch_times`]).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::kafka::{NodeId, QuorumInfo, ReplicaState};
use crate::quorum::fetch_times::response_time_ms;
use crate::quorum::node_config::NodeConfig;
use crate::quorum::status::{QuorumVoter, VoterStatus};

/// The parts of a leader's response that are used later.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderReport {
    pub leader: NodeId,
    pub epoch: i32,
    pub high_watermark: Option<i64>,
    /// The end of the leader's log.
    pub log_end_offset: Option<i64>,
    /// By node id, without duplicates.
    pub voters: Vec<QuorumVoter>,
    /// This node's row, if it is among the observers.
    pub own_observer: Option<QuorumVoter>,
    /// The end of this node's log, whether it is a voter or an observer.
    pub own_log_end_offset: Option<i64>,
    /// The voters and observers that have fetched within the session timeout, and the leader.
    pub running: BTreeSet<NodeId>,
    /// The ends of the logs of the leader, and of the nodes that have fetched within the fetch timeout.
    pub fetched: BTreeMap<NodeId, i64>,
}

/// What each row of a response is compared with.
struct LeaderPosition {
    leader: NodeId,
    log_end_offset: Option<i64>,
    high_watermark: Option<i64>,
    /// The time of the response. DescribeQuorum version 0 has no timestamps, and then the offsets decide.
    now_ms: Option<i64>,
}

impl LeaderReport {
    /// Evaluates a response; `None` if it names no leader or no voter, so that it allows no conclusion.
    pub fn of(info: &QuorumInfo, config: &NodeConfig) -> Option<Self> {
        let leader = info.leader_id.filter(|_| !info.voters.is_empty())?;
        let position = LeaderPosition::of(info, leader);

        let mut voters = Vec::from_iter(info.voters.iter().map(|row| position.evaluate(row, config.fetch_timeout)));
        voters.sort_by_key(|voter| voter.node_id);
        voters.dedup_by_key(|voter| voter.node_id);

        // After a disk was replaced, the leader keeps the row of the old directory for 300 s: among the voters, or among
        // the observers once it was removed. So the latest fetch decides.
        let own_rows = all_rows(info).filter(|row| row.replica_id == config.node_id);
        let own_row = own_rows.max_by_key(|row| row.last_fetch_timestamp_ms);
        let own_observer = own_row.filter(|row| info.observers.contains(row));

        let running = all_rows(info).filter(|row| position.has_fetched(row, config.session_timeout));
        let fetching = all_rows(info).filter(|row| position.has_fetched(row, config.fetch_timeout));
        Some(Self {
            leader,
            epoch: info.leader_epoch,
            high_watermark: info.high_watermark,
            log_end_offset: position.log_end_offset,
            voters,
            own_observer: own_observer.map(|row| position.evaluate(row, config.fetch_timeout)),
            own_log_end_offset: own_row.and_then(|row| row.log_end_offset),
            running: running.map(|row| row.replica_id).collect(),
            fetched: fetching.filter_map(|row| Some((row.replica_id, row.log_end_offset?))).collect(),
        })
    }

    pub fn voter(&self, node_id: NodeId) -> Option<&QuorumVoter> {
        self.voters.iter().find(|voter| voter.node_id == node_id)
    }

    /// A message such as `leader 1 lists voters 1, 2`.
    pub fn describe_voters(&self) -> String {
        format!("leader {} lists voters {}", self.leader, join_ids(self.voters.iter().map(|voter| &voter.node_id)))
    }
}

impl LeaderPosition {
    fn of(info: &QuorumInfo, leader: NodeId) -> Self {
        let log_end_offset = all_rows(info).find(|row| row.replica_id == leader).and_then(|row| row.log_end_offset);
        Self { leader, log_end_offset, high_watermark: info.high_watermark, now_ms: response_time_ms(info) }
    }

    fn evaluate(&self, row: &ReplicaState, timeout: Duration) -> QuorumVoter {
        let status = if row.replica_id == self.leader {
            VoterStatus::Leader
        } else if !self.has_fetched(row, timeout) {
            VoterStatus::Silent
        } else if self.has_caught_up(row, timeout) {
            VoterStatus::CaughtUp
        } else {
            VoterStatus::Behind
        };
        let last_fetch_ago = self.age(row.last_fetch_timestamp_ms, timeout);
        QuorumVoter {
            node_id: row.replica_id,
            directory_id: row.directory_id,
            status,
            lag: self.lag(row),
            last_fetch_ago,
        }
    }

    /// The leader itself always counts.
    fn has_fetched(&self, row: &ReplicaState, timeout: Duration) -> bool {
        if row.replica_id == self.leader {
            return true;
        }
        if self.now_ms.is_none() {
            return row.log_end_offset.is_some();
        }
        self.age(row.last_fetch_timestamp_ms, timeout).is_some_and(|age| age <= timeout)
    }

    fn has_caught_up(&self, row: &ReplicaState, timeout: Duration) -> bool {
        if self.now_ms.is_none() {
            return row
                .log_end_offset
                .zip(self.high_watermark)
                .is_some_and(|(end, high_watermark)| end >= high_watermark);
        }
        self.lag(row) == Some(0) || self.age(row.last_caught_up_timestamp_ms, timeout).is_some_and(|age| age <= timeout)
    }

    fn lag(&self, row: &ReplicaState) -> Option<u64> {
        Some(u64::try_from(self.log_end_offset?.saturating_sub(row.log_end_offset?)).unwrap_or_default())
    }

    /// A timestamp that is more than `timeout` in the leader's future proves nothing.
    fn age(&self, timestamp_ms: Option<i64>, timeout: Duration) -> Option<Duration> {
        let age_ms = self.now_ms?.saturating_sub(timestamp_ms?);
        let distance = Duration::from_millis(age_ms.unsigned_abs());
        if age_ms >= 0 { Some(distance) } else { (distance <= timeout).then_some(Duration::ZERO) }
    }
}

fn all_rows(info: &QuorumInfo) -> impl Iterator<Item = &ReplicaState> {
    info.voters.iter().chain(&info.observers)
}

pub fn join_ids<'a>(node_ids: impl IntoIterator<Item = &'a NodeId>) -> String {
    node_ids.into_iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}

pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Counts the voters that have all records. Only they can commit another record at once.
pub(crate) fn count_caught_up(voters: &[QuorumVoter]) -> usize {
    voters.iter().filter(|voter| is_caught_up(voter.status)).count()
}

/// Counts the voters that fetched recently, caught up or not. While they are a majority, the leader does not resign.
pub(crate) fn count_fetching(voters: &[QuorumVoter]) -> usize {
    voters.iter().filter(|voter| voter.status != VoterStatus::Silent).count()
}

/// How many more voters may fail: the caught-up voters less the majority.
pub(crate) fn count_spare(voters: &[QuorumVoter]) -> u32 {
    u32::try_from(count_caught_up(voters).saturating_sub(majority(voters.len()))).unwrap_or(u32::MAX)
}

pub(crate) fn is_caught_up(status: VoterStatus) -> bool {
    matches!(status, VoterStatus::Leader | VoterStatus::CaughtUp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{info, node, node_config, replica};

    /// Voters as (node id, log end offset, ms since the last fetch, ms since caught up); the first leads.
    fn check(voters: &[(i32, i64, i64, i64)], want_status: &str, want_spare: u32) {
        let mut info = info(1, 7, 100, &[]);
        info.leader_id = voters.first().map(|voter| node(voter.0));
        info.voters = voters
            .iter()
            .map(|&(id, end, fetched, caught_up)| ReplicaState {
                replica_id: node(id),
                directory_id: None,
                log_end_offset: Some(end).filter(|end| *end >= 0),
                last_fetch_timestamp_ms: (fetched >= 0).then_some(1_000_000 - fetched),
                last_caught_up_timestamp_ms: (caught_up >= 0).then_some(1_000_000 - caught_up),
            })
            .collect();
        let report = LeaderReport::of(&info, &node_config(1)).unwrap();
        let status: String = report
            .voters
            .iter()
            .map(|voter| match voter.status {
                VoterStatus::Leader => 'L',
                VoterStatus::CaughtUp => 'c',
                VoterStatus::Behind => 'b',
                VoterStatus::Silent => 's',
                VoterStatus::Unknown => '?',
            })
            .collect();
        assert_eq!((status.as_str(), count_spare(&report.voters)), (want_status, want_spare), "{voters:?}");
    }

    #[test]
    fn leader_rows_give_voter_status_and_spare_voters() {
        let (leads, follows, silent) = ((1, 100, 0, 0), |id| (id, 99, 300, 300), |id| (id, 90, 2_001, 2_001));
        check(&[leads], "L", 0);
        check(&[leads, follows(2), follows(3)], "Lcc", 1);
        check(&[leads, silent(2), follows(3)], "Lsc", 0);
        check(&[leads, silent(2), silent(3)], "Lss", 0);
        check(&[leads, follows(2), follows(3), follows(4)], "Lccc", 1);
        check(&[leads, follows(2), follows(3), follows(4), follows(5)], "Lcccc", 2);
        check(&[leads, follows(2), silent(3), follows(4), follows(5)], "Lcscc", 1);
        // They fetch, but were last caught up a minute ago, or never.
        check(&[leads, (2, 40, 100, 60_000), (3, 40, 100, -1)], "Lbb", 0);
        check(&[leads, (2, 100, 100, 60_000), (3, -1, -1, -1)], "Lcs", 0);
        // A fetch after the response, and one exactly as long ago as is allowed.
        check(&[leads, (2, 101, -500, -500), (3, 99, 2_000, 2_000)], "Lsc", 0);
        // The leader's clock was set back by an hour.
        check(&[leads, (2, 99, -3_600_000, -3_600_000), follows(3)], "Lsc", 0);
        // The same voter twice, unsorted.
        check(&[(3, 100, 0, 0), follows(2), silent(2), follows(1)], "ccL", 1);
    }

    #[test]
    fn offsets_decide_without_timestamps() {
        let mut info = info(1, 7, 100, &[(1, 0), (2, 0), (3, 0)]);
        info.observers.clear();
        for (row, end) in info.voters.iter_mut().zip([Some(101), Some(99), None]) {
            (row.log_end_offset, row.last_fetch_timestamp_ms, row.last_caught_up_timestamp_ms) = (end, None, None);
        }
        let status: Vec<_> =
            LeaderReport::of(&info, &node_config(1)).unwrap().voters.iter().map(|voter| voter.status).collect();
        assert_eq!(status, [VoterStatus::Leader, VoterStatus::Behind, VoterStatus::Silent]);
    }

    #[test]
    fn latest_fetch_decides_which_row_is_of_this_node() {
        // Milliseconds since the last fetch of the own voter and of the own observer.
        let check = |voter, observer, want: bool| {
            let mut info = info(1, 7, 100, &[(1, 0), (2, voter)]);
            info.observers = vec![replica(2, observer, 90)];
            let report = LeaderReport::of(&info, &node_config(2)).unwrap();
            let found = (report.own_observer.is_some(), report.own_log_end_offset);
            assert_eq!(found, (want, Some(if want { 90 } else { 101 })), "{voter} {observer}");
        };
        // The new disk is no voter yet.
        check(60_000, 300, true);
        // It is one, and the old disk is still listed.
        check(300, 60_000, false);
    }

    #[test]
    fn response_without_leader_or_voters_is_ignored() {
        assert_eq!(LeaderReport::of(&info(1, 7, 100, &[]), &node_config(1)), None);
        let mut without_leader = info(1, 7, 100, &[(1, 0)]);
        without_leader.leader_id = None;
        assert_eq!(LeaderReport::of(&without_leader, &node_config(1)), None);
    }
}
