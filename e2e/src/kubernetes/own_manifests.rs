//! The manifests of a cluster without the chart, for the cases that test what only such a cluster can do.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result};
use kraftlet::base::yaml;
use serde_json::{Value, json};

use crate::kubernetes::chart::ANONYMOUS_CLIENTS;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::parse_objects;
use crate::kubernetes::volumes::create_volumes;
use crate::process::output_of;

#[derive(Debug, Clone)]
pub struct OwnManifests {
    /// The name of the ConfigMap.
    pub settings_name: String,
    pub settings: Value,
    /// All other objects, by kind and name.
    objects: BTreeMap<String, Value>,
}

impl OwnManifests {
    /// What `kraftlet new-cluster` prints for small nodes. Spaces separate the `flags`.
    pub fn of_new_cluster(kafka: &KafkaPods<'_>, name: &str, flags: &str) -> Result<Self> {
        let mut command = Command::new(&kafka.cluster.kraftlet);
        command.args(["new-cluster", "--name", name, "-o", "all", "--cpu", "100m", "--memory", "1Gi"]);
        Self::parse(&output_of(command.args(flags.split_whitespace()))?, name)
    }

    /// The pods get the local image of Kafka, which is never pulled.
    pub fn parse(text: &str, settings_name: &str) -> Result<Self> {
        let mut objects = parse_objects(text)?;
        let config_map = objects.remove(&format!("ConfigMap/{settings_name}")).context("there are no settings")?;
        let settings = parse_yaml(config_map["data"]["cluster.yaml"].as_str().unwrap_or_default())?;
        let mut manifests = Self { settings_name: settings_name.to_owned(), settings, objects };

        for spec in manifests.stateful_set_specs() {
            let kafka = &mut spec["template"]["spec"]["containers"][0];
            let image = kafka["image"].as_str().context("a container has no image")?;
            kafka["image"] = json!(format!("localhost/{image}"));
            kafka["imagePullPolicy"] = json!("Never");
        }
        Ok(manifests)
    }

    pub fn stateful_set_specs(&mut self) -> impl Iterator<Item = &mut Value> {
        self.objects.values_mut().filter(|object| object["kind"] == "StatefulSet").map(|set| &mut set["spec"])
    }

    /// Replaces the claims with an `emptyDir`, which is deleted with its pod.
    pub fn remove_claims(&mut self) {
        for spec in self.stateful_set_specs() {
            spec["volumeClaimTemplates"] = Value::Null;
            spec["template"]["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
        }
    }

    pub fn allow_anonymous_clients(&mut self) -> Result<()> {
        let values = parse_yaml(ANONYMOUS_CLIENTS)?;
        for (key, value) in values["settings"].as_object().context("the values have no settings")? {
            self.settings[key] = value.clone();
        }
        Ok(())
    }

    /// Only the ConfigMap.
    pub fn render_settings(&self) -> String {
        let settings = yaml::render_documents(std::slice::from_ref(&self.settings));
        yaml::render_documents(&[json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": self.settings_name},
            "data": {"cluster.yaml": settings.trim_start_matches("---\n")},
        })])
    }

    pub fn render(&self) -> String {
        self.render_settings() + &yaml::render_documents(&Vec::from_iter(self.objects.values().cloned()))
    }
}

impl KafkaPods<'_> {
    /// Starts the cluster on volumes, and waits until it is healthy.
    pub fn install_manifests(&self, manifests: &OwnManifests) -> Result<()> {
        create_volumes(self)?;
        self.apply(&manifests.render())?;
        self.expect_healthy()
    }
}

pub fn parse_yaml(text: &str) -> Result<Value> {
    Ok(yaml::parse(text)?.context("the YAML is empty")?.value())
}
