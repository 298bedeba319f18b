//! What `init` refuses in valid settings, apart from the properties: a node's names, and the formatting of its empty disk.

use std::path::PathBuf;

use crate::cluster;
use crate::cluster::{Cluster, ClusterNode, TemplateError};

pub(crate) fn refusals(cluster: &Cluster, namespace: &str) -> Vec<String> {
    let nodes = cluster.nodes(Some(namespace));
    let mut refusals = Vec::from_iter(nodes.iter().find_map(|node| invalid_name(cluster, node)));
    refusals.extend(nodes.iter().find(|node| node.pool.roles.is_broker()).and_then(|node| nested_dir(cluster, node)));

    if cluster.is_formed() != Ok(true)
        && let Some(Err(error)) = cluster.cluster_id.as_ref().map(|id| id.check_for_new_cluster())
    {
        refusals.push(format!("{error}; if the cluster has run before, set `formed: true`"));
    }
    let version = cluster.kafka_version;
    if !version.is_known() && !cluster.has_chosen_metadata_version {
        let known = version.nearest_known();
        refusals.push(format!(
            "the disk layout of Kafka {version} is unknown, so an empty disk cannot be formatted; set \
             `metadataVersion: \"{known}\"`"
        ));
    }
    refusals
}

/// A name with the pod's IP address or its machine is known only in the pod.
fn invalid_name(cluster: &Cluster, node: &ClusterNode) -> Option<String> {
    let of_listeners = cluster.listeners_of(node).filter_map(|listener| cluster.address(node, listener).err());
    let issued = cluster.certificates_of(node).into_iter().filter(|certificate| !certificate.is_from_files());
    let of_certificates = issued.filter_map(|certificate| cluster::certificate_names(cluster, node, certificate).err());

    let error = of_listeners.chain(of_certificates).find(|error| !matches!(error, TemplateError::MissingValue(..)))?;
    Some(format!("{}: {error}", node.pod))
}

fn nested_dir(cluster: &Cluster, broker: &ClusterNode) -> Option<String> {
    let render = |template| cluster.render(template, broker).ok().map(PathBuf::from);
    let log_dirs = Vec::from_iter(cluster.templates.log_dirs.iter().filter_map(render));
    let metadata_dir = cluster.templates.metadata_log_dir.as_ref().and_then(render);

    log_dirs.iter().chain(&metadata_dir).find_map(|inner| {
        let outer = log_dirs.iter().find(|outer| inner != *outer && inner.starts_with(outer))?;
        Some(format!("log directory {} is inside log directory {}", inner.display(), outer.display()))
    })
}
