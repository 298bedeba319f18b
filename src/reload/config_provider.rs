//! Resolves config provider references such as `${file:/etc/kafka/passwords.properties:keystore}` in a node's
//! properties, if they refer to files.
//!
//! Kafka resolves each value once (org.apache.kafka.common.config.ConfigTransformer, KIP-297). kraftlet's own
//! passwords are stored this way, too. Providers that read a Secret, a vault or the environment of Kafka's container
//! are not supported, because the agent has neither their permissions nor that environment.

use std::collections::BTreeMap;
use std::path::Path;

use zeroize::Zeroizing;

use crate::base::{HasReason, Reason, ReportedError};
use crate::certificates::ReadFile;
use crate::kafka;
use crate::reload::node_properties::NodeProperties;

/// Twenty listeners with six properties each.
const MAX_REFERENCES: usize = 128;

/// Resolves the references in passwords, keys and certificates, and returns an error for each that it cannot resolve.
/// Other values stay as they are: the agent prints them, and a referenced file may hold one of its own secrets.
pub(crate) fn resolve(properties: NodeProperties, read: &mut ReadFile<'_>) -> (NodeProperties, Vec<ReportedError>) {
    // The class of each provider that `config.providers` enables.
    let class = |name| Some((name, properties.value(&format!("config.providers.{name}.class"))?));
    let classes = properties.list("config.providers").into_iter().filter_map(class).collect();
    let mut resolver = ReferenceResolver { classes, remaining: MAX_REFERENCES, read };
    let mut unresolved = Vec::new();
    let mut resolved = properties.clone();
    for (key, value) in properties.pairs().filter(|(key, value)| is_secret_key(key) && value.contains("${")) {
        match resolver.resolve_value(key, value) {
            Ok(value) => resolved.set(key, value),
            Err(error) => unresolved.push(error),
        }
    }
    (resolved, unresolved)
}

/// The passwords of stores, and PEM text in place of a store (SslConfigs).
fn is_secret_key(key: &str) -> bool {
    [
        "ssl.keystore.password",
        "ssl.key.password",
        "ssl.truststore.password",
        "ssl.keystore.key",
        "ssl.keystore.certificate.chain",
        "ssl.truststore.certificates",
    ]
    .iter()
    .any(|one| key.strip_suffix(one).is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.')))
}

struct ReferenceResolver<'a, 'b> {
    classes: BTreeMap<&'a str, &'a str>,
    remaining: usize,
    read: &'a mut ReadFile<'b>,
}

impl ReferenceResolver<'_, '_> {
    fn resolve_value(&mut self, key: &str, value: &str) -> Result<Zeroizing<String>, ReportedError> {
        let mut done = Zeroizing::new(String::with_capacity(value.len()));
        let mut rest = value;
        while let Some((before, after)) = rest.split_once("${") {
            done.push_str(before);
            let reference = after.split_once('}').and_then(|(inside, behind)| {
                let (provider, place) = inside.split_once(':')?;
                Some((provider, *self.classes.get(provider)?, place, behind))
            });
            // Kafka leaves references to a provider that is not enabled as they are, too.
            let Some((provider, class, place, behind)) = reference else {
                done.push_str("${");
                rest = after;
                continue;
            };
            let text = self.resolve_reference(class, place).map_err(|error| {
                ReportedError::new(error.reason(), format!("{key} is read through config provider {provider}, {error}"))
            })?;
            done.push_str(&text);
            rest = behind;
        }
        done.push_str(rest);
        Ok(done)
    }

    /// `place` is `path:key`. The message of an error continues a sentence about the provider.
    fn resolve_reference(&mut self, class: &str, place: &str) -> Result<Zeroizing<String>, ReportedError> {
        let Some(remaining) = self.remaining.checked_sub(1) else {
            let message = format!("which exceeds the limit of {MAX_REFERENCES} references");
            return Err(ReportedError::new(Reason::ConfigProviderLimitExceeded, message));
        };
        self.remaining = remaining;
        let (path, name) = place.split_once(':').unwrap_or(("", place));
        let (path, is_properties) = match class.strip_prefix("org.apache.kafka.common.config.provider.") {
            Some("FileConfigProvider") => (Path::new(path).to_owned(), true),
            Some("DirectoryConfigProvider") => (Path::new(path).join(name), false),
            _ => {
                let wanted = "only FileConfigProvider and DirectoryConfigProvider are supported";
                return Err(ReportedError::new(
                    Reason::ConfigProviderUnsupported,
                    format!("which is {class}; {wanted}"),
                ));
            }
        };
        let file = format!("whose file {}", path.display());
        let bytes =
            (self.read)(&path).map_err(|error| ReportedError::new(error.reason(), format!("{file} {error}")))?;
        if !is_properties {
            return Ok(Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()));
        }
        let pairs = kafka::parse_properties(&bytes)
            .map_err(|error| ReportedError::new(error.reason(), format!("{file} is not a properties file: {error}")))?;
        let pairs = pairs.into_iter().map(|(key, value)| (key, Zeroizing::new(value)));
        let value = pairs.rev().find(|(key, _)| key == name).map(|(_, value)| value);
        value.ok_or_else(|| {
            let name: String = name.chars().take(80).collect();
            ReportedError::new(Reason::ConfigProviderKeyMissing, format!("{file} has no key {name:?}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::certificates::SmallFileError;

    fn resolved(lines: &str) -> (NodeProperties, Vec<String>) {
        let providers = "config.providers=file, dir,env,off\n\
                         config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
                         config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
                         config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";
        let properties = NodeProperties::parse(format!("{providers}{lines}").as_bytes()).unwrap();
        let mut read = |path: &Path| match path.to_str().unwrap() {
            "/p" => Ok(Zeroizing::new(b"a=hunter2\nb:c=x".to_vec())),
            "/d/word" => Ok(Zeroizing::new(b"swordfish".to_vec())),
            "/bad" => Ok(Zeroizing::new(b"a=\\u".to_vec())),
            _ => Err(SmallFileError::Missing),
        };
        let (properties, unresolved) = resolve(properties, &mut read);
        (properties, unresolved.iter().map(|one| format!("{}: {one}", one.reason().name())).collect())
    }

    fn check(value: &str, want: &str) {
        let (properties, unresolved) = resolved(&format!("ssl.keystore.password={value}"));
        assert_eq!((properties.value("ssl.keystore.password"), unresolved.len()), (Some(want), 0), "{value}");
    }

    fn refused(value: &str, want: &str) {
        let (properties, unresolved) = resolved(&format!("listener.name.x.ssl.key.password={value}"));
        assert_eq!(properties.value("listener.name.x.ssl.key.password"), Some(value));
        assert_eq!(unresolved, [want], "{value}");
    }

    #[test]
    fn references_are_replaced_by_the_value_in_the_file() {
        check("${file:/p:a}", "hunter2");
        check("x${file:/p:a}-${dir:/d:word}y", "xhunter2-swordfishy");
        check("plain", "plain");
    }

    #[test]
    fn other_text_and_other_properties_stay() {
        check("${CERTS_STORE_PASSWORD}", "${CERTS_STORE_PASSWORD}");
        check("${off:/p:a}", "${off:/p:a}");
        check("${file:/p:a", "${file:/p:a");
        let (properties, unresolved) = resolved("ssl.keystore.location=${dir:/d:word}");
        assert_eq!(
            (properties.value("ssl.keystore.location"), unresolved.len()),
            (Some("${dir:/d:word}"), 0),
            "printed values must not contain the agent's secrets"
        );
        let (properties, unresolved) = resolved("sasl.jaas.config=${env:X}");
        assert_eq!((properties.value("sasl.jaas.config"), unresolved.len()), (Some("${env:X}"), 0));
    }

    #[test]
    fn unsupported_references_are_reported() {
        let through = "listener.name.x.ssl.key.password is read through config provider";
        refused(
            "${env:X}",
            &format!(
                "ConfigProviderUnsupported: {through} env, which is \
                 org.apache.kafka.common.config.provider.EnvVarConfigProvider; only FileConfigProvider and \
                 DirectoryConfigProvider are supported"
            ),
        );
        refused("${file:/gone:a}", &format!("FileMissing: {through} file, whose file /gone is missing"));
        refused("${file:/p:z}", &format!("ConfigProviderKeyMissing: {through} file, whose file /p has no key \"z\""));
        refused("${dir:/d:gone}", &format!("FileMissing: {through} dir, whose file /d/gone is missing"));
        refused(
            "${file:/bad:a}",
            &format!(
                "PropertiesInvalid: {through} file, whose file /bad is not a properties file: line 1: \\u is not \
                 followed by four hexadecimal digits: write \\\\ for a backslash"
            ),
        );
    }

    #[test]
    fn number_of_references_is_limited() {
        let (_, unresolved) = resolved(&format!("ssl.key.password={}", "${file:/p:a}".repeat(129)));
        assert_eq!(
            unresolved,
            ["ConfigProviderLimitExceeded: ssl.key.password is read through config provider file, which exceeds the \
                limit of 128 references"]
        );
    }
}
