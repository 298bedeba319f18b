//! The clients that the SSL engine of each node has seen, with their certificates.

mod certificate_id;
mod node_clients;
mod cluster_clients;
mod client_summary;
#[cfg(test)]
pub(crate) mod testing;

pub use certificate_id::{PresentedCertificate, SerialNumber};
pub(crate) use certificate_id::{parsed, short_name};
pub use client_summary::{EngineClients, ListenerClients, expiring_clients};
pub use cluster_clients::{ClusterClients, CoverageGap};
pub use node_clients::{ClientAddress, FailedHandshakes, FailureCause, MAX_CLIENTS_BYTES, NodeClients, ObservedClient};
