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
use crate::pki::Fingerprint;
use crate::program::run_concurrently;
use crate::state::{LogEnds, RecordPlace, StoredSettings};
use crate::webhook::identities::RecordedCluster;
use crate::webhook::metrics::WebhookMetrics;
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
    /// Of the record as this replica has last read or written it.
    known_digest: Option<Fingerprint>,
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
    pub(crate) async fn run(&self, api: &ApiClient, metrics: &WebhookMetrics) {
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
            metrics.set_unrecorded_clusters(recordings.values().filter(|recording| recording.has_failed).count());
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
            let message = format!("the log end offsets of cluster {name} cannot be recorded: {}", error_chain(error));
            tracing::warn!(namespace = api.namespace(), reason = error.reason().name(), "{message}");
        }
        self.has_failed = result.is_err();
    }

    async fn record(&mut self, api: &ApiClient, name: &str) -> Result<(), ReportedError> {
        let Some((agent, report)) = self.find_report(api, name).await? else { return Ok(()) };
        let mut digest = None;
        let mut was_missing = false;
        let change = |stored: Option<&str>| {
            was_missing = stored.is_none();
            let next = self.next_record(&report, stored);
            digest = digest_of(next.as_deref().or(stored));
            Ok(next)
        };
        RecordPlace::of_log_ends(api, name).change(change).await?;

        self.known_digest = digest;
        self.source = Some((agent, report.cluster_id));

        // A deleted state has lost the mark too, without which no pod could start. The state keeper may need minutes.
        if was_missing && let Some(settings) = StoredSettings::read(api, name).await? {
            RecordedCluster::from(&settings.cluster).update(api, None).await?;
        }
        Ok(())
    }

    /// A record that has changed since the last round shows that another replica keeps it.
    fn next_record(&self, report: &LogEnds, stored: Option<&str>) -> Option<String> {
        let is_kept_by_other = self.known_digest.zip(digest_of(stored)).is_some_and(|(known, found)| known != found);
        if is_kept_by_other { None } else { report.in_place_of(stored) }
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

fn digest_of(record: Option<&str>) -> Option<Fingerprint> {
    record.map(|text| Fingerprint::of(text.as_bytes()))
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
            let message = format!("the agent at {agent} does not report the offsets; it may be unreachable");
            Err(ReportedError::retryable(error.reason(), message))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::LogPosition;

    #[test]
    fn one_replica_writes_and_the_other_takes_over() {
        let mut replicas = [ClusterRecording::default(), ClusterRecording::default()];
        let mut stored: Option<String> = None;
        let mut writers = Vec::new();

        for (end_offset, index) in (0..).zip([0, 1, 0, 1, 0, 1, 0, 0]) {
            let nodes = [(0.try_into().unwrap(), LogPosition { epoch: 1, end_offset })];
            if let Some(next) =
                replicas[index].next_record(&LogEnds::new("a".to_owned(), nodes.into()), stored.as_deref())
            {
                stored = Some(next);
                writers.push(index);
            }
            replicas[index].known_digest = digest_of(stored.as_deref());
        }
        assert_eq!(writers, [0, 1, 1, 1, 0]);
    }
}
