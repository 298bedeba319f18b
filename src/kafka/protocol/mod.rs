//! The requests that kraftlet sends to Kafka, and the connection that carries them.
//!
//! The crate `kafka-protocol` is only the oracle of the tests. These decoders never allocate more than the bytes that
//! they have received.

pub(super) mod requests;
pub(super) mod partial_response;
pub(super) mod describe_quorum;
pub(super) mod raft_voters;
pub(super) mod update_features;
pub(super) mod describe_cluster;
pub(super) mod config_requests;
pub(super) mod configs;
pub(super) mod node_configs;
pub(super) mod config_batches;
pub(super) mod topics;
pub(super) mod metadata_changes;
pub(super) mod dry_runs;
pub(super) mod reassignments;
pub(super) mod describe_log_dirs;
pub(super) mod list_offsets;
pub(super) mod list_groups;
pub(super) mod groups;
pub(super) mod elect_leaders;
pub(super) mod registrations;
pub(super) mod acls;
pub(super) mod sasl;
pub(super) mod endpoint;
pub(super) mod access;
pub(super) mod connection_error;
pub(super) mod connection;
pub(super) mod topic_changes;
pub(super) mod scram_logins;
pub(super) mod repeated_request;
