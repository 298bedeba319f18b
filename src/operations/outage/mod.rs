//! What clients suffer: the partitions that are offline or cannot be written, and the brokers that they wait for.
//!
//! Each agent watches only the partitions of its own broker. So for `doctor`, one of them reads all.

mod partitions;
mod agent;
mod doctor;

pub(crate) use agent::read_outage;
pub(crate) use doctor::check_outage;
pub use partitions::{OutageQuery, PartitionOutage};
