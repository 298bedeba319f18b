//! The changes of topics and brokers, read from the metadata log of the quorum's leader.
//!
//! Fetch, request 1, version 13 (KIP-595). The principal needs CLUSTER_ACTION on the cluster. The request has no replica
//! id, so the leader does not list its sender as an observer (`LeaderState.updateReplicaState`). Of each record only the
//! subject is kept: the log also has credentials and the values of configurations.

use std::ops::Range;

use crate::base::error_chain;
use crate::kafka::formats::record_batch::{BatchKind, RecordBatch, RecordBatchError};
use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ResponseError, check_error_code, read_node_id};
use crate::kafka::uuid::Uuid;
use crate::kafka::wire::{WireError, WireReader, WireWriter};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetadataChange {
    /// A partition was created, or its replicas, its in-sync replicas or its leader have changed.
    Partition(PartitionChange),
    TopicRemoved(Uuid),
    /// A configuration of the topic with this name.
    TopicConfig(String),
    /// The configuration with this key, of one broker or of all.
    BrokerConfig(String),
    /// The registration of this broker: it is fenced or unfenced, or has lost a log directory.
    Broker(NodeId),
    /// A record of a newer release, which may have changed anything.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionChange {
    pub topic_id: Uuid,
    pub index: i32,
    /// The ids in the new lists of replicas and of in-sync replicas. A list that has not changed is left out.
    pub brokers: Vec<i32>,
    /// Whether a reassignment has begun or ended.
    pub is_reassigned: bool,
}

/// `Uuid.METADATA_TOPIC_ID`.
const METADATA_TOPIC_ID: Uuid = Uuid(1_u128.to_be_bytes());

/// The leader returns at least one batch, and some releases ignore this limit.
const FETCH_BYTES: i32 = 1024 * 1024;

/// `apiKey` of the records in `metadata/src/main/resources/common/metadata`.
const REGISTER_BROKER: u32 = 0;
const UNREGISTER_BROKER: u32 = 1;
const PARTITION: u32 = 3;
const CONFIG: u32 = 4;
const PARTITION_CHANGE: u32 = 5;
const FENCE_BROKER: u32 = 7;
const UNFENCE_BROKER: u32 = 8;
const REMOVE_TOPIC: u32 = 9;
const BROKER_REGISTRATION_CHANGE: u32 = 17;

/// The other records up to `ClearElrRecord` change no replicas, no in-sync replicas and no configuration.
const LAST_KNOWN_RECORD: u32 = 28;

/// The tagged fields of `PartitionChangeRecord`.
const ISR_TAG: u32 = 0;
const REPLICAS_TAG: u32 = 2;
const REMOVING_REPLICAS_TAG: u32 = 3;
const ADDING_REPLICAS_TAG: u32 = 4;

/// `ConfigResource.Type`.
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

/// Requests the records from `offset` on, from the leader of `epoch`.
pub(crate) fn encode_fetch(epoch: i32, offset: i64) -> WireWriter {
    let mut body = WireWriter::new();
    // No replica id, no wait and no minimum size. Then the isolation level, and no fetch session.
    body.i32(-1).i32(0).i32(0).i32(FETCH_BYTES).i8(0).i32(0).i32(-1);
    body.compact_length(1).uuid(METADATA_TOPIC_ID).compact_length(1);
    // With the leader's own epoch as the last fetched one, each offset of its log is valid.
    body.i32(0).i32(epoch).i64(offset).i32(epoch).i64(-1).i32(FETCH_BYTES);
    body.no_tagged_fields().no_tagged_fields();
    // No forgotten topics, and no rack.
    body.compact_length(0).compact_string("").end_body()
}

/// Passes the changes at `offsets` to `add`, as far as the response has them, and returns the next offset. The range
/// must end at a high watermark, because the response also has records that are not committed.
pub fn decode_fetch(
    mut reader: WireReader<'_>,
    offsets: Range<i64>,
    mut add: impl FnMut(MetadataChange),
) -> Result<i64, ResponseError> {
    let mut batches = WireReader::new(fetched_records(&mut reader)?);
    let mut next = offsets.start;
    while next < offsets.end {
        let batch = match RecordBatch::decode(&mut batches) {
            Ok(batch) => batch,
            // The size limit cuts the last batch off.
            Err(RecordBatchError::Truncated) => break,
            Err(error) => return Err(ResponseError::Invalid(error_chain(&error))),
        };
        if batch.base_offset > next {
            break;
        }
        next = next.max(batch.base_offset.saturating_add(i64::try_from(batch.records.len()).unwrap_or(i64::MAX)));
        if batch.kind == BatchKind::Control {
            continue;
        }
        for value in batch.records.iter().filter_map(|record| record.value.as_deref()) {
            if let Some(change) = decode_record(WireReader::new(value))? {
                add(change);
            }
        }
    }
    if next == offsets.start {
        // For example, a snapshot has replaced them.
        return Err(ResponseError::missing(&format!("the records from offset {next} on")));
    }
    Ok(next)
}

fn fetched_records<'a>(reader: &mut WireReader<'a>) -> Result<&'a [u8], ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, None)?;
    let _session_id = reader.i32()?;
    if reader.compact_length()? != Some(1) || reader.uuid()? != METADATA_TOPIC_ID || reader.compact_length()? != Some(1)
    {
        return Err(ResponseError::missing("the metadata log"));
    }
    let _index = reader.i32()?;
    check_error_code(reader.i16()?, None)?;
    // The high watermark, the last stable offset and the first offset.
    reader.take(3 * 8)?;
    if reader.compact_length()?.is_some_and(|aborted_transactions| aborted_transactions > 0) {
        return Err(ResponseError::Invalid("the metadata log has aborted transactions".to_owned()));
    }
    let _preferred_read_replica = reader.i32()?;
    let length = reader.compact_length()?.unwrap_or(0);
    Ok(reader.take(length)?)
}

/// `None` for a record that concerns neither partitions nor brokers. The frame is that of `AbstractApiMessageSerde`.
fn decode_record(mut reader: WireReader<'_>) -> Result<Option<MetadataChange>, ResponseError> {
    let frame_version = reader.unsigned_varint()?;
    if frame_version != 1 {
        return Ok(Some(MetadataChange::Unknown));
    }
    let record_type = reader.unsigned_varint()?;
    let version = reader.unsigned_varint()?;
    Ok(match (record_type, version) {
        (PARTITION, 0..=2) => {
            let mut change = decode_partition(&mut reader)?;
            change.brokers = reader.compact_array(WireReader::i32)?;
            Some(MetadataChange::Partition(change))
        }
        (PARTITION_CHANGE, 0..=3) => Some(MetadataChange::Partition(decode_partition_change(reader)?)),
        (REMOVE_TOPIC, 0) => Some(MetadataChange::TopicRemoved(reader.uuid()?)),
        (CONFIG, 0) => match (reader.i8()?, reader.compact_string()?, reader.compact_string()?) {
            (TOPIC_RESOURCE, topic, _key) => Some(MetadataChange::TopicConfig(topic.to_owned())),
            (BROKER_RESOURCE, _broker, key) => Some(MetadataChange::BrokerConfig(key.to_owned())),
            _ => None,
        },
        (REGISTER_BROKER | UNREGISTER_BROKER | FENCE_BROKER | UNFENCE_BROKER | BROKER_REGISTRATION_CHANGE, _) => {
            Some(MetadataChange::Broker(read_node_id(&mut reader, "brokerId")?))
        }
        (PARTITION | PARTITION_CHANGE | REMOVE_TOPIC | CONFIG, _) => Some(MetadataChange::Unknown),
        (0..=LAST_KNOWN_RECORD, _) => None,
        _ => Some(MetadataChange::Unknown),
    })
}

/// The first fields of both records of a partition.
fn decode_partition(reader: &mut WireReader<'_>) -> Result<PartitionChange, WireError> {
    let index = reader.i32()?;
    let topic_id = reader.uuid()?;
    Ok(PartitionChange { topic_id, index, brokers: Vec::new(), is_reassigned: false })
}

fn decode_partition_change(mut reader: WireReader<'_>) -> Result<PartitionChange, WireError> {
    let mut change = decode_partition(&mut reader)?;
    reader.tagged_fields(|tag, mut value| {
        change.is_reassigned |= [REPLICAS_TAG, REMOVING_REPLICAS_TAG, ADDING_REPLICAS_TAG].contains(&tag);
        if tag == ISR_TAG || tag == REPLICAS_TAG {
            let count = value.compact_length()?.unwrap_or(0);
            change.brokers.extend(value.elements(count, WireReader::i32)?);
        }
        Ok(())
    })?;
    Ok(change)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::{FetchRequest, FetchResponse};
    use kafka_protocol::protocol::Encodable;
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::formats::record_batch::Record;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    const TOPIC_ID: Uuid = Uuid([7; 16]);
    const METADATA_TOPIC: &str = "00000000-0000-0000-0000-000000000001";

    fn record(record_type: u32, version: u32, write: impl FnOnce(&mut WireWriter) -> &mut WireWriter) -> Vec<u8> {
        let mut value = WireWriter::new();
        write(value.unsigned_varint(1).unsigned_varint(record_type).unsigned_varint(version));
        value.into_bytes()
    }

    /// Partition 4 gets the list `[2]` in the field with this tag.
    fn partition_change(version: u32, tag: u32) -> Vec<u8> {
        record(PARTITION_CHANGE, version, |body| {
            body.i32(4).uuid(TOPIC_ID).unsigned_varint(1);
            body.unsigned_varint(tag).unsigned_varint(5).compact_length(1).i32(2)
        })
    }

    /// A batch at each of the offsets, in which the broker with that id is fenced. The last `cut` bytes are missing.
    fn response(code: i16, offsets: &[i32], cut: usize) -> Vec<u8> {
        let batch = |offset: &i32| {
            let value = record(FENCE_BROKER, 0, |body| body.i32(*offset));
            let records = vec![Record { key: None, value: Some(value) }];
            RecordBatch { base_offset: (*offset).into(), kind: BatchKind::Data, timestamp_ms: 0, records }.encode()
        };
        let mut records: Vec<u8> = offsets.iter().flat_map(batch).collect();
        records.truncate(records.len() - cut);
        let partition = PartitionData::default().with_error_code(code).with_records(Some(records.into()));
        let topic = FetchableTopicResponse::default().with_topic_id(METADATA_TOPIC.parse().unwrap());
        let body = FetchResponse::default().with_responses(vec![topic.with_partitions(vec![partition])]);
        let mut bytes = Vec::new();
        body.encode(&mut bytes, 13).unwrap();
        bytes
    }

    #[test]
    fn request_matches_another_encoder() {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(3)
            .with_fetch_offset(42)
            .with_last_fetched_epoch(3)
            .with_partition_max_bytes(FETCH_BYTES);
        let topic = FetchTopic::default().with_topic_id(METADATA_TOPIC.parse().unwrap());
        let topics = vec![topic.with_partitions(vec![partition])];
        let body = FetchRequest::default().with_max_bytes(FETCH_BYTES).with_topics(topics);
        check_request(KafkaApi::FETCH, encode_fetch(3, 42), &body);
    }

    #[test]
    fn only_committed_records_without_a_gap_count() {
        let missing = "the response does not contain the records from offset 5 on";
        for (code, offsets, cut, want) in [
            (0, &[5, 6, 7, 8][..], 0, Ok((7, 2))),
            (0, &[5, 6], 1, Ok((6, 1))),
            (0, &[5, 7], 0, Ok((6, 1))),
            (0, &[6], 0, Err(missing)),
            (0, &[], 0, Err(missing)),
            (6, &[5], 0, Err("the response is NOT_LEADER_OR_FOLLOWER, error 6")),
        ] {
            let mut count = 0;
            let next = decode_fetch(WireReader::new(&response(code, offsets, cut)), 5..7, |_| count += 1);
            let found = next.map(|next| (next, count)).map_err(|error| error.to_string());
            assert_eq!(found, want.map_err(str::to_owned), "{offsets:?}");
        }
    }

    #[test]
    fn records_name_what_they_change() {
        let partition = |brokers: &[i32], is_reassigned| {
            let brokers = brokers.to_vec();
            Some(MetadataChange::Partition(PartitionChange { topic_id: TOPIC_ID, index: 4, brokers, is_reassigned }))
        };
        let config = |resource| record(CONFIG, 0, |body| body.i8(resource).compact_string("a").compact_string("key"));
        let created = record(PARTITION, 2, |body| body.i32(4).uuid(TOPIC_ID).compact_length(1).i32(9));
        for (value, want) in [
            (created, partition(&[9], false)),
            (partition_change(2, ISR_TAG), partition(&[2], false)),
            (partition_change(0, REPLICAS_TAG), partition(&[2], true)),
            (partition_change(0, ADDING_REPLICAS_TAG), partition(&[], true)),
            (partition_change(4, ISR_TAG), Some(MetadataChange::Unknown)),
            (record(REMOVE_TOPIC, 0, |body| body.uuid(TOPIC_ID)), Some(MetadataChange::TopicRemoved(TOPIC_ID))),
            (config(TOPIC_RESOURCE), Some(MetadataChange::TopicConfig("a".to_owned()))),
            (config(BROKER_RESOURCE), Some(MetadataChange::BrokerConfig("key".to_owned()))),
            (config(32), None),
            (record(REGISTER_BROKER, 4, |body| body.i32(3)), Some(MetadataChange::Broker(3.try_into().unwrap()))),
            (record(20, 0, |body| body), None),
            (record(99, 0, |body| body), Some(MetadataChange::Unknown)),
        ] {
            assert_eq!(decode_record(WireReader::new(&value)), Ok(want), "{value:?}");
        }
    }

    proptest! {
        #[test]
        fn decoding_changed_bytes_never_panics(at: prop::sample::Index, to: u8) {
            let changed = |mut bytes: Vec<u8>| {
                let at = at.index(bytes.len());
                bytes[at] = to;
                bytes
            };
            let _ = decode_fetch(WireReader::new(&changed(response(0, &[5, 6], 0))), 5..7, drop);
            let _ = decode_record(WireReader::new(&changed(partition_change(2, ISR_TAG))));
        }
    }
}
