//! What the check of a disruption needs of pods, StatefulSets and Kubernetes nodes. The webhook reads the objects of
//! all tenants, so it skips every other field.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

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
    pub uid: String,
    generation: i64,
    #[serde(with = "json_format")]
    pub creation_timestamp: Option<SystemTime>,
    /// For a pod, this is the end of its grace period.
    #[serde(with = "json_format")]
    pub deletion_timestamp: Option<SystemTime>,
    deletion_grace_period_seconds: Option<u64>,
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
    #[serde(rename = "kraftlet.dev/inject")]
    inject: String,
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
    template: OwningTemplate,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct OwningTemplate {
    metadata: OwningTemplateMetadata,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct OwningTemplateMetadata {
    annotations: DisruptedAnnotations,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct OwningOrdinals {
    start: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct OwningStrategy {
    r#type: String,
    rolling_update: Option<OwningRollingUpdate>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct OwningRollingUpdate {
    partition: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct OwningStatus {
    observed_generation: i64,
    update_revision: String,
}

impl DisruptedAnnotations {
    /// The ConfigMap with the settings of a pod or a template; `None` in attach mode, and without kraftlet.
    pub(crate) fn config_map(&self) -> Option<&str> {
        if self.inject == "true" && self.mode != "attach" { self.cluster.as_deref() } else { None }
    }
}

impl DisruptedMetadata {
    /// Changes the timestamps to those of another clock. `convert` gets the uid, and the time of an event.
    pub(crate) fn convert_timestamps(&mut self, mut convert: impl FnMut(&str, SystemTime) -> SystemTime) {
        self.creation_timestamp = self.creation_timestamp.map(|created_at| convert(&self.uid, created_at));
        let grace_period = Duration::from_secs(self.deletion_grace_period_seconds.unwrap_or_default());
        self.deletion_timestamp = self.deletion_timestamp.map(|end| {
            let deleted_at = end.checked_sub(grace_period);
            deleted_at.and_then(|at| convert(&self.uid, at).checked_add(grace_period)).unwrap_or(end)
        });
    }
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

    /// Kubernetes also clears this condition when it loses the pod's machine.
    pub(crate) fn is_ready(&self) -> bool {
        self.status.is_ready()
    }

    pub(crate) fn machine(&self) -> &str {
        &self.spec.node_name
    }

    pub(crate) fn has_owner(&self) -> bool {
        self.metadata.owner_references.iter().any(|owner| owner.controller)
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
        self.replaces(pod) && self.has_new_template(pod) && self.spec.update_strategy.r#type != "OnDelete"
    }

    /// Whether its controller creates the pod again after it has ended.
    pub(crate) fn replaces(&self, pod: &DisruptedPod) -> bool {
        let is_owner = pod.stateful_set().is_some_and(|owner| owner.uid == self.metadata.uid);
        let is_kept = self.index(pod).is_some_and(|index| index < self.spec.replicas);
        is_owner && is_kept && self.metadata.deletion_timestamp.is_none()
    }

    pub(crate) fn has_new_template(&self, pod: &DisruptedPod) -> bool {
        // The controller deletes the first pod before it writes the new revision to the status (`performUpdate`).
        let is_status_outdated = self.status.observed_generation < self.metadata.generation;
        is_status_outdated || pod.metadata.labels.revision != self.status.update_revision
    }

    /// Whether a pod that is deleted before its turn in a rolling update gets the new template. Without
    /// `rollingUpdate`, it may get the old one (`newVersionedStatefulSetPod`).
    pub(crate) fn updates_when_deleted(&self, pod: &DisruptedPod) -> bool {
        let rolling_update = self.spec.update_strategy.rolling_update.as_ref();
        rolling_update.zip(self.index(pod)).is_some_and(|(update, index)| index >= update.partition)
    }

    /// The ConfigMap with the settings of its next pods.
    pub(crate) fn config_map(&self) -> Option<&str> {
        self.spec.template.metadata.annotations.config_map()
    }

    /// The position of a pod, from the first ordinal on.
    fn index(&self, pod: &DisruptedPod) -> Option<u32> {
        pod.metadata.name.parse::<PodName>().ok()?.ordinal().checked_sub(self.spec.ordinals.start)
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
