//! The stage of a rotation in the Secret of a CA, and the annotations by which a person ends a stage early.

use serde_json::Value;

use crate::base::parse_time;
use crate::certificates::AnchorFingerprints;
use crate::pki::{Certificate, is_anchored};
use crate::state::{CaList, CaOwner, CaSecret, CaTime, IssuingCa, old_anchors, retired_cas};

/// The trust anchors of one cluster, by their roles.
#[derive(Debug, Clone)]
pub(crate) struct CaGenerations {
    pub signing: Certificate,
    pub next: Option<Certificate>,
    pub old: Vec<Certificate>,
    /// With those that a user's `ca.crt` adds.
    pub all: Vec<Certificate>,
    /// Those that a user's Secret has had before.
    pub retired: AnchorFingerprints,
    owner: CaOwner,
    /// Whether the signer has not carried out an order yet, or has not recorded that it has published the next CA.
    pub has_pending_step: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CaRotationOrder {
    CreateNext,
    SignWithNext,
    RemoveOld,
}

/// The signer's waiting times are over if they have begun then.
const LONG_AGO: &str = "2000-01-01T00:00:00Z";

impl CaGenerations {
    /// `None` for a Secret without stages, and for one whose anchors do not cover its CA.
    pub(crate) fn of(owner: &CaOwner, secret: &CaSecret, issuer: &IssuingCa) -> Option<Self> {
        let state = issuer.replacement_state?;
        let old = old_anchors(secret).ok()?;
        let anchor_of = |list| {
            let chain = secret.certificates(list).ok()?;
            let (ca, above) = chain.split_first()?;
            // The next CA can have the key of the current one.
            if state.next.is_some() && issuer.anchors.contains(ca) && secret.is_key_kept() {
                return Some(ca.clone());
            }
            let mut kept = issuer.anchors.iter().filter(|anchor| !old.contains(anchor));
            kept.rfind(|anchor| is_anchored(ca, above, std::slice::from_ref(anchor))).cloned()
        };
        let signing = anchor_of(CaList::Signing)?;
        let next = state.next.and_then(|_| anchor_of(CaList::Next));

        let is_preparing_next = state.next.map_or(state.is_requested, |next| next.trusted_since.is_none());
        let long_ago = parse_time(LONG_AGO);
        let is_ordered = [state.next.and_then(|next| next.trusted_since), state.old_until].contains(&long_ago);
        Some(Self {
            signing,
            next,
            old,
            all: issuer.anchors.clone(),
            retired: retired_cas(secret),
            owner: owner.clone(),
            has_pending_step: is_preparing_next || is_ordered,
        })
    }

    /// Whether this is the subject of a CA that the signer has created for the same cluster.
    pub(crate) fn is_sibling(&self, subject: &str) -> bool {
        let suffix = subject.rsplit(' ').next().unwrap_or_default();
        subject == format!("CN={}", self.owner.common_name(suffix))
    }
}

impl CaRotationOrder {
    /// With the version, the patch cannot end another stage than the one that was observed.
    pub(crate) fn patch(self, observed: &CaSecret, locks_out: bool) -> Value {
        match self {
            Self::CreateNext => observed.rotation_patch(locks_out),
            Self::SignWithNext => observed.time_patch(CaTime::NextTrustedSince, LONG_AGO),
            Self::RemoveOld => observed.time_patch(CaTime::OldUntil, LONG_AGO),
        }
    }
}
