//! The loop that gives the revocations to the SSL engine, and reads what the engine reports about its clients.

pub(super) mod engine_files;
pub(super) mod revoker;
pub(super) mod access_loop;
