//! Decisions about a whole running cluster, from its pods and the status of their agents: its health, the order of a
//! rolling restart, the steps to scale it, and what a client needs. The command line observes and acts.

pub mod object_name;
pub mod container_exit;
pub mod pods;
pub mod pod_owner;
pub mod restart_order;
pub mod scaling;
pub mod client_access;
