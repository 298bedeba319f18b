//! The changes that need an approval, and the approvals that a change adds.

use std::collections::BTreeSet;

use crate::base::Reason;
use crate::cluster;
use crate::cluster::{Approval, Approvals, HeldChange, Pool, Retention, StoredRetention, UNKNOWN_VALUE};
use crate::inject::has_unseen_properties;
use crate::operations::diff::report::IrreversibleChange;
use crate::operations::diff::versions::{ClusterVersion, Versions};

/// A change with its description, and whether it deletes records.
type Described = (HeldChange, String, bool);

pub(super) fn irreversible_changes(versions: Versions<'_>) -> Vec<IrreversibleChange> {
    let Versions { before, after, time } = versions;
    let approvals = Approvals { entries: &after.cluster.approvals, now: time };
    let was_there = |id: &str| before.cluster.approvals.iter().any(|approval| approval.id() == id);

    let mut listed = Vec::new();
    let mut matched = BTreeSet::new();
    for (change, description, deletes_records) in needing_approval(versions) {
        // The real value of such a pool may be any other one.
        let pool = change.resource.strip_prefix("pool/");
        let is_real =
            pool.is_none_or(|pool| !has_unknown_retention(before, pool) && !has_unknown_retention(after, pool));
        let is_match = |approval: &&Approval| {
            let from = if is_real { change.from.clone() } else { approval.from.clone() };
            approvals.of(&HeldChange { from, ..change.clone() }, |_| false).contains(approval)
        };
        let matching =
            Vec::from_iter(approvals.entries.iter().filter(|one| one.resource == change.resource).filter(is_match));
        matched.extend(matching.iter().map(|approval| approval.id()));

        let approved = !matching.is_empty();
        let approval = (!approved && is_real).then(|| approvals.entry(&change, was_there));
        listed.push(IrreversibleChange { resource: change.resource, description, deletes_records, approved, approval });
    }

    // The change itself may be from an earlier commit.
    let added =
        approvals.entries.iter().filter(|one| !before.cluster.approvals.contains(one) && !matched.contains(&one.id()));
    for approval in added {
        let Approval { resource, from, to, .. } = approval.clone();
        let change = HeldChange { resource, from, to };
        if !approvals.of(&change, |_| false).is_empty() {
            let deletes_records = !change.resource.starts_with("acl/") && !change.to.contains_key("partitions");
            let effect = if deletes_records { ", which deletes records" } else { "" };
            let description = format!("a new approval permits the change of {}{effect}", change.describe());
            listed.push(IrreversibleChange {
                resource: change.resource,
                description,
                deletes_records,
                approved: true,
                approval: None,
            });
        }
    }
    listed
}

/// Whether a file, `envFrom` or `valueFrom` may give the brokers of this pool another retention than the manifests show.
pub(super) fn has_unknown_retention(version: &ClusterVersion, pool: &str) -> bool {
    let values = version.cluster.pool(pool).map_or_default(|pool| retention(version, pool));
    has_unseen_properties(version.template(pool), &version.cluster)
        || values.values().any(|value| value.contains(UNKNOWN_VALUE))
}

fn needing_approval(versions: Versions<'_>) -> Vec<Described> {
    let cut = |change: HeldChange| {
        let description = format!("the change of {} deletes records", change.describe());
        (change, description, true)
    };
    let pools = versions.after.cluster.pools.iter().filter(|pool| pool.roles.is_broker());
    let mut changes = Vec::from_iter(pools.filter_map(|pool| pool_change(versions, pool)).map(cut));

    for (change, problem) in cluster::held_topic_changes(versions.update()) {
        let description = problem.message.splitn(3, ": ").last().unwrap_or_default().to_owned();
        changes.push((change, description, problem.reason == Reason::RetentionDropped));
    }
    for (kind, pattern) in cluster::opened_resources(versions.update()) {
        let description = "without its last ACL, allow.everyone.if.no.acl.found opens it to every client";
        changes.push((HeldChange::of_last_acl(kind, pattern), description.to_owned(), false));
    }
    changes
}

/// A new pool starts with the longest retention of the others.
fn pool_change(Versions { before, after, .. }: Versions<'_>, pool: &Pool) -> Option<HeldChange> {
    let wanted = retention(after, pool);
    let former = before.cluster.pool(&pool.stateful_set).filter(|former| former.roles.is_broker());
    let mut stored = StoredRetention::new(former.map_or_else(|| wanted.clone(), |former| retention(before, former)));
    if former.is_none() {
        let others = before.cluster.pools.iter().filter(|other| other.roles.is_broker());
        for (key, value) in others.flat_map(|other| retention(before, other)) {
            stored.adopt(&key, &value);
        }
    }
    stored.held_change(&pool.stateful_set, &wanted)
}

fn retention(version: &ClusterVersion, pool: &Pool) -> Retention {
    cluster::broker_retention(&version.properties(pool))
}
