//! Changes that give or take the access of clients which the settings do not name.

use std::collections::BTreeSet;

use crate::base::reporting::pluralize;
use crate::base::{Finding, Reason};
use crate::cluster::access_rules::{
    ALLOW_EVERYONE_KEY, describe_anonymous, is_open_without_acls, listeners_of_anonymous_super_users,
};
use crate::cluster::change::records::pool_properties;
use crate::cluster::change::update::{SettingsUpdate, needs_care, without_effect};
use crate::cluster::client_rights::{RightEntry, RightKind};
use crate::cluster::denied_clients::needs_acls;
use crate::cluster::model::Cluster;
use crate::cluster::settings::Authorizer;

/// A type of resources, and a pattern for their names.
type Resources<'a> = (&'static str, &'a str);

pub(super) fn other_clients(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let checks = [closed, opened, anonymous_super_users, kept_acls, last_acls];
    checks.into_iter().filter_map(|check| check(update)).collect()
}

/// A forgotten file of values looks like an intended withdrawal, so this is only a warning.
fn last_acls(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Option<Finding> {
    if !needs_acls(now) {
        return None;
    }

    let remaining =
        BTreeSet::from_iter(now.rights.entries.keys().map(|right| &right.principal).chain(&now.super_users));
    let granted = before.rights.entries.iter().filter(|(_, entry)| !entry.keeps_acls);
    let granted = BTreeSet::from_iter(granted.map(|(right, _)| &right.principal));
    let first = granted.difference(&remaining).next()?;
    Some(needs_care(&format!(
        "clients.allow: this withdraws the last ACL of {}, which Kafka then denies unless ACLs were created manually; \
         the first is {first}",
        pluralize(granted.difference(&remaining).count(), "principal")
    )))
}

fn kept_acls(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Option<Finding> {
    let mut rights = before.rights.entries.iter();
    let (right, _) = rights.find(|(right, entry)| entry.keeps_acls && !now.rights.entries.contains_key(right))?;
    Some(without_effect(&format!(
        "clients.allow: because of keepAcls, {} keeps its ACLs for {:?}; to withdraw them, delete them with kafka acls --remove",
        right.principal, right.pattern
    )))
}

fn closed(update: SettingsUpdate<'_>) -> Option<Finding> {
    let SettingsUpdate { before, now, .. } = update;
    let was_open = is_open(update, before);
    let is_open = is_open(update, now);
    if was_open && !is_open && now.authorizer != Authorizer::None {
        let message = format!(
            "properties: turning off {ALLOW_EVERYONE_KEY} locks out all clients without an ACL. Check that each \
             client has an entry in clients.allow or an ACL"
        );
        return Some(Finding::refusal(Reason::OtherClientsAffected, message));
    }
    if !is_open || !(was_open || before.authorizer == Authorizer::None) {
        return None;
    }

    let [old, new] = [before, now].map(|cluster| resources_with_acls(cluster, |_| true));
    let (kind, pattern) = *uncovered(&new, &old).first()?;
    let message = format!(
        "clients.allow: with {ALLOW_EVERYONE_KEY}, the first ACL for the {kind} {pattern:?} locks out all clients \
         without an ACL. Check that each of its clients has an entry or an ACL"
    );
    Some(Finding::refusal(Reason::OtherClientsAffected, message))
}

/// The resources that lose their last ACL while Kafka admits everybody to such a resource.
pub(crate) fn opened_resources(update: SettingsUpdate<'_>) -> Vec<Resources<'_>> {
    let SettingsUpdate { before, now, .. } = update;
    if !is_open(update, now) {
        return Vec::new();
    }

    let mut remaining = resources_with_acls(now, |_| true);
    remaining.extend(resources_with_acls(before, |entry| entry.keeps_acls));
    uncovered(&resources_with_acls(before, |_| true), &remaining)
}

fn opened(update: SettingsUpdate<'_>) -> Option<Finding> {
    let (kind, pattern) = *opened_resources(update).first()?;
    let message = format!(
        "clients.allow: with {ALLOW_EVERYONE_KEY}, removing its last ACL opens the {kind} {pattern:?} to everyone. It \
         stays closed until you add the approval that `kubectl kraftlet status` prints"
    );
    Some(Finding::warning(Reason::ResourceOpenedToAll, message))
}

/// Whether a pool of brokers admits everybody to resources without ACLs, by the settings or by a variable.
fn is_open(update: SettingsUpdate<'_>, cluster: &Cluster) -> bool {
    let mut pools = cluster.pools.iter().filter(|pool| pool.roles.is_broker());
    pools.any(|pool| is_open_without_acls(cluster, &pool_properties(cluster, pool, update.variables_of(pool)).lines))
}

fn anonymous_super_users(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Option<Finding> {
    makes_anonymous_a_super_user(before, now)
}

/// The refusal of that. Without an authorizer, every client could do everything before.
pub(crate) fn makes_anonymous_a_super_user(before: &Cluster, now: &Cluster) -> Option<Finding> {
    let known = Vec::from_iter(listeners_of_anonymous_super_users(before).map(|listener| &listener.name));
    let listener = listeners_of_anonymous_super_users(now).find(|listener| !known.contains(&&listener.name))?;
    (before.authorizer != Authorizer::None)
        .then(|| Finding::refusal(Reason::OtherClientsAffected, describe_anonymous(listener)))
}

fn resources_with_acls(cluster: &Cluster, counts: fn(&RightEntry) -> bool) -> BTreeSet<Resources<'_>> {
    let mut resources = BTreeSet::new();
    if cluster.authorizer == Authorizer::None {
        return resources;
    }
    for (right, _) in cluster.rights.entries.iter().filter(|(_, entry)| counts(entry)) {
        let kinds: &[&str] = match right.kind {
            RightKind::Produce | RightKind::Write | RightKind::Consume | RightKind::Manage => &["topic"],
            RightKind::Group | RightKind::DeleteGroup => &["group"],
            RightKind::TransactionalId => &["transactionalId"],
            RightKind::Observe => &["topic", "group", "cluster"],
        };
        // An approval must name the cluster as its ACL does.
        let name = |kind| if kind == "cluster" { "kafka-cluster" } else { right.pattern.as_str() };
        resources.extend(kinds.iter().map(|kind| (*kind, name(*kind))));
    }
    resources
}

fn uncovered<'a>(resources: &BTreeSet<Resources<'a>>, others: &BTreeSet<Resources<'a>>) -> Vec<Resources<'a>> {
    let prefixes =
        BTreeSet::from_iter(others.iter().filter_map(|(kind, pattern)| Some((*kind, pattern.strip_suffix('*')?))));
    let is_uncovered = |(kind, pattern): &Resources<'_>| {
        let mut starts = (0..=pattern.len()).filter_map(|end| pattern.get(..end));
        !starts.any(|start| prefixes.contains(&(*kind, start)))
    };
    resources.difference(others).copied().filter(is_uncovered).collect()
}
