//! What `kubectl kraftlet revoke --pod` can know about the pod of an application.
//!
//! This file does I/O.

use std::net::IpAddr;
use std::time::SystemTime;

use serde_json::Value;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, Severity, parse_time};
use crate::kubernetes::{ApiResource, CLIENT_ANNOTATION, annotation, list, text};
use crate::operations::access::application_pods;
use crate::operations::access::selection::ApplicationTarget;
use crate::program::{CommandError, Exit, print_note};
use crate::session::ClusterSession;

/// The pod need not exist any more: the serial numbers of the signer name it.
pub(crate) async fn observe(
    session: &ClusterSession,
    namespace: &str,
    name: &str,
) -> Result<ApplicationTarget, CommandError> {
    let failure = |error| session.access.api_failure(&format!("cannot read pod {namespace}/{name}"), &error);
    let path = ApiResource::PODS.named(namespace, name).map_err(failure)?;
    let pod: Value = session.api.find(&path).await.map_err(failure)?.unwrap_or_default();
    let created_at = pod.pointer("/metadata/creationTimestamp").and_then(Value::as_str).and_then(parse_time);
    let mut target = ApplicationTarget {
        pod: BoundedText::new(format!("{namespace}/{name}")),
        has_sidecar: annotation(&pod, CLIENT_ANNOTATION).is_some(),
        leaf: None,
        serials: Vec::new(),
        addresses: Vec::new(),
        created_at: created_at.unwrap_or_else(SystemTime::now),
    };
    match own_addresses(&pod) {
        Ok(addresses) => target.addresses = addresses,
        Err(_) if target.has_sidecar => {}
        Err(problem) => {
            let message = format!("pod {name} {problem}: use --principal, --serial or --file instead");
            return Err(CommandError::new(Exit::ActionRequired, Reason::RevocationRefused, message));
        }
    }
    if target.has_sidecar {
        match application_pods::query_pod(session, namespace, &pod).await {
            Ok(status) if application_pods::is_of_cluster(&status, session) => {
                target.leaf = status.leaf;
                target.serials = status.serials;
            }
            Ok(_) => target.has_sidecar = false,
            Err(cause) => print_note(
                Severity::Note.label(format_args!("the sidecar of {name} does not report its certificate: {cause}")),
            ),
        }
    }
    Ok(target)
}

/// The error is why other pods may use them too.
fn own_addresses(pod: &Value) -> Result<Vec<IpAddr>, &'static str> {
    if pod.pointer("/spec/hostNetwork") == Some(&Value::Bool(true)) {
        return Err("uses hostNetwork, so its IP address does not identify it");
    }
    if matches!(pod.pointer("/status/phase").and_then(Value::as_str), Some("Succeeded" | "Failed")) {
        return Err("has terminated, and another pod may have its address");
    }
    Ok(list(pod.get("status"), "podIPs").iter().filter_map(|entry| text(entry, "ip")?.parse().ok()).collect())
}
