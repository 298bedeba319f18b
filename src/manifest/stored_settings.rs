//! The settings in a ConfigMap.

use std::sync::Arc;

use serde_json::Value;

use crate::base::Reason;
use crate::cluster;
use crate::cluster::Cluster;
use crate::kubernetes::{REVISION_ANNOTATION, SETTINGS_KEY, annotation, object_name, text};
use crate::manifest::refusal::InjectionRefusal;

/// The settings in a ConfigMap, or why no pod can use them.
pub type SettingsResult = Result<Arc<Cluster>, InjectionRefusal>;

/// The refusal if a ConfigMap does not exist. `namespace` is empty if it is unknown, as in manifests.
pub fn settings_missing(namespace: &str, name: &str) -> InjectionRefusal {
    let place = if namespace.is_empty() { String::new() } else { format!(" in namespace {namespace}") };
    let message = format!("there is no ConfigMap {name}{place} with the settings under the key {SETTINGS_KEY}");
    InjectionRefusal::new(Reason::SettingsMissing, message)
}

pub fn settings_text(config_map: &Value) -> Option<&str> {
    config_map.get("data").and_then(|data| text(data, SETTINGS_KEY))
}

/// The settings as they are written, without defaults.
pub fn settings_value(config_map: &Value) -> Option<Value> {
    Some(cluster::parse_settings_tree(settings_text(config_map)?.as_bytes()).ok()?.value())
}

pub fn parse_settings(config_map: &Value) -> SettingsResult {
    let name = object_name(config_map);
    let Some(yaml) = settings_text(config_map) else {
        let message = format!("ConfigMap {name} has no key {SETTINGS_KEY}: put the settings under that key");
        return Err(InjectionRefusal::new(Reason::SettingsMissing, message));
    };
    // The text of the settings is not in the message, because it may contain a password.
    let parsed = cluster::parse_settings(&format!("ConfigMap {name}, {SETTINGS_KEY}"), yaml.as_bytes()).map(Arc::new);
    parsed.map_err(|error| {
        if annotation(config_map, REVISION_ANNOTATION).is_some()
            && let Ok(root) = cluster::parse_settings_tree(yaml.as_bytes())
        {
            return InjectionRefusal::new(
                Reason::SettingsInvalid,
                format!("ConfigMap {name}, {}", error.with_keys(&root)),
            );
        }
        InjectionRefusal::new(Reason::SettingsInvalid, error.without_snippets())
    })
}
