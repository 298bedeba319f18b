//! A name that the signer's operator allows for one cluster. Unlike an annotation of the CA's Secret, it can be set
//! before that cluster exists.

use std::str::FromStr;

use crate::state::CaOwner;

/// A value of `--allowed-name`.
#[derive(Debug, Clone)]
pub(crate) struct AllowedName {
    owner: CaOwner,
    name: String,
}

impl AllowedName {
    /// `None` if the name is allowed for another cluster.
    pub(crate) fn for_owner(&self, owner: &CaOwner) -> Option<String> {
        (self.owner == *owner).then(|| self.name.clone())
    }
}

impl FromStr for AllowedName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (owner, name) = text.split_once('=').unwrap_or_default();
        let (namespace, cluster) = owner.split_once('.').unwrap_or_default();
        if [namespace, cluster, name].contains(&"") {
            return Err("expected NAMESPACE.CLUSTER=NAME");
        }
        if name.contains(['*', ',', ' ']) {
            return Err("expected one name, or .DOMAIN for all names below it");
        }
        let owner = CaOwner::Cluster { namespace: namespace.to_owned(), cluster: cluster.to_owned() };
        Ok(Self { owner, name: name.to_owned() })
    }
}
