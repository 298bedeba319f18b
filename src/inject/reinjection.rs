//! Injection into a pod that was injected before.
//!
//! The agent's image, its arguments and probes, and the changes to Kafka's container work only together. So an earlier
//! injection is either kept with its image, or replaced as a whole: it is removed as by `kraftlet uninject`, the pod is
//! injected anew, and the additions of users are carried over. Only a later release knows its own parts, so its
//! injection is always kept.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::base::reporting::quoted;
use crate::base::{Reason, compare_with_own_release};
use crate::inject::plan::{InjectionPlan, PlanResult, VERSION};
use crate::inject::{agent_containers, mesh, pod_user, removal, user_additions};
use crate::kubernetes::{
    AGENT_CONTAINERS, CONTAINER_ANNOTATION, INIT_CONTAINER, INJECTED_ANNOTATION, SIDECAR_CONTAINER, annotation,
    has_named, list, text,
};
use crate::manifest;
use crate::manifest::{InjectionRefusal, KafkaContainer, PatchOperation, PodPatch, escaped};

/// What happens to an injection of this release. That of an earlier release is always replaced, with its image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Reinjection {
    /// Only changed parts are restored. The webhook is called again after other webhooks, whose changes must remain.
    #[default]
    Repair,
    /// It is replaced, except for its image, which may be in a registry of the user.
    Replace,
    ReplaceWithImage,
}

/// The plan for a pod that may have been injected before. `inject` plans the injection of the pod that it is given.
pub(crate) fn plan(pod: &Value, reinjection: Reinjection, inject: impl Fn(&Value) -> PlanResult) -> PlanResult {
    let mut repair = inject(pod)?;
    // A platform assigns the ids before it calls the webhook, so only manifests can have the wrong ones.
    let is_manifest = reinjection != Reinjection::Repair;
    if is_manifest {
        repair.warnings.extend(pod_user::assigned_ids_warning(&KafkaContainer::find(pod)?));
    }
    let Some(version) = annotation(pod, INJECTED_ANNOTATION) else {
        if is_manifest {
            repair.warnings.extend(pod_user::fixed_ids_warning(&KafkaContainer::find(pod)?));
        }
        return Ok(repair);
    };
    if is_later_release(version) && agent(pod, SIDECAR_CONTAINER).is_some() {
        return Ok(repair);
    }
    let is_outdated = version != VERSION || changes_agent_interface(pod, &repair)?;
    if !is_outdated && reinjection == Reinjection::Repair {
        return Ok(repair);
    }
    let kafka = KafkaContainer::find(pod)?;
    let uninjected = uninjected(pod, kafka.name)?;
    let fresh = inject(&uninjected)?;
    let mut wanted = patched(uninjected, &fresh.operations)?;
    keep_additions(&mut wanted, pod, &kafka, !is_outdated && reinjection == Reinjection::Replace);
    let mut warnings = repair.warnings;
    if version != VERSION {
        warnings = fresh.warnings;
        warnings
            .push(format!("the injection of kraftlet {} is replaced by the injection of {VERSION}", quoted(version)));
    }
    if reinjection != Reinjection::ReplaceWithImage {
        warnings.extend(image_warning(pod, &wanted));
    }
    warnings.extend(kept_variables_warning(&wanted, &kafka));
    Ok(InjectionPlan { operations: differences(pod, wanted), warnings })
}

fn is_later_release(version: &str) -> bool {
    compare_with_own_release(version) == Some(Ordering::Greater)
}

fn agent<'a>(pod: &'a Value, name: &str) -> Option<&'a Value> {
    list(pod.get("spec"), "initContainers").iter().find(|one| text(one, "name") == Some(name))
}

/// Whether a repair would change how the agent is called. Then another build with the same version may have injected
/// the pod. Probes are not compared, because service meshes rewrite them.
fn changes_agent_interface(pod: &Value, repair: &InjectionPlan) -> Result<bool, InjectionRefusal> {
    if repair.operations.is_empty() {
        return Ok(false);
    }
    let hook_pointer = format!("{}/lifecycle/preStop", KafkaContainer::find(pod)?.pointer);
    let interface = |pod: &Value| {
        // The numbers in the hook are a port and a time, which follow the settings.
        let hook = pod.pointer(&hook_pointer).map(|hook| hook.to_string().replace(|c: char| c.is_ascii_digit(), ""));
        (hook, AGENT_CONTAINERS.map(|name| agent(pod, name).and_then(|one| one.get("args")).cloned()))
    };
    Ok(interface(pod) != interface(&patched(pod.clone(), &repair.operations)?))
}

/// The pod without the injected parts. It keeps the annotation of an injected pod, for which some refusals are only
/// warnings. Another annotation names Kafka's container, which its mounts do not identify any more.
fn uninjected(pod: &Value, kafka_name: &str) -> Result<Value, InjectionRefusal> {
    let removed = removal::plan(pod)?.and_then(|plan| plan.apply(pod)).ok_or_else(not_editable)?;
    let mut patch = PodPatch::new(&removed);
    patch.set("/metadata/annotations", INJECTED_ANNOTATION, json!(VERSION));
    patch.set("/metadata/annotations", CONTAINER_ANNOTATION, json!(kafka_name));
    let operations = patch.operations;
    patched(removed, &operations)
}

fn patched(mut pod: Value, operations: &[PatchOperation]) -> Result<Value, InjectionRefusal> {
    manifest::apply_patch(&mut pod, "", operations).ok_or_else(not_editable)?;
    Ok(pod)
}

fn not_editable() -> InjectionRefusal {
    let message =
        "the earlier injection cannot be replaced in the pod's current form; provide the manifest as kubectl prints it";
    InjectionRefusal::new(Reason::ManifestInvalid, message)
}

/// Changes the newly injected pod so that it has what was added to the `earlier` one, in which `kafka` was found.
fn keep_additions(fresh: &mut Value, earlier: &Value, kafka: &KafkaContainer<'_>, keeps_image: bool) {
    if annotation(earlier, CONTAINER_ANNOTATION).is_none()
        && let Some(Value::Object(all)) = fresh.pointer_mut("/metadata/annotations")
    {
        all.remove(CONTAINER_ANNOTATION);
    }
    if let Some(container) = fresh.pointer_mut(&kafka.pointer) {
        user_additions::keep_in_kafka(container, kafka.container);
    }
    let Some((spec, earlier_spec)) = fresh.get_mut("spec").zip(earlier.get("spec")) else { return };
    for container in spec.get_mut("initContainers").and_then(Value::as_array_mut).into_iter().flatten() {
        let name = AGENT_CONTAINERS.into_iter().find(|name| text(container, "name") == Some(name));
        let Some(found) = name.and_then(|name| agent(earlier, name)) else { continue };
        user_additions::keep_in_agent(container, found, kafka);
        if keeps_image && let Some((image, found)) = container.get_mut("image").zip(found.get("image")) {
            image.clone_from(found);
        }
    }
    keep_mounted_volumes(spec, earlier_spec);
    for key in ["initContainers", "volumes"] {
        user_additions::keep_order(spec, earlier_spec, key);
    }
    if let Some(Value::Array(init_containers)) = spec.get_mut("initContainers") {
        mesh::start_init_before_redirection(init_containers, INIT_CONTAINER);
    }
}

/// Keeps the volumes of the earlier injection that only containers of the user still mount.
fn keep_mounted_volumes(spec: &mut Value, earlier_spec: &Value) {
    let containers = list(Some(spec), "containers").iter().chain(list(Some(spec), "initContainers"));
    let mounts = containers.flat_map(|one| list(Some(one), "volumeMounts"));
    let mounted: BTreeSet<&str> = mounts.filter_map(|mount| text(mount, "name")).collect();
    let is_missing = |name: &str| {
        agent_containers::is_own_volume(name) && mounted.contains(name) && !has_named(list(Some(spec), "volumes"), name)
    };
    let earlier = list(Some(earlier_spec), "volumes").iter();
    let missing: Vec<Value> = earlier.filter(|one| text(one, "name").is_some_and(is_missing)).cloned().collect();
    if let Some(Value::Array(volumes)) = spec.get_mut("volumes") {
        volumes.extend(missing);
    }
}

fn image_warning(earlier: &Value, wanted: &Value) -> Option<String> {
    let old = text(agent(earlier, SIDECAR_CONTAINER)?, "image")?;
    let new = text(agent(wanted, SIDECAR_CONTAINER)?, "image")?;
    (old != new).then(|| format!("the agent's image {} is replaced by {}", quoted(old), quoted(new)))
}

/// A variable that only `init` has may be an addition, or the copy of one that was removed from Kafka's container.
fn kept_variables_warning(wanted: &Value, kafka: &KafkaContainer<'_>) -> Option<String> {
    let init = INIT_CONTAINER;
    let of_kafka: BTreeSet<&str> = kafka.list("env").iter().filter_map(|one| text(one, "name")).collect();
    let mut names = list(agent(wanted, init), "env").iter().filter_map(|one| text(one, "name"));
    let name = quoted(names.find(|name| name.starts_with("KAFKA_") && !of_kafka.contains(name))?);
    let found = format!("container {init} keeps the variable {name}, which container {} does not have", kafka.name);
    Some(format!("{found}; if it is outdated, remove it from both containers of the agent"))
}

/// An operation for each key of `metadata` and `spec` that differs. An injection removes none of these keys.
fn differences(pod: &Value, mut wanted: Value) -> Vec<PatchOperation> {
    let mut operations = Vec::new();
    for parent in ["metadata", "spec"] {
        for (key, value) in wanted.get_mut(parent).and_then(Value::as_object_mut).into_iter().flatten() {
            if pod.get(parent).and_then(|found| found.get(key)) != Some(value) {
                operations.push(PatchOperation { path: format!("/{parent}/{}", escaped(key)), value: value.take() });
            }
        }
    }
    operations
}
