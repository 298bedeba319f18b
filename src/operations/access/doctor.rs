//! Checks the clients that the nodes have seen, and the applications that get no certificate.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;

use crate::base::reporting::pluralize;
use crate::base::{error_chain, system_time};
use crate::clients::ObservedClient;
use crate::cluster::Cluster;
use crate::diagnosis::DoctorReport;
use crate::health::Snapshot;
use crate::kubernetes::{
    ApiResource, ApiResult, CLIENT_ANNOTATION, CLIENT_INIT_CONTAINER, CLIENT_SIDECAR_CONTAINER, restored_at_key,
};
use crate::operations::access::agent_reports::collect_clients;
use crate::operations::access::application_pods::query_oldest;
use crate::operations::access::client_checks;
use crate::session::{ClusterSession, read_last_lines};
use crate::state::ConfigMapData;
use crate::workloads::ClusterPod;

/// For the clocks of the signer and of a node.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);

/// Returns the clients that the nodes have seen.
pub(crate) async fn check_clients(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
    applications: &[ClusterPod],
    orders_port: u16,
    report: &mut DoctorReport,
) -> Vec<ObservedClient> {
    if snapshots.iter().all(|snapshot| snapshot.access.is_none()) {
        return Vec::new();
    }
    // An agent that does not respond has a finding already.
    let mut responding = session.pods.clone();
    responding.retain(|pod| snapshots.iter().any(|snapshot| snapshot.node.pod.as_str() == pod.name()));
    let clients = collect_clients(session, &responding, orders_port).await;
    report.add_checks(2, client_checks::evaluate_clients(&clients, snapshots, applications, SystemTime::now()));
    if let Some(gap) = clients.gaps().first() {
        report.add_unchecked(format_args!("the clients of {gap}"));
    }
    clients.clients
}

/// Checks the cluster's namespace, and those that the settings allow. These are by the names of their ConfigMaps.
/// Returns the pods with the sidecar.
pub(crate) async fn check_applications(
    session: &ClusterSession,
    settings: &BTreeMap<String, Cluster>,
    report: &mut DoctorReport,
) -> Vec<ClusterPod> {
    let own_namespace = session.api.namespace();
    let policies = settings.values().filter_map(|settings| settings.clients.as_ref());
    let namespaces: BTreeSet<&str> = policies.flat_map(|policy| policy.namespaces()).chain([own_namespace]).collect();
    let now = SystemTime::now();
    let is_waiting = |pod: &&ClusterPod| {
        settings.keys().any(|name| client_checks::is_waiting_application(pod, own_namespace, name, now))
    };
    let mut applications = Vec::new();
    for namespace in namespaces {
        match list_applications(session, namespace).await {
            Ok(pods) => applications.extend(pods),
            Err(error) => {
                report.add_unchecked(format_args!("the applications in {namespace}: {}", error_chain(&error)))
            }
        }
    }
    let is_renewing = |pod: &&ClusterPod| {
        pod.is_running(CLIENT_SIDECAR_CONTAINER)
            && settings.keys().any(|name| client_checks::uses_settings(pod, own_namespace, name))
    };
    check_renewals(session, applications.iter().filter(is_renewing).collect(), report).await;
    let waiting = Vec::from_iter(applications.iter().filter(is_waiting).cloned());
    let Some(first) = waiting.first() else { return applications };
    let api = session.api.with_namespace(&first.metadata.namespace);
    let log = read_last_lines(api, first.name().to_owned(), CLIENT_INIT_CONTAINER.to_owned()).await;
    report.add_check([client_checks::waiting_applications(&waiting, log.as_deref().ok())]);
    applications
}

/// Without the permission to read the ConfigMap, the settings are reported as unchecked already.
pub(crate) fn check_restore(
    cluster: &str,
    published: &ConfigMapData,
    snapshots: &[&Snapshot],
    report: &mut DoctorReport,
) {
    let restored_at = published.get(&restored_at_key(cluster)).and_then(|text| text.parse().ok());
    let Some(restored_at): Option<Timestamp> = restored_at else { return };

    // The signer sees only that the namespace is another one. `init` formats a disk seconds after its first request.
    let mut formatted = snapshots.iter().filter_map(|snapshot| snapshot.formatted_as_new_at);
    if !formatted.any(|at| at + CLOCK_TOLERANCE > system_time(restored_at)) {
        report.all.extend(client_checks::recent_restore(restored_at, Timestamp::now()));
    }
}

async fn check_renewals(session: &ClusterSession, pods: Vec<&ClusterPod>, report: &mut DoctorReport) {
    let mut failures = Vec::new();
    let mut unknown = Vec::new();
    for (pod, response) in query_oldest(session, pods).await {
        match response {
            Ok(status) => failures.extend(status.error.map(|error| (pod, error))),
            Err(cause) => unknown.push((pod.name(), cause)),
        }
    }
    report.all.extend(client_checks::failing_renewals(&failures));
    if let Some((pod, cause)) = unknown.first() {
        let count = pluralize(unknown.len(), "application pod");
        report.add_unchecked(format_args!("the renewals of {count}; {pod}: {cause}"));
    }
}

async fn list_applications(session: &ClusterSession, namespace: &str) -> ApiResult<Vec<ClusterPod>> {
    session.api.list(&ApiResource::PODS.in_namespace(namespace)?, CLIENT_ANNOTATION).await
}
