//! `kubectl kraftlet page`: serves the status of all nodes of a cluster as a web page on this machine.
//!
//! Every user of this machine can connect to a port on loopback, but the page shows what only one person may read
//! in the cluster. So the printed address has a random token, as in Jupyter. A browser that opens it gets the token
//! as a cookie and a redirect to the address without the token, so that the token does not stay in the history.
//!
//! Browsers share cookies between all ports of a host, and another user can listen on one. So the cookie is only valid
//! for a random path, which no other port can have.
//!
//! This file does I/O.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use hyper::body::Bytes;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Method, Request, StatusCode, header};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use crate::agent_api::{CONTENT_SECURITY_POLICY, PAGE_CONTENT_TYPE};
use crate::base::network::{HttpPort, HttpResponse};
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain, network};
use crate::operations::access::collect_clients;
use crate::program::{CommandError, Exit, print_note};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, RESPONSE_TIMEOUT, until_signal};
use crate::{agent_api, pki, program};

/// How long a page is cached, so that several browsers cause no more requests to the agents than one.
const CACHE_TIME: Duration = Duration::from_secs(2);

struct PageServer {
    session: ClusterSession,
    token: PageToken,
    orders_port: u16,
    cached_page: Mutex<Option<(Instant, Bytes)>>,
}

/// Token and path are random, and have only letters and digits.
struct PageToken {
    token: String,
    /// The path of the page, such as `/5f3a`.
    path: String,
    port: u16,
}

/// Where a request has the valid token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PageTokenLocation {
    /// In the query, as in the printed address.
    Query,
    Cookie,
    Missing,
}

/// Serves the page until a signal ends the command.
pub(crate) fn run(cluster: &ClusterArgs, port: u16, orders_port: u16) -> Result<(), CommandError> {
    // A signal is the normal end of this command.
    until_signal(cluster, CommandAccess::ReadOnly, async |api| {
        let session = ClusterSession::open(cluster, api, CommandAccess::ReadOnly).await?;
        let unusable = |error: std::io::Error| {
            CommandError::new(Exit::Undetermined, Reason::PortInUse, format!("cannot listen on port {port}: {error}"))
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(unusable)?;
        let port = listener.local_addr().map_err(unusable)?.port();
        let random =
            || pki::random_hex().map_err(|error| CommandError::from_error(Exit::Undetermined, error.reason(), &error));
        let token = PageToken { token: random()?, path: format!("/{}", random()?), port };
        print_note(format_args!("serving cluster {} at {} until Ctrl-C", session.cluster, token.address()));
        let server = Arc::new(PageServer { session, token, orders_port, cached_page: Mutex::default() });
        let (_running, stopped) = watch::channel(());
        let handler = move |request| {
            let server = Arc::clone(&server);
            async move { server.answer(request).await }
        };
        network::serve(HttpPort::plain(listener, 3 * RESPONSE_TIMEOUT), handler, stopped).await;
        Ok(())
    })
    .map(drop)
}

impl PageServer {
    async fn answer(&self, request: Request<Bytes>) -> HttpResponse {
        let location = self.token.locate(request.uri().query(), request.headers());
        let advice = "open the address that `kubectl kraftlet page` printed";
        let reject = |status, cause: &str| program::text_response(status, format!("{cause}; {advice}\n"));
        match (location, request.method(), request.uri().path()) {
            (PageTokenLocation::Missing, ..) => reject(StatusCode::FORBIDDEN, "no valid token"),
            (PageTokenLocation::Query, &Method::GET, "/") => {
                let mut response = program::text_response(StatusCode::SEE_OTHER, "");
                let (path, cookie) = (self.token.path.clone(), self.token.set_cookie());
                let values = [(header::LOCATION, path), (header::SET_COOKIE, cookie)].into_iter();
                // They have only printable characters, so all of them are valid.
                let valid = values.filter_map(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?)));
                response.headers_mut().extend(valid);
                response
            }
            (PageTokenLocation::Cookie, &Method::GET, path) if path == self.token.path => {
                let mut response = program::response(StatusCode::OK, PAGE_CONTENT_TYPE, self.page().await);
                let policy = HeaderValue::from_static(CONTENT_SECURITY_POLICY);
                response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
                response
            }
            _ => reject(StatusCode::NOT_FOUND, "not found"),
        }
    }

    async fn page(&self) -> Bytes {
        let mut last = self.cached_page.lock().await;
        if let Some((_, page)) = last.as_ref().filter(|(at, _)| at.elapsed() < CACHE_TIME) {
            return page.clone();
        }
        let message = |error: &dyn std::error::Error| BoundedText::new(error_chain(error));
        let mut clients = None;
        // The pods are listed again, because a new pod may have another port.
        let (statuses, missing) = match self.session.list_pods().await {
            Ok(pods) => {
                let missing = self.session.missing_pods(&pods).await;
                let missing = missing.map(|missing| missing.into_iter().map(BoundedText::new).collect());
                let responses = self.session.fetch_statuses(&pods).await;
                if responses.iter().any(|(_, status)| status.as_ref().is_ok_and(|status| status.access.is_some())) {
                    clients = Some(collect_clients(&self.session, &pods, self.orders_port).await);
                }
                let statuses = responses
                    .into_iter()
                    .map(|(agent, status)| (BoundedText::new(agent.name), status.map_err(|error| message(&error))));
                (statuses.collect(), missing.map_err(|error| message(&error)))
            }
            Err(error) => (vec![(BoundedText::new("the API server"), Err(message(&error)))], Ok(Vec::new())),
        };
        let cluster = BoundedText::new(&self.session.cluster);
        let page = Bytes::from(agent_api::render_cluster_page(
            &cluster,
            &statuses,
            &missing,
            clients.as_ref(),
            SystemTime::now(),
        ));
        *last = Some((Instant::now(), page.clone()));
        page
    }
}

impl PageToken {
    fn address(&self) -> String {
        format!("http://127.0.0.1:{}/?token={}", self.port, self.token)
    }

    /// The `Set-Cookie` header. From another site, only a link that a person follows sends this cookie.
    fn set_cookie(&self) -> String {
        format!("{}={}; Path={}; HttpOnly; SameSite=Lax", self.cookie(), self.token, self.path)
    }

    /// Finds the token in the query and the headers of a request.
    fn locate(&self, query: Option<&str>, headers: &HeaderMap) -> PageTokenLocation {
        let name = self.cookie();
        let cookies = headers.get_all(header::COOKIE).into_iter().filter_map(|one| one.to_str().ok());
        let pairs = cookies.flat_map(|one| one.split(';')).filter_map(|one| one.trim().split_once('='));
        let mut tokens = pairs.filter(|(found, _)| *found == name);
        if network::query_value(query, "token").is_some_and(|token| self.matches(&token)) {
            PageTokenLocation::Query
        } else if tokens.any(|(_, token)| self.matches(token)) {
            PageTokenLocation::Cookie
        } else {
            PageTokenLocation::Missing
        }
    }

    fn cookie(&self) -> String {
        format!("kraftlet-{}", self.port)
    }

    /// Compares in constant time.
    fn matches(&self, token: &str) -> bool {
        verify_slices_are_equal(self.token.as_bytes(), token.as_bytes()).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_accepted_in_the_query_and_in_its_cookie() {
        let token = PageToken { token: "5f3a".to_owned(), path: "/c0de".to_owned(), port: 9645 };
        assert_eq!(token.address(), "http://127.0.0.1:9645/?token=5f3a");
        assert_eq!(token.set_cookie(), "kraftlet-9645=5f3a; Path=/c0de; HttpOnly; SameSite=Lax");
        for (query, cookie, want) in [
            (Some("token=5f3a"), "", PageTokenLocation::Query),
            (Some("a=b&token=5f3a"), "kraftlet-9645=0000", PageTokenLocation::Query),
            (None, "kraftlet-9645=5f3a", PageTokenLocation::Cookie),
            (Some("token=5f3a"), "kraftlet-9645=5f3a", PageTokenLocation::Query),
            (Some("token=0000"), "theme=dark; kraftlet-9645=5f3a", PageTokenLocation::Cookie),
            (None, "", PageTokenLocation::Missing),
            (Some("token="), "kraftlet-9645=", PageTokenLocation::Missing),
            (Some("token=5f3"), "kraftlet-9646=5f3a", PageTokenLocation::Missing),
            (Some("5f3a"), "5f3a", PageTokenLocation::Missing),
        ] {
            let headers = HeaderMap::from_iter([(header::COOKIE, cookie.parse().unwrap())]);
            assert_eq!(token.locate(query, &headers), want, "{query:?} {cookie:?}");
        }
    }
}
