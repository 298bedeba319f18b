//! The identity of this pod: its name, its ordinal, and the metadata from the downward API.

pub mod name;
pub mod metadata;
pub mod io;
