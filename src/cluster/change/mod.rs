//! How the settings of a running cluster may change. `rules` has the table, and the other files have its checks.

pub(super) mod update;
pub(super) mod members;
mod connections;
mod credentials;
mod disks;
mod notices;
pub(super) mod records;
pub(super) mod access;
pub(super) mod properties;
pub(super) mod topics;
pub(super) mod rules;
