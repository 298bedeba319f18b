//! Refuses a change of a StatefulSet's claim templates before Kubernetes does.
//!
//! Kubernetes refuses it with 422, which tools with a "force" option answer by deleting the StatefulSet and its pods.
//! Only a mutating webhook is called before that validation.

use serde_json::Value;

use crate::base::Reason;
use crate::inject::admission_review::AdmissionRequest;
use crate::inject::refusal::InjectionRefusal;
use crate::kubernetes::{ACCEPT_ANNOTATION, annotation_lists, list, object_name};

pub(crate) fn check_claims(request: &AdmissionRequest) -> Result<(), InjectionRefusal> {
    let AdmissionRequest { object, old_object, .. } = request;
    let reason = Reason::ClaimsChanged;
    let is_changed = !old_object.is_null() && claims(object) != claims(old_object);
    if !is_changed || annotation_lists(object, ACCEPT_ANNOTATION, reason.name()) {
        return Ok(());
    }
    let name = object_name(object);
    let message = format!(
        "StatefulSet {name} cannot get other volumeClaimTemplates (in the chart: storage, storageClassName, \
         extraVolumeClaimTemplates). To replace it while its pods run: kubectl delete statefulset {name} -n {} \
         --cascade=orphan, and apply this again. Existing claims keep their size and class \
         (docs/how-to/restart-nodes.md#enlarge-the-disks)",
        request.namespace
    );
    Err(InjectionRefusal::new(reason, message))
}

/// Without labels and annotations, which a later mutating webhook may still add.
fn claims(set: &Value) -> Vec<(&str, Option<&Value>)> {
    let templates = list(set.get("spec"), "volumeClaimTemplates");
    templates.iter().map(|claim| (object_name(claim), claim.get("spec"))).collect()
}
