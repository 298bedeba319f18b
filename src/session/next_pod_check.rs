//! Checks that a pod would be created again, before `restart` evicts it.
//!
//! The API server runs a dry run through all its admission checks, also those of other webhooks. What the user has no
//! permission for is not checked. The webhook checks settings and signer again when it reviews the eviction.
//!
//! This file does I/O.

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};

use crate::base::Reason;
use crate::inject;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, ApiClient, ApiError, ApiResource, ApiResult, CLUSTER_ANNOTATION, INJECT_ANNOTATION,
    MODE_ANNOTATION, SIDECAR_CONTAINER, annotation, annotation_lists, has_named, list, lists, text,
};
use crate::workloads::ClusterPod;

/// The kinds of volumes without whose object the kubelet starts no container, and the key with its name.
const MOUNTED_KINDS: [(&str, &str, &str, ApiResource); 2] = [
    ("ConfigMap", "configMap", "name", ApiResource::CONFIG_MAPS),
    ("Secret", "secret", "secretName", ApiResource::SECRETS),
];

/// Why a person must change something before the pod can start again. An error may be transient, such as the failed
/// call of a webhook.
pub(crate) async fn find_obstacle(api: &ApiClient, pod: &ClusterPod) -> ApiResult<Option<String>> {
    let accepted = Reason::DisruptionUnsafe.name();
    if lists(&pod.metadata.annotations.accept, accepted) {
        return Ok(None);
    }
    let Some(reference) = pod.metadata.controlling_owner() else { return Ok(Some("it has no owner".to_owned())) };
    let owner: Json = match api.get(&ApiResource::owner_path(api.namespace(), reference)?).await {
        Err(error) if error.is_forbidden() => return Ok(None),
        Err(error) if error.is_not_found() => {
            return Ok(Some(format!("{} {} does not exist", reference.kind, reference.name)));
        }
        owner => owner?,
    };
    if annotation_lists(&owner, ACCEPT_ANNOTATION, accepted) {
        return Ok(None);
    }
    // The API server would reject the name of the running pod.
    let Some(next) = inject::next_pod(&owner, &format!("{}-next", pod.name())) else { return Ok(None) };
    let is_managed =
        annotation(&next, INJECT_ANNOTATION) == Some("true") && annotation(&next, MODE_ANNOTATION) != Some("attach");
    if is_managed {
        let settings = json!([{"configMap": {"name": annotation(&next, CLUSTER_ANNOTATION)}}]);
        if let Some(missing) = find_missing_object(api, &json!({"volumes": settings})).await? {
            return Ok(Some(missing));
        }
    }
    let admitted = match api.create::<Json>(&ApiResource::PODS.in_namespace(api.namespace())?.dry_run(), &next).await {
        Ok(admitted) if is_managed && !has_named(list(admitted.get("spec"), "initContainers"), SIDECAR_CONTAINER) => {
            return Ok(Some("kraftlet would not be added to the new pod: install the webhook".to_owned()));
        }
        Ok(admitted) => admitted,
        Err(ApiError::Rejected { code: 403, message }) if concerns_only_the_dry_run(&message) => next,
        Err(ApiError::Rejected { code: 400 | 403 | 422, message }) => return Ok(Some(message)),
        Err(error) => return Err(error),
    };
    find_missing_object(api, admitted.get("spec").unwrap_or(&Json::Null)).await
}

/// The user may not create pods, or the quota is used up while the old pod still counts. The API server has the same
/// code for these as for a denial by an admission plugin.
fn concerns_only_the_dry_run(message: &str) -> bool {
    message.contains("cannot create resource") || message.contains("exceeded quota")
}

/// The first ConfigMap or Secret that the volumes in this spec of a pod need, and that does not exist.
async fn find_missing_object(api: &ApiClient, spec: &Json) -> ApiResult<Option<String>> {
    for (kind, source, name_key, resource) in MOUNTED_KINDS {
        let sources = list(Some(spec), "volumes").iter().filter_map(|volume| volume.get(source));
        let required = sources.filter(|source| source.get("optional") != Some(&Json::Bool(true)));
        for name in required.filter_map(|source| text(source, name_key)) {
            match api.get::<IgnoredAny>(&resource.named(api.namespace(), name)?).await {
                Err(error) if error.is_not_found() => return Ok(Some(format!("{kind} {name} does not exist"))),
                Err(error) if !error.is_forbidden() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
    }
    Ok(None)
}
