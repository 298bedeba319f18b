//! A stand-in for Velero, after its pkg/restore: which objects it restores, in which form and in which order.

use anyhow::Result;
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;

/// In the order of Velero's default priorities. Kinds without a priority follow by name.
const RESOURCES: &str = "persistentvolumeclaims,serviceaccounts,secrets,configmaps,pods,services,networkpolicies,\
                             poddisruptionbudgets,statefulsets";

/// The objects of the namespace, without those that Kubernetes creates in each.
pub fn back_up(kafka: &KafkaPods<'_>) -> Result<Vec<Value>> {
    let list: Value =
        serde_json::from_str(&kafka.kubectl(&["get", RESOURCES, "--show-managed-fields", "-o", "json"])?)?;
    let mut objects = list["items"].as_array().cloned().unwrap_or_default();
    objects
        .retain(|object| object["metadata"]["name"] != "default" && object["metadata"]["name"] != "kube-root-ca.crt");
    Ok(objects)
}

/// The object without owners, status and what Kubernetes has assigned. A claim gets a new volume.
pub fn as_restored(object: &Value, namespace: &str) -> Value {
    let metadata = &object["metadata"];
    let mut restored = object.clone();
    restored["metadata"] = json!({
        "name": metadata["name"], "namespace": namespace, "labels": metadata["labels"], "annotations": metadata["annotations"],
        "managedFields": metadata["managedFields"],
    });
    let assigned: &[&str] = match object["kind"].as_str() {
        Some("Pod") => &["/spec/nodeName", "/spec/priority"],
        Some("Service") if object["spec"]["clusterIP"] != "None" => &["/spec/clusterIP", "/spec/clusterIPs"],
        Some("PersistentVolumeClaim") => &["/spec/volumeName", "/metadata/annotations"],
        _ => &[],
    };
    for pointer in assigned.iter().chain(&["/status"]) {
        restored.pointer_mut(pointer).map(Value::take);
    }
    restored
}

/// Creates the objects that do not exist, one after the other. Returns the refusals.
pub fn restore(kafka: &KafkaPods<'_>, objects: &[Value]) -> Result<String> {
    if objects.is_empty() {
        return Ok(String::new());
    }
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    let finished = kafka.cluster.kubectl_with(&["create", "--validate=false", "-f", "-"], &list.to_string())?;
    kafka.context.note(finished.output());
    for name in finished.stdout.lines().filter_map(|line| line.strip_suffix(" created")) {
        restore_field_owners(kafka, objects, name)?;
    }
    let is_refusal = |line: &&str| !line.starts_with("Warning") && !line.contains("AlreadyExists");
    Ok(finished.stderr.split_inclusive('\n').filter(is_refusal).collect())
}

/// The creator of an object owns all its fields, which would be a conflict for the next server-side apply. `created` is
/// like `statefulset.apps/events`.
fn restore_field_owners(kafka: &KafkaPods<'_>, objects: &[Value], created: &str) -> Result<()> {
    let Some((resource, name)) = created.split_once('/') else { return Ok(()) };
    for object in objects.iter().filter(|object| object["metadata"]["name"] == name) {
        let kind = object["kind"].as_str().map(str::to_lowercase);
        let owners = &object["metadata"]["managedFields"];
        let is_applied = owners.as_array().is_some_and(|all| all.iter().any(|owner| owner["operation"] == "Apply"));
        if is_applied && kind.as_deref() == resource.split('.').next() {
            let patch = json!({"metadata": {"managedFields": owners}}).to_string();
            let finished = kafka.kubectl_with(&["patch", created, "--type=merge", "-p", &patch], "")?;
            kafka.context.note(finished.output());
        }
    }
    Ok(())
}
