//! TCP and HTTP: one way to connect, one HTTP client and one HTTP server. Peers are not trusted.

mod dial_error;
mod io;
mod http_server;
mod http_client;

pub use dial_error::{DialError, classify_lookup_error};
pub use http_client::exchange;
pub(crate) use http_server::io::READ_TIMEOUT;
pub use http_server::io::{
    HttpCaller, HttpPort, HttpResponse, PROBE_PATHS, PortTls, RefusalBody, bind, bind_all, response, serve,
};
pub use http_server::rate_limiter::{AGENT_RATES, HandshakeLimiter, RateLimiter, SERVICE_RATES, TokenBucketRate};
pub use http_server::table::ConnectionLimits;
pub use io::{ByteStream, connect_tcp, host_and_port, resolve_address};
