//! A StatefulSet with the fields that webhook and plugin use. KubeDB's PetSet has the same ones.

use serde::Deserialize;

use crate::kubernetes::PodName;
use crate::workloads::bounded;
use crate::workloads::metadata::KnownMetadata;
use crate::workloads::pod::Pod;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StatefulSet {
    pub metadata: KnownMetadata,
    pub spec: StatefulSetSpec,
    status: StatefulSetStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StatefulSetSpec {
    pub replicas: u32,
    pub min_ready_seconds: u32,
    #[serde(deserialize_with = "bounded::name")]
    pub service_name: String,
    #[serde(deserialize_with = "bounded::name")]
    pod_management_policy: String,
    ordinals: Ordinals,
    update_strategy: UpdateStrategy,
    template: ObjectTemplate,
    #[serde(deserialize_with = "bounded::list")]
    volume_claim_templates: Vec<ObjectTemplate>,
    persistent_volume_claim_retention_policy: RetentionPolicy,
}

/// What Kubernetes does with the claims of the pods that a scale-down removes (KEP-1847).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub enum ClaimRetention {
    #[default]
    Retain,
    /// An unknown policy may delete them too.
    #[serde(other)]
    Delete,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RetentionPolicy {
    when_scaled: ClaimRetention,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Ordinals {
    start: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct UpdateStrategy {
    r#type: String,
    rolling_update: Option<RollingUpdate>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RollingUpdate {
    partition: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ObjectTemplate {
    metadata: KnownMetadata,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StatefulSetStatus {
    observed_generation: i64,
    update_revision: String,
}

impl ClaimRetention {
    /// Why the nodes of a StatefulSet with [`Self::Delete`] cannot be stopped, and the command that changes its policy.
    /// `flags` are those of kubectl, each with a leading space.
    pub fn refusal_of_stop(name: &str, flags: &str) -> String {
        // YAML, because Helm 4 escapes the double quotes of JSON when it prints a refusal.
        let patch = "spec: {persistentVolumeClaimRetentionPolicy: {whenScaled: Retain}}";
        format!(
            "StatefulSet {name} has whenScaled: Delete, so Kubernetes would delete the disks of the stopped nodes. To \
             keep them, first run `kubectl patch statefulset {name}{flags} -p '{patch}'`, and make the same change in \
             your manifests"
        )
    }
}

impl StatefulSet {
    /// Whether its pods get kraftlet only from the webhook.
    pub fn needs_webhook(&self) -> bool {
        self.spec.template.metadata.annotations.injected.is_empty()
    }

    pub fn claim_retention(&self) -> ClaimRetention {
        self.spec.persistent_volume_claim_retention_policy.when_scaled
    }

    pub fn first_ordinal(&self) -> u32 {
        self.spec.ordinals.start
    }

    /// The replicas that it starts with, if it is stopped with its cluster.
    pub fn stopped_replicas(&self) -> Option<u32> {
        if self.spec.replicas == 0 { self.metadata.annotations.stopped_replicas.parse().ok() } else { None }
    }

    /// Its nodes, whether they run or are stopped.
    pub fn node_count(&self) -> u32 {
        self.stopped_replicas().unwrap_or(self.spec.replicas)
    }

    /// The pod for which it would use this claim, also beyond its replicas.
    pub fn pod_of_claim(&self, claim: &str) -> Option<String> {
        let ordinal: u32 = claim.rsplit('-').next()?.parse().ok()?;
        let pod = format!("{}-{ordinal}", self.metadata.name);
        self.claim_names(&pod).iter().any(|name| name == claim).then_some(pod)
    }

    /// Whether it has a pod with this ordinal among its replicas.
    pub fn includes(&self, ordinal: u32) -> bool {
        ordinal.checked_sub(self.first_ordinal()).is_some_and(|index| index < self.spec.replicas)
    }

    /// The names of the claims that it creates for a pod.
    pub fn claim_names(&self, pod: &str) -> Vec<String> {
        self.spec.volume_claim_templates.iter().map(|claim| format!("{}-{pod}", claim.metadata.name)).collect()
    }

    /// The ConfigMap with the settings of its next pods.
    pub fn config_map(&self) -> Option<&str> {
        self.spec.template.metadata.annotations.config_map()
    }

    /// The revision of the settings that its template is for, if it is from the chart.
    pub fn settings_revision(&self) -> Option<&str> {
        self.spec.template.metadata.annotations.settings_revision.as_deref()
    }

    /// Whether its pods get a changed template only when a person deletes them.
    pub fn is_updated_on_delete(&self) -> bool {
        self.spec.update_strategy.r#type == "OnDelete"
    }

    /// Whether its controller replaces pods while none is ready. With `OrderedReady`, it waits for the first one.
    pub fn updates_unready_pods(&self) -> bool {
        !self.is_updated_on_delete() && self.spec.pod_management_policy == "Parallel"
    }

    /// Whether its controller has not processed its last change yet.
    pub fn is_status_outdated(&self) -> bool {
        self.status.observed_generation < self.metadata.generation
    }

    /// Whether the pod was created from the template that the status names.
    pub fn has_revision_of(&self, pod: &Pod) -> bool {
        pod.metadata.labels.revision.as_deref().unwrap_or_default() == self.status.update_revision
    }

    /// Whether its controller deletes the pod to update it, and not because of a scale-down or its own removal.
    pub fn updates(&self, pod: &Pod) -> bool {
        self.replaces(pod) && self.has_new_template(pod) && !self.is_updated_on_delete()
    }

    /// Whether its controller creates the pod again after it has ended.
    pub fn replaces(&self, pod: &Pod) -> bool {
        let is_owner = pod.stateful_set().is_some_and(|owner| owner.uid == self.metadata.uid);
        let is_kept = self.index(pod).is_some_and(|index| index < self.spec.replicas);
        is_owner && is_kept && self.metadata.deletion_timestamp.is_none()
    }

    pub fn has_new_template(&self, pod: &Pod) -> bool {
        // The controller deletes the first pod before it writes the new revision to the status (`performUpdate`).
        self.is_status_outdated() || !self.has_revision_of(pod)
    }

    /// Whether a pod that is deleted before its turn in a rolling update gets the new template. Without
    /// `rollingUpdate`, it may get the old one (`newVersionedStatefulSetPod`).
    pub fn updates_when_deleted(&self, pod: &Pod) -> bool {
        let rolling_update = self.spec.update_strategy.rolling_update.as_ref();
        rolling_update.zip(self.index(pod)).is_some_and(|(update, index)| index >= update.partition)
    }

    /// The position of a pod, from the first ordinal on.
    fn index(&self, pod: &Pod) -> Option<u32> {
        pod.metadata.name.parse::<PodName>().ok()?.ordinal().checked_sub(self.spec.ordinals.start)
    }
}
