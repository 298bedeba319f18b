//! The objects that the nodes need beside their StatefulSet: Services, routes, NetworkPolicies and disruption budgets.
//!
//! Deployment tools change and delete them whether or not the rest of the commit was admitted. So they get new ports
//! only after the settings, and those of a node that leaves are deleted only after its drain.

use serde_json::Value;

use crate::base::Reason;
use crate::cluster::Cluster;
use crate::inject::admission_review::AdmissionRequest;
use crate::kubernetes::{
    CLUSTER_ANNOTATION, PodName, REVISION_ANNOTATION, SERVES_ANNOTATION, annotation, is_dns_name, object_name,
};
use crate::manifest::InjectionRefusal;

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

const KINDS: [(&str, &str); 4] = [
    ("services", "Service"),
    ("tlsroutes", "TLSRoute"),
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

/// The ConfigMap that must have been changed before this object, if the object follows other settings than before.
pub fn followed_settings(request: &AdmissionRequest) -> Option<&str> {
    kind(request)?;
    let revision = annotation(&request.object, REVISION_ANNOTATION)?;
    // In a dry run, the settings of the same commit are not stored.
    if request.dry_run || annotation(&request.old_object, REVISION_ANNOTATION) == Some(revision) {
        return None;
    }
    config_map_of(&request.object)
}

/// `stored` is the ConfigMap of [`followed_settings`], or null.
pub fn check_followed_settings(request: &AdmissionRequest, stored: &Value) -> Result<(), InjectionRefusal> {
    if stored.is_null() || annotation(stored, REVISION_ANNOTATION) == annotation(&request.object, REVISION_ANNOTATION) {
        return Ok(());
    }
    let message = format!(
        "{} {} would change for settings that ConfigMap {} does not have, and could close ports that the nodes use; \
         apply it again when those settings are admitted",
        kind(request).unwrap_or_default(),
        object_name(&request.object),
        object_name(stored)
    );
    Err(InjectionRefusal::new(Reason::SettingsMissing, message))
}

fn kind(request: &AdmissionRequest) -> Option<&'static str> {
    KINDS.into_iter().find(|(resource, _)| *resource == request.resource.resource).map(|(_, kind)| kind)
}

fn config_map_of(object: &Value) -> Option<&str> {
    annotation(object, CLUSTER_ANNOTATION).filter(|name| is_dns_name(name))
}
