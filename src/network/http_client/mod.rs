//! The HTTP client for agents and the signer.
//!
//! [`crate::kubernetes::io`] has its own connections, because it needs a pool, watches and upgrades to WebSocket.

pub mod io;
