//! A backup of a cluster that runs, and its restore.

use std::collections::BTreeMap;

use anyhow::Result;
use serde_json::Value;

use crate::cases::kubernetes::random_commits::life::disks::{ClaimDisk, DiskFiles};
use crate::cases::kubernetes::random_commits::objects::{items, text};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::object_key;
use crate::kubernetes::velero;

#[derive(Clone)]
pub(super) struct ClusterCopy {
    pub cluster: StartedCluster,
    pub values: Value,
    /// Those of the namespace, as Velero would create them.
    pub objects: Vec<Value>,
    pub cas: Vec<Value>,
    /// By the kinds and names of their claims.
    pub disks: BTreeMap<String, DiskFiles>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StartedCluster {
    pub id: String,
    pub trust_anchors: String,
}

const CA_NAMESPACE: &str = "kraftlet-ca";

impl ClusterCopy {
    pub(super) fn take(kafka: &KafkaPods<'_>, cluster: StartedCluster, values: Value) -> Result<Self> {
        let objects = velero::back_up(kafka)?;
        let mut disks = BTreeMap::new();
        for claim in objects.iter().filter(|object| object["kind"] == "PersistentVolumeClaim") {
            disks.insert(object_key(claim), ClaimDisk::of(kafka, claim)?.read()?);
        }
        let objects = objects.iter().map(|object| velero::as_restored(object, &kafka.namespace)).collect();
        Ok(Self { cluster, values, objects, cas: list_cas(kafka)?, disks })
    }

    /// Creates those of its objects that are missing. Each claim among them gets its files, also if it exists. Returns the
    /// refusals.
    pub(super) fn restore(&self, kafka: &KafkaPods<'_>, objects: &[Value]) -> Result<String> {
        let refusals = velero::restore(kafka, objects)?;
        for claim in kafka.list("persistentvolumeclaims")? {
            let key = object_key(&claim);
            if objects.iter().any(|object| object_key(object) == key) {
                ClaimDisk::of(kafka, &claim)?.replace_files(&self.disks[&key])?;
            }
        }
        Ok(refusals)
    }
}

/// The Secrets of the CAs for the names of the cluster, with those that are set aside.
pub(super) fn list_cas(kafka: &KafkaPods<'_>) -> Result<Vec<Value>> {
    let listed = kafka.cluster.kubectl(&["get", "secrets", "-n", CA_NAMESPACE, "-o", "json"])?;
    let listed: Value = serde_json::from_str(&listed)?;
    let is_of_cluster = |secret: &&Value| {
        let metadata = &secret["metadata"];
        text(&metadata["name"]).starts_with(&kafka.namespace)
            || metadata["labels"]["kraftlet.dev/former-namespace"] == kafka.namespace
    };
    Ok(items(&listed["items"])
        .iter()
        .filter(is_of_cluster)
        .map(|secret| velero::as_restored(secret, CA_NAMESPACE))
        .collect())
}
