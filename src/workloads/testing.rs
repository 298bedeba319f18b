//! Pods for tests.

use serde_json::{Value as Json, json};

use crate::workloads::cluster_pod::ClusterPod;

/// A pod of cluster `events`.
pub(crate) fn pod(name: &str, status: Json) -> ClusterPod {
    let pod = json!({
        "metadata": {"name": name, "uid": format!("uid-of-{name}"), "labels": {"kraftlet.dev/cluster": "events"}},
        "spec": {
            "initContainers": [{"name": "kraftlet-init"}, {
                "name": "kraftlet",
                "ports": [{"name": "metrics", "containerPort": 1}, {"name": "kraftlet", "containerPort": 9740}],
            }],
            "containers": [{"name": "kafka"}],
        },
        "status": status,
    });
    serde_json::from_value(pod).unwrap()
}

pub(crate) fn ready() -> Json {
    json!({
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True"}],
        "initContainerStatuses": [
            {"name": "kraftlet-init", "state": {"terminated": {"exitCode": 0, "reason": "Completed"}}},
            {"name": "kraftlet", "state": {"running": {"startedAt": "2026-11-23T18:08:54Z"}}},
        ],
        "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
    })
}
