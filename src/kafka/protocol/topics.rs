//! Topics with the in-sync replicas of their partitions: all of them one page at a time, or single ones.
//!
//! From Kafka 3.8 on, all topics are read with DescribeTopicPartitions, request 75, version 0 (KIP-966), which returns
//! topics in order of their names, up to a limit; for 3.7 with Metadata, request 3, version 12, which returns all topics
//! at once. Both omit topics for which the principal has no DESCRIBE permission, without an error. Single topics are read
//! with Metadata, which has an error for each such topic.

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code, read_node_id};
use crate::kafka::uuid::Uuid;
use crate::kafka::wire::{WireReader, WireWriter};

/// The most that a broker returns by default (`max.request.partition.size.limit`): about 100 kB. It sorts the names of all
/// remaining topics for each page.
const PAGE_PARTITIONS: i32 = 2000;

/// Single topics in one request. The response fits its limit if they have 1,800 partitions on average.
pub(crate) const MAX_TOPICS_PER_REQUEST: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicReference<'a> {
    Name(&'a str),
    Id(Uuid),
}

/// If there are several pages, topics are in order of their names, and a topic's partitions may be on two pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPage {
    pub topics: Vec<TopicDescription>,
    /// Where the next page begins; `None` on the last page.
    pub next: Option<TopicCursor>,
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

/// The first partition of a page.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicCursor {
    topic: String,
    index: i32,
}

pub(crate) fn encode_describe_topic_partitions(cursor: Option<&TopicCursor>) -> WireWriter {
    let mut body = WireWriter::new();
    // An empty list means all topics.
    body.compact_length(0).i32(PAGE_PARTITIONS);
    match cursor {
        None => body.i8(-1),
        Some(cursor) => body.i8(1).compact_string(&cursor.topic).i32(cursor.index).no_tagged_fields(),
    };
    body.end_body()
}

/// Decodes the page that begins at `cursor`. The next page must begin after it, so that there is no endless loop.
pub fn decode_describe_topic_partitions(
    mut reader: WireReader<'_>,
    cursor: Option<&TopicCursor>,
) -> Result<TopicPage, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let topics = reader.compact_structs(|reader| decode_topic(reader, true)?.map(|(_, topic)| topic))?;
    let next = match reader.i8()? {
        -1 => None,
        _ => Some(TopicCursor { topic: reader.compact_string()?.to_owned(), index: reader.i32()? }),
    };
    if next.as_ref().is_some_and(|next| cursor.is_some_and(|cursor| cursor >= next)) {
        return Err(ResponseError::Invalid("the next page does not begin after this one".to_owned()));
    }
    Ok(TopicPage { topics, next })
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

/// An error of any topic fails the page, because it would be incomplete.
pub fn decode_metadata(mut reader: WireReader<'_>) -> Result<TopicPage, ResponseError> {
    skip_brokers(&mut reader)?;
    let topics = reader.compact_structs(|reader| decode_topic(reader, false)?.map(|(_, topic)| topic))?;
    Ok(TopicPage { topics, next: None })
}

/// Passes the topics to `add` one by one with their ids, because all of them may not fit into memory. Topics that do not
/// exist are left out. `requested` is the number of topics in the request, unless it was for all.
pub fn decode_metadata_topics(
    mut reader: WireReader<'_>,
    requested: Option<usize>,
    mut add: impl FnMut(Uuid, TopicDescription),
) -> Result<(), ResponseError> {
    skip_brokers(&mut reader)?;
    let entries = reader.compact_structs(|reader| {
        match decode_topic(reader, false)? {
            Ok((id, topic)) => add(id, topic),
            Err(ResponseError::Rejected {
                code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID,
                ..
            }) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    })?;
    if requested.is_some_and(|requested| requested != entries.len()) {
        return Err(ResponseError::missing("each requested topic"));
    }
    Ok(())
}

fn skip_brokers(reader: &mut WireReader<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let _brokers = reader.compact_structs(|reader| {
        let (_id, _host, _port) = (reader.i32()?, reader.compact_string()?, reader.i32()?);
        reader.compact_nullable_string().map(|_rack| ())
    })?;
    let (_cluster_id, _controller_id) = (reader.compact_nullable_string()?, reader.i32()?);
    Ok(())
}

/// A topic with its id, or the error that Kafka has for it.
type TopicOutcome = Result<(Uuid, TopicDescription), ResponseError>;

/// Only DescribeTopicPartitions has the eligible leader replicas.
fn decode_topic(reader: &mut WireReader<'_>, has_eligible: bool) -> Result<TopicOutcome, ResponseError> {
    let code = reader.i16()?;
    let name = reader.compact_nullable_string()?;
    let id = reader.uuid()?;
    let _is_internal = reader.i8()?;
    let partitions = reader.compact_structs(|reader| decode_partition(reader, has_eligible))?;
    let _authorized_operations = reader.i32()?;
    // Kafka does not disclose the name of a topic that the principal may not describe.
    let name = name.map_or_else(|| format!("the topic with id {id}"), str::to_owned);
    Ok(check_error_code(code, Some(&name)).map(|()| (id, TopicDescription { name, partitions })))
}

/// The error code only reports a missing leader.
fn decode_partition(reader: &mut WireReader<'_>, has_eligible: bool) -> Result<TopicPartitionInfo, ResponseError> {
    let (_code, index, leader, _leader_epoch) = (reader.i16()?, reader.i32()?, reader.i32()?, reader.i32()?);
    let mut node_ids = || reader.compact_array(|reader| read_node_id(reader, "replicaNodes"));
    let (replicas, isr) = (node_ids()?, node_ids()?);
    if has_eligible {
        for _eligible_or_last_known_leaders in 0..2 {
            let count = reader.compact_length()?.unwrap_or(0);
            reader.elements(count, |reader| reader.i32().map(drop))?;
        }
    }
    let _offline_replicas = reader.compact_array(|reader| reader.i32().map(drop))?;
    Ok(TopicPartitionInfo { index, leader: NodeId::try_from(leader).ok(), replicas, isr })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{
        DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, MetadataRequest, MetadataResponse,
        describe_topic_partitions_request as request_body, describe_topic_partitions_response as response_body,
        metadata_response,
    };
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    fn decode_page(response: &[u8], cursor: Option<&TopicCursor>) -> Result<TopicPage, ResponseError> {
        decode_describe_topic_partitions(WireReader::new(response), cursor)
    }

    fn decode_all(response: &[u8]) -> Result<TopicPage, ResponseError> {
        decode_metadata(WireReader::new(response))
    }

    fn name<T: From<StrBytes>>(text: &'static str) -> T {
        StrBytes::from_static_str(text).into()
    }

    fn cursor(topic: &str, index: i32) -> TopicCursor {
        TopicCursor { topic: topic.to_owned(), index }
    }

    /// A response as another encoder writes it.
    fn response(version: i16, body: &impl Encodable) -> Vec<u8> {
        let mut bytes = Vec::new();
        body.encode(&mut bytes, version).unwrap();
        bytes
    }

    /// Two topics: `a-0` with replicas 1, 2 and 3, in-sync replicas 1 and 3, leader 3; `b-7` with replica 2, no
    /// leader.
    fn topic_partitions_response(code: i16, next: Option<(&'static str, i32)>) -> Vec<u8> {
        let partition = |index: i32, leader: i32, replicas: &[i32], isr: &[i32]| {
            response_body::DescribeTopicPartitionsResponsePartition::default()
                .with_error_code(if leader < 0 { 5 } else { 0 })
                .with_partition_index(index)
                .with_leader_id(leader.into())
                .with_leader_epoch(9)
                .with_replica_nodes(replicas.iter().map(|id| (*id).into()).collect())
                .with_isr_nodes(isr.iter().map(|id| (*id).into()).collect())
                .with_eligible_leader_replicas((leader < 0).then(|| vec![4.into(), 5.into()]))
                .with_last_known_elr(Some(vec![6.into()]))
                .with_offline_replicas(vec![7.into()])
        };
        let topic = |text, partition| {
            response_body::DescribeTopicPartitionsResponseTopic::default()
                .with_error_code(code)
                .with_name(Some(name(text)))
                .with_partitions(vec![partition])
        };
        let next = next.map(|(topic, index)| {
            response_body::Cursor::default().with_topic_name(name(topic)).with_partition_index(index)
        });
        let body = DescribeTopicPartitionsResponse::default()
            .with_topics(vec![
                topic("a", partition(0, 3, &[1, 2, 3], &[1, 3])),
                topic("b", partition(7, -1, &[2], &[])),
            ])
            .with_next_cursor(next);
        response(0, &body)
    }

    /// The same in a Metadata response.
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
        for (cursor, want) in [(None, None), (Some(cursor("a.b", 12)), Some(("a.b", 12)))] {
            let want = want.map(|(topic, index)| {
                request_body::Cursor::default().with_topic_name(name(topic)).with_partition_index(index)
            });
            let body = DescribeTopicPartitionsRequest::default().with_response_partition_limit(2000).with_cursor(want);
            check_request(KafkaApi::DESCRIBE_TOPICS, encode_describe_topic_partitions(cursor.as_ref()), &body);
        }
        let body = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        check_request(KafkaApi::METADATA, encode_metadata(), &body);
    }

    #[test]
    fn both_responses_have_the_in_sync_replicas() {
        let page = decode_page(&topic_partitions_response(0, Some(("b", 8))), None).unwrap();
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
        assert_eq!(page, TopicPage { topics: topics.clone(), next: Some(cursor("b", 8)) });
        assert_eq!(decode_all(&all_topics_response(0)).unwrap(), TopicPage { topics, next: None });
    }

    #[test]
    fn next_page_must_begin_after_the_current_one() {
        for (current, next, want) in [
            (None, None, true),
            (None, Some(("a", 0)), true),
            (Some(("a", 0)), None, true),
            (Some(("a", 0)), Some(("a", 1)), true),
            (Some(("a", 9)), Some(("b", 0)), true),
            (Some(("a", 1)), Some(("a", 1)), false),
            (Some(("a", 1)), Some(("a", 0)), false),
            (Some(("b", 0)), Some(("a", 7)), false),
        ] {
            let current = current.map(|(topic, index)| cursor(topic, index));
            match decode_page(&topic_partitions_response(0, next), current.as_ref()) {
                Ok(page) => {
                    assert!(want, "{current:?} {next:?}");
                    assert_eq!(page.next, next.map(|(topic, index)| cursor(topic, index)));
                }
                Err(error) => {
                    assert!(!want, "{current:?} {next:?}");
                    assert_eq!(error.to_string(), "the next page does not begin after this one");
                }
            }
        }
    }

    #[test]
    fn error_of_one_topic_fails_the_page() {
        let want = "the response is TOPIC_AUTHORIZATION_FAILED, error 29 (a)";
        let error = decode_page(&topic_partitions_response(29, None), None).unwrap_err();
        assert_eq!(error.to_string(), want);
        assert_eq!(decode_all(&all_topics_response(29)).unwrap_err().to_string(), want);
    }

    #[test]
    fn only_deleted_topics_may_be_missing() {
        for (code, requested, want) in [
            (0, 2, Ok(2)),
            (3, 2, Ok(0)),
            (100, 2, Ok(0)),
            (29, 2, Err("the response is TOPIC_AUTHORIZATION_FAILED, error 29 (a)")),
            (0, 3, Err("the response does not contain each requested topic")),
        ] {
            let mut count = 0;
            let response = all_topics_response(code);
            let result = decode_metadata_topics(WireReader::new(&response), Some(requested), |_, _| count += 1);
            assert_eq!(result.map(|()| count).map_err(|error| error.to_string()), want.map_err(str::to_owned));
        }
    }

    #[test]
    fn truncated_response_is_an_error() {
        let whole = topic_partitions_response(0, Some(("b", 8)));
        // The last two bytes are the tagged fields of the cursor and of the response.
        for end in 0..whole.len() - 2 {
            assert!(decode_page(&whole[..end], None).is_err(), "{end}");
        }
        let whole = all_topics_response(0);
        for end in 0..whole.len() - 1 {
            assert!(decode_all(&whole[..end]).is_err(), "{end}");
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = decode_page(&bytes, Some(&cursor("a", 1)));
            let _ = decode_all(&bytes);
        }

        #[test]
        fn decoding_changed_bytes_never_panics(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        ) {
            let (mut one, mut other) = (topic_partitions_response(0, Some(("b", 8))), all_topics_response(0));
            for (at, to) in changes {
                for bytes in [&mut one, &mut other] {
                    let at = at.index(bytes.len());
                    bytes[at] = to;
                }
            }
            let _ = decode_page(&one, None);
            let _ = decode_all(&other);
        }
    }
}
