//! Searches for a history in which records are deleted without an approval, or in which too much is held back.
//!
//! 1. No step deletes a record without an approval. Each approval works once, and not after its expiry.
//! 2. No harmless step is held back, nothing is held back without a message, and every printed approval works.
//! 3. Only a new property replaces a value that was set by hand, and never with a shorter retention.
//!
//! The design does not cover these histories, so [`records`] expects nothing of them:
//!
//! - A restore of the metadata to a time before a cut. It forgets the use of the approval, which works again until it expires.
//! - All brokers that have applied a cut are down from its revert until a rollback to it. Only they can close its approval.
//! - The brokers that have an extension are all down while the others compare their retention, which each agent does once.
//! - A broker gets records from peers with another cleanup policy than its own or each other's, or from a peer with a value by
//!   hand or an override.
//! - A running broker has missed a longer `offsets.retention.minutes`, which it gets only with its next restart.
//! - A declared topic comes to depend on a default that a person has set, and that person deletes it.
//!
//! No history has a `${…}`, a damaged note, tiered storage, a rejected entry, or an agent of 0.10.0.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

mod kafka;
mod world;
mod records;
mod checker;

use std::cell::Cell;

use kraftlet::cluster::PropertyOrigin;
use kraftlet::pki::Fingerprint;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{RngSeed, TestRunner};

use self::checker::Step::{
    AddBroker, Approve, BackUp, ByHand, Commit, DaysPass, Declare, DeleteByHand, Everywhere, File, On, Override, Paste,
    Reinstall, RestoreDisk, RestoreMetadata, Rollback, Settle, TopicByHand, Variable,
};
use self::checker::{Checker, Step};
use self::kafka::{
    BYTES, COMPACT, DEFAULT, DEFAULT_DAYS, DELETE, HOURS, LAG, MIN_ISR, OFFSETS, POLICY, RETENTION, SIZE, THREADS,
    TOPIC_KEYS, Values, text,
};
use self::world::Event::{
    AgentRestarts, AgentRuns, DiskIsReplaced, KafkaRestarts, KafkaStops, PodIsReplaced, PodStops, SettingsArrive,
};
pub(super) use self::world::pasted;
use self::world::{Fault, NODES, World};
use crate::simulation::{is_full_size, seeds};

/// The agents cannot notice a value that replaces an equal one. So no line has one of these, and a node gets one more.
const BY_HAND: [i32; 3] = [2, 30, 100];

const ROLL: Step = Everywhere(PodIsReplaced);
const REMOVAL: Step = Commit("all", RETENTION, None);
const APPROVAL: Step = Approve(0);
const TOPIC_TIME: &str = TOPIC_KEYS[0];

/// One of the keys, and a value or its removal.
fn any_property(keys: &[&'static str]) -> impl Strategy<Value = (&'static str, Option<i32>)> + use<> {
    (select(keys.to_vec()), prop::option::weighted(0.75, 0..5_usize)).prop_map(|(key, index)| {
        let values = match key {
            POLICY | "cleanup.policy" => [DELETE, COMPACT, COMPACT | DELETE, DELETE, COMPACT],
            RETENTION | HOURS | BYTES | "retention.ms" | "retention.bytes" => [1, 4, 12, 64, -1],
            _ => [1, 4, 12, 64, 12],
        };
        (key, index.map(|index| values[index]))
    })
}

fn any_value_by_hand(keys: &[&'static str]) -> impl Strategy<Value = Step> + use<> {
    let place = (select(keys.to_vec()), prop::option::of(0..NODES));
    (place, select(&BY_HAND)).prop_map(|((key, node), value)| ByHand(key, node, value + i32::from(node.is_some())))
}

fn any_event() -> impl Strategy<Value = Step> {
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
    (0..5_usize, select(events)).prop_map(|(node, event)| On(node, event))
}

/// Commits that overlap, beside values by hand and overrides.
fn any_step_with_persons() -> impl Strategy<Value = Vec<Step>> {
    let property = any_property(&[RETENTION, RETENTION, RETENTION, SIZE, THREADS, MIN_ISR]);
    let step = prop_oneof![
        12 => (select(vec!["all", "all", "combined"]), property).prop_map(|(group, (key, value))| Commit(group, key, value)),
        2 => any_value_by_hand(&[RETENTION, RETENTION, SIZE]),
        1 => select(&BY_HAND).prop_map(|value| ByHand(MIN_ISR, None, value)),
        1 => any_property(&[RETENTION]).prop_map(|(key, value)| Variable(0, key, value)),
        1 => (0..NODES, any_property(&[RETENTION])).prop_map(|(node, (_, value))| Override(node, value)),
        20 => any_event(),
        3 => select(vec![ROLL, Paste, APPROVAL]),
        5 => Just(Settle),
    ];
    step.prop_map(|step| vec![step])
}

/// Most changes are about the time, so that they meet. Half of them come to rest.
fn any_step_for_records() -> impl Strategy<Value = Vec<Step>> {
    let property = || any_property(&[RETENTION, RETENTION, RETENTION, RETENTION, HOURS, BYTES, POLICY, LAG, OFFSETS]);
    let of_topic = || any_property(&[&TOPIC_KEYS[..], &[TOPIC_TIME, TOPIC_TIME, "cleanup.policy"]].concat());
    let of_pod = select(vec![PodStops, PodStops, PodIsReplaced, DiskIsReplaced]);
    let step = prop_oneof![
        14 => property().prop_map(|(key, value)| Commit("all", key, value)),
        3 => (0..2_usize, property()).prop_map(|(pool, (key, value))| File(pool, key, value)),
        3 => (0..2_usize, property()).prop_map(|(pool, (key, value))| Variable(pool, key, value)),
        10 => of_topic().prop_map(|(key, value)| Declare(key, value)),
        10 => select(vec![1, 1, 2, 2, 3, 5]).prop_map(Rollback),
        2 => (0..6_usize).prop_map(Reinstall),
        10 => (0..4_usize).prop_map(Approve),
        5 => Just(Paste),
        3 => select(vec![1, 8]).prop_map(DaysPass),
        1 => any_value_by_hand(&[RETENTION]),
        1 => of_topic().prop_map(|(key, value)| TopicByHand(key, value)),
        4 => (0..2_usize).prop_map(AddBroker),
        2 => (0..5_usize).prop_map(RestoreDisk),
        2 => any::<bool>().prop_map(RestoreMetadata),
        10 => (0..5_usize, of_pod).prop_map(|(node, event)| On(node, event)),
        10 => any_event(),
        9 => select(vec![ROLL, ROLL, BackUp, BackUp, DeleteByHand, Everywhere(PodStops), Everywhere(AgentRestarts)]),
    ];
    (step, any::<bool>()).prop_map(|(step, rests)| if rests { vec![step, Settle] } else { vec![step] })
}

/// Returns how many approved cuts have deleted records, for pools and for the topic. A failure is shrunk.
fn search(step: impl Strategy<Value = Vec<Step>>, max_steps: usize, cases: u32) -> [usize; 2] {
    let history = prop::collection::vec(step, 1..max_steps).prop_map(|steps| steps.concat());
    let cases = if is_full_size() { 25 * cases } else { cases };
    let cuts = Cell::new([0; 2]);
    for seed in seeds() {
        let config = ProptestConfig {
            cases,
            rng_seed: RngSeed::Fixed(seed),
            failure_persistence: None,
            max_shrink_iters: 1000,
            ..ProptestConfig::default()
        };
        let result = TestRunner::new(config).run(&history, |steps| {
            let mut checker = Checker::start(World::new());
            checker.run(&steps).and_then(|()| checker.check_end()).map_err(TestCaseError::fail)?;
            cuts.update(|cuts| std::array::from_fn(|kind| cuts[kind] + checker.judge.cuts[kind]));
            Ok(())
        });
        assert!(result.is_ok(), "seed {seed}: {result:?}");
    }
    cuts.get()
}

#[test]
fn no_step_deletes_a_record_without_an_approval() {
    let cuts = search(any_step_for_records(), 40, 40);
    assert!(cuts.iter().all(|count| *count >= 5), "{cuts:?}");
}

#[test]
fn only_a_new_line_replaces_a_value_by_hand() {
    search(any_step_with_persons(), 80, 32);
}

fn line(value: i32) -> Step {
    Commit("all", RETENTION, Some(value))
}

/// After each step has settled, all nodes must use its value.
#[track_caller]
fn check(key: &str, steps: &[(Step, i32)]) {
    let mut checker = Checker::start(World::new());
    for (step, want) in steps {
        checker.run(&[step.clone(), Settle]).unwrap();
        assert_eq!(checker.world.in_use(key), [*want; NODES], "{step:?}");
    }
}

#[test]
fn checker_finds_each_planted_fault() {
    let extension = [line(64), Settle];
    let repetition = [line(1), APPROVAL, line(64), Settle, Rollback(1), Settle];
    let pin = [line(1), Settle, Paste, Declare(TOPIC_TIME, Some(64)), On(1, SettingsArrive), On(1, AgentRuns)];
    for (fault, steps, want) in [
        (Fault::AgentHoldsNothing, &[Rollback(1), Settle][..], "node 0 deletes days of records of topic 0: 64 to 7"),
        (Fault::InitHoldsNothing, &[ROLL, Settle, Reinstall(1)], "node 0 deletes days of records of topic 0: 64 to 7"),
        (Fault::UseIsNotRecorded, &repetition, "node 0 deletes days of records of topic 0: 64 to 1"),
        (Fault::PeersAreIgnored, &[File(1, RETENTION, Some(4)), AddBroker(1)], "node 3 deletes days of records"),
        (Fault::CutWaitsForNoTopic, &pin, "node 1 deletes days of records of the declared topic: 64 to 1"),
        (Fault::DefaultsAreUnread, &[Declare(TOPIC_TIME, Some(12)), Settle], "node 0 deletes records by"),
        (Fault::ApprovalsAreUnread, &[line(1), APPROVAL], "a printed approval fails"),
        (Fault::MessageIsLost, &[line(1), Settle], "node 0 holds back log.retention.ms=1 without a message"),
    ] {
        let run = |fault| Checker::start(World { fault, ..World::new() }).run(&[&extension, steps].concat());
        assert_eq!(run(None), Ok(()), "{fault:?}");
        let found = run(Some(fault)).unwrap_err();
        assert!(found.starts_with(want), "{fault:?}: {found}");
    }
}

#[test]
fn checker_finds_a_harmless_step_that_is_held_back() {
    let mut checker = Checker::start(World::new());
    checker.world.nodes[0].note.as_mut().unwrap().set(RETENTION, &text(RETENTION, 64));
    let found = checker.run(&[line(12), ROLL, Settle]).unwrap_err();
    assert!(found.starts_with("node 0 holds back a harmless step"), "{found}");
}

#[test]
fn removal_that_shortens_waits_for_an_approval() {
    let [agents, containers] = [AgentRestarts, KafkaRestarts].map(Everywhere);
    let restarts = [(agents, 64), (containers, 64), (ROLL, 64)];
    check(RETENTION, &[&[(line(64), 64), (REMOVAL, 64)], &restarts[..], &[(APPROVAL, DEFAULT_DAYS)]].concat());

    let of_role = |value| Commit("combined", RETENTION, value);
    check(RETENTION, &[(of_role(Some(64)), 64), (line(1), 64), (of_role(None), 64), (ROLL, 64), (APPROVAL, 1)]);
}

#[test]
fn revert_of_a_cut_needs_no_restart() {
    let cut = [(line(1), DEFAULT_DAYS), (APPROVAL, 1)];
    check(RETENTION, &[&cut[..], &[(REMOVAL, DEFAULT_DAYS)], &cut, &[(ROLL, 1), (REMOVAL, DEFAULT_DAYS)]].concat());
    check(RETENTION, &[(line(64), 64), (ROLL, 64), (line(1), 64), (APPROVAL, 1), (line(64), 64), (Rollback(1), 64)]);
}

#[test]
fn broker_follows_its_pool_after_the_expiry() {
    let mut checker = Checker::start(World::new());
    checker.run(&[On(2, PodStops), line(1), APPROVAL, DaysPass(8), On(2, PodIsReplaced), Settle]).unwrap();
    assert_eq!(checker.world.in_use(RETENTION), [1; NODES]);
}

#[track_caller]
fn check_history(steps: &[Step]) {
    let mut checker = Checker::start(World::new());
    assert_eq!(checker.run(steps).and_then(|()| checker.check_end()), Ok(()));
}

#[test]
fn broker_with_records_takes_no_policy_from_its_pool() {
    let policy = Variable(0, POLICY, Some(COMPACT));
    check_history(&[policy, On(0, PodIsReplaced), APPROVAL, line(1), Settle, On(0, AgentRestarts), Settle]);
}

#[test]
fn empty_disk_that_starts_first_is_compared_with_its_pool() {
    let held = [AddBroker(1), File(0, RETENTION, Some(64)), ROLL, Settle, Rollback(1), Settle];
    let start = [Everywhere(PodStops), On(0, DiskIsReplaced), On(1, PodIsReplaced), On(3, PodIsReplaced), Settle];
    check_history(&[&held[..], &start].concat());
}

#[test]
fn broker_that_follows_a_cut_still_takes_an_extension() {
    let missed = [On(2, PodStops), Commit("all", BYTES, Some(4)), APPROVAL, line(64), Settle, REMOVAL, Settle];
    let start = [Everywhere(PodStops), On(2, PodIsReplaced), Settle, On(0, PodIsReplaced), Settle];
    check_history(&[&missed[..], &start].concat());
}

#[test]
fn unused_approval_expires() {
    let mut checker = Checker::start(World::new());
    checker.run(&[line(1), Settle, Paste, DaysPass(8), Settle]).unwrap();
    assert_eq!(checker.world.in_use(RETENTION), [DEFAULT_DAYS; NODES]);
}

#[test]
fn value_by_hand_outlasts_removals_and_reverts() {
    let by_hand = |value| (ByHand(RETENTION, None, value), value);
    check(RETENTION, &[(line(12), 12), by_hand(100), (REMOVAL, 100), (ROLL, 100)]);
    check(RETENTION, &[by_hand(100), (line(100), 100), (ROLL, 100), (REMOVAL, 100), (ROLL, 100)]);
    check(RETENTION, &[(line(12), 12), (line(1), 12), (APPROVAL, 1), (ROLL, 1), by_hand(100), (line(12), 100)]);

    let revert = [(line(12), 12), (ROLL, 12), (line(64), 64), by_hand(2), (line(12), 2), (APPROVAL, 2)];
    check(RETENTION, &[&revert[..], &[(line(13), 13), (line(4), 13), (APPROVAL, 13)]].concat());
}

#[test]
fn value_by_hand_can_go_while_the_files_are_outdated() {
    for steps in [[ByHand(RETENTION, None, 100), Settle, line(100)], [line(64), Settle, ByHand(RETENTION, None, 100)]] {
        let mut checker = Checker::start(World::new());
        checker.run(&steps).and_then(|()| checker.run(&[Settle])).unwrap();
        checker.run(&[DeleteByHand]).unwrap();
        assert_eq!(checker.world.in_use(RETENTION), [100; NODES]);
    }
}

#[test]
fn copy_of_a_value_by_hand_is_no_retention_of_the_pool() {
    for restart in [AgentRestarts, PodIsReplaced, DiskIsReplaced] {
        let mut checker = Checker::start(World::new());
        checker.run(&[line(64), Settle, ByHand(RETENTION, None, 100), Settle]).unwrap();
        checker.run(&[On(1, restart), DeleteByHand, On(1, AgentRuns), Settle]).unwrap();
        assert_eq!(checker.world.in_use(RETENTION), [64; NODES], "{restart:?}");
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
    let mut checker = Checker::start(World::new());
    checker.run(&[line(64), Settle]).unwrap();
    checker.run(&[16, 32, 64].map(|size| ByHand(THREADS, None, size))).unwrap();

    for event in [KafkaRestarts, AgentRuns, AgentRuns, AgentRuns] {
        checker.world.execute(0, event);
    }
    assert_eq!([checker.world.in_use(RETENTION), checker.world.in_use(THREADS)], [[64; NODES]; 2]);
}

#[test]
fn variables_and_overrides_hide_a_line() {
    let mut checker = Checker::start(World::new());
    checker.run(&[Variable(0, RETENTION, Some(12)), On(1, PodIsReplaced), Rollback(1), Settle]).unwrap();
    checker.run(&[Override(0, Some(100)), line(64), On(0, PodIsReplaced), Settle]).unwrap();
    assert_eq!(checker.world.in_use(RETENTION), [100, 12, 64]);

    let reports = checker.world.nodes.into_iter().map(|node| node.report.unwrap());
    assert_eq!(
        Vec::from_iter(reports.map(|one| [one.in_force, one.hidden_line.is_some()])),
        [[false, false], [true, true], [true, false]]
    );
}

#[test]
fn min_isr_follows_its_line_and_not_the_brokers() {
    check(MIN_ISR, &[(Commit("all", MIN_ISR, Some(3)), 3), (ROLL, 3), (Commit("all", MIN_ISR, None), 1)]);

    let mut checker = Checker::start(World::new());
    checker.world.git.lines[0].insert((PropertyOrigin::Default, MIN_ISR), 2);
    checker.run(&[Settle, ROLL, Settle]).unwrap();
    assert_eq!(checker.world.in_use(MIN_ISR), [1; NODES]);
}

/// A value and its note, as an agent of 0.5.0 has written them.
fn of_former_agent(key: &str, value: i32) -> Values {
    let hash = &Fingerprint::of(text(key, value).as_bytes()).to_string()[..16];
    let note =
        format!("listener.name.kraftlet_v1_{}_agent-{hash}-{hash}.max.connection.creation.rate", key.replace('.', "_"));
    [(key.to_owned(), text(key, value)), (note, "2147483647".to_owned())].into()
}

/// Starts new pods with this line.
fn upgrade(world: &mut World, key: &'static str, line: i32) {
    world.git.lines[0].insert((PropertyOrigin::Settings("all"), key), line);
    for event in [PodIsReplaced, AgentRuns, AgentRuns, AgentRuns] {
        (0..NODES).for_each(|node| world.execute(node, event));
    }
}

#[test]
fn thread_pools_of_0_5_0_give_way_to_the_file() {
    for (is_of_cluster, written, line) in
        [(false, 12, 12), (false, 16, 64), (false, 16, 33), (true, 12, 12), (true, 12, 10)]
    {
        let mut world = World::new();
        *(if is_of_cluster { &mut world.cluster } else { &mut world.nodes[1].kafka.dynamic }) =
            of_former_agent(THREADS, written);
        upgrade(&mut world, THREADS, line);

        assert_eq!(world.in_use(THREADS), [line; NODES]);
        assert_eq!([&world.cluster, &world.nodes[1].kafka.dynamic], [&Values::new(); 2], "{written} {line}");
    }
}

#[test]
fn upgrade_keeps_the_longer_of_line_and_override() {
    for (of_command, want) in [(4, 12), (64, 64)] {
        let mut world = World::new();
        world.nodes[0].overrides.insert(RETENTION.to_owned(), text(RETENTION, of_command));
        world.nodes[0].kafka.dynamic = of_former_agent(RETENTION, 12);
        upgrade(&mut world, RETENTION, 12);
        // The other brokers cannot tell an override from a property, and take the longest retention of their pool.
        assert_eq!(world.in_use(RETENTION), [want; NODES]);
    }
}

#[test]
fn kafka_3_8_loses_a_value_only_beside_its_retention() {
    let mut world = World { release: Some("3.8.0"), ..World::new() };
    world.nodes[0].kafka.dynamic = of_former_agent(SIZE, 12);
    for line in [30, 64] {
        upgrade(&mut world, RETENTION, line);
        assert_eq!(world.nodes[0].kafka.dynamic, of_former_agent(RETENTION, line));
        assert_eq!(world.nodes[1].kafka.dynamic, Values::new());
    }
}
