//! The decisions of the commands, from pods and the status of their agents: the order of a rolling restart, what a
//! client needs, and the stages of a CA rotation. The commands observe and act.

pub(super) mod restart_order;
pub(super) mod client_access;
pub(super) mod rotation_stage;
