//! The decisions of the commands, from pods and the status of their agents: the order of a rolling restart, the
//! steps to scale a cluster, and what a client needs. The commands observe and act.

pub mod object_name;
pub mod pod_owner;
pub mod restart_order;
pub mod scaling;
pub mod client_access;
