//! DescribeQuorum: the leader, the voters and observers, and the log end offset of each.
//!
//! Request 55, versions 0 to 2 (`DescribeQuorumRequest.json`, `DescribeQuorumResponse.json`; KIP-595, KIP-836,
//! KIP-853). Version 2 needs Kafka 3.9. Only the leader answers. The principal needs DESCRIBE on the cluster.

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ResponseError, check_error_code, read_node_id};
use crate::kafka::uuid::Uuid;
use crate::kafka::wire::{WireReader, WireWriter};

const METADATA_TOPIC: &str = "__cluster_metadata";

/// A quorum has three to seven voters. All of them are in the status, the metrics and the log of every agent, so a
/// compromised controller could fill their memory with a longer list.
const MAX_VOTERS: i64 = 100;

/// Each broker is an observer, and the settings allow this many replicas in a pool.
const MAX_OBSERVERS: i64 = 10_000;

/// A voter has one or two listeners. Further hosts are ignored.
const MAX_HOSTS: usize = 100;

/// The longest DNS name (RFC 1035).
const MAX_HOST_BYTES: usize = 255;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumInfo {
    pub leader_id: Option<NodeId>,
    pub leader_epoch: i32,
    /// All records below this offset are committed. Unknown until the leader has committed a record in its epoch.
    pub high_watermark: Option<i64>,
    /// Includes the leader.
    pub voters: Vec<ReplicaState>,
    /// Brokers, and controllers that have not joined. The leader drops an observer that has not fetched for 300 s.
    pub observers: Vec<ReplicaState>,
    /// The hosts of the voters' listeners, from version 2 on.
    pub voter_hosts: Vec<(NodeId, String)>,
}

/// One replica of the metadata log. The timestamps are of the leader's clock, so only their differences are used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaState {
    pub replica_id: NodeId,
    /// The id of its metadata log directory, from version 2 on and if the replica has reported it.
    pub directory_id: Option<Uuid>,
    /// The offset after its last record, if known to the leader.
    pub log_end_offset: Option<i64>,
    /// Milliseconds since 1970 of its last fetch, from version 1 on. For the leader itself: now.
    pub last_fetch_timestamp_ms: Option<i64>,
    /// Milliseconds since 1970 when it last had all records, from version 1 on. For the leader itself: now.
    pub last_caught_up_timestamp_ms: Option<i64>,
}

impl QuorumInfo {
    /// Whether the voters can change while they run. Those of a static quorum (`kraft.version` 0) have no directory
    /// ids (KIP-853).
    pub fn is_dynamic(&self) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|voter| voter.directory_id.is_some())
    }
}

pub(crate) fn encode_describe_quorum() -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(1).compact_string(METADATA_TOPIC);
    body.compact_length(1).i32(0).no_tagged_fields();
    body.no_tagged_fields().end_body()
}

pub fn decode_describe_quorum(mut reader: WireReader<'_>, version: i16) -> Result<QuorumInfo, ResponseError> {
    let code = reader.i16()?;
    check_error_code(code, error_message(&mut reader, version)?)?;
    let topics = reader.compact_structs(|reader| {
        let name = reader.compact_string()?;
        Ok::<_, ResponseError>((name, reader.compact_structs(|reader| decode_partition(reader, version))?))
    })?;
    let metadata_topics = topics.into_iter().filter(|(name, _)| *name == METADATA_TOPIC);
    let partition = metadata_topics.flat_map(|(_, partitions)| partitions).find(|(index, _)| *index == 0);
    let quorum = partition.ok_or_else(|| ResponseError::missing("__cluster_metadata-0"))?.1?;
    let voter_hosts = if version >= 2 { decode_voter_hosts(&mut reader)? } else { Vec::new() };
    Ok(QuorumInfo { voter_hosts, ..quorum })
}

fn decode_voter_hosts(reader: &mut WireReader<'_>) -> Result<Vec<(NodeId, String)>, ResponseError> {
    let mut hosts = Vec::new();
    reader.compact_structs(|reader| {
        let node_id = read_node_id(reader, "nodeId")?;
        let listeners = reader.compact_structs(|reader| {
            let (_name, host, _port) = (reader.compact_string()?, reader.compact_string()?, reader.u16()?);
            if hosts.len() < MAX_HOSTS && host.len() <= MAX_HOST_BYTES {
                hosts.push((node_id, host.to_owned()));
            }
            Ok::<_, ResponseError>(())
        });
        listeners.map(drop)
    })?;
    Ok(hosts)
}

/// A partition's index, and its quorum or error.
type QuorumPartition = (i32, Result<QuorumInfo, ResponseError>);

fn decode_partition(reader: &mut WireReader<'_>, version: i16) -> Result<QuorumPartition, ResponseError> {
    let (index, code) = (reader.i32()?, reader.i16()?);
    let message = error_message(reader, version)?;
    let quorum = QuorumInfo {
        leader_id: NodeId::try_from(reader.i32()?).ok(),
        leader_epoch: reader.i32()?,
        high_watermark: known(reader.i64()?),
        voters: decode_replicas(reader, version, "number of voters", MAX_VOTERS)?,
        observers: decode_replicas(reader, version, "number of observers", MAX_OBSERVERS)?,
        voter_hosts: Vec::new(),
    };
    Ok((index, check_error_code(code, message).map(|()| quorum)))
}

/// Ends at the first replica beyond `max`; `field` is for that error.
fn decode_replicas(
    reader: &mut WireReader<'_>,
    version: i16,
    field: &str,
    max: i64,
) -> Result<Vec<ReplicaState>, ResponseError> {
    let mut count = 0;
    reader.compact_structs(|reader| {
        count += 1;
        if count > max {
            return Err(ResponseError::invalid_field(field, count));
        }
        Ok(ReplicaState {
            replica_id: read_node_id(reader, "replicaId")?,
            // All zero: the quorum is static, and the replica has not reported its directory id.
            directory_id: if version >= 2 { Some(reader.uuid()?).filter(|id| id.0 != [0; 16]) } else { None },
            log_end_offset: known(reader.i64()?),
            last_fetch_timestamp_ms: if version >= 1 { known(reader.i64()?) } else { None },
            last_caught_up_timestamp_ms: if version >= 1 { known(reader.i64()?) } else { None },
        })
    })
}

fn error_message<'a>(reader: &mut WireReader<'a>, version: i16) -> Result<Option<&'a str>, ResponseError> {
    if version >= 2 { Ok(reader.compact_nullable_string()?) } else { Ok(None) }
}

/// Kafka sends -1 for an unknown offset or timestamp.
fn known(value: i64) -> Option<i64> {
    (value >= 0).then_some(value)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{
        DescribeQuorumRequest, DescribeQuorumResponse, TopicName, describe_quorum_request as request,
    };
    use kafka_protocol::protocol::{Decodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, versions};

    fn decode(response: &[u8], version: i16) -> Result<QuorumInfo, ResponseError> {
        decode_describe_quorum(WireReader::new(response), version)
    }

    fn response(version: i16, topic: &'static str, index: i32, code: i16) -> Vec<u8> {
        let mut bytes = WireWriter::new();
        let no_message = |bytes: &mut WireWriter| {
            if version >= 2 {
                bytes.unsigned_varint(0);
            }
        };
        let replica = |bytes: &mut WireWriter, id: i32, directory: u128, offset: i64, time: i64| {
            bytes.i32(id);
            if version >= 2 {
                bytes.uuid(Uuid(directory.to_be_bytes()));
            }
            bytes.i64(offset);
            if version >= 1 {
                bytes.i64(time).i64(time);
            }
            bytes.no_tagged_fields();
        };
        bytes.i16(0);
        no_message(&mut bytes);
        bytes.compact_length(1).compact_string(topic).compact_length(1).i32(index).i16(code);
        no_message(&mut bytes);
        bytes.i32(1).i32(7).i64(42).compact_length(2);
        replica(&mut bytes, 1, 9, 43, 1000);
        replica(&mut bytes, 2, 0, -1, -1);
        bytes.compact_length(1);
        replica(&mut bytes, 3, 300, 40, 900);
        bytes.no_tagged_fields().no_tagged_fields();
        if version >= 2 {
            bytes.compact_length(1).i32(1).compact_length(1);
            bytes.compact_string("CONTROLLER").compact_string("host1").u16(9093).no_tagged_fields();
            bytes.no_tagged_fields();
        }
        bytes.no_tagged_fields();
        bytes.into_bytes()
    }

    #[test]
    fn request_matches_another_encoder() {
        for api in versions(KafkaApi::DESCRIBE_QUORUM) {
            let partition = request::PartitionData::default().with_partition_index(0);
            let topic = request::TopicData::default()
                .with_topic_name(TopicName(StrBytes::from_static_str("__cluster_metadata")))
                .with_partitions(vec![partition]);
            let body = DescribeQuorumRequest::default().with_topics(vec![topic]);
            check_request(api, encode_describe_quorum(), &body);
        }
    }

    #[test]
    fn decoded_response_matches_another_decoder() {
        for KafkaApi { version, .. } in versions(KafkaApi::DESCRIBE_QUORUM) {
            let bytes = response(version, METADATA_TOPIC, 0, 0);
            let mut rest = &bytes[..];
            let body = DescribeQuorumResponse::decode(&mut rest, version).unwrap();
            assert!(rest.is_empty());
            let want = &body.topics[0].partitions[0];
            let got = decode(&bytes, version).unwrap();
            assert_eq!(got.leader_id.map(NodeId::get), Some(want.leader_id.0));
            assert_eq!((got.leader_epoch, got.high_watermark), (want.leader_epoch, Some(want.high_watermark)));
            let hosts = body.nodes.iter().map(|node| (node.node_id.0, node.listeners[0].host.as_str()));
            assert!(got.voter_hosts.iter().map(|(node_id, host)| (node_id.get(), host.as_str())).eq(hosts));
            let replicas = want.current_voters.iter().chain(&want.observers);
            for (got, want) in got.voters.iter().chain(&got.observers).zip(replicas) {
                assert_eq!(got.replica_id.get(), want.replica_id.0);
                assert_eq!(got.log_end_offset.unwrap_or(-1), want.log_end_offset);
                assert_eq!(got.last_fetch_timestamp_ms.unwrap_or(-1), want.last_fetch_timestamp);
                assert_eq!(got.last_caught_up_timestamp_ms.unwrap_or(-1), want.last_caught_up_timestamp);
                let directory_id = got.directory_id.map_or([0; 16], |id| id.0);
                assert_eq!(directory_id, *want.replica_directory_id.as_bytes());
            }
        }
    }

    #[test]
    fn unknown_values_are_none() {
        for KafkaApi { version, .. } in versions(KafkaApi::DESCRIBE_QUORUM) {
            let quorum = decode(&response(version, METADATA_TOPIC, 0, 0), version).unwrap();
            assert_eq!(quorum.leader_id.map(NodeId::get), Some(1));
            assert_eq!((quorum.leader_epoch, quorum.high_watermark), (7, Some(42)));
            let replicas: Vec<_> = quorum.voters.iter().chain(&quorum.observers).collect();
            let ids: Vec<_> = replicas.iter().map(|replica| replica.replica_id.get()).collect();
            assert_eq!(ids, [1, 2, 3]);
            let offsets: Vec<_> = replicas.iter().map(|replica| replica.log_end_offset).collect();
            assert_eq!(offsets, [Some(43), None, Some(40)]);
            let times: Vec<_> = replicas.iter().map(|replica| replica.last_fetch_timestamp_ms).collect();
            assert_eq!(times, if version >= 1 { [Some(1000), None, Some(900)] } else { [None; 3] });
            let directories: Vec<_> = replicas.iter().map(|replica| replica.directory_id).collect();
            let uuid = |value: u128| Some(Uuid(value.to_be_bytes()));
            assert_eq!(directories, if version >= 2 { [uuid(9), None, uuid(300)] } else { [None; 3] });
        }
    }

    #[test]
    fn error_codes_and_other_partitions_are_errors() {
        for (topic, index, code, want) in [
            (METADATA_TOPIC, 0, 6, "the response is NOT_LEADER_OR_FOLLOWER, error 6"),
            (METADATA_TOPIC, 1, 0, "the response does not contain __cluster_metadata-0"),
            ("other", 0, 0, "the response does not contain __cluster_metadata-0"),
        ] {
            let error = decode(&response(2, topic, index, code), 2).unwrap_err();
            assert_eq!(error.to_string(), want);
        }
    }

    #[test]
    fn endless_lists_of_replicas_are_refused() {
        let decode_lists = |voters: i32, observers: i32| {
            let mut bytes = WireWriter::new();
            bytes.i16(0).compact_length(1).compact_string(METADATA_TOPIC);
            bytes.compact_length(1).i32(0).i16(0).i32(1).i32(7).i64(42);
            for count in [voters, observers] {
                bytes.compact_length(count.try_into().unwrap());
                for id in 0..count {
                    bytes.i32(id).i64(43).no_tagged_fields();
                }
            }
            bytes.no_tagged_fields().no_tagged_fields().no_tagged_fields();
            let quorum = decode(&bytes.into_bytes(), 0).map_err(|error| error.to_string())?;
            Ok::<_, String>((quorum.voters.len(), quorum.observers.len()))
        };
        assert_eq!(decode_lists(100, 10_000), Ok((100, 10_000)));
        assert_eq!(decode_lists(101, 0), Err("the response has an invalid number of voters: 101".to_owned()));
        assert_eq!(decode_lists(3, 10_001), Err("the response has an invalid number of observers: 10001".to_owned()));
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200), version in 0i16..3) {
            let _ = decode(&bytes, version);
        }

        #[test]
        fn decoding_changed_bytes_never_panics(
            version in 0i16..3,
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        ) {
            let mut bytes = response(version, METADATA_TOPIC, 0, 0);
            for (at, to) in changes {
                let at = at.index(bytes.len());
                bytes[at] = to;
            }
            let _ = decode(&bytes, version);
        }
    }
}
