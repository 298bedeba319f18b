//! A pod with the fields that webhook, signer and plugin use.

use std::net::SocketAddr;

use jiff::Timestamp;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use crate::base::reporting::rfc3339;
use crate::kubernetes::{
    ContainerExit, INIT_CONTAINER, OwnerReference, PodMetadata, PodName, RUN_VOLUME, SIDECAR_CONTAINER,
};
use crate::workloads::bounded;
use crate::workloads::kafka_container::{ContainerTraits, find_kafka_container};
use crate::workloads::metadata::KnownMetadata;
use crate::workloads::pod_status::PodStatus;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Pod {
    pub metadata: KnownMetadata,
    pub spec: PodSpec,
    pub status: PodStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    /// Empty until the pod is scheduled.
    pub node_name: String,
    pub service_account_name: String,
    /// Whether the pod has the addresses of its Kubernetes node.
    pub host_network: bool,
    #[serde(deserialize_with = "bounded::list")]
    init_containers: Vec<Container>,
    #[serde(deserialize_with = "bounded::list")]
    containers: Vec<Container>,
    /// Whether one of its volumes is a PVC.
    #[serde(rename = "volumes", deserialize_with = "has_claim")]
    pub has_claim: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    #[serde(deserialize_with = "bounded::text")]
    image: String,
    #[serde(rename = "ports", deserialize_with = "read_port")]
    read_port: Option<u16>,
    #[serde(rename = "volumeMounts", deserialize_with = "mounts_run_volume")]
    mounts_run_volume: bool,
}

/// A port, a mount or a volume.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NamedItem {
    name: String,
    container_port: u16,
    persistent_volume_claim: Option<IgnoredAny>,
}

/// The default port for status requests, if the pod has no named port for them.
const DEFAULT_READ_PORT: u16 = 9640;

impl Pod {
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    pub fn created_at(&self) -> Option<Timestamp> {
        self.metadata.creation_timestamp.map(rfc3339)
    }

    /// When the grace period of a pod that is being deleted ends.
    pub fn deletion_deadline(&self) -> Option<Timestamp> {
        self.metadata.deletion_timestamp.map(rfc3339)
    }

    /// Empty until the pod has one.
    pub fn ip(&self) -> &str {
        &self.status.pod_ip
    }

    /// What the downward API gives to the templates of the settings, if this pod had that name and namespace.
    pub(crate) fn facts_as(&self, name: PodName, namespace: &str) -> PodMetadata {
        PodMetadata {
            name,
            namespace: Some(namespace.to_owned()),
            ip: self.status.pod_ip.parse().ok(),
            host_ip: self.status.host_ip.parse().ok(),
            node_name: Some(self.spec.node_name.clone()).filter(|name| !name.is_empty()),
            zone: None,
        }
    }

    /// The Kubernetes node; empty until the pod is scheduled.
    pub fn machine(&self) -> &str {
        &self.spec.node_name
    }

    /// The zone of its machine, if Kubernetes or the webhook has copied it to the pod.
    pub fn zone(&self) -> Option<&str> {
        self.metadata.labels.zone.as_deref().or(self.metadata.annotations.zone.as_deref())
    }

    /// The name in its label; empty if it has none.
    pub fn cluster(&self) -> &str {
        self.metadata.labels.cluster.as_deref().unwrap_or_default()
    }

    pub fn has_owner(&self) -> bool {
        self.metadata.controlling_owner().is_some()
    }

    /// Its owner, if that is a StatefulSet.
    pub fn stateful_set(&self) -> Option<&OwnerReference> {
        self.metadata.controlling_owner().filter(|owner| owner.api_version == "apps/v1" && owner.kind == "StatefulSet")
    }

    pub fn has_agent(&self) -> bool {
        self.agent().is_some() && !self.cluster().is_empty()
    }

    pub fn agent_image(&self) -> Option<&str> {
        self.agent().map(|agent| agent.image.as_str())
    }

    /// The read port of its agent.
    pub fn agent_address(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.status.pod_ip.parse().ok()?, self.agent()?.read_port?))
    }

    /// The port on which the pod's agent serves its status, or why the agent is not running.
    pub fn read_port(&self) -> Result<u16, String> {
        let Some(agent) = self.agent() else {
            return Err(format!("the pod has no container {SIDECAR_CONTAINER}; kraftlet was not injected"));
        };
        if !self.is_running(SIDECAR_CONTAINER) {
            return Err(self.status.not_running_reason());
        }
        Ok(agent.read_port.unwrap_or(DEFAULT_READ_PORT))
    }

    /// The name of Kafka's container.
    pub fn kafka_container(&self) -> Option<&str> {
        let traits = Vec::from_iter(self.spec.containers.iter().map(Container::traits));
        let (_, index) = find_kafka_container(self.metadata.annotations.container.as_deref(), &traits)?;
        traits.get(index).map(|container| container.name)
    }

    /// Whether Kafka's container runs, as the kubelet has last reported it. If that container is unknown, any counts.
    pub fn is_kafka_running(&self) -> bool {
        let kafka = self.kafka_container();
        self.status.phase == "Running"
            && kafka.map_or_else(|| self.status.is_any_running(), |name| self.is_running(name))
    }

    /// The rule of the webhook and of `restart`: a pod whose Kafka does not run takes nothing from its cluster, and may stop.
    pub fn needs_stop_check(&self) -> bool {
        self.is_kafka_running() && self.metadata.deletion_timestamp.is_none()
    }

    /// Whether `kraftlet init` has begun in this pod, and has not succeeded.
    pub(crate) fn is_held_by_init(&self) -> bool {
        self.is_running(INIT_CONTAINER) || self.last_exit(INIT_CONTAINER).is_some_and(|exit| exit.exit_code != 0)
    }

    pub fn is_running(&self, container: &str) -> bool {
        self.status.is_running(container)
    }

    /// Whether any container has ever run. Before that, the kubelet waits for the certificates in the pod's volumes.
    pub fn has_run_container(&self) -> bool {
        self.status.has_run_container()
    }

    /// How a container has ended the last time; `None` if it never has.
    pub fn last_exit(&self, container: &str) -> Option<ContainerExit> {
        self.status.last_exit(container)
    }

    /// Kubernetes also clears this condition when it loses the pod's machine.
    pub fn is_ready(&self) -> bool {
        self.status.ready_condition().is_some_and(|ready| ready.status == "True")
    }

    pub fn ready_since(&self) -> Option<Timestamp> {
        let condition = self.status.ready_condition().filter(|ready| ready.status == "True")?;
        condition.last_transition_time.as_ref()?.parse().ok()
    }

    /// `None` if the pod is ready, or has no such condition yet.
    pub fn not_ready_since(&self) -> Option<Timestamp> {
        let condition = self.status.ready_condition().filter(|ready| ready.status != "True")?;
        condition.last_transition_time.as_ref()?.parse().ok()
    }

    /// Why the pod is not ready; `None` if it is.
    pub fn not_ready_reason(&self) -> Option<String> {
        if self.metadata.deletion_timestamp.is_some() {
            return Some("it is being deleted".to_owned());
        }
        match self.status.ready_condition() {
            Some(ready) if ready.status == "True" => None,
            Some(_) if self.status.phase == "Running" && self.status.stuck_container().is_none() => {
                Some("it is running but not ready".to_owned())
            }
            Some(_) | None => Some(self.status.not_running_reason()),
        }
    }

    fn agent(&self) -> Option<&Container> {
        let mut containers = self.spec.init_containers.iter().chain(&self.spec.containers);
        containers.find(|one| one.name == SIDECAR_CONTAINER)
    }
}

impl Container {
    fn traits(&self) -> ContainerTraits<'_> {
        ContainerTraits { name: &self.name, image: &self.image, mounts_run_volume: self.mounts_run_volume }
    }
}

/// The agent's container and its port have the same name.
fn read_port<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u16>, D::Error> {
    let port = bounded::find(deserializer, |port: &NamedItem| port.name == SIDECAR_CONTAINER)?;
    Ok(port.map(|port| port.container_port))
}

fn mounts_run_volume<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Ok(bounded::find(deserializer, |mount: &NamedItem| mount.name == RUN_VOLUME)?.is_some())
}

fn has_claim<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Ok(bounded::find(deserializer, |volume: &NamedItem| volume.persistent_volume_claim.is_some())?.is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn proxy_of_a_mesh_is_not_taken_for_kafka() {
        let proxy = json!({"name": "istio-proxy"});
        let injected = json!({"name": "server", "volumeMounts": [{"name": "data"}, {"name": RUN_VOLUME}]});
        for (containers, want) in [
            (json!([proxy, {"name": "server", "image": "example/own:1"}]), Some("server")),
            (json!([proxy, {"name": "exporter", "image": "apache/kafka:4.4.0"}, injected]), Some("server")),
            (json!([proxy, {"name": "a"}, {"name": "b"}]), None),
        ] {
            let pod = Pod::deserialize(json!({"spec": {"containers": containers}})).unwrap();
            assert_eq!(pod.kafka_container(), want, "{containers}");
        }
    }

    #[test]
    fn large_pod_keeps_little() {
        let long = "x".repeat(100_000);
        let mounts = vec![json!({"name": "data"}); 1000];
        let containers = vec![json!({"name": "a", "env": [{"name": "a", "value": "b"}]}); 1000];
        let pod = json!({
            "metadata": {
                "labels": {"other": long, "kraftlet.dev/cluster": long},
                "annotations": {"other": long, "kraftlet.dev/accept": long},
                "ownerReferences": [{"name": long}, {"name": long, "controller": true}],
            },
            "spec": {"initContainers": [{"image": long, "volumeMounts": mounts}], "containers": containers},
            "status": {"conditions": [{"message": long}]},
        });
        let kept = format!("{:?}", Pod::deserialize(pod).unwrap());
        assert!(kept.len() < 20_000, "{}", kept.len());
    }

    #[test]
    fn a_pod_has_started_once_a_container_has_run() {
        let check = |status: &str, want| {
            let pod: Pod = serde_json::from_str(&format!(r#"{{"status":{status}}}"#)).unwrap();
            assert_eq!(pod.has_run_container(), want, "{status}");
        };
        check("{}", false);
        let waiting = r#"{"restartCount":0,"state":{"waiting":{"reason":"PodInitializing"}},"lastState":{}}"#;
        check(&format!(r#"{{"containerStatuses":[{waiting}],"initContainerStatuses":[{waiting}]}}"#), false);
        check(r#"{"initContainerStatuses":[{"state":{"running":{"startedAt":"x"}}}]}"#, true);
        check(r#"{"initContainerStatuses":[{"state":{"terminated":{"exitCode":0}}}]}"#, true);
        check(r#"{"containerStatuses":[{"restartCount":3}]}"#, true);
    }
}
