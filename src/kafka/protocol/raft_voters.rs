//! AddRaftVoter and RemoveRaftVoter: change the voters of a dynamic quorum, one at a time.
//!
//! Request 80, versions 0 and 1, and request 81, version 0 (KIP-853), from Kafka 3.9 on. Only the leader accepts them.
//! If one times out, the change may still be committed. The principal needs ALTER on the cluster.

use crate::kafka::formats::metadata_records::InitialVoter;
use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ResponseError, check_error_code};
use crate::kafka::uuid::{ClusterId, Uuid};
use crate::kafka::wire::{WireReader, WireWriter};

/// The default of `controller.quorum.request.timeout.ms`, which the leader uses instead of the request's timeout.
const TIMEOUT_MS: i32 = 2000;

/// The listener must be the first of `controller.listener.names`, with the address that the controller advertises.
pub(crate) fn encode_add_raft_voter(version: i16, cluster_id: &ClusterId, voter: &InitialVoter) -> WireWriter {
    let InitialVoter { node_id, directory_id, listener_name, host, port } = voter;
    let mut body = WireWriter::new();
    body.compact_string(cluster_id.as_str()).i32(TIMEOUT_MS).i32(node_id.get()).uuid(*directory_id);
    body.compact_length(1).compact_string(listener_name).compact_string(host).u16(*port).no_tagged_fields();
    if version >= 1 {
        // `ackWhenCommitted`, as always in version 0.
        body.i8(1);
    }
    body.end_body()
}

pub(crate) fn encode_remove_raft_voter(cluster_id: &ClusterId, voter_id: NodeId, directory_id: Uuid) -> WireWriter {
    WireWriter::new().compact_string(cluster_id.as_str()).i32(voter_id.get()).uuid(directory_id).end_body()
}

/// Decodes the response of either request. Kafka 3.9 sends a message even on success.
pub fn decode_voter_change(mut reader: WireReader<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::add_raft_voter_request::Listener;
    use kafka_protocol::messages::{
        AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
    };
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, versions};

    #[test]
    fn requests_match_another_encoder() {
        let text = StrBytes::from_static_str;
        let (cluster_id, voter_id) = ("demo".parse::<ClusterId>().unwrap(), NodeId::try_from(4).unwrap());
        let directory_id = Uuid(300_u128.to_be_bytes());
        let same_id = "00000000-0000-0000-0000-00000000012c".parse().unwrap();

        let (listener_name, host) = ("CONTROLLER".to_owned(), "kafka-4.kafka".to_owned());
        let voter = InitialVoter { node_id: voter_id, directory_id, listener_name, host, port: 9093 };
        let encode_add = |version| encode_add_raft_voter(version, &cluster_id, &voter);
        let listener =
            Listener::default().with_name(text("CONTROLLER")).with_host(text("kafka-4.kafka")).with_port(9093);
        let body = AddRaftVoterRequest::default()
            .with_cluster_id(Some(text("demo")))
            .with_timeout_ms(2000)
            .with_voter_id(4)
            .with_voter_directory_id(same_id)
            .with_listeners(vec![listener]);
        check_request(versions(KafkaApi::ADD_RAFT_VOTER).next().unwrap(), encode_add(0), &body);
        // The other encoder only has version 0. In version 1 a boolean precedes the tagged fields.
        let mut version_1 = encode_add(0).into_bytes();
        version_1.insert(version_1.len() - 1, 1);
        assert_eq!(encode_add(1).into_bytes(), version_1);

        let body = RemoveRaftVoterRequest::default()
            .with_cluster_id(Some(text("demo")))
            .with_voter_id(4)
            .with_voter_directory_id(same_id);
        let encoded = encode_remove_raft_voter(&cluster_id, voter_id, directory_id);
        check_request(KafkaApi::REMOVE_RAFT_VOTER, encoded, &body);
    }

    fn response(body: &impl Encodable) -> Vec<u8> {
        let mut bytes = Vec::new();
        body.encode(&mut bytes, 0).unwrap();
        bytes
    }

    #[test]
    fn only_the_error_code_decides_about_success() {
        for (code, message, want) in [
            (0, None, Ok(())),
            (0, Some("NONE"), Ok(())),
            (6, Some(""), Err("the response is NOT_LEADER_OR_FOLLOWER, error 6")),
            (126, Some("a\nb"), Err("the response is DUPLICATE_VOTER, error 126 (ab)")),
            (127, None, Err("the response is VOTER_NOT_FOUND, error 127")),
        ] {
            let text = message.map(StrBytes::from_static_str);
            let added = AddRaftVoterResponse::default().with_error_code(code).with_error_message(text.clone());
            let removed = RemoveRaftVoterResponse::default().with_error_code(code).with_error_message(text);
            for response in [response(&added), response(&removed)] {
                let got = decode_voter_change(WireReader::new(&response));
                assert_eq!(got.map_err(|error| error.to_string()), want.map_err(str::to_owned));
            }
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..50)) {
            let _ = decode_voter_change(WireReader::new(&bytes));
        }
    }
}
