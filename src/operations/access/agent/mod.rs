//! The loop that gives the revocations to the SSL engine and reads its report of the clients, and the loop for the rights.

pub(super) mod engine_files;
pub(super) mod revoker;
pub(super) mod access_loop;
mod closing;
mod topic_wait;
pub(super) mod rights_loop;
