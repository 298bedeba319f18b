//! The pods of a cluster as the nodes of a recovery, and the ConfigMaps that store the record.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use crate::agent_api::AgentTarget;
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, ReportedError, Severity, error_chain};
use crate::cluster::{Cluster, ProcessRoles};
use crate::kafka::{ClusterId, NodeId};
use crate::kubernetes::{ApiClient, ApiResource, ContainerExit, INIT_CONTAINER, PodName};
use crate::on_call::MAX_CONCURRENT;
use crate::operations::recovery::driver::RecoveryCluster;
use crate::operations::recovery::messages::{NodeReport, RecoveryRequest, RecoveryResponse};
use crate::operations::recovery::plan::RecoveryNode;
use crate::program::{CommandError, Exit, print_note};
use crate::session::{ClusterSession, SettingsConfigMap};
use crate::state::{RECOVERY_KEY, RecordPlace, RecoveryRecord, StateRecord};
use crate::workloads::ClusterPod;
use crate::{agent_api, program};

pub(crate) struct RecoveryPods<'a> {
    session: &'a ClusterSession,
    pub cluster: Cluster,
    cluster_id: ClusterId,
    config_map: String,
    /// Of the ConfigMap when the record was loaded.
    resource_version: String,
    /// The record that was last loaded or stored.
    latest: Option<RecoveryRecord>,
    /// A record that was sent, and may be stored although the request has failed.
    unconfirmed: Option<RecoveryRecord>,
    /// As last observed.
    pods: BTreeMap<NodeId, ClusterPod>,
}

/// A report needs the time-outs for controllers that are down, and the check of a snapshot.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Without a quorum, neither the preStop hook nor a controlled shutdown would end. With 0 the API server would not wait
/// for the kubelet, and two pods could use one disk.
const GRACE_PERIOD_SECONDS: u32 = 2;

/// An `init` that has failed prints its report and some errors.
const INIT_LOG_LINES: u32 = 200;

impl<'a> RecoveryPods<'a> {
    pub(crate) async fn new(session: &'a ClusterSession) -> Result<Self, CommandError> {
        let no_pod = || CommandError::new(Exit::Usage, Reason::ClusterNotFound, "the cluster has no pods");
        let annotations = session.pods.iter().filter_map(|pod| pod.metadata.annotations.cluster.as_ref());
        let names: BTreeSet<&str> = annotations.map(String::as_str).collect();
        if names.len() > 1 {
            let names = BoundedText::new(Vec::from_iter(names).join(", "));
            let message = format!(
                "the pods use different ConfigMaps ({names}), expected a single ConfigMap from which all pods read the \
                 recovery record"
            );
            return Err(CommandError::new(Exit::ActionRequired, Reason::RecoveryUnsupported, message));
        }
        let settings = SettingsConfigMap::read(session, session.pods.first().ok_or_else(no_pod)?).await?;
        let SettingsConfigMap { name: config_map, cluster, .. } = settings;
        Ok(Self {
            session,
            cluster_id: cluster.required_id().map_err(CommandError::invalid_input)?.clone(),
            cluster,
            config_map,
            resource_version: String::new(),
            latest: None,
            unconfirmed: None,
            pods: BTreeMap::new(),
        })
    }

    /// The node ids of pods, which need not exist.
    pub(crate) fn node_ids(&self, pods: &[String]) -> Result<BTreeSet<NodeId>, CommandError> {
        let node_id = |pod: &String| {
            self.node_of(pod).map(|(node_id, _)| node_id).ok_or_else(|| {
                let message = format!(
                    "{pod} is not a node of this cluster; the settings have pools for {}",
                    self.cluster.pool_names()
                );
                CommandError::new(Exit::Usage, Reason::PodNotFound, message)
            })
        };
        pods.iter().map(node_id).collect()
    }

    fn node_of(&self, pod: &str) -> Option<(NodeId, ProcessRoles)> {
        let pod: PodName = pod.parse().ok()?;
        let pool = self.cluster.pools.iter().find(|pool| pool.stateful_set == pod.stateful_set())?;
        Some((pool.node_id(pod.ordinal())?, pool.roles))
    }

    fn state(&self) -> RecordPlace<'a> {
        RecordPlace::in_state(&self.session.api, &self.cluster.name, StateRecord::Recovery)
    }

    fn decode(&self, text: Option<&String>, place: &str) -> Result<RecoveryRecord, ReportedError> {
        let Some(text) = text else { return Ok(RecoveryRecord::empty(&self.cluster_id)) };
        RecoveryRecord::decode(text.as_bytes(), &self.cluster_id).map_err(|error| error.context(place))
    }

    fn pod(&self, node_id: NodeId) -> Result<&ClusterPod, ReportedError> {
        let missing = || ReportedError::retryable(Reason::PodNotFound, format!("node {node_id} has no pod"));
        self.pods.get(&node_id).ok_or_else(missing)
    }

    fn orders_port(&self, pod: &ClusterPod) -> AgentTarget {
        let (api, port) = (self.session.api.clone(), self.cluster.agent.orders_port);
        AgentTarget::PortForward { api, pod: pod.name().to_owned(), port }
    }
}

impl RecoveryCluster for RecoveryPods<'_> {
    async fn load_record(&mut self) -> Result<RecoveryRecord, ReportedError> {
        let config_map = self.session.config_map(&self.config_map).await;
        let config_map = config_map.map_err(|error| error.reported("cannot read the ConfigMap"))?;
        self.resource_version = config_map.metadata.resource_version;
        let place = format!("ConfigMap {} key {RECOVERY_KEY}", self.config_map);
        let in_settings = self.decode(config_map.data.get(RECOVERY_KEY), &place)?;
        let in_state = self.decode(self.state().read().await?.as_ref(), &self.state().name())?;
        let record = if in_state.revision > in_settings.revision { in_state } else { in_settings };
        // An earlier record has no unfinished recovery, so this one would count as complete.
        if let Some(latest) = self.latest.as_ref().filter(|latest| latest.revision > record.revision) {
            let message = format!(
                "{place} was reverted to an earlier version; stop the tool that syncs it, and restore this text: {}",
                latest.encode()
            );
            return Err(ReportedError::new(Reason::RecoveryRecordMissing, message));
        }
        let is_newer = self.latest.as_ref().is_some_and(|latest| latest.revision < record.revision);
        if is_newer && self.unconfirmed.as_ref() != Some(&record) {
            let message = format!(
                "another recovery is running: a second `recover-quorum --confirm` has changed {place}; let that \
                 command finish, and run this command again only if the other command fails"
            );
            return Err(ReportedError::new(Reason::RecoveryUnfinished, message));
        }
        self.latest = Some(record.clone());
        Ok(record)
    }

    async fn store_record(&mut self, record: &RecoveryRecord) -> Result<(), ReportedError> {
        let api = &self.session.api;
        let patch =
            json!({"metadata": {"resourceVersion": self.resource_version}, "data": {RECOVERY_KEY: record.encode()}});
        let store =
            async { api.patch(&ApiResource::CONFIG_MAPS.named(api.namespace(), &self.config_map)?, &patch).await };
        if let Err(error) = store.await {
            if error.is_conflict() {
                // This fails if the cause is another recovery, and not a change of the settings.
                self.load_record().await?;
            } else {
                self.unconfirmed = Some(record.clone());
            }
            return Err(error.reported("cannot store the recovery record in the ConfigMap"));
        }
        self.latest = Some(record.clone());
        // Every pod reads the copy in the settings, and the webhook adds it to the state.
        if let Err(error) = self.state().change(|stored| record.in_place_of(stored)).await {
            print_note(
                Severity::Note
                    .label(format_args!("one copy of the recovery record was not written: {}", error_chain(&error))),
            );
        }
        Ok(())
    }

    /// The nodes of the settings, and the other pods of their pools, such as optional brokers.
    async fn observe(&mut self) -> Result<Vec<RecoveryNode>, ReportedError> {
        let pods = self.session.list_pods().await.map_err(|error| error.reported("cannot list pods"))?;
        let reads = pods.iter().map(|pod| read_report(self.session.api.clone(), pod.clone(), self.orders_port(pod)));
        let reports = program::run_concurrently(MAX_CONCURRENT, reads).await;
        let mut nodes = BTreeMap::new();
        for node in self.cluster.nodes(None) {
            let (node_id, pod, roles) = (node.node_id, node.pod.to_string(), node.pool.roles);
            nodes.insert(node_id, RecoveryNode { node_id, pod, roles, report: Err("there is no pod".to_owned()) });
        }
        self.pods.clear();
        for (pod, report) in pods.into_iter().zip(reports) {
            let Some((node_id, roles)) = self.node_of(pod.name()) else { continue };
            nodes.insert(node_id, RecoveryNode { node_id, pod: pod.name().to_owned(), roles, report });
            self.pods.insert(node_id, pod);
        }
        Ok(nodes.into_values().collect())
    }

    async fn ask(&mut self, node_id: NodeId, request: RecoveryRequest) -> Result<RecoveryResponse, ReportedError> {
        let pod = self.pod(node_id)?;
        let response = ask_agent(&self.orders_port(pod), &request).await;
        response.map_err(|error| error.context(pod.name()))
    }

    /// A PodDisruptionBudget would refuse an eviction. The uid protects a new pod of the same name.
    async fn restart(&mut self, node_id: NodeId) -> Result<(), ReportedError> {
        let Some(pod) = self.pods.get(&node_id) else { return Ok(()) };
        let api = &self.session.api;
        let options = json!({"gracePeriodSeconds": GRACE_PERIOD_SECONDS, "preconditions": {"uid": pod.metadata.uid}});
        let delete = async { api.delete(&ApiResource::PODS.named(api.namespace(), pod.name())?, &options).await };
        match delete.await {
            Err(error) if !error.is_not_found() => Err(error.reported(format!("cannot delete pod {}", pod.name()))),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// Asks the sidecar or the waiting `init`. Otherwise reads the log of the last `init` that has failed.
///
/// The error is why there is no report.
async fn read_report(api: ApiClient, pod: ClusterPod, orders_port: AgentTarget) -> Result<NodeReport, String> {
    if pod.metadata.deletion_timestamp.is_some() {
        return Err("the pod is being deleted".to_owned());
    }
    let cause = match pod.read_port() {
        Err(cause) if !pod.is_running(INIT_CONTAINER) => cause,
        Ok(_) | Err(_) => match ask_agent(&orders_port, &RecoveryRequest::Report).await {
            Ok(RecoveryResponse::Report(report)) => return Ok(*report),
            Ok(_) => "the agent sent a response that does not match the request".to_owned(),
            Err(error) if error.reason() == Reason::AgentUnreachable => "the agent is not listening yet".to_owned(),
            Err(error) => error_chain(&error),
        },
    };
    read_init_report(api, pod, cause).await
}

/// A pod that stops closes a forwarded port without a response. That does not mean that another program has the port.
async fn ask_agent(target: &AgentTarget, request: &RecoveryRequest) -> Result<RecoveryResponse, ReportedError> {
    match agent_api::ask_for_recovery(target, request, Instant::now() + RESPONSE_TIMEOUT).await {
        Err(error) if error.reason() == Reason::AgentResponseInvalid && error.is_retryable() => {
            tracing::debug!("{}", error_chain(&error));
            let message = "the agent's response is incomplete; the pod may be restarting";
            Err(ReportedError::retryable(Reason::AgentNotResponding, message))
        }
        response => response,
    }
}

/// `cause` is the error if no `init` has left a report.
async fn read_init_report(api: ApiClient, pod: ClusterPod, cause: String) -> Result<NodeReport, String> {
    let Some(exit) = pod.last_exit(INIT_CONTAINER).filter(ContainerExit::is_failure) else { return Err(cause) };
    let read_log = async {
        let path = ApiResource::PODS.named(api.namespace(), pod.name())?;
        api.get_text(&path.container_log(INIT_CONTAINER, exit.is_previous(), INIT_LOG_LINES)?).await
    };
    let log =
        read_log.await.map_err(|error| format!("cannot read the init container's log: {}", error_chain(&error)))?;
    NodeReport::from_init_log(&log).ok_or(cause)
}
