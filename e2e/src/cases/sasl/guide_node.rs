//! One node that takes the chart's values. It stands in for the chart and the kubelet: Secrets are files, and `/etc` is its folder.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use kraftlet::cluster::ALLOWED_URLS_FILE;
use serde_json::{Value, json};

use crate::cases::sasl::issuer::{TOKEN_PATH, TokenIssuer};
use crate::cases::sasl::login::SaslConnection;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::harness::case::CaseContext;
use crate::kubernetes::own_manifests::parse_yaml;
use crate::kubernetes::stand_ins::read_yaml;
use crate::manual::first_block;
use crate::process::ProcessOutput;

pub(super) const POD: &str = "demo-0";
pub(super) const NODE_NAME: &str = "CN=demo-node";

pub(super) struct GuideNode {
    pub cluster: TestCluster,
    pub issuer: Arc<TokenIssuer>,
    /// In place of the host in the guide. By default that of the stand-in.
    pub provider_url: String,
    pub settings: Value,
    pub env: Value,
}

impl GuideNode {
    pub(super) fn new(context: &CaseContext<'_>) -> Result<Self> {
        Self::of_release(context, "4.4.0", 1)
    }

    /// The other nodes have the same values.
    pub(super) fn of_release(context: &CaseContext<'_>, release: &str, replicas: u32) -> Result<Self> {
        let cluster = small_cluster(context, release, SmallLayout::Combined(replicas), LOCAL_CA)?;
        let mut settings = parse_yaml(&fs::read_to_string(cluster.settings_file())?)?;
        merge(&mut settings, &read_yaml("manifests/kafka/values.yaml")?["settings"]);

        settings["kafkaVersion"] = json!(release);

        let issuer = TokenIssuer::start(&context.folder.join("issuer"))?;
        Ok(Self { cluster, provider_url: issuer.url.clone(), issuer, settings, env: json!([]) })
    }

    /// The first block with this language in a section of the guide.
    pub(super) fn block(&self, section: &str, language: &str) -> Result<String> {
        Ok(self.localized(&first_block(section, language)?))
    }

    pub(super) fn localized(&self, text: &str) -> String {
        let folder = format!("{}/", self.cluster.folder.display());
        text.replace("/etc/", &folder).replace("https://login.example.com", &self.provider_url)
    }

    pub(super) fn add_values(&mut self, values: &str) -> Result<()> {
        let mut values = parse_yaml(values)?;
        // Service accounts need the signer.
        if let Some(Value::Array(entries)) = values.pointer_mut("/settings/clients/allow") {
            entries.retain(|entry| entry["principal"].is_string());
        }

        merge(&mut self.settings, &values["settings"]);
        merge(&mut self.settings["listeners"], &values["extraListeners"]);
        merge(&mut self.env, &values["env"]);
        Ok(())
    }

    pub(super) fn init(&mut self) -> Result<ProcessOutput> {
        self.init_pod(POD)
    }

    pub(super) fn init_pod(&mut self, pod: &str) -> Result<ProcessOutput> {
        let file = self.cluster.settings_file();
        fs::write(&file, self.settings.to_string())?;

        let variables = self.variables()?;
        let variables = Vec::from_iter(variables.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        self.cluster.try_init(pod, &file, &variables)
    }

    /// Fails if Kafka ends before it serves.
    pub(super) fn start_kafka(&mut self) -> Result<()> {
        self.launch_kafka(POD)?;
        self.cluster.wait_for_all_brokers()
    }

    pub(super) fn launch_kafka(&mut self, pod: &str) -> Result<()> {
        let node = self.cluster.node(pod)?;
        let mut java =
            self.cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder);
        let variables = self.variables()?;
        java.envs(variables.get("KAFKA_OPTS").map(|options| ("JAVA_TOOL_OPTIONS", options))).envs(&variables);
        // As with the injected `EXTRA_ARGS`, the JVM reads this file after those options.
        let file = node.run_folder().join(ALLOWED_URLS_FILE);
        if file.exists() && !self.cluster.release.version.starts_with("3.") {
            java.env("JDK_JAVA_OPTIONS", format!("@{}", file.display()));
        }

        self.cluster.node_mut(pod)?.kafka.start(&mut java)
    }

    /// A Java client that may fetch tokens from the issuer.
    pub(super) fn token_client(&self, program: &str) -> Command {
        self.with_token_url(self.cluster.release.program(program))
    }

    pub(super) fn with_token_url(&self, mut java: Command) -> Command {
        let option = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={}{TOKEN_PATH}", self.provider_url);
        java.env("JAVA_TOOL_OPTIONS", option);
        java
    }

    pub(super) fn port(&self, listener: &str) -> Result<u16> {
        let found = self.settings["listeners"].as_array().into_iter().flatten().find(|one| one["name"] == listener);
        Ok(found.and_then(|one| one["port"].as_u64()).context("no such listener")?.try_into()?)
    }

    pub(super) fn connect(&self, listener: &str) -> Result<SaslConnection> {
        SaslConnection::open(self.cluster.node(POD)?, self.port(listener)?)
    }

    fn variables(&self) -> Result<BTreeMap<String, String>> {
        let mut variables = BTreeMap::new();
        for entry in self.env.as_array().into_iter().flatten() {
            let value = match entry["valueFrom"]["secretKeyRef"]["key"].as_str() {
                Some(key) => fs::read_to_string(self.cluster.folder.join(key))?,
                None => serde_json::from_value(entry["value"].clone())?,
            };
            variables.insert(serde_json::from_value(entry["name"].clone())?, value);
        }
        Ok(variables)
    }
}

/// Appends to lists, as a reader does who repeats the earlier entries.
fn merge(target: &mut Value, more: &Value) {
    match (target, more) {
        (_, Value::Null) => {}
        (Value::Array(items), Value::Array(more)) => items.extend_from_slice(more),
        (target, Value::Object(fields)) => fields.iter().for_each(|(key, value)| merge(&mut target[key], value)),
        (target, _) => *target = more.clone(),
    }
}
