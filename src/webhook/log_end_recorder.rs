//! Stores the ends of the metadata logs that the agents report ([`LogEnds`]). Their pods have no permission for that.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use kube::core::params::ListParams;
use tokio::time::{Instant, sleep};

use crate::agent_api::{AgentTarget, fetch_log_ends};
use crate::base::{HasReason, ReportedError, error_chain, lock};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, CLUSTER_ANNOTATION, TENANT_PAGE_SIZE};
use crate::program::run_concurrently;
use crate::state::{LogEnds, RecordPlace};
use crate::workloads::Pod;

/// The clusters by namespace and name, with the time at which they were last known to have a pod.
#[derive(Debug, Default)]
pub(crate) struct LogEndRecorder(Mutex<BTreeMap<(String, String), Instant>>);

/// What one round leaves to the next.
#[derive(Debug, Default)]
struct ClusterRecording {
    /// The agent that has reported last, and its cluster id. While it reports, no pods are listed.
    source: Option<(SocketAddr, String)>,
    has_failed: bool,
}

/// A snapshot that is younger than this may pass as current. The kubelet renews its Lease as often.
const INTERVAL: Duration = Duration::from_secs(10);

/// Longer than the interval at which the state keeper lists the pods.
const MAX_TIME_WITHOUT_PODS: Duration = Duration::from_mins(11);

/// One namespace cannot take the place of the others.
const MAX_CLUSTERS: usize = 1024;
const MAX_CLUSTERS_PER_NAMESPACE: usize = 32;

/// Each may parse a ConfigMap of 1 MiB, and the reviews need the API server too.
const MAX_CONCURRENT_CLUSTERS: usize = 4;

/// Any agent that reaches the leader reports all nodes.
const MAX_QUERIED_AGENTS: usize = 3;

/// Agents respond from memory.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

impl LogEndRecorder {
    /// To be called for each cluster that has a pod, or is about to get one.
    pub(crate) fn add(&self, namespace: &str, name: &str) {
        let mut clusters = lock(&self.0);
        let key = (namespace.to_owned(), name.to_owned());
        let of_namespace = clusters.keys().filter(|(other, _)| other == namespace).count();
        if clusters.contains_key(&key) || (clusters.len() < MAX_CLUSTERS && of_namespace < MAX_CLUSTERS_PER_NAMESPACE) {
            clusters.insert(key, Instant::now());
        }
    }

    /// Never returns.
    pub(crate) async fn run(&self, api: &ApiClient) {
        let mut recordings: BTreeMap<(String, String), ClusterRecording> = BTreeMap::new();
        loop {
            sleep(INTERVAL).await;
            let mut rounds = Vec::new();
            lock(&self.0).retain(|_, added_at| added_at.elapsed() < MAX_TIME_WITHOUT_PODS);
            for key in lock(&self.0).keys() {
                let mut recording = recordings.remove(key).unwrap_or_default();
                let (namespace, name) = key.clone();
                let api = api.with_namespace(&namespace);
                rounds.push(async move {
                    recording.run_round(&api, &name).await;
                    ((namespace, name), recording)
                });
            }
            recordings = run_concurrently(MAX_CONCURRENT_CLUSTERS, rounds).await.into_iter().collect();
        }
    }
}

impl ClusterRecording {
    /// Logs only the first failure in a row.
    async fn run_round(&mut self, api: &ApiClient, name: &str) {
        let result = self.record(api, name).await;
        if let Err(error) = &result
            && !self.has_failed
        {
            let message = format!("the log ends of cluster {name} are not recorded: {}", error_chain(error));
            tracing::warn!(namespace = api.namespace(), reason = error.reason().name(), "{message}");
        }
        self.has_failed = result.is_err();
    }

    async fn record(&mut self, api: &ApiClient, name: &str) -> Result<(), ReportedError> {
        let Some((agent, report)) = self.find_report(api, name).await? else { return Ok(()) };
        RecordPlace::of_log_ends(api, name).change(|stored| Ok(report.in_place_of(stored))).await?;
        self.source = Some((agent, report.cluster_id));
        Ok(())
    }

    /// `None` if the cluster is stopped, or has no leader.
    async fn find_report(
        &mut self,
        api: &ApiClient,
        name: &str,
    ) -> Result<Option<(SocketAddr, LogEnds)>, ReportedError> {
        // The address may belong to a pod of another cluster by now.
        if let Some((agent, cluster_id)) = self.source.take()
            && let Ok(Some((agent, report))) = query_agent(agent).await
            && report.cluster_id == cluster_id
        {
            return Ok(Some((agent, report)));
        }
        let agents = list_agents(api, name).await.map_err(|error| error.reported("cannot list the pods"))?;
        let queries = Vec::from_iter(agents.into_iter().map(query_agent));
        let responses = run_concurrently(MAX_QUERIED_AGENTS, queries).await;
        responses.into_iter().max_by_key(|response| response.as_ref().ok().map(Option::is_some)).unwrap_or(Ok(None))
    }
}

/// Some agents whose Kafka runs. Those of ready pods are preferred.
async fn list_agents(api: &ApiClient, name: &str) -> ApiResult<Vec<SocketAddr>> {
    let mut agents = Vec::new();
    let mut add = |pod: Pod| {
        if let Some(address) = pod.agent_address()
            && pod.is_kafka_running()
        {
            let index = if pod.is_ready() { 0 } else { agents.len() };
            agents.insert(index, address);
            agents.truncate(MAX_QUERIED_AGENTS);
        }
    };
    let selection = ListParams::default().labels(&format!("{CLUSTER_ANNOTATION}={name}")).limit(TENANT_PAGE_SIZE);
    api.for_each(&ApiResource::PODS.in_namespace(api.namespace())?, selection, &mut add).await?;
    Ok(agents)
}

/// `None` if the agent reaches no leader.
async fn query_agent(agent: SocketAddr) -> Result<Option<(SocketAddr, LogEnds)>, ReportedError> {
    match fetch_log_ends(&AgentTarget::Direct(agent.to_string()), Instant::now() + AGENT_TIMEOUT).await {
        Ok(report) if report.nodes.is_empty() => Ok(None),
        Ok(report) => Ok(Some((agent, report))),
        Err(error) => {
            let message =
                format!("the agent at {agent} does not report them; it may be older than 0.4.0, or unreachable");
            Err(ReportedError::retryable(error.reason(), message))
        }
    }
}
