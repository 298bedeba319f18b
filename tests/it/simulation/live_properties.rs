//! The plan for properties without a restart, under commits, changes by hand, restarts and lost disks.
//!
//! The stand-in for Kafka follows `DynamicBrokerConfig`. The checker knows only the order of the intents.

use std::collections::BTreeMap;

use kraftlet::cluster::{LiveValue, LiveValues, ProcessRoles};
use kraftlet::health::PropertiesSnapshot;
use kraftlet::kafka::{ConfigSource, ConfigSynonym, NodeConfig};
use kraftlet::operations::properties::{BrokerReport, ClusterVote, KeyChange, PropertyPlanner, intents, vote};
use kraftlet::pki::Fingerprint;
use proptest::prelude::*;

const NODES: usize = 3;
const RETENTION: &str = "log.retention.bytes";
const THREADS: &str = "num.io.threads";
const MIN_ISR: &str = "min.insync.replicas";
const KEYS: [&str; 3] = [RETENTION, THREADS, MIN_ISR];
const DEFAULT: &str = "8";

type Values = BTreeMap<String, String>;

#[derive(Debug, Clone)]
enum Intent {
    Commit(&'static str, Option<u32>),
    /// Without a node, the value is for the cluster.
    ByHand(&'static str, Option<usize>, u32),
}

#[derive(Debug, Clone, Copy)]
enum Event {
    SettingsArrive,
    AgentRuns,
    AgentRestarts,
    KafkaRestarts,
    /// Also with a lost disk, because the quorum has the dynamic configs.
    PodIsReplaced,
}

#[derive(Default)]
struct Node {
    file: Values,
    dynamic: Values,
    in_use: Values,
    settings: Values,
    planner: PropertyPlanner,
}

#[derive(Default)]
struct World {
    settings: Values,
    cluster: Values,
    nodes: [Node; NODES],
    /// The negative control.
    drops_notes: bool,
}

/// The values by hand that no commit has followed.
#[derive(Default)]
struct Checker(BTreeMap<(&'static str, Option<usize>), u32>);

fn value(values: &Values, key: &str) -> u32 {
    values.get(key).map_or(DEFAULT, String::as_str).parse().unwrap()
}

impl Node {
    /// Applies all configs, or none.
    fn reconfigure(&mut self, cluster: &Values) -> bool {
        let next = Values::from_iter([&self.file, cluster, &self.dynamic].into_iter().flat_map(Values::clone));
        let threads = value(&self.in_use, THREADS);
        let is_valid = (threads / 2..=threads * 2).contains(&value(&next, THREADS));
        if is_valid {
            self.in_use = next;
        }
        is_valid
    }

    fn describe(&self, cluster: &Values) -> Vec<NodeConfig> {
        let defaults = Values::from(KEYS.map(|key| (key.to_owned(), DEFAULT.to_owned())));
        let sources = [
            (ConfigSource::Node, &self.dynamic),
            (ConfigSource::Cluster, cluster),
            (ConfigSource::File, &self.file),
            (ConfigSource::Default, &defaults),
        ];

        let mut configs = Vec::new();
        for (key, in_use) in Values::from_iter(defaults.clone().into_iter().chain(self.in_use.clone())) {
            let synonyms = sources.iter().filter_map(|(source, values)| {
                Some(ConfigSynonym { key: key.clone(), value: Some(values.get(&key)?.clone()), source: *source })
            });
            configs.push(NodeConfig { key: key.clone(), value: Some(in_use), synonyms: synonyms.collect() });
        }
        configs
    }

    fn wanted(&self) -> LiveValues {
        KEYS.map(|key| (key, self.settings.get(key).cloned().map_or(LiveValue::Default, LiveValue::Text))).into()
    }
}

impl World {
    fn execute(&mut self, index: usize, event: Event) {
        let node = &mut self.nodes[index];
        match event {
            Event::SettingsArrive => node.settings = self.settings.clone(),
            Event::AgentRuns => drop(self.run_agent(index)),
            Event::AgentRestarts => node.planner = PropertyPlanner::default(),
            Event::KafkaRestarts => {
                node.in_use = node.file.clone();
                node.reconfigure(&self.cluster);
            }
            Event::PodIsReplaced => {
                node.file = self.settings.clone();
                for event in [Event::SettingsArrive, Event::AgentRestarts, Event::KafkaRestarts] {
                    self.execute(index, event);
                }
            }
        }
    }

    /// Returns whether the agent has written anything.
    fn run_agent(&mut self, index: usize) -> bool {
        let reports = Vec::from_iter((0..).zip(&self.nodes).map(|(id, node): (i32, _)| BrokerReport {
            node_id: id.try_into().unwrap(),
            properties: Some(PropertiesSnapshot {
                revision: Fingerprint::of(b""),
                intents: intents(&node.wanted()),
                has_current_file: node.file == node.settings,
                in_force: false,
            }),
            is_serving: true,
            is_in_sync: true,
        }));

        let node = &mut self.nodes[index];
        let mut plan = node.planner.plan(ProcessRoles::Combined, &node.wanted(), &node.describe(&self.cluster));
        plan.cluster.retain(|planned| vote(&reports[index], &reports, planned) == ClusterVote::Write);

        plan.cluster.iter().for_each(|planned| self.write(None, &planned.change));
        plan.node.iter().for_each(|change| self.write(Some(index), change));
        !plan.cluster.is_empty() || !plan.node.is_empty()
    }

    fn write(&mut self, node: Option<usize>, change: &KeyChange) {
        let stored = node.map_or(&mut self.cluster, |index| &mut self.nodes[index].dynamic);
        for (name, value) in change.writes.iter().filter(|(name, _)| !self.drops_notes || *name == change.key) {
            assert!(
                name != MIN_ISR || (node.is_none() && value.is_some()),
                "eligible leader replicas forbid {change:?}"
            );
            match value {
                Some(value) => stored.insert(name.clone(), value.clone()),
                None => stored.remove(name),
            };
        }

        for (index, one) in self.nodes.iter_mut().enumerate() {
            assert!(one.reconfigure(&self.cluster) || node != Some(index), "Kafka refuses {change:?}");
        }
    }

    fn retentions(&self) -> [u32; NODES] {
        self.nodes.each_ref().map(|node| value(&node.in_use, RETENTION))
    }
}

impl Checker {
    fn expected(&self, world: &World, key: &'static str, node: usize) -> u32 {
        if key == THREADS {
            let of_file = value(&world.nodes[node].file, key);
            return value(&world.settings, key).clamp(of_file / 2, of_file * 2);
        }
        self.0.get(&(key, Some(node))).or(self.0.get(&(key, None))).copied().unwrap_or(value(&world.settings, key))
    }

    /// Runs the events, and then lets all agents work. No agent may pass through a retention that nobody wants now.
    fn settle(&self, world: &mut World, events: &[(usize, Event)]) -> Result<(), String> {
        let before = world.retentions();
        let rounds = (0..5 * NODES)
            .flat_map(|turn| [Event::SettingsArrive, Event::AgentRuns].map(|event| (turn % NODES, event)));
        for (index, event) in events.iter().copied().chain(rounds) {
            let last = world.retentions();
            world.execute(index, event);
            for (node, now) in world.retentions().into_iter().enumerate() {
                if matches!(event, Event::AgentRuns)
                    && ![before[node], last[node], self.expected(world, RETENTION, node)].contains(&now)
                {
                    return Err(format!("node {node} passes through the retention {now}"));
                }
            }
        }

        for (key, node) in KEYS.into_iter().flat_map(|key| (0..NODES).map(move |node| (key, node))) {
            let found = value(&world.nodes[node].in_use, key);
            if found != self.expected(world, key, node) {
                return Err(format!("node {node} ends with {key}={found}"));
            }
        }
        Ok(())
    }
}

fn simulate(mut world: World, history: &[(Intent, Vec<(usize, Event)>)]) -> Result<(), String> {
    let mut checker = Checker::default();
    world.write(None, &KeyChange { key: MIN_ISR, writes: [(MIN_ISR.to_owned(), Some(DEFAULT.to_owned()))].into() });
    checker.settle(&mut world, &[])?;

    for (intent, events) in history {
        match *intent {
            Intent::Commit(key, value) => {
                let value = value.map(|value| value.to_string());
                if world.settings.remove(key) != value {
                    checker.0.retain(|(other, _), _| *other != key);
                }
                world.settings.extend(value.map(|value| (key.to_owned(), value)));
            }
            Intent::ByHand(key, node, value) => {
                world.write(node, &KeyChange { key, writes: [(key.to_owned(), Some(value.to_string()))].into() });
                checker.0.insert((key, node), value);
            }
        }
        checker.settle(&mut world, events)?;
    }

    checker.settle(&mut world, &Vec::from_iter((0..NODES).map(|node| (node, Event::PodIsReplaced))))?;
    assert!((0..NODES).all(|node| !world.run_agent(node)), "the agents do not come to rest");
    let stored = world.nodes.iter().flat_map(|node| node.dynamic.keys()).chain(world.cluster.keys());
    let by_hand = checker.0.keys().filter(|(key, _)| *key != MIN_ISR).count();
    assert_eq!(
        stored.filter(|name| !name.replace('_', ".").contains(MIN_ISR)).count(),
        2 * by_hand,
        "only values by hand and their notes stay"
    );
    Ok(())
}

fn any_intent() -> impl Strategy<Value = Intent> {
    let value = prop::option::weighted(0.8, prop::sample::select(vec![1, 4, 8, 12, 64]));
    prop_oneof![
        4 => (prop::sample::select(KEYS.to_vec()), value).prop_map(|(key, value)| Intent::Commit(key, value)),
        2 => (prop::option::of(0..NODES), 100..103_u32).prop_map(|(node, value)| Intent::ByHand(RETENTION, node, value)),
        1 => (100..103_u32).prop_map(|value| Intent::ByHand(MIN_ISR, None, value)),
    ]
}

fn any_events() -> impl Strategy<Value = Vec<(usize, Event)>> {
    use Event::{AgentRestarts, AgentRuns, KafkaRestarts, PodIsReplaced, SettingsArrive};
    let events = vec![SettingsArrive, AgentRuns, AgentRuns, AgentRestarts, KafkaRestarts, PodIsReplaced];
    prop::collection::vec((0..NODES, prop::sample::select(events)), 0..10)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn newest_intent_wins(history in prop::collection::vec((any_intent(), any_events()), 1..12)) {
        prop_assert_eq!(simulate(World::default(), &history), Ok(()));
    }
}

#[test]
fn without_notes_a_commit_during_a_stop_is_lost() {
    let start = Vec::from_iter((0..NODES).map(|node| (node, Event::PodIsReplaced)));
    let history = [(Intent::Commit(RETENTION, Some(1)), Vec::new()), (Intent::Commit(RETENTION, Some(4)), start)];
    assert_eq!(simulate(World::default(), &history), Ok(()));

    let without_notes = World { drops_notes: true, ..World::default() };
    assert_eq!(simulate(without_notes, &history), Err("node 0 ends with log.retention.bytes=1".to_owned()));
}
