//! The keys of server.properties that kraftlet sets itself.
//!
//! They define the identity of a node, or must agree with other files that kraftlet writes. A `node.id` that differs
//! from the one on the disk, or a listener with another certificate than the one that is watched, would only fail
//! much later. The message names the setting to use instead.

pub const AUTHORIZER_KEY: &str = "authorizer.class.name";

pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The last words of parameters of config providers that tell where secrets are, or how they are read.
const PROVIDER_OPTIONS: [&str; 11] =
    ["class", "dir", "file", "location", "ms", "name", "path", "paths", "prefix", "provider", "region"];

/// The message for a key that users cannot set; `None` if they can.
pub(crate) fn key_rejection(key: &str) -> Option<String> {
    // The name of a variable, and so its key, may have megabytes.
    let shown = || key.chars().take(200).collect::<String>();
    if key.is_empty() || key.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Some(format!("{:?} is not a valid key, expected a name without spaces", shown()));
    }
    if key == "control.plane.listener.name" {
        return Some(format!("`{key}` is not supported in KRaft mode"));
    }
    if let Some(origin) = origin_of_value(key) {
        return Some(format!("`{}` cannot be set here; its value comes from {origin}", shown()));
    }
    // AbstractConfig.resolveConfigVariables creates the providers before it resolves any value.
    let why = "a config provider cannot supply the settings of another";
    (key.starts_with("config.providers.") && is_secret(key))
        .then(|| format!("`{}` would be a secret in plain text in server.properties: {why}", shown()))
}

/// What kraftlet derives the value of a key from; `None` if users can set the key.
pub(crate) fn origin_of_value(key: &str) -> Option<&'static str> {
    let unprefixed = match key.strip_prefix("listener.name.") {
        Some(rest) => rest.split_once('.').map_or("", |(_, key)| key),
        None => key,
    };
    Some(match key {
        "process.roles" => "`pools[].roles`",
        "node.id" | "broker.id" => "`pools[].nodeIds` and the pod's ordinal",
        "controller.quorum.voters" | "controller.quorum.bootstrap.servers" => "`pools` and `quorum`",
        "listeners"
        | "advertised.listeners"
        | "listener.security.protocol.map"
        | "controller.listener.names"
        | "inter.broker.listener.name"
        | "security.inter.broker.protocol" => "`listeners` in the settings",
        "sasl.mechanism.inter.broker.protocol" | "sasl.mechanism.controller.protocol" => "`listeners[].saslMechanisms`",
        "log.dir" | "log.dirs" | "metadata.log.dir" => "`storage`",
        "super.users" => "`superUsers`",
        "cluster.id" => "`clusterId`",
        _ => match unprefixed {
            "sasl.enabled.mechanisms" => "`listeners[].saslMechanisms`",
            "ssl.client.auth" => "`listeners[].clientAuth`",
            "ssl.engine.factory.class" => "`reload`",
            "ssl.key.password" => "`certificates`",
            key if key.starts_with("ssl.keystore.") || key.starts_with("ssl.truststore.") => "`certificates`",
            key if key.starts_with("kraftlet.") => "kraftlet itself",
            _ => return None,
        },
    })
}

/// Whether a value is a secret: keys of type PASSWORD in Kafka's ConfigDefs, and similar keys of plug-ins.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    // Users choose the name of a config provider, such as `secrets`.
    if key.starts_with("config.providers.")
        && key.rsplit('.').next().is_some_and(|last| PROVIDER_OPTIONS.contains(&last))
    {
        return false;
    }
    ["password", "secret", "passphrase", "credential"].iter().any(|word| key.contains(word))
        || ["sasl.jaas.config", "master.key", "private.key", "account.key", "connection.string", "token"].iter().any(|end| key.ends_with(end))
        // Kafka ignores a misspelt key, but its value is a real password.
        || key.split('.').any(|word| word.len() <= 10 && strsim::osa_distance(word, "password") <= 2)
}

/// Whether the key is that of a secret, and the value is more than a JAAS line without options.
pub(crate) fn may_have_password(key: &str, value: &str) -> bool {
    let has_no_options = value.ends_with("LoginModule required;") && !value.contains('=');
    is_secret(key) && !value.is_empty() && !has_no_options
}

/// The name of the config provider whose class this key sets.
pub(crate) fn provider_of(key: &str) -> Option<&str> {
    key.strip_prefix("config.providers.")?.strip_suffix(".class")
}

/// The config provider of each variable `${<provider>:…}` in a value (ConfigTransformer).
pub(crate) fn providers_in(value: &str) -> impl Iterator<Item = &str> {
    references_in(value).map(|(provider, _)| provider)
}

/// The provider and the `path:key` of each reference.
pub(crate) fn references_in(value: &str) -> impl Iterator<Item = (&str, &str)> {
    value.split("${").skip(1).filter_map(|rest| rest.split_once('}')?.0.split_once(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_set_by_kraftlet_are_rejected() {
        for key in [
            "node.id",
            "log.dirs",
            "ssl.keystore.location",
            "listener.name.client.ssl.truststore.type",
            "listener.name.client.ssl.engine.factory.class",
            "listener.name.client.kraftlet.log.dir",
        ] {
            assert!(origin_of_value(key).is_some(), "{key}");
        }
        for key in [
            "",
            " node.id",
            "a b",
            "config.providers.vault.param.password",
            "config.providers.secrets.param.key",
            "config.providers.a.param.credentials.url",
        ] {
            assert!(key_rejection(key).is_some(), "{key}");
        }
        assert!(key_rejection(&"\x7f".repeat(1_000_000)).unwrap().len() < 2000);
        assert!(key_rejection(&format!("ssl.keystore.{}", "x".repeat(1_000_000))).unwrap().len() < 2000);
        for key in ["num.partitions", "ssl.cipher.suites", "listener.name.client.ssl.cipher.suites", "listener.name."] {
            assert_eq!(key_rejection(key), None, "{key}");
        }
        for (key, want) in [
            ("node.id", "`node.id` cannot be set here; its value comes from `pools[].nodeIds` and the pod's ordinal"),
            ("listeners", "`listeners` cannot be set here; its value comes from `listeners` in the settings"),
            ("control.plane.listener.name", "`control.plane.listener.name` is not supported in KRaft mode"),
            (
                "config.providers.vault.param.token",
                "`config.providers.vault.param.token` would be a secret in plain text in server.properties: a config \
                 provider cannot supply the settings of another",
            ),
        ] {
            assert_eq!(key_rejection(key).unwrap(), want);
        }
    }

    #[test]
    fn secrets_are_recognized_by_their_keys() {
        for key in [
            "listener.name.client.plain.sasl.jaas.config",
            "delegation.token.secret.key",
            "delegation.token.master.key",
            "some.plugin.PASSWORD",
            "rsm.config.storage.azure.account.key",
            "rsm.config.storage.azure.connection.string",
        ] {
            assert!(is_secret(key), "{key}");
        }
        for key in [
            "sasl.enabled.mechanisms",
            "config.providers.secrets.class",
            "config.providers.secrets.param.region",
            "config.providers.vault.param.password.file",
        ] {
            assert!(!is_secret(key), "{key}");
        }
    }
}
