//! Nested mounts, a disk above a `VOLUME` of the image, and a volume that cannot be mounted. No Kafka runs.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;
use crate::wait;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.apply(&attached_pod("nested-0").to_string())?;
    let mounts =
        kafka.context.eventually("beside nested mounts, the sidecar and then Kafka's container start", || {
            kafka.kubectl(&["exec", "nested-0", "-c", "kafka", "--", "busybox", "cat", "/proc/mounts"])
        })?;
    let claim = "the image's VOLUME hides a folder of the disk at /var/lib/kafka";
    kafka.context.verify_observed(claim, mounts.contains(" /var/lib/kafka/data "), &mounts)?;

    let admit = ["create", "--dry-run=server", "-o", "json", "-f", "-"];
    let admitted = kafka.kubectl_with(&admit, &attached_pod("read-only-0").to_string())?.require_success("kubectl")?;
    let mut control: Value = serde_json::from_str(&admitted.stdout)?;
    let mounts = control["spec"]["initContainers"][0]["volumeMounts"].as_array_mut();
    let outer = mounts.into_iter().flatten().find(|mount| mount["name"] == "config");
    outer.context("the sidecar has no mount `config`")?["readOnly"] = json!(true);
    kafka.kubectl_with(&["create", "-f", "-"], &control.to_string())?.require_success("kubectl create")?;
    kafka.context.eventually("with a read-only outer mount, the runtime cannot start the sidecar", || {
        let status = kafka.field("pod", "read-only-0", "{.status.initContainerStatuses}")?;
        wait::holds(status.contains("read-only file system"), || status.clone())
    })?;
    explain_missing_volume(kafka)
}

fn explain_missing_volume(kafka: &KafkaPods<'_>) -> Result<()> {
    let mut pod = attached_pod("waiting-0");
    pod["metadata"]["annotations"]["kraftlet.dev/cluster"] = json!("waiting");
    pod["spec"]["volumes"][1] = json!({"name": "stores", "secret": {"secretName": "gone"}});
    kafka.apply(&pod.to_string())?;
    kafka.context.eventually("doctor quotes why the kubelet cannot mount a volume", || {
        let printed = kafka.run_plugin(&["doctor", "--cluster", "waiting"])?.output();
        wait::holds(printed.contains("FailedMount") && printed.contains("\"gone\""), || printed)
    })
}

fn attached_pod(name: &str) -> Value {
    let annotations = json!({
        "kraftlet.dev/inject": "true",
        "kraftlet.dev/mode": "attach",
        "kraftlet.dev/server-properties": "/etc/kafka/kafka.properties"
    });
    let container = json!({
        "name": "kafka",
        "image": "localhost/apache/kafka:4.4.0",
        "imagePullPolicy": "Never",
        "command": ["busybox", "sleep", "3600"],
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [
            {"name": "config", "mountPath": "/etc/kafka"},
            {"name": "stores", "mountPath": "/etc/kafka/secrets", "readOnly": true},
            {"name": "data", "mountPath": "/var/lib/kafka"}
        ]
    });
    let volumes = ["config", "stores", "data"].map(|name| json!({"name": name, "emptyDir": {}}));
    let security = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"securityContext": security, "volumes": volumes, "containers": [container]}
    })
}
