//! The HTTP handler of the webhook: it passes each review to its checks, and answers it.
//!
//! This file does I/O.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::body::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode, header};
use serde_json::Value;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use crate::base::network::{ConnectionLimits, HttpCaller, HttpResponse, READ_TIMEOUT, RateLimiter};
use crate::base::{HasReason, error_chain, lock, steady_now};
use crate::cluster::Cluster;
use crate::health::METRICS_CONTENT_TYPE;
use crate::inject::{AdmissionRequest, InjectionConfig, InjectionPlan, InjectionRequest, PlanResult};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, SERVING_CA_CONFIG_MAP};
use crate::manifest::InjectionRefusal;
use crate::program::{response, text_response};
use crate::validation::{CompanionDeletion, ScaleDown, StoredObjects};
use crate::webhook::companion_deletions::CompanionDeletions;
use crate::webhook::disruptions::checks::{DisruptionChecks, InjectionInputs};
use crate::webhook::disruptions::request::Disruption;
use crate::webhook::identities::FormingClusters;
use crate::webhook::log_end_recorder::LogEndRecorder;
use crate::webhook::metrics::WebhookMetrics;
use crate::webhook::namespace_guard::NamespaceGuard;
use crate::webhook::removal_checks::{REMOVAL_TIMEOUT, RemovalChecks};
use crate::webhook::review_paths::{
    BINDING_PATH, CHECKED_ANNOTATION, EVICTION_PATH, GUARDED_EVICTION_PATH, REVIEW_PATH,
};
use crate::webhook::settings_changes::SettingsChange;
use crate::webhook::settings_reader::{Freshness, SettingsReader, caller_limit};
use crate::webhook::zones::{ZoneCopier, is_binding};
use crate::webhook::{chart_settings, memory_estimate, refused_scale_down, reinstallation, state_keeper};
use crate::{inject, pki, validation};

/// A review has at most 3 MiB: etcd stores no object above 1.5 MiB, and a review may contain the object twice.
///
/// API servers keep a few connections each, and probes open short ones. With these bounds and the others named here the
/// webhook stays below the 128Mi of manifests/chart/objects/webhook.yaml: 10 MiB for itself, 12 for the connections
/// (48 KiB each), 32 for their buffers in the kernel (128 KiB each), 24 for the reviews while their buffers grow, 24
/// for the parsed reviews, 23 for the responses of the API server (see `src/kubernetes/response.rs`), 2 for the
/// cached settings.
pub const BOUNDS: ConnectionLimits = ConnectionLimits {
    connections: 256,
    body_bytes: 3 * 1024 * 1024,
    all_body_bytes: 12 * 1024 * 1024,
    // An API server reuses a connection for 90 s (`IdleConnTimeout` of Go's `DefaultTransport`). If the webhook closed it
    // first, a review that is sent at that moment would fail, because Go does not repeat a POST.
    idle_timeout: Duration::from_secs(100),
};

/// The memory of one parsed review: a StatefulSet with five thousand variables, in its new and its old version.
const MAX_REVIEW_MEMORY: usize = 12 * 1024 * 1024;

/// The memory of all parsed reviews together. That of a pod takes about 100 KiB.
const MAX_ALL_REVIEWS_MEMORY: usize = 2 * MAX_REVIEW_MEMORY;

#[derive(Debug)]
pub struct Webhook {
    api: ApiClient,
    injection_config: Mutex<InjectionConfig>,
    /// A permit for each byte of the parsed reviews. A review takes all its permits at once, so there is no deadlock.
    review_memory: Semaphore,
    /// Whether a review without a verified client certificate is refused.
    pub requires_certificate: bool,
    reader: SettingsReader,
    /// Per caller. A message has up to 4 KiB, and without `--client-ca` any pod can cause them.
    refusal_logs: Mutex<RateLimiter>,
    removal_checks: RemovalChecks,
    companion_deletions: CompanionDeletions,
    disruption_checks: DisruptionChecks,
    zone_copier: ZoneCopier,
    forming_clusters: FormingClusters,
    log_ends: LogEndRecorder,
    namespace_guard: NamespaceGuard,
    pub metrics: WebhookMetrics,
}

impl Webhook {
    pub fn new(api: ApiClient, config: InjectionConfig) -> Self {
        Self {
            disruption_checks: DisruptionChecks::new(api.clone()),
            zone_copier: ZoneCopier::new(api.clone()),
            reader: SettingsReader::new(api.clone()),
            api,
            injection_config: Mutex::new(config),
            review_memory: Semaphore::new(MAX_ALL_REVIEWS_MEMORY),
            requires_certificate: false,
            refusal_logs: Mutex::new(caller_limit(256, 100)),
            removal_checks: RemovalChecks::default(),
            companion_deletions: CompanionDeletions::default(),
            forming_clusters: FormingClusters::default(),
            log_ends: LogEndRecorder::default(),
            namespace_guard: NamespaceGuard::default(),
            metrics: WebhookMetrics::default(),
        }
    }

    /// Reads the signer's CA, which pods have to trust, if a signer is installed.
    pub async fn refresh_signer_ca(&self) -> Result<(), ApiError> {
        let path = ApiResource::CONFIG_MAPS.named(self.api.namespace(), SERVING_CA_CONFIG_MAP)?;
        let config_map: Option<Value> = self.api.find(&path).await?;
        let signer_ca = config_map.and_then(|found| found.pointer("/data/ca.crt")?.as_str().map(str::to_owned));
        // The text is copied into every pod.
        if let Some(Err(error)) = signer_ca.as_deref().map(|pem| pki::parse_public_pem(pem.as_bytes())) {
            tracing::error!(reason = error.reason().name(), "the signer's CA is ignored: {}", error_chain(&error));
            return Ok(());
        }
        lock(&self.injection_config).signer_ca = signer_ca;
        Ok(())
    }

    /// Never returns. The records that it parses count as one large review.
    pub async fn keep_state(&self) {
        let reserve_memory = async || self.review_memory.acquire_many(MAX_REVIEW_MEMORY as u32).await;
        tokio::join!(
            state_keeper::run(&self.api, &self.log_ends, &self.namespace_guard, reserve_memory),
            self.namespace_guard.run(&self.api),
            self.forming_clusters.run(&self.api),
            self.log_ends.run(&self.api, &self.metrics)
        );
    }

    /// If the signer has just been installed, the next refresh would be too late. An error is ignored here: without the
    /// CA the review is refused. The read is counted, because a flood of pods would otherwise cause as many reads.
    async fn ensure_signer_ca(&self, namespace: &str, from: IpAddr) {
        if self.injection_config().signer_ca.is_none() && self.reader.count_pod_read(namespace, from).is_ok() {
            let _ = self.refresh_signer_ca().await;
        }
    }

    fn injection_config(&self) -> InjectionConfig {
        lock(&self.injection_config).clone()
    }

    async fn injection_inputs(
        &self,
        namespace: &str,
        config_map: &str,
        freshness: Freshness,
        from: IpAddr,
    ) -> InjectionInputs {
        let cluster = self.reader.settings(namespace, config_map, freshness, from).await;
        if cluster.as_deref().is_ok_and(inject::needs_signer) {
            self.ensure_signer_ca(namespace, from).await;
        }
        (cluster, self.injection_config())
    }

    pub async fn handle(self: Arc<Self>, request: Request<Bytes>) -> HttpResponse {
        let caller = request.extensions().get::<HttpCaller>().copied();
        let is_verified = caller.is_some_and(|caller| caller.has_certificate);
        let from = caller.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |caller| caller.address);
        match (request.method(), request.uri().path()) {
            (&Method::POST, REVIEW_PATH | EVICTION_PATH | GUARDED_EVICTION_PATH | BINDING_PATH)
                if self.requires_certificate && !is_verified =>
            {
                text_response(
                    StatusCode::FORBIDDEN,
                    "a review needs a client certificate issued by a CA in --client-ca\n",
                )
            }
            (&Method::POST, REVIEW_PATH) => self.review(request, from).await,
            (&Method::POST, EVICTION_PATH | GUARDED_EVICTION_PATH | BINDING_PATH) => {
                let mut response = self.review(request, from).await;
                response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                response
            }
            (&Method::GET, "/livez" | "/readyz") => text_response(StatusCode::OK, "ok\n"),
            (&Method::GET, "/metrics") => response(StatusCode::OK, METRICS_CONTENT_TYPE, self.metrics.render()),
            _ => text_response(StatusCode::NOT_FOUND, "no such path, expected /admit, /livez, /readyz or /metrics\n"),
        }
    }

    async fn review(&self, request: Request<Bytes>, from: IpAddr) -> HttpResponse {
        let started_at = Instant::now();
        let is_guarded = request.uri().path() == GUARDED_EVICTION_PATH;
        let parsed = timeout(READ_TIMEOUT, self.parse_review(request.into_body())).await.unwrap_or_else(|_| {
            let seconds = READ_TIMEOUT.as_secs();
            Err(format!("the review was not read within {seconds} s, because too many other reviews are in progress"))
        });
        // The permit is returned when the response is complete.
        let (mut admission, permit) = match parsed {
            Ok(parsed) => parsed,
            Err(message) => {
                self.metrics.count_unreadable_review();
                return text_response(StatusCode::BAD_REQUEST, message + "\n");
            }
        };

        if let Some(disruption) = Disruption::of(&admission, is_guarded) {
            let uid = std::mem::take(&mut admission.uid);
            let mark = is_guarded.then(|| inject::plan_annotation(&admission.object, CHECKED_ANNOTATION, "true"));
            drop((admission, permit));
            let outcome = self.review_disruption(&disruption, from).await;
            let outcome = outcome.map(|plan| InjectionPlan { warnings: plan.warnings, ..mark.unwrap_or_default() });
            self.metrics.count_disruption(&outcome);
            return response(StatusCode::OK, "application/json", inject::render_review(&uid, &outcome));
        }

        let tried_config_map = chart_settings::tried_config_map(&admission);
        let mut outcome = self.plan_injection(&mut admission, tried_config_map.as_deref(), from).await;
        if let Ok(plan) = outcome {
            let count_read = || self.reader.count_read(&admission.namespace, from);
            outcome = SettingsChange { api: &self.api, request: &admission, count_read }.check(plan).await;
        }

        // The agents may be slow. Meanwhile other reviews can use the memory, and that time is not the webhook's.
        let duration = started_at.elapsed();
        if let Some(change) = ScaleDown::of(&admission)
            && let Ok(plan) = outcome
        {
            (admission.object, admission.old_object) = (Value::Null, Value::Null);
            drop(permit);
            outcome = self.review_scale_down(&change, &admission.namespace, from, plan).await;
        } else if let Some(deletion) = CompanionDeletion::of(&admission) {
            admission.old_object = Value::Null;
            drop(permit);
            outcome =
                self.companion_deletions.review(&deletion, &self.reader, &admission.namespace, from).await.and(outcome);
        }

        if tried_config_map.is_some()
            && let Ok(plan) = &mut outcome
        {
            // The real change follows, with the same warnings.
            plan.warnings.clear();
        }
        self.conclude(&admission, outcome, from, duration)
    }

    /// The changes to a pod, a StatefulSet or a binding, by what its annotations request.
    async fn plan_injection(
        &self,
        admission: &mut AdmissionRequest,
        tried_config_map: Option<&str>,
        from: IpAddr,
    ) -> PlanResult {
        if is_binding(admission) {
            return Ok(self.review_binding(admission, from).await);
        }
        if admission.resource.resource == "pods" && inject::requests_client_sidecar(&admission.object) {
            self.ensure_signer_ca(&admission.namespace, from).await;
            return inject::admit_client(&admission.object, &self.injection_config());
        }

        self.check_place_in_commit(admission, tried_config_map, from).await?;
        let requested = inject::requested_injection(admission)?;
        if admission.resource.resource == "pods" && !matches!(requested, InjectionRequest::NotRequested) {
            self.namespace_guard.expect_pod(&admission.namespace);
        }
        match requested {
            InjectionRequest::NotRequested => Ok(inject::plan_unrequested(admission)),
            InjectionRequest::Attach(attach) => inject::plan_attached(admission, &attach, &self.injection_config()),
            InjectionRequest::Manage { cluster: name } => self.review_managed(admission, &name, from).await,
        }
    }

    /// Logs and counts the outcome, and renders it.
    fn conclude(
        &self,
        admission: &AdmissionRequest,
        outcome: PlanResult,
        from: IpAddr,
        duration: Duration,
    ) -> HttpResponse {
        let outcome = validation::admit_dry_run(admission, outcome);
        if let Err(refusal) = &outcome
            && self.count_refusal_log(from)
        {
            // Any pod can send a review in the name of another namespace, so its address is logged too.
            let AdmissionRequest { namespace, resource, .. } = admission;
            let (resource, reason) = (&resource.resource, refusal.reason());
            tracing::info!(namespace, resource, reason = reason.name(), %from, "refused: {refusal}");
        }
        self.metrics.count_review(admission, &outcome, duration);
        let outcome = inject::admit_without_sidecar(admission, outcome);
        let outcome = outcome.map_err(|refusal| validation::with_rollback_advice(admission, refusal));
        response(StatusCode::OK, "application/json", inject::render_review(&admission.uid, &outcome))
    }

    /// Refuses an object that must not be applied before the rest of its commit. A trial of settings becomes the
    /// request that it stands for.
    async fn check_place_in_commit(
        &self,
        request: &mut AdmissionRequest,
        tried_config_map: Option<&str>,
        from: IpAddr,
    ) -> Result<(), InjectionRefusal> {
        let namespace = request.namespace.clone();
        let count_read = || self.reader.count_read(&namespace, from);
        if let Some(name) = tried_config_map {
            let stored = SettingsChange { api: &self.api, request, count_read }.read(name).await?;
            chart_settings::turn_into_change(request, name, stored);
        }
        let change = SettingsChange { api: &self.api, request, count_read };
        if let Some(name) = validation::followed_settings(request) {
            validation::check_followed_settings(request, &change.read(name).await?)?;
        }
        chart_settings::check_name(&change).await
    }

    async fn review_managed(&self, request: &AdmissionRequest, config_map: &str, from: IpAddr) -> PlanResult {
        let namespace = &request.namespace;
        let is_pod = request.resource.resource == "pods";
        // A deployment tool changes the settings milliseconds before their StatefulSet.
        let freshness = if is_pod { Freshness::Recent } else { Freshness::current() };
        let (mut settings, config) = self.injection_inputs(namespace, config_map, freshness, from).await;
        let count_read = || self.reader.count_read(namespace, from);

        let change = SettingsChange { api: &self.api, request, count_read };

        // A pod is only the consequence of an admitted StatefulSet, and must be replaceable whatever the record says.
        if let Ok(cluster) = &mut settings
            && !is_pod
            && cluster.is_formed().is_err()
        {
            let mut marked = Cluster::clone(cluster);
            match change.identity(&cluster.name).await {
                Ok(record) => marked.set_mark_of(record.as_ref()),
                // A damaged record must not block the repair of a cluster, which then gets the stricter checks.
                Err(_) if !request.old_object.is_null() => marked.set_formed(),
                Err(refusal) => return Err(refusal),
            }
            if !validation::has_run_without_claims(request, &marked, &config) {
                *cluster = Arc::new(marked);
            }
        }

        let mut plan = validation::plan_managed(request, settings.clone(), &config)?;
        if let Ok(cluster) = &settings
            && !is_pod
        {
            plan.warnings.extend(change.check_variables(cluster).await?);
            plan.warnings.splice(..0, reinstallation::warnings(&self.api, request, cluster).await);
        }
        if let Ok(cluster) = &settings
            && is_pod
        {
            self.log_ends.add(namespace, &cluster.name);
        }
        if let Ok(cluster) = settings
            && is_pod
            && !request.dry_run
        {
            let count_read = || self.reader.count_pod_read(namespace, from);
            self.forming_clusters.record_identity(&self.api.with_namespace(namespace), &cluster, count_read).await?;
        }
        Ok(plan)
    }

    async fn review_binding(&self, request: &AdmissionRequest, from: IpAddr) -> InjectionPlan {
        let plan = self.zone_copier.review(request, from).await;
        if let Some(warning) = plan.warnings.first()
            && self.count_refusal_log(from)
        {
            tracing::warn!(namespace = request.namespace, %from, "{warning}");
        }
        plan
    }

    async fn review_disruption(&self, disruption: &Disruption, from: IpAddr) -> PlanResult {
        let namespace = &disruption.namespace;
        let read_inputs =
            |name: String| async move { self.injection_inputs(namespace, &name, Freshness::Recent, from).await };
        let outcome = self.disruption_checks.review(disruption, from, &self.metrics, read_inputs).await;
        match outcome.as_ref().map(|plan| plan.warnings.join("; ")) {
            Err(refusal) if self.count_refusal_log(from) => {
                tracing::info!(namespace, reason = refusal.reason().name(), %from, "refused: {refusal}");
            }
            Ok(text) if !text.is_empty() && self.count_refusal_log(from) => tracing::warn!(namespace, %from, "{text}"),
            Ok(_) | Err(_) => {}
        }
        outcome
    }

    /// The API server sends changes of `Scale` for all StatefulSets. So they are admitted if an object does not exist,
    /// is invalid or may not be read. Not after a transient error, because an autoscaler tries hundreds of times.
    async fn review_scale_down(
        &self,
        change: &ScaleDown,
        namespace: &str,
        from: IpAddr,
        mut plan: InjectionPlan,
    ) -> PlanResult {
        match self.reader.settings_of_stateful_set(namespace, &change.stateful_set, from).await {
            Ok(Some((_, cluster))) if change.keeps_pool(&cluster) => {}
            Ok(Some((set, cluster))) => {
                change.check_settings(&cluster, namespace, set.retention)?;
                let pods = change.removed_pods(&set, &cluster, namespace)?;
                let advice = change.drain_advice(&cluster);
                drop(cluster);
                let checked = self.removal_checks.check(namespace, pods, REMOVAL_TIMEOUT).await;
                if let Err(cause) = checked {
                    let refusal = change.undrained_refusal(&(cause + &advice));
                    self.record_refusal(change, namespace, &refusal);
                    return Err(refusal);
                }
            }
            Ok(None) => {}
            Err(refusal) if refusal.is_retryable() => return Err(refusal),
            // The settings of a cluster that is uninstalled may be deleted first.
            Err(_) if change.is_deletion => {}
            Err(refusal) => plan.warnings.push(format!("kraftlet has not checked the replicas: {refusal}")),
        }
        Ok(plan)
    }

    /// In the background, because a late response would admit the change.
    fn record_refusal(&self, change: &ScaleDown, namespace: &str, refusal: &InjectionRefusal) {
        if change.is_dry_run {
            return;
        }
        let api = self.api.with_namespace(namespace);
        let name = change.stateful_set.clone();
        let refusal = refusal.clone();
        tokio::spawn(async move {
            if let Err(error) = refused_scale_down::record(&api, &name, &refusal).await {
                let reason = error.reason().name();
                tracing::warn!(
                    name,
                    reason,
                    "the refusal cannot be written to the StatefulSet's status: {}",
                    error_chain(&error)
                );
            }
        });
    }

    /// Parses the body of a review. The permit stands for its memory.
    async fn parse_review(&self, body: Bytes) -> Result<(AdmissionRequest, SemaphorePermit<'_>), String> {
        let memory = memory_estimate::estimate_json(&body);
        if memory > MAX_REVIEW_MEMORY {
            return Err(format!(
                "the review would take {memory} bytes in memory, expected at most {MAX_REVIEW_MEMORY}"
            ));
        }
        // The conversion cannot fail after the check above, and the semaphore is never closed.
        let memory = u32::try_from(memory).unwrap_or(u32::MAX);
        let permit = self.review_memory.acquire_many(memory).await.map_err(|error| error.to_string())?;
        Ok((inject::parse_review(&body)?, permit))
    }

    fn count_refusal_log(&self, from: IpAddr) -> bool {
        lock(&self.refusal_logs).acquire(&from.to_string(), steady_now()).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use http_body_util::{BodyExt, Full};
    use hyper::Response;
    use serde_json::json;

    use super::*;
    use crate::pki::{certificate_pem, testing};

    const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
        clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
        pools: [{statefulSet: events, roles: [broker, controller], replicas: 3}]\n\
        certificates: {node: {source: {signer: {}}}}\n";

    /// A webhook, and the number of its reads from an API server where every ConfigMap has these settings.
    fn start(settings: &str) -> (Arc<Webhook>, Arc<AtomicUsize>) {
        start_with_data(json!({"cluster.yaml": settings}))
    }

    fn start_with_data(data: Value) -> (Arc<Webhook>, Arc<AtomicUsize>) {
        start_with_response(200, json!({"metadata": {"name": "events"}, "data": data}))
    }

    fn start_with_response(status: u16, object: Value) -> (Arc<Webhook>, Arc<AtomicUsize>) {
        let reads = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&reads);
        let service = tower::service_fn(move |_: Request<kube::client::Body>| {
            counter.fetch_add(1, Ordering::Relaxed);
            let response = Response::builder().status(status).body(Full::new(Bytes::from(object.to_string()))).unwrap();
            async move { Ok::<_, Infallible>(response) }
        });
        let api = ApiClient::from_client(kube::Client::new(service, "kraftlet-system"), "kraftlet-system");
        let webhook = Webhook::new(api, InjectionConfig::default());
        lock(&webhook.reader.read_limits).iter_mut().for_each(RateLimiter::stop_refilling);
        lock(&webhook.refusal_logs).stop_refilling();
        (Arc::new(webhook), reads)
    }

    #[tokio::test]
    async fn one_namespace_leaves_reads_for_the_others() {
        let (webhook, _) = start("");
        let api_server = IpAddr::V4(Ipv4Addr::LOCALHOST);
        for _ in 0..10_000 {
            let _ = webhook.reader.count_read("one", api_server);
        }
        assert_eq!(webhook.reader.count_read("other", api_server), Ok(()));
    }

    #[tokio::test]
    async fn large_config_maps_are_read_less_often() {
        for (key, text, want) in [
            ("cluster.yaml", "#\n".to_owned(), 64..65),
            ("cluster.yaml", "#\n".repeat(20_000), 1..10),
            ("other", "#".repeat(1_000_000), 1..40),
        ] {
            let (webhook, reads) = start_with_data(json!({key: text}));
            for number in 0..100 {
                let _ = webhook
                    .reader
                    .settings("prod", &number.to_string(), Freshness::Recent, IpAddr::V4(Ipv4Addr::LOCALHOST))
                    .await;
            }
            let reads = reads.load(Ordering::Relaxed);
            assert!(want.contains(&reads), "{reads} reads with {} bytes in {key}", text.len());
        }
    }

    #[tokio::test]
    async fn scaling_below_the_settings_is_refused() {
        let managed = json!({"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"});
        for (of_pods, accept, before, after, want) in [
            (&managed, "", 3, json!(2), false),
            (&managed, "", 3, Value::Null, false),
            (&managed, "NodeNotDrained", 3, json!(2), false),
            (&managed, "NodeNotDrained", 5, json!(3), true),
            (&managed, "", 1, json!(2), true),
            (&managed, "CommandMismatch, ReplicasBelowSettings", 3, Value::Null, true),
            (&json!({}), "", 3, json!(2), true),
        ] {
            // The same object is the StatefulSet and the ConfigMap.
            let (webhook, _) = start_with_response(
                200,
                json!({
                    "metadata": {"name": "events", "annotations": {"kraftlet.dev/accept": accept}},
                    "spec": {"template": {"metadata": {"annotations": of_pods}}}, "data": {"cluster.yaml": SETTINGS},
                }),
            );
            let found = review_scale(&webhook, json!(before), after.clone()).await;
            let reason = (!want).then(|| json!("ReplicasBelowSettings"));
            assert_eq!(found, [Some(json!(want)), reason, None], "{of_pods} {accept} {before} {after}");
        }
    }

    /// Whether the change of a `Scale` is allowed, the reason of a refusal, and the warnings.
    async fn review_scale(webhook: &Webhook, before: Value, after: Value) -> [Option<Value>; 3] {
        let scale = |replicas| json!({"metadata": {"name": "events"}, "spec": {"replicas": replicas}});
        let request = json!({
            "uid": "1", "resource": {"resource": "statefulsets"}, "subResource": "scale", "namespace": "prod",
            "object": scale(after), "oldObject": scale(before),
        });
        let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
        let response = webhook.review(Request::new(review.into()), IpAddr::V4(Ipv4Addr::LOCALHOST)).await;
        let review: Value = serde_json::from_slice(&response.collect().await.unwrap().to_bytes()).unwrap();
        ["/allowed", "/status/reason", "/warnings"].map(|path| review["response"].pointer(path).cloned())
    }

    #[tokio::test]
    async fn scale_down_is_refused_after_a_transient_error() {
        for (status, want) in [(500, false), (403, true), (404, true)] {
            let [is_allowed, ..] = review_scale(&start_with_response(status, json!({})).0, json!(5), json!(3)).await;
            assert_eq!(is_allowed, Some(json!(want)), "{status}");
        }
    }

    #[tokio::test]
    async fn scale_down_is_refused_while_reads_are_limited() {
        let (webhook, _) = start_with_response(404, json!({}));
        while webhook.reader.count_read("prod", IpAddr::V4(Ipv4Addr::LOCALHOST)).is_ok() {}
        let [_, reason, _] = review_scale(&webhook, json!(5), json!(3)).await;
        assert_eq!(reason, Some(json!("SettingsReadLimitExceeded")));
    }

    #[tokio::test]
    async fn missing_and_forbidden_settings_have_one_refusal() {
        for code in [403, 404] {
            let (webhook, _) = start_with_response(code, json!({"kind": "Status", "code": code}));
            let refusal = webhook
                .reader
                .settings("prod", "events", Freshness::Recent, IpAddr::V4(Ipv4Addr::LOCALHOST))
                .await
                .unwrap_err();
            assert_eq!(refusal, crate::manifest::settings_missing("prod", "events"));
        }
    }

    #[tokio::test]
    async fn log_of_refusals_is_limited_for_each_caller() {
        let (webhook, _) = start("");
        let [stranger, api_server] = [1_u8, 2].map(|last| IpAddr::from([10, 0, 0, last]));
        let logged = (0..10_000).filter(|_| webhook.count_refusal_log(stranger)).count();
        assert_eq!(logged, 256);
        assert!(webhook.count_refusal_log(api_server));
    }

    #[tokio::test]
    async fn log_of_a_refusal_has_the_address_of_the_caller() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(log.reopen().unwrap()).finish();
        let _logged = tracing::subscriber::set_default(subscriber);
        let object = json!({"metadata": {"annotations": {"kraftlet.dev/inject": "yes"}}});
        let request = json!({"uid": "1", "resource": {"resource": "pods"}, "namespace": "prod", "object": object});
        let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
        start("").0.review(Request::new(review.into()), IpAddr::from([10, 0, 0, 1])).await;
        let log = std::fs::read_to_string(log.path()).unwrap();
        assert!(log.contains("from=10.0.0.1"), "{log}");
    }

    #[tokio::test(start_paused = true)]
    async fn reviews_without_a_signer_cause_few_reads() {
        let (webhook, reads) = start(SETTINGS);
        let annotations = json!({"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"});
        let object = json!({"metadata": {"annotations": annotations}});
        let request = json!({"uid": "1", "resource": {"resource": "pods"}, "namespace": "prod", "object": object});
        let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
        for _ in 0..500 {
            let request = Request::post(REVIEW_PATH).body(Bytes::from(review.clone())).unwrap();
            Arc::clone(&webhook).handle(request).await;
        }
        // The settings once, and the signer's CA up to the limit of pods.
        assert_eq!(reads.load(Ordering::Relaxed), 1 + 64);
        assert_eq!(webhook.reader.count_read("prod", IpAddr::V4(Ipv4Addr::UNSPECIFIED)), Ok(()));
    }

    #[tokio::test]
    async fn signer_ca_with_a_private_key_is_not_injected() {
        let ca = testing::root("ca");
        let (public, key) = (certificate_pem(&ca.certificate), ca.key_pair.serialize_pem());
        for (pem, want) in [(public.clone(), Some(public.clone())), (public + &key, None)] {
            let (webhook, _) = start_with_data(json!({"ca.crt": pem}));
            webhook.refresh_signer_ca().await.unwrap();
            assert_eq!(webhook.injection_config().signer_ca, want);
        }
    }
}
