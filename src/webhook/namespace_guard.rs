//! Sets [`GUARD_LABEL`] on each namespace with a Kafka pod, so that the API server admits no eviction there without the
//! webhook.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use kube::core::params::ListParams;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::base::{HasReason, error_chain, lock};
use crate::kubernetes::{
    ApiClient, ApiResource, ApiResult, CLUSTER_ANNOTATION, GUARD_LABEL, TENANT_PAGE_SIZE, guard_of, is_dns_name,
};
use crate::workloads::Pod;

/// The namespaces to check, with the time at which they were added.
#[derive(Debug, Default)]
pub(crate) struct NamespaceGuard(Mutex<BTreeMap<String, Instant>>);

/// Kafka needs longer to start.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The API server stores a pod within a minute after its review (`--request-timeout`). After that time, a namespace waits
/// until the state keeper lists the pods again.
const MAX_POLL_TIME: Duration = Duration::from_mins(1);

/// Any pod can send reviews. The namespaces are checked one after the other.
const MAX_EXPECTED: usize = 64;

impl NamespaceGuard {
    /// For a namespace in which the API server has listed a Kafka pod.
    pub(crate) fn add(&self, namespace: &str) {
        lock(&self.0).insert(namespace.to_owned(), Instant::now());
    }

    /// For a namespace that a review names. It gets the label only once the pod exists.
    pub(crate) fn expect_pod(&self, namespace: &str) {
        if is_dns_name(namespace) && lock(&self.0).len() < MAX_EXPECTED {
            self.add(namespace);
        }
    }

    /// Never returns.
    pub(crate) async fn run(&self, api: &ApiClient) {
        loop {
            sleep(POLL_INTERVAL).await;
            let namespaces = std::mem::take(&mut *lock(&self.0));
            for (namespace, added_at) in namespaces {
                match guard(api, &namespace).await {
                    Ok(false) | Err(_) if added_at.elapsed() < MAX_POLL_TIME => {
                        lock(&self.0).entry(namespace).or_insert(added_at);
                    }
                    Err(error) => {
                        let reason = error.reason().name();
                        tracing::warn!(
                            namespace,
                            reason,
                            "cannot set the label {GUARD_LABEL}: {}",
                            error_chain(&error)
                        );
                    }
                    Ok(_) => {}
                }
            }
        }
    }
}

/// Returns `false` while the namespace has neither the label nor a Kafka pod.
async fn guard(api: &ApiClient, namespace: &str) -> ApiResult<bool> {
    let path = ApiResource::NAMESPACES.cluster_scoped(namespace)?;
    let found: Value = match api.get(&path).await {
        // With `checkDisruptions: false`, the webhook has no permission for namespaces.
        Err(error) if error.is_forbidden() || error.is_not_found() => return Ok(true),
        read => read?,
    };
    if guard_of(&found).is_some() {
        return Ok(true);
    }

    let mut has_kafka = false;
    let selection = ListParams::default().labels(CLUSTER_ANNOTATION).limit(TENANT_PAGE_SIZE);
    let pods = ApiResource::PODS.in_namespace(namespace)?;
    api.for_each(&pods, selection, &mut |pod: Pod| has_kafka |= pod.has_agent()).await?;
    if has_kafka {
        // With the version, a value that a person has set meanwhile is not overwritten.
        let version = found.pointer("/metadata/resourceVersion");
        api.patch(&path, &json!({"metadata": {"resourceVersion": version, "labels": {GUARD_LABEL: "true"}}})).await?;
        tracing::info!(namespace, "the label {GUARD_LABEL} was set on the namespace");
    }
    Ok(has_kafka)
}
