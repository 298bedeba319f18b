//! Kafka's formats and protocol: ids, versions, the files in its log directories, and the requests kraftlet sends.
//!
//! Encoding and decoding match Kafka's own tools to the byte.

mod uuid;
mod node_id;
mod version;
mod wire;
mod scram;
mod formats;
mod protocol;

#[cfg(test)]
pub(crate) mod testing;

pub use formats::checkpoint::{
    BOOTSTRAP_CHECKPOINT, Checkpoint, FIRST_SNAPSHOT, METADATA_PARTITION, decode_checkpoint,
    encode_bootstrap_checkpoint, encode_first_snapshot, extend_snapshot,
};
pub use formats::config_names::{
    ConfigLineEffect, broker_key_of, config_key, config_line_effect, dynamic_keys, expected_value,
    is_key_of_any_release, supported_keys, topic_keys, topic_synonyms,
};
pub use formats::features::{default_levels, feature_levels};
pub use formats::jaas::{JaasEntry, JaasError};
pub use formats::log_segment::{LogBatch, contains_batch, encode_recovery_batches, read_batch};
pub use formats::meta_properties::MetaProperties;
pub use formats::metadata_records::{InitialVoter, MetadataRecord};
pub(crate) use formats::properties::MAX_BYTES as MAX_PROPERTIES_BYTES;
pub use formats::properties::{parse_properties, render_property};
pub use formats::record_batch::{BatchKind, PREFIX_BYTES, Record, RecordBatch, first_records};
pub use node_id::NodeId;
pub use protocol::acls::{Acl, AclOperation, AclPermission, AclResource, AclResourceType};
pub use protocol::config_batches::{ConfigValues, THROTTLE_RATE_KEYS, THROTTLED_REPLICAS_KEYS, decode_config_values};
pub use protocol::config_requests::{ConfigResource, ConfigSource, ConfigSynonym, ConfigUpdate};
pub use protocol::configs::{
    MIN_INSYNC_REPLICAS, decode_alter_config, decode_dynamic_config, decode_topic_configs, parse_min_insync_replicas,
};
pub use protocol::connection::{
    CLIENT_TIMEOUT, KafkaConnection, describe_log_dirs, describe_quorum, random_bytes, random_cluster_id,
    random_directory_id,
};
pub use protocol::connection_error::ConnectionError;
pub use protocol::describe_cluster::{EndpointType, ListedBroker, decode_describe_cluster};
pub use protocol::describe_log_dirs::{BrokerLogDirs, LogDirSpace, PartitionSet, decode_describe_log_dirs};
pub use protocol::describe_quorum::{QuorumInfo, ReplicaState, decode_describe_quorum};
pub use protocol::endpoint::{Endpoint, EndpointTls};
pub use protocol::groups::{ByGroup, CommittedOffsets};
pub use protocol::list_groups::GroupProtocol;
pub use protocol::list_offsets::{LogEndOffset, OFFSETS_PER_REQUEST, decode_list_offsets};
pub use protocol::metadata_changes::{MetadataChange, PartitionChange, decode_fetch};
pub use protocol::node_configs::NodeConfig;
pub use protocol::raft_voters::decode_voter_change;
pub use protocol::reassignments::{
    OngoingReassignment, OngoingReassignments, ReplicaAssignment, ReplicaCount, decode_alter_reassignments,
    decode_list_reassignments,
};
pub use protocol::registrations::{UnlimitedRegistration, decode_registration_change};
pub use protocol::repeated_request::{RepeatedRequest, SendRequest};
pub use protocol::requests::{
    ApiVersions, ErrorCode, KafkaApi, NodeFeatures, ResponseError, check_error_code, decode_api_versions,
};
pub use protocol::sasl::{LoginMechanism, SaslLogin, decode_sasl_authenticate, decode_sasl_handshake};
pub use protocol::scram_logins::{ScramLogin, ScramLogins, ScramUpsertion};
pub use protocol::topic_changes::{NewTopic, Rejections, TOPICS_PER_CHANGE};
pub use protocol::topics::{TopicDescription, TopicPartitionInfo, TopicReference, decode_metadata_topics};
pub use protocol::update_features::decode_update_features;
pub use scram::{ScramClientFirst, ScramCredential, ScramMechanism, deterministic_salt};
pub use uuid::{ClusterId, DirectoryId, Uuid};
pub use version::{KafkaVersion, MetadataVersion};
pub use wire::{WireReader, WireWriter};
