//! The HTTP endpoints of the signer: certificates, trust anchors, health and metrics.
//!
//! This file does I/O.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hyper::body::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode, header};
use serde::Serialize;

use crate::base::network::{HttpCaller, HttpResponse, query_value};
use crate::base::{HasReason, Reason, error_chain};
use crate::certificates::{
    CA_REVISION_QUERY, CLIENT_SIGN_PATH, CLIENT_TRUST_PATH, EXISTING_CA_QUERY, SIGN_PATH, SignerApiRefusal, TRUST_PATH,
};
use crate::health::METRICS_CONTENT_TYPE;
use crate::program::{response, text_response};
use crate::signer::ca_revision::CaRevision;
use crate::signer::ca_tenant::CaRequester;
use crate::signer::injected_client_signing;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::signing_service::SigningService;

pub async fn handle_request(service: Arc<SigningService>, request: Request<Bytes>) -> HttpResponse {
    let (head, body) = request.into_parts();
    // Every connection has the address of its caller; without one, no token is accepted.
    let from = head.extensions.get::<HttpCaller>().map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |caller| caller.address);
    let token = head.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = token.and_then(|value| value.strip_prefix("Bearer ")).filter(|token| !token.is_empty());
    let query = head.uri.query();
    match (&head.method, head.uri.path()) {
        (&Method::GET, "/livez") => text_response(StatusCode::OK, "ok\n"),
        (&Method::GET, "/readyz") if service.is_leader() => {
            text_response(StatusCode::OK, "this replica is the leader\n")
        }
        // Also ready: it may become the leader, and it answers pods that it is not, so that they try the other one.
        (&Method::GET, "/readyz") => text_response(StatusCode::OK, "another replica is the leader\n"),
        (&Method::GET, "/metrics") => response(StatusCode::OK, METRICS_CONTENT_TYPE, service.metrics()),
        (&Method::POST, SIGN_PATH) | (&Method::GET, TRUST_PATH) => {
            let csr = (head.method == Method::POST).then_some(&*body);
            let revision = query_value(query, CA_REVISION_QUERY).and_then(|text| CaRevision::parse(&text));
            let result = service.respond(token, from, &certificate_name(query), csr, requester(query), revision).await;
            result.map_or_else(|refusal| refused(&refusal), |signed| json(StatusCode::OK, &signed))
        }
        (&Method::POST, CLIENT_SIGN_PATH) | (&Method::GET, CLIENT_TRUST_PATH) => {
            let csr = (head.method == Method::POST).then_some(&*body);
            let result = injected_client_signing::respond(&service, token, from, csr).await;
            result.map_or_else(|refusal| refused(&refusal), |signed| json(StatusCode::OK, &signed))
        }
        (_, SIGN_PATH | TRUST_PATH) => render_refusal(
            StatusCode::METHOD_NOT_ALLOWED,
            Reason::MethodNotAllowed,
            "expected POST /v1/sign or GET /v1/trust",
        ),
        _ => render_refusal(StatusCode::NOT_FOUND, Reason::PathNotFound, "no such path"),
    }
}

/// The value of `certificate=` in a query, `node` without one.
fn certificate_name(query: Option<&str>) -> Cow<'_, str> {
    query_value(query, "certificate").unwrap_or(Cow::Borrowed("node"))
}

fn requester(query: Option<&str>) -> CaRequester {
    let (name, existing) = EXISTING_CA_QUERY;
    if query_value(query, name).is_some_and(|value| value == existing) {
        CaRequester::ReturningNode
    } else {
        CaRequester::NewNode
    }
}

fn refused(refusal: &SignerRefusal) -> HttpResponse {
    let mut answer = render_refusal(refusal.kind.http_status(), refusal.reason(), &error_chain(refusal));
    if let RefusalKind::RateLimited { after_s } = refusal.kind {
        answer.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(after_s));
    }
    answer
}

fn render_refusal(status: StatusCode, reason: Reason, message: &str) -> HttpResponse {
    json(status, &SignerApiRefusal { reason: reason.to_string(), message: message.to_owned() })
}

fn json(status: StatusCode, body: &impl Serialize) -> HttpResponse {
    response(status, "application/json", serde_json::to_vec(body).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_query_names_the_certificate() {
        let check = |query, want: &str| assert_eq!(certificate_name(Some(query)), want);
        check("", "node");
        check("certificate=web", "web");
        check("a=b&certificate=web&certificate=node", "web");
        check("xcertificate=web", "node");
    }
}
