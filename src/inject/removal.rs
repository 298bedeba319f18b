//! What `kraftlet uninject` removes from an injected pod.
//!
//! It removes what is equal to the injected parts, or has their names. The other changes remain, because they are
//! correct without kraftlet too: the label of the cluster, `fsGroup`, `enableServiceLinks` and the grace period.

use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::ssl_engine;
use crate::health::routes::PRESTOP_PATH;
use crate::inject::kafka_changes::CLASS_PATH;
use crate::inject::kafka_container::{KafkaContainer, annotation, list, text};
use crate::inject::pod_patch::{PatchOperation, escaped};
use crate::inject::refusal::InjectionRefusal;
use crate::inject::repair::contains_injected;
use crate::inject::{agent_containers, annotations, kafka_changes};

#[derive(Debug, Default)]
pub struct RemovalPlan {
    /// To apply first.
    pub operations: Vec<PatchOperation>,
    /// JSON pointers. The items of a list are in descending order, so that each is valid after the earlier removals.
    pub removed: Vec<String>,
}

/// `None` if the pod was not injected.
pub fn plan(pod: &Value) -> Result<Option<RemovalPlan>, InjectionRefusal> {
    if annotation(pod, annotations::INJECTED).is_none() {
        return Ok(None);
    }
    let mut plan = RemovalPlan::default();
    plan.removed.push(format!("/metadata/annotations/{}", escaped(annotations::INJECTED)));
    let is_agent = |name: &str| [annotations::INIT_CONTAINER, annotations::SIDECAR_CONTAINER].contains(&name);
    let (spec, kafka) = (pod.get("spec"), KafkaContainer::find(pod)?);
    plan.remove_items("/spec/initContainers", list(spec, "initContainers"), |one| is_agent(name(one)));
    plan.remove_items("/spec/volumes", list(spec, "volumes"), |one| agent_containers::is_own_volume(name(one)));
    let sidecar = list(spec, "initContainers").iter().find(|one| name(one) == annotations::SIDECAR_CONTAINER);
    plan.restore_kafka(&kafka, sidecar.unwrap_or(&Value::Null));
    Ok(Some(plan))
}

impl RemovalPlan {
    fn remove_items(&mut self, pointer: &str, items: &[Value], is_injected: impl Fn(&Value) -> bool) {
        let injected = items.iter().enumerate().rev().filter(|(_, one)| is_injected(one));
        self.removed.extend(injected.map(|(index, _)| format!("{pointer}/{index}")));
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
        let run_mount = list(Some(sidecar), "volumeMounts").iter().find(|one| name(one) == annotations::RUN_VOLUME);
        let Some(run_folder) = run_mount.and_then(|mount| text(mount, "mountPath")) else { return };
        let is_injected = |mount: &Value| {
            let is_inside = text(mount, "mountPath").is_some_and(|path| Path::new(path).starts_with(run_folder));
            is_inside && name(mount) == annotations::RUN_VOLUME
        };
        self.remove_items(&format!("{at}/volumeMounts"), kafka.list("volumeMounts"), is_injected);
        let command =
            kafka.start_script().ok().map(|script| json!([script, format!("{run_folder}/server.properties")]));
        if command.is_some() && container.get("command") == command.as_ref() && kafka.list("args").is_empty() {
            self.removed.push(format!("{at}/command"));
        }
        let jar = ssl_engine::jar_path(run_folder.as_ref()).display().to_string();
        let class_path = kafka.list("env").iter().enumerate().rfind(|(_, one)| name(one) == CLASS_PATH);
        let Some((index, variable)) = class_path else { return };
        let value = text(variable, "value").unwrap_or_default();
        if value == jar {
            self.removed.push(format!("{at}/env/{index}"));
        } else if let Some(rest) = value.strip_prefix(&format!("{jar}:")) {
            self.operations.push(PatchOperation { path: format!("{at}/env/{index}/value"), value: json!(rest) });
        }
    }
}

fn name(item: &Value) -> &str {
    text(item, "name").unwrap_or_default()
}
