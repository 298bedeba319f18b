//! Reads what the signer has published in the namespace of a cluster.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use crate::kubernetes::TRUST_CONFIG_MAP;
use crate::program::CommandError;
use crate::session::cluster_session::{ClusterSession, CommandAccess};

/// The trust anchors and policies that the signer has published in the namespace; empty before its first certificate.
pub(crate) async fn published_data(session: &ClusterSession) -> Result<BTreeMap<String, String>, CommandError> {
    let name = TRUST_CONFIG_MAP;
    match session.config_map(name).await.map(|found| found.data) {
        Err(error) if error.is_not_found() => Ok(BTreeMap::new()),
        Err(error) => Err(CommandAccess::Change.api_failure(&format!("cannot read ConfigMap {name}"), &error)),
        Ok(data) => Ok(data),
    }
}
