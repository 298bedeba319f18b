//! What a CA is for, and the names that follow from that.

use std::fmt;

use crate::pki::{Certificate, Fingerprint, MAX_COMMON_NAME};

/// What a CA is for. Printed as the name of its Secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum CaOwner {
    /// A Kafka cluster, identified by its namespace and the name in its settings. Not by its ConfigMap: kustomize
    /// gives ConfigMaps a new name after each change, and a cluster with a new name would get a new CA.
    Cluster {
        /// A DNS label, so it has no dots.
        namespace: String,
        cluster: String,
    },
    /// The signer's own serving certificate.
    Signer,
}

/// The namespace of the Secrets in `manifests/install`.
pub(crate) const CA_NAMESPACE: &str = "kraftlet-ca";

/// The Secret of the signer's own CA. It is not the name of a cluster's Secret, because those have a dot.
const SERVING_CA_SECRET: &str = "kraftlet-serving";

const CREATED_SUBJECT: &str = "CN=kraftlet CA ";

/// Whether it has the subject of a CA that a signer creates.
pub(crate) fn has_signers_subject(ca: &Certificate) -> bool {
    ca.subject().starts_with(CREATED_SUBJECT)
}

impl CaOwner {
    pub fn from_secret_name(name: &str) -> Option<Self> {
        if name == SERVING_CA_SECRET {
            return Some(Self::Signer);
        }
        let (namespace, cluster) = name.split_once('.')?;
        Some(Self::Cluster { namespace: namespace.to_owned(), cluster: cluster.to_owned() })
    }

    /// The signer's Secret, if the one with the owner's name is a user's. It has no dot, so that no release takes it for
    /// the CA of another cluster.
    pub fn copy_name(&self) -> String {
        let name = self.to_string();
        let digest = Fingerprint::of(name.as_bytes()).stored_prefix();
        format!("copy-of-{:.128}-{digest}", name.replace('.', "-"))
    }

    /// The common name of a new CA. `random_suffix` distinguishes it from the previous one: TLS libraries find the
    /// issuer by its name first, and would reject a leaf of one CA as wrongly signed by the other.
    pub fn common_name(&self, random_suffix: &str) -> String {
        let fixed = "kraftlet CA  ".len() + random_suffix.len();
        let owner: String = self.to_string().chars().take(MAX_COMMON_NAME.saturating_sub(fixed)).collect();
        format!("kraftlet CA {owner} {random_suffix}")
    }

    /// Whether this is the subject of a CA with the [`Self::common_name`] of another owner.
    pub(crate) fn differs_from_owner_of(&self, subject: &str) -> bool {
        let parts = subject.strip_prefix(CREATED_SUBJECT).and_then(|rest| rest.split_once(' '));
        parts.is_some_and(|(_, suffix)| subject != format!("CN={}", self.common_name(suffix)))
    }
}

impl fmt::Display for CaOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster { namespace, cluster } => write!(f, "{namespace}.{cluster}"),
            Self::Signer => f.write_str(SERVING_CA_SECRET),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secrets_name_determines_its_owner() {
        let cluster = CaOwner::Cluster { namespace: "prod".into(), cluster: "events.eu".into() };
        assert_eq!(cluster.to_string(), "prod.events.eu");
        assert_eq!(CaOwner::from_secret_name("prod.events.eu"), Some(cluster));
        assert_eq!(CaOwner::from_secret_name("kraftlet-serving"), Some(CaOwner::Signer));
        assert_eq!(CaOwner::from_secret_name("other"), None);
        let long = CaOwner::Cluster { namespace: "n".repeat(63), cluster: "c".repeat(253) };
        let name = long.common_name("01234567");
        assert_eq!(name.len(), MAX_COMMON_NAME);
        assert!(name.ends_with(" 01234567"));
    }
}
