//! The two versions of each cluster in two files of manifests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use serde_json::Value;

use crate::base::Reason;
use crate::cluster::{Cluster, PodLines, Pool, ServerProperties, SettingsUpdate, pool_properties};
use crate::inject::{InjectionRequest, parse_injection_request, variable_lines};
use crate::kubernetes::{REPLACES_ANNOTATION, SETTINGS_KEY, annotation, object_name, text};
use crate::manifest;
use crate::manifest::{InjectionRefusal, ManifestDocument};

#[derive(Debug, Clone, Copy)]
pub struct ManifestFile<'a> {
    /// For messages.
    pub name: &'a str,
    pub text: &'a str,
}

/// The objects of one cluster in one file.
pub(super) struct ClusterVersion {
    pub cluster: Arc<Cluster>,
    /// Empty if the manifests have none.
    pub namespace: String,
    pub config_map: Value,
    /// Those whose pods use these settings, by their names.
    pub stateful_sets: BTreeMap<String, Value>,
    /// The objects of its namespace apart from settings and StatefulSets, by `Kind/name`.
    pub others: BTreeMap<String, Value>,
    pub variables: PodLines,
}

#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    pub before: &'a ClusterVersion,
    pub after: &'a ClusterVersion,
    pub time: SystemTime,
}

impl ManifestFile<'_> {
    /// By their namespaces and names. Without settings, a file is most likely the output of a command that has failed.
    pub(super) fn clusters(self) -> Result<BTreeMap<(String, String), ClusterVersion>, InjectionRefusal> {
        let in_file = |reason, message: &dyn std::fmt::Display| {
            InjectionRefusal::new(reason, format!("{}: {message}", self.name))
        };
        let documents = ManifestDocument::read_all(self.name, self.text);
        if let Some(error) = documents.iter().find_map(|document| document.error_if_it_mentions("kraftlet.dev/")) {
            return Err(in_file(Reason::ManifestInvalid, error));
        }

        let objects = Vec::from_iter(documents.iter().flat_map(ManifestDocument::objects).map(|object| object.value));
        let mut clusters = BTreeMap::new();
        for config_map in objects.iter().filter(|object| has_settings(object)) {
            let cluster =
                manifest::parse_settings(config_map).map_err(|error| in_file(Reason::SettingsInvalid, &error))?;
            let version = ClusterVersion::new(cluster, config_map, &objects);
            clusters.insert((version.namespace.clone(), version.cluster.name.clone()), version);
        }
        if clusters.is_empty() {
            let message = format!(
                "no ConfigMap has settings under the key {SETTINGS_KEY}. To check a new cluster, use inject --check"
            );
            return Err(in_file(Reason::SettingsMissing, &message));
        }
        Ok(clusters)
    }
}

impl ClusterVersion {
    fn new(cluster: Arc<Cluster>, config_map: &Value, objects: &[&Value]) -> Self {
        let own_request = InjectionRequest::Manage { cluster: object_name(config_map).to_owned() };
        let mut stateful_sets = BTreeMap::new();
        let mut others = BTreeMap::new();
        for &object in objects.iter().filter(|object| namespace(object) == namespace(config_map)) {
            let kind = text(object, "kind").unwrap_or_default();
            if kind == "StatefulSet"
                && parse_injection_request(template(object)).is_ok_and(|request| request == own_request)
            {
                stateful_sets.insert(object_name(object).to_owned(), object.clone());
            } else if kind != "StatefulSet" && manifest::settings_text(object).is_none() {
                others.insert(format!("{kind}/{}", object_name(object)), object.clone());
            }
        }

        let variables =
            stateful_sets.iter().map(|(name, set)| (name.clone(), variable_lines(template(set), &cluster))).collect();
        Self {
            namespace: namespace(config_map).to_owned(),
            config_map: config_map.clone(),
            others,
            stateful_sets,
            variables,
            cluster,
        }
    }

    /// Those that can be seen outside a pod.
    pub(super) fn properties(&self, pool: &Pool) -> ServerProperties {
        pool_properties(&self.cluster, pool, self.variables.get(&pool.stateful_set).map_or_default(Vec::as_slice))
    }

    /// Null if the file lacks the pool's StatefulSet.
    pub(super) fn template(&self, pool: &str) -> &Value {
        self.stateful_sets.get(pool).map_or(&Value::Null, template)
    }
}

impl<'a> Versions<'a> {
    pub(super) fn namespace(self) -> &'a str {
        if self.after.namespace.is_empty() { "default" } else { &self.after.namespace }
    }

    /// With the variables that the pods will have.
    pub(super) fn update(self) -> SettingsUpdate<'a> {
        SettingsUpdate {
            before: &self.before.cluster,
            now: &self.after.cluster,
            namespace: self.namespace(),
            is_of_chart: false,
            variables: &self.after.variables,
            time: self.time,
        }
    }
}

/// Other programs have files with the same name, and Helm sends a copy of the settings as a trial.
fn has_settings(object: &Value) -> bool {
    text(object, "kind") == Some("ConfigMap")
        && manifest::settings_text(object).is_some_and(|yaml| yaml.contains("kraftlet.dev/"))
        && annotation(object, REPLACES_ANNOTATION).is_none()
}

fn template(stateful_set: &Value) -> &Value {
    stateful_set.pointer("/spec/template").unwrap_or(&Value::Null)
}

fn namespace(object: &Value) -> &str {
    object.pointer("/metadata/namespace").and_then(Value::as_str).unwrap_or_default()
}
