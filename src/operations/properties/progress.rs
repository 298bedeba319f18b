//! Whether the stored properties are in force on all nodes.

use crate::base::reporting::pluralize;
use crate::cluster;
use crate::cluster::Cluster;
use crate::health::Snapshot;

/// A line for the status; `None` for a cluster that neither has such properties nor is losing its last ones.
pub(crate) fn properties_progress(stored: &Cluster, snapshots: &[&Snapshot]) -> Option<String> {
    let count = cluster::live_lines(stored).len();
    let obstacle = snapshots.iter().find_map(|snapshot| obstacle(stored, snapshot, count));
    let has_report = |pod: &_| snapshots.iter().any(|snapshot| snapshot.node.node_id == *pod);
    let silent = stored.nodes(None).into_iter().find(|node| !has_report(&node.node_id));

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
    let Some(properties) = &snapshot.properties else {
        let changed = Vec::from_iter(snapshot.changed_keys.iter().flatten().map(|key| key.as_str()));
        let mut live = cluster::keys_without_restart(stored.kafka_version, snapshot.node.roles);
        return match live.find(|key| changed.contains(&key.as_str())) {
            Some(key) => Some(format!(
                "pending: the agent of {pod} is too old to apply {key}; run kubectl kraftlet restart --only-pending"
            )),
            None => {
                (count > 0).then(|| format!("not verified: the agent of {pod} is too old, or refuses its settings"))
            }
        };
    };

    if properties.revision != cluster::live_revision(stored) {
        return Some(format!("pending: {pod} has earlier settings, and gets the present ones within two minutes"));
    }
    let has_change = count > 0 || !properties.has_current_file;
    (has_change && !properties.in_force).then(|| format!("pending: {pod} does not use all of them; see its conditions"))
}
