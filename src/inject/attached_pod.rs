//! The admission of pods in attach mode, whose Kafka also runs without kraftlet.

use serde_json::{Value, json};

use crate::base::HasReason;
use crate::inject::admission_review::AdmissionRequest;
use crate::inject::plan::{InjectionPlan, PlanResult};
use crate::kubernetes::{
    CLUSTER_ANNOTATION, MODE_ANNOTATION, REFUSED_ANNOTATION, SERVER_PROPERTIES_ANNOTATION, annotation, list,
};
use crate::manifest::PodPatch;

/// Turns the refusal of a pod in attach mode into a plan that only records the cause, if a controller creates the pod.
///
/// An operator deletes a pod before it creates the next one, and no webhook checks a PetSet or a StrimziPodSet in
/// advance. So a refusal would end a node that runs well without the sidecar.
pub fn admit_without_sidecar(request: &AdmissionRequest, outcome: PlanResult) -> PlanResult {
    let pod = &request.object;
    // The mode may be what is wrong. But a pod that may be a managed one must not start without `init`.
    let is_attached = match annotation(pod, MODE_ANNOTATION) {
        Some("attach") => true,
        Some("manage") => false,
        Some(_) => annotation(pod, SERVER_PROPERTIES_ANNOTATION).is_some(),
        None => {
            annotation(pod, SERVER_PROPERTIES_ANNOTATION).is_some() && annotation(pod, CLUSTER_ANNOTATION).is_none()
        }
    };
    let owners = list(pod.get("metadata"), "ownerReferences");
    let has_controller = owners.iter().any(|owner| owner.get("controller") == Some(&Value::Bool(true)));
    match outcome {
        Err(refusal) if request.resource.resource == "pods" && is_attached && has_controller => {
            let cause = refusal.reason().with_message(&refusal);
            let mut patch = PodPatch::new(pod);
            patch.set("/metadata/annotations", REFUSED_ANNOTATION, json!(cause));
            let warning = format!("the sidecar was not added: {cause}");
            Ok(InjectionPlan { operations: patch.operations, warnings: vec![warning] })
        }
        outcome => outcome,
    }
}
