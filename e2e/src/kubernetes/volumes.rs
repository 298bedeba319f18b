//! Volumes for a Kubernetes without workers. The harness stands in for a provisioner.

use std::fs;

use anyhow::Result;
use serde_json::json;

use crate::kubernetes::kafka::KafkaPods;

/// Creates PersistentVolumes with folders of this machine, one for the volume claim of each pod.
pub fn create_volumes(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.pods.iter().try_for_each(|pod| create_volume(kafka, pod))
}

pub fn create_volume(kafka: &KafkaPods<'_>, pod: &str) -> Result<()> {
    let path = kafka.cluster.node.folder.join("disks").join(&kafka.namespace).join(pod);
    fs::create_dir_all(&path)?;
    let node = json!([{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node1"]}]);
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": {"name": format!("{}-{pod}", kafka.namespace)},
        "spec": {
            "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"],
            "persistentVolumeReclaimPolicy": "Retain",
            "claimRef": {"namespace": kafka.namespace, "name": format!("data-{pod}")},
            "local": {"path": path},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": node}]}},
        },
    });
    kafka.apply(&volume.to_string())
}
