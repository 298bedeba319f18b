//! Evaluates all observations of one agent: the quorum, this node, and its partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::SteadyTime;
use crate::kafka::NodeId;
use crate::quorum::broker_status::BrokerStatusEvaluator;
use crate::quorum::controller_status::ControllerStatusEvaluator;
use crate::quorum::history::QuorumHistory;
use crate::quorum::node_config::NodeConfig;
use crate::quorum::observation::{BrokerObservation, ListenerState, QuorumObservation};
use crate::quorum::partitions::{BrokerPartitions, ReplicatedPartition};
use crate::quorum::quorum_state::evaluate_quorum;
use crate::quorum::status::{BrokerEvaluation, ControllerEvaluation, QuorumEvaluation, QuorumState};
use crate::quorum::timeline::{TimelineMark, ValueSince};
use crate::quorum::visibility::{AccessObstacles, UnknownPeer};
use crate::quorum::voters::join_ids;

/// The results of all evaluations. Each is updated after an observation, and is `None` before the first.
#[derive(Debug, Clone)]
pub struct QuorumEvaluator {
    /// Changes after the settings have changed or the disk was formatted.
    pub config: NodeConfig,
    pub history: QuorumHistory,
    /// `None` unless the agent is attached.
    pub access: Option<AccessObstacles>,
    /// Why an attached agent cannot observe the quorum.
    pub quorum_obstacle: Option<String>,
    /// Since when the node's own broker has rejected this agent.
    broker_rejects_since: Option<TimelineMark>,
    /// Each with the time of its first failed query in a row.
    unknown_peers: BTreeMap<NodeId, (UnknownPeer, TimelineMark)>,
    quorum_state: Option<ValueSince<QuorumState>>,
    controller_evaluator: ControllerStatusEvaluator,
    broker_evaluator: BrokerStatusEvaluator,
    pub quorum: Option<QuorumEvaluation<SteadyTime>>,
    pub controller: Option<ControllerEvaluation<SteadyTime>>,
    pub broker: Option<BrokerEvaluation<SteadyTime>>,
    pub partitions: Option<BrokerPartitions>,
    /// Why the last read of the partitions has failed. `partitions` is older then, and permits nothing.
    pub partitions_failure: Option<String>,
    /// When the settings last listed this broker.
    pub broker_listed_at: Option<SteadyTime>,
    /// Since when `under_min_isr` and `sole_in_sync` of `partitions` have had some.
    pub under_min_isr_since: Option<SteadyTime>,
    pub sole_in_sync_since: Option<SteadyTime>,
    /// Since when the nodes report different quorums, and a message that names the differences.
    pub disagreement: Option<(TimelineMark, String)>,
    /// A peer whose agent has reported a working leader in the last query.
    peer_with_leader: Option<NodeId>,
    /// A peer whose agent reports `MetadataLost`. An agent that has started since the loss cannot see it itself.
    pub peer_with_loss: Option<NodeId>,
    /// How far the leader's clock is behind the timestamps that it has reported.
    pub leader_clock_behind: Duration,
}

/// The leader, its epoch, and the voters.
type ReportedQuorum = (Option<NodeId>, Option<i32>, Vec<NodeId>);

/// How many different quorums a message names.
const MAX_QUORUMS: usize = 3;

impl QuorumEvaluator {
    pub fn new(config: NodeConfig) -> Self {
        Self {
            config,
            history: QuorumHistory::default(),
            access: None,
            quorum_obstacle: None,
            broker_rejects_since: None,
            unknown_peers: BTreeMap::new(),
            quorum_state: None,
            controller_evaluator: ControllerStatusEvaluator::default(),
            broker_evaluator: BrokerStatusEvaluator::default(),
            quorum: None,
            controller: None,
            broker: None,
            partitions: None,
            partitions_failure: None,
            broker_listed_at: None,
            under_min_isr_since: None,
            sole_in_sync_since: None,
            disagreement: None,
            peer_with_leader: None,
            peer_with_loss: None,
            leader_clock_behind: Duration::ZERO,
        }
    }

    pub fn record_controllers(&mut self, observation: &QuorumObservation) {
        if self.config.brokers.contains(&self.config.node_id) {
            self.broker_listed_at = Some(observation.at);
        }
        self.history.record(observation, &self.config);
        self.quorum_obstacle = self.access.as_ref().and_then(|access| access.of_quorum(&self.history, &self.config));
        let obstacle = self.quorum_obstacle.as_deref();
        self.quorum = evaluate_quorum(&mut self.quorum_state, &self.history, &self.config, obstacle);
        self.controller = self.controller_evaluator.evaluate(&self.history, &self.config);
    }

    pub fn record_broker(&mut self, observation: &BrokerObservation) {
        self.broker = Some(self.broker_evaluator.evaluate(observation, &self.history, &self.config));
        let rejects = observation.own_listener == ListenerState::Open;
        self.broker_rejects_since =
            if rejects { self.broker_rejects_since.or(Some(self.history.timeline.now)) } else { None };
    }

    /// Whether this node may be a serving broker, whose partitions a stop would affect.
    pub(crate) fn may_serve(&self) -> bool {
        let by_status = self.broker.as_ref().is_none_or(|broker| broker.status.may_serve());
        self.config.roles.is_broker() && (by_status || self.broker_evaluator.may_still_lead)
    }

    /// `None` if this broker does not serve, or the current leaders are unknown.
    pub fn replicated_partitions(&self) -> Option<Arc<[ReplicatedPartition]>> {
        let known = self.partitions.as_ref().filter(|_| self.may_serve() && self.partitions_failure.is_none());
        known.map(|own| Arc::clone(&own.replicated))
    }

    /// Whether this node is a broker that is about to serve.
    pub(crate) fn is_joining(&self) -> bool {
        self.broker_evaluator.is_joining()
    }

    /// Why an attached agent cannot read the partitions. Its own broker is the only one that it queries.
    pub fn broker_obstacle(&self) -> Option<String> {
        let access = self.access.as_ref()?;
        let is_lasting = |since| self.history.timeline.age(since) >= self.config.election_grace();
        let rejection = "the inter-broker listener rejects the certificate or the SASL credentials of this agent";
        let rejection = self.broker_rejects_since.is_some_and(is_lasting).then_some(rejection);
        let cause = access.broker.as_deref().or(rejection)?;
        Some(format!("the partitions cannot be observed: {cause}"))
    }

    /// Evaluates the partitions of this node. `isr` must contain all its topics.
    pub fn record_partitions(&mut self, isr: BrokerPartitions) {
        let since = |before: Option<SteadyTime>, count| (count > 0).then(|| before.unwrap_or(isr.observed_at));
        self.under_min_isr_since = since(self.under_min_isr_since, isr.under_min_isr.count);
        self.sole_in_sync_since = since(self.sole_in_sync_since, isr.sole_in_sync.count);
        self.partitions = Some(isr);
    }

    /// Replaces the peers whose status is unknown.
    pub fn record_unknown_peers(&mut self, peers: Vec<UnknownPeer>) {
        let before = std::mem::take(&mut self.unknown_peers);
        for peer in peers {
            let since = before.get(&peer.node_id).map_or(self.history.timeline.now, |(_, since)| *since);
            self.unknown_peers.insert(peer.node_id, (peer, since));
        }
    }

    /// The peers whose status is unknown and whose Kafka runs, each with the time since when. A node that does not fetch
    /// from the leader is down, which the voters and the in-sync replicas show.
    pub fn unknown_peers(&self) -> impl Iterator<Item = &(UnknownPeer, TimelineMark)> {
        let is_running = |id| self.history.current_report().is_some_and(|report| report.running.contains(id));
        self.unknown_peers.values().filter(move |(peer, _)| is_running(&peer.node_id))
    }

    /// Compares the quorum with those that the agents of other nodes report.
    pub fn record_peers<Time>(&mut self, peers: &[(NodeId, QuorumEvaluation<Time>)]) {
        let own_report = self.quorum.as_ref().and_then(|quorum| current_report(self.config.node_id, quorum));
        let of_peers = peers.iter().filter_map(|(node_id, quorum)| current_report(*node_id, quorum));
        let since = self.disagreement.as_ref().map_or(self.history.timeline.now, |(since, _)| *since);
        self.disagreement = describe_reports(own_report.into_iter().chain(of_peers)).map(|message| (since, message));
        let has_leader = |quorum: &QuorumEvaluation<Time>| {
            let is_working =
                matches!(quorum.state, QuorumState::Healthy | QuorumState::Degraded | QuorumState::Unstable);
            is_working && quorum.spare_voters.is_some()
        };
        self.peer_with_leader = peers.iter().find(|(_, quorum)| has_leader(quorum)).map(|(node_id, _)| *node_id);
    }

    /// Evidence that a leader commits records, whatever the state of the quorum is, as a message.
    pub(crate) fn working_leader(&self) -> Option<String> {
        let history = &self.history;
        if let Some(report) = history.current_report()
            && history.high_watermark.is_advancing(&self.config, &history.timeline)
        {
            return Some(format!("leader {} commits records", report.leader));
        }
        Some(format!("node {} reports a working leader", self.peer_with_leader?))
    }
}

/// Compares the quorums that the agents of different nodes report, and names the differences. Each agent queries the
/// controllers itself, and a leader has one epoch and one list of voters. If two agents each reach a leader and their
/// reports differ for longer than an election takes, there are two quorums.
pub fn describe_disagreement<'a, Time: 'a>(
    nodes: impl Iterator<Item = (NodeId, &'a QuorumEvaluation<Time>)>,
) -> Option<String> {
    describe_reports(nodes.filter_map(|(node_id, quorum)| current_report(node_id, quorum)))
}

/// Without a leader that responds now, a report is outdated.
fn current_report<Time>(node_id: NodeId, quorum: &QuorumEvaluation<Time>) -> Option<(NodeId, ReportedQuorum)> {
    quorum.spare_voters?;
    let voters = quorum.voters.iter().map(|voter| voter.node_id).collect();
    Some((node_id, (quorum.leader, quorum.epoch, voters)))
}

fn describe_reports(nodes: impl Iterator<Item = (NodeId, ReportedQuorum)>) -> Option<String> {
    let mut reports: BTreeMap<ReportedQuorum, Vec<NodeId>> = BTreeMap::new();
    for (node_id, quorum) in nodes {
        reports.entry(quorum).or_default().push(node_id);
    }
    let messages = reports.iter().take(MAX_QUORUMS).map(|((leader, epoch, voters), nodes)| {
        let leader = leader.map_or("no leader".to_owned(), |leader| format!("leader {leader}"));
        let reported_by = match nodes.as_slice() {
            [one] => format!("node {one} reports"),
            several => format!("nodes {} report", join_ids(several)),
        };
        format!("{reported_by} {leader} in epoch {} with voters {}", epoch.unwrap_or_default(), join_ids(voters))
    });
    (reports.len() > 1).then(|| messages.collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::observation::{ControllerResponse, QueriedController};
    use crate::quorum::testing::{at, info, node, node_config};

    fn reported(leader: i32, epoch: i32, voters: &[i32]) -> QuorumEvaluation<SteadyTime> {
        let voters: Vec<_> = voters.iter().map(|id| (*id, 0)).collect();
        let answer = ControllerResponse::Leader(info(leader, epoch, 100, &voters));
        let queried = QueriedController { node_id: None, address: "host:9093".to_owned(), response: answer };
        let mut evaluator = QuorumEvaluator::new(node_config(1));
        evaluator.record_controllers(&QuorumObservation { at: at(0), controllers: vec![queried] });
        evaluator.quorum.unwrap()
    }

    #[test]
    fn nodes_with_different_leaders_or_voters_disagree() {
        let mut without_leader = reported(2, 3, &[1, 2]);
        without_leader.spare_voters = None;
        for (quorums, want) in [
            (vec![], None),
            (vec![reported(1, 7, &[1, 2, 3])], None),
            (vec![reported(1, 7, &[1, 2, 3]), reported(1, 7, &[3, 2, 1]), without_leader], None),
            (
                vec![reported(1, 7, &[1, 2, 3]), reported(2, 8, &[1, 2, 3]), reported(2, 8, &[1, 2, 3])],
                Some(
                    "node 11 reports leader 1 in epoch 7 with voters 1, 2, 3; nodes 12, 13 report leader 2 in epoch 8 \
                     with voters 1, 2, 3",
                ),
            ),
            (
                vec![reported(1, 7, &[1, 2, 3]), reported(1, 7, &[1, 2, 4])],
                Some(
                    "node 11 reports leader 1 in epoch 7 with voters 1, 2, 3; node 12 reports leader 1 in epoch 7 with \
                     voters 1, 2, 4",
                ),
            ),
        ] {
            let found = describe_disagreement((11..).map(node).zip(&quorums));
            assert_eq!(found.as_deref(), want);
        }
    }
}
