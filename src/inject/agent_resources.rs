//! The requests and limits that a pod asks for kraftlet's containers, as a LimitRange or a ResourceQuota may require.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::kubernetes::{RESOURCES_ANNOTATION, annotation, positive_number, quantity_value};
use crate::manifest::InjectionRefusal;

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
struct ContainerResources {
    requests: BTreeMap<String, Value>,
    limits: BTreeMap<String, Value>,
}

const RESOURCES: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// Several times the size of an annotation that has all resources.
const MAX_ANNOTATION_BYTES: usize = 1024;

/// `defaults` with the values in the pod's annotation. A default that would contradict such a value follows it.
pub(crate) fn with_annotation(defaults: Value, pod: &Value) -> Result<Value, InjectionRefusal> {
    let Some(text) = annotation(pod, RESOURCES_ANNOTATION) else { return Ok(defaults) };
    let Some(own) = parse(text) else {
        let want = r#"JSON such as {"requests": {"cpu": "50m"}, "limits": {"memory": "128Mi"}}"#;
        return Err(InjectionRefusal::invalid_annotation(RESOURCES_ANNOTATION, text, want));
    };
    let mut merged = ContainerResources::deserialize(defaults).unwrap_or_default();
    merged.requests.extend(own.requests.clone());
    merged.limits.extend(own.limits.clone());
    for (name, limit) in &mut merged.limits {
        let Some(request) = merged.requests.get_mut(name) else { continue };
        if amount(request) <= amount(limit) {
            continue;
        }
        if !own.limits.contains_key(name) {
            limit.clone_from(request);
        } else if !own.requests.contains_key(name) {
            request.clone_from(limit);
        } else {
            let want = format!("a {name} request that does not exceed its limit");
            return Err(InjectionRefusal::invalid_annotation(RESOURCES_ANNOTATION, text, &want));
        }
    }
    Ok(json!(merged))
}

fn parse(text: &str) -> Option<ContainerResources> {
    if text.len() > MAX_ANNOTATION_BYTES {
        return None;
    }
    let resources: ContainerResources = serde_json::from_str(text).ok()?;
    let mut entries = resources.requests.iter().chain(&resources.limits);
    let is_valid = entries.all(|(name, quantity)| RESOURCES.contains(&name.as_str()) && amount(quantity).is_some());
    is_valid.then_some(resources)
}

fn amount(quantity: &Value) -> Option<f64> {
    let Some(text) = quantity.as_str() else { return positive_number(&quantity.to_string()) };
    quantity_value(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `want` has the requests of CPU and memory, and then their limits.
    fn check(text: &str, want: Option<Value>) {
        let defaults = json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}});
        let merged = with_annotation(defaults, &json!({"metadata": {"annotations": {RESOURCES_ANNOTATION: text}}}));
        let paths = ["/requests/cpu", "/requests/memory", "/limits/cpu", "/limits/memory"];
        assert_eq!(merged.ok().map(|merged| json!(paths.map(|path| merged.pointer(path)))), want, "{text}");
    }

    #[test]
    fn annotation_is_merged_into_the_defaults() {
        check(r#"{"requests": {"cpu": "50m"}, "limits": {"cpu": 1}}"#, Some(json!(["50m", "16Mi", 1, "64Mi"])));
        check(r#"{"requests": {"memory": "1Gi"}}"#, Some(json!(["10m", "1Gi", null, "1Gi"])));
        check(r#"{"limits": {"cpu": "5m"}}"#, Some(json!(["5m", "16Mi", "5m", "64Mi"])));
        check(r#"{"requests": {"cpu": 1}, "limits": {"cpu": "900m"}}"#, None);
        check(r#"{"request": {"cpu": 1}}"#, None);
        check(r#"{"limits": {"ram": "1Gi"}}"#, None);
        check(r#"{"limits": {"memory": "1 GB"}}"#, None);
        check("cpu: 1", None);
    }
}
