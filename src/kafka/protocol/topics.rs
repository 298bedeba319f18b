//! Topics with the in-sync replicas of their partitions: Metadata, request 3, version 12.
//!
//! A request for all topics omits those for which the principal has no DESCRIBE permission. A request that names them has an
//! error for each. DescribeTopicPartitions (KIP-966) has pages, but takes quadratic time: the broker sorts the names of all
//! remaining topics for each page.

use crate::base::reporting::named;
use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code, read_node_id};
use crate::kafka::uuid::Uuid;
use crate::kafka::wire::{WireReader, WireWriter};

/// Single topics in one request. The response fits its limit if they have 1,800 partitions on average.
pub(crate) const MAX_TOPICS_PER_REQUEST: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicReference<'a> {
    Name(&'a str),
    Id(Uuid),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDescription {
    pub name: String,
    pub partitions: Vec<TopicPartitionInfo>,
}

/// A partition as in the metadata that the queried broker has applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPartitionInfo {
    pub index: i32,
    /// `None` if there is no leader, or if the leader does not have the queried listener.
    pub leader: Option<NodeId>,
    pub replicas: Vec<NodeId>,
    /// The in-sync replicas, the leader included.
    pub isr: Vec<NodeId>,
}

pub(crate) fn encode_metadata() -> WireWriter {
    // All topics, `allowAutoTopicCreation` no, `includeTopicAuthorizedOperations` no.
    WireWriter::new().null().i8(0).i8(0).end_body()
}

/// Kafka ignores the names in a request that also has ids.
pub(crate) fn encode_metadata_of(topics: &[TopicReference<'_>]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(topics.len());
    for topic in topics {
        match topic {
            TopicReference::Name(name) => body.uuid(Uuid([0; 16])).compact_string(name),
            TopicReference::Id(id) => body.uuid(*id).compact_string(""),
        };
        body.no_tagged_fields();
    }
    // `allowAutoTopicCreation` no, `includeTopicAuthorizedOperations` no.
    body.i8(0).i8(0).end_body()
}

/// Passes the topics to `add` with their ids. Topics that do not exist are left out. `requested` is the number of topics in
/// the request.
pub fn decode_metadata_topics(
    mut reader: WireReader<'_>,
    requested: usize,
    mut add: impl FnMut(Uuid, TopicDescription),
) -> Result<(), ResponseError> {
    if decode_topic_count(&mut reader)? != requested {
        return Err(ResponseError::missing("each requested topic"));
    }
    for _ in 0..requested {
        if let Some((id, topic)) = decode_topic(&mut reader)? {
            add(id, topic);
        }
    }
    Ok(())
}

/// Decodes a response up to its first topic.
pub(crate) fn decode_topic_count(reader: &mut WireReader<'_>) -> Result<usize, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let _brokers = reader.compact_structs(|reader| {
        let (_id, _host, _port) = (reader.i32()?, reader.compact_string()?, reader.i32()?);
        reader.compact_nullable_string().map(|_rack| ())
    })?;
    let (_cluster_id, _controller_id) = (reader.compact_nullable_string()?, reader.i32()?);
    reader.compact_length()?.ok_or_else(|| ResponseError::missing("a list of topics"))
}

/// A topic with its id; `None` if it does not exist. Any other error of a topic fails the read, which would be incomplete.
pub(crate) fn decode_topic(reader: &mut WireReader<'_>) -> Result<Option<(Uuid, TopicDescription)>, ResponseError> {
    let code = reader.i16()?;
    let name = reader.compact_nullable_string()?;
    let id = reader.uuid()?;
    let _is_internal = reader.i8()?;
    let partitions = reader.compact_structs(decode_partition)?;
    let _authorized_operations = reader.i32()?;
    reader.skip_tagged_fields()?;
    if matches!(ErrorCode(code), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID) {
        return Ok(None);
    }

    // Kafka does not disclose the name of a topic that the principal may not describe.
    let name = name.map_or_else(|| format!("the topic with id {id}"), str::to_owned);
    if ErrorCode(code) != ErrorCode::NONE {
        check_error_code(code, Some(&named("a topic", &name)))?;
    }
    Ok(Some((id, TopicDescription { name, partitions })))
}

/// The error code only reports a missing leader.
fn decode_partition(reader: &mut WireReader<'_>) -> Result<TopicPartitionInfo, ResponseError> {
    let (_code, index, leader, _leader_epoch) = (reader.i16()?, reader.i32()?, reader.i32()?, reader.i32()?);
    let mut node_ids = || reader.compact_array(|reader| read_node_id(reader, "replicaNodes"));
    let (replicas, isr) = (node_ids()?, node_ids()?);
    let _offline_replicas = reader.compact_array(|reader| reader.i32().map(drop))?;
    Ok(TopicPartitionInfo { index, leader: NodeId::try_from(leader).ok(), replicas, isr })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{MetadataRequest, MetadataResponse, metadata_response};
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    fn decode_all(response: &[u8]) -> Result<Vec<TopicDescription>, ResponseError> {
        let mut topics = Vec::new();
        decode_metadata_topics(WireReader::new(response), 2, |_, topic| topics.push(topic))?;
        Ok(topics)
    }

    fn name<T: From<StrBytes>>(text: &'static str) -> T {
        StrBytes::from_static_str(text).into()
    }

    /// A response as another encoder writes it.
    fn response(version: i16, body: &impl Encodable) -> Vec<u8> {
        let mut bytes = Vec::new();
        body.encode(&mut bytes, version).unwrap();
        bytes
    }

    /// Two topics: `a-0` with replicas 1, 2 and 3, in-sync replicas 1 and 3, leader 3; `b-7` with replica 2, no
    /// leader.
    fn all_topics_response(code: i16) -> Vec<u8> {
        let partition = |index: i32, leader: i32, replicas: &[i32], isr: &[i32]| {
            metadata_response::MetadataResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(leader.into())
                .with_replica_nodes(replicas.iter().map(|id| (*id).into()).collect())
                .with_isr_nodes(isr.iter().map(|id| (*id).into()).collect())
                .with_offline_replicas(vec![7.into()])
        };
        let topic = |text, partition| {
            metadata_response::MetadataResponseTopic::default()
                .with_error_code(code)
                .with_name(Some(name(text)))
                .with_partitions(vec![partition])
        };
        let broker = metadata_response::MetadataResponseBroker::default()
            .with_node_id(1.into())
            .with_host(StrBytes::from_static_str("kafka-1.kafka"))
            .with_port(9092);
        let body = MetadataResponse::default()
            .with_brokers(vec![broker.clone(), broker.with_rack(Some(StrBytes::from_static_str("r")))])
            .with_cluster_id(Some(StrBytes::from_static_str("c")))
            .with_topics(vec![
                topic("a", partition(0, 3, &[1, 2, 3], &[1, 3])),
                topic("b", partition(7, -1, &[2], &[])),
            ]);
        response(12, &body)
    }

    #[test]
    fn requests_match_another_encoder() {
        let body = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        check_request(KafkaApi::METADATA, encode_metadata(), &body);
    }

    #[test]
    fn response_has_the_in_sync_replicas() {
        let ids = |ids: &[i32]| ids.iter().map(|id| NodeId::try_from(*id).unwrap()).collect::<Vec<_>>();
        let topic = |name: &str, index, leader: Option<i32>, replicas: &[i32], isr: &[i32]| TopicDescription {
            name: name.to_owned(),
            partitions: vec![TopicPartitionInfo {
                index,
                leader: leader.map(|id| id.try_into().unwrap()),
                replicas: ids(replicas),
                isr: ids(isr),
            }],
        };
        let topics = vec![topic("a", 0, Some(3), &[1, 2, 3], &[1, 3]), topic("b", 7, None, &[2], &[])];
        assert_eq!(decode_all(&all_topics_response(0)).unwrap(), topics);
    }

    #[test]
    fn only_deleted_topics_may_be_missing() {
        for (code, requested, want) in [
            (0, 2, Ok(2)),
            (3, 2, Ok(0)),
            (100, 2, Ok(0)),
            (29, 2, Err("the response is TOPIC_AUTHORIZATION_FAILED, error 29 (a topic (a))")),
            (0, 3, Err("the response does not contain each requested topic")),
        ] {
            let mut count = 0;
            let response = all_topics_response(code);
            let result = decode_metadata_topics(WireReader::new(&response), requested, |_, _| count += 1);
            assert_eq!(result.map(|()| count).map_err(|error| error.to_string()), want.map_err(str::to_owned));
        }
    }

    #[test]
    fn truncated_response_is_an_error() {
        let whole = all_topics_response(0);
        for end in 0..whole.len() - 1 {
            assert!(decode_all(&whole[..end]).is_err(), "{end}");
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = decode_all(&bytes);
        }

        #[test]
        fn decoding_changed_bytes_never_panics(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        ) {
            let mut bytes = all_topics_response(0);
            for (at, to) in changes {
                let at = at.index(bytes.len());
                bytes[at] = to;
            }
            let _ = decode_all(&bytes);
        }
    }
}
