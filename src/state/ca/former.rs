//! The labels of the Secrets with CAs that are set aside.

use crate::state::ca::owner::CaOwner;

/// The name of a CA's Secret can be too long for the value of one label.
pub(crate) const FORMER_NAMESPACE_LABEL: &str = "kraftlet.dev/former-namespace";
pub(crate) const FORMER_CLUSTER_LABEL: &str = "kraftlet.dev/former-cluster";

pub(crate) fn former_ca_selector(owner: &CaOwner) -> String {
    former_ca_labels(owner).map(|(name, value)| format!("{name}={value}")).join(",")
}

pub(crate) fn former_ca_labels(owner: &CaOwner) -> [(&'static str, &str); 2] {
    match owner {
        CaOwner::Cluster { namespace, cluster } => {
            [(FORMER_NAMESPACE_LABEL, namespace), (FORMER_CLUSTER_LABEL, cluster)]
        }
        CaOwner::Signer => [(FORMER_NAMESPACE_LABEL, ""), (FORMER_CLUSTER_LABEL, "")],
    }
}
