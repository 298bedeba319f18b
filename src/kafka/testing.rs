//! Responses of Kafka for tests.

use crate::kafka::protocol::config_requests::{ConfigSource, ConfigSynonym};
use crate::kafka::protocol::node_configs::NodeConfig;

/// Each synonym is `key=value`, `=value` for the key itself, or a key alone if its value is hidden.
pub(crate) fn config(key: &str, synonyms: &[(ConfigSource, &str)]) -> NodeConfig {
    let synonyms = synonyms.iter().map(|(source, text)| {
        let (name, value) = text.split_once('=').map_or((*text, None), |(name, value)| (name, Some(value)));
        let name = if name.is_empty() { key } else { name };
        ConfigSynonym { key: name.to_owned(), value: value.map(str::to_owned), source: *source }
    });
    let synonyms = Vec::from_iter(synonyms);
    NodeConfig { key: key.to_owned(), value: synonyms.first().and_then(|first| first.value.clone()), synonyms }
}
