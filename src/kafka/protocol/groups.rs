//! The members and the committed offsets of consumer groups. Only their coordinator answers.
//!
//! DescribeGroups (request 15, version 5), ConsumerGroupDescribe (request 69, version 0, KIP-848) and OffsetFetch (request
//! 9, version 8). The principal needs DESCRIBE on the groups and on their topics. A result omits each group with an error.

use crate::kafka::protocol::requests::{ErrorCode, ResponseError};
use crate::kafka::wire::{WireError, WireReader, WireWriter};

/// What a group has committed in one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffsets {
    pub topic: String,
    /// The index of each partition, with its offset.
    pub partitions: Vec<(i32, i64)>,
}

/// Values with the names of their groups.
pub type ByGroup<T> = Vec<(String, T)>;

/// Up to version 5, DescribeGroups has this state and no error for a group that is gone, or is no classic one any more.
const DEAD_STATE: &str = "Dead";

/// Both requests for members have this body.
pub(crate) fn encode_describe_groups(groups: &[&str]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(groups.len());
    for group in groups {
        body.compact_string(group);
    }
    // `includeAuthorizedOperations`: no.
    body.i8(0).end_body()
}

pub(crate) fn decode_classic_members(mut reader: WireReader<'_>) -> Result<ByGroup<usize>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let groups = reader.compact_structs(|reader| {
        let code = ErrorCode(reader.i16()?);
        let group = reader.compact_string()?;
        let state = reader.compact_string()?;
        // The type and the name of the protocol.
        skip_strings(reader, 2)?;
        // Three ids, the host, the subscription and the assignment.
        let members = reader.compact_structs(|reader| skip_strings(reader, 6))?;
        let _authorized_operations = reader.i32()?;
        Ok::<_, WireError>((code == ErrorCode::NONE && state != DEAD_STATE).then(|| (group.to_owned(), members.len())))
    })?;
    Ok(groups.into_iter().flatten().collect())
}

pub(crate) fn decode_consumer_members(mut reader: WireReader<'_>) -> Result<ByGroup<usize>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let groups = reader.compact_structs(|reader| {
        let code = ErrorCode(reader.i16()?);
        let _message = reader.compact_nullable_string()?;
        let group = reader.compact_string()?;
        let _state = reader.compact_string()?;
        let _group_epoch = reader.i32()?;
        let _assignment_epoch = reader.i32()?;
        let _assignor = reader.compact_string()?;
        let members = reader.compact_structs(skip_consumer_member)?;
        let _authorized_operations = reader.i32()?;
        Ok::<_, WireError>((code == ErrorCode::NONE).then(|| (group.to_owned(), members.len())))
    })?;
    Ok(groups.into_iter().flatten().collect())
}

pub(crate) fn encode_offset_fetch(groups: &[&str]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(groups.len());
    for group in groups {
        // All topics.
        body.compact_string(group).null().no_tagged_fields();
    }
    // `requireStable`: no. During a transaction, the response then has the last committed offset, and not an error.
    body.i8(0).end_body()
}

pub(crate) fn decode_offset_fetch(mut reader: WireReader<'_>) -> Result<ByGroup<Vec<CommittedOffsets>>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let groups = reader.compact_structs(|reader| {
        let group = reader.compact_string()?;
        let topics: Option<Vec<_>> = reader.compact_structs(decode_topic)?.into_iter().collect();
        let code = ErrorCode(reader.i16()?);
        Ok::<_, WireError>(topics.filter(|_| code == ErrorCode::NONE).map(|topics| (group.to_owned(), topics)))
    })?;
    Ok(groups.into_iter().flatten().collect())
}

/// `None` if a partition has an error.
fn decode_topic(reader: &mut WireReader<'_>) -> Result<Option<CommittedOffsets>, WireError> {
    let topic = reader.compact_string()?.to_owned();
    let mut has_error = false;
    let mut partitions = reader.compact_structs(|reader| {
        let partition = (reader.i32()?, reader.i64()?);
        let _leader_epoch = reader.i32()?;
        let _metadata = reader.compact_nullable_string()?;
        has_error |= ErrorCode(reader.i16()?) != ErrorCode::NONE;
        Ok::<_, WireError>(partition)
    })?;
    // -1 stands for no offset (`OffsetFetchResponse.INVALID_OFFSET`).
    partitions.retain(|(_, offset)| *offset >= 0);
    Ok((!has_error).then_some(CommittedOffsets { topic, partitions }))
}

fn skip_consumer_member(reader: &mut WireReader<'_>) -> Result<(), WireError> {
    // The ids of the member, its instance and its rack.
    skip_strings(reader, 3)?;
    let _member_epoch = reader.i32()?;
    // The client's id and host, and the subscribed topics by name and by pattern.
    skip_strings(reader, 2)?;
    reader.compact_array(|reader| skip_strings(reader, 1))?;
    skip_strings(reader, 1)?;
    // The present assignment, and its target.
    for _ in 0..2 {
        reader.compact_structs(|reader| {
            let (_topic_id, _topic) = (reader.uuid()?, reader.compact_string()?);
            reader.compact_array(|reader| reader.i32().map(drop)).map(drop)
        })?;
        reader.skip_tagged_fields()?;
    }
    Ok(())
}

/// Skips fields of text or of bytes, which may be null.
fn skip_strings(reader: &mut WireReader<'_>, count: usize) -> Result<(), WireError> {
    for _ in 0..count {
        let length = reader.compact_length()?.unwrap_or_default();
        reader.take(length)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
    use kafka_protocol::messages::offset_fetch_response::{
        OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
    };
    use kafka_protocol::messages::{
        ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest, DescribeGroupsResponse,
        GroupId, OffsetFetchRequest, OffsetFetchResponse, TopicName, consumer_group_describe_response,
        describe_groups_response,
    };
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, with_changed_bytes};

    fn text(text: &'static str) -> StrBytes {
        StrBytes::from_static_str(text)
    }

    fn encoded(response: &impl Encodable, api: KafkaApi) -> Vec<u8> {
        let mut bytes = Vec::new();
        response.encode(&mut bytes, api.version).unwrap();
        bytes
    }

    fn classic_response() -> Vec<u8> {
        use describe_groups_response::{DescribedGroup, DescribedGroupMember};
        let member = DescribedGroupMember::default().with_member_id(text("m")).with_member_metadata(vec![0xff].into());
        let group = |name, state, code, members| {
            let group = DescribedGroup::default().with_group_id(GroupId(text(name))).with_group_state(text(state));
            group.with_error_code(code).with_members(vec![member.clone(); members])
        };
        let groups = vec![
            group("a", "Stable", 0, 2),
            group("b", "Dead", 0, 0),
            group("c", "", 16, 0),
            group("d", "Empty", 0, 0),
        ];
        encoded(&DescribeGroupsResponse::default().with_groups(groups), KafkaApi::DESCRIBE_GROUPS)
    }

    fn consumer_response() -> Vec<u8> {
        use consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
        let topic = TopicPartitions::default().with_topic_name(TopicName(text("t"))).with_partitions(vec![0, 1]);
        let assignment = Assignment::default().with_topic_partitions(vec![topic]);
        let member = Member::default()
            .with_rack_id(Some(text("r")))
            .with_subscribed_topic_names(vec![TopicName(text("t"))])
            .with_assignment(assignment.clone())
            .with_target_assignment(assignment);
        let group = |name, code, members| {
            let group = DescribedGroup::default().with_group_id(GroupId(text(name))).with_error_code(code);
            group.with_members(vec![member.clone(); members])
        };
        let groups = vec![group("a", 0, 3), group("b", 69, 0), group("c", 0, 0)];
        encoded(&ConsumerGroupDescribeResponse::default().with_groups(groups), KafkaApi::DESCRIBE_CONSUMER_GROUPS)
    }

    fn offsets_response() -> Vec<u8> {
        let partition = |index, offset, code| {
            let partition = OffsetFetchResponsePartitions::default().with_partition_index(index);
            partition.with_committed_offset(offset).with_error_code(code)
        };
        let group = |name, code, partitions| {
            let topic =
                OffsetFetchResponseTopics::default().with_name(TopicName(text("t"))).with_partitions(partitions);
            let group = OffsetFetchResponseGroup::default().with_group_id(GroupId(text(name)));
            group.with_error_code(code).with_topics(vec![topic])
        };
        let groups = vec![
            group("moved", 16, Vec::new()),
            group("partial", 0, vec![partition(0, 5, 0), partition(1, -1, 88)]),
            group("a", 0, vec![partition(0, 5, 0), partition(1, -1, 0), partition(2, 0, 0)]),
        ];
        encoded(&OffsetFetchResponse::default().with_groups(groups), KafkaApi::OFFSET_FETCH)
    }

    #[test]
    fn requests_match_another_encoder() {
        let ids = vec![GroupId(text("a")), GroupId(text("b"))];
        let body = || encode_describe_groups(&["a", "b"]);
        check_request(KafkaApi::DESCRIBE_GROUPS, body(), &DescribeGroupsRequest::default().with_groups(ids.clone()));
        let want = ConsumerGroupDescribeRequest::default().with_group_ids(ids.clone());
        check_request(KafkaApi::DESCRIBE_CONSUMER_GROUPS, body(), &want);
        let groups = ids.into_iter().map(|id| OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None));
        let want = OffsetFetchRequest::default().with_groups(groups.collect());
        check_request(KafkaApi::OFFSET_FETCH, encode_offset_fetch(&["a", "b"]), &want);
    }

    #[test]
    fn group_with_an_error_has_no_count_of_members() {
        let classic = decode_classic_members(WireReader::new(&classic_response())).unwrap();
        assert_eq!(classic, [("a".to_owned(), 2), ("d".to_owned(), 0)]);
        let consumer = decode_consumer_members(WireReader::new(&consumer_response())).unwrap();
        assert_eq!(consumer, [("a".to_owned(), 3), ("c".to_owned(), 0)]);
    }

    #[test]
    fn group_with_an_error_has_no_offsets() {
        let want = CommittedOffsets { topic: "t".to_owned(), partitions: vec![(0, 5), (2, 0)] };
        assert_eq!(decode_offset_fetch(WireReader::new(&offsets_response())).unwrap(), [("a".to_owned(), vec![want])]);
    }

    proptest! {
        #[test]
        fn decoding_never_panics(
            classic in with_changed_bytes(classic_response()),
            consumer in with_changed_bytes(consumer_response()),
            offsets in with_changed_bytes(offsets_response()),
        ) {
            let _ = decode_classic_members(WireReader::new(&classic));
            let _ = decode_consumer_members(WireReader::new(&consumer));
            let _ = decode_offset_fetch(WireReader::new(&offsets));
        }
    }
}
