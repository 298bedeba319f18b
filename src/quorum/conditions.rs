//! The conditions of the quorum and of this node, for `kraftlet status`, the log and alerts.
//!
//! Each condition has a deadline: the time from which it does harm. A lost majority does harm at once. After the
//! failure of a voter there is a day if another one may still fail, and the time of a restart if not.

use std::time::Duration;

use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, SteadyTime};
use crate::quorum::evaluator::QuorumEvaluator;
use crate::quorum::history::QuorumHistory;
use crate::quorum::partitions::BrokerPartitions;
use crate::quorum::status::{ControllerStatus, QuorumState};
use crate::quorum::voters::join_ids;

/// Every command that a condition may name.
pub const REMEDIES: [&str; 3] = [DOCTOR, STATUS, PODS];

/// Runs every check again and names causes.
pub(crate) const DOCTOR: &str = "kraftlet doctor";

/// Shows the reports of all agents side by side.
pub const STATUS: &str = "kraftlet status --all";

/// Shows which pods run, and on which machines.
const PODS: &str = "kubectl get pods -o wide";

/// A restart takes minutes if logs have to be recovered. A node that is down for longer is not just restarting.
const MAX_RESTART_TIME: Duration = Duration::from_secs(10 * 60);

/// While another voter may fail, a repair can wait until the next day.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The time in which the pods of a new or stopped cluster start, one after the other.
const MAX_FORMING_TIME: Duration = Duration::from_secs(5 * 60);

/// After a change of the settings, the voters change during a rolling restart.
const MAX_VOTER_CHANGE_TIME: Duration = Duration::from_secs(10 * 60);

/// Partitions are observed at least every 15 s while a broker responds. An older result does not show their state.
const MAX_PARTITIONS_AGE: Duration = Duration::from_secs(2 * 60);

/// Agents observe the quorum at different times, so during an election their reports differ.
const MAX_REPORT_DIFFERENCE_TIME: Duration = Duration::from_secs(30);

/// An agent is unreachable for a few seconds when its container restarts.
const MAX_PEER_SILENCE: Duration = Duration::from_secs(60);

/// All conditions, in a fixed order: the clock, the quorum, this node's controller, its broker, its partitions, and the rest.
pub fn quorum_conditions(evaluator: &QuorumEvaluator) -> Vec<HealthCondition<SteadyTime>> {
    let mut all = Vec::new();
    all.extend(clock_set_back(evaluator));
    all.extend(quorum_condition(evaluator));
    all.extend(broker_not_observable(evaluator));
    all.extend(controller_condition(evaluator));
    all.extend(broker_condition(evaluator));
    all.extend(partition_conditions(evaluator));
    all.extend(metadata_lost(evaluator));
    all.extend(two_leaders(evaluator));
    all.extend(voters_differ(evaluator));
    all.extend(nodes_disagree(evaluator));
    all.extend(unknown_peer(evaluator));
    // Otherwise the condition of the quorum has the rejection.
    if evaluator.quorum_obstacle.is_none() {
        all.extend(controller_rejections(evaluator));
    }
    all
}

/// Only the leader's own agent reports it, so that it names the faulty node.
fn clock_set_back(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let behind = evaluator.leader_clock_behind;
    let is_leader = evaluator.history.current_report()?.leader == evaluator.config.node_id;
    if !is_leader || behind <= evaluator.config.fetch_timeout {
        return None;
    }
    let message = format!(
        "the clock of this node was set back while the node was leading the quorum, and is still {} s behind its \
         previous time",
        behind.as_secs()
    );
    let since = evaluator.history.timeline.observed_at?;
    Some(condition_with_remedy(Reason::ClockNotSynchronized, message, since, DAY, DOCTOR))
}

/// How long the failure of one voter may last before it does harm.
fn repair_time(evaluator: &QuorumEvaluator) -> Duration {
    let spare_voters = evaluator.quorum.as_ref().and_then(|quorum| quorum.spare_voters);
    if spare_voters.is_some_and(|spare| spare > 0) { DAY } else { MAX_RESTART_TIME }
}

fn quorum_condition(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let (quorum, history) = (evaluator.quorum.as_ref()?, &evaluator.history);
    if evaluator.quorum_obstacle.is_some() {
        return Some(condition_with_remedy(
            Reason::QuorumNotObservable,
            &quorum.message,
            quorum.since,
            Duration::ZERO,
            DOCTOR,
        ));
    }
    let grace = evaluator.config.election_grace();
    let (after, remedy) = match quorum.state {
        QuorumState::Healthy => return None,
        // An agent that has just started has too few observations.
        QuorumState::Unknown if history.timeline.age(history.leaderless_since?) < grace => return None,
        QuorumState::Unknown | QuorumState::Leaderless => (Duration::ZERO, DOCTOR),
        QuorumState::Forming => (MAX_FORMING_TIME, PODS),
        QuorumState::Degraded => (repair_time(evaluator), STATUS),
        QuorumState::MajorityLost => (Duration::ZERO, PODS),
        QuorumState::Unstable | QuorumState::Wedged => (Duration::ZERO, STATUS),
    };
    // A leader that this agent has seen is lost. Otherwise the cluster may be starting after a complete stop.
    let is_starting = quorum.awaits_pods && quorum.leader.is_none();
    let after = if is_starting { MAX_FORMING_TIME } else { after };
    Some(condition_with_remedy(quorum.state.reason(), &quorum.message, quorum.since, after, remedy))
}

fn broker_not_observable(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    if evaluator.quorum_obstacle.is_some() {
        return None;
    }
    let since = evaluator.history.timeline.observed_at?;
    Some(condition_with_remedy(
        Reason::QuorumNotObservable,
        evaluator.broker_obstacle()?,
        since,
        Duration::ZERO,
        DOCTOR,
    ))
}

/// It blocks the next stop of this node, and does no other harm.
fn unknown_peer(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let timeline = &evaluator.history.timeline;
    let (peer, since) = evaluator.unknown_peers().find(|(_, since)| timeline.age(*since) >= MAX_PEER_SILENCE)?;
    let message = format!(
        "it is unknown whether node {} is about to stop; check its agent and the NetworkPolicies: {}",
        peer.node_id, peer.cause
    );
    Some(condition_with_remedy(Reason::PeerStatusUnknown, message, timeline.timestamp(*since), DAY, STATUS))
}

fn controller_condition(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    // A broker that does not fetch from the leader is fenced, and that is a condition of the broker.
    let controller = evaluator.controller.as_ref().filter(|_| evaluator.config.roles.is_controller())?;
    let after = match controller.status {
        ControllerStatus::Wedged => Duration::ZERO,
        ControllerStatus::NotAVoter | ControllerStatus::LostIdentity => MAX_RESTART_TIME,
        _ => repair_time(evaluator),
    };
    Some(condition_with_remedy(controller.status.reason()?, &controller.message, controller.since, after, DOCTOR))
}

fn broker_condition(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let broker = evaluator.broker.as_ref()?;
    Some(condition_with_remedy(broker.status.reason()?, &broker.message, broker.since, Duration::ZERO, DOCTOR))
}

fn partition_conditions(evaluator: &QuorumEvaluator) -> Vec<HealthCondition<SteadyTime>> {
    let age = |at| evaluator.history.timeline.observed_at?.duration_since(at).ok();
    let is_current = |isr: &&BrokerPartitions| age(isr.observed_at).unwrap_or_default() <= MAX_PARTITIONS_AGE;
    let Some(isr) = evaluator.partitions.as_ref().filter(is_current) else { return Vec::new() };
    let below = evaluator.under_min_isr_since.map(|since| {
        let message = format!("{}: fewer replicas are in sync than min.insync.replicas", isr.under_min_isr);
        condition_with_remedy(Reason::PartitionsUnderMinIsr, message, since, Duration::ZERO, PODS)
    });
    let sole = evaluator.sole_in_sync_since.map(|since| {
        let message = format!("{}: only the replica on this broker is in sync", isr.sole_in_sync);
        condition_with_remedy(Reason::OtherReplicasNotInSync, message, since, MAX_RESTART_TIME, PODS)
    });
    below.into_iter().chain(sole).collect()
}

fn metadata_lost(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let timeline = &evaluator.history.timeline;
    let (since, message) = evaluator.history.recent_loss()?;
    Some(condition_with_remedy(Reason::MetadataLost, message, timeline.timestamp(*since), Duration::ZERO, DOCTOR))
}

fn two_leaders(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let history = &evaluator.history;
    let (rival, report) = (history.rival_leader?, history.current_report()?);
    let message = format!(
        "nodes {} and {rival} are both leaders in epoch {}: there are two quorums",
        report.leader, report.epoch
    );
    Some(condition_with_remedy(Reason::LeaderDuplicate, message, history.timeline.observed_at?, Duration::ZERO, DOCTOR))
}

fn voters_differ(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let QuorumHistory { timeline, voters_differ_since, last_report, .. } = &evaluator.history;
    let since = voters_differ_since.filter(|since| timeline.age(*since) >= MAX_VOTER_CHANGE_TIME)?;
    let (listed, settings) = (last_report.as_ref()?.describe_voters(), join_ids(&evaluator.config.controllers));
    let message =
        format!("{listed}, but the settings have controllers {settings}; a voter without a node counts as failed");
    Some(condition_with_remedy(Reason::VotersMismatch, message, timeline.timestamp(since), DAY, STATUS))
}

fn nodes_disagree(evaluator: &QuorumEvaluator) -> Option<HealthCondition<SteadyTime>> {
    let timeline = &evaluator.history.timeline;
    let (since, message) =
        evaluator.disagreement.as_ref().filter(|(since, _)| timeline.age(*since) >= MAX_REPORT_DIFFERENCE_TIME)?;
    Some(condition_with_remedy(
        Reason::NodeReportsMismatch,
        message,
        timeline.timestamp(*since),
        Duration::ZERO,
        STATUS,
    ))
}

fn controller_rejections(evaluator: &QuorumEvaluator) -> impl Iterator<Item = HealthCondition<SteadyTime>> {
    let history = &evaluator.history;
    // While a leader responds, only the observation of one controller is missing.
    let after = if history.current_report().is_some() { DAY } else { Duration::ZERO };
    // A Kafka that is starting or stopping aborts handshakes.
    let grace = evaluator.config.election_grace();
    let lasting = history.rejections.iter().filter(move |one| history.timeline.age(one.since) >= grace);
    lasting.map(move |one| {
        let message = format!("controller {} rejects this agent: {}", one.name, one.message);
        condition_with_remedy(
            Reason::ControllerRequestRejected,
            message,
            history.timeline.timestamp(one.since),
            after,
            DOCTOR,
        )
    })
}

/// A condition that does harm `after` so much time.
pub fn condition_with_remedy(
    reason: Reason,
    message: impl AsRef<str>,
    since: SteadyTime,
    after: Duration,
    remedy: &'static str,
) -> HealthCondition<SteadyTime> {
    let deadline = since.checked_add(after).unwrap_or(since);
    HealthCondition {
        remedy: Some(BoundedText::new(remedy)),
        ..HealthCondition::new(reason, message.as_ref(), since, deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::QuorumKind;
    use crate::kafka::QuorumInfo;
    use crate::quorum::node_config::NodeConfig;
    use crate::quorum::observation::{
        BrokerObservation, ControllerResponse, ListenerState, QueriedController, QuorumObservation,
    };
    use crate::quorum::testing::{at, broker_partitions, info, node, node_config, observed_controllers, partition};

    const ALL_FETCH: &[(i32, i64)] = &[(1, 0), (2, 200), (3, 200)];

    fn leads(info: QuorumInfo) -> Vec<QueriedController> {
        let answer = ControllerResponse::Leader(info);
        vec![QueriedController { node_id: Some(node(1)), address: "host1:9093".to_owned(), response: answer }]
    }

    /// The reasons after so many seconds of the same observation, each with its deadline as a second. `observe` is
    /// given the high watermark.
    fn reported(
        config: NodeConfig,
        seconds: u64,
        observe: impl Fn(i64) -> Vec<QueriedController>,
    ) -> Vec<(&'static str, u64)> {
        let mut evaluator = QuorumEvaluator::new(config);
        for second in 0..seconds {
            let controllers = observe(2 * i64::try_from(second).unwrap() + 100);
            evaluator.record_controllers(&QuorumObservation { at: at(second), controllers });
        }
        let deadline =
            |condition: &HealthCondition<SteadyTime>| condition.deadline.duration_since(at(0)).unwrap().as_secs();
        quorum_conditions(&evaluator)
            .iter()
            .map(|condition| (condition.reason.known().unwrap().name(), deadline(condition)))
            .collect()
    }

    #[test]
    fn deadlines_separate_outages_from_what_can_wait() {
        let of_5 = |silent: i64| [(1, 0), (2, 200), (3, 200), (4, 200), (5, silent)];
        let (five, three) = ([1, 2, 3, 4, 5].map(node), [1, 2, 3].map(node));
        let own_of = |id, controllers: &[_]| NodeConfig {
            controllers: controllers.iter().copied().collect(),
            ..node_config(id)
        };
        assert_eq!(reported(node_config(1), 30, |high| leads(info(1, 7, high, ALL_FETCH))), []);
        let day = 24 * 60 * 60;
        assert_eq!(
            reported(own_of(1, &five), 30, |high| leads(info(1, 7, high, &of_5(9_000)))),
            [("QuorumDegraded", day)]
        );
        assert_eq!(
            reported(own_of(5, &five), 30, |high| leads(info(1, 7, high, &of_5(9_000)))),
            [("QuorumDegraded", day), ("ControllerNotFetching", day)]
        );
        assert_eq!(
            reported(own_of(1, &three), 30, |high| leads(info(1, 7, high, &[(1, 0), (2, 9_000), (3, 200)]))),
            [("QuorumDegraded", 600)]
        );
        assert_eq!(reported(node_config(1), 30, |_| leads(info(1, 7, 100, ALL_FETCH))), [("QuorumWedged", 0)]);
        for (responses, seconds, want) in [
            ("ccf", 10, vec![]),
            ("ccf", 11, vec![("QuorumMajorityLost", 0)]),
            ("fff", 11, vec![("QuorumLeaderless", 0)]),
            ("aaf", 10, vec![]),
            ("aaf", 11, vec![("QuorumUnknown", 0)]),
            ("frc", 11, vec![("QuorumUnknown", 0), ("ControllerRequestRejected", 0)]),
            ("ccs", 11, vec![("QuorumMajorityLost", 0), ("ControllerWedged", 0)]),
            ("uuf", 11, vec![("QuorumMajorityLost", 300)]),
        ] {
            assert_eq!(
                reported(node_config(3), seconds, |_| observed_controllers(responses)),
                want,
                "{responses} {seconds}"
            );
        }
        assert_eq!(
            reported(NodeConfig { formed: false, ..node_config(3) }, 1, |_| observed_controllers("ccf")),
            [("QuorumForming", 300)]
        );
        // The leader was lost in second 5, and its pod and another one do not come back.
        let lost =
            |high: i64| if high < 110 { leads(info(1, 7, high, ALL_FETCH)) } else { observed_controllers("uuf") };
        assert_eq!(reported(node_config(3), 16, lost), [("QuorumMajorityLost", 5)]);
    }

    #[test]
    fn rejections_rivals_and_losses_are_conditions() {
        let rejected = |high| {
            let mut all = leads(info(1, 7, high, ALL_FETCH));
            all.push(observed_controllers("fr").remove(1));
            all
        };
        assert_eq!(reported(node_config(1), 10, rejected), []);
        assert_eq!(reported(node_config(1), 11, rejected), [("ControllerRequestRejected", 24 * 60 * 60)]);
        let of_two = NodeConfig { controllers: [1, 2].map(node).into(), ..node_config(1) };
        let healthy = |high| leads(info(1, 7, high, ALL_FETCH));
        assert_eq!(reported(of_two.clone(), 600, healthy), []);
        assert_eq!(reported(of_two, 601, healthy), [("VotersMismatch", 24 * 60 * 60)]);
        let of_static = NodeConfig { quorum: QuorumKind::Static, ..node_config(4) };
        let counted = NodeConfig { controllers: [1, 2, 3, 4].map(node).into(), ..of_static };
        assert_eq!(reported(counted, 601, healthy), [("ControllerNotVoter", 600)]);
        let fallen = |high: i64| leads(info(1, 7, if high == 110 { 50 } else { high }, ALL_FETCH));
        assert_eq!(reported(node_config(1), 20, fallen), [("MetadataLost", 5)]);
        let rival = |high| [leads(info(1, 7, high, ALL_FETCH)), leads(info(3, 7, high, ALL_FETCH))].concat();
        assert_eq!(reported(node_config(1), 2, rival), [("LeaderDuplicate", 1)]);
    }

    #[test]
    fn lasting_disagreement_of_nodes_is_a_condition() {
        let (mut here, mut there) = (QuorumEvaluator::new(node_config(1)), QuorumEvaluator::new(node_config(2)));
        for second in 0..=30 {
            let high = 2 * i64::try_from(second).unwrap() + 100;
            here.record_controllers(&QuorumObservation {
                at: at(second),
                controllers: leads(info(1, 7, high, ALL_FETCH)),
            });
            there.record_controllers(&QuorumObservation {
                at: at(second),
                controllers: leads(info(1, 6, high, ALL_FETCH)),
            });
            here.record_peers(&[(node(2), there.quorum.clone().unwrap())]);
            assert_eq!(quorum_conditions(&here).len(), usize::from(second == 30), "{second}");
        }
        let reported = quorum_conditions(&here);
        assert_eq!((reported[0].reason.as_str(), reported[0].since), ("NodeReportsMismatch", at(0)));
        here.record_peers::<SteadyTime>(&[]);
        assert_eq!(quorum_conditions(&here), []);
    }

    #[test]
    fn broker_and_partition_conditions_keep_their_start() {
        let mut evaluator = QuorumEvaluator::new(node_config(101));
        let mut reported_at = |second, in_sync: &[i32]| {
            evaluator.record_controllers(&QuorumObservation {
                at: at(second),
                controllers: leads(info(1, 7, 100, ALL_FETCH)),
            });
            evaluator.record_broker(&BrokerObservation {
                at: at(second),
                own_listener: ListenerState::HasMetadata,
                applied_offset: Some(99),
                response_times: None,
                listed_as_unfenced: vec![false, false],
            });
            evaluator.record_partitions(broker_partitions(second, partition(7, &[101, 102, 103], in_sync)));
            quorum_conditions(&evaluator)
        };
        assert_eq!(reported_at(1, &[101, 102]).len(), 1);
        let reported = reported_at(2, &[101]);
        let reasons: Vec<_> = reported.iter().map(|one| (one.reason.as_str(), one.since)).collect();
        let want = [("BrokerFenced", at(1)), ("PartitionsUnderMinIsr", at(2)), ("OtherReplicasNotInSync", at(2))];
        assert_eq!(reasons, want);
        assert_eq!(
            reported[1].message.as_str(),
            "1 partition (orders-7): fewer replicas are in sync than min.insync.replicas"
        );
        let since: Vec<_> = reported_at(3, &[101]).iter().map(|one| one.since).collect();
        assert_eq!(since, [at(1), at(2), at(2)]);
        assert_eq!(reported_at(4, &[102]).len(), 2);
        reported_at(5, &[101]);
        for (second, want) in [(125, true), (126, false)] {
            let controllers = leads(info(1, 7, 100, ALL_FETCH));
            evaluator.record_controllers(&QuorumObservation { at: at(second), controllers });
            let is_reported =
                quorum_conditions(&evaluator).iter().any(|one| one.reason == Reason::PartitionsUnderMinIsr);
            assert_eq!(is_reported, want, "{second}");
        }
    }
}
