//! Runs all checks on an observation of the cluster, and collects the findings.

use std::time::SystemTime;

use crate::base::{HasReason, Reason};
use crate::cluster::ClusterNode;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorReport};
use crate::doctor::checks::engine::EngineReport;
use crate::doctor::checks::{agents, clock, disk, engine, listeners, properties, quorum, stores};
use crate::doctor::explanation;
use crate::doctor::node_files::{DoctorNodes, NodeFiles};
use crate::doctor::observation::ClusterObservation;
use crate::doctor::quorum::ObservedQuorum;
use crate::node::RetentionNote;

impl ClusterObservation<'_> {
    /// Runs every check of every node.
    pub(crate) fn evaluate(&self, nodes: &DoctorNodes, now: SystemTime) -> DoctorReport {
        let mut report = DoctorReport::default();
        for (local, settings) in self.node_files.iter().zip(&nodes.local) {
            self.check_files(local, now, &mut report);
            // The check of each log directory may have the same refusal.
            let is_known = |refusal: &DoctorFinding| {
                report.all.iter().any(|known| known.reason == refusal.reason && known.pod == refusal.pod)
            };
            let refusals: Vec<_> = settings.refusals.iter().filter(|refusal| !is_known(refusal)).cloned().collect();
            report.add_check(refusals);
        }

        report.add_checks(self.handshakes.len(), listeners::evaluate(&self.handshakes, now));
        report.all.extend(self.unchecked.iter().cloned());
        report.add_check(self.denials.iter().cloned());
        for (local, engines) in self.node_files.iter().zip(&self.engine_reports) {
            self.check_engines(local, engines, &mut report);
        }

        self.check_quorum(&nodes.all, &mut report);
        report.add_checks(2 * self.agents.len(), agents::check_agents(&self.agents, &report.all, now));

        explanation::explain(&mut report, &self.agents, None, now);

        // These explain no fault of a node.
        let dead_lines = self.node_files.iter().flat_map(|local| local.inputs.dead_lines());
        report.all.extend(properties::dead_lines(dead_lines.map(|dead| dead.message)));
        report
    }

    fn check_files(&self, local: &NodeFiles<'_>, now: SystemTime, report: &mut DoctorReport) {
        let pod = local.pod.as_str();
        let agent = self.agents.iter().find(|agent| agent.pod == pod).and_then(|agent| agent.status.as_ref().ok());
        let without_restart = properties::keys_without_pending_restart(local.inputs.cluster.kafka_version, agent);
        for file in &local.properties_files {
            report.add_check(properties::evaluate(pod, file, &without_restart));
        }
        let release = local.inputs.cluster.kafka_version;
        report.all.extend(properties::logins(pod, release, &local.inputs.server_properties));
        if let Some(Err(warning)) = RetentionNote::of(local.inputs).map(|note| note.read()) {
            let note = CheckedObject::of_pod(DoctorArea::Disk, pod, "stored retention");
            report.all.push(note.warning(warning.reason, warning.message));
        }
        for stores in &local.stores {
            report.add_check(stores::evaluate(pod, stores, now));
        }
        let (required, observed) = (&local.required_storage, &local.observed_storage);
        report.add_checks(observed.dirs.len(), disk::evaluate(pod, required, observed, &self.read_only_devices));
        if let Some((path, found)) = &local.engine_jar {
            report.add_check(engine::evaluate_jar(pod, path, found, self.release_jar.as_ref().ok()));
            if let Err(error) = &self.release_jar {
                let cause = format!("not checked: whether the jar belongs to this kraftlet release: {error}");
                let jar = CheckedObject::of_pod(DoctorArea::Engine, pod, path.display());
                report.all.push(jar.unknown(error.reason(), cause));
            }
        }
    }

    fn check_engines(&self, local: &NodeFiles<'_>, engines: &EngineReport, report: &mut DoctorReport) {
        let mut installed = local.engine_listeners();
        if installed.is_empty() {
            return;
        }
        if !listeners::is_running(&self.handshakes, &local.pod) {
            report.add_unchecked(format_args!("the engine of {}: Kafka does not respond", local.pod));
            return;
        }
        // The engine of a closed listener reports nothing.
        installed.retain(|(listener, _)| !listeners::is_closed(&self.handshakes, &local.pod, listener));
        if !installed.is_empty() {
            report.add_check(engine::evaluate_loaded(&local.pod, &installed, engines));
        }
    }

    fn check_quorum(&self, all: &[ClusterNode], report: &mut DoctorReport) {
        let Some(ObservedQuorum { observer_pod, observer, nodes, clock_sample }) = &self.quorum else {
            let cause = "not checked: no node here has a certificate that is usable for the controllers";
            let quorum = CheckedObject::new(DoctorArea::Quorum, "controller quorum");
            report.add_check([quorum.unknown(Reason::QuorumNotQueried, cause)]);
            return;
        };
        report.add_check(quorum::evaluate(observer));
        let has_leader = observer.history.current_report().is_some();
        let rejections = observer.history.rejections.iter();
        report.add_check(rejections.map(|one| quorum::evaluate_rejection(observer_pod, one, has_leader)));
        for (local, node) in self.node_files.iter().zip(nodes) {
            // A node that is down has a finding already.
            if node.config.roles.is_controller() && listeners::is_running(&self.handshakes, &local.pod) {
                let controller = node.controller.as_ref();
                report.add_check(controller.and_then(|one| quorum::evaluate_controller(&local.pod, one)));
            }
        }
        if let Some((leader, sample)) = clock_sample {
            let pod = all.iter().find(|node| node.node_id == *leader).map(|node| node.pod.to_string());
            let leader = pod.unwrap_or_else(|| format!("node {leader}"));
            report.add_check(clock::evaluate(observer_pod, &leader, sample));
        }
    }
}
