//! Runs all checks of one cluster. Later checks depend on the findings of earlier ones.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde_json::Value;

use crate::diagnosis::DoctorReport;
use crate::doctor::{ContainerFault, DownNode, NodeDetails, PlacedNode};
use crate::health::Snapshot;
use crate::kubernetes::{ApiResource, ApiResult, CLUSTER_ANNOTATION, object_name};
use crate::operations::{access, outage, recovery, replacement};
use crate::plugin::doctor::logs::{LoggedFault, MAX_CONCURRENT_READS};
use crate::plugin::doctor::machines::Machines;
use crate::plugin::doctor::{agents, dependencies, events, logs, next_stop, stateful_sets};
use crate::session::ClusterSession;
use crate::workloads::ClusterPod;
use crate::{doctor, program, session};

pub(super) async fn check_cluster(session: &ClusterSession, orders_port: u16) -> DoctorReport {
    if session.pods.is_empty() || session.is_stopped() {
        return check_without_nodes(session).await;
    }
    let mut report = DoctorReport::default();
    let (mut responses, faults, machines, outdated) = tokio::join!(
        agents::query_agents(session, session.pods.iter()),
        logs::read_faults(session),
        Machines::read(session),
        stateful_sets::check_stateful_sets(session, &mut report)
    );
    // These findings are added last, because they explain no fault of a node that runs.
    let mut of_dependencies = DoctorReport::default();
    let settings = dependencies::check_settings(session, &doctor::snapshots(&responses), &mut of_dependencies).await;
    let (differences, ()) = tokio::join!(
        agents::compare_agents(session, &settings, &mut responses),
        dependencies::check_services(session, &settings, &mut of_dependencies)
    );
    let snapshots = doctor::snapshots(&responses);
    let now = SystemTime::now();
    machines.check(&session.pods, &mut report);
    replacement::check_unscheduled_pods(session, &mut report).await;
    report.add_checks(2 * responses.len(), differences);
    let mut down = check_containers(&faults, &snapshots, &mut report);
    report.add_checks(2 * session.pods.len(), doctor::check_pods(&session.pods, &snapshots, now));
    events::explain_waiting_pods(session, &mut report).await;
    report.add_check(doctor::different_reports(&snapshots));
    report.add_checks(5, doctor::check_single_failures(&place_nodes(&session.pods, &snapshots, &machines)));
    report.add_checks(2 * responses.len(), doctor::check_agents(&responses, &report.all, now));
    match recovery::lost_quorum_finding(session, &snapshots).await {
        Ok(finding) => report.all.extend(finding),
        Err(cause) => report.add_unchecked(format_args!("whether the quorum needs a recovery: {cause}")),
    }
    let mut alive = snapshots.clone();
    alive.retain(|snapshot| !faults.iter().any(|one| one.fault.is_crash() && one.pod == snapshot.node.pod.as_str()));
    doctor::check_recovery(&alive, &mut report.all);
    // A broker that recovers its logs is not down because of a change.
    down.retain(|node| report.all.contains(&node.finding));
    down.extend(doctor::nodes_that_cannot_join(&report.all, &snapshots));
    doctor::check_changed_nodes(&down, &snapshots, &outdated, &mut report.all);
    report.add_check(doctor::blocked_update(&session.pods, &outdated, &down, &report.all, now));
    report.all.extend(doctor::unexplained_health(&responses, &report.all, now));
    if doctor::lacks_cause(&report) {
        compare_details(session, &snapshots, &machines, &mut report).await;
    }
    outage::check_outage(session, &snapshots, &agents::pods_by_id(&settings, &responses), orders_port, &mut report)
        .await;
    let applications = access::check_applications(session, &settings, &mut report).await;
    access::check_clients(session, &snapshots, &applications, orders_port, &mut report).await;
    access::check_restore(session, &mut report).await;
    dependencies::check_ca(session, &settings, &mut report).await;
    report.add_checks(of_dependencies.check_count, of_dependencies.all);
    report.unchecked.extend(of_dependencies.unchecked);
    next_stop::check_next_stop(session, &mut report).await;
    stateful_sets::check_leftovers(session, &mut report).await;
    doctor::withdraw_harmful_restarts(&mut report.all);
    report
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
    dependencies::check_ca(session, &settings, &mut report).await;
    report
}

/// Checks why containers have ended. Returns the nodes that do not start.
fn check_containers(faults: &[LoggedFault<'_>], snapshots: &[&Snapshot], report: &mut DoctorReport) -> Vec<DownNode> {
    let mut down = Vec::new();
    for LoggedFault { pod, fault, log } in faults {
        let snapshot = snapshot_of(pod, snapshots);
        let Some(finding) = fault.evaluate(pod, log, snapshot) else { continue };
        if fault.prevents_start() {
            // Each attempt of `init` reads the mounted settings again.
            let has_present_settings = matches!(fault, ContainerFault::InitFailed(_))
                || snapshot.is_some_and(|snapshot| snapshot.restart_pending == Some(false));
            down.push(DownNode { finding: finding.clone(), has_present_settings });
        }
        report.all.push(finding);
    }
    down
}

/// The nodes whose agents have responded, with their zones.
fn place_nodes<'a>(pods: &'a [ClusterPod], snapshots: &[&'a Snapshot], machines: &Machines) -> Vec<PlacedNode<'a>> {
    let place = |pod: &'a ClusterPod| {
        Some(PlacedNode { pod, snapshot: snapshot_of(pod.name(), snapshots)?, zone: machines.zone_of(pod) })
    };
    pods.iter().filter_map(place).collect()
}

/// Reads the whole manifests and the logs of all pods, and looks for the node that differs.
async fn compare_details(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
    machines: &Machines,
    report: &mut DoctorReport,
) {
    let reads = session.pods.iter().map(|pod| {
        let kafka = pod.kafka_container().unwrap_or_default();
        session::read_last_lines(session.api.clone(), pod.name().to_owned(), kafka.to_owned())
    });
    let logs = program::run_concurrently(MAX_CONCURRENT_READS, reads).await;
    let manifests = list_manifests(session).await.unwrap_or_default();
    let mut nodes = Vec::new();
    for (pod, log) in session.pods.iter().zip(&logs) {
        nodes.push(NodeDetails {
            pod,
            manifest: manifests.iter().find(|manifest| object_name(manifest) == pod.name()),
            snapshot: snapshot_of(pod.name(), snapshots),
            machine: machines.of(pod),
            log: log.as_deref().ok(),
        });
    }
    doctor::add_differences(&nodes, report, SystemTime::now());
}

async fn list_manifests(session: &ClusterSession) -> ApiResult<Vec<Value>> {
    let selector = format!("{CLUSTER_ANNOTATION}={}", session.cluster);
    session.api.list(&ApiResource::PODS.in_namespace(session.api.namespace())?, &selector).await
}

fn snapshot_of<'a>(pod: &str, snapshots: &[&'a Snapshot]) -> Option<&'a Snapshot> {
    snapshots.iter().find(|snapshot| snapshot.node.pod.as_str() == pod).copied()
}
