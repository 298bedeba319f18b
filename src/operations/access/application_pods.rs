//! Finds the pods of applications that have the sidecar, and queries them through a port-forward.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::Value;
use tokio::time::Instant;

use crate::agent_api::{AgentError, AgentTarget};
use crate::base::error_chain;
use crate::cluster::ClientPolicy;
use crate::health::{CLIENT_REFRESH_PATH, ClientSidecarStatus};
use crate::kubernetes::{
    ApiError, ApiResource, CLIENT_ANNOTATION, CLIENT_INIT_CONTAINER, CLIENT_SIDECAR_PORT, SettingsReference,
    annotation, list, object_name, text,
};
use crate::on_call::parse_timeout;
use crate::operations::access::agent_reports::{collect_clients, collect_revocations};
use crate::operations::access::client_evidence::{ApplicationPod, ClientEvidence};
use crate::operations::access::selection::ClusterAccess;
use crate::session::{ClusterSession, RESPONSE_TIMEOUT};
use crate::workloads::ClusterPod;
use crate::{agent_api, program};

#[derive(Debug, Args)]
pub(crate) struct QuietPeriodArgs {
    /// How long a client counts as active after its last connection; the nodes must have run for at least that long
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_timeout)]
    pub quiet_period: Duration,
}

type SidecarResponse = Result<ClientSidecarStatus, String>;

/// Each query is a connection through the API server and a kubelet.
const MAX_CONCURRENT_QUERIES: usize = 16;

/// What the nodes in `pods` have seen, and what the applications that `policy` allows report.
pub(crate) async fn observe_clients(
    session: &ClusterSession,
    pods: &[ClusterPod],
    orders_port: u16,
    policy: Option<&ClientPolicy>,
    quiet_period: Duration,
) -> Result<ClientEvidence, ApiError> {
    // The nodes come first, so that the sidecars know every leaf that these have seen.
    let (seen, nodes) =
        tokio::join!(collect_clients(session, pods, orders_port), collect_revocations(session, pods, orders_port));
    let revoked = ClusterAccess { nodes, ..ClusterAccess::default() }.known_entries();
    let mut applications = Vec::new();
    for namespace in policy.map(ClientPolicy::namespaces).unwrap_or_default() {
        applications.extend(query_namespace(session, namespace).await?);
    }
    let now = seen.listed_at.unwrap_or_else(SystemTime::now);
    Ok(ClientEvidence { seen, revoked, pods: applications, quiet_period, now })
}

/// Makes the sidecars of these pods (`<namespace>/<name>`) query the signer now.
pub(crate) async fn order_refresh(session: &ClusterSession, pods: &[&str]) -> Vec<Result<(), AgentError>> {
    let order = |pod: &&str| {
        let (namespace, name) = pod.split_once('/').unwrap_or_default();
        let target = sidecar(session, namespace, name);
        async move { agent_api::order_client_sidecar(&target, CLIENT_REFRESH_PATH, Instant::now() + RESPONSE_TIMEOUT).await }
    };
    program::run_concurrently(MAX_CONCURRENT_QUERIES, Vec::from_iter(pods.iter().map(order))).await
}

/// What the sidecar of one pod reports, or why that is unknown.
pub(crate) fn query_pod(
    session: &ClusterSession,
    namespace: &str,
    pod: &Value,
) -> impl Future<Output = SidecarResponse> + use<> {
    let uid = pod.pointer("/metadata/uid").and_then(Value::as_str).unwrap_or_default();
    query_sidecar(sidecar(session, namespace, object_name(pod)), uid.to_owned())
}

/// Queries only as many of the oldest pods as one round has, so that the time does not grow with the applications.
pub(crate) async fn query_oldest<'a>(
    session: &ClusterSession,
    mut pods: Vec<&'a ClusterPod>,
) -> Vec<(&'a ClusterPod, SidecarResponse)> {
    pods.sort_by_key(|pod| pod.created_at());
    pods.truncate(MAX_CONCURRENT_QUERIES);
    let query = |pod: &&ClusterPod| {
        query_sidecar(sidecar(session, &pod.metadata.namespace, pod.name()), pod.metadata.uid.clone())
    };
    let responses = program::run_concurrently(MAX_CONCURRENT_QUERIES, Vec::from_iter(pods.iter().map(query))).await;
    pods.into_iter().zip(responses).collect()
}

async fn query_namespace(session: &ClusterSession, namespace: &str) -> Result<Vec<ApplicationPod>, ApiError> {
    let own_namespace = session.api.namespace();
    let mut pods: Vec<Value> = session.api.list(&ApiResource::PODS.in_namespace(namespace)?, CLIENT_ANNOTATION).await?;
    pods.retain(|pod| {
        let settings = annotation(pod, CLIENT_ANNOTATION).and_then(|text| text.parse::<SettingsReference>().ok());
        settings.is_none_or(|settings| settings.namespace(namespace) == own_namespace) && has_files(pod)
    });
    let queries = Vec::from_iter(pods.iter().map(|pod| query_pod(session, namespace, pod)));
    let responses = program::run_concurrently(MAX_CONCURRENT_QUERIES, queries).await;
    let mut applications: Vec<ApplicationPod> = pods
        .iter()
        .zip(responses)
        .map(|(pod, status)| ApplicationPod { name: format!("{namespace}/{}", object_name(pod)), status })
        .collect();
    // The namespace may have several clusters.
    applications.retain(|pod| pod.status.as_ref().ok().is_none_or(|status| is_of_cluster(status, session)));
    Ok(applications)
}

/// Whether the sidecar gets its certificates for the selected cluster.
pub(super) fn is_of_cluster(status: &ClientSidecarStatus, session: &ClusterSession) -> bool {
    status.cluster == format!("{}.{}", session.api.namespace(), session.cluster)
}

/// A pod that has ended needs no files, and one that has not started will get the present ones.
fn has_files(pod: &Value) -> bool {
    let status = pod.get("status");
    let has_ended = matches!(status.and_then(|status| text(status, "phase")), Some("Succeeded" | "Failed"));
    let has_written = |container: &Value| {
        let exit_code = container.pointer("/state/terminated/exitCode").and_then(Value::as_i64);
        text(container, "name") == Some(CLIENT_INIT_CONTAINER) && exit_code == Some(0)
    };
    !has_ended && list(status, "initContainerStatuses").iter().any(has_written)
}

async fn query_sidecar(target: AgentTarget, pod_uid: String) -> SidecarResponse {
    let response = agent_api::fetch_client_sidecar(&target, Instant::now() + RESPONSE_TIMEOUT).await;
    let status = response.map_err(|error| error_chain(&error))?;
    // Pods with `hostNetwork` share the port.
    if status.pod_uid.as_str() != pod_uid {
        return Err(format!("the sidecar of another pod responds on port {CLIENT_SIDECAR_PORT}"));
    }
    Ok(status)
}

pub(super) fn sidecar(session: &ClusterSession, namespace: &str, pod: &str) -> AgentTarget {
    AgentTarget::PortForward {
        api: session.api.with_namespace(namespace),
        pod: pod.to_owned(),
        port: CLIENT_SIDECAR_PORT,
    }
}
