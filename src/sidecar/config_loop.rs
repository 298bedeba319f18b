//! The loop that compares what Kafka really uses with the settings: dynamic configs that override the file, trust
//! anchors under which other CAs can issue super users, and clients of plug-ins that do not reload their stores. It also
//! applies the properties that need no restart ([`crate::operations::properties`]).
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use crate::agent::{ConditionLog, SidecarContext, config_tool};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, Severity, error_chain};
use crate::cluster::{ConfigComparison, UnreloadedClient, WantedProperties};
use crate::kafka::{KafkaConnection, NodeConfig};
use crate::node::peer_tls_client;
use crate::operations::properties;
use crate::operations::properties::{PropertyPlan, PropertyPlanner, RetentionRound, RoundOutcome};
use crate::operations::rounds::Rounds;
use crate::quorum::BrokerStatus;
use crate::reload::{KafkaStart, ListenerPurpose, NodeListener, StartNote};
use crate::{certificates, cluster, health};

/// The state of the loop between two iterations.
#[derive(Default)]
struct ConfigWatch {
    /// The last response, without the agents' own values. Dynamic configs outlast a restart of Kafka, so it is kept while
    /// reads fail.
    configs: Vec<NodeConfig>,
    read_at: Option<Instant>,
    /// Whether the last read has failed while the node was ready. Otherwise its other conditions have the cause.
    has_failed: bool,
    /// The cause of a second such failure in a row. At the first, Kafka may just have stopped.
    failure: Option<String>,
    /// From the last valid settings; `None` in attach mode.
    wanted: Option<Arc<WantedProperties>>,
    /// When the settings have last changed, or a dynamic config.
    changed_at: Option<Instant>,
    /// `None` in attach mode, and for a node that is no broker.
    retention: Option<RetentionRound>,
    planner: PropertyPlanner,
    /// `None` if the last iteration could not plan.
    plan: Option<PropertyPlan>,
    obstacles: Vec<String>,
    /// While a value of the whole cluster waits for other brokers.
    retry_pause: Option<Duration>,
    published: Vec<HealthCondition>,
}

/// A response has all keys of the node, 32 kB with Kafka 4.4. Dynamic configs change seldom.
const READ_INTERVAL: Duration = Duration::from_secs(60);

/// A Kafka that does not respond is asked again after this time. So is one whose own values could hide a new one that a
/// person has set for the cluster.
const LOOP_INTERVAL: Duration = Duration::from_secs(10);

/// A starting Kafka may have the values of earlier settings. It first applies a retention after 30 s.
const START_INTERVAL: Duration = Duration::from_secs(2);

/// After a change, the pauses grow from the first time to the second. Only then is a difference reported.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// Kafka responds from memory.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A harmful override is a warning for this long, so that a planned change of the settings raises no alert.
const REPAIR_TIME: Duration = Duration::from_hours(1);

/// The status has a limited size. Further overrides are reported when these are removed.
const MAX_OVERRIDES: usize = 16;
const MAX_OVERRIDDEN_KEYS: usize = 128;

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    let mut settings = context.state.properties.subscribe();
    let mut approvals = context.state.approvals.subscribe();
    let mut watch = ConfigWatch { retention: RetentionRound::start(&context).await, ..ConfigWatch::default() };
    let mut rounds = Rounds::new(&context, "properties", Reason::PropertyNotApplied);
    loop {
        approvals.mark_unchanged();
        let wanted = settings.borrow_and_update().clone();
        if wanted.is_some() && wanted != watch.wanted {
            watch.wanted.clone_from(&wanted);
            watch.changed_at = Some(Instant::now());
            watch.read_at = None;
            watch.plan = None;
            rounds.shorten_pauses();
        }

        watch.publish_progress(&context, wanted.as_deref());
        if watch.read_at.is_none_or(|at| at.elapsed() >= READ_INTERVAL) {
            watch.observe_and_apply(&mut rounds, wanted.as_deref()).await;
            if watch.plan.is_none() {
                rounds.withdraw();
            }
            if let Some((retention, wanted)) = watch.retention.as_mut().zip(wanted.as_deref())
                && watch.plan.is_none()
            {
                retention.run_without_kafka(&context, wanted).await;
            }
            watch.publish_progress(&context, wanted.as_deref());
        }

        let pause = watch.pause_while_settling().unwrap_or_else(|| {
            watch.publish(&context, SystemTime::now());
            let interval = if wanted.is_some() && !is_serving(&context) { START_INTERVAL } else { LOOP_INTERVAL };
            watch.retry_pause.map_or(interval, |pause| pause.min(interval))
        });
        tokio::select! {
            Ok(()) = settings.changed() => {}
            Ok(()) = approvals.changed() => {}
            () = sleep(pause) => {}
        }
    }
}

impl ConfigWatch {
    async fn observe_and_apply(&mut self, rounds: &mut Rounds<'_>, wanted: Option<&WantedProperties>) {
        let context = rounds.context;
        let had_unapplied = self.plan.take().is_some_and(|plan| plan.has_unapplied());
        self.obstacles.clear();
        self.retry_pause = None;
        let connection = match self.read(context).await {
            Ok(connection) => connection,
            Err(cause) => {
                let is_ready = health::readyz(&context.publisher.latest(), SystemTime::now()).passes();
                return self.record_failure(cause, is_ready);
            }
        };
        self.has_failed = false;
        self.failure = None;

        if let Some(mut connection) = connection {
            // A node that does not serve yet may report the configs of an earlier time.
            if let Some(wanted) = wanted
                && is_serving(context)
            {
                if let Some(retention) = &mut self.retention {
                    retention.run(context, &mut connection, wanted, &self.configs).await;
                }
                let permitted = self.permitted(wanted);
                let plan = self.plan.insert(self.planner.plan(&permitted, &self.configs));
                let RoundOutcome { has_written, obstacles, awaiting_restart, retry_pause } =
                    properties::run_round(rounds, &mut connection, plan).await;
                self.obstacles = obstacles;
                self.retry_pause = retry_pause;
                context.state.awaiting_restart.send_replace(awaiting_restart);

                // The read may have come while Kafka was applying a person's value.
                if has_written || (plan.has_unapplied() && !had_unapplied) {
                    self.changed_at = Some(Instant::now());
                }
            }
            connection.close().await;
        }
        properties::remove_own_values(&mut self.configs, self.wanted.as_deref(), self.plan.as_ref());

        let keys = cluster::overridden_keys(&self.configs).take(MAX_OVERRIDDEN_KEYS).map(BoundedText::new).collect();
        context.publisher.update(|snapshot| {
            snapshot.overridden_keys = keys;
            snapshot.rack = Some(BoundedText::new(rack(&self.configs)));
        });

        let is_in_force = self.plan.as_ref().is_some_and(PropertyPlan::is_in_force);
        let is_waiting = self.retention.as_ref().is_some_and(|one| one.obstacle.is_some() || one.awaits_peers);
        let is_idle = wanted.is_none_or(|wanted| is_in_force && wanted.has_current_file() && !is_waiting);
        self.read_at = is_idle.then(Instant::now);
    }

    fn permitted(&self, wanted: &WantedProperties) -> WantedProperties {
        self.retention.as_ref().map_or_else(|| wanted.clone(), |retention| retention.permitted(wanted))
    }

    /// Tries each listener, because a dynamic keystore may keep the agent from connecting to one. Returns the connection if
    /// it can take changes.
    async fn read(&mut self, context: &SidecarContext) -> Result<Option<KafkaConnection>, String> {
        let main_purpose =
            if context.channels.roles.is_broker() { ListenerPurpose::Brokers } else { ListenerPurpose::Controllers };
        let mut listeners: Vec<&NodeListener> = context.channels.listeners.iter().collect();
        listeners
            .sort_by_key(|listener| (listener.purpose != main_purpose, listener.purpose == ListenerPurpose::Clients));

        let mut causes = Vec::new();
        for listener in listeners {
            match read_from(context, listener).await {
                Ok((connection, configs)) => {
                    self.configs = configs;
                    return Ok((listener.purpose == main_purpose).then_some(connection));
                }
                Err(cause) => causes.push(format!("listener {}: {cause}", listener.name)),
            }
        }
        Err(causes.join("; "))
    }

    /// `None` unless a recent change has yet to take effect.
    fn pause_while_settling(&self) -> Option<Duration> {
        let age = self.changed_at?.elapsed();
        (age < SETTLE_TIME && !self.plan.as_ref()?.is_in_force()).then(|| FIRST_PAUSE.max(age / 2))
    }

    fn publish_progress(&self, context: &SidecarContext, wanted: Option<&WantedProperties>) {
        let progress =
            wanted.map(|wanted| properties::properties_snapshot(&self.permitted(wanted), self.plan.as_ref()));
        if context.publisher.latest().properties != progress {
            context.publisher.update(|snapshot| snapshot.properties = progress);
        }
    }

    fn record_failure(&mut self, cause: String, is_ready: bool) {
        self.failure = (self.has_failed && is_ready).then_some(cause);
        self.has_failed = is_ready;
        if self.failure.is_some() {
            // Kafka logs each request that it denies.
            self.read_at = Some(Instant::now());
        }
    }

    fn publish(&mut self, context: &SidecarContext, now: SystemTime) {
        let mut conditions = self.override_conditions(context, now);
        let held = self.retention.iter().flat_map(|retention| &retention.obstacle);
        let without_effect = self.wanted.iter().flat_map(|wanted| &wanted.dead_line);
        for obstacle in held.chain(without_effect).chain(&self.obstacles).take(MAX_OVERRIDES) {
            conditions.push(HealthCondition::without_deadline(Reason::PropertyNotApplied, obstacle, now));
        }
        if let Some(cause) = &self.failure {
            let message = format!("it is unknown whether dynamic configs override the properties: {cause}");
            conditions.push(HealthCondition::without_deadline(Reason::DynamicConfigsUnknown, &message, now));
        }
        conditions.extend(trust_conditions(context, now));
        conditions.extend(plugin_conditions(context, now));
        for condition in &mut conditions {
            if let Some(known) = self.published.iter().find(|known| known.message == condition.message) {
                condition.since = known.since;
            }
        }
        context.publisher.log_conditions("configuration", &conditions, ConditionLog::EachMessage);
        if conditions != self.published {
            context.publisher.set_conditions("configuration", conditions.clone());
            self.published = conditions;
        }
    }

    fn override_conditions(&self, context: &SidecarContext, now: SystemTime) -> Vec<HealthCondition> {
        let comparison = ConfigComparison {
            node_id: context.channels.node_id,
            roles: context.channels.roles,
            configs: &self.configs,
            wanted: self.wanted.as_ref().map(|wanted| wanted.properties.lines.as_slice()),
            tool: &config_tool(context),
        };
        let conditions = comparison.overrides().into_iter().take(MAX_OVERRIDES).map(|found| {
            let mut condition = HealthCondition::without_deadline(found.reason, &found.message, now);
            if found.severity == Severity::Warning {
                let known = self.published.iter().find(|known| known.message == condition.message);
                condition.deadline = known.map_or(now + REPAIR_TIME, |known| known.deadline);
            }
            condition
        });
        conditions.collect()
    }
}

/// Empty if the node has none.
fn rack(configs: &[NodeConfig]) -> &str {
    let config = configs.iter().find(|config| config.key == "broker.rack");
    config.and_then(|config| config.synonyms.first()?.value.as_deref()).unwrap_or_default()
}

pub(super) fn is_serving(context: &SidecarContext) -> bool {
    let snapshot = context.publisher.latest();
    match &snapshot.broker {
        Some(broker) => broker.status == BrokerStatus::Unfenced,
        None => health::readyz(&snapshot, SystemTime::now()).passes(),
    }
}

async fn read_from(
    context: &SidecarContext,
    listener: &NodeListener,
) -> Result<(KafkaConnection, Vec<NodeConfig>), String> {
    let has_tls = listener.security_protocol.has_tls();
    let client = has_tls.then(|| peer_tls_client(&context.installed_bundle(&listener.name)?)).transpose();
    let endpoint = context.endpoint(listener, client.map_err(|error| error.message)?.as_ref());

    let connection = KafkaConnection::open(&endpoint, Instant::now() + READ_TIMEOUT).await;
    let mut connection = connection.map_err(|error| error_chain(&error))?;
    connection.deadline = Instant::now() + READ_TIMEOUT;
    let configs = connection.node_configs(context.channels.node_id, &[]).await.map_err(|error| error_chain(&error))?;
    Ok((connection, configs))
}

fn trust_conditions(context: &SidecarContext, now: SystemTime) -> Vec<HealthCondition> {
    let Some(inputs) = &context.inputs else { return Vec::new() };
    let mut installed = Vec::new();
    for stores in &context.certificate_stores {
        // The renewal loop reports stores that cannot be read.
        if let Some(bundle) = stores.installed() {
            installed.push((stores.profile().name.as_str(), bundle));
        }
    }
    let bundles: BTreeMap<_, _> = installed.iter().map(|(name, bundle)| (*name, bundle)).collect();
    let warnings = certificates::node_trust_warnings(&inputs.cluster, &inputs.server_properties.lines, &bundles);
    warnings.iter().map(|found| HealthCondition::without_deadline(found.reason, &found.message, now)).collect()
}

fn plugin_conditions(context: &SidecarContext, now: SystemTime) -> Vec<HealthCondition> {
    let Some(inputs) = &context.inputs else { return Vec::new() };
    let clients = cluster::unreloaded_clients(&inputs.server_properties.lines, &inputs.run_folder);
    if clients.is_empty() {
        return Vec::new();
    }
    let start_note = context.read_start_note().unwrap_or_default();
    if start_note.start == KafkaStart::Pending {
        return Vec::new();
    }
    let conditions = clients.iter().map(|client| {
        let message = format!(
            "the clients with the properties {}* keep using the stores of certificate {} that Kafka loaded at startup; \
             Kafka must be restarted before they expire, and in each stage of a CA rotation",
            client.prefix, client.certificate
        );
        let mut condition = HealthCondition::without_deadline(Reason::PluginClientNotReloadable, &message, now);
        condition.deadline = expiry_at_start(context, &start_note, client).unwrap_or(condition.deadline);
        condition
    });
    conditions.collect()
}

/// When the first store expires that the client may have read.
fn expiry_at_start(context: &SidecarContext, note: &StartNote, client: &UnreloadedClient<'_>) -> Option<SystemTime> {
    let stores = context.certificate_stores.iter().find(|stores| stores.profile().name == client.certificate)?;
    let candidates = if client.has_keystore { &note.leaves } else { &note.trust_anchors };
    let of_certificate = stores.profile().listeners.iter().filter_map(|listener| candidates.get(listener));
    of_certificate.flatten().map(|store| store.not_after).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::SnapshotPublisher;
    use crate::agent::testing::{context, memory_stores};
    use crate::health::testing::full_snapshot;
    use crate::kafka::ConfigSource::{Cluster, File};
    use crate::kafka::testing::config;

    #[test]
    fn second_failed_read_of_a_ready_node_is_reported() {
        let mut watch = ConfigWatch::default();
        for (is_ready, want) in [(false, None), (true, None), (true, Some("denied")), (false, None), (true, None)] {
            watch.record_failure("denied".to_owned(), is_ready);
            assert_eq!(watch.failure.as_deref(), want);
        }
    }

    #[test]
    fn only_a_harmful_override_has_a_deadline_and_keeps_it() {
        let context = context(SnapshotPublisher::new(full_snapshot()).0, &memory_stores([]));
        let configs = ["min.insync.replicas", "threads"].map(|key| config(key, &[(Cluster, "=1"), (File, "=2")]));
        let failure = Some("denied".to_owned());
        let mut watch = ConfigWatch { configs: configs.to_vec(), failure, ..ConfigWatch::default() };
        let begun = SystemTime::UNIX_EPOCH;
        for (now, is_due) in [(begun, false), (begun + REPAIR_TIME, true)] {
            watch.publish(&context, now);
            let snapshot = context.publisher.latest();
            let found = snapshot.conditions.iter().map(|found| (found.reason.as_str(), found.affects_service(now)));
            let want = [("MinIsrOverridden", is_due), ("PropertyOverridden", false), ("DynamicConfigsUnknown", false)];
            assert_eq!(Vec::from_iter(found), want);
        }
    }
}
