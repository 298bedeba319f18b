//! Pairs the clusters of two files, and puts the report together.

use std::time::SystemTime;

use crate::base::Reason;
use crate::manifest::InjectionRefusal;
use crate::operations::diff::held_changes::{has_unknown_retention, irreversible_changes};
use crate::operations::diff::permissions::changed_permissions;
use crate::operations::diff::pools::{changed_pools, changed_properties, changed_settings};
use crate::operations::diff::report::{ClusterDiff, DiffReport, TopicAction};
use crate::operations::diff::review::review;
use crate::operations::diff::topics::changed_topics;
use crate::operations::diff::versions::{ManifestFile, Versions};

/// Fails if a file has no valid settings, or if the files have different numbers of clusters.
pub fn compare(
    before: ManifestFile<'_>,
    after: ManifestFile<'_>,
    time: SystemTime,
) -> Result<DiffReport, InjectionRefusal> {
    let (old, new) = (before.clusters()?, after.clusters()?);
    // The review refuses another name for a single cluster.
    if !old.keys().eq(new.keys()) && (old.len(), new.len()) != (1, 1) {
        let message =
            format!("{} and {} do not have the same clusters: compare one cluster at a time", before.name, after.name);
        return Err(InjectionRefusal::new(Reason::SettingsMissing, message));
    }
    let pairs = old.values().zip(new.values());
    Ok(DiffReport::new(pairs.map(|(before, after)| compare_cluster(Versions { before, after, time })).collect()))
}

fn compare_cluster(versions: Versions<'_>) -> ClusterDiff {
    let Versions { before, after, .. } = versions;
    let (refusals, warnings) = review(versions);
    let (permissions, locked_out) = changed_permissions(&before.cluster, &after.cluster);
    let properties = changed_properties(versions);
    let settings = changed_settings(versions);
    let is_outdated = |pool: &String| {
        settings.iter().any(|(_, kind)| kind.needs_restart())
            || properties.iter().any(|property| !property.live && property.pools.contains(pool))
    };

    let mut diff = ClusterDiff {
        name: after.cluster.name.clone(),
        namespace: after.namespace.clone(),
        refusals,
        irreversible: irreversible_changes(versions),
        locked_out,
        topics: changed_topics(&before.cluster, &after.cluster),
        permissions,
        pools: changed_pools(versions, is_outdated),
        other_settings: settings.iter().map(|(key, _)| *key).collect(),
        properties,
        warnings,
        unknown: Vec::new(),
    };
    diff.unknown = unknown(&diff, versions);
    diff
}

/// Only what matters for this change.
fn unknown(diff: &ClusterDiff, Versions { before, after, .. }: Versions<'_>) -> Vec<String> {
    let has_unseen_values = after.cluster.pools.iter().any(|pool| has_unknown_retention(after, &pool.stateful_set));
    let has_approved = diff.irreversible.iter().any(|change| change.approved);
    let has_former_approval =
        after.cluster.approvals.iter().any(|approval| before.cluster.approvals.contains(approval));
    let notes = [
        (
            diff.topics.iter().any(|topic| topic.change == TopicAction::Created),
            "Whether a newly declared topic exists already. If it does, a shorter retention or `compact` waits for an approval",
        ),
        (
            has_unseen_values && !(diff.properties.is_empty() && diff.topics.is_empty() && diff.pools.is_empty()),
            "The properties in files, in `envFrom` and in `valueFrom`, which take precedence over the settings",
        ),
        (has_approved && has_former_approval, "Whether an earlier approval was used already. It works only once"),
        (!diff.locked_out.is_empty(), "Whether these principals have further ACLs that were made by hand"),
        (
            diff.pools.iter().any(|pool| pool.replicas_after < pool.replicas_before),
            "How long the drain takes. The webhook refuses to remove a pod until its drain has ended",
        ),
    ];
    notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()).collect()
}
