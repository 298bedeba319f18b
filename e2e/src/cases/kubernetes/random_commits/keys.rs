//! All keys of the chart's schema, which includes that of the settings, and the values to try for each.

use std::collections::BTreeMap;
use std::fs;

use anyhow::Result;
use serde_json::{Value, json};

use crate::kubernetes::stand_ins::read_yaml;
use crate::repository;

#[derive(Debug, Clone)]
pub(super) struct ValuesKey {
    /// Such as `settings.listeners[].port` or `settings.certificates.*.lifetime`. If it ends in `[]`, it stands for the
    /// addition or the removal of an item.
    pub path: String,
    pub candidates: Vec<Value>,
    /// Null if the schema has none.
    pub default: Value,
}

pub(super) struct KeyCatalogue {
    pub keys: Vec<ValuesKey>,
    samples: BTreeMap<String, Vec<Value>>,
}

impl KeyCatalogue {
    pub(super) fn read() -> Result<Self> {
        let schema: Value =
            serde_json::from_slice(&fs::read(repository().join("manifests/kafka/values.schema.json"))?)?;
        let samples = serde_json::from_value(read_yaml("e2e/kubernetes/random-commits/samples.yaml")?)?;
        let mut catalogue = Self { keys: Vec::new(), samples };
        catalogue.add(&schema, &schema, "");
        Ok(catalogue)
    }

    pub(super) fn samples(&self, path: &str) -> &[Value] {
        let matching = self.samples.iter().filter(|(end, _)| path == *end || path.ends_with(&format!(".{end}")));
        matching.max_by_key(|(end, _)| end.len()).map_or(&[], |(_, samples)| samples)
    }

    fn add(&mut self, root: &Value, field: &Value, path: &str) {
        let schema = resolve(root, field);
        let items = resolve(root, &schema["items"]);
        let entries = resolve(root, &schema["additionalProperties"]);
        if let Some(properties) = schema["properties"].as_object() {
            for (name, property) in properties {
                self.add(root, property, format!("{path}.{name}").trim_start_matches('.'));
            }
        } else if entries["properties"].is_object() {
            self.add(root, entries, &format!("{path}.*"));
        } else if items["properties"].is_object() && self.samples(path).is_empty() {
            let path = format!("{path}[]");
            self.add(root, items, &path);
            self.keys.push(ValuesKey { candidates: self.samples(&path).to_vec(), path, default: Value::Null });
        } else {
            let samples = self.samples(path);
            let candidates = if samples.is_empty() { choices(schema) } else { samples.to_vec() };
            self.keys.push(ValuesKey { path: path.to_owned(), candidates, default: field["default"].clone() });
        }
    }
}

fn resolve<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    let reference = schema["$ref"].as_str().or(schema["anyOf"][0]["$ref"].as_str());
    reference.and_then(|reference| root.pointer(&reference[1..])).map_or(schema, |target| resolve(root, target))
}

fn choices(schema: &Value) -> Vec<Value> {
    if schema["type"] == "boolean" {
        return vec![json!(false), json!(true)];
    }
    let constants = schema["oneOf"].as_array().into_iter().flatten().map(|choice| &choice["const"]);
    schema["enum"].as_array().into_iter().flatten().chain(constants).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_of_the_schema_has_a_value_to_try() {
        let mut keys = KeyCatalogue::read().unwrap().keys;
        assert!(keys.iter().any(|key| key.path == "settings.certificates.*.source.certManager.issuer.name"));
        keys.retain(|key| key.candidates.is_empty());
        assert!(keys.is_empty(), "want these in e2e/kubernetes/random-commits/samples.yaml: {keys:#?}");
    }
}
