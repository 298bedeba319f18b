//! Properties without a restart, under commits that overlap, variables, overrides, values by hand, stops and restarts.

mod world;
mod checker;

use kraftlet::cluster::PropertyOrigin;
use kraftlet::pki::Fingerprint;
use proptest::prelude::*;
use proptest::sample::select;

use self::checker::Step::{ByHand, Commit, Everywhere, On, Override, Settle, Variable};
use self::checker::{Checker, Step};
use self::world::Event::{AgentRestarts, AgentRuns, KafkaRestarts, KafkaStops, PodIsReplaced, SettingsArrive};
use self::world::{DEFAULT, MIN_ISR, NODES, RETENTION, SIZE, THREADS, Values, World};

/// The agents cannot notice a value that replaces an equal one. So no line has one of these, and a node gets one more.
const BY_HAND: [u32; 3] = [2, 30, 100];

const ROLL: Step = Everywhere(PodIsReplaced);
const REMOVAL: Step = Commit("all", RETENTION, None);

fn any_step() -> impl Strategy<Value = Step> {
    let value = || prop::option::weighted(0.7, select(vec![1, 4, 12, 64]));
    let group = select(vec!["all", "all", "combined"]);
    let key = select(vec![RETENTION, RETENTION, RETENTION, SIZE, THREADS, MIN_ISR]);
    let place = (select(vec![RETENTION, RETENTION, SIZE]), prop::option::of(0..NODES));
    let events = vec![
        SettingsArrive,
        SettingsArrive,
        AgentRuns,
        AgentRuns,
        AgentRestarts,
        KafkaStops,
        KafkaRestarts,
        PodIsReplaced,
    ];
    prop_oneof![
        12 => (group, key, value()).prop_map(|(group, key, value)| Commit(group, key, value)),
        2 => (place, select(&BY_HAND)).prop_map(|((key, node), value)| ByHand(key, node, value + u32::from(node.is_some()))),
        1 => select(&BY_HAND).prop_map(|value| ByHand(MIN_ISR, None, value)),
        1 => (0..NODES, value()).prop_map(|(node, value)| Variable(node, value)),
        1 => (0..NODES, value()).prop_map(|(node, value)| Override(node, value)),
        20 => (0..NODES, select(events)).prop_map(|(node, event)| On(node, event)),
        1 => Just(ROLL),
        5 => Just(Settle),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn only_a_changed_line_shortens_a_retention(steps in prop::collection::vec(any_step(), 1..80)) {
        let mut checker = Checker::start(World::default());
        prop_assert_eq!(checker.run(&steps).and_then(|()| checker.check_end()), Ok(()));
    }
}

fn line(value: u32) -> Step {
    Commit("all", RETENTION, Some(value))
}

/// After each step has settled, all nodes must use its value.
#[track_caller]
fn check(key: &str, steps: &[(Step, u32)]) {
    let mut checker = Checker::start(World::default());
    for (step, want) in steps {
        checker.run(&[step.clone(), Settle]).unwrap();
        assert_eq!(checker.world.in_use(key), [*want; NODES], "{step:?}");
    }
}

#[test]
fn checker_finds_an_agent_that_obeys_a_removal() {
    let mut checker = Checker::start(World { obeys_silence: true, ..World::default() });
    assert_eq!(
        checker.run(&[line(64), Settle, REMOVAL, Settle]),
        Err("node 0 shortens its retention from 64 to 8".to_owned())
    );
}

#[test]
fn removal_that_shortens_waits_for_the_new_pod() {
    let [agents, containers] = [AgentRestarts, KafkaRestarts].map(Everywhere);
    check(RETENTION, &[(line(64), 64), (REMOVAL, 64), (agents.clone(), 64), (containers, 64), (ROLL, DEFAULT)]);
    check(RETENTION, &[(line(12), 12), (ROLL, 12), (line(64), 64), (REMOVAL, 64), (line(12), 12)]);

    let of_role = |value| Commit("combined", RETENTION, value);
    check(
        RETENTION,
        &[(of_role(Some(64)), 64), (line(1), 64), (ROLL, 64), (of_role(None), 64), (agents.clone(), 64), (ROLL, 1)],
    );
    check(RETENTION, &[(of_role(Some(64)), 64), (line(1), 64), (of_role(None), 64), (agents, 64), (line(4), 4)]);
}

#[test]
fn revert_of_a_cut_needs_no_restart() {
    check(RETENTION, &[(line(1), 1), (REMOVAL, DEFAULT), (line(1), 1), (ROLL, 1), (REMOVAL, DEFAULT)]);
    check(
        RETENTION,
        &[(line(64), 64), (ROLL, 64), (line(1), 1), (line(64), 64), (line(1), 1), (ROLL, 1), (line(64), 64)],
    );
}

#[test]
fn value_by_hand_outlasts_removals_and_reverts() {
    let by_hand = |value| (ByHand(RETENTION, None, value), value);
    check(RETENTION, &[(line(12), 12), by_hand(100), (REMOVAL, 100), (ROLL, 100)]);
    check(RETENTION, &[by_hand(100), (line(100), 100), (ROLL, 100), (REMOVAL, 100), (ROLL, 100)]);
    check(RETENTION, &[(line(12), 12), (line(1), 1), (ROLL, 1), by_hand(100), (line(12), 100)]);
    check(
        RETENTION,
        &[(line(12), 12), (ROLL, 12), (line(64), 64), by_hand(2), (line(12), 2), (line(13), 13), (line(4), 13)],
    );
}

#[test]
fn value_by_hand_can_go_while_the_files_are_outdated() {
    for steps in [[ByHand(RETENTION, None, 100), Settle, line(100)], [line(64), Settle, ByHand(RETENTION, None, 100)]] {
        let mut checker = Checker::start(World::default());
        checker.run(&steps).and_then(|()| checker.run(&[Settle])).unwrap();
        checker.world.write(None, [(RETENTION.to_owned(), None)].into());
        assert_eq!(checker.world.in_use(RETENTION), [100; NODES]);
    }
}

#[test]
fn line_that_has_replaced_a_value_can_be_removed() {
    let size = |value| Commit("all", SIZE, value);
    check(SIZE, &[(ByHand(SIZE, None, 30), 30), (size(Some(1)), 1), (size(None), DEFAULT)]);
    check(SIZE, &[(ByHand(SIZE, None, 30), 30), (size(Some(1)), 1), (ROLL, 1), (size(None), 1), (ROLL, DEFAULT)]);
}

#[test]
fn retention_returns_beside_a_distant_thread_pool() {
    let mut checker = Checker::start(World::default());
    checker.run(&[line(64), Settle]).unwrap();
    checker.run(&[16, 32, 64].map(|size| ByHand(THREADS, None, size))).unwrap();

    for event in [KafkaRestarts, AgentRuns, AgentRuns, AgentRuns] {
        checker.world.execute(0, event);
    }
    assert_eq!([checker.world.in_use(RETENTION), checker.world.in_use(THREADS)], [[64; NODES]; 2]);
}

#[test]
fn variables_and_overrides_hide_a_line() {
    let mut checker = Checker::start(World::default());
    checker.run(&[Override(0, Some(64)), Variable(1, Some(12)), ROLL, Settle, line(4), Settle]).unwrap();
    assert_eq!(checker.world.in_use(RETENTION), [64, 12, 4]);

    let reports = checker.world.nodes.map(|node| node.report.unwrap());
    assert_eq!(
        reports.map(|one| [one.in_force, one.hidden_line.is_some()]),
        [[false, false], [true, true], [true, false]]
    );
}

#[test]
fn min_isr_follows_its_line_and_not_the_brokers() {
    check(MIN_ISR, &[(Commit("all", MIN_ISR, Some(3)), 3), (ROLL, 3), (Commit("all", MIN_ISR, None), 1)]);

    let mut checker = Checker::start(World::default());
    checker.world.settings.insert((PropertyOrigin::Default, MIN_ISR), 2);
    checker.run(&[Settle, ROLL, Settle]).unwrap();
    assert_eq!(checker.world.in_use(MIN_ISR), [1; NODES]);
}

/// A value and its note, as an agent of 0.5.0 has written them.
fn of_former_agent(key: &str, value: u32) -> Values {
    let hash = &Fingerprint::of(value.to_string().as_bytes()).to_string()[..16];
    let note =
        format!("listener.name.kraftlet_v1_{}_agent-{hash}-{hash}.max.connection.creation.rate", key.replace('.', "_"));
    [(key.to_owned(), value.to_string()), (note, "2147483647".to_owned())].into()
}

/// Starts new pods with this line.
fn upgrade(world: &mut World, key: &'static str, line: u32) {
    world.settings.insert((PropertyOrigin::Settings("all"), key), line);
    for event in [PodIsReplaced, AgentRuns, AgentRuns, AgentRuns] {
        (0..NODES).for_each(|node| world.execute(node, event));
    }
}

#[test]
fn thread_pools_of_0_5_0_give_way_to_the_file() {
    for (is_of_cluster, written, line) in
        [(false, 12, 12), (false, 16, 64), (false, 16, 33), (true, 12, 12), (true, 12, 10)]
    {
        let mut world = World::default();
        *(if is_of_cluster { &mut world.cluster } else { &mut world.nodes[1].dynamic }) =
            of_former_agent(THREADS, written);
        upgrade(&mut world, THREADS, line);

        assert_eq!(world.in_use(THREADS), [line; NODES]);
        assert_eq!([&world.cluster, &world.nodes[1].dynamic], [&Values::new(); 2], "{written} {line}");
    }
}

#[test]
fn upgrade_keeps_the_longer_of_line_and_override() {
    for (of_command, want) in [(4, 12), (64, 64)] {
        let mut world = World::default();
        world.nodes[0].overrides.insert(RETENTION.to_owned(), of_command.to_string());
        world.nodes[0].dynamic = of_former_agent(RETENTION, 12);
        upgrade(&mut world, RETENTION, 12);
        assert_eq!(world.in_use(RETENTION), [want, 12, 12]);
    }
}

#[test]
fn kafka_3_8_loses_a_value_only_beside_its_retention() {
    let mut world = World { release: Some("3.8.0"), ..World::default() };
    world.nodes[0].dynamic = of_former_agent(SIZE, 12);
    for line in [64, 30] {
        upgrade(&mut world, RETENTION, line);
        assert_eq!(world.nodes[0].dynamic, of_former_agent(RETENTION, line));
        assert_eq!(world.nodes[1].dynamic, Values::new());
    }
}
