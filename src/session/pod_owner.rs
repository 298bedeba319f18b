//! The StatefulSet of some pods, or a similar owner: whether pods are missing, and which have an outdated template.

use serde::Deserialize;

use crate::cluster::ClusterPod;
use crate::kubernetes::OwnerReference;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodOwner {
    /// As in its pods.
    #[serde(skip)]
    pub reference: OwnerReference,
    pub metadata: PodOwnerMetadata,
    pub spec: PodOwnerSpec,
    pub status: PodOwnerStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodOwnerMetadata {
    generation: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodOwnerSpec {
    replicas: usize,
    update_strategy: UpdateStrategy,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct UpdateStrategy {
    r#type: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodOwnerStatus {
    observed_generation: u64,
    update_revision: String,
}

/// The revision of the template that a pod was created from (`StatefulSetRevisionLabel`).
const REVISION_LABEL: &str = "controller-revision-hash";

impl PodOwner {
    /// A message if it has fewer of these pods than replicas.
    pub(crate) fn missing_pods(&self, pods: &[ClusterPod]) -> Option<String> {
        let OwnerReference { kind, name, .. } = &self.reference;
        let (count, replicas) = (pods.iter().filter(|pod| self.owns(pod)).count(), self.spec.replicas);
        (count < replicas).then(|| format!("{kind} {name} has {count} pods; want {replicas}"))
    }

    /// The names of the pods that get a changed template, such as a new image, only when a person restarts them. The
    /// error is what to wait for.
    pub(crate) fn outdated_pods<'a>(&self, pods: &'a [ClusterPod]) -> Result<Vec<&'a str>, String> {
        let OwnerReference { kind, name, .. } = &self.reference;
        if self.spec.update_strategy.r#type != "OnDelete" {
            return Ok(Vec::new());
        }
        if self.status.observed_generation < self.metadata.generation {
            return Err(format!("Kubernetes has not processed the last change of {kind} {name} yet"));
        }
        Ok(pods.iter().filter(|pod| self.has_newer_template(pod)).map(ClusterPod::name).collect())
    }

    /// Whether it owns `pod`, and its template has changed since that pod was created.
    pub(crate) fn has_newer_template(&self, pod: &ClusterPod) -> bool {
        let revision = pod.metadata.labels.get(REVISION_LABEL);
        self.owns(pod) && revision.is_some_and(|revision| *revision != self.status.update_revision)
    }

    pub(crate) fn owns(&self, pod: &ClusterPod) -> bool {
        pod.metadata.controlling_owner().is_some_and(|owner| owner.uid == self.reference.uid)
    }
}
