//! Whether the stored topics and the mounted users are applied.

use crate::cluster::Cluster;
use crate::health::Snapshot;
use crate::pki::Fingerprint;

/// The names in [`Snapshot::declarations`].
pub(super) const TOPICS: &str = "topics";
pub(super) const USERS: &str = "scramUsersFolder";

/// Lines for the status; `None` for a cluster that declares nothing.
pub(crate) fn declarations_progress(stored: &Cluster, snapshots: &[&Snapshot]) -> Option<String> {
    let mut lines = String::new();
    if !stored.topics.entries.is_empty() {
        lines += &line(TOPICS, Some(stored.topics.revision), snapshots);
    }
    if stored.templates.scram_users_folder.is_some() {
        lines += &line(USERS, None, snapshots);
    }
    (!lines.is_empty()).then_some(lines)
}

/// The revision of the topics, if this agent has tried to create them.
pub(crate) fn handled_topics(snapshot: &Snapshot) -> Option<Fingerprint> {
    let report = snapshot.declarations.get(TOPICS)?;
    report.applied.and(report.revision)
}

/// Only the agents know the revision of the users.
fn line(subject: &str, revision: Option<Fingerprint>, snapshots: &[&Snapshot]) -> String {
    let reports = snapshots.iter().filter_map(|snapshot| snapshot.declarations.get(subject));
    let present = Vec::from_iter(reports.filter(|report| revision.is_none() || report.revision == revision));
    let counts = present.iter().find_map(|report| Some(format!("{} of {} applied", report.applied?, report.declared)));
    let obstacle = present.iter().find_map(|report| report.obstacle.as_ref());

    let state = match (counts, obstacle) {
        (Some(counts), None) => counts,
        (Some(counts), Some(first)) => format!("{counts}; doctor lists the rest. The first problem: {first}"),
        (None, Some(obstacle)) => format!("pending: {obstacle}"),
        (None, None) => "pending: no broker's agent has confirmed them; a change arrives within two minutes".to_owned(),
    };
    format!("{subject}: {state}\n")
}
