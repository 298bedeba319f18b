//! The two versions of each cluster in two files of manifests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use serde_json::Value;

use crate::base::Reason;
use crate::cluster::{Cluster, PodLines, SettingsUpdate};
use crate::inject::variable_lines;
use crate::kubernetes::{CLUSTER_ANNOTATION, REPLACES_ANNOTATION, SETTINGS_KEY, annotation, object_name, text};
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
    /// By their names.
    pub stateful_sets: BTreeMap<String, Value>,
    pub services: BTreeMap<String, Value>,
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
        let own = |kind: &str, annotated: &str| {
            let is_own = |object: &&&Value| {
                let settings = object.pointer(annotated).and_then(|part| annotation(part, CLUSTER_ANNOTATION));
                text(object, "kind") == Some(kind)
                    && settings == Some(object_name(config_map))
                    && namespace(object) == namespace(config_map)
            };
            BTreeMap::from_iter(
                objects.iter().filter(is_own).map(|object| (object_name(object).to_owned(), (*object).clone())),
            )
        };
        let stateful_sets = own("StatefulSet", "/spec/template");
        let variables =
            stateful_sets.iter().map(|(name, set)| (name.clone(), variable_lines(template(set), &cluster))).collect();
        Self {
            namespace: namespace(config_map).to_owned(),
            config_map: config_map.clone(),
            services: own("Service", ""),
            stateful_sets,
            variables,
            cluster,
        }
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
