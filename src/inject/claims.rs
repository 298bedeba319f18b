//! Refuses a change of a StatefulSet's claim templates before Kubernetes does.
//!
//! Kubernetes refuses it with 422, which tools with a "force" option answer by deleting the StatefulSet and its pods.
//! Only a mutating webhook is called before that validation.

use serde_json::Value;

use crate::base::Reason;
use crate::inject::admission_review::AdmissionRequest;
use crate::inject::refusal::InjectionRefusal;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, REPLACES_ANNOTATION, STORAGE_REQUEST, annotation, annotation_lists, list, object_name,
    quantity_bytes, requested_storage,
};

pub(crate) fn check_claims(request: &AdmissionRequest, cluster: &str) -> Result<(), InjectionRefusal> {
    let AdmissionRequest { object, old_object, namespace, .. } = request;
    let reason = Reason::ClaimsChanged;
    let is_changed = !old_object.is_null() && claims(object) != claims(old_object);
    if !is_changed || annotation_lists(object, ACCEPT_ANNOTATION, reason.name()) {
        return Ok(());
    }
    let name = object_name(object);
    let replacement = format!(
        "run `kubectl delete statefulset {name} -n {namespace} --cascade=orphan`, and apply this again. The pods keep \
         running, and existing claims keep their size and class"
    );
    let mut pairs = templates(old_object).iter().zip(templates(object));
    let Some((old, new)) = pairs.find(|(old, new)| differs_only_in_size(old, new)) else {
        let message = format!(
            "StatefulSet {name} cannot get other volumeClaimTemplates (in the chart: storageClassName, \
             extraVolumeClaimTemplates). To replace it, {replacement}"
        );
        return Err(InjectionRefusal::new(reason, message));
    };
    let [before, size] = [old, new].map(requested_storage);
    let advice = if quantity_bytes(size) > quantity_bytes(before) {
        let claim =
            if templates(old_object).len() > 1 { format!(" --claim {}", object_name(new)) } else { String::new() };
        format!(
            "Run `kubectl kraftlet enlarge {cluster} -n {namespace} --pool {name}{claim} --size {size}`, and apply this \
             again"
        )
    } else {
        format!("Disks cannot shrink, so set the size to {before}. If only new pods need {size}, {replacement}")
    };
    let message =
        format!("StatefulSet {name} has disks of {before}, which an update cannot change to {size}. {advice}");
    Err(InjectionRefusal::new(reason, message))
}

/// Whether `enlarge` creates a StatefulSet again. Its template was admitted before, and may be older than the settings if
/// one commit has changed them and the size. A refusal would leave the pods without an owner. New pods are still checked.
pub(crate) fn is_recreation(request: &AdmissionRequest) -> bool {
    request.old_object.is_null() && annotation(&request.object, REPLACES_ANNOTATION).is_some()
}

fn differs_only_in_size(old: &Value, new: &Value) -> bool {
    let mut resized = old.clone();
    if let Some(size) = resized.pointer_mut(STORAGE_REQUEST) {
        *size = requested_storage(new).into();
    }
    let has_other_size = quantity_bytes(requested_storage(old)) != quantity_bytes(requested_storage(new));
    object_name(old) == object_name(new) && has_other_size && resized.get("spec") == new.get("spec")
}

fn templates(set: &Value) -> &[Value] {
    list(set.get("spec"), "volumeClaimTemplates")
}

/// Without labels and annotations, which a later mutating webhook may still add.
fn claims(set: &Value) -> Vec<(&str, Option<&Value>)> {
    templates(set).iter().map(|claim| (object_name(claim), claim.get("spec"))).collect()
}
