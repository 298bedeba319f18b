//! Checks the controller quorum and each node's part in it, with the evaluations of [`crate::quorum`]. It also
//! decides when enough was observed.
//!
//! One observation shows the leader. Whether records are committed shows only when the high watermark advances, so
//! the doctor observes until it does. Without a leader it observes for as long as an election may take, unless too
//! few controllers run to elect one. A healthy quorum takes two observations.
//!
//! The doctor has fewer observations than an agent. If this node cannot query a controller, that
//! controller may be the leader, and the others may follow it.

use std::time::Duration;

use crate::base::reporting::ReasonText;
use crate::base::{NamedEnum, Reason, SteadyTime};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::quorum::{
    ControllerEvaluation, ControllerStatus, ListenerState, QuorumEvaluator, QuorumState, RejectingController,
    describe_voter, majority,
};

/// Whether a further observation would add nothing. `first` is the high watermark of the first response, `elapsed` the
/// time since the first observation.
pub(crate) fn is_observation_complete(observer: &QuorumEvaluator, first: Option<i64>, elapsed: Duration) -> bool {
    let QuorumEvaluator { config, history, .. } = observer;
    let Some(quorum) = &observer.quorum else { return true };
    if let Some(since) = history.leaderless_since {
        return is_majority_down(observer) || history.timeline.age(since) >= config.election_grace();
    }
    let has_advanced = quorum.high_watermark.is_some() && quorum.high_watermark != first;
    let is_idle = config.no_op_interval.is_none() && quorum.high_watermark.is_some();
    let has_failed = matches!(quorum.state, QuorumState::Unstable | QuorumState::Wedged);
    has_failed || has_advanced || is_idle || elapsed > config.wedged_after()
}

/// The state of the quorum that a finding or an agent's condition reports; `None` if it is about something else.
pub(crate) fn reported_state(reason: &ReasonText) -> Option<QuorumState> {
    QuorumState::ALL.iter().copied().find(|state| *reason == state.reason())
}

/// The finding about the quorum; `None` if it is healthy.
pub(crate) fn evaluate(observer: &QuorumEvaluator) -> Option<DoctorFinding> {
    let QuorumEvaluator { config, history, .. } = observer;
    let quorum = observer.quorum.as_ref()?;
    let reachability = &history.reachability;
    // Without `publishNotReadyAddresses`, a controller that is not ready has no DNS name, but may lead.
    let may_lead = [ListenerState::Open, ListenerState::NoDnsName, ListenerState::Unknown];
    let is_leader_hidden = may_lead.into_iter().any(|state| reachability.count(state) > 0);
    // Regardless of the state at the first observation.
    let is_lost = quorum.state != QuorumState::Forming && is_majority_down(observer);
    let state = if is_lost { QuorumState::MajorityLost } else { quorum.state };
    let (severity, reported) = match state {
        // The leader was lost during the observation, which may end before the election does.
        QuorumState::Healthy if history.leaderless_since.is_some() => (DoctorSeverity::Unknown, QuorumState::Unknown),
        QuorumState::Healthy => return None,
        QuorumState::Leaderless if is_leader_hidden => (DoctorSeverity::Unknown, QuorumState::Unknown),
        QuorumState::Unknown => (DoctorSeverity::Unknown, state),
        QuorumState::Forming | QuorumState::Degraded | QuorumState::Unstable => (DoctorSeverity::Critical, state),
        QuorumState::MajorityLost | QuorumState::Leaderless | QuorumState::Wedged => (DoctorSeverity::Outage, state),
    };
    let voters = history.voter_count(config);
    let counts = format!("of {voters} voters, {}, and {} are needed", reachability.message(), majority(voters));
    let cause = if is_lost {
        format!("too few controllers are running to elect a leader: {counts}")
    } else if state == QuorumState::Leaderless && is_leader_hidden {
        format!(
            "the responding controllers are followers; a controller that this node cannot query may be the leader: \
             {counts}"
        )
    } else {
        quorum.message.clone()
    };
    let found = CheckedObject::new(DoctorArea::Quorum, "controller quorum").finding(severity, reported.reason(), cause);
    Some(found.with_evidence_lines(quorum.voters.iter().map(describe_voter)).with_next(NextCommand::Status))
}

/// Whether there is no leader, and too few controllers run to elect one.
fn is_majority_down(observer: &QuorumEvaluator) -> bool {
    let history = &observer.history;
    let voters = history.voter_count(&observer.config);
    let running = voters.saturating_sub(history.reachability.count(ListenerState::Closed));
    history.current_report().is_none() && voters > 0 && running < majority(voters)
}

/// The finding about one controller, as the leader reports it; `None` if its state is good or unknown.
pub(crate) fn evaluate_controller(pod: &str, member: &ControllerEvaluation<SteadyTime>) -> Option<DoctorFinding> {
    let reason = member.status.reason()?;
    let severity =
        if member.status == ControllerStatus::Behind { DoctorSeverity::Warning } else { DoctorSeverity::Critical };
    let controller = CheckedObject::of_pod(DoctorArea::Quorum, pod, "controller");
    Some(controller.finding(severity, reason, &member.message).with_next(NextCommand::Describe))
}

/// The finding about a controller that rejects queries of `pod`. If a leader responds, this is only a warning.
pub(crate) fn evaluate_rejection(pod: &str, rejection: &RejectingController, has_leader: bool) -> DoctorFinding {
    let severity = if has_leader { DoctorSeverity::Warning } else { DoctorSeverity::Unknown };
    CheckedObject::of_pod(DoctorArea::Quorum, pod, format_args!("query to controller {}", rejection.name))
        .finding(severity, Reason::ControllerRequestRejected, &rejection.message)
        .with_next(NextCommand::Status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{at, info, node, node_config, observed_controllers};
    use crate::quorum::{
        ControllerResponse, NodeConfig, QueriedController, QuorumEvaluation, QuorumHistory, QuorumObservation,
    };

    /// An observer with this evaluation and history.
    fn observer(quorum: QuorumEvaluation<SteadyTime>, history: QuorumHistory, config: NodeConfig) -> QuorumEvaluator {
        let mut observer = QuorumEvaluator::new(config);
        (observer.quorum, observer.history) = (Some(quorum), history);
        observer
    }

    fn quorum(state: QuorumState, high_watermark: Option<i64>) -> QuorumEvaluation<SteadyTime> {
        QuorumEvaluation {
            state,
            message: "message".to_owned(),
            since: SteadyTime::UNIX_EPOCH,
            leader_responded_at: None,
            leader: None,
            epoch: None,
            epochs_per_minute: 0,
            high_watermark,
            voters: Vec::new(),
            spare_voters: None,
            awaits_pods: false,
        }
    }

    /// The same observation for this many seconds, in the letters of `observed_controllers`. `L` adds a leader at the
    /// beginning.
    fn history(letters: &str, seconds: u64) -> QuorumHistory {
        let mut history = QuorumHistory::default();
        let leader = info(1, 7, 100, &[(1, 0), (2, 300), (3, 300)]);
        let leader = QueriedController {
            node_id: Some(node(1)),
            address: "a".to_owned(),
            response: ControllerResponse::Leader(leader),
        };
        let (has_leader, rest) = letters.strip_prefix('L').map_or((false, letters), |rest| (true, rest));
        if has_leader {
            history.record(&QuorumObservation { at: at(0), controllers: vec![leader] }, &node_config(1));
        }
        for second in 0..=seconds {
            if !rest.is_empty() {
                history.record(
                    &QuorumObservation { at: at(second), controllers: observed_controllers(rest) },
                    &node_config(1),
                );
            }
        }
        history
    }

    #[test]
    fn observation_ends_when_nothing_can_change() {
        use QuorumState as Q;
        let idle = NodeConfig { no_op_interval: None, ..node_config(1) };
        for (state, observed, first, now, seconds, own, want) in [
            (Q::Healthy, "L", Some(7), Some(7), 0, node_config(1), false),
            (Q::Healthy, "L", Some(7), Some(8), 1, node_config(1), true),
            (Q::Degraded, "L", Some(7), Some(8), 1, node_config(1), true),
            (Q::Healthy, "L", Some(7), Some(7), 9, node_config(1), false),
            (Q::Healthy, "L", Some(7), Some(7), 11, node_config(1), true),
            (Q::Healthy, "L", None, None, 1, node_config(1), false),
            (Q::Healthy, "L", Some(7), Some(7), 0, idle, true),
            (Q::Wedged, "L", Some(7), Some(7), 3, node_config(1), true),
            // The leader was lost during the observation.
            (Q::Degraded, "Lffc", Some(7), Some(8), 9, node_config(1), false),
            (Q::Degraded, "Lfcc", Some(7), Some(8), 0, node_config(1), true),
            (Q::Unknown, "ffc", None, None, 9, node_config(1), false),
            (Q::Unknown, "ffc", None, None, 10, node_config(1), true),
            (Q::Unknown, "fcc", None, None, 0, node_config(1), true),
            (Q::Forming, "ccc", None, None, 0, node_config(1), true),
            (Q::Forming, "fac", None, None, 3, node_config(1), false),
            (Q::Leaderless, "fff", None, None, 10, node_config(1), true),
        ] {
            let observed_for = Duration::from_secs(seconds);
            let observer = observer(quorum(state, now), history(observed, seconds), own);
            let got = is_observation_complete(&observer, first, observed_for);
            assert_eq!(got, want, "{state} {observed} {first:?} {now:?} {seconds}");
        }
    }

    #[test]
    fn each_unhealthy_quorum_state_is_a_finding() {
        for state in QuorumState::ALL {
            let found = evaluate(&observer(quorum(*state, None), history("L", 0), node_config(1)));
            let want = match state {
                QuorumState::Healthy => None,
                QuorumState::Degraded | QuorumState::Unstable | QuorumState::Forming => Some(DoctorSeverity::Critical),
                QuorumState::MajorityLost | QuorumState::Leaderless | QuorumState::Wedged => {
                    Some(DoctorSeverity::Outage)
                }
                QuorumState::Unknown => Some(DoctorSeverity::Unknown),
            };
            let reported = found.as_ref().map(|one| reported_state(&one.reason));
            assert_eq!(reported, want.map(|_| Some(*state)), "{state}");
            assert_eq!(found.map(|one| one.severity), want, "{state}");
        }
    }

    #[test]
    fn outage_needs_certainty_that_no_leader_is_hidden() {
        use QuorumState as Q;
        for (state, observed, severity, reason) in [
            (Q::Leaderless, "ffr", DoctorSeverity::Unknown, "QuorumUnknown"),
            (Q::Leaderless, "ffa", DoctorSeverity::Unknown, "QuorumUnknown"),
            (Q::Leaderless, "ffu", DoctorSeverity::Unknown, "QuorumUnknown"),
            (Q::MajorityLost, "fuu", DoctorSeverity::Outage, "QuorumMajorityLost"),
            (Q::Leaderless, "ffc", DoctorSeverity::Outage, "QuorumLeaderless"),
            (Q::Leaderless, "ffs", DoctorSeverity::Outage, "QuorumLeaderless"),
            (Q::Unknown, "fcc", DoctorSeverity::Outage, "QuorumMajorityLost"),
            (Q::Unknown, "fca", DoctorSeverity::Unknown, "QuorumUnknown"),
            (Q::Healthy, "Lfff", DoctorSeverity::Unknown, "QuorumUnknown"),
            (Q::Degraded, "Lfcc", DoctorSeverity::Outage, "QuorumMajorityLost"),
            (Q::Forming, "ccc", DoctorSeverity::Critical, "QuorumForming"),
        ] {
            let found = evaluate(&observer(quorum(state, None), history(observed, 0), node_config(1))).unwrap();
            assert_eq!((found.severity, found.reason.as_str()), (severity, reason), "{state} {observed}");
        }
    }

    #[test]
    fn controller_findings_follow_the_leaders_report() {
        let reasons: Vec<String> = ControllerStatus::ALL
            .iter()
            .map(|&status| ControllerEvaluation { status, message: String::new(), since: SteadyTime::UNIX_EPOCH })
            .filter_map(|one| evaluate_controller("demo-0", &one))
            .map(|one| one.reason.to_string())
            .collect();
        let want = [
            "ControllerBehind",
            "ControllerNotFetching",
            "ControllerWedged",
            "ControllerNotVoter",
            "ControllerDirectoryIdMismatch",
            "ControllerNotListed",
        ];
        assert_eq!(reasons, want);
    }
}
