//! Reads rendered manifests: their objects, and the fields that kraftlet has injected.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use kraftlet::base::yaml;
use serde_json::{Value, json};

const SET_BY_API_SERVER: [&str; 7] = [
    "terminationMessagePath",
    "terminationMessagePolicy",
    "imagePullPolicy",
    "protocol",
    "scheme",
    "successThreshold",
    "recursiveReadOnly",
];

/// By [`object_key`].
pub fn parse_objects(manifests: &str) -> Result<BTreeMap<String, Value>> {
    Ok(parse_documents(manifests)?.into_iter().map(|object| (object_key(&object), object)).collect())
}

/// Without the empty ones.
pub fn parse_documents(manifests: &str) -> Result<Vec<Value>> {
    let mut objects = Vec::new();
    for document in yaml::split_documents(manifests) {
        objects.extend(yaml::parse(document)?.map(|node| node.value()));
    }
    Ok(objects)
}

/// Kind and name, such as `Service/events`.
pub fn object_key(object: &Value) -> String {
    [&object["kind"], &object["metadata"]["name"]].map(|part| part.as_str().unwrap_or_default()).join("/")
}

pub fn document(manifests: &str, kind: &str) -> Result<String> {
    let marker = format!("kind: {kind}\n");
    let found = manifests.split("---\n").find(|document| document.contains(&marker));
    found.map(str::to_owned).with_context(|| format!("the manifests have no {kind}"))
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
    fn api_server_defaults_are_removed() {
        let value =
            json!({"name": "a", "protocol": "TCP", "env": [{"apiVersion": "v1", "fieldPath": "metadata.name"}]});
        assert_eq!(without_api_server_defaults(&value), json!({"name": "a", "env": [{"fieldPath": "metadata.name"}]}));
    }
}
