//! The stage of a rotation in the Secret of a CA, and the annotations by which a person ends a stage early.

use std::time::SystemTime;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::pki::Certificate;
use crate::state::{CaSecret, IssuingCa, NEXT_TRUSTED_SINCE, OLD_UNTIL, ROTATE};

/// The CAs of one cluster.
#[derive(Debug, Clone)]
pub(crate) struct CaGenerations {
    pub signing: Certificate,
    pub next: Option<Certificate>,
    pub old: Vec<Certificate>,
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
    /// `None` for a user's own CA, which the signer does not replace.
    pub(crate) fn of(issuer: &IssuingCa) -> Option<Self> {
        let state = issuer.replacement_state?;
        let mut anchors = issuer.anchors.iter().cloned();
        let signing = anchors.next()?;
        let next = state.next.and_then(|_| anchors.next());
        let is_preparing_next = state.next.map_or(state.is_requested, |next| next.trusted_since.is_none());
        let long_ago = LONG_AGO.parse::<Timestamp>().ok().map(SystemTime::from);
        let is_ordered = [state.next.and_then(|next| next.trusted_since), state.old_until].contains(&long_ago);
        Some(Self { signing, next, old: anchors.collect(), has_pending_step: is_preparing_next || is_ordered })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Certificate> {
        std::iter::once(&self.signing).chain(&self.next).chain(&self.old)
    }

    /// Whether this is the subject of a CA that the signer has created for the same cluster. Those differ in their last
    /// word.
    pub(crate) fn is_sibling(&self, subject: &str) -> bool {
        let stem = |subject: &str| subject.rsplit_once(' ').map(|(stem, _)| stem.to_owned());
        stem(subject).is_some_and(|found| Some(found) == stem(self.signing.subject()))
    }
}

impl CaRotationOrder {
    /// With the version, the patch cannot end another stage than the one that was observed.
    pub(crate) fn patch(self, observed: &CaSecret) -> Value {
        let annotations = match self {
            Self::CreateNext => json!({ROTATE: "now"}),
            Self::SignWithNext => json!({NEXT_TRUSTED_SINCE: LONG_AGO}),
            Self::RemoveOld => json!({OLD_UNTIL: LONG_AGO}),
        };
        json!({"metadata": {"resourceVersion": observed.resource_version(), "annotations": annotations}})
    }
}
