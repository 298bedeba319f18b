//! The agent's HTTP server, with two ports.
//!
//! Responses come from memory: they are made from the latest snapshot, and an order is only queued. The preStop hook
//! waits, and a verdict on a stop waits for a query of the peers. So do the requests of a recovery, and those about clients, whose lists are too large for the snapshot.
//!
//! Only a caller in the pod, or one through a port-forward, gets the names of topics and principals.
//!
//! This file does I/O.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use std::{fmt, io};

use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::header::HeaderValue;
use hyper::{Request, StatusCode, header};
use rustls::ServerConfig;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::agent_api::address::AgentListenAddresses;
use crate::agent_api::orders::{AcceptedOrder, OrderAcceptedBody, OrderKind, ScaleDownBody};
use crate::agent_api::recovery::{RecoveryCall, recovery_response};
use crate::agent_api::routes::{AgentPort, HostNames, HttpRoute, RouteRefusal};
use crate::agent_api::verdict_log::log_stop_verdict;
use crate::agent_api::verdict_wait::{PeerCheckRequest, check_peers};
use crate::agent_api::waiting_callers::WaitingCallers;
use crate::agent_api::{page, routes};
use crate::base::network::{
    AGENT_RATES, HandshakeLimiter, HttpCaller, HttpPort, HttpResponse, PortTls, RefusalBody, response,
};
use crate::base::reporting::{BoundedText, rfc3339, without_names};
use crate::base::{HasReason, Reason, ReportedError, error_chain, network, steady_now};
use crate::cluster::{ScaleDownPolicy, ScaleDownRequest};
use crate::health;
use crate::health::{
    METRICS_CONTENT_TYPE, OrderState, OrderStatus, PrestopWait, Probe, ProbeDurations, Snapshot, Watchdog,
};
use crate::quorum::{MAX_OBSERVATION_AGE, StopDecision, StopFinding, StopPermission};
use crate::state::RevocationList;

#[derive(Debug)]
pub struct AgentSockets {
    pub read: TcpListener,
    pub orders: TcpListener,
}

/// What the server reads, and where it sends orders.
#[derive(Debug)]
pub struct AgentServerContext {
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The TLS configuration of the read port, for other agents; `None` until there is a certificate.
    pub peer_tls: watch::Receiver<Option<Arc<ServerConfig>>>,
    pub host_names: HostNames,
    /// The queue of orders. If it is full, an order is refused.
    pub orders: mpsc::Sender<AcceptedOrder>,
    pub access_requests: mpsc::Sender<AccessRequest>,
    pub recovery_calls: mpsc::Sender<RecoveryCall>,
    pub watchdog: Watchdog,
    /// The last request to scale the pool with `maxReplicas` down.
    pub scale_down: watch::Sender<Option<ScaleDownRequest>>,
    pub scale_down_policy: watch::Receiver<ScaleDownPolicy>,
    /// `None` for an attached agent, which has no list of its peers.
    pub peer_checks: Option<mpsc::Sender<PeerCheckRequest>>,
    pub prestop_calls: Arc<Notify>,
    pub max_prestop_wait: Duration,
}

/// A request about clients or revocations, for the loop that has them.
#[derive(Debug)]
pub struct AccessRequest {
    pub query: AccessQuery,
    /// For the response as JSON.
    pub reply: oneshot::Sender<Result<String, ReportedError>>,
}

#[derive(Debug)]
pub enum AccessQuery {
    Clients,
    Revocations,
    Revoke(RevocationList),
}

struct AgentServerState {
    context: AgentServerContext,
    probe_durations: ProbeDurations,
    /// The start time of the agent in milliseconds, so that numbers are unique across restarts.
    first_order: u64,
    next_order: AtomicU64,
    waiting_verdicts: WaitingCallers,
}

pub fn listen(addresses: &AgentListenAddresses) -> io::Result<AgentSockets> {
    let read = match addresses.read_ip {
        Some(ip) => network::bind((ip, addresses.read_port).into())?,
        None => network::bind_all(addresses.read_port)?,
    };
    Ok(AgentSockets { read, orders: network::bind(addresses.orders)? })
}

/// Serves both ports until `shutdown` completes. Responses in progress then have one second to finish.
pub async fn serve(listeners: AgentSockets, context: AgentServerContext, shutdown: impl Future<Output = ()>) {
    let started_at = context.snapshots.borrow().agent.started_at;
    let since_epoch = started_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let first_order = u64::try_from(since_epoch.as_millis()).unwrap_or_default();
    let response_timeout = context.max_prestop_wait.max(MAX_OBSERVATION_AGE);
    let encryption = PortTls::Optional(context.peer_tls.clone(), HandshakeLimiter::new(AGENT_RATES));
    let read = HttpPort { encryption, ..HttpPort::plain(listeners.read, response_timeout) };
    let orders = HttpPort::plain(listeners.orders, response_timeout);
    let next_order = AtomicU64::new(first_order);
    let server = AgentServerState {
        context,
        probe_durations: health::probe_durations(),
        first_order,
        next_order,
        waiting_verdicts: WaitingCallers::default(),
    };
    let server = Arc::new(server);
    let respond_at = |port| {
        let server = Arc::clone(&server);
        move |request| respond(port, Arc::clone(&server), request)
    };
    let (stop, stopped) = watch::channel(());
    let end = async move {
        shutdown.await;
        drop(stop);
    };
    tokio::join!(
        network::serve(read, respond_at(AgentPort::Read), stopped.clone()),
        network::serve(orders, respond_at(AgentPort::Orders), stopped),
        end,
    );
}

async fn respond(port: AgentPort, server: Arc<AgentServerState>, request: Request<Bytes>) -> HttpResponse {
    let source = request.extensions().get::<HttpCaller>().map_or(IpAddr::from([0; 4]), |caller| caller.address);
    let answer = route_response(port, server, source, request).await;
    // The metrics have no messages, and their labels must stay distinct.
    let is_metrics = answer.headers().get(hyper::header::CONTENT_TYPE).is_some_and(|kind| kind == METRICS_CONTENT_TYPE);
    if port == AgentPort::Orders || is_in_pod(source) || is_metrics {
        return answer;
    }
    let (head, body) = answer.into_parts();
    let Ok(body) = body.collect().await;
    HttpResponse::from_parts(head, Full::from(without_names(&String::from_utf8_lossy(&body.to_bytes()))))
}

/// Other loopback addresses do not count, because Istio's proxy forwards the requests of other pods from 127.0.0.6.
fn is_in_pod(source: IpAddr) -> bool {
    source.to_canonical() == Ipv4Addr::LOCALHOST || source == Ipv6Addr::LOCALHOST
}

fn snapshot_for(server: &AgentServerState, source: IpAddr) -> Arc<Snapshot> {
    let snapshot = server.context.snapshots.borrow();
    if is_in_pod(source) { Arc::clone(&snapshot) } else { Arc::new(health::public_snapshot(&snapshot)) }
}

async fn route_response(
    port: AgentPort,
    server: Arc<AgentServerState>,
    source: IpAddr,
    request: Request<Bytes>,
) -> HttpResponse {
    let (head, body) = request.into_parts();
    let AgentServerContext { snapshots, host_names, .. } = &server.context;
    match routes::route(port, host_names, &head.method, head.uri.path(), &head.headers) {
        Ok(HttpRoute::Probe(Probe::SafeToStop)) => verdict_response(&server, source, head.uri.query()).await,
        Ok(HttpRoute::Probe(Probe::SafeToRemove)) => match routes::other_node(head.uri.query()) {
            Some(node_id) => other_removal_response(&snapshots.borrow(), &node_id),
            None => probe_response(&server, source, Probe::SafeToRemove, false),
        },
        Ok(HttpRoute::Probe(probe)) => probe_response(&server, source, probe, routes::is_verbose(head.uri.query())),
        Ok(HttpRoute::Prestop) => prestop_response(&server.context).await,
        Ok(HttpRoute::Order(path)) => accept_order(&server, OrderKind::parse(path, &body)),
        Ok(HttpRoute::Clients) => access_response(&server.context, AccessQuery::Clients).await,
        Ok(HttpRoute::Revocations) => access_response(&server.context, AccessQuery::Revocations).await,
        Ok(HttpRoute::Revoke) => match RevocationList::parse(&body) {
            Ok(changes) => access_response(&server.context, AccessQuery::Revoke(changes)).await,
            Err(error) => refusal_response(StatusCode::BAD_REQUEST, Reason::OrderInvalid, error),
        },
        Ok(HttpRoute::ScaleDown) => scale_down_response(port, &server, source, &body),
        Ok(HttpRoute::Recovery) => recovery_response(&server.context.recovery_calls, body).await,
        Ok(HttpRoute::Page) => page_response(&snapshot_for(&server, source)),
        Ok(HttpRoute::Status) => json_response(StatusCode::OK, &*snapshot_for(&server, source)),
        Ok(HttpRoute::PeerStatus) => response(
            StatusCode::OK,
            "application/json",
            health::render_peer_status(&snapshots.borrow(), SystemTime::now()),
        ),
        Ok(HttpRoute::LogEnds) => {
            response(StatusCode::OK, "application/json", health::render_log_ends(&snapshots.borrow()))
        }
        Ok(HttpRoute::Metrics) => {
            let (resident_bytes, durations) = (resident_bytes(), server.probe_durations.clone());
            let text = health::render_metrics(&snapshots.borrow(), SystemTime::now(), resident_bytes, durations);
            response(StatusCode::OK, METRICS_CONTENT_TYPE, text)
        }
        Ok(HttpRoute::OrderStatus(number)) => order_status_response(&server, number),
        Err(refusal) => {
            let (status, reason) = refusal.status_and_reason();
            let mut answer = refusal_response(status, reason, refusal);
            if let RouteRefusal::MethodNotAllowed(method) = refusal {
                answer.headers_mut().insert(header::ALLOW, HeaderValue::from_static(method));
            }
            answer
        }
    }
}

/// Every pod can call this, so few callers may wait. The others get the verdict after one round.
async fn verdict_response(server: &AgentServerState, source: IpAddr, query: Option<&str>) -> HttpResponse {
    let wait = match routes::verdict_wait(query) {
        Ok(wait) => wait,
        Err(message) => return refusal_response(StatusCode::BAD_REQUEST, Reason::OrderInvalid, message),
    };
    let place = if wait.is_zero() { None } else { server.waiting_verdicts.admit(source) };
    let wait = if place.is_some() { wait } else { Duration::ZERO };

    if let Some(peer_loop) = &server.context.peer_checks
        && !check_peers(peer_loop, wait).await
    {
        return peers_unchecked(server);
    }

    let permission = server.context.snapshots.borrow().stop.as_ref().map(StopDecision::permission);
    match permission {
        Some(StopPermission::Unchecked) => peers_unchecked(server),
        // The probe lists the blockers, and also fails if the decision is old or missing.
        Some(StopPermission::Blocked | StopPermission::Granted) | None => {
            probe_response(server, source, Probe::SafeToStop, false)
        }
    }
}

fn peers_unchecked(server: &AgentServerState) -> HttpResponse {
    let blocker = StopFinding::new(Reason::PeerStatusUnknown, "the other nodes could not be queried in time");
    let message = Reason::PeerStatusUnknown.with_message(&blocker.message);
    let snapshot = server.context.snapshots.borrow();
    log_stop_verdict("caller", false, &message, &snapshot);

    let stop = snapshot.stop.clone().map(|stop| StopDecision { blockers: vec![blocker], ..stop });
    response(StatusCode::SERVICE_UNAVAILABLE, "application/json", health::render_stop(false, &message, stop.as_ref()))
}

fn probe_response(server: &AgentServerState, source: IpAddr, probe: Probe, verbose: bool) -> HttpResponse {
    let began = Instant::now();
    let snapshot = snapshot_for(server, source);
    // The wall clock may have been set since the snapshot was published.
    let now_on_snapshot_clock = snapshot.clock_step.to_wall(steady_now());
    let result = match probe {
        Probe::Startupz => health::startupz(&snapshot),
        Probe::Livez => server.context.watchdog.livez(began.into_std()),
        Probe::Readyz => health::readyz(&snapshot, SystemTime::now()),
        Probe::SafeToStop => health::safe_to_stop(&snapshot, now_on_snapshot_clock),
        Probe::SafeToRemove => health::safe_to_remove(&snapshot, now_on_snapshot_clock),
    };
    let status = if result.passes() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let message = |verb: &str| {
        let failed: Vec<_> = result.failed().map(|one| one.message.as_str()).collect();
        if failed.is_empty() { format!("this node is safe to {verb}") } else { failed.join("; ") }
    };
    let answer = match probe {
        Probe::SafeToStop => {
            let message = message("stop");
            log_stop_verdict("caller", result.passes(), &message, &snapshot);

            let stop = stop_with_start_refusals(&snapshot);
            let document =
                health::render_stop_at(result.passes(), &message, stop.as_ref(), Some(now_on_snapshot_clock));
            response(status, "application/json", document)
        }
        Probe::SafeToRemove => {
            response(status, "application/json", health::render_removal(result.passes(), &message("remove")))
        }
        Probe::Startupz | Probe::Livez | Probe::Readyz => {
            response(status, "text/plain; charset=utf-8", if verbose { result.verbose() } else { result.brief() })
        }
    };
    server.probe_durations.get_or_create(&[("path", probe.path())]).observe(began.elapsed().as_secs_f64());
    answer
}

fn other_removal_response(snapshot: &Snapshot, node_id: &str) -> HttpResponse {
    let node_id = match node_id.parse() {
        Ok(node_id) => node_id,
        Err(error) => return refusal_response(StatusCode::BAD_REQUEST, Reason::OrderInvalid, error),
    };
    let result = health::other_safe_to_remove(snapshot, node_id, steady_now());
    let (status, message) = match result.failed().next() {
        Some(check) => (StatusCode::SERVICE_UNAVAILABLE, check.message.as_str().to_owned()),
        None => (StatusCode::OK, format!("node {node_id} is safe to remove")),
    };
    response(status, "application/json", health::render_removal(result.passes(), &message))
}

/// The webhook refuses the stop of a pod that could not start again. It is no blocker, because no preStop hook should wait
/// for it.
fn stop_with_start_refusals(snapshot: &Snapshot) -> Option<StopDecision> {
    let mut stop = snapshot.stop.clone()?;
    for condition in snapshot.start_refusals() {
        stop.notes.push(StopFinding { reason: condition.reason.clone(), message: condition.message.to_string() });
    }
    Some(stop)
}

fn scale_down_response(port: AgentPort, server: &AgentServerState, source: IpAddr, body: &[u8]) -> HttpResponse {
    let policy = *server.context.scale_down_policy.borrow();
    if port == AgentPort::Read && !policy.is_automatic {
        let message = "the settings in this pod do not have membership.scaleDown: auto";
        return refusal_response(StatusCode::FORBIDDEN, Reason::ScaleDownNotAutomatic, message);
    }
    let Ok(ScaleDownBody { replicas }) = serde_json::from_slice(body) else {
        let message = r#"the request cannot be read, expected {"replicas": <number>}"#;
        return refusal_response(StatusCode::BAD_REQUEST, Reason::OrderInvalid, message);
    };
    if replicas < policy.own_replicas {
        server.context.scale_down.send_replace(Some(ScaleDownRequest { replicas, at: Instant::now().into_std() }));
    }
    probe_response(server, source, Probe::SafeToRemove, false)
}

/// Announces the shutdown of this node, and responds when it is safe to stop, or after the longest wait. The kubelet
/// then stops Kafka in any case. So the response is always a success, and lists what was not resolved.
async fn prestop_response(context: &AgentServerContext) -> HttpResponse {
    let before = context.snapshots.borrow().stop.as_ref().and_then(|stop| stop.released_at);
    context.prestop_calls.notify_one();

    let mut snapshots = context.snapshots.clone();
    let is_over = |snapshot: &Arc<Snapshot>| health::is_released(snapshot.stop.as_ref(), before);
    let waited = match timeout(context.max_prestop_wait, snapshots.wait_for(is_over)).await {
        Ok(Ok(_)) => PrestopWait::Released,
        Ok(Err(_)) => PrestopWait::AgentShutdown,
        Err(_) => PrestopWait::TimedOut(context.max_prestop_wait),
    };
    let snapshot = snapshots.borrow();
    let stop = snapshot.stop.as_ref();
    let (is_safe, message) = health::prestop_outcome(waited, stop);
    log_stop_verdict("hook", is_safe, &message, &snapshot);
    response(StatusCode::OK, "application/json", health::render_stop(is_safe, &message, stop))
}

async fn access_response(context: &AgentServerContext, query: AccessQuery) -> HttpResponse {
    let (reply, replied) = oneshot::channel();
    // If the queue is full or closed, the request is dropped together with its sender.
    let _ = context.access_requests.try_send(AccessRequest { query, reply });
    let busy =
        |_| ReportedError::new(Reason::OrderLimitExceeded, "the agent is busy or shutting down; try again later");
    match replied.await.map_err(busy).flatten() {
        Ok(document) => response(StatusCode::OK, "application/json", document),
        Err(error) => refusal_response(StatusCode::SERVICE_UNAVAILABLE, error.reason(), error_chain(&error)),
    }
}

fn page_response(snapshot: &Snapshot) -> HttpResponse {
    let mut answer = response(StatusCode::OK, page::PAGE_CONTENT_TYPE, page::render_page(snapshot, SystemTime::now()));
    let policy = HeaderValue::from_static(page::CONTENT_SECURITY_POLICY);
    answer.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    answer
}

fn accept_order(server: &AgentServerState, order: Result<OrderKind, String>) -> HttpResponse {
    let kind = match order {
        Ok(kind) => kind,
        Err(message) => return refusal_response(StatusCode::BAD_REQUEST, Reason::OrderInvalid, message),
    };
    if let Some(name) = kind.certificate() {
        let snapshot = server.context.snapshots.borrow();
        if snapshot.certificates.iter().all(|one| one.name != *name) {
            let message = format!("node {} has no certificate {name}", snapshot.node.pod);
            return refusal_response(StatusCode::NOT_FOUND, Reason::CertificateUnknown, message);
        }
    }
    let number = server.next_order.fetch_add(1, Ordering::Relaxed);
    let (reason, message) = match server.context.orders.try_send(AcceptedOrder { number, kind }) {
        Ok(()) => return json_response(StatusCode::ACCEPTED, &OrderAcceptedBody { order: number }),
        Err(TrySendError::Full(_)) => {
            (Reason::OrderLimitExceeded, "the agent's request queue is full; try again later")
        }
        Err(TrySendError::Closed(_)) => (Reason::AgentStopping, "the agent is shutting down"),
    };
    refusal_response(StatusCode::SERVICE_UNAVAILABLE, reason, message)
}

/// The status of an order from the snapshot. If the snapshot does not have it yet, the order is still in the queue.
fn order_status_response(server: &AgentServerState, number: u64) -> HttpResponse {
    let snapshot = server.context.snapshots.borrow();
    if let Some(order) = snapshot.orders.iter().find(|order| order.number == number) {
        return json_response(StatusCode::OK, order);
    }
    let is_issued = (server.first_order..server.next_order.load(Ordering::Relaxed)).contains(&number);
    let is_dropped = snapshot.orders.iter().any(|order| order.number > number);
    if !is_issued || is_dropped {
        let message =
            format!("request {number} is unknown; the agent started at {}", rfc3339(snapshot.agent.started_at));
        return refusal_response(StatusCode::GONE, Reason::OrderUnknown, message);
    }
    let order = OrderStatus {
        number,
        accepted_at: snapshot.taken_at,
        state: OrderState::Running,
        reason: Reason::OrderAccepted.into(),
        message: BoundedText::new("the request is queued and has not started yet"),
    };
    json_response(StatusCode::OK, &order)
}

/// The resident memory of this process, from procfs, which needs no disk access.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

fn refusal_response(status: StatusCode, reason: Reason, message: impl fmt::Display) -> HttpResponse {
    json_response(status, &RefusalBody { reason: reason.to_string(), message: message.to_string() })
}

fn json_response(status: StatusCode, value: &impl Serialize) -> HttpResponse {
    response(status, "application/json", health::render_document(value))
}
