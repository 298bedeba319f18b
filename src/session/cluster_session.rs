//! The connection of a command to one Kafka cluster: the API server through kubectl, and the cluster's pods.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::{Duration, SystemTime};

use clap::Args;
use serde::Deserialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use crate::agent_api::AgentTarget;
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain};
use crate::cluster::DEFAULT_ORDERS_PORT;
use crate::diagnosis::DoctorLocation;
use crate::health::Snapshot;
use crate::kubernetes::{ApiClient, ApiError, ApiResource, CLUSTER_ANNOTATION, ObjectMeta, ResourcePath};
use crate::on_call::{AgentResponse, SelectedAgent};
use crate::program::{CommandError, Exit};
use crate::session::object_name::ObjectName;
use crate::session::pod_owner::{PodOwner, owner_reference};
use crate::session::proxy::{KubeconfigArgs, KubectlProxy};
use crate::session::stateful_sets::{SetsByCluster, sets_by_cluster};
use crate::workloads::{ClusterPod, StatefulSet};
use crate::{agent_api, on_call, program, workloads};

#[derive(Debug, Clone, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    pub kubeconfig: KubeconfigArgs,
    /// The Kafka cluster; required if the namespace has several
    #[arg(long, global = true, help_heading = "Global options", value_name = "NAME")]
    pub cluster: Option<String>,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct OrdersPortArgs {
    /// The port on which the agents accept commands (agent.ordersPort in the settings)
    #[arg(long = "orders-port", id = "orders_port", value_name = "PORT", default_value_t = DEFAULT_ORDERS_PORT)]
    pub port: u16,
}

impl OrdersPortArgs {
    /// The flag with a leading space; empty for the default.
    pub(crate) fn flag(&self) -> String {
        if self.port == DEFAULT_ORDERS_PORT { String::new() } else { format!(" --orders-port {}", self.port) }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct ClusterSession {
    pub api: ApiClient,
    pub cluster: String,
    /// The cluster's pods when the command started, sorted by StatefulSet and ordinal.
    pub pods: Vec<ClusterPod>,
    /// Its StatefulSets at that time. Empty in attach mode, and without the permission to list them.
    pub sets: Vec<StatefulSet>,
    /// The kubectl flags for this context and namespace, each with a leading space.
    pub flags: String,
    pub access: CommandAccess,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigMap {
    pub metadata: ObjectMeta,
    pub data: BTreeMap<String, String>,
}

/// Agents respond from memory. This time is for the API server and the kubelet in between, which may be far away.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Each cluster has a connection for each of its pods.
pub(crate) const MAX_CONCURRENT_CLUSTERS: usize = 8;

/// The first request may wait for minutes for a login, perhaps on another device (RFC 8628). Ctrl-C ends it.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Whether a command only reads. The exit code after an error of the API server depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommandAccess {
    /// The status remains unknown.
    ReadOnly,
    /// Either a retry may succeed, or a person must change something.
    Change,
}

/// Runs `work` with the selected cluster. `kubectl proxy` ends together with this process.
pub(crate) fn with_cluster<T>(
    args: &ClusterArgs,
    access: CommandAccess,
    work: impl AsyncFnOnce(ClusterSession) -> Result<T, CommandError>,
) -> Result<T, CommandError> {
    with_api(args, access, async |api| work(ClusterSession::open(args, api, access).await?).await)
}

/// Like [`with_cluster`], for a command that needs only the API server.
pub(crate) fn with_api<T>(
    args: &ClusterArgs,
    access: CommandAccess,
    work: impl AsyncFnOnce(ApiClient) -> Result<T, CommandError>,
) -> Result<T, CommandError> {
    until_signal(args, access, work)?.map_err(|signal| {
        CommandError::new(access.exit_code(true), Reason::CommandInterrupted, format!("interrupted by {signal}"))
    })
}

/// Like [`with_api`]. The inner error is the name of the signal that ended the work.
pub(crate) fn until_signal<T>(
    args: &ClusterArgs,
    access: CommandAccess,
    work: impl AsyncFnOnce(ApiClient) -> Result<T, CommandError>,
) -> Result<Result<T, &'static str>, CommandError> {
    let namespace = args.kubeconfig.chosen_namespace()?;
    let mut proxy = KubectlProxy::start(&args.kubeconfig)?;
    // In a pod, kubectl needs no kubeconfig.
    let (forwards, config_error) = match args.kubeconfig.forwards_for_proxy() {
        Ok(forwards) => (forwards, None),
        Err(_) if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() => (None, None),
        Err(error) => (None, Some(error)),
    };
    let exit = access.exit_code(true);
    let result = program::block_on(exit, async {
        let work = async { work(proxy.api(&namespace).await?.with_kubectl_forwards(forwards)).await };
        tokio::select! {
            // Ctrl-C also ends `kubectl proxy`, which causes further errors. The signal is the reason to report.
            biased;
            signal = termination_signal() => {
                signal.map(Err).map_err(|error| CommandError::from_error(exit, Reason::RuntimeFailed, &error))
            }
            done = work => done.map(Ok),
        }
    })?;
    // If `kubectl proxy` has ended, that caused the error.
    result.map_err(|failure| match proxy.exit_failure() {
        Some(ended) if failure.reason() != ended.reason() => failure.combine(ended),
        // Without a context, kubectl tries localhost:8080.
        None if failure.reason() == Reason::ApiServerUnreachable => config_error.unwrap_or(failure),
        Some(_) | None => failure,
    })
}

impl ClusterSession {
    /// The selected cluster, which must have pods.
    pub(crate) async fn open(args: &ClusterArgs, api: ApiClient, access: CommandAccess) -> Result<Self, CommandError> {
        let session = Self::open_even_without_pods(args, api, access).await?;
        if !session.pods.is_empty() {
            return Ok(session);
        }
        let Self { cluster, flags, .. } = &session;
        let exit = if access == CommandAccess::ReadOnly { Exit::Undetermined } else { Exit::Usage };
        if session.is_stopped() {
            let message = format!("cluster {cluster} is stopped; {}", session.start_advice());
            return Err(CommandError::new(exit, Reason::ClusterStopped, message));
        }
        let error = CommandError::new(exit, Reason::PodsMissing, format!("cluster {cluster} has no pods"));
        Err(error.with_advice(&format!("kubectl kraftlet doctor{flags} --cluster {cluster}")))
    }

    /// Without `--cluster`, a cluster with pods is preferred.
    pub(crate) async fn open_even_without_pods(
        args: &ClusterArgs,
        api: ApiClient,
        access: CommandAccess,
    ) -> Result<Self, CommandError> {
        let namespace = api.namespace().to_owned();
        let pods = list_labelled_pods(&for_first_request(&api)).await;
        let pods = pods.map_err(|error| access.api_failure("cannot list pods", &error))?;
        // All pods may be missing. For a command that only reads, that is not wrong usage.
        let is_unknown = access == CommandAccess::ReadOnly && pods.is_empty();
        let exit = if is_unknown { Exit::Undetermined } else { Exit::Usage };
        let sets = visible_sets(&api, &ApiResource::STATEFUL_SETS.in_namespace(&namespace)?, &pods, access).await;
        let mut clusters = workloads::pods_by_cluster(pods);
        let has_pods = clusters.keys().any(|(_, name)| args.cluster.as_ref().is_none_or(|wanted| wanted == name));
        // Pods name their owners, so a command for them must not fail for this list.
        let mut sets = if has_pods { sets.unwrap_or_default() } else { sets? };
        if !has_pods {
            for key in sets.keys() {
                clusters.entry(key.clone()).or_default();
            }
        }
        let (cluster, pods) = workloads::choose_cluster(clusters, args.cluster.as_deref(), &namespace)
            .map_err(|message| CommandError::new(exit, Reason::ClusterNotFound, message))?;
        let flags = args.kubeconfig.flags(&namespace);
        let sets = sets.remove(&(namespace, cluster.clone())).unwrap_or_default();
        Ok(Self { api, cluster, pods, sets, flags, access })
    }

    /// The clusters of all namespaces, sorted by namespace and name. `--cluster` selects those with one name. It is an
    /// error if there is none.
    pub(crate) async fn open_all(args: &ClusterArgs, api: &ApiClient) -> Result<Vec<Self>, CommandError> {
        let pods = for_first_request(api).list(&ApiResource::PODS.all(), CLUSTER_ANNOTATION).await;
        let pods = pods.map_err(|error| CommandAccess::ReadOnly.api_failure("cannot list pods", &error))?;
        let mut sets = visible_sets(api, &ApiResource::STATEFUL_SETS.all(), &pods, CommandAccess::ReadOnly).await?;
        let mut clusters = workloads::pods_by_cluster(pods);
        for key in sets.keys() {
            clusters.entry(key.clone()).or_default();
        }
        clusters.retain(|(_, cluster), _| args.cluster.as_ref().is_none_or(|wanted| wanted == cluster));
        if clusters.is_empty() {
            let name = args.cluster.as_ref().map(|name| format!("={name}")).unwrap_or_default();
            let message = format!("no namespace has a pod with the label {}{name}", CLUSTER_ANNOTATION);
            return Err(CommandError::new(Exit::Undetermined, Reason::ClusterNotFound, message));
        }
        let open = |((namespace, cluster), pods): ((String, String), _)| Self {
            api: api.with_namespace(&namespace),
            sets: sets.remove(&(namespace.clone(), cluster.clone())).unwrap_or_default(),
            cluster,
            pods,
            flags: args.kubeconfig.flags(&namespace),
            access: CommandAccess::ReadOnly,
        };
        Ok(clusters.into_iter().map(open).collect())
    }

    /// Whether no StatefulSet has replicas, and all pods have ended or are being deleted.
    pub(crate) fn is_stopped(&self) -> bool {
        !self.sets.is_empty()
            && self.sets.iter().all(|set| set.spec.replicas == 0)
            && self.pods.iter().all(|pod| pod.metadata.deletion_timestamp.is_some())
    }

    pub(crate) fn start_advice(&self) -> String {
        let command = format!("`kubectl kraftlet start {}{}`", self.cluster, self.flags);
        if self.sets.iter().any(|set| set.settings_revision().is_some()) {
            return format!(
                "to start it, set the chart's value stopped to false; if it is already false, run {command}"
            );
        }
        format!("to start it, run {command}")
    }

    pub(crate) async fn list_pods(&self) -> Result<Vec<ClusterPod>, ApiError> {
        let pods = list_labelled_pods(&self.api).await?;
        // The error means that the cluster has no pods any more.
        let chosen =
            workloads::choose_cluster(workloads::pods_by_cluster(pods), Some(&self.cluster), self.api.namespace());
        Ok(chosen.map(|(_, pods)| pods).unwrap_or_default())
    }

    pub(crate) async fn config_map(&self, name: &str) -> Result<ConfigMap, ApiError> {
        self.api.get(&ApiResource::CONFIG_MAPS.named(self.api.namespace(), name)?).await
    }

    /// The time of the API server, for dates that the nodes compare with their clocks. This machine's clock may be far
    /// off, so it is only used if the API server does not tell its time.
    pub(crate) async fn now(&self) -> SystemTime {
        self.api.server_time().await.unwrap_or_else(|_| SystemTime::now())
    }

    /// The pod with this name, or the first one of this StatefulSet.
    pub(crate) fn pod_named(&self, name: &ObjectName) -> Result<&ClusterPod, CommandError> {
        self.pods.iter().find(|pod| name.includes(pod.name())).ok_or_else(|| {
            let existing = Vec::from_iter(self.pods.iter().map(ClusterPod::name)).join(", ");
            let message = format!("cluster {} has no {name}; it has the pods {existing}", self.cluster);
            CommandError::new(Exit::Usage, Reason::PodNotFound, message)
        })
    }

    /// The pods with these names, and those of these StatefulSets; without names, all pods.
    pub(crate) fn pods_named(&self, names: &[ObjectName]) -> Result<Vec<&ClusterPod>, CommandError> {
        for name in names {
            self.pod_named(name)?;
        }
        let is_named = |pod: &&ClusterPod| names.is_empty() || names.iter().any(|name| name.includes(pod.name()));
        Ok(self.pods.iter().filter(is_named).collect())
    }

    /// The node that `[NAMESPACE/]NAME` names, or else the namespace and the name of the other pod.
    pub(crate) fn find_node<'a>(&'a self, pod: &'a str) -> Result<&'a ClusterPod, (&'a str, &'a str)> {
        let (namespace, name) = pod.split_once('/').unwrap_or((self.api.namespace(), pod));
        let node = self.pods.iter().find(|node| namespace == self.api.namespace() && node.name() == name);
        node.ok_or((namespace, name))
    }

    /// The StatefulSets, and the other owners of pods, that the cluster had when the command started.
    /// Deleted ones are omitted.
    pub(crate) async fn owners(&self) -> Result<Vec<PodOwner>, ApiError> {
        let references = self.pods.iter().filter_map(|pod| pod.metadata.controlling_owner());
        let listed = Vec::from_iter(self.sets.iter().map(owner_reference));
        let references: BTreeMap<_, _> = references.chain(&listed).map(|owner| (owner.uid.as_str(), owner)).collect();
        let mut owners = Vec::new();
        for reference in references.into_values() {
            let found = self.api.find(&ApiResource::owner_path(self.api.namespace(), reference)?).await?;
            owners.extend(found.map(|set| PodOwner { reference: reference.clone(), set }));
        }
        Ok(owners)
    }

    /// A message for each owner with fewer pods than replicas, also if they were missing before.
    pub(crate) async fn missing_pods(&self, pods: &[ClusterPod]) -> Result<Vec<String>, ApiError> {
        Ok(self.owners().await?.iter().filter_map(|owner| owner.missing_pods(pods)).collect())
    }

    /// For the commands that messages suggest.
    pub(crate) fn location(&self) -> DoctorLocation {
        DoctorLocation::Cluster { flags: self.flags.clone(), cluster: self.cluster.clone() }
    }

    /// The status that the pod's agent reports, or why there is none.
    pub(crate) async fn fetch_status(&self, pod: &ClusterPod) -> Result<Snapshot, String> {
        let status = agent_api::fetch_status(&self.status_port(pod).address, Instant::now() + RESPONSE_TIMEOUT).await;
        status.map_err(|error| error_chain(&error))
    }

    pub(crate) fn status_port(&self, pod: &ClusterPod) -> SelectedAgent {
        self.agent_at(pod, pod.read_port())
    }

    /// The pod's agent, at the port that accepts orders. The pod's manifest does not have that port.
    pub(crate) fn orders_port(&self, pod: &ClusterPod, port: u16) -> SelectedAgent {
        self.agent_at(pod, pod.read_port().map(|_| port))
    }

    /// The status that the agents of these pods report, in their order.
    pub(crate) async fn fetch_statuses(&self, pods: &[ClusterPod]) -> Vec<AgentResponse> {
        on_call::fetch_statuses(pods.iter().map(|pod| self.status_port(pod)).collect(), RESPONSE_TIMEOUT).await
    }

    fn agent_at(&self, pod: &ClusterPod, port: Result<u16, String>) -> SelectedAgent {
        let (name, api) = (pod.name().to_owned(), self.api.clone());
        let address = match port {
            Ok(port) => AgentTarget::PortForward { api, pod: name.clone(), port },
            Err(reason) => AgentTarget::NotRunning { pod: name.clone(), reason: BoundedText::new(reason) },
        };
        SelectedAgent { name, address }
    }
}

impl CommandAccess {
    pub(crate) fn exit_code(self, is_retryable: bool) -> Exit {
        match (self, is_retryable) {
            (Self::ReadOnly, _) => Exit::Undetermined,
            (Self::Change, true) => Exit::Retryable,
            (Self::Change, false) => Exit::ActionRequired,
        }
    }

    /// Converts an error of the API server. `what` is the operation that did not work.
    pub(crate) fn api_failure(self, what: &str, error: &ApiError) -> CommandError {
        let error = error.reported(what);
        CommandError::from_error(self.exit_code(error.is_retryable()), error.reason(), &error)
    }
}

/// A client that leaves a person the time to log in.
pub(crate) fn for_first_request(api: &ApiClient) -> ApiClient {
    let is_person = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
    if is_person { api.clone().with_response_timeout(LOGIN_TIMEOUT) } else { api.clone() }
}

pub(crate) async fn list_labelled_pods(api: &ApiClient) -> Result<Vec<ClusterPod>, ApiError> {
    api.list(&ApiResource::PODS.in_namespace(api.namespace())?, CLUSTER_ANNOTATION).await
}

/// The permission to list StatefulSets is optional. Without it, only clusters with pods are found.
async fn visible_sets(
    api: &ApiClient,
    path: &ResourcePath,
    pods: &[ClusterPod],
    access: CommandAccess,
) -> Result<SetsByCluster, CommandError> {
    match sets_by_cluster(api, path, pods).await {
        Err(error) if error.is_forbidden() || error.is_not_found() => Ok(SetsByCluster::new()),
        listed => listed.map_err(|error| access.api_failure("cannot list StatefulSets", &error)),
    }
}

/// Waits for a signal that ends the command, and returns its name.
async fn termination_signal() -> std::io::Result<&'static str> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(tokio::select! {
        _ = interrupt.recv() => "SIGINT",
        _ = terminate.recv() => "SIGTERM",
        _ = hangup.recv() => "SIGHUP",
    })
}
