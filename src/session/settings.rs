//! Reads and changes the settings of a cluster in their ConfigMap.
//!
//! This file does I/O.

use serde_json::json;

use crate::base::{HasReason, Reason};
use crate::cluster::Cluster;
use crate::kubernetes::{ApiClient, ApiError, ApiResource, CLUSTER_ANNOTATION, SETTINGS_KEY};
use crate::program::{CommandError, Exit};
use crate::session::cluster_session::{ClusterSession, CommandAccess, ConfigMap};
use crate::session::field_owners::FieldOwners;
use crate::workloads::ClusterPod;
use crate::{cluster, state};

pub(crate) struct SettingsConfigMap {
    pub name: String,
    resource_version: String,
    pub text: String,
    pub cluster: Cluster,
}

impl SettingsConfigMap {
    /// From the ConfigMap that the pod names.
    pub(crate) async fn read(session: &ClusterSession, pod: &ClusterPod) -> Result<Self, CommandError> {
        let name = pod.metadata.annotations.cluster.as_ref().ok_or_else(|| {
            let message = format!(
                "{} has no annotation {CLUSTER_ANNOTATION}: set it to the name of the ConfigMap with the settings",
                pod.name()
            );
            CommandError::new(Exit::ActionRequired, Reason::SettingsAnnotationMissing, message)
        })?;
        let object = format!("ConfigMap {name}");
        let unreadable = |error| CommandAccess::Change.api_failure(&format!("cannot read {object}"), &error);
        let ConfigMap { metadata, mut data } = session.config_map(name).await.map_err(unreadable)?;
        let text = data.remove(SETTINGS_KEY).ok_or_else(|| {
            let keys = Vec::from_iter(data.into_keys()).join(", ");
            let message = format!("{object} has the keys {keys:?}, expected {SETTINGS_KEY}");
            CommandError::new(Exit::Usage, Reason::SettingsMissing, message)
        })?;
        let cluster = cluster::parse_settings(&format!("{object} key {SETTINGS_KEY}"), text.as_bytes())
            .map_err(|problems| CommandError::new(Exit::Usage, problems.reason(), problems))?;
        let cluster = state::with_stored_identity(&session.api, cluster).await;
        let cluster = cluster?;
        Ok(Self { name: name.clone(), resource_version: metadata.resource_version, text, cluster })
    }

    /// It is a conflict if the ConfigMap has changed since it was read.
    pub(crate) async fn replace(&self, session: &ClusterSession, text: &str) -> Result<(), ApiError> {
        let path = ApiResource::CONFIG_MAPS.named(session.api.namespace(), &self.name)?;
        let patch = json!({"metadata": {"resourceVersion": self.resource_version}, "data": {SETTINGS_KEY: text}});
        let owners = FieldOwners::read(&session.api, &path).await;
        session.api.patch(&path, &patch).await?;
        owners.restore(&session.api, &path).await;
        Ok(())
    }
}

/// Refuses to stop pods that `init` would not start again, because their cluster is not marked as formed.
pub(crate) async fn check_formed_mark(api: &ApiClient, cluster: &Cluster) -> Result<(), CommandError> {
    if !state::lacks_formed_mark(api, cluster).await? {
        return Ok(());
    }
    let message = "neither the settings nor the webhook have marked the cluster as formed, so its pods would fail to \
        restart; if it has had a leader, set `formed: true` in the settings, or try again in a minute if the webhook \
        is installed";
    Err(CommandError::new(Exit::ActionRequired, Reason::ClusterNotMarkedFormed, message))
}
