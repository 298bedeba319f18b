//! The decisions of the commands, from pods and the status of their agents: the order of a rolling restart, and what a
//! client needs. The commands observe and act.

pub(super) mod restart_order;
pub(super) mod client_access;
