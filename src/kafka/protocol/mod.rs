//! The requests that kraftlet sends to Kafka, and the connection that carries them.
//!
//! The crate `kafka-protocol` is only the oracle of the tests. It allocates by a length that the peer sends, so one
//! response could end the agent. These decoders never allocate more than the bytes that they have received.

pub mod requests;
pub mod describe_quorum;
pub mod raft_voters;
pub mod update_features;
pub mod describe_cluster;
pub mod configs;
pub mod node_configs;
pub mod config_batches;
pub mod topics;
pub mod metadata_changes;
pub mod dry_runs;
pub mod reassignments;
pub mod describe_log_dirs;
pub mod elect_leaders;
pub mod registrations;
pub mod sasl;
pub mod endpoint;
pub mod access;
pub mod connection_error;
pub mod io;
