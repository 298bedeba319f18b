//! Keeps the Service, the route and the disruption budget of nodes that have left the settings, until they are drained.
//!
//! This file does I/O.

use std::net::IpAddr;

use tokio::time::sleep;

use crate::base::{HasReason, Reason};
use crate::inject::{CompanionDeletion, InjectionRefusal, ScaleDown, SettingsResult};
use crate::webhook::removal_checks::{REMOVAL_TIMEOUT, RemovalChecks};
use crate::webhook::settings_reader::{CACHED_FOR, SettingsReader};

#[derive(Debug)]
pub(crate) struct CompanionDeletions(RemovalChecks);

/// Argo CD deletes all objects of a pool at the same time.
const CHECKS_PER_NAMESPACE: usize = 8;

impl Default for CompanionDeletions {
    fn default() -> Self {
        Self(RemovalChecks::new(CHECKS_PER_NAMESPACE))
    }
}

impl CompanionDeletions {
    pub(crate) async fn review(
        &self,
        deletion: &CompanionDeletion,
        reader: &SettingsReader,
        namespace: &str,
        from: IpAddr,
    ) -> Result<(), InjectionRefusal> {
        let cluster = if_present(current_settings(reader, namespace, &deletion.config_map, from).await)?;
        let Some(cluster) = cluster.filter(|cluster| !deletion.keeps_nodes(cluster)) else { return Ok(()) };
        let set = if_present(reader.stateful_set(namespace, &deletion.stateful_set, from).await)?;
        let Some(set) = set.flatten() else { return Ok(()) };
        let removal = ScaleDown::of_companion(deletion, &set);
        let pods = removal.removed_pods(&set, &cluster, namespace)?;
        let advice = removal.drain_advice(&cluster);
        drop(cluster);
        let checked = self.0.check(namespace, pods, REMOVAL_TIMEOUT).await;
        checked.map_err(|cause| removal.refusal_of(&deletion.object, &(cause + &advice)))
    }
}

/// Settings that were read after the review began. The uninstallation of many brokers exceeds the limit of reads. Its
/// reviews then wait until all that the cache has is new enough, and share one read.
async fn current_settings(reader: &SettingsReader, namespace: &str, name: &str, from: IpAddr) -> SettingsResult {
    reader.forget(namespace, name);
    match reader.settings(namespace, name, from).await {
        Err(refusal) if refusal.reason() == Reason::SettingsReadLimitExceeded => {
            sleep(CACHED_FOR).await;
            reader.settings(namespace, name, from).await
        }
        read => read,
    }
}

/// An uninstallation may have deleted the settings or the StatefulSet first.
fn if_present<T>(read: Result<T, InjectionRefusal>) -> Result<Option<T>, InjectionRefusal> {
    match read {
        Err(refusal) if !refusal.is_retryable() => Ok(None),
        read => read.map(Some),
    }
}
