//! Resolves the references of config providers as Kafka will, as far as this container can see their sources.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use zeroize::Zeroizing;

use crate::cluster::{PropertyLine, ServerProperties};
use crate::kubernetes::{COMMAND_COPY_VARIABLE, COPY_PREFIX};
use crate::{cluster, kafka};

pub(super) struct ReferenceResolver<'a> {
    pub properties: &'a BTreeMap<&'a str, &'a str>,
    /// That of this container.
    pub environment: &'a BTreeMap<String, String>,
    /// Whether it has all variables of Kafka's container, or copies of them.
    pub has_all_variables: bool,
}

pub(super) enum ReferenceTarget {
    Value(Zeroizing<String>),
    Missing,
    /// Kafka's container may have other mounts, variables and permissions.
    Unknown,
}

/// Empties each expected issuer that refers to an empty text, so that the rules for tokens see it. Kafka then checks no
/// issuer (`ConfigurationUtils.validateString`).
pub(super) fn resolve_empty_issuers(lines: &mut [PropertyLine], environment: &BTreeMap<String, String>) {
    let properties = ServerProperties::of_user(lines.to_vec());
    let resolver = ReferenceResolver { properties: &properties.values(), environment, has_all_variables: true };
    for line in lines.iter_mut().filter(|line| line.key.ends_with("sasl.oauthbearer.expected.issuer")) {
        if resolver.resolved(&line.value).is_some_and(|issuer| issuer.trim().is_empty()) {
            line.value.clear();
        }
    }
}

impl ReferenceResolver<'_> {
    /// `None` unless each reference has a value.
    pub(super) fn resolved(&self, value: &str) -> Option<String> {
        let mut text = value.to_owned();
        for (provider, place) in cluster::references_in(value) {
            let ReferenceTarget::Value(found) = self.resolve(provider, place) else { return None };
            text = text.replace(&format!("${{{provider}:{place}}}"), &found);
        }
        Some(text)
    }

    /// `place` is `key` or `path:key`.
    pub(super) fn resolve(&self, provider: &str, place: &str) -> ReferenceTarget {
        let class = self.properties.get(format!("config.providers.{provider}.class").as_str());
        let (path, key) = place.split_once(':').unwrap_or(("", place));
        let found = match class.map(|class| class.trim()) {
            Some("org.apache.kafka.common.config.provider.DirectoryConfigProvider") => in_folder(Path::new(path), key),
            Some("org.apache.kafka.common.config.provider.FileConfigProvider") => in_file(Path::new(path), key),
            Some(
                "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
                | "io.strimzi.kafka.EnvVarConfigProvider",
            ) => self.in_variables(key),
            Some(_) | None => None,
        };
        found.unwrap_or(ReferenceTarget::Unknown)
    }

    /// A command of the user may set or change any variable.
    fn in_variables(&self, name: &str) -> Option<ReferenceTarget> {
        let value = self.environment.get(&format!("{COPY_PREFIX}{name}")).or(self.environment.get(name));
        let is_known = self.has_all_variables && !self.environment.contains_key(COMMAND_COPY_VARIABLE);
        is_known.then(|| ReferenceTarget::of(value.cloned()))
    }
}

impl ReferenceTarget {
    fn of(value: Option<String>) -> Self {
        value.map_or(Self::Missing, |value| Self::Value(Zeroizing::new(value)))
    }
}

fn in_folder(folder: &Path, key: &str) -> Option<ReferenceTarget> {
    let file = folder.join(key);
    if file.try_exists().ok()? {
        return Some(ReferenceTarget::of(Some(String::from_utf8_lossy(&cluster::read_file(&file).ok()?).into_owned())));
    }

    // If its files are mounted one by one (`subPath`), Kafka may have more of them.
    let device = folder.metadata().ok()?.dev();
    let mut entries = fs::read_dir(folder).ok()?.flatten();
    entries.all(|entry| entry.metadata().is_ok_and(|file| file.dev() == device)).then_some(ReferenceTarget::Missing)
}

fn in_file(file: &Path, key: &str) -> Option<ReferenceTarget> {
    let pairs = kafka::parse_properties(&cluster::read_file(file).ok()?).ok()?;
    Some(ReferenceTarget::of(pairs.into_iter().rfind(|(found, _)| found == key).map(|(_, value)| value)))
}
