//! Runs the checks on an observation of one cluster, and explains their findings.

use std::time::SystemTime;

use serde_json::Value;

use crate::base::error_chain;
use crate::diagnosis::{DoctorFinding, DoctorReport};
use crate::doctor;
use crate::doctor::{AgentReport, ContainerFault, DownNode, PlacedNode, PodFacts};
use crate::health::Snapshot;
use crate::kubernetes::ApiResult;
use crate::plugin::doctor::dependencies::ClusterSettings;
use crate::plugin::doctor::events;
use crate::plugin::doctor::logs::LoggedFault;
use crate::plugin::doctor::machines::Machines;
use crate::workloads::{ClusterPod, StatefulSet};

/// An object that needs no other observation for its check is here as the result of that check.
pub(super) struct ObservedCluster<'a> {
    pub pods: &'a [ClusterPod],
    pub sets: &'a [StatefulSet],
    pub outdated_pods: Vec<&'a str>,
    pub pod_warnings: ApiResult<Vec<Value>>,
    pub faults: Vec<LoggedFault<'a>>,
    pub machines: Machines,
    pub settings: ClusterSettings,
    /// In the order of `pods`.
    pub agents: Vec<AgentReport>,
    /// The nodes that have differed from their peers in two observations.
    pub differences: Vec<DoctorFinding>,
    pub lost_quorum: Result<Option<DoctorFinding>, String>,
    pub of_workloads: DoctorReport,
    pub of_unscheduled_pods: DoctorReport,
    /// Settings, webhook and signer.
    pub of_dependencies: DoctorReport,
}

impl ObservedCluster<'_> {
    pub(super) fn evaluate(&self, now: SystemTime) -> DoctorReport {
        let snapshots = doctor::snapshots(&self.agents);
        let mut report = DoctorReport::default();

        self.check_surroundings(&mut report);
        let not_starting = check_containers(&self.faults, &snapshots, &mut report);
        self.check_pods(&snapshots, now, &mut report);
        self.check_nodes(&snapshots, now, &mut report);

        let crashed = self.faults.iter().filter(|logged| logged.fault.is_crash()).map(|logged| logged.pod).collect();
        let facts = PodFacts { pods: self.pods, with_outdated_template: &self.outdated_pods, crashed, not_starting };
        doctor::explain(&mut report, &self.agents, Some(facts), now);
        report
    }

    fn check_surroundings(&self, report: &mut DoctorReport) {
        report.append(&self.of_workloads);
        self.machines.check(self.pods, report);
        report.append(&self.of_unscheduled_pods);
        report.add_checks(2 * self.agents.len(), self.differences.iter().cloned());
    }

    fn check_pods(&self, snapshots: &[&Snapshot], now: SystemTime, report: &mut DoctorReport) {
        report.add_checks(2 * self.pods.len(), doctor::check_pods(self.pods, self.sets, snapshots, now));
        report.all.extend(self.pods.iter().filter_map(doctor::ipv6_disabled));
        match &self.pod_warnings {
            Ok(warnings) => doctor::quote_pod_warnings(&events::waiting_pods(self.pods), warnings, &mut report.all),
            Err(error) => report.add_unchecked(format_args!("why pods do not start: {}", error_chain(error))),
        }
    }

    fn check_nodes(&self, snapshots: &[&Snapshot], now: SystemTime, report: &mut DoctorReport) {
        report.add_check(doctor::different_reports(snapshots));
        report.add_checks(5, doctor::check_single_failures(&place_nodes(self.pods, snapshots, &self.machines)));
        report.add_checks(2 * self.agents.len(), doctor::check_agents(&self.agents, &report.all, now));
        match &self.lost_quorum {
            Ok(finding) => report.all.extend(finding.clone()),
            Err(cause) => report.add_unchecked(format_args!("whether the quorum needs a recovery: {cause}")),
        }
    }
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

pub(super) fn snapshot_of<'a>(pod: &str, snapshots: &[&'a Snapshot]) -> Option<&'a Snapshot> {
    snapshots.iter().find(|snapshot| snapshot.node.pod.as_str() == pod).copied()
}
