//! Deletes a StatefulSet without its pods, and creates it again with other claim templates.
//!
//! Meanwhile its manifest is in a Secret, from which a later command continues. With a ConfigMap, a user who may only
//! write those could have any StatefulSet created.
//!
//! This file does I/O.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::base::Reason;
use crate::kubernetes::{
    ApiClient, ApiError, ApiResource, ApiResult, CLUSTER_ANNOTATION, REPLACES_ANNOTATION, ResourcePath, annotation,
    object_name,
};
use crate::operations::life::named_cluster::NamedCluster;
use crate::program::{CommandError, Exit};
use crate::session::StepError;
use crate::workloads::StatefulSet;

pub(crate) struct Recreation<'a> {
    cluster: &'a NamedCluster,
    /// As it was read, with the new templates.
    manifest: Value,
    secret_path: ResourcePath,
    set_path: ResourcePath,
}

/// The key has the version of the format.
const MANIFEST_KEY: &str = "statefulset.v1.json";

pub(crate) fn secret_name(cluster: &str) -> String {
    format!("{cluster}-kraftlet-enlarge")
}

impl<'a> Recreation<'a> {
    pub(crate) fn new(cluster: &'a NamedCluster, manifest: Value) -> ApiResult<Self> {
        let set_path = ApiResource::STATEFUL_SETS.named(cluster.api.namespace(), object_name(&manifest))?;
        Ok(Self { cluster, manifest, secret_path: secret_path(cluster)?, set_path })
    }

    /// The one that an interrupted command has begun.
    pub(crate) async fn find(cluster: &'a NamedCluster) -> ApiResult<Option<Self>> {
        let Some(secret) = cluster.api.find::<Value>(&secret_path(cluster)?).await? else { return Ok(None) };
        let encoded = secret.get("data").and_then(|data| data.get(MANIFEST_KEY)?.as_str()).unwrap_or_default();
        let manifest = serde_json::from_slice(&BASE64_STANDARD.decode(encoded).unwrap_or_default());
        Self::new(cluster, manifest.map_err(ApiError::InvalidJson)?).map(Some)
    }

    /// Checks that the StatefulSet could be created, and saves its manifest.
    pub(crate) async fn begin(&self) -> ApiResult<()> {
        let api = &self.cluster.api;
        match api.create::<IgnoredAny>(&self.set_path.collection().dry_run(), &self.new_object()).await {
            // The name and the place in a quota are free after the deletion. Both are checked after all policies.
            Err(error) if error.is_conflict() || error.to_string().contains("exceeded quota") => {}
            tried => tried.map(drop)?,
        }
        let name = &self.cluster.name;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": secret_name(name), "labels": {CLUSTER_ANNOTATION: name}},
            "data": {MANIFEST_KEY: BASE64_STANDARD.encode(self.manifest.to_string())},
        });
        api.create::<IgnoredAny>(&self.secret_path.collection(), &secret).await.map(drop)
    }

    /// Afterwards the StatefulSet exists. If another program has changed or created it meanwhile, that version stays.
    pub(crate) async fn complete(&self) -> Result<(), CommandError> {
        let state = format!("replacing StatefulSet {}", object_name(&self.manifest));
        self.cluster.progress.retry_until(&state, async || self.advance(&self.cluster.api).await).await
    }

    async fn advance(&self, api: &ApiClient) -> Result<(), StepError> {
        if let Some(StatefulSet { metadata, .. }) = api.find(&self.set_path).await?
            && *self.metadata("uid") == metadata.uid
            && *self.metadata("generation") == metadata.generation
            && metadata.deletion_timestamp.is_none()
        {
            let preconditions = json!({"uid": metadata.uid, "resourceVersion": metadata.resource_version});
            api.delete(&self.set_path, &json!({"propagationPolicy": "Orphan", "preconditions": preconditions})).await?;
        }
        let present: Value = match api.find(&self.set_path).await? {
            Some(present) => present,
            None => self.create(api).await?,
        };
        if present.pointer("/metadata/deletionTimestamp").is_some() {
            return Err("the Kubernetes garbage collector is orphaning its pods, which keep running".to_owned().into());
        }
        if annotation(&present, REPLACES_ANNOTATION).is_some() {
            // The creation has made this command the owner of all fields, with which Helm's next change would conflict.
            let metadata =
                json!({"annotations": {REPLACES_ANNOTATION: null}, "managedFields": self.metadata("managedFields")});
            api.patch(&self.set_path, &json!({"metadata": metadata})).await?;
        }
        match api.delete(&self.secret_path, &json!({})).await {
            Err(error) if error.is_not_found() => Ok(()),
            deleted => Ok(deleted?),
        }
    }

    /// Refuses to bring back a cluster that was uninstalled after an interruption.
    async fn create(&self, api: &ApiClient) -> Result<Value, StepError> {
        let template = self.manifest.pointer("/spec/template");
        let settings = template.and_then(|pod| annotation(pod, CLUSTER_ANNOTATION)).unwrap_or_default();
        if api.find::<IgnoredAny>(&ApiResource::CONFIG_MAPS.named(api.namespace(), settings)?).await?.is_none() {
            let message = format!("ConfigMap {settings} with the settings does not exist; install the cluster again");
            return Err(StepError::Failed(CommandError::new(Exit::ActionRequired, Reason::SettingsMissing, message)));
        }
        Ok(api.create(&self.set_path.collection(), &self.new_object()).await?)
    }

    fn new_object(&self) -> Value {
        let mut annotations = self.metadata("annotations").as_object().cloned().unwrap_or_default();
        annotations.insert(REPLACES_ANNOTATION.to_owned(), self.metadata("uid").clone());
        let metadata = json!({
            "name": self.metadata("name"),
            "namespace": self.cluster.api.namespace(),
            "labels": self.metadata("labels"),
            "annotations": annotations,
            "ownerReferences": self.metadata("ownerReferences"),
        });
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": self.manifest.get("spec")})
    }

    fn metadata(&self, key: &str) -> &Value {
        self.manifest.get("metadata").and_then(|metadata| metadata.get(key)).unwrap_or(&Value::Null)
    }
}

fn secret_path(cluster: &NamedCluster) -> ApiResult<ResourcePath> {
    ApiResource::SECRETS.named(cluster.api.namespace(), &secret_name(&cluster.name))
}
