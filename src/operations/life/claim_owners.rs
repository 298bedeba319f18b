//! Decides which claims were those of a cluster whose StatefulSets no longer exist, and whether one is in use.

use serde_json::Value;

use crate::kubernetes::{CLUSTER_ANNOTATION, ObjectMeta, list, object_name};
use crate::workloads::StatefulSet;

/// A claim has the labels of its StatefulSet's selector. An application may have the same label `app`, so the name must
/// also be one that the chart or `new-cluster` gives.
pub(crate) fn is_of_cluster(claim: &ObjectMeta, cluster: &str) -> bool {
    let label = |name| claim.labels.get(name).map(String::as_str);
    if let Some(labelled) = label(CLUSTER_ANNOTATION) {
        return labelled == cluster;
    }
    let Some((stem, ordinal)) = claim.name.rsplit_once('-') else { return false };
    if label("app") != Some(cluster) || ordinal.parse::<u32>().is_err() {
        return false;
    }
    match (label("pool"), label("role")) {
        (Some(pool), _) => pool.starts_with(cluster) && stem.ends_with(&format!("-{pool}")),
        (None, Some(role @ ("broker" | "controller"))) => stem == format!("data-{cluster}-{role}"),
        (None, _) => stem == format!("data-{cluster}"),
    }
}

/// The StatefulSet or the pod that uses a claim. A pod that is being deleted does not count.
pub(crate) fn user_of(claim: &str, sets: &[StatefulSet], pods: &[Value]) -> Option<String> {
    if let Some(set) = sets.iter().find(|set| set.pod_of_claim(claim).is_some()) {
        return Some(format!("StatefulSet {}", set.metadata.name));
    }
    let is_claim =
        |volume: &Value| volume.pointer("/persistentVolumeClaim/claimName").is_some_and(|name| name == claim);
    let mut remaining = pods.iter().filter(|pod| pod.pointer("/metadata/deletionTimestamp").is_none());
    let pod = remaining.find(|pod| list(pod.get("spec"), "volumes").iter().any(is_claim))?;
    Some(format!("pod {}", object_name(pod)))
}
