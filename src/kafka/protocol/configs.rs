//! The configuration of nodes and topics. Every supported release has both requests.
//!
//! IncrementalAlterConfigs, request 44, version 1 (KIP-339), sets or deletes dynamic values. If a node's key has none
//! to delete, nothing is stored, but the node reloads its stores
//! (`DynamicConfigPublisher.reloadUpdatedFilesWithoutConfigChange`). The principal needs ALTER_CONFIGS on the resource.
//!
//! DescribeConfigs, request 32, version 4, reads one key of topics. The value is the effective one: of the topic, of
//! the cluster, or the default. It also reads the dynamic value of a broker. The principal needs DESCRIBE_CONFIGS on
//! the resource.

use std::collections::BTreeMap;

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::{WireReader, WireWriter, sanitize_peer_text};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigResource<'a> {
    Topic(&'a str),
    /// With any role. Only that node and the active controller accept a change.
    Node(NodeId),
}

/// `ConfigResource.Type`.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// `DescribeConfigsResponse.ConfigSource`.
const DYNAMIC_BROKER_CONFIG: i8 = 2;

pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Topics in one request. The response has about 60 bytes and the name for each, and the longest name has 249 bytes.
pub(crate) const MAX_TOPICS_PER_REQUEST: usize = 1000;

impl ConfigResource<'_> {
    fn type_and_name(self) -> (i8, String) {
        match self {
            Self::Topic(name) => (TOPIC, name.to_owned()),
            Self::Node(node_id) => (BROKER, node_id.to_string()),
        }
    }
}

/// Without a `value`, the key is deleted.
pub(crate) fn encode_alter_config(resource: ConfigResource<'_>, key: &str, value: Option<&str>) -> WireWriter {
    let (resource_type, name) = resource.type_and_name();
    let mut body = WireWriter::new();
    body.compact_length(1).i8(resource_type).compact_string(&name).compact_length(1).compact_string(key);
    match value {
        Some(value) => body.i8(SET).compact_string(value),
        None => body.i8(DELETE).null(),
    };
    // Not `validateOnly`, which would reload nothing.
    body.no_tagged_fields().no_tagged_fields().i8(0).end_body()
}

/// Success means that the change was accepted; the nodes apply it later.
pub fn decode_alter_config(mut reader: WireReader<'_>, wanted: ConfigResource<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let outcomes = reader.compact_structs(|reader| {
        let outcome = check_error_code(reader.i16()?, reader.compact_nullable_string()?);
        let resource = (reader.i8()?, reader.compact_string()?);
        Ok::<_, ResponseError>((resource, outcome))
    })?;
    let (resource_type, name) = wanted.type_and_name();
    let outcome = outcomes.into_iter().find(|(resource, _)| *resource == (resource_type, name.as_str()));
    outcome.ok_or_else(|| ResponseError::missing("the requested resource"))?.1
}

pub(crate) fn encode_topic_configs(topics: &[&str], key: &str) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(topics.len());
    for topic in topics {
        body.i8(TOPIC).compact_string(topic).compact_length(1).compact_string(key).no_tagged_fields();
    }
    // `includeSynonyms` no, `includeDocumentation` no.
    body.i8(0).i8(0).end_body()
}

/// The value of `key` for each topic, converted by `parse`. Omits topics that no longer exist.
pub fn decode_topic_configs<T>(
    mut reader: WireReader<'_>,
    topics: &[&str],
    key: &str,
    parse: fn(&str) -> Result<T, ResponseError>,
) -> Result<BTreeMap<String, T>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let outcomes = reader.compact_structs(|reader| {
        let outcome = check_error_code(reader.i16()?, reader.compact_nullable_string()?);
        let resource = (reader.i8()?, reader.compact_string()?);
        let values = reader.compact_structs(|reader| decode_value(reader, key))?;
        Ok::<_, ResponseError>((resource, outcome.map(|()| values.into_iter().find_map(|one| one.effective))))
    })?;
    let mut outcomes: BTreeMap<_, _> = outcomes.into_iter().collect();
    let mut found = BTreeMap::new();
    for topic in topics {
        match outcomes.remove(&(TOPIC, *topic)) {
            Some(Ok(Some(value))) => drop(found.insert((*topic).to_owned(), parse(value)?)),
            Some(Err(ResponseError::Rejected { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. })) => {}
            Some(Err(error)) => return Err(error),
            Some(Ok(None)) | None => return Err(ResponseError::missing("the requested resource")),
        }
    }
    Ok(found)
}

pub(crate) fn encode_dynamic_config(broker: NodeId, key: &str) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(1).i8(BROKER).compact_string(&broker.to_string()).compact_length(1).compact_string(key);
    // `includeSynonyms` yes, `includeDocumentation` no.
    body.no_tagged_fields().i8(1).i8(0).end_body()
}

pub fn decode_dynamic_config(mut reader: WireReader<'_>, key: &str) -> Result<Option<String>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let mut dynamic = None;
    reader.compact_structs(|reader| {
        check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
        let _resource = (reader.i8()?, reader.compact_string()?);
        let values = reader.compact_structs(|reader| decode_value(reader, key))?;
        dynamic = values.into_iter().find_map(|one| one.dynamic).map(str::to_owned);
        Ok::<_, ResponseError>(())
    })?;
    Ok(dynamic)
}

#[derive(Default)]
struct ConfigValue<'a> {
    effective: Option<&'a str>,
    /// Of this broker, from the synonyms. Kafka does not normalize it.
    dynamic: Option<&'a str>,
}

/// Another key than the `wanted` one has no values.
fn decode_value<'a>(reader: &mut WireReader<'a>, wanted: &str) -> Result<ConfigValue<'a>, ResponseError> {
    let (key, effective) = (reader.compact_string()?, reader.compact_nullable_string()?);
    let (_read_only, _source, _is_sensitive) = (reader.i8()?, reader.i8()?, reader.i8()?);
    let mut dynamic = None;
    reader.compact_structs(|reader| {
        let (_name, value, source) = (reader.compact_string()?, reader.compact_nullable_string()?, reader.i8()?);
        dynamic = dynamic.or(value.filter(|_| source == DYNAMIC_BROKER_CONFIG));
        Ok::<_, ResponseError>(())
    })?;
    let (_type, _documentation) = (reader.i8()?, reader.compact_nullable_string()?);
    Ok(if key == wanted { ConfigValue { effective, dynamic } } else { ConfigValue::default() })
}

pub fn parse_min_insync_replicas(value: &str) -> Result<u32, ResponseError> {
    value.parse().map_err(|_| {
        let found = sanitize_peer_text(value);
        ResponseError::Invalid(format!("the response has {MIN_INSYNC_REPLICAS} {found:?}; want a number"))
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
    };
    use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    use kafka_protocol::messages::{
        DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsResponse,
    };
    use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    const NODE_KEY: &str = "listener.name.internal.ssl.keystore.location";

    fn node(id: i32) -> ConfigResource<'static> {
        ConfigResource::Node(id.try_into().unwrap())
    }

    fn delete_response(resource: i8, name: &str, code: i16, message: Option<&str>) -> Vec<u8> {
        let mut bytes = WireWriter::new();
        bytes.i32(0).compact_length(1).i16(code);
        match message {
            Some(message) => bytes.compact_string(message),
            None => bytes.null(),
        };
        bytes.i8(resource).compact_string(name).no_tagged_fields().no_tagged_fields();
        bytes.into_bytes()
    }

    #[test]
    fn test_response_is_read_by_another_decoder() {
        let bytes = delete_response(4, "7", 102, Some("no"));
        let mut rest = &bytes[..];
        let decoded = IncrementalAlterConfigsResponse::decode(&mut rest, 1).unwrap();
        assert!(rest.is_empty());
        let decoded = &decoded.responses[0];
        assert_eq!((decoded.error_code, decoded.error_message.as_deref()), (102, Some("no")));
        assert_eq!((decoded.resource_type, decoded.resource_name.as_str()), (4, "7"));
    }

    #[test]
    fn alter_request_matches_another_encoder() {
        let text = StrBytes::from_static_str;
        for (resource, resource_type, name, operation, value) in
            [(node(7), 4, "7", 1, None), (ConfigResource::Topic("orders"), 2, "orders", 0, Some("0:1"))]
        {
            let config = AlterableConfig::default()
                .with_name(text(NODE_KEY))
                .with_config_operation(operation)
                .with_value(value.map(text));
            let want = AlterConfigsResource::default()
                .with_resource_type(resource_type)
                .with_resource_name(text(name))
                .with_configs(vec![config]);
            let body = IncrementalAlterConfigsRequest::default().with_resources(vec![want]);
            check_request(KafkaApi::ALTER_CONFIGS, encode_alter_config(resource, NODE_KEY, value), &body);
        }
    }

    #[test]
    fn only_the_result_of_this_node_counts() {
        for (resource, name, code, message, want) in [
            (4, "7", 0, None, Ok(())),
            (
                4,
                "7",
                102,
                Some("No node with id 7 found."),
                Err("the response is BROKER_ID_NOT_REGISTERED, error 102 (No node with id 7 found.)"),
            ),
            (4, "7", 41, None, Err("the response is NOT_CONTROLLER, error 41")),
            (4, "8", 0, None, Err("the response does not contain the requested resource")),
            (2, "7", 0, None, Err("the response does not contain the requested resource")),
        ] {
            let response = delete_response(resource, name, code, message);
            let got = decode_alter_config(WireReader::new(&response), node(7));
            assert_eq!(got.map_err(|error| error.to_string()), want.map_err(str::to_owned));
        }
    }

    #[test]
    fn truncated_delete_response_is_an_error() {
        let whole = delete_response(4, "7", 102, Some("no"));
        for end in 0..whole.len() - 1 {
            assert!(decode_alter_config(WireReader::new(&whole[..end]), node(7)).is_err(), "{end}");
        }
    }

    proptest! {
        #[test]
        fn decoding_delete_responses_never_panics(
            bytes in prop::collection::vec(any::<u8>(), 0..100), at in 0usize..15, to in any::<u8>(),
        ) {
            let _ = decode_alter_config(WireReader::new(&bytes), node(7));
            let mut changed = delete_response(4, "7", 102, Some("no"));
            changed[at] = to;
            let _ = decode_alter_config(WireReader::new(&changed), node(7));
        }
    }

    fn decode(response: &[u8], topics: &[&str]) -> Result<BTreeMap<String, u32>, ResponseError> {
        decode_topic_configs(WireReader::new(response), topics, MIN_INSYNC_REPLICAS, parse_min_insync_replicas)
    }

    /// Resource type, topic, error code, key and value.
    type ConfigEntry<'a> = (i8, &'static str, i16, &'static str, Option<&'static str>);

    fn response(entries: &[ConfigEntry<'_>]) -> Vec<u8> {
        let text = StrBytes::from_static_str;
        let results = entries.iter().map(|(resource, topic, code, key, value)| {
            let synonym = DescribeConfigsSynonym::default().with_name(text("s")).with_value(Some(text("9")));
            let dynamic = synonym.clone().with_value(Some(text(" 7"))).with_source(DYNAMIC_BROKER_CONFIG);
            let config = DescribeConfigsResourceResult::default()
                .with_name(text(key))
                .with_value(value.map(text))
                .with_synonyms(vec![synonym, dynamic])
                .with_config_type(3)
                .with_documentation(Some(text("how many")));
            DescribeConfigsResult::default()
                .with_error_code(*code)
                .with_error_message((*code != 0).then(|| text("no")))
                .with_resource_type(*resource)
                .with_resource_name(text(topic))
                .with_configs(if *code == 0 { vec![config] } else { Vec::new() })
        });
        let mut bytes = Vec::new();
        let body = DescribeConfigsResponse::default().with_results(results.collect());
        body.encode(&mut bytes, 4).unwrap();
        bytes
    }

    #[test]
    fn request_matches_another_encoder() {
        let text = StrBytes::from_static_str;
        let resources = ["a", "b.c"].map(|topic| {
            DescribeConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(text(topic))
                .with_configuration_keys(Some(vec![text("min.insync.replicas")]))
        });
        let body = DescribeConfigsRequest::default().with_resources(resources.to_vec());
        check_request(KafkaApi::DESCRIBE_CONFIGS, encode_topic_configs(&["a", "b.c"], MIN_INSYNC_REPLICAS), &body);
    }

    #[test]
    fn dynamic_value_is_that_of_its_synonym() {
        let text = StrBytes::from_static_str;
        let broker = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("7"));
        let resources = vec![broker.with_configuration_keys(Some(vec![text("key")]))];
        let body = DescribeConfigsRequest::default().with_resources(resources).with_include_synonyms(true);
        check_request(KafkaApi::DESCRIBE_CONFIGS, encode_dynamic_config(7.try_into().unwrap(), "key"), &body);
        let decode =
            |code, key| decode_dynamic_config(WireReader::new(&response(&[(4, "7", code, key, Some("7"))])), "key");
        assert_eq!([decode(0, "key"), decode(0, "other")], [Ok(Some(" 7".to_owned())), Ok(None)]);
        assert!(decode(31, "key").is_err());
    }

    #[test]
    fn each_topic_has_its_min_insync_replicas() {
        const KEY: &str = MIN_INSYNC_REPLICAS;
        let check = |entries: &[ConfigEntry<'_>], want: Result<&[(&str, u32)], &str>| {
            let got = decode(&response(entries), &["a", "b"]);
            let want = want.map(|pairs| pairs.iter().map(|(topic, count)| ((*topic).to_owned(), *count)).collect());
            assert_eq!(got.map_err(|error| error.to_string()), want.map_err(str::to_owned));
        };
        let b = (2, "b", 0, KEY, Some("2"));
        check(&[(2, "a", 0, KEY, Some("1")), b], Ok(&[("a", 1), ("b", 2)]));
        check(&[b, (2, "c", 29, KEY, None), (2, "a", 0, KEY, Some("3"))], Ok(&[("a", 3), ("b", 2)]));
        check(&[(2, "a", 3, KEY, None), b], Ok(&[("b", 2)]));
        let missing = "the response does not contain the requested resource";
        check(&[b], Err(missing));
        check(&[(4, "a", 0, KEY, Some("1")), b], Err(missing));
        check(&[(2, "a", 0, "retention.ms", Some("1")), b], Err(missing));
        check(&[(2, "a", 0, KEY, None), b], Err(missing));
        let unauthorized = "the response is TOPIC_AUTHORIZATION_FAILED, error 29 (no)";
        check(&[(2, "a", 29, KEY, None), b], Err(unauthorized));
        let invalid = "the response has min.insync.replicas \"-1\"; want a number";
        check(&[(2, "a", 0, KEY, Some("-1")), b], Err(invalid));
    }

    #[test]
    fn truncated_response_is_an_error() {
        let whole = response(&[(2, "a", 0, MIN_INSYNC_REPLICAS, Some("2"))]);
        for end in 0..whole.len() - 1 {
            assert!(decode(&whole[..end], &["a"]).is_err(), "{end}");
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(
            bytes in prop::collection::vec(any::<u8>(), 0..200), at: prop::sample::Index, to in any::<u8>(),
        ) {
            let _ = decode(&bytes, &["a"]);
            let mut changed = response(&[(2, "a", 0, MIN_INSYNC_REPLICAS, Some("2"))]);
            let at = at.index(changed.len());
            changed[at] = to;
            let _ = decode(&changed, &["a"]);
        }
    }
}
