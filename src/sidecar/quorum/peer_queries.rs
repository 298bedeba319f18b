//! Queries other nodes: whether their Kafka responds, and from their agents whether they are about to stop and what they
//! observe.
//!
//! This file does I/O.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext, agent_tls_client, peer_agent};
use crate::agent_api::{AgentError, AgentTarget};
use crate::base::network::DialError;
use crate::base::{HasReason, Reason, error_chain, steady_now};
use crate::cluster::ClusterNode;
use crate::health::{AwaitedTrust, PeerStatus};
use crate::kafka::NodeId;
use crate::pki::is_unknown_ca;
use crate::quorum::{
    AgentObservation, NodeSelfReport, PeerFailures, PeerJudgement, PeerLink, PeerObservation, PeerRound,
    ProgressResult, ProgressState, QuorumEvaluation, StopFinding,
};
use crate::reload::ListenerPurpose;
use crate::sidecar::quorum::agent_queries::{AgentQueries, AgentResponse};
use crate::sidecar::quorum::listener_checks::{BusyPeers, ListenerChecks};
use crate::sidecar::quorum::progress_check::{ProgressCheck, ProgressQuery};

/// The result of one query of some peers.
#[derive(Debug, Default)]
pub struct PeerReports {
    pub judgements: Vec<PeerJudgement>,
    pub quorums: Vec<(NodeId, QuorumEvaluation)>,
    /// The links that the agents of the peers report as broken.
    pub links_of_peers: BTreeMap<NodeId, Vec<PeerLink>>,
    /// The peers that report `MetadataLost`.
    pub with_loss: Vec<NodeId>,
    /// Whether an agent has presented a leaf of a CA that this node does not trust. Its Kafka may not run yet.
    pub has_agent_of_other_ca: bool,
    pub awaited_trust: Vec<AwaitedTrust>,
    pub progress: ProgressState,
}

#[derive(Default)]
pub(crate) struct PeerQueries {
    endpoints: ClusterEndpoints,
    listeners: ListenerChecks,
    agents: AgentQueries,
    failures: PeerFailures,
    busy: BusyPeers,
    progress: ProgressCheck,
    /// The latest deadline of the callers that wait for a verdict.
    pub awaited_until: Option<Instant>,
}

/// For all peers, which are queried concurrently.
const ROUND_TIME: Duration = Duration::from_secs(1);

/// Kafka's default of `replica.fetch.wait.max.ms`.
const DEFAULT_FETCH_WAIT: Duration = Duration::from_millis(500);

impl PeerQueries {
    /// Starts a check of progress if there is a `query` and one is due. Returns whether the last round is outdated then.
    pub(crate) async fn prepare_round(&mut self, context: &SidecarContext, query: Option<ProgressQuery>) -> bool {
        self.endpoints.refresh(context);
        let was_pending = self.progress.result() == ProgressResult::Pending;
        self.progress.expire(self.caller_time().saturating_sub(ROUND_TIME)).await;

        let extra_time = self.busy.values().map(|times| times.extra_time()).fold(context.extra_time(), Duration::max);
        let is_started =
            query.is_some_and(|query| self.progress.start(query, &self.endpoints, extra_time + fetch_wait(context)));
        let is_pending = self.progress.result() == ProgressResult::Pending;
        is_started || is_pending != was_pending
    }

    /// One round, after [`Self::prepare_round`]. `fetching` are the nodes that fetch from the leader of the quorum.
    pub(crate) async fn query(
        &mut self,
        context: &SidecarContext,
        peers: &[ClusterNode],
        fetching: &BTreeSet<NodeId>,
    ) -> PeerReports {
        let mut reports = PeerReports::default();
        let (targets, mut not_queried) = agent_targets(context, peers);
        let node_ids: Vec<NodeId> = peers.iter().map(|node| node.node_id).collect();
        let now = steady_now();
        let round_end = Instant::now() + ROUND_TIME;
        let caller_time = self.caller_time();
        let (checked, mut responses, ()) = tokio::join!(
            self.listeners.check(&self.endpoints, &node_ids, round_end),
            self.agents.query(targets, round_end, round_end + caller_time),
            self.progress.wait(round_end)
        );

        self.update_busy_peers(&responses, fetching);
        let mut listeners = self.listeners.evaluate(checked, &self.busy, !caller_time.is_zero()).await;
        reports.progress = self.progress.state();

        let mut observed = Vec::new();
        for node in peers {
            let response = responses.remove(&node.node_id);
            let error = response.as_ref().and_then(|response| response.status.as_ref().err());
            // A firewall may drop only new connections. The kept ones would hide that.
            if matches!(error, Some(AgentError::Unreachable(DialError::ConnectTimedOut { .. }))) {
                self.listeners.disconnect(node.node_id);
            }
            let agent = match response {
                Some(response) => reports.add(node.node_id, response),
                None => AgentObservation::NotQueried(not_queried.remove(&node.node_id).unwrap_or_default()),
            };
            let listeners = listeners.remove(&node.node_id);
            observed.push(PeerObservation { node_id: node.node_id, roles: node.pool.roles, listeners, agent });
        }

        self.failures.record(&Vec::from_iter(observed.iter().filter_map(PeerObservation::new_contact)), now);
        let round = PeerRound {
            own_id: context.channels.node_id,
            own: &own_report(context),
            peers: &observed,
            failures: &self.failures,
            progress: &reports.progress.findings,
            now,
        };
        reports.judgements = observed.iter().map(|peer| round.judge(peer)).collect();
        reports
    }

    /// How much longer a caller waits.
    fn caller_time(&self) -> Duration {
        self.awaited_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// A busy peer keeps fetching metadata, and one that freezes does not.
    fn update_busy_peers(&mut self, responses: &BTreeMap<NodeId, AgentResponse>, fetching: &BTreeSet<NodeId>) {
        for (node_id, response) in responses {
            if let Ok(PeerStatus { broker: Some(broker), .. }) = &response.status {
                self.busy.insert(*node_id, broker.response_times.unwrap_or_default());
            }
        }
        self.busy.retain(|node_id, times| times.is_busy() && fetching.contains(node_id));
    }
}

fn own_report(context: &SidecarContext) -> NodeSelfReport {
    let snapshot = context.publisher.latest();
    let silent_listener = snapshot.silent_listener().cloned();
    NodeSelfReport { broker: snapshot.broker.clone(), vitals: context.state.own_vitals.get(), silent_listener }
}

/// How long a healthy follower may wait for enough bytes. Brokers are assumed to share that setting.
fn fetch_wait(context: &SidecarContext) -> Duration {
    let line =
        context.inputs.as_ref().and_then(|inputs| inputs.server_properties.line_in_use("replica.fetch.wait.max.ms"));
    line.and_then(|line| line.value.parse().ok()).map_or(DEFAULT_FETCH_WAIT, Duration::from_millis)
}

/// The agents that can be queried, and for the others why they cannot.
fn agent_targets(
    context: &SidecarContext,
    peers: &[ClusterNode],
) -> (BTreeMap<NodeId, AgentTarget>, BTreeMap<NodeId, String>) {
    let client = LazyCell::new(|| agent_tls_client(context));
    let mut targets = BTreeMap::new();
    let mut causes = BTreeMap::new();
    for node in peers {
        match client.as_ref().map(|client| peer_agent(context, node, client.as_ref())) {
            Ok(Some(target)) => drop(targets.insert(node.node_id, target)),
            Ok(None) => {
                drop(causes.insert(node.node_id, "the settings contain no valid address for its agent".to_owned()))
            }
            Err(error) => drop(causes.insert(node.node_id, error.message.clone())),
        }
    }
    (targets, causes)
}

impl PeerReports {
    /// Adds what an agent reports about the cluster, and returns what was observed of its own node.
    pub fn add(&mut self, node_id: NodeId, response: AgentResponse) -> AgentObservation {
        match response.status {
            Ok(PeerStatus { node_id: Some(other), .. }) if other != node_id => AgentObservation::OtherNode(other),
            Ok(status) => {
                self.quorums.extend(status.quorum.map(|quorum| (node_id, quorum)));
                self.with_loss.extend(status.reports_loss.then_some(node_id));
                self.links_of_peers.insert(node_id, status.broken_links);
                self.awaited_trust.extend(status.awaited_trust);

                let PeerStatus { broker, vitals, silent_listener, shutdown, .. } = status;
                let node = NodeSelfReport { broker, vitals, silent_listener };
                AgentObservation::Reported { node, phase: shutdown, queried_at: response.queried_at }
            }
            Err(error) => {
                self.has_agent_of_other_ca |= error.tls_error().is_some_and(is_unknown_ca);

                let failure = StopFinding::new(agent_failure_reason(&error), error_chain(&error));
                match error {
                    AgentError::Unreachable(DialError::ConnectionRefused { .. }) => {
                        AgentObservation::PortClosed(failure.message)
                    }
                    AgentError::TimedOut { .. } => AgentObservation::Silent(failure),
                    _ => AgentObservation::Failed(failure),
                }
            }
        }
    }

    /// The certificates whose source may have a new CA: those for which a peer awaits the trust of this node, and those
    /// between nodes if any node does not trust another one.
    pub(crate) fn doubtful_certificates(&self, context: &SidecarContext) -> BTreeSet<String> {
        let awaited = self.awaited_trust.iter().filter(|awaited| awaited.pod.as_str() == context.pod);
        let mut names = BTreeSet::from_iter(awaited.map(|awaited| awaited.certificate.to_string()));

        let links =
            self.judgements.iter().map(|judgement| &judgement.link).chain(self.links_of_peers.values().flatten());
        let mut failures = links.filter_map(|link| link.failure.as_ref());
        if self.has_agent_of_other_ca || failures.any(|failure| failure.reason == Reason::IssuerNotTrusted) {
            names.extend(certificates_between_nodes(context));
        }
        names
    }
}

/// A dedicated broker has no controller listener, but connects to those of others.
fn certificates_between_nodes(context: &SidecarContext) -> Vec<String> {
    let channels = &context.channels;
    let for_brokers = channels.listeners.iter().filter(|listener| listener.purpose == ListenerPurpose::Brokers);
    let for_controllers = channels.controller_listener.iter().map(|(name, _)| name);
    let listeners = Vec::from_iter(for_brokers.map(|listener| &listener.name).chain(for_controllers));

    let profiles = context.certificate_stores.iter().map(|stores| stores.profile());
    let used = profiles.filter(|profile| profile.listeners.iter().any(|name| listeners.contains(&name)));
    used.map(|profile| profile.name.clone()).collect()
}

/// The reason that the same failure of a Kafka listener has.
fn agent_failure_reason(error: &AgentError) -> Reason {
    match error {
        AgentError::Unreachable(dial_error) => dial_error.reason(),
        _ if error.tls_error().is_some_and(is_unknown_ca) => Reason::IssuerNotTrusted,
        AgentError::NotAuthenticated { .. } => Reason::TlsHandshakeFailed,
        _ => Reason::PeerNotResponding,
    }
}

/// The other nodes. An attached agent has none, because the properties do not name the other agents.
pub(crate) fn peers(context: &SidecarContext) -> Vec<ClusterNode> {
    let mut nodes = context.controllers().nodes.clone();
    nodes.retain(|node| node.node_id != context.channels.node_id);
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{SnapshotPublisher, testing};
    use crate::cluster::ProcessRoles;
    use crate::health::parse_peer_status;
    use crate::quorum::testing::{at, node};

    fn link_after(status: &str) -> PeerLink {
        let response = AgentResponse { queried_at: at(0), status: Ok(parse_peer_status(status.as_bytes()).unwrap()) };
        let agent = PeerReports::default().add(node(2), response);
        PeerObservation { node_id: node(2), roles: ProcessRoles::Combined, listeners: None, agent }.contact()
    }

    #[test]
    fn follower_may_stand_still_for_its_fetch_wait() {
        for (settings, want_ms) in [("", 500), ("properties: {all: {replica.fetch.wait.max.ms: 5000}}", 5000)] {
            let publisher = SnapshotPublisher::new(crate::health::testing::full_snapshot()).0;
            let mut context = testing::context(publisher, &testing::memory_stores([]));
            let pool = "{statefulSet: kafka, roles: [broker, controller], replicas: 3}";
            context.inputs = Some(testing::node_inputs("kafka-0", pool, settings).into());
            assert_eq!(fetch_wait(&context), Duration::from_millis(want_ms));
        }
    }

    #[test]
    fn peer_fails_if_its_agent_reports_kafka_down() {
        for (status, want) in [("Unfenced", false), ("Starting", true), ("Fenced", true), ("Frozen", true)] {
            let broker = format!(r#"{{"status": "{status}", "message": "", "since": "2027-01-15T08:00:00Z"}}"#);
            let link = link_after(&format!(r#"{{"stop": null, "node": {{"nodeId": 2}}, "broker": {broker}}}"#));
            assert_eq!([link.failure.is_some(), link.is_broker_only], [want; 2], "{status}");
        }
    }

    #[test]
    fn peer_fails_if_its_name_leads_to_another_node() {
        let failure = link_after(r#"{"stop": null, "node": {"nodeId": 1}}"#).failure.unwrap();
        assert_eq!(failure.message, "the name of node 2 resolves to node 1");
    }
}
