//! Checks the agents: whether they run, have this release and are live, and which further conditions they report.
//!
//! New observations take precedence over the agents' conditions. A condition that a finding covers already is left
//! out, and so are all conditions of the quorum if a finding has its state.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use crate::agent_api::AgentError;
use crate::base::reporting::{BoundedText, HealthCondition, rfc3339};
use crate::base::{Reason, error_chain};
use crate::cluster::OPEN_LOGIN_REASONS;
use crate::cluster::ProcessRoles;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::doctor::checks::quorum::reported_state;
use crate::doctor::checks::{ca_rotation, log_recovery, restart_advice};
use crate::health::{ChannelSnapshot, NodeHealth, Snapshot};
use crate::kafka::NodeId;
use crate::operations::membership;
use crate::quorum::{QuorumState, StopDecision};

#[derive(Debug)]
pub struct AgentReport {
    pub pod: String,
    /// The node id that the settings have for this pod, if they were read.
    pub node_id: Option<NodeId>,
    pub status: Result<Snapshot, AgentError>,
    /// When the status was requested and received, by this machine's clock.
    pub queried: Range<SystemTime>,
    /// The result of its liveness probe. `Ok` if there is no status.
    pub liveness: Result<(), AgentError>,
}

/// Gets the name of a pod, the status of its agent, and the time.
type StatusCheck = fn(&str, &Snapshot, SystemTime) -> Vec<DoctorFinding>;

/// The doctor in a pod, that of an attached agent and that of the plugin run these for each agent.
const STATUS_CHECKS: &[StatusCheck] = &[
    |pod, snapshot, _| membership::check_unfinished_changes(pod, snapshot),
    |pod, snapshot, _| ca_rotation::evaluate(pod, snapshot),
    |pod, snapshot, _| slow_broker(pod, snapshot).into_iter().collect(),
    |pod, snapshot, _| loading_groups(pod, snapshot).into_iter().collect(),
];

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A failing renewal has two or three. A compromised agent could list thousands.
const MAX_RENEWAL_ERRORS: usize = 16;

/// A note names at most this many, so that its link is not cut off. Only one of them is to be stopped.
const MAX_SICK_PODS: usize = 3;

pub(crate) const STOP_ANYWAY: &str = "docs/how-to/restart-nodes.md#stop-a-pod-anyway";

/// Checks all agents. `known` has the findings of all other checks.
pub fn check_agents(all: &[AgentReport], known: &[DoctorFinding], now: SystemTime) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    for report in all {
        findings.extend(evaluate_agent(report, now));
        let Ok(snapshot) = &report.status else { continue };
        for condition in snapshot.conditions.iter().chain(&renewal_errors(snapshot)) {
            if !is_covered(condition, &report.pod, known) && !is_resolved_by_restart(condition, snapshot) {
                findings.push(evaluate_condition(condition, &report.pod, snapshot, now));
            }
        }
    }
    findings
}

/// The status of each agent that responds.
pub fn snapshots(all: &[AgentReport]) -> Vec<&Snapshot> {
    all.iter().filter_map(|report| report.status.as_ref().ok()).collect()
}

/// What to add to the timeout of a request, for the busiest broker.
pub(crate) fn extra_time(all: &[AgentReport]) -> Duration {
    snapshots(all).iter().map(|snapshot| snapshot.response_times().extra_time()).max().unwrap_or_default()
}

/// The findings about nodes that their agents do not report as healthy, if `known` has only warnings. Otherwise the
/// doctor would call a cluster healthy that `status` does not.
pub(crate) fn unexplained_health(all: &[AgentReport], known: &[DoctorFinding], now: SystemTime) -> Vec<DoctorFinding> {
    if known.iter().any(|finding| finding.severity != DoctorSeverity::Warning) {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for snapshot in snapshots(all).into_iter().filter(|snapshot| log_recovery::ongoing(snapshot).is_none()) {
        let node = CheckedObject::of_pod(DoctorArea::Agent, snapshot.node.pod.as_str(), "node");
        let (health, causes) = snapshot.health_and_causes(now);
        let finding = match health {
            NodeHealth::Healthy | NodeHealth::HealthyWithWarnings => continue,
            NodeHealth::Unknown => {
                node.unknown(Reason::NodeNotObserved, "the agent has no complete observation of the node")
            }
            NodeHealth::Unhealthy => {
                node.critical(Reason::HealthCheckFailed, "the agent reports the node as not healthy")
            }
        };
        findings.push(finding.with_evidence_lines(causes).with_next(NextCommand::Status));
    }
    findings
}

/// The way out of a fault in which all brokers or all controllers refuse to stop. It is only for sick nodes,
/// because the cluster needs the healthy ones all the more.
pub(crate) fn refused_stops_note(all: &[AgentReport], known: &[DoctorFinding], now: SystemTime) -> Option<BoundedText> {
    let snapshots = snapshots(all);
    let has = |severity| known.iter().any(|finding| finding.severity == severity);
    if snapshots.len() < all.len() || !has(DoctorSeverity::Critical) {
        return None;
    }
    if restart_advice::new_pod_would_fail(known, &snapshots, now) {
        return None;
    }

    let do_all_refuse = |has_role: fn(ProcessRoles) -> bool| {
        let nodes = Vec::from_iter(snapshots.iter().filter(|snapshot| has_role(snapshot.node.roles)));
        !nodes.is_empty() && nodes.iter().all(|node| node.stop.as_ref().is_some_and(StopDecision::may_need_force))
    };
    let (kind, has_role): (_, fn(ProcessRoles) -> bool) =
        match (do_all_refuse(ProcessRoles::is_broker), do_all_refuse(ProcessRoles::is_controller)) {
            (true, true) => ("pod", |_| true),
            // Without a quorum, healthy brokers refuse too, and their restart would only do harm.
            (true, false) if !has(DoctorSeverity::Outage) => ("broker", ProcessRoles::is_broker),
            (false, true) => ("controller", ProcessRoles::is_controller),
            (_, false) => return None,
        };

    let is_sick = |snapshot: &&&Snapshot| has_role(snapshot.node.roles) && !snapshot.health(now).is_healthy();
    let sick = Vec::from_iter(snapshots.iter().filter(is_sick).map(|snapshot| snapshot.node.pod.as_str()));
    let pods = match sick.len() {
        0 => return None,
        count if count == snapshots.len() => "one pod".to_owned(),
        _ => Vec::from_iter(sick.into_iter().take(MAX_SICK_PODS)).join(" or "),
    };
    Some(BoundedText::new(format_args!(
        "no {kind} may stop now; if the only fix is to restart {pods}, see {STOP_ANYWAY}"
    )))
}

fn evaluate_agent(report: &AgentReport, now: SystemTime) -> Vec<DoctorFinding> {
    let agent = CheckedObject::of_pod(DoctorArea::Agent, &report.pod, "agent");
    let snapshot = match &report.status {
        Ok(snapshot) => snapshot,
        Err(error) => return vec![evaluate_query_error(&agent, error)],
    };
    let mut findings = Vec::new();
    if let Some(node_id) = report.node_id.filter(|node_id| snapshot.node.node_id != *node_id) {
        let found = snapshot.node.node_id;
        let cause = format!("the agent belongs to node {found}, but the settings assign node {node_id} to this pod");
        findings.push(agent.critical(Reason::AgentNodeIdMismatch, cause).with_next(NextCommand::Explain));
    }
    if snapshot.agent.version.as_str() != VERSION {
        let cause =
            format!("the agent runs kraftlet {}, but this command is from kraftlet {VERSION}", snapshot.agent.version);
        findings.push(agent.warning(Reason::AgentVersionMismatch, cause).with_next(NextCommand::Status));
    }
    if let Err(error @ AgentError::Refused { status: 503, .. }) = &report.liveness {
        let cause = "one of the agent's loops is stuck; the kubelet will restart its container";
        let found = agent.critical(Reason::LoopStuck, cause).with_evidence(error_chain(error));
        findings.push(found.with_next(NextCommand::Describe));
    }
    findings.extend(STATUS_CHECKS.iter().flat_map(|check| check(&report.pod, snapshot, now)));
    let expired = snapshot.channels.iter().filter_map(|channel| {
        let not_after = channel.leaf?.not_after.filter(|not_after| *not_after <= now)?;
        Some(format!("{} since {:.0}", channel.name, rfc3339(not_after)))
    });
    let expired: Vec<String> = expired.collect();
    if !expired.is_empty() {
        let found = agent.critical(Reason::LeafExpired, "the agent reports channels with an expired certificate");
        findings.push(found.with_evidence_lines(expired).with_next(NextCommand::Status));
    }
    findings
}

fn slow_broker(pod: &str, snapshot: &Snapshot) -> Option<DoctorFinding> {
    let broker = snapshot.broker.as_ref().filter(|broker| broker.status.may_serve())?;
    let times = broker.response_times.filter(|times| times.is_slow())?;
    let kafka = CheckedObject::of_pod(DoctorArea::Kafka, pod, "Kafka");
    let found = kafka.warning(Reason::KafkaSlow, format_args!("Kafka is slow: {times}; check its load, CPU and disks"));
    Some(found.with_next(NextCommand::Status))
}

fn loading_groups(pod: &str, snapshot: &Snapshot) -> Option<DoctorFinding> {
    let stop = snapshot.stop.as_ref()?;
    let loading = stop.blockers.iter().chain(&stop.notes).find(|finding| finding.reason == Reason::GroupsLoading)?;
    let kafka = CheckedObject::of_pod(DoctorArea::Kafka, pod, "Kafka");
    Some(kafka.warning(Reason::GroupsLoading, &loading.message).with_next(NextCommand::Status))
}

/// The finding about an agent without a status.
fn evaluate_query_error(agent: &CheckedObject, error: &AgentError) -> DoctorFinding {
    let absent = "no agent is running: this node's certificates are not renewed, and its probes fail";
    let found = match error {
        AgentError::Unreachable(source) if source.is_peer_absent() => agent.critical(Reason::AgentNotRunning, absent),
        AgentError::NotRunning(_) | AgentError::PortNotListening { .. } => {
            agent.critical(Reason::AgentNotRunning, absent)
        }
        AgentError::Unreachable(_) | AgentError::TimedOut { .. } | AgentError::NotForwarded { .. } => {
            agent.unknown(Reason::AgentNotResponding, "the agent does not respond")
        }
        AgentError::NotAnAgent { .. }
        | AgentError::NotAuthenticated { .. }
        | AgentError::Refused { .. }
        | AgentError::Unreadable { .. } => {
            let cause = "the response is not from a kraftlet agent, or is from an agent of a different release";
            return agent.unknown(Reason::AgentResponseInvalid, cause).with_evidence(error_chain(error));
        }
    };
    found.with_evidence(error_chain(error)).with_next(NextCommand::Describe)
}

/// The errors of failing renewals that are not conditions, one for each reason. A condition has only the last error.
fn renewal_errors(snapshot: &Snapshot) -> Vec<HealthCondition> {
    let mut errors: Vec<HealthCondition> = Vec::new();
    for certificate in &snapshot.certificates {
        for error in certificate.errors.iter().rev() {
            let is_reported = snapshot.conditions.iter().chain(&errors).any(|one| one.reason == error.reason);
            if !is_reported && errors.len() < MAX_RENEWAL_ERRORS {
                errors.push(HealthCondition {
                    reason: error.reason.clone(),
                    message: BoundedText::new(format_args!("certificate {}: {}", certificate.name, error.message)),
                    since: error.ended_at,
                    deadline: certificate.installed.as_ref().map_or(error.ended_at, |leaf| leaf.not_after),
                    remedy: None,
                });
            }
        }
    }
    errors
}

fn is_covered(condition: &HealthCondition, pod: &str, known: &[DoctorFinding]) -> bool {
    let reported = reported_state(&condition.reason);
    // An agent may know the state of a quorum that the doctor could not determine.
    let is_newer = |found: QuorumState| found != QuorumState::Unknown || reported == Some(found);
    known.iter().any(|one| {
        (one.reason == condition.reason && one.pod() == Some(pod))
            || (reported.is_some() && reported_state(&one.reason).is_some_and(is_newer))
    })
}

/// Whether a renewal has asked for a restart, and every channel has its installed leaf since. The agent reports the
/// failed renewal until its next attempt, which may be minutes later.
fn is_resolved_by_restart(condition: &HealthCondition, snapshot: &Snapshot) -> bool {
    let has_installed_leaf = |channel: &ChannelSnapshot| {
        let certificate = snapshot.certificates.iter().find(|certificate| certificate.name == channel.certificate);
        let installed = certificate.and_then(|certificate| certificate.installed.as_ref());
        installed.zip(channel.leaf).is_some_and(|(installed, leaf)| installed.fingerprint == leaf.fingerprint)
    };
    let mut errors = snapshot.certificates.iter().flat_map(|certificate| certificate.errors.iter());
    condition.reason == Reason::RestartNeeded
        && errors.any(|error| error.reason == Reason::RestartNeeded)
        && !snapshot.channels.is_empty()
        && snapshot.channels.iter().all(has_installed_leaf)
}

fn evaluate_condition(condition: &HealthCondition, pod: &str, snapshot: &Snapshot, now: SystemTime) -> DoctorFinding {
    let HealthCondition { reason, message, since, deadline, .. } = condition;
    let checked = CheckedObject::of_pod(condition_area(condition, snapshot), pod, "condition");
    let report = format!("reported by the agent of {pod} since {:.0}", rfc3339(*since));
    let found = if condition.affects_service(now) || OPEN_LOGIN_REASONS.iter().any(|open| *reason == *open) {
        checked.critical(reason.clone(), message).with_evidence(report)
    } else if !condition.has_deadline() {
        checked.warning(reason.clone(), message).with_evidence(report)
    } else {
        let evidence = format!("{report}; the deadline is {:.0}", rfc3339(*deadline));
        checked.warning(reason.clone(), message).with_evidence(evidence)
    };
    // The remedy of a condition is written for the agent's own pod.
    match reason.known() {
        Some(Reason::BrokerFrozen) => {
            found.with_stop_advice(restart_advice::FROZEN_REMEDY).with_next(NextCommand::PlanRestart)
        }
        Some(Reason::PropertiesMissing) => found.with_next(NextCommand::RestartPod),
        Some(Reason::RevocationsNotStored) => found.with_next(NextCommand::RestoreRevocations),
        _ if found.area == DoctorArea::Disk => found.with_next(NextCommand::Describe),
        _ => found.with_next(NextCommand::Status),
    }
}

fn condition_area(condition: &HealthCondition, snapshot: &Snapshot) -> DoctorArea {
    use Reason::{DiskInodesLow, LogDirNearlyFull, LogDirOffline, LogDirReadOnly, LogDirUnreadable};
    let is_renewal = snapshot.certificates.iter().any(|one| one.renewals_by_reason.contains_key(&condition.reason));
    match condition.reason.known() {
        Some(DiskInodesLow | LogDirNearlyFull | LogDirOffline | LogDirReadOnly | LogDirUnreadable) => DoctorArea::Disk,
        Some(Reason::ClockNotSynchronized) => DoctorArea::Clock,
        Some(Reason::PropertiesMissing) => DoctorArea::Files,
        _ if is_renewal => DoctorArea::Renewal,
        Some(Reason::CaExpired | Reason::CertificateExpiresSoon) => DoctorArea::Certificates,
        _ => DoctorArea::Agent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::reporting::BoundedText;
    use crate::diagnosis::DoctorLocation;
    use crate::health::testing::{at, full_snapshot};
    use crate::health::{LeafInUse, RenewalOutcome};
    use crate::quorum::StopFinding;

    fn agent_report(pod: &str, change: impl FnOnce(&mut Snapshot)) -> AgentReport {
        let mut snapshot = full_snapshot();
        snapshot.conditions.clear();
        snapshot.agent.version = BoundedText::new(VERSION);
        change(&mut snapshot);
        let node_id = Some(full_snapshot().node.node_id);
        AgentReport { pod: pod.to_owned(), node_id, status: Ok(snapshot), queried: at(60)..at(60), liveness: Ok(()) }
    }

    fn failed_query(error: AgentError) -> AgentReport {
        AgentReport { status: Err(error), ..agent_report("demo-0", |_| ()) }
    }

    fn check(all: &[AgentReport], known: &[DoctorFinding], want: &[(DoctorSeverity, &str, &str)]) {
        let found = check_agents(all, known, at(60));
        let got: Vec<_> = found.iter().map(|one| (one.severity, one.reason.as_str(), one.subject.as_str())).collect();
        assert_eq!(got, want);
    }

    #[test]
    fn each_agent_fault_has_its_reason() {
        let agent = |severity, reason| (severity, reason, "demo-0: agent");
        let (address, what) = (|| "demo-0:9640".to_owned(), BoundedText::new("refused"));
        check(&[agent_report("demo-0", |_| ())], &[], &[]);
        check(
            &[failed_query(AgentError::NotRunning(what.clone()))],
            &[],
            &[agent(DoctorSeverity::Critical, "AgentNotRunning")],
        );
        check(
            &[failed_query(AgentError::TimedOut { address: address() })],
            &[],
            &[agent(DoctorSeverity::Unknown, "AgentNotResponding")],
        );
        check(
            &[failed_query(AgentError::NotAnAgent { address: address(), what })],
            &[],
            &[agent(DoctorSeverity::Unknown, "AgentResponseInvalid")],
        );
        let other = agent_report("demo-0", |one| one.node.node_id = NodeId::try_from(77).unwrap());
        check(&[other], &[], &[agent(DoctorSeverity::Critical, "AgentNodeIdMismatch")]);
        let older = agent_report("demo-0", |one| one.agent.version = BoundedText::new("0.0.0"));
        check(&[older], &[], &[agent(DoctorSeverity::Warning, "AgentVersionMismatch")]);
        let liveness = Err(AgentError::TimedOut { address: address() });
        check(&[AgentReport { liveness, ..agent_report("demo-0", |_| ()) }], &[], &[]);
        let [reason, message] = ["LoopStuck", "no heartbeat"].map(BoundedText::new);
        let liveness = Err(AgentError::Refused { address: address(), status: 503, reason, message });
        let stuck = AgentReport { liveness, ..agent_report("demo-0", |_| ()) };
        check(&[stuck], &[], &[agent(DoctorSeverity::Critical, "LoopStuck")]);
        let leader =
            agent_report("demo-0", |one| one.unfinished.removed_controllers.push(NodeId::try_from(4).unwrap()));
        check(&[leader], &[], &[(DoctorSeverity::Warning, "RemovedControllerRegistered", "controller quorum")]);
        let drained = agent_report("demo-0", |one| one.stop.as_mut().unwrap().removal_blockers.clear());
        check(&[drained], &[], &[(DoctorSeverity::Warning, "NodeRemovalUnfinished", "demo-0: node")]);
        let mut late = agent_report("demo-0", |_| ());
        if let Ok(snapshot) = &mut late.status {
            snapshot
                .channels
                .iter_mut()
                .filter_map(|one| one.leaf.as_mut())
                .for_each(|leaf| leaf.not_after = Some(at(60)));
        }
        check(&[late], &[], &[agent(DoctorSeverity::Critical, "LeafExpired")]);
    }

    #[test]
    fn way_out_is_named_if_all_nodes_of_a_role_refuse() {
        use DoctorSeverity::{Critical, Outage, Warning};
        use ProcessRoles::{Broker, Combined, Controller};

        let node = |&(roles, refuses): &(ProcessRoles, bool)| {
            agent_report("demo-0", |one| {
                one.node.roles = roles;
                one.conditions = full_snapshot().conditions;
                one.conditions[0].deadline = at(0);
                let blocker = refuses.then(|| StopFinding::new(Reason::QuorumMajorityAtRisk, ""));
                one.stop.as_mut().unwrap().blockers = Vec::from_iter(blocker);
            })
        };
        let finding = |severity: &DoctorSeverity| {
            CheckedObject::new(DoctorArea::Kafka, "x").finding(*severity, Reason::NodeUnstable, "")
        };
        for (nodes, severities, want) in [
            (&[(Combined, true), (Combined, true)][..], &[Critical][..], Some("no pod may stop now")),
            (&[(Combined, true), (Combined, true)], &[Warning], None),
            (&[(Combined, true), (Combined, false)], &[Critical], None),
            (&[(Controller, false), (Broker, true), (Broker, true)], &[Critical], Some("no broker may stop now")),
            (&[(Controller, false), (Broker, true), (Broker, false)], &[Critical], None),
            (&[(Controller, false), (Broker, true), (Broker, true)], &[Outage, Critical], None),
            (&[(Controller, true), (Broker, false)], &[Critical], Some("no controller may stop now")),
        ] {
            let all = Vec::from_iter(nodes.iter().map(node));
            let note = refused_stops_note(&all, &Vec::from_iter(severities.iter().map(finding)), at(60));
            assert_eq!(note.as_ref().and_then(|note| note.as_str().split(';').next()), want, "{nodes:?}");
        }
    }

    #[test]
    fn condition_covered_by_a_finding_is_left_out() {
        let condition = full_snapshot().conditions.first().unwrap().clone();
        let reason = condition.reason.clone();
        let reason_text = reason.as_str();
        let with = |pod: &str| agent_report(pod, |one| one.conditions.push(condition.clone()));
        // Its deadline is at 110.
        check(&[with("demo-0")], &[], &[(DoctorSeverity::Warning, reason_text, "demo-0: condition")]);
        let both = [with("demo-0"), with("demo-1")];
        let second = (DoctorSeverity::Warning, reason_text, "demo-1: condition");
        check(&both, &[], &[(DoctorSeverity::Warning, reason_text, "demo-0: condition"), second]);
        let fresh = |area, pod| CheckedObject::of_pod(area, pod, "x").critical(reason.clone(), "a new observation");
        check(&both, &[fresh(DoctorArea::Kafka, "demo-0")], &[second]);
    }

    #[test]
    fn quorum_finding_replaces_quorum_conditions() {
        let mut condition = full_snapshot().conditions.first().unwrap().clone();
        condition.reason = Reason::QuorumDegraded.into();
        let with = [agent_report("demo-0", |one| one.conditions.push(condition))];
        let quorum = CheckedObject::new(DoctorArea::Quorum, "controller quorum");
        let fresh = quorum.finding(DoctorSeverity::Outage, Reason::QuorumMajorityLost, "");
        check(&with, std::slice::from_ref(&fresh), &[]);
        let degraded = (DoctorSeverity::Warning, "QuorumDegraded", "demo-0: condition");
        check(&with, &[], &[degraded]);
        // Nothing is known that could replace the condition.
        for reason in [Reason::QuorumNotQueried, Reason::QuorumUnknown] {
            let unknown = DoctorFinding { reason: reason.into(), ..fresh.clone() };
            check(&with, &[unknown], &[degraded]);
        }
    }

    #[test]
    fn all_errors_since_the_last_renewal_are_reported() {
        let condition = full_snapshot().conditions.first().unwrap().clone();
        let report = |outcomes: &[Reason]| {
            agent_report("demo-0", |one| {
                record_renewals(one, outcomes);
                let reason = Reason::NewLeafHandshakeFailed.into();
                one.conditions.push(HealthCondition { reason, ..condition.clone() });
            })
        };
        let last = (DoctorSeverity::Warning, "NewLeafHandshakeFailed", "demo-0: condition");
        let mut outcomes = vec![Reason::SignerUnreachable, Reason::LeafRenewed];
        check(&[report(&outcomes)], &[], &[last]);
        outcomes.push(Reason::CaKeyMissing);
        // More retries than the snapshot has events.
        outcomes.extend([Reason::NewLeafHandshakeFailed; 100]);
        check(&[report(&outcomes)], &[], &[last, (DoctorSeverity::Warning, "CaKeyMissing", "demo-0: condition")]);
    }

    #[test]
    fn certificates_with_the_same_name_report_an_error_once() {
        let report = agent_report("demo-0", |one| {
            record_renewals(one, &[Reason::LeafRenewed, Reason::CaKeyMissing]);
            one.certificates = vec![one.certificates[0].clone(); 400];
        });
        check(&[report], &[], &[(DoctorSeverity::Warning, "CaKeyMissing", "demo-0: condition")]);
    }

    #[test]
    fn restart_ends_the_request_of_a_renewal_for_one() {
        for (is_restarted, want) in [(false, 1), (true, 0)] {
            let report = agent_report("demo-0", |snapshot| {
                record_renewals(snapshot, &[Reason::LeafRenewed, Reason::RestartNeeded]);
                let installed = snapshot.certificates[0].installed.as_ref().unwrap().fingerprint;
                if is_restarted {
                    for channel in &mut snapshot.channels {
                        channel.leaf =
                            Some(LeafInUse { fingerprint: installed, not_after: Some(at(120)), anchor: None });
                    }
                }
            });
            assert_eq!(check_agents(&[report], &[], at(60)).len(), want, "{is_restarted}");
        }
    }

    fn record_renewals(snapshot: &mut Snapshot, reasons: &[Reason]) {
        let certificate = &mut snapshot.certificates[0];
        for reason in reasons {
            let last = certificate.last_renewal.clone().unwrap();
            certificate.record_renewal(RenewalOutcome { reason: (*reason).into(), ..last });
        }
    }

    #[test]
    fn next_command_fits_where_the_doctor_runs() {
        let condition = full_snapshot().conditions.first().unwrap().clone();
        assert_eq!(condition.remedy.as_ref().unwrap().as_str(), "kubectl get pods -o wide");
        let all = [agent_report("demo-0", |one| one.conditions.push(condition))];
        let location = DoctorLocation::Cluster { flags: " --namespace prod".to_owned(), cluster: "events".to_owned() };
        let found = check_agents(&all, &[], at(60));
        let next = found.iter().filter_map(|one| Some(location.command(one.next.clone()?, "demo-0")));
        assert_eq!(next.collect::<Vec<_>>(), ["kubectl kraftlet status --namespace prod --cluster events"]);
    }
}
