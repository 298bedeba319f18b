//! Reads and writes the Secrets with the CAs, and has their trust anchors published.
//!
//! Each write names the version of the Secret that was read, so a concurrent change is noticed and the Secret is
//! read again. A CA is cached for a minute only, because users may replace the Secret with a CA of their own.

pub(super) mod store;
mod lookup;
mod tenants;
