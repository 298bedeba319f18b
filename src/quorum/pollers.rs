//! Observes the controllers and this broker over the network.
//!
//! Nodes are queried at the same time, so that an unresponsive one does not delay the others. Connections are kept: a
//! TLS handshake every second would cost both sides more than everything else that the agent does.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::base::network::{DialError, connect_tcp};
use crate::base::{error_chain, steady_now};
use crate::kafka::{
    ApiVersions, CLIENT_TIMEOUT, ConnectionError, Endpoint, ListedBroker, NodeId, QuorumInfo, RepeatedRequest,
    SendRequest,
};
use crate::quorum::fetch_times::FetchTimes;
use crate::quorum::observation::{
    BrokerObservation, ControllerResponse, ListenerState, QueriedController, QuorumObservation,
};
use crate::quorum::response_times::ResponseTimes;

#[derive(Debug, Clone)]
pub struct ControllerEndpoint {
    pub node_id: Option<NodeId>,
    /// Its listener. A new leaf or new trust anchors in it are used from the next connection on.
    pub endpoint: Endpoint,
}

/// Observes the controllers repeatedly.
#[derive(Default)]
pub struct QuorumPoller {
    /// By the index of the controller.
    controllers: BTreeMap<usize, PersistentConnection<QuorumInfo, ControllerResponse>>,
    /// The broker that has forwarded the last request to the leader, while this node does not reach the leader itself.
    forwarding_broker: Option<(NodeId, Endpoint, PersistentConnection<QuorumInfo, ControllerResponse>)>,
    fetch_times: FetchTimes,
    /// The index of the last leader that responded.
    leader: Option<usize>,
    /// The indexes of the controllers that rejected this agent the last time.
    rejecting: Vec<usize>,
}

/// Observes this broker repeatedly: its own listener, and how peer brokers list it.
pub struct BrokerPoller {
    /// The result is the state of the listener, and the applied metadata offset.
    own_listener: PersistentConnection<ApiVersions, (ListenerState, Option<i64>)>,
    /// The result is whether the peer lists this broker as unfenced; `None` if it returned no list.
    peers: BTreeMap<NodeId, PersistentConnection<Vec<ListedBroker>, Option<bool>>>,
}

/// A connection to one Kafka node, which is opened when it is needed. `R` is a response, and `T` its evaluation.
///
/// A connection that breaks is opened again at once. If it cannot be opened there is a pause, which grows each time;
/// until it ends, the last result is repeated.
struct PersistentConnection<R, T> {
    request: RepeatedRequest<R>,
    pause: Option<ReconnectPause<T>>,
}

struct ReconnectPause<T> {
    until: Instant,
    length: Duration,
    last_result: T,
}

/// The first and the longest pause: shorter than an election may take, but long enough that the log of a node that
/// rejects this agent does not fill up.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// A controller's queue has no requests of producers, and its peers give up after 2 s (`controller.quorum.request.timeout.ms`).
/// This leaves time for a handshake on a busy machine.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(4);

impl QuorumPoller {
    /// Queries this node's own controller, the last leader, and those that rejected this agent. The others are queried
    /// only if that one is no longer the leader. `own_index` is the index of this node in `controllers`, whose order
    /// must not change between calls. There are two rounds, and each ends `within` that time.
    pub async fn observe(
        &mut self,
        controllers: &[ControllerEndpoint],
        own_index: Option<usize>,
        within: Duration,
    ) -> QuorumObservation {
        let at = steady_now();
        let not_queried = |one: &ControllerEndpoint| QueriedController {
            node_id: one.node_id,
            address: one.endpoint.address.clone(),
            response: ControllerResponse::NotQueried,
        };
        let mut observed: Vec<_> = controllers.iter().map(not_queried).collect();
        let first = self.first_indexes(controllers.len(), own_index);
        let others = (0..controllers.len()).filter(|index| !first.contains(index)).collect();
        for indexes in [first, others] {
            if leader_index(&observed).is_some() {
                break;
            }
            let deadline = Instant::now() + within;
            let mut queries = JoinSet::new();
            for (index, controller) in controllers.iter().enumerate().filter(|(index, _)| indexes.contains(index)) {
                let endpoint = controller.endpoint.clone();
                let mut connection = self.controllers.remove(&index).unwrap_or_else(quorum_connection);
                let classify = move |result| classify_controller(result, own_index == Some(index));
                queries
                    .spawn(async move { (index, connection.query(&endpoint, deadline, classify).await, connection) });
            }
            for (index, response, connection) in queries.join_all().await {
                self.controllers.insert(index, connection);
                if let Some(controller) = observed.get_mut(index) {
                    controller.response = response;
                }
            }
        }
        self.leader = leader_index(&observed);
        let is_rejecting = |one: &QueriedController| matches!(one.response, ControllerResponse::Rejected(_));
        let rejecting = observed.iter().enumerate().filter(|(_, one)| is_rejecting(one));
        self.rejecting = rejecting.map(|(index, _)| index).collect();
        QuorumObservation { at, controllers: observed }
    }

    /// The controllers to query first. A rejection is only known to last if it is confirmed each time.
    fn first_indexes(&self, count: usize, own_index: Option<usize>) -> Vec<usize> {
        let is_first = |index: &usize| {
            self.leader.is_none() || [self.leader, own_index].contains(&Some(*index)) || self.rejecting.contains(index)
        };
        (0..count).filter(is_first).collect()
    }

    /// If this node may be cut off from the leader, queries another broker, which forwards the request to the leader. That is
    /// the broker of the last round if it has done so, and `next_broker` otherwise. Any other response is ignored: that the
    /// broker reaches no leader proves nothing about the controllers.
    pub async fn query_broker(
        &mut self,
        observation: &mut QuorumObservation,
        next_broker: &(NodeId, Endpoint),
        within: Duration,
    ) {
        let former = self.forwarding_broker.take();
        if !may_hide_leader(&observation.controllers) {
            return;
        }
        let (node_id, endpoint, mut connection) =
            former.unwrap_or_else(|| (next_broker.0, next_broker.1.clone(), quorum_connection()));
        let classify = |result| classify_controller(result, false);
        let deadline = Instant::now() + within;
        let response = connection.query(&endpoint, deadline, classify).await;
        if response.leader_info().is_some() {
            let address = endpoint.address.clone();
            observation.controllers.push(QueriedController { node_id: Some(node_id), address, response });
            self.forwarding_broker = Some((node_id, endpoint, connection));
        }
    }

    /// Corrects the times in the leader's response. Returns how far its clock is behind the timestamps that it has reported.
    pub fn correct_fetch_times(&mut self, observation: &mut QuorumObservation) -> Duration {
        let leader = leader_index(&observation.controllers).and_then(|index| observation.controllers.get_mut(index));
        match leader.map(|leader| &mut leader.response) {
            Some(ControllerResponse::Leader(info)) => self.fetch_times.correct(info, observation.at),
            _ => Duration::ZERO,
        }
    }
}

impl Default for BrokerPoller {
    fn default() -> Self {
        let own_listener = PersistentConnection::new(CLIENT_TIMEOUT, |broker| Box::pin(broker.api_versions()));
        Self { own_listener, peers: BTreeMap::new() }
    }
}

impl BrokerPoller {
    /// Queries this broker's own inter-broker listener, and `peers` for how they list it. Ends `within` that time.
    pub async fn observe(
        &mut self,
        node_id: NodeId,
        own_listener: Option<&Endpoint>,
        peers: &[(NodeId, Endpoint)],
        within: Duration,
    ) -> BrokerObservation {
        let at = steady_now();
        let deadline = Instant::now() + within;
        self.peers.retain(|one, _| peers.iter().any(|(peer, _)| peer == one));
        let mut queries = JoinSet::new();
        for (peer, endpoint) in peers.iter().cloned() {
            let mut connection = self.peers.remove(&peer).unwrap_or_else(listing_connection);
            queries.spawn(async move {
                let classify = |result: Result<Vec<ListedBroker>, ConnectionError>| {
                    Some(result.ok()?.iter().any(|one| one.node_id == node_id && !one.is_fenced))
                };
                let listed = connection.query_or_take_late(&endpoint, deadline, classify).await;
                (peer, connection, listed)
            });
        }
        let (own_listener, applied_offset) = match own_listener {
            Some(endpoint) => self.own_listener.query_or_take_late(endpoint, deadline, classify_own_listener).await,
            None => (ListenerState::Unknown, None),
        };
        let mut listed_as_unfenced = Vec::new();
        for (peer, connection, listed) in queries.join_all().await {
            self.peers.insert(peer, connection);
            listed_as_unfenced.extend(listed);
        }
        let response_times = ResponseTimes::of(self.own_listener.request.response_times());
        BrokerObservation { at, own_listener, applied_offset, response_times, listed_as_unfenced }
    }
}

impl<R: Send + 'static, T: Clone> PersistentConnection<R, T> {
    fn new(timeout: Duration, send: SendRequest<R>) -> Self {
        Self { request: RepeatedRequest::new(timeout, send), pause: None }
    }

    /// As [`Self::query`]. If no response comes in time, one that has arrived since the last query counts.
    async fn query_or_take_late(
        &mut self,
        endpoint: &Endpoint,
        deadline: Instant,
        classify: impl FnOnce(Result<R, ConnectionError>) -> T,
    ) -> T {
        let late = self.request.take_late_response();
        let classify_newest = |result| match (result, late) {
            (Err(ConnectionError::ResponseTimedOut { .. }), Some(late)) => classify(Ok(late)),
            (result, _) => classify(result),
        };
        self.query(endpoint, deadline, classify_newest).await
    }

    /// Queries `endpoint`, and evaluates the response or the error with `classify`. Ends at `deadline`.
    async fn query(
        &mut self,
        endpoint: &Endpoint,
        deadline: Instant,
        classify: impl FnOnce(Result<R, ConnectionError>) -> T,
    ) -> T {
        if let Some(pause) = self.pause.as_ref().filter(|pause| Instant::now() < pause.until) {
            return pause.last_result.clone();
        }

        let result = classify(self.request.query(endpoint, deadline).await);
        let last_pause = self.pause.take();
        if !self.request.is_connected() {
            let length = last_pause.map_or(FIRST_PAUSE, |pause| pause.length.saturating_mul(2).min(MAX_PAUSE));
            self.pause = Some(ReconnectPause { until: Instant::now() + length, length, last_result: result.clone() });
        }
        result
    }
}

fn quorum_connection() -> PersistentConnection<QuorumInfo, ControllerResponse> {
    PersistentConnection::new(CONTROLLER_TIMEOUT, |node| Box::pin(node.describe_quorum()))
}

fn listing_connection() -> PersistentConnection<Vec<ListedBroker>, Option<bool>> {
    PersistentConnection::new(CLIENT_TIMEOUT, |broker| Box::pin(broker.describe_cluster()))
}

/// Connects to each controller and sends nothing, for an agent that cannot query them because of `obstacle`. That shows
/// which of them run. Ends `within` that time.
pub async fn dial_controllers(
    addresses: Vec<(Option<NodeId>, String)>,
    obstacle: &str,
    within: Duration,
) -> QuorumObservation {
    let at = steady_now();
    let deadline = Instant::now() + within;
    let mut dials = JoinSet::new();
    for (node_id, address) in addresses {
        let accepted = ControllerResponse::Rejected(obstacle.to_owned());
        dials.spawn(async move {
            let response = match connect_tcp(&address, deadline).await {
                Ok(_) => accepted,
                Err(error) => classify_controller(Err(error.into()), false),
            };
            QueriedController { node_id, address, response }
        });
    }
    QuorumObservation { at, controllers: dials.join_all().await }
}

/// The state of this broker's own listener, and the metadata offset that the broker has applied.
fn classify_own_listener(result: Result<ApiVersions, ConnectionError>) -> (ListenerState, Option<i64>) {
    match result.map(|versions| versions.finalized_features_epoch) {
        Ok(Some(offset)) => (ListenerState::HasMetadata, Some(offset)),
        Ok(None) => (ListenerState::Open, None),
        // Only a controller shows with this error that metadata is applied.
        Err(error) if error.is_not_leader() => (ListenerState::Open, None),
        Err(error) => (classify_controller(Err(error), true).listener_state(), None),
    }
}

/// Whether no leader has responded, and a controller may be the leader nevertheless. A name that is missing or leads to
/// another pod in this pod only makes a running controller look as if it were down.
fn may_hide_leader(observed: &[QueriedController]) -> bool {
    let is_follower = |one: &QueriedController| one.response == ControllerResponse::NotLeader;
    leader_index(observed).is_none() && (observed.is_empty() || !observed.iter().all(is_follower))
}

/// The index of the leader. If several nodes claim to be the leader, the highest epoch counts.
fn leader_index(observed: &[QueriedController]) -> Option<usize> {
    let leaders = observed.iter().enumerate().filter(|(_, one)| one.response.leader_info().is_some());
    leaders.max_by_key(|(_, one)| one.response.leader_info().map(|info| info.leader_epoch)).map(|(index, _)| index)
}

/// `is_own`: it is a listener of this node. A connection of a node to itself cannot be lost on the network. If it times
/// out, the listener's queue of waiting connections is full, because the process accepts none. Its pod exists, even if
/// its name does not.
fn classify_controller(result: Result<QuorumInfo, ConnectionError>, is_own: bool) -> ControllerResponse {
    let error = match result {
        Ok(info) => return ControllerResponse::Leader(info),
        Err(error) => error,
    };
    let message = error_chain(&error);
    match error {
        error if error.is_not_leader() => ControllerResponse::NotLeader,
        ConnectionError::Dial(DialError::ConnectionRefused { .. }) => ControllerResponse::ConnectionRefused(message),
        ConnectionError::Dial(DialError::ConnectTimedOut { .. }) if is_own => ControllerResponse::TimedOut(message),
        ConnectionError::Dial(DialError::UnknownHost { .. }) if !is_own => ControllerResponse::NoDnsName(message),
        ConnectionError::Dial(_) => ControllerResponse::Unreachable(message),
        ConnectionError::ResponseTimedOut { .. } => ControllerResponse::TimedOut(message),
        ConnectionError::Tls { .. }
        | ConnectionError::ConnectionClosed { .. }
        | ConnectionError::Response { .. }
        | ConnectionError::Other(_) => ControllerResponse::Rejected(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::network::classify_lookup_error;
    use crate::kafka::{WireReader, check_error_code, decode_api_versions};

    #[test]
    fn controllers_that_rejected_the_agent_are_queried_again() {
        let check = |leader, rejecting: &[usize], own_index, want: &[usize]| {
            let poller = QuorumPoller { leader, rejecting: rejecting.to_vec(), ..QuorumPoller::default() };
            assert_eq!(poller.first_indexes(5, own_index), want);
        };
        check(None, &[], None, &[0, 1, 2, 3, 4]);
        check(Some(3), &[], None, &[3]);
        check(Some(3), &[], Some(1), &[1, 3]);
        check(Some(3), &[4, 0], Some(3), &[0, 3, 4]);
    }

    #[test]
    fn failed_lookup_does_not_mean_a_missing_dns_name() {
        for (text, is_own, want) in [
            ("Name or service not known", false, ListenerState::NoDnsName),
            ("Name or service not known", true, ListenerState::Unknown),
            ("Temporary failure in name resolution", false, ListenerState::Unknown),
        ] {
            let error = classify_lookup_error("kafka-1.kafka:9093", std::io::Error::other(text));
            assert_eq!(classify_controller(Err(error.into()), is_own).listener_state(), want, "{text} {is_own}");
        }
    }

    #[test]
    fn own_listener_state_follows_the_error() {
        let address = || "kafka-0:9092".to_owned();
        let source = || std::io::Error::other("");
        let not_leader = check_error_code(6, None).unwrap_err();
        for (error, want) in [
            (ConnectionError::Dial(DialError::LookupTimedOut { address: address() }), ListenerState::Unknown),
            (ConnectionError::Dial(DialError::ConnectTimedOut { address: address() }), ListenerState::Unresponsive),
            (ConnectionError::ResponseTimedOut { address: address() }, ListenerState::Unresponsive),
            (
                ConnectionError::Dial(DialError::ConnectionRefused { address: address(), source: source() }),
                ListenerState::Closed,
            ),
            (ConnectionError::ConnectionClosed { address: address(), source: source() }, ListenerState::Open),
            (
                ConnectionError::Response { address: address(), wanted: "ApiVersions", source: not_leader },
                ListenerState::Open,
            ),
        ] {
            let message = error.to_string();
            assert_eq!(classify_own_listener(Err(error)), (want, None), "{message}");
        }
    }

    #[test]
    fn broker_with_an_applied_offset_has_metadata() {
        // A response without API keys. The offset is a tagged field.
        let response = [0, 0, 1, 0, 0, 0, 0];
        for (tagged_fields, want) in [
            (&[0][..], (ListenerState::Open, None)),
            (&[1, 1, 8, 0, 0, 0, 0, 0, 0, 0, 7], (ListenerState::HasMetadata, Some(7))),
        ] {
            let versions = decode_api_versions(WireReader::new(&[&response[..], tagged_fields].concat())).unwrap();
            assert_eq!(classify_own_listener(Ok(versions)), want);
        }
    }
}
