//! Kafka's formats and protocol: ids, versions, the files in its log directories, and the requests kraftlet sends.
//!
//! Encoding and decoding match Kafka's own tools to the byte.

pub mod uuid;
pub mod node_id;
pub mod version;
pub mod wire;
pub mod scram;
pub mod config_names;
pub mod properties;
pub mod meta_properties;
pub mod record_batch;
pub mod metadata_records;
pub mod features;
pub mod checkpoint;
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
