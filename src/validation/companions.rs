//! The objects that the nodes need beside their StatefulSet: Services, routes, NetworkPolicies and disruption budgets.
//!
//! Deployment tools change and delete them whether or not the rest of the commit was admitted. So they get new ports
//! only after the settings, and those of a node that leaves are deleted only after its drain.

use serde_json::Value;

use crate::base::Reason;
use crate::cluster::Cluster;
use crate::inject::AdmissionRequest;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, CLUSTER_ANNOTATION, PodName, REVISION_ANNOTATION, SERVES_ANNOTATION, annotation,
    annotation_lists, is_dns_name, object_name,
};
use crate::manifest::{InjectionRefusal, parse_settings};

/// The deletion of an object with [`SERVES_ANNOTATION`].
#[derive(Debug)]
pub struct CompanionDeletion {
    /// Kind and name, for messages.
    pub object: String,
    pub config_map: String,
    pub stateful_set: String,
    /// `None` if the object serves all pods of the StatefulSet.
    pub ordinal: Option<u32>,
}

const KINDS: [(&str, &str); 6] = [
    ("services", "Service"),
    ("tlsroutes", "TLSRoute"),
    ("ingresses", "Ingress"),
    ("routes", "Route"),
    ("networkpolicies", "NetworkPolicy"),
    ("poddisruptionbudgets", "PodDisruptionBudget"),
];

impl CompanionDeletion {
    pub fn of(request: &AdmissionRequest) -> Option<Self> {
        if request.operation != "DELETE" {
            return None;
        }
        let object = format!("{} {}", kind(request)?, object_name(&request.old_object));
        let config_map = config_map_of(&request.old_object)?.to_owned();
        match annotation(&request.old_object, SERVES_ANNOTATION)?.split_once('/')? {
            ("statefulset", name) if is_dns_name(name) => {
                Some(Self { object, config_map, stateful_set: name.to_owned(), ordinal: None })
            }
            ("pod", name) => {
                let pod: PodName = name.parse().ok()?;
                Some(Self {
                    object,
                    config_map,
                    stateful_set: pod.stateful_set().to_owned(),
                    ordinal: Some(pod.ordinal()),
                })
            }
            _ => None,
        }
    }

    /// Whether the nodes stay in the settings. Then the whole cluster is being removed, or does without such objects.
    pub fn keeps_nodes(&self, cluster: &Cluster) -> bool {
        let pool = cluster.pools.iter().find(|pool| pool.stateful_set == self.stateful_set);
        pool.is_some_and(|pool| self.ordinal.is_none_or(|ordinal| pool.ordinals().contains(&ordinal)))
    }
}

/// The ConfigMap that must have been changed before this object, if the object follows other settings than before,
/// or gets another port outside Kubernetes.
pub fn followed_settings(request: &AdmissionRequest) -> Option<&str> {
    kind(request)?;
    let revision = annotation(&request.object, REVISION_ANNOTATION)?;
    let has_same_settings = annotation(&request.old_object, REVISION_ANNOTATION) == Some(revision);
    // In a dry run, the settings of the same commit are not stored.
    if request.dry_run || (has_same_settings && moved_port(request).is_none()) {
        return None;
    }
    config_map_of(&request.object)
}

/// `stored` is the ConfigMap of [`followed_settings`], or null.
pub fn check_followed_settings(request: &AdmissionRequest, stored: &Value) -> Result<(), InjectionRefusal> {
    if stored.is_null() || annotation(stored, REVISION_ANNOTATION) == annotation(&request.object, REVISION_ANNOTATION) {
        return check_advertised_port(request, stored);
    }
    let message = format!(
        "{} {} would be changed to match settings that ConfigMap {} does not have, and could close ports that the \
         nodes use; apply it again when those settings are admitted",
        kind(request).unwrap_or_default(),
        object_name(&request.object),
        object_name(stored)
    );
    Err(InjectionRefusal::new(Reason::SettingsMissing, message))
}

/// Refuses to move the node port or the load balancer that a broker advertises. The chart cannot tell that from a new
/// cluster behind a proxy.
fn check_advertised_port(request: &AdmissionRequest, stored: &Value) -> Result<(), InjectionRefusal> {
    let reason = Reason::ChangeNeedsStages;
    let Some(port) = moved_port(request) else { return Ok(()) };
    if annotation_lists(stored, ACCEPT_ANNOTATION, reason.name()) || advertised_port(request, stored) != Some(port) {
        return Ok(());
    }
    let message = format!(
        "Service {} would move away from the advertised port {port}: restore the previous external.type and \
         external.firstNodePort. If clients can still reach that port, set {ACCEPT_ANNOTATION}: {reason} in \
         settingsAnnotations",
        object_name(&request.object)
    );
    Err(InjectionRefusal::new(reason, message))
}

/// The former port outside Kubernetes, if a Service gets another one, or another type, for the same listener.
fn moved_port(request: &AdmissionRequest) -> Option<u64> {
    let port = external_port_field(&request.old_object)?;
    let is_kept = |field| request.old_object.pointer(field) == request.object.pointer(field);
    let has_moved = external_port_field(&request.object)? != port || !is_kept(port);
    if !has_moved || !is_kept("/spec/ports/0/targetPort") {
        return None;
    }
    request.old_object.pointer(port)?.as_u64()
}

fn external_port_field(service: &Value) -> Option<&'static str> {
    match service.pointer("/spec/type")?.as_str()? {
        "NodePort" => Some("/spec/ports/0/nodePort"),
        "LoadBalancer" => Some("/spec/ports/0/port"),
        _ => None,
    }
}

/// The port that the broker of a Service advertises for the listener behind it.
fn advertised_port(request: &AdmissionRequest, stored: &Value) -> Option<u64> {
    let pod: PodName = annotation(&request.object, SERVES_ANNOTATION)?.strip_prefix("pod/")?.parse().ok()?;
    let target = request.object.pointer("/spec/ports/0/targetPort")?;
    let cluster = parse_settings(stored).ok()?;
    let listener = cluster.listeners.iter().find(|listener| *target == listener.port)?;
    let node = cluster.nodes(Some(&request.namespace)).into_iter().find(|node| node.pod == pod)?;
    cluster.render(&listener.advertised_port, &node).ok()?.parse().ok()
}

fn kind(request: &AdmissionRequest) -> Option<&'static str> {
    KINDS.into_iter().find(|(resource, _)| *resource == request.resource.resource).map(|(_, kind)| kind)
}

fn config_map_of(object: &Value) -> Option<&str> {
    annotation(object, CLUSTER_ANNOTATION).filter(|name| is_dns_name(name))
}
