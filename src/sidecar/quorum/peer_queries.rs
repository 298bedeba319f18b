//! Queries other nodes: whether their Kafka responds, and from their agents whether they are about to stop and what they
//! observe.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext, agent_tls_client, peer_agent};
use crate::agent_api;
use crate::agent_api::AgentError;
use crate::base::network::DialError;
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain, steady_now};
use crate::cluster::{ClusterNode, ProcessRoles};
use crate::health::{AwaitedTrust, PeerStatus};
use crate::kafka::NodeId;
use crate::pki::is_unknown_ca;
use crate::program::run_concurrently;
use crate::quorum::{
    PeerFailures, PeerLink, PeerShutdown, QuorumEvaluation, SampledPartition, StopFinding, UnknownPeer, VitalSigns,
};
use crate::reload::ListenerPurpose;
use crate::sidecar::quorum::listener_checks::{BusyPeers, ListenerChecks};
use crate::sidecar::quorum::progress_check::ProgressCheck;

/// The result of one query of some peers. A peer that is down has only its link.
#[derive(Debug, Default)]
pub struct PeerReports {
    pub links: BTreeMap<NodeId, PeerLink>,
    pub vitals: BTreeMap<NodeId, VitalSigns>,
    pub silent_listeners: BTreeMap<NodeId, BoundedText>,
    pub stops: Vec<PeerShutdown>,
    pub quorums: Vec<(NodeId, QuorumEvaluation)>,
    /// The links that the agents of the peers report as broken.
    pub links_of_peers: BTreeMap<NodeId, Vec<PeerLink>>,
    pub unknown: Vec<UnknownPeer>,
    /// The peers that report `MetadataLost`.
    pub with_loss: Vec<NodeId>,
    /// Whether an agent has presented a leaf of a CA that this node does not trust. Its Kafka may not run yet.
    pub has_agent_of_other_ca: bool,
    pub awaited_trust: Vec<AwaitedTrust>,
    /// Whether `links` lacks the result of a check of progress that is still running.
    pub is_progress_pending: bool,
}

#[derive(Default)]
pub(crate) struct PeerQueries {
    endpoints: ClusterEndpoints,
    listeners: ListenerChecks,
    failures: PeerFailures,
    busy: BusyPeers,
    progress: ProgressCheck,
}

type AgentResponse = Result<PeerStatus, AgentError>;

/// For all peers, which are queried concurrently.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Kafka's default of `replica.fetch.wait.max.ms`.
const DEFAULT_FETCH_WAIT: Duration = Duration::from_millis(500);

impl PeerQueries {
    /// Returns whether a check was due. The following queries include its result.
    pub(crate) async fn start_progress_check(
        &mut self,
        context: &SidecarContext,
        sample: Arc<[SampledPartition]>,
    ) -> bool {
        self.endpoints.refresh(context);
        let own = self.endpoints.own_broker.clone().map(|endpoint| (context.channels.node_id, endpoint));
        let brokers = self.endpoints.other_brokers.iter().cloned().chain(own);
        let extra_time = self.busy.values().map(|times| times.extra_time()).fold(context.extra_time(), Duration::max);
        self.progress.start(sample, brokers, extra_time + fetch_wait(context)).await
    }

    /// `fetching` are the nodes that fetch from the leader of the quorum.
    pub(crate) async fn query(
        &mut self,
        context: &SidecarContext,
        peers: &[ClusterNode],
        fetching: &BTreeSet<NodeId>,
    ) -> PeerReports {
        self.endpoints.refresh(context);
        let queried_at = steady_now();
        let deadline = Instant::now() + QUERY_TIMEOUT;
        let node_ids: Vec<NodeId> = peers.iter().map(|node| node.node_id).collect();
        let (listeners, responses, ()) = tokio::join!(
            self.listeners.check(&self.endpoints, &node_ids, deadline),
            query_agents(context, peers, deadline),
            self.progress.wait(deadline)
        );

        self.update_busy_peers(&node_ids, &responses, fetching);
        let links = self.listeners.evaluate(listeners, &self.busy).await;
        let mut reports = PeerReports { links, ..PeerReports::default() };
        for (node, response) in peers.iter().zip(responses) {
            // A firewall may drop only new connections. The kept ones would hide that.
            if matches!(response, Ok(Err(AgentError::Unreachable(DialError::ConnectTimedOut { .. })))) {
                self.listeners.disconnect(node.node_id);
            }
            match response {
                Ok(response) => reports.add(node.node_id, node.pool.roles, queried_at, response),
                Err(cause) => reports.unknown.push(unknown_peer(node, &cause)),
            }
        }
        self.failures.record(&mut reports.links, queried_at);
        reports.compare_vitals(&context.state.own_vitals.get());

        let is_stuck = context.publisher.latest().broker.as_ref().is_some_and(|broker| broker.status.is_stuck());
        self.progress.exclude_stalled_brokers(&mut reports.links, is_stuck.then_some(context.channels.node_id));
        reports.is_progress_pending = self.progress.is_pending();

        // If this broker takes no new clients either, they lose nothing by its restart.
        if context.publisher.latest().silent_listener().is_none() {
            reports.exclude_silent_brokers();
        }
        reports
    }

    /// A busy peer keeps fetching metadata, and one that freezes does not.
    fn update_busy_peers(
        &mut self,
        peers: &[NodeId],
        responses: &[Result<AgentResponse, String>],
        fetching: &BTreeSet<NodeId>,
    ) {
        for (node_id, response) in peers.iter().zip(responses) {
            if let Ok(Ok(PeerStatus { broker: Some(broker), .. })) = response {
                self.busy.insert(*node_id, broker.response_times.unwrap_or_default());
            }
        }
        self.busy.retain(|node_id, times| times.is_busy() && fetching.contains(node_id));
    }
}

/// How long a healthy follower may wait for enough bytes. Brokers are assumed to share that setting.
fn fetch_wait(context: &SidecarContext) -> Duration {
    let line =
        context.inputs.as_ref().and_then(|inputs| inputs.server_properties.line_in_use("replica.fetch.wait.max.ms"));
    line.and_then(|line| line.value.parse().ok()).map_or(DEFAULT_FETCH_WAIT, Duration::from_millis)
}

/// One result for each peer. The outer error is why its agent was not queried.
async fn query_agents(
    context: &SidecarContext,
    peers: &[ClusterNode],
    deadline: Instant,
) -> Vec<Result<AgentResponse, String>> {
    if peers.is_empty() {
        return Vec::new();
    }

    let client = agent_tls_client(context).map_err(|error| error.message);
    let queries = peers.iter().map(|node| {
        let target = client.clone().and_then(|client| {
            let target = peer_agent(context, node, client.as_ref());
            target.ok_or_else(|| "the settings give its agent no valid address".to_owned())
        });
        async move { Ok(agent_api::fetch_peer_status(&target?, deadline).await) }
    });
    run_concurrently(peers.len(), queries).await
}

impl PeerReports {
    /// Adds the response of an agent. `links` must have the result of the check of its Kafka already, if there is one.
    pub fn add(&mut self, node_id: NodeId, roles: ProcessRoles, queried_at: SystemTime, response: AgentResponse) {
        let is_kafka_checked = self.links.contains_key(&node_id);
        let link = self.links.entry(node_id).or_insert(PeerLink::reached(node_id, None));
        match response {
            // Without TLS, or with a wildcard certificate, only this shows that the name leads to another node.
            Ok(PeerStatus { node_id: Some(other), .. }) if other != node_id => {
                let cause = format!("the name of node {node_id} leads to node {other}");
                link.failure = Some(StopFinding::new(Reason::AgentNodeIdMismatch, &cause));
                link.is_broker_only = false;
                self.unknown.push(UnknownPeer { node_id, roles, cause });
            }
            Ok(status) => {
                if let Some(broker) = status.broker.filter(|one| !one.status.may_serve() && link.failure.is_none()) {
                    let message = format!("its agent reports the broker as {}: {}", broker.status, broker.message);
                    link.failure =
                        Some(StopFinding::new(broker.status.reason().unwrap_or(Reason::KafkaNotRunning), message));
                    link.is_broker_only = roles.is_controller();
                }
                self.vitals.insert(node_id, status.vitals);
                self.silent_listeners.extend(status.silent_listener.map(|cause| (node_id, cause)));
                self.stops.push(PeerShutdown { node_id, roles, phase: status.shutdown, queried_at });
                self.quorums.extend(status.quorum.map(|quorum| (node_id, quorum)));
                self.with_loss.extend(status.reports_loss.then_some(node_id));
                self.links_of_peers.insert(node_id, status.broken_links);
                self.awaited_trust.extend(status.awaited_trust);
            }
            // A NetworkPolicy can refuse a connection too, so only a Kafka that refuses as well shows that the pod is down.
            Err(error) if is_refused(&error) && link.is_down() => {}
            Err(error) => {
                self.has_agent_of_other_ca |= error.tls_error().is_some_and(is_unknown_ca);
                let cause = error_chain(&error);
                if !is_kafka_checked && !is_refused(&error) {
                    link.failure = Some(StopFinding::new(agent_failure_reason(&error), &cause));
                }
                self.unknown.push(UnknownPeer { node_id, roles, cause });
            }
        }
    }

    /// The certificates whose source may have a new CA: those for which a peer awaits the trust of this node, and those
    /// between nodes if any node does not trust another one.
    pub(crate) fn doubtful_certificates(&self, context: &SidecarContext) -> BTreeSet<String> {
        let awaited = self.awaited_trust.iter().filter(|awaited| awaited.pod.as_str() == context.pod);
        let mut names = BTreeSet::from_iter(awaited.map(|awaited| awaited.certificate.to_string()));

        let links = self.links.values().chain(self.links_of_peers.values().flatten());
        let mut failures = links.filter_map(|link| link.failure.as_ref());
        if self.has_agent_of_other_ca || failures.any(|failure| failure.reason == Reason::IssuerNotTrusted) {
            names.extend(certificates_between_nodes(context));
        }
        names
    }

    fn exclude_silent_brokers(&mut self) {
        for (node_id, link) in self.links.iter_mut().filter(|(_, link)| link.failure.is_none()) {
            let Some(cause) = self.silent_listeners.get(node_id) else { continue };
            link.failure = Some(StopFinding::new(Reason::ListenerNotResponding, cause.as_str()));
            link.is_broker_only = true;
        }
    }

    /// Gives a failure to each peer that responds, but is far slower than the other nodes.
    fn compare_vitals(&mut self, own: &VitalSigns) {
        for (node_id, link) in self.links.iter_mut().filter(|(_, link)| link.failure.is_none()) {
            let others = self.vitals.iter().filter(|(other, _)| *other != node_id).map(|(_, signs)| signs);
            let abnormality =
                self.vitals.get(node_id).and_then(|signs| signs.abnormality_beside(own, others.chain([own])));
            link.failure = abnormality.map(|message| StopFinding::new(Reason::NodeUnstable, message));
        }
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

fn is_refused(error: &AgentError) -> bool {
    matches!(error, AgentError::Unreachable(DialError::ConnectionRefused { .. }))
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

pub(crate) fn unknown_peer(node: &ClusterNode, cause: &str) -> UnknownPeer {
    UnknownPeer { node_id: node.node_id, roles: node.pool.roles, cause: cause.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{SnapshotPublisher, testing};
    use crate::health::parse_peer_status;
    use crate::quorum::testing::{at, node};

    fn link_after(status: &str) -> PeerLink {
        let mut reports = PeerReports::default();
        reports.add(node(2), ProcessRoles::Combined, at(0), Ok(parse_peer_status(status.as_bytes()).unwrap()));
        reports.links.remove(&node(2)).unwrap()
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
        assert_eq!(failure.message, "the name of node 2 leads to node 1");
    }
}
