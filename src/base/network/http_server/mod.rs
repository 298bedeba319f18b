//! The HTTP server used by all ports, with its limits: connections, bytes and requests per client.

pub mod table;
pub mod rate_limiter;
pub mod io;
