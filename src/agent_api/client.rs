//! Requests to agents, each on its own connection. Agents are not trusted: size and time of a response are limited.
//!
//! This file does I/O.

use std::time::Duration;
use std::{fmt, io};

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode, header};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_rustls::TlsConnector;

use crate::agent_api::agent_target::AgentTarget;
use crate::agent_api::orders::{OrderAcceptedBody, OrderKind, SCALE_DOWN_PATH, ScaleDownBody};
use crate::agent_api::recovery::MAX_RECOVERY_BYTES;
use crate::agent_api::routes;
use crate::agent_api::routes::{CLIENTS_PATH, REVOCATIONS_PATH, REVOKE_PATH};
use crate::base::network::{ByteStream, DialError, RefusalBody, connect_tcp, host_and_port};
use crate::base::reporting::BoundedText;
use crate::base::{ErrorClass, HasReason, Reason, ReportedError, error_chain, network};
use crate::clients::{MAX_CLIENTS_BYTES, NodeClients};
use crate::cluster::host_port;
use crate::health;
use crate::health::{
    CLIENT_STATUS_PATH, ClientSidecarStatus, DocumentError, FormationReport, MAX_BYTES, OrderStatus, PeerCertificate,
    PeerStatus, Probe, Snapshot, StopReport,
};
use crate::kafka::NodeId;
use crate::kubernetes::ApiError;
use crate::quorum::{REMEDIES, StopDecision};
use crate::state::{LogEnds, MAX_LOG_ENDS_BYTES, RevocationList};

/// The words in a refusal of the webhook by which `doctor` sees that it does not reach an agent. The reason of the refusal
/// does not tell that, and the webhook may be of an earlier release, so they must not change.
pub(crate) const NOT_QUERIED: &str = "cannot be queried";

/// A request to an agent that did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// There is no address, its name does not resolve, or the connection failed.
    #[error("the agent is unreachable")]
    Unreachable(#[source] DialError),
    /// According to the API server, the agent's container is not running. No request was sent.
    #[error("the agent is not running: {0}")]
    NotRunning(BoundedText),
    #[error("{address} is not forwarded")]
    NotForwarded { address: String, source: ApiError },
    #[error("{address} does not present a valid certificate of its node")]
    NotAuthenticated { address: String, source: io::Error },
    /// The API server forwards the port, but nothing in the pod listens on it. `what` is the kubelet's message.
    #[error("cannot connect to {address}: {what}")]
    PortNotListening { address: String, what: BoundedText },
    #[error("{address} did not respond in time")]
    TimedOut { address: String },
    /// The response is not HTTP, is too long or is incomplete.
    #[error("the response from {address} is not from a kraftlet agent: {what}")]
    NotAnAgent { address: String, what: BoundedText },
    #[error("{address} refused the request: {message} [{reason}]")]
    Refused { address: String, status: u16, reason: BoundedText, message: BoundedText },
    #[error("cannot read the response from {address}")]
    Unreadable { address: String, source: DocumentError },
}

struct AgentRequest<'a> {
    method: Method,
    path: &'a str,
    body: String,
    /// Of the response.
    max_bytes: usize,
    prefers_minimal: bool,
    /// For a request that the agent holds. The connection still has the caller's deadline.
    response_deadline: Option<Instant>,
}

/// The response has one [`BoundedText`]. The webhook reads it from the pods of all tenants, and has little memory.
const MAX_REMOVAL_BYTES: usize = 4096;

/// Twice the size of ten messages and the brokers of a rack.
const MAX_STOP_REPORT_BYTES: usize = 32 * 1024;

/// An agent needs 3 s to find a follower that copies nothing, and 13 s for a single partition.
pub const MAX_PENDING_TIME: Duration = Duration::from_secs(15);
const PENDING_INTERVAL: Duration = Duration::from_secs(1);

/// The report of a stop, and the voters.
const MAX_PEER_BYTES: usize = 2 * MAX_STOP_REPORT_BYTES;

impl AgentError {
    pub fn tls_error(&self) -> Option<&rustls::Error> {
        let Self::NotAuthenticated { source, .. } = self else { return None };
        source.get_ref()?.downcast_ref()
    }
}

impl HasReason for AgentError {
    fn reason(&self) -> Reason {
        match self {
            Self::Unreachable(_) | Self::PortNotListening { .. } => Reason::AgentUnreachable,
            Self::NotRunning(_) => Reason::AgentNotRunning,
            Self::NotAuthenticated { .. } => Reason::AgentNotAuthenticated,
            Self::NotForwarded { .. } => Reason::PortNotForwarded,
            Self::TimedOut { .. } => Reason::AgentNotResponding,
            Self::NotAnAgent { .. } | Self::Unreadable { .. } => Reason::AgentResponseInvalid,
            Self::Refused { .. } => Reason::AgentRequestRejected,
        }
    }

    fn class(&self) -> ErrorClass {
        let is_retryable = match self {
            Self::Unreachable(_)
            | Self::TimedOut { .. }
            | Self::NotRunning(_)
            | Self::NotAuthenticated { .. }
            | Self::PortNotListening { .. } => true,
            // A person's missing permission does not appear by itself. For a pod, `ApiError` treats it as transient.
            Self::NotForwarded { source: ApiError::Rejected { code, .. }, .. } => *code != 403,
            Self::NotForwarded { source, .. } => source.is_retryable(),
            // 410 Gone: a previous process of the agent accepted the order. It can be sent again.
            Self::Refused { status, .. } => *status >= 500 || *status == StatusCode::GONE.as_u16(),
            Self::NotAnAgent { .. } | Self::Unreadable { .. } => false,
        };
        ErrorClass::retry_if(is_retryable)
    }
}

impl<'a> AgentRequest<'a> {
    fn get(path: &'a str) -> Self {
        Self {
            method: Method::GET,
            path,
            body: String::new(),
            max_bytes: MAX_BYTES,
            prefers_minimal: false,
            response_deadline: None,
        }
    }

    fn post(path: &'a str, body: &Json) -> Self {
        Self { method: Method::POST, body: body.to_string(), ..Self::get(path) }
    }
}

pub async fn fetch_status(target: &AgentTarget, deadline: Instant) -> Result<Snapshot, AgentError> {
    let mut snapshot = fetch(target, AgentRequest::get("/v1/status"), health::parse_status, deadline).await?;
    for condition in &mut snapshot.conditions {
        // A person may run this command, and the response may come from an attacker. So only known commands are kept.
        condition.remedy = condition.remedy.take().filter(|one| REMEDIES.contains(&one.as_str()));
    }
    Ok(snapshot)
}

/// Reads from the read port of another agent what matters before a stop.
pub async fn fetch_peer_status(target: &AgentTarget, deadline: Instant) -> Result<PeerStatus, AgentError> {
    let request = AgentRequest { prefers_minimal: true, ..AgentRequest::get("/v1/status") };
    fetch(target, request, health::parse_peer_status, deadline).await
}

/// Reads from the read port of an agent whether its cluster has formed.
pub async fn fetch_formation(target: &AgentTarget, deadline: Instant) -> Result<FormationReport, AgentError> {
    let request = AgentRequest { prefers_minimal: true, max_bytes: MAX_PEER_BYTES, ..AgentRequest::get("/v1/status") };
    fetch(target, request, health::parse_formation, deadline).await
}

pub async fn fetch_log_ends(target: &AgentTarget, deadline: Instant) -> Result<LogEnds, AgentError> {
    let request = AgentRequest { max_bytes: MAX_LOG_ENDS_BYTES, ..AgentRequest::get(routes::LOG_ENDS_PATH) };
    fetch(target, request, health::parse_log_ends, deadline).await
}

/// Reads from the read port of another agent what matters in a CA rotation.
pub async fn fetch_peer_certificates(
    target: &AgentTarget,
    deadline: Instant,
) -> Result<Vec<PeerCertificate>, AgentError> {
    fetch(target, AgentRequest::get("/v1/status"), health::parse_certificates, deadline).await
}

pub async fn check_liveness(target: &AgentTarget, deadline: Instant) -> Result<(), AgentError> {
    match send_request(target, AgentRequest::get(Probe::Livez.path()), deadline).await? {
        // A failed probe has its checks as text.
        (status @ StatusCode::SERVICE_UNAVAILABLE, body) => Err(AgentError::Refused {
            address: target.to_string(),
            status: status.as_u16(),
            reason: BoundedText::new(Reason::LoopStuck),
            message: BoundedText::new(String::from_utf8_lossy(&body)),
        }),
        response => require_success(target, response).map(drop),
    }
}

/// As [`fetch_stop_report`], but asks again for some seconds while the agent is still checking its peers.
pub async fn wait_for_stop_report(
    target: &AgentTarget,
    wait: Duration,
    request_timeout: Duration,
) -> Result<StopReport, AgentError> {
    let deadline = Instant::now() + MAX_PENDING_TIME;
    loop {
        let report = fetch_stop_report(target, wait, Instant::now() + request_timeout).await?;
        if !report.stop.as_ref().is_some_and(StopDecision::is_pending) || Instant::now() >= deadline {
            return Ok(report);
        }
        sleep(PENDING_INTERVAL).await;
    }
}

/// Queries at the read port of an agent whether its node can be stopped safely. The agent may take `wait` to find out,
/// also beyond `deadline`.
pub async fn fetch_stop_report(
    target: &AgentTarget,
    wait: Duration,
    deadline: Instant,
) -> Result<StopReport, AgentError> {
    // A third of the usual time is left for the way to the agent and back.
    let now = Instant::now();
    let response_deadline = Some(deadline.max(now + wait + (deadline - now) / 3));
    let path = format!("{}?wait={}ms", Probe::SafeToStop.path(), wait.as_millis());
    let request = AgentRequest { max_bytes: MAX_STOP_REPORT_BYTES, response_deadline, ..AgentRequest::get(&path) };
    fetch_verdict(target, request, health::parse_stop_report, deadline).await
}

/// Queries whether the node can be removed. With `scale_down_to`, an optional broker above that number of replicas is
/// drained; the read port accepts this only with `membership.scaleDown: auto`.
pub async fn check_safe_to_remove(
    target: &AgentTarget,
    scale_down_to: Option<u32>,
    deadline: Instant,
) -> Result<Result<(), BoundedText>, AgentError> {
    let request = match scale_down_to {
        Some(replicas) => AgentRequest::post(SCALE_DOWN_PATH, &json!(ScaleDownBody { replicas })),
        None => AgentRequest::get(Probe::SafeToRemove.path()),
    };
    fetch_verdict(target, AgentRequest { max_bytes: MAX_REMOVAL_BYTES, ..request }, health::parse_stop, deadline).await
}

/// Queries the agent of the first broker whether a node can be removed whose own agent does not run.
pub async fn check_other_safe_to_remove(
    target: &AgentTarget,
    node_id: NodeId,
    deadline: Instant,
) -> Result<Result<(), BoundedText>, AgentError> {
    let path = format!("{}?node={node_id}", Probe::SafeToRemove.path());
    let request = AgentRequest { max_bytes: MAX_REMOVAL_BYTES, ..AgentRequest::get(&path) };
    fetch_verdict(target, request, health::parse_stop, deadline).await
}

/// Reads the status of the sidecar in the pod of an application.
pub async fn fetch_client_sidecar(target: &AgentTarget, deadline: Instant) -> Result<ClientSidecarStatus, AgentError> {
    fetch_long_document(target, AgentRequest::get(CLIENT_STATUS_PATH), deadline).await
}

/// Sends the order with this path to that sidecar.
pub async fn order_client_sidecar(target: &AgentTarget, path: &str, deadline: Instant) -> Result<(), AgentError> {
    let response = send_request(target, AgentRequest::post(path, &json!({})), deadline).await?;
    require_success(target, response).map(drop)
}

/// Sends an order to the orders port of an agent, and returns its number.
pub async fn send_order(target: &AgentTarget, order: &OrderKind, deadline: Instant) -> Result<u64, AgentError> {
    let response = send_request(target, AgentRequest::post(order.path(), &order.body()), deadline).await?;
    let body = require_success(target, response)?;
    let accepted: Result<OrderAcceptedBody, _> = serde_json::from_slice(&body);
    accepted.map(|accepted| accepted.order).map_err(|error| not_an_agent(target, error))
}

pub async fn fetch_order_status(
    target: &AgentTarget,
    number: u64,
    deadline: Instant,
) -> Result<OrderStatus, AgentError> {
    let path = format!("{}{number}", routes::ORDERS_PATH);
    fetch(target, AgentRequest::get(&path), health::parse_order, deadline).await
}

/// Reads the clients of a node from the orders port of its agent.
pub async fn fetch_clients(target: &AgentTarget, deadline: Instant) -> Result<NodeClients, AgentError> {
    fetch_long_document(target, AgentRequest::get(CLIENTS_PATH), deadline).await
}

pub async fn fetch_revocations<Report: DeserializeOwned>(
    target: &AgentTarget,
    deadline: Instant,
) -> Result<Report, AgentError> {
    fetch_long_document(target, AgentRequest::get(REVOCATIONS_PATH), deadline).await
}

/// Has an agent merge these entries into its list. The report may be from before the engine has loaded them.
pub async fn send_revocations<Report: DeserializeOwned>(
    target: &AgentTarget,
    changes: &RevocationList,
    deadline: Instant,
) -> Result<Report, AgentError> {
    let request = AgentRequest { method: Method::POST, body: changes.render(), ..AgentRequest::get(REVOKE_PATH) };
    fetch_long_document(target, request, deadline).await
}

async fn fetch_long_document<T: DeserializeOwned>(
    target: &AgentTarget,
    request: AgentRequest<'_>,
    deadline: Instant,
) -> Result<T, AgentError> {
    // The agent adds some keys to each entry of the engine's report.
    let request = AgentRequest { max_bytes: 2 * MAX_CLIENTS_BYTES, ..request };
    let body = require_success(target, send_request(target, request, deadline).await?)?;
    serde_json::from_slice(&body).map_err(|error| not_an_agent(target, error))
}

/// Sends a request of a recovery to the orders port of a sidecar, or of an `init` that waits.
pub async fn ask_for_recovery<Answer: DeserializeOwned>(
    target: &AgentTarget,
    request: &impl Serialize,
    deadline: Instant,
) -> Result<Answer, ReportedError> {
    let request =
        AgentRequest { max_bytes: MAX_RECOVERY_BYTES, ..AgentRequest::post(routes::RECOVERY_PATH, &json!(request)) };
    let response = async {
        let body = require_success(target, send_request(target, request, deadline).await?)?;
        serde_json::from_slice(&body).map_err(|error| not_an_agent(target, error))
    };
    response.await.map_err(|error| {
        // Pods are restarted during a recovery, so a connection may end in the middle of a response.
        let is_retryable = error.is_retryable() || matches!(error, AgentError::NotAnAgent { .. });
        ReportedError::new(error.reason(), error_chain(&error)).retryable_if(is_retryable)
    })
}

async fn fetch<T>(
    target: &AgentTarget,
    request: AgentRequest<'_>,
    parse: fn(&[u8]) -> Result<T, DocumentError>,
    deadline: Instant,
) -> Result<T, AgentError> {
    let body = require_success(target, send_request(target, request, deadline).await?)?;
    parse(&body).map_err(|source| AgentError::Unreadable { address: target.to_string(), source })
}

async fn fetch_verdict<T>(
    target: &AgentTarget,
    request: AgentRequest<'_>,
    parse: fn(&[u8]) -> Result<T, DocumentError>,
    deadline: Instant,
) -> Result<T, AgentError> {
    let body = match send_request(target, request, deadline).await? {
        // The regular response of a node that is not safe to stop or to remove.
        (StatusCode::SERVICE_UNAVAILABLE, body) => body,
        response => require_success(target, response)?,
    };
    parse(&body).map_err(|source| AgentError::Unreadable { address: target.to_string(), source })
}

/// Sends a request on a new connection.
async fn send_request(
    target: &AgentTarget,
    AgentRequest { method, path, body, max_bytes, prefers_minimal, response_deadline }: AgentRequest<'_>,
    deadline: Instant,
) -> Result<(StatusCode, Bytes), AgentError> {
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, target.host())
        .header(routes::ORDER_HEADER, routes::ORDER_HEADER_VALUE)
        .body(Full::new(Bytes::from(body)))
        .map_err(|error| not_an_agent(target, error))?;
    if prefers_minimal {
        request.headers_mut().insert(routes::PREFER_HEADER, HeaderValue::from_static(routes::PREFER_MINIMAL));
    }
    let response = async {
        match target {
            AgentTarget::NotRunning { reason, .. } => Err(AgentError::NotRunning(reason.clone())),
            AgentTarget::Direct(address) => {
                let stream = connect_tcp(address, deadline).await.map_err(AgentError::Unreachable)?;
                exchange(target, stream, request, max_bytes).await
            }
            AgentTarget::Peer { address, next_port, tls } => {
                let stream = connect_to_peer(address, *next_port, deadline).await.map_err(AgentError::Unreachable)?;
                let Some(tls) = tls else { return exchange(target, stream, request, max_bytes).await };

                let (config, _) = tls.client.handshake();
                let verified = TlsConnector::from(config).connect(tls.server_name.clone(), stream).await;
                let not_verified = |source| AgentError::NotAuthenticated { address: target.to_string(), source };
                exchange(target, verified.map_err(not_verified)?, request, max_bytes).await
            }
            AgentTarget::PortForward { api, pod, port } => {
                let forwarded = api.port_forward(pod, *port).await;
                let not_forwarded = |source| AgentError::NotForwarded { address: target.to_string(), source };
                let (stream, refusal) = forwarded.map_err(not_forwarded)?;
                let response = exchange(target, stream, request, max_bytes).await;
                if response.is_err()
                    && let Some(what) = refusal.await.map(BoundedText::new)
                {
                    return Err(AgentError::PortNotListening { address: target.to_string(), what });
                }
                response
            }
        }
    };
    let timed_out = |_| AgentError::TimedOut { address: target.to_string() };
    timeout_at(response_deadline.unwrap_or(deadline), response).await.map_err(timed_out)?
}

async fn connect_to_peer(address: &str, next_port: Option<u16>, deadline: Instant) -> Result<TcpStream, DialError> {
    match (connect_tcp(address, deadline).await, next_port) {
        (Err(DialError::ConnectionRefused { .. }), Some(port)) => {
            let (host, _) = host_and_port(address)?;
            connect_tcp(&host_port(host, port), deadline).await
        }
        (connected, _) => connected,
    }
}

async fn exchange(
    target: &AgentTarget,
    stream: impl ByteStream + 'static,
    request: Request<Full<Bytes>>,
    max_bytes: usize,
) -> Result<(StatusCode, Bytes), AgentError> {
    let response = network::exchange(Box::new(stream), request, max_bytes).await;
    response.map_err(|error| not_an_agent(target, error))
}

fn require_success(target: &AgentTarget, (status, body): (StatusCode, Bytes)) -> Result<Bytes, AgentError> {
    if status.is_success() {
        return Ok(body);
    }
    let status = status.as_u16();
    let Ok(RefusalBody { reason, message }) = serde_json::from_slice(&body) else {
        return Err(not_an_agent(target, format_args!("status {status}")));
    };
    let (reason, message) = (BoundedText::new(reason), BoundedText::new(message));
    Err(AgentError::Refused { address: target.to_string(), status, reason, message })
}

fn not_an_agent(target: &AgentTarget, what: impl fmt::Display) -> AgentError {
    AgentError::NotAnAgent { address: target.to_string(), what: BoundedText::new(what) }
}
