//! What all Kafka requests share: length prefix, headers and error codes; and the ApiVersions request.
//!
//! The `encode` functions return the body of a request, the `decode` functions take the body of a response.

use std::collections::BTreeMap;
use std::fmt;

use zeroize::Zeroizing;

use crate::base::{ErrorClass, HasReason, Reason};
use crate::kafka::node_id::NodeId;
use crate::kafka::wire::{WireError, WireReader, WireWriter, sanitize_peer_text};

/// The longest response that is read. DescribeQuorum has about 60 bytes for each node.
pub(crate) const MAX_RESPONSE_BYTES: usize = 1024 * 1024;

/// For responses that grow with the number of partitions and have no pages. Metadata has about 45 bytes for each partition
/// with three replicas, and a batch of the metadata log up to 8 MiB. The sidecar's memory is limited to 64 MiB.
const MAX_UNPAGED_RESPONSE_BYTES: usize = 16 * 1024 * 1024;

/// For the offsets or the members of groups. That is enough for one group with 200,000 partitions.
const MAX_GROUP_RESPONSE_BYTES: usize = 4 * 1024 * 1024;

/// Appears in the broker's logs and quotas.
const CLIENT_ID: &str = "kraftlet";

#[derive(Debug, Clone, Copy)]
pub struct KafkaApi {
    pub name: &'static str,
    key: i16,
    /// The oldest version that kraftlet can encode and decode.
    oldest: i16,
    /// The newest version that kraftlet can encode and decode, or an older one that the node supports.
    pub version: i16,
    /// The operation that `KafkaApis` and `ControllerApis` authorize, as `kafka-acls.sh --operation` spells it.
    pub acl: Option<&'static str>,
}

/// An error code of a response (`org.apache.kafka.common.protocol.Errors`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorCode(pub i16);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiVersions {
    /// The oldest and the newest version, by API key.
    ranges: BTreeMap<i16, (i16, i16)>,
    /// On a broker, the offset up to which the metadata is applied (`KRaftMetadataCache.features`). On a controller it
    /// changes only with the features.
    pub finalized_features_epoch: Option<i64>,
    pub features: NodeFeatures,
}

/// Levels of features, by name (KIP-584).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeFeatures {
    /// The newest level that the node supports. Before version 4 of the response, only `metadata.version` is certain to
    /// be here (KAFKA-17492).
    pub supported: BTreeMap<String, i16>,
    /// The level that the cluster uses.
    pub finalized: BTreeMap<String, i16>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResponseError {
    #[error("the response cannot be decoded")]
    Wire(#[from] WireError),
    #[error("the response is {code}{}", message.as_ref().map(|text| format!(" ({text})")).unwrap_or_default())]
    Rejected { code: ErrorCode, message: Option<String> },
    #[error("{0}")]
    Invalid(String),
}

impl ResponseError {
    pub fn invalid_field(field: &str, value: impl fmt::Display) -> Self {
        Self::Invalid(format!("the response has an invalid {field}: {value}"))
    }

    pub fn missing(what: &str) -> Self {
        Self::Invalid(format!("the response does not contain {what}"))
    }
}

impl HasReason for ResponseError {
    fn reason(&self) -> Reason {
        match self {
            Self::Rejected { code: ErrorCode::SASL_AUTHENTICATION_FAILED, .. } => Reason::LoginRejected,
            Self::Rejected { .. } => Reason::PeerRequestRejected,
            Self::Wire(_) | Self::Invalid(_) => Reason::PeerResponseInvalid,
        }
    }

    fn class(&self) -> ErrorClass {
        ErrorClass::retry_if(matches!(
            self,
            Self::Rejected { code: ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::NOT_CONTROLLER, .. }
        ))
    }
}

impl ErrorCode {
    pub const NONE: Self = Self(0);
    pub const NOT_LEADER_OR_FOLLOWER: Self = Self(6);
    pub const UNKNOWN_TOPIC_OR_PARTITION: Self = Self(3);
    pub const COORDINATOR_LOAD_IN_PROGRESS: Self = Self(14);
    pub const TOPIC_AUTHORIZATION_FAILED: Self = Self(29);
    pub const CLUSTER_AUTHORIZATION_FAILED: Self = Self(31);
    pub const UNSUPPORTED_SASL_MECHANISM: Self = Self(33);
    pub const TOPIC_ALREADY_EXISTS: Self = Self(36);
    pub const INVALID_REPLICA_ASSIGNMENT: Self = Self(39);
    pub const INVALID_CONFIG: Self = Self(40);
    pub const NOT_CONTROLLER: Self = Self(41);
    pub const POLICY_VIOLATION: Self = Self(44);
    pub const SASL_AUTHENTICATION_FAILED: Self = Self(58);
    pub const PREFERRED_LEADER_NOT_AVAILABLE: Self = Self(80);
    pub const ELECTION_NOT_NEEDED: Self = Self(84);
    pub const INVALID_UPDATE_VERSION: Self = Self(95);
    pub const UNKNOWN_TOPIC_ID: Self = Self(100);
    pub const BROKER_ID_NOT_REGISTERED: Self = Self(102);
    pub const CONTROLLER_ID_NOT_REGISTERED: Self = Self(136);
}

/// Prints Kafka's name of the codes that kraftlet's requests can return.
impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.0 {
            -1 => "UNKNOWN_SERVER_ERROR",
            0 => "NONE",
            3 => "UNKNOWN_TOPIC_OR_PARTITION",
            6 => "NOT_LEADER_OR_FOLLOWER",
            7 => "REQUEST_TIMED_OUT",
            14 => "COORDINATOR_LOAD_IN_PROGRESS",
            15 => "COORDINATOR_NOT_AVAILABLE",
            17 => "INVALID_TOPIC_EXCEPTION",
            29 => "TOPIC_AUTHORIZATION_FAILED",
            31 => "CLUSTER_AUTHORIZATION_FAILED",
            33 => "UNSUPPORTED_SASL_MECHANISM",
            34 => "ILLEGAL_SASL_STATE",
            35 => "UNSUPPORTED_VERSION",
            37 => "INVALID_PARTITIONS",
            38 => "INVALID_REPLICATION_FACTOR",
            39 => "INVALID_REPLICA_ASSIGNMENT",
            40 => "INVALID_CONFIG",
            41 => "NOT_CONTROLLER",
            42 => "INVALID_REQUEST",
            44 => "POLICY_VIOLATION",
            54 => "SECURITY_DISABLED",
            56 => "KAFKA_STORAGE_ERROR",
            58 => "SASL_AUTHENTICATION_FAILED",
            95 => "INVALID_UPDATE_VERSION",
            102 => "BROKER_ID_NOT_REGISTERED",
            104 => "INCONSISTENT_CLUSTER_ID",
            114 => "MISMATCHED_ENDPOINT_TYPE",
            115 => "UNSUPPORTED_ENDPOINT_TYPE",
            126 => "DUPLICATE_VOTER",
            127 => "VOTER_NOT_FOUND",
            code => return write!(f, "error {code}"),
        };
        write!(f, "{name}, error {}", self.0)
    }
}

impl KafkaApi {
    /// From version 1 on, the messages of the mechanism are sent in SaslAuthenticate requests.
    pub const SASL_HANDSHAKE: Self = Self { name: "SaslHandshake", key: 17, oldest: 1, version: 1, acl: None };
    pub const SASL_AUTHENTICATE: Self = Self { name: "SaslAuthenticate", key: 36, oldest: 2, version: 2, acl: None };
    /// Newer versions only add fields that are not used here.
    pub const API_VERSIONS: Self = Self { name: "ApiVersions", key: 18, oldest: 3, version: 3, acl: None };
    pub const FETCH: Self = Self { name: "Fetch", key: 1, oldest: 13, version: 13, acl: Some("ClusterAction") };
    pub const LIST_OFFSETS: Self = Self { name: "ListOffsets", key: 2, oldest: 6, version: 6, acl: Some("Describe") };
    pub const METADATA: Self = Self { name: "Metadata", key: 3, oldest: 12, version: 12, acl: Some("Describe") };
    pub const OFFSET_FETCH: Self = Self { name: "OffsetFetch", key: 9, oldest: 8, version: 8, acl: Some("Describe") };
    pub const DESCRIBE_GROUPS: Self =
        Self { name: "DescribeGroups", key: 15, oldest: 5, version: 5, acl: Some("Describe") };
    pub const DESCRIBE_CONSUMER_GROUPS: Self =
        Self { name: "ConsumerGroupDescribe", key: 69, oldest: 0, version: 0, acl: Some("Describe") };
    pub const LIST_GROUPS: Self = Self { name: "ListGroups", key: 16, oldest: 4, version: 4, acl: None };
    /// Version 5 adds the type of each group.
    pub const LIST_TYPED_GROUPS: Self = Self { version: 5, ..Self::LIST_GROUPS };
    pub const CREATE_TOPICS: Self = Self { name: "CreateTopics", key: 19, oldest: 7, version: 7, acl: Some("Create") };
    pub const DESCRIBE_ACLS: Self =
        Self { name: "DescribeAcls", key: 29, oldest: 3, version: 3, acl: Some("Describe") };
    pub const CREATE_ACLS: Self = Self { name: "CreateAcls", key: 30, oldest: 3, version: 3, acl: Some("Alter") };
    pub const DELETE_ACLS: Self = Self { name: "DeleteAcls", key: 31, oldest: 3, version: 3, acl: Some("Alter") };
    pub const DESCRIBE_CONFIGS: Self =
        Self { name: "DescribeConfigs", key: 32, oldest: 4, version: 4, acl: Some("DescribeConfigs") };
    pub const DESCRIBE_LOG_DIRS: Self =
        Self { name: "DescribeLogDirs", key: 35, oldest: 4, version: 5, acl: Some("Describe") };
    pub const CREATE_PARTITIONS: Self =
        Self { name: "CreatePartitions", key: 37, oldest: 3, version: 3, acl: Some("Alter") };
    pub const ELECT_LEADERS: Self = Self { name: "ElectLeaders", key: 43, oldest: 2, version: 2, acl: Some("Alter") };
    pub const ALTER_CONFIGS: Self =
        Self { name: "IncrementalAlterConfigs", key: 44, oldest: 1, version: 1, acl: Some("AlterConfigs") };
    pub const ALTER_REASSIGNMENTS: Self =
        Self { name: "AlterPartitionReassignments", key: 45, oldest: 0, version: 1, acl: Some("Alter") };
    pub const LIST_REASSIGNMENTS: Self =
        Self { name: "ListPartitionReassignments", key: 46, oldest: 0, version: 0, acl: Some("Describe") };
    pub const DESCRIBE_SCRAM: Self =
        Self { name: "DescribeUserScramCredentials", key: 50, oldest: 0, version: 0, acl: Some("Describe") };
    pub const ALTER_SCRAM: Self =
        Self { name: "AlterUserScramCredentials", key: 51, oldest: 0, version: 0, acl: Some("Alter") };
    pub const DESCRIBE_QUORUM: Self =
        Self { name: "DescribeQuorum", key: 55, oldest: 0, version: 2, acl: Some("Describe") };
    pub const UPDATE_FEATURES: Self =
        Self { name: "UpdateFeatures", key: 57, oldest: 1, version: 2, acl: Some("Alter") };
    pub const DESCRIBE_CLUSTER: Self = Self { name: "DescribeCluster", key: 60, oldest: 0, version: 2, acl: None };
    pub const UNREGISTER_BROKER: Self =
        Self { name: "UnregisterBroker", key: 64, oldest: 0, version: 0, acl: Some("Alter") };
    pub const REGISTER_CONTROLLER: Self =
        Self { name: "ControllerRegistration", key: 70, oldest: 0, version: 0, acl: Some("ClusterAction") };
    pub const LIST_CLIENT_METRICS: Self =
        Self { name: "ListClientMetricsResources", key: 74, oldest: 0, version: 0, acl: Some("DescribeConfigs") };
    pub const ADD_RAFT_VOTER: Self = Self { name: "AddRaftVoter", key: 80, oldest: 0, version: 1, acl: Some("Alter") };
    pub const REMOVE_RAFT_VOTER: Self =
        Self { name: "RemoveRaftVoter", key: 81, oldest: 0, version: 0, acl: Some("Alter") };
    pub const UNREGISTER_CONTROLLER: Self =
        Self { name: "UnregisterController", key: 94, oldest: 0, version: 0, acl: Some("Alter") };

    /// Encodes a request with its length prefix and header (KIP-482, `ApiMessageType.requestHeaderVersion`).
    ///
    /// The buffer never grows, so that a password in the body is in one place of memory only.
    pub fn encode_request(self, correlation_id: i32, body: WireWriter) -> Zeroizing<Vec<u8>> {
        let body = Zeroizing::new(body.into_bytes());
        // An empty list of tagged fields, which the header of SaslHandshake does not have.
        let tags: &[u8] = if self.key == Self::SASL_HANDSHAKE.key { &[] } else { &[0] };
        // API key, version, correlation id and the length of the client id.
        let size = 10 + CLIENT_ID.len() + tags.len() + body.len();
        let mut request = WireWriter::with_capacity(4 + size);
        request.u32(u32::try_from(size).unwrap_or(u32::MAX)).i16(self.key).i16(self.version).i32(correlation_id);
        // Even in a flexible header the client id is not a compact string.
        request.string(CLIENT_ID).raw(tags).raw(&body);
        request.into_bytes().into()
    }

    pub fn max_response_bytes(self) -> usize {
        if [Self::OFFSET_FETCH.key, Self::DESCRIBE_GROUPS.key, Self::DESCRIBE_CONSUMER_GROUPS.key].contains(&self.key) {
            return MAX_GROUP_RESPONSE_BYTES;
        }
        let unpaged = [
            Self::FETCH.key,
            Self::METADATA.key,
            Self::DESCRIBE_LOG_DIRS.key,
            Self::DESCRIBE_ACLS.key,
            Self::DESCRIBE_SCRAM.key,
            Self::LIST_CLIENT_METRICS.key,
        ];
        if unpaged.contains(&self.key) { MAX_UNPAGED_RESPONSE_BYTES } else { MAX_RESPONSE_BYTES }
    }

    /// Checks the header of a response, and returns its body.
    pub fn response_body(self, response: &[u8], correlation_id: i32) -> Result<WireReader<'_>, ResponseError> {
        let mut reader = WireReader::new(response);
        let found = reader.i32()?;
        if found != correlation_id {
            let message = format!("the response has correlation id {found}, expected {correlation_id}");
            return Err(ResponseError::Invalid(message));
        }
        // The headers of these two have no tagged fields (`ApiMessageType.responseHeaderVersion`, KIP-511).
        if ![Self::API_VERSIONS.key, Self::SASL_HANDSHAKE.key].contains(&self.key) {
            reader.skip_tagged_fields()?;
        }
        Ok(reader)
    }
}

impl ApiVersions {
    /// The request in the newest version that both sides support.
    pub fn common_version(&self, api: KafkaApi) -> Option<KafkaApi> {
        let (oldest, newest) = *self.ranges.get(&api.key)?;
        let version = api.version.min(newest);
        (version >= api.oldest.max(oldest)).then_some(KafkaApi { version, ..api })
    }
}

pub(crate) fn read_node_id(reader: &mut WireReader<'_>, field: &str) -> Result<NodeId, ResponseError> {
    let id = reader.i32()?;
    NodeId::try_from(id).map_err(|_| ResponseError::invalid_field(field, id))
}

pub(crate) fn encode_api_versions() -> WireWriter {
    client_software().end_body()
}

/// With a tagged field of this size, which Kafka does not know and so ignores (KIP-482).
pub(crate) fn encode_padded_api_versions(bytes: u16) -> WireWriter {
    let mut request = client_software();
    request.unsigned_varint(1).unsigned_varint(UNKNOWN_TAG).unsigned_varint(bytes.into()).raw(&vec![0; bytes.into()]);
    request
}

/// Kafka numbers its tags from 0.
const UNKNOWN_TAG: u32 = 9640;

fn client_software() -> WireWriter {
    let mut request = WireWriter::new();
    request.compact_string(env!("CARGO_PKG_NAME")).compact_string(env!("CARGO_PKG_VERSION"));
    request
}

/// An error response has the format of version 0, so only its error code is read.
pub fn decode_api_versions(mut reader: WireReader<'_>) -> Result<ApiVersions, ResponseError> {
    check_error_code(reader.i16()?, None)?;
    let ranges = reader.compact_structs(|reader| {
        let (api_key, min, max) = (reader.i16()?, reader.i16()?, reader.i16()?);
        Ok::<_, WireError>((api_key, (min, max)))
    })?;
    let _throttle_time_ms = reader.i32()?;
    let (mut finalized_features_epoch, mut features) = (None, NodeFeatures::default());
    reader.tagged_fields(|tag, mut value| {
        // The tags of these fields (`ApiVersionsResponse.json`).
        match tag {
            0 => features.supported = read_features(value)?,
            1 => finalized_features_epoch = Some(value.i64()?).filter(|epoch| *epoch >= 0),
            2 => features.finalized = read_features(value)?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(ApiVersions { ranges: ranges.into_iter().collect(), finalized_features_epoch, features })
}

/// More than Kafka has.
const MAX_FEATURES: usize = 100;

/// The higher of the two levels of each feature. Those of a finalized one are equal.
fn read_features(mut reader: WireReader<'_>) -> Result<BTreeMap<String, i16>, WireError> {
    let features = reader.compact_structs(|reader| {
        Ok::<_, WireError>((reader.compact_string()?.to_owned(), reader.i16()?.max(reader.i16()?)))
    })?;
    Ok(features.into_iter().take(MAX_FEATURES).collect())
}

pub fn check_error_code(code: i16, message: Option<&str>) -> Result<(), ResponseError> {
    // The default in Kafka's generated classes is an empty message, not null.
    let message = message.filter(|text| !text.is_empty());
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code => Err(ResponseError::Rejected { code, message: message.map(sanitize_peer_text) }),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use kafka_protocol::messages::api_versions_response::{FinalizedFeatureKey, SupportedFeatureKey};
    use kafka_protocol::messages::{
        AddRaftVoterRequest, AlterPartitionReassignmentsRequest, ApiVersionsRequest, ApiVersionsResponse,
        DescribeClusterRequest, DescribeConfigsRequest, DescribeQuorumRequest, IncrementalAlterConfigsRequest,
        ListPartitionReassignmentsRequest, MetadataRequest, RemoveRaftVoterRequest, RequestHeader, ResponseHeader,
        SaslAuthenticateRequest, SaslHandshakeRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
    };
    use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
    use proptest::prelude::*;

    use super::*;

    /// Compares a request, with its length prefix and header, with that of another encoder.
    pub(crate) fn check_request<R: Request>(api: KafkaApi, body: WireWriter, want: &R) {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(api.version)
            .with_correlation_id(5)
            .with_client_id(Some(StrBytes::from_static_str("kraftlet")));
        let mut bytes = Vec::new();
        header.encode(&mut bytes, R::header_version(api.version)).unwrap();
        want.encode(&mut bytes, api.version).unwrap();
        let encoded = api.encode_request(5, body);
        assert_eq!(encoded[..4], (bytes.len() as u32).to_be_bytes());
        assert_eq!(encoded[4..], bytes);
    }

    /// The same request in each version that kraftlet can encode.
    pub(crate) fn versions(api: KafkaApi) -> impl Iterator<Item = KafkaApi> {
        (api.oldest..=api.version).map(move |version| KafkaApi { version, ..api })
    }

    /// A valid response with a few bytes changed. With random bytes, a decoder would return at the error code.
    pub(crate) fn with_changed_bytes(response: Vec<u8>) -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec((0..response.len(), any::<u8>()), 1..4).prop_map(move |changes| {
            let mut changed = response.clone();
            for (at, to) in changes {
                changed[at] = to;
            }
            changed
        })
    }

    fn response(error_code: i16) -> Vec<u8> {
        let mut bytes = WireWriter::new();
        bytes.i16(error_code).compact_length(2);
        for (api_key, min, max) in [(55, 0, 2), (1, 4, 17)] {
            bytes.i16(api_key).i16(min).i16(max).no_tagged_fields();
        }
        bytes.i32(0).no_tagged_fields();
        bytes.into_bytes()
    }

    #[test]
    fn request_matches_another_encoder() {
        let body = ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str("kraftlet"))
            .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
        check_request(KafkaApi::API_VERSIONS, encode_api_versions(), &body);
    }

    #[test]
    fn response_headers_match_another_encoder() {
        fn check<R: Request>(api: KafkaApi) {
            assert_eq!(api.key, R::KEY);
            for api in versions(api) {
                let mut bytes = Vec::new();
                let header_version = <R::Response as HeaderVersion>::header_version(api.version);
                ResponseHeader::default().with_correlation_id(5).encode(&mut bytes, header_version).unwrap();
                bytes.push(7);
                assert_eq!(api.response_body(&bytes, 5).unwrap().rest(), [7], "{api:?}");
            }
        }
        check::<SaslHandshakeRequest>(KafkaApi::SASL_HANDSHAKE);
        check::<SaslAuthenticateRequest>(KafkaApi::SASL_AUTHENTICATE);
        check::<ApiVersionsRequest>(KafkaApi::API_VERSIONS);
        check::<MetadataRequest>(KafkaApi::METADATA);
        check::<DescribeConfigsRequest>(KafkaApi::DESCRIBE_CONFIGS);
        check::<IncrementalAlterConfigsRequest>(KafkaApi::ALTER_CONFIGS);
        check::<AlterPartitionReassignmentsRequest>(KafkaApi::ALTER_REASSIGNMENTS);
        check::<ListPartitionReassignmentsRequest>(KafkaApi::LIST_REASSIGNMENTS);
        check::<DescribeQuorumRequest>(KafkaApi::DESCRIBE_QUORUM);
        check::<UpdateFeaturesRequest>(KafkaApi::UPDATE_FEATURES);
        check::<DescribeClusterRequest>(KafkaApi::DESCRIBE_CLUSTER);
        check::<UnregisterBrokerRequest>(KafkaApi::UNREGISTER_BROKER);
        check::<AddRaftVoterRequest>(KafkaApi::ADD_RAFT_VOTER);
        check::<RemoveRaftVoterRequest>(KafkaApi::REMOVE_RAFT_VOTER);
        let error = KafkaApi::METADATA.response_body(&[0, 0, 0, 5, 0], 6).unwrap_err();
        assert_eq!(error.to_string(), "the response has correlation id 5, expected 6");
    }

    #[test]
    fn the_highest_common_version_is_chosen() {
        let bytes = response(0);
        assert_eq!(ApiVersionsResponse::decode(&mut &bytes[..], 3).unwrap().api_keys.len(), 2);
        let versions = decode_api_versions(WireReader::new(&bytes)).unwrap();
        for (key, oldest, version, want) in [
            (55, 0, 2, Some(2)),
            (55, 0, 1, Some(1)),
            (55, 3, 4, None),
            (1, 0, 3, None),
            (1, 0, 4, Some(4)),
            (80, 0, 0, None),
        ] {
            let common = versions.common_version(KafkaApi { name: "", key, oldest, version, acl: None });
            assert_eq!(common.map(|api| api.version), want, "{key}");
        }
    }

    #[test]
    fn features_match_another_encoder() {
        let name = || StrBytes::from_static_str("metadata.version");
        let supported = SupportedFeatureKey::default().with_name(name()).with_min_version(7).with_max_version(33);
        let finalized = FinalizedFeatureKey::default().with_name(name());
        let finalized = finalized.with_min_version_level(30).with_max_version_level(30);
        let body = ApiVersionsResponse::default()
            .with_supported_features(vec![supported])
            .with_finalized_features_epoch(5)
            .with_finalized_features(vec![finalized]);
        let mut bytes = Vec::new();
        body.encode(&mut bytes, 3).unwrap();
        let versions = decode_api_versions(WireReader::new(&bytes)).unwrap();
        let levels = |level| BTreeMap::from([("metadata.version".to_owned(), level)]);
        assert_eq!(versions.features, NodeFeatures { supported: levels(33), finalized: levels(30) });
        assert_eq!(versions.finalized_features_epoch, Some(5));
    }

    proptest! {
        #[test]
        fn decoding_never_panics(
            bytes in prop::collection::vec(any::<u8>(), 0..200), at in 0usize..60, to in any::<u8>(),
        ) {
            let _ = decode_api_versions(WireReader::new(&bytes));
            let mut changed = response(0);
            if let Some(byte) = changed.get_mut(at) {
                *byte = to;
            }
            let _ = decode_api_versions(WireReader::new(&changed));
        }
    }

    #[test]
    fn invalid_responses_are_errors() {
        let error = decode_api_versions(WireReader::new(&response(35))).unwrap_err();
        assert_eq!(error.to_string(), "the response is UNSUPPORTED_VERSION, error 35");
        let error = check_error_code(6, Some("try\nelsewhere")).unwrap_err();
        assert_eq!(error.to_string(), "the response is NOT_LEADER_OR_FOLLOWER, error 6 (tryelsewhere)");
        let whole = response(0);
        for end in 0..16 {
            assert!(decode_api_versions(WireReader::new(&whole[..end])).is_err(), "{end}");
        }
    }
}
