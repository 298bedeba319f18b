//! The properties of a pool as the webhook sees them, and which of two versions keeps fewer records.

use crate::cluster::broker_retention::retention_falls;
use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::server_properties::ServerProperties;

/// The lines of the user that can be seen outside a pod.
pub(crate) fn pool_properties(cluster: &Cluster, pool: &Pool, variables: &[PropertyLine]) -> ServerProperties {
    ServerProperties::of_roles([&cluster.properties.all_lines(), variables].concat(), pool.roles)
}

/// The keys of which a running pool keeps less by its lines alone.
pub(crate) fn shortened_in_any_pool(before: &Cluster, now: &Cluster) -> Vec<&'static str> {
    let mut keys = Vec::new();
    for pool in before.pools.iter().filter(|pool| pool.roles.is_broker()) {
        let [old, new] = [before, now].map(|cluster| pool_properties(cluster, pool, &[]));
        keys.extend(retention_falls(&old, &new).iter().map(|fall| fall.now.key));
    }
    keys
}
