//! Probes and rules for placement that do not fit a pool.

use serde_json::Value;

use crate::cluster::{Cluster, Listener, Pool};
use crate::kubernetes::text;
use crate::manifest::KafkaContainer;

/// A probe on the port of a listener that only nodes of the other role have.
pub(super) fn probe_warning(kafka: &KafkaContainer<'_>, pool: &Pool, cluster: &Cluster) -> Option<String> {
    let port = kafka.container.pointer("/livenessProbe/tcpSocket/port")?.as_u64()?;
    let has_port = |listener: &Listener| u64::from(listener.port) == port;
    let node = cluster.first_node(pool, "default")?;
    if cluster.listeners_of(&node).any(has_port) || !cluster.listeners.iter().any(has_port) {
        return None;
    }
    Some(format!(
        "a {} does not listen on port {port}, so its livenessProbe restarts it repeatedly; remove the probe, or \
         replace it with {{exec: {{command: [\"true\"]}}}}",
        pool.roles
    ))
}

/// An `affinity` for the choice of machines easily replaces the one that keeps the pods apart.
pub(super) fn spreading_warning(pod: &Value) -> Option<String> {
    let affinity = pod.pointer("/spec/affinity")?.as_object()?;
    let mut constraints =
        pod.pointer("/spec/topologySpreadConstraints").and_then(Value::as_array).into_iter().flatten();
    let is_spread = affinity.contains_key("podAntiAffinity")
        || constraints.any(|constraint| text(constraint, "topologyKey") == Some("kubernetes.io/hostname"));
    if is_spread || affinity.is_empty() {
        return None;
    }
    Some(
        "affinity has no podAntiAffinity, so the pods may share a machine; add a podAntiAffinity for \
         kubernetes.io/hostname"
            .to_owned(),
    )
}
