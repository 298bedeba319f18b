//! Whether the stored rights are in force. An agent knows only its mount, which follows the ConfigMap with a delay.

use crate::base::reporting::pluralize;
use crate::cluster::{Authorizer, Cluster};
use crate::health::Snapshot;

/// A line for the status; `None` for a cluster that neither has rights nor is losing its last ones.
pub(crate) fn rights_progress(stored: &Cluster, snapshots: &[&Snapshot]) -> Option<String> {
    let revision = stored.rights.revision();
    let reports = Vec::from_iter(snapshots.iter().filter_map(|one| Some((one.node.pod.as_str(), one.rights?))));
    let behind = Vec::from_iter(reports.iter().filter(|(_, rights)| rights.revision != revision).map(|(pod, _)| *pod));
    let count = stored.rights.entries.len();
    if count == 0 && behind.is_empty() {
        return None;
    }
    let state = if stored.authorizer == Authorizer::None {
        "without effect, because the settings have authorizer: none".to_owned()
    } else if reports.iter().any(|(_, rights)| rights.revision == revision && rights.in_force) {
        "in force".to_owned()
    } else if let Some(pod) = behind.first() {
        format!("pending: {pod} has earlier settings, and gets the present ones within two minutes")
    } else {
        "pending: the agent of the leader has not confirmed them".to_owned()
    };
    Some(format!("clients.allow: {}, {state}\n", pluralize(count, "right")))
}
