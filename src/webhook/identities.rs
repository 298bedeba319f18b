//! Records the identity of each cluster ([`ClusterIdentity`]).
//!
//! The record is written before the first pod is admitted. It is marked as formed when an agent reports a leader: within
//! seconds after the election, and at the latest before the next pod is admitted. So the pod with a replaced disk never
//! gets the directory id of the former one. If the record is lost, the running agents restore it. If no agent
//! responds, the ready pods count: a controller is ready without a leader only while no majority runs.
//!
//! Settings with a `clusterId` work without the record, so no failure here refuses their pods. `init` fails closed then.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::core::params::ListParams;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::agent_api::{AgentTarget, fetch_formation};
use crate::base::{HasReason, Reason, ReportedError, error_chain, lock};
use crate::cluster::{Cluster, ClusterIdentity, Pool};
use crate::health::FormationReport;
use crate::kafka::ClusterId;
use crate::kubernetes::{ApiClient, ApiResource, CLUSTER_ANNOTATION};
use crate::manifest::InjectionRefusal;
use crate::state::{RecordPlace, STATE_CONFIG_MAP};
use crate::workloads::Pod;
use crate::{cluster, state};

/// The clusters that have not formed yet, by namespace and name, with the admission of their last pod.
#[derive(Debug, Default)]
pub(crate) struct FormingClusters(Mutex<BTreeMap<(String, String), (RecordedCluster, Instant)>>);

/// What the record depends on in the settings.
#[derive(Debug, Clone)]
pub(crate) struct RecordedCluster {
    name: String,
    own_id: Option<ClusterId>,
    /// A single node without a PVC has an empty disk in each new pod, and no other node that this could harm.
    needs_claim: bool,
    controller_pods: BTreeSet<String>,
}

/// What the agents of a cluster have reported.
#[derive(Debug, Clone, PartialEq, Eq)]
enum AgentEvidence {
    NoneRuns,
    NoneResponds,
    /// No agent responds, but most controllers have been ready for [`MIN_READY_TIME`].
    MajorityReady,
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

/// A controller that was ready only because it ran alone stays so for some probes after the others have started.
const MIN_READY_TIME: SignedDuration = SignedDuration::from_mins(1);

/// The longest that the record delays a pod that can do without it.
const OPTIONAL_RECORD_TIMEOUT: Duration = Duration::from_secs(4);

impl FormingClusters {
    /// To be called before a pod of the cluster is admitted. `api` has its namespace. `count_read` limits the requests.
    pub(crate) async fn record_identity(
        &self,
        api: &ApiClient,
        cluster: &Cluster,
        count_read: impl FnOnce() -> Result<(), InjectionRefusal>,
    ) -> Result<(), InjectionRefusal> {
        let recorded = &RecordedCluster::from(cluster);
        let record = async {
            count_read()?;
            let is_formed = async { recorded.update(api, Some(new_identity(cluster)?)).await };
            is_formed.await.map_err(|error| {
                let message = format!("the ids of the cluster cannot be recorded: {}", error_chain(&error));
                InjectionRefusal::new(Reason::SettingsUnreadable, message)
            })
        };
        let is_formed = if cluster.has_own_id {
            cluster.is_formed() == Ok(true) || matches!(timeout(OPTIONAL_RECORD_TIMEOUT, record).await, Ok(Ok(true)))
        } else {
            record.await?
        };

        let mut forming = lock(&self.0);
        if !is_formed && forming.len() < MAX_FORMING {
            forming.insert((api.namespace().to_owned(), cluster.name.clone()), (recorded.clone(), Instant::now()));
        }
        Ok(())
    }

    /// Never returns.
    pub(crate) async fn run(&self, api: &ApiClient) {
        loop {
            sleep(POLL_INTERVAL).await;
            let forming = lock(&self.0).clone();
            for (key, (cluster, admitted_at)) in forming {
                let (namespace, _) = &key;
                // The interval of the state reports errors that last.
                let is_formed = cluster.update(&api.with_namespace(namespace), None).await.unwrap_or_default();
                if is_formed || admitted_at.elapsed() > MAX_POLL_TIME {
                    lock(&self.0).remove(&key);
                }
            }
        }
    }
}

impl From<&Cluster> for RecordedCluster {
    fn from(cluster: &Cluster) -> Self {
        let needs_claim = cluster.has_own_id && cluster.is_single_node();
        let pools = cluster.pools.iter().filter(|pool| pool.roles.is_controller());
        let controller_pods = pools.flat_map(Pool::pods).map(|pod| pod.to_string()).collect();
        Self { name: cluster.name.clone(), own_id: cluster.cluster_id.clone(), needs_claim, controller_pods }
    }
}

impl RecordedCluster {
    /// Brings the record up to date, and returns whether the cluster has formed. `if_new` is stored if there is no
    /// record, and nothing shows that the cluster has run.
    pub(crate) async fn update(&self, api: &ApiClient, if_new: Option<ClusterIdentity>) -> Result<bool, ReportedError> {
        let name = &self.name;
        let stored = state::read_identity(api, name).await?;
        if stored.as_ref().is_some_and(|stored| self.is_formed(stored)) {
            return Ok(true);
        }
        let evidence = query_agents(api, self).await?;
        // Nothing can change then, and the change would read the record again.
        if stored.is_some() && evidence == AgentEvidence::NoneRuns {
            return Ok(false);
        }
        let change = |stored: Option<&str>| {
            let stored = stored.map(|text| ClusterIdentity::decode(text.as_bytes())).transpose()?;
            Ok(self.next_record(stored.as_ref(), &evidence, if_new.as_ref())?.map(|identity| identity.encode()))
        };
        if RecordPlace::of_identity(api, name).change(change).await? {
            let namespace = api.namespace();
            tracing::info!(namespace, "the identity of cluster {name} was written to {STATE_CONFIG_MAP}");
        }
        Ok(matches!(
            evidence,
            AgentEvidence::Reported(FormationReport { has_leader: true, .. }) | AgentEvidence::MajorityReady
        ))
    }

    /// The record to write; `None` if the stored one stays. The record of another id stays until this cluster has a
    /// leader, because settings with a new id may be a mistake.
    fn next_record(
        &self,
        stored: Option<&ClusterIdentity>,
        evidence: &AgentEvidence,
        if_new: Option<&ClusterIdentity>,
    ) -> Result<Option<ClusterIdentity>, ReportedError> {
        let formed = |cluster_id: &ClusterId| Ok(Some(ClusterIdentity::of_formed_cluster(cluster_id.clone())));
        let known_id = self.own_id.as_ref().or(stored.map(|stored| &stored.cluster_id));
        if let (AgentEvidence::MajorityReady, Some(cluster_id)) = (evidence, known_id)
            && stored.is_none_or(|stored| !self.is_formed(stored))
        {
            return formed(cluster_id);
        }
        match (stored, evidence) {
            (Some(stored), _) if self.is_formed(stored) => Ok(None),
            (_, AgentEvidence::Reported(report)) if report.has_leader => formed(&report.cluster_id),
            (Some(_), _) => Ok(None),
            (None, _) if self.own_id.is_some() => Ok(if_new.cloned()),
            (None, AgentEvidence::NoneRuns) => Ok(if_new.cloned()),
            // Without a record, the initial voters are unknown. So no disk may be formatted as one of them.
            (None, AgentEvidence::Reported(report)) => formed(&report.cluster_id),
            (None, AgentEvidence::NoneResponds | AgentEvidence::MajorityReady) => {
                let message = "the cluster's stored identity is missing, and the running agents do not respond; check \
                               the NetworkPolicies";
                Err(ReportedError::retryable(Reason::AgentUnreachable, message))
            }
        }
    }

    fn is_formed(&self, stored: &ClusterIdentity) -> bool {
        stored.formed && self.may_have_id(&stored.cluster_id)
    }

    fn may_have_id(&self, cluster_id: &ClusterId) -> bool {
        self.own_id.as_ref().is_none_or(|own_id| own_id == cluster_id)
    }
}

fn new_identity(cluster: &Cluster) -> Result<ClusterIdentity, ReportedError> {
    match &cluster.cluster_id {
        Some(own_id) => Ok(ClusterIdentity::of_new_cluster(own_id.clone(), BTreeMap::new())),
        None => cluster::random_identity(cluster),
    }
}

/// The pods of a cluster that is being uninstalled do not count, so that a new one can follow at once.
async fn query_agents(api: &ApiClient, cluster: &RecordedCluster) -> Result<AgentEvidence, ReportedError> {
    let name = &cluster.name;
    let mut addresses = Vec::new();
    let mut ready_controllers = 0;
    let ready_by = Timestamp::now() - MIN_READY_TIME;
    let mut add = |pod: Pod| {
        let is_running = pod.is_kafka_running() && pod.metadata.deletion_timestamp.is_none();
        if !is_running || (cluster.needs_claim && !pod.spec.has_claim) {
            return;
        }
        if cluster.controller_pods.contains(pod.name()) && pod.ready_since().is_some_and(|since| since <= ready_by) {
            ready_controllers += 1;
        }
        if addresses.len() < MAX_QUERIED_AGENTS {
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
    if reports.iter().all(Result::is_err) && 2 * ready_controllers > cluster.controller_pods.len() {
        return Ok(AgentEvidence::MajorityReady);
    }
    let reports = reports.into_iter().flatten().filter(|report| cluster.may_have_id(&report.cluster_id));
    let report = reports.max_by_key(|report| report.has_leader);
    Ok(report.map_or(AgentEvidence::NoneResponds, AgentEvidence::Reported))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    fn new(id: &str) -> ClusterIdentity {
        ClusterIdentity::of_new_cluster(id.parse().unwrap(), BTreeMap::new())
    }

    fn formed(id: &str) -> ClusterIdentity {
        ClusterIdentity::of_formed_cluster(id.parse().unwrap())
    }

    fn reported(has_leader: bool) -> AgentEvidence {
        AgentEvidence::Reported(FormationReport {
            cluster_id: "old".parse().unwrap(),
            has_leader,
            has_formed: true,
            new_disk_age: None,
            is_disk_used: false,
        })
    }

    fn cluster(own_id: Option<&str>) -> RecordedCluster {
        RecordedCluster {
            name: "events".to_owned(),
            own_id: own_id.map(|id| id.parse().unwrap()),
            needs_claim: false,
            controller_pods: BTreeSet::new(),
        }
    }

    #[test]
    fn only_a_leader_marks_an_own_id_as_formed() {
        for (stored, evidence, want) in [
            (None, AgentEvidence::NoneRuns, Some(new("old"))),
            (None, AgentEvidence::NoneResponds, Some(new("old"))),
            (None, reported(false), Some(new("old"))),
            (None, reported(true), Some(formed("old"))),
            (Some(new("old")), reported(false), None),
            (None, AgentEvidence::MajorityReady, Some(formed("old"))),
            (Some(formed("other")), AgentEvidence::MajorityReady, Some(formed("old"))),
            (Some(new("old")), reported(true), Some(formed("old"))),
            (Some(formed("old")), AgentEvidence::NoneRuns, None),
            (Some(formed("other")), AgentEvidence::NoneRuns, None),
            (Some(formed("other")), reported(true), Some(formed("old"))),
        ] {
            let found = cluster(Some("old")).next_record(stored.as_ref(), &evidence, Some(&new("old")));
            assert_eq!(found.unwrap(), want, "{stored:?} {evidence:?}");
        }
    }

    #[test]
    fn ids_are_made_once_and_a_lost_record_is_restored() {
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
            (None, AgentEvidence::MajorityReady, Err(Reason::AgentUnreachable)),
            (Some(new("old")), AgentEvidence::MajorityReady, Ok(Some(formed("old")))),
        ] {
            let found = cluster(None).next_record(stored.as_ref(), &evidence, Some(&new("random")));
            assert_eq!(found.map_err(|error| error.reason()), want, "{stored:?} {evidence:?}");
        }
    }
}
