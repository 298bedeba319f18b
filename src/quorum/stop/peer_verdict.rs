//! Judges each peer from one round of observations. Each fault that this agent observes reaches a verdict in a [`PeerJudgement`].
//!
//! | observation | it counts as a spare | its own stop | a caller waits |
//! |---|---|---|---|
//! | another node's agent responds | no | unknown | no |
//! | the ports of Kafka and agent are closed | no | the node is down | no |
//! | Kafka is silent or fails | no | reported, or unknown without its agent | if one is silent |
//! | the agent is silent or fails, and this node cannot query its Kafka | only if the agent's port is closed, or it cannot be queried | unknown | if it is silent |
//! | the agent is silent or fails, and Kafka responds | unless it is unstable or copies nothing | unknown | if it is silent |
//! | Kafka and agent respond | unless it is unstable, copies nothing, or its agent reports a fault | reported | no |
//!
//! A busy Kafka is not silent until its response is overdue ([`crate::quorum::stop::evidence_age`]). A peer whose offsets are
//! unread does not count, and a caller waits for them. If only the broker of a combined node fails, its vote still counts.
//!
//! A peer that does not count blocks a stop only if the quorum or a partition needs it. An unknown stop blocks even with enough
//! spares, as long as the leader reports the peer's Kafka as running, unless the two nodes cannot need each other (`is_related` in
//! [`crate::quorum::stop::decision`]).
//!
//! What an agent reports about the cluster is no judgement of its node: lost metadata blocks every stop, and of two peers that
//! cannot reach each other only one counts ([`crate::quorum::peer_links`]).

use crate::base::reporting::BoundedText;
use crate::base::{Reason, SteadyTime};
use crate::cluster::ProcessRoles;
use crate::kafka::NodeId;
use crate::quorum::peer_links::PeerLink;
use crate::quorum::status::{BrokerEvaluation, StopFinding};
use crate::quorum::stop::peer_failures::PeerFailures;
use crate::quorum::stop::progress::ProgressFindings;
use crate::quorum::visibility::UnknownPeer;
use crate::quorum::vital_signs::VitalSigns;

#[derive(Debug, Clone, Copy)]
pub struct PeerRound<'a> {
    pub own_id: NodeId,
    pub own: &'a NodeSelfReport,
    pub peers: &'a [PeerObservation],
    pub failures: &'a PeerFailures,
    pub progress: &'a ProgressFindings,
    pub now: SteadyTime,
}

#[derive(Debug, Clone)]
pub struct PeerObservation {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    /// The response of its Kafka. A dedicated controller cannot query a dedicated broker.
    pub listeners: Option<ListenerObservation>,
    pub agent: AgentObservation,
}

#[derive(Debug, Clone)]
pub struct ListenerObservation {
    pub link: PeerLink,
    /// Set if the link has failed for lack of time.
    pub delay: Option<ListenerDelay>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerDelay {
    Late,
    /// An earlier round has counted the same request as a failure.
    StillLate,
}

#[derive(Debug, Clone)]
pub enum AgentObservation {
    Reported {
        node: NodeSelfReport,
        phase: PeerShutdownPhase,
        queried_at: SteadyTime,
    },
    /// Without TLS, or with a wildcard certificate, only this shows that the name leads to another node.
    OtherNode(NodeId),
    Silent(StopFinding),
    /// With the message of the error.
    PortClosed(String),
    Failed(StopFinding),
    /// With the cause.
    NotQueried(String),
}

#[derive(Debug, Clone)]
pub struct PeerJudgement {
    /// The peer counts as a spare unless this has a failure.
    pub link: PeerLink,
    pub stop: PeerStop,
    /// Whether a response that is still to come may change the other two.
    pub is_late: bool,
}

/// Whether a peer is about to stop.
#[derive(Debug, Clone)]
pub enum PeerStop {
    Reported(PeerShutdown),
    Unknown(UnknownPeer),
    NodeDown,
}

/// The shutdown of another node, as its agent last reported it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerShutdown {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    pub phase: PeerShutdownPhase,
    /// When its agent was queried.
    pub queried_at: SteadyTime,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerShutdownPhase {
    NotAnnounced,
    /// The node waits until it may stop.
    Announced,
    /// The node was allowed to stop, and is not back yet.
    Released,
}

/// What an agent reports about its own node.
#[derive(Debug, Clone, Default)]
pub struct NodeSelfReport {
    pub broker: Option<BrokerEvaluation>,
    pub vitals: VitalSigns,
    /// Why a listener takes no new clients.
    pub silent_listener: Option<BoundedText>,
}

enum PeerFault {
    Node(StopFinding),
    /// Its vote still counts.
    Broker(StopFinding),
}

impl PeerRound<'_> {
    pub fn judge(&self, peer: &PeerObservation) -> PeerJudgement {
        let link = self.link(peer);

        let is_kafka_late = peer.listener_delay().is_some();
        let is_agent_late = matches!(peer.agent, AgentObservation::Silent(_));
        // The next check may get the offsets that this one lacks.
        let lacks_offsets = link.has_reason(&[Reason::IsrNotObserved]);
        PeerJudgement { link, stop: peer.stop(), is_late: is_kafka_late || is_agent_late || lacks_offsets }
    }

    /// Of several failures, it has the most likely cause of the others.
    fn link(&self, peer: &PeerObservation) -> PeerLink {
        let of_broker =
            || self.stall(peer).or_else(|| self.silent_listener(peer)).or_else(|| self.unread_offsets(peer));
        peer.link(self.direct_fault(peer).or_else(|| of_broker().map(PeerFault::Broker)))
    }

    /// A fault that no other node can have caused.
    fn direct_fault(&self, peer: &PeerObservation) -> Option<PeerFault> {
        let instability = || self.failures.instability(peer.node_id, self.now).or_else(|| self.abnormal_sign(peer));
        peer.contact_fault().or_else(|| instability().map(PeerFault::Node))
    }

    fn abnormal_sign(&self, peer: &PeerObservation) -> Option<StopFinding> {
        let others =
            self.peers.iter().filter(|other| other.node_id != peer.node_id).filter_map(PeerObservation::report);
        let signs = others.chain([self.own]).map(|report| &report.vitals);
        let message = peer.report()?.vitals.abnormality_beside(&self.own.vitals, signs)?;
        Some(StopFinding::new(Reason::NodeUnstable, message))
    }

    /// A stall that no fault at the other end explains.
    fn stall(&self, peer: &PeerObservation) -> Option<StopFinding> {
        let mut stalls = self.progress.stalls.iter();
        let (_, message) = stalls.find(|((suspect, other), _)| *suspect == peer.node_id && !self.has_failed(*other))?;
        Some(StopFinding::new(Reason::ReplicationStalled, message))
    }

    fn has_failed(&self, node_id: NodeId) -> bool {
        if node_id == self.own_id {
            return self.own.broker.as_ref().is_some_and(|broker| broker.status.is_stuck());
        }
        self.peers.iter().any(|peer| peer.node_id == node_id && self.direct_fault(peer).is_some())
    }

    /// If this broker takes no new clients either, they lose nothing by its restart.
    fn silent_listener(&self, peer: &PeerObservation) -> Option<StopFinding> {
        if self.own.silent_listener.is_some() {
            return None;
        }
        let cause = peer.report()?.silent_listener.as_ref()?;
        Some(StopFinding::new(Reason::ListenerNotResponding, cause.as_str()))
    }

    fn unread_offsets(&self, peer: &PeerObservation) -> Option<StopFinding> {
        let cause = self.progress.unread.get(&peer.node_id)?;
        Some(StopFinding::new(Reason::IsrNotObserved, format!("its offsets cannot be read: {cause}")))
    }
}

impl PeerObservation {
    /// Whether the peer runs and responds at its name, without regard to earlier rounds or other nodes.
    pub fn contact(&self) -> PeerLink {
        self.link(self.contact_fault())
    }

    /// The same for [`PeerFailures`], which must count a request only once.
    pub fn new_contact(&self) -> Option<PeerLink> {
        (self.listener_delay() != Some(ListenerDelay::StillLate)).then(|| self.contact())
    }

    fn contact_fault(&self) -> Option<PeerFault> {
        match (&self.agent, self.listener_link()) {
            (AgentObservation::OtherNode(other), _) => {
                Some(PeerFault::Node(StopFinding::new(Reason::AgentNodeIdMismatch, self.describe_mismatch(*other))))
            }
            (AgentObservation::Silent(failure) | AgentObservation::Failed(failure), None) => {
                Some(PeerFault::Node(failure.clone()))
            }
            (_, Some(PeerLink { failure: Some(failure), is_broker_only, .. })) => {
                Some(PeerFault::new(failure.clone(), *is_broker_only))
            }
            (AgentObservation::Reported { node, .. }, _) => {
                let broker = node.broker.as_ref().filter(|broker| !broker.status.may_serve())?;
                let reason = broker.status.reason().unwrap_or(Reason::KafkaNotRunning);
                let message = format!("its agent reports the broker as {}: {}", broker.status, broker.message);
                Some(PeerFault::new(StopFinding::new(reason, message), self.roles.is_controller()))
            }
            // Kafka works without its agent. The peer's stop is unknown then.
            (AgentObservation::Silent(_) | AgentObservation::Failed(_), Some(_))
            | (AgentObservation::PortClosed(_) | AgentObservation::NotQueried(_), _) => None,
        }
    }

    fn stop(&self) -> PeerStop {
        let Self { node_id, roles, .. } = *self;
        let unknown = |cause: &str| PeerStop::Unknown(UnknownPeer { node_id, roles, cause: cause.to_owned() });
        match &self.agent {
            AgentObservation::Reported { phase, queried_at, .. } => {
                PeerStop::Reported(PeerShutdown { node_id, roles, phase: *phase, queried_at: *queried_at })
            }
            AgentObservation::OtherNode(other) => unknown(&self.describe_mismatch(*other)),
            AgentObservation::Silent(failure) | AgentObservation::Failed(failure) => unknown(&failure.message),
            // A NetworkPolicy can refuse a connection too, so only a Kafka that refuses as well shows that the pod is down.
            AgentObservation::PortClosed(_) if self.listener_link().is_some_and(PeerLink::is_down) => {
                PeerStop::NodeDown
            }
            AgentObservation::PortClosed(cause) | AgentObservation::NotQueried(cause) => unknown(cause),
        }
    }

    fn describe_mismatch(&self, other: NodeId) -> String {
        format!("the name of node {} resolves to node {other}", self.node_id)
    }

    fn report(&self) -> Option<&NodeSelfReport> {
        if let AgentObservation::Reported { node, .. } = &self.agent { Some(node) } else { None }
    }

    fn listener_link(&self) -> Option<&PeerLink> {
        self.listeners.as_ref().map(|listeners| &listeners.link)
    }

    fn listener_delay(&self) -> Option<ListenerDelay> {
        self.listeners.as_ref()?.delay
    }

    fn link(&self, fault: Option<PeerFault>) -> PeerLink {
        let address = self.listener_link().and_then(|link| link.address);
        let is_broker_only = matches!(fault, Some(PeerFault::Broker(_)));
        let failure = fault.map(|(PeerFault::Node(failure) | PeerFault::Broker(failure))| failure);
        PeerLink { node_id: self.node_id, address, failure, is_broker_only }
    }
}

impl PeerJudgement {
    pub fn reported_stop(&self) -> Option<PeerShutdown> {
        if let PeerStop::Reported(stop) = self.stop { Some(stop) } else { None }
    }
}

impl PeerFault {
    fn new(failure: StopFinding, is_broker_only: bool) -> Self {
        if is_broker_only { Self::Broker(failure) } else { Self::Node(failure) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::status::BrokerStatus;
    use crate::quorum::testing::{at, failed_link, node, wall_at};

    fn report(faults: &str) -> NodeSelfReport {
        let status = if faults.contains("stale") { BrokerStatus::Stale } else { BrokerStatus::Unfenced };
        let broker = BrokerEvaluation {
            status,
            message: String::new(),
            since: wall_at(0),
            metadata_lag: None,
            response_times: None,
        };
        NodeSelfReport {
            broker: Some(broker),
            vitals: VitalSigns {
                gc_percent: Some(if faults.contains("gc") { 90 } else { 1 }),
                ..VitalSigns::default()
            },
            silent_listener: faults.contains("full").then(|| BoundedText::new("it is full")),
        }
    }

    fn peer(id: i32, faults: &str) -> PeerObservation {
        let listeners = faults
            .contains("down")
            .then(|| ListenerObservation { link: failed_link(id, Reason::KafkaNotRunning), delay: None });
        let agent = AgentObservation::Reported {
            node: report(faults),
            phase: PeerShutdownPhase::NotAnnounced,
            queried_at: at(0),
        };
        PeerObservation { node_id: node(id), roles: ProcessRoles::Combined, listeners, agent }
    }

    /// What node 0 finds of node 1, with the faults of nodes 0 to 2.
    fn judged([own, faults, third]: [&str; 3]) -> Option<(Reason, bool)> {
        let leaders = [0, 2].into_iter().filter(|leader| faults.contains(&format!("behind {leader}")));
        let progress = ProgressFindings {
            moved: None,
            stalls: leaders.map(|leader| ((node(1), node(leader)), String::new())).collect(),
            unread: faults.contains("unread").then(|| (node(1), String::new())).into_iter().collect(),
        };
        let peers = [peer(1, faults), peer(2, third)];
        let failures = &PeerFailures::default();
        let round =
            PeerRound { own_id: node(0), own: &report(own), peers: &peers, failures, progress: &progress, now: at(0) };

        let link = round.judge(&peers[0]).link;
        Some((link.failure?.reason.known().unwrap(), link.is_broker_only))
    }

    #[test]
    fn failed_agent_leaves_the_stop_unknown() {
        use AgentObservation::{Failed, NotQueried, OtherNode, PortClosed, Silent};
        let failure = || StopFinding::new(Reason::PeerNotResponding, "");
        let responds = || Some(PeerLink::reached(node(1), None));
        let is_down = || Some(failed_link(1, Reason::KafkaNotRunning));
        for (agent, kafka, want) in [
            (Silent(failure()), responds(), "spare unknown late"),
            (Silent(failure()), None, "unknown late"),
            (Failed(failure()), responds(), "spare unknown"),
            (Failed(failure()), is_down(), "unknown"),
            (PortClosed(String::new()), responds(), "spare unknown"),
            (PortClosed(String::new()), None, "spare unknown"),
            (PortClosed(String::new()), is_down(), ""),
            (NotQueried(String::new()), is_down(), "unknown"),
            (OtherNode(node(2)), responds(), "unknown"),
        ] {
            let listeners = kafka.map(|link| ListenerObservation { link, delay: None });
            let peer = PeerObservation { listeners, agent, ..peer(1, "") };
            let failures = &PeerFailures::default();
            let progress = &ProgressFindings::default();
            let round = PeerRound { own_id: node(0), own: &report(""), peers: &[], failures, progress, now: at(0) };

            let PeerJudgement { link, stop, is_late } = round.judge(&peer);
            let is_unknown = matches!(stop, PeerStop::Unknown(_));
            let found = [("spare", link.failure.is_none()), ("unknown", is_unknown), ("late", is_late)];
            let found = Vec::from_iter(found.into_iter().filter(|(_, is_true)| *is_true).map(|(word, _)| word));
            assert_eq!(found.join(" "), want, "{peer:?}");
        }
    }

    #[test]
    fn peer_fails_with_its_most_likely_cause() {
        let stalled = Some((Reason::ReplicationStalled, true));
        for (faults, want) in [
            (["", "", "down"], None),
            (["", "down, gc, behind 0, full, unread", ""], Some((Reason::KafkaNotRunning, false))),
            (["", "gc, behind 0, full, unread", ""], Some((Reason::NodeUnstable, false))),
            (["", "behind 0, full, unread", ""], stalled),
            (["", "full, unread", ""], Some((Reason::ListenerNotResponding, true))),
            (["", "unread", ""], Some((Reason::IsrNotObserved, true))),
            (["gc, full", "gc, full", ""], None),
            (["stale", "behind 0", ""], None),
            (["stale", "behind 2", ""], stalled),
            (["", "behind 2", "down"], None),
            (["", "behind 0, behind 2", "down"], stalled),
            (["", "behind 2", "full"], stalled),
        ] {
            assert_eq!(judged(faults), want, "{faults:?}");
        }
    }
}
