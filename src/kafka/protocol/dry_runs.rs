//! Requests that change nothing, and whose error tells what no other request does.
//!
//! Controllers do not list brokers. But they validate the replicas of a new topic against the registrations: request
//! 19, version 7 (`CreateTopicsRequest.json`, `ReplicationControlManager.validateManualPartitionAssignment`).
//!
//! Brokers omit the topics that a principal may not describe. But for a topic that is requested by name, they check the
//! permission before they look for the topic (`KafkaApis.handleTopicMetadataRequest`).

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::protocol::topics::{TopicReference, decode_metadata_topics, encode_metadata_of};
use crate::kafka::wire::{WireReader, WireWriter};

/// Never created. A permission for such a name is one for all topics, unless an ACL denies single ones.
const TOPIC: &str = "4f1c9e0b-kraftlet-dry-run";

/// The error code is the same for a broker that is registered and fenced.
const NOT_REGISTERED: &str = "no such broker is registered";

const TIMEOUT_MS: i32 = 5_000;

/// Validates a topic with one replica on `broker`.
pub(crate) fn encode_registration_check(broker: NodeId) -> WireWriter {
    let mut body = WireWriter::new();
    // With an assignment, the numbers of partitions and replicas must be -1.
    body.compact_length(1).compact_string(TOPIC).i32(-1).i16(-1);
    body.compact_length(1).i32(0).compact_length(1).i32(broker.get()).no_tagged_fields();
    // No configs.
    body.compact_length(0).no_tagged_fields();
    // `validateOnly`: yes.
    body.i32(TIMEOUT_MS).i8(1).end_body()
}

/// Whether the broker may be registered. Only `false` is certain.
pub(crate) fn decode_registration_check(mut reader: WireReader<'_>) -> Result<bool, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    if reader.compact_length()? != Some(1) || reader.compact_string()? != TOPIC {
        return Err(ResponseError::missing("the requested topic"));
    }
    let _topic_id = reader.uuid()?;
    let code = reader.i16()?;
    let message = reader.compact_nullable_string()?;
    if ErrorCode(code) == ErrorCode::INVALID_REPLICA_ASSIGNMENT {
        return Ok(!message.is_some_and(|text| text.contains(NOT_REGISTERED)));
    }
    check_error_code(code, message).map(|()| true)
}

pub(crate) fn encode_visibility_check() -> WireWriter {
    encode_metadata_of(&[TopicReference::Name(TOPIC)])
}

/// Succeeds if the principal may describe a topic with any name.
pub(crate) fn decode_visibility_check(reader: WireReader<'_>) -> Result<(), ResponseError> {
    decode_metadata_topics(reader, 1, |_, _| {})
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
    use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
    use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
    use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
    use kafka_protocol::messages::{
        CreateTopicsRequest, CreateTopicsResponse, MetadataRequest, MetadataResponse, TopicName,
    };
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    fn name() -> TopicName {
        StrBytes::from_static_str(TOPIC).into()
    }

    fn encoded(api: KafkaApi, body: &impl Encodable) -> Vec<u8> {
        let mut bytes = Vec::new();
        body.encode(&mut bytes, api.version).unwrap();
        bytes
    }

    #[test]
    fn requests_create_no_topic() {
        let assignment = CreatableReplicaAssignment::default().with_broker_ids(vec![4.into()]);
        let topic = CreatableTopic::default().with_name(name()).with_num_partitions(-1).with_replication_factor(-1);
        let topics = vec![topic.with_assignments(vec![assignment])];
        let want = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(5_000).with_validate_only(true);
        check_request(KafkaApi::CREATE_TOPICS, encode_registration_check(NodeId::try_from(4).unwrap()), &want);

        let topics = vec![MetadataRequestTopic::default().with_name(Some(name()))];
        let want = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
        check_request(KafkaApi::METADATA, encode_visibility_check(), &want);
    }

    #[test]
    fn only_one_error_shows_a_missing_registration() {
        for (code, message, want) in [
            (39, "The manual partition assignment includes broker 4, but no such broker is registered.", Some(false)),
            (39, "All brokers specified in the manual partition assignment are fenced", Some(true)),
            (0, "", Some(true)),
            (29, "Authorization failed.", None),
            (41, "", None),
        ] {
            let topic = CreatableTopicResult::default().with_name(name()).with_error_code(code);
            let topic = topic.with_error_message(Some(StrBytes::from_static_str(message)));
            let bytes = encoded(KafkaApi::CREATE_TOPICS, &CreateTopicsResponse::default().with_topics(vec![topic]));
            assert_eq!(decode_registration_check(WireReader::new(&bytes)).ok(), want, "{code} {message}");
        }
    }

    #[test]
    fn denied_or_omitted_topic_is_an_error() {
        for (code, want) in [(Some(3), true), (Some(29), false), (None, false)] {
            let topic = code.map(|code| MetadataResponseTopic::default().with_name(Some(name())).with_error_code(code));
            let bytes = encoded(KafkaApi::METADATA, &MetadataResponse::default().with_topics(Vec::from_iter(topic)));
            assert_eq!(decode_visibility_check(WireReader::new(&bytes)).is_ok(), want, "{code:?}");
        }
    }
}
