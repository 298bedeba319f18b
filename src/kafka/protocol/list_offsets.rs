//! ListOffsets: the log end offsets of the replicas on one broker, or the high watermarks of those that it leads.
//!
//! Request 2, version 6. The principal needs DESCRIBE on the topics.

use std::collections::BTreeMap;

use crate::kafka::protocol::requests::{ErrorCode, ResponseError};
use crate::kafka::wire::{WireError, WireReader, WireWriter};

pub type LogEndOffset = Result<i64, ErrorCode>;

/// With the longest name of a topic, a partition takes 280 bytes of a response, which may have 1 MiB.
pub const OFFSETS_PER_REQUEST: usize = 3500;

/// With this id, followers respond too, and uncommitted records count (`ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
pub(crate) const ANY_REPLICA: i32 = -2;

/// With this id, only the leader responds, with the high watermark (`ListOffsetsRequest.CONSUMER_REPLICA_ID`).
pub(crate) const CONSUMER: i32 = -1;

const LATEST_TIMESTAMP: i64 = -1;
const ANY_LEADER_EPOCH: i32 = -1;

pub(crate) fn encode_list_offsets(replica_id: i32, partitions: &[(&str, i32)]) -> WireWriter {
    let mut body = WireWriter::new();
    // The isolation level is `read_uncommitted`, as for `kafka-consumer-groups.sh`.
    body.i32(replica_id).i8(0).compact_length(partitions.len());
    for (topic, index) in partitions {
        body.compact_string(topic).compact_length(1);
        body.i32(*index).i32(ANY_LEADER_EPOCH).i64(LATEST_TIMESTAMP).no_tagged_fields().no_tagged_fields();
    }
    body.end_body()
}

/// The result has the order of `requested`.
pub fn decode_list_offsets(
    mut reader: WireReader<'_>,
    requested: &[(&str, i32)],
) -> Result<Vec<LogEndOffset>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let mut ends = BTreeMap::new();
    reader.compact_structs(|reader| {
        let topic = reader.compact_string()?;
        reader.compact_structs(|reader| {
            let partition = (topic, reader.i32()?);
            let code = ErrorCode(reader.i16()?);
            let _timestamp = reader.i64()?;
            let offset = reader.i64()?;
            let _leader_epoch = reader.i32()?;
            ends.insert(partition, if code == ErrorCode::NONE { Ok(offset) } else { Err(code) });
            Ok::<_, WireError>(())
        })
    })?;

    let found: Option<Vec<_>> = requested.iter().map(|partition| ends.get(partition).copied()).collect();
    found.ok_or_else(|| ResponseError::missing("all requested partitions"))
}
