//! Takes the configuration of one node, with the source of each value, from a response with synonyms.

use crate::kafka::protocol::config_requests;
use crate::kafka::protocol::config_requests::ConfigSynonym;
use crate::kafka::protocol::requests::ResponseError;
use crate::kafka::wire::WireReader;

/// A key, and all values that Kafka has for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    pub key: String,
    /// The value that the node uses. It is not that of the first synonym if the node could not apply a dynamic config.
    pub value: Option<String>,
    /// In the order of their sources.
    pub synonyms: Vec<ConfigSynonym>,
}

pub(crate) fn decode_node_configs(reader: WireReader<'_>) -> Result<Vec<NodeConfig>, ResponseError> {
    let missing = || ResponseError::missing("the requested resource");
    let result = config_requests::decode_describe(reader)?.into_iter().next().ok_or_else(missing)?;
    result.check()?;
    if result.configs.is_empty() {
        return Err(missing());
    }
    let configs = result.configs.into_iter();
    Ok(configs
        .map(|config| NodeConfig {
            key: config.key.to_owned(),
            value: config.value.map(str::to_owned),
            synonyms: config.synonyms,
        })
        .collect())
}

#[cfg(test)]
mod tests {

    use kafka_protocol::messages::DescribeConfigsResponse;
    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
    };
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;
    use crate::kafka::protocol::config_requests::ConfigSource;

    use crate::kafka::testing::config;

    fn response(error_code: i16) -> Vec<u8> {
        let text = StrBytes::from_static_str;
        let synonyms = [(2, Some("1")), (3, None), (4, Some("3")), (5, Some("4"))].map(|(source, value)| {
            DescribeConfigsSynonym::default().with_name(text("a")).with_value(value.map(text)).with_source(source)
        });
        let config = DescribeConfigsResourceResult::default()
            .with_name(text("a"))
            .with_value(Some("1".into()))
            .with_synonyms(synonyms.to_vec());
        let result = DescribeConfigsResult::default().with_error_code(error_code).with_configs(vec![config]);
        let mut bytes = Vec::new();
        DescribeConfigsResponse::default().with_results(vec![result]).encode(&mut bytes, 4).unwrap();
        bytes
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
