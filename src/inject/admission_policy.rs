//! The same injection as a MutatingAdmissionPolicy (KEP-3962), for clusters that should not depend on a webhook.
//!
//! CEL cannot read YAML, so a policy cannot read settings. It contains the changes for one StatefulSet at the time
//! when it was printed, and has to be printed again when the settings or the StatefulSet change. It gives no reasons
//! for an error, and does not check StatefulSets and settings when they are applied; `kraftlet inject` does.

use serde_json::{Value, json};

use crate::inject::mesh;
use crate::kubernetes::{INJECT_ANNOTATION, SIDECAR_CONTAINER};
use crate::manifest::PatchOperation;

#[derive(Debug, Clone)]
pub struct StatefulSetChanges {
    pub namespace: String,
    pub stateful_set: String,
    pub container: String,
    /// The JSON pointer of this container in the template.
    pub pointer: String,
    pub operations: Vec<PatchOperation>,
}

/// The policies for these StatefulSets, and one that rejects pods which request kraftlet and were not injected.
pub fn admission_policies(decided: &[StatefulSetChanges]) -> Vec<Value> {
    let mutating = decided.iter().flat_map(|one| {
        let name = format!("kraftlet.{}.{}", one.namespace, one.stateful_set);
        with_binding("MutatingAdmissionPolicy", &name, mutating_policy(one), json!({"policyName": name}))
    });
    let name = "kraftlet.dev";
    let binding = json!({"policyName": name, "validationActions": ["Deny"]});
    let validating = with_binding("ValidatingAdmissionPolicy", name, uninjected_pods_policy(), binding);
    mutating.chain(validating).collect()
}

fn with_binding(kind: &str, name: &str, policy: Value, binding: Value) -> [Value; 2] {
    let object = |kind: &str, spec: Value| {
        let api_version = "admissionregistration.k8s.io/v1";
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec})
    };
    [object(kind, policy), object(&format!("{kind}Binding"), binding)]
}

fn mutating_policy(one: &StatefulSetChanges) -> Value {
    let namespace = json!({"matchLabels": {"kubernetes.io/metadata.name": one.namespace}});
    let set = json!(one.stateful_set);
    let controls = format!(r#"o.kind == "StatefulSet" && o.name == {set} && o.?controller.orValue(false)"#);
    let owner = format!("object.metadata.?ownerReferences.orValue([]).exists(o, {controls})");
    let index = format!("object.spec.containers.map(c, c.name).indexOf({})", json!(one.container));
    json!({
        "failurePolicy": "Fail",
        "reinvocationPolicy": "IfNeeded",
        "matchConstraints": {"namespaceSelector": namespace, "resourceRules": [created_pods()]},
        "matchConditions": [
            {"name": "asks-for-kraftlet", "expression": requests_kraftlet()},
            {"name": "is-of-the-stateful-set", "expression": owner},
            {"name": "was-not-injected-before", "expression": format!("!{}", has_sidecar())}
        ],
        // Another webhook may have added containers before it. Without a container of this name, the pod is rejected.
        "variables": [{"name": "kafka", "expression": index}],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch(one)}}]
    })
}

/// Without this policy, a pod whose own policy is missing would run a Kafka without TLS.
fn uninjected_pods_policy() -> Value {
    let message = "kraftlet: the pod requests kraftlet, but no policy injects it; create one with kraftlet inject \
                   --as-policy";
    json!({
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": [created_pods()]},
        "matchConditions": [{"name": "asks-for-kraftlet", "expression": requests_kraftlet()}],
        "validations": [{"expression": has_sidecar(), "message": message}]
    })
}

fn created_pods() -> Value {
    json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]})
}

/// The same condition as in the webhook's configuration. A pod with `"yes"` must not run without kraftlet.
fn requests_kraftlet() -> String {
    format!("object.metadata.?annotations[?{}].orValue(\"false\") != \"false\"", json!(INJECT_ANNOTATION))
}

fn has_sidecar() -> String {
    format!("object.spec.?initContainers.orValue([]).exists(c, c.name == {})", json!(SIDECAR_CONTAINER))
}

/// The patch in CEL: an expression for a list of `JSONPatch`, with one operation in each line.
fn patch(one: &StatefulSetChanges) -> String {
    let lines: Vec<String> = one.operations.iter().map(|operation| cel_operation(one, operation)).collect();
    format!("{}\n", lines.join(" +\n"))
}

/// Lists to which items are added. They may be missing in the template and exist in the pod: a StatefulSet adds the
/// volumes of its claims, and the API server adds that of the pod's token.
const LISTS: [&str; 4] = ["volumes", "initContainers", "env", "volumeMounts"];

fn cel_operation(one: &StatefulSetChanges, operation: &PatchOperation) -> String {
    let inner = operation.path.strip_prefix(&one.pointer).filter(|rest| rest.starts_with('/'));
    let in_kafka = |rest| format!("\"/spec/containers/\" + string(variables.kafka) + {}", json!(rest));
    let (path, parent) = match inner {
        Some(rest) => (in_kafka(rest), "object.spec.containers[variables.kafka]"),
        None => (json!(operation.path).to_string(), "object.spec"),
    };
    let key = operation.path.rsplit('/').next().unwrap_or_default();
    // A list with the init containers of a mesh is the whole list, in another order.
    let is_addition = |items: &&Vec<Value>| LISTS.contains(&key) && !items.iter().any(mesh::is_redirection);
    let Some(items) = operation.value.as_array().filter(is_addition) else {
        return format!("[{}]", cel_add(&path, &cel(&operation.value)));
    };
    let created = format!("(has({parent}.{key}) ? [] : [{}])", cel_add(&path, "[]"));
    let added = items.iter().map(|item| cel_add(&format!("{path} + \"/-\""), &cel(item)));
    format!("{created} +\n[{}]", added.collect::<Vec<_>>().join(", "))
}

fn cel_add(path: &str, value: &str) -> String {
    format!("JSONPatch{{op: \"add\", path: {path}, value: {value}}}")
}

/// A value as a CEL literal. In Kubernetes, all items of a list and all values of a map have the same type in CEL.
fn cel(value: &Value) -> String {
    let element = |one, has_only_strings| if has_only_strings { cel(one) } else { format!("dyn({})", cel(one)) };
    match value {
        Value::Array(items) => {
            let has_only_strings = items.iter().all(Value::is_string);
            let items: Vec<String> = items.iter().map(|item| element(item, has_only_strings)).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(entries) => {
            let has_only_strings = entries.values().all(Value::is_string);
            let entry = |(key, value)| format!("{}: {}", json!(key), element(value, has_only_strings));
            format!("{{{}}}", entries.iter().map(entry).collect::<Vec<_>>().join(", "))
        }
        // The JSON of strings, numbers, booleans and null is valid CEL.
        value => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::PodPatch;

    #[test]
    fn missing_lists_are_created_and_kafka_is_found_by_name() {
        let pod = json!({"spec": {"containers": [{"name": "proxy"}, {"name": "kafka"}]}});
        let mut pod_patch = PodPatch::new(&pod);
        pod_patch.push("/spec", "volumes", json!({"name": "run", "emptyDir": {"medium": "Memory"}}));
        pod_patch.push("/spec/containers/1", "env", json!({"name": "A", "value": "say \"x\""}));
        pod_patch.set("/spec", "enableServiceLinks", json!(false));
        let one = StatefulSetChanges {
            namespace: "prod".to_owned(),
            stateful_set: "events".to_owned(),
            container: "kafka".to_owned(),
            pointer: "/spec/containers/1".to_owned(),
            operations: pod_patch.operations,
        };
        let want = [
            r#"(has(object.spec.volumes) ? [] : [JSONPatch{op: "add", path: "/spec/volumes", value: []}]) +"#,
            r#"[JSONPatch{op: "add", path: "/spec/volumes" + "/-", value: {"emptyDir": dyn({"medium": "Memory"}), "name": dyn("run")}}] +"#,
            r#"(has(object.spec.containers[variables.kafka].env) ? [] : [JSONPatch{op: "add", path: "/spec/containers/" + string(variables.kafka) + "/env", value: []}]) +"#,
            r#"[JSONPatch{op: "add", path: "/spec/containers/" + string(variables.kafka) + "/env" + "/-", value: {"name": "A", "value": "say \"x\""}}] +"#,
            r#"[JSONPatch{op: "add", path: "/spec/enableServiceLinks", value: false}]"#,
        ];
        assert_eq!(patch(&one), format!("{}\n", want.join("\n")));
    }

    #[test]
    fn every_value_except_false_requests_kraftlet() {
        let want = r#"object.metadata.?annotations[?"kraftlet.dev/inject"].orValue("false") != "false""#;
        assert_eq!(requests_kraftlet(), want);
    }

    #[test]
    fn one_more_policy_rejects_pods_without_injection() {
        let one = StatefulSetChanges {
            namespace: "prod".to_owned(),
            stateful_set: "events".to_owned(),
            container: "kafka".to_owned(),
            pointer: "/spec/containers/0".to_owned(),
            operations: Vec::new(),
        };
        let kinds: Vec<String> = admission_policies(&[one])
            .iter()
            .map(|object| {
                format!("{} {}", object["kind"].as_str().unwrap(), object["metadata"]["name"].as_str().unwrap())
            })
            .collect();
        assert_eq!(
            kinds,
            [
                "MutatingAdmissionPolicy kraftlet.prod.events",
                "MutatingAdmissionPolicyBinding kraftlet.prod.events",
                "ValidatingAdmissionPolicy kraftlet.dev",
                "ValidatingAdmissionPolicyBinding kraftlet.dev"
            ]
        );
    }
}
