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

impl LeaderReport {
    /// Evaluates a response; `None` if it names no leader or no voter, so that it allows no conclusion.
    pub fn of(info: &QuorumInfo, config: &NodeConfig) -> Option<Self> {
        let leader = info.leader_id.filter(|_| !info.voters.is_empty())?;
        let rows = || info.voters.iter().chain(&info.observers);
        let leaders_row = rows().find(|row| row.replica_id == leader);
        let now_ms = response_time_ms(info);
        // After a disk was replaced, the leader keeps the row of the old directory for 300 s: among the voters, or among
        // the observers once it was removed. So the latest fetch decides.
        let voters = info.voters.iter().map(|row| (row, false));
        let own_rows = voters.chain(info.observers.iter().map(|row| (row, true)));
        let own_row = own_rows
            .filter(|(row, _)| row.replica_id == config.node_id)
            .max_by_key(|(row, _)| row.last_fetch_timestamp_ms);
        let observer = own_row.filter(|(_, is_observer)| *is_observer);
        let mut report = Self {
            leader,
            epoch: info.leader_epoch,
            high_watermark: info.high_watermark,
            log_end_offset: leaders_row.and_then(|row| row.log_end_offset),
            voters: Vec::new(),
            own_observer: None,
            own_log_end_offset: own_row.and_then(|(row, _)| row.log_end_offset),
            running: BTreeSet::new(),
            fetched: BTreeMap::new(),
        };
        let is_fetching =
            |row| report.evaluate_replica(row, now_ms, config.fetch_timeout).status != VoterStatus::Silent;
        let fetching = rows().filter(|row| is_fetching(*row));
        report.fetched = fetching.filter_map(|row| Some((row.replica_id, row.log_end_offset?))).collect();
        let replicas = rows().map(|row| report.evaluate_replica(row, now_ms, config.session_timeout));
        let running = replicas.filter(|replica| replica.status != VoterStatus::Silent);
        report.running = running.map(|replica| replica.node_id).collect();
        report.own_observer = observer.map(|(row, _)| report.evaluate_replica(row, now_ms, config.fetch_timeout));
        report.voters =
            info.voters.iter().map(|row| report.evaluate_replica(row, now_ms, config.fetch_timeout)).collect();
        report.voters.sort_by_key(|voter| voter.node_id);
        report.voters.dedup_by_key(|voter| voter.node_id);
        Some(report)
    }

    /// Compares a row with the leader's. `now_ms` is the time of the response.
    fn evaluate_replica(&self, row: &ReplicaState, now_ms: Option<i64>, fetch_timeout: Duration) -> QuorumVoter {
        // A timestamp far in the leader's future proves no fetch.
        let ago = |then_ms: Option<i64>| {
            let ms = now_ms?.saturating_sub(then_ms?);
            let distance = Duration::from_millis(ms.unsigned_abs());
            if ms >= 0 { Some(distance) } else { (distance <= fetch_timeout).then_some(Duration::ZERO) }
        };
        let behind = self.log_end_offset.zip(row.log_end_offset).map(|(end, offset)| end.saturating_sub(offset));
        let lag = behind.map(|lag| u64::try_from(lag).unwrap_or_default());
        let last_fetch_ago = ago(row.last_fetch_timestamp_ms);
        let is_recent = |ago: Option<Duration>| ago.is_some_and(|ago| ago <= fetch_timeout);
        let (fetches, has_all) = if now_ms.is_some() {
            (is_recent(last_fetch_ago), lag == Some(0) || is_recent(ago(row.last_caught_up_timestamp_ms)))
        } else {
            // DescribeQuorum version 0 has no timestamps, so the offsets decide.
            let offsets = row.log_end_offset.zip(self.high_watermark);
            (row.log_end_offset.is_some(), offsets.is_some_and(|(end, high_watermark)| end >= high_watermark))
        };
        let status = match (row.replica_id == self.leader, fetches, has_all) {
            (true, _, _) => VoterStatus::Leader,
            (false, false, _) => VoterStatus::Silent,
            (false, true, true) => VoterStatus::CaughtUp,
            (false, true, false) => VoterStatus::Behind,
        };
        QuorumVoter { node_id: row.replica_id, directory_id: row.directory_id, status, lag, last_fetch_ago }
    }

    pub fn voter(&self, node_id: NodeId) -> Option<&QuorumVoter> {
        self.voters.iter().find(|voter| voter.node_id == node_id)
    }

    /// A message such as `leader 1 lists voters 1, 2`.
    pub fn describe_voters(&self) -> String {
        format!("leader {} lists voters {}", self.leader, join_ids(self.voters.iter().map(|voter| &voter.node_id)))
    }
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
                last_fetch_timestamp_ms: Some(1_000_000 - fetched).filter(|_| fetched >= 0),
                last_caught_up_timestamp_ms: Some(1_000_000 - caught_up).filter(|_| caught_up >= 0),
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
