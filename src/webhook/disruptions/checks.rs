//! Reads what the decision about a disruption needs, from the API server and from the pod's agent.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use kube::core::params::ListParams;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::agent_api::{AgentTarget, fetch_stop_report};
use crate::base::network::{RateLimiter, TokenBucketRate, connect_tcp};
use crate::base::reporting::rfc3339;
use crate::base::{HasReason, Reason, error_chain, lock, steady_now};
use crate::cluster::Cluster;
use crate::inject;
use crate::inject::{InjectionConfig, InjectionPlan, PlanResult};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, CLUSTER_ANNOTATION, MachineObject};
use crate::manifest::{InjectionRefusal, SettingsResult};
use crate::webhook::check_slots::CheckSlots;
use crate::webhook::disruptions::admitted_stops::{AdmittedStopsLease, LEASE_NAME, has_room_for};
use crate::webhook::disruptions::decision::{
    DisruptionTarget, PossiblyLostPod, SiblingCheck, SiblingHints, delay, needs_installed_signer, unfinished_check,
};
use crate::webhook::disruptions::event_times::{EventTimes, PodTimes};
use crate::webhook::disruptions::request::{Disruption, DisruptionKind};
use crate::webhook::disruptions::verdict::{AgentVerdict, outage_warnings};
use crate::webhook::metrics::WebhookMetrics;
use crate::webhook::removal_checks::not_queried;
use crate::webhook::whole_stateful_set;
use crate::workloads::{Pod, StatefulSet};

#[derive(Debug)]
pub(crate) struct DisruptionChecks {
    api: ApiClient,
    /// How often one caller may have pods read: of all namespaces together, and of one.
    read_limits: Mutex<[RateLimiter; 2]>,
    slots: CheckSlots,
    /// When pods were created and deleted.
    pod_times: Mutex<EventTimes>,
    /// When the stops in the Lease were admitted. The pods of a tenant cannot push these out.
    stop_times: Mutex<EventTimes>,
    /// The namespaces and names of the StatefulSets whose retry is scheduled.
    scheduled_retries: Arc<Mutex<BTreeSet<(String, String)>>>,
}

/// What the injection into a new pod needs.
pub(crate) type InjectionInputs = (SettingsResult, InjectionConfig);

/// What remains of the list of a cluster's pods.
#[derive(Default)]
struct ListedPods {
    /// By the name of the pod.
    uids: BTreeMap<String, String>,
    possibly_lost: Vec<PossiblyLostPod>,
}

#[derive(Debug, thiserror::Error)]
enum CheckFailure {
    #[error(transparent)]
    Refused(#[from] InjectionRefusal),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("too many pods are being checked")]
    Busy,
    #[error("the API server did not respond in time")]
    TimedOut,
    #[error("{0}")]
    Unreadable(String),
}

/// After 10 s, the call counts as failed (manifests/chart/objects/webhook-configuration.yaml).
const REVIEW_TIMEOUT: Duration = Duration::from_secs(8);

/// The longest delay of the eviction of another workload.
const POD_TIMEOUT: Duration = Duration::from_secs(5);

/// For an agent that is not asked to wait. Its wait for a verdict ends so long before the review, which has further steps.
const AGENT_TIMEOUT: Duration = Duration::from_secs(3);

/// An agent notices the crash of a peer within this time. After a slower review, it is queried again.
const MAX_VERDICT_AGE: Duration = Duration::from_secs(1);

/// For a connection to a pod that may be on a lost machine. TCP repeats its first packet after a second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Machines that are cut off together, such as a zone, need no connection to each of their pods.
const MAX_CONNECTIONS: usize = 8;

/// In a larger cluster, the admitted stop of a pod counts even after that pod was replaced.
const MAX_LISTED_UIDS: usize = 256;

/// The label of manifests/chart/objects/signer.yaml.
const SIGNER_PODS: &str = "kraftlet.dev/component=signer";

/// `kubectl drain` evicts all pods of a machine at once.
const CHECKS_PER_NAMESPACE: usize = 4;

/// Each conflict means that another disruption was admitted. After that many, the caller has to try again.
const MAX_LEASE_CONFLICTS: usize = 8;

/// An idle agent observes the partitions every 15 s.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// On a StatefulSet: when the webhook last made the controller retry a refused rolling update.
const RETRY_ANNOTATION: &str = "kraftlet.dev/update-retried-at";

impl DisruptionChecks {
    pub(crate) fn new(api: ApiClient) -> Self {
        // A drain repeats each refused eviction every 5 s, so a namespace can have 250 of them.
        let limiter =
            |burst, every_ms| RateLimiter::new(TokenBucketRate { burst, every: Duration::from_millis(every_ms) }, 4096);
        Self {
            api,
            read_limits: Mutex::new([limiter(2048, 5), limiter(512, 20)]),
            slots: CheckSlots::new(CHECKS_PER_NAMESPACE),
            pod_times: Mutex::default(),
            stop_times: Mutex::default(),
            scheduled_retries: Arc::default(),
        }
    }

    /// `from` is the address of the caller. `read_inputs` gets the name of a ConfigMap.
    pub(crate) async fn review<F: Future<Output = InjectionInputs>>(
        &self,
        disruption: &Disruption,
        from: IpAddr,
        metrics: &WebhookMetrics,
        read_inputs: impl FnOnce(String) -> F,
    ) -> PlanResult {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        let pod = match self.read_pod(disruption, from).await {
            Ok(Some(pod)) => pod,
            Ok(None) => return Ok(InjectionPlan::default()),
            Err(failure) => return review_unread_pod(disruption, &failure),
        };
        let mut target = DisruptionTarget { disruption, pod, stateful_set: None };
        let checked = timeout_at(deadline, self.check(&mut target, deadline, read_inputs)).await;
        let result = match checked.unwrap_or(Err(CheckFailure::TimedOut)) {
            Ok(warnings) => Ok(InjectionPlan { operations: Vec::new(), warnings }),
            Err(CheckFailure::Refused(refusal)) => Err(refusal),
            Err(busy @ CheckFailure::Busy) => Err(delay(disruption, Reason::DisruptionUnchecked, &busy.to_string())),
            Err(failure) => Err(unfinished_check(disruption, &error_chain(&failure))),
        };
        if !disruption.is_dry_run {
            metrics.set_refused(
                &disruption.namespace,
                &disruption.pod,
                result.is_err(),
                SystemTime::now(),
                steady_now(),
            );
            if result.is_err() && disruption.kind == DisruptionKind::ControllerDeletion {
                self.schedule_retry(&target);
            }
        }
        result
    }

    /// The review of a deletion contains the pod, but any client can send a review.
    async fn read_pod(&self, disruption: &Disruption, from: IpAddr) -> Result<Option<Pod>, CheckFailure> {
        let Disruption { namespace, pod, .. } = disruption;
        self.count_read(disruption, from).map_err(|_| CheckFailure::Busy)?;
        let path = ApiResource::PODS.named(namespace, pod)?;
        Ok(timeout(POD_TIMEOUT, self.api.find(&path)).await.map_err(|_| CheckFailure::TimedOut)??)
    }

    /// Any tenant can have the API server send evictions without end. So the steps of rolling updates, and the evictions
    /// of guarded namespaces, which both fail without a check, each have a rate of their own.
    fn count_read(&self, disruption: &Disruption, from: IpAddr) -> Result<(), Duration> {
        let [per_caller, per_namespace] = &mut *lock(&self.read_limits);
        let caller = format!("{from} {:?} {}", disruption.kind, disruption.is_guarded);
        let key = format!("{caller} {}", disruption.namespace);
        let now = steady_now();
        // A namespace that is over its limit must not use up that of the caller.
        per_namespace.check(&key, now)?;
        per_caller.acquire(&caller, now)?;
        per_namespace.acquire(&key, now)
    }

    /// Returns the warnings.
    async fn check<F: Future<Output = InjectionInputs>>(
        &self,
        target: &mut DisruptionTarget<'_>,
        deadline: Instant,
        read_inputs: impl FnOnce(String) -> F,
    ) -> Result<Vec<String>, CheckFailure> {
        let Disruption { namespace, pod, .. } = target.disruption;
        if !target.may_need_check() {
            return Ok(Vec::new());
        }
        // Before any wait, so that the slots also limit the memory of the pods.
        let _running = self.slots.start(namespace).ok_or(CheckFailure::Busy)?;
        if let Some(owner) = target.pod.stateful_set() {
            let path = ApiResource::STATEFUL_SETS.named(namespace, &owner.name)?;
            target.stateful_set = self.api.find::<StatefulSet>(&path).await?;
        }
        if !target.needs_check() {
            return Ok(Vec::new());
        }
        // Before the query, so that the verdict is recent when the pod is admitted.
        let settings = self.check_next_pod(target, read_inputs).await;
        let verdict = self.query_agent(&target.pod, deadline).await?;
        let responded_at = Instant::now();
        if verdict == AgentVerdict::MachineLost {
            return Ok(Vec::new());
        }
        let settings = settings?;
        self.check_verdict(target, &verdict).await?;
        let siblings = SiblingCheck { target, verdict: &verdict, settings: settings.as_deref(), now: steady_now() };
        let listed = self.check_pods(siblings).await?;
        self.check_lost_pods(siblings, listed.possibly_lost).await?;
        if matches!(verdict, AgentVerdict::Safe { .. }) && responded_at.elapsed() > MAX_VERDICT_AGE {
            self.check_verdict(target, &self.query_agent(&target.pod, deadline).await?).await?;
        }
        self.record_stop(siblings, &listed.uids).await?;
        Ok(outage_warnings(verdict.notes()).iter().map(|warning| format!("kraftlet: pod {pod}: {warning}")).collect())
    }

    /// Checks that the webhook would admit the pod that follows, and that this pod could get its certificate. Returns
    /// its settings, if it has any.
    async fn check_next_pod<F: Future<Output = InjectionInputs>>(
        &self,
        target: &DisruptionTarget<'_>,
        read_inputs: impl FnOnce(String) -> F,
    ) -> Result<Option<Arc<Cluster>>, CheckFailure> {
        let Disruption { namespace, pod, .. } = target.disruption;
        let Some(config_map) = target.next_config_map()? else { return Ok(None) };
        let failure = |refusal: InjectionRefusal| {
            if refusal.is_retryable() {
                return CheckFailure::Unreadable(refusal.to_string());
            }
            target.not_replaceable(&refusal.to_string()).into()
        };
        let (settings, config) = read_inputs(config_map.to_owned()).await;
        let settings = settings.map_err(failure)?;
        if let Some(owner) = target.pod.stateful_set()
            && let Some(next) = inject::next_pod(&self.read_whole_stateful_set(namespace, &owner.name).await?, pod)
        {
            inject::plan_pod(&next, namespace, Ok(Arc::clone(&settings)), &config).map_err(failure)?;
        }
        if needs_installed_signer(&settings) && !self.is_signer_ready().await? {
            return Err(target.not_replaceable("no pod of the signer is ready").into());
        }
        Ok(Some(settings))
    }

    /// The caller must drop the result before it waits again.
    async fn read_whole_stateful_set(&self, namespace: &str, name: &str) -> Result<Value, CheckFailure> {
        let found = whole_stateful_set::read(&self.api, namespace, name).await?;
        found.ok_or_else(|| CheckFailure::Unreadable(format!("StatefulSet {name} is too large to be checked")))
    }

    async fn is_signer_ready(&self) -> ApiResult<bool> {
        let path = ApiResource::PODS.in_namespace(self.api.namespace())?;
        let pods: Vec<Pod> = self.api.list(&path, SIGNER_PODS).await?;
        Ok(pods.iter().any(|pod| pod.is_ready() && pod.metadata.deletion_timestamp.is_none()))
    }

    async fn query_agent(&self, pod: &Pod, review_deadline: Instant) -> ApiResult<AgentVerdict> {
        let mut cause = "its agent has no address".to_owned();
        if let Some(address) = pod.agent_address() {
            let queried_at = steady_now();
            let deadline = Instant::now() + AGENT_TIMEOUT;
            let wait = review_deadline.saturating_duration_since(deadline);
            match fetch_stop_report(&AgentTarget::Direct(address.to_string()), wait, deadline).await {
                Ok(report) => return Ok(AgentVerdict::of(report, queried_at)),
                Err(error) => cause = not_queried(&pod.metadata.name, &error),
            }
        }
        // The status of a pod on a lost machine still shows running containers.
        let is_machine_ready = self.is_machine_ready(pod.machine()).await?;
        Ok(if is_machine_ready { AgentVerdict::Unknown(cause) } else { AgentVerdict::MachineLost })
    }

    async fn is_machine_ready(&self, name: &str) -> ApiResult<bool> {
        let machine: Option<MachineObject> = self.api.find(&ApiResource::NODES.cluster_scoped(name)?).await?;
        Ok(machine.is_some_and(|machine| machine.is_ready()))
    }

    /// A refusal names the pod that a person should wait for, or may have to delete.
    async fn check_verdict(&self, target: &DisruptionTarget<'_>, verdict: &AgentVerdict) -> Result<(), CheckFailure> {
        let mut hints = SiblingHints::default();
        if target.check_verdict(verdict, &hints).is_err() {
            let mut add_hints = |sibling| target.add_hints(&mut hints, &sibling, SystemTime::now());
            // An error of the API server must not replace the agent's cause. The agent's wait has left this time.
            let _ = timeout(AGENT_TIMEOUT / 2, self.for_each_pod(target, &mut add_hints)).await;
        }
        Ok(target.check_verdict(verdict, &hints)?)
    }

    async fn check_pods(&self, siblings: SiblingCheck<'_>) -> Result<ListedPods, CheckFailure> {
        let server_now = self.api.server_time().await?;
        let now = steady_now();
        let mut listed = ListedPods::default();
        let mut result = Ok(());
        let mut check_pod = |sibling: Pod| {
            let mut known = lock(&self.pod_times);
            let times =
                PodTimes::of(&sibling, |at| known.time_of_timestamp(&sibling.metadata.uid, at, server_now, now));
            if result.is_ok() {
                result = siblings.check_pod(&sibling, times);
            }
            if listed.uids.len() < MAX_LISTED_UIDS {
                listed.uids.insert(sibling.metadata.name.clone(), sibling.metadata.uid.clone());
            }
            if listed.possibly_lost.len() < MAX_CONNECTIONS {
                listed.possibly_lost.extend(siblings.possibly_lost(&sibling));
            }
        };
        self.for_each_pod(siblings.target, &mut check_pod).await?;
        result?;
        Ok(listed)
    }

    /// Passes each pod of the target's cluster to `take`.
    async fn for_each_pod(&self, target: &DisruptionTarget<'_>, take: &mut (dyn FnMut(Pod) + Send)) -> ApiResult<()> {
        let path = ApiResource::PODS.in_namespace(&target.disruption.namespace)?;
        let selector = format!("{CLUSTER_ANNOTATION}={}", target.pod.cluster());
        self.api.for_each(&path, ListParams::default().labels(&selector), take).await.map(drop)
    }

    /// A pod that accepts no connection is down. Kubernetes loses a machine only after 40 s or more, and the agent has
    /// observed that by then.
    async fn check_lost_pods(
        &self,
        siblings: SiblingCheck<'_>,
        pods: Vec<PossiblyLostPod>,
    ) -> Result<(), CheckFailure> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let connect = |pod: PossiblyLostPod| async move {
            connect_tcp(&pod.agent.to_string(), deadline).await.ok()?;
            Some(pod)
        };
        let connections: JoinSet<_> = pods.into_iter().map(connect).collect();
        for pod in connections.join_all().await.into_iter().flatten() {
            siblings.check_running_pod(&pod, self.is_machine_ready(&pod.machine).await?)?;
        }
        Ok(())
    }

    /// Adds the pod to the admitted stops, unless it depends on one of them. `uids` are those of the cluster's pods.
    async fn record_stop(
        &self,
        siblings: SiblingCheck<'_>,
        uids: &BTreeMap<String, String>,
    ) -> Result<(), CheckFailure> {
        let path = ApiResource::LEASES.named(self.api.namespace(), LEASE_NAME)?;
        for _ in 0..MAX_LEASE_CONFLICTS {
            let stored: Option<AdmittedStopsLease> = self.api.find(&path).await?;
            let exists = stored.is_some();
            let mut lease = stored.unwrap_or_else(|| AdmittedStopsLease::new(self.api.namespace()));
            let siblings = SiblingCheck { now: steady_now(), ..siblings };
            let mut stops = lease.recent(&mut lock(&self.stop_times), siblings.now);
            let has_room = has_room_for(&stops, &siblings.own_stop(siblings.now));
            // The pods that have replaced these were checked in the list.
            stops.retain(|stop| !uids.get(&stop.pod).is_some_and(|uid| stop.is_before(uid)));
            siblings.check_admitted(&stops)?;
            if !has_room {
                return Err(CheckFailure::Busy);
            }
            if siblings.target.disruption.is_dry_run {
                return Ok(());
            }
            lease.add(siblings.own_stop(SystemTime::now()), &mut lock(&self.stop_times), siblings.now);
            let object = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": lease.metadata});
            let written: ApiResult<IgnoredAny> = if exists {
                self.api.replace(&path, &object).await
            } else {
                self.api.create(&path.collection(), &object).await
            };
            match written {
                Ok(_) => return Ok(()),
                Err(error) if error.is_conflict() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(CheckFailure::Busy)
    }

    /// After each refusal the StatefulSet controller doubles its delay, up to 1000 s (`DefaultControllerRateLimiter`).
    /// But it tries again at once after any change of the StatefulSet. The subresource `status` cannot change the spec.
    fn schedule_retry(&self, target: &DisruptionTarget<'_>) {
        let Some(owner) = target.pod.stateful_set() else { return };
        let key = (target.disruption.namespace.clone(), owner.name.clone());
        if !lock(&self.scheduled_retries).insert(key.clone()) {
            return;
        }
        let (api, scheduled) = (self.api.clone(), Arc::clone(&self.scheduled_retries));
        tokio::spawn(async move {
            sleep(RETRY_DELAY).await;
            // Before the change, because the next refusal may come before its response.
            lock(&scheduled).remove(&key);
            let (namespace, name) = key;
            if let Err(error) = mark_retry(&api, &namespace, &name).await {
                let (reason, causes) = (error.reason().name(), error_chain(&error));
                tracing::warn!(
                    namespace,
                    name,
                    reason,
                    "the rolling update continues only after its backoff: {causes}"
                );
            }
        });
    }
}

async fn mark_retry(api: &ApiClient, namespace: &str, name: &str) -> ApiResult<()> {
    let path = ApiResource::STATEFUL_SETS.named(namespace, name)?.subresource("status");
    let now = format!("{:.3}", rfc3339(SystemTime::now()));
    api.patch(&path, &json!({"metadata": {"annotations": {RETRY_ANNOTATION: now}}})).await
}

/// An Eviction has no labels, so it may be one of another workload, which must not fail because of kraftlet unless
/// it is guarded. The API server sends deletions only for pods with kraftlet's label.
fn review_unread_pod(disruption: &Disruption, failure: &CheckFailure) -> PlanResult {
    let cause = format!("the pod cannot be read: {}", error_chain(failure));
    match disruption.kind {
        DisruptionKind::Eviction if !disruption.is_guarded => {
            let warning = format!("kraftlet has not checked the eviction of {}: {cause}", disruption.pod);
            Ok(InjectionPlan { operations: Vec::new(), warnings: vec![warning] })
        }
        DisruptionKind::Eviction | DisruptionKind::ControllerDeletion => Err(unfinished_check(disruption, &cause)),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::path::Path;

    use super::*;

    fn disruption(namespace: &str, is_eviction: bool, is_guarded: bool) -> Disruption {
        let mut request = json!({"uid": "1", "resource": {"resource": "pods"}, "namespace": namespace, "name": "a-0"});
        request["userInfo"] = json!({"username": "system:kube-controller-manager"});
        request["operation"] = json!(if is_eviction { "CREATE" } else { "DELETE" });
        request["subResource"] = json!(if is_eviction { "eviction" } else { "" });
        Disruption::of(&serde_json::from_value(request).unwrap(), is_guarded).unwrap()
    }

    #[tokio::test]
    async fn evictions_do_not_use_up_the_rate_of_rolling_updates_or_guarded_namespaces() {
        let checks = DisruptionChecks::new(ApiClient::new("127.0.0.1", "1", Path::new("/nowhere"), "system"));
        lock(&checks.read_limits).iter_mut().for_each(RateLimiter::stop_refilling);
        let is_read = |disruption| checks.count_read(&disruption, Ipv4Addr::LOCALHOST.into()).is_ok();
        let reads = (0..8000).filter(|number| is_read(disruption(&format!("tenant-{}", number % 8), true, false)));
        assert_eq!(reads.count(), 2048);
        assert!(is_read(disruption("prod", false, false)) && is_read(disruption("prod", true, true)));
    }
}
