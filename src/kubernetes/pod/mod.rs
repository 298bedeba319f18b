//! The identity of this pod: its name, its ordinal, and the metadata from the downward API.

pub(super) mod name;
pub(super) mod metadata;
pub(super) mod downward_api;
