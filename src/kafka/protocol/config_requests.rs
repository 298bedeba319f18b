//! The two requests for the configuration of nodes and topics. Every supported release has both.
//!
//! DescribeConfigs, request 32, version 4, reads the effective value of keys. With synonyms, it also reads the value of
//! each source (KIP-226). Only a node itself answers for its keys, with any role.
//!
//! IncrementalAlterConfigs, request 44, version 1 (KIP-339), sets or deletes dynamic values. If a node's key has none
//! to delete, nothing is stored, but the node reloads its stores
//! (`DynamicConfigPublisher.reloadUpdatedFilesWithoutConfigChange`).

use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::{WireError, WireReader, WireWriter};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigResource<'a> {
    Topic(&'a str),
    /// With any role. Only that node and the active controller accept a change.
    Node(NodeId),
    /// The defaults of all nodes.
    Cluster,
    /// A subscription (KIP-714).
    ClientMetrics(&'a str),
}

/// New values for one topic or broker. A key without a value is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigUpdate<'a> {
    pub resource: ConfigResource<'a>,
    pub values: Vec<(&'a str, Option<String>)>,
}

/// The part of a response that is about one resource.
pub(crate) struct ResourceResult<'a> {
    pub name: &'a str,
    resource_type: i8,
    pub code: ErrorCode,
    pub message: Option<&'a str>,
    /// Empty in the response to a change.
    pub configs: Vec<DescribedConfig<'a>>,
}

pub(crate) struct DescribedConfig<'a> {
    pub key: &'a str,
    /// The effective one: of the resource, of the cluster, or the default.
    pub value: Option<&'a str>,
    /// Whether the value is the own one of a topic or of a subscription.
    pub is_of_resource: bool,
    /// In the order of their sources.
    pub synonyms: Vec<ConfigSynonym>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The key itself, the same without its listener, or the same with another unit of time.
    pub key: String,
    /// Kafka does not normalize it. `None` for a password, and for a key that Kafka does not define.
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Synonyms {
    Included,
    Omitted,
}

/// `ConfigResource.Type`.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const CLIENT_METRICS: i8 = 16;

/// `DescribeConfigsResponse.ConfigSource`, for a topic and for client metrics.
const SOURCES_OF_RESOURCE: [i8; 2] = [1, 7];

/// `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;

impl ResourceResult<'_> {
    pub(crate) fn is_of(&self, resource: ConfigResource<'_>) -> bool {
        match resource {
            ConfigResource::Topic(name) => self.resource_type == TOPIC && self.name == name,
            ConfigResource::Node(node_id) => self.resource_type == BROKER && self.name == node_id.to_string(),
            ConfigResource::Cluster => self.resource_type == BROKER && self.name.is_empty(),
            ConfigResource::ClientMetrics(name) => self.resource_type == CLIENT_METRICS && self.name == name,
        }
    }

    pub(crate) fn is_topic(&self) -> bool {
        self.resource_type == TOPIC
    }

    pub(crate) fn is_deleted_topic(&self) -> bool {
        self.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    }

    pub(crate) fn check(&self) -> Result<(), ResponseError> {
        check_error_code(self.code.0, self.message)
    }

    pub(crate) fn config(&self, key: &str) -> Option<&DescribedConfig<'_>> {
        self.configs.iter().find(|config| config.key == key)
    }
}

/// Without `keys`, all are requested.
pub(crate) fn encode_describe(resources: &[ConfigResource<'_>], keys: &[&str], synonyms: Synonyms) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(resources.len());
    for resource in resources {
        write_resource(&mut body, *resource);
        if keys.is_empty() {
            body.null();
        } else {
            body.compact_length(keys.len());
        }
        for key in keys {
            body.compact_string(key);
        }
        body.no_tagged_fields();
    }
    // `includeDocumentation` no.
    body.i8(i8::from(synonyms == Synonyms::Included)).i8(0).end_body()
}

pub(crate) fn decode_describe(mut reader: WireReader<'_>) -> Result<Vec<ResourceResult<'_>>, WireError> {
    let _throttle_time_ms = reader.i32()?;
    reader.compact_structs(|reader| {
        let result = read_result(reader)?;
        Ok(ResourceResult { configs: reader.compact_structs(read_config)?, ..result })
    })
}

pub(crate) fn encode_alter(updates: &[ConfigUpdate<'_>]) -> WireWriter {
    write_updates(updates).i8(0).end_body()
}

/// The same with `validateOnly`, which changes and reloads nothing.
pub(crate) fn encode_validation(updates: &[ConfigUpdate<'_>]) -> WireWriter {
    write_updates(updates).i8(1).end_body()
}

fn write_updates(updates: &[ConfigUpdate<'_>]) -> WireWriter {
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
    body
}

/// Success means that a change was accepted; the nodes apply it later.
pub(crate) fn decode_alter(mut reader: WireReader<'_>) -> Result<Vec<ResourceResult<'_>>, WireError> {
    let _throttle_time_ms = reader.i32()?;
    reader.compact_structs(read_result)
}

fn write_resource<'w>(body: &'w mut WireWriter, resource: ConfigResource<'_>) -> &'w mut WireWriter {
    match resource {
        ConfigResource::Topic(name) => body.i8(TOPIC).compact_string(name),
        ConfigResource::Node(node_id) => body.i8(BROKER).compact_string(&node_id.to_string()),
        ConfigResource::Cluster => body.i8(BROKER).compact_string(""),
        ConfigResource::ClientMetrics(name) => body.i8(CLIENT_METRICS).compact_string(name),
    }
}

fn read_result<'a>(reader: &mut WireReader<'a>) -> Result<ResourceResult<'a>, WireError> {
    let code = ErrorCode(reader.i16()?);
    let message = reader.compact_nullable_string()?;
    let resource_type = reader.i8()?;
    let name = reader.compact_string()?;
    Ok(ResourceResult { name, resource_type, code, message, configs: Vec::new() })
}

fn read_config<'a>(reader: &mut WireReader<'a>) -> Result<DescribedConfig<'a>, WireError> {
    let key = reader.compact_string()?;
    let value = reader.compact_nullable_string()?;
    let _read_only = reader.i8()?;
    let source = reader.i8()?;
    let _is_sensitive = reader.i8()?;
    let synonyms = reader.compact_structs(read_synonym)?;
    let _config_type = reader.i8()?;
    let _documentation = reader.compact_nullable_string()?;
    Ok(DescribedConfig { key, value, is_of_resource: SOURCES_OF_RESOURCE.contains(&source), synonyms })
}

fn read_synonym(reader: &mut WireReader<'_>) -> Result<ConfigSynonym, WireError> {
    let key = reader.compact_string()?.to_owned();
    let value = reader.compact_nullable_string()?.map(str::to_owned);
    let source = match reader.i8()? {
        2 => ConfigSource::Node,
        3 => ConfigSource::Cluster,
        4 => ConfigSource::File,
        _ => ConfigSource::Default,
    };
    Ok(ConfigSynonym { key, value, source })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
    use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
    use kafka_protocol::protocol::StrBytes;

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
        check_request(KafkaApi::DESCRIBE_CONFIGS, encode_describe(&resources, &["x", "y"], Synonyms::Omitted), &body);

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
    fn request_with_synonyms_matches_another_encoder() {
        let text = StrBytes::from_static_str;
        for (keys, want) in [(&[][..], None), (&["a", "b"], Some(vec![text("a"), text("b")]))] {
            let node = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("7"));
            let resources = vec![node.with_configuration_keys(want)];
            let body = DescribeConfigsRequest::default().with_resources(resources).with_include_synonyms(true);
            check_request(
                KafkaApi::DESCRIBE_CONFIGS,
                encode_describe(&[ConfigResource::Node(7.try_into().unwrap())], keys, Synonyms::Included),
                &body,
            );
        }
    }
}
