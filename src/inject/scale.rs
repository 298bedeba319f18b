//! Refuses to scale a StatefulSet below its pool in the settings.
//!
//! The agents move replicas and remove votes only of nodes that have left the settings. A node that stops before that
//! takes its replicas and its vote with it.

use serde::Deserialize;
use serde_json::Value;

use crate::cluster::model::Cluster;
use crate::inject::admission_review::AdmissionRequest;
use crate::inject::annotations;
use crate::inject::kafka_container::{annotation_lists, lists, object_name};
use crate::inject::refusal::InjectionRefusal;
use crate::pod::name::is_dns_name;
use crate::reason::Reason;

/// The annotations of a StatefulSet that decide on a change of its subresource `scale`, which has none. The webhook
/// reads the StatefulSets of all tenants, so it skips everything else.
#[derive(Debug, Deserialize)]
pub struct ScaledStatefulSet {
    metadata: ScaledMetadata,
    spec: ScaledSpec,
}

#[derive(Debug, Deserialize)]
struct ScaledSpec {
    template: ScaledTemplate,
}

#[derive(Debug, Deserialize)]
struct ScaledTemplate {
    metadata: ScaledMetadata,
}

#[derive(Debug, Deserialize)]
struct ScaledMetadata {
    #[serde(default)]
    annotations: ScaledAnnotations,
}

#[derive(Debug, Default, Deserialize)]
struct ScaledAnnotations {
    #[serde(rename = "kraftlet.dev/inject")]
    inject: Option<String>,
    #[serde(rename = "kraftlet.dev/mode")]
    mode: Option<String>,
    #[serde(rename = "kraftlet.dev/cluster")]
    cluster: Option<String>,
    #[serde(rename = "kraftlet.dev/accept")]
    accept: Option<String>,
}

const REASON: Reason = Reason::ReplicasBelowSettings;

impl ScaledStatefulSet {
    /// The ConfigMap with the settings to [`check`] against; `None` if kraftlet does not configure the pods, or if the
    /// refusal is accepted.
    pub fn into_config_map(self) -> Option<String> {
        let pod = self.spec.template.metadata.annotations;
        let is_managed = pod.inject.as_deref() == Some("true") && pod.mode.as_deref() != Some("attach");
        let is_accepted = self.metadata.annotations.accept.is_some_and(|reasons| lists(&reasons, REASON.name()));
        pod.cluster.filter(|name| is_managed && !is_accepted && is_dns_name(name))
    }
}

/// Checks the change of a StatefulSet or of its `Scale`. One with fewer replicas than its pool may keep them or get
/// more.
pub fn check(request: &AdmissionRequest, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    // A `Scale` omits the number 0, and a new StatefulSet has no old object.
    let replicas = |object: &Value| object.pointer("/spec/replicas").and_then(Value::as_u64).unwrap_or(0);
    let (name, before, after) =
        (object_name(&request.object), replicas(&request.old_object), replicas(&request.object));
    let pool = cluster.pools.iter().find(|pool| pool.stateful_set == name);
    let wanted = pool.map_or(0, |pool| pool.ordinals().len() as u64);
    let accept = annotations::ACCEPT;
    if after >= before.min(wanted) || annotation_lists(&request.object, accept, REASON.name()) {
        return Ok(());
    }
    let message = format!(
        "StatefulSet {name} would have {after} replicas; its pool in the settings has {wanted}. To remove nodes, lower \
         replicas in the settings first, and wait until they are drained (docs/scaling.md). To stop them only for a \
         while: kubectl annotate statefulset {name} {accept}={REASON}"
    );
    Err(InjectionRefusal::new(REASON, message))
}
