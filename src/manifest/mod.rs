//! Reads whole manifests: their objects, the settings in a ConfigMap, and Kafka's container in a pod.
//!
//! [`crate::inject`] decides what to change in them.

mod refusal;
mod pod_patch;
mod kafka_container;
mod stored_settings;
mod objects;
mod document;
mod file;

pub(crate) use document::{ManifestDocument, ManifestObject};
pub use file::{kafka_variables, settings_in, settings_text_in};
pub(crate) use kafka_container::KafkaContainer;
pub use pod_patch::{PatchOperation, apply_patch};
pub(crate) use pod_patch::{PodPatch, escaped, unescaped};
pub use refusal::InjectionRefusal;
pub use stored_settings::{SettingsResult, parse_settings, settings_missing, settings_text, settings_value};
