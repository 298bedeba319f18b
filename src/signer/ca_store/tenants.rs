//! Gives each cluster its own CA: sets that of another one aside, or lets an earlier one return.
//!
//! This file does I/O.

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use crate::base::{HasReason, Reason, lock};
use crate::health::EventType;
use crate::kubernetes::ApiResource;
use crate::signer::ca_store::store::{CACHE_TTL, CaStore, StoredCa, parse};
use crate::signer::ca_tenant::{CaRequester, CaTenant};
use crate::signer::former_ca::FormerCa;
use crate::signer::objects::NamespaceObject;
use crate::signer::refusal::SignerRefusal;
use crate::signer::{ca_recovery, former_ca};
use crate::state;
use crate::state::{CaOrigin, CaOwner, CaSecret, IssuingCa, RESTORE};

const UNKNOWN_TENANT: &str = "an earlier CA is set aside, and its cluster is unknown";

/// Except for [`Self::admit_tenant`], the caller holds the lock of the owner.
impl CaStore {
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
        let empty = CaSecret::empty(&self.namespace, &owner.to_string()).in_current_format();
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
            let changed = secret.without_ca().with_first_ca(&self.new_ca(owner)?);
            self.replace(&tenant.recorded_in(changed)).await?;
            let message = format!(
                "the CA belonged to another cluster in a former namespace; this cluster has a new CA, and Secret {} \
                 keeps the earlier CA until a cluster with its clusterId returns",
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
    pub(super) async fn restore_on_order(&self, owner: &CaOwner, found: StoredCa) -> Result<StoredCa, SignerRefusal> {
        if found.1.origin() == CaOrigin::Brought || !found.0.has_restore_order() {
            return Ok(found);
        }
        let (mut secret, issuer) = self.move_embedded_ca(owner, found).await?;
        let name = secret.take_restore_order().unwrap_or_default();
        let former = self.former_cas.list(owner).await?;
        if let Some(ordered) = former.iter().find(|ca| ca.name() == name) {
            let changed = ordered.ordered_into(&secret).with_revision_after(issuer.revision);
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
        let message = format!("the CA that was set aside in Secret {} is used for signing again", returned.name());
        tracing::info!(reason = Reason::CaRestored.name(), ca = %owner, "CA {owner}: {message}");
        self.queue_ca_event(owner, EventType::Normal, Reason::CaRestored, &message);
    }

    /// Moves `former.key` to a Secret of its own. It may be the only copy of that key.
    pub(super) async fn move_embedded_ca(
        &self,
        owner: &CaOwner,
        (mut secret, issuer): StoredCa,
    ) -> Result<StoredCa, SignerRefusal> {
        if issuer.origin() == CaOrigin::Brought {
            return Ok((secret, issuer));
        }
        let Some(embedded) = secret.take_embedded_ca() else { return Ok((secret, issuer)) };
        let embedded = FormerCa::copy_of(owner, &embedded, SystemTime::now());
        // A copy that exists already may have the tenant.
        if self.former_cas.list(owner).await?.iter().all(|ca| ca.name() != embedded.name()) {
            self.former_cas.store(&embedded).await?;
            self.report_set_aside(owner, &embedded, UNKNOWN_TENANT);
        }
        self.replace(&secret).await
    }

    /// To be called before a step that removes a key without a regular rotation.
    pub(super) async fn keep_copy(&self, owner: &CaOwner, secret: &CaSecret, cause: &str) -> Result<(), SignerRefusal> {
        let copy = FormerCa::copy_of(owner, secret, SystemTime::now());
        former_ca::check_room(owner, &self.former_cas.list(owner).await?, &copy)?;
        self.former_cas.store(&copy).await?;
        self.report_set_aside(owner, &copy, cause);
        Ok(())
    }

    /// Whether the namespace was created again, with the trust anchors of another CA. These show which cluster has
    /// returned, so they are not overwritten before its first request.
    pub(super) async fn awaits_tenant(&self, owner: &CaOwner, issuer: &IssuingCa) -> Result<bool, SignerRefusal> {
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
        let message = "the namespace was recreated, and the cluster keeps its former CA; if it had revoked \
            certificates, check that it still has these revocations";
        self.warn(owner, Reason::RevocationsMayBeMissing, message);
        Ok(())
    }

    fn report_set_aside(&self, owner: &CaOwner, ca: &FormerCa, cause: &str) {
        let message = format!("{cause}; only if this cluster needs that CA again, run: {}", ca.restore_command(owner));
        self.warn(owner, Reason::CaSetAside, &message);
    }
}

/// Refuses to write a Secret in which the `returning` CA could not sign.
fn check_usable(returning: &FormerCa, changed: &CaSecret) -> Result<(), SignerRefusal> {
    let message =
        format!("the CA in Secret {} cannot be reactivated: restore that Secret, or delete it", returning.name());
    state::parse_ca_secret(changed).map(drop).map_err(|error| SignerRefusal::unusable_ca(error.context(message)))
}
