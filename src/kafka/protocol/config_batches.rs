//! Several keys of many topics or brokers in one request, for the requests of [`crate::kafka::protocol::configs`].
//!
//! A broker builds the whole configuration of a topic for each request that names it, whatever the number of keys
//! (`ConfigHelper.describeConfigs`). And the controller commits each request by itself.

use std::collections::BTreeMap;

use crate::kafka::protocol::configs::ConfigResource;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::{WireError, WireReader, WireWriter};

/// The effective values of one topic or broker, by key. A key without a value is left out.
pub type ConfigValues = BTreeMap<String, String>;

/// New values for one topic or broker. A key without a value is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigUpdate<'a> {
    pub resource: ConfigResource<'a>,
    pub values: Vec<(&'a str, Option<String>)>,
}

/// The replicas of a topic that are throttled while they are not in sync, and the rates of a broker (KIP-73).
pub const THROTTLED_REPLICAS_KEYS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
pub const THROTTLE_RATE_KEYS: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

/// A response has up to 400 bytes for each, and the lists of throttled replicas.
pub(crate) const MAX_RESOURCES_PER_REQUEST: usize = 500;

/// `ConfigResource.Type`.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(crate) fn encode_describe(resources: &[ConfigResource<'_>], keys: &[&str]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(resources.len());
    for resource in resources {
        write_resource(&mut body, *resource).compact_length(keys.len());
        for key in keys {
            body.compact_string(key);
        }
        body.no_tagged_fields();
    }
    // `includeSynonyms` no, `includeDocumentation` no.
    body.i8(0).i8(0).end_body()
}

/// The name and the values of each of the `requested` resources. Omits topics that no longer exist.
pub fn decode_describe(
    mut reader: WireReader<'_>,
    requested: usize,
) -> Result<Vec<(String, ConfigValues)>, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let results = reader.compact_structs(|reader| {
        let name = decode_outcome(reader)?;
        let values: ConfigValues = reader.compact_structs(decode_value)?.into_iter().flatten().collect();
        Ok::<_, ResponseError>(name.map(|name| (name.to_owned(), values)))
    })?;
    check_count(results.len(), requested)?;
    Ok(results.into_iter().flatten().collect())
}

pub(crate) fn encode_alter(updates: &[ConfigUpdate<'_>]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(updates.len());
    for update in updates {
        write_resource(&mut body, update.resource).compact_length(update.values.len());
        for (key, value) in &update.values {
            match value {
                Some(value) => body.compact_string(key).i8(SET).compact_string(value),
                None => body.compact_string(key).i8(DELETE).null(),
            };
            body.no_tagged_fields();
        }
        body.no_tagged_fields();
    }
    // `validateOnly` no.
    body.i8(0).end_body()
}

/// Returns the first error. The other updates are applied nevertheless. A topic that no longer exists is no error.
pub(crate) fn decode_alter(mut reader: WireReader<'_>, requested: usize) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_count(reader.compact_structs(decode_outcome)?.len(), requested)
}

fn write_resource<'w>(body: &'w mut WireWriter, resource: ConfigResource<'_>) -> &'w mut WireWriter {
    match resource {
        ConfigResource::Topic(name) => body.i8(TOPIC).compact_string(name),
        ConfigResource::Node(node_id) => body.i8(BROKER).compact_string(&node_id.to_string()),
    }
}

/// The name of the resource; `None` for a topic that no longer exists.
fn decode_outcome<'a>(reader: &mut WireReader<'a>) -> Result<Option<&'a str>, ResponseError> {
    let code = reader.i16()?;
    let message = reader.compact_nullable_string()?.unwrap_or_default();
    let _resource_type = reader.i8()?;
    let name = reader.compact_string()?;
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(Some(name)),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Ok(None),
        _ => check_error_code(code, Some(&format!("{name}: {message}"))).map(|()| None),
    }
}

fn decode_value(reader: &mut WireReader<'_>) -> Result<Option<(String, String)>, WireError> {
    let key = reader.compact_string()?;
    let value = reader.compact_nullable_string()?;
    // `readOnly`, `configSource` and `isSensitive`.
    reader.take(3)?;
    let _synonyms = reader.compact_structs(|reader| {
        reader.compact_string()?;
        reader.compact_nullable_string()?;
        reader.i8()
    })?;
    let _config_type = reader.i8()?;
    let _documentation = reader.compact_nullable_string()?;
    Ok(value.map(|value| (key.to_owned(), value.to_owned())))
}

fn check_count(found: usize, requested: usize) -> Result<(), ResponseError> {
    if found == requested { Ok(()) } else { Err(ResponseError::missing("each requested resource")) }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
    use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};
    use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    #[test]
    fn requests_match_another_encoder() {
        let text = StrBytes::from_static_str;
        let resources = [ConfigResource::Topic("a"), ConfigResource::Node(7.try_into().unwrap())];
        let described = [(2, "a"), (4, "7")].map(|(resource_type, name)| {
            DescribeConfigsResource::default()
                .with_resource_type(resource_type)
                .with_resource_name(text(name))
                .with_configuration_keys(Some(vec![text("x"), text("y")]))
        });
        let body = DescribeConfigsRequest::default().with_resources(described.into());
        check_request(KafkaApi::DESCRIBE_CONFIGS, encode_describe(&resources, &["x", "y"]), &body);

        let values = vec![("x", Some("1".to_owned())), ("y", None)];
        let updates = resources.map(|resource| ConfigUpdate { resource, values: values.clone() });
        let altered = [(2, "a"), (4, "7")].map(|(resource_type, name)| {
            let set = AlterableConfig::default().with_name(text("x")).with_value(Some(text("1")));
            let delete = AlterableConfig::default().with_name(text("y")).with_config_operation(1).with_value(None);
            AlterConfigsResource::default()
                .with_resource_type(resource_type)
                .with_resource_name(text(name))
                .with_configs(vec![set, delete])
        });
        let body = IncrementalAlterConfigsRequest::default().with_resources(altered.into());
        check_request(KafkaApi::ALTER_CONFIGS, encode_alter(&updates), &body);
    }

    #[test]
    fn only_a_deleted_topic_may_lack_its_values() {
        let text = StrBytes::from_static_str;
        let values = ConfigValues::from([("x".to_owned(), "1".to_owned())]);
        for (code, requested, want) in [
            (0, 1, Ok(vec![("a".to_owned(), values)])),
            (3, 1, Ok(vec![])),
            (29, 1, Err("the response is TOPIC_AUTHORIZATION_FAILED, error 29 (a: no)")),
            (0, 2, Err("the response does not contain each requested resource")),
        ] {
            let config = |key, value| DescribeConfigsResourceResult::default().with_name(text(key)).with_value(value);
            let result = DescribeConfigsResult::default()
                .with_error_code(code)
                .with_error_message(Some(text("no")))
                .with_resource_name(text("a"))
                .with_configs(vec![config("x", Some(text("1"))), config("y", None)]);
            let mut bytes = Vec::new();
            DescribeConfigsResponse::default().with_results(vec![result]).encode(&mut bytes, 4).unwrap();
            let found = decode_describe(WireReader::new(&bytes), requested);
            assert_eq!(found.map_err(|error| error.to_string()), want.map_err(str::to_owned));
        }
    }
}
