//! Recognises the reviews that are disruptions.

use crate::inject::AdmissionRequest;
use crate::kubernetes::{ACCEPT_ANNOTATION, annotation, is_dns_name};

/// A request to stop a pod, from a program that repeats it after a refusal. Nothing is known about the pod yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Disruption {
    pub kind: DisruptionKind,
    pub namespace: String,
    pub pod: String,
    /// The reasons that the annotation of an Eviction accepts, separated by commas.
    pub accepted: String,
    pub is_dry_run: bool,
    /// Whether it is an eviction that must not be admitted without a check.
    pub is_guarded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DisruptionKind {
    Eviction,
    /// A deletion that may be a step of a rolling update.
    ControllerDeletion,
}

/// The users of the StatefulSet controller, with and without `--use-service-account-credentials`. All controllers of
/// kube-controller-manager share the second one.
pub const CONTROLLER_USERS: [&str; 2] =
    ["system:serviceaccount:kube-system:statefulset-controller", "system:kube-controller-manager"];

impl Disruption {
    pub(crate) fn of(request: &AdmissionRequest, is_guarded: bool) -> Option<Self> {
        // The namespace controller deletes pods as a collection, and such a request has no name.
        if request.resource.resource != "pods" || !is_dns_name(&request.name) {
            return None;
        }
        let is_from_controller = CONTROLLER_USERS.contains(&request.user_info.username.as_str());
        let kind = match (request.operation.as_str(), request.sub_resource.as_str()) {
            ("CREATE", "eviction") => DisruptionKind::Eviction,
            ("DELETE", "") if is_from_controller => DisruptionKind::ControllerDeletion,
            _ => return None,
        };
        // `kubectl drain --dry-run=server` marks only the Eviction, and not its request (`propagateDryRun`).
        let is_marked = request.object.pointer("/deleteOptions/dryRun/0").is_some();
        Some(Self {
            kind,
            namespace: request.namespace.clone(),
            pod: request.name.clone(),
            accepted: annotation(&request.object, ACCEPT_ANNOTATION).unwrap_or_default().chars().take(200).collect(),
            is_dry_run: request.dry_run || is_marked,
            is_guarded,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn disruption(operation: &str, sub_resource: &str, name: &str, user: &str, object: &Value) -> Option<Disruption> {
        let request = json!({
            "uid": "1", "resource": {"resource": "pods"}, "subResource": sub_resource, "operation": operation,
            "name": name, "userInfo": {"username": user}, "object": object,
        });
        Disruption::of(&serde_json::from_value(request).unwrap(), false)
    }

    #[test]
    fn only_evictions_and_deletions_by_the_controller_count() {
        let [own_user, shared_user] = CONTROLLER_USERS;
        for (operation, sub_resource, name, user, want) in [
            ("CREATE", "eviction", "events-0", "admin", Some(DisruptionKind::Eviction)),
            ("CREATE", "", "events-0", own_user, None),
            ("DELETE", "", "events-0", own_user, Some(DisruptionKind::ControllerDeletion)),
            ("DELETE", "", "events-0", shared_user, Some(DisruptionKind::ControllerDeletion)),
            ("DELETE", "", "", shared_user, None),
            ("DELETE", "", "events-0", "admin", None),
            ("DELETE", "", "events-0", "system:serviceaccount:kube-system:generic-garbage-collector", None),
        ] {
            let found = disruption(operation, sub_resource, name, user, &Value::Null);
            assert_eq!(found.map(|found| found.kind), want, "{operation} {sub_resource} {name} {user}");
        }
    }

    #[test]
    fn dry_run_may_be_in_the_eviction_alone() {
        for (options, want) in [(json!({}), false), (json!({"dryRun": []}), false), (json!({"dryRun": ["All"]}), true)]
        {
            let found = disruption("CREATE", "eviction", "events-0", "admin", &json!({"deleteOptions": options}));
            assert_eq!(found.unwrap().is_dry_run, want, "{options}");
        }
    }
}
