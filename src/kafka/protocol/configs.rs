//! Takes the value of one key, or the result of one change, from the responses of [`config_requests`].

use std::collections::BTreeMap;

use crate::kafka::protocol::config_requests;
use crate::kafka::protocol::config_requests::{ConfigResource, ConfigSource};
use crate::kafka::protocol::requests::ResponseError;
use crate::kafka::wire::{WireReader, sanitize_peer_text};

pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Topics in one request. The response has about 60 bytes and the name for each, and the longest name has 249 bytes.
pub(crate) const MAX_TOPICS_PER_REQUEST: usize = 1000;

pub fn decode_alter_config(reader: WireReader<'_>, wanted: ConfigResource<'_>) -> Result<(), ResponseError> {
    let results = config_requests::decode_alter(reader)?;
    results.iter().find(|result| result.is_of(wanted)).ok_or_else(missing_resource)?.check()
}

/// The value of `key` for each topic, converted by `parse`. Omits topics that no longer exist.
pub fn decode_topic_configs<T>(
    reader: WireReader<'_>,
    topics: &[&str],
    key: &str,
    parse: fn(&str) -> Result<T, ResponseError>,
) -> Result<BTreeMap<String, T>, ResponseError> {
    let results = config_requests::decode_describe(reader)?;
    let of_topics = results.iter().filter(|result| result.is_of(ConfigResource::Topic(result.name)));
    let by_name: BTreeMap<_, _> = of_topics.map(|result| (result.name, result)).collect();
    let mut values = BTreeMap::new();
    for topic in topics {
        let result = by_name.get(topic).ok_or_else(missing_resource)?;
        if result.is_deleted_topic() {
            continue;
        }
        result.check()?;
        let value = result.config(key).and_then(|config| config.value).ok_or_else(missing_resource)?;
        values.insert((*topic).to_owned(), parse(value)?);
    }
    Ok(values)
}

/// The dynamic value that one broker has for itself, from a response with synonyms.
pub fn decode_dynamic_config(reader: WireReader<'_>, key: &str) -> Result<Option<String>, ResponseError> {
    let results = config_requests::decode_describe(reader)?;
    let Some(result) = results.first() else { return Ok(None) };
    result.check()?;
    let synonyms = result.config(key).into_iter().flat_map(|config| &config.synonyms);
    Ok(synonyms.filter(|synonym| synonym.source == ConfigSource::Node).find_map(|synonym| synonym.value.clone()))
}

pub fn parse_min_insync_replicas(value: &str) -> Result<u32, ResponseError> {
    value.parse().map_err(|_| {
        let found = sanitize_peer_text(value);
        ResponseError::Invalid(format!("the response has {MIN_INSYNC_REPLICAS} {found:?}, expected a number"))
    })
}

fn missing_resource() -> ResponseError {
    ResponseError::missing("the requested resource")
}

#[cfg(test)]
mod tests {

    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
    };

    use kafka_protocol::messages::{DescribeConfigsResponse, IncrementalAlterConfigsResponse};
    use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;

    use crate::kafka::wire::WireWriter;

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
            let dynamic = synonym.clone().with_value(Some(text(" 7"))).with_source(2);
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
    fn dynamic_value_is_that_of_its_synonym() {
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
        let invalid = "the response has min.insync.replicas \"-1\", expected a number";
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
