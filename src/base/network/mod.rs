//! TCP and HTTP: one way to connect, one HTTP client and one HTTP server. Peers are not trusted.

pub mod dial_error;
pub mod io;
pub mod http_server;
pub mod http_client;
