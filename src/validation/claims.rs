//! Refuses a change of a StatefulSet's claim templates before Kubernetes does.
//!
//! Kubernetes refuses it with 422, which tools with a "force" option answer by deleting the StatefulSet and its pods.
//! Only a mutating webhook is called before that validation.

use serde_json::Value;

use crate::base::Reason;
use crate::inject::{AdmissionRequest, InjectionPlan};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, REPLACES_ANNOTATION, STORAGE_REQUEST, annotation, annotation_lists, list, object_name,
    quantity_bytes, requested_storage,
};
use crate::manifest::{InjectionRefusal, PatchOperation};

/// The plan keeps each size that would shrink. A rollback cannot set a value, and Helm would apply only its other objects.
pub(crate) fn plan_claims(request: &AdmissionRequest, cluster: &str) -> Result<InjectionPlan, InjectionRefusal> {
    let AdmissionRequest { object, old_object, .. } = request;
    let mut plan = InjectionPlan::default();
    if old_object.is_null() || annotation_lists(object, ACCEPT_ANNOTATION, Reason::ClaimsChanged.name()) {
        return Ok(plan);
    }

    let mut admitted = templates(object).to_vec();
    for (index, (old, new)) in templates(old_object).iter().zip(&mut admitted).enumerate() {
        let [before, size] = [old, &*new].map(requested_storage);
        if differs_only_in_size(old, new) && quantity_bytes(size) < quantity_bytes(before) {
            let path = format!("/spec/volumeClaimTemplates/{index}{STORAGE_REQUEST}");
            plan.operations.push(PatchOperation { path, value: before.into() });
            plan.warnings.push(format!(
                "StatefulSet {} keeps its storage of {before}, because disks cannot shrink to {size}; set the size to {before}",
                object_name(object)
            ));
            new.clone_from(old);
        }
    }

    if claims(&admitted) == claims(templates(old_object)) {
        Ok(plan)
    } else {
        Err(refusal(request, &admitted, cluster))
    }
}

fn refusal(request: &AdmissionRequest, wanted: &[Value], cluster: &str) -> InjectionRefusal {
    let AdmissionRequest { object, old_object, namespace, .. } = request;
    let reason = Reason::ClaimsChanged;
    let name = object_name(object);
    let replacement = format!(
        "run `kubectl delete statefulset {name} -n {namespace} --cascade=orphan`, and apply this again. The pods keep \
         running, and existing PVCs keep their size and class"
    );
    let mut pairs = templates(old_object).iter().zip(wanted);
    let Some((old, new)) = pairs.find(|(old, new)| differs_only_in_size(old, new)) else {
        let message = format!(
            "StatefulSet {name} cannot change its volumeClaimTemplates (in the chart: storageClassName, \
             extraVolumeClaimTemplates). To replace it, {replacement}"
        );
        return InjectionRefusal::new(reason, message);
    };
    let [before, size] = [old, new].map(requested_storage);
    let claim = if wanted.len() > 1 { format!(" --claim {}", object_name(new)) } else { String::new() };
    let advice = format!(
        "Run `kubectl kraftlet enlarge {cluster} -n {namespace} --pool {name}{claim} --size {size}`, and apply this again"
    );
    let message =
        format!("StatefulSet {name} has disks of {before}, which an update cannot change to {size}. {advice}");
    InjectionRefusal::new(reason, message)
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
fn claims(templates: &[Value]) -> Vec<(&str, Option<&Value>)> {
    templates.iter().map(|claim| (object_name(claim), claim.get("spec"))).collect()
}
