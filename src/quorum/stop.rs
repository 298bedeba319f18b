//! Decides whether this node may stop now.
//!
//! A stop needs recent observations of the quorum, of the partitions, and of every peer that runs. An attached agent that
//! cannot get them has the blocker `QuorumNotObservable` ([`crate::quorum::visibility`]).
//!
//! Apart from that, a stop waits only for what can improve by waiting:
//! * A voter waits until a majority is caught up without it. A quorum of one or two voters never reaches that, so
//!   there is a note and no wait.
//! * A broker waits until its partitions can do without it ([`crate::quorum::partitions`]), and one that leaves the
//!   cluster until it has none.
//! * During an election both wait. It takes seconds.
//! * A quorum that lacks a majority of running voters, is wedged, or has had no leader for a minute gets no worse if
//!   a controller stops, and a restart of the controllers may repair it (it does after all their certificates have
//!   expired). So nothing blocks a dedicated controller then. A serving broker waits: without a leader no other
//!   broker can take over its partitions, and it could not register again after a restart.
//! * A broker that does not serve (fenced, listeners not open yet, or frozen and no longer fetching) does not wait.
//! * Of two nodes that want to stop, the one with the lower node id goes first, and a node that is stopping already
//!   goes before all others. The other node waits until that one is back, which the quorum and the in-sync replicas
//!   show. After its own announcement a node queries its peers once more, later than an announcement takes to arrive.
//!   So if two nodes announce at the same time, at least one of them notices.
//! * Brokers in the same rack do not wait for each other, unless they have a partition in common.
//!
//! The caller limits the wait, because a pod can always be deleted.

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::cluster::{ProcessRoles, QuorumKind};
use crate::kafka::NodeId;
use crate::quorum::evaluator::QuorumEvaluator;
use crate::quorum::quorum_state::{describe_lagging_voters, format_voter_count};
use crate::quorum::removal;
use crate::quorum::status::{QuorumState, QuorumVoter, StopDecision, StopFinding, VoterStatus};
use crate::quorum::timeline::format_seconds;
use crate::quorum::visibility::MAX_ELECTION_TIME;
use crate::quorum::voters::{count_caught_up, majority};

#[derive(Debug, Clone, Copy)]
pub struct StopInputs<'a> {
    pub evaluator: &'a QuorumEvaluator,
    pub peers: &'a [PeerShutdown],
    pub announced_at: Option<SystemTime>,
    pub now: SystemTime,
}

/// The shutdown of another node, as its agent last reported it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerShutdown {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    pub phase: PeerShutdownPhase,
    /// When its agent was queried, by this machine's clock.
    pub queried_at: SystemTime,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerShutdownPhase {
    NotAnnounced,
    /// The node waits until it may stop.
    Announced,
    /// The node was allowed to stop, and is not back yet.
    Released,
}

/// How old an observation may be. Observations come every second, those of many topics every few seconds. The last
/// report of an unreachable peer counts for the same time: after that, the leader and the in-sync replicas show that
/// it is down.
pub const MAX_OBSERVATION_AGE: Duration = Duration::from_secs(30);

/// How long an announcement takes to reach every peer. Agents query each other every second, within a second.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_secs(3);

impl StopInputs<'_> {
    /// The blockers are sorted: the quorum, its partitions, its peers. The caller adds when the node was released.
    pub fn evaluate(&self) -> StopDecision {
        let partitions = self.evaluator.partitions.as_ref().filter(|_| self.evaluator.may_serve());
        let observed_at = self.evaluator.history.timeline.observed_at;
        let mut removal_blockers = removal::blockers(self.evaluator, |at| self.is_fresh(at));
        // A voter of a static quorum keeps its vote until after its removal.
        removal_blockers.extend(self.quorum_blocker().filter(|_| removal_blockers.is_empty()));
        StopDecision {
            blockers: self.blockers(),
            notes: self.quorum_note().into_iter().chain(partitions.iter().flat_map(|isr| isr.notes())).collect(),
            removal_blockers,
            may_stop_with: partitions.iter().flat_map(|isr| &isr.may_stop_with).copied().collect(),
            observed_at: observed_at.map(|at| partitions.map_or(at, |isr| at.min(isr.observed_at))),
            announced_at: self.announced_at,
            released_at: None,
        }
    }

    fn blockers(&self) -> Vec<StopFinding> {
        let not_observable = |message| vec![StopFinding::new(Reason::QuorumNotObservable, message)];
        if let Some(cause) = &self.evaluator.quorum_obstacle {
            let mut blockers = not_observable(format!("the quorum cannot be observed: {cause}"));
            // The agent may still be able to query its broker.
            blockers.extend(self.broker_blockers().into_iter().filter(|known| known.reason != Reason::IsrNotObserved));
            return blockers;
        }
        let needs_quorum = self.evaluator.config.roles.is_controller() || self.evaluator.may_serve();
        let of_quorum = if needs_quorum { self.quorum_blocker() } else { None };
        let blockers = of_quorum.into_iter().chain(self.broker_blockers()).chain(self.peer_blocker());
        let blockers: Vec<StopFinding> = blockers.collect();
        match (blockers.as_slice(), self.evaluator.broker_obstacle()) {
            ([only], Some(message)) if only.reason == Reason::IsrNotObserved => not_observable(message),
            _ => blockers,
        }
    }

    /// The state of the quorum now. During an election, the evaluation still has the state before it. A quorum that has
    /// had no leader for longer than an election may take counts as one without a majority. `Forming` only means that this
    /// agent has observed no leader, so the responses of the controllers decide.
    fn quorum_state(&self) -> QuorumState {
        let is_observed = self.evaluator.history.timeline.observed_at.is_some_and(|at| self.is_fresh(at));
        let Some(quorum) = self.evaluator.quorum.as_ref().filter(|_| is_observed) else { return QuorumState::Unknown };
        let reachability = &self.evaluator.history.reachability;
        let voters = self.evaluator.history.voter_count(&self.evaluator.config);
        let state = match quorum.state {
            // Bootstrap servers need not be all voters.
            QuorumState::Forming if self.evaluator.config.controllers.is_empty() => QuorumState::Unknown,
            QuorumState::Forming => reachability.leaderless_state(voters).0,
            state => state,
        };
        match state {
            QuorumState::Leaderless if reachability.may_hide_leader(voters) => QuorumState::Unknown,
            QuorumState::Healthy | QuorumState::Degraded if quorum.spare_voters.is_none() => QuorumState::Leaderless,
            QuorumState::Leaderless if self.age(quorum.since) >= MAX_ELECTION_TIME => QuorumState::MajorityLost,
            state => state,
        }
    }

    /// Whether the quorum has no working leader, and waiting does not help.
    fn has_broken_quorum(&self) -> bool {
        matches!(self.quorum_state(), QuorumState::MajorityLost | QuorumState::Wedged)
    }

    fn quorum_blocker(&self) -> Option<StopFinding> {
        let votes = self.own_voter().is_some_and(|voter| voter.status != VoterStatus::Silent);
        Some(match self.quorum_state() {
            QuorumState::Unknown if self.evaluator.history.timeline.observed_at.is_none() => {
                StopFinding::new(Reason::QuorumNotObserved, "the quorum has not been observed yet")
            }
            QuorumState::Unknown
                if !self.evaluator.history.timeline.observed_at.is_some_and(|at| self.is_fresh(at)) =>
            {
                let message =
                    format!("the quorum was not observed in the last {}", format_seconds(MAX_OBSERVATION_AGE));
                StopFinding::new(Reason::QuorumUnknown, message)
            }
            QuorumState::Unknown | QuorumState::Forming => {
                let message = self.evaluator.quorum.as_ref().map_or("", |quorum| quorum.message.as_str());
                StopFinding::new(Reason::QuorumUnknown, format!("the state of the quorum is unknown: {message}"))
            }
            QuorumState::Leaderless => {
                StopFinding::new(Reason::QuorumLeaderless, "no leader responds; an election may be in progress")
            }
            QuorumState::Unstable if votes => {
                StopFinding::new(Reason::QuorumUnstable, "the leader of the quorum changes again and again")
            }
            QuorumState::Healthy | QuorumState::Degraded if votes => return self.needed_by_quorum(),
            QuorumState::Healthy
            | QuorumState::Degraded
            | QuorumState::MajorityLost
            | QuorumState::Unstable
            | QuorumState::Wedged => return None,
        })
    }

    /// Whether too few voters are caught up without this one, although there are enough of them.
    fn needed_by_quorum(&self) -> Option<StopFinding> {
        let (voters, others) = (self.voters().len(), self.other_voters());
        let (count, majority) = (count_caught_up(&others), majority(voters));
        if count >= majority || others.len() < majority {
            return None;
        }
        let (node_id, lagging) = (self.evaluator.config.node_id, describe_lagging_voters(&others));
        let found = format!("without node {node_id} only {count} of {voters} voters are caught up");
        Some(StopFinding::new(Reason::QuorumMajorityAtRisk, format!("{found}, and {majority} are needed{lagging}")))
    }

    fn voters(&self) -> &[QuorumVoter] {
        self.evaluator.quorum.as_ref().map(|quorum| quorum.voters.as_slice()).unwrap_or_default()
    }

    fn other_voters(&self) -> Vec<QuorumVoter> {
        self.voters().iter().filter(|voter| voter.node_id != self.evaluator.config.node_id).cloned().collect()
    }

    /// This node among the voters, unless that is the disk that it had before.
    fn own_voter(&self) -> Option<&QuorumVoter> {
        let config = &self.evaluator.config;
        let is_other = |voter: &QuorumVoter| {
            config.quorum == QuorumKind::Dynamic
                && voter.directory_id.zip(config.directory_id).is_some_and(|(listed, on_disk)| listed != on_disk)
        };
        self.voters().iter().find(|voter| voter.node_id == config.node_id).filter(|voter| !is_other(voter))
    }

    fn broker_blockers(&self) -> Vec<StopFinding> {
        let (config, id) = (&self.evaluator.config, self.evaluator.config.node_id);
        let is_alone = config.other_brokers() == 0 && !config.brokers.is_empty();
        if !self.evaluator.may_serve() || is_alone {
            return Vec::new();
        }
        let isr = self.evaluator.partitions.as_ref().filter(|isr| self.is_fresh(isr.observed_at));
        if self.has_broken_quorum() && isr.is_none_or(|isr| isr.count > 0) {
            let message =
                format!("the quorum cannot elect new leaders for the partitions of broker {id}, nor register it again");
            return vec![StopFinding::new(Reason::LeaderElectionUnavailable, message)];
        }
        if let Some(cause) = &self.evaluator.partitions_failure {
            let message = format!("the in-sync replicas are unknown: {cause}");
            return vec![StopFinding::new(Reason::IsrNotObserved, message)];
        }
        if let Some(isr) = isr {
            let message = format!("{} replicas of broker {id} are left to move to others", isr.count);
            let draining =
                (config.is_draining && isr.count > 0).then(|| StopFinding::new(Reason::ReplicasNotMoved, message));
            return isr.blockers().into_iter().chain(draining).collect();
        }
        let longest = format_seconds(MAX_OBSERVATION_AGE);
        let message = format!("no broker has reported the in-sync replicas in the last {longest}");
        vec![StopFinding::new(Reason::IsrNotObserved, message)]
    }

    fn peer_blocker(&self) -> Option<StopFinding> {
        let own_id = self.evaluator.config.node_id;
        let votes = self.evaluator.config.roles.is_controller() && !self.has_broken_quorum();
        if !votes && !self.evaluator.may_serve() {
            return None;
        }
        let mut peers: Vec<_> = self.peers.iter().filter(|peer| self.is_relevant(peer)).collect();
        peers.sort_by_key(|peer| peer.node_id);
        if let Some(peer) = peers.iter().find(|peer| peer.phase == PeerShutdownPhase::Released) {
            let message = format!("node {} is stopping; this node waits until it is back", peer.node_id);
            return Some(StopFinding::new(Reason::PeerStopping, message));
        }
        let goes_first = |peer: &PeerShutdown| peer.node_id < own_id || self.announced_at.is_none();
        if let Some(peer) = peers.iter().find(|peer| peer.phase == PeerShutdownPhase::Announced && goes_first(peer)) {
            let message = format!("node {} is about to stop and goes first", peer.node_id);
            return Some(StopFinding::new(Reason::PeerStopAnnounced, message));
        }
        let has_report = |node_id| peers.iter().any(|peer| peer.node_id == node_id);
        let mut unknown = self.evaluator.unknown_peers().map(|(peer, _)| peer);
        if let Some(peer) = unknown.find(|peer| self.is_related(peer.node_id, peer.roles) && !has_report(peer.node_id))
        {
            let message = format!("it is unknown whether node {} is about to stop: {}", peer.node_id, peer.cause);
            return Some(StopFinding::new(Reason::PeerStatusUnknown, message));
        }
        let settled_at = self.announced_at.and_then(|at| at.checked_add(ANNOUNCEMENT_DELAY));
        let is_early = |peer: &PeerShutdown| settled_at.is_some_and(|at| peer.queried_at < at);
        let peer = peers.iter().find(|peer| is_early(peer) || !self.is_fresh(peer.queried_at))?;
        let message = format!("node {} has not been queried yet whether it is about to stop too", peer.node_id);
        Some(StopFinding::new(Reason::PeerNotQueried, message))
    }

    /// Whether the peer's report is not known to be old, and its node matters.
    fn is_relevant(&self, peer: &PeerShutdown) -> bool {
        self.is_related(peer.node_id, peer.roles) && self.age(peer.queried_at) <= MAX_OBSERVATION_AGE
    }

    /// Whether one of the two nodes may need the other.
    fn is_related(&self, node_id: NodeId, other: ProcessRoles) -> bool {
        let own = self.evaluator.config.roles;
        let is_independent = self.evaluator.partitions.iter().any(|isr| isr.may_stop_with.contains(&node_id));
        let are_brokers = own.is_broker() && other.is_broker();
        let is_related = (own.is_controller() && other.is_controller()) || (are_brokers && !is_independent);
        node_id != self.evaluator.config.node_id && is_related
    }

    /// An effect of the stop of a voter that waiting does not avoid.
    fn quorum_note(&self) -> Option<StopFinding> {
        let is_working = matches!(self.quorum_state(), QuorumState::Healthy | QuorumState::Degraded);
        let voter = self.own_voter().filter(|_| is_working)?;
        let (node_id, voters) = (voter.node_id, self.voters().len());
        if self.other_voters().len() < majority(voters) {
            let voters = format_voter_count(voters);
            let effect = format!("after the stop it has no leader until node {node_id} is back");
            return Some(StopFinding::new(
                Reason::QuorumNotRedundant,
                format!("the quorum has only {voters}: {effect}"),
            ));
        }
        let message = format!("node {node_id} is the leader; if the order of the stops is free, stop it last");
        (voter.status == VoterStatus::Leader).then(|| StopFinding::new(Reason::NodeIsLeader, message))
    }

    /// Zero for a time in the future, which is possible after the clock was set back.
    fn age(&self, at: SystemTime) -> Duration {
        self.now.duration_since(at).unwrap_or_default()
    }

    /// An observation from the future is from before the clock was set back, so its age is unknown.
    fn is_fresh(&self, at: SystemTime) -> bool {
        self.now.duration_since(at).is_ok_and(|age| age <= MAX_OBSERVATION_AGE)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::quorum::controller_reachability::ControllerReachability;
    use crate::quorum::node_config::NodeConfig;
    use crate::quorum::partitions::BrokerPartitions;
    use crate::quorum::status::{BrokerEvaluation, BrokerStatus, QuorumEvaluation};
    use crate::quorum::testing::{
        at, broker_partitions, directory, info, node, node_config, observed_controllers, partition,
    };
    use crate::quorum::voters::{LeaderReport, count_spare};

    const NOW: u64 = 1_000;

    /// A quorum that has been in `state` for so many seconds. Each letter is a voter: `l` the leader, `c` caught up,
    /// `b` behind, `s` silent. Without an `l` there is no leader.
    fn quorum(state: QuorumState, seconds_ago: u64, letters: &str) -> QuorumEvaluation {
        let voters: Vec<_> = (1..).zip(letters.chars().map(|letter| if letter == 's' { 9_000 } else { 100 })).collect();
        let leader = (1..).zip(letters.chars()).find(|(_, letter)| *letter == 'l').map(|(id, _)| id);
        let mut response = info(leader.unwrap_or(9), 7, 100, &voters);
        for (row, letter) in response.voters.iter_mut().zip(letters.chars()) {
            if letter == 'b' {
                (row.log_end_offset, row.last_caught_up_timestamp_ms) = (Some(3), Some(0));
            }
            if letter == 'l' {
                row.last_fetch_timestamp_ms = Some(1_000_000);
            }
        }
        let voters = LeaderReport::of(&response, &node_config(1)).unwrap().voters;
        QuorumEvaluation {
            state,
            message: "as evaluated".to_owned(),
            since: at(NOW - seconds_ago),
            leader_responded_at: Some(at(NOW)),
            leader: leader.map(node),
            epoch: Some(7),
            epochs_per_minute: 0,
            high_watermark: Some(100),
            spare_voters: leader.map(|_| count_spare(&voters)),
            awaits_pods: false,
            voters,
        }
    }

    fn broker(status: BrokerStatus) -> BrokerEvaluation {
        BrokerEvaluation { status, message: String::new(), since: at(0), metadata_lag: None }
    }

    /// The partition of broker 101, with these replicas in sync.
    fn in_sync(in_sync: &[i32]) -> BrokerPartitions {
        broker_partitions(NOW - 2, partition(0, &[101, 102, 103], in_sync))
    }

    /// The observations of a node up to a second ago.
    fn observed(config: NodeConfig, quorum: &QuorumEvaluation) -> QuorumEvaluator {
        let mut evaluator = QuorumEvaluator::new(config);
        evaluator.history.timeline.advance(at(NOW - 1));
        let responses = observed_controllers(if quorum.state == QuorumState::Forming { "fcc" } else { "fff" });
        evaluator.history.reachability = ControllerReachability::of(&responses, &evaluator.config.controllers);
        evaluator.quorum = Some(quorum.clone());
        evaluator
    }

    fn stop_inputs(evaluator: &QuorumEvaluator) -> StopInputs<'_> {
        StopInputs { evaluator, peers: &[], announced_at: None, now: at(NOW) }
    }

    fn reasons(inputs: &StopInputs<'_>) -> (Vec<String>, Vec<String>) {
        let stop = inputs.evaluate();
        let blockers = stop.blockers.into_iter().map(|blocker| blocker.reason.to_string()).collect();
        (blockers, stop.notes.into_iter().map(|note| note.reason.to_string()).collect())
    }

    #[test]
    fn controller_stops_unless_a_working_quorum_needs_it() {
        use QuorumState::*;
        for (state, ago, letters, id, want, note) in [
            (Healthy, 99, "lcc", 2, None, None),
            (Healthy, 99, "lcc", 1, None, Some("NodeIsLeader")),
            (Degraded, 99, "lcs", 1, Some("QuorumMajorityAtRisk"), Some("NodeIsLeader")),
            (Degraded, 99, "lcs", 2, Some("QuorumMajorityAtRisk"), None),
            // The silent voter itself.
            (Degraded, 99, "lcs", 3, None, None),
            (Degraded, 99, "lcb", 2, Some("QuorumMajorityAtRisk"), None),
            (Degraded, 99, "lcb", 3, None, None),
            (Degraded, 99, "lbs", 2, Some("QuorumMajorityAtRisk"), None),
            (Healthy, 99, "lcccc", 2, None, None),
            (Degraded, 99, "lcccs", 2, None, None),
            (Degraded, 99, "lccss", 2, Some("QuorumMajorityAtRisk"), None),
            (Healthy, 99, "lccc", 2, None, None),
            (Degraded, 99, "lccs", 2, Some("QuorumMajorityAtRisk"), None),
            (Healthy, 99, "l", 1, None, Some("QuorumNotRedundant")),
            (Healthy, 99, "lc", 2, None, Some("QuorumNotRedundant")),
            (Healthy, 99, "ccc", 2, Some("QuorumLeaderless"), None),
            (Leaderless, 59, "ccc", 2, Some("QuorumLeaderless"), None),
            (Leaderless, 60, "ccc", 2, None, None),
            (MajorityLost, 0, "css", 1, None, None),
            (Wedged, 0, "lcc", 1, None, None),
            (Forming, 0, "c", 1, None, None),
            (Unknown, 99, "ccc", 1, Some("QuorumUnknown"), None),
            (Unstable, 99, "lcc", 2, Some("QuorumUnstable"), None),
            (Unstable, 99, "lcs", 3, None, None),
            // A controller that is no voter.
            (Degraded, 99, "lcs", 4, None, None),
        ] {
            let evaluator = observed(node_config(id), &quorum(state, ago, letters));
            let found = reasons(&stop_inputs(&evaluator));
            assert_eq!(
                found,
                (Vec::from_iter(want.map(str::to_owned)), Vec::from_iter(note.map(str::to_owned))),
                "{state:?} {letters} {id}"
            );
        }
        let replaced = NodeConfig { directory_id: Some(directory(9)), ..node_config(2) };
        let evaluator = observed(replaced, &quorum(Degraded, 99, "lcs"));
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, Vec::<String>::new());
    }

    #[test]
    fn broker_stops_if_its_partitions_do_not_need_it() {
        use BrokerStatus::*;
        let healthy = quorum(QuorumState::Healthy, 99, "lcc");
        let (all, some) = (in_sync(&[101, 102, 103]), in_sync(&[101, 102]));
        let nothing = broker_partitions(NOW, partition(0, &[102], &[]));
        let states = |state| quorum(state, 99, "css");
        let (lost, forming, unknown) =
            (states(QuorumState::MajorityLost), states(QuorumState::Forming), states(QuorumState::Unknown));
        for (quorum, status, isr, want) in [
            (&healthy, Unfenced, Some(&all), vec![]),
            (&healthy, Unfenced, Some(&some), vec!["PartitionsAtMinIsr"]),
            (&healthy, Stale, Some(&some), vec!["PartitionsAtMinIsr"]),
            (&healthy, Unknown, Some(&some), vec!["PartitionsAtMinIsr"]),
            (&healthy, Unfenced, None, vec!["IsrNotObserved"]),
            (&healthy, Fenced, None, vec![]),
            (&healthy, Starting, None, vec![]),
            (&healthy, Frozen, Some(&some), vec![]),
            (&lost, Unfenced, Some(&all), vec!["LeaderElectionUnavailable"]),
            (&lost, Unfenced, None, vec!["LeaderElectionUnavailable"]),
            (&lost, Unfenced, Some(&nothing), vec![]),
            (&lost, Frozen, Some(&all), vec![]),
            (&forming, Starting, None, vec![]),
            (&forming, Unknown, None, vec!["LeaderElectionUnavailable"]),
            (&unknown, Starting, None, vec![]),
            (&unknown, Unfenced, Some(&some), vec!["QuorumUnknown", "PartitionsAtMinIsr"]),
        ] {
            let mut evaluator = observed(node_config(101), quorum);
            (evaluator.broker, evaluator.partitions) = (Some(broker(status)), isr.cloned());
            assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{:?} {status:?}", quorum.state);
            evaluator.config.brokers = [node(101)].into();
            let want: Vec<_> = want.into_iter().filter(|reason| *reason == "QuorumUnknown").collect();
            assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{:?} alone", quorum.state);
        }
    }

    #[test]
    fn agent_that_cannot_observe_the_quorum_keeps_known_blockers() {
        let mut evaluator = observed(node_config(101), &quorum(QuorumState::Unknown, 99, "css"));
        evaluator.quorum_obstacle = Some("no login".to_owned());
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, ["QuorumNotObservable"]);
        evaluator.partitions = Some(in_sync(&[101, 102]));
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, ["QuorumNotObservable", "PartitionsAtMinIsr"]);
    }

    #[test]
    fn broker_that_leaves_waits_for_its_last_replica() {
        let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
        evaluator.config.is_draining = true;
        evaluator.partitions = Some(in_sync(&[101, 102, 103]));
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, ["ReplicasNotMoved"]);
        evaluator.partitions = Some(broker_partitions(NOW - 2, partition(0, &[102, 103], &[102, 103])));
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, [""; 0]);
    }

    #[test]
    fn missing_or_old_observations_block_a_stop() {
        let nothing = QuorumEvaluator::new(node_config(101));
        assert_eq!(reasons(&stop_inputs(&nothing)).0, ["QuorumNotObserved", "IsrNotObserved"]);
        assert_eq!(stop_inputs(&nothing).evaluate().observed_at, None);
        let mut complete = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
        complete.partitions = Some(in_sync(&[101, 102, 103]));
        let stop_at = |second| StopInputs { now: at(second), ..stop_inputs(&complete) }.evaluate();
        assert_eq!(stop_at(NOW).observed_at, Some(at(NOW - 2)));
        assert_eq!(stop_at(NOW + 28).blockers, []);
        let old: Vec<_> = stop_at(NOW + 31).blockers.into_iter().map(|blocker| blocker.reason.to_string()).collect();
        assert_eq!(old, ["QuorumUnknown", "IsrNotObserved"]);
        // The clock was set back.
        assert_eq!(stop_at(NOW - 3).blockers, stop_at(NOW + 31).blockers);
        complete.partitions_failure = Some("no response".to_owned());
        let failed = stop_inputs(&complete).evaluate();
        assert_eq!(failed.blockers[0].message, "the in-sync replicas are unknown: no response");
        assert!(failed.removal_blockers.iter().any(|blocker| blocker.message.ends_with(": no response")));
    }

    /// Why node `id`, announced so many seconds ago, must wait for a peer. `peers` are (node id, announced, released,
    /// seconds since it was queried).
    fn peer_refusal(id: i32, announced_ago: Option<u64>, peers: &[(i32, bool, bool, u64)]) -> Option<String> {
        let evaluator = observed(node_config(id), &quorum(QuorumState::Healthy, 99, "lcccc"));
        let peers: Vec<_> = peers
            .iter()
            .map(|&(id, announced, released, ago)| PeerShutdown {
                node_id: node(id),
                roles: if id < 100 { ProcessRoles::Controller } else { ProcessRoles::Broker },
                phase: match (announced, released) {
                    (_, true) => PeerShutdownPhase::Released,
                    (true, false) => PeerShutdownPhase::Announced,
                    (false, false) => PeerShutdownPhase::NotAnnounced,
                },
                queried_at: at(NOW - ago),
            })
            .collect();
        let announced_at = announced_ago.map(|ago| at(NOW - ago));
        let found = reasons(&StopInputs { peers: &peers, announced_at, ..stop_inputs(&evaluator) }).0;
        assert!(found.len() <= 1);
        found.first().cloned()
    }

    #[test]
    fn peer_with_lower_node_id_stops_first() {
        for (id, announced_ago, peers, want) in [
            (2, Some(10), &[][..], None),
            (2, Some(10), &[(1, false, false, 1)][..], None),
            (2, Some(10), &[(1, true, false, 1)], Some("PeerStopAnnounced")),
            (2, Some(10), &[(3, true, false, 1)], None),
            (2, Some(10), &[(3, true, true, 1)], Some("PeerStopping")),
            (2, Some(10), &[(3, true, false, 1), (1, true, true, 1)], Some("PeerStopping")),
            // Not announced itself: an announced peer goes first.
            (2, None, &[(3, true, false, 1)], Some("PeerStopAnnounced")),
            (2, None, &[(3, false, false, 1)], None),
            // The peer may have announced its stop since it was queried.
            (2, Some(2), &[(3, false, false, 0)], Some("PeerNotQueried")),
            (2, Some(10), &[(3, false, false, 8)], Some("PeerNotQueried")),
            (2, Some(10), &[(3, false, false, 7)], None),
            // Unreachable: its last report still counts for a while.
            (2, Some(50), &[(1, true, true, 30)], Some("PeerStopping")),
            (2, Some(50), &[(1, true, true, 31)], None),
            // A node without a common role, and this node's own entry.
            (2, Some(10), &[(101, true, true, 1)], None),
            (2, Some(10), &[(2, true, true, 1)], None),
        ] {
            assert_eq!(peer_refusal(id, announced_ago, peers).as_deref(), want, "{id} {announced_ago:?} {peers:?}");
        }
    }

    #[test]
    fn independent_brokers_stop_together_unless_they_vote() {
        for (roles, may_stop_with, want) in [
            (ProcessRoles::Broker, 104, vec![]),
            (ProcessRoles::Broker, 105, vec!["PeerStopping"]),
            (ProcessRoles::Combined, 104, vec!["PeerStopping"]),
        ] {
            let phase = PeerShutdownPhase::Released;
            let peers = [PeerShutdown { node_id: node(104), roles, phase, queried_at: at(NOW) }];
            let config = NodeConfig { roles, ..node_config(101) };
            let mut evaluator = observed(config, &quorum(QuorumState::Healthy, 99, "lcc"));
            evaluator.partitions.insert(in_sync(&[101, 102, 103])).may_stop_with = [node(may_stop_with)].into();
            assert_eq!(reasons(&StopInputs { peers: &peers, ..stop_inputs(&evaluator) }).0, want, "{roles}");
        }
    }

    #[test]
    fn controllers_of_a_broken_quorum_do_not_wait_for_peers() {
        let peers = [PeerShutdown {
            node_id: node(1),
            roles: ProcessRoles::Combined,
            phase: PeerShutdownPhase::Released,
            queried_at: at(NOW),
        }];
        for (state, roles, want) in [
            (QuorumState::Forming, ProcessRoles::Controller, vec![]),
            (QuorumState::MajorityLost, ProcessRoles::Controller, vec![]),
            (QuorumState::MajorityLost, ProcessRoles::Combined, vec!["LeaderElectionUnavailable", "PeerStopping"]),
        ] {
            let evaluator = observed(NodeConfig { roles, ..node_config(2) }, &quorum(state, 99, "css"));
            let found = reasons(&StopInputs { peers: &peers, ..stop_inputs(&evaluator) }).0;
            assert_eq!(found, want, "{state:?} {roles}");
        }
    }

    proptest! {
        #[test]
        fn of_several_announced_nodes_exactly_one_may_stop(ids in prop::collection::btree_set(1i32..6, 2..5)) {
            let may_go = ids.iter().filter(|id| {
                let peers: Vec<_> = ids.iter().filter(|one| one != id).map(|one| (*one, true, false, 0)).collect();
                peer_refusal(**id, Some(5), &peers).is_none()
            });
            prop_assert_eq!(may_go.collect::<Vec<_>>(), [ids.first().unwrap()]);
        }
    }
}
