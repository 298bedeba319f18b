//! The Services of the converted pools: the headless one that each needs, and the ports that lead nowhere afterwards.

use serde_json::{Map, Value, json};

use crate::inject::is_headless;
use crate::kubernetes::{list, object_name};
use crate::operations::conversion::changes::{Concern, ManifestChanges, new_object, set_field};
use crate::operations::conversion::former_pool::FormerPool;

const SERVICE: &str = "Service";

/// The pool's `serviceName`, unless the file shows that it is not headless.
pub(super) fn headless_name(pool: &FormerPool<'_>) -> String {
    let former = pool.set.pointer("/spec/serviceName").and_then(Value::as_str).filter(|name| !name.is_empty());
    match former {
        Some(name) if pool.objects.find(SERVICE, name).is_none_or(is_headless) => name.to_owned(),
        _ => {
            let headless = services_of(pool).find(|service| is_headless(service));
            headless.map_or_else(|| format!("{}-headless", pool.name()), |service| object_name(service).to_owned())
        }
    }
}

/// A Service through which clients have reached the brokers on this port. Its name must be in their certificates.
pub(super) fn bootstrap_name<'a>(pools: &[FormerPool<'a>], port: u16) -> Option<&'a str> {
    let brokers = pools.iter().find(|pool| pool.roles.is_broker())?;
    let is_same_port = |one: &Value| one.get("port") == Some(&json!(port)) && target_port(brokers, one) == Some(port);
    let mut candidates = Vec::from_iter(services_of(brokers).filter(|service| !is_headless(service)));
    candidates.retain(|service| list(service.get("spec"), "ports").iter().any(is_same_port));
    candidates.sort_by_key(|service| service.pointer("/spec/type").is_some_and(|kind| kind != "ClusterIP"));
    candidates.first().map(|service| object_name(service))
}

pub(super) fn convert(changes: &mut ManifestChanges, pools: &[FormerPool<'_>], client_ports: &[u16]) {
    for pool in pools {
        let name = headless_name(pool);
        if pool.set.pointer("/spec/serviceName") != Some(&json!(name)) {
            changes.set(pool.set, &["spec", "serviceName"], json!(name));
            changes.note(pool.set, format!("serviceName becomes {name}, because the pods need a headless Service"));
        }

        match pool.objects.find(SERVICE, &name) {
            Some(service) if service.pointer("/spec/publishNotReadyAddresses") == Some(&json!(true)) => {}
            Some(service) => {
                changes.set(service, &["spec", "publishNotReadyAddresses"], json!(true));
                changes.note(service, "added publishNotReadyAddresses");
            }
            None => {
                let service = headless_service(&name, pool, pools, client_ports);
                changes.warn(
                    Concern::Other,
                    &service,
                    "it is added, and will replace any Service with the same name from another file",
                );
                changes.add(service);
            }
        }

        warn_of_lost_ports(changes, pool, client_ports);
    }
}

/// It selects the labels that all pools with this Service have in common.
fn headless_service(name: &str, pool: &FormerPool<'_>, pools: &[FormerPool<'_>], client_ports: &[u16]) -> Value {
    let labels = pool.set.pointer("/spec/selector/matchLabels").or(pool.pod.pointer("/metadata/labels"));
    let mut selector = labels.and_then(Value::as_object).cloned().unwrap_or_else(Map::new);
    for other in pools.iter().filter(|other| headless_name(other) == name) {
        selector.retain(|key, value| other.pod.pointer("/metadata/labels").and_then(|all| all.get(key)) == Some(value));
    }

    let ports = Vec::from_iter(client_ports.iter().map(|port| json!({"name": format!("client-{port}"), "port": port})));
    let spec = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": selector, "ports": ports});
    let mut service = new_object(SERVICE, name, pool.set);
    set_field(&mut service, &["spec"], spec);
    service
}

fn warn_of_lost_ports(changes: &mut ManifestChanges, pool: &FormerPool<'_>, client_ports: &[u16]) {
    let former_ports = pool.config.broker_ports();
    for service in pool.objects.of_kind(SERVICE) {
        let is_for_all = selects(service, pool, false);
        if !is_for_all && !selects(service, pool, true) {
            continue;
        }
        let ports = list(service.get("spec"), "ports").iter().filter_map(|one| target_port(pool, one));
        for port in ports.filter(|port| former_ports.contains(port)) {
            let problem = match client_ports.contains(&port) {
                false => "no longer has a client listener",
                true if is_for_all => continue,
                true => {
                    "now requires a client certificate, and the brokers advertise only their Kubernetes-internal names"
                }
            };
            changes.warn(Concern::Clients, service, format!("its target port {port} {problem}"));
        }
    }
}

/// The Services that select all pods of the pool.
fn services_of<'a>(pool: &FormerPool<'a>) -> impl Iterator<Item = &'a Value> {
    pool.objects.of_kind(SERVICE).filter(move |service| selects(service, pool, false))
}

/// With `or_one`, the selector may have the labels that Kubernetes gives each pod of a StatefulSet.
fn selects(service: &Value, pool: &FormerPool<'_>, or_one: bool) -> bool {
    let matches = |(key, value): (&String, &Value)| match key.as_str() {
        "statefulset.kubernetes.io/pod-name" => {
            or_one && value.as_str().and_then(|pod| pod.rsplit_once('-')).is_some_and(|(set, _)| set == pool.name())
        }
        "apps.kubernetes.io/pod-index" => or_one,
        _ => pool.labels().get(key) == Some(value),
    };
    let selector = service.pointer("/spec/selector").and_then(Value::as_object);
    selector.is_some_and(|all| !all.is_empty() && all.iter().all(matches))
}

fn target_port(pool: &FormerPool<'_>, service_port: &Value) -> Option<u16> {
    pool.port_number(service_port.get("targetPort").or(service_port.get("port"))?)
}
