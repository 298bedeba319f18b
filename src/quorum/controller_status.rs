//! Evaluates this node's status in the quorum from what the leader reports.
//!
//! A node that is isolated, or whose certificate the others reject, does not notice it. So the node itself is used
//! for one thing only: whether its controller's port is open and unresponsive. A frozen process keeps its port, and a
//! frozen leader reports nothing. A good status is reported at once, a bad one only after it has lasted.

use std::time::Duration;

use crate::base::SteadyTime;
use crate::cluster::QuorumKind;
use crate::quorum::history::QuorumHistory;
use crate::quorum::node_config::{DAMPING, NodeConfig};
use crate::quorum::quorum_state::describe_lag;
use crate::quorum::status::{ControllerEvaluation, ControllerStatus, QuorumVoter, VoterStatus};
use crate::quorum::timeline::{TimelineMark, ValueSince, format_seconds, update_since};
use crate::quorum::voters::LeaderReport;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ControllerStatusEvaluator {
    held: Option<ValueSince<ControllerStatus>>,
    /// The last status that a leader reported, if it was good. It also counts after a long outage: a new leader has
    /// not received a fetch from every node yet, and that is no reason to make a broker unready.
    last_good: Option<ControllerStatus>,
    /// Since when the leader has reported a bad status.
    bad_since: Option<TimelineMark>,
    /// The end of this node's log while it is a voter that fetches and is behind, and since when it has been there.
    log_end: Option<ValueSince<Option<i64>>>,
}

/// A status, since when it counts if it is new, and its message.
type NewControllerStatus = (ControllerStatus, TimelineMark, String);

impl ControllerStatusEvaluator {
    /// Evaluates the status after an observation; `None` before the first.
    pub(crate) fn evaluate(
        &mut self,
        history: &QuorumHistory,
        config: &NodeConfig,
    ) -> Option<ControllerEvaluation<SteadyTime>> {
        history.timeline.observed_at?;
        let (status, from, message) = match (check_own_port(history, config), history.current_report()) {
            (Some(wedged), _) => wedged,
            (None, Some(report)) => self.with_leader(history, config, report),
            (None, None) => self.without_leader(history, config),
        };
        if is_good(status) {
            self.last_good = Some(status);
        } else if status != ControllerStatus::Unknown {
            self.last_good = None;
        }
        let since = update_since(&mut self.held, status, from);
        Some(ControllerEvaluation { status, message, since: history.timeline.timestamp(since) })
    }

    fn without_leader(&mut self, history: &QuorumHistory, config: &NodeConfig) -> NewControllerStatus {
        let since = history.leaderless_since.unwrap_or(history.timeline.now);
        self.bad_since = None;
        if let Some(held) = self.held.as_ref().filter(|_| history.timeline.age(since) < config.election_grace()) {
            return (held.value, held.since, "no leader responds now; the last leader reported this status".to_owned());
        }
        (ControllerStatus::Unknown, since, "no leader responds, and only a leader reports this status".to_owned())
    }

    fn with_leader(
        &mut self,
        history: &QuorumHistory,
        config: &NodeConfig,
        report: &LeaderReport,
    ) -> NewControllerStatus {
        let now = history.timeline.now;
        let (status, message) = self.reported_status(history, config, report);
        if is_good(status) {
            self.bad_since = None;
            return (status, now, message);
        }
        let held = self.held.as_ref().map(|held| held.value).filter(|held| *held != ControllerStatus::Unknown);
        let before = held.or(self.last_good).unwrap_or_default();
        let since = *self.bad_since.get_or_insert(now);
        if history.timeline.age(since) >= min_duration(status, before, config) {
            return (status, since, message);
        }
        // After another status than `Leader`, another node leads now.
        let meanwhile = if before == ControllerStatus::Leader { ControllerStatus::CaughtUp } else { before };
        (meanwhile, now, message)
    }

    fn reported_status(
        &mut self,
        history: &QuorumHistory,
        config: &NodeConfig,
        report: &LeaderReport,
    ) -> (ControllerStatus, String) {
        let (node_id, leader) = (config.node_id, report.leader);
        let voter = report.voter(node_id);
        let is_behind = voter.is_some_and(|voter| voter.status == VoterStatus::Behind);
        let log_end = report.own_log_end_offset.filter(|_| is_behind);
        let end_since = update_since(&mut self.log_end, log_end, history.timeline.now);
        let of = format!("of leader {leader} in epoch {}", report.epoch);
        if let Some(voter) = voter {
            // In a static quorum the leader lists the last directory id that was reported to it. That proves a replaced
            // disk only if this node is an observer too.
            let is_evidence = config.quorum == QuorumKind::Dynamic || report.own_observer.is_some();
            if let Some((listed, on_disk)) = voter.directory_id.zip(config.directory_id)
                && is_evidence
                && listed != on_disk
            {
                let found = format!("leader {leader} lists voter {node_id} with directory id {listed}");
                let mut message = format!("{found}, but this disk has {on_disk}");
                if matches!(voter.status, VoterStatus::CaughtUp | VoterStatus::Leader) && report.own_observer.is_none()
                {
                    message += ". That voter is caught up, so Kafka may see a different disk from its agent: if this \
                                lasts, give the node a new pod with kubectl kraftlet restart";
                }
                return (ControllerStatus::LostIdentity, message);
            }
            let is_stalled = history.timeline.age(end_since) > config.wedged_after();
            return status_of_voter(voter, is_stalled, report.epoch, &of);
        }
        let listed = report.describe_voters();
        match (&report.own_observer, config.is_expected_voter(), config.quorum) {
            (_, true, QuorumKind::Static) => {
                (ControllerStatus::NotAVoter, format!("{listed}, but the settings also list node {node_id}"))
            }
            (Some(observer), _, _) if observer.status == VoterStatus::Silent => {
                (ControllerStatus::Silent, describe_silence("an observer", observer, &of))
            }
            (Some(_), true, QuorumKind::Dynamic) => {
                (ControllerStatus::NotAVoter, format!("{listed}; node {node_id} is an observer until it is added"))
            }
            (Some(_), false, _) => (ControllerStatus::Observer, format!("an observer {of}")),
            (None, _, _) => {
                (ControllerStatus::Unseen, format!("{listed}; node {node_id} is neither a voter nor an observer"))
            }
        }
    }
}

/// Checks whether its own port has been unresponsive for too long. The limit is lower if the node does not fetch.
fn check_own_port(history: &QuorumHistory, config: &NodeConfig) -> Option<NewControllerStatus> {
    let since = history.own_port_unresponsive_since?;
    let age = history.timeline.age(since);
    let voter = history.current_report().and_then(|report| report.voter(config.node_id));
    let (limit, missed) = match voter {
        Some(voter) if voter.status == VoterStatus::Silent => (DAMPING, ", and the leader receives no fetches from it"),
        Some(_) | None => (config.frozen_after(), ""),
    };
    let (node_id, lasted) = (config.node_id, format_seconds(age));
    let message =
        format!("the controller of node {node_id} accepts connections but has not responded for {lasted}{missed}");
    (age >= limit).then_some((ControllerStatus::Wedged, since, message))
}

fn status_of_voter(voter: &QuorumVoter, is_stalled: bool, epoch: i32, of: &str) -> (ControllerStatus, String) {
    let lag = describe_lag(voter);
    match voter.status {
        VoterStatus::Leader => (ControllerStatus::Leader, format!("the leader in epoch {epoch}")),
        VoterStatus::CaughtUp => (ControllerStatus::CaughtUp, format!("a caught-up voter {of}")),
        VoterStatus::Behind if is_stalled => {
            let message = format!("a voter {of} that fetches but appends nothing: it stays {lag} records behind");
            (ControllerStatus::Wedged, message)
        }
        VoterStatus::Behind => (ControllerStatus::Behind, format!("a voter {of}, {lag} records behind")),
        VoterStatus::Silent => (ControllerStatus::Silent, describe_silence("a voter", voter, of)),
        VoterStatus::Unknown => (ControllerStatus::Unknown, format!("a voter {of} with an unknown status")),
    }
}

fn describe_silence(what: &str, voter: &QuorumVoter, of: &str) -> String {
    match voter.last_fetch_ago {
        Some(ago) => format!("{what} {of} that has not fetched for {}", format_seconds(ago)),
        None => format!("{what} {of} that has not fetched yet"),
    }
}

fn is_good(status: ControllerStatus) -> bool {
    matches!(status, ControllerStatus::Leader | ControllerStatus::CaughtUp | ControllerStatus::Observer)
}

/// How long a bad status has to last before it is reported.
fn min_duration(status: ControllerStatus, before: ControllerStatus, config: &NodeConfig) -> Duration {
    if status == ControllerStatus::Unseen {
        // A new leader lists only the voters at first. Observers fetch from it once they have found it.
        config.election_grace()
    } else if matches!(status, ControllerStatus::Behind | ControllerStatus::Silent) && is_good(before) {
        DAMPING
    } else {
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::ProcessRoles;
    use crate::kafka::QuorumInfo;
    use crate::quorum::observation::{ControllerResponse, QueriedController, QuorumObservation};
    use crate::quorum::testing::{at, directory, info, node, node_config, observed_controllers, replica};

    /// Observations of the leader and of this node's own port, one each second.
    struct ControllerSimulation {
        config: NodeConfig,
        history: QuorumHistory,
        verdict: ControllerStatusEvaluator,
        second: u64,
    }

    impl ControllerSimulation {
        fn of(config: NodeConfig) -> Self {
            Self { config, history: QuorumHistory::default(), verdict: ControllerStatusEvaluator::default(), second: 0 }
        }

        /// Repeats the same observation for `seconds` and gives the status at the end.
        fn observe(
            &mut self,
            seconds: u64,
            info: Option<&QuorumInfo>,
            own_port: ControllerResponse,
        ) -> ControllerEvaluation<SteadyTime> {
            let mut last = None;
            for _ in 0..seconds {
                self.second += 1;
                let observed = |id: i32, answer| QueriedController {
                    node_id: Some(node(id)),
                    address: format!("host{id}:9093"),
                    response: answer,
                };
                let mut controllers = vec![observed(self.config.node_id.get(), own_port.clone())];
                match info {
                    Some(info) => {
                        let mut info = info.clone();
                        info.high_watermark = Some(i64::try_from(self.second).unwrap() * 2 + 1_000);
                        controllers.push(observed(info.leader_id.unwrap().get(), ControllerResponse::Leader(info)));
                    }
                    None => controllers.extend(observed_controllers("ccc")),
                }
                self.history.record(&QuorumObservation { at: at(self.second), controllers }, &self.config);
                last = self.verdict.evaluate(&self.history, &self.config);
            }
            last.unwrap()
        }
    }

    const ALL_FETCH: &[(i32, i64)] = &[(1, 0), (2, 200), (3, 200)];
    const VOTER_3_SILENT: &[(i32, i64)] = &[(1, 0), (2, 200), (3, 5_000)];

    fn follows() -> ControllerResponse {
        ControllerResponse::NotLeader
    }

    fn silent() -> ControllerResponse {
        ControllerResponse::TimedOut("no answer within 2 s".to_owned())
    }

    #[test]
    fn status_follows_from_the_leaders_report() {
        let mut behind = info(1, 7, 100, ALL_FETCH);
        behind.voters[2].log_end_offset = Some(40);
        behind.voters[2].last_caught_up_timestamp_ms = Some(0);
        let mut other_disk = info(1, 7, 100, VOTER_3_SILENT);
        other_disk.voters[2].directory_id = Some(directory(9));
        let without_3 = info(1, 7, 100, &[(1, 0), (2, 200)]);
        let mut observing = without_3.clone();
        observing.observers.push(replica(3, 300, 100));
        let of_static = NodeConfig { quorum: QuorumKind::Static, ..node_config(3) };
        let spare_node = NodeConfig { controllers: [1, 2].map(node).into(), ..node_config(3) };
        for (own_node, reported, seconds, want) in [
            (node_config(1), info(1, 7, 100, ALL_FETCH), 1, ControllerStatus::Leader),
            (node_config(3), info(1, 7, 100, ALL_FETCH), 1, ControllerStatus::CaughtUp),
            (node_config(3), behind.clone(), 1, ControllerStatus::Behind),
            (node_config(3), behind, 13, ControllerStatus::Wedged),
            (node_config(3), info(1, 7, 100, VOTER_3_SILENT), 1, ControllerStatus::Silent),
            (node_config(3), other_disk.clone(), 1, ControllerStatus::LostIdentity),
            (of_static.clone(), other_disk, 1, ControllerStatus::Silent),
            (of_static.clone(), without_3.clone(), 1, ControllerStatus::NotAVoter),
            (of_static, observing.clone(), 1, ControllerStatus::NotAVoter),
            (node_config(3), observing.clone(), 1, ControllerStatus::NotAVoter),
            (spare_node, observing, 61, ControllerStatus::Observer),
            (node_config(3), without_3.clone(), 10, ControllerStatus::Unknown),
            (node_config(3), without_3, 11, ControllerStatus::Unseen),
            (node_config(101), info(1, 7, 100, ALL_FETCH), 1, ControllerStatus::Observer),
            (node_config(104), info(1, 7, 100, ALL_FETCH), 11, ControllerStatus::Unseen),
            (
                NodeConfig { roles: ProcessRoles::Combined, ..node_config(2) },
                info(1, 7, 100, ALL_FETCH),
                1,
                ControllerStatus::CaughtUp,
            ),
        ] {
            let found = ControllerSimulation::of(own_node.clone()).observe(seconds, Some(&reported), follows());
            assert_eq!(found.status, want, "{own_node:?} {}", found.message);
        }
    }

    #[test]
    fn message_names_leader_and_epoch_once() {
        let healthy = info(1, 7, 100, ALL_FETCH);
        let mut behind = healthy.clone();
        behind.voters[2].log_end_offset = Some(40);
        behind.voters[2].last_caught_up_timestamp_ms = Some(0);
        let mut other_disk = healthy.clone();
        other_disk.voters[2].directory_id = Some(directory(9));
        let without_3 = info(1, 7, 100, &[(1, 0), (2, 200)]);
        let of_static = NodeConfig { quorum: QuorumKind::Static, ..node_config(3) };
        let (listed, on_disk) = (directory(9), node_config(3).directory_id.unwrap());
        for (own_node, reported, seconds, want) in [
            (node_config(1), &healthy, 1, "the leader in epoch 7"),
            (node_config(3), &healthy, 1, "a caught-up voter of leader 1 in epoch 7"),
            (node_config(3), &behind, 1, "a voter of leader 1 in epoch 7, 61 records behind"),
            (
                node_config(3),
                &behind,
                13,
                "a voter of leader 1 in epoch 7 that fetches but appends nothing: it stays 61 records behind",
            ),
            (
                node_config(3),
                &info(1, 7, 100, VOTER_3_SILENT),
                1,
                "a voter of leader 1 in epoch 7 that has not fetched for 5.0 s",
            ),
            (
                node_config(3),
                &other_disk,
                1,
                &format!(
                    "leader 1 lists voter 3 with directory id {listed}, but this disk has {on_disk}. That voter is caught \
                     up, so Kafka may see a different disk from its agent: if this lasts, give the node a new pod with \
                     kubectl kraftlet restart"
                ),
            ),
            (of_static, &without_3, 1, "leader 1 lists voters 1, 2, but the settings also list node 3"),
            (node_config(101), &healthy, 1, "an observer of leader 1 in epoch 7"),
        ] {
            assert_eq!(ControllerSimulation::of(own_node).observe(seconds, Some(reported), follows()).message, want);
        }
    }

    #[test]
    fn short_silence_is_ignored_and_long_one_dated_back() {
        let mut simulation = ControllerSimulation::of(node_config(3));
        let (healthy, missed) = (info(1, 7, 100, ALL_FETCH), info(1, 7, 100, VOTER_3_SILENT));
        assert_eq!(simulation.observe(5, Some(&healthy), follows()).status, ControllerStatus::CaughtUp);
        assert_eq!(simulation.observe(3, Some(&missed), follows()).status, ControllerStatus::CaughtUp);
        assert_eq!(simulation.observe(1, Some(&healthy), follows()).status, ControllerStatus::CaughtUp);
        assert_eq!(simulation.observe(3, Some(&missed), follows()).status, ControllerStatus::CaughtUp);
        let silent = simulation.observe(2, Some(&missed), follows());
        assert_eq!((silent.status, silent.since), (ControllerStatus::Silent, at(10)));
        assert_eq!(silent.message, "a voter of leader 1 in epoch 7 that has not fetched for 5.0 s");
        let back = simulation.observe(1, Some(&healthy), follows());
        assert_eq!((back.status, back.since), (ControllerStatus::CaughtUp, at(15)));
    }

    #[test]
    fn voter_that_has_just_returned_is_not_wedged() {
        let mut silent = info(1, 7, 100, VOTER_3_SILENT);
        let mut behind = info(1, 7, 100, ALL_FETCH);
        behind.voters[2].last_caught_up_timestamp_ms = Some(0);
        for reported in [&mut silent, &mut behind] {
            reported.voters[2].log_end_offset = Some(40);
        }
        let mut simulation = ControllerSimulation::of(node_config(3));
        assert_eq!(simulation.observe(20, Some(&silent), follows()).status, ControllerStatus::Silent);
        assert_eq!(simulation.observe(1, Some(&behind), follows()).status, ControllerStatus::Behind);
    }

    #[test]
    fn unresponsive_open_port_means_wedged() {
        let (healthy, missed) = (info(1, 7, 100, ALL_FETCH), info(1, 7, 100, VOTER_3_SILENT));
        // Frozen: the leader receives no fetches, and the port is unresponsive.
        let mut simulation = ControllerSimulation::of(node_config(3));
        simulation.observe(5, Some(&healthy), follows());
        assert_eq!(simulation.observe(3, Some(&missed), silent()).status, ControllerStatus::CaughtUp);
        let frozen = simulation.observe(1, Some(&missed), silent());
        assert_eq!((frozen.status, frozen.since), (ControllerStatus::Wedged, at(6)));
        // Resumed.
        assert_eq!(simulation.observe(1, Some(&healthy), follows()).status, ControllerStatus::CaughtUp);
        // Without a leader: the port alone, for longer than the fetch timeout.
        assert_eq!(simulation.observe(5, None, silent()).status, ControllerStatus::CaughtUp);
        assert_eq!(simulation.observe(1, None, silent()).status, ControllerStatus::Wedged);
        assert_eq!(simulation.observe(1, None, follows()).status, ControllerStatus::Wedged);
        assert_eq!(simulation.observe(5, None, follows()).status, ControllerStatus::Unknown);
        // The leader still receives fetches.
        assert_eq!(simulation.observe(5, Some(&healthy), silent()).status, ControllerStatus::CaughtUp);
    }

    #[test]
    fn last_status_holds_while_an_election_may_last() {
        let mut simulation = ControllerSimulation::of(node_config(3));
        assert_eq!(simulation.observe(1, None, follows()).status, ControllerStatus::Unknown);
        simulation.observe(3, Some(&info(1, 7, 100, ALL_FETCH)), follows());
        assert_eq!(simulation.observe(10, None, follows()).status, ControllerStatus::CaughtUp);
        let unknown = simulation.observe(1, None, follows());
        assert_eq!((unknown.status, unknown.since), (ControllerStatus::Unknown, at(5)));
    }

    #[test]
    fn good_status_survives_an_outage_until_nodes_fetch_again() {
        let (healthy, missed) = (info(1, 7, 100, ALL_FETCH), info(2, 8, 100, &[(1, 5_000), (2, 0), (3, 5_000)]));
        for own_node in [node_config(1), node_config(3)] {
            let mut simulation = ControllerSimulation::of(own_node.clone());
            simulation.observe(3, Some(&healthy), follows());
            assert_eq!(simulation.observe(60, None, follows()).status, ControllerStatus::Unknown);
            assert_eq!(simulation.observe(3, Some(&missed), follows()).status, ControllerStatus::CaughtUp);
            let silent = simulation.observe(1, Some(&missed), follows());
            assert_eq!((silent.status, silent.since), (ControllerStatus::Silent, at(64)));
            // A bad status before the outage does not become a good one.
            assert_eq!(simulation.observe(60, None, follows()).status, ControllerStatus::Unknown);
            assert_eq!(simulation.observe(1, Some(&missed), follows()).status, ControllerStatus::Silent);
            // Nor does an unknown one.
            let first = ControllerSimulation::of(own_node).observe(1, Some(&missed), follows());
            assert_eq!(first.status, ControllerStatus::Silent);
        }
    }
}
