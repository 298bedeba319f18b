//! From an AdmissionRequest to a plan. The settings are read in between: [`requested_injection`] tells which ones are needed.
//!
//! StatefulSets and settings are checked when they are applied. Otherwise a refused pod would only be seen in an Event,
//! after the pod that it replaces has ended.

use serde_json::Value;

use crate::base::{Finding, Reason};
use crate::cluster::{Cluster, PodLines, QuorumVoters, check_entries};
use crate::inject::admission_review::AdmissionRequest;
use crate::inject::agent_containers::InjectionConfig;
use crate::inject::checks::{annotations, config_map, stateful_set};
use crate::inject::injection_request::{AttachRequest, InjectionRequest};
use crate::inject::plan::{ControllingOwner, InjectionPlan, PlanResult};
use crate::inject::reinjection::Reinjection;
use crate::inject::replicas::{claim_retention, node_count, ordinals_warning};
use crate::inject::{injection_request, plan, reinjection, settings_warnings};
use crate::kubernetes::{CONTAINER_ANNOTATION, object_name, text};
use crate::manifest::{InjectionRefusal, KafkaContainer, SettingsResult, parse_settings};
use crate::workloads::{ClaimRetention, KafkaContainerMatch};

/// What a Pod or a StatefulSet requests. Settings are checked, and request nothing, as all other objects.
pub fn requested_injection(request: &AdmissionRequest) -> Result<InjectionRequest, InjectionRefusal> {
    let resource = request.resource.resource.as_str();
    if resource == "configmaps" {
        parse_settings(&request.object)?;
    }
    if !matches!(resource, "pods" | "statefulsets") {
        return Ok(InjectionRequest::NotRequested);
    }
    injection_request::parse(pod(request))
}

/// The warnings about settings. Other objects that request nothing have none.
pub fn plan_unrequested(request: &AdmissionRequest) -> InjectionPlan {
    if request.resource.resource != "configmaps" {
        return InjectionPlan::default();
    }
    let mut warnings = Vec::from_iter(config_map::property_files_warning(&request.object));
    if let Ok(cluster) = parse_settings(&request.object) {
        warnings.extend(settings_warnings::of_settings(&cluster, &request.namespace));
    }
    InjectionPlan { operations: Vec::new(), warnings }
}

/// Refuses entries of `topics` that Kafka would, in settings that replace no others. Returns the warnings.
pub fn check_new_topics(cluster: &Cluster) -> Result<Vec<String>, InjectionRefusal> {
    let findings = check_entries(None, cluster, &PodLines::new());
    let refusals = Vec::from_iter(findings.iter().filter(|one| one.is_refusal()).map(|one| one.message.as_str()));
    if refusals.is_empty() {
        Ok(findings.iter().map(Finding::with_reason).collect())
    } else {
        Err(InjectionRefusal::new(Reason::SettingsInvalid, refusals.join(". Also: ")))
    }
}

/// The pod, or the template of a StatefulSet.
fn pod(request: &AdmissionRequest) -> &Value {
    let is_template = request.resource.resource == "statefulsets";
    request.object.pointer("/spec/template").filter(|_| is_template).unwrap_or(&request.object)
}

/// What the webhook reports about a StatefulSet whose Kafka is configured by kraftlet.
pub(crate) fn stateful_set_warnings(
    set: &Value,
    namespace: &str,
    cluster: &Cluster,
    config: &InjectionConfig,
) -> Result<Vec<String>, InjectionRefusal> {
    let mut warnings = Vec::new();
    // Only its pods are refused meanwhile; the StatefulSet itself is valid.
    if plan::check_signer_ca(cluster, config).is_err() {
        warnings.push("pods are refused until the signer is installed, because the signer's CA is unknown".to_owned());
    }
    warnings.extend(plan_template(set, Some(namespace), cluster, config, Reinjection::Repair)?.warnings);
    warnings.extend(annotations::warnings(set));
    warnings.extend(stateful_set::warnings(set, Some(namespace), cluster, &|_| None)?);

    // The webhook itself makes a rolling update wait.
    warnings.retain(|warning| *warning != rolling_update_warning(object_name(set)));
    Ok(warnings)
}

/// The plan for a Pod whose Kafka is configured by kraftlet.
pub fn plan_pod(pod: &Value, namespace: &str, cluster: SettingsResult, config: &InjectionConfig) -> PlanResult {
    let owner = ControllingOwner::of_pod(pod, Some(namespace))?;
    let cluster = cluster?;
    let plan = reinjection::plan(pod, Reinjection::Repair, |pod| plan::manage(pod, owner, &cluster, config))?;
    plan::check_signer_ca(&cluster, config).map(|()| plan)
}

/// The plan for a Pod whose Kafka is configured by other means. StatefulSets are only checked.
pub fn plan_attached(request: &AdmissionRequest, attach: &AttachRequest, config: &InjectionConfig) -> PlanResult {
    let pod = pod(request);
    let mut plan =
        reinjection::plan(pod, Reinjection::Repair, |pod| plan::attach(&request.object, pod, attach, config))?;
    if request.resource.resource == "statefulsets" {
        check_update_strategy(&request.object)?;
        plan.operations.clear();
        plan.warnings.extend(assumed_container_warning(pod));
        plan.warnings.extend(annotations::warnings(&request.object));
    }
    Ok(plan)
}

/// The plan for the template of a StatefulSet, which also has to match its pool in the settings.
pub fn plan_template(
    set: &Value,
    namespace: Option<&str>,
    cluster: &Cluster,
    config: &InjectionConfig,
    reinjection: Reinjection,
) -> PlanResult {
    let spec = set.get("spec").unwrap_or(&Value::Null);
    let template = spec.get("template").unwrap_or(&Value::Null);
    let name = object_name(set);
    check_update_strategy(set)?;
    let owner = ControllingOwner { name, service: text(spec, "serviceName"), namespace };
    let mut plan = reinjection::plan(template, reinjection, |pod| plan::manage(pod, owner, cluster, config))?;
    plan.warnings.extend(assumed_container_warning(template));
    let pool = plan::pool(name, cluster)?;
    plan.warnings.extend(settings_warnings::of_template(template, cluster, pool, namespace));
    let replicas = match spec.get("replicas").and_then(Value::as_u64) {
        Some(0) => node_count(set).into(),
        stated => stated.unwrap_or(1),
    };
    plan.warnings.extend(ordinals_warning(set, replicas, pool, cluster)?);
    let wanted = pool.scaled(u32::try_from(replicas).unwrap_or(u32::MAX)).ordinals().len() as u64;
    if replicas != wanted {
        let differs = format!("StatefulSet {name} has {replicas} replicas, but its pool in the settings has {wanted}");
        // In a dynamic quorum the settings shrink first: the surplus pods run until they are no voters.
        if replicas > wanted && pool.roles.is_controller() && cluster.quorum == QuorumVoters::Static {
            let message = format!("{differs}; the settings determine the voters, so change the settings first");
            return Err(InjectionRefusal::new(Reason::ReplicasMismatch, message));
        }
        plan.warnings.push(differs);
    }
    if pool.roles.is_controller() {
        plan.warnings.extend(controller_warning(name, spec, replicas));
    }
    if claim_retention(set) == ClaimRetention::Delete {
        plan.warnings.push(format!(
            "StatefulSet {name} deletes the disks of its pods when it is scaled down (whenScaled: Delete), even if \
             they hold the only replica of a partition"
        ));
    }
    Ok(plan)
}

/// `Recreate` (KEP-3541) creates no pod until all are gone, and the webhook refuses the second deletion.
fn check_update_strategy(set: &Value) -> Result<(), InjectionRefusal> {
    match set.pointer("/spec/updateStrategy/type").and_then(Value::as_str) {
        None | Some("" | "RollingUpdate" | "OnDelete") => Ok(()),
        Some(other) => {
            let found = format!("StatefulSet {} has the updateStrategy {other:?}", object_name(set));
            let message = format!("{found}, expected RollingUpdate or OnDelete, which stop one pod at a time");
            Err(InjectionRefusal::new(Reason::UpdateStrategyUnsupported, message))
        }
    }
}

/// A warning about the way in which the `spec` of a StatefulSet starts and restarts controllers.
fn controller_warning(name: &str, spec: &Value, replicas: u64) -> Option<String> {
    if text(spec, "podManagementPolicy") != Some("Parallel") {
        return (replicas > 1).then(|| {
            format!(
                "StatefulSet {name} starts its pods one after the other; set podManagementPolicy: Parallel, so that a \
                 stopped quorum recovers sooner, and can also recover after the loss of a disk"
            )
        });
    }
    // Its rolling update does not wait for other pods that are down (kubernetes/kubernetes#96218).
    let is_rolling = spec.pointer("/updateStrategy/type").is_none_or(|strategy| strategy != "OnDelete");
    is_rolling.then(|| rolling_update_warning(name))
}

pub(super) fn rolling_update_warning(name: &str) -> String {
    format!(
        "without kraftlet's webhook, a rolling update of StatefulSet {name} may stop a controller while another one is \
         down; with updateStrategy OnDelete, kubectl kraftlet restart --only-pending applies changes safely"
    )
}

/// A warning if Kafka's container is only recognised because webhooks have not added another one yet.
fn assumed_container_warning(template: &Value) -> Option<String> {
    let kafka =
        KafkaContainer::find(template).ok().filter(|one| one.matched_by == KafkaContainerMatch::OnlyContainer)?;
    let assumed = format!("container {} is assumed to be Kafka's because it is the only one", kafka.name);
    let annotation = CONTAINER_ANNOTATION;
    Some(format!("{assumed}; if webhooks add containers to the pods, name it with the annotation {annotation}"))
}
