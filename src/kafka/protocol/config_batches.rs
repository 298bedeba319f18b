//! Takes several keys of many topics or brokers from the responses of [`config_requests`].
//!
//! A broker builds the whole configuration of a topic for each request that names it, whatever the number of keys
//! (`ConfigHelper.describeConfigs`). And the controller commits each request by itself.

use std::collections::BTreeMap;

use crate::base::reporting::named;
use crate::kafka::protocol::config_requests;
use crate::kafka::protocol::config_requests::ResourceResult;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::wire::WireReader;

/// The effective values of one topic or broker, by key. A key without a value is left out.
pub type ConfigValues = BTreeMap<String, String>;

/// The replicas of a topic that are throttled while they are not in sync, and the rates of a broker (KIP-73).
pub const THROTTLED_REPLICAS_KEYS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
pub const THROTTLE_RATE_KEYS: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

/// A response has up to 400 bytes for each, and the lists of throttled replicas.
pub(crate) const MAX_RESOURCES_PER_REQUEST: usize = 500;

/// The name and the values of each of the `requested` resources. Omits topics that no longer exist.
pub fn decode_config_values(
    reader: WireReader<'_>,
    requested: usize,
) -> Result<Vec<(String, ConfigValues)>, ResponseError> {
    let mut found = Vec::new();
    for result in check_all(config_requests::decode_describe(reader)?, requested)? {
        let values = result.configs.iter().filter_map(|config| Some((config.key.to_owned(), config.value?.to_owned())));
        found.push((result.name.to_owned(), values.collect()));
    }
    Ok(found)
}

/// Returns the first error. The other updates are applied nevertheless. A topic that no longer exists is no error.
pub(crate) fn decode_updates(reader: WireReader<'_>, requested: usize) -> Result<(), ResponseError> {
    check_all(config_requests::decode_alter(reader)?, requested).map(drop)
}

/// The results without those of deleted topics. An error names its resource.
pub(super) fn check_all(
    mut results: Vec<ResourceResult<'_>>,
    requested: usize,
) -> Result<Vec<ResourceResult<'_>>, ResponseError> {
    let count = results.len();
    results.retain(|result| !result.is_deleted_topic());
    if let Some(failed) = results.iter().find(|result| result.code != ErrorCode::NONE) {
        let message = format!("{}: {}", failed.name, failed.message.unwrap_or_default());
        check_error_code(failed.code.0, Some(&if failed.is_topic() { named("a topic", message) } else { message }))?;
    }
    if count == requested { Ok(results) } else { Err(ResponseError::missing("each requested resource")) }
}

#[cfg(test)]
mod tests {

    use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};

    use kafka_protocol::messages::DescribeConfigsResponse;
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::*;

    #[test]
    fn only_a_deleted_topic_may_lack_its_values() {
        let text = StrBytes::from_static_str;
        let values = ConfigValues::from([("x".to_owned(), "1".to_owned())]);
        for (code, requested, want) in [
            (0, 1, Ok(vec![("a".to_owned(), values)])),
            (3, 1, Ok(vec![])),
            (29, 1, Err("the response is TOPIC_AUTHORIZATION_FAILED, error 29 (a topic (a: no))")),
            (0, 2, Err("the response does not contain each requested resource")),
        ] {
            let config = |key, value| DescribeConfigsResourceResult::default().with_name(text(key)).with_value(value);
            let result = DescribeConfigsResult::default()
                .with_error_code(code)
                .with_error_message(Some(text("no")))
                .with_resource_type(2)
                .with_resource_name(text("a"))
                .with_configs(vec![config("x", Some(text("1"))), config("y", None)]);
            let mut bytes = Vec::new();
            DescribeConfigsResponse::default().with_results(vec![result]).encode(&mut bytes, 4).unwrap();
            let found = decode_config_values(WireReader::new(&bytes), requested);
            assert_eq!(found.map_err(|error| error.to_string()), want.map_err(str::to_owned));
        }
    }
}
