//! The pod that a StatefulSet, or a similar owner, creates after one of its pods has ended.

use serde_json::{Value, json};

use crate::kubernetes::{list, object_name, text};

/// The pod `name` as its owner sends it to the API server (`newStatefulSetPod`). `None` if the owner has no template.
pub fn next_pod(owner: &Value, name: &str) -> Option<Value> {
    let owner_spec = owner.get("spec")?;
    let template = owner_spec.get("template")?;
    let mut spec = template.get("spec")?.as_object()?.clone();
    spec.insert("hostname".to_owned(), json!(name));
    spec.insert("subdomain".to_owned(), json!(text(owner_spec, "serviceName")));
    spec.insert("volumes".to_owned(), volumes(owner_spec, name));
    let reference = json!({
        "apiVersion": owner.get("apiVersion"),
        "kind": owner.get("kind"),
        "name": object_name(owner),
        "uid": owner.pointer("/metadata/uid"),
        "controller": true,
    });
    let metadata = json!({
        "name": name,
        "labels": template.pointer("/metadata/labels"),
        "annotations": template.pointer("/metadata/annotations"),
        "ownerReferences": [reference],
    });
    Some(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
}

/// A claim takes the place of a volume with the same name.
fn volumes(owner_spec: &Value, pod: &str) -> Value {
    let claims: Vec<&str> = list(Some(owner_spec), "volumeClaimTemplates").iter().map(object_name).collect();
    let of_claims = claims
        .iter()
        .map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": format!("{name}-{pod}")}}));
    let of_template = list(owner_spec.pointer("/template/spec"), "volumes").iter();
    let others = of_template.filter(|volume| !claims.contains(&text(volume, "name").unwrap_or_default()));
    of_claims.chain(others.cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_has_the_name_the_service_and_the_claims() {
        let template = json!({"spec": {"volumes": [{"name": "data", "emptyDir": {}}, {"name": "other"}]}});
        let claims = json!([{"metadata": {"name": "data"}}]);
        let set = json!({"spec": {"serviceName": "kafka", "template": template, "volumeClaimTemplates": claims}});
        let claim = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-events-1"}});
        let want = json!({"hostname": "events-1", "subdomain": "kafka", "volumes": [claim, {"name": "other"}]});
        assert_eq!(next_pod(&set, "events-1").unwrap()["spec"], want);
        assert_eq!(next_pod(&json!({"spec": {"pods": []}}), "events-1"), None);
    }
}
