//! Runs the checks of a new or changed StatefulSet against its stored settings.

use serde_json::Value;

use crate::base::{HasReason, Reason};
use crate::cluster::Cluster;
use crate::inject;
use crate::inject::{AdmissionRequest, InjectionConfig, InjectionPlan, InjectionRequest, PlanResult, claim_retention};
use crate::kubernetes::{CLUSTER_ANNOTATION, annotation, object_name};
use crate::manifest::{SettingsResult, settings_missing};
use crate::validation::claims::{is_recreation, plan_claims};
use crate::validation::scale::{ScaleDown, check_ordinals};
use crate::validation::variables;

/// The plan, with the settings in the ConfigMap that the pod names. The pod template of a StatefulSet is only checked.
pub fn plan_managed(request: &AdmissionRequest, cluster: SettingsResult, config: &InjectionConfig) -> PlanResult {
    let (object, namespace) = (&request.object, request.namespace.as_str());
    if request.resource.resource == "pods" {
        return inject::plan_pod(object, namespace, cluster, config);
    }
    if is_recreation(request) {
        return Ok(InjectionPlan::default());
    }

    let template = object.pointer("/spec/template").unwrap_or(&Value::Null);
    let old_template = request.old_object.pointer("/spec/template");
    let config_map = annotation(template, CLUSTER_ANNOTATION).unwrap_or_default();
    let InjectionPlan { operations, mut warnings } =
        plan_claims(request, cluster.as_ref().map_or(config_map, |cluster| &cluster.name))?;

    // Missing settings may follow in the same file, or exist only in the same dry run. But if the pods already used
    // settings before, the next pod would be refused.
    let before = old_template.map(inject::parse_injection_request);
    let may_be_missing = request.dry_run || !matches!(before, Some(Ok(InjectionRequest::Manage { .. })));
    let cluster = match cluster {
        Err(refusal) if may_be_missing && refusal == settings_missing(namespace, config_map) => {
            warnings.push(refusal.to_string());
            return Ok(InjectionPlan { operations, warnings });
        }
        cluster => cluster?,
    };

    if let Some(change) = ScaleDown::of(request) {
        change.check_settings(&cluster, namespace, claim_retention(object))?;
    }
    let pool = cluster.pool(object_name(object));
    pool.map_or(Ok(()), |pool| check_ordinals(request, pool))?;
    old_template.map_or(Ok(()), |old| variables::check_update(old, template, &cluster))?;
    inject::check_new_mounts(object, &request.old_object, &cluster)?;

    warnings.extend(inject::stateful_set_warnings(object, namespace, &cluster, config)?);
    if let Some((old, pool)) = old_template.zip(pool) {
        variables::check_tokens([old, template], &cluster, pool, namespace)?;
    }
    Ok(InjectionPlan { operations, warnings })
}

/// Whether the stored StatefulSet has no PVCs, which a `formed` cluster needs. It must stay changeable all the same.
pub(crate) fn has_run_without_claims(request: &AdmissionRequest, formed: &Cluster, config: &InjectionConfig) -> bool {
    let stored = inject::stateful_set_warnings(&request.old_object, &request.namespace, formed, config);
    stored.is_err_and(|refusal| refusal.reason() == Reason::DiskEphemeral)
}

/// Turns the refusal of a StatefulSet in a dry run into a warning. The same commit may change the settings, and Flux
/// applies nothing while one dry run fails. The real request is checked again. A `Scale` is never part of a commit.
pub fn admit_dry_run(request: &AdmissionRequest, outcome: PlanResult) -> PlanResult {
    let is_in_commit =
        request.dry_run && request.resource.resource == "statefulsets" && request.sub_resource.is_empty();
    let needs_no_settings =
        |reason| matches!(reason, Reason::AnnotationInvalid | Reason::ClaimsChanged | Reason::ContainerNotFound);
    match outcome {
        Err(refusal) if is_in_commit && !needs_no_settings(refusal.reason()) => {
            let warning = format!("with the stored settings, this would be refused now: {refusal}");
            let operations = plan_claims(request, object_name(&request.object))?.operations;
            Ok(InjectionPlan { operations, warnings: vec![warning] })
        }
        outcome => outcome,
    }
}
