//! The script that runs Kafka's tools in a pod, and its configuration.

use crate::cluster::derived_properties::{broker_addresses, derived_line};
use crate::cluster::listener::Listener;
use crate::cluster::model::{Cluster, ClusterNode};
use crate::cluster::property_line::PropertyLine;
use crate::kafka::KafkaVersion;

/// Its name in the run folder.
pub const TOOL_SCRIPT_FILE: &str = "kafka";

/// The beginnings of the keys that a client takes from a listener.
const CLIENT_KEYS: [&str; 7] = [
    "ssl.keystore.",
    "ssl.key.",
    "ssl.truststore.",
    "ssl.endpoint.",
    "sasl.jaas.config",
    "sasl.login.",
    "sasl.kerberos.service.",
];

pub fn tool_script(version: KafkaVersion) -> String {
    let line = format!("has_uniform_options={}", version.is_at_least(4, 2));
    include_str!("image/kafka.sh").replace("has_uniform_options=true", &line)
}

/// The files that the script reads, by name. The tools connect as the node connects to its peers, because a listener for
/// clients may need a login that the node does not have.
pub fn tool_properties(
    cluster: &Cluster,
    node: &ClusterNode,
    server_lines: &[PropertyLine],
    client_lines: &[PropertyLine],
) -> [(&'static str, Vec<PropertyLine>); 2] {
    let to_brokers = match cluster.listeners_of(node).find(|listener| listener.is_for_brokers()) {
        Some(listener) => {
            let servers = broker_addresses(cluster, node, listener).unwrap_or_default().join(",");
            [vec![derived_line("bootstrap.servers", servers)], login_lines(listener, server_lines)].concat()
        }
        // A dedicated controller has at most a certificate for the brokers.
        None if client_lines.iter().any(|line| line.key == "sasl.mechanism") => Vec::new(),
        None => client_lines.to_vec(),
    };
    let to_controllers = cluster.controller_listener().map(|listener| login_lines(listener, server_lines));
    [("tools.properties", to_brokers), ("controller-tools.properties", to_controllers.unwrap_or_default())]
}

/// Passwords stay references to their file.
fn login_lines(listener: &Listener, server_lines: &[PropertyLine]) -> Vec<PropertyLine> {
    let mut lines = vec![derived_line("security.protocol", listener.security_protocol.to_string())];
    lines.extend(server_lines.iter().filter(|line| line.key.starts_with("config.providers")).cloned());
    let mut prefixes = vec![String::new(), listener.property_key("")];
    if let Some(mechanism) = listener.sasl_mechanisms.first() {
        lines.push(derived_line("sasl.mechanism", mechanism.to_string()));
        prefixes.push(listener.mechanism_key(*mechanism, ""));
    }
    // Of several lines with one key, the last counts.
    for prefix in prefixes {
        for line in server_lines {
            let key = line.key.strip_prefix(&prefix).unwrap_or_default();
            if CLIENT_KEYS.iter().any(|beginning| key.starts_with(beginning)) {
                lines.push(derived_line(key, &line.value));
            }
        }
    }
    lines
}
