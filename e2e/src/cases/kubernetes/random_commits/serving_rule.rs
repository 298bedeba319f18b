//! The first rule: while a node runs and is needed, its StatefulSet, its Services and its open ports remain.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, SETTINGS, contains, items, nodes, text};

/// The moment after an attempt to apply a commit. No pod has restarted yet.
pub(super) struct Attempt<'a> {
    /// The objects with which the nodes were started.
    pub before: &'a ReleaseObjects,
    pub now: &'a ReleaseObjects,
    /// Those of the commit. There are none if the chart refuses it.
    pub rendered: &'a ReleaseObjects,
    pub drained: &'a BTreeSet<String>,
}

impl Attempt<'_> {
    pub(super) fn check_serving(&self) -> Result<()> {
        let settings = self.before.settings()?;
        let client_ports = needed_client_ports(&settings, &self.now.settings()?);
        let agent_port = settings["agent"]["port"].as_u64().unwrap_or(9640);
        for (pool, pod) in nodes(&settings).into_iter().filter(|(_, pod)| !self.drained.contains(pod)) {
            let set = text(&pool["statefulSet"]);
            let labels = self.check_pod(set, &pod)?;
            let own_namespace = text(&self.before.get(SETTINGS)["metadata"]["namespace"]);
            for port in ports(&settings, |_| true).into_iter().chain([agent_port]) {
                ensure!(self.is_open(own_namespace, &labels, port), "port {port} of {pod} is closed for the nodes");
            }
            ensure!(self.is_open("kraftlet-system", &json!({}), agent_port), "the webhook cannot reach {pod}");
            ensure!(self.selects("Service/events", &labels), "{pod} has lost its name in the DNS");
            if items(&pool["roles"]).contains(&json!("broker")) {
                self.check_broker(&pod, &labels, &client_ports)?;
            }
        }
        Ok(())
    }

    /// Returns the labels of the pod.
    fn check_pod(&self, set: &str, pod: &str) -> Result<Value> {
        let key = format!("StatefulSet/{set}");
        let before = self.before.get(&key);
        let now = self.now.get(&key);
        ensure!(now["metadata"]["uid"] == before["metadata"]["uid"], "{key} was deleted with {pod}");
        let ordinal: u64 = pod[set.len() + 1..].parse()?;
        // The chart writes this only if the values ask for a stop.
        let stopped = text(&now["metadata"]["annotations"]["kraftlet.dev/stopped-replicas"]).parse().ok();
        let replicas = stopped.or(now["spec"]["replicas"].as_u64());
        ensure!(replicas > Some(ordinal), "{key} was scaled down with {pod}");
        ensure!(!self.now.get(&format!("PodDisruptionBudget/{set}")).is_null(), "{pod} has lost its disruption budget");
        let mut labels = before["spec"]["template"]["metadata"]["labels"].clone();
        labels["statefulset.kubernetes.io/pod-name"] = json!(pod);
        Ok(labels)
    }

    fn check_broker(&self, pod: &str, labels: &Value, client_ports: &BTreeSet<u64>) -> Result<()> {
        let bootstrap = "Service/events-bootstrap";
        for port in client_ports {
            ensure!(self.is_open("shop", &json!({}), *port), "port {port} of {pod} is closed for clients");
            let has_port = items(&self.now.get(bootstrap)["spec"]["ports"]).iter().any(|one| one["port"] == *port);
            ensure!(has_port && self.selects(bootstrap, labels), "{bootstrap} does not lead to port {port} of {pod}");
        }
        let external = format!("Service/{pod}-external");
        let before = &self.before.content(&external)["spec"]["ports"][0];
        if before.is_null() || self.ends_external_access(&before["name"]) {
            return Ok(());
        }
        let now = &self.now.get(&external)["spec"];
        let key = if now["type"] == "ClusterIP" { "targetPort" } else { "port" };
        let is_kept = [key, "targetPort", "nodePort"].iter().all(|key| contains(&now["ports"][0][key], &before[key]));
        ensure!(is_kept && self.selects(&external, labels), "{external} has lost the port {before}");
        for kind in ["TLSRoute/", "Ingress/", "Route/"] {
            let route = format!("{kind}{pod}");
            let keeps_routes = self.rendered.0.keys().any(|key| key.starts_with(kind));
            let is_gone = !self.before.get(&route).is_null() && self.now.get(&route).is_null();
            ensure!(!keeps_routes || !is_gone, "{route} is gone");
        }
        Ok(())
    }

    /// Whether the settings of the commit are stored, and it has no external Service for this listener at all.
    fn ends_external_access(&self, listener: &Value) -> bool {
        let mut services = self.rendered.0.iter().filter(|(key, _)| key.ends_with("-external"));
        self.rendered.get(SETTINGS)["data"] == self.now.get(SETTINGS)["data"]
            && !services.any(|(_, service)| service["spec"]["ports"][0]["name"] == *listener)
    }

    fn selects(&self, service: &str, labels: &Value) -> bool {
        let selector = &self.now.get(service)["spec"]["selector"];
        selector.is_object() && contains(labels, selector)
    }

    /// Whether the NetworkPolicy lets a pod with these labels connect. Ports count only by their numbers.
    fn is_open(&self, namespace: &str, labels: &Value, port: u64) -> bool {
        let policy = self.now.get("NetworkPolicy/events");
        let is_peer = |peer: &Value| {
            let is_in_namespace = match &peer["namespaceSelector"] {
                Value::Null => policy["metadata"]["namespace"] == namespace,
                selector => contains(&json!({"kubernetes.io/metadata.name": namespace}), &selector["matchLabels"]),
            };
            is_in_namespace && contains(labels, &peer["podSelector"]["matchLabels"])
        };
        let mut rules = items(&policy["spec"]["ingress"]).iter();
        policy.is_null()
            || rules.any(|rule| {
                let has_peer = rule["from"].is_null() || items(&rule["from"]).iter().any(is_peer);
                has_peer && (rule["ports"].is_null() || items(&rule["ports"]).iter().any(|one| one["port"] == port))
            })
    }
}

/// Admitted settings that only remove a listener mean that it has no clients left. If they add another port too, the
/// clients are meant to move there, and no running node has it.
fn needed_client_ports(running: &Value, stored: &Value) -> BTreeSet<u64> {
    let is_for_clients = |listener: &Value| items(&listener["for"]).contains(&json!("clients"));
    let of_running = ports(running, is_for_clients);
    let of_stored = ports(stored, is_for_clients);
    if of_stored.is_subset(&ports(running, |_| true)) { &of_running & &of_stored } else { of_running }
}

fn ports(settings: &Value, is_wanted: fn(&Value) -> bool) -> BTreeSet<u64> {
    let listeners = items(&settings["listeners"]).iter().filter(|listener| is_wanted(listener));
    listeners.filter_map(|listener| listener["port"].as_u64()).collect()
}
