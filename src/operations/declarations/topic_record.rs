//! The record of a topic: its id, and for each key the last declared value that an agent has handled.
//!
//! A topic takes no config that Kafka does not define. So the record is a subscription to client metrics (KIP-714) that
//! matches no client. Its one "metric" is `id=<topic id>&<key>=<value>&…`. A used
//! approval is the key `approval.<id>` with its expiry date. `left.<key>` marks a value that is held back: without it, an agent of
//! 0.10.0 would apply that value after a rollback.

use crate::kafka::{ConfigResource, ConfigUpdate, ConfigValues, Uuid};

/// The config of the subscription that has the record.
pub(super) const RECORD_KEY: &str = "metrics";

const MATCH_KEY: &str = "match";

/// It has the version of the format.
const NAME_PREFIX: &str = "kraftlet-v1-";

const ID: &str = "id";

pub(super) const HELD_PREFIX: &str = "left.";
pub(super) const APPROVAL_PREFIX: &str = "approval.";

pub(super) fn record_name(topic: &str) -> String {
    format!("{NAME_PREFIX}{topic}")
}

/// `None` for a subscription that is no record.
pub(super) fn recorded_topic(name: &str) -> Option<&str> {
    name.strip_prefix(NAME_PREFIX)
}

/// Empty if the record is about an earlier topic with the same name.
pub(super) fn parse_record(subscription: &ConfigValues, topic_id: Uuid) -> ConfigValues {
    let text = subscription.get(RECORD_KEY).map(String::as_bytes).unwrap_or_default();
    let mut values = ConfigValues::from_iter(form_urlencoded::parse(text).into_owned());
    if values.remove(ID) == Some(topic_id.to_string()) { values } else { ConfigValues::new() }
}

/// `name` is from [`record_name`].
pub(super) fn record_update<'a>(name: &'a str, topic_id: Uuid, values: &ConfigValues) -> ConfigUpdate<'a> {
    let mut text = form_urlencoded::Serializer::new(String::new());
    text.append_pair(ID, &topic_id.to_string()).extend_pairs(values);
    let values = vec![(RECORD_KEY, Some(text.finish())), (MATCH_KEY, Some("client_id=kraftlet-no-client".to_owned()))];
    ConfigUpdate { resource: ConfigResource::ClientMetrics(name), values }
}

/// Kafka deletes a subscription with its last config.
pub(super) fn record_deletion(name: &str) -> ConfigUpdate<'_> {
    ConfigUpdate { resource: ConfigResource::ClientMetrics(name), values: vec![(RECORD_KEY, None), (MATCH_KEY, None)] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_keeps_its_format_and_belongs_to_one_topic() {
        let stored = "id=AQEBAQEBAQEBAQEBAQEBAQ&cleanup.policy=compact%2Cdelete&retention.ms=-1";
        let values = [("cleanup.policy", "compact,delete"), ("retention.ms", "-1")];
        let values = ConfigValues::from(values.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let id = Uuid([1; 16]);

        assert_eq!(record_name("orders"), "kraftlet-v1-orders");
        assert_eq!(record_update("", id, &values).values[0], ("metrics", Some(stored.to_owned())));
        let subscription = ConfigValues::from([("metrics".to_owned(), stored.to_owned())]);
        assert_eq!(parse_record(&subscription, id), values);
        assert_eq!(parse_record(&subscription, Uuid([2; 16])), ConfigValues::new());
    }
}
