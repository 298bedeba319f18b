//! The clients that the nodes see, their rights, and the certificates that the nodes refuse.
//!
//! The SSL engine in Kafka sees each connection and enforces a list. This module has the decisions around it:
//!
//! ```text
//!  kubectl kraftlet revoke -> ConfigMaps --> init, agent --> revoked.txt --> engine
//!            |                                 ^    ^  ^                       |
//!            +--------- direct order ----------+  CRLs +---- revoked.json -----+
//!                                                             clients.json
//! ```

mod crl;
mod engine_list;
mod node_revocations;
mod revocation_report;
mod selection;
mod node_files;
mod right_acls;
mod closed_resources;
mod rights_plan;
mod rights_progress;
mod agent;
mod client_checks;
mod lockout_check;
mod client_evidence;
mod revocation_limits;
mod agent_reports;
mod application_pods;
mod doctor;
mod commands;
mod init;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use agent::access_loop::run as run_loop;
pub(crate) use agent::rights_loop::run as run_rights_loop;
pub(crate) use agent_reports::collect_clients;
pub(crate) use application_pods::{QuietPeriodArgs, observe_clients, order_refresh};
#[cfg(test)]
pub(crate) use client_evidence::ApplicationPod;
pub(crate) use client_evidence::{ClientEvidence, NeededFiles, RETIRED_HINT, RotationHold, UNKNOWN_CLIENTS};
pub(crate) use commands::clients::{KubectlClientsArgs, run as show_clients};
pub(crate) use commands::renew::run as renew_application;
pub(crate) use commands::revoke::{KubectlRevokeArgs, run as revoke};
pub use crl::CrlFile;
pub(crate) use doctor::{check_applications, check_clients, check_restore};
pub use init::{check_revocation_lists, plan_revocations};
pub(crate) use lockout_check::check_lockout;
pub use revocation_report::{NodeCertificate, ReportedRevocation, RevocationReport};
pub(crate) use rights_progress::rights_progress;
pub use selection::{ClusterAccess, RevocationTarget};
