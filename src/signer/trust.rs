//! The published trust anchors of a CA: in a ConfigMap beside each cluster, and in a ClusterTrustBundle if the API
//! server has them. They outlive the CA's Secret, and so show that nodes and clients depend on that CA.

use std::collections::BTreeMap;

use serde_json::json;

use crate::kubernetes::{SERVING_CA_CONFIG_MAP, TRUST_CONFIG_MAP};
use crate::pki::{Certificate, Fingerprint};
use crate::signer::ca_revision::CaRevision;
use crate::signer::policy::ClusterSigningPolicy;
use crate::state::{
    CaList, CaOrigin, CaOwner, CaSecret, IssuingCa, PublishedCaStatus, ca_revision_key, has_signers_subject,
};
use crate::{kubernetes, pki};

/// The trust anchors of one CA, as they were read back.
#[derive(Debug)]
pub(crate) struct PublishedTrust {
    /// The SHA-256 of the published text.
    digest: Fingerprint,
    /// Empty if the text cannot be parsed.
    anchors: Vec<Certificate>,
    pub revision: Option<CaRevision>,
    /// The namespace of the Secret that they are from.
    ca_namespace: Option<String>,
}

/// The longest name of a namespace, a DNS label.
const MAX_NAMESPACE_BYTES: usize = 63;

impl PublishedTrust {
    /// `None` if the text is blank. Any other text counts as published, also if it is damaged.
    pub(crate) fn from_pem(pem: &str) -> Option<Self> {
        if pem.trim().is_empty() {
            return None;
        }
        let anchors = pki::parse_public_pem(pem.as_bytes()).unwrap_or_default();
        Some(Self { digest: Fingerprint::of(pem.as_bytes()), anchors, revision: None, ca_namespace: None })
    }

    pub(crate) fn from_config_map(owner: &CaOwner, data: &BTreeMap<String, String>) -> Option<Self> {
        let pem = data.get(&anchors_key(owner))?;
        if is_from_other_namespace(owner, pem, data) {
            return None;
        }
        let published = Self::from_pem(pem)?;
        let ca_namespace = data.get(&namespace_key(owner)).filter(|name| name.len() <= MAX_NAMESPACE_BYTES).cloned();
        let revision = revision_key(owner).and_then(|key| CaRevision::parse(data.get(&key)?));
        Some(Self { ca_namespace, revision, ..published })
    }

    pub(crate) fn digest(&self) -> Fingerprint {
        self.digest
    }

    /// Whether a signer has published them from a Secret in this namespace.
    pub(crate) fn is_from(&self, ca_namespace: &str) -> bool {
        self.ca_namespace.as_deref() == Some(ca_namespace)
    }

    pub(crate) fn users_anchors(&self) -> Vec<Certificate> {
        self.anchors.iter().filter(|anchor| !has_signers_subject(anchor)).cloned().collect()
    }

    pub(crate) fn has_any_of(&self, anchors: &[Certificate]) -> bool {
        anchors.iter().any(|anchor| self.anchors.contains(anchor))
    }

    pub(crate) fn accepts(&self, issuer: &IssuingCa) -> bool {
        issuer.is_anchored_in(&self.anchors)
    }

    /// Whether these are CAs that the signer has created for the Secret's tenant, and the Secret now has another one.
    pub(crate) fn is_overwritten_in(&self, secret: &CaSecret) -> bool {
        let tenant = secret.cluster_ids().first().copied();
        self.anchors.iter().any(has_signers_subject)
            && self.revision.as_ref().is_some_and(|revision| revision.is_of_cluster(tenant))
            && !self.has_any_of(&secret.certificates(CaList::Signing).unwrap_or_default())
    }

    /// Whether to publish `anchors` instead would remove none.
    pub(crate) fn is_covered_by(&self, anchors: &[Certificate]) -> bool {
        !self.anchors.is_empty() && self.anchors.iter().all(|anchor| anchors.contains(anchor))
    }
}

/// Whether a restore has copied the ConfigMap. A CA that the signer creates has its owner in its name.
fn is_from_other_namespace(owner: &CaOwner, pem: &str, data: &BTreeMap<String, String>) -> bool {
    let CaOwner::Cluster { cluster, .. } = owner else { return false };
    let policy = data.get(&kubernetes::policy_key(cluster)).and_then(|text| serde_json::from_str(text).ok());
    let is_created = policy.is_some_and(|policy: ClusterSigningPolicy| policy.ca == CaOrigin::OfOneCluster);
    let anchors = pki::parse_public_pem(pem.as_bytes()).unwrap_or_default();
    is_created && !anchors.is_empty() && anchors.iter().all(|anchor| owner.differs_from_owner_of(anchor.subject()))
}

/// Namespace and name of the ConfigMap for a CA of this owner. `own` is the signer's namespace.
pub(crate) fn config_map_name<'a>(owner: &'a CaOwner, own: &'a str) -> (&'a str, &'static str) {
    match owner {
        CaOwner::Cluster { namespace, .. } => (namespace, TRUST_CONFIG_MAP),
        CaOwner::Signer => (own, SERVING_CA_CONFIG_MAP),
    }
}

pub(crate) fn config_map_data(
    owner: &CaOwner,
    ca_namespace: &str,
    anchors: &str,
    roots: &str,
    truststore: &str,
    policy: &ClusterSigningPolicy,
    status: &PublishedCaStatus,
) -> BTreeMap<String, String> {
    let mut data = BTreeMap::new();
    data.insert(anchors_key(owner), anchors.to_owned());
    data.insert(namespace_key(owner), ca_namespace.to_owned());
    if let CaOwner::Cluster { cluster, .. } = owner {
        data.insert(format!("{cluster}.truststore.pem"), truststore.to_owned());
        // Only a user's CA has roots. An empty value replaces those of an earlier one.
        if policy.ca == CaOrigin::Brought {
            data.insert(kubernetes::roots_key(cluster), roots.to_owned());
        }
        let mut policy = json!(policy);
        if let Some(fields) = policy.as_object_mut() {
            fields.insert(PublishedCaStatus::KEY.to_owned(), json!(status));
        }
        data.insert(kubernetes::policy_key(cluster), policy.to_string());
    }
    data
}

/// The roots come first, because `keytool -importcert` takes only the first certificate of a file.
pub(crate) fn truststore_text(cas: &[Certificate]) -> String {
    let (roots, others): (Vec<_>, Vec<_>) = cas.iter().partition(|ca| ca.is_self_issued());
    String::from_utf8_lossy(&[roots, others].map(pki::truststore_pem).concat()).into_owned()
}

fn anchors_key(owner: &CaOwner) -> String {
    match owner {
        CaOwner::Cluster { cluster, .. } => format!("{cluster}.crt"),
        CaOwner::Signer => "ca.crt".to_owned(),
    }
}

pub(crate) fn revision_key(owner: &CaOwner) -> Option<String> {
    match owner {
        CaOwner::Cluster { cluster, .. } => Some(ca_revision_key(cluster)),
        CaOwner::Signer => None,
    }
}

/// The key for the namespace of the CA's Secret, so that a CA is copied from a former namespace only once.
fn namespace_key(owner: &CaOwner) -> String {
    match owner {
        CaOwner::Cluster { cluster, .. } => format!("{cluster}.ca-namespace"),
        CaOwner::Signer => "ca-namespace".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::state::CaOrigin;

    #[test]
    fn trust_anchors_are_published_beside_the_pods() {
        let owner = CaOwner::Cluster { namespace: "prod".into(), cluster: "events".into() };
        let lifetime = Duration::from_secs(3600);
        let policy = ClusterSigningPolicy::new(lifetime, CaOrigin::OfOneCluster, ".example.com, a.test");
        let published = r#"{"maxLeafLifetimeSeconds":3600,"maxNames":64,"ca":"ofOneCluster","allowedNames":[".example.com","a.test"]}"#;
        let mut published: serde_json::Value = serde_json::from_str(published).unwrap();
        published["caStatus"] = json!({"leavesEndWithinDays": 366, "conditions": []});
        let status = PublishedCaStatus { leaves_end_within_days: Some(366), ..Default::default() };
        let want = json!({
            "events.crt": "x", "events.truststore.pem": "x",
            "events.ca-namespace": "cas", "events.policy.json": published.to_string(),
        });
        assert_eq!(config_map_name(&owner, "system"), ("prod", TRUST_CONFIG_MAP));
        assert_eq!(json!(config_map_data(&owner, "cas", "x", "", "x", &policy, &status)), want);
        let want = json!({"ca.crt": "x", "ca-namespace": "cas"});
        assert_eq!(config_map_name(&CaOwner::Signer, "system"), ("system", SERVING_CA_CONFIG_MAP));
        assert_eq!(json!(config_map_data(&CaOwner::Signer, "cas", "x", "", "x", &policy, &status)), want);
        let name = kubernetes::trust_bundle_name("kraftlet.dev/kafka-node", "prod", "events");
        assert_eq!(name, "kraftlet.dev:kafka-node:prod.events");
    }

    #[test]
    fn a_damaged_text_counts_as_published() {
        assert!(PublishedTrust::from_pem(" \n").is_none());
        let damaged = PublishedTrust::from_pem("-----BEGIN CERT").unwrap();
        assert!(!damaged.is_covered_by(&[]));
    }
}
