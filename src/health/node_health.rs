//! The overall health of a node, as `kraftlet status` and the pages show it.

use std::cmp::Ordering;
use std::time::SystemTime;

use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, compare_with_own_release, named_enum};
use crate::health::probe;
use crate::health::probe::CheckResult;
use crate::health::snapshot::Snapshot;
use crate::kafka::NodeId;
use crate::quorum::{BrokerStatus, QuorumState, ResponseTimes};

/// The health of several nodes is the greatest of theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeHealth {
    Healthy,
    /// A condition will affect the service at a later date, and can be resolved until then.
    HealthyWithWarnings,
    /// Nothing is known to fail, but an observation is missing or outdated.
    Unknown,
    /// A condition affects the service, a leaf has expired, or the node is not ready, for example because Kafka is
    /// down.
    Unhealthy,
}

named_enum!(NodeHealth: Healthy = "healthy", HealthyWithWarnings = "healthyWithWarnings", Unknown = "unknown",
    Unhealthy = "notHealthy");

/// The conditions with which a new pod would not start, or would accept revoked certificates.
pub const START_REFUSALS: [Reason; 7] = [
    Reason::SettingsRefused,
    Reason::RevocationsNotStored,
    Reason::RecoveryRecordMissing,
    Reason::RecoveryRecordInvalid,
    Reason::MountedCertificateRefused,
    Reason::CrlInvalid,
    Reason::RevocationListInvalid,
];

/// Those that a new template of the pod does not end. It can only mount other files.
pub const LASTING_START_REFUSALS: [Reason; 3] =
    [Reason::SettingsRefused, Reason::RevocationsNotStored, Reason::RecoveryRecordMissing];

/// See [`is_refusal_of_newer_key`].
pub(super) const UNKNOWN_KEY: &str = "unknown key";

/// Whether the agent refuses the settings for a key that may be newer than its release. The agent of the next pod decides
/// about that key, and the webhook has its parser. Released agents report this cause only in their message.
pub fn is_refusal_of_newer_key(agent_version: &str, message: &str) -> bool {
    compare_with_own_release(agent_version) == Some(Ordering::Less) && names_unknown_key(message)
}

pub(super) fn names_unknown_key(message: &str) -> bool {
    message.contains(UNKNOWN_KEY)
}

impl NodeHealth {
    pub fn is_healthy(self) -> bool {
        self <= Self::HealthyWithWarnings
    }

    /// The reason of a command's error, for a health that is not good.
    pub fn error_reason(self) -> Reason {
        if self == Self::Unhealthy { Reason::HealthCheckFailed } else { Reason::HealthUnknown }
    }
}

impl Snapshot {
    pub fn leader(&self) -> Option<NodeId> {
        self.quorum.as_ref()?.leader
    }

    pub fn is_serving_broker(&self) -> bool {
        self.broker.as_ref().is_some_and(|broker| broker.status == BrokerStatus::Unfenced)
    }

    /// The conditions for which `init` would refuse to start a new pod of this node.
    pub fn start_refusals(&self) -> impl Iterator<Item = &HealthCondition> {
        self.conditions.iter().filter(|condition| START_REFUSALS.iter().any(|reason| condition.reason == *reason))
    }

    /// Zero if the node has no broker that has responded.
    pub fn response_times(&self) -> ResponseTimes {
        self.broker.as_ref().and_then(|broker| broker.response_times).unwrap_or_default()
    }

    /// Why the broker serves no new clients on a listener.
    pub fn silent_listener(&self) -> Option<&BoundedText> {
        let found = self
            .conditions
            .iter()
            .find(|one| one.reason == Reason::ListenerNotResponding && one.affects_service(self.taken_at));
        found.map(|condition| &condition.message)
    }

    pub fn health(&self, now: SystemTime) -> NodeHealth {
        self.health_and_causes(now).0
    }

    /// The causes are empty for a healthy node. One with an expired leaf is unhealthy even if it has no condition.
    pub fn health_and_causes(&self, now: SystemTime) -> (NodeHealth, Vec<String>) {
        let is_expired = |not_after: Option<SystemTime>| not_after.is_some_and(|at| at <= now);
        // `now` may be from a machine whose clock is behind that of the pod.
        let due = self.conditions.iter().filter(|one| one.affects_service(now.max(self.taken_at)));
        let (unobservable, conditions): (Vec<_>, Vec<_>) =
            due.partition(|one| one.reason == Reason::QuorumNotObservable);
        let channels = self.channels.iter().filter(|one| is_expired(one.leaf.and_then(|leaf| leaf.not_after)));
        let installed =
            self.certificates.iter().filter(|one| is_expired(one.installed.as_ref().map(|leaf| leaf.not_after)));
        let mut causes: Vec<String> = conditions.iter().map(|one| one.reason.to_string()).collect();
        causes.extend(channels.map(|one| format!("{} uses an expired certificate", one.name)));
        causes.extend(installed.map(|one| format!("certificate {} has expired", one.name)));
        let ready = probe::readyz(self, now);
        if !causes.is_empty() {
            (NodeHealth::Unhealthy, causes)
        } else if ready.checks.iter().any(|check| check.result == CheckResult::Failed) {
            (NodeHealth::Unhealthy, ready.failures())
        } else if !ready.passes() {
            (NodeHealth::Unknown, ready.failures())
        } else if let Some(condition) = unobservable.first() {
            (NodeHealth::Unknown, vec![format!("{}: {}", condition.reason, condition.message)])
        } else if self.awaits_pods() {
            (NodeHealth::Unhealthy, vec!["the quorum has no leader, and is waiting for other pods".to_owned()])
        } else if self
            .quorum
            .as_ref()
            .is_none_or(|quorum| matches!(quorum.state, QuorumState::Unknown | QuorumState::Forming))
        {
            // A broker is ready without a quorum.
            (NodeHealth::Unknown, vec!["the state of the quorum is not known yet".to_owned()])
        } else if self.conditions.is_empty() {
            (NodeHealth::Healthy, causes)
        } else {
            (NodeHealth::HealthyWithWarnings, causes)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::ProcessRoles;
    use crate::health::testing::{at, full_snapshot};
    use crate::quorum::BrokerStatus;
    use crate::reload::LeafStatus;

    #[test]
    fn condition_is_due_by_the_clock_of_its_pod() {
        let mut snapshot = full_snapshot();
        snapshot.conditions[0].deadline = snapshot.taken_at;
        assert_eq!(snapshot.health(at(0)), NodeHealth::Unhealthy);
    }

    #[test]
    fn node_is_unhealthy_only_after_the_deadline() {
        let mut quiet = full_snapshot();
        quiet.conditions.clear();
        let mut without_leaves = quiet.clone();
        without_leaves.certificates.clear();
        without_leaves.channels.clear();
        // The condition has its deadline at 110, when the raft client's leaf expires. The installed leaf expires at
        // 120.
        let mut kafka_down = quiet.clone();
        kafka_down.broker.as_mut().unwrap().status = BrokerStatus::Starting;
        for (snapshot, seconds, want) in [
            (full_snapshot(), 60, NodeHealth::HealthyWithWarnings),
            (full_snapshot(), 110, NodeHealth::Unhealthy),
            (quiet.clone(), 60, NodeHealth::Healthy),
            (quiet, 110, NodeHealth::Unhealthy),
            (kafka_down, 60, NodeHealth::Unhealthy),
            (without_leaves, 130, NodeHealth::Healthy),
        ] {
            assert_eq!(snapshot.health(at(seconds)), want, "{seconds}");
        }
    }

    #[test]
    fn missing_or_old_observations_give_no_good_verdict() {
        use NodeHealth::{Healthy, Unhealthy, Unknown};
        // The health of a controller, a broker and a combined node, and which probes of the combined node pass.
        let check = |what: &str, change: fn(&mut Snapshot), want: [NodeHealth; 3], want_passed: &str| {
            let mut snapshot = full_snapshot();
            snapshot.conditions.clear();
            snapshot.stop.as_mut().unwrap().blockers.clear();
            change(&mut snapshot);
            let now = snapshot.taken_at;
            let health = [ProcessRoles::Controller, ProcessRoles::Broker, ProcessRoles::Combined].map(|roles| {
                snapshot.node.roles = roles;
                snapshot.health(now)
            });
            let probes =
                [probe::readyz(&snapshot, now), probe::startupz(&snapshot), probe::safe_to_stop(&snapshot, now)];
            let passed: Vec<&str> = probes.iter().filter(|one| one.passes()).map(|one| one.probe).collect();
            assert_eq!((health, passed.join(" ").as_str()), (want, want_passed), "{what}");
        };
        check("everything", |_| {}, [Healthy; 3], "readyz startupz safe-to-stop");
        let nothing = |one: &mut Snapshot| {
            *one = Snapshot {
                certificates: one.certificates.clone(),
                ..Snapshot::new(one.node.clone(), one.agent.clone())
            };
        };
        check("nothing", nothing, [Unknown; 3], "");
        check("31 s old", |one| one.taken_at = at(90), [Unknown; 3], "startupz");
        check("no listeners", |one| one.channels.clear(), [Unknown; 3], "startupz safe-to-stop");
        check("no quorum", |one| one.quorum = None, [Unknown; 3], "startupz safe-to-stop");
        let no_leader = |one: &mut Snapshot| one.quorum.as_mut().unwrap().state = QuorumState::Unknown;
        check("no leader yet", no_leader, [Unknown; 3], "readyz startupz safe-to-stop");
        check("no broker", |one| one.broker = None, [Healthy, Unknown, Unknown], "startupz safe-to-stop");
        check("no controller", |one| one.controller = None, [Unknown, Healthy, Unknown], "startupz safe-to-stop");
        let down = |one: &mut Snapshot| (one.quorum, one.channels[0].status) = (None, LeafStatus::Unknown);
        check("no quorum, and a listener is down", down, [Unhealthy; 3], "startupz safe-to-stop");
    }
}
