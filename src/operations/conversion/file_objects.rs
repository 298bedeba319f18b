//! The variables and the files that a container gets from the ConfigMaps and Secrets of the same manifests.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use crate::kubernetes::{list, object_name, text};

/// The objects that a pod can refer to. One without a namespace is in every namespace.
pub(super) struct FileObjects<'a> {
    /// All objects of the file, by kind and name.
    index: Rc<BTreeMap<&'a str, BTreeMap<&'a str, Vec<&'a Value>>>>,
    namespace: Option<&'a str>,
}

/// A ConfigMap or Secret that a container reads, and that is not in the manifests.
pub(super) struct MissingSource {
    pub kind: &'static str,
    pub name: String,
    /// The path of its mount, and those of the files that its volume lists. Empty if it has variables.
    pub paths: Vec<PathBuf>,
}

/// A variable or a property. It has no `Debug`, because its value may be a password.
#[derive(Clone)]
pub(super) struct NamedValue {
    pub name: String,
    /// `None` if only the pod has it.
    pub value: Option<String>,
    pub is_secret: bool,
}

pub(super) struct MountedFile {
    pub path: PathBuf,
    pub text: String,
    pub is_secret: bool,
}

pub(super) const CONFIG_MAP: &str = "ConfigMap";
pub(super) const SECRET: &str = "Secret";

impl<'a> FileObjects<'a> {
    pub(super) fn new(all: &[&'a Value]) -> Self {
        let mut index: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
        for &object in all {
            let of_kind = index.entry(text(object, "kind").unwrap_or_default()).or_default();
            of_kind.entry(object_name(object)).or_default().push(object);
        }
        Self { index: Rc::new(index), namespace: None }
    }

    pub(super) fn beside(&self, workload: &'a Value) -> Self {
        Self { index: Rc::clone(&self.index), namespace: namespace(workload) }
    }

    pub(super) fn of_kind(&self, kind: &str) -> impl Iterator<Item = &'a Value> {
        let all = self.index.get(kind).into_iter().flat_map(BTreeMap::values).flatten();
        all.copied().filter(|object| self.is_visible(object))
    }

    pub(super) fn find(&self, kind: &str, name: &str) -> Option<&'a Value> {
        self.index.get(kind)?.get(name)?.iter().copied().rfind(|object| self.is_visible(object))
    }

    /// In the kubelet's order, so a later variable replaces an earlier one of its name.
    pub(super) fn variables(&self, container: &Value) -> BTreeMap<String, NamedValue> {
        let mut variables = Vec::new();
        for source in list(Some(container), "envFrom") {
            let Some((kind, name)) = variable_source(source) else { continue };
            let prefix = text(source, "prefix").unwrap_or_default();
            for (key, value) in self.entries(kind, name) {
                let name = format!("{prefix}{key}");
                variables.push(NamedValue { name, value: Some(value), is_secret: kind == SECRET });
            }
        }

        for variable in list(Some(container), "env") {
            let name = text(variable, "name").unwrap_or_default().to_owned();
            let secret = variable.pointer("/valueFrom/secretKeyRef");
            let value = match variable.get("valueFrom") {
                None => Some(text(variable, "value").unwrap_or_default().to_owned()),
                Some(from) => {
                    self.entry(SECRET, secret).or_else(|| self.entry(CONFIG_MAP, from.get("configMapKeyRef")))
                }
            };
            variables.push(NamedValue { name, value, is_secret: secret.is_some() });
        }
        variables.into_iter().map(|variable| (variable.name.clone(), variable)).collect()
    }

    pub(super) fn mounted_files(&self, pod: &Value, container: &Value) -> Vec<MountedFile> {
        let mut files = Vec::new();
        for mount in list(Some(container), "volumeMounts") {
            let mount_path = Path::new(text(mount, "mountPath").unwrap_or_default());
            let sub_path = text(mount, "subPath").unwrap_or_default();
            for (kind, name, source) in file_sources(pod, mount) {
                for (key, text) in self.entries(kind, name) {
                    let Some(inside) = path_in_volume(source, &key) else { continue };
                    let Ok(below) = Path::new(inside).strip_prefix(sub_path) else { continue };
                    let path = mount_path.join(below).components().collect();
                    files.push(MountedFile { path, text, is_secret: kind == SECRET });
                }
            }
        }
        files
    }

    /// Those of Kafka's container, and the files of the init containers.
    pub(super) fn missing_sources(&self, pod: &Value, container: &Value) -> Vec<MissingSource> {
        let of_variables = list(Some(container), "envFrom").iter().filter_map(variable_source);
        let mut sources = Vec::from_iter(of_variables.map(|(kind, name)| (kind, name, Vec::new())));
        let containers = list(pod.get("spec"), "initContainers").iter().chain([container]);
        for mount in containers.flat_map(|one| list(Some(one), "volumeMounts")) {
            let folder = Path::new(text(mount, "mountPath").unwrap_or_default());
            for (kind, name, source) in file_sources(pod, mount) {
                let items = list(Some(source), "items").iter().filter_map(|item| text(item, "path"));
                let files = text(mount, "subPath").map_or_else(|| items.collect(), |file| vec![file]);
                let paths = files.iter().map(|file| folder.join(file)).chain([folder.to_owned()]);
                sources.push((kind, name, paths.collect()));
            }
        }
        sources.retain(|(kind, name, _)| self.find(kind, name).is_none());
        sources.into_iter().map(|(kind, name, paths)| MissingSource { kind, name: name.to_owned(), paths }).collect()
    }

    fn is_visible(&self, object: &Value) -> bool {
        namespace(object).zip(self.namespace).is_none_or(|(one, other)| one == other)
    }

    fn entry(&self, kind: &str, reference: Option<&Value>) -> Option<String> {
        self.entries(kind, text(reference?, "name")?).remove(text(reference?, "key")?)
    }

    /// The keys with their texts. Binary values are left out.
    fn entries(&self, kind: &str, name: &str) -> BTreeMap<String, String> {
        let mut entries = BTreeMap::new();
        let Some(object) = self.find(kind, name) else { return entries };
        for field in ["binaryData", "data", "stringData"] {
            for (key, value) in object.get(field).and_then(Value::as_object).into_iter().flatten() {
                let Some(value) = value.as_str() else { continue };
                let is_encoded = field == "binaryData" || (kind == SECRET && field == "data");
                let value = if is_encoded { decoded(value) } else { Some(value.to_owned()) };
                entries.extend(value.map(|value| (key.clone(), value)));
            }
        }
        entries
    }
}

impl MountedFile {
    pub(super) fn name(&self) -> Cow<'_, str> {
        self.path.file_name().unwrap_or_default().to_string_lossy()
    }

    pub(super) fn has_extension(&self, extension: &str) -> bool {
        self.path.extension() == Some(extension.as_ref())
    }
}

impl NamedValue {
    /// The value, if it may be printed or copied.
    pub(super) fn public_value(&self) -> Option<&str> {
        if self.is_secret { None } else { self.value.as_deref() }
    }
}

pub(super) fn namespace(object: &Value) -> Option<&str> {
    object.pointer("/metadata/namespace")?.as_str().filter(|name| !name.is_empty())
}

/// The kind and the name of the object in an entry of `envFrom`.
pub(super) fn variable_source(source: &Value) -> Option<(&'static str, &str)> {
    match source.get("configMapRef") {
        Some(reference) => Some((CONFIG_MAP, text(reference, "name")?)),
        None => Some((SECRET, text(source.get("secretRef")?, "name")?)),
    }
}

pub(super) fn volume_of<'v>(pod: &'v Value, mount: &Value) -> Option<&'v Value> {
    list(pod.get("spec"), "volumes").iter().find(|volume| volume.get("name") == mount.get("name"))
}

/// The kind and the name of each object in the volume of a mount, and the source with its `items`.
fn file_sources<'v>(pod: &'v Value, mount: &Value) -> Vec<(&'static str, &'v str, &'v Value)> {
    let Some(volume) = volume_of(pod, mount) else { return Vec::new() };
    let mut sources = Vec::new();
    for holder in list(volume.get("projected"), "sources").iter().chain([volume]) {
        for (kind, field) in [(CONFIG_MAP, "configMap"), (SECRET, "secret")] {
            let Some(source) = holder.get(field) else { continue };
            let name = text(source, "name").or(text(source, "secretName"));
            sources.extend(name.map(|name| (kind, name, source)));
        }
    }
    sources
}

fn path_in_volume<'v>(source: &'v Value, key: &'v str) -> Option<&'v str> {
    let items = list(Some(source), "items");
    if items.is_empty() {
        return Some(key);
    }
    text(items.iter().find(|item| text(item, "key") == Some(key))?, "path")
}

/// Go's decoder skips line breaks. A file with properties may have comments in ISO-8859-1.
fn decoded(base64: &str) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(base64.replace(['\r', '\n'], "")).ok().filter(|bytes| !bytes.contains(&0))?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}
