//! Keys beside the settings in their ConfigMap. kraftlet reads only those that its plugin writes.

use serde_json::Value;

use crate::base::reporting::quoted;
use crate::inject::agent_containers;
use crate::kubernetes::{SETTINGS_KEY, list, object_name, text};
use crate::state::StateRecord;

const MAX_NAMED_KEYS: usize = 4;

const ADVICE: &str = "properties belong under `properties` in the settings, or in a volume at their propertiesFolder";

/// A warning about the other keys, unless the pod has a volume of its own with this ConfigMap.
pub(crate) fn unused_keys_warning(config_map: &Value, pod: &Value) -> Option<String> {
    let name = object_name(config_map);
    let is_of_user = |volume: &&Value| !text(volume, "name").is_some_and(agent_containers::is_own_volume);
    let volumes = list(pod.get("spec"), "volumes").iter().filter(is_of_user);
    if volumes.flat_map(sources_of).any(|source| text(source, "name") == Some(name)) {
        return None;
    }
    let keys = named_keys(config_map, |key| StateRecord::ALL.iter().all(|record| record.name() != key))?;
    Some(format!("ConfigMap {name} has {keys}, but only {SETTINGS_KEY} is read; {ADVICE}"))
}

/// The same if the pods are not known. It is only about the names that kraftlet reads in `propertiesFolder`.
pub(crate) fn property_files_warning(config_map: &Value) -> Option<String> {
    let is_property_file =
        |key: &str| matches!(key.strip_suffix(".properties"), Some("all" | "broker" | "controller" | "combined"));
    let keys = named_keys(config_map, is_property_file)?;
    Some(format!("only {SETTINGS_KEY} is read, not {keys}; {ADVICE}"))
}

/// The ConfigMaps of a volume, each with its `name` and its `items`.
pub(crate) fn sources_of(volume: &Value) -> impl Iterator<Item = &Value> {
    list(volume.get("projected"), "sources").iter().chain([volume]).filter_map(|source| source.get("configMap"))
}

fn named_keys(config_map: &Value, is_named: impl Fn(&str) -> bool) -> Option<String> {
    let maps = ["data", "binaryData"].into_iter().filter_map(|field| config_map.get(field)?.as_object());
    let keys = maps.flatten().map(|(key, _)| key.as_str()).filter(|key| *key != SETTINGS_KEY && is_named(key));
    let keys: Vec<String> = keys.take(MAX_NAMED_KEYS).map(quoted).collect();
    (!keys.is_empty()).then(|| keys.join(", "))
}
