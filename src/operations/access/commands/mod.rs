//! The commands `clients` and `revoke` of `kubectl kraftlet`.

pub(super) mod clients;
pub(super) mod revocation_store;
pub(super) mod revocation_table;
pub(super) mod revoked_pod;
pub(super) mod revoke;
