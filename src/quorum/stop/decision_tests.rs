//! The tests of [`crate::quorum::stop::decision`].

use std::sync::LazyLock;

use proptest::prelude::*;

use crate::base::{Reason, SteadyTime};
use crate::cluster::ProcessRoles;
use crate::quorum::controller_reachability::ControllerReachability;
use crate::quorum::evaluator::QuorumEvaluator;
use crate::quorum::node_config::NodeConfig;
use crate::quorum::observation::{ControllerResponse, QueriedController, QuorumObservation};
use crate::quorum::partitions::{BrokerPartitions, ReplicatedPartition};
use crate::quorum::peer_links::{PeerLink, PeerLinks};
use crate::quorum::status::{BrokerEvaluation, BrokerStatus, QuorumEvaluation, QuorumState};
use crate::quorum::stop::decision::{ProgressState, StopInputs};
use crate::quorum::stop::peer_verdict::{PeerShutdown, PeerShutdownPhase};
use crate::quorum::stop_basis::ProgressResult::{Pending, Provisional, Settled};
use crate::quorum::testing::{
    at, broker_partitions, directory, failed_link, info, node, node_config, observed_controllers, partition,
};
use crate::quorum::voters::{LeaderReport, count_spare};

const NOW: u64 = 1_000;

static NO_FAILED_LINKS: LazyLock<PeerLinks> = LazyLock::new(PeerLinks::default);
static NO_FINDINGS: LazyLock<ProgressState> = LazyLock::new(ProgressState::default);

/// A quorum that has been in `state` for so many seconds. Each letter is a voter: `l` the leader, `c` caught up,
/// `b` behind, `s` silent. Without an `l` there is no leader.
fn quorum(state: QuorumState, seconds_ago: u64, letters: &str) -> QuorumEvaluation<SteadyTime> {
    let voters: Vec<_> = (1..).zip(letters.chars().map(|letter| if letter == 's' { 9_000 } else { 100 })).collect();
    let leader = (1..).zip(letters.chars()).find(|(_, letter)| *letter == 'l').map(|(id, _)| id);
    let mut response = info(leader.unwrap_or(9), 7, 100, &voters);
    for (row, letter) in response.voters.iter_mut().zip(letters.chars()) {
        if letter == 'b' {
            (row.log_end_offset, row.last_caught_up_timestamp_ms) = (Some(3), Some(0));
        }
        if letter == 'l' {
            row.last_fetch_timestamp_ms = Some(1_000_000);
        }
    }
    let voters = LeaderReport::of(&response, &node_config(1)).unwrap().voters;
    QuorumEvaluation {
        state,
        message: "as evaluated".to_owned(),
        since: at(NOW - seconds_ago),
        leader_responded_at: Some(at(NOW)),
        leader: leader.map(node),
        epoch: Some(7),
        epochs_per_minute: 0,
        high_watermark: Some(100),
        spare_voters: leader.map(|_| count_spare(&voters)),
        awaits_pods: false,
        voters,
    }
}

fn broker(status: BrokerStatus) -> BrokerEvaluation<SteadyTime> {
    BrokerEvaluation { status, message: String::new(), since: at(0), metadata_lag: None, response_times: None }
}

/// The partition of broker 101, with these replicas in sync.
fn in_sync(in_sync: &[i32]) -> BrokerPartitions {
    let mut partition = partition(0, &[101, 102, 103], in_sync);
    partition.leader = partition.isr.first().copied();
    broker_partitions(NOW - 2, partition)
}

/// The observations of a node up to a second ago.
fn observed(config: NodeConfig, quorum: &QuorumEvaluation<SteadyTime>) -> QuorumEvaluator {
    let mut evaluator = QuorumEvaluator::new(config);
    evaluator.history.timeline.advance(at(NOW - 1));
    let responses = observed_controllers(if quorum.state == QuorumState::Forming { "fcc" } else { "fff" });
    evaluator.history.reachability = ControllerReachability::of(&responses, &evaluator.config.controllers);
    evaluator.quorum = Some(quorum.clone());
    evaluator
}

fn stop_inputs(evaluator: &QuorumEvaluator) -> StopInputs<'_> {
    StopInputs {
        evaluator,
        peers: &[],
        links: &NO_FAILED_LINKS,
        progress: &NO_FINDINGS,
        announced_at: None,
        now: at(NOW),
    }
}

fn reasons(inputs: &StopInputs<'_>) -> (Vec<String>, Vec<String>) {
    let stop = inputs.evaluate();
    let blockers = stop.blockers.into_iter().map(|blocker| blocker.reason.to_string()).collect();
    (blockers, stop.notes.into_iter().map(|note| note.reason.to_string()).collect())
}

#[test]
fn lost_metadata_blocks_its_witness_and_the_peers() {
    let healthy = observed(node_config(2), &quorum(QuorumState::Healthy, 99, "lcc"));
    let mut witness = healthy.clone();
    witness.history.metadata_loss = Some((witness.history.timeline.now, String::new()));
    let mut peer = healthy.clone();
    peer.peer_with_loss = Some(node(3));
    for (evaluator, want) in [(healthy, vec![]), (witness, vec!["MetadataLost"]), (peer, vec!["MetadataLost"])] {
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, want);
    }
}

#[test]
fn slow_controllers_count_as_lost_only_after_a_minute() {
    for (letters, ago, is_blocked) in [("sss", 10, true), ("fcs", 59, true), ("sss", 60, false), ("ccs", 10, false)] {
        let mut lost = quorum(QuorumState::MajorityLost, 0, "css");
        lost.leader_responded_at = Some(at(NOW - ago));
        let mut evaluator = observed(node_config(1), &lost);
        evaluator.history.reachability =
            ControllerReachability::of(&observed_controllers(letters), &evaluator.config.controllers);
        assert_eq!(reasons(&stop_inputs(&evaluator)).0 == ["QuorumUnknown"], is_blocked, "{letters} {ago}");
    }
}

#[test]
fn controller_stops_unless_a_working_quorum_needs_it() {
    use QuorumState::*;
    for (state, ago, letters, id, want, note) in [
        (Healthy, 99, "lcc", 2, None, None),
        (Healthy, 99, "lcc", 1, None, Some("NodeIsLeader")),
        (Degraded, 99, "lcs", 1, Some("QuorumMajorityAtRisk"), Some("NodeIsLeader")),
        (Degraded, 99, "lcs", 2, Some("QuorumMajorityAtRisk"), None),
        // The silent voter itself.
        (Degraded, 99, "lcs", 3, None, None),
        (Degraded, 99, "lcb", 2, Some("QuorumMajorityAtRisk"), None),
        (Degraded, 99, "lcb", 3, None, None),
        (Degraded, 99, "lbs", 2, Some("QuorumMajorityAtRisk"), None),
        (Healthy, 99, "lcccc", 2, None, None),
        (Degraded, 99, "lcccs", 2, None, None),
        (Degraded, 99, "lccss", 2, Some("QuorumMajorityAtRisk"), None),
        (Healthy, 99, "lccc", 2, None, None),
        (Degraded, 99, "lccs", 2, Some("QuorumMajorityAtRisk"), None),
        (Healthy, 99, "l", 1, None, Some("QuorumNotRedundant")),
        (Healthy, 99, "lc", 2, None, Some("QuorumNotRedundant")),
        (Healthy, 99, "ccc", 2, Some("QuorumLeaderless"), None),
        (Leaderless, 59, "ccc", 2, Some("QuorumLeaderless"), None),
        (Leaderless, 60, "ccc", 2, None, None),
        (MajorityLost, 0, "css", 1, None, None),
        (Wedged, 0, "lcc", 1, None, None),
        (Forming, 0, "c", 1, None, None),
        (Unknown, 99, "ccc", 1, Some("QuorumUnknown"), None),
        (Unstable, 99, "lcc", 2, Some("QuorumUnstable"), None),
        (Unstable, 99, "lcs", 3, None, None),
        // A controller that is no voter.
        (Degraded, 99, "lcs", 4, None, None),
    ] {
        let mut evaluator = observed(node_config(id), &quorum(state, ago, letters));
        if state == Healthy {
            evaluator.config.controllers = (1..).take(letters.len()).map(node).collect();
        }
        let found = reasons(&stop_inputs(&evaluator));
        assert_eq!(
            found,
            (Vec::from_iter(want.map(str::to_owned)), Vec::from_iter(note.map(str::to_owned))),
            "{state:?} {letters} {id}"
        );
    }
    let replaced = NodeConfig { directory_id: Some(directory(9)), ..node_config(2) };
    let evaluator = observed(replaced, &quorum(Degraded, 99, "lcs"));
    assert_eq!(reasons(&stop_inputs(&evaluator)).0, Vec::<String>::new());
}

#[test]
fn voter_waits_for_the_votes_that_make_the_quorum_redundant() {
    let two = "without node 1, only 1 of 2 voters are caught up, and 2 are needed; node 3 has no vote yet";
    let one = "without node 1, only 0 of 1 voters are caught up, and 1 are needed; node 2 has no vote yet; node 3 has \
               no vote yet";
    for (letters, controllers, want) in [("lc", 3, Some(two)), ("l", 3, Some(one)), ("l", 2, None), ("lcc", 5, None)] {
        let config = NodeConfig { controllers: (1..=controllers).map(node).collect(), ..node_config(1) };
        let evaluator = observed(config, &quorum(QuorumState::Healthy, 99, letters));
        let stop = stop_inputs(&evaluator).evaluate();
        let messages: Vec<&str> = stop.blockers.iter().map(|blocker| blocker.message.as_str()).collect();
        assert_eq!(messages, Vec::from_iter(want), "{letters} {controllers}");
    }
}

#[test]
fn broker_stops_if_its_partitions_do_not_need_it() {
    use BrokerStatus::*;
    let healthy = quorum(QuorumState::Healthy, 99, "lcc");
    let all = in_sync(&[101, 102, 103]);
    let some = in_sync(&[101, 102]);
    let nothing = broker_partitions(NOW, partition(0, &[102], &[]));
    let states = |state| quorum(state, 99, "css");
    let (lost, forming, unknown) =
        (states(QuorumState::MajorityLost), states(QuorumState::Forming), states(QuorumState::Unknown));
    for (quorum, status, isr, want) in [
        (&healthy, Unfenced, Some(&all), vec![]),
        (&healthy, Unfenced, Some(&some), vec!["PartitionsAtMinIsr"]),
        (&healthy, Stale, Some(&some), vec!["PartitionsAtMinIsr"]),
        (&healthy, Unknown, Some(&some), vec!["PartitionsAtMinIsr"]),
        (&healthy, Unfenced, None, vec!["IsrNotObserved"]),
        (&healthy, Fenced, None, vec![]),
        (&healthy, Starting, None, vec![]),
        (&healthy, Frozen, Some(&some), vec![]),
        (&lost, Unfenced, Some(&all), vec!["LeaderElectionUnavailable"]),
        (&lost, Unfenced, None, vec!["LeaderElectionUnavailable"]),
        (&lost, Unfenced, Some(&nothing), vec![]),
        (&lost, Frozen, Some(&all), vec![]),
        (&forming, Starting, None, vec![]),
        (&forming, Unknown, None, vec!["LeaderElectionUnavailable"]),
        (&unknown, Starting, None, vec![]),
        (&unknown, Unfenced, Some(&some), vec!["QuorumUnknown", "PartitionsAtMinIsr"]),
    ] {
        let mut evaluator = observed(node_config(101), quorum);
        (evaluator.broker, evaluator.partitions) = (Some(broker(status)), isr.cloned());
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{:?} {status:?}", quorum.state);
        evaluator.config.brokers = [node(101)].into();
        let want: Vec<_> = want.into_iter().filter(|reason| *reason == "QuorumUnknown").collect();
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{:?} alone", quorum.state);
    }
}

#[test]
fn broker_waits_for_its_replica_of_a_partition_below_the_minimum() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.broker = Some(BrokerEvaluation { since: at(NOW - 1), ..broker(BrokerStatus::Unfenced) });
    for (others, want) in [(&[102][..], &["PartitionsUnderMinIsr"][..]), (&[102, 103], &[]), (&[], &[])] {
        evaluator.partitions = Some(in_sync(others));
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{others:?}");
    }
    evaluator.partitions = Some(in_sync(&[102]));
    evaluator.broker = Some(BrokerEvaluation { since: at(NOW - 300), ..broker(BrokerStatus::Unfenced) });
    assert_eq!(reasons(&stop_inputs(&evaluator)).0, [""; 0]);
}

#[test]
fn stuck_broker_waits_only_with_the_last_replica_in_sync() {
    let running = PeerLink::reached(node(103), None);
    let down = failed_link(103, Reason::KafkaNotRunning);
    let stalled = failed_link(103, Reason::ReplicationStalled);
    for (seconds, replicas, third, want) in [
        (60, &[101, 102][..], Some(&running), &[][..]),
        (59, &[101, 102], Some(&running), &["PartitionsAtMinIsr"]),
        (60, &[101, 102], Some(&down), &["PartitionsAtMinIsr"]),
        (60, &[101, 102], Some(&stalled), &["PartitionsAtMinIsr"]),
        // Broker 103 does not catch up with a healthy leader either.
        (60, &[102, 101], Some(&running), &["PartitionsAtMinIsr"]),
        (60, &[101, 102], None, &["PartitionsAtMinIsr"]),
        (60, &[101], Some(&running), &["OtherReplicasNotInSync"]),
    ] {
        let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
        evaluator.broker = Some(BrokerEvaluation { since: at(NOW - seconds), ..broker(BrokerStatus::Stale) });
        evaluator.partitions = Some(in_sync(replicas));
        let peers = third.cloned().into_iter().chain([PeerLink::reached(node(102), None)]);
        let links = PeerLinks { own: peers.map(|link| (link.node_id, link)).collect(), ..PeerLinks::default() };
        assert_eq!(reasons(&StopInputs { links: &links, ..stop_inputs(&evaluator) }).0, want, "{seconds} {third:?}");
    }
}

#[test]
fn agent_that_cannot_observe_the_quorum_keeps_known_blockers() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Unknown, 99, "css"));
    evaluator.quorum_obstacle = Some("no login".to_owned());
    assert_eq!(reasons(&stop_inputs(&evaluator)).0, ["QuorumNotObservable"]);
    evaluator.partitions = Some(in_sync(&[101, 102]));
    assert_eq!(reasons(&stop_inputs(&evaluator)).0, ["QuorumNotObservable", "PartitionsAtMinIsr"]);
}

#[test]
fn broker_that_leaves_waits_for_its_last_replica() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.config.is_draining = true;
    evaluator.partitions = Some(in_sync(&[101, 102, 103]));
    assert_eq!(reasons(&stop_inputs(&evaluator)).0, ["ReplicasNotMoved"]);
    evaluator.partitions = Some(broker_partitions(NOW - 2, partition(0, &[102, 103], &[102, 103])));
    assert_eq!(reasons(&stop_inputs(&evaluator)).0, [""; 0]);
}

#[test]
fn pending_check_of_progress_blocks_a_stop() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.partitions = Some(in_sync(&[101, 102, 103]));
    for (result, want) in [(Settled, vec![]), (Pending, vec!["PeerNotQueried"])] {
        let progress = ProgressState { result, ..ProgressState::default() };
        assert_eq!(reasons(&StopInputs { progress: &progress, ..stop_inputs(&evaluator) }).0, want);
    }
}

#[test]
fn caller_waits_only_for_what_can_change_the_verdict() {
    let all: &[i32] = &[101, 102, 103];
    for (replicas, failed, late, result, want) in [
        (all, &[][..], &[][..], Settled, false),
        (all, &[], &[], Pending, true),
        (all, &[103], &[103], Settled, true),
        // Broker 105 has none of the partitions.
        (all, &[105], &[105], Settled, false),
        (all, &[103, 105], &[105], Pending, false),
        (&[101, 102], &[103], &[103], Pending, false),
    ] {
        let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
        evaluator.partitions = Some(in_sync(replicas));
        let own = failed.iter().map(|id| (node(*id), failed_link(*id, Reason::PeerNotResponding))).collect();
        let links = PeerLinks { own, ..PeerLinks::default() };
        let progress = ProgressState { result, ..ProgressState::default() };

        let inputs = StopInputs { links: &links, progress: &progress, ..stop_inputs(&evaluator) };
        assert_eq!(inputs.is_undecided(&late.iter().copied().map(node).collect()), want, "{failed:?} {late:?}");
    }
}

#[test]
fn caller_waits_for_the_end_of_a_timeout_that_only_another_agent_reports() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.partitions = Some(in_sync(&[101, 102, 103]));
    let progress = ProgressState { result: Settled, ..ProgressState::default() };

    for (reason, fails_here_too, want) in [
        (Reason::PeerNotResponding, false, true),
        (Reason::PeerNotResponding, true, false),
        (Reason::PeerUnreachable, false, false),
    ] {
        let own = fails_here_too.then(|| (node(103), failed_link(103, reason))).into_iter().collect();
        let links = PeerLinks { own, of_peers: [(node(102), vec![failed_link(103, reason)])].into() };
        let inputs = StopInputs { links: &links, progress: &progress, ..stop_inputs(&evaluator) };

        assert_eq!(reasons(&inputs).0, ["PartitionsAtMinIsr"], "{reason}");
        assert_eq!(inputs.is_undecided(&[].into()), want, "{reason} {fails_here_too}");
    }
}

#[test]
fn provisional_result_is_safe_only_when_the_wait_is_over() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.partitions = Some(in_sync(&[101, 102, 103]));
    let progress = ProgressState { result: Provisional, ..ProgressState::default() };
    let inputs = StopInputs { progress: &progress, ..stop_inputs(&evaluator) };
    assert!(inputs.is_undecided(&[].into()));
    assert_eq!(reasons(&inputs).0, [""; 0]);
}

#[test]
fn loading_groups_delay_a_stop_but_no_hook() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.partitions = Some(in_sync(&[101, 102, 103]));
    for (seconds, announced_at, blocks) in [(299, None, true), (300, None, false), (1, Some(at(NOW)), false)] {
        let progress = ProgressState { groups_loading_since: Some(at(NOW - seconds)), ..ProgressState::default() };
        let (blockers, notes) = reasons(&StopInputs { progress: &progress, announced_at, ..stop_inputs(&evaluator) });
        assert_eq!(!blockers.is_empty(), blocks, "{seconds}");
        assert_eq!([blockers, notes].concat(), ["GroupsLoading"]);
    }
}

#[test]
fn broker_without_its_own_offsets_stops_with_a_note() {
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.partitions = Some(in_sync(&[101, 102, 103]));
    let mut progress = ProgressState::default();
    progress.findings.unread.insert(node(101), String::new());
    let found = reasons(&StopInputs { progress: &progress, ..stop_inputs(&evaluator) });
    assert_eq!(found, (vec![], vec!["IsrNotObserved".to_owned()]));
}

#[test]
fn check_without_partitions_permits_no_stop() {
    let mut partitions = in_sync(&[101, 102, 103]);
    let in_sync = [101, 102, 103].map(node).into();
    partitions.replicated =
        [ReplicatedPartition { topic: "orders".into(), index: 0, leader: node(101), in_sync }].into();
    let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    evaluator.partitions = Some(partitions);

    for (lacked_partitions, want) in [(false, &[][..]), (true, &["PeerNotQueried"])] {
        let progress = ProgressState { lacked_partitions, ..ProgressState::default() };
        assert_eq!(reasons(&StopInputs { progress: &progress, ..stop_inputs(&evaluator) }).0, want);
    }
}

#[test]
fn missing_or_old_observations_block_a_stop() {
    let nothing = QuorumEvaluator::new(node_config(101));
    assert_eq!(reasons(&stop_inputs(&nothing)).0, ["QuorumNotObserved", "IsrNotObserved"]);
    assert_eq!(stop_inputs(&nothing).evaluate().observed_at, None);
    let mut complete = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
    complete.partitions = Some(in_sync(&[101, 102, 103]));
    let stop_at = |second| StopInputs { now: at(second), ..stop_inputs(&complete) }.evaluate();
    assert_eq!(stop_at(NOW).observed_at, Some(at(NOW - 2)));
    assert_eq!(stop_at(NOW + 28).blockers, []);
    let old: Vec<_> = stop_at(NOW + 31).blockers.into_iter().map(|blocker| blocker.reason.to_string()).collect();
    assert_eq!(old, ["QuorumUnknown", "IsrNotObserved"]);
    // An observation from the future has no known age.
    assert_eq!(stop_at(NOW - 3).blockers, stop_at(NOW + 31).blockers);
    complete.partitions_failure = Some("no response".to_owned());
    let failed = stop_inputs(&complete).evaluate();
    assert_eq!(failed.blockers[0].message, "the in-sync replicas are unknown: no response");
    assert!(failed.removal_blockers.iter().any(|blocker| blocker.message.ends_with(": no response")));
}

/// Why node `id`, announced so many seconds ago, must wait for a peer. `peers` are (node id, announced, released,
/// seconds since it was queried).
fn peer_refusal(id: i32, announced_ago: Option<u64>, peers: &[(i32, bool, bool, u64)]) -> Option<String> {
    let evaluator = observed(node_config(id), &quorum(QuorumState::Healthy, 99, "lcccc"));
    let peers: Vec<_> = peers
        .iter()
        .map(|&(id, announced, released, ago)| PeerShutdown {
            node_id: node(id),
            roles: if id < 100 { ProcessRoles::Controller } else { ProcessRoles::Broker },
            phase: match (announced, released) {
                (_, true) => PeerShutdownPhase::Released,
                (true, false) => PeerShutdownPhase::Announced,
                (false, false) => PeerShutdownPhase::NotAnnounced,
            },
            queried_at: at(NOW - ago),
        })
        .collect();
    let announced_at = announced_ago.map(|ago| at(NOW - ago));
    let found = reasons(&StopInputs { peers: &peers, announced_at, ..stop_inputs(&evaluator) }).0;
    assert!(found.len() <= 1);
    found.first().cloned()
}

#[test]
fn peer_with_lower_node_id_stops_first() {
    for (id, announced_ago, peers, want) in [
        (2, Some(10), &[][..], None),
        (2, Some(10), &[(1, false, false, 1)][..], None),
        (2, Some(10), &[(1, true, false, 1)], Some("PeerStopAnnounced")),
        (2, Some(10), &[(3, true, false, 1)], None),
        (2, Some(10), &[(3, true, true, 1)], Some("PeerStopping")),
        (2, Some(10), &[(3, true, false, 1), (1, true, true, 1)], Some("PeerStopping")),
        // Not announced itself: an announced peer goes first.
        (2, None, &[(3, true, false, 1)], Some("PeerStopAnnounced")),
        (2, None, &[(3, false, false, 1)], None),
        // The peer may have announced its stop since it was queried.
        (2, Some(2), &[(3, false, false, 0)], Some("PeerNotQueried")),
        (2, Some(10), &[(3, false, false, 8)], Some("PeerNotQueried")),
        (2, Some(10), &[(3, false, false, 7)], None),
        // Unreachable: its last report still counts for a while.
        (2, Some(50), &[(1, true, true, 30)], Some("PeerStopping")),
        (2, Some(50), &[(1, true, true, 31)], None),
        // A node without a common role, and this node's own entry.
        (2, Some(10), &[(101, true, true, 1)], None),
        (2, Some(10), &[(2, true, true, 1)], None),
    ] {
        assert_eq!(peer_refusal(id, announced_ago, peers).as_deref(), want, "{id} {announced_ago:?} {peers:?}");
    }
}

#[test]
fn independent_brokers_stop_together_unless_they_vote() {
    for (roles, may_stop_with, want) in [
        (ProcessRoles::Broker, 104, vec![]),
        (ProcessRoles::Broker, 105, vec!["PeerStopping"]),
        (ProcessRoles::Combined, 104, vec!["PeerStopping"]),
    ] {
        let phase = PeerShutdownPhase::Released;
        let peers = [PeerShutdown { node_id: node(104), roles, phase, queried_at: at(NOW) }];
        let config = NodeConfig { roles, ..node_config(101) };
        let mut evaluator = observed(config, &quorum(QuorumState::Healthy, 99, "lcc"));
        evaluator.partitions.insert(in_sync(&[101, 102, 103])).may_stop_with = [node(may_stop_with)].into();
        assert_eq!(reasons(&StopInputs { peers: &peers, ..stop_inputs(&evaluator) }).0, want, "{roles}");
    }
}

#[test]
fn controllers_of_a_broken_quorum_do_not_wait_for_peers() {
    let peers = [PeerShutdown {
        node_id: node(1),
        roles: ProcessRoles::Combined,
        phase: PeerShutdownPhase::Released,
        queried_at: at(NOW),
    }];
    for (state, roles, want) in [
        (QuorumState::Forming, ProcessRoles::Controller, vec![]),
        (QuorumState::MajorityLost, ProcessRoles::Controller, vec![]),
        (QuorumState::MajorityLost, ProcessRoles::Combined, vec!["LeaderElectionUnavailable", "PeerStopping"]),
    ] {
        let evaluator = observed(NodeConfig { roles, ..node_config(2) }, &quorum(state, 99, "css"));
        let found = reasons(&StopInputs { peers: &peers, ..stop_inputs(&evaluator) }).0;
        assert_eq!(found, want, "{state:?} {roles}");
    }
}

fn links_without(peers: &[i32]) -> PeerLinks {
    let own = peers.iter().map(|id| (node(*id), failed_link(*id, Reason::KafkaNotRunning))).collect();
    PeerLinks { own, ..PeerLinks::default() }
}

#[test]
fn crashed_broker_is_no_spare_while_it_is_listed_in_sync() {
    for (replicas, down, is_blocked) in [
        (&[101, 102, 103][..], &[][..], false),
        (&[101, 102, 103], &[102], true),
        (&[101, 102, 103], &[104], false),
        (&[101, 102, 103, 104], &[102], false),
        (&[101, 102, 103, 104], &[102, 104], true),
        // The stop ends the writes anyway, but the last replica must stay.
        (&[101, 102], &[], false),
        (&[101, 102], &[102], true),
        (&[101], &[102], false),
    ] {
        let mut evaluator = observed(node_config(101), &quorum(QuorumState::Healthy, 99, "lcc"));
        evaluator.partitions = Some(broker_partitions(NOW - 2, partition(0, replicas, replicas)));
        let stop = StopInputs { links: &links_without(down), ..stop_inputs(&evaluator) }.evaluate();
        let messages: Vec<&str> = stop.blockers.iter().map(|blocker| blocker.message.as_str()).collect();
        let want = "1 partition (orders-0): without broker 101, too few replicas remain, because node 102 does not \
                    count as available: cannot connect to host102:9093";
        assert_eq!(messages, Vec::from_iter(is_blocked.then_some(want)), "{replicas:?} {down:?}");
    }
}

#[test]
fn unreachable_voter_is_no_spare_while_it_is_caught_up() {
    for (letters, down, want) in [
        ("lcc", &[3][..], vec!["QuorumMajorityAtRisk"]),
        ("lcccc", &[3], vec![]),
        ("lcccc", &[1, 3], vec!["QuorumMajorityAtRisk"]),
        ("lcccs", &[3], vec!["QuorumMajorityAtRisk"]),
        ("lcccs", &[5], vec![]),
    ] {
        let evaluator = observed(node_config(2), &quorum(QuorumState::Healthy, 99, letters));
        let inputs = StopInputs { links: &links_without(down), ..stop_inputs(&evaluator) };
        assert_eq!(reasons(&inputs).0, want, "{letters} {down:?}");
    }
}

#[test]
fn lost_majority_permits_nothing_while_the_leader_commits() {
    for (records_per_second, want) in [(2, vec!["QuorumUnknown"]), (0, vec![])] {
        let mut evaluator = QuorumEvaluator::new(node_config(2));
        for second in 0..30_u32 {
            let high_watermark = 100 + records_per_second * i64::from(second);
            let response = ControllerResponse::Leader(info(1, 7, high_watermark, &[(1, 0), (2, 9_000), (3, 9_000)]));
            let controllers = vec![QueriedController { node_id: Some(node(1)), address: String::new(), response }];
            evaluator.record_controllers(&QuorumObservation { at: at(NOW - 30 + u64::from(second)), controllers });
        }
        assert_eq!(evaluator.quorum.as_ref().unwrap().state, QuorumState::MajorityLost);
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{records_per_second}");
    }
}

#[test]
fn missing_leader_permits_nothing_while_a_peer_reaches_one() {
    for (peer_letters, want) in [("lcc", vec!["QuorumUnknown"]), ("ccc", vec![])] {
        let mut evaluator = observed(node_config(2), &quorum(QuorumState::Leaderless, 60, "ccc"));
        evaluator.record_peers(&[(node(3), quorum(QuorumState::Healthy, 99, peer_letters))]);
        assert_eq!(reasons(&stop_inputs(&evaluator)).0, want, "{peer_letters}");
    }
}

proptest! {
    #[test]
    fn of_several_announced_nodes_exactly_one_may_stop(ids in prop::collection::btree_set(1i32..6, 2..5)) {
        let may_go = ids.iter().filter(|id| {
            let peers: Vec<_> = ids.iter().filter(|one| one != id).map(|one| (*one, true, false, 0)).collect();
            peer_refusal(**id, Some(5), &peers).is_none()
        });
        prop_assert_eq!(may_go.collect::<Vec<_>>(), [ids.first().unwrap()]);
    }
}
