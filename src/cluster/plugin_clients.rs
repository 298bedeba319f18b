//! The Kafka clients that plug-ins create inside a node, such as those of tiered storage and of metrics reporters.
//!
//! Each takes its configuration from the keys with its prefix, and reads its stores once. The consumer of tiered
//! storage ends for good after a failed handshake (ConsumerTask). Its clients are Kafka's own, so they get the engine.
//! Other plug-ins may have a relocated copy of the client, which rejects the engine's class. They are only reported.

use std::path::Path;

use crate::cluster::derived_properties::{RenderContext, store_lines};
use crate::cluster::listener_settings::ClientAuth;
use crate::cluster::model::Cluster;
use crate::cluster::principal_mapping::LISTENER_KEY;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::settings::ReloadSetting;
use crate::cluster::ssl_engine::ENGINE_CLASS;

/// The clients of one prefix that use stores of kraftlet, and have no engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreloadedClient<'a> {
    pub prefix: &'a str,
    pub certificate: &'a str,
    /// Otherwise only its truststore is from kraftlet.
    pub has_keystore: bool,
}

pub(crate) const ENGINE_KEY: &str = "ssl.engine.factory.class";

const TOPIC_BASED_MANAGER: &str =
    "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager";

/// The defaults for the clients of `__remote_log_metadata` (KIP-405). `user_lines` have increasing precedence.
pub(super) fn tiered_storage_lines(
    cluster: &Cluster,
    context: &RenderContext<'_>,
    user_lines: &[PropertyLine],
) -> Vec<PropertyLine> {
    let is_enabled =
        value(user_lines, "remote.log.storage.system.enable").is_some_and(|on| on.eq_ignore_ascii_case("true"));
    let manager = value(user_lines, "remote.log.metadata.manager.class.name").unwrap_or(TOPIC_BASED_MANAGER);
    if !context.node.pool.roles.is_broker() || !is_enabled || manager != TOPIC_BASED_MANAGER {
        return Vec::new();
    }
    let of_manager = value(user_lines, "remote.log.metadata.manager.impl.prefix").unwrap_or("rlmm.config.");
    let of_clients = format!("{of_manager}remote.log.metadata.");
    let mut lines = Vec::from_iter(default_listener(cluster, user_lines, &of_clients));
    let with_listener = [lines.as_slice(), user_lines].concat();
    lines.extend(default_stores(cluster, context, &with_listener, &of_clients).unwrap_or_default());
    if cluster.reload == ReloadSetting::Engine {
        let all = [lines.as_slice(), user_lines].concat();
        for client in unreloaded_clients(&all, context.run_folder) {
            if client.prefix.starts_with(&of_clients) {
                let key = format!("{}{ENGINE_KEY}", client.prefix);
                lines.push(PropertyLine::new(key, ENGINE_CLASS, PropertyOrigin::Default));
            }
        }
    }
    lines
}

pub fn unreloaded_clients<'a>(lines: &'a [PropertyLine], run_folder: &Path) -> Vec<UnreloadedClient<'a>> {
    let stores_folder = run_folder.join("tls");
    let mut clients: Vec<UnreloadedClient<'a>> = Vec::new();
    for (key, has_keystore) in [("ssl.keystore.location", true), ("ssl.truststore.location", false)] {
        for line in lines.iter().filter(|line| !line.key.starts_with("listener.name.")) {
            let Some(prefix) = line.key.strip_suffix(key) else { continue };
            let Ok(store) = Path::new(line.value.trim()).strip_prefix(&stores_folder) else { continue };
            let Some(certificate) = store.parent().and_then(Path::to_str) else { continue };
            let has_engine = value(lines, &format!("{prefix}{ENGINE_KEY}")) == Some(ENGINE_CLASS);
            if !has_engine && clients.iter().all(|known| known.prefix != prefix) {
                clients.push(UnreloadedClient { prefix, certificate, has_keystore });
            }
        }
    }
    clients
}

/// The listener for brokers, if the clients would have no address (`RemoteLogManager.configureRLMM`).
fn default_listener(cluster: &Cluster, user_lines: &[PropertyLine], of_clients: &str) -> Option<PropertyLine> {
    let mut keys = user_lines.iter().map(|line| line.key.as_str());
    if keys.any(|key| key == LISTENER_KEY || (key.starts_with(of_clients) && key.ends_with(".bootstrap.servers"))) {
        return None;
    }
    let listener = cluster.listeners.iter().find(|listener| listener.is_for_brokers())?;
    Some(PropertyLine::new(LISTENER_KEY, &listener.name, PropertyOrigin::Default))
}

/// The stores of the listener that the clients connect to, if they cannot connect without them and users have
/// configured no connection of their own.
fn default_stores(
    cluster: &Cluster,
    context: &RenderContext<'_>,
    user_lines: &[PropertyLine],
    of_clients: &str,
) -> Option<Vec<PropertyLine>> {
    let name = value(user_lines, LISTENER_KEY)?;
    let listener = cluster.listeners_of(context.node).find(|listener| listener.name.eq_ignore_ascii_case(name))?;
    let mut keys = user_lines.iter().filter_map(|line| line.key.strip_prefix(of_clients));
    let has_own_connection = keys
        .any(|key| [".ssl.keystore.", ".ssl.truststore.", ".bootstrap.servers"].iter().any(|part| key.contains(part)));
    if has_own_connection || listener.client_auth != ClientAuth::Required {
        return None;
    }
    let lines = store_lines(context, cluster.certificate(listener)?, &format!("{of_clients}common.client."));
    Some(lines.into_iter().map(|line| PropertyLine { origin: PropertyOrigin::Default, ..line }).collect())
}

fn value<'a>(lines: &'a [PropertyLine], key: &str) -> Option<&'a str> {
    lines.iter().rfind(|line| line.key == key).map(|line| line.value.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_with_kraftlets_stores_and_no_engine_are_found() {
        let lines = [
            ("listener.name.a.ssl.keystore.location", "/run/tls/node/keystore.pem"),
            ("both.ssl.truststore.location", "/run/tls/node/truststore.pem"),
            ("both.ssl.keystore.location", "/run/tls/node/keystore.pem"),
            ("trust.ssl.truststore.location", "/run/tls/other/truststore.pem"),
            ("own.ssl.keystore.location", "/etc/own/keystore.pem"),
            ("engine.ssl.keystore.location", "/run/tls/node/keystore.pem"),
            ("engine.ssl.engine.factory.class", ENGINE_CLASS),
        ];
        let lines = lines.map(|(key, value)| PropertyLine::new(key, value, PropertyOrigin::Default));
        let want = [
            UnreloadedClient { prefix: "both.", certificate: "node", has_keystore: true },
            UnreloadedClient { prefix: "trust.", certificate: "other", has_keystore: false },
        ];
        assert_eq!(unreloaded_clients(&lines, Path::new("/run")), want);
    }
}
