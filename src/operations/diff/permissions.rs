//! The permissions that each principal gains or loses.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{Authorizer, ClientPolicy, ClientRight, RightKind, is_open_without_acls};
use crate::operations::diff::report::PermissionDiff;
use crate::operations::diff::versions::{ClusterVersion, Versions};

/// An action, and the name or the pattern that it is for.
type Permission = (String, String);

/// By principal, or by a description of further clients.
#[derive(Default)]
struct Permissions(BTreeMap<String, BTreeSet<Permission>>);

const SUPER_USER: &str = "act as a super user";

/// Also returns the principals that lose their last permission.
pub(super) fn changed_permissions(Versions { before, after, .. }: Versions<'_>) -> (Vec<PermissionDiff>, Vec<String>) {
    let old = Permissions::of(before);
    let mut new = Permissions::of(after);
    // The agents leave these ACLs in Kafka, and nobody needs an ACL without an authorizer.
    let needs_no_acls = after.cluster.authorizer == Authorizer::None;
    for (right, _) in before.cluster.rights.entries.iter().filter(|(_, entry)| entry.keeps_acls || needs_no_acls) {
        new.add_right(right);
    }

    let diff = |principal: &String| {
        let (gains, loses) = (new.beyond(&old, principal), old.beyond(&new, principal));
        (!gains.is_empty() || !loses.is_empty()).then(|| PermissionDiff { principal: principal.clone(), gains, loses })
    };
    let changed = BTreeSet::from_iter(old.0.keys().chain(new.0.keys())).into_iter().filter_map(diff).collect();
    (changed, old.0.keys().filter(|principal| !new.0.contains_key(*principal)).cloned().collect())
}

impl Permissions {
    fn of(version: &ClusterVersion) -> Self {
        let cluster = &version.cluster;
        let mut all = Self::default();
        cluster.rights.entries.keys().for_each(|right| all.add_right(right));
        cluster.super_users.iter().for_each(|principal| all.add(principal, SUPER_USER, ""));

        for (namespace, account, name) in cluster.clients.iter().flat_map(ClientPolicy::service_accounts) {
            let action = format!(
                "get a certificate{} with service account",
                name.map_or_default(|name| format!(" for CN={name}"))
            );
            all.add(&format!("pods in namespace {namespace}"), &action, account);
        }
        for listener in cluster.listeners.iter().filter(|listener| listener.is_for_clients()) {
            let action = format!("connect with {} to port", listener.security_protocol);
            all.add(&format!("clients of listener {}", listener.name), &action, &listener.port.to_string());
        }

        let is_open = |pool| is_open_without_acls(cluster, &version.properties(pool).lines);
        if cluster.authorizer == Authorizer::None {
            all.add("clients without an ACL", SUPER_USER, "");
        } else if cluster.pools.iter().any(is_open) {
            all.add("clients without an ACL", "use the resources that have no ACL", "");
        }
        all
    }

    fn add(&mut self, principal: &str, action: &str, pattern: &str) {
        self.0.entry(principal.to_owned()).or_default().insert((action.to_owned(), pattern.to_owned()));
    }

    fn add_right(&mut self, right: &ClientRight) {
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
        actions.iter().for_each(|action| self.add(&right.principal, action, &right.pattern));
    }

    /// The permissions of a principal that nothing in `other` includes.
    fn beyond(&self, other: &Self, principal: &str) -> Vec<String> {
        let has = |action: &str, pattern: String| {
            other.0.get(principal).is_some_and(|all| all.contains(&(action.to_owned(), pattern)))
        };
        let is_included = |(action, pattern): &&Permission| {
            let mut prefixes = (0..=pattern.len()).filter_map(|end| pattern.get(..end));
            has(action, pattern.clone())
                || has(SUPER_USER, String::new())
                || prefixes.any(|prefix| has(action, format!("{prefix}*")))
        };
        let own = self.0.get(principal).into_iter().flatten().filter(|permission| !is_included(permission));
        own.map(|(action, pattern)| format!("{action} {pattern}").trim_end().to_owned()).collect()
    }
}
