//! A node's `server.properties`, with Kafka's rules for lookup: values are trimmed, and a listener's own key comes
//! before the general one.

use std::collections::BTreeMap;
use std::fmt;

use zeroize::Zeroizing;

use crate::base::{Reason, ReportedError};
use crate::kafka;

/// The properties of one file. Some hold passwords, so values are never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeProperties(BTreeMap<String, Zeroizing<String>>);

/// A listener's name in upper case (org.apache.kafka.common.network.ListenerName.normalised).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenerName(String);

/// A value that may contain a password or a key: never printed, wiped on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct PropertySecret(Zeroizing<String>);

impl NodeProperties {
    /// If a key is repeated, the last line counts.
    pub fn parse(bytes: &[u8]) -> Result<Self, ReportedError> {
        let pairs = kafka::parse_properties(bytes)?.into_iter();
        Ok(Self(pairs.map(|(key, value)| (key, Zeroizing::new(value))).collect()))
    }

    /// All keys with their values, which are not trimmed.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    pub fn set(&mut self, key: &str, value: Zeroizing<String>) {
        self.0.insert(key.to_owned(), value);
    }

    /// The trimmed value, as ConfigDef.parseType reads it; `None` if it is missing or empty.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// The value of `listener.name.<listener>.<key>`, or of `key` if the listener has no property of its own
    /// (AbstractConfig.valuesWithPrefixOverride). An empty property of the listener hides the general one.
    pub fn listener_value(&self, listener: &ListenerName, key: &str) -> Option<&str> {
        let own = listener.key(key);
        if self.0.contains_key(&own) { self.value(&own) } else { self.value(key) }
    }

    /// The trimmed elements of a comma-separated list; empty if the key is missing.
    pub fn list(&self, key: &str) -> Vec<&str> {
        let parts = self.value(key).unwrap_or_default().split(',');
        parts.map(str::trim).filter(|part| !part.is_empty()).collect()
    }
}

pub(crate) fn missing_property(key: &str) -> ReportedError {
    let message = format!("{key} is missing, expected the server.properties of a node in KRaft mode");
    ReportedError::new(Reason::NodePropertyMissing, message)
}

/// For a value that Kafka rejects too. It is cut to 80 characters, because it is untrusted input.
pub(crate) fn invalid_property(key: &str, value: &str, wanted: &str) -> ReportedError {
    let value: String = value.chars().take(80).collect();
    ReportedError::new(Reason::NodePropertyInvalid, format!("{key} is {value:?}, expected {wanted}"))
}

impl ListenerName {
    /// Accepts any case, as `listeners` and the lists of names do.
    pub fn new(name: &str) -> Self {
        Self(name.trim().to_uppercase())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// `listener.name.<name in lower case>.<key>` (ListenerName.configPrefix).
    pub fn key(&self, key: &str) -> String {
        format!("listener.name.{}.{key}", self.0.to_lowercase())
    }
}

impl PropertySecret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(Zeroizing::new(text.into()))
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for NodeProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{} properties>", self.0.len())
    }
}

impl fmt::Debug for PropertySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

impl fmt::Display for ListenerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties() -> NodeProperties {
        NodeProperties::parse(
            b"a=1\na = 2 \nempty=\nlist= x ,, y\n\
              ssl.client.auth=required\nlistener.name.own.ssl.client.auth=none\nlistener.name.hidden.ssl.client.auth=\n",
        )
        .unwrap()
    }

    #[test]
    fn last_line_counts_and_empty_values_are_none() {
        let properties = properties();
        assert_eq!(properties.value("a"), Some("2"));
        assert_eq!((properties.value("empty"), properties.value("absent")), (None, None));
        assert_eq!(properties.list("list"), ["x", "y"]);
        assert!(properties.list("empty").is_empty());
    }

    #[test]
    fn listener_properties_hide_general_ones() {
        let check = |listener, want| {
            assert_eq!(properties().listener_value(&ListenerName::new(listener), "ssl.client.auth"), want);
        };
        check("OWN", Some("none"));
        check("own", Some("none"));
        check("OTHER", Some("required"));
        check("HIDDEN", None);
    }

    #[test]
    fn key_of_a_listener_has_its_name_in_lower_case() {
        let listener = ListenerName::new("INTERNAL");
        assert_eq!(listener.key("ssl.keystore.location"), "listener.name.internal.ssl.keystore.location");
    }

    #[test]
    fn values_are_never_printed() {
        assert_eq!(format!("{:?}", properties()), "<6 properties>");
        assert_eq!(format!("{:?}", PropertySecret::new("hunter2")), "<redacted>");
    }
}
