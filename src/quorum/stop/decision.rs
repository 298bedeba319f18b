//! Decides whether this node may stop now.
//!
//! A stop needs recent observations of the quorum, of the partitions, and of every peer that runs
//! ([`crate::quorum::stop::evidence_age`]). An attached agent that cannot get them has the blocker `QuorumNotObservable`
//! ([`crate::quorum::visibility`]).
//!
//! After a loss of metadata no node stops, until a person has ended the agents that report it.
//!
//! Apart from that, a stop waits only for what can improve by waiting:
//! * A voter waits until a majority is caught up without it. A quorum of one or two voters never reaches that, so
//!   there is a note and no wait, unless the settings have more controllers that are about to get a vote.
//! * A broker waits until its partitions can do without it ([`crate::quorum::partitions`]), and one that leaves the
//!   cluster until it has none. For five minutes it also waits for its replicas of partitions that are below their minimum.
//! * A broker that has been stuck for a minute may itself keep running brokers from catching up with the partitions that it
//!   leads. It then waits for those only if it has their last replica in sync.
//! * A peer counts for neither unless it responds at its name and works ([`crate::quorum::stop::peer_verdict`]).
//! * A broker that loads consumer groups waits for five minutes, because the next one would begin again. Its hook does not.
//! * During an election both wait. It takes seconds.
//! * A quorum that lacks a majority of running voters, is wedged, or has had no leader for a minute gets no worse if
//!   a controller stops, and a restart of the controllers may repair it (it does after all their certificates have
//!   expired). So nothing blocks a dedicated controller then. A serving broker waits: without a leader no other
//!   broker can take over its partitions, and it could not register again after a restart. If there is evidence of a
//!   working leader nevertheless, the state counts as unknown. So it does for a minute while the voters may only be slow.
//! * A broker that does not serve (its listeners are closed, or the other brokers list it as fenced) does not wait,
//!   unless it has just begun to fetch from the leader. Then partitions may depend on it at any moment.
//! * Of two nodes that want to stop, the one with the lower node id goes first, and a node that is stopping already
//!   goes before all others. The other node waits until that one is back, which the quorum and the in-sync replicas
//!   show. After its own announcement a node queries its peers once more, later than an announcement takes to arrive.
//!   So if two nodes announce at the same time, at least one of them notices.
//! * Brokers in the same rack do not wait for each other, unless they have a partition in common.
//!
//! The caller limits the wait, because a pod can always be deleted.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::{Reason, SteadyTime};
use crate::cluster::{ProcessRoles, QuorumKind};
use crate::kafka::NodeId;
use crate::quorum::evaluator::QuorumEvaluator;
use crate::quorum::peer_links::{PeerLink, PeerLinks, SpareRole, describe_unavailable};
use crate::quorum::quorum_state::{describe_lagging_voters, format_voter_count};
use crate::quorum::removal;
use crate::quorum::status::{BrokerStatus, QuorumVoter, StopDecision, StopFinding, VoterStatus};
use crate::quorum::stop::evidence_age::{ANNOUNCEMENT_DELAY, MAX_OBSERVATION_AGE, is_fresh};
use crate::quorum::stop::peer_verdict::{PeerShutdown, PeerShutdownPhase};
use crate::quorum::stop::progress::ProgressFindings;
use crate::quorum::stop::quorum_class::classify_quorum;
use crate::quorum::stop_basis::{ProgressResult, QuorumForStop, StopBasis};
use crate::quorum::timeline::format_seconds;
use crate::quorum::visibility::UnknownPeer;
use crate::quorum::voters::{is_caught_up, majority};

#[derive(Debug, Clone, Copy)]
pub struct StopInputs<'a> {
    pub evaluator: &'a QuorumEvaluator,
    pub peers: &'a [PeerShutdown],
    pub links: &'a PeerLinks,
    pub progress: &'a ProgressState,
    pub announced_at: Option<SteadyTime>,
    pub now: SteadyTime,
}

/// The [`StopInputs`], with the quorum classified.
struct StopRules<'a> {
    evaluator: &'a QuorumEvaluator,
    quorum: QuorumForStop,
    peers: &'a [PeerShutdown],
    links: &'a PeerLinks,
    progress: &'a ProgressState,
    announced_at: Option<SteadyTime>,
    now: SteadyTime,
}

/// What the check of replicas and consumer groups has found so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProgressState {
    pub result: ProgressResult,
    /// Whether the partitions were unknown for the last check, so that it has read no offset.
    pub lacked_partitions: bool,
    pub findings: ProgressFindings,
    pub groups_loading_since: Option<SteadyTime>,
}

/// A replica that is out of sync for longer, or a load of consumer groups, may be stuck, and a restart of its broker may repair it.
pub const MAX_CATCH_UP_TIME: Duration = Duration::from_mins(5);

/// A broker that is frozen or has stale metadata for longer is not just busy.
const STUCK_AFTER: Duration = Duration::from_mins(1);

impl StopInputs<'_> {
    /// The blockers are sorted: the quorum, its partitions, its peers. The caller adds the release, and the peers for the log.
    pub fn evaluate(&self) -> StopDecision<SteadyTime> {
        StopRules::of(self).decide()
    }

    /// Whether the stop is refused, and could be safe once the check of progress has ended and the `late` peers have responded.
    /// A stop that is safe only by a provisional result is undecided too.
    pub fn is_undecided(&self, late: &BTreeSet<NodeId>) -> bool {
        if self.evaluate().blockers.is_empty() {
            return self.progress.result == ProgressResult::Provisional;
        }

        let links = self.links.with_reached(late);
        let at_best = StopInputs { links: &links, ..*self }.evaluate();
        let are_only_late = StopRules::of(self).unknown_peers().all(|peer| late.contains(&peer.node_id));
        let is_awaited = |blocker: &StopFinding| {
            matches!(blocker.reason.known(), Some(Reason::PeerNotQueried | Reason::GroupsLoading))
                || (blocker.reason == Reason::PeerStatusUnknown && are_only_late)
        };
        at_best.blockers.iter().all(is_awaited)
    }
}

impl<'a> StopRules<'a> {
    fn of(inputs: &StopInputs<'a>) -> Self {
        let StopInputs { evaluator, peers, links, progress, announced_at, now } = *inputs;
        Self { evaluator, quorum: classify_quorum(evaluator, now), peers, links, progress, announced_at, now }
    }

    fn decide(&self) -> StopDecision<SteadyTime> {
        let partitions = if self.may_serve() { self.evaluator.partitions.as_ref() } else { None };
        let observed_at = self.evaluator.history.timeline.observed_at;
        let mut removal_blockers = removal::blockers(self.evaluator, |at| self.is_fresh(at));
        // A voter of a static quorum keeps its vote until after its removal.
        if removal_blockers.is_empty() {
            removal_blockers.extend(self.quorum_blocker());
        }

        let mut blockers = self.blockers();
        blockers.extend(self.progress_blocker());
        let mut notes = Vec::from_iter(self.quorum_note());
        notes.extend(partitions.iter().flat_map(|isr| isr.notes()));
        notes.extend(self.unread_offsets_note());
        if let Some(since) = self.progress.groups_loading_since
            && self.may_serve()
        {
            let waits = self.announced_at.is_none() && self.age(since) < MAX_CATCH_UP_TIME;
            let findings = if waits { &mut blockers } else { &mut notes };
            let message = "the broker is loading consumer groups, which cannot commit meanwhile; a stop would restart \
                           the loading";
            findings.push(StopFinding::new(Reason::GroupsLoading, message));
        }

        StopDecision {
            blockers,
            notes,
            removal_blockers,
            may_stop_with: partitions.iter().flat_map(|isr| &isr.may_stop_with).copied().collect(),
            observed_at: observed_at.map(|at| partitions.map_or(at, |isr| at.min(isr.observed_at))),
            announced_at: self.announced_at,
            released_at: None,
            basis: StopBasis { progress: self.progress.result, quorum: self.quorum, peers: String::new() },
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
        let needs_quorum = self.evaluator.config.roles.is_controller() || self.may_serve();
        let of_quorum = if needs_quorum { self.quorum_blocker() } else { None };
        let blockers =
            self.loss_blocker().into_iter().chain(of_quorum).chain(self.broker_blockers()).chain(self.peer_blocker());
        let blockers: Vec<StopFinding> = blockers.collect();
        match (blockers.as_slice(), self.evaluator.broker_obstacle()) {
            ([only], Some(message)) if only.reason == Reason::IsrNotObserved => not_observable(message),
            _ => blockers,
        }
    }

    fn progress_blocker(&self) -> Option<StopFinding> {
        let message = "it is not known yet whether the other replicas copy records; try again in a few seconds";
        let has_replicas = self.evaluator.replicated_partitions().is_some_and(|all| !all.is_empty());
        let is_unchecked =
            self.progress.result == ProgressResult::Pending || (self.progress.lacked_partitions && has_replicas);
        is_unchecked.then(|| StopFinding::new(Reason::PeerNotQueried, message))
    }

    /// It blocks nothing, because a broker that does not return its offsets may need the restart, and a rebalance
    /// moves replicas for hours.
    fn unread_offsets_note(&self) -> Option<StopFinding> {
        let findings = &self.progress.findings;
        let cause = findings.unread.get(&self.evaluator.config.node_id).or(findings.moved.as_ref())?;
        let message = format!("it is unknown whether all replicas of this broker's partitions copy records: {cause}");
        Some(StopFinding::new(Reason::IsrNotObserved, message))
    }

    /// A node may still have the lost records, and would delete them at its next start.
    fn loss_blocker(&self) -> Option<StopFinding> {
        let own_id = self.evaluator.history.recent_loss().map(|_| self.evaluator.config.node_id);
        let node_id = own_id.or(self.evaluator.peer_with_loss)?;
        let message = format!(
            "node {node_id} reports lost metadata, and a restart could erase its last copy; take snapshots of all \
             volumes, and then delete the pod of node {node_id} to clear the report"
        );
        Some(StopFinding::new(Reason::MetadataLost, message))
    }

    /// Without a quorum, nothing fences a frozen broker. Its restart takes nothing from clients, and may repair the quorum.
    fn may_serve(&self) -> bool {
        let is_frozen = self.evaluator.broker.as_ref().is_some_and(|broker| broker.status == BrokerStatus::Frozen);
        self.evaluator.may_serve() && !(is_frozen && self.quorum == QuorumForStop::AlreadyDown)
    }

    fn quorum_blocker(&self) -> Option<StopFinding> {
        let votes = self.own_voter().is_some_and(|voter| voter.status != VoterStatus::Silent);
        match self.quorum {
            QuorumForStop::NotObserved => {
                Some(StopFinding::new(Reason::QuorumNotObserved, "the quorum has not been observed yet"))
            }
            QuorumForStop::Outdated => {
                let message =
                    format!("the quorum was not observed in the last {}", format_seconds(MAX_OBSERVATION_AGE));
                Some(StopFinding::new(Reason::QuorumUnknown, message))
            }
            QuorumForStop::Unknown => {
                let message = self.evaluator.quorum.as_ref().map_or("", |quorum| quorum.message.as_str());
                let evidence = self.evaluator.working_leader().map(|one| format!("; but {one}")).unwrap_or_default();
                let message = format!("the state of the quorum is unknown: {message}{evidence}");
                Some(StopFinding::new(Reason::QuorumUnknown, message))
            }
            QuorumForStop::Electing => {
                Some(StopFinding::new(Reason::QuorumLeaderless, "no leader responds; an election may be in progress"))
            }
            QuorumForStop::Unstable if votes => {
                Some(StopFinding::new(Reason::QuorumUnstable, "the leader of the quorum changes repeatedly"))
            }
            QuorumForStop::Working if votes => self.needed_by_quorum(),
            QuorumForStop::Unstable | QuorumForStop::Working | QuorumForStop::AlreadyDown => None,
        }
    }

    /// Whether too few voters are caught up without this one, although there are enough of them.
    fn needed_by_quorum(&self) -> Option<StopFinding> {
        let voters = self.voters().len();
        let majority = majority(voters);
        let others = self.other_voters();
        let caught_up = others.iter().filter(|voter| is_caught_up(voter.status)).map(|voter| voter.node_id).collect();
        let unavailable = self.links.unavailable(&caught_up, SpareRole::Voter);
        let count = caught_up.len() - unavailable.len();
        if count >= majority || self.is_never_redundant() {
            return None;
        }
        let node_id = self.evaluator.config.node_id;
        let found = format!("without node {node_id}, only {count} of {voters} voters are caught up");
        let lagging = describe_lagging_voters(&others);
        let cause = describe_unavailable(&unavailable).map(|cause| format!("; {cause}")).unwrap_or_default();
        let awaited: String = self.awaited_voters().map(|id| format!("; node {id} has no vote yet")).collect();
        let message = format!("{found}, and {majority} are needed{lagging}{cause}{awaited}");
        Some(StopFinding::new(Reason::QuorumMajorityAtRisk, message))
    }

    /// Whether the other voters are no majority, and will not be one with the votes that the settings add.
    fn is_never_redundant(&self) -> bool {
        let voters = self.voters().len() + self.awaited_voters().count();
        voters.saturating_sub(1) < majority(voters)
    }

    /// The controllers of the settings that have no vote: new ones, and one whose disk is being replaced.
    fn awaited_voters(&self) -> impl Iterator<Item = &NodeId> {
        let config = &self.evaluator.config;
        let has_vote = |id: NodeId| self.voters().iter().any(|voter| voter.node_id == id);
        config.controllers.iter().filter(move |id| config.quorum == QuorumKind::Dynamic && !has_vote(**id))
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
        if self.evaluator.is_joining() && !is_alone {
            let message = format!("broker {id} is about to serve, and it is not known yet which partitions need it");
            return vec![StopFinding::new(Reason::IsrNotObserved, message)];
        }
        if !self.may_serve() || is_alone {
            return Vec::new();
        }
        let isr = self.evaluator.partitions.as_ref().filter(|isr| self.is_fresh(isr.observed_at));
        if self.quorum == QuorumForStop::AlreadyDown && isr.is_none_or(|isr| isr.count > 0) {
            let message = format!(
                "the quorum cannot elect new leaders for the partitions of broker {id}, or register the broker again"
            );
            return vec![StopFinding::new(Reason::LeaderElectionUnavailable, message)];
        }
        if let Some(cause) = &self.evaluator.partitions_failure {
            let message = format!("the in-sync replicas are unknown: {cause}");
            return vec![StopFinding::new(Reason::IsrNotObserved, message)];
        }
        if let Some(isr) = isr {
            let message = format!("{} replicas of broker {id} still have to move to other brokers", isr.count);
            let draining =
                (config.is_draining && isr.count > 0).then(|| StopFinding::new(Reason::ReplicasNotMoved, message));
            let mut blockers = isr.blockers();
            if self.is_stuck_among_running_brokers() && !isr.is_needed_as_follower {
                blockers.retain(|blocker| {
                    !matches!(blocker.reason.known(), Some(Reason::PartitionsAtMinIsr | Reason::PartitionsUnderMinIsr))
                });
                blockers.extend(isr.spare_blocker(self.links));
            } else if blockers.is_empty() {
                let catch_up_blocker = || self.may_catch_up().then(|| isr.catch_up_blocker()).flatten();
                blockers.extend(isr.spare_blocker(self.links).or_else(catch_up_blocker));
            }
            blockers.extend(draining);
            return blockers;
        }
        let longest = format_seconds(MAX_OBSERVATION_AGE);
        let message = format!("no broker has reported the in-sync replicas in the last {longest}");
        vec![StopFinding::new(Reason::IsrNotObserved, message)]
    }

    fn is_stuck_among_running_brokers(&self) -> bool {
        let Some(broker) = &self.evaluator.broker else { return false };
        let is_stuck = broker.status.is_stuck() && self.age(broker.since) >= STUCK_AFTER;

        let runs = |link: &PeerLink| link.failure.is_none();
        let config = &self.evaluator.config;
        let mut others = config.brokers.iter().filter(|id| **id != config.node_id);
        is_stuck && config.other_brokers() > 0 && others.all(|id| self.links.own.get(id).is_some_and(runs))
    }

    /// Whether the broker has begun to serve, or partitions to lack replicas, only a short time ago.
    fn may_catch_up(&self) -> bool {
        let serves_since = self.evaluator.broker.as_ref().map(|broker| broker.since);
        serves_since.max(self.evaluator.under_min_isr_since).is_some_and(|since| self.age(since) < MAX_CATCH_UP_TIME)
    }

    fn peer_blocker(&self) -> Option<StopFinding> {
        let own_id = self.evaluator.config.node_id;
        let votes = self.evaluator.config.roles.is_controller() && self.quorum != QuorumForStop::AlreadyDown;
        if !votes && !self.may_serve() {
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
        if let Some(peer) = self.unknown_peers().next() {
            let message = format!("it is unknown whether node {} is about to stop: {}", peer.node_id, peer.cause);
            return Some(StopFinding::new(Reason::PeerStatusUnknown, message));
        }
        let settled_at = self.announced_at.and_then(|at| at.checked_add(ANNOUNCEMENT_DELAY));
        let is_early = |peer: &PeerShutdown| settled_at.is_some_and(|at| peer.queried_at < at);
        let peer = peers.iter().find(|peer| is_early(peer) || !self.is_fresh(peer.queried_at))?;
        let message =
            format!("node {} has not been queried yet to check whether it is also about to stop", peer.node_id);
        Some(StopFinding::new(Reason::PeerNotQueried, message))
    }

    fn unknown_peers(&self) -> impl Iterator<Item = &UnknownPeer> {
        let unknown = self.evaluator.unknown_peers().map(|(peer, _)| peer);
        unknown.filter(|peer| self.is_related(peer.node_id, peer.roles))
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
        if self.quorum != QuorumForStop::Working {
            return None;
        }
        let voter = self.own_voter()?;
        let node_id = voter.node_id;
        if self.is_never_redundant() {
            let voters = format_voter_count(self.voters().len());
            let effect = format!("after the stop, it has no leader until node {node_id} is back");
            return Some(StopFinding::new(
                Reason::QuorumNotRedundant,
                format!("the quorum has only {voters}: {effect}"),
            ));
        }
        let message = format!("node {node_id} is the leader; if you can choose the order, stop it last");
        (voter.status == VoterStatus::Leader).then(|| StopFinding::new(Reason::NodeIsLeader, message))
    }

    fn age(&self, at: SteadyTime) -> Duration {
        self.now.duration_since(at).unwrap_or_default()
    }

    fn is_fresh(&self, at: SteadyTime) -> bool {
        is_fresh(at, self.now)
    }
}
