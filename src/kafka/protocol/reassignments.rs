//! Partition reassignments: Kafka moves replicas to other brokers (KIP-455).
//!
//! AlterPartitionReassignments, request 45, versions 0 and 1 (KIP-860), and ListPartitionReassignments, request 46,
//! version 0. Brokers forward them to the active controller. The principal needs ALTER and DESCRIBE on the cluster.

use std::collections::BTreeMap;

use crate::base::reporting::named;
use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code, read_node_id};
use crate::kafka::wire::{WireReader, WireWriter, sanitize_peer_text};

/// The replicas that a partition gets, the preferred leader first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaAssignment {
    pub topic: String,
    pub partition: i32,
    pub replicas: Vec<NodeId>,
}

/// A reassignment in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OngoingReassignment {
    /// All present replicas, with those to add and to remove.
    pub replicas: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    pub removing: Vec<NodeId>,
}

/// By topic and partition.
pub type OngoingReassignments = BTreeMap<(String, i32), OngoingReassignment>;

/// Selects partitions by topic, index and replicas.
pub(crate) type PartitionFilter<'a> = &'a (dyn Fn(&str, i32, &[NodeId]) -> bool + Sync);

/// Shorter than the deadlines of the callers. The controller drops a request that it cannot start within this time.
const TIMEOUT_MS: i32 = 4000;

/// They need up to 6 MB of memory.
const MAX_REASSIGNMENTS: usize = 10_000;

/// `Topic.MAX_NAME_LENGTH`.
const MAX_TOPIC_BYTES: usize = 249;

/// Whether a reassignment may give a partition another number of replicas. Kafka checks that from version 1 on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaCount {
    /// A partition keeps its number even if the caller has outdated metadata.
    Same,
    MayChange,
}

pub(crate) fn encode_alter_reassignments(
    version: i16,
    assignments: &[ReplicaAssignment],
    count: ReplicaCount,
) -> WireWriter {
    let mut body = WireWriter::new();
    body.i32(TIMEOUT_MS);
    if version >= 1 {
        // `allowReplicationFactorChange`.
        body.i8(i8::from(count == ReplicaCount::MayChange));
    }
    body.compact_length(assignments.len());
    for one in assignments {
        // `ReplicationControlManager` accepts several entries for the same topic.
        body.compact_string(&one.topic).compact_length(1).i32(one.partition).compact_length(one.replicas.len());
        for replica in &one.replicas {
            body.i32(replica.get());
        }
        // The ends of the partition and of the topic.
        body.no_tagged_fields().no_tagged_fields();
    }
    body.end_body()
}

/// Returns the first error of a partition. The reassignments of the others have begun nevertheless.
pub fn decode_alter_reassignments(mut reader: WireReader<'_>, version: i16) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    if version >= 1 {
        let _allows_replication_factor_change = reader.i8()?;
    }
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
    reader.compact_structs(|reader| {
        let topic = reader.compact_string()?;
        reader.compact_array(|reader| {
            let (partition, code) = (reader.i32()?, reader.i16()?);
            let message = reader.compact_nullable_string()?.filter(|text| !text.is_empty());
            reader.skip_tagged_fields()?;
            // The topic may have been deleted since its replicas were read.
            if matches!(ErrorCode(code), ErrorCode::NONE | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) {
                return Ok(());
            }
            let cause = message.map(|text| format!(": {text}")).unwrap_or_default();
            check_error_code(code, Some(&named("a partition", format_args!("{topic}-{partition}{cause}"))))
        })
    })?;
    Ok(())
}

/// Requests the reassignments of all topics.
pub(crate) fn encode_list_reassignments() -> WireWriter {
    WireWriter::new().i32(TIMEOUT_MS).null().end_body()
}

/// Keeps only some reassignments, because another tool may reassign all partitions of a large cluster at once.
pub fn decode_list_reassignments(
    mut reader: WireReader<'_>,
    is_kept: PartitionFilter<'_>,
) -> Result<OngoingReassignments, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
    let mut reassignments = BTreeMap::new();
    reader.compact_structs(|reader| {
        let topic = reader.compact_string()?;
        // Each partition gets a copy of the name. With a long one, a short response could need gigabytes.
        if topic.len() > MAX_TOPIC_BYTES {
            return Err(ResponseError::invalid_field("topic name", sanitize_peer_text(topic)));
        }
        reader.compact_array(|reader| {
            let partition = reader.i32()?;
            let mut node_ids = || reader.compact_array(|reader| read_node_id(reader, "replicas"));
            let (replicas, adding, removing) = (node_ids()?, node_ids()?, node_ids()?);
            reader.skip_tagged_fields()?;
            if !is_kept(topic, partition, &replicas) {
                return Ok(());
            }
            reassignments.insert((topic.to_owned(), partition), OngoingReassignment { replicas, adding, removing });
            if reassignments.len() > MAX_REASSIGNMENTS {
                let message = format!("more than {MAX_REASSIGNMENTS} partitions are being reassigned");
                return Err(ResponseError::Invalid(message));
            }
            Ok(())
        })
    })?;
    Ok(reassignments)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
        alter_partition_reassignments_request as request_body, alter_partition_reassignments_response as response_body,
        list_partition_reassignments_response as list_body,
    };
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, versions};

    fn name(text: &str) -> TopicName {
        StrBytes::from_string(text.to_owned()).into()
    }

    fn node_ids(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().map(|id| NodeId::try_from(*id).unwrap()).collect()
    }

    fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().map(|id| BrokerId(*id)).collect()
    }

    /// A response as another encoder writes it.
    fn response(version: i16, body: &impl Encodable) -> Vec<u8> {
        let mut bytes = Vec::new();
        body.encode(&mut bytes, version).unwrap();
        bytes
    }

    /// `codes` are those of `a-0` and `a-7`.
    fn alter_response(version: i16, code: i16, codes: [i16; 2], message: Option<&'static str>) -> Vec<u8> {
        let message = message.map(StrBytes::from_static_str);
        let partition = |index, code| {
            response_body::ReassignablePartitionResponse::default()
                .with_partition_index(index)
                .with_error_code(code)
                .with_error_message(message.clone())
        };
        let topic = response_body::ReassignableTopicResponse::default()
            .with_name(name("a"))
            .with_partitions(vec![partition(0, codes[0]), partition(7, codes[1])]);
        let body = AlterPartitionReassignmentsResponse::default().with_error_code(code).with_responses(vec![topic]);
        response(version, &body)
    }

    /// Partition 7 moves from broker 4 to broker 3.
    fn list_response(topic: &str) -> Vec<u8> {
        let partition = list_body::OngoingPartitionReassignment::default()
            .with_partition_index(7)
            .with_replicas(broker_ids(&[3, 1, 4]))
            .with_adding_replicas(broker_ids(&[3]))
            .with_removing_replicas(broker_ids(&[4]));
        let topic =
            list_body::OngoingTopicReassignment::default().with_name(name(topic)).with_partitions(vec![partition]);
        response(0, &ListPartitionReassignmentsResponse::default().with_topics(vec![topic]))
    }

    #[test]
    fn requests_match_another_encoder() {
        let assignments = [("a", 0, &[1, 2][..]), ("a", 7, &[3]), ("b.c", 1, &[2, 1, 3])];
        let topics = assignments.map(|(topic, partition, replicas)| {
            let partition = request_body::ReassignablePartition::default()
                .with_partition_index(partition)
                .with_replicas(Some(broker_ids(replicas)));
            request_body::ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition])
        });
        let body = AlterPartitionReassignmentsRequest::default().with_timeout_ms(4000).with_topics(topics.into());
        let assignments = assignments.map(|(topic, partition, replicas)| ReplicaAssignment {
            topic: topic.to_owned(),
            partition,
            replicas: node_ids(replicas),
        });
        for api in versions(KafkaApi::ALTER_REASSIGNMENTS) {
            let body = body.clone().with_allow_replication_factor_change(api.version < 1);
            check_request(api, encode_alter_reassignments(api.version, &assignments, ReplicaCount::Same), &body);
        }

        let body = ListPartitionReassignmentsRequest::default().with_timeout_ms(4000).with_topics(None);
        check_request(KafkaApi::LIST_REASSIGNMENTS, encode_list_reassignments(), &body);
    }

    #[test]
    fn error_of_one_partition_is_found() {
        for (code, codes, message, want) in [
            (0, [0, 0], None, None),
            (0, [3, 0], Some("Unable to find a topic named a."), None),
            (
                0,
                [3, 39],
                Some("no\nbroker"),
                Some("INVALID_REPLICA_ASSIGNMENT, error 39 (a partition (a-7: no broker))"),
            ),
            (0, [39, 7], None, Some("INVALID_REPLICA_ASSIGNMENT, error 39 (a partition (a-0))")),
            (0, [7, 39], Some(""), Some("REQUEST_TIMED_OUT, error 7 (a partition (a-0))")),
            (41, [0, 0], None, Some("NOT_CONTROLLER, error 41")),
        ] {
            for version in [0, 1] {
                let response = alter_response(version, code, codes, message);
                let error = decode_alter_reassignments(WireReader::new(&response), version).err();
                let want = want.map(|want| format!("the response is {want}"));
                assert_eq!(error.map(|error| error.to_string()), want, "{code} {codes:?}");
            }
        }
    }

    #[test]
    fn reassignments_in_progress_are_listed() {
        let ongoing =
            OngoingReassignment { replicas: node_ids(&[3, 1, 4]), adding: node_ids(&[3]), removing: node_ids(&[4]) };
        let listed = |broker| {
            let is_kept = |_: &str, _, replicas: &[NodeId]| replicas.contains(&node_ids(&[broker])[0]);
            decode_list_reassignments(WireReader::new(&list_response("a")), &is_kept)
        };
        assert_eq!(listed(4), Ok(BTreeMap::from([(("a".to_owned(), 7), ongoing)])));
        assert_eq!(listed(2), Ok(BTreeMap::new()));
        for (length, want) in [(249, true), (250, false)] {
            let response = list_response(&"a".repeat(length));
            assert_eq!(
                decode_list_reassignments(WireReader::new(&response), &|_, _, _| true).is_ok(),
                want,
                "{length}"
            );
        }
    }

    #[test]
    fn truncated_response_is_an_error() {
        // The last byte is the tagged fields of the response.
        let whole = alter_response(1, 0, [0, 0], None);
        for end in 0..whole.len() - 1 {
            assert!(decode_alter_reassignments(WireReader::new(&whole[..end]), 1).is_err(), "{end}");
        }
        let whole = list_response("a");
        for end in 0..whole.len() - 1 {
            assert!(decode_list_reassignments(WireReader::new(&whole[..end]), &|_, _, _| true).is_err(), "{end}");
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..100), version in 0i16..=1) {
            let _ = decode_alter_reassignments(WireReader::new(&bytes), version);
            let _ = decode_list_reassignments(WireReader::new(&bytes), &|_, _, _| true);
        }

        #[test]
        fn decoding_changed_bytes_never_panics(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        ) {
            let (mut altered, mut listed) = (alter_response(1, 0, [0, 39], Some("no")), list_response("a"));
            for (at, to) in changes {
                for bytes in [&mut altered, &mut listed] {
                    let at = at.index(bytes.len());
                    bytes[at] = to;
                }
            }
            let _ = decode_alter_reassignments(WireReader::new(&altered), 1);
            let _ = decode_list_reassignments(WireReader::new(&listed), &|_, _, _| true);
        }
    }
}
