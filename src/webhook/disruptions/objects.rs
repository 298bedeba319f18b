//! What the check of a disruption needs of pods, StatefulSets and Kubernetes nodes. The webhook reads the objects of
//! all tenants, so it skips every other field.

use std::net::SocketAddr;
use std::time::SystemTime;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::base::reporting::json_format;
use crate::inject::KAFKA_CONTAINER;
use crate::kubernetes::{OwnerReference, PodName, RUN_VOLUME, SIDECAR_CONTAINER};

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DisruptedPod {
    pub metadata: DisruptedMetadata,
    spec: DisruptedPodSpec,
    status: DisruptedStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct OwningStatefulSet {
    pub metadata: DisruptedMetadata,
    spec: OwningSpec,
    status: OwningStatus,
}

/// A Kubernetes node.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodMachine {
    status: DisruptedStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DisruptedMetadata {
    pub name: String,
    uid: String,
    generation: i64,
    #[serde(with = "json_format")]
    pub creation_timestamp: Option<SystemTime>,
    /// For a pod, this is the end of its grace period.
    #[serde(with = "json_format")]
    pub deletion_timestamp: Option<SystemTime>,
    pub labels: DisruptedLabels,
    pub annotations: DisruptedAnnotations,
    owner_references: Vec<OwnerReference>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DisruptedLabels {
    #[serde(rename = "kraftlet.dev/cluster")]
    pub cluster: String,
    #[serde(rename = "controller-revision-hash")]
    revision: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DisruptedAnnotations {
    #[serde(rename = "kraftlet.dev/accept")]
    pub accept: String,
    #[serde(rename = "kraftlet.dev/cluster")]
    cluster: Option<String>,
    #[serde(rename = "kraftlet.dev/mode")]
    mode: String,
    #[serde(rename = "kraftlet.dev/container")]
    container: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DisruptedPodSpec {
    node_name: String,
    init_containers: Vec<DisruptedContainer>,
    containers: Vec<DisruptedContainer>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DisruptedContainer {
    name: String,
    ports: Vec<NamedItem>,
    volume_mounts: Vec<NamedItem>,
}

/// A port or a mount.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NamedItem {
    name: String,
    container_port: u16,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DisruptedStatus {
    phase: String,
    #[serde(rename = "podIP")]
    pod_ip: String,
    conditions: Vec<DisruptedCondition>,
    container_statuses: Vec<DisruptedContainerStatus>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct DisruptedCondition {
    r#type: String,
    status: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct DisruptedContainerStatus {
    name: String,
    state: DisruptedContainerState,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct DisruptedContainerState {
    running: Option<IgnoredAny>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct OwningSpec {
    replicas: u32,
    ordinals: OwningOrdinals,
    update_strategy: OwningStrategy,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct OwningOrdinals {
    start: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct OwningStrategy {
    r#type: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct OwningStatus {
    observed_generation: i64,
    update_revision: String,
}

impl DisruptedPod {
    pub(crate) fn has_agent(&self) -> bool {
        self.agent().is_some() && !self.metadata.labels.cluster.is_empty()
    }

    /// The read port of its agent.
    pub(crate) fn agent_address(&self) -> Option<SocketAddr> {
        let port = self.agent()?.ports.iter().find(|port| port.name == SIDECAR_CONTAINER)?;
        Some(SocketAddr::new(self.status.pod_ip.parse().ok()?, port.container_port))
    }

    /// Whether Kafka's container runs, as the kubelet has last reported it.
    pub(crate) fn is_kafka_running(&self) -> bool {
        let kafka = self.kafka_container();
        let mut running = self.status.container_statuses.iter().filter(|status| status.state.running.is_some());
        self.status.phase == "Running" && running.any(|status| kafka.is_none_or(|kafka| kafka.name == status.name))
    }

    pub(crate) fn machine(&self) -> &str {
        &self.spec.node_name
    }

    /// The ConfigMap with its settings; `None` in attach mode.
    pub(crate) fn config_map(&self) -> Option<&str> {
        let annotations = &self.metadata.annotations;
        if annotations.mode == "attach" { None } else { annotations.cluster.as_deref() }
    }

    /// Its owner, if that is a StatefulSet.
    pub(crate) fn stateful_set(&self) -> Option<&OwnerReference> {
        let mut owners = self.metadata.owner_references.iter();
        owners.find(|owner| owner.controller && owner.api_version == "apps/v1" && owner.kind == "StatefulSet")
    }

    fn agent(&self) -> Option<&DisruptedContainer> {
        self.spec.init_containers.iter().find(|container| container.name == SIDECAR_CONTAINER)
    }

    /// An injection leaves one of these marks (`KafkaContainerMatch::Certain` in `src/inject/kafka_container.rs`).
    fn kafka_container(&self) -> Option<&DisruptedContainer> {
        let name = self.metadata.annotations.container.as_deref().unwrap_or(KAFKA_CONTAINER);
        let has_run_folder =
            |container: &&DisruptedContainer| container.volume_mounts.iter().any(|mount| mount.name == RUN_VOLUME);
        let containers = &self.spec.containers;
        containers.iter().find(|container| container.name == name).or_else(|| containers.iter().find(has_run_folder))
    }
}

impl OwningStatefulSet {
    /// Whether its controller deletes the pod to update it, and not because of a scale-down or its own removal.
    pub(crate) fn updates(&self, pod: &DisruptedPod) -> bool {
        let OwningSpec { replicas, ordinals, update_strategy } = &self.spec;
        let is_owner = pod.stateful_set().is_some_and(|owner| owner.uid == self.metadata.uid);
        let kept = ordinals.start..ordinals.start.saturating_add(*replicas);
        let is_kept = pod.metadata.name.parse::<PodName>().is_ok_and(|name| kept.contains(&name.ordinal()));
        // The controller deletes the first pod before it writes the new revision to the status (`performUpdate`).
        let is_status_outdated = self.status.observed_generation < self.metadata.generation;
        let is_outdated = is_status_outdated || pod.metadata.labels.revision != self.status.update_revision;
        let is_updating = self.metadata.deletion_timestamp.is_none() && update_strategy.r#type != "OnDelete";
        is_owner && is_kept && is_outdated && is_updating
    }
}

impl PodMachine {
    pub(crate) fn is_ready(&self) -> bool {
        self.status.is_ready()
    }
}

impl DisruptedStatus {
    fn is_ready(&self) -> bool {
        self.conditions.iter().any(|condition| condition.r#type == "Ready" && condition.status == "True")
    }
}
