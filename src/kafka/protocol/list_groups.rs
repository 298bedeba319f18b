//! ListGroups: the groups that a broker coordinates, and whether it is loading partitions of `__consumer_offsets`.
//!
//! Request 16, versions 4 and 5. Without DESCRIBE on the cluster, it lists only the groups that the principal may describe.

use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::{WireReader, WireWriter};

/// How the members of a consumer group get their partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    Classic,
    /// KIP-848.
    Consumer,
    /// KIP-1071.
    Streams,
}

/// No group has this state, so the response lists none.
const STATE_FILTER: &str = "none";

pub(crate) fn encode_list_no_groups() -> WireWriter {
    WireWriter::new().compact_length(1).compact_string(STATE_FILTER).end_body()
}

pub(crate) fn decode_is_loading(mut reader: WireReader<'_>) -> Result<bool, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    Ok(ErrorCode(reader.i16()?) == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
}

/// Without a filter for states or types.
pub(crate) fn encode_list_groups(version: i16) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(0);
    if version >= 5 {
        body.compact_length(0);
    }
    body.end_body()
}

/// Decodes a response up to its first group.
pub(crate) fn decode_group_count(reader: &mut WireReader<'_>) -> Result<usize, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, None)?;
    reader.compact_length()?.ok_or_else(|| ResponseError::missing("a list of groups"))
}

/// `None` for a group that commits no offsets, such as a share group or the workers of Kafka Connect.
pub(crate) fn decode_group(
    reader: &mut WireReader<'_>,
    version: i16,
) -> Result<Option<(String, GroupProtocol)>, ResponseError> {
    let name = reader.compact_string()?;
    let protocol_type = reader.compact_string()?;
    let _state = reader.compact_string()?;
    let group_type = if version >= 5 { reader.compact_string()? } else { "" };
    reader.skip_tagged_fields()?;

    let protocol = match (group_type.to_ascii_lowercase().as_str(), protocol_type) {
        ("consumer", _) => GroupProtocol::Consumer,
        ("streams", _) => GroupProtocol::Streams,
        // Consumers that assign their partitions themselves leave the type of the protocol empty.
        ("classic" | "", "consumer" | "") => GroupProtocol::Classic,
        _ => return Ok(None),
    };
    Ok(Some((name.to_owned(), protocol)))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::list_groups_response::ListedGroup;
    use kafka_protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, versions};

    #[test]
    fn request_matches_another_encoder() {
        for api in versions(KafkaApi::LIST_TYPED_GROUPS) {
            check_request(api, encode_list_groups(api.version), &ListGroupsRequest::default());
        }
    }

    #[test]
    fn only_groups_of_consumers_are_listed() {
        for (version, group_type, protocol_type, want) in [
            (4, "", "consumer", Some(GroupProtocol::Classic)),
            (5, "classic", "", Some(GroupProtocol::Classic)),
            (5, "Consumer", "consumer", Some(GroupProtocol::Consumer)),
            (5, "streams", "streams", Some(GroupProtocol::Streams)),
            (5, "classic", "connect", None),
            (5, "share", "share", None),
        ] {
            let group = ListedGroup::default()
                .with_group_id(GroupId(StrBytes::from_static_str("a")))
                .with_group_type(StrBytes::from_static_str(group_type))
                .with_protocol_type(StrBytes::from_static_str(protocol_type));
            let mut bytes = Vec::new();
            ListGroupsResponse::default().with_groups(vec![group]).encode(&mut bytes, version).unwrap();
            let mut reader = WireReader::new(&bytes);
            assert_eq!(decode_group_count(&mut reader), Ok(1));
            assert_eq!(decode_group(&mut reader, version), Ok(want.map(|protocol| ("a".to_owned(), protocol))));
            assert_eq!(reader.rest(), [0]);
        }
    }

    #[test]
    fn list_of_a_loading_coordinator_is_an_error() {
        let mut bytes = Vec::new();
        ListGroupsResponse::default().with_error_code(14).encode(&mut bytes, 5).unwrap();
        assert!(decode_group_count(&mut WireReader::new(&bytes)).is_err());
    }
}
