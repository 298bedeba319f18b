//! What the report of a pod's agent means for the stop of that pod.

use crate::base::{Reason, SteadyTime};
use crate::health::{LASTING_START_REFUSALS, START_REFUSALS, StopReport, is_refusal_of_newer_key};
use crate::kafka::NodeId;
use crate::quorum::{MAX_OBSERVATION_AGE, StopFinding};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AgentVerdict {
    Safe {
        observed_at: SteadyTime,
        may_stop_with: Vec<NodeId>,
        notes: Vec<StopFinding>,
    },
    /// `cause` has the partitions or voters that need the node.
    Needed {
        cause: String,
        has_partitions: bool,
    },
    /// Its restart could erase the last copy of lost metadata.
    NeededAfterLoss(String),
    /// With a cause that ends by itself.
    Delayed(String),
    /// With the cause.
    Unknown(String),
    /// The agent does not respond, and Kubernetes has lost its machine.
    MachineLost,
}

/// The blockers of an agent that cannot observe its cluster, such as an attached one without a login.
const NOT_OBSERVED: &[Reason] = &[
    Reason::QuorumNotObserved,
    Reason::QuorumNotObservable,
    Reason::QuorumUnknown,
    Reason::IsrNotObserved,
    Reason::PeerStatusUnknown,
];

const OF_PARTITIONS: &[Reason] = &[
    Reason::OtherReplicasNotInSync,
    Reason::PartitionsAtMinIsr,
    Reason::PartitionsUnderMinIsr,
    Reason::ReplicasNotMoved,
];

/// The notes about an outage that no wait avoids, because there are too few replicas or voters, or that cannot be ruled out.
const OUTAGES: &[Reason] = &[
    Reason::PartitionsNotReplicated,
    Reason::ReplicationFactorTooLow,
    Reason::QuorumNotRedundant,
    Reason::IsrNotObserved,
];

impl AgentVerdict {
    /// `queried_at` is the time of the request.
    pub(crate) fn of(report: StopReport, queried_at: SteadyTime) -> Self {
        let message = format!("its agent reports {}", report.message);
        let Some((observed_at, stop)) = report.stop.and_then(|stop| Some((stop.observed_at?, stop))) else {
            return Self::Unknown(message);
        };
        if stop.is_only_delayed() {
            return Self::Delayed(message);
        }
        if stop.reports_loss() {
            return Self::NeededAfterLoss(message);
        }
        if !report.safe {
            let is_unknown = stop.blockers.iter().all(|blocker| has_reason(blocker, NOT_OBSERVED));
            let has_partitions = stop.blockers.iter().any(|blocker| has_reason(blocker, OF_PARTITIONS));
            return if is_unknown { Self::Unknown(message) } else { Self::Needed { cause: message, has_partitions } };
        }
        // Both times are from the agent's clock. Without the second, the observation has the greatest age.
        let age = report.at.and_then(|at| at.duration_since(observed_at).ok());
        let age = age.unwrap_or(MAX_OBSERVATION_AGE).min(MAX_OBSERVATION_AGE);
        Self::Safe { observed_at: queried_at - age, may_stop_with: stop.may_stop_with, notes: stop.notes }
    }

    pub(crate) fn notes(&self) -> &[StopFinding] {
        match self {
            Self::Safe { notes, .. } => notes,
            Self::Needed { .. }
            | Self::NeededAfterLoss(_)
            | Self::Delayed(_)
            | Self::Unknown(_)
            | Self::MachineLost => &[],
        }
    }

    /// Why `init` would not start the next pod. A new template may mount other certificates.
    pub(crate) fn start_refusal(&self, has_new_template: bool, agent_version: &str) -> Option<&str> {
        let reasons: &[Reason] = if has_new_template { &LASTING_START_REFUSALS } else { &START_REFUSALS };
        let mut refusals = self.notes().iter().filter(|note| has_reason(note, reasons));
        refusals.find(|note| !is_refusal_of_newer_key(agent_version, &note.message)).map(|note| note.message.as_str())
    }
}

/// A warning for each of the `notes` of a stop that clients will notice.
pub fn outage_warnings(notes: &[StopFinding]) -> Vec<String> {
    let outages = notes.iter().filter(|note| has_reason(note, OUTAGES));
    outages.map(|note| format!("{}: {}", note.reason, note.message)).collect()
}

fn has_reason(finding: &StopFinding, reasons: &[Reason]) -> bool {
    reasons.iter().any(|reason| finding.reason == *reason)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::reporting::rfc3339;
    use crate::health::parse_stop_report;
    use crate::health::testing::{at, steady_at};

    const QUERIED: u64 = 1000;

    fn time(second: u64) -> Value {
        json!(rfc3339(at(second)).to_string())
    }

    fn verdict(report: &Value) -> AgentVerdict {
        AgentVerdict::of(parse_stop_report(report.to_string().as_bytes()).unwrap(), steady_at(QUERIED))
    }

    fn safe(age_s: u64) -> AgentVerdict {
        AgentVerdict::Safe { observed_at: steady_at(QUERIED - age_s), may_stop_with: Vec::new(), notes: Vec::new() }
    }

    #[test]
    fn report_without_an_observation_is_unknown() {
        let stop = |reasons: &[&str], observed_at: Value| {
            let blockers: Value = reasons.iter().map(|reason| json!({"reason": reason, "message": ""})).collect();
            json!({"blockers": blockers, "observedAt": observed_at})
        };
        let needed = AgentVerdict::Needed { cause: "its agent reports why".to_owned(), has_partitions: true };
        let unknown = AgentVerdict::Unknown("its agent reports why".to_owned());
        for (is_safe, stop, want) in [
            (false, stop(&["PartitionsAtMinIsr"], time(0)), &needed),
            (false, stop(&["PartitionsAtMinIsr", "QuorumNotObservable"], time(0)), &needed),
            (false, stop(&["QuorumNotObservable"], time(0)), &unknown),
            (false, stop(&["PartitionsAtMinIsr"], Value::Null), &unknown),
            (true, stop(&[], Value::Null), &unknown),
            (false, Value::Null, &unknown),
            (true, Value::Null, &unknown),
        ] {
            assert_eq!(verdict(&json!({"safe": is_safe, "message": "why", "stop": stop})), *want, "{stop}");
        }
    }

    #[test]
    fn age_of_an_observation_is_from_one_clock() {
        for (observed, responded, want_age_s) in [(5000, 5003, 3), (10, 13, 3), (5000, 13, 30), (10, 5003, 30)] {
            let stop = json!({"blockers": [], "observedAt": time(observed)});
            let report = json!({"safe": true, "message": "", "at": time(responded), "stop": stop});
            assert_eq!(verdict(&report), safe(want_age_s), "{observed} {responded}");
        }
        let without_time = json!({"safe": true, "message": "", "stop": {"blockers": [], "observedAt": time(QUERIED)}});
        assert_eq!(verdict(&without_time), safe(30));
    }
}
