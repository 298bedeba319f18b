//! The loop that compares what Kafka really uses with the settings: dynamic configs that override the file, trust
//! anchors under which other CAs can issue super users, and clients of plug-ins that do not reload their stores.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::agent::{BackgroundTask, ConditionLog, SidecarContext, config_tool, read_configs};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{HasReason, Reason, Severity, error_chain};
use crate::certificates::RenewalError;
use crate::cluster::{ConfigComparison, PropertyLine, UnreloadedClient};
use crate::kafka::NodeConfig;
use crate::node::{InputArgs, peer_tls_client};
use crate::reload::{KafkaStart, ListenerPurpose, NodeListener, StartNote};
use crate::{certificates, cluster, health, node};

/// The state of the loop between two iterations.
#[derive(Default)]
struct ConfigWatch {
    /// The last response. Dynamic configs outlast a restart of Kafka, so it is kept while reads fail.
    configs: Vec<NodeConfig>,
    read_at: Option<Instant>,
    /// Whether the last read has failed while the node was ready. Otherwise its other conditions have the cause.
    has_failed: bool,
    /// The cause of a second such failure in a row. At the first, Kafka may just have stopped.
    failure: Option<String>,
    /// The lines of the last valid settings; `None` in attach mode.
    wanted: Option<Vec<PropertyLine>>,
    settings_task: BackgroundTask<Option<Vec<PropertyLine>>>,
    published: Vec<HealthCondition>,
}

/// A response has all keys of the node, 32 kB with Kafka 4.4. Dynamic configs change seldom.
const READ_INTERVAL: Duration = Duration::from_secs(60);

/// As often as the settings loop compares the settings. A Kafka that does not respond is asked again after this time.
const LOOP_INTERVAL: Duration = Duration::from_secs(10);

/// A harmful override is a warning for this long, so that a planned change of the settings raises no alert.
const REPAIR_TIME: Duration = Duration::from_hours(1);

/// The status has a limited size. Further overrides are reported when these are removed.
const MAX_OVERRIDES: usize = 16;
const MAX_OVERRIDDEN_KEYS: usize = 128;

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>, args: InputArgs) {
    let mut watch = ConfigWatch::default();
    loop {
        if context.inputs.is_some() && watch.settings_task.is_due(Duration::ZERO) {
            let args = args.clone();
            // The settings loop reports why settings are refused.
            let read = move || node::read_inputs(&args).ok().map(|inputs| inputs.server_properties.lines);
            watch.settings_task.start(spawn_blocking(read));
        }
        if watch.read_at.is_none_or(|at| at.elapsed() >= READ_INTERVAL) {
            watch.read(&context).await;
        }
        sleep(LOOP_INTERVAL).await;
        if let Some(wanted) = watch.settings_task.take_result().await.flatten() {
            watch.wanted = Some(wanted);
        }
        watch.publish(&context, SystemTime::now());
    }
}

impl ConfigWatch {
    /// Tries each listener, because a dynamic keystore may keep the agent from connecting to one.
    async fn read(&mut self, context: &SidecarContext) {
        let mut listeners: Vec<&NodeListener> = context.channels.listeners.iter().collect();
        listeners.sort_by_key(|listener| listener.purpose == ListenerPurpose::Clients);
        let mut causes = Vec::new();
        for listener in listeners {
            match read_from(context, listener).await {
                Ok(configs) => {
                    let keys = cluster::overridden_keys(&configs).take(MAX_OVERRIDDEN_KEYS);
                    let keys = keys.map(BoundedText::new).collect();
                    context.publisher.update(|snapshot| {
                        snapshot.overridden_keys = keys;
                        snapshot.rack = Some(BoundedText::new(rack(&configs)));
                    });
                    self.configs = configs;
                    self.read_at = Some(Instant::now());
                    self.has_failed = false;
                    self.failure = None;
                    return;
                }
                Err(error) => causes.push(format!("listener {}: {}", listener.name, error.message)),
            }
        }
        let is_ready = health::readyz(&context.publisher.latest(), SystemTime::now()).passes();
        self.record_failure(causes.join("; "), is_ready);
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
            wanted: self.wanted.as_deref(),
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

async fn read_from(context: &SidecarContext, listener: &NodeListener) -> Result<Vec<NodeConfig>, RenewalError> {
    let has_tls = listener.security_protocol.has_tls();
    let client = has_tls.then(|| peer_tls_client(&context.installed_bundle(&listener.name)?)).transpose()?;
    let response = read_configs(&context.endpoint(listener, client.as_ref()), context.channels.node_id, &[]).await;
    response.map_err(|error| RenewalError::new(error.reason(), error_chain(&error)))
}

fn trust_conditions(context: &SidecarContext, now: SystemTime) -> Vec<HealthCondition> {
    let Some(inputs) = &context.inputs else { return Vec::new() };
    let mut installed = Vec::new();
    for stores in &context.certificate_stores {
        // The renewal loop reports stores that cannot be read.
        if let Ok(Some(bundle)) = stores.installed() {
            installed.push((stores.profile().name.as_str(), bundle));
        }
    }
    let bundles: BTreeMap<_, _> = installed.iter().map(|(name, bundle)| (*name, bundle)).collect();
    let warnings = certificates::node_trust_warnings(&inputs.cluster, &bundles);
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
            "the clients with the properties {}* keep the stores of certificate {} that Kafka was started with; Kafka \
             must be restarted before they expire, and in each stage of a CA rotation",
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
