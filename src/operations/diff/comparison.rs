//! Pairs the clusters of two files, and puts the report together.

use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::base::Reason;
use crate::manifest::InjectionRefusal;
use crate::operations::diff::held_changes::{has_unknown_retention, irreversible_changes};
use crate::operations::diff::permissions::changed_permissions;
use crate::operations::diff::pools::{changed_pools, changed_properties, changed_settings};
use crate::operations::diff::report::{ClusterDiff, DiffReport, TopicAction};
use crate::operations::diff::review::review;
use crate::operations::diff::topics::changed_topics;
use crate::operations::diff::versions::{ClusterVersion, ManifestFile, Versions};

/// Fails if a file has no valid settings, or if a cluster or a StatefulSet is missing.
pub fn compare(
    before: ManifestFile<'_>,
    after: ManifestFile<'_>,
    time: SystemTime,
) -> Result<DiffReport, InjectionRefusal> {
    let (old, new) = (before.clusters()?, after.clusters()?);
    let missing = |what: String| {
        InjectionRefusal::new(Reason::SettingsMissing, format!("{what} is only in one of the two files"))
    };
    // The review refuses another name for a single cluster.
    let is_renamed =
        old.len() == 1 && old.keys().map(|(namespace, _)| namespace).eq(new.keys().map(|(namespace, _)| namespace));
    let mut unpaired = old.keys().chain(new.keys()).filter(|key| !old.contains_key(key) || !new.contains_key(key));
    if !is_renamed && let Some((namespace, name)) = unpaired.next() {
        return Err(missing(format!("the cluster {name} in the namespace {namespace:?}")));
    }

    let mut clusters = Vec::new();
    for (before, after) in old.values().zip(new.values()) {
        let mut kept = before.stateful_sets.keys().filter(|name| after.cluster.pool(name).is_some());
        if let Some(name) = kept.find(|name| !after.stateful_sets.contains_key(*name)) {
            return Err(missing(format!("a StatefulSet {name} with kraftlet's annotations for these settings")));
        }
        clusters.push(compare_cluster(Versions { before, after, time }));
    }
    Ok(DiffReport::new(clusters))
}

fn compare_cluster(versions: Versions<'_>) -> ClusterDiff {
    let Versions { before, after, .. } = versions;
    let (refusals, warnings) = review(versions);
    let (permissions, locked_out) = changed_permissions(versions);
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
        other_settings: settings.into_iter().map(|(value, _)| value).collect(),
        properties,
        warnings,
        unknown: Vec::new(),
    };
    diff.unknown = unknown(&diff, versions);
    diff
}

/// Only what matters for this change.
fn unknown(diff: &ClusterDiff, Versions { before, after, .. }: Versions<'_>) -> Vec<String> {
    let has_unseen_values =
        [before, after].iter().any(|one| one.stateful_sets.keys().any(|pool| has_unknown_retention(one, pool)));
    let has_approved = diff.irreversible.iter().any(|change| change.approved);
    let has_former_approval =
        after.cluster.approvals.iter().any(|approval| before.cluster.approvals.contains(approval));
    let notes = [
        (
            diff.topics.iter().any(|topic| topic.change == TopicAction::Created),
            "Whether a newly declared topic already exists. If it does, a shorter retention or `compact` needs an \
             approval",
        ),
        (
            has_unseen_values && !(diff.properties.is_empty() && diff.topics.is_empty() && diff.pools.is_empty()),
            "The properties in files, in `envFrom` and in `valueFrom`, which take precedence over the settings",
        ),
        (
            has_approved && has_former_approval,
            "Whether an earlier approval has already been used. An approval works only once",
        ),
        (!diff.locked_out.is_empty(), "Whether these principals have other ACLs that were created manually"),
        (
            diff.pools.iter().any(|pool| pool.replicas_after < pool.replicas_before)
                && before.cluster.nodes(None) != after.cluster.nodes(None),
            "How long the drain takes. The webhook refuses to remove a pod until its drain has finished",
        ),
    ];

    // The chart's revision is in the metadata of many objects.
    let content = |version: &ClusterVersion, key: &str| {
        version.others.get(key).map(|object| ["spec", "data", "stringData"].map(|part| object.get(part).cloned()))
    };
    let keys = BTreeSet::from_iter(before.others.keys().chain(after.others.keys()).map(String::as_str));
    let changed = Vec::from_iter(keys.into_iter().filter(|key| content(before, key) != content(after, key)));
    let objects = (!changed.is_empty())
        .then(|| format!("How the changes to these objects affect clients: {}", changed.join(", ")));
    notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()).chain(objects).collect()
}
