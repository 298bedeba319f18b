//! The CAs in use, the steps of their rotations, and their publication.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant, SystemTime};

use kube::core::params::{ListParams, WatchParams};
use rustls::server::WebPkiClientVerifier;
use tokio::sync::{OwnedMutexGuard, mpsc};

use crate::base::reporting::HealthCondition;
use crate::base::{HasReason, Reason, error_chain, lock};
use crate::health::EventType;
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, ResourcePath, WatchStream};
use crate::pki::{CertificateAuthority, Host, KeyAlgorithm, MAX_LIFETIME, generate_key, random_serial};
use crate::program::{InvolvedObject, NewEvent, ServingCertificate, whole_time};
use crate::signer::allowed_name::AllowedName;
use crate::signer::ca_copies::CaCopies;
use crate::signer::ca_revision::CaRevision;
use crate::signer::ca_status;
use crate::signer::former_ca_store::FormerCaStore;
use crate::signer::lost_cas::LostCas;
use crate::signer::metrics::CaDeadlines;
use crate::signer::objects::SecretKeys;
use crate::signer::policy::ClusterSigningPolicy;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::truststore_text;
use crate::signer::trust_publisher::TrustPublisher;
use crate::state;
use crate::state::{
    CaOrigin, CaOwner, CaReplacementSchedule, CaReplacementStep, CaSecret, IssuingCa, LeafHolder, NodeNames,
    PublishedCaStatus, UNUSED_REVISION,
};

#[derive(Debug)]
pub struct CaStore {
    pub api: ApiClient,
    pub signer_name: String,
    /// The namespace of the Secrets.
    pub(super) namespace: String,
    /// Where an earlier installation has its Secrets. They are only read.
    pub(super) former_namespace: Option<String>,
    pub max_leaf_lifetime: Duration,
    pub(crate) max_client_lifetime: Duration,
    pub(crate) allowed_names: Vec<AllowedName>,
    schedule: CaReplacementSchedule,
    events: mpsc::Sender<NewEvent>,
    /// The CAs in use, and when their Secrets were read. All are published, except for that of the signer itself.
    pub(super) cache: Mutex<BTreeMap<CaOwner, (Arc<IssuingCa>, Instant)>>,
    /// A CA is read and written by one request at a time: two requests of a new cluster would otherwise create two
    /// CAs. Each owner has a lock of its own, as long as it is used: tenants can make the calls for their CAs slow.
    owner_locks: Mutex<BTreeMap<CaOwner, Weak<tokio::sync::Mutex<()>>>>,
    /// Held while the CAs of a namespace are counted and one is created. Taken after an owner's lock, never before it.
    pub(super) creation_lock: tokio::sync::Mutex<()>,
    /// When a namespace was found to have the maximum number of CAs: to count them, all have to be listed.
    pub(super) full_namespaces: Mutex<BTreeMap<String, Instant>>,
    pub(super) publisher: TrustPublisher,
    pub(super) former_cas: FormerCaStore,
    pub(super) copies: CaCopies,
    pub(super) lost: Mutex<LostCas>,
    /// What a node or the state has shown, while it is later than the stored CA.
    pub(super) later_revisions: Mutex<BTreeMap<CaOwner, CaRevision>>,
    deadlines: Mutex<CaDeadlines>,
    /// PEM: the trust anchors of the signer's own CA, as they were read last.
    serving_anchors: Mutex<Option<String>>,
}

/// A Secret as it was read, and its CA.
pub(super) type StoredCa = (CaSecret, IssuingCa);

/// How long a CA is used without reading its Secret again.
pub(super) const CACHE_TTL: Duration = Duration::from_secs(60);

/// About 6 KiB each.
const MAX_CACHED: usize = 512;

/// Steps that follow each other at once: create, publish, record.
const MAX_STEPS: usize = 6;

/// Of the signer's serving certificate: renewal costs nothing, and a stolen leaf should expire soon.
const SERVING_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

pub(super) const CA_SECRET: &str = "the Secret with the CA";

impl CaStore {
    /// `api` has the signer's own namespace; the Secrets are in `namespace`. Completed steps are sent to `events`.
    pub fn new(
        api: ApiClient,
        namespace: &str,
        signer_name: &str,
        max_leaf_lifetime: Duration,
        schedule: CaReplacementSchedule,
        events: mpsc::Sender<NewEvent>,
    ) -> Self {
        Self {
            publisher: TrustPublisher::new(api.clone(), signer_name, namespace),
            former_cas: FormerCaStore::new(api.with_namespace(namespace)),
            copies: CaCopies::new(api.with_namespace(namespace)),
            api,
            signer_name: signer_name.to_owned(),
            namespace: namespace.to_owned(),
            former_namespace: None,
            max_leaf_lifetime,
            max_client_lifetime: MAX_LIFETIME,
            allowed_names: Vec::new(),
            schedule,
            events,
            cache: Mutex::default(),
            owner_locks: Mutex::default(),
            creation_lock: tokio::sync::Mutex::default(),
            full_namespaces: Mutex::default(),
            lost: Mutex::default(),
            later_revisions: Mutex::default(),
            deadlines: Mutex::default(),
            serving_anchors: Mutex::default(),
        }
    }

    /// A CA that has no Secret is copied from `former`, if it is there.
    pub fn with_former_namespace(self, former: Option<&str>) -> Self {
        let former_namespace = former.filter(|former| *former != self.namespace).map(str::to_owned);
        Self { former_namespace, ..self }
    }

    /// The CAs whose trust anchors are published, but which are not in their Secrets.
    pub fn lost_cas(&self) -> LostCas {
        lock(&self.lost).clone()
    }

    /// As of the last check of each CA.
    pub(crate) fn deadlines(&self) -> CaDeadlines {
        lock(&self.deadlines).clone()
    }

    /// PEM: the trust anchors of the signer's own CA. While it is lost, these are the last ones, so that all clusters
    /// are served as long as the serving certificate is valid.
    pub async fn serving_anchors(&self) -> Result<String, SignerRefusal> {
        let while_lost = || {
            let is_lost = lock(&self.lost).contains(&CaOwner::Signer);
            if is_lost { lock(&self.serving_anchors).clone() } else { None }
        };
        if let Some(anchors) = while_lost() {
            return Ok(anchors);
        }
        match self.issuing_ca(&CaOwner::Signer, Duration::ZERO).await {
            Ok(issuer) => Ok(issuer.anchors_pem()),
            Err(refusal) => while_lost().ok_or(refusal),
        }
    }

    /// A certificate for the signer's own port. It is kept only in memory.
    pub async fn issue_serving_certificate(&self, names: &[Host]) -> Result<ServingCertificate, SignerRefusal> {
        let issuer = self.issuing_ca(&CaOwner::Signer, SERVING_LIFETIME).await?;
        let ca = &issuer.ca;
        let clients = WebPkiClientVerifier::no_client_auth();
        ServingCertificate::issue(ca, &issuer.intermediates, "kraftlet-signer", names, SERVING_LIFETIME, clients)
    }

    /// The CA that signs a leaf with the lifetime `life`. Only the leader may call this for a cluster: before the CA
    /// is returned, its trust anchors are published and the end of the leaf is recorded.
    pub async fn issuing_ca(&self, owner: &CaOwner, life: Duration) -> Result<Arc<IssuingCa>, SignerRefusal> {
        self.issuing_ca_for(owner, LeafHolder::Node, life).await
    }

    pub(crate) async fn issuing_ca_for(
        &self,
        owner: &CaOwner,
        holder: LeafHolder,
        life: Duration,
    ) -> Result<Arc<IssuingCa>, SignerRefusal> {
        // Every replica needs a certificate for its own port, but only the leader may change and publish CAs.
        let is_of_cluster = *owner != CaOwner::Signer;
        let now = SystemTime::now();
        let unrecorded_ends =
            |issuer: &IssuingCa| if is_of_cluster { issuer.unrecorded_ends(holder, life, now) } else { Vec::new() };
        let cached = || {
            let known = lock(&self.cache);
            let (ca, _) = known.get(owner).filter(|(_, read_at)| read_at.elapsed() < CACHE_TTL)?;
            unrecorded_ends(ca).is_empty().then(|| Arc::clone(ca))
        };
        if let Some(found) = cached() {
            return Ok(found);
        }
        let _lock = self.lock_owner(owner).await;
        if let Some(found) = cached() {
            return Ok(found);
        }
        let found = self.read_or_create(owner).await?;
        let (mut secret, mut issuer) = if is_of_cluster { self.apply_due_steps(owner, found).await? } else { found };
        for (time, until) in unrecorded_ends(&issuer) {
            (secret, issuer) = self.replace(&secret.with_time(time, until)).await?;
        }
        Ok(self.insert_cached(owner, &secret, issuer))
    }

    /// Refuses if the stored CA is older than one that the cluster has had. All other requests are then refused too.
    pub(crate) async fn check_revision(&self, owner: &CaOwner, known: &CaRevision) -> Result<(), SignerRefusal> {
        let issuer = self.issuing_ca(owner, Duration::ZERO).await?;
        if !known.is_later_than(&issuer) {
            // A user's CA was restored without its copy, which had the end of its leaves.
            if issuer.revision == UNUSED_REVISION && known.number > UNUSED_REVISION {
                self.issuing_ca_for(owner, LeafHolder::ClientWithFiles, PublishedCaStatus::MIN_LEAF_LIMIT).await?;
            }
            return Ok(());
        }

        let _lock = self.lock_owner(owner).await;
        lock(&self.later_revisions).insert(owner.clone(), known.clone());
        lock(&self.cache).remove(owner);
        self.find(owner).await.map(drop)
    }

    /// To be called before a node's request reads the CA. With new names, a user's CA is tried again.
    pub(crate) async fn note_node_names(&self, owner: &CaOwner, names: &NodeNames) {
        if self.copies.note_node_names(owner, names) {
            // A read in progress has the former names, and would put its result into the cache afterwards.
            let _lock = self.lock_owner(owner).await;
            let has_input = |ca: &IssuingCa| ca.origin() == CaOrigin::Brought || ca.input_refusal.is_some();
            lock(&self.cache).retain(|cached, (ca, _)| cached != owner || !has_input(ca));
        }
    }

    /// The CAs to maintain after a change of this Secret. `named` is the owner by its name.
    pub(crate) fn users_of(&self, secret: &str, named: Option<CaOwner>) -> BTreeSet<CaOwner> {
        self.copies.users_of(secret).into_iter().chain(named).collect()
    }

    /// Refuses if there is no such CA. [`Self::issuing_ca`] would create one, which no node trusts.
    pub async fn check_exists(&self, owner: &CaOwner) -> Result<(), SignerRefusal> {
        let _lock = self.lock_owner(owner).await;
        self.find(owner).await?.map(drop).ok_or_else(|| {
            let message =
                format!("the signer has no CA {owner}: specify a cluster that gets its certificates from the signer");
            SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaSecretMissing, message)
        })
    }

    /// Performs the steps that are due for all CAs, and publishes the trust anchors of all of them, also of
    /// user-provided CAs. Only the leader may call this. Returns the resource version of the list of Secrets.
    pub async fn maintain_all(&self) -> Result<String, SignerRefusal> {
        let (secrets, version) = self.list_ca_secrets().await?;
        let mut owners: BTreeSet<CaOwner> = secrets.iter().filter_map(SecretKeys::ca_owner).collect();
        // No watch reports a Secret that was deleted just before the list.
        owners.extend(lock(&self.cache).keys().cloned());
        owners.extend(lock(&self.deadlines).keys().cloned());
        secrets.iter().for_each(|secret| self.former_cas.note(&secret.metadata.labels));
        for owner in owners {
            self.maintain(&owner).await;
        }
        Ok(version)
    }

    /// The same for one CA. No CA is created without an order. Errors are logged.
    pub async fn maintain(&self, owner: &CaOwner) {
        let _lock = self.lock_owner(owner).await;
        // A user may have deleted the published objects.
        lock(&self.cache).remove(owner);
        let apply = async {
            let found = self.find(owner).await?;
            // Also before the steps, because they may fail until the CA expires.
            self.record_deadline(owner, found.as_ref().map(|(_, issuer)| issuer));
            let Some(found) = found else { return Ok(()) };
            let found = self.restore_on_order(owner, found).await?;
            let found = self.move_embedded_ca(owner, found).await?;
            if !self.awaits_tenant(owner, &found.1).await? {
                let (secret, issuer) = self.apply_due_steps(owner, found).await?;
                self.record_deadline(owner, Some(&issuer));
                self.insert_cached(owner, &secret, issuer);
            }
            Ok::<_, SignerRefusal>(())
        };
        match apply.await {
            Ok(()) => {}
            // The loss was logged when it was found.
            Err(refusal) if lock(&self.lost).reason(owner) == Some(refusal.reason()) => {
                self.record_deadline(owner, None)
            }
            Err(refusal) if refusal.is_not_found() => {
                self.record_deadline(owner, None);
                tracing::debug!("CA {owner} is not published, because its namespace or its Secret no longer exists");
            }
            Err(refusal) => {
                let reason = refusal.reason();
                let causes = error_chain(&refusal);
                tracing::warn!(reason = reason.name(), "cannot maintain CA {owner}: {causes}");
            }
        }
    }

    /// Watches the Secrets with the CAs from the resource version `since` on.
    pub async fn watch_ca_secrets(&self, since: &str) -> ApiResult<WatchStream> {
        let path = ApiResource::SECRETS.in_namespace(&self.namespace)?;
        self.api.watch(&path, WatchParams::default().labels(&ca_selector()), since).await
    }

    /// Forgets what was published: another replica may have been the leader since.
    pub fn clear_cache(&self) {
        lock(&self.cache).clear();
    }

    /// For a replica that is no longer the leader: it would not notice that a CA has been restored or replaced.
    pub fn clear_reports(&self) {
        self.copies.clear();
        lock(&self.deadlines).clear();
        *lock(&self.lost) = LostCas::default();
    }

    fn record_deadline(&self, owner: &CaOwner, issuer: Option<&IssuingCa>) {
        match issuer.and_then(|issuer| ca_status::ca_deadline(owner, issuer, &self.schedule, SystemTime::now())) {
            Some(condition) => lock(&self.deadlines).insert(owner.clone(), condition),
            None => lock(&self.deadlines).remove(owner),
        };
    }

    /// Also returns the resource version of the list.
    pub(super) async fn list_ca_secrets(&self) -> Result<(Vec<SecretKeys>, String), SignerRefusal> {
        let path = ApiResource::SECRETS.in_namespace(&self.namespace).map_err(SignerRefusal::api_error(CA_SECRET))?;
        let selection = ListParams::default().labels(&ca_selector());
        let mut secrets = Vec::new();
        let version = self.api.for_each(&path, selection, &mut |secret| secrets.push(secret)).await;
        Ok((secrets, version.map_err(SignerRefusal::api_error("the Secrets with the CAs"))?))
    }

    pub(super) async fn lock_owner(&self, owner: &CaOwner) -> OwnedMutexGuard<()> {
        let owner_lock = {
            let mut locks = lock(&self.owner_locks);
            locks.retain(|_, lock| lock.strong_count() > 0);
            let known = locks.get(owner).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(owner.clone(), Arc::downgrade(&known));
            known
        };
        owner_lock.lock_owned().await
    }

    /// Performs every step that is due, publishes the trust anchors, and returns the resulting Secret.
    async fn apply_due_steps(
        &self,
        owner: &CaOwner,
        (mut secret, mut issuer): StoredCa,
    ) -> Result<StoredCa, SignerRefusal> {
        if secret.has_outdated_format() {
            (secret, issuer) = self.replace(&secret.in_current_format()).await?;
        }
        for _ in 0..MAX_STEPS {
            let Some(state) = issuer.replacement_state else { break };
            let now = SystemTime::now();
            let due = state::next_ca_step(&state, &self.schedule, now);
            let names = self.policy(owner, &issuer).permitted_node_names(&secret);
            let step = state::step_after_trial(owner, &secret, &issuer, &names, due, now);
            let (reason, message) = match step {
                CaReplacementStep::Wait => break,
                CaReplacementStep::CreateNext => {
                    if secret.has_next_key() {
                        self.keep_copy(owner, &secret, "the next CA is damaged or not valid yet, and is replaced")
                            .await?;
                    }
                    let message = "a new CA has been created, and will be trusted alongside the current one";
                    (Reason::NextCaCreated, message.to_owned())
                }
                CaReplacementStep::Publish => {
                    self.publish(owner, &secret, &issuer).await?;
                    let signs_at = whole_time(self.schedule.next_signs_at(&state, now));
                    let message =
                        format!("the new CA is trusted alongside the current one, and starts signing at {signs_at}");
                    (Reason::NextCaTrusted, message)
                }
                CaReplacementStep::SignWithNext => {
                    if state::is_abrupt(&state, now) {
                        let current = secret.clone().without_next_ca();
                        self.keep_copy(
                            owner,
                            &current,
                            "the current CA is not valid according to the signer's clock, and is replaced",
                        )
                        .await?;
                    }
                    let message = "the new CA now signs certificates; the old CA is trusted until its last certificate \
                        has expired";
                    (Reason::NextCaActive, message.to_owned())
                }
                CaReplacementStep::RemoveOld => (Reason::OldCaRemoved, "the old CA is no longer trusted".to_owned()),
            };
            let changed = state::after_step(secret, &state, step, || self.new_ca(owner), now)?;
            (secret, issuer) = self.replace(&changed).await?;
            tracing::info!(reason = reason.name(), ca = %owner, "CA {owner}: {message}");
            self.queue_ca_event(owner, EventType::Normal, reason, &message);
        }
        self.publish(owner, &secret, &issuer).await?;
        Ok((secret, issuer))
    }

    /// An Event that does not fit into the queue is still in the log.
    pub fn queue_event(&self, event: NewEvent) {
        let _ = self.events.try_send(event);
    }

    pub(super) fn queue_ca_event(&self, owner: &CaOwner, kind: EventType, reason: Reason, message: &str) {
        if let CaOwner::Cluster { namespace, cluster } = owner {
            let about = InvolvedObject::TrustConfigMap { cluster: cluster.clone() };
            let note = format!("the CA of cluster {cluster}: {message}");
            self.queue_event(NewEvent::new(namespace, about, kind, reason, &note));
        }
    }

    pub(super) fn warn(&self, owner: &CaOwner, reason: Reason, message: &str) {
        tracing::warn!(reason = reason.name(), ca = %owner, "CA {owner}: {message}");
        self.queue_ca_event(owner, EventType::Warning, reason, message);
    }

    pub(super) fn new_ca(&self, owner: &CaOwner) -> Result<CertificateAuthority, SignerRefusal> {
        let key = generate_key(KeyAlgorithm::default())?;
        let serial = random_serial()?;
        let name = owner.common_name(&serial.short());
        let serial = serial.stamped(ca_status::LIMITED_CA, SystemTime::now());
        Ok(CertificateAuthority::self_signed(&name, key, serial, self.schedule.lifetime, SystemTime::now())?)
    }

    pub(super) async fn replace(&self, secret: &CaSecret) -> Result<StoredCa, SignerRefusal> {
        parse(self.api.replace(&self.secret_path(&secret.metadata.name)?, secret).await)
    }

    pub(super) fn secret_path(&self, name: &str) -> Result<ResourcePath, SignerRefusal> {
        ApiResource::SECRETS.named(&self.namespace, name).map_err(SignerRefusal::api_error(CA_SECRET))
    }

    /// The policy of the CA's Secret, with the names that the flags allow for its cluster.
    pub fn policy(&self, owner: &CaOwner, issuer: &IssuingCa) -> ClusterSigningPolicy {
        let mut policy = ClusterSigningPolicy::new(self.max_leaf_lifetime, issuer.origin(), &issuer.allowed_names);
        policy.allowed_names.extend(self.allowed_names.iter().filter_map(|name| name.for_owner(owner)));
        policy
    }

    /// Publishes the trust anchors of a CA, and the policy of its cluster, unless the cached ones are the same.
    async fn publish(&self, owner: &CaOwner, secret: &CaSecret, issuer: &IssuingCa) -> Result<(), SignerRefusal> {
        let publication = |ca: &IssuingCa| (CaRevision::of(ca), ca.roots_pem(), self.policy(owner, ca));
        let current = publication(issuer);
        if lock(&self.cache).get(owner).is_some_and(|(ca, _)| publication(ca) == current) {
            return Ok(());
        }
        let status = self.status(owner, secret, issuer).await;
        let truststore = truststore_text(&state::client_truststore(secret, issuer, SystemTime::now()));
        self.publisher.publish(owner, issuer, &truststore, &self.policy(owner, issuer), &status).await
    }

    async fn status(&self, owner: &CaOwner, secret: &CaSecret, issuer: &IssuingCa) -> PublishedCaStatus {
        let now = SystemTime::now();
        let mut conditions = Vec::from_iter(ca_status::ca_deadline(owner, issuer, &self.schedule, now));
        let succession = ca_status::succession(owner, secret, issuer, &self.schedule, now);
        // A refused input does not stop the rotation that is stored.
        if issuer.input_refusal.is_some() && succession.next_signs_at.is_some() {
            conditions.extend(ca_status::rotation_condition(owner, issuer, &self.schedule));
        }
        let names = self.policy(owner, issuer).permitted_node_names(secret);
        if let Some((reason, message)) = ca_status::failed_trial(secret, issuer, &names, now) {
            self.warn(owner, reason, &message);
            conditions.push(HealthCondition::without_deadline(reason, &message, issuer.ca.certificate().not_before()));
        }
        // No CA returns to a user's Secret.
        if issuer.origin() == CaOrigin::OfOneCluster {
            conditions.extend(ca_status::set_aside_condition(owner, &self.former_cas.list_noted(owner).await));
        }
        let max_lifetime = self.max_leaf_lifetime.max(self.max_client_lifetime);
        PublishedCaStatus {
            leaves_end_within_days: ca_status::leaves_end_within_days(issuer, max_lifetime, now),
            conditions,
            succession: Some(succession),
        }
    }

    fn insert_cached(&self, owner: &CaOwner, secret: &CaSecret, issuer: IssuingCa) -> Arc<IssuingCa> {
        if issuer.replacement_state.is_some() {
            self.copies.remember(owner, secret);
        }
        if *owner == CaOwner::Signer {
            *lock(&self.serving_anchors) = Some(issuer.anchors_pem());
        }
        let mut known = lock(&self.cache);
        if known.len() >= MAX_CACHED && !known.contains_key(owner) {
            known.clear();
        }
        let ca = Arc::new(issuer);
        known.insert(owner.clone(), (Arc::clone(&ca), Instant::now()));
        ca
    }
}

fn ca_selector() -> String {
    format!("{}={}", state::COMPONENT, state::COMPONENT_CA)
}

pub(super) fn parse(response: ApiResult<CaSecret>) -> Result<StoredCa, SignerRefusal> {
    let secret = response.map_err(SignerRefusal::api_error(CA_SECRET))?;
    let issuer = state::parse_ca_secret(&secret).map_err(SignerRefusal::unusable_ca)?;
    Ok((secret, issuer))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use http_body_util::Full;
    use hyper::body::Bytes;
    use tokio::time::timeout;

    use super::*;
    use crate::pki::RenewPoint;

    #[tokio::test]
    async fn work_on_one_ca_does_not_delay_others() {
        let unused = tower::service_fn(|_: Request<kube::client::Body>| async {
            Ok::<_, Infallible>(Response::new(Full::new(Bytes::new())))
        });
        let api = ApiClient::from_client(kube::Client::new(unused, "system"), "system");
        let renew_point = RenewPoint::from_percent(80).unwrap();
        let schedule = CaReplacementSchedule {
            lifetime: CACHE_TTL,
            renew_point,
            trusted_first: state::TrustFirst::Exactly(CACHE_TTL),
        };
        let store = CaStore::new(api, "system", "x/y", CACHE_TTL, schedule, mpsc::channel(1).0);
        let mut locks = Vec::new();
        for number in 0..50 {
            let owner = CaOwner::Cluster { namespace: "prod".to_owned(), cluster: number.to_string() };
            locks.push(timeout(Duration::ZERO, store.lock_owner(&owner)).await.unwrap());
            assert!(timeout(Duration::ZERO, store.lock_owner(&owner)).await.is_err());
        }
        drop(locks);
        drop(store.lock_owner(&CaOwner::Signer).await);
        assert_eq!(store.owner_locks.lock().unwrap().len(), 1);
    }
}
