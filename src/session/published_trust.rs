//! Reads what the signer has published in the namespace of a cluster.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use crate::kubernetes::TRUST_CONFIG_MAP;
use crate::program::CommandError;
use crate::session::cluster_session::{ClusterSession, CommandAccess};
use crate::state::{CA_NAMESPACE, CaOwner};

/// The trust anchors and policies that the signer has published in the namespace; empty before its first certificate.
pub(crate) async fn published_data(session: &ClusterSession) -> Result<BTreeMap<String, String>, CommandError> {
    let name = TRUST_CONFIG_MAP;
    match session.config_map(name).await.map(|found| found.data) {
        Err(error) if error.is_not_found() => Ok(BTreeMap::new()),
        Err(error) => Err(CommandAccess::Change.api_failure(&format!("cannot read ConfigMap {name}"), &error)),
        Ok(data) => Ok(data),
    }
}

/// The namespace and the name of the Secret with the cluster's CA.
pub(crate) async fn ca_place(session: &ClusterSession) -> Result<(String, CaOwner), CommandError> {
    let published = published_data(session).await?.remove(&format!("{}.ca-namespace", session.cluster));
    let owner = CaOwner::Cluster { namespace: session.api.namespace().to_owned(), cluster: session.cluster.clone() };
    Ok((published.unwrap_or_else(|| CA_NAMESPACE.to_owned()), owner))
}
