//! The HTTP routes of the agent's two ports, and the protection of orders against requests from browsers.
//!
//! The orders port listens on loopback only. But `kubectl port-forward` can open it on a person's machine, where a
//! web page in the browser could reach it. Three checks reject such a request:
//!
//! - [`ORDER_HEADER`] must be present. A browser sends it to another site only after a CORS preflight, which always
//!   fails.
//! - `Origin` must be absent. A browser sends it with every such request.
//! - `Host` must be one of the [`HostNames`]. The read port checks this too, so that no website can read the status.
//!
//! The preStop hook calls the orders port, because other pods can reach the read port. They may neither let the kubelet
//! stop Kafka, nor announce a shutdown, for which other nodes wait.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use hyper::{HeaderMap, Method, StatusCode, header};

use crate::agent_api::orders::{OrderKind, SCALE_DOWN_PATH};
use crate::base::Reason;
use crate::base::network::query_value;
use crate::cluster::parse_duration;
use crate::health::Probe;
use crate::quorum::MAX_OBSERVATION_AGE;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AgentPort {
    /// For all clients. Read-only, except for `membership.scaleDown: auto`.
    Read,
    /// On loopback: for clients in the same pod, or through a port-forward.
    Orders,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HttpRoute {
    Probe(Probe),
    /// Waits until this node can be stopped safely.
    Prestop,
    Page,
    Status,
    /// The part of the status that another agent needs before a stop.
    PeerStatus,
    LogEnds,
    Metrics,
    OrderStatus(u64),
    /// One of [`OrderKind::PATHS`].
    Order(&'static str),
    Clients,
    Revocations,
    Revoke,
    /// Starts or continues the drain of an optional broker, and responds as `/v1/safe-to-remove`.
    ScaleDown,
    Recovery,
}

/// The names that are allowed in the `Host` header of a request, besides IP addresses and localhost.
///
/// They prevent DNS rebinding: the owner of a website can make one of its names resolve to the agent's address. A
/// browser then treats the agent as a part of that website, and lets its pages read the responses. It sends the name
/// as `Host`. So only names are allowed that no website can have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostNames {
    /// The name that other nodes connect to.
    node_name: Option<String>,
    /// The suffixes of all full names of pods and Services in the node's namespace.
    suffixes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RouteRefusal {
    #[error(
        "there is no such path on this port; the read port has /, /readyz, /livez, /startupz, /v1/status, \
         /v1/safe-to-stop, /v1/safe-to-remove, {LOG_ENDS_PATH} and /metrics, the orders port has {PRESTOP_PATH}, {}, \
         {CLIENTS_PATH}, {REVOCATIONS_PATH}, {REVOKE_PATH}, {RECOVERY_PATH} and {ORDERS_PATH}<number>, and both ports \
         have {SCALE_DOWN_PATH}",
        OrderKind::PATHS.join(", ")
    )]
    NotFound,
    #[error("the method is not allowed for this path, expected {0}")]
    MethodNotAllowed(&'static str),
    /// Possibly DNS rebinding.
    #[error("the Host header is not allowed, expected an IP address, localhost, or a full name in the pod's namespace")]
    UnknownHost,
    #[error(
        "requests from a browser are refused: omit the Origin header, and send the header {ORDER_HEADER}: \
         {ORDER_HEADER_VALUE}"
    )]
    FromBrowser,
}

pub const ORDER_HEADER: &str = "x-kraftlet";
pub const ORDER_HEADER_VALUE: &str = "order";

/// RFC 7240.
pub(crate) const PREFER_HEADER: &str = "prefer";
/// The status then has only the keys that another agent needs before a stop, or to notice a new CA.
pub(crate) const PREFER_MINIMAL: &str = "return=minimal";

pub const PRESTOP_PATH: &str = "/v1/prestop";
pub(crate) const RECOVERY_PATH: &str = "/v1/recovery";
/// How much of the metadata log each running node has on its disk. Without a leader, `nodes` is empty.
pub(crate) const LOG_ENDS_PATH: &str = "/v1/log-ends";
pub(crate) const ORDERS_PATH: &str = "/v1/orders/";

impl HostNames {
    pub fn new(node_name: Option<String>, namespace: Option<&str>, cluster_domain: &str) -> Self {
        let endings = |namespace| [format!(".{namespace}.svc"), format!(".{namespace}.svc.{cluster_domain}")];
        let suffixes = namespace.into_iter().flat_map(endings).collect();
        Self { node_name: node_name.map(|own| own.to_ascii_lowercase()), suffixes }
    }

    /// A name with one label is a pod or a Service in the same namespace, never a website. Other names must be fully
    /// qualified: `kafka-0.kafka.dev` could be a pod in the namespace `dev`, or a website.
    fn allow_request(&self, headers: &HeaderMap) -> bool {
        let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else { return false };
        let without_port = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => host,
        };
        let bare = without_port.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
        if bare.unwrap_or(without_port).parse::<IpAddr>().is_ok() {
            return true;
        }
        let name = without_port.strip_suffix('.').unwrap_or(without_port).to_ascii_lowercase();
        let has_one_label = !name.is_empty() && !name.contains(['.', ':']);
        has_one_label
            || name.ends_with(".localhost")
            || self.node_name.as_ref() == Some(&name)
            || self.suffixes.iter().any(|ending| name.ends_with(ending))
    }
}

impl RouteRefusal {
    pub(crate) fn status_and_reason(self) -> (StatusCode, Reason) {
        match self {
            Self::NotFound => (StatusCode::NOT_FOUND, Reason::PathNotFound),
            Self::MethodNotAllowed(_) => (StatusCode::METHOD_NOT_ALLOWED, Reason::MethodNotAllowed),
            Self::UnknownHost => (StatusCode::MISDIRECTED_REQUEST, Reason::HostHeaderNotAllowed),
            Self::FromBrowser => (StatusCode::FORBIDDEN, Reason::BrowserRequestRejected),
        }
    }
}

/// Finds the route of a request. `names` are allowed as its `Host`.
pub(crate) fn route(
    port: AgentPort,
    names: &HostNames,
    method: &Method,
    path: &str,
    headers: &HeaderMap,
) -> Result<HttpRoute, RouteRefusal> {
    if !names.allow_request(headers) {
        return Err(RouteRefusal::UnknownHost);
    }
    let (want, route) = match (port, path) {
        (AgentPort::Orders, _) | (_, SCALE_DOWN_PATH) if may_be_from_browser(headers) => {
            return Err(RouteRefusal::FromBrowser);
        }
        (_, SCALE_DOWN_PATH) => ("POST", HttpRoute::ScaleDown),
        (AgentPort::Orders, PRESTOP_PATH) => ("POST", HttpRoute::Prestop),
        (AgentPort::Orders, CLIENTS_PATH) => ("GET", HttpRoute::Clients),
        (AgentPort::Orders, REVOCATIONS_PATH) => ("GET", HttpRoute::Revocations),
        (AgentPort::Orders, REVOKE_PATH) => ("POST", HttpRoute::Revoke),
        (AgentPort::Orders, RECOVERY_PATH) => ("POST", HttpRoute::Recovery),
        (AgentPort::Orders, _) => match OrderKind::PATHS.iter().find(|known| **known == path) {
            Some(path) => ("POST", HttpRoute::Order(path)),
            None => ("GET", HttpRoute::OrderStatus(order_number(path).ok_or(RouteRefusal::NotFound)?)),
        },
        (AgentPort::Read, "/") => ("GET", HttpRoute::Page),
        (AgentPort::Read, "/v1/status") if headers.get(PREFER_HEADER).is_some_and(|found| found == PREFER_MINIMAL) => {
            ("GET", HttpRoute::PeerStatus)
        }
        (AgentPort::Read, "/v1/status") => ("GET", HttpRoute::Status),
        (AgentPort::Read, LOG_ENDS_PATH) => ("GET", HttpRoute::LogEnds),
        (AgentPort::Read, "/metrics") => ("GET", HttpRoute::Metrics),
        (AgentPort::Read, _) => {
            let probe = Probe::ALL.into_iter().find(|probe| probe.path() == path);
            ("GET", HttpRoute::Probe(probe.ok_or(RouteRefusal::NotFound)?))
        }
    };
    let is_allowed = method == want || (method == Method::HEAD && want == "GET");
    if is_allowed { Ok(route) } else { Err(RouteRefusal::MethodNotAllowed(want)) }
}

/// Whether a probe lists passed checks too: `?verbose`, as for the Kubernetes API server.
pub(crate) fn is_verbose(query: Option<&str>) -> bool {
    query_value(query, "verbose").is_some()
}

/// The value of `?node=`, which makes `/v1/safe-to-remove` report on another node.
pub(crate) fn other_node(query: Option<&str>) -> Option<Cow<'_, str>> {
    query_value(query, "node")
}

/// The value of `?wait=`: how long `/v1/safe-to-stop` may take to reach a verdict.
pub(crate) fn verdict_wait(query: Option<&str>) -> Result<Duration, String> {
    let Some(text) = query_value(query, "wait") else {
        return Ok(Duration::ZERO);
    };
    let wait = parse_duration(&text).filter(|wait| *wait <= MAX_OBSERVATION_AGE && !text.starts_with('-'));
    wait.ok_or_else(|| {
        format!("wait is invalid, expected a duration such as 5s, up to {}s", MAX_OBSERVATION_AGE.as_secs())
    })
}

fn order_number(path: &str) -> Option<u64> {
    let digits = path.strip_prefix(ORDERS_PATH)?;
    if digits.bytes().all(|byte| byte.is_ascii_digit()) { digits.parse().ok() } else { None }
}

fn may_be_from_browser(headers: &HeaderMap) -> bool {
    let has_order_header = headers.get(ORDER_HEADER).is_some_and(|found| found == ORDER_HEADER_VALUE);
    !has_order_header || headers.contains_key(header::ORIGIN)
}

/// Both are at the orders port. The body for the second is a `RevocationList` with changes.
pub const REVOCATIONS_PATH: &str = "/v1/revocations";

pub const REVOKE_PATH: &str = "/v1/revoke";

/// At the orders port, because the response has names.
pub const CLIENTS_PATH: &str = "/v1/clients";

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    const RENEW_PATH: &str = "/v1/renew";

    fn check(
        port: AgentPort,
        method: Method,
        path: &str,
        given: &[(&'static str, &str)],
        want: Result<HttpRoute, RouteRefusal>,
    ) {
        let mut headers = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static("10.0.0.7:9640"))]);
        for (name, value) in given {
            headers.insert(*name, value.parse().unwrap());
        }
        let names = HostNames::default();
        assert_eq!(route(port, &names, &method, path, &headers), want, "{port:?} {method} {path} {given:?}");
    }

    #[test]
    fn read_port_is_read_only() {
        let wrong_method = RouteRefusal::MethodNotAllowed("GET");
        for (method, path, want) in [
            (Method::GET, "/livez", Ok(HttpRoute::Probe(Probe::Livez))),
            (Method::GET, "/readyz", Ok(HttpRoute::Probe(Probe::Readyz))),
            (Method::HEAD, "/startupz", Ok(HttpRoute::Probe(Probe::Startupz))),
            (Method::GET, "/v1/safe-to-stop", Ok(HttpRoute::Probe(Probe::SafeToStop))),
            (Method::GET, "/", Ok(HttpRoute::Page)),
            (Method::HEAD, "/v1/status", Ok(HttpRoute::Status)),
            (Method::GET, "/metrics", Ok(HttpRoute::Metrics)),
            (Method::POST, "/v1/status", Err(wrong_method)),
            (Method::OPTIONS, "/livez", Err(wrong_method)),
            (Method::POST, "/v1/safe-to-stop", Err(wrong_method)),
            (Method::POST, RENEW_PATH, Err(RouteRefusal::NotFound)),
            (Method::GET, CLIENTS_PATH, Err(RouteRefusal::NotFound)),
            (Method::GET, REVOCATIONS_PATH, Err(RouteRefusal::NotFound)),
            (Method::POST, REVOKE_PATH, Err(RouteRefusal::NotFound)),
            (Method::GET, "/v1/orders/1", Err(RouteRefusal::NotFound)),
            (Method::POST, PRESTOP_PATH, Err(RouteRefusal::NotFound)),
            (Method::GET, PRESTOP_PATH, Err(RouteRefusal::NotFound)),
            (Method::GET, "/livez/", Err(RouteRefusal::NotFound)),
            (Method::GET, "/../livez", Err(RouteRefusal::NotFound)),
            (Method::GET, "", Err(RouteRefusal::NotFound)),
        ] {
            check(AgentPort::Read, method.clone(), path, &[], want);
            check(AgentPort::Read, method, path, &[("origin", "http://example.com")], want);
        }
    }

    #[test]
    fn read_port_rejects_rebound_names() {
        for path in ["/", "/v1/status", "/metrics", "/readyz", "/v1/safe-to-stop"] {
            let rebound = [("host", "evil.example.com:9640")];
            check(AgentPort::Read, Method::GET, path, &rebound, Err(RouteRefusal::UnknownHost));
        }
    }

    #[test]
    fn verbose_is_a_query_parameter() {
        for (query, want) in [
            (None, false),
            (Some(""), false),
            (Some("verbose"), true),
            (Some("timeout=1s&verbose=true"), true),
            (Some("verboses"), false),
        ] {
            assert_eq!(is_verbose(query), want, "{query:?}");
        }
    }

    #[test]
    fn values_of_a_query_are_decoded() {
        assert_eq!(verdict_wait(Some("a=b&wait=%35s")), Ok(Duration::from_secs(5)));
        assert!(verdict_wait(Some("wait=%2D5s")).is_err());
        assert_eq!(other_node(Some("xnode=1&node=%37")).as_deref(), Some("7"));
    }

    #[test]
    fn orders_port_has_its_own_paths() {
        let headers = [(ORDER_HEADER, ORDER_HEADER_VALUE), ("host", "127.0.0.1:9641")];
        for (method, path, want) in [
            (Method::POST, RENEW_PATH, Ok(HttpRoute::Order(RENEW_PATH))),
            (Method::POST, "/v1/forget-old-trust", Ok(HttpRoute::Order("/v1/forget-old-trust"))),
            (Method::POST, "/v1/check-features", Ok(HttpRoute::Order("/v1/check-features"))),
            (Method::POST, "/v1/finalize-features", Ok(HttpRoute::Order("/v1/finalize-features"))),
            (Method::POST, "/v1/unblock-features", Ok(HttpRoute::Order("/v1/unblock-features"))),
            (Method::POST, "/v1/dynamic-quorum", Ok(HttpRoute::Order("/v1/dynamic-quorum"))),
            (Method::GET, "/v1/finalize-features", Err(RouteRefusal::MethodNotAllowed("POST"))),
            (Method::GET, "/v1/orders/17", Ok(HttpRoute::OrderStatus(17))),
            (Method::POST, PRESTOP_PATH, Ok(HttpRoute::Prestop)),
            (Method::GET, PRESTOP_PATH, Err(RouteRefusal::MethodNotAllowed("POST"))),
            (Method::GET, RENEW_PATH, Err(RouteRefusal::MethodNotAllowed("POST"))),
            (Method::DELETE, "/v1/orders/17", Err(RouteRefusal::MethodNotAllowed("GET"))),
            (Method::GET, "/v1/orders/", Err(RouteRefusal::NotFound)),
            (Method::GET, "/v1/orders/+1", Err(RouteRefusal::NotFound)),
            (Method::GET, "/v1/orders/18446744073709551616", Err(RouteRefusal::NotFound)),
            (Method::GET, "/v1/status", Err(RouteRefusal::NotFound)),
        ] {
            check(AgentPort::Orders, method, path, &headers, want);
        }
    }

    #[test]
    fn orders_from_a_browser_are_refused() {
        let order_header = (ORDER_HEADER, ORDER_HEADER_VALUE);
        let refused = Err(RouteRefusal::FromBrowser);
        for (given, want) in [
            (vec![order_header, ("host", "localhost:9641")], Ok(HttpRoute::Order(RENEW_PATH))),
            (vec![order_header, ("host", "[::1]:9641")], Ok(HttpRoute::Order(RENEW_PATH))),
            (vec![order_header, ("host", "127.9.0.1")], Ok(HttpRoute::Order(RENEW_PATH))),
            (vec![("host", "localhost")], refused),
            (vec![(ORDER_HEADER, "please"), ("host", "localhost")], refused),
            (vec![order_header, ("host", "localhost"), ("origin", "null")], refused),
            (vec![order_header, ("host", "localhost"), ("origin", "http://localhost:9641")], refused),
            (vec![order_header, ("host", "evil.example.com:9641")], Err(RouteRefusal::UnknownHost)),
        ] {
            check(AgentPort::Orders, Method::POST, RENEW_PATH, &given, want);
        }
    }

    fn check_host(names: &HostNames, host: &str, want: bool) {
        let headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
        assert_eq!(names.allow_request(&headers), want, "{host}");
    }

    #[test]
    fn names_of_websites_are_rejected() {
        let own = Some("Kafka-0.example.com".to_owned());
        let names = HostNames::new(own, Some("dev"), "cluster.local");
        for (host, want) in [
            ("10.0.0.7:9640", true),
            ("[fd00::7]:9640", true),
            ("localhost:9640", true),
            ("kafka.localhost", true),
            ("kafka-0:9640", true),
            ("kafka-0.example.com:9640", true),
            ("kafka-0.kafka.dev.svc:9640", true),
            ("Kafka-0.kafka.dev.svc.cluster.local.:9640", true),
            ("metrics.dev.svc.cluster.local", true),
            ("kafka-0.kafka.dev:9640", false),
            ("metrics.other.svc.cluster.local", false),
            ("x.dev.svc.cluster.local.example.com", false),
            ("kafka-1.example.com", false),
            ("10.0.0.7.example.com", false),
            ("localhost.example.com:9640", false),
            ("", false),
        ] {
            check_host(&names, host, want);
        }
        check_host(&HostNames::default(), "kafka-0.kafka.dev.svc", false);
        assert!(!names.allow_request(&HeaderMap::new()));
    }
}
