//! The agent's HTTP interface: its routes, server and client, its page, and what the responses of all agents mean.

pub mod routes;
pub mod address;
pub mod agent_target;
pub mod client;
pub mod page;
pub mod waiting_callers;
pub mod cluster_health;
pub mod server;
