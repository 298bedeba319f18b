//! Whether the stored rights are in force. An agent knows only the settings that have reached its pod.

use crate::base::Reason;
use crate::base::reporting::pluralize;
use crate::cluster;
use crate::cluster::{Authorizer, Cluster};
use crate::health::Snapshot;

/// A line for the status; `None` for a cluster that neither has rights nor is losing its last ones.
pub(crate) fn rights_progress(stored: &Cluster, snapshots: &[&Snapshot]) -> Option<String> {
    let revision = stored.rights.revision();
    let reports =
        Vec::from_iter(snapshots.iter().filter_map(|one| Some((one.node.pod.as_str(), one.rights.as_ref()?))));
    let behind = Vec::from_iter(reports.iter().filter(|(_, rights)| rights.revision != revision).map(|(pod, _)| *pod));
    let count = stored.rights.entries.len();
    if count == 0 && behind.is_empty() {
        return None;
    }

    let present = Vec::from_iter(reports.iter().map(|(_, rights)| rights).filter(|rights| rights.revision == revision));
    let mut conditions = snapshots.iter().flat_map(|snapshot| &snapshot.conditions);
    let state = if stored.authorizer == Authorizer::None {
        "without effect, because the settings have authorizer: none".to_owned()
    } else if present.iter().any(|rights| rights.in_force) {
        let ineffective = cluster::ineffective_right(stored, &cluster::broker_lines(stored));
        ineffective.map_or("in force".to_owned(), |cause| format!("granted, but {cause}"))
    } else if let Some(pod) = behind.first() {
        format!("pending: {pod} has outdated settings, and gets the current settings within two minutes")
    } else if let Some(condition) = conditions.find(|condition| condition.reason == Reason::RightsNotInForce) {
        format!("not all applied: {}", condition.message)
    } else {
        "pending: the agent of the leader has not confirmed them".to_owned()
    };

    let mut lines = format!("clients.allow: {}, {state}\n", pluralize(count, "permission"));
    if let Some(entries) = present.iter().find_map(|rights| rights.taken_over.as_ref()) {
        lines += &format!(
            "clients.allow: kraftlet has taken over the manually created ACLs for {entries}, and a revert deletes \
             them; to manage them manually again, set keepAcls\n"
        );
    }
    Some(lines)
}
