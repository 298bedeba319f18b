//! The sidecar's port. It is at the loopback address, so only the pod itself and a port-forward reach it.
//!
//! This file does I/O.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode};
use serde_json::json;
use tokio::sync::{Notify, watch};

use crate::base::network::{HttpPort, HttpResponse, RefusalBody};
use crate::base::reporting::BoundedText;
use crate::base::{Reason, lock, network};
use crate::client_sidecar::application_folder::{ClientFolder, InstalledClient};
use crate::client_sidecar::renewal;
use crate::clients::PresentedCertificate;
use crate::health::{
    CLIENT_REFRESH_PATH, CLIENT_RENEW_PATH, CLIENT_STATUS_PATH, ClientSidecarStatus, RENEWAL_TOKEN_LABEL,
};
use crate::pki;
use crate::pki::{Certificate, Fingerprint};

/// What the loop and the port share.
pub(crate) struct ClientSidecarState {
    pub pod_uid: BoundedText,
    pub folder: ClientFolder,
    pub installed: Mutex<Option<InstalledClient>>,
    pub error: Mutex<Option<BoundedText>>,
    pub refresh_ordered: Notify,
    /// Whether the next refresh must replace the leaf.
    pub is_renewal_ordered: AtomicBool,
    /// What the next order to renew must present.
    pub renewal_token: Mutex<Option<String>>,
}

/// A response needs only one small file in memory.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Never returns. The application may use the port itself, so renewals continue without it.
pub(crate) async fn serve(state: Arc<ClientSidecarState>, port: u16) {
    match network::bind((Ipv4Addr::LOCALHOST, port).into()) {
        Ok(listener) => {
            let bound = listener.local_addr().map_or(port, |address| address.port());
            tracing::info!(reason = Reason::ClientSidecarStarted.name(), "the sidecar is listening on port {bound}");
            let (_running, stopped) = watch::channel(());
            let answer = move |request| std::future::ready(respond(&state, &request));
            network::serve(HttpPort::plain(listener, RESPONSE_TIMEOUT), answer, stopped).await;
        }
        Err(error) => tracing::warn!(
            reason = Reason::PortInUse.name(),
            "cannot listen on port {port}, so kubectl kraftlet rotate-ca gets no confirmation from this pod: {error}"
        ),
    }
    std::future::pending().await
}

fn respond(state: &ClientSidecarState, request: &Request<Bytes>) -> HttpResponse {
    match (request.method(), request.uri().path()) {
        (&Method::GET, CLIENT_STATUS_PATH) => {}
        (&Method::POST, CLIENT_REFRESH_PATH) => state.refresh_ordered.notify_one(),
        (&Method::POST, CLIENT_RENEW_PATH) => {
            if !redeem_token(state, request.uri().query().unwrap_or_default()) {
                let message = "the request needs the token from the sidecar's log".to_owned();
                return refusal(StatusCode::FORBIDDEN, Reason::TokenMissing, message);
            }
            state.is_renewal_ordered.store(true, Ordering::Relaxed);
            state.refresh_ordered.notify_one();
        }
        _ => {
            let want =
                format!("expected GET {CLIENT_STATUS_PATH}, or POST {CLIENT_REFRESH_PATH} or {CLIENT_RENEW_PATH}");
            return refusal(StatusCode::NOT_FOUND, Reason::PathNotFound, want);
        }
    }
    let Some(InstalledClient { bundle, record }) = lock(&state.installed).clone() else {
        let message = "the sidecar has no certificate".to_owned();
        return refusal(StatusCode::SERVICE_UNAVAILABLE, Reason::ClientFilesNotWritten, message);
    };
    let status = ClientSidecarStatus {
        pod_uid: state.pod_uid.clone(),
        cluster: record.cluster,
        anchors: bundle.anchors().iter().map(Certificate::fingerprint).collect(),
        leaf_anchors: renewal::leaf_anchors(&bundle, SystemTime::now()).into_iter().collect(),
        serials: record.serials,
        leaf: Some(PresentedCertificate::of(bundle.leaf())),
        engine: state.folder.engine_state(&bundle),
        error: lock(&state.error).clone(),
    };
    network::response(StatusCode::OK, "application/json", json!(status).to_string())
}

/// A token is valid once, because the application may capture the traffic of its pod. Each refusal logs the token, so
/// that a rotation of the log does not lose it.
fn redeem_token(state: &ClientSidecarState, given: &str) -> bool {
    let mut token = lock(&state.renewal_token);
    // The time that a comparison of hashes takes reveals nothing about the token.
    if token.take_if(|token| Fingerprint::of(token.as_bytes()) == Fingerprint::of(given.as_bytes())).is_some() {
        return true;
    }
    if token.is_none() {
        *token = pki::random_hex().ok();
    }
    if let Some(token) = token.as_deref() {
        tracing::warn!(reason = Reason::TokenMissing.name(), "a renewal was requested; {RENEWAL_TOKEN_LABEL}{token}");
    }
    false
}

fn refusal(status: StatusCode, reason: Reason, message: String) -> HttpResponse {
    let body = RefusalBody { reason: reason.to_string(), message };
    network::response(status, "application/json", json!(body).to_string())
}
