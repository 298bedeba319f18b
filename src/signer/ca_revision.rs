//! Recognizes the Secret of a CA from an old backup. It would trust a retired CA again, whose key may have leaked.
//!
//! The latest revision is kept wherever it may outlast the Secret: beside the published trust anchors, on the disk of each
//! node that has started since, and in `kraftlet-state` after `rotate-ca`. A forged one only stops its own cluster.

use std::fmt;

use crate::base::Reason;
use crate::pki::{Certificate, Fingerprint};
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::state::{CaOrigin, IssuingCa, REVISION, UNUSED_REVISION};

/// Written as `<format>.<number>.<anchors>.<cluster>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaRevision {
    pub(crate) number: u64,
    /// A digest of the trust anchors.
    anchors: String,
    /// A digest of the `clusterId`; empty if the CA is for any cluster with its names.
    cluster: String,
}

const FORMAT: &str = "1";

impl CaRevision {
    pub(crate) fn of(issuer: &IssuingCa) -> Self {
        let mut anchors = Vec::from_iter(issuer.anchors.iter().map(|anchor| anchor.fingerprint().to_string()));
        anchors.sort();

        let cluster = match issuer.tenant.split_once(' ') {
            Some((cluster_id, _)) if issuer.origin() == CaOrigin::OfOneCluster => digest(cluster_id),
            Some(_) | None => String::new(),
        };
        Self { number: issuer.revision, anchors: digest(&anchors.concat()), cluster }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let parts = Vec::from_iter(text.splitn(4, '.'));
        let [FORMAT, number, anchors, cluster] = parts[..] else { return None };
        Some(Self {
            number: number.parse().ok()?,
            anchors: format!("{anchors:.16}"),
            cluster: format!("{cluster:.16}"),
        })
    }

    pub(crate) fn is_of_cluster(&self, cluster_id: Option<&str>) -> bool {
        self.cluster == cluster_id.map(digest).unwrap_or_default()
    }

    pub(crate) fn has_anchors_of(&self, issuer: &IssuingCa) -> bool {
        self.anchors == Self::of(issuer).anchors
    }

    pub(crate) fn is_later_than(&self, issuer: &IssuingCa) -> bool {
        let stored = Self::of(issuer);
        let may_be_same_cluster =
            self.cluster.is_empty() || stored.cluster.is_empty() || self.cluster == stored.cluster;
        may_be_same_cluster && self.number > stored.number && self.anchors != stored.anchors
    }

    /// Refuses a CA that is older than this revision of the same cluster. `secret` is the signer's, in `namespace`.
    pub(crate) fn check(&self, issuer: &IssuingCa, namespace: &str, secret: &str) -> Result<(), SignerRefusal> {
        if !self.is_later_than(issuer) {
            return Ok(());
        }

        let subjects = Vec::from_iter(issuer.anchors.iter().map(Certificate::subject)).join(" and ");
        let confirmation = format!(
            "kubectl annotate secret {secret} -n {namespace} --overwrite {REVISION}={}",
            self.number.saturating_add(1)
        );
        let message = if issuer.revision == UNUSED_REVISION {
            format!(
                "the cluster has run with a different CA from the one in its Secret; restore the signer's copy \
                 (docs/how-to/back-up-and-restore.md#with-your-own-ca). Only without a backup, lock out the \
                 certificates of the earlier CA: `{confirmation}`"
            )
        } else {
            format!(
                "the cluster has used a newer CA than its Secret has; restore a newer backup \
                 (docs/how-to/back-up-and-restore.md#an-old-backup). To accept all certificates of {subjects} again, \
                 even leaked ones, and none from a newer CA: `{confirmation}`"
            )
        };
        Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLost, message))
    }
}

impl fmt::Display for CaRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{FORMAT}.{}.{}.{}", self.number, self.anchors, self.cluster)
    }
}

fn digest(text: &str) -> String {
    Fingerprint::of(text.as_bytes()).stored_prefix()
}
