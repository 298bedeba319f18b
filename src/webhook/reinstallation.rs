//! Warns of a cluster that is installed again after its PVCs were deleted. Its record remains, so no node would start.
//!
//! This file does I/O.

use crate::cluster::{Cluster, Pool};
use crate::inject::AdmissionRequest;
use crate::kubernetes::{ApiClient, object_name};
use crate::state;
use crate::webhook::pool_reader::has_claim;

/// No warning if the PVCs cannot be listed, because `doctor` follows.
pub(crate) async fn warnings(api: &ApiClient, request: &AdmissionRequest, cluster: &Cluster) -> Vec<String> {
    let AdmissionRequest { object, old_object, namespace, .. } = request;
    let has_controllers = cluster.pool(object_name(object)).is_some_and(|pool| pool.roles.is_controller());
    let is_installed_again = old_object.is_null() && cluster.is_formed() == Ok(true);
    if !is_installed_again || !has_controllers || object.pointer("/spec/volumeClaimTemplates/0").is_none() {
        return Vec::new();
    }

    // A PVC has the name of its template, and then that of its pod.
    let suffixes = Vec::from_iter(cluster.pools.iter().flat_map(Pool::pods).map(|pod| format!("-{pod}")));
    let is_of_cluster = |claim: &str| suffixes.iter().any(|suffix| claim.ends_with(suffix));
    if has_claim(api, namespace, is_of_cluster).await.unwrap_or(true) {
        return Vec::new();
    }
    let name = &cluster.name;
    let unmarked = if cluster.has_own_id { " without `formed: true`" } else { "" };
    vec![
        format!(
            "cluster {name} has formed before, but has no PVC, so no node will start; if its records are needed, restore its volumes"
        ),
        format!("otherwise {}{unmarked}", state::steps_to_start_anew(Some(namespace), name)),
    ]
}
