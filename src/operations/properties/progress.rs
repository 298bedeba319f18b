//! Whether the stored properties are in force on all nodes.

use crate::base::reporting::pluralize;
use crate::cluster;
use crate::cluster::{Cluster, ProcessRoles};
use crate::health::Snapshot;

/// A line for the status; `None` for a cluster that neither has such properties nor is losing its last ones.
pub(crate) fn properties_progress(stored: &Cluster, snapshots: &[&Snapshot]) -> Option<String> {
    let count = cluster::live_lines(stored).len();
    let obstacle = snapshots.iter().find_map(|snapshot| obstacle(stored, snapshot, count));
    let reporting = Vec::from_iter(snapshots.iter().map(|snapshot| snapshot.node.node_id));
    let silent = stored.nodes(None).into_iter().find(|node| !reporting.contains(&node.node_id));

    let state = match (obstacle, silent) {
        (Some(obstacle), _) => obstacle,
        (None, _) if count == 0 => return None,
        (None, Some(node)) => format!("pending: {} has not reported its values", node.pod),
        (None, None) => "in force".to_owned(),
    };
    Some(format!("properties: {} that Kafka changes while it runs, {state}\n", pluralize(count, "line")))
}

fn obstacle(stored: &Cluster, snapshot: &Snapshot, count: usize) -> Option<String> {
    let pod = &snapshot.node.pod;

    // The agent may be of 0.4.0, Kafka may have refused the value, or the node is a controller that cannot take it.
    let changed = Vec::from_iter(snapshot.changed_keys.iter().flatten().map(|key| key.as_str()));
    let mut live = cluster::keys_without_restart(stored.kafka_version, ProcessRoles::Broker);
    if live.any(|key| changed.contains(&key.as_str())) {
        return Some(format!(
            "pending: {pod} cannot apply all of them; see its conditions, or run kubectl kraftlet restart --only-pending"
        ));
    }

    let Some(properties) = &snapshot.properties else {
        return (count > 0).then(|| format!("not verified: the agent of {pod} is too old, or refuses its settings"));
    };
    if properties.revision != cluster::live_revision(stored) {
        return Some(format!("pending: {pod} has earlier settings, and gets the present ones within two minutes"));
    }
    let has_change = count > 0 || !properties.has_current_file;
    (has_change && !properties.in_force).then(|| format!("pending: {pod} does not use all of them; see its conditions"))
}
