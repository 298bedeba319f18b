//! The ConfigMaps, Services and StatefulSets of all files, and the checks of a StatefulSet that need them.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use serde_json::Value;

use crate::base::reporting::quoted;
use crate::base::{HasReason, Reason};
use crate::cluster::{Cluster, PodLines, PropertyOrigin};
use crate::inject::checks::{config_map, names, properties, stateful_set};
use crate::kubernetes::{CLUSTER_ANNOTATION, SETTINGS_KEY, annotation, object_name, text};
use crate::manifest::{InjectionRefusal, KafkaContainer, ManifestDocument, SettingsResult};
use crate::{cluster, manifest};

/// The keys of the maps begin with the namespace, which is empty if it is unknown.
#[derive(Default)]
pub(crate) struct ManifestIndex<'a> {
    default_namespace: &'a str,
    config_maps: BTreeMap<(&'a str, &'a str), IndexedConfigMap<'a>>,
    services: BTreeMap<(&'a str, &'a str), &'a Value>,
    stateful_sets: BTreeMap<(&'a str, &'a str), &'a Value>,
    /// The names of headless Services, by their selector as JSON.
    headless_services: BTreeMap<(&'a str, String), &'a str>,
    /// The place of the error in the first document that cannot be read, and seems to have settings.
    unreadable_settings: Option<String>,
    /// The first object that has the key for settings.
    first_with_settings: Option<&'a Value>,
}

struct IndexedConfigMap<'a> {
    document: &'a ManifestDocument<'a>,
    value: &'a Value,
    settings: OnceCell<SettingsResult>,
}

impl<'a> ManifestIndex<'a> {
    pub(crate) fn new(documents: impl Iterator<Item = &'a ManifestDocument<'a>>, default_namespace: &'a str) -> Self {
        let mut index = Self { default_namespace, ..Self::default() };
        for document in documents {
            if let Some(error) = document.error_if_it_mentions(SETTINGS_KEY) {
                index.unreadable_settings.get_or_insert_with(|| format!("{}: {error}", document.file_name));
            }
            document.objects().iter().for_each(|object| index.add(document, object.value));
        }
        index
    }

    /// The namespace of an object; empty if it is unknown.
    pub(crate) fn namespace(&self, object: &'a Value) -> &'a str {
        let own = object.pointer("/metadata/namespace").and_then(Value::as_str);
        own.filter(|namespace| !namespace.is_empty()).unwrap_or(self.default_namespace)
    }

    /// The settings in the ConfigMap `name`.
    pub(crate) fn settings(&self, namespace: &str, name: &str) -> SettingsResult {
        if let Some(IndexedConfigMap { document, value, settings }) = self.config_maps.get(&(namespace, name)) {
            return settings.get_or_init(|| document.settings(value)).clone();
        }
        let missing = manifest::settings_missing(namespace, name);
        if self.config_maps.contains_key(&("", name)) {
            let message =
                format!("{missing}; the ConfigMap in the manifests has no namespace, so pass --namespace {namespace}");
            return Err(InjectionRefusal::new(missing.reason(), message));
        }
        if let Some(error) = &self.unreadable_settings {
            let message = format!("a document with settings cannot be read: {error}");
            return Err(InjectionRefusal::new(Reason::ManifestInvalid, message));
        }
        let Some(other) = self.first_with_settings else { return Err(missing) };
        let kind = quoted(text(other, "kind").unwrap_or_default());
        let place =
            format!("the name {} and the namespace {}", quoted(object_name(other)), quoted(self.namespace(other)));
        let message = format!("{missing}; the manifests have settings in an object with the kind {kind}, {place}");
        Err(InjectionRefusal::new(missing.reason(), message))
    }

    /// The warnings of the webhook for a StatefulSet, and those about its ConfigMap and its Service.
    pub(crate) fn stateful_set_warnings(
        &self,
        set: &Value,
        cluster: &Cluster,
    ) -> Result<Vec<String>, InjectionRefusal> {
        let namespace = self.namespace(set);
        let pod = set.pointer("/spec/template").unwrap_or(&Value::Null);
        let find_config_map = |name: &str| self.config_map(namespace, name);
        let known_namespace = Some(namespace).filter(|namespace| !namespace.is_empty());
        let mut warnings = stateful_set::warnings(set, known_namespace, cluster, &find_config_map)?;
        let with_settings = annotation(pod, CLUSTER_ANNOTATION).and_then(find_config_map);
        warnings.extend(with_settings.and_then(|found| config_map::unused_keys_warning(found, pod)));
        let name = set.pointer("/spec/serviceName").and_then(Value::as_str).unwrap_or_default();
        if let Some(service) = self.services.get(&(namespace, name)) {
            warnings.extend(names::service_warnings(service, pod, cluster));
        } else if let Some(selector) = set.pointer("/spec/selector/matchLabels")
            && let Some(other) = self.headless_services.get(&(namespace, selector.to_string()))
        {
            warnings.extend(names::other_service_warning(name, other, cluster));
        }
        Ok(warnings)
    }

    /// The warnings about the dead lines of the settings and of a StatefulSet, beside the lines of the other pools.
    pub(crate) fn dead_line_warnings(&self, set: &Value, cluster: &Cluster) -> Vec<String> {
        let namespace = self.namespace(set);
        let mut pod_lines = PodLines::new();
        for pool in &cluster.pools {
            let other = self.stateful_sets.get(&(namespace, pool.stateful_set.as_str()));
            if let Some(Ok(kafka)) = other.and_then(|set| set.pointer("/spec/template")).map(KafkaContainer::find) {
                let lines = properties::pod_lines(&kafka, cluster, &|name| self.config_map(namespace, name));
                pod_lines.insert(pool.stateful_set.clone(), lines);
            }
        }

        let own = pod_lines.get(object_name(set));
        let mut dead = cluster::dead_lines(cluster, &pod_lines);
        dead.retain(|dead| {
            matches!(dead.line.origin, PropertyOrigin::Settings(_)) || own.is_some_and(|own| own.contains(&dead.line))
        });
        dead.iter().map(cluster::new_cluster_warning).collect()
    }

    fn config_map(&self, namespace: &str, name: &str) -> Option<&'a Value> {
        self.config_maps.get(&(namespace, name)).map(|found| found.value)
    }

    fn add(&mut self, document: &'a ManifestDocument<'a>, object: &'a Value) {
        let namespace = self.namespace(object);
        let name = object_name(object);
        if manifest::settings_text(object).is_some() {
            self.first_with_settings.get_or_insert(object);
        }
        match text(object, "kind") {
            Some("ConfigMap") => {
                let config_map = IndexedConfigMap { document, value: object, settings: OnceCell::new() };
                self.config_maps.insert((namespace, name), config_map);
            }
            Some("StatefulSet") => {
                self.stateful_sets.insert((namespace, name), object);
            }
            Some("Service") => {
                self.services.insert((namespace, name), object);
                if let Some(selector) = object.pointer("/spec/selector").filter(|_| names::is_headless(object)) {
                    self.headless_services.insert((namespace, selector.to_string()), name);
                }
            }
            _ => {}
        }
    }
}
