//! ElectLeaders: gives partitions their preferred leaders, the first of their replicas.
//!
//! Request 43, version 2 (KIP-183, KIP-460). Brokers forward it to the active controller. The principal needs ALTER on
//! the cluster.

use crate::kafka::describe_log_dirs::PartitionSet;
use crate::kafka::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::{WireReader, WireWriter};

/// `ElectionType.PREFERRED`. It never elects a replica that is not in sync.
const PREFERRED: i8 = 0;

/// Shorter than the deadline of the caller.
const TIMEOUT_MS: i32 = 4000;

/// The partition has changed since it was read: it was deleted, or its preferred leader leads or is not in sync.
const OUTDATED: [ErrorCode; 3] =
    [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::ELECTION_NOT_NEEDED, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE];

pub fn encode_elect_leaders(partitions: &PartitionSet) -> WireWriter {
    let mut body = WireWriter::new();
    body.i8(PREFERRED).compact_length(partitions.len());
    for (topic, index) in partitions {
        // `ReplicationControlManager.electLeaders` accepts several entries for the same topic.
        body.compact_string(topic).compact_length(1).i32(*index).no_tagged_fields();
    }
    body.i32(TIMEOUT_MS).end_body()
}

/// Returns the first error of a partition. The others have their leaders nevertheless.
pub fn decode_elect_leaders(mut reader: WireReader<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, None)?;
    reader.compact_structs(|reader| {
        let _topic = reader.compact_string()?;
        reader.compact_structs(|reader| {
            let (_index, code, message) = (reader.i32()?, reader.i16()?, reader.compact_nullable_string()?);
            if OUTDATED.contains(&ErrorCode(code)) { Ok(()) } else { check_error_code(code, message) }
        })
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
    use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
    use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::requests::KafkaApi;
    use crate::kafka::requests::tests::check_request;

    #[test]
    fn request_matches_another_encoder() {
        let partitions = [("a", 0), ("a", 7), ("b", 1)];
        let topics = partitions.map(|(topic, index)| {
            TopicPartitions::default().with_topic(StrBytes::from_static_str(topic).into()).with_partitions(vec![index])
        });
        let body = ElectLeadersRequest::default().with_timeout_ms(4000).with_topic_partitions(Some(topics.into()));
        let partitions = partitions.map(|(topic, index)| (topic.to_owned(), index)).into();
        check_request(KafkaApi::ELECT_LEADERS, encode_elect_leaders(&partitions), &body);
    }

    #[test]
    fn partition_that_has_changed_is_no_error() {
        for (code, codes, is_ok) in [(0, [0, 3], true), (0, [80, 84], true), (0, [84, 7], false), (31, [0, 0], false)] {
            let partitions = codes.map(|code| PartitionResult::default().with_error_code(code));
            let topic = ReplicaElectionResult::default().with_partition_result(partitions.into());
            let body = ElectLeadersResponse::default().with_error_code(code).with_replica_election_results(vec![topic]);
            let mut response = Vec::new();
            body.encode(&mut response, 2).unwrap();
            assert_eq!(decode_elect_leaders(WireReader::new(&response)).is_ok(), is_ok, "{code} {codes:?}");
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = decode_elect_leaders(WireReader::new(&bytes));
        }
    }
}
