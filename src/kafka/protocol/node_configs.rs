//! The configuration of one node with the source of each value: DescribeConfigs with synonyms (KIP-226).
//!
//! Only that node answers, with any role. The principal needs DESCRIBE_CONFIGS on the cluster.

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ResponseError, check_error_code};
use crate::kafka::wire::{WireReader, WireWriter};

/// A key, and all values that Kafka has for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    pub key: String,
    /// In the order of their sources.
    pub synonyms: Vec<ConfigSynonym>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The key itself, the same without its listener, or the same with another unit of time.
    pub key: String,
    /// `None` for a password, and for a key that Kafka does not define.
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// An earlier source overrides a later one (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// A dynamic value of this node.
    Node,
    /// A dynamic value of all nodes.
    Cluster,
    /// `server.properties`, as Kafka has read it at its start.
    File,
    Default,
}

/// `ConfigResource.Type.BROKER`.
const BROKER: i8 = 4;

/// Without `keys`, all are requested.
pub(crate) fn encode_node_configs(node_id: NodeId, keys: &[&str]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(1).i8(BROKER).compact_string(&node_id.to_string());
    if keys.is_empty() {
        body.null();
    } else {
        body.compact_length(keys.len());
    }
    for key in keys {
        body.compact_string(key);
    }
    // `includeSynonyms` yes, `includeDocumentation` no.
    body.no_tagged_fields().i8(1).i8(0).end_body()
}

pub(crate) fn decode_node_configs(mut reader: WireReader<'_>) -> Result<Vec<NodeConfig>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let resources = reader.compact_structs(|reader| {
        check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
        let _resource = (reader.i8()?, reader.compact_string()?);
        reader.compact_structs(decode_config)
    })?;
    let configs = resources.into_iter().next().filter(|configs| !configs.is_empty());
    configs.ok_or_else(|| ResponseError::missing("the requested resource"))
}

fn decode_config(reader: &mut WireReader<'_>) -> Result<NodeConfig, ResponseError> {
    let key = reader.compact_string()?.to_owned();
    let _value = reader.compact_nullable_string()?;
    let (_read_only, _source, _is_sensitive) = (reader.i8()?, reader.i8()?, reader.i8()?);
    let synonyms = reader.compact_structs(|reader| {
        let key = reader.compact_string()?.to_owned();
        let value = reader.compact_nullable_string()?.map(str::to_owned);
        let source = match reader.i8()? {
            2 => ConfigSource::Node,
            3 => ConfigSource::Cluster,
            4 => ConfigSource::File,
            _ => ConfigSource::Default,
        };
        Ok::<_, ResponseError>(ConfigSynonym { key, value, source })
    })?;
    let (_type, _documentation) = (reader.i8()?, reader.compact_nullable_string()?);
    Ok(NodeConfig { key, synonyms })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
    };
    use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;
    use crate::kafka::testing::config;

    fn response(error_code: i16) -> Vec<u8> {
        let text = StrBytes::from_static_str;
        let synonyms = [(2, Some("1")), (3, None), (4, Some("3")), (5, Some("4"))].map(|(source, value)| {
            DescribeConfigsSynonym::default().with_name(text("a")).with_value(value.map(text)).with_source(source)
        });
        let config = DescribeConfigsResourceResult::default().with_name(text("a")).with_synonyms(synonyms.to_vec());
        let result = DescribeConfigsResult::default().with_error_code(error_code).with_configs(vec![config]);
        let mut bytes = Vec::new();
        DescribeConfigsResponse::default().with_results(vec![result]).encode(&mut bytes, 4).unwrap();
        bytes
    }

    #[test]
    fn request_matches_another_encoder() {
        let text = StrBytes::from_static_str;
        for (keys, want) in [(&[][..], None), (&["a", "b"], Some(vec![text("a"), text("b")]))] {
            let node = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("7"));
            let resources = vec![node.with_configuration_keys(want)];
            let body = DescribeConfigsRequest::default().with_resources(resources).with_include_synonyms(true);
            check_request(KafkaApi::DESCRIBE_CONFIGS, encode_node_configs(7.try_into().unwrap(), keys), &body);
        }
    }

    #[test]
    fn each_value_has_its_source() {
        use ConfigSource::{Cluster, Default, File, Node};
        let want = config("a", &[(Node, "=1"), (Cluster, ""), (File, "=3"), (Default, "=4")]);
        assert_eq!(decode_node_configs(WireReader::new(&response(0))), Ok(vec![want]));
    }

    #[test]
    fn rejected_empty_or_truncated_response_is_an_error() {
        assert!(decode_node_configs(WireReader::new(&response(31))).is_err());
        assert!(decode_node_configs(WireReader::new(&[0, 0, 0, 0, 1, 0])).is_err());
        let whole = response(0);
        for end in 0..whole.len() - 1 {
            assert!(decode_node_configs(WireReader::new(&whole[..end])).is_err(), "{end}");
        }
    }
}
