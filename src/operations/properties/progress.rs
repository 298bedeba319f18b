//! Whether the stored properties are in force on all nodes.

use crate::base::reporting::{BoundedText, pluralize};
use crate::cluster;
use crate::cluster::{Cluster, WantedProperties};
use crate::health::{PropertiesSnapshot, Snapshot};
use crate::kafka::MIN_INSYNC_REPLICAS;
use crate::operations::properties::note;
use crate::operations::properties::plan::PropertyPlan;

/// What an agent reports about its node. It has no `plan` while Kafka does not serve.
pub fn properties_snapshot(wanted: &WantedProperties, plan: Option<&PropertyPlan>) -> PropertiesSnapshot {
    PropertiesSnapshot {
        revision: wanted.revision,
        intents: note::intents(wanted),
        has_current_file: wanted.has_current_file() && plan.is_some_and(|plan| !plan.needs_cluster_value),
        in_force: plan.is_some_and(PropertyPlan::is_in_force),
        hidden_line: wanted.properties.hidden_lines().first().map(BoundedText::new),
        dead_line: wanted.dead_line.as_ref().map(BoundedText::new),
    }
}

/// A line for the status; `None` for a cluster that neither has such properties nor is losing its last ones.
pub(crate) fn properties_progress(stored: &Cluster, snapshots: &[&Snapshot]) -> Option<String> {
    let lines = live_lines(stored);
    let count = lines.len();
    let obstacle = snapshots.iter().find_map(|snapshot| obstacle(stored, snapshot, count));
    let obstacle = obstacle.or_else(|| unused_line(stored, &lines, snapshots));
    let reporting = Vec::from_iter(snapshots.iter().map(|snapshot| snapshot.node.node_id));
    let silent = stored.nodes(None).into_iter().find(|node| !reporting.contains(&node.node_id));

    let state = match (obstacle, silent) {
        (Some(obstacle), _) => obstacle,
        (None, _) if count == 0 => return None,
        (None, Some(node)) => format!("pending: {} has not reported its values", node.pod),
        (None, None) => "in force".to_owned(),
    };
    Some(format!("properties: {} that Kafka can change at runtime, {state}\n", pluralize(count, "value")))
}

/// The group and the key of each line that needs no restart.
fn live_lines(stored: &Cluster) -> Vec<(&'static str, &String)> {
    let live = Vec::from_iter(cluster::keys_without_restart(stored.kafka_version));
    let groups = stored.properties.by_name().into_iter();
    let lines = groups.flat_map(|(group, properties)| properties.keys().map(move |key| (group, key)));
    lines.filter(|(_, key)| live.contains(key)).collect()
}

/// Names a line that another one hides on some node, or that reaches no node that reads it.
fn unused_line(stored: &Cluster, lines: &[(&str, &String)], snapshots: &[&Snapshot]) -> Option<String> {
    for snapshot in snapshots {
        if let Some(hidden) = snapshot.properties.as_ref().and_then(|properties| properties.hidden_line.as_ref()) {
            return Some(format!("but on {}, {hidden}", snapshot.node.pod));
        }
    }

    let (group, key) = lines.iter().find(|(group, key)| {
        let mut readers = stored.pools.iter().filter(|pool| pool.roles.is_broker() || *key == MIN_INSYNC_REPLICAS);
        *group != "all" && readers.all(|pool| pool.roles.short_name() != *group)
    })?;
    Some(format!("but properties.{group}: {key} applies to no broker; move it to properties.all"))
}

fn obstacle(stored: &Cluster, snapshot: &Snapshot, count: usize) -> Option<String> {
    let pod = &snapshot.node.pod;

    // A line may have been removed.
    let changed = Vec::from_iter(snapshot.changed_keys.iter().flatten().map(|key| key.as_str()));
    let mut live = cluster::keys_without_restart(stored.kafka_version);
    if live.any(|key| changed.contains(&key.as_str())) {
        return Some(format!(
            "pending: {pod} cannot apply all of them; see its conditions, or run kubectl kraftlet restart --only-pending"
        ));
    }

    let Some(properties) = &snapshot.properties else {
        return (count > 0)
            .then(|| format!("not verified: the agent of {pod} refuses its settings, or has not read them yet"));
    };
    if properties.revision != cluster::live_revision(stored) {
        return Some(format!("pending: {pod} has outdated settings, and gets the current settings within two minutes"));
    }
    (count > 0 && !properties.in_force).then(|| format!("pending: {pod} does not use all of them; see its conditions"))
}
