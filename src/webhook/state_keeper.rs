//! Keeps the records of each cluster in kraftlet's state ([`crate::state`]).
//!
//! Their copies beside the settings are the backup of the state, which a person may have deleted. So the webhook
//! copies them at an interval. It copies only from ConfigMaps that pods use, and never from a review, which any pod can
//! send.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use kube::core::params::ListParams;
use tokio::time::sleep;

use crate::base::{HasReason, ReportedError, error_chain};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, CLUSTER_ANNOTATION, TENANT_PAGE_SIZE, is_dns_name};
use crate::state::{STATE_CONFIG_MAP, StoredSettings};
use crate::webhook::identities::RecordedCluster;
use crate::webhook::log_end_recorder::LogEndRecorder;
use crate::webhook::namespace_guard::NamespaceGuard;
use crate::workloads::Pod;

/// Each round lists the Kafka pods of all namespaces.
pub(crate) const COPY_INTERVAL: Duration = Duration::from_mins(5);

/// The names of a round take at most 350 KiB. One namespace cannot take the place of the others.
const MAX_CONFIG_MAPS: usize = 1024;
const MAX_CONFIG_MAPS_PER_NAMESPACE: usize = 32;

/// Never returns. `reserve_memory` waits until a ConfigMap and the state may be parsed.
pub(crate) async fn run<Permit>(
    api: &ApiClient,
    log_ends: &LogEndRecorder,
    guard: &NamespaceGuard,
    reserve_memory: impl AsyncFn() -> Permit,
) {
    loop {
        match used_config_maps(api, guard).await {
            Ok(config_maps) => {
                for (namespace, name) in config_maps {
                    let _permit = reserve_memory().await;
                    if let Err(error) = update_state(&api.with_namespace(&namespace), &name, log_ends).await {
                        let reason = error.reason().name();
                        tracing::warn!(
                            namespace,
                            reason,
                            "the stored state of {name} cannot be copied: {}",
                            error_chain(&error)
                        );
                    }
                }
            }
            Err(error) => {
                tracing::warn!(reason = error.reason().name(), "cannot list the Kafka pods: {}", error_chain(&error));
            }
        }
        sleep(COPY_INTERVAL).await;
    }
}

/// Also passes the namespaces of the pods to `guard`.
async fn used_config_maps(api: &ApiClient, guard: &NamespaceGuard) -> ApiResult<BTreeSet<(String, String)>> {
    let mut used: BTreeSet<(String, String)> = BTreeSet::new();
    let mut add = |Pod { metadata, .. }| {
        guard.add(&metadata.namespace);
        let Some(name) = metadata.annotations.cluster.filter(|name| is_dns_name(name)) else {
            return;
        };
        let of_namespace = used.iter().filter(|(namespace, _)| *namespace == metadata.namespace).count();
        if used.len() < MAX_CONFIG_MAPS && of_namespace < MAX_CONFIG_MAPS_PER_NAMESPACE {
            used.insert((metadata.namespace, name));
        }
    };
    let selection = ListParams::default().labels(CLUSTER_ANNOTATION).limit(TENANT_PAGE_SIZE);
    api.for_each(&ApiResource::PODS.all(), selection, &mut add).await?;
    Ok(used)
}

async fn update_state(api: &ApiClient, name: &str, log_ends: &LogEndRecorder) -> Result<(), ReportedError> {
    let Some(settings) = StoredSettings::read(api, name).await? else { return Ok(()) };
    log_ends.add(api.namespace(), &settings.cluster.name);
    RecordedCluster::from(&settings.cluster).update(api, None).await?;
    for record in settings.copy_to_state(api).await? {
        let namespace = api.namespace();
        tracing::info!(namespace, "{} of ConfigMap {name} was copied to {STATE_CONFIG_MAP}", record.name());
    }
    Ok(())
}
