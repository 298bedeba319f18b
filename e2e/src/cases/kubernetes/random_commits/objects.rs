//! The objects of the release, as the API server has them or as the chart renders them.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use kraftlet::base::yaml;
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::object_key;

/// By kind and name, such as `Service/events`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct ReleaseObjects(pub BTreeMap<String, Value>);

pub(super) const SETTINGS: &str = "ConfigMap/events";

pub(super) const RESOURCES: &str = "configmaps,statefulsets,services,networkpolicies,poddisruptionbudgets,serviceaccounts,\
                                    roles,rolebindings,podmonitors,tlsroutes,ingresses,routes";

impl ReleaseObjects {
    pub(super) fn stored(kafka: &KafkaPods<'_>) -> Result<Self> {
        let mut objects = kafka.list(RESOURCES)?;
        objects.retain(|object| {
            let metadata = &object["metadata"];
            metadata["labels"]["app.kubernetes.io/name"] == "kafka" && metadata["deletionTimestamp"].is_null()
        });
        Ok(Self(objects.into_iter().map(|object| (object_key(&object), object)).collect()))
    }

    /// Null if there is no such object.
    pub(super) fn get(&self, key: &str) -> &Value {
        self.0.get(key).unwrap_or(&Value::Null)
    }

    pub(super) fn settings(&self) -> Result<Value> {
        let settings = yaml::parse(text(&self.get(SETTINGS)["data"]["cluster.yaml"]))?;
        Ok(settings.context("there are no settings")?.value())
    }

    /// An object without what Kubernetes and the tools record in it.
    pub(super) fn content(&self, key: &str) -> Value {
        let Value::Object(mut object) = self.get(key).clone() else { return Value::Null };
        let mut annotations = object["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
        annotations.retain(|name, _| !name.starts_with("kubectl.kubernetes.io/"));
        object["metadata"] = json!({"labels": object["metadata"]["labels"], "annotations": annotations});
        object.remove("status");
        if let Some(Value::Object(spec)) = object.get_mut("spec") {
            spec.retain(|name, _| !name.starts_with("clusterIP") && name != "healthCheckNodePort");
            if spec.get("type").is_some_and(|kind| kind == "LoadBalancer") {
                spec["ports"][0]["nodePort"].take();
            }
        }
        object.into()
    }
}

/// The pools and the names of the pods in settings.
pub(super) fn nodes(settings: &Value) -> Vec<(&Value, String)> {
    let mut nodes = Vec::new();
    for pool in items(&settings["pools"]) {
        for ordinal in 0..pool["replicas"].as_u64().unwrap_or_default() {
            nodes.push((pool, format!("{}-{ordinal}", text(&pool["statefulSet"]))));
        }
    }
    nodes
}

/// Whether `whole` has all of `part`. The API server adds defaults, drops empty values, and writes quantities as text.
pub(super) fn contains(whole: &Value, part: &Value) -> bool {
    match part {
        Value::Object(entries) => entries.iter().all(|(key, value)| contains(&whole[key], value)),
        Value::Array(wanted) => {
            items(whole).len() == wanted.len()
                && items(whole).iter().zip(wanted).all(|(one, other)| contains(one, other))
        }
        Value::Number(number) => whole == part || text(whole) == number.to_string(),
        _ => whole == part || part.is_null(),
    }
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
