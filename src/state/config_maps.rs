//! Reads and changes a record at the API server.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::base::ReportedError;
use crate::cluster;
use crate::cluster::{Cluster, ClusterIdentity};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, ObjectMeta, SETTINGS_KEY, STOPPED_ANNOTATION};
use crate::state::ca::status::ca_revision_key;
use crate::state::records::{
    ConfigMapData, FORMAT_ANNOTATION, STATE_CONFIG_MAP, StateRecord, identity_key, log_ends_key,
};

/// A key of a ConfigMap in the namespace of `api`.
#[derive(Debug)]
pub struct RecordPlace<'a> {
    api: &'a ApiClient,
    pub config_map: &'a str,
    key: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredConfigMap {
    metadata: ObjectMeta,
    data: ConfigMapData,
}

/// Another person, the webhook or a deployment tool may change the ConfigMap at the same time.
const MAX_ATTEMPTS: usize = 5;

/// Reloader restarts the pods that mount a changed ConfigMap, and the log ends change every ten seconds.
const IGNORED_BY_RELOADER: &str = "reloader.stakater.com/ignore";

impl<'a> RecordPlace<'a> {
    pub fn in_state(api: &'a ApiClient, cluster: &str, record: StateRecord) -> Self {
        Self { api, config_map: STATE_CONFIG_MAP, key: record.state_key(cluster) }
    }

    pub fn of_identity(api: &'a ApiClient, cluster: &str) -> Self {
        Self { api, config_map: STATE_CONFIG_MAP, key: identity_key(cluster) }
    }

    pub fn of_log_ends(api: &'a ApiClient, cluster: &str) -> Self {
        Self { api, config_map: STATE_CONFIG_MAP, key: log_ends_key(cluster) }
    }

    pub(crate) fn of_ca_revision(api: &'a ApiClient, cluster: &str) -> Self {
        Self { api, config_map: STATE_CONFIG_MAP, key: ca_revision_key(cluster) }
    }

    pub fn in_settings(api: &'a ApiClient, config_map: &'a str, record: StateRecord) -> Self {
        Self { api, config_map, key: record.name().to_owned() }
    }

    /// `None` if the key or the ConfigMap does not exist.
    pub async fn read(&self) -> Result<Option<String>, ReportedError> {
        let found = find(self.api, self.config_map).await.map_err(|error| self.failure("read", &error))?;
        Ok(found.and_then(|mut found| found.data.remove(&self.key)))
    }

    /// `change` gets the stored text, and returns the new one if it differs. Returns whether something was written.
    pub async fn change(
        &self,
        mut change: impl FnMut(Option<&str>) -> Result<Option<String>, ReportedError>,
    ) -> Result<bool, ReportedError> {
        let mut attempts = 1;
        loop {
            let found = find(self.api, self.config_map).await.map_err(|error| self.failure("read", &error))?;
            let stored = found.as_ref().and_then(|found| found.data.get(&self.key));
            let changed = change(stored.map(String::as_str)).map_err(|error| error.context(self.name()))?;
            let Some(text) = changed else { return Ok(false) };
            match self.write(found.map(|found| found.metadata.resource_version), &text).await {
                Ok(()) => return Ok(true),
                Err(error) if error.is_conflict() && attempts < MAX_ATTEMPTS => attempts += 1,
                Err(error) => return Err(self.failure("change", &error)),
            }
        }
    }

    pub fn name(&self) -> String {
        format!("ConfigMap {} key {}", self.config_map, self.key)
    }

    /// Only kraftlet's own ConfigMap is created.
    async fn write(&self, version: Option<String>, text: &str) -> ApiResult<()> {
        let path = ApiResource::CONFIG_MAPS.named(self.api.namespace(), self.config_map)?;
        let data = json!({&self.key: text});
        if self.config_map != STATE_CONFIG_MAP {
            return self.api.patch(&path, &json!({"metadata": {"resourceVersion": version}, "data": data})).await;
        }
        if version.is_some() {
            let metadata = json!({"resourceVersion": version, "annotations": {IGNORED_BY_RELOADER: "true"}});
            return self.api.patch(&path, &json!({"metadata": metadata, "data": data})).await;
        }

        let (annotation, format) = FORMAT_ANNOTATION;
        let labels = json!({"app.kubernetes.io/managed-by": "kraftlet"});
        let annotations = json!({annotation: format, IGNORED_BY_RELOADER: "true"});
        let metadata = json!({"name": STATE_CONFIG_MAP, "labels": labels, "annotations": annotations});
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
        self.api.create::<IgnoredAny>(&path.collection(), &object).await.map(drop)
    }

    fn failure(&self, verb: &str, error: &ApiError) -> ReportedError {
        error.reported(format_args!("cannot {verb} ConfigMap {}", self.config_map))
    }
}

/// A ConfigMap with valid settings, and the records beside them.
#[derive(Debug)]
pub struct StoredSettings {
    pub cluster: Cluster,
    /// Whether the chart's value `stopped` is set.
    pub is_stopped: bool,
    data: ConfigMapData,
}

impl StoredSettings {
    /// `None` if the settings are missing or invalid, which agents and `doctor` report.
    pub async fn read(api: &ApiClient, config_map: &str) -> Result<Option<Self>, ReportedError> {
        let source = RecordPlace::in_settings(api, config_map, StateRecord::Revocations);
        let StoredConfigMap { metadata, data } =
            find(api, config_map).await.map_err(|error| source.failure("read", &error))?.unwrap_or_default();
        let is_stopped = metadata.annotations.get(STOPPED_ANNOTATION).is_some_and(|value| value == "true");
        let parsed =
            data.get(SETTINGS_KEY).and_then(|text| cluster::parse_settings(SETTINGS_KEY, text.as_bytes()).ok());
        Ok(parsed.map(|cluster| Self { cluster, is_stopped, data }))
    }

    /// Adds what only this ConfigMap has to the state of its cluster. Returns the records that have changed.
    pub async fn copy_to_state(self, api: &ApiClient) -> Result<Vec<StateRecord>, ReportedError> {
        let mut changed = Vec::new();
        if StateRecord::ALL.iter().all(|record| !self.data.contains_key(record.name())) {
            return Ok(changed);
        }
        let cluster = with_stored_identity(api, self.cluster).await?;
        let cluster_id = cluster.required_id()?;
        for record in StateRecord::ALL {
            let Some(copy) = self.data.get(record.name()) else { continue };
            let merge = |stored: Option<&str>| record.merged(stored, copy, cluster_id, SystemTime::now());
            if RecordPlace::in_state(api, &cluster.name, record).change(merge).await? {
                changed.push(record);
            }
        }
        Ok(changed)
    }
}

/// Adds what only this ConfigMap of settings has to the state of its cluster.
pub async fn copy_from_settings(api: &ApiClient, config_map: &str) -> Result<(), ReportedError> {
    let Some(settings) = StoredSettings::read(api, config_map).await? else { return Ok(()) };
    settings.copy_to_state(api).await.map(drop)
}

pub async fn read_identity(api: &ApiClient, cluster: &str) -> Result<Option<ClusterIdentity>, ReportedError> {
    let place = RecordPlace::of_identity(api, cluster);
    let decode = |text: String| ClusterIdentity::decode(text.as_bytes()).map_err(|error| error.context(place.name()));
    place.read().await?.map(decode).transpose()
}

/// The cluster with its record, if that exists. Settings with `formed: true` have all that it could add.
pub async fn with_stored_identity(api: &ApiClient, mut cluster: Cluster) -> Result<Cluster, ReportedError> {
    if cluster.is_formed().is_ok() {
        return Ok(cluster);
    }
    let Some(identity) = read_identity(api, &cluster.name).await? else {
        cluster.set_mark_of(None);
        return Ok(cluster);
    };
    cluster.with_identity(identity)
}

/// [`Cluster::lacks_formed_mark`] with the stored record.
pub async fn lacks_formed_mark(api: &ApiClient, cluster: &Cluster) -> Result<bool, ReportedError> {
    Ok(cluster.lacks_formed_mark() && with_stored_identity(api, cluster.clone()).await?.lacks_formed_mark())
}

async fn find(api: &ApiClient, name: &str) -> ApiResult<Option<StoredConfigMap>> {
    api.find(&ApiResource::CONFIG_MAPS.named(api.namespace(), name)?).await
}
