//! `kraftlet doctor` in an attached sidecar, which has the node's properties and no settings.
//!
//! It checks the stores and the node's own listeners. The state of the quorum is the one that the agent reports.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::agent_api::AgentTarget;
use crate::base::{HasReason, error_chain};
use crate::certificates::preflight;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorReport, DoctorSeverity, NextCommand};
use crate::doctor::agents::{QUERY_TIMEOUT, query_agent};
use crate::doctor::checks::{agents, listeners, log_recovery, stores};
use crate::doctor::handshakes;
use crate::node::AttachedAgent;
use crate::reload;
use crate::reload::AttachedNode;

pub(crate) async fn check(agent: &AttachedAgent) -> DoctorReport {
    let pod = agent.pod.as_str();
    let mut report = DoctorReport::default();
    let node = reload::read_node(&agent.server_properties, agent.kafka_version);
    let node_id = node.as_ref().ok().map(|node| node.node.node_id);
    let target = AgentTarget::Direct(agent.read_address().to_string());
    let responses = [query_agent(pod.to_owned(), node_id, target, QUERY_TIMEOUT).await];

    match node {
        Ok(node) => {
            check_files(pod, &node, &mut report);
            let (handshakes, unchecked) =
                handshakes::check_attached_listeners(pod, &node, agents::extra_time(&responses)).await;
            report.add_checks(handshakes.len(), listeners::evaluate(&handshakes, SystemTime::now()));
            report.all.extend(unchecked);
        }
        Err(error) => {
            let properties = CheckedObject::of_pod(DoctorArea::Files, pod, "properties");
            report
                .add_check([properties.critical(error.reason(), error_chain(&error)).with_next(NextCommand::Describe)]);
        }
    }
    let now = SystemTime::now();
    report.add_checks(2, agents::check_agents(&responses, &report.all, now));
    log_recovery::check_recovery(&agents::snapshots(&responses), &mut report.all);
    report.all.extend(agents::unexplained_health(&responses, &report.all, now));
    report
}

fn check_files(pod: &str, node: &AttachedNode, report: &mut DoctorReport) {
    // Kafka may read a store that the agent cannot read, so these are only warnings.
    let properties = CheckedObject::of_pod(DoctorArea::Files, pod, "properties");
    let unread = node.findings.iter().chain(node.certificates.iter().flat_map(|certificate| &certificate.findings));
    report
        .add_check(unread.map(|error| properties.finding(DoctorSeverity::Warning, error.reason(), error_chain(error))));
    let now = SystemTime::now();
    for certificate in &node.certificates {
        let Some(bundle) = certificate.bundle() else { continue };
        let results = preflight(&bundle, &node.requirements(certificate, None), now);
        let object =
            CheckedObject::of_pod(DoctorArea::Certificates, pod, format_args!("certificate {}", certificate.name));
        let findings = stores::evaluate_preflight(&object, &bundle, &results, now).into_iter();
        report.add_check(findings.map(|finding| finding.with_next(NextCommand::Status)));
    }
}
