//! Observes one cluster, evaluates that, and then reads what the findings call for.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde_json::Value;

use crate::diagnosis::DoctorReport;
use crate::doctor::NodeDetails;
use crate::health::Snapshot;
use crate::kubernetes::{ApiResource, ApiResult, CLUSTER_ANNOTATION, object_name};
use crate::operations::{access, outage, recovery, replacement};
use crate::plugin::doctor::evaluation::{ObservedCluster, snapshot_of};
use crate::plugin::doctor::machines::Machines;
use crate::plugin::doctor::{agents, dependencies, events, logs, next_stop, stateful_sets};
use crate::session::ClusterSession;
use crate::{doctor, session};

pub(super) async fn check_cluster(session: &ClusterSession, orders_port: u16) -> DoctorReport {
    if session.pods.is_empty() || session.is_stopped() {
        return check_without_nodes(session).await;
    }

    let observed = observe(session).await;
    let mut report = observed.evaluate(SystemTime::now());
    follow_up(session, &observed, orders_port, &mut report).await;
    report
}

async fn observe(session: &ClusterSession) -> ObservedCluster<'_> {
    let mut of_workloads = DoctorReport::default();
    let (mut agents, mut faults, machines, outdated_pods) = tokio::join!(
        agents::query_agents(session, session.pods.iter()),
        logs::read_faults(session),
        Machines::read(session),
        stateful_sets::check_stateful_sets(session, &mut of_workloads)
    );

    for logged in &mut faults {
        if let Some(snapshot) = snapshot_of(logged.pod, &doctor::snapshots(&agents)) {
            logged.fault.consider_status(snapshot, SystemTime::now());
        }
    }

    let mut of_dependencies = DoctorReport::default();
    let settings = dependencies::check_settings(session, &doctor::snapshots(&agents), &mut of_dependencies).await;
    let (differences, ()) = tokio::join!(
        agents::compare_agents(session, &settings, &mut agents),
        dependencies::check_services(session, &settings, &mut of_dependencies)
    );

    let mut of_unscheduled_pods = DoctorReport::default();
    replacement::check_unscheduled_pods(session, &mut of_unscheduled_pods).await;
    let pod_warnings = events::read_pod_warnings(session).await;
    let lost_quorum = recovery::lost_quorum_finding(session, &doctor::snapshots(&agents)).await;

    ObservedCluster {
        pods: &session.pods,
        sets: &session.sets,
        outdated_pods,
        pod_warnings,
        faults,
        machines,
        settings,
        agents,
        differences,
        lost_quorum,
        of_workloads,
        of_unscheduled_pods,
        of_dependencies,
    }
}

/// The second round of reads. Each depends on what has been found about the nodes.
async fn follow_up(
    session: &ClusterSession,
    observed: &ObservedCluster<'_>,
    orders_port: u16,
    report: &mut DoctorReport,
) {
    let ObservedCluster { settings, machines, .. } = observed;
    let snapshots = doctor::snapshots(&observed.agents);
    logs::check_running_logs(session, report).await;
    if doctor::lacks_cause(report) {
        compare_details(session, &snapshots, machines, report).await;
    }

    // What clients notice.
    outage::check_outage(session, &snapshots, &agents::pods_by_id(settings, &observed.agents), orders_port, report)
        .await;
    outage::check_addresses(session, &snapshots, orders_port, report).await;
    let applications = access::check_applications(session, settings, report).await;
    let clients = access::check_clients(session, &snapshots, &applications, orders_port, report).await;
    report.all.extend(settings.values().find_map(|settings| access::check_lockout(settings, &snapshots, &clients)));
    let published = session::published_data(session).await;
    if let Ok(published) = &published {
        access::check_restore(&session.cluster, published, &snapshots, report);
    }

    // These findings are added last, because they explain no fault of a node that runs.
    dependencies::check_ca(&session.cluster, published, settings, report);
    dependencies::check_formed_mark(session, settings, &snapshots, report).await;
    dependencies::check_dead_lines(session, settings, &snapshots, report).await;
    report.append(&observed.of_dependencies);
    next_stop::check_next_stop(session, report).await;
    stateful_sets::check_leftovers(session, report).await;
    stateful_sets::check_heaps(session, report).await;
    events::check_evictions(session, report).await;

    let now = SystemTime::now();
    doctor::withdraw_harmful_restarts(&mut report.all, &snapshots, now);
    // A lost quorum has its own guide.
    if !matches!(observed.lost_quorum, Ok(Some(_))) {
        report.notes.extend(doctor::refused_stops_note(&observed.agents, &report.all, now));
    }
}

/// Checks why there are no pods, and whether they could start.
async fn check_without_nodes(session: &ClusterSession) -> DoctorReport {
    let mut report = DoctorReport::default();
    if session.is_stopped() {
        report.add_check([doctor::cluster_stopped(&session.start_advice())]);
    } else {
        stateful_sets::check_stateful_sets(session, &mut report).await;
    }
    let settings = dependencies::check_settings(session, &[], &mut report).await;
    dependencies::check_services(session, &settings, &mut report).await;
    dependencies::check_ca(&session.cluster, session::published_data(session).await, &settings, &mut report);
    report
}

/// Reads the whole manifests of all pods, and looks for the node that differs.
async fn compare_details(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
    machines: &Machines,
    report: &mut DoctorReport,
) {
    let manifests = list_manifests(session).await.unwrap_or_default();
    let mut nodes = Vec::new();
    for pod in &session.pods {
        nodes.push(NodeDetails {
            pod,
            manifest: manifests.iter().find(|manifest| object_name(manifest) == pod.name()),
            snapshot: snapshot_of(pod.name(), snapshots),
            machine: machines.of(pod),
        });
    }
    doctor::add_differences(&nodes, report, SystemTime::now());
}

async fn list_manifests(session: &ClusterSession) -> ApiResult<Vec<Value>> {
    let selector = format!("{CLUSTER_ANNOTATION}={}", session.cluster);
    session.api.list(&ApiResource::PODS.in_namespace(session.api.namespace())?, &selector).await
}
