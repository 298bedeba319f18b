//! The StatefulSet of some pods, or a similar owner: whether pods are missing, and which have an outdated template.

use crate::kubernetes::OwnerReference;
use crate::workloads::{ClusterPod, StatefulSet};

#[derive(Debug)]
pub(crate) struct PodOwner {
    /// As in its pods.
    pub reference: OwnerReference,
    pub set: StatefulSet,
}

/// How its pods would refer to a StatefulSet.
pub(crate) fn owner_reference(set: &StatefulSet) -> OwnerReference {
    OwnerReference {
        api_version: "apps/v1".to_owned(),
        kind: "StatefulSet".to_owned(),
        name: set.metadata.name.clone(),
        uid: set.metadata.uid.clone(),
        controller: true,
    }
}

impl PodOwner {
    /// A message if it has fewer of these pods than replicas.
    pub(crate) fn missing_pods(&self, pods: &[ClusterPod]) -> Option<String> {
        let OwnerReference { kind, name, .. } = &self.reference;
        if self.set.stopped_replicas().is_some() {
            return Some(format!("{kind} {name} is stopped, but its cluster is not"));
        }
        let (count, replicas) = (pods.iter().filter(|pod| self.owns(pod)).count(), self.set.spec.replicas as usize);
        (count < replicas).then(|| format!("{kind} {name} has {count} pods, expected {replicas}"))
    }

    /// The names of the pods that get a changed template, such as a new image, only when a person restarts them. The
    /// error is what to wait for.
    pub(crate) fn outdated_pods<'a>(&self, pods: &'a [ClusterPod]) -> Result<Vec<&'a str>, String> {
        let OwnerReference { kind, name, .. } = &self.reference;
        if !self.set.is_updated_on_delete() {
            return Ok(Vec::new());
        }
        if self.set.is_status_outdated() {
            return Err(format!("Kubernetes has not processed the last change of {kind} {name} yet"));
        }
        Ok(pods.iter().filter(|pod| self.has_newer_template(pod)).map(ClusterPod::name).collect())
    }

    /// Whether it owns `pod`, and its template has changed since that pod was created.
    pub(crate) fn has_newer_template(&self, pod: &ClusterPod) -> bool {
        self.owns(pod) && pod.metadata.labels.revision.is_some() && !self.set.has_revision_of(pod)
    }

    pub(crate) fn owns(&self, pod: &ClusterPod) -> bool {
        pod.metadata.controlling_owner().is_some_and(|owner| owner.uid == self.reference.uid)
    }
}
