//! DescribeLogDirs: the space on the disks of one broker, and the sizes of its replicas.
//!
//! Request 35, versions 4 and 5 (KIP-113, KIP-827, KIP-1066). The principal needs DESCRIBE on the cluster.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::{WireError, WireReader, WireWriter, sanitize_peer_text};

/// Partitions by topic and index.
pub type PartitionSet = BTreeSet<(String, i32)>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerLogDirs {
    /// The directories that can get new replicas: they are online and not cordoned.
    pub usable: Vec<LogDirSpace>,
    /// Of each requested partition that has a replica here; empty if all were requested.
    pub partition_bytes: BTreeMap<(String, i32), u64>,
    /// Of all requested partitions together.
    pub replica_bytes: u64,
    /// The topics of the requested partitions that have a log here.
    pub topics: BTreeSet<String>,
    /// The paths of the directories that Kafka has taken offline. Their replicas are not reported.
    pub offline: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogDirSpace {
    pub total_bytes: u64,
    pub usable_bytes: u64,
}

const KAFKA_STORAGE_ERROR: ErrorCode = ErrorCode(56);

/// `None` requests all partitions.
pub(crate) fn encode_describe_log_dirs(partitions: Option<&PartitionSet>) -> WireWriter {
    let mut body = WireWriter::new();
    let Some(partitions) = partitions else { return body.null().end_body() };
    body.compact_length(partitions.len());
    for (topic, index) in partitions {
        // `KafkaApis.handleDescribeLogDirsRequest` accepts several entries for the same topic.
        body.compact_string(topic).compact_length(1).i32(*index).no_tagged_fields();
    }
    body.end_body()
}

pub fn decode_describe_log_dirs(
    mut reader: WireReader<'_>,
    version: i16,
    requested: Option<&PartitionSet>,
) -> Result<BrokerLogDirs, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, None)?;
    let mut found = BrokerLogDirs::default();
    reader.compact_structs(|reader| {
        let (code, path) = (ErrorCode(reader.i16()?), reader.compact_string()?);
        reader.compact_structs(|reader| decode_topic(reader, requested, &mut found))?;
        let space = LogDirSpace { total_bytes: read_size(reader)?, usable_bytes: read_size(reader)? };
        let is_cordoned = version >= 5 && reader.i8()? != 0;
        if code == ErrorCode::NONE && !is_cordoned {
            found.usable.push(space);
        }
        if code == KAFKA_STORAGE_ERROR {
            found.offline.push(sanitize_peer_text(path));
            return Ok(());
        }
        // After another error, the directory may have replicas that serve and are not reported.
        check_error_code(code.0, Some(path))
    })?;
    Ok(found)
}

fn decode_topic(
    reader: &mut WireReader<'_>,
    requested: Option<&PartitionSet>,
    found: &mut BrokerLogDirs,
) -> Result<(), WireError> {
    let mut name = (reader.compact_string()?.to_owned(), 0);
    let partitions: Vec<()> = reader.compact_structs(|reader| {
        let (index, bytes, _offset_lag, _is_future) = (reader.i32()?, read_size(reader)?, reader.i64()?, reader.i8()?);
        found.replica_bytes = found.replica_bytes.saturating_add(bytes);
        name.1 = index;
        if requested.is_some_and(|requested| requested.contains(&name)) {
            found.partition_bytes.insert(name.clone(), bytes);
        }
        Ok::<_, WireError>(())
    })?;
    if !partitions.is_empty() {
        found.topics.insert(name.0);
    }
    Ok(())
}

/// Kafka sends -1 for an unknown size.
fn read_size(reader: &mut WireReader<'_>) -> Result<u64, WireError> {
    Ok(u64::try_from(reader.i64()?).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
    use kafka_protocol::messages::describe_log_dirs_response::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };
    use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    fn requested() -> PartitionSet {
        [("a".to_owned(), 7)].into()
    }

    /// In version 4: a directory with `a-0` and `a-7`, and one that is offline.
    fn response() -> Vec<u8> {
        let partition =
            |(index, size)| DescribeLogDirsPartition::default().with_partition_index(index).with_partition_size(size);
        let topic = DescribeLogDirsTopic::default().with_name(StrBytes::from_static_str("a").into());
        let topics = vec![topic.with_partitions([(0, 30), (7, 12)].map(partition).into())];
        let online = DescribeLogDirsResult::default().with_topics(topics).with_total_bytes(900).with_usable_bytes(500);
        let offline =
            DescribeLogDirsResult::default().with_error_code(56).with_log_dir(StrBytes::from_static_str("/b"));
        let dirs = vec![online, offline];
        let mut bytes = Vec::new();
        DescribeLogDirsResponse::default().with_results(dirs).encode(&mut bytes, 4).unwrap();
        bytes
    }

    #[test]
    fn request_matches_another_encoder() {
        let mut api = KafkaApi::DESCRIBE_LOG_DIRS;
        api.version = 4;
        let topic = DescribableLogDirTopic::default().with_topic(StrBytes::from_static_str("a").into());
        for (partitions, topics) in [(Some(requested()), Some(vec![topic.with_partitions(vec![7])])), (None, None)] {
            let body = DescribeLogDirsRequest::default().with_topics(topics);
            check_request(api, encode_describe_log_dirs(partitions.as_ref()), &body);
        }
    }

    #[test]
    fn only_requested_sizes_and_online_directories_are_kept() {
        let want = BrokerLogDirs {
            usable: vec![LogDirSpace { total_bytes: 900, usable_bytes: 500 }],
            partition_bytes: [(("a".to_owned(), 7), 12)].into(),
            replica_bytes: 42,
            topics: ["a".to_owned()].into(),
            offline: vec!["/b".to_owned()],
        };
        assert_eq!(decode_describe_log_dirs(WireReader::new(&response()), 4, Some(&requested())), Ok(want));
    }

    #[test]
    fn cordoned_directory_is_not_usable() {
        for (is_cordoned, want) in [(0, 1), (1, 0)] {
            let mut bytes = WireWriter::new();
            bytes.i32(0).i16(0).compact_length(1).i16(0).compact_string("/data").compact_length(0);
            let bytes = bytes.i64(900).i64(500).i8(is_cordoned).no_tagged_fields().end_body().into_bytes();
            assert_eq!(decode_describe_log_dirs(WireReader::new(&bytes), 5, None).unwrap().usable.len(), want);
        }
    }

    proptest! {
        #[test]
        fn decoding_changed_bytes_never_panics(at: prop::sample::Index, to: u8, version in 4i16..=5) {
            let mut bytes = response();
            let at = at.index(bytes.len());
            bytes[at] = to;
            let _ = decode_describe_log_dirs(WireReader::new(&bytes), version, Some(&requested()));
        }
    }
}
