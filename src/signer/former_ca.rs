//! A CA that the signer has set aside, because it cannot know whether its key is still needed.
//!
//! Each has a Secret of its own, with the data and the annotations that it had while it signed. The name has no dot, so
//! no release takes it for the CA of a cluster, or changes it. It has the label of a CA, so a backup includes it.

use std::collections::BTreeMap;
use std::time::SystemTime;

use jiff::Timestamp;

use crate::base::Reason;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::PublishedTrust;
use crate::state::{
    CaList, CaOwner, CaSecret, FORMER_CLUSTER_LABEL, FORMER_NAMESPACE_LABEL, RESTORE, former_ca_labels,
    former_ca_selector,
};

#[derive(Debug)]
pub(crate) struct FormerCa(CaSecret);

const NAME_PREFIX: &str = "former-ca-";

/// For one name of a cluster. They have a few KiB each, and all are read when the tenant changes.
const MAX_FORMER_CAS: usize = 64;

impl FormerCa {
    /// The name of the copy follows from its keys. So a repeated write, or the restore of a backup, overwrites no others.
    pub(crate) fn copy_of(owner: &CaOwner, secret: &CaSecret, now: SystemTime) -> Self {
        let digest = secret.digest_of_name_and_keys().stored_prefix();
        let empty = CaSecret::empty(&secret.metadata.namespace, &format!("{NAME_PREFIX}{digest}"));
        let mut copy = empty.with_ca_of(secret).in_current_format();
        copy.metadata.labels.extend(former_ca_labels(owner).map(|(name, value)| (name.to_owned(), value.to_owned())));
        copy.mark_set_aside(owner, now);
        Self(copy)
    }

    /// `None` for any other Secret, and for one whose CA has returned.
    pub(crate) fn from_secret(owner: &CaOwner, secret: CaSecret) -> Option<Self> {
        secret.is_set_aside_for(owner).then_some(Self(secret))
    }

    pub(crate) fn secret(&self) -> &CaSecret {
        &self.0
    }

    pub(crate) fn name(&self) -> &str {
        &self.0.metadata.name
    }

    pub(crate) fn set_aside_at(&self) -> Option<Timestamp> {
        self.0.set_aside_at()
    }

    /// Empty if its tenant is unknown.
    pub(crate) fn cluster_ids(&self) -> Vec<&str> {
        self.0.cluster_ids()
    }

    pub(crate) fn is_in(&self, published: &PublishedTrust) -> bool {
        self.0.certificates(CaList::Signing).is_ok_and(|found| published.has_any_of(&found))
    }

    /// The Secret of a cluster with this CA instead of its present one.
    pub(crate) fn returned_to(&self, secret: CaSecret) -> CaSecret {
        secret.with_ca_of(&self.0)
    }

    /// The same on a person's order. The cluster stays the same, so it keeps its record and its allowed names.
    pub(crate) fn ordered_into(&self, present: &CaSecret) -> CaSecret {
        self.returned_to(present.clone()).with_tenant_of(present)
    }

    /// The command with which a person lets this CA sign again.
    pub(crate) fn restore_command(&self, owner: &CaOwner) -> String {
        format!("kubectl annotate secret {owner} -n {} {RESTORE}={}", self.0.metadata.namespace, self.name())
    }
}

/// The cluster whose CA is set aside in a Secret with these labels.
pub(crate) fn labelled_owner(labels: &BTreeMap<String, String>) -> Option<CaOwner> {
    Some(CaOwner::Cluster {
        namespace: labels.get(FORMER_NAMESPACE_LABEL)?.clone(),
        cluster: labels.get(FORMER_CLUSTER_LABEL)?.clone(),
    })
}

/// Refuses to add `copy` to the maximum number of CAs.
pub(crate) fn check_room(owner: &CaOwner, former: &[FormerCa], copy: &FormerCa) -> Result<(), SignerRefusal> {
    if former.iter().filter(|ca| ca.name() != copy.name()).count() < MAX_FORMER_CAS {
        return Ok(());
    }
    let message = format!(
        "{MAX_FORMER_CAS} earlier CAs of {owner} are set aside, which is the maximum; delete the Secrets that no \
         cluster needs any more. To list them: kubectl get secrets -n {} -l {}",
        copy.0.metadata.namespace,
        former_ca_selector(owner)
    );
    Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLimitExceeded, message))
}
