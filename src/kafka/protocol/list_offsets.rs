//! ListOffsets: the log end offsets of the replicas on one broker.
//!
//! Request 2, version 6. The principal needs DESCRIBE on the topics.

use std::collections::BTreeMap;

use crate::kafka::protocol::describe_log_dirs::PartitionSet;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError};
use crate::kafka::wire::{WireError, WireReader, WireWriter};

/// By topic and partition.
pub type LogEndOffsets = BTreeMap<(String, i32), i64>;

/// With this id, followers respond too, and uncommitted records count (`ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
const ANY_REPLICA: i32 = -2;

const LATEST_TIMESTAMP: i64 = -1;
const ANY_LEADER_EPOCH: i32 = -1;

pub(crate) fn encode_list_offsets(partitions: &PartitionSet) -> WireWriter {
    let mut body = WireWriter::new();
    // The isolation level applies only to consumers.
    body.i32(ANY_REPLICA).i8(0).compact_length(partitions.len());
    for (topic, index) in partitions {
        body.compact_string(topic).compact_length(1);
        body.i32(*index).i32(ANY_LEADER_EPOCH).i64(LATEST_TIMESTAMP).no_tagged_fields().no_tagged_fields();
    }
    body.end_body()
}

/// Leaves out a partition with an error, such as one that was just moved or deleted.
pub fn decode_list_offsets(
    mut reader: WireReader<'_>,
    requested: &PartitionSet,
) -> Result<LogEndOffsets, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let mut ends = LogEndOffsets::new();
    reader.compact_structs(|reader| {
        let topic = reader.compact_string()?;
        reader.compact_structs(|reader| {
            let partition = (topic.to_owned(), reader.i32()?);
            let code = ErrorCode(reader.i16()?);
            let _timestamp = reader.i64()?;
            let offset = reader.i64()?;
            let _leader_epoch = reader.i32()?;
            if code == ErrorCode::NONE && requested.contains(&partition) {
                ends.insert(partition, offset);
            }
            Ok::<_, WireError>(())
        })
    })?;
    Ok(ends)
}
