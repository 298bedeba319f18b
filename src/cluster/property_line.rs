//! A line of a properties file, the origin of its value, and the differences between two files.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_keys;
use crate::kafka;
use crate::kafka::MIN_INSYNC_REPLICAS;

#[derive(Clone, PartialEq, Eq)]
pub struct PropertyLine {
    pub key: String,
    /// The value as Kafka parses it, without escapes.
    pub value: String,
    pub origin: PropertyOrigin,
}

/// Where a value comes from. A later variant overrides an earlier one, and nothing overrides `Derived`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum PropertyOrigin {
    Default,
    /// `properties` of the settings: `all`, or a role.
    Settings(&'static str),
    File(String),
    /// The name of an environment variable.
    Environment(String),
    /// Calculated from the settings and the pod. These keys cannot be overridden.
    Derived,
}

/// A key with different values in two files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PropertyDifference {
    pub key: String,
    /// The value in the existing file; `None` if the key is added.
    pub before: Option<String>,
    /// The value in the new file; `None` if the key is removed.
    pub after: Option<String>,
}

/// The sections of `properties`, and the names of the properties files.
pub(super) const GROUPS: [&str; 4] = ["all", "broker", "controller", "combined"];

impl PropertyLine {
    pub fn new(key: impl Into<String>, value: impl Into<String>, origin: PropertyOrigin) -> Self {
        Self { key: key.into(), value: value.into(), origin }
    }

    /// The line as it is written in the file, without its line break.
    pub fn render(&self) -> String {
        kafka::render_property(&self.key, &self.value)
    }

    /// As in the settings, for a message. Not for secrets.
    pub(crate) fn quoted(&self) -> String {
        format!("`{}: {:.120}`", self.key, if self.value.is_empty() { "\"\"" } else { &self.value })
    }

    /// Whether a node with these roles gets the line.
    pub(crate) fn is_for(&self, roles: ProcessRoles) -> bool {
        applies(self.origin.group(), &self.key, roles)
    }
}

/// Whether a key of the group `all`, or of that of a role, is for a node with these roles.
pub(super) fn applies(group: &str, key: &str, roles: ProcessRoles) -> bool {
    // Since 4.1 the active controller stores its own value for all brokers, at the first start (KIP-966).
    let is_for_brokers = roles == ProcessRoles::Controller && group == "broker" && key == MIN_INSYNC_REPLICAS;
    group == "all" || group == roles.short_name() || is_for_brokers
}

impl PropertyOrigin {
    /// `all`, or the role whose section or file this is.
    pub(crate) fn group(&self) -> &str {
        match self {
            Self::Settings(group) => group,
            Self::File(path) => Path::new(path).file_stem().and_then(|stem| stem.to_str()).unwrap_or_default(),
            Self::Default | Self::Derived | Self::Environment(_) => "all",
        }
    }

    /// The name in `--output json`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Settings(_) => "settings",
            Self::File(_) => "file",
            Self::Environment(_) => "env",
            Self::Derived => "derived",
        }
    }
}

/// The differences, sorted by key, without secrets. The order of the lines has no effect on Kafka, and the last value
/// of a duplicate key counts.
pub fn property_differences(before: &[(String, String)], after: &[(String, String)]) -> Vec<PropertyDifference> {
    let mut values: BTreeMap<&String, (Option<&String>, Option<&String>)> = BTreeMap::new();
    for (key, value) in before {
        values.entry(key).or_default().0 = Some(value);
    }
    for (key, value) in after {
        values.entry(key).or_default().1 = Some(value);
    }
    let providers = Vec::from_iter(values.keys().copied().filter_map(|key| property_keys::provider_of(key)));
    let changed = values.into_iter().filter(|(_, (before, after))| before != after);
    let differences = changed.map(|(key, (before, after))| {
        let shown = |value: &String| printable_value(key, value, &providers).to_owned();
        PropertyDifference { key: key.clone(), before: before.map(shown), after: after.map(shown) }
    });
    differences.collect()
}

/// The lines of a file, for a person. It can have plain passwords in a value with `${…}`.
pub fn without_passwords(lines: &[PropertyLine]) -> Vec<PropertyLine> {
    let providers = Vec::from_iter(lines.iter().filter_map(|line| property_keys::provider_of(&line.key)));
    let printable = |line: &PropertyLine| {
        PropertyLine::new(&line.key, printable_value(&line.key, &line.value, &providers), line.origin.clone())
    };
    lines.iter().map(printable).collect()
}

/// A secret is printed only if it is one reference to one of the `providers`. A password can look like any other one.
fn printable_value<'a>(key: &str, value: &'a str, providers: &[&str]) -> &'a str {
    let inner = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')).filter(|inner| !inner.contains('}'));
    let is_reference = inner.and_then(|inner| inner.split_once(':')).is_some_and(|(name, _)| providers.contains(&name));
    if property_keys::may_have_password(key, value) && !is_reference { "<redacted>" } else { value }
}

impl fmt::Display for PropertyOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default | Self::Derived => f.write_str(self.name()),
            Self::Settings(role) => write!(f, "settings properties.{role}"),
            Self::File(path) => write!(f, "file {path}"),
            Self::Environment(variable) => write!(f, "env {variable}"),
        }
    }
}

/// Secret values are redacted.
impl fmt::Debug for PropertyLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = if property_keys::is_secret(&self.key) { "<redacted>" } else { &self.value };
        write!(f, "{}={value} ({})", self.key, self.origin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_are_listed_without_secrets() {
        let pairs = |text: &str| -> Vec<(String, String)> {
            text.split(' ').map(|pair| pair.split_once('=').unwrap()).map(|(k, v)| (k.into(), v.into())).collect()
        };
        let found = property_differences(&pairs("a=1 b=2 b=3 x.password=old"), &pairs("b=3 c=4 x.password=new"));
        let shown: Vec<String> =
            found.iter().map(|one| format!("{} {:?} {:?}", one.key, one.before, one.after)).collect();
        assert_eq!(
            shown,
            [r#"a Some("1") None"#, r#"c None Some("4")"#, r#"x.password Some("<redacted>") Some("<redacted>")"#]
        );
    }
}
