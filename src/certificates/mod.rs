//! Fetches a node's certificate from its source, checks it before anything is written, and installs it for Kafka.

pub mod node_jitter;
pub mod schedule;
pub mod renewal_task;
pub mod renewal;
pub mod leaf_spec;
pub mod signer_api;
pub mod bundle;
pub mod sources;
pub mod requirements;
pub mod truststore_check;
pub mod preflight;
pub mod node_trust;
pub mod install;
pub mod ca_rotation;
