//! Adds the sidecar to the pod of an application, and removes it.
//!
//! An init container writes the files, so the application does not start without them. A native sidecar (KEP-753) then
//! renews them, and does not keep a Job from ending. The settings are not needed: the signer decides what the pod gets.

use serde_json::{Value, json};

use crate::base::Reason;
use crate::certificates::{SIGNER_CA, TOKEN_FOLDER};
use crate::inject::agent_containers::InjectionConfig;
use crate::inject::plan::{InjectionPlan, PlanResult};
use crate::inject::reinjection::Reinjection;
use crate::inject::removal::RemovalPlan;
use crate::inject::volume_lists::VOLUMES_WITHOUT_BACKUP;
use crate::inject::{agent_containers, agent_resources, injection_request, mesh, volume_lists};
use crate::kubernetes::{
    CLIENT_ANNOTATION, CLIENT_CONTAINERS_ANNOTATION, CLIENT_FOLDER, CLIENT_INIT_CONTAINER, CLIENT_REPORT_FOLDER,
    CLIENT_SIDECAR_CONTAINER, INJECT_ANNOTATION, RESOURCES_ANNOTATION, SettingsReference, annotation, has_named, list,
    lists, text,
};
use crate::manifest::{InjectionRefusal, PodPatch, escaped};

const FILES_VOLUME: &str = "kraftlet-client";
const REPORT_VOLUME: &str = "kraftlet-client-engine";
const TOKEN_VOLUME: &str = "kraftlet-client-token";
const VOLUMES: [&str; 3] = [FILES_VOLUME, REPORT_VOLUME, TOKEN_VOLUME];

const CONTAINERS: [&str; 2] = [CLIENT_INIT_CONTAINER, CLIENT_SIDECAR_CONTAINER];

/// The user of kraftlet's image.
const USER: u32 = 65532;

pub fn requests_client_sidecar(pod: &Value) -> bool {
    annotation(pod, CLIENT_ANNOTATION).is_some_and(|value| value != "false")
}

/// The webhook's plan for a pod that requests the sidecar.
pub fn admit_client(pod: &Value, config: &InjectionConfig) -> PlanResult {
    let plan = plan(pod, config, Reinjection::Repair)?;
    check_signer_ca(config).map(|()| plan)
}

pub(crate) fn check_signer_ca(config: &InjectionConfig) -> Result<(), InjectionRefusal> {
    if config.signer_ca.is_some() {
        return Ok(());
    }
    let message = "the pod requests a certificate from the signer, whose CA is unknown; install the signer first";
    Err(InjectionRefusal::new(Reason::SignerCaMissing, message))
}

/// The pod or pod template in an object of any kind, after the JSON pointer to it, if it requests the sidecar.
pub(crate) fn requesting_pod(object: &Value) -> Option<(&'static str, &Value)> {
    let pointers: &[&'static str] = match text(object, "kind") {
        Some("Pod") => &[""],
        _ => &["/spec/template", "/spec/jobTemplate/spec/template"],
    };
    let mut pods = pointers.iter().filter_map(|pointer| Some((*pointer, object.pointer(pointer)?)));
    pods.find(|(_, pod)| requests_client_sidecar(pod))
}

/// An earlier injection keeps the changes of its users. It only gets the present CA of the signer, and perhaps an image.
pub(crate) fn plan(pod: &Value, config: &InjectionConfig, reinjection: Reinjection) -> PlanResult {
    check_request(pod)?;
    let resources = agent_resources::with_annotation(resources(pod), pod)?;
    let mut patch = PodPatch::new(pod);
    if pod.pointer("/metadata/labels").and_then(|labels| text(labels, CLIENT_ANNOTATION)).is_none() {
        patch.set("/metadata/labels", CLIENT_ANNOTATION, json!("true"));
    }
    volume_lists::add(&mut patch, VOLUMES_WITHOUT_BACKUP, &[FILES_VOLUME, REPORT_VOLUME]);
    if is_injected(pod) {
        update(&mut patch, config, &resources, reinjection);
    } else {
        check_names(pod)?;
        add(&mut patch, config, &resources);
    }
    patch.warnings.extend(injection_request::unknown_annotation_warnings(pod));
    Ok(InjectionPlan { operations: patch.operations, warnings: patch.warnings })
}

/// `None` if the pod was not injected.
pub(crate) fn plan_removal(pod: &Value) -> Option<RemovalPlan> {
    if !is_injected(pod) {
        return None;
    }
    let mut plan = RemovalPlan::default();
    let is_own_volume = |item: &Value| VOLUMES.contains(&name(item));
    for key in ["containers", "initContainers"] {
        for (index, container) in spec_list(pod, key).iter().enumerate() {
            if !CONTAINERS.contains(&name(container)) {
                let mounts = list(Some(container), "volumeMounts");
                plan.remove_items(&format!("/spec/{key}/{index}/volumeMounts"), mounts, is_own_volume);
            }
        }
    }
    plan.remove_items("/spec/initContainers", spec_list(pod, "initContainers"), |one| CONTAINERS.contains(&name(one)));
    plan.remove_items("/spec/volumes", spec_list(pod, "volumes"), is_own_volume);
    plan.remove_listed_volumes(pod, VOLUMES_WITHOUT_BACKUP, |name| VOLUMES.contains(&name));
    if pod.pointer("/metadata/labels").and_then(|labels| text(labels, CLIENT_ANNOTATION)).is_some() {
        plan.removed.push(format!("/metadata/labels/{}", escaped(CLIENT_ANNOTATION)));
    }
    Some(plan)
}

fn is_injected(pod: &Value) -> bool {
    CONTAINERS.iter().all(|name| has_named(spec_list(pod, "initContainers"), name))
}

fn check_request(pod: &Value) -> Result<(), InjectionRefusal> {
    let settings = annotation(pod, CLIENT_ANNOTATION).unwrap_or_default();
    let invalid = |want| InjectionRefusal::invalid_annotation(CLIENT_ANNOTATION, settings, want);
    settings.parse::<SettingsReference>().map_err(invalid)?;
    if annotation(pod, INJECT_ANNOTATION).is_some_and(|value| value != "false") {
        return Err(invalid("this annotation only on pods without kraftlet.dev/inject, which is for Kafka itself"));
    }
    injection_request::check_lists(pod.get("spec"))?;
    let Some(names) = annotation(pod, CLIENT_CONTAINERS_ANNOTATION) else { return Ok(()) };
    let exists = |wanted: &str| all_containers(pod).any(|container| name(container) == wanted.trim());
    if names.len() > injection_request::MAX_LIST_BYTES || !names.split(',').all(exists) {
        let want = "names of the pod's containers, separated by commas";
        return Err(InjectionRefusal::invalid_annotation(CLIENT_CONTAINERS_ANNOTATION, names, want));
    }
    Ok(())
}

/// Refuses a pod that has only some parts of an injection, or other things with their names.
fn check_names(pod: &Value) -> Result<(), InjectionRefusal> {
    let containers = all_containers(pod).map(name).filter(|name| CONTAINERS.contains(name));
    let volumes = spec_list(pod, "volumes").iter().map(name).filter(|name| VOLUMES.contains(name));
    let mounts = all_containers(pod).flat_map(|container| list(Some(container), "volumeMounts"));
    let paths = mounts.filter_map(|mount| text(mount, "mountPath"));
    let paths = paths.filter(|path| [CLIENT_FOLDER, CLIENT_REPORT_FOLDER].contains(&path.trim_end_matches('/')));
    let Some(taken) = containers.chain(volumes).chain(paths).next() else { return Ok(()) };
    let message = format!(
        "the pod already has a container, volume or mount {taken}, which the sidecar needs; rename or remove it"
    );
    Err(InjectionRefusal::new(Reason::ClientSidecarConflict, message))
}

fn add(patch: &mut PodPatch<'_>, config: &InjectionConfig, resources: &Value) {
    let pod = patch.pod;
    let chosen = annotation(pod, CLIENT_CONTAINERS_ANNOTATION);
    let gets_files = |container: &Value| match chosen {
        Some(names) => lists(names, name(container)),
        None => !mesh::is_mesh_container(name(container)),
    };
    let mounts = [mount(FILES_VOLUME, CLIENT_FOLDER, true), mount(REPORT_VOLUME, CLIENT_REPORT_FOLDER, false)];
    for (index, container) in spec_list(pod, "containers").iter().enumerate() {
        if gets_files(container) {
            let pointer = format!("/spec/containers/{index}");
            mounts.iter().for_each(|mount| patch.push(&pointer, "volumeMounts", mount.clone()));
        }
    }
    // The new containers come as late as possible, so that the proxy of a service mesh can start before them.
    let mut init_containers = spec_list(pod, "initContainers").to_vec();
    let position = init_containers.iter().position(gets_files).unwrap_or(init_containers.len());
    for container in init_containers.iter_mut().filter(|container| gets_files(container)) {
        let all_mounts = [list(Some(container), "volumeMounts"), &mounts].concat();
        if let Some(fields) = container.as_object_mut() {
            fields.insert("volumeMounts".to_owned(), all_mounts.into());
        }
    }
    init_containers.splice(position..position, own_containers(pod, config, resources));
    mesh::start_init_before_redirection(&mut init_containers, CLIENT_INIT_CONTAINER);
    patch.warnings.extend(mesh::init_network_warning(pod, &init_containers, CLIENT_INIT_CONTAINER));
    patch.set("/spec", "initContainers", init_containers.into());
    // The key is in memory. The application may run as any user, so the token keeps its default mode too.
    let in_memory = |name: &str| json!({"name": name, "emptyDir": {"medium": "Memory", "sizeLimit": "8Mi"}});
    let token = json!({"name": TOKEN_VOLUME, "projected": {"sources": [agent_containers::signer_token()]}});
    for volume in [in_memory(FILES_VOLUME), in_memory(REPORT_VOLUME), token] {
        patch.push("/spec", "volumes", volume);
    }
}

fn update(patch: &mut PodPatch<'_>, config: &InjectionConfig, resources: &Value, reinjection: Reinjection) {
    // The webhook of a service mesh may have added its containers since the injection.
    let mut init_containers = spec_list(patch.pod, "initContainers").to_vec();
    if mesh::start_init_before_redirection(&mut init_containers, CLIENT_INIT_CONTAINER) {
        patch.set("/spec", "initContainers", init_containers.clone().into());
    }
    patch.warnings.extend(mesh::init_network_warning(patch.pod, &init_containers, CLIENT_INIT_CONTAINER));

    let containers = init_containers.iter().enumerate();
    for (index, container) in containers.filter(|(_, container)| CONTAINERS.contains(&name(container))) {
        let pointer = format!("/spec/initContainers/{index}");
        if reinjection == Reinjection::ReplaceWithImage && text(container, "image") != Some(&config.image) {
            patch.set(&pointer, "image", json!(config.image));
        }
        let follows_annotation =
            reinjection != Reinjection::Repair && annotation(patch.pod, RESOURCES_ANNOTATION).is_some();
        if follows_annotation && container.get("resources") != Some(resources) {
            patch.set(&pointer, "resources", resources.clone());
        }
        // Webhooks that are older than native sidecars drop this field.
        if name(container) == CLIENT_SIDECAR_CONTAINER && text(container, "restartPolicy") != Some("Always") {
            patch.set(&pointer, "restartPolicy", json!("Always"));
        }
        let Some(pem) = &config.signer_ca else { continue };
        match list(Some(container), "env").iter().enumerate().find(|(_, variable)| name(variable) == SIGNER_CA) {
            Some((_, variable)) if text(variable, "value") == Some(pem) => {}
            Some((position, _)) => patch.set(&format!("{pointer}/env/{position}"), "value", json!(pem)),
            None => patch.push(&pointer, "env", json!({"name": SIGNER_CA, "value": pem})),
        }
    }
}

/// They satisfy the Pod Security Standard `restricted`.
#[expect(clippy::indexing_slicing, reason = "the indexed values are objects that are made here")]
fn own_containers(pod: &Value, config: &InjectionConfig, resources: &Value) -> [Value; 2] {
    let mut env = vec![json!({"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}})];
    env.extend(config.signer_ca.iter().map(|pem| json!({"name": SIGNER_CA, "value": pem})));
    let mut init = json!({
        "name": CLIENT_INIT_CONTAINER,
        "image": config.image,
        "args": ["client-sidecar", "--once"],
        "env": env,
        "volumeMounts": [
            mount(FILES_VOLUME, CLIENT_FOLDER, false),
            mount(REPORT_VOLUME, CLIENT_REPORT_FOLDER, true),
            mount(TOKEN_VOLUME, TOKEN_FOLDER, true)
        ],
        "securityContext": agent_containers::restricted_security_context(),
        "resources": resources
    });
    // Otherwise the user is that of the pod or of the image. OpenShift admits no other than the one that it assigns.
    if pod.pointer("/spec/securityContext/runAsUser").and_then(Value::as_u64) == Some(0) {
        init["securityContext"]["runAsUser"] = json!(USER);
    }
    let mut sidecar = init.clone();
    sidecar["name"] = json!(CLIENT_SIDECAR_CONTAINER);
    sidecar["args"] = json!(["client-sidecar"]);
    sidecar["restartPolicy"] = json!("Always");
    [init, sidecar]
}

/// If all containers have a limit for the CPU, the pod may need it: for a ResourceQuota, or for the class `Guaranteed`.
fn resources(pod: &Value) -> Value {
    if all_containers(pod).all(|container| container.pointer("/resources/limits/cpu").is_some()) {
        let both = json!({"cpu": "50m", "memory": "32Mi"});
        return json!({"requests": both, "limits": both});
    }
    json!({"requests": {"cpu": "5m", "memory": "8Mi"}, "limits": {"memory": "32Mi"}})
}

fn mount(volume: &str, path: &str, is_read_only: bool) -> Value {
    if is_read_only {
        return json!({"name": volume, "mountPath": path, "readOnly": true});
    }
    json!({"name": volume, "mountPath": path})
}

fn all_containers(pod: &Value) -> impl Iterator<Item = &Value> {
    spec_list(pod, "initContainers").iter().chain(spec_list(pod, "containers"))
}

fn spec_list<'a>(pod: &'a Value, key: &str) -> &'a [Value] {
    list(pod.get("spec"), key)
}

fn name(item: &Value) -> &str {
    text(item, "name").unwrap_or_default()
}
