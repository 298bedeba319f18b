//! The objects in the value of a document, as the API server gets them from kubectl.

use serde_json::{Value, json};

use crate::kubernetes::text;

/// Each object after the JSON pointer to it. For kubectl, everything with `items` is a list.
pub(crate) fn objects_in(document: &Value) -> Vec<(String, Value)> {
    let mut objects = Vec::new();
    add_objects(&mut objects, String::new(), document, None);
    objects
}

/// The items of a `StatefulSetList` need no kind of their own, and get `item_kind`.
fn add_objects(objects: &mut Vec<(String, Value)>, pointer: String, value: &Value, item_kind: Option<&str>) {
    if let Some(items) = value.get("items").and_then(Value::as_array) {
        let item_kind = text(value, "kind").and_then(|kind| kind.strip_suffix("List"));
        for (index, item) in items.iter().enumerate() {
            add_objects(objects, format!("{pointer}/items/{index}"), item, item_kind);
        }
        return;
    }
    let Value::Object(mut object) = without_nulls(value) else { return };
    if let Some(kind) = item_kind {
        object.entry("kind").or_insert_with(|| kind.into());
    }
    let mut object = Value::Object(object);
    for volumes in ["/spec/volumes", "/spec/template/spec/volumes"] {
        object.pointer_mut(volumes).and_then(Value::as_array_mut).into_iter().flatten().for_each(add_default_source);
    }
    objects.push((pointer, object));
}

/// For the API server, a field without a value is not set. Helm templates leave many such fields.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(entries) => {
            let set = entries.iter().filter(|(_, value)| !value.is_null());
            set.map(|(key, value)| (key.clone(), without_nulls(value))).collect()
        }
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        value => value.clone(),
    }
}

/// A volume without a source is an `emptyDir` (`SetDefaults_Volume` in k8s.io/kubernetes).
fn add_default_source(volume: &mut Value) {
    if let Value::Object(fields) = volume
        && fields.keys().all(|key| key == "name")
    {
        fields.insert("emptyDir".to_owned(), json!({}));
    }
}
