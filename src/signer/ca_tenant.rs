//! Which cluster a CA was made for.
//!
//! The Secret of a CA has the names of a namespace and a cluster, and outlives both. Whoever gets these names next must
//! not get that CA: the former tenant may have certificates of it that are super users.
//!
//! | `clusterId` | uid of the namespace | it is | the CA |
//! |---|---|---|---|
//! | the same | any | the same cluster, perhaps restored from a backup | stays |
//! | another | the same | a new cluster of the same tenant | stays |
//! | another | another | another tenant | is replaced |

use std::fmt;

use crate::pki::CertificateAuthority;
use crate::signer::ca_secret;
use crate::signer::ca_secret::{IssuingCa, LEAVES_UNTIL, NEXT_TRUSTED_SINCE, OLD_UNTIL, ROTATE, TENANT};
use crate::signer::objects::CaSecret;
use crate::signer::policy::{ALLOWED_NAMES, CaOrigin};

#[derive(Debug)]
pub(crate) struct CaTenant<'a> {
    pub cluster_id: &'a str,
    /// `None` if the namespace cannot be read.
    pub namespace_uid: Option<&'a str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TenantStep {
    Keep,
    Record,
    ReplaceCa,
    /// It is another cluster, and it is unknown whether its namespace is another one too.
    Refuse,
}

impl CaTenant<'_> {
    /// A CA that a user has provided is for whoever has the names.
    pub(crate) fn next_step(&self, issuer: &IssuingCa) -> TenantStep {
        if issuer.origin() == CaOrigin::Brought {
            return TenantStep::Keep;
        }
        let recorded = issuer.tenant.split_once(' ');
        let is_other_cluster = recorded.is_some_and(|(cluster_id, _)| cluster_id != self.cluster_id);
        let is_same_namespace = recorded.map(|(_, uid)| uid) == self.namespace_uid;
        match (self.namespace_uid, is_other_cluster, is_same_namespace) {
            (None, true, _) => TenantStep::Refuse,
            (None, false, _) | (Some(_), false, true) => TenantStep::Keep,
            (Some(_), true, false) => TenantStep::ReplaceCa,
            (Some(_), true, true) | (Some(_), false, false) => TenantStep::Record,
        }
    }

    pub(crate) fn recorded_in(&self, mut secret: CaSecret) -> CaSecret {
        secret.metadata.annotations.insert(TENANT.to_owned(), self.to_string());
        secret
    }
}

impl fmt::Display for CaTenant<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.cluster_id, self.namespace_uid.unwrap_or_default())
    }
}

/// Nothing of the former tenant stays in force, not even the names that it was allowed. Its CA is kept for a restore.
pub(crate) fn with_ca_of_new_tenant(secret: CaSecret, ca: &CertificateAuthority) -> CaSecret {
    let former =
        ["crt", "key"].map(|kind| (format!("former.{kind}"), secret.data.get(&format!("tls.{kind}")).cloned()));
    let mut secret = ca_secret::with_first_ca(secret, ca);
    secret.data.extend(former.into_iter().filter_map(|(key, value)| Some((key, value?))));
    for annotation in [ALLOWED_NAMES, LEAVES_UNTIL, NEXT_TRUSTED_SINCE, OLD_UNTIL, ROTATE] {
        secret.metadata.annotations.remove(annotation);
    }
    secret
}
