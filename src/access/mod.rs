//! The clients that the nodes see, and the certificates that they refuse.
//!
//! The SSL engine in Kafka sees each connection and enforces a list. This module has the decisions around it:
//!
//! ```text
//!  kubectl kraftlet revoke -> ConfigMaps --> init, agent --> revoked.txt --> engine
//!            |                                 ^    ^  ^                       |
//!            +--------- direct order ----------+  CRLs +---- revoked.json -----+
//!                                                             clients.json
//! ```

mod certificate_id;
mod node_clients;
mod cluster_clients;
mod client_summary;
mod revocation_list;
mod crl;
mod engine_list;
mod node_revocations;
mod revocation_report;
mod selection;
#[cfg(test)]
pub(crate) mod testing;

pub use certificate_id::{PresentedCertificate, SerialNumber};
pub use client_summary::{EngineClients, ListenerClients, expiring_clients};
pub use cluster_clients::{ClusterClients, CoverageGap, NodeCoverage};
pub use crl::CrlFile;
pub use node_clients::{
    CLIENTS_PATH, ClientAddress, FailedHandshakes, FailureCause, MAX_CLIENTS_BYTES, NodeClients, ObservedClient,
};
pub use node_revocations::{NodeRevocations, RevocationSources, SourceProblem};
pub use revocation_list::{REVOCATIONS_KEY, Revocation, RevocationList, RevokedGroup};
pub use revocation_report::{
    EngineRevocations, NodeCertificate, REVOCATIONS_PATH, REVOKE_PATH, ReportedRevocation, RevocationReport,
};
pub use selection::{ApplicationTarget, ClusterAccess, GROUP_MARGIN, RevocationTarget, SignerCa};
