//! Which cluster a CA was made for.
//!
//! The Secret of a CA has the names of a namespace and a cluster, and outlives both. The next cluster with these names must
//! not get that CA: the former tenant may have certificates of it that are super users. The first row that fits applies:
//!
//! | the cluster has | it is | it gets |
//! |---|---|---|
//! | an id for which the CA has signed | the same cluster, perhaps restored | the CA |
//! | an id for which a [`FormerCa`] has signed | an earlier cluster that has returned | that CA |
//! | the trust anchors of a [`FormerCa`] without a tenant | the same, restored with `kraftlet-trust` | that CA |
//! | the uid of the CA's namespace | a new cluster of the same tenant | the CA |
//! | none of these | another tenant | a new CA |
//!
//! The last two rows apply only to a [`CaRequester::NewNode`]. The others wait, because their CA may not be restored yet.

use std::fmt;

use crate::base::Reason;
use crate::signer::former_ca::FormerCa;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::PublishedTrust;
use crate::state::{CaOrigin, CaSecret, IssuingCa};

#[derive(Debug)]
pub(crate) struct CaTenant<'a> {
    pub cluster_id: &'a str,
    /// `None` if the namespace cannot be read.
    pub namespace_uid: Option<&'a str>,
    pub requester: CaRequester,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaRequester {
    /// A node that knows of no CA of its cluster.
    NewNode,
    /// A node of a cluster that has run with a CA.
    ReturningNode,
    Application,
}

/// A tenant can change its id at will. If an older one returns in another namespace, a person restores its CA.
const MAX_EARLIER_IDS: usize = 32;

impl CaTenant<'_> {
    /// Whether the CA signs for this tenant without a change of its Secret. A CA that a user has provided is for any
    /// cluster with the names.
    pub(crate) fn is_admitted(&self, issuer: &IssuingCa) -> bool {
        if issuer.origin() == CaOrigin::Brought {
            return true;
        }
        match self.namespace_uid {
            Some(_) => issuer.tenant == self.to_string(),
            None => issuer.tenant.split_once(' ').is_none_or(|(cluster_id, _)| cluster_id == self.cluster_id),
        }
    }

    /// A CA without a tenant is new, was ordered, or was stored without one. It is for the first cluster that asks.
    pub(crate) fn owns(&self, secret: &CaSecret) -> bool {
        let known = secret.cluster_ids();
        known.is_empty() || known.contains(&self.cluster_id)
    }

    /// The CA that was set aside for this cluster. `former` has the latest first, and `published` is in its namespace.
    pub(crate) fn find_own<'a>(
        &self,
        former: &'a [FormerCa],
        published: Option<&PublishedTrust>,
    ) -> Option<&'a FormerCa> {
        if let Some(own) = former.iter().find(|ca| ca.cluster_ids().contains(&self.cluster_id)) {
            return Some(own);
        }
        let published = published?;
        former.iter().find(|ca| ca.cluster_ids().is_empty() && ca.is_in(published))
    }

    /// Refuses unless this request may give the cluster a CA that has not signed for it. A returning node gets `loss`.
    pub(crate) fn check_may_begin(&self, loss: SignerRefusal) -> Result<(), SignerRefusal> {
        match self.requester {
            CaRequester::NewNode => Ok(()),
            CaRequester::ReturningNode => Err(loss),
            CaRequester::Application => {
                let message = "no node of the cluster has a certificate from the signer yet";
                Err(SignerRefusal::new(RefusalKind::Unavailable, Reason::CaSecretMissing, message))
            }
        }
    }

    pub(crate) fn recorded_in(&self, mut secret: CaSecret) -> CaSecret {
        let mut earlier = secret.cluster_ids();
        earlier.retain(|cluster_id| *cluster_id != self.cluster_id);
        earlier.truncate(MAX_EARLIER_IDS);
        let earlier = earlier.join("\n");
        secret.set_tenant(&self.to_string(), &earlier);
        secret
    }
}

impl fmt::Display for CaTenant<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.cluster_id, self.namespace_uid.unwrap_or_default())
    }
}
