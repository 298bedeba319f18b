//! A CA that the signer has set aside, because it cannot know whether its key is still needed.
//!
//! Each has a Secret of its own, with the data and the annotations that it had while it signed. The name has no dot, so
//! no release takes it for the CA of a cluster, or changes it. It has the label of a CA, so a backup includes it.

use std::collections::BTreeMap;
use std::time::SystemTime;

use jiff::Timestamp;
use zeroize::Zeroizing;

use crate::base::Reason;
use crate::pki::Fingerprint;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::PublishedTrust;
use crate::state;
use crate::state::{
    ALLOWED_NAMES, CA_ANNOTATION, CaOwner, CaSecret, FORMAT, FORMER_CLUSTER_LABEL, FORMER_NAMESPACE_LABEL, INPUT,
    INPUT_REFUSED, LEAVES_UNTIL, NEXT_TRUSTED_SINCE, OLD_UNTIL, RESTORE, REVISION, ROTATE, TENANT, former_ca_labels,
    former_ca_selector,
};

#[derive(Debug)]
pub(crate) struct FormerCa(CaSecret);

const NAME_PREFIX: &str = "former-ca-";

const SET_ASIDE_AT: &str = "kraftlet.dev/set-aside-at";

/// The annotations that leave and return with a CA.
const ANNOTATIONS_OF_CA: [&str; 11] = [
    ALLOWED_NAMES,
    CA_ANNOTATION,
    FORMAT,
    LEAVES_UNTIL,
    NEXT_TRUSTED_SINCE,
    OLD_UNTIL,
    REVISION,
    ROTATE,
    TENANT,
    INPUT,
    INPUT_REFUSED,
];

/// For one name of a cluster. They have a few KiB each, and all are read when the tenant changes.
const MAX_FORMER_CAS: usize = 64;

impl FormerCa {
    /// The name of the copy follows from its keys. So a repeated write, or the restore of a backup, overwrites no others.
    pub(crate) fn copy_of(owner: &CaOwner, secret: &CaSecret, now: SystemTime) -> Self {
        let mut parts = vec![secret.metadata.name.as_bytes()];
        parts.extend(["tls.key", "next.key", "old.key"].iter().filter_map(|key| Some(secret.data.get(*key)?.expose())));
        let digest = Fingerprint::of(&Zeroizing::new(parts.concat())).stored_prefix();
        let empty = CaSecret::empty(&secret.metadata.namespace, &format!("{NAME_PREFIX}{digest}"));
        let mut copy = state::in_current_format(with_ca_of(empty, secret));
        copy.metadata.labels.extend(former_ca_labels(owner).map(|(name, value)| (name.to_owned(), value.to_owned())));
        copy.metadata.annotations.insert(CA_ANNOTATION.to_owned(), owner.to_string());
        let now = Timestamp::try_from(now).unwrap_or_default();
        copy.metadata.annotations.insert(SET_ASIDE_AT.to_owned(), now.to_string());
        Self(copy)
    }

    /// Takes out the CA that 0.3.0 has kept beside the one that signs. That release did not keep its tenant.
    pub(crate) fn take_embedded(owner: &CaOwner, secret: &mut CaSecret, now: SystemTime) -> Option<Self> {
        let mut embedded = CaSecret::empty(&secret.metadata.namespace, &secret.metadata.name);
        embedded.data.insert("tls.key".to_owned(), secret.data.remove("former.key")?);
        embedded.data.insert("tls.crt".to_owned(), secret.data.remove("former.crt").unwrap_or_default());
        Some(Self::copy_of(owner, &embedded, now))
    }

    /// `None` for any other Secret, and for one whose CA has returned.
    pub(crate) fn from_secret(owner: &CaOwner, secret: CaSecret) -> Option<Self> {
        let is_of_owner = secret.metadata.annotations.get(CA_ANNOTATION) == Some(&owner.to_string());
        let is_set_aside = secret.metadata.annotations.contains_key(SET_ASIDE_AT);
        (is_of_owner && is_set_aside && !secret.data.is_empty()).then_some(Self(secret))
    }

    pub(crate) fn secret(&self) -> &CaSecret {
        &self.0
    }

    pub(crate) fn name(&self) -> &str {
        &self.0.metadata.name
    }

    pub(crate) fn set_aside_at(&self) -> Option<Timestamp> {
        self.0.metadata.annotations.get(SET_ASIDE_AT)?.parse().ok()
    }

    /// Empty if its tenant is unknown.
    pub(crate) fn cluster_ids(&self) -> Vec<&str> {
        state::cluster_ids(&self.0)
    }

    pub(crate) fn is_in(&self, published: &PublishedTrust) -> bool {
        state::certificates(&self.0, "tls.crt").is_ok_and(|found| published.has_any_of(&found))
    }

    /// The Secret of a cluster with this CA instead of its present one.
    pub(crate) fn returned_to(&self, secret: CaSecret) -> CaSecret {
        with_ca_of(secret, &self.0)
    }

    /// The same on a person's order. The cluster stays the same, so it keeps its record and its allowed names.
    pub(crate) fn ordered_into(&self, present: &CaSecret) -> CaSecret {
        let mut secret = self.returned_to(present.clone());
        secret.metadata.annotations.remove(TENANT);
        for name in [TENANT, ALLOWED_NAMES] {
            if let Some(value) = present.metadata.annotations.get(name) {
                secret.metadata.annotations.insert(name.to_owned(), value.clone());
            }
        }
        secret
    }

    /// The command with which a person lets this CA sign again.
    pub(crate) fn restore_command(&self, owner: &CaOwner) -> String {
        format!("kubectl annotate secret {owner} -n {} {RESTORE}={}", self.0.metadata.namespace, self.name())
    }
}

/// Nothing of the CA stays in force, not even the names that it was allowed.
pub(crate) fn without_ca(mut secret: CaSecret) -> CaSecret {
    secret.data.clear();
    secret.metadata.annotations.retain(|name, _| name != RESTORE && !ANNOTATIONS_OF_CA.contains(&name.as_str()));
    secret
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
        "{MAX_FORMER_CAS} earlier CAs of {owner} are set aside, which is the maximum; delete those that no cluster \
         needs again, from this list: kubectl get secrets -n {} -l {}",
        copy.0.metadata.namespace,
        former_ca_selector(owner)
    );
    Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLimitExceeded, message))
}

fn with_ca_of(secret: CaSecret, source: &CaSecret) -> CaSecret {
    let mut secret = without_ca(secret);
    secret.data.clone_from(&source.data);
    let mut annotations = source.metadata.annotations.clone();
    annotations.retain(|name, _| ANNOTATIONS_OF_CA.contains(&name.as_str()));
    secret.metadata.annotations.extend(annotations);
    secret
}
