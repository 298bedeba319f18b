//! Adapts `manifests/examples` to a small machine: the local Kafka image, which is never pulled, a small heap, and
//! temporary volumes. Everything that kraftlet reads is unchanged. The input must be the output of `kubectl kustomize`,
//! because the replacements depend on its formatting.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use kraftlet::base::yaml;
use regex::Regex;
use serde_json::{Value, json};

const HEAP_OPTIONS: &str = "-Xms128m -Xmx320m";

const SET_BY_API_SERVER: [&str; 7] = [
    "terminationMessagePath",
    "terminationMessagePolicy",
    "imagePullPolicy",
    "protocol",
    "scheme",
    "successThreshold",
    "recursiveReadOnly",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KafkaVolumes {
    /// An `emptyDir`, which is deleted with the pod.
    EmptyDir,
    /// PersistentVolumes, which outlive the pods.
    Persistent,
}

/// By [`object_key`].
pub fn parse_objects(manifests: &str) -> Result<BTreeMap<String, Value>> {
    let mut objects = BTreeMap::new();
    for document in yaml::split_documents(manifests) {
        let Some(object) = yaml::parse(document)?.map(|node| node.value()) else { continue };
        objects.insert(object_key(&object), object);
    }
    Ok(objects)
}

/// Kind and name, such as `Service/events`.
pub fn object_key(object: &Value) -> String {
    [&object["kind"], &object["metadata"]["name"]].map(|part| part.as_str().unwrap_or_default()).join("/")
}

pub fn adapt_to_small_machine(manifests: &str, volumes: KafkaVolumes) -> Result<String> {
    let text = manifests.replace("image: apache/kafka:4.4.0", "image: localhost/apache/kafka:4.4.0");
    let container = Regex::new("(?m)^( +)name: kafka\n")?;
    let fields = format!(
        "$0${{1}}imagePullPolicy: Never\n${{1}}env:\n${{1}}- name: KAFKA_HEAP_OPTS\n${{1}}  value: \"{HEAP_OPTIONS}\"\n"
    );
    let text = container.replace_all(&text, fields).into_owned();
    if volumes == KafkaVolumes::Persistent {
        return Ok(text);
    }
    Ok(text.split("---\n").map(without_claims).collect::<Vec<_>>().join("---\n"))
}

/// Replaces the volume claims of a StatefulSet with an `emptyDir`.
pub fn without_claims(document: &str) -> String {
    let disk = "\n      volumes:\n      - name: data\n        emptyDir: {}\n";
    let document = document.split_once("  volumeClaimTemplates:\n").map_or(document, |(before, _)| before);
    let volumes = "\n      volumes:\n";
    if document.contains(volumes) {
        return document.replacen(volumes, disk, 1);
    }
    document.replacen("\n      containers:\n", &format!("{disk}      containers:\n"), 1)
}

/// An example whose certificate comes from a Secret instead of the signer. Adds the annotation that allows it.
pub fn with_secret(example: &str, secret: &str) -> String {
    let annotation = "        kraftlet.dev/inject: \"true\"\n";
    example
        .replace(annotation, &format!("{annotation}        kraftlet.dev/secrets: {secret}\n"))
        .replace("signer: {}", &format!("secret: {{name: {secret}}}"))
}

pub fn document(manifests: &str, kind: &str) -> Result<String> {
    let marker = format!("kind: {kind}\n");
    let found = manifests.split("---\n").find(|document| document.contains(&marker));
    found.map(str::to_owned).with_context(|| format!("the manifests have no {kind}"))
}

/// An example with an additional line in its settings.
pub fn with_setting(example: &str, line: &str) -> String {
    example.replace("\n    clusterId:", &format!("\n    {line}\n    clusterId:"))
}

/// An example with short-lived leaves that are renewed after `percent` percent of their lifetime.
pub fn with_lifetime(example: &str, lifetime: &str, percent: u32) -> String {
    let lines = example.lines().map(|line| match line.split_once("lifetime: ") {
        Some((indent, _)) => {
            format!("{indent}lifetime: {lifetime}\n{indent}renewBeforePercentage: {}\n", 100 - percent)
        }
        None => format!("{line}\n"),
    });
    lines.collect()
}

/// An example whose clients present no certificate, so that the CA of the nodes is the only one.
pub fn with_anonymous_clients(example: &str) -> String {
    let listeners = "listeners: [{name: CONTROLLER, port: 9093, for: [controllers]}, \
        {name: INTERNAL, port: 9091, for: [brokers]}, {name: CLIENT, port: 9092, for: [clients], clientAuth: none}]";
    with_setting(&with_setting(example, "superUsers: [\"User:ANONYMOUS\"]"), listeners)
}

/// The fields that kraftlet has added to a pod or to the template of a StatefulSet, without those that the API server
/// sets. `text` is an object or a list of objects in JSON.
pub fn injected_fields(text: &str) -> Result<Value> {
    let input: Value = serde_json::from_str(text)?;
    let objects = input["items"].as_array().cloned().unwrap_or_else(|| vec![input.clone()]);
    let spec = objects.iter().find_map(|object| match object["kind"].as_str()? {
        "Pod" => Some(&object["spec"]),
        "StatefulSet" => Some(&object["spec"]["template"]["spec"]),
        _ => None,
    });
    let spec = spec.context("the input contains no Pod and no StatefulSet")?;
    let list = |key: &str| spec[key].as_array().cloned().unwrap_or_default();
    let kafka = list("containers").into_iter().find(|one| one["name"] == "kafka");
    let kafka = kafka.context("the pod has no container `kafka`")?;
    let mut volumes = list("volumes");
    volumes.retain(|volume| has_name_prefix(volume, "kraftlet-"));
    for volume in &mut volumes {
        for kind in ["configMap", "projected"] {
            if let Some(source) = volume.get_mut(kind).and_then(Value::as_object_mut) {
                // The API server sets this mode where none is given.
                source.retain(|key, value| key != "defaultMode" || *value != 0o644);
            }
        }
    }
    Ok(without_api_server_defaults(&json!({
        "initContainers": spec["initContainers"],
        "volumes": volumes,
        "grace": spec["terminationGracePeriodSeconds"],
        "links": spec["enableServiceLinks"],
        "security": spec["securityContext"],
        "command": kafka["command"],
        "env": kafka["env"],
        "volumeMounts": kafka["volumeMounts"],
        "readinessProbe": kafka["readinessProbe"],
        "lifecycle": kafka["lifecycle"],
    })))
}

fn has_name_prefix(object: &Value, prefix: &str) -> bool {
    object["name"].as_str().is_some_and(|name| name.starts_with(prefix))
}

fn without_api_server_defaults(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            // The API server adds `apiVersion: v1` to a field reference.
            let is_default = |key: &str| {
                SET_BY_API_SERVER.contains(&key) || (key == "apiVersion" && fields.contains_key("fieldPath"))
            };
            let set_by_user = fields.iter().filter(|(key, _)| !is_default(key));
            Value::Object(set_by_user.map(|(key, one)| (key.clone(), without_api_server_defaults(one))).collect())
        }
        // The API server mounts the service account token into every container after admission.
        Value::Array(list) => {
            let set_by_user = list.iter().filter(|one| !has_name_prefix(one, "kube-api-access"));
            Value::Array(set_by_user.map(without_api_server_defaults).collect())
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_claim_becomes_empty_dir() {
        let manifest = "kind: StatefulSet\nspec:\n  template:\n    spec:\n      containers:\n      \
                        - image: apache/kafka:4.4.0\n        name: kafka\n  volumeClaimTemplates:\n  - metadata: {}\n";
        let adapted = adapt_to_small_machine(manifest, KafkaVolumes::EmptyDir).unwrap();
        assert!(
            adapted.contains("      volumes:\n      - name: data\n        emptyDir: {}\n      containers:\n"),
            "{adapted}"
        );
        assert!(adapted.contains("        name: kafka\n        imagePullPolicy: Never\n        env:\n"), "{adapted}");
        assert!(adapted.contains("KAFKA_HEAP_OPTS") && !adapted.contains("volumeClaimTemplates"), "{adapted}");
        assert!(adapt_to_small_machine(manifest, KafkaVolumes::Persistent).unwrap().contains("volumeClaimTemplates"));
    }

    #[test]
    fn api_server_defaults_are_removed() {
        let value =
            json!({"name": "a", "protocol": "TCP", "env": [{"apiVersion": "v1", "fieldPath": "metadata.name"}]});
        assert_eq!(without_api_server_defaults(&value), json!({"name": "a", "env": [{"fieldPath": "metadata.name"}]}));
    }
}
