//! Issues certificates: identifies the pod, reads its settings, and signs.
//!
//! This file does I/O.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::base::network::{RateLimiter, TokenBucketRate};
use crate::base::reporting::BoundedText;
use crate::base::{ErrorClass, HasReason, Reason, ReportedError, error_chain, lock, steady_now};
use crate::certificates::{SignerApiResponse, TOKEN_AUDIENCE};
use crate::cluster::Cluster;
use crate::health::EventType;
use crate::kafka::ClusterId;
use crate::kubernetes::{ApiError, ApiResource, SETTINGS_KEY};
use crate::pki::{Certificate, Fingerprint, KeyOnlyRequest, LeafRequest, MAX_BACKDATED_BY, random_serial};
use crate::program::{InvolvedObject, NewEvent, whole_time};
use crate::signer::ca_revision::CaRevision;
use crate::signer::ca_store::store::CaStore;
use crate::signer::ca_tenant::CaRequester;
use crate::signer::configured_certificate::{CertificateRequestOrigin, ConfiguredCertificate};
use crate::signer::lease_client::Leadership;
use crate::signer::metrics::SignerMetrics;
use crate::signer::objects::{SettingsConfigMap, TokenReview};
use crate::signer::pod_certificate_request::PodCertificateRequest;
use crate::signer::pod_claim::PodClaim;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::settings_cache::SettingsCache;
use crate::signer::{configured_certificate, pod_certificate_request, pod_claim};
use crate::state::{CaOwner, IssuingCa, NodeNames, RecordPlace, STATE_CONFIG_MAP};
use crate::workloads::{KnownMetadata, Pod};
use crate::{cluster, state};

#[derive(Debug)]
pub struct SigningService {
    pub ca_store: Arc<CaStore>,
    leadership: Leadership,
    settings_cache: Mutex<SettingsCache>,
    limits: Mutex<SignerRateLimits>,
    /// Whether a pod's token is accepted from any address, for networks that rewrite source addresses.
    pub accepts_any_address: bool,
    metrics: SignerMetrics,
}

#[derive(Debug)]
pub struct SignerRateLimits {
    /// Per source address, before a token is reviewed. Pods of a Kubernetes node may share one behind NAT.
    pub source: RateLimiter,
    /// Per rejected token, by its fingerprint: the same token is reviewed again only after a while.
    pub rejected_tokens: RateLimiter,
    /// For all requests together; this protects the API server.
    pub all: RateLimiter,
    /// Per namespace, for requests of kubelets, before the pod is read. Users can create such requests too, for pods
    /// that are as large as possible.
    pub namespace: RateLimiter,
    /// Per pod and source address.
    pub pod: RateLimiter,
    /// Every caller that reaches the port can cause such a log line.
    pub unauthenticated_logs: RateLimiter,
    pub suppressed_logs: u64,
}

impl Default for SignerRateLimits {
    fn default() -> Self {
        let limiter = |burst, every, max_keys| RateLimiter::new(TokenBucketRate { burst, every }, max_keys);
        Self {
            // A hundred addresses at this rate do not use up the rate for all. About 100 bytes each.
            source: limiter(64, Duration::from_millis(250), 4096),
            // The token of a new pod may be unknown to the API server for a moment. About 150 bytes each.
            rejected_tokens: limiter(1, Duration::from_secs(10), 1024),
            // A thousand pods that start at once are served within seconds.
            all: limiter(1000, Duration::from_millis(2), 1),
            // Enough for a hundred pods with two certificates that start at once. Reading the largest pod takes 26 ms.
            namespace: limiter(256, Duration::from_millis(100), 1024),
            // Enough for a start with a few attempts, and for leaves that live for minutes. About 120 bytes each.
            pod: limiter(12, Duration::from_secs(20), 16 * 1024),
            unauthenticated_logs: limiter(20, Duration::from_secs(1), 1),
            suppressed_logs: 0,
        }
    }
}

impl SigningService {
    pub fn new(ca_store: Arc<CaStore>, leadership: Leadership, limits: SignerRateLimits) -> Self {
        let (limits, settings_cache, metrics) = (Mutex::new(limits), Mutex::default(), SignerMetrics::default());
        Self { ca_store, leadership, settings_cache, limits, accepts_any_address: false, metrics }
    }

    pub fn is_leader(&self) -> bool {
        self.leadership.is_leader()
    }

    pub fn metrics(&self) -> String {
        self.metrics.render(self.is_leader(), &self.ca_store.lost_cas(), &self.ca_store.deadlines())
    }

    /// Issues a certificate for the key in `csr` to the pod that the token identifies; without `csr`, only the
    /// current trust anchors are returned. `from` is the caller's address.
    pub async fn respond(
        &self,
        token: Option<&str>,
        from: IpAddr,
        certificate: &str,
        csr: Option<&[u8]>,
        requester: CaRequester,
        known_revision: Option<CaRevision>,
    ) -> Result<SignerApiResponse, SignerRefusal> {
        let claim = self.identify(token, from).await?;
        let respond = async {
            let pod = self.calling_pod(&claim, from).await?;
            let csr = csr.map(KeyOnlyRequest::from_pem).transpose().map_err(invalid_csr)?;
            let wanted =
                self.configured_certificate(&claim, pod, certificate, CertificateRequestOrigin::Pod, requester).await?;
            if let Some(known) = &known_revision {
                self.ca_store.check_revision(&wanted.ca, known).await?;
            }
            // Before the leaf is issued: every certificate in the audit log is also returned to its pod.
            let serving_anchors = self.ca_store.serving_anchors().await?;
            let (certificate_chain, issuer) = match csr {
                None => (String::new(), self.ca_store.issuing_ca(&wanted.ca, Duration::ZERO).await?),
                Some(csr) => {
                    let (leaf, issuer) = self.issue(&wanted, &csr, None).await?;
                    (issuer.chain_pem(&leaf), issuer)
                }
            };
            Ok(SignerApiResponse {
                certificate_chain,
                trust_anchors: issuer.anchors_pem(),
                serving_anchors,
                client_roots: issuer.roots_pem(),
                ca_revision: CaRevision::of(&issuer).to_string(),
                client: None,
            })
        };
        respond.await.inspect_err(|refusal| self.report_refused(&claim, None, refusal))
    }

    /// The pod that the API server confirms for the token. A refusal is reported.
    pub(crate) async fn identify(&self, token: Option<&str>, from: IpAddr) -> Result<PodClaim, SignerRefusal> {
        self.authenticate(token, from).await.inspect_err(|refusal| self.report_unauthenticated(from, refusal))
    }

    /// Reads the pod with the name in the claim, and checks that the request comes from it.
    pub(crate) async fn calling_pod(&self, claim: &PodClaim, from: IpAddr) -> Result<Pod, SignerRefusal> {
        // With the address, so that a copied token does not use up the rate of its pod.
        self.limit_pod(&format!("{} {from}", claim.uid))?;
        let pod = self.pod(claim).await?;
        // With another uid it is a different pod; that is reported, not its address.
        if !self.accepts_any_address && pod.metadata.uid == claim.uid {
            pod_claim::check_source_address(&pod, from)?;
        }
        Ok(pod)
    }

    /// Returns the patch of the status of a kubelet's request, or an error if the request has to be tried again.
    pub async fn decide_pod_certificate(&self, request: &PodCertificateRequest) -> Result<Value, RefusalKind> {
        let (claim, now) = (request.claim(), SystemTime::now());
        let mut has_started = false;
        let sign = async {
            self.check_leader()?;
            lock(&self.limits).namespace.acquire(&claim.namespace, steady_now()).map_err(rate_limited)?;
            let pod = self.pod(&claim).await?;
            // An invented request has an invented uid: only uids of existing pods take room in the table.
            if pod.metadata.uid != claim.uid {
                return Err(claim.pod_not_found());
            }
            has_started = pod.has_run_container();
            self.limit_pod(&claim.uid)?;
            let csr = request.public_key().map_err(invalid_csr)?;
            let requester = if has_started { CaRequester::ReturningNode } else { CaRequester::NewNode };
            let origin = CertificateRequestOrigin::Kubelet(&self.ca_store.signer_name);
            let wanted =
                self.configured_certificate(&claim, pod, request.certificate_name(), origin, requester).await?;
            let (leaf, issuer) = self.issue(&wanted, &csr, Some(request.max_lifetime())).await?;
            let chain_pem = issuer.chain_pem(&leaf);
            Ok(pod_certificate_request::issued_status(&chain_pem, leaf.validity(), wanted.renew_point, now))
        };
        sign.await.or_else(|refusal| {
            // A pod that does not exist has no Events: its refusal is an Event of the request.
            let (name, uid) = (request.metadata.name.clone(), request.metadata.uid.clone());
            self.report_refused(&claim, Some(InvolvedObject::PodCertificateRequest { name, uid }), &refusal);
            // After a denial, a kubelet never requests again. So only what can never succeed is denied, and
            // never a refresh: the pod continues with the certificate that it has.
            if refusal.class() == ErrorClass::BadInput && !has_started {
                return Ok(pod_certificate_request::denied_status(refusal.reason(), &error_chain(&refusal), now));
            }
            Err(refusal.kind)
        })
    }

    /// Identifies the pod by its token. The API server reviews it last, so that invalid requests cost it little: after
    /// the claims in the token, the rate of the source address, and tokens that were rejected before.
    async fn authenticate(&self, token: Option<&str>, from: IpAddr) -> Result<PodClaim, SignerRefusal> {
        self.check_leader()?;
        let refused = |reason, message: String| SignerRefusal::new(RefusalKind::NotAuthenticated, reason, message);
        let want = "expected Authorization: Bearer with a token for the audience kraftlet-signer";
        let token = token.ok_or_else(|| refused(Reason::TokenMissing, format!("the request has no token, {want}")))?;
        pod_claim::check_claims(token, SystemTime::now())
            .map_err(|cause| refused(Reason::TokenInvalid, format!("the token is not valid: {cause}")))?;
        let fingerprint = Fingerprint::of(token.as_bytes()).to_string();
        let now = steady_now();
        {
            let mut limits = lock(&self.limits);
            limits.source.acquire(&from.to_string(), now).map_err(rate_limited)?;
            if limits.rejected_tokens.check(&fingerprint, now).is_err() {
                return Err(SignerRefusal::rejected_token("it was already rejected a few seconds ago"));
            }
            limits.all.acquire("", now).map_err(rate_limited)?;
        }
        self.review_token(token).await.inspect_err(|refusal| {
            if refusal.class() == ErrorClass::BadInput {
                // If the table is full, the token is reviewed again the next time.
                let _ = lock(&self.limits).rejected_tokens.acquire(&fingerprint, now);
            }
        })
    }

    pub fn check_leader(&self) -> Result<(), SignerRefusal> {
        let refusal =
            || SignerRefusal::new(RefusalKind::NotLeader, Reason::SignerNotLeader, "this replica is not the leader");
        self.is_leader().then_some(()).ok_or_else(refusal)
    }

    fn limit_pod(&self, key: &str) -> Result<(), SignerRefusal> {
        lock(&self.limits).pod.acquire(key, steady_now()).map_err(rate_limited)
    }

    async fn review_token(&self, token: &str) -> Result<PodClaim, SignerRefusal> {
        let review = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": token, "audiences": [TOKEN_AUDIENCE]},
        });
        let created = self.ca_store.api.create::<TokenReview>(&ApiResource::TOKEN_REVIEWS.all(), &review).await;
        PodClaim::from_token_review(created.map_err(SignerRefusal::api_error("the TokenReview"))?.status)
    }

    async fn pod(&self, claim: &PodClaim) -> Result<Pod, SignerRefusal> {
        let place = ApiResource::PODS.named(&claim.namespace, &claim.pod).map_err(|_| claim.pod_not_found())?;
        match self.ca_store.api.find(&place).await {
            // Refused like a pod that does not exist. Otherwise the request would be tried again without end.
            Err(error @ ApiError::TooLarge { .. }) => {
                let message = "the pod cannot be read";
                Err(SignerRefusal::new(RefusalKind::PodNotFound, Reason::ObjectTooLarge, message).with_source(error))
            }
            found => found.map_err(SignerRefusal::api_error("the pod"))?.ok_or_else(|| claim.pod_not_found()),
        }
    }

    pub(crate) async fn settings(&self, namespace: &str, config_map: &str) -> Result<Arc<Cluster>, SignerRefusal> {
        let refused = |reason, message: String| SignerRefusal::new(RefusalKind::Misconfigured, reason, message);
        let missing = || {
            let message = format!("there is no ConfigMap {config_map} with a key cluster.yaml in the pod's namespace");
            refused(Reason::SettingsMissing, message)
        };
        let place = ApiResource::CONFIG_MAPS.named(namespace, config_map).map_err(|_| missing())?;
        let found = self.ca_store.api.find::<SettingsConfigMap>(&place).await;
        let found = found.map_err(SignerRefusal::api_error("the ConfigMap with the settings"))?.ok_or_else(missing)?;
        let version = format!("{}/{}", found.metadata.uid, found.metadata.resource_version);
        let key = (namespace.to_owned(), config_map.to_owned());
        if let Some(cluster) = lock(&self.settings_cache).get(&key, &version) {
            return Ok(cluster);
        }
        let text = found.data.settings.ok_or_else(missing)?;
        let cluster = cluster::parse_settings(SETTINGS_KEY, text.as_bytes()).map_err(|problems| {
            let first = problems.findings.first();
            let problem: String = first.map(|one| one.message.chars().take(300).collect()).unwrap_or_default();
            refused(
                Reason::SettingsInvalid,
                format!("the settings in ConfigMap {config_map} cannot be used: {problem}"),
            )
        })?;
        let cluster = Arc::new(cluster);
        lock(&self.settings_cache).insert(key, version, cluster::max_memory_bytes(&text), Arc::clone(&cluster));
        Ok(cluster)
    }

    /// Determines the certificate, and drops the settings, which may be large: the next steps wait for the API server.
    async fn configured_certificate(
        &self,
        claim: &PodClaim,
        pod: Pod,
        certificate: &str,
        origin: CertificateRequestOrigin<'_>,
        requester: CaRequester,
    ) -> Result<ConfiguredCertificate, SignerRefusal> {
        let (name, config_map) = pod_claim::check_pod(claim, &pod)?;
        let cluster = self.settings(&claim.namespace, config_map).await?;
        let wanted = configured_certificate::configured_certificate(&cluster, pod, name, certificate, origin)?;
        let cluster_id = cluster.cluster_id.clone();
        let names = NodeNames::of_settings(&cluster, &claim.namespace, &wanted.pod);
        drop(cluster);
        self.ca_store.note_node_names(&wanted.ca, &names).await;
        self.admit_tenant(&wanted.ca, cluster_id, requester).await?;
        if let Some(recorded) = self.recorded_revision(&wanted.ca).await? {
            self.ca_store.check_revision(&wanted.ca, &recorded).await?;
        }
        Ok(wanted)
    }

    /// It is read for each request, because a restore may bring it after the CA.
    async fn recorded_revision(&self, ca: &CaOwner) -> Result<Option<CaRevision>, SignerRefusal> {
        let CaOwner::Cluster { namespace, cluster } = ca else { return Ok(None) };
        let api = self.ca_store.api.with_namespace(namespace);
        let recorded = RecordPlace::of_ca_revision(&api, cluster).read().await.map_err(SignerRefusal::unusable_ca)?;
        Ok(recorded.as_deref().and_then(CaRevision::parse))
    }

    /// `in_settings` is the id of the cluster, if its settings have one.
    pub(crate) async fn admit_tenant(
        &self,
        ca: &CaOwner,
        in_settings: Option<ClusterId>,
        requester: CaRequester,
    ) -> Result<(), SignerRefusal> {
        let cluster_id = match (in_settings, ca) {
            (Some(cluster_id), _) => cluster_id,
            (None, CaOwner::Cluster { namespace, cluster }) => self.recorded_id(namespace, cluster).await?,
            (None, CaOwner::Signer) => return Ok(()),
        };
        self.ca_store.admit_tenant(ca, cluster_id.as_str(), requester).await
    }

    async fn recorded_id(&self, namespace: &str, cluster: &str) -> Result<ClusterId, SignerRefusal> {
        let unknown = || {
            let message = format!("the settings have no clusterId, and ConfigMap {STATE_CONFIG_MAP} has none either");
            SignerRefusal::new(RefusalKind::Unavailable, Reason::SettingsMissing, message)
        };
        let identity = state::read_identity(&self.ca_store.api.with_namespace(namespace), cluster).await;
        Ok(identity.map_err(|error| unknown().with_source(error))?.ok_or_else(unknown)?.cluster_id)
    }

    /// Signs a leaf for the key in `csr`. A kubelet's request has a `max_lifetime`.
    async fn issue(
        &self,
        wanted: &ConfiguredCertificate,
        csr: &KeyOnlyRequest,
        max_lifetime: Option<Duration>,
    ) -> Result<(Certificate, Arc<IssuingCa>), SignerRefusal> {
        let ConfiguredCertificate { name: certificate, spec, ca, pod, .. } = wanted;
        configured_certificate::check_key_algorithm(wanted, csr)?;
        let too_short = || {
            let message = "the certificate would be valid for less than 1 h, the minimum for a pod certificate";
            SignerRefusal::new(RefusalKind::Unavailable, Reason::CertificateLifetimeTooShort, message)
        };
        let configured = spec.lifetime();
        let (lifetime, backdated_by, min_lifetime) = match max_lifetime {
            None => (configured, MAX_BACKDATED_BY, Duration::ZERO),
            Some(most) => {
                let lifetime = pod_certificate_request::permitted_lifetime(configured, most).ok_or_else(too_short)?;
                (lifetime, pod_certificate_request::BACKDATED_BY, pod_certificate_request::MIN_LIFETIME)
            }
        };
        // A lifetime that is refused below must not extend the recorded end of this CA's leaves.
        let issuer = self.ca_store.issuing_ca(ca, lifetime.min(self.ca_store.max_leaf_lifetime)).await?;
        let policy = self.ca_store.policy(ca, &issuer);
        policy.check(wanted, lifetime)?;
        let cas = [&issuer.intermediates, &issuer.anchors, &issuer.roots].into_iter().flatten();
        let hosts = &spec.hosts_below(cas.chain([issuer.ca.certificate()]), |host| policy.permits(host, wanted));
        let public_key_info = csr.public_key_info();
        let common_name = spec.common_name();
        let request = LeafRequest { public_key_info, common_name, hosts, lifetime, backdated_by };
        let KnownMetadata { namespace, name, uid, .. } = &pod.metadata;
        let now = SystemTime::now();
        let serial = random_serial()?.stamped(&format!("{namespace}/{name}"), now);
        // Checked last, immediately before signing.
        self.check_leader()?;
        let leaf = issuer.ca.sign(&request, serial, now)?;
        // The CA may expire earlier. A certificate that is not returned is not in the audit log.
        if leaf.validity().lifetime() < min_lifetime {
            return Err(too_short());
        }
        let names = hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let reason = Reason::CertificateIssued;
        tracing::info!(
            reason = reason.name(),
            cluster = %ca,
            namespace,
            pod = name,
            uid,
            service_account = pod.spec.service_account_name,
            certificate,
            serial = serial.hex(),
            fingerprint = %leaf.fingerprint(),
            not_after = whole_time(leaf.not_after()),
            names,
            "certificate issued"
        );
        self.count(reason);
        let about = InvolvedObject::Pod { name: name.clone(), uid: uid.clone() };
        let note = "a certificate was issued";
        self.ca_store.queue_event(NewEvent::new(namespace, about, EventType::Normal, reason, note));
        Ok((leaf, issuer))
    }

    /// Logs a refusal, and reports it as an Event of the pod, or of `request` if the pod does not exist.
    pub(crate) fn report_refused(&self, claim: &PodClaim, request: Option<InvolvedObject>, refusal: &SignerRefusal) {
        let PodClaim { namespace, pod, uid, service_account, .. } = claim;
        let (reason, note) = (refusal.reason(), BoundedText::new(error_chain(refusal)));
        self.count(reason);
        // All others are limited by the rate per pod or namespace.
        let is_unlimited = matches!(refusal.kind, RefusalKind::PodNotFound | RefusalKind::RateLimited { .. });
        let line = if is_unlimited { self.take_log_permit() } else { Some(0) };
        if let Some(left_out) = line {
            let [namespace, pod, uid, service_account] = [namespace, pod, uid, service_account].map(BoundedText::new);
            tracing::warn!(reason = reason.name(), %namespace, %pod, %uid, %service_account, left_out, "no certificate issued: {note}");
        }
        let about = match refusal.kind {
            RefusalKind::PodNotFound => request,
            kind => {
                (kind.class() != ErrorClass::Retry).then(|| InvolvedObject::Pod { name: pod.clone(), uid: uid.clone() })
            }
        };
        if let Some(about) = about {
            self.ca_store.queue_event(NewEvent::new(namespace, about, EventType::Warning, reason, note.as_str()));
        }
    }

    /// Reports a caller that is not identified: what a token claims counts only once the API server has accepted it.
    fn report_unauthenticated(&self, from: IpAddr, refusal: &SignerRefusal) {
        // Pods find the leader by sending requests to both replicas.
        if refusal.kind == RefusalKind::NotLeader {
            return;
        }
        let (reason, note) = (refusal.reason(), BoundedText::new(error_chain(refusal)));
        self.count(reason);
        let Some(left_out) = self.take_log_permit() else { return };
        tracing::warn!(reason = reason.name(), %from, left_out, "no certificate issued: {note}");
        if refusal.class() == ErrorClass::BadInput {
            let note = format!("a request from {from}: {note}");
            let (namespace, lease) = (self.ca_store.api.namespace(), InvolvedObject::SignerLease);
            self.ca_store.queue_event(NewEvent::new(namespace, lease, EventType::Warning, reason, &note));
        }
    }

    /// Whether to log a line about an unauthenticated caller; if so, how many were suppressed since the last one.
    fn take_log_permit(&self) -> Option<u64> {
        let mut limits = lock(&self.limits);
        if limits.unauthenticated_logs.acquire("", steady_now()).is_err() {
            limits.suppressed_logs = limits.suppressed_logs.saturating_add(1);
            return None;
        }
        Some(std::mem::take(&mut limits.suppressed_logs))
    }

    pub fn count(&self, reason: Reason) {
        self.metrics.count_response(reason);
    }
}

fn rate_limited(wait: Duration) -> SignerRefusal {
    let after_s = wait.as_secs().max(1);
    let message = format!("too many requests; try again in {after_s} s");
    SignerRefusal::new(RefusalKind::RateLimited { after_s }, Reason::RequestLimitExceeded, message)
}

pub(crate) fn invalid_csr(error: ReportedError) -> SignerRefusal {
    let message = "the certificate signing request cannot be used";
    SignerRefusal::new(RefusalKind::InvalidCsr, error.reason(), message).with_source(error)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use http::{Request, Response};
    use http_body_util::Full;
    use hyper::body::Bytes;
    use tokio::sync::mpsc;

    use super::*;
    use crate::base::HasReason;
    use crate::kubernetes::{ApiClient, MAX_OBJECT_BYTES};
    use crate::pki::RenewPoint;
    use crate::state::{CaReplacementSchedule, TrustFirst};

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    /// A signer beside an API server that accepts every token as that of one pod, which has no owner.
    fn service(label: &str) -> SigningService {
        let extra = json!({
            "authentication.kubernetes.io/pod-name": ["kafka-0"],
            "authentication.kubernetes.io/pod-uid": ["u-1"],
        });
        let user = json!({"username": "system:serviceaccount:prod:kafka", "extra": extra});
        let status = json!({"authenticated": true, "audiences": [TOKEN_AUDIENCE], "user": user});
        let review = json!({"status": status}).to_string();
        let pod = json!({
            "metadata": {"name": "kafka-0", "namespace": "prod", "uid": "u-1", "labels": {"a": label}},
            "spec": {"serviceAccountName": "kafka"}, "status": {"podIP": "10.1.2.3"},
        })
        .to_string();
        let answer = tower::service_fn(move |request: Request<kube::client::Body>| {
            let is_review = request.uri().path().ends_with("/tokenreviews");
            let body = Full::new(Bytes::from(if is_review { review.clone() } else { pod.clone() }));
            async move { Ok::<_, Infallible>(Response::new(body)) }
        });
        let api = ApiClient::from_client(kube::Client::new(answer, "system"), "system");
        let schedule = CaReplacementSchedule {
            lifetime: 90 * DAY,
            renew_point: RenewPoint::from_percent(80).unwrap(),
            trusted_first: TrustFirst::Exactly(DAY),
        };
        let ca_store = Arc::new(CaStore::new(api, "system", "x/y", DAY, schedule, mpsc::channel(1).0));
        SigningService::new(ca_store, Leadership::always(), SignerRateLimits::default())
    }

    /// A kubelet's request for a pod with another uid.
    fn forged_request(namespace: &str) -> PodCertificateRequest {
        let metadata = json!({"namespace": namespace, "name": "req-1"});
        let spec = json!({"podName": "kafka-0", "podUID": "u-9"});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    #[tokio::test]
    async fn forged_requests_of_a_namespace_cause_few_reads() {
        let service = service("");
        let mut denied = 0;
        for _ in 0..2000 {
            denied += u32::from(service.decide_pod_certificate(&forged_request("prod")).await.is_ok());
        }
        assert!((1..1000).contains(&denied), "{denied} pods were read");
        assert!(service.decide_pod_certificate(&forged_request("other")).await.is_ok());
    }

    #[tokio::test]
    async fn request_for_a_pod_that_is_too_large_is_denied() {
        let service = service(&"x".repeat(MAX_OBJECT_BYTES));
        let answer = service.decide_pod_certificate(&forged_request("prod")).await.unwrap();
        let condition = &answer["status"]["conditions"][0];
        assert_eq!((&condition["type"], &condition["reason"]), (&json!("Denied"), &json!("ObjectTooLarge")));
    }

    #[tokio::test]
    async fn a_copied_token_does_not_use_up_the_rate_of_its_pod() {
        let service = service("");
        let claims = json!({"aud": TOKEN_AUDIENCE, "exp": u64::MAX}).to_string();
        let token = format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
        let refused = async |from: &str| {
            let answer =
                service.respond(Some(&token), from.parse().unwrap(), "node", None, CaRequester::NewNode, None).await;
            answer.unwrap_err().reason().name()
        };
        for _ in 0..12 {
            assert_eq!(refused("10.9.9.9").await, "PodAddressMismatch");
        }
        assert_eq!(refused("10.9.9.9").await, "RequestLimitExceeded");
        assert_eq!(refused("10.1.2.3").await, "PodOwnerMissing");
    }

    #[tokio::test]
    async fn one_address_causes_few_token_reviews() {
        let service = service("");
        let claims = json!({"aud": TOKEN_AUDIENCE, "exp": u64::MAX}).to_string();
        let token = format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
        let is_reviewed = async |last: u8| service.authenticate(Some(&token), [10, 0, 0, last].into()).await.is_ok();
        let mut reviews = 0;
        for _ in 0..900 {
            reviews += u32::from(is_reviewed(1).await);
        }
        assert!((64..450).contains(&reviews), "{reviews} reviews");
        assert!(is_reviewed(2).await);
    }

    #[tokio::test]
    async fn refusals_of_strangers_are_counted_and_few_are_logged() {
        let service = service("");
        for _ in 0..1000 {
            service.respond(None, [10, 0, 0, 1].into(), "node", None, CaRequester::NewNode, None).await.unwrap_err();
        }
        assert!(service.metrics().contains("{reason=\"TokenMissing\"} 1000\n"), "{}", service.metrics());
        assert!((0..1000).filter_map(|_| service.take_log_permit()).count() < 100);
    }
}
