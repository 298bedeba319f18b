//! Whether the DNS names by which the nodes reach each other will resolve.

use std::net::IpAddr;

use serde_json::Value;

use crate::base::reporting::quoted;
use crate::cluster::Cluster;
use crate::kubernetes::{CLUSTER_ANNOTATION, object_name, text};

/// The label `controller-revision-hash` of a pod has the name of its StatefulSet and 11 more characters, at most 63.
pub const MAX_STATEFUL_SET_NAME: usize = 52;

/// The warnings about the name of a StatefulSet, and about addresses in the settings that only work outside pods.
pub(crate) fn address_warnings(stateful_set: &str, cluster: &Cluster) -> Vec<String> {
    let mut warnings = Vec::new();
    if stateful_set.len() > MAX_STATEFUL_SET_NAME {
        let length = stateful_set.len();
        warnings.push(format!(
            "its name has {length} characters, so Kubernetes cannot create its pods; shorten it to at most \
             {MAX_STATEFUL_SET_NAME}"
        ));
    }
    if cluster.templates.host.to_string() == "{pod}" {
        let problem = "`host` is only the name of the pod, which other pods resolve only if a Service has that name";
        warnings.push(format!("{problem}; set `host` to {{pod}}.{{service}}"));
    }
    let bind_host = cluster.templates.bind_host.to_string();
    if bind_host == "localhost" || bind_host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback()) {
        warnings.push(format!("`bindHost` is {bind_host}, which no other pod can reach; remove `bindHost`"));
    }
    warnings
}

/// The warnings about the DNS policy of a pod, and about its namespace if that is known.
pub(crate) fn pod_warnings(pod: &Value, namespace: Option<&str>, cluster: &Cluster) -> Vec<String> {
    let mut warnings = Vec::new();
    if !uses_service_names(cluster) {
        return warnings;
    }
    let spec = pod.get("spec").unwrap_or(&Value::Null);
    let has_host_network = spec.get("hostNetwork") == Some(&Value::Bool(true));
    let policy = text(spec, "dnsPolicy").unwrap_or("ClusterFirst");
    let effect = "so it uses the DNS of its machine, in which the names of the nodes do not resolve";
    if has_host_network && matches!(policy, "Default" | "ClusterFirst") {
        let want = "set dnsPolicy: ClusterFirstWithHostNet";
        warnings.push(format!("the pod has hostNetwork and the dnsPolicy {policy}, {effect}; {want}"));
    } else if policy == "Default" {
        warnings.push(format!("the pod has the dnsPolicy Default, {effect}; set dnsPolicy: ClusterFirst"));
    }
    if let Some((found, wanted)) = namespace.zip(cluster.namespace.as_deref())
        && found != wanted
    {
        let problem =
            format!("the pod is in the namespace {}, but `namespace` in the settings is {wanted}", quoted(found));
        warnings.push(format!("{problem}, so the names of the nodes would not resolve"));
    }
    warnings
}

/// The warnings about the Service that a StatefulSet with this pod template names.
pub(crate) fn service_warnings(service: &Value, pod: &Value, cluster: &Cluster) -> Vec<String> {
    let mut warnings = Vec::new();
    if !uses_service_names(cluster) {
        return warnings;
    }
    let name = object_name(service);
    if !is_headless(service) {
        warnings.push(format!("Service {name} is not headless, so its pods get no DNS names; set clusterIP: None"));
    }
    if service.pointer("/spec/publishNotReadyAddresses") != Some(&Value::Bool(true)) {
        warnings.push(format!(
            "Service {name} gives DNS names only to ready pods, but the nodes need each other to become ready; set \
             publishNotReadyAddresses: true"
        ));
    }
    // The injection adds the label of the cluster.
    let cluster_name = Value::from(cluster.name.as_str());
    let label = |key: &str| match key {
        CLUSTER_ANNOTATION => Some(&cluster_name),
        _ => pod.pointer("/metadata/labels")?.get(key),
    };
    let selector = service.pointer("/spec/selector").and_then(Value::as_object).filter(|all| !all.is_empty());
    match selector.map(|selector| selector.iter().find(|(key, value)| label(key) != Some(value))) {
        None => warnings.push(format!("Service {name} has no selector, so the pods get no DNS names")),
        Some(Some((key, value))) => warnings.push(format!(
            "Service {name} selects the label {key}: {value}, which the pods do not have, so they get no DNS names"
        )),
        Some(None) => {}
    }
    warnings
}

/// The warning if the manifests lack the Service `wanted`, but have the headless Service `found` for the same pods.
pub(crate) fn other_service_warning(wanted: &str, found: &str, cluster: &Cluster) -> Option<String> {
    let problem =
        format!("its serviceName is {wanted}, but the headless Service of its pods in the manifests is {found}");
    uses_service_names(cluster).then(|| format!("{problem}; without a Service {wanted} the pods get no DNS names"))
}

pub(crate) fn is_headless(service: &Value) -> bool {
    ["/spec/clusterIP", "/spec/clusterIPs/0"].iter().any(|at| service.pointer(at).is_some_and(|ip| ip == "None"))
}

/// With another `host` in the settings, the nodes may need neither the Service nor the DNS of Kubernetes.
fn uses_service_names(cluster: &Cluster) -> bool {
    let between_nodes = cluster.listeners.iter().filter(|one| one.is_for_controllers() || one.is_for_brokers());
    let mut hosts = between_nodes.map(|listener| listener.advertised_host.to_string());
    hosts.any(|host| host.contains("{service}") || host.contains(".svc"))
}
