//! The loop that observes the cluster: the state of the quorum, this node's part in it, and whether the node may
//! shut down. It publishes the results in the snapshot, and logs each change once.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{sleep_until, timeout_at};

use crate::agent::{BackgroundTask, ClusterEndpoints, ConditionLog, SidecarContext, SnapshotPublisher, config_tool};
use crate::base::{Reason, SteadyTime, steady_now};
use crate::health::StartPeriod;
use crate::kafka::{MetaProperties, Uuid};
use crate::node::QuorumClientConfig;
use crate::operations::membership;
use crate::operations::membership::{UpgradeCheck, VoterChanges};
use crate::quorum::{
    BrokerPoller, BrokerStatus, DurableEnds, ListenerPort, ListenerState, NodeConfig, OwnListenerObservation,
    QueriedPeers, QuorumEvaluation, QuorumEvaluator, QuorumObservation, QuorumPoller, QuorumState, ShutdownPhase,
    StopFinding, dial_controllers, may_release, quorum_conditions,
};
use crate::sidecar::quorum::handover_limit::HandoverLimit;
use crate::sidecar::quorum::partition_watch::PartitionWatch;
use crate::sidecar::quorum::port_checks::{access_obstacles, check_ports};
use crate::sidecar::quorum::readiness_log::ReadinessLog;
use crate::sidecar::quorum::stop_check::StopCheck;
use crate::{cluster, storage};

/// The interval between observations. Each node adds its own offset, so that the agents of a cluster do not query
/// all at once.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(1000);
const OFFSET_STEP: Duration = Duration::from_millis(37);
const OFFSETS: u32 = 7;

/// For one round of queries. A leader responds within milliseconds; this is half of the default fetch timeout.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Brokers are observed in every third round, because their state changes within seconds. A broker that is not
/// unfenced yet is observed in every round.
const BROKER_ROUNDS: usize = 3;

const DISK_INTERVAL: Duration = Duration::from_secs(15);

/// The interval of an agent that cannot observe the quorum, while its listeners accept connections. Each round opens new
/// ones. It is shorter than the period of the readiness probe.
const PORT_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// A round takes a few seconds at most.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);

struct QuorumLoop {
    evaluator: QuorumEvaluator,
    /// Those that `evaluator` and `endpoints` know.
    controllers: Rc<QuorumClientConfig>,
    endpoints: ClusterEndpoints,
    controller_observer: QuorumPoller,
    broker_observer: BrokerPoller,
    /// The directory id of the metadata log, and whether it has records.
    disk_task: BackgroundTask<(Option<Uuid>, bool)>,
    durable_ends: DurableEnds,
    partitions: PartitionWatch,
    stop_check: Rc<RefCell<StopCheck>>,
    handover: HandoverLimit,
    voter_changes: VoterChanges,
    upgrade: UpgradeCheck,
    own_listener_state: ListenerState,
    ports: Vec<ListenerPort>,
    start: StartPeriod,
    readiness: ReadinessLog,
    round: usize,
}

struct ObservedControllers {
    observation: QuorumObservation,
    /// Of this node's own controller in the observation.
    own_index: Option<usize>,
}

/// Never returns. `prestop_calls` is notified by each preStop call.
pub(crate) async fn run(context: Rc<SidecarContext>, stop_check: Rc<RefCell<StopCheck>>, prestop_calls: Arc<Notify>) {
    let heartbeat = context.state.watchdog.watch_loop("quorum", HEARTBEAT_TIMEOUT, Instant::now());
    let mut state = QuorumLoop::new(&context, stop_check);
    loop {
        heartbeat.record(Instant::now());
        state.refresh_config(&context).await;

        let controllers = state.observe_quorum(&context).await;
        state.act_as_leader(&context, controllers).await;
        state.observe_broker(&context).await;
        state.observe_ports(&context).await;
        state.observe_partitions(&context).await;

        state.advance_shutdown(&context);
        state.publish(&context.publisher);
        state.wait_for_next_round(&context, &prestop_calls).await;
    }
}

impl QuorumLoop {
    fn new(context: &SidecarContext, stop_check: Rc<RefCell<StopCheck>>) -> Self {
        let controllers = context.controllers();
        Self {
            // Until the disk was read, nothing shows that the quorum is still forming.
            evaluator: QuorumEvaluator::new(NodeConfig {
                formed: !context.is_attached(),
                ..controllers.node_config.clone()
            }),
            controllers,
            endpoints: ClusterEndpoints::default(),
            controller_observer: QuorumPoller::default(),
            broker_observer: BrokerPoller::default(),
            disk_task: BackgroundTask::default(),
            durable_ends: DurableEnds::default(),
            partitions: PartitionWatch::new(config_tool(context).to_brokers),
            stop_check,
            handover: HandoverLimit::default(),
            voter_changes: VoterChanges::default(),
            upgrade: UpgradeCheck::default(),
            own_listener_state: ListenerState::Unknown,
            ports: Vec::new(),
            start: StartPeriod::begin(steady_now()),
            readiness: ReadinessLog::default(),
            round: 0,
        }
    }

    /// The first preStop call ends the wait. Further calls do not.
    async fn wait_for_next_round(&mut self, context: &SidecarContext, prestop_calls: &Notify) {
        self.round = self.round.wrapping_add(1);
        let offset = OFFSET_STEP * (context.channels.node_id.get().unsigned_abs() % OFFSETS);
        let next = Instant::now() + self.interval() + offset;

        if timeout_at(next.into(), prestop_calls.notified()).await.is_ok() {
            let previous = self.shutdown();
            self.enter_phase(&context.publisher, previous.announce(steady_now()), &[]);
            if previous != ShutdownPhase::NotAnnounced {
                sleep_until(next.into()).await;
            }
        }
    }

    /// Reads again what can change while the agent runs: the installed certificates, the nodes in the settings, and the
    /// metadata log.
    async fn refresh_config(&mut self, context: &SidecarContext) {
        if let Some((directory_id, has_records)) = self.disk_task.take_result().await {
            let config = &mut self.evaluator.config;
            config.directory_id = directory_id.or(config.directory_id);
            // For an attached agent only a leader ends the forming. After a complete stop its node must be able to await
            // other pods as at the first start, because their addresses need not be names of a headless Service.
            config.formed = self.controllers.node_config.formed || (has_records && !context.is_attached());
        }
        if self.disk_task.is_due(DISK_INTERVAL) {
            let log_dir = self.controllers.metadata_log_dir.clone();
            let observe = |log_dir: PathBuf| (directory_id(&log_dir), storage::has_metadata_records(&log_dir));
            // In the background, because a disk may hang.
            self.disk_task.start(spawn_blocking(move || log_dir.map(observe).unwrap_or_default()));
        }

        let controllers = context.controllers();
        if !Rc::ptr_eq(&controllers, &self.controllers) {
            self.evaluator.config.controllers.clone_from(&controllers.node_config.controllers);
            self.evaluator.config.brokers.clone_from(&controllers.node_config.brokers);
            self.endpoints = ClusterEndpoints::default();
            // It identifies the controllers by their order.
            self.controller_observer = QuorumPoller::default();
            self.controllers = controllers;
        }
        self.evaluator.config.is_optional = self.controllers.node_config.is_optional;
        self.evaluator.config.is_draining = self.controllers.is_draining();

        // In every round, because a CA rotation takes only seconds, and Kafka then closes the connections of the old CA.
        self.endpoints.refresh(context);
        self.evaluator.access = access_obstacles(context, &self.endpoints);
    }

    fn shutdown(&self) -> ShutdownPhase {
        self.stop_check.borrow().shutdown
    }

    fn interval(&self) -> Duration {
        let is_open = self.ports.iter().all(|port| port.error.is_none());
        if self.evaluator.quorum_obstacle.is_some() && is_open { PORT_CHECK_INTERVAL } else { OBSERVE_INTERVAL }
    }

    async fn query_controllers(&mut self) -> ObservedControllers {
        let config = &self.evaluator.config;
        let is_own = |node_id| config.roles.is_controller() && node_id == Some(config.node_id);
        if let Some(obstacle) = self.evaluator.access.as_ref().and_then(|access| access.controllers.as_ref()) {
            let observation = dial_controllers(self.controllers.controller_addresses(), obstacle, QUERY_TIMEOUT).await;
            let own_index = observation.controllers.iter().position(|controller| is_own(controller.node_id));
            return ObservedControllers { observation, own_index };
        }
        let own_index = self.endpoints.controllers.iter().position(|controller| is_own(controller.node_id));
        let mut observation =
            self.controller_observer.observe(&self.endpoints.controllers, own_index, QUERY_TIMEOUT).await;
        if let Some(broker) = self.endpoints.peer_brokers(self.round).first() {
            self.controller_observer.query_broker(&mut observation, broker, QUERY_TIMEOUT).await;
        }
        self.evaluator.leader_clock_behind = self.controller_observer.correct_fetch_times(&mut observation);
        ObservedControllers { observation, own_index }
    }

    /// Connects to the node's own listeners, if no response of Kafka shows whether it runs.
    async fn observe_ports(&mut self, context: &SidecarContext) {
        let evaluator = &self.evaluator;
        let may_await_pods = evaluator.config.roles.is_controller()
            && evaluator
                .quorum
                .as_ref()
                .is_some_and(|quorum| quorum.awaits_pods || quorum.state == QuorumState::Forming);
        let has_obstacle = evaluator.quorum_obstacle.is_some() || evaluator.broker_obstacle().is_some();
        // An attached agent cannot tell which of the bootstrap servers is its own controller.
        let is_unknown = evaluator.access.is_some() && self.own_listener_state == ListenerState::Unknown;
        let needs_state = is_unknown && self.shutdown() != ShutdownPhase::NotAnnounced;
        if !may_await_pods && !has_obstacle && !needs_state {
            return self.ports.clear();
        }

        self.ports = check_ports(&context.channels.listeners, QUERY_TIMEOUT).await;
        if needs_state {
            let is_open = self.ports.iter().any(|port| port.error.is_none());
            self.own_listener_state = if is_open { ListenerState::Open } else { ListenerState::Closed };
        }
    }

    async fn observe_quorum(&mut self, context: &SidecarContext) -> ObservedControllers {
        let roles = self.evaluator.config.roles;

        // The observations of the own listener are compared with the times of files, so they have the wall clock's time.
        let queried_at = SystemTime::now();
        let ObservedControllers { observation, own_index } = self.query_controllers().await;
        let own_listener = OwnListenerObservation::of_controller(&observation, own_index, queried_at);
        if roles.is_controller() {
            self.own_listener_state = own_listener.state;
        }
        if !roles.is_broker() {
            context.state.own_listener.send_replace(Some(own_listener));
        }

        self.evaluator.history.own_controller_accepts =
            self.ports.iter().any(|port| port.is_for_controllers && port.error.is_none());
        self.evaluator.record_controllers(&observation);
        self.partitions.record_quorum(&observation, &self.endpoints.controllers);
        if let Some(info) = observation.controllers.iter().find_map(|one| one.response.leader_info()) {
            context.state.running_observers.send_replace(membership::fetching_controllers(info).collect());
        }
        ObservedControllers { observation, own_index }
    }

    /// Only the agent of the leader changes the voters, and checks for an unfinished upgrade.
    async fn act_as_leader(&mut self, context: &Rc<SidecarContext>, observed: ObservedControllers) {
        let ObservedControllers { observation, own_index } = observed;
        let node_id = self.evaluator.config.node_id;
        let leader = own_index.and_then(|index| {
            let info = observation.controllers.get(index)?.response.leader_info()?;
            // At an outdated address of this pod, another node may respond, which has its own agent.
            let is_own = info.leader_id == Some(node_id);
            is_own.then_some((info, &self.endpoints.controllers.get(index)?.endpoint))
        });
        self.voter_changes.advance(context, leader).await;
        self.upgrade.advance(context, leader).await;
    }

    async fn observe_broker(&mut self, context: &SidecarContext) {
        let NodeConfig { node_id, roles, .. } = self.evaluator.config;
        let is_unfenced = self.evaluator.broker.as_ref().is_some_and(|one| one.status == BrokerStatus::Unfenced);
        if !roles.is_broker() || (is_unfenced && !self.round.is_multiple_of(BROKER_ROUNDS)) {
            return;
        }

        let peer_brokers = self.endpoints.peer_brokers(self.round / BROKER_ROUNDS);
        let own_broker = self.endpoints.own_broker.as_ref();
        let queried_at = SystemTime::now();
        let observation = self.broker_observer.observe(node_id, own_broker, &peer_brokers, QUERY_TIMEOUT).await;

        let own_listener = OwnListenerObservation { at: queried_at, state: observation.own_listener };
        if !roles.is_controller() {
            self.own_listener_state = own_listener.state;
        }
        context.state.own_listener.send_replace(Some(own_listener));
        self.evaluator.record_broker(&observation);
    }

    async fn observe_partitions(&mut self, context: &SidecarContext) {
        if self.evaluator.config.roles.is_broker() {
            let is_stopping = self.shutdown() != ShutdownPhase::NotAnnounced;
            self.partitions
                .advance(&context.publisher, &self.endpoints, &mut self.evaluator, is_stopping, self.round)
                .await;
        }
    }

    /// Evaluates whether the node may shut down, and advances the phase of its shutdown.
    fn advance_shutdown(&mut self, context: &SidecarContext) {
        self.stop_check.borrow_mut().record_round(&mut self.evaluator);
        let stop = self.stop_check.borrow().evaluate();
        let peers = if context.is_attached() {
            QueriedPeers::NotListed
        } else {
            let all_queried_at = self.stop_check.borrow().all_queried_at;
            QueriedPeers::Listed { all_queried_at, is_alone: self.controllers.nodes.len() <= 1 }
        };

        let joint_stop = self.stop_check.borrow().joint_stop(&self.controllers.nodes);
        let may_stop = may_release(&stop, peers, joint_stop);
        let mut phase = self.shutdown().with_blockers(&stop.blockers);
        if joint_stop.is_some() {
            phase = phase.following_peer();
        }
        if phase.released_at().is_none() {
            self.handover.is_joint_stop = joint_stop.is_some();
        }

        let rank = self.controllers.nodes.iter().filter(|node| node.node_id < self.evaluator.config.node_id).count();
        let timeouts = context.shutdown_timeouts.staggered(&stop.blockers, rank);
        let phase = phase.after_observation(may_stop, self.own_listener_state, timeouts, steady_now());
        self.enter_phase(&context.publisher, phase, &stop.blockers);
        self.handover.advance(context, &self.evaluator, phase);
    }

    /// Sets the phase of this node's shutdown, and logs a new one. `blockers` are the reasons against it.
    fn enter_phase(&self, publisher: &SnapshotPublisher, phase: ShutdownPhase, blockers: &[StopFinding]) {
        let previous = std::mem::replace(&mut self.stop_check.borrow_mut().shutdown, phase);
        match (previous, phase) {
            (ShutdownPhase::NotAnnounced, ShutdownPhase::Waiting { .. }) => {
                let message =
                    "a shutdown of this node was announced; it waits until the cluster can run without this node";
                publisher.publish_info(Reason::StopAnnounced, message);
            }
            (ShutdownPhase::Waiting { .. }, ShutdownPhase::Released { .. }) if self.handover.is_joint_stop => {
                publisher.publish_info(Reason::StopAllowed, "this node is shutting down together with all other nodes");
            }
            (ShutdownPhase::Waiting { .. }, ShutdownPhase::Released { .. }) if blockers.is_empty() => {
                publisher.publish_info(Reason::StopAllowed, "this node may shut down");
            }
            (ShutdownPhase::Waiting { .. }, ShutdownPhase::Released { .. }) => {
                let reasons = blockers.iter().map(|one| one.message.as_str()).collect::<Vec<_>>().join("; ");
                let message = format!("this node is shutting down although the cluster may still need it: {reasons}");
                publisher.publish_warning(Reason::StopForced, &message);
            }
            (ShutdownPhase::Released { .. }, ShutdownPhase::NotAnnounced) => {
                let message = "the shutdown of this node is over: Kafka has restarted, or was not stopped";
                publisher.publish_info(Reason::StopEnded, message);
            }
            (ShutdownPhase::NotAnnounced | ShutdownPhase::Waiting { .. } | ShutdownPhase::Released { .. }, _) => {}
        }
    }

    /// Publishes everything in one change, so that readers always get a consistent snapshot.
    fn publish(&mut self, publisher: &SnapshotPublisher) {
        let evaluator = &self.evaluator;
        let log_ends = self.durable_ends.record(evaluator.history.current_report(), &evaluator.history.timeline);
        let mut current = quorum_conditions(evaluator);
        current.extend(self.voter_changes.condition(steady_now()));

        let is_stopping = self.shutdown() != ShutdownPhase::NotAnnounced;
        let mut previous = None;
        publisher.update(|snapshot| {
            let step = snapshot.clock_step;
            let quorum = evaluator.quorum.clone().map(|quorum| quorum.into_wall(step));
            previous = std::mem::replace(&mut snapshot.quorum, quorum);
            snapshot.broker = evaluator.broker.clone().map(|broker| broker.into_wall(step));
            let controller = if evaluator.config.roles.is_controller() { evaluator.controller.clone() } else { None };
            snapshot.controller = controller.map(|controller| controller.into_wall(step));
            self.stop_check.borrow().publish(snapshot);
            snapshot.cannot_observe = evaluator.quorum_obstacle.is_some();
            snapshot.log_ends = log_ends;
            snapshot.ports.clone_from(&self.ports);
            snapshot.unfinished.removed_controllers.clone_from(&self.upgrade.state.removed_controllers);
            snapshot.unfinished.feature_upgrade = self.upgrade.state.is_unfinalized;
            snapshot.observed_at = Some(SystemTime::now());
            snapshot.is_starting_or_stopping = self.start.advance(snapshot, steady_now()) || is_stopping;
        });

        if let Some(quorum) = &evaluator.quorum {
            log_quorum_change(publisher, previous.as_ref(), quorum);
        }
        self.readiness.record(&publisher.latest());

        let mut faults = current.clone();
        faults.retain(|condition| !publisher.latest().is_restart_symptom(&condition.reason));
        publisher.log_conditions("quorum", &faults, ConditionLog::AtDeadline(steady_now()));
        publisher.set_steady_conditions("quorum", current);
    }
}

/// The directory id of the metadata log; `None` while the directory is not formatted.
fn directory_id(log_dir: &Path) -> Option<Uuid> {
    let bytes = cluster::read_file(&log_dir.join("meta.properties")).ok()?;
    MetaProperties::decode(&bytes).ok()?.directory_id
}

/// Logs a new leader, and the state changes of a quorum that has a leader. The other states are logged as conditions.
fn log_quorum_change(
    publisher: &SnapshotPublisher,
    previous: Option<&QuorumEvaluation>,
    current: &QuorumEvaluation<SteadyTime>,
) {
    let previous_state = previous.map_or(QuorumState::Unknown, |previous| previous.state);
    if previous_state != current.state {
        match current.state {
            // Each restart of a controller degrades the quorum. If that lasts, its condition gives a warning.
            QuorumState::Healthy | QuorumState::Forming | QuorumState::Degraded => {
                publisher.publish_info(current.state.reason(), &current.message)
            }
            QuorumState::Unknown
            | QuorumState::MajorityLost
            | QuorumState::Leaderless
            | QuorumState::Unstable
            | QuorumState::Wedged => {}
        }
    } else if let (Some(previous), Some(leader)) = (previous.and_then(|previous| previous.leader), current.leader)
        && previous != leader
    {
        let message = format!("the quorum leader changed from node {previous} to node {leader}");
        publisher.publish_info(Reason::LeaderChanged, &message);
    }
}
