//! The mounts of an attached Kafka whose files never change while its pod runs.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::kubernetes::{list, text};
use crate::manifest::KafkaContainer;

/// The paths of Kafka's mounts whose files stay as they were at the start of the pod. A renewed Secret does not reach
/// a keystore there: Bitnami's chart, for example, copies it to an `emptyDir` in an init container.
pub(crate) fn fixed_mounts<'a>(kafka: &KafkaContainer<'a>) -> Vec<&'a str> {
    let spec = kafka.patch.pod.get("spec");
    let sidecars = list(spec, "initContainers").iter().filter(|one| text(one, "restartPolicy") == Some("Always"));
    let mounts_of_running =
        list(spec, "containers").iter().chain(sidecars).flat_map(|one| list(Some(one), "volumeMounts"));
    let writable = mounts_of_running.filter(|mount| mount.get("readOnly") != Some(&Value::Bool(true)));
    let written_volumes: BTreeSet<&str> = writable.filter_map(|mount| text(mount, "name")).collect();
    let is_fixed = |mount: &&Value| {
        let name = text(mount, "name").unwrap_or_default();
        let volume = list(spec, "volumes").iter().find(|volume| text(volume, "name") == Some(name));
        let is_kind = |kind: &str| volume.is_some_and(|volume| volume.get(kind).is_some());
        // The kubelet does not update a mount with a `subPath` (Kubernetes, "Volumes").
        let has_sub_path = text(mount, "subPath").is_some_and(|path| !path.is_empty());
        (is_kind("emptyDir") && !written_volumes.contains(name))
            || (has_sub_path && ["secret", "configMap", "projected"].into_iter().any(is_kind))
    };
    let mounts = kafka.list("volumeMounts");
    let contains_mount = |path: &str| {
        let folder = format!("{}/", path.trim_end_matches('/'));
        let mut paths = mounts.iter().filter_map(|mount| text(mount, "mountPath"));
        paths.any(|other| other != path && other.starts_with(&folder))
    };
    let paths = mounts.iter().filter(is_fixed).filter_map(|mount| text(mount, "mountPath"));
    paths.filter(|path| !contains_mount(path)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_mounts_that_nothing_updates_are_fixed() {
        let check = |mounts: Value, sidecar_mounts: Value, want: &[&str]| {
            let pod = json!({"spec": {
                "initContainers": [
                    {"name": "copy", "volumeMounts": [{"name": "copies", "mountPath": "/out"}]},
                    {"name": "renewer", "restartPolicy": "Always", "volumeMounts": sidecar_mounts}
                ],
                "containers": [{"name": "kafka", "volumeMounts": mounts}],
                "volumes": [{"name": "copies", "emptyDir": {}}, {"name": "tls", "secret": {"secretName": "tls"}}]
            }});
            assert_eq!(fixed_mounts(&KafkaContainer::find(&pod).unwrap()), want, "{pod}");
        };
        let copies = json!({"name": "copies", "mountPath": "/certs", "readOnly": true});
        let writable = json!({"name": "copies", "mountPath": "/certs"});
        check(json!([copies]), json!([]), &["/certs"]);
        check(json!([copies]), json!([copies]), &["/certs"]);
        check(json!([copies]), json!([writable]), &[]);
        check(json!([writable]), json!([]), &[]);
        check(json!([copies, {"name": "tls", "mountPath": "/certs/live"}]), json!([]), &[]);
        check(json!([{"name": "tls", "mountPath": "/a.jks", "subPath": "a.jks"}]), json!([]), &["/a.jks"]);
        check(json!([{"name": "data", "mountPath": "/data", "subPath": "a", "readOnly": true}]), json!([]), &[]);
    }
}
