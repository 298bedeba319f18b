//! Records the identity of each cluster whose settings have no `clusterId` ([`ClusterIdentity`]).
//!
//! The record is written before the first pod is admitted. It is marked as formed when an agent reports a leader: within
//! seconds after the election, and at the latest before the next pod is admitted. So the pod with a replaced disk never
//! gets the directory id of the former one. If the record is lost, the running agents restore it.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use kube::core::params::ListParams;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::agent_api::{AgentTarget, fetch_formation};
use crate::base::{HasReason, Reason, ReportedError, error_chain, lock};
use crate::cluster::{Cluster, ClusterIdentity};
use crate::health::FormationReport;
use crate::kubernetes::{ApiClient, ApiResource, CLUSTER_ANNOTATION};
use crate::manifest::InjectionRefusal;
use crate::state::{RecordPlace, STATE_CONFIG_MAP};
use crate::workloads::Pod;
use crate::{cluster, state};

/// The clusters that have not formed yet, by namespace and name, with the admission of their last pod.
#[derive(Debug, Default)]
pub(crate) struct FormingClusters(Mutex<BTreeMap<(String, String), Instant>>);

/// What the agents of a cluster have reported.
#[derive(Debug, Clone, PartialEq, Eq)]
enum AgentEvidence {
    NoneRuns,
    NoneResponds,
    Reported(FormationReport),
}

const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// After that, a cluster is checked only at the interval of the state, and before each new pod.
const MAX_POLL_TIME: Duration = Duration::from_mins(15);

/// The clusters are checked one after the other.
const MAX_FORMING: usize = 64;

/// Any agent reports the leader.
const MAX_QUERIED_AGENTS: usize = 3;

/// Agents respond from memory. The API server waits 10 s for the review of a pod.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

impl FormingClusters {
    /// To be called before a pod of the cluster is admitted. `api` has its namespace.
    pub(crate) async fn record_identity(&self, api: &ApiClient, cluster: &Cluster) -> Result<(), InjectionRefusal> {
        let is_formed = async { update(api, &cluster.name, Some(cluster::random_identity(cluster)?)).await };
        let is_formed = is_formed.await.map_err(|error| {
            let message = format!("the ids of the cluster cannot be recorded: {}", error_chain(&error));
            InjectionRefusal::new(Reason::SettingsUnreadable, message)
        })?;
        let mut forming = lock(&self.0);
        if !is_formed && forming.len() < MAX_FORMING {
            forming.insert((api.namespace().to_owned(), cluster.name.clone()), Instant::now());
        }
        Ok(())
    }

    /// Never returns.
    pub(crate) async fn run(&self, api: &ApiClient) {
        loop {
            sleep(POLL_INTERVAL).await;
            let forming = lock(&self.0).clone();
            for (key, admitted_at) in forming {
                let (namespace, name) = &key;
                // The interval of the state reports errors that last.
                let is_formed = update(&api.with_namespace(namespace), name, None).await.unwrap_or_default();
                if is_formed || admitted_at.elapsed() > MAX_POLL_TIME {
                    lock(&self.0).remove(&key);
                }
            }
        }
    }
}

/// Brings the record up to date, and returns whether the cluster has formed. `if_new` is stored if there is neither a
/// record nor a running agent.
pub(crate) async fn update(
    api: &ApiClient,
    name: &str,
    if_new: Option<ClusterIdentity>,
) -> Result<bool, ReportedError> {
    if state::read_identity(api, name).await?.is_some_and(|identity| identity.formed) {
        return Ok(true);
    }
    let evidence = query_agents(api, name).await?;
    let change = |stored: Option<&str>| {
        let stored = stored.map(|text| ClusterIdentity::decode(text.as_bytes())).transpose()?;
        Ok(next_record(stored.as_ref(), &evidence, if_new.as_ref())?.map(|identity| identity.encode()))
    };
    if RecordPlace::of_identity(api, name).change(change).await? {
        tracing::info!(namespace = api.namespace(), "the identity of cluster {name} is written to {STATE_CONFIG_MAP}");
    }
    Ok(matches!(evidence, AgentEvidence::Reported(FormationReport { has_leader: true, .. })))
}

/// The record to write; `None` if the stored one stays.
fn next_record(
    stored: Option<&ClusterIdentity>,
    evidence: &AgentEvidence,
    if_new: Option<&ClusterIdentity>,
) -> Result<Option<ClusterIdentity>, ReportedError> {
    match (stored, evidence) {
        (Some(stored), _) if stored.formed => Ok(None),
        // Without a record, the initial voters are unknown. So no disk may be formatted as one of them.
        (_, AgentEvidence::Reported(report)) if report.has_leader || stored.is_none() => {
            Ok(Some(ClusterIdentity::of_formed_cluster(report.cluster_id.clone())))
        }
        (Some(_), _) => Ok(None),
        (None, AgentEvidence::NoneRuns) => Ok(if_new.cloned()),
        (None, _) => {
            let message = "the record is missing, and the running agents do not respond; check the NetworkPolicies";
            Err(ReportedError::retryable(Reason::AgentUnreachable, message))
        }
    }
}

/// The pods of a cluster that is being uninstalled do not count, so that a new one can follow at once.
async fn query_agents(api: &ApiClient, name: &str) -> Result<AgentEvidence, ReportedError> {
    let mut addresses = Vec::new();
    let mut add = |pod: Pod| {
        let is_running = pod.is_kafka_running() && pod.metadata.deletion_timestamp.is_none();
        if is_running && addresses.len() < MAX_QUERIED_AGENTS {
            addresses.extend(pod.agent_address());
        }
    };

    // Each new pod of a new cluster causes this list. Those before it have not started yet, and may be hundreds.
    let selection =
        ListParams::default().labels(&format!("{CLUSTER_ANNOTATION}={name}")).fields("status.phase!=Pending");
    let listed = async { api.for_each(&ApiResource::PODS.in_namespace(api.namespace())?, selection, &mut add).await };
    listed
        .await
        .map_err(|error| ReportedError::retryable(error.reason(), "cannot list the pods").with_source(&error))?;
    if addresses.is_empty() {
        return Ok(AgentEvidence::NoneRuns);
    }
    let deadline = Instant::now() + AGENT_TIMEOUT;
    let query =
        |address: SocketAddr| async move { fetch_formation(&AgentTarget::Direct(address.to_string()), deadline).await };
    let reports = addresses.into_iter().map(query).collect::<JoinSet<_>>().join_all().await;
    let report = reports.into_iter().flatten().max_by_key(|report| report.has_leader);
    Ok(report.map_or(AgentEvidence::NoneResponds, AgentEvidence::Reported))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    #[test]
    fn ids_are_made_once_and_a_lost_record_is_restored() {
        let new = |id: &str| ClusterIdentity::of_new_cluster(id.parse().unwrap(), BTreeMap::new());
        let formed = |id: &str| ClusterIdentity::of_formed_cluster(id.parse().unwrap());
        let reported =
            |has_leader| AgentEvidence::Reported(FormationReport { cluster_id: "old".parse().unwrap(), has_leader });
        for (stored, evidence, want) in [
            (None, AgentEvidence::NoneRuns, Ok(Some(new("random")))),
            (Some(new("old")), AgentEvidence::NoneRuns, Ok(None)),
            (Some(new("old")), AgentEvidence::NoneResponds, Ok(None)),
            (Some(new("old")), reported(false), Ok(None)),
            (Some(new("old")), reported(true), Ok(Some(formed("old")))),
            (Some(formed("kept")), reported(true), Ok(None)),
            (Some(formed("kept")), AgentEvidence::NoneRuns, Ok(None)),
            (None, reported(false), Ok(Some(formed("old")))),
            (None, AgentEvidence::NoneResponds, Err(Reason::AgentUnreachable)),
        ] {
            let found = next_record(stored.as_ref(), &evidence, Some(&new("random")));
            assert_eq!(found.map_err(|error| error.reason()), want, "{stored:?} {evidence:?}");
        }
    }
}
