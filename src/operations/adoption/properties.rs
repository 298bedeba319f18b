//! The properties of the running nodes that no setting replaces. They go to `properties`, or to the new Secret.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use crate::cluster::{AUTHORIZER_KEY, PropertyGroups, STANDARD_AUTHORIZER};
use crate::kafka::{ConfigLineEffect, KafkaVersion};
use crate::operations::adoption::draft::AdoptionDraft;
use crate::operations::adoption::running::RunningNode;
use crate::{cluster, kafka};

#[derive(Default)]
pub(crate) struct AdoptedProperties<'a> {
    pub public: PropertyGroups<'a>,
    pub secret: PropertyGroups<'a>,
}

/// The folder in the new Secret with the files of `propertiesFolder`.
pub(crate) const PROPERTIES_FOLDER: &str = "properties";

/// Kafka's authorizer reads these, and its definitions lack them.
const AUTHORIZER_KEYS: [&str; 2] = ["allow.everyone.if.no.acl.found", "super.users"];

/// Kafka's defaults where kraftlet has higher ones. Those would reject writes that succeed now.
const KEPT_DEFAULTS: [(&str, &str); 2] = [("default.replication.factor", "1"), (kafka::MIN_INSYNC_REPLICAS, "1")];

pub(crate) fn derive<'a>(draft: &mut AdoptionDraft<'a>, version: KafkaVersion) -> AdoptedProperties<'a> {
    let of_nodes: Vec<_> = draft.nodes.iter().map(|node| (*node, own_properties(node))).collect();
    let keys: BTreeSet<&str> = of_nodes.iter().flat_map(|(_, properties)| properties.keys().copied()).collect();
    let mut adopted = AdoptedProperties::default();
    for key in keys {
        let mut by_role: BTreeMap<&'static str, (&RunningNode, Option<&str>)> = BTreeMap::new();
        let mut difference = None;
        for (node, properties) in &of_nodes {
            let value = properties.get(key).copied();
            let (first, of_first) = *by_role.entry(node.files.node.roles.short_name()).or_insert((node, value));
            if of_first != value {
                difference.get_or_insert((&first.facts.name, &node.facts.name));
            }
        }
        if let Some((one, other)) = difference {
            draft.obstacles.push(format!(
                "{key} differs between {one} and {other}; the settings allow only one value for each role"
            ));
        }
        let is_common = by_role.values().map(|(_, value)| value).collect::<BTreeSet<_>>().len() == 1;
        for (role, (_, value)) in by_role {
            let Some(value) = value else { continue };
            let groups = if may_be_secret(key, value, version) { &mut adopted.secret } else { &mut adopted.public };
            groups.entry(if is_common { "all" } else { role }).or_default().insert(key, value);
        }
    }
    for (group, properties) in &adopted.secret {
        let lines = properties.iter().flat_map(|(key, value)| (kafka::render_property(key, value) + "\n").into_bytes());
        draft.secret_files.insert(format!("{PROPERTIES_FOLDER}/{group}.properties"), Zeroizing::new(lines.collect()));
    }
    adopted
}

/// Whether a value must not be shown. The name of a plug-in's property does not tell, so all of them count.
pub(crate) fn may_be_secret(key: &str, value: &str, version: KafkaVersion) -> bool {
    // Kafka reads these before any other value, and kraftlet adds its own provider to them.
    if key == "config.providers" || (key.starts_with("config.providers.") && key.ends_with(".class")) {
        return false;
    }
    let is_of_kafka = match kafka::config_line_effect(version, key, value) {
        ConfigLineEffect::Removed { .. } | ConfigLineEffect::NeedsRelease(_) => true,
        _ => {
            kafka::config_key(version, key).is_some_and(|defined| defined.value_type != "password")
                || AUTHORIZER_KEYS.contains(&key)
        }
    };
    let has_login_in_url = value.contains("://") && value.contains('@');
    cluster::is_secret(key) || key.ends_with(".key") || !is_of_kafka || has_login_in_url
}

/// Whether a key configures the keystore or the truststore of a listener.
pub(crate) fn is_store_key(key: &str) -> bool {
    let key = without_listener(key);
    key == "ssl.key.password" || key.starts_with("ssl.keystore.") || key.starts_with("ssl.truststore.")
}

pub(crate) fn without_listener(key: &str) -> &str {
    key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.')).map_or(key, |(_, key)| key)
}

/// Whether another setting has the value of a key.
pub(crate) fn is_replaced(key: &str) -> bool {
    // No setting names another engine, so the settings must refuse it.
    let own_key = without_listener(key);
    let is_of_engine = own_key == "ssl.engine.factory.class" || own_key.starts_with("kraftlet.");
    (cluster::origin_of_value(key).is_some() && !is_of_engine) || [AUTHORIZER_KEY, "broker.rack"].contains(&key)
}

fn own_properties(node: &RunningNode) -> BTreeMap<&str, &str> {
    let is_plug_in =
        |key: &str, class: &str| key == AUTHORIZER_KEY && !["", STANDARD_AUTHORIZER].contains(&class.trim());
    let kept = node.properties().pairs().filter(|(key, value)| !is_replaced(key) || is_plug_in(key, value));
    let kept = kept.filter(|(key, value)| !cluster::is_from_service_link(key, value));
    KEPT_DEFAULTS.into_iter().chain(kept).collect()
}
