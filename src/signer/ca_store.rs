//! Reads and writes the Secrets with the CAs, and has their trust anchors published.
//!
//! Each write names the version of the Secret that was read, so a concurrent change is noticed and the Secret is
//! read again. A CA is cached for a minute only, because users may replace the Secret with a CA of their own.
//!
//! This file does I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant, SystemTime};

use kube::core::params::{ListParams, WatchParams};
use rustls::server::WebPkiClientVerifier;
use tokio::sync::{OwnedMutexGuard, mpsc};

use crate::base::{HasReason, Reason, error_chain, lock};
use crate::health::EventType;
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, ResourcePath, WatchStream};
use crate::pki::{CertificateAuthority, Host, KeyAlgorithm, MAX_LIFETIME, generate_key, random_serial};
use crate::program::{InvolvedObject, NewEvent, ServingCertificate, whole_time};
use crate::signer::allowed_name::AllowedName;
use crate::signer::ca_copies::CaCopies;
use crate::signer::ca_revision::CaRevision;
use crate::signer::ca_tenant::{CaRequester, CaTenant};
use crate::signer::former_ca::FormerCa;
use crate::signer::former_ca_store::FormerCaStore;
use crate::signer::lost_cas::LostCas;
use crate::signer::metrics::CaDeadlines;
use crate::signer::objects::{NamespaceObject, SecretKeys};
use crate::signer::policy::ClusterSigningPolicy;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::PublishedTrust;
use crate::signer::trust_publisher::TrustPublisher;
use crate::signer::{ca_input, ca_recovery, ca_status, former_ca};
use crate::state;
use crate::state::{
    CaOrigin, CaOwner, CaReplacementSchedule, CaReplacementStep, CaSecret, IssuingCa, LeafHolder, PublishedCaStatus,
    RESTORE,
};

#[derive(Debug)]
pub struct CaStore {
    pub api: ApiClient,
    pub signer_name: String,
    /// The namespace of the Secrets.
    namespace: String,
    /// Where an earlier installation has its Secrets. They are only read.
    former_namespace: Option<String>,
    pub max_leaf_lifetime: Duration,
    pub(crate) max_client_lifetime: Duration,
    pub(crate) allowed_names: Vec<AllowedName>,
    schedule: CaReplacementSchedule,
    events: mpsc::Sender<NewEvent>,
    /// The CAs in use, and when their Secrets were read. All are published, except for that of the signer itself.
    cache: Mutex<BTreeMap<CaOwner, (Arc<IssuingCa>, Instant)>>,
    /// A CA is read and written by one request at a time: two requests of a new cluster would otherwise create two
    /// CAs. Each owner has a lock of its own, as long as it is used: tenants can make the calls for their CAs slow.
    owner_locks: Mutex<BTreeMap<CaOwner, Weak<tokio::sync::Mutex<()>>>>,
    /// Held while the CAs of a namespace are counted and one is created. Taken after an owner's lock, never before it.
    creation_lock: tokio::sync::Mutex<()>,
    /// When a namespace was found to have the maximum number of CAs: to count them, all have to be listed.
    full_namespaces: Mutex<BTreeMap<String, Instant>>,
    publisher: TrustPublisher,
    former_cas: FormerCaStore,
    copies: CaCopies,
    lost: Mutex<LostCas>,
    /// What a node or the state has shown, while it is later than the stored CA.
    later_revisions: Mutex<BTreeMap<CaOwner, CaRevision>>,
    deadlines: Mutex<CaDeadlines>,
    /// PEM: the trust anchors of the signer's own CA, as they were read last.
    serving_anchors: Mutex<Option<String>>,
}

/// A Secret as it was read, and its CA.
type StoredCa = (CaSecret, IssuingCa);

/// How long a CA is used without reading its Secret again.
const CACHE_TTL: Duration = Duration::from_secs(60);

/// A namespace has few clusters. Users who can write its settings create CAs, and none is deleted automatically.
const MAX_CAS_PER_NAMESPACE: usize = 16;

/// About 6 KiB each.
const MAX_CACHED: usize = 512;

/// Steps that follow each other at once: create, publish, record.
const MAX_STEPS: usize = 6;

/// Of the signer's serving certificate: renewal costs nothing, and a stolen leaf should expire soon.
const SERVING_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

const CA_SECRET: &str = "the Secret with the CA";

const UNKNOWN_TENANT: &str = "an earlier CA is set aside, and its cluster is unknown";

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
        let (ca, clients) = (&issuer.ca, WebPkiClientVerifier::no_client_auth());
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
        for (annotation, until) in unrecorded_ends(&issuer) {
            (secret, issuer) = self.replace(&state::with_time(secret, annotation, until)).await?;
        }
        Ok(self.insert_cached(owner, &secret, issuer))
    }

    /// Refuses if the stored CA is older than one that the cluster has had. All other requests are then refused too.
    pub(crate) async fn check_revision(&self, owner: &CaOwner, known: &CaRevision) -> Result<(), SignerRefusal> {
        let issuer = self.issuing_ca(owner, Duration::ZERO).await?;
        if !known.is_later_than(&issuer) {
            return Ok(());
        }

        let _lock = self.lock_owner(owner).await;
        lock(&self.later_revisions).insert(owner.clone(), known.clone());
        lock(&self.cache).remove(owner);
        self.find(owner).await.map(drop)
    }

    /// The CAs to maintain after a change of this Secret. `named` is the owner by its name.
    pub(crate) fn users_of(&self, secret: &str, named: Option<CaOwner>) -> BTreeSet<CaOwner> {
        self.copies.users_of(secret).into_iter().chain(named).collect()
    }

    /// To be called before [`Self::issuing_ca`] for a pod. Afterwards the CA is not that of a former tenant.
    pub async fn admit_tenant(
        &self,
        owner: &CaOwner,
        cluster_id: &str,
        requester: CaRequester,
    ) -> Result<(), SignerRefusal> {
        let CaOwner::Cluster { namespace, .. } = owner else { return Ok(()) };
        let uid = self.namespace_uid(namespace).await;
        let tenant = CaTenant { cluster_id, namespace_uid: uid.as_deref().ok(), requester };
        let is_known =
            |(ca, read_at): &(Arc<IssuingCa>, Instant)| read_at.elapsed() < CACHE_TTL && tenant.is_admitted(ca);
        if lock(&self.cache).get(owner).is_some_and(is_known) {
            return Ok(());
        }
        let _lock = self.lock_owner(owner).await;
        let (secret, issuer) = self.read_for_tenant(owner, &tenant).await?;
        if tenant.is_admitted(&issuer) {
            // The cache may still have the CA of the tenant before a restore of the Secret.
            lock(&self.cache).retain(|cached, (ca, _)| cached != owner || tenant.is_admitted(ca));
            return Ok(());
        }
        if tenant.namespace_uid.is_none() {
            return uid.map(drop);
        }
        // A write can take effect although it fails.
        lock(&self.cache).remove(owner);
        if tenant.owns(&secret) {
            if issuer.namespace_uid().is_some_and(|recorded| Some(recorded) != tenant.namespace_uid) {
                self.report_restore(owner).await?;
            }
            return self.replace(&tenant.recorded_in(secret)).await.map(drop);
        }
        self.admit_other_cluster(owner, &tenant, (secret, issuer)).await
    }

    /// Refuses if there is no such CA. [`Self::issuing_ca`] would create one, which no node trusts.
    pub async fn check_exists(&self, owner: &CaOwner) -> Result<(), SignerRefusal> {
        let _lock = self.lock_owner(owner).await;
        self.find(owner).await?.map(drop).ok_or_else(|| {
            let message = format!("the signer has no CA {owner}; want a cluster with certificates from the signer");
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
                let (reason, causes) = (refusal.reason(), error_chain(&refusal));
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
    async fn list_ca_secrets(&self) -> Result<(Vec<SecretKeys>, String), SignerRefusal> {
        let path = ApiResource::SECRETS.in_namespace(&self.namespace).map_err(SignerRefusal::api_error(CA_SECRET))?;
        let (selection, mut secrets) = (ListParams::default().labels(&ca_selector()), Vec::new());
        let version = self.api.for_each(&path, selection, &mut |secret| secrets.push(secret)).await;
        Ok((secrets, version.map_err(SignerRefusal::api_error("the Secrets with the CAs"))?))
    }

    async fn lock_owner(&self, owner: &CaOwner) -> OwnedMutexGuard<()> {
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
        if state::has_outdated_format(&secret) {
            (secret, issuer) = self.replace(&state::in_current_format(secret)).await?;
        }
        for _ in 0..MAX_STEPS {
            let Some(state) = issuer.replacement_state else { break };
            let now = SystemTime::now();
            let step = state::next_ca_step(&state, &self.schedule, now);
            let (reason, message) = match step {
                CaReplacementStep::Wait => break,
                CaReplacementStep::CreateNext => {
                    if secret.data.contains_key("next.key") {
                        self.keep_copy(owner, &secret, "the next CA is damaged or not valid yet, and is replaced")
                            .await?;
                    }
                    let message = "a new CA has been created, and will be trusted beside the current one";
                    (Reason::NextCaCreated, message.to_owned())
                }
                CaReplacementStep::Publish => {
                    self.publish(owner, &issuer).await?;
                    let signs_at = whole_time(self.schedule.next_signs_at(&state, now));
                    let message = format!("the new CA is trusted beside the current one, and signs from {signs_at}");
                    (Reason::NextCaTrusted, message)
                }
                CaReplacementStep::SignWithNext => {
                    if state::is_abrupt(&state, now) {
                        let current = state::without_next_ca(secret.clone());
                        self.keep_copy(owner, &current, "it is not valid by the signer's clock, and is replaced")
                            .await?;
                    }
                    let message = "the new CA signs; the old one is trusted until its last leaf has expired";
                    (Reason::NextCaActive, message.to_owned())
                }
                CaReplacementStep::RemoveOld => (Reason::OldCaRemoved, "the old CA is no longer trusted".to_owned()),
            };
            let changed = state::after_step(secret, &state, step, || self.new_ca(owner), now)?;
            (secret, issuer) = self.replace(&changed).await?;
            tracing::info!(reason = reason.name(), ca = %owner, "CA {owner}: {message}");
            self.queue_ca_event(owner, EventType::Normal, reason, &message);
        }
        self.publish(owner, &issuer).await?;
        Ok((secret, issuer))
    }

    /// An Event that does not fit into the queue is still in the log.
    pub fn queue_event(&self, event: NewEvent) {
        let _ = self.events.try_send(event);
    }

    fn queue_ca_event(&self, owner: &CaOwner, kind: EventType, reason: Reason, message: &str) {
        if let CaOwner::Cluster { namespace, cluster } = owner {
            let about = InvolvedObject::TrustConfigMap { cluster: cluster.clone() };
            let note = format!("the CA of cluster {cluster}: {message}");
            self.queue_event(NewEvent::new(namespace, about, kind, reason, &note));
        }
    }

    async fn read_or_create(&self, owner: &CaOwner) -> Result<StoredCa, SignerRefusal> {
        if let Some(found) = self.find(owner).await? {
            return Ok(found);
        }
        if let Some(former) = self.find_former(owner).await? {
            return self.migrate(owner, former).await;
        }
        // Also before the lock: a refused request would keep the lock of other owners while it waits.
        self.check_full_namespaces(owner)?;
        let _lock = self.creation_lock.lock().await;
        self.check_ca_count(owner).await?;
        let name = owner.to_string();
        let ca = self.new_ca(owner)?;
        let secret = state::new_ca_secret(&self.namespace, &name, &ca);
        let place = self.secret_path(&name)?;
        let created = self.api.create(&place.collection(), &secret).await;
        if created.as_ref().is_err_and(ApiError::is_conflict) {
            // Another replica has created it meanwhile.
            return parse(self.api.get(&place).await);
        }
        let created = parse(created)?;
        let fingerprint = ca.certificate().fingerprint();
        tracing::info!(reason = Reason::CaCreated.name(), ca = %owner, %fingerprint, "CA {owner} has been created");
        Ok(created)
    }

    /// Reads a CA, after it has been migrated or replaced if [`ca_recovery`] permits that. `None` if it has no Secret
    /// and no published trust anchors.
    async fn find(&self, owner: &CaOwner) -> Result<Option<StoredCa>, SignerRefusal> {
        let found = match self.find_secret(&self.namespace, owner).await? {
            Some(secret) if !ca_recovery::is_order(&secret) => Some(self.accept(owner, secret).await?),
            Some(_) | None => self.recover(owner).await?,
        };
        lock(&self.lost).remove(owner);
        lock(&self.later_revisions).remove(owner);
        Ok(found)
    }

    /// The CA that signs, by the Secret with the owner's name. A user's Secret is imported first.
    async fn accept(&self, owner: &CaOwner, named: CaSecret) -> Result<StoredCa, SignerRefusal> {
        if *owner == CaOwner::Signer {
            return self.parse_unless_superseded(owner, named).await;
        }

        state::check_format(&named).map_err(SignerRefusal::unusable_ca)?;
        let published = self.publisher.observe(owner).await?;
        let mut known = Vec::from_iter(self.publisher.bundle_revision(owner).await?);
        known.extend(published.as_ref().and_then(|published| published.revision.clone()));
        known.extend(lock(&self.later_revisions).get(owner).cloned());
        known.sort_by_key(|revision| Reverse(revision.number));

        let (secret, input) = self.copies.resolve(owner, named, published.as_ref(), &known).await?;
        let (secret, issuer) = self.parse_unless_superseded(owner, secret).await?;

        for revision in &known {
            let checked = revision.check(&issuer, &self.namespace, &secret.metadata.name);
            checked.inspect_err(|refusal| self.report_lost(owner, refusal))?;
        }

        let has_allowed_names = self.allowed_names.iter().any(|name| name.for_owner(owner).is_some());
        let followed = ca_input::follow(owner, &secret, input, has_allowed_names, SystemTime::now());
        if followed.data == secret.data && followed.metadata.annotations == secret.metadata.annotations {
            return Ok((secret, issuer));
        }

        let (secret, issuer) = self.replace(&followed).await?;
        if let Some(message) = &issuer.input_refusal {
            self.warn(owner, Reason::CaInputRefused, message);
        }
        Ok((secret, issuer))
    }

    /// Parses a Secret. Before its first conversion, checks that no earlier installation has the CA that is in use.
    async fn parse_unless_superseded(&self, owner: &CaOwner, secret: CaSecret) -> Result<StoredCa, SignerRefusal> {
        let (secret, issuer) = parse(Ok(secret))?;
        if self.former_namespace.is_some()
            && state::has_outdated_format(&secret)
            && let Some(published) = self.publisher.observe(owner).await?
            && !published.has_any_of(&issuer.anchors)
            && let Some(former) = self.find_former(owner).await?
        {
            let checked = ca_recovery::check_conflict(&self.namespace, former, &published);
            checked.inspect_err(|refusal| self.report_lost(owner, refusal))?;
        }
        Ok((secret, issuer))
    }

    /// [`Self::find`] for a CA that was not in its Secret.
    async fn recover(&self, owner: &CaOwner) -> Result<Option<StoredCa>, SignerRefusal> {
        let published = self.publisher.observe(owner).await?;
        // A Secret is written before its trust anchors. So only a read after theirs shows that it is lost, and that
        // another replica has not created it a moment ago.
        let recovered = match (self.find_secret(&self.namespace, owner).await?, &published) {
            (Some(secret), _) if !ca_recovery::is_order(&secret) => return self.accept(owner, secret).await.map(Some),
            (Some(order), _) => self.replace_on_order(owner, order, published.as_ref()).await,
            (None, Some(published)) => self.migrate_published(owner, published).await,
            (None, None) => {
                self.copies.forget(owner);
                return Ok(None);
            }
        };
        recovered.map(Some).inspect_err(|refusal| self.report_lost(owner, refusal))
    }

    async fn migrate_published(&self, owner: &CaOwner, published: &PublishedTrust) -> Result<StoredCa, SignerRefusal> {
        // After the migration, the former Secret is outdated: a person may have deleted the copy to end its use.
        let former = if published.is_from(&self.namespace) { None } else { self.find_former(owner).await? };
        self.migrate(owner, ca_recovery::check_migration(&self.namespace, owner, former, published)?).await
    }

    /// The migration is this one write, so it cannot be left half done. The former Secret is not changed.
    async fn migrate(&self, owner: &CaOwner, former: CaSecret) -> Result<StoredCa, SignerRefusal> {
        let message = format!("its Secret has been copied from the namespace {}", former.metadata.namespace);
        let (copy, _) = ca_recovery::migrated(&self.namespace, former)?;
        let place = self.secret_path(&copy.metadata.name)?;
        let created = self.api.create(&place.collection(), &copy).await;
        self.finish_recovery(owner, created, EventType::Normal, Reason::CaMigrated, &message).await
    }

    /// One write stores the new CA and removes the order.
    async fn replace_on_order(
        &self,
        owner: &CaOwner,
        order: CaSecret,
        published: Option<&PublishedTrust>,
    ) -> Result<StoredCa, SignerRefusal> {
        ca_recovery::check_order(&order, published)?;
        let published = published.and_then(|published| Some(published.revision.as_ref()?.number));
        let latest = state::revision_at(SystemTime::now()).max(published.unwrap_or_default());
        let secret = state::with_revision_after(state::with_first_ca(order, &self.new_ca(owner)?), latest);
        let replaced = self.api.replace(&self.secret_path(&secret.metadata.name)?, &secret).await;
        let message = "a new CA has been created as ordered; clients need it, and a new certificate";
        self.finish_recovery(owner, replaced, EventType::Warning, Reason::CaReplaced, message).await
    }

    /// Reports a write. After a conflict, returns what the other replica has written.
    async fn finish_recovery(
        &self,
        owner: &CaOwner,
        written: ApiResult<CaSecret>,
        kind: EventType,
        reason: Reason,
        message: &str,
    ) -> Result<StoredCa, SignerRefusal> {
        if written.as_ref().is_err_and(ApiError::is_conflict) {
            return parse(self.api.get(&self.secret_path(&owner.to_string())?).await);
        }
        let (secret, issuer) = parse(written)?;
        let fingerprint = issuer.ca.certificate().fingerprint();
        tracing::info!(reason = reason.name(), ca = %owner, %fingerprint, "CA {owner}: {message}");
        self.queue_ca_event(owner, kind, reason, message);
        Ok((secret, issuer))
    }

    fn report_lost(&self, owner: &CaOwner, refusal: &SignerRefusal) {
        let reason = refusal.reason();
        if lock(&self.lost).insert(owner, reason) {
            let causes = error_chain(refusal);
            tracing::error!(reason = reason.name(), ca = %owner, "CA {owner} issues no certificates: {causes}");
            self.queue_ca_event(owner, EventType::Warning, reason, &causes);
        }
    }

    async fn find_former(&self, owner: &CaOwner) -> Result<Option<CaSecret>, SignerRefusal> {
        match &self.former_namespace {
            Some(namespace) => self.find_secret(namespace, owner).await,
            None => Ok(None),
        }
    }

    async fn find_secret(&self, namespace: &str, owner: &CaOwner) -> Result<Option<CaSecret>, SignerRefusal> {
        let find = async { self.api.find(&ApiResource::SECRETS.named(namespace, &owner.to_string())?).await };
        find.await.map_err(SignerRefusal::api_error(CA_SECRET))
    }

    /// Refuses one more CA for a namespace with the maximum number.
    async fn check_ca_count(&self, owner: &CaOwner) -> Result<(), SignerRefusal> {
        self.check_full_namespaces(owner)?;
        let CaOwner::Cluster { namespace, .. } = owner else { return Ok(()) };
        let is_of = |one: &&SecretKeys| one.metadata.name.split('.').next() == Some(namespace.as_str());
        let (secrets, _) = self.list_ca_secrets().await?;
        if secrets.iter().filter(is_of).count() >= MAX_CAS_PER_NAMESPACE {
            lock(&self.full_namespaces).insert(namespace.clone(), Instant::now());
        }
        self.check_full_namespaces(owner)
    }

    /// The same for a namespace whose CAs were counted a moment ago.
    fn check_full_namespaces(&self, owner: &CaOwner) -> Result<(), SignerRefusal> {
        let mut full = lock(&self.full_namespaces);
        full.retain(|_, at| at.elapsed() < CACHE_TTL);
        if let CaOwner::Cluster { namespace, .. } = owner
            && full.contains_key(namespace)
        {
            let advice = "delete the Secrets <namespace>.<cluster> of former clusters";
            let message =
                format!("namespace {namespace} has {MAX_CAS_PER_NAMESPACE} CAs, which is the maximum; {advice}");
            return Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLimitExceeded, message));
        }
        Ok(())
    }

    fn new_ca(&self, owner: &CaOwner) -> Result<CertificateAuthority, SignerRefusal> {
        let (key, serial) = (generate_key(KeyAlgorithm::default())?, random_serial()?);
        let name = owner.common_name(&serial.short());
        let serial = serial.stamped(ca_status::LIMITED_CA, SystemTime::now());
        Ok(CertificateAuthority::self_signed(&name, key, serial, self.schedule.lifetime, SystemTime::now())?)
    }

    async fn replace(&self, secret: &CaSecret) -> Result<StoredCa, SignerRefusal> {
        parse(self.api.replace(&self.secret_path(&secret.metadata.name)?, secret).await)
    }

    fn secret_path(&self, name: &str) -> Result<ResourcePath, SignerRefusal> {
        ApiResource::SECRETS.named(&self.namespace, name).map_err(SignerRefusal::api_error(CA_SECRET))
    }

    /// The policy of the CA's Secret, with the names that the flags allow for its cluster.
    pub fn policy(&self, owner: &CaOwner, issuer: &IssuingCa) -> ClusterSigningPolicy {
        let mut policy = ClusterSigningPolicy::new(self.max_leaf_lifetime, issuer.origin(), &issuer.allowed_names);
        policy.allowed_names.extend(self.allowed_names.iter().filter_map(|name| name.for_owner(owner)));
        policy
    }

    /// Publishes the trust anchors of a CA, and the policy of its cluster, unless the cached ones are the same.
    async fn publish(&self, owner: &CaOwner, issuer: &IssuingCa) -> Result<(), SignerRefusal> {
        let publication = |ca: &IssuingCa| (CaRevision::of(ca), ca.roots_pem(), self.policy(owner, ca));
        let current = publication(issuer);
        if lock(&self.cache).get(owner).is_some_and(|(ca, _)| publication(ca) == current) {
            return Ok(());
        }
        self.publisher.publish(owner, issuer, &self.policy(owner, issuer), &self.status(owner, issuer).await).await
    }

    async fn status(&self, owner: &CaOwner, issuer: &IssuingCa) -> PublishedCaStatus {
        let now = SystemTime::now();
        let mut conditions = Vec::from_iter(ca_status::ca_deadline(owner, issuer, &self.schedule, now));
        // No CA returns to a user's Secret.
        if issuer.origin() == CaOrigin::OfOneCluster {
            conditions.extend(ca_status::set_aside_condition(owner, &self.former_cas.list_noted(owner).await));
        }
        let max_lifetime = self.max_leaf_lifetime.max(self.max_client_lifetime);
        PublishedCaStatus {
            leaves_end_within_days: ca_status::leaves_end_within_days(issuer, max_lifetime, now),
            conditions,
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

/// The steps that set a CA aside, or let it return. The caller holds the lock of the owner.
impl CaStore {
    /// [`Self::read_or_create`], except that a missing Secret gets the CA that was set aside for this tenant.
    async fn read_for_tenant(&self, owner: &CaOwner, tenant: &CaTenant<'_>) -> Result<StoredCa, SignerRefusal> {
        let loss = match self.find(owner).await {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => None,
            Err(refusal) if refusal.reason() == Reason::CaLost => Some(refusal),
            Err(refusal) => return Err(refusal),
        };
        let former = self.former_cas.list(owner).await?;
        let published = self.publisher.observe_in_namespace(owner).await?;
        let own = tenant.find_own(&former, published.as_ref());
        // If the cluster trusts another CA, that one is lost, and an earlier one is no substitute.
        let Some(own) = own.filter(|ca| published.is_none_or(|published| ca.is_in(&published))) else {
            loss.map_or(Ok(()), Err)?;
            if self.find_former(owner).await?.is_none() {
                tenant.check_may_begin(ca_recovery::not_restored(&self.namespace, owner))?;
            }
            return self.read_or_create(owner).await;
        };
        let empty = state::in_current_format(CaSecret::empty(&self.namespace, &owner.to_string()));
        let secret = own.returned_to(empty);
        check_usable(own, &secret)?;
        let created = parse(self.api.create(&self.secret_path(&secret.metadata.name)?.collection(), &secret).await)?;
        self.finish_return(owner, own).await;
        Ok(created)
    }

    /// Admits a cluster for which the present CA has not signed, by the table of [`crate::signer::ca_tenant`].
    async fn admit_other_cluster(
        &self,
        owner: &CaOwner,
        tenant: &CaTenant<'_>,
        found: StoredCa,
    ) -> Result<(), SignerRefusal> {
        let (secret, issuer) = self.move_embedded_ca(owner, found).await?;
        let former = self.former_cas.list(owner).await?;
        let published = self.publisher.observe_in_namespace(owner).await?;
        // The signer itself may have published the present CA there, so that shows nothing.
        let published = published.filter(|published| !published.has_any_of(&issuer.anchors));
        if let Some(own) = tenant.find_own(&former, published.as_ref()) {
            let changed = tenant.recorded_in(own.returned_to(secret.clone()));
            self.report_restore(owner).await?;
            return self.exchange(owner, &secret, own, &changed).await.map(drop);
        }
        tenant.check_may_begin(ca_recovery::place_taken(&self.namespace, owner, &issuer))?;
        if issuer.namespace_uid() == tenant.namespace_uid {
            self.replace(&tenant.recorded_in(secret)).await?;
        } else {
            let copy = FormerCa::copy_of(owner, &secret, SystemTime::now());
            former_ca::check_room(owner, &former, &copy)?;
            self.former_cas.store(&copy).await?;
            let changed = state::with_first_ca(former_ca::without_ca(secret), &self.new_ca(owner)?);
            self.replace(&tenant.recorded_in(changed)).await?;
            let message = format!(
                "the CA was that of another cluster in a former namespace; this one has a new CA, and Secret {} keeps \
                 the earlier one until its clusterId returns",
                copy.name()
            );
            self.warn(owner, Reason::CaReplaced, &message);
        }
        if let Some(unclaimed) = former.iter().find(|ca| ca.cluster_ids().is_empty()) {
            self.report_set_aside(owner, unclaimed, UNKNOWN_TENANT);
        }
        Ok(())
    }

    /// Carries out the annotation [`RESTORE`]. A wrong one is removed too, or it could take effect for a later tenant.
    async fn restore_on_order(&self, owner: &CaOwner, found: StoredCa) -> Result<StoredCa, SignerRefusal> {
        if found.1.origin() == CaOrigin::Brought || !found.0.metadata.annotations.contains_key(RESTORE) {
            return Ok(found);
        }
        let (mut secret, issuer) = self.move_embedded_ca(owner, found).await?;
        let name = secret.metadata.annotations.remove(RESTORE).unwrap_or_default();
        let former = self.former_cas.list(owner).await?;
        if let Some(ordered) = former.iter().find(|ca| ca.name() == name) {
            let changed = state::with_revision_after(ordered.ordered_into(&secret), issuer.revision);
            return self.exchange(owner, &secret, ordered, &changed).await;
        }
        let message = format!("{RESTORE} is ignored, because Secret {name:.64} has no earlier CA of {owner}");
        self.warn(owner, Reason::CaOrderMismatch, &message);
        self.replace(&secret).await
    }

    /// Sets the `present` CA aside, and writes the `changed` Secret, which has the `returning` one. That needs no room.
    async fn exchange(
        &self,
        owner: &CaOwner,
        present: &CaSecret,
        returning: &FormerCa,
        changed: &CaSecret,
    ) -> Result<StoredCa, SignerRefusal> {
        check_usable(returning, changed)?;
        self.former_cas.store(&FormerCa::copy_of(owner, present, SystemTime::now())).await?;
        let stored = self.replace(changed).await?;
        self.finish_return(owner, returning).await;
        Ok(stored)
    }

    async fn finish_return(&self, owner: &CaOwner, returned: &FormerCa) {
        self.former_cas.release(returned).await;
        let message = format!("the CA that was set aside in Secret {} signs again", returned.name());
        tracing::info!(reason = Reason::CaRestored.name(), ca = %owner, "CA {owner}: {message}");
        self.queue_ca_event(owner, EventType::Normal, Reason::CaRestored, &message);
    }

    /// Moves `former.key` to a Secret of its own, where a signer of 0.3.0 does not overwrite it after a rollback.
    async fn move_embedded_ca(
        &self,
        owner: &CaOwner,
        (mut secret, issuer): StoredCa,
    ) -> Result<StoredCa, SignerRefusal> {
        if issuer.origin() == CaOrigin::Brought {
            return Ok((secret, issuer));
        }
        let Some(embedded) = FormerCa::take_embedded(owner, &mut secret, SystemTime::now()) else {
            return Ok((secret, issuer));
        };
        // A copy that exists already may have the tenant.
        if self.former_cas.list(owner).await?.iter().all(|ca| ca.name() != embedded.name()) {
            self.former_cas.store(&embedded).await?;
            self.report_set_aside(owner, &embedded, UNKNOWN_TENANT);
        }
        self.replace(&secret).await
    }

    /// To be called before a step that removes a key without a regular rotation.
    async fn keep_copy(&self, owner: &CaOwner, secret: &CaSecret, cause: &str) -> Result<(), SignerRefusal> {
        let copy = FormerCa::copy_of(owner, secret, SystemTime::now());
        former_ca::check_room(owner, &self.former_cas.list(owner).await?, &copy)?;
        self.former_cas.store(&copy).await?;
        self.report_set_aside(owner, &copy, cause);
        Ok(())
    }

    /// Whether the namespace was created again, with the trust anchors of another CA. These show which cluster has
    /// returned, so they are not overwritten before its first request.
    async fn awaits_tenant(&self, owner: &CaOwner, issuer: &IssuingCa) -> Result<bool, SignerRefusal> {
        let CaOwner::Cluster { namespace, .. } = owner else { return Ok(false) };
        let Some(recorded) = issuer.namespace_uid() else { return Ok(false) };
        if issuer.origin() == CaOrigin::Brought || !self.namespace_uid(namespace).await.is_ok_and(|uid| uid != recorded)
        {
            return Ok(false);
        }
        let published = self.publisher.observe_in_namespace(owner).await?;
        Ok(published.is_some_and(|published| !published.has_any_of(&issuer.anchors)))
    }

    async fn namespace_uid(&self, namespace: &str) -> Result<String, SignerRefusal> {
        let read = async { self.api.get::<NamespaceObject>(&ApiResource::NAMESPACES.cluster_scoped(namespace)?).await };
        Ok(read.await.map_err(SignerRefusal::api_error("the namespace"))?.metadata.uid)
    }

    /// To be called before the Secret records the new namespace, after which nothing shows the restore.
    async fn report_restore(&self, owner: &CaOwner) -> Result<(), SignerRefusal> {
        self.publisher.publish_restore(owner, SystemTime::now()).await?;
        let message = "the cluster was restored, and has only the revocations of its backup";
        self.warn(owner, Reason::RevocationsMayBeMissing, message);
        Ok(())
    }

    fn report_set_aside(&self, owner: &CaOwner, ca: &FormerCa, cause: &str) {
        let message = format!("{cause}; only if this cluster needs that CA again, run: {}", ca.restore_command(owner));
        self.warn(owner, Reason::CaSetAside, &message);
    }

    fn warn(&self, owner: &CaOwner, reason: Reason, message: &str) {
        tracing::warn!(reason = reason.name(), ca = %owner, "CA {owner}: {message}");
        self.queue_ca_event(owner, EventType::Warning, reason, message);
    }
}

/// Refuses to write a Secret in which the `returning` CA could not sign.
fn check_usable(returning: &FormerCa, changed: &CaSecret) -> Result<(), SignerRefusal> {
    let message = format!("the CA in Secret {} cannot return; restore that Secret, or delete it", returning.name());
    state::parse_ca_secret(changed).map(drop).map_err(|error| SignerRefusal::unusable_ca(error.context(message)))
}

fn ca_selector() -> String {
    format!("{}={}", state::COMPONENT, state::COMPONENT_CA)
}

fn parse(response: ApiResult<CaSecret>) -> Result<StoredCa, SignerRefusal> {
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
