//! Keeps the records of each cluster in kraftlet's state ([`crate::state`]).
//!
//! The plugin of 0.2.0 writes them only beside the settings, and a person may have deleted the state. So the webhook
//! copies them at an interval, and until then refuses a change that would lose them. It copies only from ConfigMaps
//! that pods use, and never from a review, which any pod can send.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use crate::base::{Reason, error_chain};
use crate::inject::{AdmissionRequest, InjectionRefusal};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, ApiClient, ApiError, ApiResource, ApiResult, CLUSTER_ANNOTATION, ObjectMeta, TENANT_PAGE_SIZE,
    annotation, annotation_lists, is_dns_name,
};
use crate::state::{ConfigMapData, STATE_CONFIG_MAP, StateRecord};
use crate::{inject, state};

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedPod {
    metadata: ObjectMeta,
}

/// Each round lists the Kafka pods of all namespaces.
const COPY_INTERVAL: Duration = Duration::from_mins(5);

/// The names of a round take at most 350 KiB. One namespace cannot take the place of the others.
const MAX_CONFIG_MAPS: usize = 1024;
const MAX_CONFIG_MAPS_PER_NAMESPACE: usize = 32;

/// Never returns. `reserve_memory` waits until a ConfigMap and the state may be parsed.
pub(crate) async fn run<Permit>(api: &ApiClient, reserve_memory: impl AsyncFn() -> Permit) {
    loop {
        match used_config_maps(api).await {
            Ok(config_maps) => {
                for (namespace, name) in config_maps {
                    let _permit = reserve_memory().await;
                    copy(&api.with_namespace(&namespace), &name).await;
                }
            }
            Err(error) => {
                tracing::warn!(reason = error.reason().name(), "cannot list the Kafka pods: {}", error_chain(&error));
            }
        }
        sleep(COPY_INTERVAL).await;
    }
}

/// Refuses to replace or to leave a ConfigMap of settings while only that has a record. A StatefulSet that names another
/// ConfigMap changes its settings, so these get the checks of such a change. `count_read` is called before the API server is.
pub(crate) async fn check_replaced_settings(
    api: &ApiClient,
    request: &AdmissionRequest,
    count_read: impl Fn() -> Result<(), InjectionRefusal>,
) -> Result<(), InjectionRefusal> {
    let read = async |name: &str| {
        count_read()?;
        let find = async { api.find::<Value>(&ApiResource::CONFIG_MAPS.named(&request.namespace, name)?).await };
        find.await.map(Option::unwrap_or_default).map_err(|error| unreadable(name, &error))
    };
    let named_in = |set| annotation(Value::pointer(set, "/spec/template")?, CLUSTER_ANNOTATION);
    let stored;
    let (before, after) =
        match (request.resource.resource.as_str(), named_in(&request.old_object), named_in(&request.object)) {
            ("configmaps", _, _) => (&request.old_object, &request.object),
            ("statefulsets", Some(old), Some(new)) if old != new => {
                stored = [read(old).await?, read(new).await?];
                let [before, after] = &stored;
                if !after.is_null() {
                    inject::check_settings(after, before)?;
                }
                (before, after)
            }
            _ => return Ok(()),
        };
    let old_records = records_of(before);
    if old_records.is_empty() {
        return Ok(());
    }
    let Ok(cluster) = inject::parse_settings(before) else { return Ok(()) };
    let new_records = records_of(after);
    let first_lost = |state: &ConfigMapData| {
        let is_accepted = |record: &StateRecord| {
            [after, &request.object]
                .iter()
                .any(|one| annotation_lists(one, ACCEPT_ANNOTATION, record.reason_of_loss().name()))
        };
        state::lost_records(&cluster, [&old_records, &new_records, state], SystemTime::now())
            .find(|one| !is_accepted(one))
    };
    if first_lost(&ConfigMapData::new()).is_none() {
        return Ok(());
    }
    first_lost(&records_of(&read(STATE_CONFIG_MAP).await?)).map_or(Ok(()), |record| Err(loss_refusal(record)))
}

async fn used_config_maps(api: &ApiClient) -> ApiResult<BTreeSet<(String, String)>> {
    let mut used: BTreeSet<(String, String)> = BTreeSet::new();
    let mut add = |ListedPod { mut metadata }| {
        let Some(name) = metadata.annotations.remove(CLUSTER_ANNOTATION).filter(|name| is_dns_name(name)) else {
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

async fn copy(api: &ApiClient, name: &str) {
    let namespace = api.namespace();
    match state::copy_from_settings(api, name).await {
        Ok(records) => {
            for record in records {
                tracing::info!(namespace, "{} of ConfigMap {name} is copied to {STATE_CONFIG_MAP}", record.name());
            }
        }
        Err(error) => {
            let causes = error_chain(&error);
            tracing::warn!(namespace, reason = error.reason().name(), "the records of {name} are not copied: {causes}");
        }
    }
}

/// The keys of a ConfigMap that end in the name of a record.
fn records_of(config_map: &Value) -> ConfigMapData {
    let is_record = |key: &str| StateRecord::ALL.iter().any(|record| key.ends_with(record.name()));
    let entries = config_map.get("data").and_then(Value::as_object).into_iter().flatten();
    entries
        .filter(|(key, _)| is_record(key))
        .filter_map(|(key, text)| Some((key.clone(), text.as_str()?.to_owned())))
        .collect()
}

fn loss_refusal(record: StateRecord) -> InjectionRefusal {
    let reason = record.reason_of_loss();
    let message = format!(
        "only the present ConfigMap has {}, and this change would lose it; try again in {} minutes, when it is in \
         ConfigMap {STATE_CONFIG_MAP}, or run kubectl kraftlet revoke --restore. To give it up, set the annotation \
         {ACCEPT_ANNOTATION}: {reason}",
        record.name(),
        COPY_INTERVAL.as_secs() / 60
    );
    InjectionRefusal::new(reason, message)
}

fn unreadable(name: &str, error: &ApiError) -> InjectionRefusal {
    InjectionRefusal::new(
        Reason::SettingsUnreadable,
        format!("ConfigMap {name} cannot be read: {}", error_chain(error)),
    )
}
