//! From an AdmissionRequest to a plan. The settings are read in between: [`requested_injection`] tells which ones are needed.
//!
//! StatefulSets and settings are checked when they are applied. Otherwise a refused pod would only be seen in an Event,
//! after the pod that it replaces has ended.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use serde_json::Value;

use crate::base::Reason;
use crate::cluster;
use crate::cluster::{Cluster, Pool, QuorumVoters};
use crate::inject::admission_review::AdmissionRequest;
use crate::inject::agent_containers::InjectionConfig;
use crate::inject::checks::{annotations, config_map, stateful_set};
use crate::inject::injection_request::{AttachRequest, InjectionRequest};
use crate::inject::kafka_container::{KafkaContainer, KafkaContainerMatch};
use crate::inject::plan::{ControllingOwner, InjectionPlan, PlanResult};
use crate::inject::refusal::InjectionRefusal;
use crate::inject::reinjection::Reinjection;
use crate::inject::scale::{ScaleDown, check_ordinals, ordinals_warning};
use crate::inject::{injection_request, plan, reinjection, settings_warnings};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, CLUSTER_ANNOTATION, CONTAINER_ANNOTATION, SETTINGS_KEY, annotation, annotation_lists,
    object_name, text,
};

/// The settings in a ConfigMap, or why no pod can use them.
pub type SettingsResult = Result<Arc<Cluster>, InjectionRefusal>;

/// What a Pod or a StatefulSet requests. Settings are checked, and request nothing, as all other objects.
pub fn requested_injection(request: &AdmissionRequest) -> Result<InjectionRequest, InjectionRefusal> {
    let resource = request.resource.resource.as_str();
    if resource == "configmaps" {
        check_settings(&request.object, &request.old_object)?;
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

/// The pod, or the template of a StatefulSet.
fn pod(request: &AdmissionRequest) -> &Value {
    let is_template = request.resource.resource == "statefulsets";
    request.object.pointer("/spec/template").filter(|_| is_template).unwrap_or(&request.object)
}

/// The plan, with the settings in the ConfigMap that the pod names. StatefulSets are only checked.
pub fn plan_managed(request: &AdmissionRequest, cluster: SettingsResult, config: &InjectionConfig) -> PlanResult {
    let (object, namespace) = (&request.object, request.namespace.as_str());
    if request.resource.resource == "pods" {
        return plan_pod(object, namespace, cluster, config);
    }
    // Missing settings may follow in the same file, or exist only in the same dry run. But if the pods already used
    // settings before, the next pod would be refused.
    let before = request.old_object.pointer("/spec/template").map(injection_request::parse);
    let may_be_missing = request.dry_run || !matches!(before, Some(Ok(InjectionRequest::Manage { .. })));
    let config_map = annotation(pod(request), CLUSTER_ANNOTATION).unwrap_or_default();
    let cluster = match cluster {
        Err(refusal) if may_be_missing && refusal == settings_missing(namespace, config_map) => {
            return Ok(InjectionPlan { operations: Vec::new(), warnings: vec![refusal.to_string()] });
        }
        cluster => cluster?,
    };
    ScaleDown::of(request).map_or(Ok(()), |change| change.check_settings(&cluster))?;
    plan::pool(object_name(object), &cluster).map_or(Ok(()), |pool| check_ordinals(request, pool))?;
    let mut warnings = Vec::new();
    // Only its pods are refused meanwhile; the StatefulSet itself is valid.
    if plan::check_signer_ca(&cluster, config).is_err() {
        warnings.push("pods are refused until the signer is installed: its CA is unknown".to_owned());
    }
    warnings.extend(plan_template(object, Some(namespace), &cluster, config, Reinjection::Repair)?.warnings);
    warnings.extend(annotations::warnings(object));
    warnings.extend(stateful_set::warnings(object, Some(namespace), &cluster, &|_| None)?);
    // The webhook itself makes a rolling update wait.
    warnings.retain(|warning| *warning != rolling_update_warning(object_name(object)));
    Ok(InjectionPlan { operations: Vec::new(), warnings })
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
        plan.operations.clear();
        plan.warnings.extend(assumed_container_warning(pod));
        plan.warnings.extend(annotations::warnings(&request.object));
    }
    Ok(plan)
}

/// The refusal if a ConfigMap does not exist. `namespace` is empty if it is unknown, as in manifests.
pub fn settings_missing(namespace: &str, name: &str) -> InjectionRefusal {
    let place = if namespace.is_empty() { String::new() } else { format!(" in namespace {namespace}") };
    let message = format!("there is no ConfigMap {name}{place} with the settings under the key {SETTINGS_KEY}");
    InjectionRefusal::new(Reason::SettingsMissing, message)
}

pub fn settings_text(config_map: &Value) -> Option<&str> {
    config_map.get("data").and_then(|data| text(data, SETTINGS_KEY))
}

pub fn parse_settings(config_map: &Value) -> SettingsResult {
    let name = object_name(config_map);
    let Some(yaml) = settings_text(config_map) else {
        let message = format!("ConfigMap {name} has no key {SETTINGS_KEY}; want the settings there");
        return Err(InjectionRefusal::new(Reason::SettingsMissing, message));
    };
    // The text of the settings is not in the message, because it may contain a password.
    let parsed = cluster::parse_settings(&format!("ConfigMap {name}, {SETTINGS_KEY}"), yaml.as_bytes()).map(Arc::new);
    parsed.map_err(|error| InjectionRefusal::new(Reason::SettingsInvalid, error.without_snippets()))
}

/// Checks settings. Values that are already stored on the disks cannot change from those `before`, if there are any.
pub fn check_settings(config_map: &Value, before: &Value) -> Result<(), InjectionRefusal> {
    let now = parse_settings(config_map)?;
    let Ok(before) = parse_settings(before) else { return Ok(()) };
    if now.cluster_id != before.cluster_id {
        let change = format!("clusterId would change from {} to {}", before.cluster_id, now.cluster_id);
        let message = format!("{change}; it is written on every disk and can never change");
        return Err(InjectionRefusal::new(Reason::ClusterIdChanged, message));
    }
    let first_node_id = |pool: &Pool| pool.nodes().next().map_or_else(String::new, |(_, id)| id.to_string());
    for pool in &before.pools {
        let set = &pool.stateful_set;
        let Some(changed) = now.pools.iter().find(|changed| changed.stateful_set == *set) else { continue };
        let (first, changed) = (first_node_id(pool), first_node_id(changed));
        if first != changed {
            let change = format!("pool {set}: the first node id would change from {first} to {changed}");
            return Err(InjectionRefusal::new(
                Reason::NodeIdsChanged,
                format!("{change}; node ids are written on the disks"),
            ));
        }
    }
    let (reason, accept) = (Reason::QuorumTypeChanged, ACCEPT_ANNOTATION);
    let is_accepted = annotation_lists(config_map, accept, reason.name());
    if before.quorum == QuorumVoters::Static && now.quorum != QuorumVoters::Static && !is_accepted {
        let message = format!(
            "quorum.type would change, and the controllers of a static quorum would lose their votes at their next \
             restart. If the cluster has run, first run kubectl kraftlet upgrade --dynamic-quorum. Then set the \
             annotation {accept}: {reason} on the ConfigMap"
        );
        return Err(InjectionRefusal::new(reason, message));
    }
    check_voters(&now, &before)
}

/// Refuses to change several voters of a static quorum at once. For example, if two join a single voter, they are a
/// majority: they could elect a leader with an empty log, and all records of the cluster would be lost.
///
/// The voters of a dynamic quorum follow the settings one by one. But new nodes find it only through the controllers
/// in the settings (`controller.quorum.bootstrap.servers`), and `replicas: 1` is rather a mistake. So half of them must
/// remain.
///
/// `formed: false` is no exception, because nothing reminds users to change it once the cluster runs.
pub fn check_voters(now: &Cluster, before: &Cluster) -> Result<(), InjectionRefusal> {
    let (old, new) = (controller_ordinals(before), controller_ordinals(now));
    let count = |pools: &BTreeMap<&str, Range<u32>>| pools.values().map(ExactSizeIterator::len).sum::<usize>();
    let in_both = old.iter().filter_map(|(set, one)| {
        let other = new.get(set)?;
        Some((one.start.max(other.start)..one.end.min(other.end)).len())
    });
    let (old, kept) = (count(&old), in_both.sum::<usize>());
    let changed = old + count(&new) - 2 * kept;
    let is_static = [now, before].iter().all(|cluster| cluster.quorum == QuorumVoters::Static);
    let message = if is_static && changed > 1 {
        let risk = "committed records could be lost";
        format!("{changed} controllers would be added or removed at once, and {risk}; want one at a time")
    } else if !is_static && 2 * kept < old {
        format!("only {kept} of {old} controllers would remain; want at least half of them in each step")
    } else {
        return Ok(());
    };
    let message = format!("{message}. If the cluster has never run, delete the ConfigMap and create it again");
    Err(InjectionRefusal::new(Reason::VotersChanged, message))
}

/// The ordinals of the controllers in each StatefulSet. There may be ten thousand, so their names are not compared.
fn controller_ordinals(cluster: &Cluster) -> BTreeMap<&str, Range<u32>> {
    let pools = cluster.pools.iter().filter(|pool| pool.roles.is_controller());
    pools.map(|pool| (pool.stateful_set.as_str(), pool.ordinals())).collect()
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
    let owner = ControllingOwner { name, service: text(spec, "serviceName"), namespace };
    let mut plan = reinjection::plan(template, reinjection, |pod| plan::manage(pod, owner, cluster, config))?;
    plan.warnings.extend(assumed_container_warning(template));
    let pool = plan::pool(name, cluster)?;
    plan.warnings.extend(settings_warnings::of_template(template, cluster, pool, namespace));
    let replicas = spec.get("replicas").and_then(Value::as_u64).unwrap_or(1);
    plan.warnings.extend(ordinals_warning(set, replicas, pool, cluster)?);
    let wanted = pool.scaled(u32::try_from(replicas).unwrap_or(u32::MAX)).ordinals().len() as u64;
    if replicas != wanted {
        let differs = format!("StatefulSet {name} has {replicas} replicas; its pool in the settings has {wanted}");
        // In a dynamic quorum the settings shrink first: the surplus pods run until they are no voters.
        if replicas > wanted && pool.roles.is_controller() && cluster.quorum == QuorumVoters::Static {
            let message = format!("{differs}; the settings determine the voters, so change the settings first");
            return Err(InjectionRefusal::new(Reason::ReplicasMismatch, message));
        }
        plan.warnings.push(differs);
    }
    plan.warnings.extend(controller_warning(name, spec).filter(|_| pool.roles.is_controller()));
    if spec.pointer("/persistentVolumeClaimRetentionPolicy/whenScaled").is_some_and(|policy| policy == "Delete") {
        plan.warnings.push(format!(
            "StatefulSet {name} deletes the disks of its pods when it is scaled down (whenScaled: Delete), also if \
             they have the only replica of a partition"
        ));
    }
    Ok(plan)
}

/// A warning about the way in which the `spec` of a StatefulSet starts and restarts controllers.
fn controller_warning(name: &str, spec: &Value) -> Option<String> {
    if text(spec, "podManagementPolicy") != Some("Parallel") {
        return Some(format!(
            "StatefulSet {name} starts its pods one after the other; with podManagementPolicy: Parallel a \
             stopped quorum recovers sooner, and also after the loss of a disk"
        ));
    }
    // Its rolling update does not wait for other pods that are down (kubernetes/kubernetes#96218).
    let is_rolling = spec.pointer("/updateStrategy/type").is_none_or(|strategy| strategy != "OnDelete");
    is_rolling.then(|| rolling_update_warning(name))
}

fn rolling_update_warning(name: &str) -> String {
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
