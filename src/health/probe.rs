//! The health probes. They are evaluated from the snapshot alone, without requests to Kafka.
//!
//! **`readyz`: this node is ready.** The requirement depends on the quorum and on the node's roles:
//!
//! | quorum | controller | broker | combined |
//! |---|---|---|---|
//! | not observed yet | never ready | unfenced | never ready |
//! | healthy, degraded or unstable | leader, caught up, or not in the settings | unfenced | both |
//! | forming, majority lost, leaderless, wedged or unknown | never ready | unfenced | unfenced |
//! | an attached agent cannot observe it | all ports | all ports | all ports |
//! | no leader, and a majority awaits other pods | controller's port | as above | controller's port |
//!
//! In addition, the last observation must be recent. If the agent can observe the quorum, the listeners must present a
//! leaf that is valid now.
//!
//! - The last row is the only one in which a node is ready and does not serve. With the pod management policy
//!   OrderedReady, the other pods of its StatefulSet would never start otherwise. And without
//!   `publishNotReadyAddresses`, the controllers find each other only when they are ready.
//! - A controller that the settings no longer list is ready as an observer. Otherwise a StatefulSet with OrderedReady
//!   could not remove two of them: it deletes the last pod first, and waits if that one is not ready and an earlier one
//!   is not either (`processCondemned` in its controller).
//! - A dedicated controller without a quorum is not ready. The only effect is that a rolling restart stops.
//! - A broker without a quorum stays ready, because it can still serve its clients. The message contains the quorum's
//!   state.
//! - The status of other nodes does not matter.
//! - After a restart of the agent, its node is not ready until the first observation, for one or two seconds. That is
//!   shorter than one probe period. Keeping the previous result could report an outdated state.
//!
//! **`startupz`: Kafka has started**, with the progress of log recovery. Do not use it as the startup probe of
//! Kafka's container: the kubelet would kill Kafka during a long recovery, or because the agent is down.
//!
//! **`livez`: the agent's loops send heartbeats** ([`crate::health::watchdog`]). Use it for the agent's container only.
//!
//! The text format is that of the Kubernetes API server (`[+]name ok`). Unlike there, messages of failed checks are
//! always included: during an incident they may be the only information at hand.

use std::fmt;
use std::time::{Duration, SystemTime};

use crate::base::network::PROBE_PATHS;
use crate::base::reporting::rfc3339;
use crate::base::{Reason, SteadyTime};
use crate::cluster::ProcessRoles;
use crate::health::snapshot::{ChannelKind, ChannelSnapshot, Snapshot};
use crate::kafka::NodeId;
use crate::quorum::{
    BrokerStatus, ControllerStatus, ListenerPort, MAX_OBSERVATION_AGE, QuorumState, StopDecision, StopFinding,
};
use crate::reload::LeafStatus;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    Startupz,
    Livez,
    Readyz,
    SafeToStop,
    SafeToRemove,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeCheck {
    pub name: &'static str,
    pub result: CheckResult,
    /// Why it failed, or a remark; may be empty.
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckResult {
    Passed,
    Failed,
    /// There is no recent observation. The probe fails, but the node may be healthy.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeResult {
    /// The name of the probe, such as `readyz`.
    pub probe: &'static str,
    pub checks: Vec<ProbeCheck>,
}

impl Probe {
    pub const ALL: [Self; 5] = [Self::Startupz, Self::Livez, Self::Readyz, Self::SafeToStop, Self::SafeToRemove];

    pub fn path(self) -> &'static str {
        let [startupz, livez, readyz, safe_to_stop, safe_to_remove] = PROBE_PATHS;
        match self {
            Self::Startupz => startupz,
            Self::Livez => livez,
            Self::Readyz => readyz,
            Self::SafeToStop => safe_to_stop,
            Self::SafeToRemove => safe_to_remove,
        }
    }
}

impl ProbeCheck {
    /// A check with the message `failure` if it failed.
    pub fn new(name: &'static str, ok: bool, failure: impl Into<String>) -> Self {
        if ok { Self::ok(name, "") } else { Self::failed(name, failure) }
    }

    pub fn ok(name: &'static str, remark: impl Into<String>) -> Self {
        Self { name, result: CheckResult::Passed, message: remark.into() }
    }

    pub fn failed(name: &'static str, message: impl Into<String>) -> Self {
        Self { name, result: CheckResult::Failed, message: message.into() }
    }

    fn unknown(name: &'static str, reason: Reason, message: impl fmt::Display) -> Self {
        Self { name, result: CheckResult::Unknown, message: reason.with_message(message) }
    }

    pub fn passes(&self) -> bool {
        self.result == CheckResult::Passed
    }
}

impl ProbeResult {
    pub fn passes(&self) -> bool {
        self.failed().next().is_none()
    }

    /// `name: message` for each failed check.
    pub fn failures(&self) -> Vec<String> {
        self.failed().map(|check| format!("{}: {}", check.name, check.message)).collect()
    }

    pub fn failed(&self) -> impl Iterator<Item = &ProbeCheck> {
        self.checks.iter().filter(|check| !check.passes())
    }

    /// `ok`, or one line for each failed check.
    pub fn brief(&self) -> String {
        if self.passes() { "ok\n".to_owned() } else { self.failures().join("\n") + "\n" }
    }

    /// One line for each check, and one for the overall result.
    pub fn verbose(&self) -> String {
        let lines = self.checks.iter().map(|check @ ProbeCheck { name, message, .. }| {
            let (mark, result) = if check.passes() { ('+', "ok") } else { ('-', "failed") };
            let colon = if message.is_empty() { "" } else { ": " };
            format!("[{mark}]{name} {result}{colon}{message}\n")
        });
        let result = if self.passes() { "passed" } else { "failed" };
        lines.chain([format!("{} check {result}\n", self.probe)]).collect()
    }
}

/// `now` is only for the expiry of leaves. The age of the observation is measured against the time of the snapshot.
pub fn readyz(snapshot: &Snapshot, now: SystemTime) -> ProbeResult {
    if let Some(outdated) = outdated_observation(snapshot) {
        return ProbeResult { probe: "readyz", checks: vec![outdated] };
    }

    let awaits_pods = snapshot.awaits_pods();
    let mut checks = Vec::new();
    if snapshot.cannot_observe || !snapshot.ports.is_empty() {
        checks.push(ports(snapshot, awaits_pods));
    }
    // The listeners may reject the handshakes of an agent that the controllers reject.
    if !snapshot.cannot_observe {
        checks.push(listeners(snapshot, awaits_pods, now));
    }

    let rule = readiness_rule(snapshot);
    checks.push(quorum(snapshot, rule != ReadinessRule::Never));
    if let ReadinessRule::NeedsWorking(roles) = rule {
        checks.extend(roles.is_controller().then(|| controller(snapshot)));
        checks.extend(roles.is_broker().then(|| broker(snapshot)));
    }
    ProbeResult { probe: "readyz", checks }
}

/// What a node needs to be ready, beside its listeners.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadinessRule {
    ListenersSuffice,
    NeedsWorking(ProcessRoles),
    Never,
}

fn readiness_rule(snapshot: &Snapshot) -> ReadinessRule {
    let roles = snapshot.node.roles;
    if snapshot.awaits_pods() || snapshot.cannot_observe {
        return ReadinessRule::ListenersSuffice;
    }
    if !roles.is_controller() {
        return ReadinessRule::NeedsWorking(roles);
    }

    let Some(quorum) = &snapshot.quorum else { return ReadinessRule::Never };
    match quorum.state {
        // While the leader changes often, each leader still reports the status of this node.
        QuorumState::Healthy | QuorumState::Degraded | QuorumState::Unstable => ReadinessRule::NeedsWorking(roles),
        // Without a quorum, the broker of a combined node still serves the partitions that it leads.
        QuorumState::Unknown
        | QuorumState::Forming
        | QuorumState::MajorityLost
        | QuorumState::Leaderless
        | QuorumState::Wedged => {
            if roles.is_broker() {
                ReadinessRule::NeedsWorking(ProcessRoles::Broker)
            } else {
                ReadinessRule::Never
            }
        }
    }
}

/// The failed check if the agent's last observation of the quorum is not recent. Both times are from the agent's clock.
pub fn outdated_observation(snapshot: &Snapshot) -> Option<ProbeCheck> {
    let age = excessive_age(snapshot.observed_at?, snapshot.taken_at)?;
    let message = format_args!("the quorum was last observed {age}");
    Some(ProbeCheck::unknown("observation", Reason::ObservationOutdated, message))
}

pub fn startupz(snapshot: &Snapshot) -> ProbeResult {
    let Some(startup) = &snapshot.startup else {
        let message = "the log directories have not been checked yet";
        return ProbeResult {
            probe: "startupz",
            checks: vec![ProbeCheck::unknown("storage", Reason::StorageNotObserved, message)],
        };
    };
    let not_formatted = Reason::LogDirNotFormatted.with_message("a log directory has no meta.properties yet");
    let mut all = vec![ProbeCheck::new("storage", startup.formatted, not_formatted)];
    if let Some(recovery) = startup.recovery {
        let progress = format!("{} of {} logs recovered", recovery.recovered_partitions, recovery.all_partitions);
        all.push(if recovery.recovered_partitions < recovery.all_partitions {
            ProbeCheck::failed("recovery", Reason::LogRecoveryRunning.with_message(progress))
        } else {
            ProbeCheck::ok("recovery", progress)
        });
    }
    let not_applied = Reason::MetadataNotApplied.with_message("Kafka has not reported applied metadata yet");
    all.push(ProbeCheck::new("metadata", startup.metadata_applied, not_applied));
    ProbeResult { probe: "startupz", checks: all }
}

/// Only for the status and the metrics, unless the caller has asked [`StopDecision::permission`] first.
pub fn safe_to_stop(snapshot: &Snapshot, now: SystemTime) -> ProbeResult {
    ProbeResult { probe: "safe-to-stop", checks: stop_checks(snapshot, now, |stop| &stop.blockers) }
}

pub fn safe_to_remove(snapshot: &Snapshot, now: SystemTime) -> ProbeResult {
    // A drain ends after its last move, when its throttle is deleted.
    let is_drain = |reason| matches!(reason, Some(Reason::BrokerDraining | Reason::BrokerDrainBlocked));
    let drain = snapshot.conditions.iter().filter(|one| is_drain(one.reason.known()));
    let drain = drain.map(|one| ProbeCheck::failed("drain", format!("{}: {}", one.reason, one.message)));
    let checks = drain.chain(stop_checks(snapshot, now, |stop| &stop.removal_blockers)).collect();
    ProbeResult { probe: "safe-to-remove", checks }
}

/// Whether another node can be removed, whose own agent does not run. Kafka assigns replicas only to registered brokers.
pub fn other_safe_to_remove(snapshot: &Snapshot, node_id: NodeId, now: SteadyTime) -> ProbeResult {
    let distance = |at| now.duration_since(at).unwrap_or_else(|error| error.duration());
    let check = match &snapshot.members {
        Some(members) if distance(members.observed_at) <= MAX_OBSERVATION_AGE => {
            if members.node_ids.contains(&node_id) {
                ProbeCheck::failed(
                    "members",
                    format!("node {node_id} is in the settings, is registered, or is a voter"),
                )
            } else {
                ProbeCheck::ok("members", "")
            }
        }
        Some(_) | None => {
            ProbeCheck::unknown("members", Reason::StopCheckMissing, "the cluster's members were not observed recently")
        }
    };
    ProbeResult { probe: "safe-to-remove", checks: vec![check] }
}

fn stop_checks(snapshot: &Snapshot, now: SystemTime, blockers: fn(&StopDecision) -> &[StopFinding]) -> Vec<ProbeCheck> {
    let stop = snapshot.stop.as_ref();
    let mut all = vec![match stop.and_then(|stop| stop.observed_at).map(|at| excessive_age(at, now)) {
        None => ProbeCheck::unknown("observation", Reason::StopCheckMissing, "no stop check has run yet"),
        Some(Some(age)) => {
            ProbeCheck::unknown("observation", Reason::StopCheckOutdated, format_args!("the last stop check was {age}"))
        }
        Some(None) => ProbeCheck::ok("observation", ""),
    }];
    for StopFinding { reason, message } in stop.into_iter().flat_map(blockers) {
        all.push(ProbeCheck::failed("stop", format!("{reason}: {message}")));
    }
    all
}

/// The age of an observation for a message, if it is not recent. A small difference in either direction is accepted,
/// because `now` may be from another machine.
fn excessive_age(observed_at: SystemTime, now: SystemTime) -> Option<String> {
    let (distance, direction): (Duration, _) = match now.duration_since(observed_at) {
        Ok(age) => (age, "ago"),
        Err(error) => (error.duration(), "in the future"),
    };
    let most = MAX_OBSERVATION_AGE.as_secs();
    (distance > MAX_OBSERVATION_AGE).then(|| format!("{} s {direction}, expected at most {most} s", distance.as_secs()))
}

/// A broker opens its listeners only when it is unfenced (`BrokerServer`), so they do not count while the node awaits
/// other pods.
fn ports(snapshot: &Snapshot, awaits_pods: bool) -> ProbeCheck {
    if snapshot.ports.is_empty() {
        return ProbeCheck::unknown("ports", Reason::ListenersNotObserved, "no listener has been checked yet");
    }
    let failure = |port: &ListenerPort| {
        Some(Reason::ListenerUnreachable.with_message(format_args!(
            "listener {}: {}",
            port.listener,
            port.error.as_ref()?
        )))
    };
    let needed = snapshot.ports.iter().filter(|port| port.is_for_controllers || !awaits_pods);
    let failures: Vec<String> = needed.filter_map(failure).collect();
    ProbeCheck::new("ports", failures.is_empty(), failures.join("; "))
}

/// Checks every listener with a certificate of this agent. While the node awaits other pods, one working listener is enough,
/// because a broker opens its listeners only when it is unfenced (`BrokerServer`). None is needed if the controller
/// listener has no TLS, and so is not checked.
fn listeners(snapshot: &Snapshot, is_one_enough: bool, now: SystemTime) -> ProbeCheck {
    if snapshot.certificates.is_empty() {
        return ProbeCheck::ok("listeners", "no listener uses a certificate of this agent");
    }
    if snapshot.channels.is_empty() {
        return ProbeCheck::unknown("listeners", Reason::ListenersNotObserved, "no listener has been checked yet");
    }
    let of_kind = |kind| snapshot.channels.iter().filter(move |one| one.kind == kind);
    let checked = of_kind(ChannelKind::Listener).filter(|one| !one.certificate.as_str().is_empty());
    let results: Vec<Option<String>> = checked.map(|one| listener_failure(one, now)).collect();
    let is_one_working = results.contains(&None);
    let controller_has_no_tls = of_kind(ChannelKind::RaftClient).next().is_none();
    let failures: Vec<String> = results.into_iter().flatten().collect();
    let passes = failures.is_empty() || (is_one_enough && (is_one_working || controller_has_no_tls));
    match of_kind(ChannelKind::Unknown).find(|one| listener_failure(one, now).is_some()) {
        Some(unknown) if passes => {
            let message = format_args!(
                "{} is of a kind that this release does not recognize; it may be a listener",
                unknown.name
            );
            ProbeCheck::unknown("listeners", Reason::ListenersNotObserved, message)
        }
        _ => ProbeCheck::new("listeners", passes, failures.join("; ")),
    }
}

/// Why a listener does not present a leaf that is valid now; `None` if it does.
fn listener_failure(channel: &ChannelSnapshot, now: SystemTime) -> Option<String> {
    let name = &channel.name;
    let Some(leaf) = channel.leaf.filter(|_| channel.status == LeafStatus::Served) else {
        return Some(
            Reason::ListenerNotVerified
                .with_message(format_args!("{name} has presented no certificate since Kafka started")),
        );
    };
    let presents = format!("{name} presents certificate {}", leaf.fingerprint.short());
    match leaf.not_after {
        None => Some(Reason::LeafExpiryUnknown.with_message(format_args!("{presents}, whose expiry date is unknown"))),
        Some(end) => (end <= now).then(|| {
            Reason::LeafExpired.with_message(format_args!("{presents}, which expired at {:.0}", rfc3339(end)))
        }),
    }
}

fn quorum(snapshot: &Snapshot, is_acceptable: bool) -> ProbeCheck {
    let result = match snapshot.quorum.as_ref().map(|quorum| quorum.state) {
        _ if is_acceptable => CheckResult::Passed,
        None | Some(QuorumState::Unknown) => CheckResult::Unknown,
        Some(_) => CheckResult::Failed,
    };
    let message = match &snapshot.quorum {
        None => Reason::QuorumNotObserved.with_message("the quorum has not been observed yet"),
        Some(quorum) if quorum.state == QuorumState::Healthy => String::new(),
        Some(quorum) => format!("{}: {}", quorum.state, quorum.message),
    };
    ProbeCheck { name: "quorum", result, message }
}

fn controller(snapshot: &Snapshot) -> ProbeCheck {
    let Some(member) = &snapshot.controller else {
        let message = "no leader has reported the status of this node yet";
        return ProbeCheck::unknown("controller", Reason::ControllerNotObserved, message);
    };
    let ok = match member.status {
        ControllerStatus::Leader | ControllerStatus::CaughtUp | ControllerStatus::Observer => true,
        ControllerStatus::Unknown => {
            let message = format!("{}: {}", member.status, member.message);
            return ProbeCheck { name: "controller", result: CheckResult::Unknown, message };
        }
        ControllerStatus::Behind
        | ControllerStatus::Silent
        | ControllerStatus::Wedged
        | ControllerStatus::NotAVoter
        | ControllerStatus::LostIdentity
        | ControllerStatus::Unseen => false,
    };
    ProbeCheck::new("controller", ok, format!("{}: {}", member.status, member.message))
}

/// A broker with outdated metadata passes with a remark, because it can still serve its clients.
fn broker(snapshot: &Snapshot) -> ProbeCheck {
    let Some(broker) = &snapshot.broker else {
        return ProbeCheck::unknown("broker", Reason::BrokerNotObserved, "this broker has not been observed yet");
    };
    let message = || format!("{}: {}", broker.status, broker.message);
    match broker.status {
        BrokerStatus::Unfenced => ProbeCheck::ok("broker", ""),
        BrokerStatus::Stale => ProbeCheck::ok("broker", message()),
        BrokerStatus::Unknown => ProbeCheck { name: "broker", result: CheckResult::Unknown, message: message() },
        BrokerStatus::Starting | BrokerStatus::Fenced | BrokerStatus::Frozen => ProbeCheck::failed("broker", message()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NamedEnum;
    use crate::base::reporting::BoundedText;
    use crate::cluster::ProcessRoles;
    use crate::health::testing::{at, full_snapshot};
    use crate::quorum::{LogRecovery, QuorumEvaluation, StartupProgress};

    const HEALTHY: (ControllerStatus, BrokerStatus) = (ControllerStatus::CaughtUp, BrokerStatus::Unfenced);

    /// A snapshot with these roles and statuses.
    fn node(
        roles: ProcessRoles,
        state: Option<QuorumState>,
        (member, broker): (ControllerStatus, BrokerStatus),
    ) -> Snapshot {
        let mut snapshot = full_snapshot();
        snapshot.node.roles = roles;
        snapshot.quorum = snapshot.quorum.and_then(|quorum| Some(QuorumEvaluation { state: state?, ..quorum }));
        snapshot.controller.as_mut().unwrap().status = member;
        snapshot.broker.as_mut().unwrap().status = broker;
        snapshot
    }

    /// The names of the failed checks.
    fn failed(checks: &ProbeResult) -> String {
        let failed: Vec<_> = checks.checks.iter().filter(|one| !one.passes()).map(|one| one.name).collect();
        assert_eq!(checks.passes(), failed.is_empty());
        failed.join(" ")
    }

    const ROLES: [ProcessRoles; 3] = [ProcessRoles::Controller, ProcessRoles::Broker, ProcessRoles::Combined];

    #[test]
    fn readiness_follows_the_table() {
        let starting = (ControllerStatus::Unknown, BrokerStatus::Starting);
        let leads = (ControllerStatus::Leader, BrokerStatus::Unfenced);
        let behind = (ControllerStatus::Behind, BrokerStatus::Unfenced);
        let unknown = (ControllerStatus::Unknown, BrokerStatus::Unfenced);
        let stale = (ControllerStatus::CaughtUp, BrokerStatus::Stale);
        let fenced = (ControllerStatus::CaughtUp, BrokerStatus::Fenced);
        for (state, status, want) in [
            // The quorum, the status of this node; the failed checks on a controller, a broker and a combined node.
            (None, HEALTHY, ["quorum", "", "quorum"]),
            (None, starting, ["quorum", "broker", "quorum"]),
            (Some(QuorumState::Forming), starting, ["quorum", "broker", "broker"]),
            (Some(QuorumState::Healthy), HEALTHY, ["", "", ""]),
            (Some(QuorumState::Healthy), leads, ["", "", ""]),
            (Some(QuorumState::Healthy), behind, ["controller", "", "controller"]),
            (Some(QuorumState::Healthy), fenced, ["", "broker", "broker"]),
            (Some(QuorumState::Healthy), stale, ["", "", ""]),
            (Some(QuorumState::Healthy), starting, ["controller", "broker", "controller broker"]),
            (Some(QuorumState::Degraded), HEALTHY, ["", "", ""]),
            (Some(QuorumState::Degraded), behind, ["controller", "", "controller"]),
            (Some(QuorumState::Unstable), HEALTHY, ["", "", ""]),
            (Some(QuorumState::MajorityLost), unknown, ["quorum", "", ""]),
            (Some(QuorumState::MajorityLost), leads, ["quorum", "", ""]),
            (Some(QuorumState::MajorityLost), fenced, ["quorum", "broker", "broker"]),
            (Some(QuorumState::Leaderless), unknown, ["quorum", "", ""]),
            (Some(QuorumState::Leaderless), starting, ["quorum", "broker", "broker"]),
            (Some(QuorumState::Wedged), leads, ["quorum", "", ""]),
            (Some(QuorumState::Wedged), stale, ["quorum", "", ""]),
            (Some(QuorumState::Unknown), unknown, ["quorum", "", ""]),
        ] {
            for (roles, want) in ROLES.into_iter().zip(want) {
                let snapshot = node(roles, state, status);
                assert_eq!(failed(&readyz(&snapshot, at(60))), want, "{state:?} {status:?} {roles}");
            }
        }
    }

    #[test]
    fn controller_is_ready_if_other_pods_wait_for_it() {
        for state in [QuorumState::Forming, QuorumState::MajorityLost, QuorumState::Leaderless, QuorumState::Unknown] {
            for (roles, want) in ROLES.into_iter().zip(["", "broker", ""]) {
                let mut snapshot = node(roles, Some(state), (ControllerStatus::Unknown, BrokerStatus::Starting));
                snapshot.quorum.as_mut().unwrap().awaits_pods = true;
                assert_eq!(failed(&readyz(&snapshot, at(60))), want, "{state} {roles}");
            }
        }
    }

    #[test]
    fn controller_is_ready_if_it_follows_as_configured() {
        for status in ControllerStatus::ALL {
            let ready =
                matches!(status, ControllerStatus::Leader | ControllerStatus::CaughtUp | ControllerStatus::Observer);
            let snapshot = node(ProcessRoles::Controller, Some(QuorumState::Healthy), (*status, BrokerStatus::Unknown));
            let want = if ready { "" } else { "controller" };
            assert_eq!(failed(&readyz(&snapshot, at(60))), want, "{status}");
        }
    }

    #[test]
    fn other_nodes_do_not_affect_readiness() {
        for roles in ROLES {
            let mut snapshot = node(roles, Some(QuorumState::Degraded), HEALTHY);
            snapshot.quorum.as_mut().unwrap().voters.clear();
            snapshot.conditions.clear();
            let without_voters = failed(&readyz(&snapshot, at(60)));
            let with_voters = failed(&readyz(&node(roles, Some(QuorumState::Degraded), HEALTHY), at(60)));
            assert_eq!((without_voters.as_str(), with_voters.as_str()), ("", ""), "{roles}");
        }
    }

    #[test]
    fn listener_must_present_a_valid_leaf() {
        let check = |snapshot: &Snapshot, seconds, want: &str| {
            let checks = readyz(snapshot, at(seconds));
            assert_eq!(checks.checks[0].name, "listeners");
            let message = if checks.checks[0].passes() { "" } else { &checks.checks[0].message };
            assert_eq!(message, want);
        };
        let served = node(ProcessRoles::Combined, Some(QuorumState::Healthy), HEALTHY);
        check(&served, 119, "");
        let expired =
            "LeafExpired: listener CLIENT presents certificate 9f91161f, which expired at 2027-01-15T08:02:00Z";
        check(&served, 120, expired);

        let mut two = served.clone();
        let mut controller = two.channels[0].clone();
        controller.name = BoundedText::new("listener CONTROLLER");
        two.channels.insert(1, controller);
        two.channels[0].status = LeafStatus::Unknown;
        let unseen = "ListenerNotVerified: listener CLIENT has presented no certificate since Kafka started";
        check(&two, 60, unseen);
        // A broker opens its listeners only when it is unfenced, which requires a quorum.
        two.quorum.as_mut().unwrap().awaits_pods = true;
        check(&two, 60, "");
        two.channels[1].status = LeafStatus::Unknown;
        check(
            &two,
            60,
            &format!(
                "{unseen}; ListenerNotVerified: listener CONTROLLER has presented no certificate since Kafka started"
            ),
        );
        // The controllers use no TLS, so their listener is not checked.
        two.channels.retain(|one| one.kind == ChannelKind::Listener);
        check(&two, 60, "");

        let mut not_owned = served.clone();
        not_owned.channels[0].status = LeafStatus::Unknown;
        not_owned.channels[0].certificate = BoundedText::default();
        check(&not_owned, 60, "");
        let mut just_started = served.clone();
        just_started.channels.clear();
        check(&just_started, 60, "ListenersNotObserved: no listener has been checked yet");
        just_started.certificates.clear();
        check(&just_started, 60, "");
        let mut undated = served;
        undated.channels[0].leaf.as_mut().unwrap().not_after = None;
        check(
            &undated,
            60,
            "LeafExpiryUnknown: listener CLIENT presents certificate 9f91161f, whose expiry date is unknown",
        );
    }

    #[test]
    fn ready_node_still_reports_the_quorum_state() {
        let snapshot = node(ProcessRoles::Combined, Some(QuorumState::Leaderless), HEALTHY);
        let got = readyz(&snapshot, at(60)).verbose();
        let want = "[+]listeners ok\n[+]quorum ok: Leaderless: 2 of 3 voters follow leader 1 in epoch 7; voter 2 has not \
                    fetched for 41 s\n[+]broker ok\nreadyz check passed\n";
        assert_eq!(got, want);
        let snapshot =
            node(ProcessRoles::Controller, Some(QuorumState::Healthy), (ControllerStatus::Behind, HEALTHY.1));
        assert_eq!(readyz(&snapshot, at(60)).brief(), "controller: Behind: voter 0 has all records of leader 1\n");
    }

    #[test]
    fn new_agent_fails_its_probes() {
        let full = full_snapshot();
        for roles in ROLES {
            let mut snapshot = Snapshot::new(full.node.clone(), full.agent.clone());
            snapshot.node.roles = roles;
            snapshot.certificates.clone_from(&full.certificates);
            assert!(!readyz(&snapshot, at(0)).passes(), "{roles}");
            assert_eq!(failed(&startupz(&snapshot)), "storage");
            assert_eq!(failed(&safe_to_stop(&snapshot, at(0))), "observation");
        }
    }

    #[test]
    fn startup_probe_shows_the_progress() {
        let mut snapshot = full_snapshot();
        for (formatted, metadata_applied, recovery, want) in [
            (true, true, None, ""),
            (true, true, Some((12, 12)), ""),
            (false, false, None, "LogDirNotFormatted: a log directory has no meta.properties yet|MetadataNotApplied"),
            (true, false, Some((3, 12)), "LogRecoveryRunning: 3 of 12 logs recovered|MetadataNotApplied"),
            (true, false, Some((12, 12)), "MetadataNotApplied: Kafka has not reported applied metadata yet"),
        ] {
            let recovery = recovery.map(|(done, all)| LogRecovery { recovered_partitions: done, all_partitions: all });
            snapshot.startup = Some(StartupProgress { formatted, metadata_applied, recovery });
            let checks = startupz(&snapshot);
            let messages: Vec<_> = checks.checks.iter().filter(|one| !one.passes()).map(|one| &one.message).collect();
            let want: Vec<_> = want.split_terminator('|').collect();
            assert_eq!(messages.len(), want.len(), "{messages:?}");
            assert!(messages.iter().zip(&want).all(|(message, want)| message.starts_with(want)), "{messages:?}");
        }
    }

    #[test]
    fn stop_is_safe_without_blockers_and_recently_checked() {
        // In the fixture, the last stop check was at 59 s.
        let mut snapshot = full_snapshot();
        assert_eq!(
            safe_to_stop(&snapshot, at(60)).brief(),
            "stop: QuorumMajorityAtRisk: without this node 1 of 3 voters follows; want 2\n"
        );
        snapshot.stop.as_mut().unwrap().blockers.clear();
        for (seconds, want) in [(60, ""), (89, ""), (90, "observation"), (29, ""), (28, "observation")] {
            assert_eq!(failed(&safe_to_stop(&snapshot, at(seconds))), want, "{seconds}");
        }
    }

    fn check(all: Vec<ProbeCheck>, brief: &str, verbose: &str) {
        let checks = ProbeResult { probe: "readyz", checks: all };
        assert_eq!((checks.brief().as_str(), checks.verbose().as_str()), (brief, verbose));
    }

    #[test]
    fn output_has_the_format_of_kubernetes() {
        check(vec![], "ok\n", "readyz check passed\n");
        check(
            vec![
                ProbeCheck::ok("listeners", ""),
                ProbeCheck::ok("quorum", "Wedged: the high watermark does not advance"),
            ],
            "ok\n",
            "[+]listeners ok\n[+]quorum ok: Wedged: the high watermark does not advance\nreadyz check passed\n",
        );
        check(
            vec![ProbeCheck::ok("listeners", ""), ProbeCheck::failed("controller", "Behind: 7 records behind")],
            "controller: Behind: 7 records behind\n",
            "[+]listeners ok\n[-]controller failed: Behind: 7 records behind\nreadyz check failed\n",
        );
    }

    #[test]
    fn other_node_is_safe_to_remove_only_if_it_is_no_member() {
        let mut snapshot = full_snapshot();
        let observed_at = SteadyTime::from(snapshot.taken_at);
        let is_safe = |snapshot: &Snapshot, node_id: &str, age| {
            other_safe_to_remove(snapshot, node_id.parse().unwrap(), observed_at + Duration::from_secs(age)).passes()
        };
        assert!(!is_safe(&snapshot, "4", 0));
        let node_ids = std::sync::Arc::new(["3".parse().unwrap()].into());
        snapshot.members = Some(crate::health::ClusterMembers { observed_at, node_ids });
        assert_eq!(
            [is_safe(&snapshot, "4", 30), is_safe(&snapshot, "4", 31), is_safe(&snapshot, "3", 0)],
            [true, false, false]
        );
    }
}
