//! Reads the StatefulSets of a cluster, and why they have too few pods.
//!
//! This file does I/O.

use kube::core::params::ListParams;
use serde_json::Value;

use crate::base::error_chain;
use crate::diagnosis::DoctorReport;
use crate::doctor;
use crate::kubernetes::{ApiResource, ApiResult, object_name};
use crate::plugin::doctor::events::list_events;
use crate::session::{ClusterSession, PodOwner};
use crate::workloads::ClusterPod;

/// Returns the names of the pods that were created from an earlier template.
pub(super) async fn check_stateful_sets<'a>(session: &'a ClusterSession, report: &mut DoctorReport) -> Vec<&'a str> {
    let owners = session.owners().await.unwrap_or_else(|error| {
        report.add_check([doctor::stateful_sets_unknown(&error)]);
        Vec::new()
    });
    let mut awaiting_restart = Vec::new();
    for owner in &owners {
        match owner.outdated_pods(&session.pods) {
            Ok(pods) => awaiting_restart.extend(pods),
            Err(message) => report.add_check([doctor::template_unknown(&message)]),
        }
        if owner.missing_pods(&session.pods).is_some() {
            check_missing_pods(session, owner, report).await;
        }
    }
    report.add_check(doctor::outdated_template(&awaiting_restart));
    let is_outdated = |pod: &&ClusterPod| owners.iter().any(|owner| owner.has_newer_template(pod));
    session.pods.iter().filter(is_outdated).map(ClusterPod::name).collect()
}

/// The permission to list claims is optional.
pub(super) async fn check_leftovers(session: &ClusterSession, report: &mut DoctorReport) {
    let listed = async { session.api.list(&ApiResource::CLAIMS.in_namespace(session.api.namespace())?, "").await };
    let mut claims: Vec<Value> = listed.await.unwrap_or_default();
    claims.retain(|claim| session.sets.iter().any(|set| set.pod_of_claim(object_name(claim)).is_some()));

    report.all.extend(session.sets.iter().filter_map(|set| doctor::remaining_override(set, &session.flags)));
    report.all.extend(claims.iter().filter_map(doctor::claim_not_grown));
}

pub(super) async fn check_heaps(session: &ClusterSession, report: &mut DoctorReport) {
    for pod in &session.pods {
        let set = match pod.metadata.controlling_owner().filter(|_| pod.was_resized_while_kafka_ran()) {
            Some(owner) => {
                async { session.api.find(&ApiResource::owner_path(session.api.namespace(), owner)?).await }.await
            }
            None => Ok(None::<Value>),
        };
        match set {
            Ok(set) => report.all.extend(doctor::check_heap(pod, set.as_ref())),
            Err(error) => report.add_unchecked(format_args!("the heap after a resize: {}", error_chain(&error))),
        }
    }
}

/// A pod that was created without kraftlet lacks the label of the cluster, so it only seems to be missing.
async fn check_missing_pods(session: &ClusterSession, owner: &PodOwner, report: &mut DoctorReport) {
    let own = list_own_pods(session, owner).await.unwrap_or_else(|_| session.pods.clone());
    let unlabelled = own.iter().filter(|pod| pod.metadata.labels.cluster.is_none());
    report.add_check(unlabelled.map(doctor::pod_not_injected));
    let Some(message) = owner.missing_pods(&own) else { return };
    let selector = format!("reason=FailedCreate,involvedObject.uid={}", owner.reference.uid);
    let events = list_events(session, &selector).await.unwrap_or_else(|error| {
        report.add_unchecked(format_args!("why pods are missing: {}", error_chain(&error)));
        Vec::new()
    });
    let object = format!("{}/{}", owner.reference.kind.to_lowercase(), owner.reference.name);
    report.add_check([doctor::pods_missing(&object, &message, &events)]);
}

async fn list_own_pods(session: &ClusterSession, owner: &PodOwner) -> ApiResult<Vec<ClusterPod>> {
    let path = ApiResource::PODS.in_namespace(session.api.namespace())?;
    let mut own = Vec::new();
    let mut keep = |pod: ClusterPod| {
        if owner.owns(&pod) {
            own.push(pod);
        }
    };
    session.api.for_each(&path, ListParams::default(), &mut keep).await?;
    Ok(own)
}
