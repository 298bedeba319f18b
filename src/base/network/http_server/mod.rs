//! The HTTP server used by all ports, with its limits: connections, bytes and requests per client.

pub(super) mod table;
pub(super) mod rate_limiter;
pub(super) mod server;
