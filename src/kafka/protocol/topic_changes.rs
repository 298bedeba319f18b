//! Creates topics, adds partitions, and reads and changes the configs of topics and of client metrics.
//!
//! CreateTopics is request 19, version 7, and CreatePartitions request 37, version 3. Kafka accepts or rejects each topic
//! by itself, so these functions return the rejections and fail only if a request has no answer.

use std::collections::BTreeMap;

use crate::kafka::protocol::config_batches::ConfigValues;
use crate::kafka::protocol::config_requests::{ConfigResource, ConfigUpdate, Synonyms};
use crate::kafka::protocol::connection::KafkaConnection;
use crate::kafka::protocol::connection_error::ConnectionError;
use crate::kafka::protocol::requests::{ErrorCode, KafkaApi, ResponseError, check_error_code};
use crate::kafka::protocol::{config_batches, config_requests};
use crate::kafka::wire::{WireReader, WireWriter};

/// Without a number, the controller's default applies.
#[derive(Debug, Clone, Copy)]
pub struct NewTopic<'a> {
    pub name: &'a str,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub configs: &'a ConfigValues,
}

/// By the name of the topic, or of another resource.
pub type Rejections = BTreeMap<String, ResponseError>;

/// A response has up to 3 KiB for each, with all its configs.
pub const TOPICS_PER_CHANGE: usize = 100;

const TIMEOUT_MS: i32 = 10_000;

impl KafkaConnection {
    pub async fn create_topics(&mut self, topics: &[NewTopic<'_>]) -> Result<Rejections, ConnectionError> {
        self.send_in_batches(KafkaApi::CREATE_TOPICS, topics, encode_create_topics, decode_create_topics).await
    }

    /// Each number is the new total.
    pub async fn add_partitions(&mut self, totals: &[(&str, i32)]) -> Result<Rejections, ConnectionError> {
        self.send_in_batches(KafkaApi::CREATE_PARTITIONS, totals, encode_create_partitions, decode_named_results).await
    }

    /// The names of all subscriptions: request 74, version 0.
    pub async fn client_metrics_names(&mut self) -> Result<Vec<String>, ConnectionError> {
        let decode = |mut reader: WireReader<'_>| {
            let _throttle_time_ms = reader.i32()?;
            check_error_code(reader.i16()?, None)?;
            reader.compact_structs(|reader| Ok(reader.compact_string()?.to_owned()))
        };
        self.send_request(KafkaApi::LIST_CLIENT_METRICS, WireWriter::new().end_body(), decode).await
    }

    /// The values of `keys` that these resources have themselves, by the name of the resource. Omits topics that no longer exist.
    pub async fn read_own_configs(
        &mut self,
        resources: &[ConfigResource<'_>],
        keys: &[&str],
    ) -> Result<BTreeMap<String, ConfigValues>, ConnectionError> {
        let mut found = BTreeMap::new();
        for chunk in resources.chunks(TOPICS_PER_CHANGE) {
            let request = config_requests::encode_describe(chunk, keys, Synonyms::Omitted);
            let decode = |reader: WireReader<'_>| decode_own_configs(reader, chunk.len());
            found.extend(self.send_request(KafkaApi::DESCRIBE_CONFIGS, request, decode).await?);
        }
        Ok(found)
    }

    /// One request, which the controller commits as a whole, apart from the updates that it rejects
    /// (`ConfigurationControlManager.incrementalAlterConfigs`).
    pub async fn alter_together(&mut self, updates: &[ConfigUpdate<'_>]) -> Result<Rejections, ConnectionError> {
        self.send_request(KafkaApi::ALTER_CONFIGS, config_requests::encode_alter(updates), decode_alter).await
    }

    /// What [`Self::alter_together`] would return.
    pub async fn validate_configs(&mut self, updates: &[ConfigUpdate<'_>]) -> Result<Rejections, ConnectionError> {
        self.send_request(KafkaApi::ALTER_CONFIGS, config_requests::encode_validation(updates), decode_alter).await
    }

    /// The controller rejects a whole request with more than 10,000 partitions or records (`MAX_RECORDS_PER_USER_OP`).
    /// Its topics are then sent one by one.
    async fn send_in_batches<T>(
        &mut self,
        api: KafkaApi,
        topics: &[T],
        encode: fn(&[T]) -> WireWriter,
        decode: fn(WireReader<'_>) -> Result<Rejections, ResponseError>,
    ) -> Result<Rejections, ConnectionError> {
        let mut all = Rejections::new();
        let mut batches = Vec::from_iter(topics.chunks(TOPICS_PER_CHANGE));
        while let Some(batch) = batches.pop() {
            let rejections = self.send_request(api, encode(batch), decode).await?;
            let is_too_large = |error: &ResponseError| {
                matches!(error, ResponseError::Rejected { code: ErrorCode::POLICY_VIOLATION, .. })
            };
            if batch.len() > 1 && rejections.len() == batch.len() && rejections.values().all(is_too_large) {
                batches.extend(batch.chunks(1));
            } else {
                all.extend(rejections);
            }
        }
        Ok(all)
    }
}

/// For responses that have only a name and an error for each resource.
pub(super) fn decode_named_results(mut reader: WireReader<'_>) -> Result<Rejections, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let results = reader.compact_structs(|reader| {
        Ok::<_, ResponseError>(rejection(reader.compact_string()?, reader.i16()?, reader.compact_nullable_string()?))
    })?;
    Ok(results.into_iter().flatten().collect())
}

fn encode_create_topics(topics: &[NewTopic<'_>]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(topics.len());
    for topic in topics {
        body.compact_string(topic.name).i32(topic.partitions.unwrap_or(-1)).i16(topic.replication_factor.unwrap_or(-1));
        // No assignments.
        body.compact_length(0).compact_length(topic.configs.len());
        for (key, value) in topic.configs {
            body.compact_string(key).compact_string(value).no_tagged_fields();
        }
        body.no_tagged_fields();
    }
    // `validateOnly`: no.
    body.i32(TIMEOUT_MS).i8(0).end_body()
}

fn decode_create_topics(mut reader: WireReader<'_>) -> Result<Rejections, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    let results = reader.compact_structs(|reader| {
        let name = reader.compact_string()?;
        let _id = reader.uuid()?;
        let code = reader.i16()?;
        let message = reader.compact_nullable_string()?;
        let _partitions = reader.i32()?;
        let _replication_factor = reader.i16()?;
        for _ in 0..reader.compact_length()?.unwrap_or_default() {
            let _key = reader.compact_string()?;
            let _value = reader.compact_nullable_string()?;
            // `readOnly`, `configSource` and `isSensitive`.
            reader.take(3)?;
            reader.skip_tagged_fields()?;
        }
        Ok::<_, ResponseError>(rejection(name, code, message))
    })?;
    Ok(results.into_iter().flatten().collect())
}

fn encode_create_partitions(totals: &[(&str, i32)]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(totals.len());
    for (name, total) in totals {
        // No assignments.
        body.compact_string(name).i32(*total).null().no_tagged_fields();
    }
    // `validateOnly`: no.
    body.i32(TIMEOUT_MS).i8(0).end_body()
}

fn decode_own_configs(reader: WireReader<'_>, requested: usize) -> Result<Vec<(String, ConfigValues)>, ResponseError> {
    let results = config_batches::check_all(config_requests::decode_describe(reader)?, requested)?;
    let mut found = Vec::new();
    for result in results {
        let own = result.configs.iter().filter(|config| config.is_of_resource);
        let values = own.filter_map(|config| Some((config.key.to_owned(), config.value?.to_owned())));
        found.push((result.name.to_owned(), values.collect()));
    }
    Ok(found)
}

fn decode_alter(reader: WireReader<'_>) -> Result<Rejections, ResponseError> {
    let results = config_requests::decode_alter(reader)?;
    Ok(results.iter().filter_map(|result| rejection(result.name, result.code.0, result.message)).collect())
}

fn rejection(name: &str, code: i16, message: Option<&str>) -> Option<(String, ResponseError)> {
    check_error_code(code, message).err().map(|error| (name.to_owned(), error))
}
