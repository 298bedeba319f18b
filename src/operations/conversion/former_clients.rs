//! The properties, containers and workloads of the file that may still use a former listener.

use serde_json::Value;

use crate::kubernetes::{CLIENT_ANNOTATION, annotation, list, text};
use crate::operations::conversion::changes::{Concern, ManifestChanges};
use crate::operations::conversion::file_objects::{FileObjects, NamedValue};
use crate::operations::conversion::former_pool::FormerPool;

/// Parts of the options and variables with which clients get their servers, in lower case.
const CLIENT_OPTIONS: [&str; 4] = ["bootstrap-server", "bootstrap.server", "bootstrap_server", "kafka.server="];

/// `settings_name` is the ConfigMap of the settings.
pub(super) fn warn(changes: &mut ManifestChanges, all: &[&Value], pools: &[FormerPool<'_>], settings_name: &str) {
    let ports = Vec::from_iter(pools.iter().flat_map(|pool| pool.config.broker_ports()));
    let certificate = format!(
        "the annotation {CLIENT_ANNOTATION}: {settings_name}, and a service account that is listed in the \
         setting clients.allow"
    );

    for pool in pools {
        let is_client =
            |one: &&NamedValue| one.value.iter().any(|value| value.contains(':') && names_listener(value, &ports));
        let keys = Vec::from_iter(pool.properties.applied().filter(is_client).map(|one| one.name.as_str())).join(", ");
        if !keys.is_empty() {
            let advice = "configure that client with TLS and a certificate, or remove its properties";
            changes.warn(
                Concern::Start,
                pool.set,
                format!("a client configured by {keys} may still use a former listener; {advice}"),
            );
        }
        for (_, container) in containers(pool.pod, "containers").filter(|(index, _)| *index != pool.container_index) {
            let name = text(container, "name").unwrap_or_default();
            let advice = format!("move it to a Deployment whose pods have {certificate}");
            if connects(&pool.objects, pool.pod, container, &ports) {
                let problem = "uses a former listener, so the pods may never become ready";
                changes.warn(Concern::Start, pool.set, format!("the container {name} {problem}; {advice}"));
            } else {
                changes.note(pool.set, format!("the container {name} is kept; if it is a Kafka client, {advice}"));
            }
        }
    }

    let Some(first) = pools.first() else { return };
    for &workload in all.iter().filter(|object| pools.iter().all(|pool| !pool.is(object))) {
        let template = workload.pointer("/spec/template").or(workload.pointer("/spec/jobTemplate/spec/template"));
        let pod = template.unwrap_or(workload);
        let objects = first.objects.beside(workload);
        let mut all_containers = containers(pod, "initContainers").chain(containers(pod, "containers"));
        if annotation(pod, CLIENT_ANNOTATION).is_none()
            && all_containers.any(|(_, container)| connects(&objects, pod, container, &ports))
        {
            changes.warn(Concern::Clients, workload, format!("it uses a former listener; its pods need {certificate}"));
        }
    }
}

fn containers<'v>(pod: &'v Value, field: &str) -> impl Iterator<Item = (usize, &'v Value)> + use<'v> {
    list(pod.get("spec"), field).iter().enumerate()
}

/// Whether the container, its variables or its files name a former listener.
fn connects(objects: &FileObjects<'_>, pod: &Value, container: &Value, ports: &[u16]) -> bool {
    let command = list(Some(container), "command").iter().chain(list(Some(container), "args")).map(Value::to_string);
    let variables = objects.variables(container).into_values().flat_map(|one| [Some(one.name), one.value]).flatten();
    let files = objects.mounted_files(pod, container).into_iter().map(|file| file.text);
    command.chain(variables).chain(files).any(|text| names_listener(&text, ports))
}

/// Whether the text has one of the ports, alone or in an address, or an option for one.
fn names_listener(text: &str, ports: &[u16]) -> bool {
    let in_addresses = text.split(':').skip(1).filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next());
    let lower = text.to_lowercase();
    in_addresses.chain([text]).any(|number| number.parse().is_ok_and(|port| ports.contains(&port)))
        || CLIENT_OPTIONS.iter().any(|option| lower.contains(option))
}
