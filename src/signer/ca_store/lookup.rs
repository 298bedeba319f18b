//! Finds the Secret that a CA signs from: it is read, imported, migrated, ordered or created.
//!
//! This file does I/O.

use std::cmp::Reverse;
use std::time::{Instant, SystemTime};

use crate::base::{HasReason, Reason, error_chain, lock};
use crate::health::EventType;
use crate::kubernetes::{ApiError, ApiResource, ApiResult};
use crate::signer::ca_store::store::{CA_SECRET, CACHE_TTL, CaStore, StoredCa, parse};
use crate::signer::objects::SecretKeys;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::PublishedTrust;
use crate::signer::{ca_input, ca_recovery};
use crate::state;
use crate::state::{CaOwner, CaSecret};

/// A namespace has few clusters. Write access to its settings is enough to create CAs, and none is deleted automatically.
const MAX_CAS_PER_NAMESPACE: usize = 16;

/// The caller holds the lock of the owner.
impl CaStore {
    pub(super) async fn read_or_create(&self, owner: &CaOwner) -> Result<StoredCa, SignerRefusal> {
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
    pub(super) async fn find(&self, owner: &CaOwner) -> Result<Option<StoredCa>, SignerRefusal> {
        let found = match self.find_secret(&self.namespace, owner).await? {
            Some(secret) if secret.replacement_order().is_none() => Some(self.accept(owner, secret).await?),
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

        named.check_format().map_err(SignerRefusal::unusable_ca)?;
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
        let node_names = self.copies.node_names(owner);
        let followed = ca_input::follow(owner, &secret, input, &node_names, has_allowed_names, SystemTime::now());
        if followed.has_content_of(&secret) {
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
        if secret.has_outdated_format()
            && let Some(published) = self.publisher.observe(owner).await?
            && !published.has_any_of(&issuer.anchors)
        {
            let checked = match self.find_former(owner).await? {
                Some(former) => ca_recovery::check_conflict(&self.namespace, former, &published),
                None if self.former_namespace.is_some() => Ok(()),
                None => ca_recovery::check_possible_conflict(&self.namespace, owner, &published),
            };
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
            (Some(secret), _) if secret.replacement_order().is_none() => {
                return self.accept(owner, secret).await.map(Some);
            }
            (Some(order), _) => self.replace_on_order(owner, order, published.as_ref()).await,
            (None, Some(published)) => {
                self.copies.forget_deleted_keys(owner, None).await?;
                if self.copies.is_completing(owner).await? {
                    let empty_input = CaSecret::empty(&self.namespace, &owner.to_string()).in_current_format();
                    return self.accept(owner, empty_input).await.map(Some);
                }
                self.migrate_published(owner, published).await
            }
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
        let revision = published.and_then(|published| Some(published.revision.as_ref()?.number));
        let latest = state::revision_at(SystemTime::now()).max(revision.unwrap_or_default());
        let mut secret = order.with_first_ca(&self.new_ca(owner)?).with_revision_after(latest);
        self.copies.withdraw(owner, &mut secret, published).await?;
        let replaced = self.api.replace(&self.secret_path(&secret.metadata.name)?, &secret).await;
        let message = "a new CA has been created as requested; clients need the new CA and a new certificate";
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

    pub(super) async fn find_former(&self, owner: &CaOwner) -> Result<Option<CaSecret>, SignerRefusal> {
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
                format!("namespace {namespace} has {MAX_CAS_PER_NAMESPACE} CAs, which is the maximum: {advice}");
            return Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLimitExceeded, message));
        }
        Ok(())
    }
}
