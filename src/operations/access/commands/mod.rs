//! The commands `clients`, `revoke` and `renew --pod` of `kubectl kraftlet`.

pub(super) mod clients;
pub(super) mod revocation_store;
pub(super) mod revocation_table;
pub(super) mod revoked_pod;
pub(super) mod revoked_login;
pub(super) mod revoke;
pub(super) mod renew;
