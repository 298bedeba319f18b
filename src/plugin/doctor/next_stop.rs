//! Checks a cluster that works for what would fail when its next pod stops.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::agent_api::NOT_QUERIED;
use crate::base::reporting::BoundedText;
use crate::base::{Reason, error_chain};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorReport, NextCommand};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, GUARD_LABEL, guard_of, has_named, list};
use crate::session;
use crate::session::ClusterSession;
use crate::workloads::ClusterPod;

/// The webhook of the configuration `kraftlet` that the label of a namespace turns on.
const GUARD_WEBHOOK: &str = "guarded-evictions.kraftlet.dev";

/// Any present fault would show here a second time.
pub(super) async fn check_next_stop(session: &ClusterSession, report: &mut DoctorReport) {
    if !report.is_healthy() {
        return;
    }
    let api = &session.api;
    let one_of_each = BTreeMap::from_iter(session.pods.iter().filter_map(|pod| Some((&pod.stateful_set()?.name, pod))));
    for pod in one_of_each.into_values() {
        let object = CheckedObject::of_pod(DoctorArea::Installation, pod.name(), "next stop");
        let finding = match session::find_obstacle(api, pod).await {
            // A policy may refuse the pod only because a person sends it.
            Ok(Some(cause)) => {
                Some(object.warning(Reason::RestartBlocked, format_args!("it would fail to restart: {cause}")))
            }
            Ok(None) => {
                unchecked_eviction(api, pod).await.map(|refusal| object.warning(Reason::DisruptionUnchecked, refusal))
            }
            Err(error) => return report.add_unchecked(format_args!("the next pod: {}", error_chain(&error))),
        };
        report.add_check(finding.map(|finding| finding.with_next(NextCommand::Check)));
    }
    check_guard(api, report).await;
}

/// The refusal of a dry run, if the webhook does not reach the agent. Other refusals end by themselves.
async fn unchecked_eviction(api: &ApiClient, pod: &ClusterPod) -> Option<String> {
    let path = ApiResource::PODS.named(api.namespace(), pod.name()).ok()?.subresource("eviction").dry_run();
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name()}});
    match api.create::<Value>(&path, &eviction).await {
        Err(ApiError::Rejected { message, .. }) if message.contains(NOT_QUERIED) => Some(message),
        Ok(_) | Err(_) => None,
    }
}

/// A person may have turned the guard off. But a missing label is a failure of the webhook.
async fn check_guard(api: &ApiClient, report: &mut DoctorReport) {
    let name = api.namespace();
    let Ok(namespace) = read(api, ApiResource::NAMESPACES, name).await else { return };
    let guard = guard_of(&namespace);
    if guard == Some("true") {
        return;
    }

    let advice = format!(
        "evictions are not checked while the webhook is down; to make them wait: kubectl label namespace {name} \
         {GUARD_LABEL}=true --overwrite"
    );
    match read(api, ApiResource::MUTATING_WEBHOOKS, "kraftlet").await {
        Ok(configuration) if !has_named(list(Some(&configuration), "webhooks"), GUARD_WEBHOOK) => {}
        Ok(_) if guard.is_none() => {
            let object = CheckedObject::new(DoctorArea::Installation, format_args!("namespace {name}"));
            let cause = format_args!("the webhook has not labelled the namespace, so {advice}");
            report.add_check([object.warning(Reason::DisruptionUnchecked, cause)]);
        }
        Ok(_) | Err(_) => report.notes.push(BoundedText::new(advice)),
    }
}

async fn read(api: &ApiClient, resource: ApiResource, name: &str) -> ApiResult<Value> {
    api.get(&resource.cluster_scoped(name)?).await
}
