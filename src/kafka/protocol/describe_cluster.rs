//! DescribeCluster: the registered brokers and which of them are fenced, or the registered controllers.
//!
//! Request 60, versions 0 to 2 (`DescribeClusterRequest.json`, `DescribeClusterResponse.json`; KIP-700, KIP-919,
//! KIP-1073). Only version 2 (Kafka 4.0) lists fenced brokers, on request.

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ResponseError, check_error_code, read_node_id};
use crate::kafka::wire::{WireReader, WireWriter, sanitize_peer_text};

/// Which nodes are listed. It must be the role of the listener that is queried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndpointType {
    Brokers = 1,
    /// From version 1 on, which every supported release has.
    Controllers = 2,
}

/// The response has the same fields for controllers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedBroker {
    pub node_id: NodeId,
    /// `host:port` of the listener that was queried, with an IPv6 address in brackets.
    pub address: String,
    pub rack: Option<String>,
    /// Always false before version 2.
    pub is_fenced: bool,
}

pub(crate) fn encode_describe_cluster(version: i16, nodes: EndpointType) -> WireWriter {
    let mut body = WireWriter::new();
    // `includeClusterAuthorizedOperations`: no.
    body.i8(0);
    if version >= 1 {
        body.i8(nodes as i8);
    }
    if version >= 2 {
        // `includeFencedBrokers`.
        body.i8((nodes == EndpointType::Brokers).into());
    }
    body.end_body()
}

pub fn decode_describe_cluster(mut reader: WireReader<'_>, version: i16) -> Result<Vec<ListedBroker>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
    if version >= 1 {
        let _endpoint_type = reader.i8()?;
    }
    let (_cluster_id, _controller_id) = (reader.compact_string()?, reader.i32()?);
    reader.compact_structs(|reader| {
        let node_id = read_node_id(reader, "brokerId")?;
        let address = broker_address(reader.compact_string()?, reader.i32()?)?;
        let rack = reader.compact_nullable_string()?.map(sanitize_peer_text);
        let is_fenced = version >= 2 && reader.i8()? != 0;
        Ok(ListedBroker { node_id, address, rack, is_fenced })
    })
}

/// An invalid host is an error, and is not shortened or cleaned: nothing listens at a changed address, so a broker that
/// runs would seem to have stopped.
fn broker_address(host: &str, port: i32) -> Result<String, ResponseError> {
    // Kafka accepts only these characters in `advertised.listeners`. A DNS name has at most 255 bytes (RFC 1035).
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"%-.:_".contains(&byte);
    if !(1..=255).contains(&host.len()) || !host.bytes().all(is_valid) {
        return Err(ResponseError::invalid_field("host", sanitize_peer_text(host)));
    }
    let port = u16::try_from(port).map_err(|_| ResponseError::invalid_field("port", port))?;
    Ok(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
    use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, versions, with_changed_bytes};

    #[test]
    fn request_matches_another_encoder() {
        for api in versions(KafkaApi::DESCRIBE_CLUSTER) {
            let mut body = DescribeClusterRequest::default();
            if api.version >= 1 {
                body = body.with_endpoint_type(1);
            }
            if api.version >= 2 {
                body = body.with_include_fenced_brokers(true);
            }
            check_request(api, encode_describe_cluster(api.version, EndpointType::Brokers), &body);
        }
    }

    fn broker(id: i32, host: &str, port: i32, rack: Option<&'static str>) -> DescribeClusterBroker {
        DescribeClusterBroker::default()
            .with_broker_id(BrokerId(id))
            .with_host(StrBytes::from_string(host.to_owned()))
            .with_port(port)
            .with_rack(rack.map(StrBytes::from_static_str))
    }

    fn response(version: i16, broker: DescribeClusterBroker) -> Vec<u8> {
        let mut response = Vec::new();
        DescribeClusterResponse::default().with_brokers(vec![broker]).encode(&mut response, version).unwrap();
        response
    }

    fn decode(version: i16, broker: DescribeClusterBroker) -> Result<Vec<ListedBroker>, ResponseError> {
        decode_describe_cluster(WireReader::new(&response(version, broker)), version)
    }

    #[test]
    fn fenced_brokers_are_reported_from_version_2() {
        for (version, is_fenced) in [(0, false), (1, false), (2, true), (2, false)] {
            let listed = decode(version, broker(7, "kafka-7", 9092, Some("a\nb")).with_is_fenced(is_fenced)).unwrap();
            let (node_id, address) = (NodeId::try_from(7).unwrap(), "kafka-7:9092".to_owned());
            let want = ListedBroker { node_id, address, rack: Some("ab".to_owned()), is_fenced };
            assert_eq!(listed, [want], "{version}");
        }
        assert!(decode(2, broker(-1, "kafka-7", 9092, None)).is_err());
    }

    #[test]
    fn address_is_complete_or_an_error() {
        let long = "a".repeat(255);
        for (host, port, want) in [
            ("events-0.events.kafka.svc", 9092, Some("events-0.events.kafka.svc:9092")),
            ("2001:db8::1", 65535, Some("[2001:db8::1]:65535")),
            (&long, 1, Some(format!("{long}:1").as_str())),
            (&format!("{long}a"), 1, None),
            ("", 9092, None),
            ("kafka\n", 9092, None),
            ("käfka", 9092, None),
            ("kafka", -1, None),
            ("kafka", 65536, None),
        ] {
            let listed = decode(2, broker(7, host, port, None)).ok();
            assert_eq!(listed.as_ref().map(|listed| listed[0].address.as_str()), want, "{host} {port}");
        }
    }

    proptest! {
        #[test]
        fn decoding_changed_bytes_never_panics(
            (version, bytes) in (0i16..=2).prop_flat_map(|version| {
                (Just(version), with_changed_bytes(response(version, broker(7, "kafka-7", 9092, Some("a")))))
            }),
        ) {
            let _ = decode_describe_cluster(WireReader::new(&bytes), version);
        }
    }
}
