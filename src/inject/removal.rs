//! What `kraftlet uninject` removes from an injected pod.
//!
//! It removes what is equal to the injected parts, or has their names. The other changes remain, because they are
//! correct without kraftlet too: the label of the cluster, `fsGroup`, `enableServiceLinks` and the grace period.

use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::agent_api::PRESTOP_PATH;
use crate::inject::kafka_changes::CLASS_PATH;
use crate::inject::repair::contains_injected;
use crate::inject::volume_lists::{EVICTABLE_VOLUMES, VOLUMES_WITHOUT_BACKUP};
use crate::inject::{agent_containers, kafka_changes, kafka_output, server_options};
use crate::kubernetes::{AGENT_CONTAINERS, INJECTED_ANNOTATION, RUN_VOLUME, SIDECAR_CONTAINER, annotation, list, text};
use crate::manifest::{InjectionRefusal, KafkaContainer, PatchOperation, escaped, unescaped};
use crate::{cluster, manifest};

#[derive(Debug, Default)]
pub(crate) struct RemovalPlan {
    /// To apply first.
    pub operations: Vec<PatchOperation>,
    /// JSON pointers. The items of a list are in descending order, so that each is valid after the earlier removals.
    pub removed: Vec<String>,
}

/// `None` if the pod was not injected.
pub(crate) fn plan(pod: &Value) -> Result<Option<RemovalPlan>, InjectionRefusal> {
    if annotation(pod, INJECTED_ANNOTATION).is_none() {
        return Ok(None);
    }
    let mut plan = RemovalPlan::default();
    plan.removed.push(format!("/metadata/annotations/{}", escaped(INJECTED_ANNOTATION)));
    for list in [EVICTABLE_VOLUMES, VOLUMES_WITHOUT_BACKUP] {
        plan.remove_listed_volumes(pod, list, agent_containers::is_own_volume);
    }
    let is_agent = |name: &str| AGENT_CONTAINERS.contains(&name);
    let (spec, kafka) = (pod.get("spec"), KafkaContainer::find(pod)?);
    plan.remove_items("/spec/initContainers", list(spec, "initContainers"), |one| is_agent(name(one)));
    plan.remove_items("/spec/volumes", list(spec, "volumes"), |one| agent_containers::is_own_volume(name(one)));
    let sidecar = list(spec, "initContainers").iter().find(|one| name(one) == SIDECAR_CONTAINER);
    plan.restore_kafka(&kafka, sidecar.unwrap_or(&Value::Null));
    Ok(Some(plan))
}

impl RemovalPlan {
    /// The pod after the removal; `None` if this is not the plan for it.
    pub(crate) fn apply(&self, pod: &Value) -> Option<Value> {
        let mut pod = pod.clone();
        manifest::apply_patch(&mut pod, "", &self.operations)?;
        self.removed.iter().try_for_each(|pointer| remove(&mut pod, pointer))?;
        Some(pod)
    }

    pub(crate) fn remove_items(&mut self, pointer: &str, items: &[Value], is_injected: impl Fn(&Value) -> bool) {
        let injected = items.iter().enumerate().rev().filter(|(_, one)| is_injected(one));
        self.removed.extend(injected.map(|(index, _)| format!("{pointer}/{index}")));
    }

    /// `list` is the name of an annotation.
    pub(crate) fn remove_listed_volumes(&mut self, pod: &Value, list: &str, is_injected: fn(&str) -> bool) {
        let Some(listed) = annotation(pod, list) else { return };
        let path = format!("/metadata/annotations/{}", escaped(list));
        let rest = Vec::from_iter(listed.split(',').filter(|name| !is_injected(name))).join(",");
        if rest.is_empty() {
            self.removed.push(path);
        } else {
            self.operations.push(PatchOperation { path, value: json!(rest) });
        }
    }

    fn restore_kafka(&mut self, kafka: &KafkaContainer<'_>, sidecar: &Value) {
        let (at, container) = (&kafka.pointer, kafka.container);
        let port = sidecar.pointer("/ports/0/containerPort").and_then(|port| u16::deserialize(port).ok());
        let probes = container.get("readinessProbe").zip(port.map(kafka_changes::readiness_probe));
        if probes.is_some_and(|(found, injected)| contains_injected(found, &injected)) {
            self.removed.push(format!("{at}/readinessProbe"));
        }
        if container.pointer("/lifecycle/preStop").is_some_and(|hook| hook.to_string().contains(PRESTOP_PATH)) {
            self.removed.push(format!("{at}/lifecycle/preStop"));
        }
        let run_mount = list(Some(sidecar), "volumeMounts").iter().find(|one| name(one) == RUN_VOLUME);
        let Some(run_folder) = run_mount.and_then(|mount| text(mount, "mountPath")) else { return };
        let is_injected = |mount: &Value| {
            let is_inside = text(mount, "mountPath").is_some_and(|path| Path::new(path).starts_with(run_folder));
            (is_inside && name(mount) == RUN_VOLUME) || kafka_output::is_injected_mount(mount)
        };
        self.remove_items(&format!("{at}/volumeMounts"), kafka.list("volumeMounts"), is_injected);
        let command =
            kafka.start_script().ok().map(|script| json!([script, format!("{run_folder}/server.properties")]));
        if command.is_some() && container.get("command") == command.as_ref() && kafka.list("args").is_empty() {
            self.removed.push(format!("{at}/command"));
        }
        self.operations.extend(server_options::restore_exporter(kafka, run_folder));
        self.operations.extend(server_options::restore_own_arguments(kafka, run_folder));
        self.restore_variables(kafka, run_folder);
    }

    /// Removes the variables for Kafka's log, and the jar from each `CLASSPATH`.
    fn restore_variables(&mut self, kafka: &KafkaContainer<'_>, run_folder: &str) {
        let jar = cluster::jar_path(run_folder.as_ref());
        let is_jar = |part: &str| jar.as_os_str() == part;
        for (index, variable) in kafka.list("env").iter().enumerate().rev() {
            let pointer = format!("{}/env/{index}", kafka.pointer);
            if kafka_output::is_injected_variable(kafka, variable, run_folder) {
                self.removed.push(pointer);
                continue;
            }
            let value = text(variable, "value").unwrap_or_default();
            if name(variable) != CLASS_PATH || !value.split(':').any(is_jar) {
                continue;
            }
            let rest: Vec<&str> = value.split(':').filter(|part| !is_jar(part)).collect();
            if rest.is_empty() {
                self.removed.push(pointer);
            } else {
                self.operations.push(PatchOperation { path: format!("{pointer}/value"), value: json!(rest.join(":")) });
            }
        }
    }
}

/// Removes the value at a JSON pointer, and the collections that contained nothing else.
fn remove(pod: &mut Value, pointer: &str) -> Option<()> {
    let (parent, last) = pointer.rsplit_once('/')?;
    let is_empty = match pod.pointer_mut(parent)? {
        Value::Object(entries) => {
            entries.remove(&unescaped(last))?;
            entries.is_empty()
        }
        Value::Array(items) => {
            items.remove(last.parse().ok().filter(|index| *index < items.len())?);
            items.is_empty()
        }
        _ => return None,
    };
    if is_empty { remove(pod, parent) } else { Some(()) }
}

fn name(item: &Value) -> &str {
    text(item, "name").unwrap_or_default()
}
