//! Brokers in two pools, and one declared topic. `init` and the agents are the real decisions, called in the order of
//! `init/retention.rs`, `config_loop.rs`, `retention_round.rs` and `topic_loop.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use kraftlet::base::yaml;
use kraftlet::cluster::{
    Approval, Approvals, Cluster, ProcessRoles, PropertyLine, PropertyOrigin, Retention, ServerProperties,
    StoredRetention, TopicSettings, WantedProperties, broker_retention, parse_settings, waits_for_entry,
    with_held_retention,
};
use kraftlet::health::PropertiesSnapshot;
use kraftlet::kafka::{NodeConfig, NodeId};
use kraftlet::operations::declarations::{ObservedTopic, TopicDifference, plan_topic};
use kraftlet::operations::properties::{
    BrokerDisk, BrokerReport, PeerRetention, PropertyPlanner, RetentionCut, RetentionGuard, first_retention,
    properties_snapshot, retention_in_use, retention_of_agents, vote,
};
use kraftlet::operations::rounds::ClusterVote;

use super::kafka::{Broker, MIN_ISR, RETENTION_KEYS, SIZE, THREADS, Values, alter, text, value};

/// At the installation, all in the first pool.
pub(super) const NODES: usize = 3;
pub(super) const POOLS: [&str; 2] = ["a", "b"];

static CLUSTER: LazyLock<Cluster> = LazyLock::new(|| {
    let settings = "{apiVersion: kraftlet.dev/v1, kind: KafkaCluster, name: a, kafkaVersion: 4.4.0, \
                    pools: [{statefulSet: a, roles: [broker, controller], replicas: 3}]}";
    parse_settings("", settings.as_bytes()).unwrap()
});

/// By origin and key, and so in the order of their precedence.
pub(super) type Lines = BTreeMap<(PropertyOrigin, &'static str), i32>;

/// One commit.
#[derive(Clone, Default)]
pub(super) struct Revision {
    /// The settings, the files and the variables of each pool. A pod cannot tell `envFrom` from `env`.
    pub lines: [Lines; 2],
    pub entry: Values,
    pub approvals: Vec<Approval>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Event {
    SettingsArrive,
    AgentRuns,
    AgentRestarts,
    KafkaStops,
    KafkaRestarts,
    PodStops,
    PodIsReplaced,
    DiskIsReplaced,
}

/// The negative controls.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    AgentHoldsNothing,
    InitHoldsNothing,
    UseIsNotRecorded,
    PeersAreIgnored,
    CutWaitsForNoTopic,
    DefaultsAreUnread,
    ApprovalsAreUnread,
    MessageIsLost,
}

#[derive(Default)]
pub(super) struct Node {
    pub pool: usize,
    pub kafka: Broker,
    /// The note on its disk.
    pub note: Option<StoredRetention>,
    /// Those of its next pod.
    pub overrides: Values,
    /// The commit that has arrived, with the variables of this pod.
    pub mounted: Revision,
    /// By `init`.
    pub written: Vec<PropertyLine>,
    pub agent: Option<Agent>,
    pub report: Option<PropertiesSnapshot>,
    /// The message of the condition `PropertyNotApplied` about the retention.
    pub obstacle: Option<String>,
}

pub(super) struct Agent {
    wanted: WantedProperties,
    guard: RetentionGuard,
    planner: PropertyPlanner,
}

#[derive(Default)]
pub(super) struct World {
    pub git: Revision,
    pub cluster: Values,
    pub nodes: Vec<Node>,
    pub topic: ObservedTopic,
    /// From the last round for topics.
    pub differences: Vec<TopicDifference>,
    pub day: u32,
    /// In place of 4.4.0.
    pub release: Option<&'static str>,
    pub fault: Option<Fault>,
    pub writes: usize,
}

pub(super) fn values(lines: &Lines) -> Values {
    lines.iter().map(|((_, key), number)| ((*key).to_owned(), text(key, *number))).collect()
}

/// The approval at the end of a message, as the settings read it.
pub(in crate::simulation) fn pasted(message: &str) -> Option<Approval> {
    let (_, entry) = message.split_once("add this entry to `approvals` in the settings: ")?;
    Some(serde_json::from_value(yaml::parse(entry).unwrap().unwrap().value()).unwrap())
}

fn properties(lines: &Lines) -> ServerProperties {
    let lines = lines.iter().map(|((origin, key), value)| PropertyLine::new(*key, text(key, *value), origin.clone()));
    ServerProperties::of_user(lines.collect())
}

fn node_id(index: usize) -> NodeId {
    i32::try_from(index).unwrap().try_into().unwrap()
}

impl Node {
    pub(super) fn lines(&self) -> &Lines {
        &self.mounted.lines[self.pool]
    }

    /// The `server.properties` of a pod with these lines and this note, and the note after `init`.
    pub(super) fn next_start(&self) -> (Vec<PropertyLine>, StoredRetention) {
        let properties = properties(self.lines());
        let wanted = broker_retention(&properties);
        let mut stored = self.note.clone().unwrap();
        let held = stored.held_change(POOLS[self.pool], &wanted);
        for (key, wanted) in &wanted {
            stored.set(key, held.as_ref().and_then(|change| change.from.get(key)).unwrap_or(wanted));
        }
        (with_held_retention(&properties.lines, held.as_ref()), stored)
    }

    fn read_settings(&mut self) {
        let properties = properties(self.lines());
        if let Some(Agent { wanted, guard, .. }) = &mut self.agent {
            wanted.update(&CLUSTER, properties);
            self.report = Some(properties_snapshot(&wanted.holding(guard.held_change(wanted).as_ref()), None));
        }
    }
}

impl World {
    /// A cluster whose pods have not started yet.
    pub(super) fn new() -> Self {
        let note = Some(StoredRetention::new(broker_retention(&ServerProperties::default())));
        Self { nodes: (0..NODES).map(|_| Node { note: note.clone(), ..Node::default() }).collect(), ..Self::default() }
    }

    pub(super) fn execute(&mut self, index: usize, event: Event) {
        let node = &mut self.nodes[index];
        match event {
            Event::PodIsReplaced => self.start_pod(index),
            Event::DiskIsReplaced => {
                node.note = None;
                self.start_pod(index);
            }
            _ if node.agent.is_none() => {}
            Event::SettingsArrive => {
                let is_variable = |(origin, _): &(PropertyOrigin, _)| matches!(origin, PropertyOrigin::Environment(_));
                let former = std::mem::replace(&mut node.mounted, self.git.clone());
                let lines = &mut node.mounted.lines[node.pool];
                lines.retain(|place, _| !is_variable(place));
                lines.extend(former.lines[node.pool].clone().into_iter().filter(|(place, _)| is_variable(place)));
                if *lines != former.lines[node.pool] {
                    node.read_settings();
                }
            }
            Event::AgentRuns => self.run_agent(index),
            Event::AgentRestarts => self.start_agent(index),
            Event::KafkaStops => node.kafka.is_running = false,
            Event::KafkaRestarts => node.kafka.start(&self.cluster),
            Event::PodStops => (node.kafka.is_running, node.agent) = (false, None),
        }
        if self.running().next().is_none() {
            self.differences.clear();
        }
    }

    /// Without a node, the values are for the cluster.
    pub(super) fn write(&mut self, node: Option<usize>, writes: BTreeMap<String, Option<String>>) {
        if writes.is_empty() {
            return;
        }
        let is_allowed = writes.get(MIN_ISR).is_none_or(|value| node.is_none() && value.is_some());
        assert!(is_allowed, "eligible leader replicas forbid that");
        self.writes += 1;
        alter(node.map_or(&mut self.cluster, |index| &mut self.nodes[index].kafka.dynamic), writes);

        for (index, Node { kafka, .. }) in self.nodes.iter_mut().enumerate() {
            assert!(kafka.reconfigure(&self.cluster) || node != Some(index), "Kafka refuses {:?}", kafka.dynamic);
        }
    }

    pub(super) fn in_use(&self, key: &str) -> Vec<i32> {
        self.nodes.iter().map(|node| value(&node.kafka.in_use, key)).collect()
    }

    pub(super) fn running(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter(|(_, node)| node.kafka.is_running)
    }

    /// The approvals in the conditions of the running brokers.
    pub(super) fn printed(&self) -> Vec<Approval> {
        let of_topic = self.differences.iter().filter_map(|difference| match difference {
            TopicDifference::ShorterRetention { change, description } => {
                Some(self.approvals(&self.git.approvals).request(description, change, |id| self.topic.has_used(id)))
            }
            _ => None,
        });
        let of_pools = self.running().filter_map(|(_, node)| node.obstacle.clone());
        of_pools.chain(of_topic).filter_map(|message| pasted(&message)).collect()
    }

    pub(super) fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_hours(24) * (20_000 + self.day)
    }

    fn approvals<'a>(&self, entries: &'a [Approval]) -> Approvals<'a> {
        Approvals { entries: if self.has(Fault::ApprovalsAreUnread) { &[] } else { entries }, now: self.now() }
    }

    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    /// The other brokers. `is_needed` gets whether one is in the same pool.
    fn peers(&self, own: usize, is_needed: impl Fn(bool) -> bool) -> Vec<PeerRetention> {
        let mut peers = Vec::new();
        for (index, Node { pool, kafka, .. }) in self.nodes.iter().enumerate() {
            let is_of_pool = *pool == self.nodes[own].pool;
            if index != own && is_needed(is_of_pool) && !self.has(Fault::PeersAreIgnored) {
                let retention = kafka.is_running.then(|| retention_of_agents(&kafka.describe(&self.cluster)));
                peers.push(PeerRetention { is_of_pool, retention });
            }
        }
        peers
    }

    fn start_pod(&mut self, index: usize) {
        self.nodes[index].mounted = self.git.clone();
        let properties = properties(self.nodes[index].lines());
        if self.nodes[index].note.is_none() {
            let peers = self.peers(index, |_| true);
            self.nodes[index].note =
                Some(first_retention(&broker_retention(&properties), BrokerDisk::OfAnyPool, &peers));
        }

        let (written, stored) = self.nodes[index].next_start();
        let written = if self.has(Fault::InitHoldsNothing) { properties.lines } else { written };
        let node = &mut self.nodes[index];
        node.kafka.file = written.iter().map(|line| (line.key.clone(), line.value.clone())).collect();
        node.kafka.file.extend(node.overrides.clone());
        node.kafka.start(&self.cluster);
        node.written = written;
        node.note = Some(stored);
        self.start_agent(index);
    }

    fn start_agent(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let mut cluster = CLUSTER.clone();
        cluster.kafka_version = self.release.map_or(cluster.kafka_version, |text| text.parse().unwrap());
        let file = ServerProperties::of_user(node.written.clone());
        let mut wanted = WantedProperties::at_start(&cluster, ProcessRoles::Combined, &file);
        wanted.values.retain(|key, _| RETENTION_KEYS.contains(key) || [SIZE, THREADS, MIN_ISR].contains(key));

        let pool = POOLS[node.pool].to_owned();
        let guard = RetentionGuard::new(pool, node_id(index), node.note.clone(), broker_retention(&file));
        node.agent = Some(Agent { wanted, guard, planner: PropertyPlanner::default() });
        node.read_settings();
    }

    fn run_agent(&mut self, index: usize) {
        let mut agent = self.nodes[index].agent.take().unwrap();
        let is_running = self.nodes[index].kafka.is_running;
        let configs = self.nodes[index].kafka.describe(&self.cluster);

        let mut obstacle = None;
        if is_running && RetentionGuard::is_complete(&agent.wanted, &configs) {
            obstacle = self.guard_retention(index, &mut agent, &configs);
        }
        agent.guard.follow_settings(&agent.wanted);
        self.nodes[index].note = Some(agent.guard.stored.clone());
        self.nodes[index].obstacle = obstacle.filter(|_| !self.has(Fault::MessageIsLost));

        if is_running {
            self.apply_properties(index, &mut agent, &configs);
        }
        self.nodes[index].agent = Some(agent);
    }

    /// Returns the obstacle.
    fn guard_retention(&mut self, index: usize, agent: &mut Agent, configs: &[NodeConfig]) -> Option<String> {
        let Agent { wanted, guard, .. } = agent;
        guard.observe_kafka(wanted, configs);
        let peers = self.peers(index, |is_of_pool| guard.needs_peer(is_of_pool));
        guard.compare_with_peers(wanted, configs, &peers);
        guard.follow_settings(wanted);

        let step = guard.step(wanted, configs, self.approvals(&self.nodes[index].mounted.approvals));
        self.write(None, step.closing_notes);
        let (change, notes) = match step.cut? {
            RetentionCut::Held(message) => return Some(message),
            RetentionCut::Approved { change, notes } => (change, notes),
        };

        let next = Retention::from_iter(guard.stored.values.clone().into_iter().chain(change.to.clone()));
        let waits = waits_for_entry(&self.topic.values, &self.nodes[index].mounted.entry, &guard.stored.values, &next);
        if waits && !self.has(Fault::CutWaitsForNoTopic) {
            return Some("the approved change waits for the topic".to_owned());
        }
        if !self.has(Fault::UseIsNotRecorded) {
            self.write(None, notes);
        }
        guard.accept(&change);
        None
    }

    fn apply_properties(&mut self, index: usize, agent: &mut Agent, configs: &[NodeConfig]) {
        let held = agent.guard.held_change(&agent.wanted).filter(|_| !self.has(Fault::AgentHoldsNothing));
        let permitted = agent.wanted.holding(held.as_ref());
        let plan = agent.planner.plan(&permitted, configs);
        self.nodes[index].report = Some(properties_snapshot(&permitted, Some(&plan)));

        let is_in_sync = self.running().count() == self.nodes.len();
        for planned in plan.cluster {
            let reports = Vec::from_iter(self.nodes.iter().enumerate().map(|(index, node)| BrokerReport {
                node_id: node_id(index),
                properties: if node.kafka.is_running { node.report.clone() } else { None },
                is_serving: node.kafka.is_running,
                is_in_sync,
            }));
            if vote(&reports[index], &reports, &planned) == ClusterVote::Write {
                self.write(None, planned.change.writes);
            }
        }
        self.write(Some(index), plan.node.into_iter().flat_map(|change| change.writes).collect());
    }

    /// The round of the first broker that serves. It waits for no vote, so it also applies outdated entries.
    pub(super) fn apply_topic(&mut self) {
        let (_, Node { mounted, .. }) = self.running().next().unwrap();
        let declared =
            TopicSettings { name: "orders".to_owned(), config: mounted.entry.clone(), ..TopicSettings::default() };
        let mut plan = plan_topic(&declared, &self.topic, &[Retention::new()], self.approvals(&[]));

        if plan.differences.iter().any(|one| matches!(one, TopicDifference::ShorterRetention { .. })) {
            let responses = self.running().map(|(_, node)| retention_in_use(&node.kafka.describe(&self.cluster)));
            let mut defaults = BTreeSet::from_iter(responses);
            if !self.has_all_pools() {
                defaults.insert(Retention::new());
            }
            defaults.retain(|_| !self.has(Fault::DefaultsAreUnread));
            plan = plan_topic(&declared, &self.topic, &Vec::from_iter(defaults), self.approvals(&mounted.approvals));
        }

        self.writes += usize::from(!plan.writes.is_empty() || plan.record != self.topic.record);
        alter(&mut self.topic.values, plan.writes);
        self.topic.record = plan.record;
        self.differences = plan.differences;
    }

    /// Whether a broker of each pool runs.
    pub(super) fn has_all_pools(&self) -> bool {
        self.nodes.iter().all(|node| self.running().any(|(_, other)| other.pool == node.pool))
    }
}
