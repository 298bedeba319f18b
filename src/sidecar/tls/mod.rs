//! Renews the certificates, has Kafka reload them, and watches the TLS channels.

pub(super) mod renewal_executor;
pub(super) mod reload;
pub(super) mod publish_renewal;
pub(super) mod rotation_planner;
pub(super) mod open_orders;
pub(super) mod revocation_watch;
pub(super) mod peer_ca_watch;
mod step_log;
pub(super) mod renewal_loop;
mod silent_listeners;
pub(super) mod channel_loop;
#[cfg(test)]
mod trust_order_tests;
