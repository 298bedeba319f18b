//! CA rotations in small quorums, with random faults between any two steps.
//!
//! Each node has its stores on the disk, its channels, and an agent that observes its peers, decides, writes and
//! reloads,
//! one step at a time. Between two steps of an agent, there may be steps of the others, crashes, lost and old
//! responses,
//! restarts of Kafka, and the change of the CA, which reaches the source of each node at another time. Where nodes verify
//! clients, there are also orders to forget the old CAs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use kraftlet::base::Reason;
use kraftlet::certificates;
use kraftlet::certificates::{
    AnchorFingerprints, CaRotationCondition, CaRotationObservation, CaRotationPeer, CaRotationStage, CaRotationStep,
    PeerTrustReport, RemovalOrderState,
};
use kraftlet::cluster::ReloadSetting;
use kraftlet::pki::Fingerprint;

use super::{SeededRandom, is_full_size, seeds};

/// A CA's certificate. Two with the same key are two anchors for the same leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SimulatedCa {
    Old,
    OldRenewed,
    New,
    Newest,
}

type SimulatedCas = BTreeSet<SimulatedCa>;

/// What a channel has read from the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SimulatedStores {
    trust: SimulatedCas,
    leaf: SimulatedCa,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SimulatedKafka {
    Up,
    Down,
}

/// The next step of an agent. It is lost in a crash.
#[derive(Debug, Clone, PartialEq, Eq)]
enum AgentStep {
    /// After a start, and after each write: Kafka has to reload the stores.
    Reload,
    Observe,
    /// With an observation of the peers, which may be outdated.
    Decide(Vec<CaRotationPeer>),
}

#[derive(Debug, Clone)]
struct RotatingNode {
    disk: SimulatedStores,
    /// The leaf for a rollback, while the one on the disk is not verified.
    rollback_leaf: Option<SimulatedCa>,
    listeners: SimulatedStores,
    raft_client: SimulatedStores,
    kafka: SimulatedKafka,
    agent: Option<AgentStep>,
    source: SimulatedCa,
    fetched: Option<SimulatedCa>,
    last_decision: Option<CaRotationStep>,
    removal_order: RemovalOrderState,
    /// The CAs that were old on this node when it got its last order. Only the test keeps them.
    given_up: SimulatedCas,
}

/// Printed if the test fails.
#[derive(Debug)]
enum RotationEvent {
    Decided(CaRotationStep),
    RolledBack,
    RemovalOrdered,
    AgentKilled,
    KafkaStopped,
    KafkaStarted,
}

struct RotationSimulation {
    reload: ReloadSetting,
    nodes: Vec<RotatingNode>,
    random: SeededRandom,
    log: Vec<(usize, RotationEvent)>,
    /// A new pod has only the new CA, so handshakes fail for a while.
    is_healing: bool,
    /// Then only an order removes a CA.
    verifies_clients: bool,
    /// For a negative control.
    omitted: Option<HealingRule>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HealingRule {
    AskSource,
    NoticeLockedOutPeer,
}

impl SimulatedCa {
    const ALL: [Self; 4] = [Self::Old, Self::OldRenewed, Self::New, Self::Newest];

    fn key(self) -> u8 {
        match self {
            Self::Old | Self::OldRenewed => 0,
            Self::New => 1,
            Self::Newest => 2,
        }
    }

    fn fingerprint(self) -> Fingerprint {
        Fingerprint::of(format!("{self:?}").as_bytes())
    }

    fn signs_for(self, leaf: Self) -> bool {
        self.key() == leaf.key()
    }
}

fn anchors(cas: &SimulatedCas) -> AnchorFingerprints {
    cas.iter().map(|ca| ca.fingerprint()).collect()
}

fn cas(anchors: &AnchorFingerprints) -> SimulatedCas {
    SimulatedCa::ALL.into_iter().filter(|ca| anchors.contains(&ca.fingerprint())).collect()
}

impl SimulatedStores {
    fn trusts(&self, leaf: SimulatedCa) -> bool {
        self.trust.iter().any(|anchor| anchor.signs_for(leaf))
    }
}

impl RotatingNode {
    fn new(ca: SimulatedCa) -> Self {
        let stores = SimulatedStores { trust: [ca].into(), leaf: ca };
        Self {
            disk: stores.clone(),
            rollback_leaf: None,
            listeners: stores.clone(),
            raft_client: stores,
            kafka: SimulatedKafka::Up,
            agent: Some(AgentStep::Reload),
            source: ca,
            fetched: None,
            last_decision: None,
            removal_order: RemovalOrderState::None,
            given_up: SimulatedCas::new(),
        }
    }

    /// The anchors of this node with which a leaf verifies.
    fn issuers(&self, leaf: SimulatedCa) -> AnchorFingerprints {
        let known = self.disk.trust.iter().copied().chain([self.source]);
        known.filter(|anchor| anchor.signs_for(leaf)).map(SimulatedCa::fingerprint).collect()
    }

    fn old_cas(&self) -> SimulatedCas {
        &self.disk.trust - &[self.source].into()
    }

    fn report(&self) -> Option<PeerTrustReport> {
        self.agent.as_ref()?;
        let trusted = self.listeners.trust.intersection(&self.raft_client.trust).copied().collect();
        let leaves = [self.disk.leaf, self.listeners.leaf, self.raft_client.leaf].into_iter().chain(self.rollback_leaf);
        let leaves = leaves.map(|leaf| self.issuers(leaf)).collect();
        Some(PeerTrustReport { installed: anchors(&self.disk.trust), trusted: anchors(&trusted), leaves })
    }

    fn is_finished(&self, ca: SimulatedCa) -> bool {
        self.disk.trust == [ca].into()
            && ca.signs_for(self.disk.leaf)
            && self.last_decision == Some(CaRotationStep::Settled)
    }
}

impl RotationSimulation {
    fn new(seed: u64, size: usize, reload: ReloadSetting) -> Self {
        let nodes = vec![RotatingNode::new(SimulatedCa::Old); size];
        Self {
            reload,
            nodes,
            random: SeededRandom::new(seed, size as u64),
            log: Vec::new(),
            is_healing: false,
            verifies_clients: false,
            omitted: None,
        }
    }

    fn random_node(&mut self) -> usize {
        usize::try_from(self.random.between(0, self.nodes.len() as u64)).unwrap()
    }

    /// Checks that the handshake between any two running nodes succeeds, in both directions.
    fn check_handshakes(&self) {
        if !self.is_healing
            && let Some((a, b)) = self.failing_handshake()
        {
            panic!("node {a} cannot talk to node {b}\n{}", self.describe());
        }
    }

    /// Checks that each truststore has the anchor of every leaf that a node has on its disk, or could roll back to. That
    /// includes the nodes whose Kafka is down.
    fn check_anchors(&self) {
        for (a, node) in self.nodes.iter().enumerate() {
            for (b, peer) in self.nodes.iter().enumerate() {
                let is_trusted =
                    peer.rollback_leaf.into_iter().chain([peer.disk.leaf]).all(|leaf| node.disk.trusts(leaf));
                assert!(is_trusted || self.is_healing, "node {a} lacks an anchor for node {b}\n{}", self.describe());
            }
        }
    }

    fn failing_handshake(&self) -> Option<(usize, usize)> {
        for (a, client) in self.nodes.iter().enumerate() {
            for (b, server) in self.nodes.iter().enumerate() {
                if a == b || client.kafka == SimulatedKafka::Down || server.kafka == SimulatedKafka::Down {
                    continue;
                }
                // The engine loads changed files at each handshake.
                let engine = self.reload == ReloadSetting::Engine;
                let ours = if engine { &client.disk } else { &client.raft_client };
                let theirs = if engine { &server.disk } else { &server.listeners };
                if !ours.trusts(theirs.leaf) || !theirs.trusts(ours.leaf) {
                    return Some((a, b));
                }
            }
        }
        None
    }

    /// The source has the new CA, and tells no agent unasked. Returns whether the running nodes come to trust each other.
    fn heal(&mut self) -> bool {
        for _ in 0..2000 {
            let node = self.random_node();
            let has_noticed = self.nodes[node].agent.is_some() && self.failing_handshake().is_some();
            if has_noticed && self.omitted != Some(HealingRule::AskSource) {
                self.nodes[node].source = SimulatedCa::New;
            }
            self.step_agent(node);
        }
        self.failing_handshake().is_none()
    }

    fn describe(&self) -> String {
        let lines = self.log.iter().map(|(node, note)| format!("{node}: {note:?}\n"));
        format!("{:#?}\n{}", self.nodes, lines.collect::<String>())
    }

    /// One step of one agent.
    fn step_agent(&mut self, node: usize) {
        match self.nodes[node].agent.clone() {
            None => return,
            Some(AgentStep::Reload) => self.load_stores(node),
            Some(AgentStep::Observe) => {
                let peers = self.observe_peers(node);
                self.nodes[node].agent = Some(AgentStep::Decide(peers));
            }
            Some(AgentStep::Decide(peers)) => {
                self.nodes[node].agent = Some(AgentStep::Observe);
                self.decide(node, peers);
            }
        }
        self.check_anchors();
        self.check_handshakes();
    }

    /// Kafka reloads the stores of the channels that need no restart, and the agent verifies them.
    fn load_stores(&mut self, node: usize) {
        let broken = self.random.happens_per_mille(100);
        let one = &mut self.nodes[node];
        if one.kafka == SimulatedKafka::Down {
            return;
        }
        if one.listeners != one.disk {
            one.listeners = one.disk.clone();
            if self.reload == ReloadSetting::Engine {
                one.raft_client = one.disk.clone();
            }
        } else if let Some(before) = one.rollback_leaf.take_if(|_| broken) {
            // The new leaf is broken. It is rolled back, and Kafka reloads in the next step.
            one.disk.leaf = before;
            self.log.push((node, RotationEvent::RolledBack));
        } else {
            one.rollback_leaf = None;
            one.agent = Some(AgentStep::Observe);
        }
    }

    fn observe_peers(&mut self, node: usize) -> Vec<CaRotationPeer> {
        let mut peers = Vec::new();
        for peer in 0..self.nodes.len() {
            let lost = self.random.happens_per_mille(150);
            let unreached = self.random.happens_per_mille(150);
            let (one, other) = (&self.nodes[node], &self.nodes[peer]);
            let reached = other.kafka == SimulatedKafka::Up && !unreached;
            let accepted = reached && one.fetched.is_some_and(|leaf| other.listeners.trusts(leaf));
            peers.push(CaRotationPeer {
                name: format!("kafka-{peer}"),
                report: other.report().filter(|_| !lost),
                accepts_leaf: accepted,
                presented_leaves: if reached { vec![one.issuers(other.listeners.leaf)] } else { Vec::new() },
            });
        }
        if self.omitted == Some(HealingRule::NoticeLockedOutPeer) {
            peers.iter_mut().flat_map(|peer| &mut peer.report).for_each(|report| report.installed.clear());
        }
        peers
    }

    fn decide(&mut self, node: usize, peers: Vec<CaRotationPeer>) {
        let one = &mut self.nodes[node];
        one.removal_order = one.removal_order.narrowed(&anchors(&one.old_cas()));
        let situation = CaRotationObservation {
            reload: self.reload,
            installed_anchors: one.disk.trust.iter().map(|ca| (ca.fingerprint(), end_of_time())).collect(),
            source_anchors: [one.source.fingerprint()].into(),
            installed_leaf: Some(one.issuers(one.disk.leaf)),
            fetched_leaf: one.fetched.map(|leaf| one.issuers(leaf)),
            peers,
            verifies_clients: self.verifies_clients,
            forgotten_anchors: one.removal_order.forgotten_anchors(),
        };
        let next = certificates::next_rotation_step(&situation, SystemTime::UNIX_EPOCH);
        match &next {
            CaRotationStep::Settled | CaRotationStep::Wait(_) => {}
            CaRotationStep::InstallTrust(union) => one.disk.trust = cas(union),
            CaRotationStep::FetchLeaf => one.fetched = Some(one.source),
            CaRotationStep::InstallLeaf => {
                one.rollback_leaf = Some(one.disk.leaf);
                one.disk.leaf = one.fetched.take().unwrap();
            }
            CaRotationStep::RemoveAnchors(old) => {
                let old = cas(old);
                assert!(!self.verifies_clients || old.is_subset(&one.given_up), "no order covers {old:?}: {one:?}");
                one.disk.trust.retain(|ca| !old.contains(ca));
            }
        }
        if matches!(
            next,
            CaRotationStep::InstallTrust(_) | CaRotationStep::InstallLeaf | CaRotationStep::RemoveAnchors(_)
        ) {
            one.agent = Some(AgentStep::Reload);
        }
        if one.last_decision.as_ref() != Some(&next) {
            one.last_decision = Some(next.clone());
            self.log.push((node, RotationEvent::Decided(next)));
        }
    }

    /// A person orders `forget-old-trust`, and the agent reads its source.
    fn order_removal(&mut self, node: usize) {
        let one = &mut self.nodes[node];
        if one.agent.is_some() {
            one.removal_order = RemovalOrderState::Given.narrowed(&anchors(&one.old_cas()));
            one.given_up = one.old_cas();
            self.log.push((node, RotationEvent::RemovalOrdered));
        }
    }

    /// The agent is killed and restarts. Only the disk is kept.
    fn kill_agent(&mut self, node: usize) {
        let one = &mut self.nodes[node];
        one.agent = None;
        one.fetched = None;
        one.removal_order = RemovalOrderState::None;
        self.log.push((node, RotationEvent::AgentKilled));
    }

    fn start_agent(&mut self, node: usize) {
        let one = &mut self.nodes[node];
        if one.agent.is_none() {
            one.agent = Some(AgentStep::Reload);
        }
    }

    /// Kafka stops, or starts with the stores on the disk.
    fn toggle_kafka(&mut self, node: usize) {
        let one = &mut self.nodes[node];
        match one.kafka {
            SimulatedKafka::Up => {
                one.kafka = SimulatedKafka::Down;
                self.log.push((node, RotationEvent::KafkaStopped));
            }
            SimulatedKafka::Down => {
                one.kafka = SimulatedKafka::Up;
                one.listeners = one.disk.clone();
                one.raft_client = one.disk.clone();
                self.log.push((node, RotationEvent::KafkaStarted));
            }
        }
        self.check_handshakes();
    }

    /// A person restarts the nodes that a condition names.
    fn restart_named(&mut self) {
        let named: BTreeSet<String> = self
            .nodes
            .iter()
            .filter_map(|node| match &node.last_decision {
                Some(CaRotationStep::Wait(CaRotationCondition {
                    stage: CaRotationStage::RestartNeededForTrust | CaRotationStage::RestartNeededForLeaf,
                    not_ready_peers: for_whom,
                })) => Some(for_whom.clone()),
                _ => None,
            })
            .flatten()
            .collect();
        for node in 0..self.nodes.len() {
            if named.contains(&format!("kafka-{node}")) && self.nodes[node].kafka == SimulatedKafka::Up {
                self.toggle_kafka(node);
                self.toggle_kafka(node);
            }
        }
    }

    /// A random step or fault.
    fn random_step(&mut self, target: SimulatedCa) {
        let node = self.random_node();
        match self.random.between(0, 100) {
            0..80 => self.step_agent(node),
            80..84 => self.kill_agent(node),
            84..92 => self.start_agent(node),
            92..96 => self.toggle_kafka(node),
            _ => self.nodes[node].source = target,
        }
    }

    /// All nodes run, and the only faults are lost responses.
    fn run_to_end(&mut self, target: SimulatedCa) {
        for node in 0..self.nodes.len() {
            self.nodes[node].source = target;
            self.start_agent(node);
            if self.nodes[node].kafka == SimulatedKafka::Down {
                self.toggle_kafka(node);
            }
        }
        for _round in 0..2000 {
            if self.nodes.iter().all(|node| node.is_finished(target)) {
                return;
            }
            let node = self.random_node();
            if self.verifies_clients && self.nodes[node].removal_order == RemovalOrderState::None {
                self.order_removal(node);
            }
            self.step_agent(node);
            self.restart_named();
        }
        panic!("the change does not come to its end\n{}", self.describe());
    }
}

fn end_of_time() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1 << 40)
}

/// All modes and sizes, several times for each seed.
fn simulate(scenario: impl Fn(&mut RotationSimulation)) {
    for seed in seeds() {
        for round in 0..if is_full_size() { 150 } else { 5 } {
            for reload in [ReloadSetting::Engine, ReloadSetting::AdminApi] {
                for size in [3, 5] {
                    scenario(&mut RotationSimulation::new(seed.wrapping_add(round << 32), size, reload));
                }
            }
        }
    }
}

#[test]
fn nodes_trust_each_other_during_a_ca_rotation() {
    simulate(|world| {
        for _ in 0..300 {
            world.random_step(SimulatedCa::New);
        }
        world.run_to_end(SimulatedCa::New);
    });
}

#[test]
fn ca_rotation_can_be_replaced_or_reverted_midway() {
    for (second, last) in [
        (SimulatedCa::Newest, SimulatedCa::Newest),
        (SimulatedCa::Old, SimulatedCa::Old),
        (SimulatedCa::New, SimulatedCa::OldRenewed),
    ] {
        simulate(|world| {
            for _ in 0..60 {
                world.random_step(SimulatedCa::New);
            }
            for _ in 0..60 {
                world.random_step(second);
            }
            world.run_to_end(last);
        });
    }
}

#[test]
fn orders_remove_only_their_cas_and_none_that_a_peer_needs() {
    simulate(|world| {
        world.verifies_clients = true;
        for target in [SimulatedCa::New, SimulatedCa::Newest] {
            for _ in 0..600 {
                world.random_step(target);
                if world.random.happens_per_mille(20) {
                    let node = world.random_node();
                    world.order_removal(node);
                }
            }
        }
        world.run_to_end(SimulatedCa::Newest);
    });
}

#[test]
fn renewed_ca_certificate_with_the_same_key_needs_no_stages() {
    simulate(|world| {
        for node in 0..world.nodes.len() {
            world.nodes[node].source = SimulatedCa::OldRenewed;
            for _ in 0..20 {
                world.step_agent(node);
            }
            assert!(SimulatedCa::OldRenewed.signs_for(world.nodes[node].disk.leaf));
        }
        assert!(world.log.iter().all(|(_, note)| !matches!(note, RotationEvent::Decided(CaRotationStep::InstallLeaf))));
        world.run_to_end(SimulatedCa::OldRenewed);
    });
}

#[test]
fn ca_rotation_waits_for_an_unreachable_peer_by_name() {
    simulate(|world| {
        let last = world.nodes.len() - 1;
        world.toggle_kafka(last);
        world.kill_agent(last);
        for node in &mut world.nodes[..last] {
            node.source = SimulatedCa::New;
        }
        for _ in 0..500 {
            let node = world.random_node();
            world.step_agent(node);
        }
        let mut waits = BTreeMap::new();
        for node in &world.nodes[..last] {
            assert_eq!(node.disk.trust, [SimulatedCa::Old, SimulatedCa::New].into());
            assert_eq!(node.disk.leaf, SimulatedCa::Old);
            if let Some(CaRotationStep::Wait(wait)) = &node.last_decision {
                assert_eq!(wait.error().reason, Reason::NewCaNotTrusted);
                waits.insert(wait.not_ready_peers.contains(&format!("kafka-{last}")), wait.error().message);
            }
        }
        assert_eq!(waits.keys().copied().collect::<Vec<_>>(), [true], "{waits:?}");
        world.run_to_end(SimulatedCa::New);
    });
}

#[test]
fn new_pod_with_a_new_ca_is_taken_in_while_a_node_is_down() {
    for seed in seeds() {
        for omitted in [None, Some(HealingRule::AskSource), Some(HealingRule::NoticeLockedOutPeer)] {
            let mut world = RotationSimulation {
                is_healing: true,
                omitted,
                ..RotationSimulation::new(seed, 5, ReloadSetting::Engine)
            };
            world.toggle_kafka(4);
            world.kill_agent(4);
            world.nodes[0] = RotatingNode::new(SimulatedCa::New);
            assert_eq!(world.heal(), omitted.is_none(), "without {omitted:?}\n{}", world.describe());

            world.toggle_kafka(4);
            world.start_agent(4);
            assert_eq!(world.heal(), omitted != Some(HealingRule::AskSource), "{}", world.describe());
        }
    }
}
