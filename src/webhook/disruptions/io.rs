//! Reads what the decision about a disruption needs, from the API server and from the pod's agent.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use kube::core::params::ListParams;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::agent_api::{AgentTarget, fetch_stop_report};
use crate::base::network::{RateLimiter, TokenBucketRate};
use crate::base::reporting::rfc3339;
use crate::base::{error_chain, lock};
use crate::cluster::Cluster;
use crate::inject::{InjectionPlan, InjectionRefusal, PlanResult};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, CLUSTER_ANNOTATION};
use crate::webhook::check_slots::CheckSlots;
use crate::webhook::disruptions::admitted_stops::{AdmittedStopsLease, LEASE_NAME};
use crate::webhook::disruptions::decision::{AgentVerdict, DisruptionTarget, SiblingCheck, unfinished_check};
use crate::webhook::disruptions::objects::{DisruptedPod, OwningStatefulSet, PodMachine};
use crate::webhook::disruptions::request::{Disruption, DisruptionKind};
use crate::webhook::metrics::WebhookMetrics;
use crate::webhook::removal_checks::not_queried;

#[derive(Debug)]
pub(crate) struct DisruptionChecks {
    api: ApiClient,
    /// How often one caller may have pods read: of all namespaces together, and of one.
    read_limits: Mutex<[RateLimiter; 2]>,
    slots: CheckSlots,
    /// The namespaces and names of the StatefulSets whose retry is scheduled.
    scheduled_retries: Arc<Mutex<BTreeSet<(String, String)>>>,
}

#[derive(Debug, thiserror::Error)]
enum CheckFailure {
    #[error(transparent)]
    Refused(#[from] InjectionRefusal),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("too many pods are being checked; try again")]
    Busy,
    #[error("the API server does not respond in time")]
    TimedOut,
}

/// After 10 s, the API server admits an eviction (manifests/chart/objects/webhook-configuration.yaml).
const REVIEW_TIMEOUT: Duration = Duration::from_secs(8);

/// The longest delay of the eviction of another workload.
const POD_TIMEOUT: Duration = Duration::from_secs(5);

/// An agent responds from memory.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

/// `kubectl drain` evicts all pods of a machine at once.
const CHECKS_PER_NAMESPACE: usize = 4;

/// Each conflict means that another disruption was admitted. After that many, the caller has to try again.
const MAX_LEASE_CONFLICTS: usize = 8;

/// An idle agent observes the partitions every 15 s.
const RETRY_DELAY: Duration = Duration::from_secs(10);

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
            scheduled_retries: Arc::default(),
        }
    }

    /// `from` is the address of the caller. `read_settings` gets the name of a ConfigMap.
    pub(crate) async fn review<F: Future<Output = Option<Arc<Cluster>>>>(
        &self,
        disruption: &Disruption,
        from: IpAddr,
        metrics: &WebhookMetrics,
        read_settings: impl FnOnce(String) -> F,
    ) -> PlanResult {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        let pod = match self.read_pod(disruption, from).await {
            Ok(Some(pod)) => pod,
            Ok(None) => return Ok(InjectionPlan::default()),
            Err(failure) => return review_unread_pod(disruption, &failure),
        };
        let mut target = DisruptionTarget { disruption, pod, stateful_set: None };
        let checked = timeout_at(deadline, self.check(&mut target, read_settings)).await;
        let result = match checked.unwrap_or(Err(CheckFailure::TimedOut)) {
            Ok(()) => Ok(()),
            Err(CheckFailure::Refused(refusal)) => Err(refusal),
            Err(failure) => Err(unfinished_check(disruption, &error_chain(&failure))),
        };
        if !disruption.is_dry_run {
            metrics.set_refused(&disruption.namespace, &disruption.pod, result.is_err(), SystemTime::now());
            if result.is_err() && disruption.kind == DisruptionKind::ControllerDeletion {
                self.schedule_retry(&target);
            }
        }
        result.map(|()| InjectionPlan::default())
    }

    /// The review of a deletion contains the pod, but any client can send a review.
    async fn read_pod(&self, disruption: &Disruption, from: IpAddr) -> Result<Option<DisruptedPod>, CheckFailure> {
        let Disruption { namespace, pod, .. } = disruption;
        self.count_read(namespace, from).map_err(|_| CheckFailure::Busy)?;
        let path = ApiResource::PODS.named(namespace, pod)?;
        Ok(timeout(POD_TIMEOUT, self.api.find(&path)).await.map_err(|_| CheckFailure::TimedOut)??)
    }

    fn count_read(&self, namespace: &str, from: IpAddr) -> Result<(), Duration> {
        let [per_caller, per_namespace] = &mut *lock(&self.read_limits);
        let (key, now) = (format!("{from} {namespace}"), SystemTime::now());
        // A namespace that is over its limit must not use up that of the caller.
        per_namespace.check(&key, now)?;
        per_caller.acquire(&from.to_string(), now)?;
        per_namespace.acquire(&key, now)
    }

    async fn check<F: Future<Output = Option<Arc<Cluster>>>>(
        &self,
        target: &mut DisruptionTarget<'_>,
        read_settings: impl FnOnce(String) -> F,
    ) -> Result<(), CheckFailure> {
        let namespace = &target.disruption.namespace;
        if !target.may_need_check() {
            return Ok(());
        }
        // Before any wait, so that the slots also limit the memory of the pods.
        let _running = self.slots.start(namespace).ok_or(CheckFailure::Busy)?;
        if let Some(owner) = target.pod.stateful_set() {
            let path = ApiResource::STATEFUL_SETS.named(namespace, &owner.name)?;
            target.stateful_set = self.api.find::<OwningStatefulSet>(&path).await?;
        }
        if !target.needs_check() {
            return Ok(());
        }
        let verdict = self.query_agent(&target.pod).await?;
        target.check_verdict(&verdict)?;
        if verdict == AgentVerdict::MachineLost {
            return Ok(());
        }
        let settings = match target.pod.config_map() {
            Some(name) => read_settings(name.to_owned()).await,
            None => None,
        };
        let siblings =
            SiblingCheck { target, verdict: &verdict, settings: settings.as_deref(), now: SystemTime::now() };
        self.check_pods(&siblings).await?;
        self.record_stop(siblings).await
    }

    async fn query_agent(&self, pod: &DisruptedPod) -> ApiResult<AgentVerdict> {
        let Some(address) = pod.agent_address() else {
            return Ok(AgentVerdict::Unknown("its agent has no address".to_owned()));
        };
        let agent = AgentTarget::Direct(address.to_string());
        let error = match fetch_stop_report(&agent, Instant::now() + AGENT_TIMEOUT).await {
            Ok(report) => return Ok(AgentVerdict::of(report)),
            Err(error) => error,
        };
        // The status of a pod on a lost machine still shows running containers.
        let machine: Option<PodMachine> = self.api.find(&ApiResource::NODES.cluster_scoped(pod.machine())?).await?;
        if machine.is_some_and(|machine| machine.is_ready()) {
            return Ok(AgentVerdict::Unknown(not_queried(&pod.metadata.name, &error)));
        }
        Ok(AgentVerdict::MachineLost)
    }

    async fn check_pods(&self, siblings: &SiblingCheck<'_>) -> Result<(), CheckFailure> {
        let DisruptionTarget { disruption, pod, .. } = siblings.target;
        let path = ApiResource::PODS.in_namespace(&disruption.namespace)?;
        let selector = format!("{}={}", CLUSTER_ANNOTATION, pod.metadata.labels.cluster);
        let mut result = Ok(());
        let mut check_pod = |sibling: DisruptedPod| {
            if result.is_ok() {
                result = siblings.check_pod(&sibling);
            }
        };
        self.api.for_each(&path, ListParams::default().labels(&selector), &mut check_pod).await?;
        Ok(result?)
    }

    /// Adds the pod to the admitted stops, unless it depends on one of them.
    async fn record_stop(&self, siblings: SiblingCheck<'_>) -> Result<(), CheckFailure> {
        let path = ApiResource::LEASES.named(self.api.namespace(), LEASE_NAME)?;
        for _ in 0..MAX_LEASE_CONFLICTS {
            let stored: Option<AdmittedStopsLease> = self.api.find(&path).await?;
            let exists = stored.is_some();
            let mut lease = stored.unwrap_or_else(|| AdmittedStopsLease::new(self.api.namespace()));
            let siblings = SiblingCheck { now: SystemTime::now(), ..siblings };
            siblings.check_admitted(&lease.recent(siblings.now))?;
            if siblings.target.disruption.is_dry_run {
                return Ok(());
            }
            lease.add(siblings.own_stop());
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
    let now = format!("{:.0}", rfc3339(SystemTime::now()));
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
