//! TCP and HTTP: one way to connect, one HTTP client and one HTTP server. Peers are not trusted.

mod dial_error;
mod lookup;
mod query;
mod tcp;
mod http_server;
mod http_client;

pub use dial_error::{DialError, classify_lookup_error};
pub use http_client::exchange;
pub use http_server::rate_limiter::{AGENT_RATES, HandshakeLimiter, RateLimiter, SERVICE_RATES, TokenBucketRate};
pub(crate) use http_server::server::READ_TIMEOUT;
pub use http_server::server::{
    HttpCaller, HttpPort, HttpResponse, PROBE_PATHS, PortTls, RefusalBody, bind, bind_all, response, serve,
};
pub use http_server::table::ConnectionLimits;
pub use query::query_value;
pub use tcp::{ByteStream, connect_tcp, host_and_port, resolve_address};
