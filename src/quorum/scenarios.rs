//! Outages and other scenarios: one observation each second, and the expected evaluation of each.

use std::time::Duration;

use proptest::prelude::*;

use crate::cluster::QuorumKind;
use crate::kafka::QuorumInfo;
use crate::quorum::evaluator::QuorumEvaluator;
use crate::quorum::node_config::{NO_OP_INTERVAL, NodeConfig};
use crate::quorum::observation::{
    BrokerObservation, ControllerResponse, ListenerState, QueriedController, QuorumObservation,
};
use crate::quorum::peer_links::PeerLinks;
use crate::quorum::status::{ControllerStatus as M, QuorumState as Q};
use crate::quorum::stop::decision::StopInputs;
use crate::quorum::testing::{at, info, node, node_config, observed_controllers};

/// So many seconds with the same observation (see [`parse_observation`]), and the expected quorum and node status.
type ScenarioStep = (u64, &'static str, Q, M);

/// `L2e8 slc` is the response of leader 2 in epoch 8: voter 1 is silent and 3 is caught up. ` =` after it: the high
/// watermark does not advance. Without a leader there is one letter for each controller, as in
/// [`observed_controllers`]. ` own:s` is the node's own port, ` | ` separates two responses of one observation, `
/// at+60` sets the clock.
fn parse_observation(text: &str, second: u64, config: &NodeConfig) -> QuorumObservation {
    let mut controllers = Vec::new();
    for part in text.split(" | ") {
        let mut tokens = part.split(' ');
        let first = tokens.next().unwrap();
        let Some((leader, epoch)) = first.strip_prefix('L').and_then(|rest| rest.split_once('e')) else {
            controllers.extend(observed_controllers(first));
            continue;
        };
        let leader: i32 = leader.parse().unwrap();
        let letters = tokens.next().unwrap();
        let ago = |letter| match letter {
            'l' => 0,
            'c' => 300,
            's' => 4_000,
            other => unreachable!("{other}"),
        };
        let voters: Vec<_> = (1..).zip(letters.chars().map(ago)).collect();
        let is_stalled = part.contains(" =");
        let high_watermark = if is_stalled { 100 } else { 1_000 + 2 * i64::try_from(second).unwrap() };
        let response = ControllerResponse::Leader(info(leader, epoch.parse().unwrap(), high_watermark, &voters));
        let address = format!("host{leader}:9093");
        controllers.push(QueriedController { node_id: Some(node(leader)), address, response });
    }
    if let Some((_, letter)) = text.split_once(" own:") {
        let mut controller = observed_controllers(&letter[..1]).remove(0);
        controller.node_id = Some(config.node_id);
        controllers.insert(0, controller);
    }
    let jump = text.split_once(" at+").map_or(0, |(_, jump)| jump.parse().unwrap());
    QuorumObservation { at: at(second + jump), controllers }
}

impl NodeConfig {
    fn run_scenario(&self, script: &[ScenarioStep]) -> QuorumEvaluator {
        let mut evaluator = QuorumEvaluator::new(self.clone());
        let mut second = 0;
        for &(seconds, observation, quorum, controller) in script {
            for _ in 0..seconds {
                evaluator.record_controllers(&parse_observation(observation, second, self));
                let found = (evaluator.quorum.as_ref().unwrap(), evaluator.controller.as_ref().unwrap());
                let text = format!("second {second}, {observation}: {} / {}", found.0.message, found.1.message);
                assert_eq!((found.0.state, found.1.status), (quorum, controller), "{text}");
                second += 1;
            }
        }
        evaluator
    }
}

#[test]
fn failed_follower_degrades_the_quorum() {
    let evaluator = node_config(1).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::Leader),
        (3, "L1e7 lcs", Q::Healthy, M::Leader),
        (9, "L1e7 lcs", Q::Degraded, M::Leader),
    ]);
    let quorum = evaluator.quorum.as_ref().unwrap();
    assert_eq!((quorum.since, quorum.spare_voters, quorum.epochs_per_minute), (at(5), Some(0), 0));
    assert_eq!(
        quorum.message,
        "node 1 leads in epoch 7; 2 of 3 voters caught up, none can fail: voter 3 has not fetched for 4.0 s"
    );
    node_config(1).run_scenario(&[(9, "L1e7 lcs", Q::Degraded, M::Leader), (1, "L1e7 lcc", Q::Healthy, M::Leader)]);
}

#[test]
fn failover_raises_no_alarm() {
    node_config(3).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (9, "cff", Q::Healthy, M::CaughtUp),
        (3, "L2e9 slc", Q::Healthy, M::CaughtUp),
        (60, "L2e9 slc", Q::Degraded, M::CaughtUp),
        (5, "L2e9 clc", Q::Healthy, M::CaughtUp),
    ]);
}

#[test]
fn lost_majority_recovers_with_a_new_leader() {
    let lost = [
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (10, "ccf", Q::Healthy, M::CaughtUp),
        (20, "ccf", Q::MajorityLost, M::Unknown),
    ];
    let evaluator = node_config(3).run_scenario(&lost);
    let quorum = evaluator.quorum.as_ref().unwrap();
    assert_eq!((quorum.since, quorum.leader_responded_at, quorum.spare_voters), (at(5), Some(at(4)), None));
    assert_eq!((quorum.leader, quorum.epoch), (Some(node(1)), Some(7)));
    assert_eq!(
        quorum.message,
        "no leader responds, and too few controllers are running to elect one: of 3 voters, 1 is responding (3), 2 are \
         down (1, 2), and 2 are needed; the last leader was node 1, in epoch 7"
    );
    let back = [
        (3, "cff", Q::Leaderless, M::Unknown),
        (1, "L2e9 slc", Q::Degraded, M::CaughtUp),
        (2, "L2e9 clc", Q::Healthy, M::CaughtUp),
    ];
    node_config(3).run_scenario(&[lost.as_slice(), &back].concat());
}

#[test]
fn resumed_leader_of_an_old_epoch_is_ignored() {
    node_config(1).run_scenario(&[
        (5, "L1e7 lcc own:f", Q::Healthy, M::Leader),
        (3, "sff", Q::Healthy, M::Leader),
        (2, "L2e8 slc own:s", Q::Healthy, M::Wedged),
        (1, "L2e8 slc own:s", Q::Healthy, M::Wedged),
        (9, "L2e8 slc own:s", Q::Degraded, M::Wedged),
        // The process resumes, and still claims to be the leader.
        (2, "L1e7 lcc own:l", Q::Degraded, M::Wedged),
        (2, "L1e7 lcc | L2e8 slc own:l", Q::Degraded, M::Silent),
        (5, "L2e8 clc own:f", Q::Healthy, M::CaughtUp),
    ]);
}

#[test]
fn leader_without_followers_has_lost_the_majority() {
    node_config(1).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::Leader),
        (10, "L1e7 lss", Q::Healthy, M::Leader),
        (5, "L1e7 lss", Q::MajorityLost, M::Leader),
        (5, "faa", Q::Unknown, M::Unknown),
        (1, "L2e8 clc", Q::Healthy, M::CaughtUp),
    ]);
}

#[test]
fn controller_rejected_by_its_peers_is_silent() {
    let rejected = "L1e7 lcs own:r";
    let evaluator = node_config(3).run_scenario(&[
        (5, "L1e7 lcc own:f", Q::Healthy, M::CaughtUp),
        (3, rejected, Q::Healthy, M::CaughtUp),
        (60, rejected, Q::Degraded, M::Silent),
    ]);
    let rejections = &evaluator.history.rejections;
    assert_eq!(rejections.len(), 1);
    assert_eq!((rejections[0].name.as_str(), rejections[0].message.as_str()), ("3", "the certificate is not trusted"));
    // All controllers reject this agent: that proves nothing about the quorum.
    node_config(3).run_scenario(&[(10, "rrr", Q::Unknown, M::Unknown), (60, "rrr", Q::Unknown, M::Unknown)]);
}

#[test]
fn isolated_agent_reports_unknown() {
    let healthy = (5, "L1e7 lcc", Q::Healthy, M::CaughtUp);
    node_config(3).run_scenario(&[healthy, (10, "aaf", Q::Healthy, M::CaughtUp), (60, "aaf", Q::Unknown, M::Unknown)]);
    let broker = (5, "L1e7 lcc", Q::Healthy, M::Observer);
    node_config(101).run_scenario(&[broker, (10, "aaa", Q::Healthy, M::Observer), (60, "aaa", Q::Unknown, M::Unknown)]);
}

#[test]
fn quorum_with_majority_but_no_leader_is_leaderless() {
    let evaluator = node_config(3).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (10, "fff", Q::Healthy, M::CaughtUp),
        (60, "fff", Q::Leaderless, M::Unknown),
        // One of them fails: the time of the outage stays the same.
        (60, "sfc", Q::MajorityLost, M::Unknown),
    ]);
    assert_eq!(evaluator.quorum.as_ref().unwrap().since, at(5));
}

#[test]
fn stalled_high_watermark_means_wedged() {
    let evaluator = node_config(3).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (11, "L1e7 lcc =", Q::Healthy, M::CaughtUp),
        (5, "L1e7 lcc =", Q::Wedged, M::CaughtUp),
    ]);
    assert_eq!(evaluator.quorum.as_ref().unwrap().since, at(5));
    // The time without a response does not count, and a new leader begins from zero.
    node_config(3).run_scenario(&[
        (5, "L1e7 lcc =", Q::Healthy, M::CaughtUp),
        (9, "sff", Q::Healthy, M::CaughtUp),
        (11, "L1e7 lcc =", Q::Healthy, M::CaughtUp),
        (3, "L1e7 lcc =", Q::Wedged, M::CaughtUp),
        (5, "L2e8 clc =", Q::Healthy, M::CaughtUp),
    ]);
    let idle = NodeConfig { no_op_interval: None, ..node_config(1) };
    let evaluator = idle.run_scenario(&[(5, "L1e7 lcc", Q::Healthy, M::Leader)]);
    assert_eq!(evaluator.config.wedged_after(), Duration::from_secs(10));
}

#[test]
fn frequent_leader_changes_are_unstable() {
    let term = |epoch: &'static str, state| (15, epoch, state, M::CaughtUp);
    let evaluator = node_config(3).run_scenario(&[
        term("L1e1 lcc", Q::Healthy),
        term("L2e2 clc", Q::Healthy),
        term("L1e4 lcc", Q::Healthy),
        term("L2e5 clc", Q::Healthy),
        term("L1e6 lcc", Q::Unstable),
        (3, "sff", Q::Unstable, M::CaughtUp),
        term("L2e7 clc", Q::Unstable),
    ]);
    let quorum = evaluator.quorum.as_ref().unwrap();
    assert_eq!((quorum.since, quorum.epochs_per_minute), (at(15), 3));
    assert_eq!(quorum.message, "node 2 leads in epoch 7; there were 3 new leaders and 3 new epochs in the last minute");
}

#[test]
fn clock_jumps_raise_no_alarm() {
    node_config(3).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (5, "L1e7 lcc = at+86400", Q::Healthy, M::CaughtUp),
        (2, "L1e7 lcc =", Q::Healthy, M::CaughtUp),
        (1, "cff at+86400", Q::Healthy, M::CaughtUp),
        (1, "cff at+100", Q::Healthy, M::CaughtUp),
        (1, "cff at+86400", Q::Healthy, M::CaughtUp),
        (1, "L2e8 clc at+999999", Q::Healthy, M::CaughtUp),
        (1, "L2e8 cls", Q::Healthy, M::CaughtUp),
        (1, "L2e8 cls at+999999", Q::Healthy, M::CaughtUp),
    ]);
}

#[test]
fn quorum_is_forming_only_until_its_first_leader() {
    let unformed = NodeConfig { formed: false, ..node_config(3) };
    let forms = [
        (60, "ccf", Q::Forming, M::Unknown),
        (60, "aaf", Q::Forming, M::Unknown),
        (60, "cff", Q::Forming, M::Unknown),
        (1, "L1e1 lcc", Q::Healthy, M::CaughtUp),
        (10, "ccf", Q::Healthy, M::CaughtUp),
        (10, "ccf", Q::MajorityLost, M::Unknown),
    ];
    unformed.run_scenario(&forms);
    assert_eq!(unformed.run_scenario(&forms[..2]).quorum.unwrap().since, at(0));
    // The quorum has formed, and this agent has just started.
    node_config(3).run_scenario(&[(10, "ccf", Q::Unknown, M::Unknown), (9, "ccf", Q::MajorityLost, M::Unknown)]);
}

/// The pods that a node needs for a quorum may be created or published only when this node is ready.
#[test]
fn controller_awaits_pods_without_dns_names() {
    for (id, observation, state, awaits_pods) in [
        // After a complete stop: the first pod, before and after its Kafka has started.
        (1, "cuu", Q::MajorityLost, true),
        (1, "fuu", Q::MajorityLost, true),
        // The second pod finds the first, which may not find it.
        (2, "ffu", Q::Leaderless, true),
        (4, "ffuf", Q::Leaderless, true),
        // The fourth pod is needed, because two others are down.
        (5, "fccuf", Q::MajorityLost, true),
        // The others may have a quorum without this node and the missing one.
        (5, "fffuf", Q::Leaderless, false),
        (5, "aaauf", Q::Unknown, false),
        // All pods exist.
        (3, "fff", Q::Leaderless, false),
        (3, "ccf", Q::MajorityLost, false),
        // This node is isolated, or its DNS server is down.
        (1, "faa", Q::Unknown, false),
        // Not even its own name exists: the names in the settings may be wrong.
        (1, "auu", Q::Unknown, false),
        (101, "uuu", Q::Unknown, false),
    ] {
        let controllers = (1..).zip(observation.chars()).map(|(id, _)| node(id)).collect();
        let config = NodeConfig { controllers, ..node_config(id) };
        let evaluator =
            config.run_scenario(&[(10, observation, Q::Unknown, M::Unknown), (1, observation, state, M::Unknown)]);
        assert_eq!(evaluator.quorum.unwrap().awaits_pods, awaits_pods, "{id} {observation}");
    }
    let alone = [(10, "fuu", Q::Unknown, M::Unknown), (1, "fuu", Q::MajorityLost, M::Unknown)];
    let evaluator = node_config(1).run_scenario(&alone);
    assert_eq!(
        evaluator.quorum.as_ref().unwrap().message,
        "no leader responds, and too few controllers are running to elect one: of 3 voters, 1 is responding (1), 2 are \
         without a DNS name (2, 3), and 2 are needed; the pods without a DNS name were not created yet, or are not \
         published until they are ready"
    );
    let stop = StopInputs {
        evaluator: &evaluator,
        peers: &[],
        links: &PeerLinks::default(),
        progress: &Default::default(),
        announced_at: None,
        now: at(11),
    }
    .evaluate();
    assert_eq!(stop.blockers, [], "its stop makes nothing worse");
}

#[test]
fn new_controller_awaits_pods_only_after_running_alone() {
    for (id, before, observation, seconds, awaits_pods) in [
        // With the policy Parallel, the names of the other pods resolve in time.
        (1, "cuu", "fuu", 45, false),
        (1, "fuu", "fff", 99, false),
        // With OrderedReady they do not, or their Services have no endpoints.
        (1, "cuu", "fuu", 46, true),
        (1, "ccc", "fcc", 46, true),
        (1, "caa", "faa", 46, true),
        // The second pod finds the first, which does not find it.
        (2, "fcu", "ffu", 1, true),
        // Its own Kafka does not run.
        (1, "cuu", "cuu", 99, false),
    ] {
        let unformed = NodeConfig { formed: false, ..node_config(id) };
        let evaluator = unformed
            .run_scenario(&[(60, before, Q::Forming, M::Unknown), (seconds, observation, Q::Forming, M::Unknown)]);
        assert_eq!(evaluator.quorum.unwrap().awaits_pods, awaits_pods, "{id} {observation} {seconds}");
    }
}

#[test]
fn controller_behind_a_service_awaits_pods_by_its_port() {
    for accepts in [false, true] {
        let mut evaluator = QuorumEvaluator::new(NodeConfig { formed: false, ..node_config(1) });
        evaluator.history.own_controller_accepts = accepts;
        for second in 0..46 {
            evaluator
                .record_controllers(&QuorumObservation { at: at(second), controllers: observed_controllers("ccc") });
        }
        assert_eq!(evaluator.quorum.unwrap().awaits_pods, accepts);
    }
}

#[test]
fn restart_of_the_leaders_pod_changes_nothing() {
    let restart = [
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (10, "uff", Q::Healthy, M::CaughtUp),
        (3, "L2e8 slc", Q::Healthy, M::CaughtUp),
    ];
    for steps in 1..=restart.len() {
        assert!(!node_config(3).run_scenario(&restart[..steps]).quorum.unwrap().awaits_pods, "{steps}");
    }
    // The former leader's pod does not come back, and the others elect none.
    let lost = [&restart[..2], &[(60, "uff", Q::Leaderless, M::Unknown)]].concat();
    assert!(node_config(3).run_scenario(&lost).quorum.unwrap().awaits_pods);
}

#[test]
fn recreated_quorum_is_accepted_and_loss_reported() {
    let evaluator = node_config(3).run_scenario(&[
        (5, "L1e7 lcc", Q::Healthy, M::CaughtUp),
        (10, "L1e1 lcc =", Q::Healthy, M::CaughtUp),
        (5, "L1e1 lcc =", Q::Healthy, M::CaughtUp),
    ]);
    let (_, message) = evaluator.history.metadata_loss.as_ref().unwrap();
    assert!(message.starts_with("the leader's epoch fell from 7 to 1:"), "{message}");
    assert_eq!(evaluator.quorum.as_ref().unwrap().epoch, Some(1));
    let evaluator = node_config(3)
        .run_scenario(&[(5, "L1e7 lcc", Q::Healthy, M::CaughtUp), (1, "L2e8 clc =", Q::Healthy, M::CaughtUp)]);
    assert!(evaluator.history.metadata_loss.is_some());
}

#[test]
fn spare_voters_are_counted_for_every_quorum_size() {
    let kinds = [QuorumKind::Static, QuorumKind::Dynamic];
    for (script, want) in [
        ([(5, "L1e7 l", Q::Healthy, M::Leader), (1, "c", Q::Healthy, M::Leader)], 0),
        ([(5, "L1e7 lcc", Q::Healthy, M::Leader), (1, "cff", Q::Healthy, M::Leader)], 1),
        ([(5, "L1e7 lccc", Q::Healthy, M::Leader), (9, "ffcc", Q::Healthy, M::Leader)], 1),
        ([(5, "L1e7 lcccc", Q::Healthy, M::Leader), (9, "fffcc", Q::Healthy, M::Leader)], 2),
        ([(5, "L1e7 lcccs", Q::Degraded, M::Leader), (9, "fffcc", Q::Degraded, M::Leader)], 1),
        ([(5, "L1e7 lcs", Q::Degraded, M::Leader), (9, "fffcc", Q::Degraded, M::Leader)], 0),
    ] {
        for kind in kinds {
            let config = NodeConfig { quorum: kind, ..node_config(1) };
            assert_eq!(config.run_scenario(&script[..1]).quorum.unwrap().spare_voters, Some(want), "{script:?}");
            assert_eq!(config.run_scenario(&script).quorum.unwrap().spare_voters, None);
        }
    }
    node_config(1).run_scenario(&[
        (5, "L1e7 lccc", Q::Healthy, M::Leader),
        (10, "ffcc", Q::Healthy, M::Leader),
        (1, "ffcc", Q::MajorityLost, M::Unknown),
    ]);
    let alone = [(5, "L1e7 l", Q::Healthy, M::Leader), (10, "c", Q::Healthy, M::Leader)];
    node_config(1).run_scenario(&[alone.as_slice(), &[(9, "c", Q::MajorityLost, M::Unknown)]].concat());
    node_config(1).run_scenario(&[(5, "L1e7 l", Q::Healthy, M::Leader), (4, "s own:s", Q::Healthy, M::Leader)]);
}

fn any_info() -> impl Strategy<Value = QuorumInfo> {
    let replica = (0i32..7, any::<Option<i64>>(), any::<Option<i64>>(), any::<Option<i64>>(), 0u8..3);
    let replicas = prop::collection::vec(replica, 0..7).prop_map(|rows| {
        let row = |(id, end, fetched, caught_up, directory)| crate::kafka::ReplicaState {
            replica_id: node(id),
            directory_id: (directory > 0).then_some(crate::kafka::Uuid([directory; 16])),
            log_end_offset: end,
            last_fetch_timestamp_ms: fetched,
            last_caught_up_timestamp_ms: caught_up,
        };
        rows.into_iter().map(row).collect::<Vec<_>>()
    });
    let high_watermark = prop_oneof![any::<Option<i64>>(), (0i64..9).prop_map(Some)];
    (prop::option::of(0i32..7), prop_oneof![any::<i32>(), 0i32..4], high_watermark, replicas.clone(), replicas)
        .prop_map(|(leader, leader_epoch, high_watermark, voters, observers)| QuorumInfo {
            voter_hosts: Vec::new(),
            leader_id: leader.map(node),
            leader_epoch,
            high_watermark,
            voters,
            observers,
        })
}

fn any_response() -> impl Strategy<Value = ControllerResponse> {
    prop_oneof![
        any_info().prop_map(ControllerResponse::Leader),
        (0usize..7).prop_map(|kind| observed_controllers(&"frscuan"[kind..=kind]).remove(0).response),
    ]
}

fn any_config() -> impl Strategy<Value = NodeConfig> {
    (0i32..7, any::<(bool, bool)>(), 0u64..5_000, prop::collection::btree_set((0i32..7).prop_map(node), 0..5)).prop_map(
        |(id, (is_static, formed), ms, controllers)| NodeConfig {
            quorum: if is_static { QuorumKind::Static } else { QuorumKind::Dynamic },
            formed,
            fetch_timeout: Duration::from_millis(ms),
            no_op_interval: (ms % 2 == 0).then_some(NO_OP_INTERVAL),
            controllers,
            ..node_config(id)
        },
    )
}

proptest! {
    #[test]
    fn any_observation_is_evaluated_within_bounds(
        config in any_config(),
        observations in prop::collection::vec(
            (0u64..100_000, prop::collection::vec((prop::option::of(0i32..7), any_response()), 0..5)),
            1..40,
        ),
    ) {
        let mut evaluator = QuorumEvaluator::new(config.clone());
        for (second, responses) in observations {
            let observed = |(id, answer): (Option<i32>, ControllerResponse)| {
                QueriedController { node_id: id.map(node), address: "host:9093".to_owned(), response: answer }
            };
            evaluator.record_controllers(&QuorumObservation { at: at(second), controllers: responses.into_iter().map(observed).collect() });
            let quorum = evaluator.quorum.as_ref().unwrap();
            let spare = usize::try_from(quorum.spare_voters.unwrap_or_default()).unwrap();
            prop_assert!(spare < quorum.voters.len().max(1));
            prop_assert!(quorum.since <= at(second));
            prop_assert!(evaluator.controller.as_ref().unwrap().since <= at(second));
            prop_assert!(quorum.state != Q::Forming || !config.formed);
            let has_leader = matches!(quorum.state, Q::Healthy | Q::Degraded | Q::Wedged | Q::Unstable);
            prop_assert!(!has_leader || quorum.leader.is_some() && !quorum.awaits_pods);
            evaluator.record_broker(&BrokerObservation {
                at: at(second),
                own_listener: ListenerState::Unknown,
                applied_offset: None,
                response_times: None,
listed_as_unfenced: Vec::new(),
            });
            prop_assert!(evaluator.broker.as_ref().unwrap().since <= at(second));
        }
    }
}
