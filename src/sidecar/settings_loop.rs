//! The loop that compares the present settings with the properties that Kafka was started with.
//!
//! It passes rights, topics, users and properties to the loops that apply them. Kafka keeps most of the properties that it was
//! started with. A pending restart is shown in the status and is no condition. Settings and mounted
//! certificates that `init` would refuse are a condition at once: the pod runs, but cannot start again.
//!
//! The agent uses changed brokers without a restart, and in a dynamic quorum also changed controllers.
//!
//! This file does I/O.

use std::future::pending;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::{Notify, watch};
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::timeout;

use crate::agent::{BackgroundTask, SidecarContext};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::cluster::{
    Authorizer, ClientRights, Cluster, FollowedUsers, PoolSize, QuorumVoters, ScaleDownPolicy, ServerProperties,
    WantedProperties, property_differences,
};
use crate::node::{InputArgs, NodeInputs, PresentSettings, RetentionNote};
use crate::operations::recovery;
use crate::quorum::QuorumEvaluation;
use crate::sidecar::{config_loop, settings_watch};
use crate::{cluster, kafka, node};

/// For the files that are not watched. A comparison reads a few small files and takes a millisecond.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// Pause between two iterations. The loop does not wait for the disk.
const LOOP_INTERVAL: Duration = Duration::from_secs(2);

/// The same as for the loop that observes Kafka's start.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);

/// The keys that a restart would change; `None` if the files that Kafka was started with cannot be read.
type ChangedKeys = Option<Vec<BoundedText>>;

/// In both results, an error is the reason why the settings are refused.
#[derive(Clone)]
struct SettingsComparison {
    /// For the next comparison.
    reader: PresentSettings,
    present: Result<Cluster, String>,
    changed_keys: Result<ChangedKeys, String>,
    properties: ServerProperties,
    /// Why `init` would refuse the mounted certificates.
    certificate_refusals: Vec<String>,
    /// Why `init` would refuse the mounted record of a recovery, or its absence.
    record_refusal: Option<ReportedError>,
    lacks_properties: bool,
}

/// What the loop has last passed on.
#[derive(Default)]
struct PublishedSettings {
    comparison: Option<Result<ChangedKeys, String>>,
    certificate_refusals: Vec<String>,
    record_refusal: Option<ReportedError>,
    pool_size: PoolSize,
    lacks_properties: bool,
}

/// Replaces the nodes that `init` has accepted by those of the mounted settings. It is called before the loops start:
/// with outdated nodes, a restarted agent would remove the voters and brokers that were added since.
pub(crate) fn use_present_nodes(context: &SidecarContext, args: &InputArgs) {
    let Some(started_with) = &context.inputs else { return };
    context.state.controllers.send_replace(Rc::new(context.controllers().without_settings()));
    let present = PresentSettings::new(&args.settings, &started_with.run_folder).read();
    let present = present.map(|cluster| with_present_size(context, cluster, &mut PoolSize::default()));
    // The loop reports why settings are refused.
    let _ = update_nodes(context, started_with, present);
}

/// Never returns. In attach mode there are no settings to compare.
pub(crate) async fn run(context: Rc<SidecarContext>, args: InputArgs) {
    let Some(inputs) = &context.inputs else { return pending().await };
    let heartbeat = context.state.watchdog.watch_loop("settings", HEARTBEAT_TIMEOUT, Instant::now());
    let mut reader = PresentSettings::new(&args.settings, &inputs.run_folder);
    let changes = Rc::new(Notify::new());
    let mut watch_task = BackgroundTask::default();
    watch_task.start(spawn_local(settings_watch::run(reader.clone(), Rc::clone(&changes))));

    let mut comparison_task = BackgroundTask::<SettingsComparison>::default();
    let mut published = PublishedSettings::default();
    let mut wanted = WantedProperties::at_start(&inputs.cluster, inputs.node.pool.roles, &inputs.server_properties);
    let mut repeated = None;
    let mut interval = COMPARE_INTERVAL;
    loop {
        heartbeat.record(Instant::now());
        if comparison_task.is_due(interval) {
            let reader = reader.clone();
            let args = args.clone();
            let started_with = inputs.cluster.clone();
            let run_folder = inputs.run_folder.clone();
            comparison_task.start(spawn_blocking(move || compare(reader, &args, &started_with, &run_folder)));
            interval = COMPARE_INTERVAL;
        }

        if let Some(result) = comparison_task.result_within(LOOP_INTERVAL).await.or(repeated.take()) {
            // The nodes of such a pool change without the settings.
            if result.present.as_ref().is_ok_and(|cluster| cluster.scalable_pool().is_some()) {
                repeated = Some(result.clone());
            }
            reader = result.reader.clone();
            published.update(&context, inputs, &mut wanted, result);
        }

        if timeout(LOOP_INTERVAL, changes.notified()).await.is_ok() {
            interval = Duration::ZERO;
        }
    }
}

impl PublishedSettings {
    fn update(
        &mut self,
        context: &SidecarContext,
        started_with: &NodeInputs,
        wanted: &mut WantedProperties,
        result: SettingsComparison,
    ) {
        if self.lacks_properties != result.lacks_properties {
            publish_missing_properties(context, result.lacks_properties);
            self.lacks_properties = result.lacks_properties;
        }
        let SettingsComparison { present, changed_keys, properties, certificate_refusals, record_refusal, .. } = result;
        if self.record_refusal != record_refusal {
            publish_record_refusal(context, record_refusal.as_ref());
            self.record_refusal = record_refusal;
        }
        if self.certificate_refusals != certificate_refusals {
            publish_certificate_refusals(context, &certificate_refusals, self.certificate_refusals.is_empty());
            self.certificate_refusals = certificate_refusals;
        }

        let present = present.map(|cluster| with_present_size(context, cluster, &mut self.pool_size));
        let comparison = update_nodes(context, started_with, present.clone()).and(changed_keys);
        let comparison = comparison.map(|keys| keys.map(|keys| needing_restart(context, started_with, keys)));

        let accepted = if comparison.is_ok() { present.ok() } else { None };
        send_if_changed(&context.state.approvals, accepted.as_ref().map_or_default(|one| Arc::clone(&one.approvals)));
        send_if_changed(&context.state.rights, accepted.as_ref().and_then(effective_rights));
        send_if_changed(&context.state.topics, accepted.as_ref().map(|cluster| Arc::clone(&cluster.topics)));
        let NodeInputs { node, server_properties, .. } = started_with;
        let users = accepted.as_ref().and_then(|cluster| FollowedUsers::of(cluster, node, server_properties));
        send_if_changed(&context.state.followed_users, users);
        if let Some(present) = &accepted {
            send_if_changed(&context.state.exports_lag, present.consumer_lag_metrics);
            let pool = present.pool(&started_with.node.pool.stateful_set).unwrap_or(&started_with.node.pool);
            wanted.dead_line =
                cluster::dead_lines_of_node(present, pool, &properties).into_iter().next().map(|dead| dead.message);
            wanted.update(present, properties);
        }
        send_if_changed(&context.state.properties, accepted.is_some().then(|| Arc::new(wanted.clone())));

        if self.comparison.as_ref() != Some(&comparison) {
            publish(context, comparison.clone());
            self.comparison = Some(comparison);
        }
    }
}

/// The condition has no deadline: an unhealthy node would delay the restart that ends it.
fn publish_missing_properties(context: &SidecarContext, is_missing: bool) {
    let message = "the run folder has no server.properties, so Kafka cannot start; replace the pod, because only the \
                   `init` of a new pod writes that folder";
    let condition = HealthCondition::without_deadline(Reason::PropertiesMissing, message, SystemTime::now());
    context.publisher.set_conditions("run folder", is_missing.then_some(condition));
}

fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    if *sender.borrow() != value {
        sender.send_replace(value);
    }
}

fn compare(
    mut reader: PresentSettings,
    args: &InputArgs,
    started_with: &Cluster,
    run_folder: &Path,
) -> SettingsComparison {
    let present = reader.read();
    let of_pod =
        present.clone().and_then(|cluster| node::read_for_next_pod(cluster, args).map_err(|one| one.message()));
    let certificate_refusals = match &of_pod {
        Ok(inputs) => node::certificate_refusals(inputs, started_with, SystemTime::now()),
        Err(_) => Vec::new(),
    };
    let record_refusal = of_pod.as_ref().ok().and_then(|inputs| recovery::record_refusal(inputs, &args.settings));

    let mut properties = of_pod.as_ref().map(|inputs| inputs.server_properties.clone()).unwrap_or_default();
    properties.secrets.clear();
    let changed_keys = of_pod.and_then(|inputs| {
        check_storage(&inputs, started_with)?;
        Ok(changed_keys(&inputs, run_folder))
    });
    let lacks_properties = run_folder.join("server.properties").try_exists().is_ok_and(|exists| !exists);
    SettingsComparison {
        reader,
        present,
        changed_keys,
        properties,
        certificate_refusals,
        record_refusal,
        lacks_properties,
    }
}

/// Checks the log directories against changed settings. That reads the metadata log, so it is done only after a change
/// that `init` may refuse.
fn check_storage(present: &NodeInputs, started_with: &Cluster) -> Result<(), String> {
    let new = &present.cluster.templates;
    let old = &started_with.templates;
    let has_same_dirs = new.log_dirs == old.log_dirs && new.metadata_log_dir == old.metadata_log_dir;
    if has_same_dirs && present.cluster.kafka_version >= started_with.kafka_version {
        return Ok(());
    }
    let refusals = node::storage_refusals(present).map_err(|error| error.message())?;
    let messages: Vec<String> = refusals.into_iter().filter(|one| one.is_refusal()).map(|one| one.message).collect();
    if messages.is_empty() { Ok(()) } else { Err(messages.join("; ")) }
}

/// Leaves out the keys for which Kafka uses a person's dynamic config, and those that the config loop applies. Adds
/// those that it holds until a restart.
fn needing_restart(
    context: &SidecarContext,
    started_with: &NodeInputs,
    mut keys: Vec<BoundedText>,
) -> Vec<BoundedText> {
    let snapshot = context.publisher.latest();
    keys.retain(|key| !snapshot.is_overridden(key.as_str()));

    // A Kafka that does not start may need the new file.
    let is_starting = snapshot.properties.is_none();
    if !is_starting && !config_loop::is_serving(context) {
        return keys;
    }

    let awaiting = context.state.awaiting_restart.borrow();
    for live in cluster::keys_without_restart(started_with.cluster.kafka_version) {
        keys.retain(|key| key.as_str() != live || awaiting.contains(&cluster::smallest_unit_key(&live)));
    }
    for held in awaiting.iter() {
        if keys.iter().all(|key| cluster::smallest_unit_key(key.as_str()) != *held) {
            keys.push(BoundedText::new(held));
        }
    }
    keys
}

/// The cluster with the optional brokers that are members now.
fn with_present_size(context: &SidecarContext, cluster: Cluster, size: &mut PoolSize) -> Cluster {
    let (Some(pool), state) = (cluster.scalable_pool(), &context.state) else { return cluster };
    let observers = state.running_observers.borrow();
    let running = observers.iter().copied().chain([context.channels.node_id]);
    let replicas = size.update(pool, running, *state.scale_down.borrow(), Instant::now());
    cluster.scaled(replicas)
}

/// Passes the nodes in the settings to the other loops. Returns why the settings are refused.
fn update_nodes(
    context: &SidecarContext,
    started_with: &NodeInputs,
    present: Result<Cluster, String>,
) -> Result<(), String> {
    let snapshot = context.publisher.latest();
    let is_dynamic = snapshot.quorum.as_ref().and_then(QuorumEvaluation::is_dynamic);
    let present = present.and_then(|cluster| {
        check_identity(started_with, &cluster)?;
        check_quorum(&cluster, is_dynamic)?;
        Ok(cluster)
    });
    let is_leader = context.publisher.leader() == Some(context.channels.node_id);
    let has_static_settings = present.as_ref().is_ok_and(|cluster| cluster.quorum == QuorumVoters::Static);
    let is_migrating = is_leader && is_dynamic == Some(true) && has_static_settings;
    if is_migrating != snapshot.unfinished.quorum_migration {
        context.publisher.update(|snapshot| snapshot.unfinished.quorum_migration = is_migrating);
    }
    let cluster_nodes =
        present.as_ref().ok().map(|cluster| cluster.pools.iter().map(|pool| pool.ordinals().len()).sum());
    if cluster_nodes.is_some() && cluster_nodes != snapshot.cluster_nodes {
        context.publisher.update(|snapshot| snapshot.cluster_nodes = cluster_nodes);
    }
    let known = context.controllers();
    let updated = match &present {
        Err(_) => known.without_settings(),
        Ok(cluster) => {
            let mut members = context.state.running_observers.borrow().clone();
            members.extend(snapshot.quorum.iter().flat_map(|quorum| &quorum.voters).map(|voter| voter.node_id));
            known.with_nodes(started_with, cluster, &members).map_err(|error| error.to_string())?
        }
    };
    let policy = present.as_ref().ok().map(|cluster| ScaleDownPolicy::of(cluster, context.channels.node_id));
    context.state.scale_down_policy.send_replace(policy.unwrap_or_default());
    if updated != *known {
        context.state.controllers.send_replace(Rc::new(updated));
    }
    present.map(drop)
}

fn effective_rights(cluster: &Cluster) -> Option<Arc<ClientRights>> {
    (cluster.authorizer != Authorizer::None).then(|| Arc::clone(&cluster.rights))
}

/// Checks both ids that are on the disk. A pod whose pool was removed has no other node id.
fn check_identity(started_with: &NodeInputs, present: &Cluster) -> Result<(), String> {
    let NodeInputs { node, cluster_id, .. } = started_with;
    let node_id = present.node(&started_with.facts).map_or(node.node_id, |node| node.node_id);
    let found = present.required_id().map_err(|error| error.to_string())?;
    if node_id == node.node_id && found == cluster_id {
        return Ok(());
    }
    Err(format!(
        "they are for node {node_id} of cluster {found}, expected node {} of cluster {cluster_id}",
        node.node_id
    ))
}

/// Checks that the quorum is dynamic if the settings have that type. Otherwise an empty disk could vote.
fn check_quorum(present: &Cluster, is_dynamic: Option<bool>) -> Result<(), String> {
    if is_dynamic == Some(false) && present.quorum != QuorumVoters::Static {
        return Err("the quorum is static; first run kubectl kraftlet upgrade --dynamic-quorum".to_owned());
    }
    Ok(())
}

fn publish(context: &SidecarContext, comparison: Result<ChangedKeys, String>) {
    let (changed_keys, refusal) = comparison.map_or_else(|message| (None, Some(message)), |keys| (keys, None));
    if let Some(keys) = changed_keys.as_ref().filter(|keys| !keys.is_empty()) {
        let keys: Vec<&str> = keys.iter().map(BoundedText::as_str).collect();
        let message = format!("Kafka must be restarted to apply changes to {}", keys.join(", "));
        context.publisher.publish_info(Reason::RestartPending, &message);
    }
    let now = SystemTime::now();
    let message = refusal.map(|cause| format!("this pod cannot start again with its current settings: {cause}"));
    let condition = message.map(|message| HealthCondition::new(Reason::SettingsRefused, &message, now, now));
    context.publisher.set_conditions("settings", condition);
    context.publisher.update(|snapshot| snapshot.set_changed_keys(changed_keys));
}

/// `is_new`: there was no refusal before. A message may contain the time, so only the first one is logged.
fn publish_certificate_refusals(context: &SidecarContext, refusals: &[String], is_new: bool) {
    let message = format!("this pod cannot start again with its mounted files: {}", refusals.join("; "));
    if is_new {
        context.publisher.publish_warning(Reason::MountedCertificateRefused, &message);
    }
    let now = SystemTime::now();
    let condition = HealthCondition::new(Reason::MountedCertificateRefused, &message, now, now);
    context.publisher.set_conditions("mounted certificates", (!refusals.is_empty()).then_some(condition));
}

fn publish_record_refusal(context: &SidecarContext, refusal: Option<&ReportedError>) {
    let now = SystemTime::now();
    let condition = refusal.map(|refusal| {
        let message = format!("this pod cannot start again: {}", error_chain(refusal));
        context.publisher.publish_warning(refusal.reason(), &message);
        HealthCondition::new(refusal.reason(), &message, now, now)
    });
    context.publisher.set_conditions("record of a recovery", condition);
}

fn changed_keys(present: &NodeInputs, run_folder: &Path) -> ChangedKeys {
    let mut changed_keys = Vec::new();
    // Kafka does not read client.properties, which is for command-line tools.
    let files = present.properties_files(RetentionNote::held_change(present).as_ref());
    for (name, lines) in files.iter().filter(|(name, _)| *name != "client.properties") {
        let path = run_folder.join(name);
        // `init` writes no secrets file if there are no passwords.
        if lines.is_empty() && !path.exists() {
            continue;
        }
        let started_with = kafka::parse_properties(&cluster::read_no_follow(&path).ok()?).ok()?;
        let wanted: Vec<_> = lines.iter().map(|line| (line.key.clone(), line.value.clone())).collect();
        changed_keys
            .extend(property_differences(&started_with, &wanted).into_iter().map(|one| BoundedText::new(one.key)));
    }
    changed_keys.sort();
    changed_keys.dedup();
    Some(changed_keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::SnapshotPublisher;
    use crate::agent::testing::{context, controllers, input_args, memory_stores, node_inputs, settings_text};
    use crate::health::testing::full_snapshot;
    use crate::quorum::testing::directory;

    #[test]
    fn restarted_agent_never_wants_outdated_voters() {
        let pool = |replicas| format!("{{statefulSet: kafka, roles: [broker, controller], replicas: {replicas}}}");
        let dynamic = "quorum: {type: dynamic}";
        for (mounted, want) in [(settings_text(&pool(5), dynamic), 5), (settings_text(&pool(5), "later: 1"), 0)] {
            let accepted = node_inputs("kafka-0", &pool(3), dynamic);
            let (publisher, _snapshots) = SnapshotPublisher::new(full_snapshot());
            publisher.update(|snapshot| snapshot.quorum = None);
            let mut context = context(publisher, &memory_stores([]));
            context.state.controllers.send_replace(Rc::new(controllers(&accepted)));
            context.inputs = Some(Rc::new(accepted));
            assert_eq!(context.controllers().wanted_voters().len(), 3);
            let folder = tempfile::tempdir().unwrap();
            use_present_nodes(&context, &input_args(folder.path(), "kafka-0", &mounted));
            assert_eq!(context.controllers().wanted_voters().len(), want, "{mounted}");
        }
    }

    #[test]
    fn voters_follow_valid_settings_of_this_cluster() {
        let read = |set: &str, replicas: u32, first: u32| {
            let roles = "roles: [broker, controller]";
            let pool = format!("{{statefulSet: {set}, {roles}, replicas: {replicas}, nodeIds: {{first: {first}}}}}");
            node_inputs(&format!("{set}-0"), &pool, "quorum: {type: dynamic}")
        };
        let started_with = read("kafka", 3, 0);
        let (publisher, _snapshots) = SnapshotPublisher::new(full_snapshot());
        let context = context(publisher, &memory_stores([]));
        context.state.controllers.send_replace(Rc::new(controllers(&started_with)));
        let present = read("kafka", 3, 0).cluster;
        let refusal = update_nodes(&context, &started_with, Ok(present)).unwrap_err();
        assert_eq!(refusal, "the quorum is static; first run kubectl kraftlet upgrade --dynamic-quorum");
        context.publisher.update(|snapshot| {
            let voters = snapshot.quorum.iter_mut().flat_map(|quorum| &mut quorum.voters);
            voters.for_each(|voter| voter.directory_id = Some(directory(1)));
        });
        let mut of_other_cluster = read("kafka", 3, 0).cluster;
        of_other_cluster.cluster_id = "AAAAXo2uTwq9ZQbn0eM1Jw".parse().ok();
        for (name, present, want) in [
            ("more replicas", Ok(read("kafka", 5, 0).cluster), 5),
            ("invalid", Err("unknown key".to_owned()), 0),
            ("other node ids", Ok(read("kafka", 3, 10).cluster), 0),
            ("another cluster", Ok(of_other_cluster), 0),
            // The leader may be in a pool that was removed. Its agent removes the voters.
            ("another pool", Ok(read("controller", 3, 1000).cluster), 3),
        ] {
            let is_accepted = update_nodes(&context, &started_with, present).is_ok();
            assert_eq!((is_accepted, context.controllers().wanted_voters().len()), (want > 0, want), "{name}");
            assert_eq!(context.publisher.latest().cluster_nodes, Some(if want == 3 { 3 } else { 5 }), "{name}");
        }
    }

    #[test]
    fn copy_of_the_api_server_counts_until_the_mount_is_newer() {
        let folder = tempfile::tempdir().unwrap();
        let pool = |replicas| format!("{{statefulSet: kafka, roles: [broker, controller], replicas: {replicas}}}");
        let args = input_args(folder.path(), "kafka-0", &settings_text(&pool(3), ""));
        let mut settings = PresentSettings::new(&args.settings, folder.path());
        assert_eq!(settings.read().unwrap().nodes(Some("a")).len(), 3);

        assert!(settings.write_copy(Some(&settings_text(&pool(5), ""))).unwrap());
        assert_eq!(settings.read().unwrap().nodes(Some("a")).len(), 5);

        let long_ago = SystemTime::now() - Duration::from_mins(4);
        std::fs::File::open(&settings.copy).unwrap().set_modified(long_ago).unwrap();
        assert_eq!(settings.read().unwrap().nodes(Some("a")).len(), 5);

        std::fs::write(&args.settings, settings_text(&pool(7), "")).unwrap();
        assert_eq!(settings.read().unwrap().nodes(Some("a")).len(), 7);

        std::fs::write(&args.settings, settings_text(&pool(3), "")).unwrap();
        assert_eq!(settings.read().unwrap().nodes(Some("a")).len(), 3);
    }
}
