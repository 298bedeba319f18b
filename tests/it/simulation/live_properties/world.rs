//! Three brokers with the real planner. The stand-in for Kafka follows `DynamicBrokerConfig`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use kraftlet::cluster::{
    Cluster, ProcessRoles, PropertyLine, PropertyOrigin, ServerProperties, WantedProperties, parse_settings,
};
use kraftlet::health::PropertiesSnapshot;
use kraftlet::kafka::{ConfigSource, ConfigSynonym, NodeConfig};
use kraftlet::operations::properties::{BrokerReport, ClusterVote, PropertyPlanner, properties_snapshot, vote};

pub(super) const NODES: usize = 3;
pub(super) const RETENTION: &str = "log.retention.ms";
pub(super) const SIZE: &str = "message.max.bytes";
pub(super) const THREADS: &str = "num.io.threads";
pub(super) const MIN_ISR: &str = "min.insync.replicas";
pub(super) const KEYS: [&str; 4] = [RETENTION, SIZE, THREADS, MIN_ISR];
pub(super) const DEFAULT: u32 = 8;

static CLUSTER: LazyLock<Cluster> = LazyLock::new(|| {
    let settings = "{apiVersion: kraftlet.dev/v1, kind: KafkaCluster, name: a, kafkaVersion: 4.4.0, \
                    pools: [{statefulSet: a, roles: [broker, controller], replicas: 3}]}";
    parse_settings("", settings.as_bytes()).unwrap()
});

pub(super) type Values = BTreeMap<String, String>;

/// By origin and key, and so in the order of their precedence.
pub(super) type Lines = BTreeMap<(PropertyOrigin, &'static str), u32>;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Event {
    SettingsArrive,
    AgentRuns,
    AgentRestarts,
    KafkaStops,
    KafkaRestarts,
    /// Also with a lost disk, because the quorum has the dynamic configs.
    PodIsReplaced,
}

#[derive(Default)]
pub(super) struct Node {
    /// Those of its next pod.
    pub variables: Lines,
    pub overrides: Values,
    /// The settings that have arrived, and the variables of this pod.
    pub lines: Lines,
    pub started_with: Lines,
    /// With the overrides.
    pub file: Values,
    pub dynamic: Values,
    pub is_stopped: bool,
    in_use: Values,
    agent: Option<(WantedProperties, PropertyPlanner)>,
    pub report: Option<PropertiesSnapshot>,
}

#[derive(Default)]
pub(super) struct World {
    pub settings: Lines,
    pub cluster: Values,
    pub nodes: [Node; NODES],
    /// In place of 4.4.0.
    pub release: Option<&'static str>,
    /// The negative control: the agents take a removal for an order.
    pub obeys_silence: bool,
    pub writes: usize,
}

pub(super) fn value(values: &Values, key: &str) -> u32 {
    values.get(key).map_or(DEFAULT, |text| text.parse().unwrap())
}

fn properties(lines: &Lines) -> ServerProperties {
    let lines = lines.iter().map(|((origin, key), value)| PropertyLine::new(*key, value.to_string(), origin.clone()));
    ServerProperties::of_user(lines.collect())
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
        let defaults = Values::from(KEYS.map(|key| (key.to_owned(), DEFAULT.to_string())));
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

    fn start_agent(&mut self, release: Option<&str>, is_new_pod: bool) {
        let mut cluster = CLUSTER.clone();
        cluster.kafka_version = release.map_or(cluster.kafka_version, |text| text.parse().unwrap());
        let mut wanted =
            WantedProperties::at_start(&cluster, ProcessRoles::Combined, &properties(&self.started_with), is_new_pod);
        wanted.values.retain(|key, _| KEYS.contains(key));
        self.agent = Some((wanted, PropertyPlanner::default()));
        self.read_settings();
    }

    fn read_settings(&mut self) {
        let (wanted, _) = self.agent.as_mut().unwrap();
        wanted.update(&CLUSTER, properties(&self.lines));
        self.report = Some(properties_snapshot(wanted, None));
    }
}

impl World {
    pub(super) fn execute(&mut self, index: usize, event: Event) {
        let node = &mut self.nodes[index];
        match event {
            Event::SettingsArrive => {
                let former = node.lines.clone();
                node.lines.retain(|(origin, _), _| matches!(origin, PropertyOrigin::Environment(_)));
                node.lines.extend(self.settings.clone());
                if node.lines != former {
                    node.read_settings();
                }
            }
            Event::AgentRuns if node.is_stopped => {}
            Event::AgentRuns => self.run_agent(index),
            Event::AgentRestarts => node.start_agent(self.release, false),
            Event::KafkaStops => node.is_stopped = true,
            Event::KafkaRestarts => {
                node.is_stopped = false;
                node.in_use = node.file.clone();
                node.reconfigure(&self.cluster);
            }
            Event::PodIsReplaced => {
                node.lines = self.settings.clone().into_iter().chain(node.variables.clone()).collect();
                node.started_with = node.lines.clone();
                node.file = node.lines.iter().map(|((_, key), value)| ((*key).to_owned(), value.to_string())).collect();
                node.file.extend(node.overrides.clone());
                node.start_agent(self.release, true);
                self.execute(index, Event::KafkaRestarts);
            }
        }
    }

    /// Without a node, the values are for the cluster.
    pub(super) fn write(&mut self, node: Option<usize>, writes: BTreeMap<String, Option<String>>) {
        let stored = node.map_or(&mut self.cluster, |index| &mut self.nodes[index].dynamic);
        for (name, value) in writes {
            assert!(name != MIN_ISR || (node.is_none() && value.is_some()), "eligible leader replicas forbid that");
            self.writes += 1;
            match value {
                Some(value) => stored.insert(name, value),
                None => stored.remove(&name),
            };
        }

        for (index, one) in self.nodes.iter_mut().enumerate() {
            assert!(one.reconfigure(&self.cluster) || node != Some(index), "Kafka refuses {:?}", one.dynamic);
        }
    }

    pub(super) fn in_use(&self, key: &str) -> [u32; NODES] {
        self.nodes.each_ref().map(|node| value(&node.in_use, key))
    }

    fn run_agent(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let configs = node.describe(&self.cluster);
        let (wanted, planner) = node.agent.as_mut().unwrap();
        wanted.values.values_mut().for_each(|value| value.is_ordered |= self.obeys_silence);
        let plan = planner.plan(wanted, &configs);
        node.report = Some(properties_snapshot(wanted, Some(&plan)));

        let is_in_sync = self.nodes.iter().all(|node| !node.is_stopped);
        let reports = Vec::from_iter((0..).zip(&self.nodes).map(|(id, node): (i32, _)| BrokerReport {
            node_id: id.try_into().unwrap(),
            properties: if node.is_stopped { None } else { node.report.clone() },
            is_serving: !node.is_stopped,
            is_in_sync,
        }));
        for planned in plan.cluster {
            if vote(&reports[index], &reports, &planned) == ClusterVote::Write {
                self.write(None, planned.change.writes);
            }
        }
        if !plan.node.is_empty() {
            self.write(Some(index), plan.node.into_iter().flat_map(|change| change.writes).collect());
        }
    }
}
