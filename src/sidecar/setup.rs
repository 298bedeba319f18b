//! Sets up the sidecar: for a node that `kraftlet init` has configured, or attached to any other Kafka.
//!
//! This file does I/O.

use std::fs::File;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nix::fcntl::Flock;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::agent::{AttachedStores, CertificateStores, ManagedStores, NodeState, SidecarContext, SnapshotPublisher};
use crate::agent_api::{AgentListenAddresses, HostNames};
use crate::base::HasReason;
use crate::base::reporting::BoundedText;
use crate::certificates::{ContentHash, RenewalSchedule};
use crate::cluster::{ReloadSetting, default_cluster_domain};
use crate::health::{AgentInfo, AgentMode, CertificateSnapshot, NodeInfo, Snapshot};
use crate::kafka::{NodeId, SaslLogin};
use crate::kubernetes::PodName;
use crate::node::{AttachArgs, DiskNote, NodeInputs, QuorumClientConfig, node_channels, pod_name, required_storage};
use crate::pki::RenewPoint;
use crate::program::{CommandError, Exit};
use crate::reload::{NodeChannels, read_node};
use crate::sidecar::start_warnings;
use crate::{agent_api, cluster, health, node, storage};

pub(crate) struct SidecarSetup {
    pub context: SidecarContext,
    pub listen_addresses: AgentListenAddresses,
    pub host_names: HostNames,
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Prevents a second agent; `None` if the agent has no folder of its own.
    pub lock: Option<Flock<File>>,
}

const START_NOTE_FILE: &str = "kafka-start.note";

/// An attached node's certificate should be renewed after 80 % of its lifetime at the latest. cert-manager and
/// KubeDB renew it after two thirds.
const ATTACHED_RENEW_PERCENT: u64 = 80;

/// The agent serves no probes while it waits, and its liveness probe ends it after a minute.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(45);

/// Longer than a step of a start script, and shorter than the start of a JVM.
const ATTACH_RETRY_INTERVAL: Duration = Duration::from_millis(500);

impl SidecarSetup {
    pub(crate) fn managed(inputs: NodeInputs) -> Result<Self, CommandError> {
        let inputs = Rc::new(inputs);
        let lock = node::lock(&inputs.run_folder)?;
        let (properties, channels) = node_channels(&inputs)?;
        let properties = Rc::new(properties);
        let certificates = inputs.cluster.certificates_of(&inputs.node).into_iter().cloned();
        let stores = |certificate| -> Rc<dyn CertificateStores> {
            Rc::new(ManagedStores::new(Rc::clone(&inputs), Rc::clone(&properties), certificate, &channels))
        };
        let certificate_stores: Vec<_> = certificates.map(stores).collect();
        let pod = inputs.node.pod.to_string();
        let controllers = QuorumClientConfig::from_settings(&inputs, &properties, &channels)?;
        let reload = inputs.cluster.reload;
        let (publisher, snapshots) = new_publisher(&pod, &channels, Some(&inputs), &certificate_stores);
        start_warnings::publish(&publisher, &inputs.server_properties.values(), Some(inputs.cluster.kafka_version));
        let context = SidecarContext {
            publisher,
            pod,
            channels,
            reload,
            kafka_version: Some(inputs.cluster.kafka_version),
            engine_report: (reload == ReloadSetting::Engine).then(|| cluster::report_path(&inputs.run_folder)),
            start_note: Some(inputs.run_folder.join(START_NOTE_FILE)),
            inputs: Some(Rc::clone(&inputs)),
            certificate_stores,
            state: NodeState::new(controllers),
            shutdown_timeouts: health::shutdown_timeouts(inputs.cluster.agent.termination_grace_period_seconds),
        };
        let listen_addresses = agent_api::listen_addresses(&inputs.cluster, &inputs.node)?;
        let host_names = agent_api::host_names(&inputs.cluster, &inputs.node);
        Ok(Self { context, listen_addresses, host_names, snapshots, lock: Some(lock) })
    }

    /// Waits for the properties, which Kafka's own start script may write: the kubelet starts it after the sidecar.
    /// KubeDB's script changes the file in several steps, so a file that was not there at once must also stay the same
    /// from one attempt to the next.
    pub(crate) async fn attached(path: &Path, args: &AttachArgs) -> Result<Self, CommandError> {
        let mut setup = Self::attached_now(path, args);
        if let Err(error) = &setup {
            let seconds = ATTACH_TIMEOUT.as_secs();
            tracing::info!(reason = error.reason().name(), "{}; retrying for up to {seconds} s", error.message());
        }
        let deadline = Instant::now() + ATTACH_TIMEOUT;
        while setup.is_err() && Instant::now() < deadline {
            let files = [path.to_owned()];
            let content = ContentHash::of(&files);
            sleep(ATTACH_RETRY_INTERVAL).await;
            if ContentHash::of(&files) == content {
                setup = Self::attached_now(path, args);
            }
        }
        setup
    }

    fn attached_now(path: &Path, args: &AttachArgs) -> Result<Self, CommandError> {
        let mut attached = read_node(path, args.kafka_version)
            .map_err(|error| CommandError::from_error(Exit::ActionRequired, error.reason(), &error))?;
        attached.node.mark_fixed_stores(&args.fixed_mounts);
        let lock = args.state.as_deref().map(node::lock).transpose()?;
        let pod = pod_name();
        let renew_point = RenewPoint::from_percent(ATTACHED_RENEW_PERCENT).map_err(CommandError::invalid_input)?;
        let schedule = attached_schedule(renew_point, &pod, attached.node.node_id);
        let stores = |certificate| -> Rc<dyn CertificateStores> {
            Rc::new(AttachedStores::new(path.to_owned(), args.kafka_version, certificate, schedule))
        };
        let certificate_stores: Vec<_> = attached.certificates.iter().map(stores).collect();
        let (publisher, snapshots) = new_publisher(&pod, &attached.node, None, &certificate_stores);
        for finding in &attached.findings {
            publisher.publish_warning(finding.reason(), &finding.to_string());
        }
        start_warnings::publish(&publisher, &attached.properties.pairs().collect(), args.kafka_version);
        let controllers = QuorumClientConfig::from_properties(&attached.properties, &attached.node, login(args)?);
        let context = SidecarContext {
            publisher,
            pod,
            channels: attached.node,
            reload: ReloadSetting::AdminApi,
            kafka_version: args.kafka_version,
            engine_report: None,
            start_note: args.state.as_ref().map(|folder| folder.join(START_NOTE_FILE)),
            inputs: None,
            certificate_stores,
            state: NodeState::new(controllers),
            shutdown_timeouts: health::shutdown_timeouts(Some(args.termination_grace_period_seconds)),
        };
        let namespace = std::env::var("POD_NAMESPACE").ok().filter(|namespace| !namespace.is_empty());
        let host_names = HostNames::new(None, namespace.as_deref(), &default_cluster_domain());
        Ok(Self { context, listen_addresses: args.listen_addresses(), host_names, snapshots, lock })
    }
}

/// Without `inputs`, the agent is attached.
fn new_publisher(
    pod: &str,
    channels: &NodeChannels,
    inputs: Option<&NodeInputs>,
    certificate_stores: &[Rc<dyn CertificateStores>],
) -> (SnapshotPublisher, watch::Receiver<Arc<Snapshot>>) {
    let now = SystemTime::now();
    let cluster = inputs.map(|inputs| &inputs.cluster);
    let node = NodeInfo {
        pod: BoundedText::new(pod),
        node_id: channels.node_id,
        roles: channels.roles,
        cluster_name: cluster.map(|cluster| BoundedText::new(&cluster.name)),
        cluster_id: inputs.map(|inputs| BoundedText::new(&inputs.cluster_id)),
    };
    let (mode, reload) = match cluster {
        Some(cluster) => (AgentMode::Managed, cluster.reload),
        None => (AgentMode::Attached, ReloadSetting::AdminApi),
    };
    let reload = Some(reload);
    let agent = AgentInfo { version: BoundedText::new(env!("CARGO_PKG_VERSION")), started_at: now, mode, reload };
    let mut snapshot = Snapshot::new(node, agent);
    let names = certificate_stores.iter().map(|one| BoundedText::new(&one.profile().name));
    snapshot.certificates = names.map(|name| CertificateSnapshot::new(name, now)).collect();
    if let Some(wanted) = inputs.and_then(|inputs| required_storage(inputs).ok()) {
        snapshot.formatted_as_new_at = DiskNote::read(&wanted).formatted_as_new_at;
        snapshot.had_records = storage::has_metadata_records(&wanted.metadata_log_dir);
    }
    snapshot.bootstrap_address = inputs.and_then(bootstrap_address).map(BoundedText::new);
    SnapshotPublisher::new(snapshot)
}

/// The address for the first listener of this node's clients that has one.
fn bootstrap_address(NodeInputs { cluster, node, .. }: &NodeInputs) -> Option<String> {
    let mut listeners = cluster.listeners_of(node).filter(|listener| listener.is_for_clients());
    listeners.find_map(|listener| crate::cluster::bootstrap_address(cluster, listener, node.namespace.as_deref()?))
}

/// The schedule of an attached node. Its peers are unknown, so its ordinal or its node id determines its slot.
fn attached_schedule(renew_point: RenewPoint, pod: &str, node_id: NodeId) -> RenewalSchedule {
    let pod_name: Option<PodName> = pod.parse().ok();
    let (stateful_set, ordinal) = match &pod_name {
        Some(pod_name) => (pod_name.stateful_set(), pod_name.ordinal()),
        None => ("", u32::try_from(node_id.get()).unwrap_or_default()),
    };
    let rank = usize::try_from(ordinal).unwrap_or_default();
    RenewalSchedule::new(renew_point, stateful_set, pod, rank, rank.saturating_add(1))
}

fn login(args: &AttachArgs) -> Result<Option<SaslLogin>, CommandError> {
    let (Some(mechanism), Some(username), Some(file)) =
        (args.sasl_mechanism, &args.sasl_username, &args.sasl_password_file)
    else {
        return Ok(None);
    };
    if let Some(warning) = node::password_warning(file) {
        tracing::warn!(reason = warning.reason.name(), "{}", warning.message);
    }
    let login = SaslLogin::new(mechanism, username, node::read_password(file)?);
    login.map(Some).map_err(CommandError::invalid_input)
}
