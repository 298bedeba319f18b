//! The route of a recovery, on the orders port of a sidecar or of an `init` that waits.
//!
//! That port listens on loopback, so the seed leaves a pod only through a person's port-forward. The server passes each
//! request to a loop of its program, because the responses need the disks.
//!
//! This file does I/O.

use hyper::body::Bytes;
use hyper::{Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};

use crate::agent_api::routes;
use crate::agent_api::routes::{AgentPort, HostNames, HttpRoute, RouteRefusal};
use crate::base::network::{HttpPort, HttpResponse, READ_TIMEOUT, RefusalBody, response};
use crate::base::{HasReason, Reason, ReportedError, error_chain, network};

/// A request with its JSON body. The operations define the messages.
#[derive(Debug)]
pub struct RecoveryCall {
    body: Bytes,
    response: oneshot::Sender<HttpResponse>,
}

/// A chunk of the seed in base64, with room to spare.
pub(crate) const MAX_RECOVERY_BYTES: usize = 2 << 20;

impl RecoveryCall {
    /// Responds with the result of `execute`, or refuses a body that is no `Message`.
    pub async fn respond<Message: DeserializeOwned, Answer: Serialize>(
        self,
        execute: impl AsyncFnOnce(Message) -> Result<Answer, ReportedError>,
    ) {
        let answer = match serde_json::from_slice(&self.body) {
            Ok(request) => result_response(execute(request).await),
            Err(_) => {
                let refusal = ReportedError::new(Reason::OrderInvalid, "the request is not a valid recovery request");
                refusal_response(StatusCode::BAD_REQUEST, &refusal)
            }
        };
        // A command that has disconnected repeats its request.
        let _ = self.response.send(answer);
    }
}

/// Serves only this route until `stopped` closes.
pub async fn serve_recovery(listener: TcpListener, calls: mpsc::Sender<RecoveryCall>, stopped: watch::Receiver<()>) {
    let mut port = HttpPort::plain(listener, READ_TIMEOUT);
    port.limits.body_bytes = MAX_RECOVERY_BYTES;
    let respond = move |request: Request<Bytes>| {
        let calls = calls.clone();
        async move {
            let (head, body) = request.into_parts();
            let route =
                routes::route(AgentPort::Orders, &HostNames::default(), &head.method, head.uri.path(), &head.headers);
            match route {
                Ok(HttpRoute::Recovery) => recovery_response(&calls, body).await,
                other => {
                    let refusal = other.err().unwrap_or(RouteRefusal::NotFound);
                    let (status, reason) = refusal.status_and_reason();
                    refusal_response(status, &ReportedError::new(reason, refusal))
                }
            }
        }
    };
    network::serve(port, respond, stopped).await;
}

pub(crate) async fn recovery_response(calls: &mpsc::Sender<RecoveryCall>, body: Bytes) -> HttpResponse {
    let (response, responded) = oneshot::channel();
    // If the queue is full or closed, the call is dropped together with its sender.
    let _ = calls.try_send(RecoveryCall { body, response });
    responded.await.unwrap_or_else(|_| {
        let busy =
            ReportedError::retryable(Reason::OrderLimitExceeded, "the agent is busy or shutting down; try again");
        refusal_response(StatusCode::SERVICE_UNAVAILABLE, &busy)
    })
}

fn result_response(result: Result<impl Serialize, ReportedError>) -> HttpResponse {
    match result {
        Ok(answer) => response(StatusCode::OK, "application/json", serde_json::to_vec(&answer).unwrap_or_default()),
        Err(error) if error.is_retryable() => refusal_response(StatusCode::SERVICE_UNAVAILABLE, &error),
        Err(error) => refusal_response(StatusCode::CONFLICT, &error),
    }
}

fn refusal_response(status: StatusCode, error: &ReportedError) -> HttpResponse {
    let body = RefusalBody { reason: error.reason().to_string(), message: error_chain(error) };
    response(status, "application/json", serde_json::to_vec(&body).unwrap_or_default())
}
