//! What clients suffer: the partitions that are offline or cannot be written, the brokers that they wait for, and
//! advertised addresses that lead nowhere.
//!
//! Each agent watches only the partitions of its own broker. So for `doctor`, one of them reads all.

mod partitions;
mod agent;
mod doctor;
mod addresses;
mod address_queries;

pub(crate) use address_queries::{check_addresses, dial_addresses};
pub use addresses::DialedAddress;
pub(crate) use agent::read_outage;
pub(crate) use doctor::check_outage;
pub use partitions::{OutageQuery, PartitionOutage};
