//! The metadata of a pod, of its template and of a StatefulSet, with only the labels and annotations in use.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Deserializer};

use crate::base::reporting::{BoundedText, json_format};
use crate::kubernetes::OwnerReference;
use crate::workloads::bounded;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct KnownMetadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub generation: i64,
    /// By the API server's clock, to the second.
    #[serde(with = "json_format")]
    pub creation_timestamp: Option<SystemTime>,
    /// For a pod, this is the end of its grace period.
    #[serde(with = "json_format")]
    pub deletion_timestamp: Option<SystemTime>,
    deletion_grace_period_seconds: Option<u64>,
    #[serde(deserialize_with = "bounded::list")]
    pub finalizers: Vec<BoundedText>,
    pub labels: KnownLabels,
    pub annotations: KnownAnnotations,
    #[serde(rename = "ownerReferences", deserialize_with = "controlling_owner")]
    owner: Option<OwnerReference>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct KnownLabels {
    /// The name of the cluster.
    #[serde(rename = "kraftlet.dev/cluster", deserialize_with = "bounded::optional_name")]
    pub cluster: Option<String>,
    /// The revision of the template that a pod was created from (`StatefulSetRevisionLabel`).
    #[serde(rename = "controller-revision-hash", deserialize_with = "bounded::optional_name")]
    pub revision: Option<String>,
    #[serde(rename = "topology.kubernetes.io/zone", deserialize_with = "bounded::optional_name")]
    pub zone: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct KnownAnnotations {
    #[serde(rename = "kraftlet.dev/accept", deserialize_with = "bounded::text")]
    pub accept: String,
    /// The name of the ConfigMap with the settings.
    #[serde(rename = "kraftlet.dev/cluster", deserialize_with = "bounded::optional_name")]
    pub cluster: Option<String>,
    #[serde(rename = "kraftlet.dev/inject", deserialize_with = "bounded::name")]
    pub inject: String,
    /// The version of kraftlet that has added the agent.
    #[serde(rename = "kraftlet.dev/injected", deserialize_with = "bounded::name")]
    pub injected: String,
    #[serde(rename = "kraftlet.dev/mode", deserialize_with = "bounded::name")]
    pub mode: String,
    #[serde(rename = "kraftlet.dev/container", deserialize_with = "bounded::optional_name")]
    pub container: Option<String>,
    #[serde(rename = "kraftlet.dev/settings-revision", deserialize_with = "bounded::optional_name")]
    pub settings_revision: Option<String>,
    #[serde(rename = "kraftlet.dev/stopped-replicas", deserialize_with = "bounded::name")]
    pub stopped_replicas: String,
    #[serde(rename = "kraftlet.dev/client", deserialize_with = "bounded::optional_name")]
    pub client: Option<String>,
    #[serde(rename = "kraftlet.dev/zone", deserialize_with = "bounded::optional_name")]
    pub zone: Option<String>,
}

impl KnownMetadata {
    /// For a Kafka pod, this is a StatefulSet, KubeDB's PetSet, Strimzi's StrimziPodSet or similar.
    pub fn controlling_owner(&self) -> Option<&OwnerReference> {
        self.owner.as_ref()
    }

    /// The time between the deletion and `deletion_timestamp`.
    pub fn deletion_grace_period(&self) -> Duration {
        Duration::from_secs(self.deletion_grace_period_seconds.unwrap_or_default())
    }
}

impl KnownAnnotations {
    pub fn is_attached(&self) -> bool {
        self.mode == "attach"
    }

    /// The ConfigMap with the settings of a pod or a template; `None` in attach mode, and without kraftlet.
    pub fn config_map(&self) -> Option<&str> {
        if self.inject == "true" && !self.is_attached() { self.cluster.as_deref() } else { None }
    }
}

/// The API server has no limit for the texts of an owner.
fn controlling_owner<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<OwnerReference>, D::Error> {
    let found = bounded::find(deserializer, |owner: &OwnerReference| owner.controller)?;
    Ok(found.map(|owner| OwnerReference {
        api_version: bounded::cut_name(owner.api_version),
        kind: bounded::cut_name(owner.kind),
        name: bounded::cut_name(owner.name),
        uid: bounded::cut_name(owner.uid),
        controller: true,
    }))
}
