//! The permissions that each principal gains or loses.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{ClientPolicy, ClientRight, Cluster, RightKind};
use crate::operations::diff::report::PermissionDiff;

type Permissions = BTreeMap<String, BTreeSet<String>>;

/// Also returns the principals that lose their last permission.
pub(super) fn changed_permissions(before: &Cluster, after: &Cluster) -> (Vec<PermissionDiff>, Vec<String>) {
    let old = permissions(before);
    let mut new = permissions(after);
    // The agents leave these ACLs in Kafka.
    for (right, _) in before.rights.entries.iter().filter(|(_, entry)| entry.keeps_acls) {
        new.entry(right.principal.clone()).or_default().extend(describe(right));
    }

    let none = BTreeSet::new();
    let diff = |principal: &String| {
        let [old, new] = [&old, &new].map(|all| all.get(principal).unwrap_or(&none));
        (old != new).then(|| PermissionDiff {
            principal: principal.clone(),
            gains: new.difference(old).cloned().collect(),
            loses: old.difference(new).cloned().collect(),
        })
    };
    let changed = BTreeSet::from_iter(old.keys().chain(new.keys())).into_iter().filter_map(diff).collect();
    (changed, old.keys().filter(|principal| !new.contains_key(*principal)).cloned().collect())
}

fn permissions(cluster: &Cluster) -> Permissions {
    let mut all = Permissions::new();
    let mut add = |principal: String, permission: String| drop(all.entry(principal).or_default().replace(permission));
    for right in cluster.rights.entries.keys() {
        describe(right).for_each(|permission| add(right.principal.clone(), permission));
    }
    for principal in &cluster.super_users {
        add(principal.clone(), "do everything, as a super user".to_owned());
    }
    for account in cluster.clients.iter().flat_map(ClientPolicy::service_accounts) {
        add(format!("ServiceAccount:{account}"), "get a certificate".to_owned());
    }
    all
}

fn describe(right: &ClientRight) -> impl Iterator<Item = String> {
    let actions: &[&str] = match right.kind {
        RightKind::Produce => &["create topic", "produce to"],
        RightKind::Write => &["produce to"],
        RightKind::Consume => &["consume from"],
        RightKind::Group => &["join group"],
        RightKind::DeleteGroup => &["delete group"],
        RightKind::TransactionalId => &["use transactional id"],
        RightKind::Manage => &["create topic", "change and delete topic"],
        RightKind::Observe => &["observe"],
    };
    actions.iter().map(|action| format!("{action} {}", right.pattern))
}
