//! Renews the certificates, has Kafka reload them, and watches the TLS channels.

pub mod file_watch;
pub mod renewal_executor;
pub mod reload;
pub mod publish_renewal;
pub mod rotation_planner;
pub mod open_orders;
pub mod renewal_loop;
pub mod channel_loop;
