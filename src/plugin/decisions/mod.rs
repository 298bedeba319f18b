//! The decisions of the commands, from pods and the status of their agents: the order of a rolling restart, the
//! steps to scale a cluster, what a client needs, the stages of a CA rotation, and the limits of a revocation. The
//! commands observe and act.

pub(super) mod restart_order;
pub(super) mod client_access;
pub(super) mod rotation_stage;
