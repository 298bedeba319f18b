//! Random faults on a cluster of processes.
//!
//! Kafka, `init`, the agents and `kubectl kraftlet` are real. The kubelet and the API server are stand-ins, and there is
//! neither a webhook nor a signer.

pub mod shims;
pub mod network;
pub mod container;
pub mod kubelet;
pub mod setbacks;
pub mod work;
pub mod system;
