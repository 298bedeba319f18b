//! Ports that a listener or the agent needs, and that something else in the pod uses.

use serde_json::Value;

use crate::cluster::{Cluster, Pool};
use crate::kubernetes::{list, text};
use crate::manifest::KafkaContainer;

/// The options of a JVM whose values have a port that it opens.
const OPTIONS_WITH_PORT: [&str; 3] =
    ["-javaagent:", "-Dcom.sun.management.jmxremote.port", "-Dcom.sun.management.jmxremote.rmi.port"];

pub(super) fn warnings(pod: &Value, kafka: &KafkaContainer<'_>, pool: &Pool, cluster: &Cluster) -> Vec<String> {
    let Some(node) = cluster.first_node(pool, "default") else { return Vec::new() };
    let of_listeners = cluster.listeners_of(&node).map(|one| (one.port, format!("the listener {}", one.name)));
    let of_agent = [cluster.agent.port, cluster.agent.orders_port].map(|port| (port, "kraftlet's agent".to_owned()));
    let used = [of_other_containers(pod, kafka), of_jvm(kafka)].concat();

    let warning = |(port, owner): (u16, String)| {
        let (_, user) = used.iter().find(|(used, _)| *used == u64::from(port))?;
        Some(format!("{user} uses port {port}, which {owner} needs; change one of the two ports"))
    };
    of_listeners.chain(of_agent).filter_map(warning).collect()
}

/// An init container ends before Kafka starts, unless it is a sidecar.
fn of_other_containers(pod: &Value, kafka: &KafkaContainer<'_>) -> Vec<(u64, String)> {
    let sidecars = list(pod.get("spec"), "initContainers").iter().filter(|one| one.get("restartPolicy").is_some());
    let mut used = Vec::new();
    for container in list(pod.get("spec"), "containers").iter().chain(sidecars) {
        let name = text(container, "name").unwrap_or_default();
        if name == kafka.name || name.starts_with("kraftlet") {
            continue;
        }
        let ports =
            list(Some(container), "ports").iter().filter(|one| text(one, "protocol").is_none_or(|is| is == "TCP"));
        let numbers = ports.filter_map(|port| port.get("containerPort")?.as_u64());
        used.extend(numbers.map(|port| (port, format!("the container {name}"))));
    }
    used
}

/// The `ports` of Kafka's container do not show which program opens them.
fn of_jvm(kafka: &KafkaContainer<'_>) -> Vec<(u64, String)> {
    let mut used = Vec::new();
    for variable in kafka.list("env") {
        let Some((name, value)) = text(variable, "name").zip(text(variable, "value")) else { continue };
        let options = value.split_whitespace().filter(|word| OPTIONS_WITH_PORT.iter().any(|one| word.starts_with(one)));
        let mut texts = Vec::from_iter(options.filter_map(|option| Some(option.split_once('=')?.1)));
        if name == "JMX_PORT" {
            texts.push(value);
        }
        let numbers = texts.iter().flat_map(|text| text.split([':', ',', '='])).filter_map(|part| part.parse().ok());
        used.extend(numbers.map(|port| (port, format!("the variable {name}"))));
    }
    used
}
