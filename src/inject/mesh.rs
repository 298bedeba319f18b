//! The containers and probes of the service meshes Istio and Linkerd.
//!
//! A mesh redirects the pod's connections to its proxy. If that is no native sidecar, it starts after all init
//! containers, and those that follow the redirection have no network. `init` needs one, for its certificate and to
//! query other nodes.

use serde_json::Value;

use crate::kubernetes::{annotation, annotation_lists, has_named, list, position_of_named, text};
use crate::workloads::{ISTIO_PROXY, LINKERD_PROXY};

struct ServiceMesh {
    proxy: &'static str,
    /// The init container that sets up the redirection.
    redirection: &'static str,
    /// The init container that replaces it if a CNI plug-in has redirected the connections before the first container.
    cni_check: &'static str,
    /// The annotation with the ports to which connections are not redirected.
    outbound_exclusions: &'static str,
}

/// istio/istio, pkg/kube/inject/webhook.go.
const ISTIO: ServiceMesh = ServiceMesh {
    proxy: ISTIO_PROXY,
    redirection: "istio-init",
    cni_check: "istio-validation",
    outbound_exclusions: "traffic.sidecar.istio.io/excludeOutboundPorts",
};

/// linkerd/linkerd2, charts/patch/templates/patch.json.
const LINKERD: ServiceMesh = ServiceMesh {
    proxy: LINKERD_PROXY,
    redirection: "linkerd-init",
    cni_check: "linkerd-network-validator",
    outbound_exclusions: "config.linkerd.io/skip-outbound-ports",
};

const MESHES: [ServiceMesh; 2] = [ISTIO, LINKERD];

const ISTIO_INBOUND_EXCLUSIONS: &str = "traffic.sidecar.istio.io/excludeInboundPorts";

pub(crate) fn is_mesh_container(name: &str) -> bool {
    MESHES.iter().any(|mesh| [mesh.proxy, mesh.redirection, mesh.cni_check].contains(&name))
}

pub(crate) fn is_redirection(container: &Value) -> bool {
    MESHES.iter().any(|mesh| text(container, "name") == Some(mesh.redirection))
}

/// Whether Istio has directed this probe to its own agent, which calls the original one (pkg/kube/inject/app_probe.go).
pub(crate) fn is_rewritten_probe(probe: &Value) -> bool {
    probe.pointer("/httpGet/path").and_then(Value::as_str).is_some_and(|path| path.starts_with("/app-health/"))
}

/// Moves the container `init` before a redirection whose proxy starts later. Returns whether the order has changed.
pub(crate) fn start_init_before_redirection(init_containers: &mut Vec<Value>, init: &str) -> bool {
    let late_proxies = MESHES.iter().filter(|mesh| !starts_before(init_containers, mesh.proxy, init));
    let redirection = late_proxies.filter_map(|mesh| position_of_named(init_containers, mesh.redirection)).min();
    match redirection.zip(position_of_named(init_containers, init)) {
        Some((redirection, init)) if redirection < init => {
            let moved = init_containers.remove(init);
            init_containers.insert(redirection, moved);
            true
        }
        Some(_) | None => false,
    }
}

/// A warning if a CNI plug-in leaves the container `init` without a network. If it is not in the list, it will be last.
pub(crate) fn init_network_warning(pod: &Value, init_containers: &[Value], init: &str) -> Option<String> {
    let mesh = MESHES.iter().find(|mesh| {
        has_named(init_containers, mesh.cni_check)
            && !starts_before(init_containers, mesh.proxy, init)
            && annotation(pod, mesh.outbound_exclusions).is_none()
    })?;
    let problem = format!("{init} has no network, because {} starts after it", mesh.proxy);
    Some(format!(
        "{problem}; run the proxy as a native sidecar that starts first, or set the annotation {}",
        mesh.outbound_exclusions
    ))
}

/// A warning if Istio intercepts the agent's port. Istio rewrites only probes that exist before kraftlet's webhook runs.
pub(crate) fn agent_port_warning(pod: &Value, port: u16) -> Option<String> {
    let has_proxy = |key| has_named(list(pod.get("spec"), key), ISTIO.proxy);
    let label = pod.pointer("/metadata/labels").and_then(|labels| text(labels, "sidecar.istio.io/inject"));
    let is_meshed = has_proxy("containers") || has_proxy("initContainers") || label == Some("true");
    if !is_meshed || annotation_lists(pod, ISTIO_INBOUND_EXCLUSIONS, &port.to_string()) {
        return None;
    }
    let problem = format!("with strict mutual TLS, Istio rejects probes and kraftlet's webhook on port {port}");
    Some(format!("{problem}; add the port to the annotation {ISTIO_INBOUND_EXCLUSIONS}"))
}

fn starts_before(init_containers: &[Value], first: &str, second: &str) -> bool {
    let names = init_containers.iter().filter_map(|container| text(container, "name"));
    names.take_while(|name| *name != second).any(|name| name == first)
}
