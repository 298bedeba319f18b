//! The two kinds of new ConfigMaps of the chart that stand for a change of existing settings: the trial that Helm
//! makes before an upgrade, and the settings of a cluster that would get another name.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use kube::core::params::ListParams;
use serde_json::Value;

use crate::base::{Reason, error_chain};
use crate::cluster::IDENTITY_KEY;
use crate::inject::AdmissionRequest;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, ApiResource, CHART_ANNOTATION, CLUSTER_ANNOTATION, REPLACES_ANNOTATION, STOPPED_ANNOTATION,
    annotation, annotation_lists, is_dns_name,
};
use crate::manifest;
use crate::manifest::InjectionRefusal;
use crate::state::STATE_CONFIG_MAP;
use crate::webhook::settings_changes::SettingsChange;
use crate::workloads::Pod;

/// Each takes a read. A release rarely has more than two.
const MAX_CLUSTERS_OF_RELEASE: usize = 8;

/// If the request is a trial: the ConfigMap that will get its settings.
pub(crate) fn tried_config_map(request: &AdmissionRequest) -> Option<String> {
    let name = annotation(&request.object, REPLACES_ANNOTATION)?;
    (request.resource.resource == "configmaps" && is_dns_name(name)).then(|| name.to_owned())
}

/// Makes a trial the request that Helm will send after it. `stored` is the ConfigMap `name`, or null.
pub(crate) fn turn_into_change(trial: &mut AdmissionRequest, name: &str, stored: Value) {
    if let Some(own_name) = trial.object.pointer_mut("/metadata/name") {
        *own_name = name.into();
    }
    // Helm keeps the keys that others have added, such as the copy of the revocations.
    if let Some(Value::Object(present)) = stored.get("data")
        && let Some(Value::Object(next)) = trial.object.get_mut("data")
    {
        for (key, value) in present {
            next.entry(key).or_insert_with(|| value.clone());
        }
    }
    trial.old_object = stored;
}

/// Refuses new settings while the same chart of the same release has a cluster of another name. The tool would create
/// an empty cluster, and then delete the running one as in an uninstallation.
pub(crate) async fn check_name<F: Fn() -> Result<(), InjectionRefusal>>(
    change: &SettingsChange<'_, F>,
) -> Result<(), InjectionRefusal> {
    let AdmissionRequest { object, old_object, .. } = change.request;
    let reason = Reason::ClusterIdChanged;
    let Some(chart) = annotation(object, CHART_ANNOTATION) else { return Ok(()) };
    if !old_object.is_null() || annotation_lists(object, ACCEPT_ANNOTATION, reason.name()) {
        return Ok(());
    }
    let Some(release) = chart.split('/').next().filter(|release| is_dns_name(release)) else { return Ok(()) };
    let Ok(cluster) = manifest::parse_settings(object) else { return Ok(()) };
    let running = other_settings(change, release, &cluster.name).await?;
    let recorded = other_recorded_clusters(&change.read(STATE_CONFIG_MAP).await?, &cluster.name);
    for other in running.union(&recorded) {
        let stored = change.read(other).await?;
        let is_replaced = match annotation(&stored, CHART_ANNOTATION) {
            Some(found) => {
                found == chart && (running.contains(other) || annotation(&stored, STOPPED_ANNOTATION).is_some())
            }
            // A stored ConfigMap may lack the annotation.
            None => !stored.is_null() && running.contains(other),
        };
        if is_replaced {
            let message = format!(
                "release {release} runs the cluster {other}, which the empty cluster {} would replace; restore the \
                 previous fullnameOverride and nameOverride. If a new cluster is intended, set {ACCEPT_ANNOTATION}: \
                 {reason} in settingsAnnotations",
                cluster.name
            );
            return Err(InjectionRefusal::new(reason, message));
        }
    }
    Ok(())
}

/// A stopped cluster has no pods, and the webhook may not list ConfigMaps. Those of the chart have their clusters' names.
fn other_recorded_clusters(state: &Value, cluster: &str) -> BTreeSet<String> {
    let keys = state.get("data").and_then(Value::as_object).into_iter().flat_map(|data| data.keys());
    let names = keys.filter_map(|key| key.strip_suffix(IDENTITY_KEY)?.strip_suffix('.'));
    names
        .filter(|name| *name != cluster && is_dns_name(name))
        .take(MAX_CLUSTERS_OF_RELEASE)
        .map(str::to_owned)
        .collect()
}

/// The ConfigMaps of the release's pods that belong to other clusters.
async fn other_settings<F: Fn() -> Result<(), InjectionRefusal>>(
    change: &SettingsChange<'_, F>,
    release: &str,
    cluster: &str,
) -> Result<BTreeSet<String>, InjectionRefusal> {
    (change.count_read)()?;
    let mut names = BTreeSet::new();
    let mut add = |pod: Pod| {
        let is_of_other = pod.metadata.labels.cluster.as_deref() != Some(cluster);
        if is_of_other && pod.metadata.deletion_timestamp.is_none() && names.len() < MAX_CLUSTERS_OF_RELEASE {
            names.extend(pod.metadata.annotations.config_map().map(str::to_owned));
        }
    };
    let selection = ListParams::default().labels(&format!("{CLUSTER_ANNOTATION},app.kubernetes.io/instance={release}"));
    let namespace = &change.request.namespace;
    let listed = async { change.api.for_each(&ApiResource::PODS.in_namespace(namespace)?, selection, &mut add).await };
    listed.await.map_err(|error| {
        let message = format!("the pods of release {release} cannot be listed: {}", error_chain(&error));
        InjectionRefusal::new(Reason::SettingsUnreadable, message)
    })?;
    Ok(names)
}
