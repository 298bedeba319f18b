//! The registrations of nodes in the metadata. They never expire, and each limits the levels of features.
//!
//! UnregisterBroker, request 64 (KIP-631), and UnregisterController, request 94 (KIP-1312), are accepted even for a
//! node that runs. A broker then registers again only when it restarts. The principal needs ALTER on the cluster.
//!
//! ControllerRegistration, request 70 (KIP-919), is what a controller sends to the leader when it starts. The principal
//! needs CLUSTER_ACTION. All three have version 0 only.

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::uuid::Uuid;
use crate::kafka::wire::{WireReader, WireWriter};

/// A registration that supports every level of some features. It permits no level that a running node does not support,
/// because the leader checks the registrations of all nodes.
#[derive(Debug)]
pub struct UnlimitedRegistration<'a> {
    pub node_id: NodeId,
    /// Without a listener, DescribeCluster would not list the controller any more.
    pub listener_name: &'a str,
    pub host: &'a str,
    pub port: u16,
    pub features: &'a [&'a str],
}

/// `SecurityProtocol.SSL`. DescribeCluster does not return the protocol of a listener.
const SSL: i16 = 1;

/// The body of UnregisterBroker and of UnregisterController.
pub(crate) fn encode_unregister(node_id: NodeId) -> WireWriter {
    WireWriter::new().i32(node_id.get()).end_body()
}

pub(crate) fn encode_controller_registration(
    registration: &UnlimitedRegistration<'_>,
    incarnation_id: Uuid,
) -> WireWriter {
    let UnlimitedRegistration { node_id, listener_name, host, port, features } = registration;
    let mut body = WireWriter::new();
    // `zkMigrationReady`: no.
    body.i32(node_id.get()).uuid(incarnation_id).i8(0);
    body.compact_length(1).compact_string(listener_name).compact_string(host).u16(*port).i16(SSL).no_tagged_fields();
    body.compact_length(features.len());
    for name in *features {
        body.compact_string(name).i16(0).i16(i16::MAX).no_tagged_fields();
    }
    body.end_body()
}

/// The response to all three requests. A node that is not registered is no error, so that a request can be repeated.
pub fn decode_registration_change(mut reader: WireReader<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let (code, message) = (reader.i16()?, reader.compact_nullable_string()?);
    match ErrorCode(code) {
        ErrorCode::BROKER_ID_NOT_REGISTERED | ErrorCode::CONTROLLER_ID_NOT_REGISTERED => Ok(()),
        _ => check_error_code(code, message),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::controller_registration_request::{Feature, Listener};
    use kafka_protocol::messages::{ControllerRegistrationRequest, UnregisterBrokerRequest, UnregisterBrokerResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    #[test]
    fn request_matches_another_encoder() {
        let body = UnregisterBrokerRequest::default().with_broker_id(4.into());
        check_request(KafkaApi::UNREGISTER_BROKER, encode_unregister(NodeId::try_from(4).unwrap()), &body);
    }

    #[test]
    fn registration_matches_another_encoder() {
        let text = StrBytes::from_static_str;
        let listener = Listener::default().with_name(text("CONTROLLER")).with_host(text("c")).with_port(9093);
        let feature = Feature::default().with_name(text("metadata.version")).with_max_supported_version(i16::MAX);
        let want = ControllerRegistrationRequest::default()
            .with_controller_id(4)
            .with_incarnation_id("07070707-0707-0707-0707-070707070707".parse().unwrap())
            .with_listeners(vec![listener.with_security_protocol(1)])
            .with_features(vec![feature]);
        let (node_id, features) = (NodeId::try_from(4).unwrap(), &["metadata.version"]);
        let registration =
            UnlimitedRegistration { node_id, listener_name: "CONTROLLER", host: "c", port: 9093, features };
        let body = encode_controller_registration(&registration, WireReader::new(&[7; 16]).uuid().unwrap());
        check_request(KafkaApi::REGISTER_CONTROLLER, body, &want);
    }

    #[test]
    fn node_without_a_registration_is_no_error() {
        for (code, message, want) in [
            (0, None, None),
            (102, Some("Broker ID 4 is not currently registered"), None),
            (102, Some(""), None),
            (136, None, None),
            (31, Some("a\nb"), Some("the response is CLUSTER_AUTHORIZATION_FAILED, error 31 (ab)")),
        ] {
            let message = message.map(StrBytes::from_static_str);
            let body = UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message);
            let mut response = Vec::new();
            body.encode(&mut response, 0).unwrap();
            let error = decode_registration_change(WireReader::new(&response)).err().map(|error| error.to_string());
            assert_eq!(error.as_deref(), want, "{code}");
            // The last byte is the tagged fields.
            for end in 0..response.len() - 1 {
                assert!(decode_registration_change(WireReader::new(&response[..end])).is_err(), "{code} {end}");
            }
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..50)) {
            let _ = decode_registration_change(WireReader::new(&bytes));
        }
    }
}
