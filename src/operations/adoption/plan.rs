//! The plan of an adoption: the new objects, what they change, and what they cannot keep.

use std::collections::BTreeSet;
use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, ReportedError, yaml};
use crate::cluster;
use crate::cluster::Cluster;
use crate::kafka::KafkaVersion;
use crate::kubernetes::{SETTINGS_KEY, object_name};
use crate::operations::adoption::draft::{AdoptionDraft, inline, secret_key};
use crate::operations::adoption::properties::PROPERTIES_FOLDER;
use crate::operations::adoption::running::RunningCluster;
use crate::operations::adoption::settings::AdoptedSettings;
use crate::operations::adoption::{comparison, settings, stateful_set};

/// It has no `Debug`, because two of the manifests may contain passwords.
#[derive(Default)]
pub struct AdoptionPlan {
    /// The manifest of the ConfigMap with the settings. It has no secrets.
    pub settings: String,
    /// The manifest of the Secret with passwords and keys; `None` if the cluster has none.
    pub secret: Option<Zeroizing<String>>,
    /// The manifests that replace the StatefulSets.
    pub stateful_sets: Zeroizing<String>,
    /// A heading for each object that changes, with its changes.
    pub changes: Vec<(BoundedText, Vec<BoundedText>)>,
    pub notes: Vec<BoundedText>,
    /// What cannot be carried over. The manifests must not be applied unless this is empty.
    pub obstacles: Vec<BoundedText>,
}

/// Derives the plan. `now` is the time at which the certificates are checked.
pub fn plan_adoption(running: &RunningCluster, now: SystemTime) -> Result<AdoptionPlan, ReportedError> {
    let mut draft = AdoptionDraft::new(running);
    let version = kafka_version(&mut draft)?;
    if draft.first_value("zookeeper.metadata.migration.enable") == Some("true") {
        draft.obstacles.push("zookeeper.metadata.migration.enable is true; finish the migration first".to_owned());
    }
    let settings = settings::derive(&mut draft, version, now);
    let mut plan = AdoptionPlan { settings: config_map(running, &settings.text), ..AdoptionPlan::default() };
    match parse(&settings) {
        Ok(cluster) => add_changes(&mut plan, &mut draft, &settings, &cluster),
        Err(findings) => draft.obstacles.extend(findings.lines().map(str::to_owned)),
    }
    if draft.nodes.iter().any(|node| node.has_tls()) {
        draft.notes.push(
            "Kafka keeps its certificates, but gets them as PEM files that kraftlet writes and reloads".to_owned(),
        );
    }
    if draft.first_value("broker.rack").is_none() {
        draft.notes.push(
            "the brokers have no racks; each broker gets the zone of its machine as its rack, if the machine has a \
             zone"
                .to_owned(),
        );
    }
    if !draft.secret_files.is_empty() {
        let keys = settings.properties.secret.values().flat_map(|group| group.keys());
        let files = draft.secret_files.keys().filter(|path| !path.starts_with(PROPERTIES_FOLDER));
        let content =
            keys.map(|key| format!("has the property {key}")).chain(files.map(|path| format!("has the file {path}")));
        let heading = BoundedText::new(format!("new Secret {}", draft.secret_name()));
        plan.changes.push((heading, distinct(&content.collect::<Vec<_>>())));
    }
    plan.secret = secret(&draft);
    plan.notes = distinct(&draft.notes);
    plan.obstacles = distinct(&draft.obstacles);
    Ok(plan)
}

fn kafka_version(draft: &mut AdoptionDraft<'_>) -> Result<KafkaVersion, ReportedError> {
    if let Some(version) = draft.running.kafka_version {
        return Ok(version);
    }
    let versions: Option<BTreeSet<KafkaVersion>> = draft.nodes.iter().map(|node| node.kafka_version).collect();
    let Some((oldest, newest)) = versions.as_ref().and_then(|all| all.first().zip(all.last())) else {
        let message = "cannot detect a supported Kafka version from the class path or the image tag: specify it with \
            --kafka-version";
        return Err(ReportedError::new(Reason::KafkaVersionUnknown, message));
    };
    if oldest.release != newest.release {
        draft.obstacles.push(format!("the nodes run Kafka {oldest} and {newest}; finish the upgrade first"));
    }
    Ok(*oldest)
}

/// The cluster of the settings, with the properties in the Secret. The error has a finding in each line.
fn parse(settings: &AdoptedSettings<'_>) -> Result<Cluster, String> {
    let parsed = cluster::parse_settings(SETTINGS_KEY, settings.text.as_bytes());
    let mut cluster = parsed.map_err(|error| error.without_snippets())?;
    let properties = &mut cluster.properties;
    let groups = [
        ("all", &mut properties.all),
        ("broker", &mut properties.broker),
        ("controller", &mut properties.controller),
        ("combined", &mut properties.combined),
    ];
    let mut rejections = Vec::new();
    for (name, group) in groups {
        for (key, value) in settings.properties.secret.get(name).into_iter().flatten() {
            rejections.extend(cluster::key_rejection(key));
            group.insert((*key).to_owned(), (*value).to_owned());
        }
    }
    if rejections.is_empty() { Ok(cluster) } else { Err(rejections.join("\n")) }
}

fn add_changes(
    plan: &mut AdoptionPlan,
    draft: &mut AdoptionDraft<'_>,
    settings: &AdoptedSettings<'_>,
    cluster: &Cluster,
) {
    let mut objects = Vec::new();
    for set in &draft.running.stateful_sets {
        let heading = format!("StatefulSet {}", object_name(&set.object));
        match stateful_set::adopt(draft, set, settings, cluster) {
            Ok(adopted) => {
                plan.changes.push((BoundedText::new(heading), distinct(&adopted.changes)));
                objects.push(adopted.object);
            }
            Err(refusal) => draft.obstacles.push(format!("{heading}: {refusal}")),
        }
        for (index, node) in set.nodes.iter().enumerate() {
            let pod = &node.facts.name;
            match comparison::compare(node, cluster) {
                Ok(compared) => {
                    draft.obstacles.extend(compared.obstacles.iter().map(|obstacle| format!("{pod}: {obstacle}")));
                    // The other pods of a StatefulSet differ only in their names and numbers.
                    if index == 0 {
                        let heading = BoundedText::new(format!("server.properties of {pod}"));
                        plan.changes.push((heading, distinct(&compared.changes)));
                    }
                }
                Err(refusal) => draft.obstacles.push(format!("{pod}: {refusal}")),
            }
        }
    }
    plan.stateful_sets = Zeroizing::new(yaml::render_documents(&objects));
}

fn config_map(running: &RunningCluster, settings: &str) -> String {
    let metadata = inline(&json!({"name": running.name, "namespace": running.namespace}));
    let block: String = settings.lines().flat_map(|line| ["    ", line, "\n"]).collect();
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {metadata}\ndata:\n  {SETTINGS_KEY}: |\n{block}")
}

fn secret(draft: &AdoptionDraft<'_>) -> Option<Zeroizing<String>> {
    let entry =
        |(path, bytes): (&String, &Zeroizing<Vec<u8>>)| (secret_key(path), json!(BASE64_STANDARD.encode(bytes)));
    let data: Map<String, Value> = draft.secret_files.iter().map(entry).collect();
    if data.is_empty() {
        return None;
    }
    let metadata = json!({"name": draft.secret_name(), "namespace": draft.running.namespace});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data});
    Some(Zeroizing::new(yaml::render_documents(&[secret])))
}

/// The texts in their order, each once, and safe for a terminal: they quote files of the pods.
fn distinct(texts: &[String]) -> Vec<BoundedText> {
    let mut known = BTreeSet::new();
    texts.iter().filter(|text| known.insert(text.as_str())).map(BoundedText::new).collect()
}
