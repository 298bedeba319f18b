//! The two rules about records, for a change of the settings and for the variables of a pool.

use crate::base::{Finding, Reason};
use crate::cluster::broker_retention::{FallOccasion, retention_falls};
use crate::cluster::change::pool_lines::pool_properties;
use crate::cluster::change::pool_retention;
use crate::cluster::change::update::{SettingsUpdate, needs_care};
use crate::cluster::dead_lines::{PodLines, added_dead_lines};
use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::retention::OFFSETS_RETENTION;
use crate::cluster::server_properties::ServerProperties;

pub(super) fn check(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for pool in update.now.pools.iter().filter(|pool| pool.roles.is_broker()) {
        if let Some(old_pool) = update.before.pool(&pool.stateful_set).filter(|old| old.roles.is_broker()) {
            let before = pool_properties(update.before, old_pool, update.variables_of(pool));
            let now = pool_properties(update.now, pool, update.variables_of(pool));
            findings.extend(shorter_retentions([&before, &now], update.now, pool));
            findings.extend(pool_retention::check(update, pool));
            if !update.variables.contains_key(&pool.stateful_set) {
                let leaving = update.before.pools.iter().filter(|other| update.now.pool(&other.stateful_set).is_none());
                let running = leaving.filter(|other| update.variables.contains_key(&other.stateful_set));
                findings.extend(check_new_pool(update, pool, running));
            }
        } else {
            findings.extend(check_new_pool(update, pool, update.before.pools.iter()));
        }
    }

    let next = PodLines::from_iter(update.variables.iter().map(|(name, lines)| (name.clone(), lines.next.clone())));
    let [before, now] = [update.before, update.now].map(|cluster| cluster.properties.all_lines());
    findings.extend(added_dead_lines([&before, &now], update.now, &next));
    for variables in update.variables.values() {
        findings.extend(added_dead_lines([&variables.stored, &variables.next], update.now, &next));
    }
    findings
}

/// A finding for each key of which the pool would keep less: a warning if a changed line names the value, and else a refusal.
pub(crate) fn shorter_retentions(
    [before, now]: [&ServerProperties; 2],
    cluster: &Cluster,
    pool: &Pool,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for fall in retention_falls(before, now) {
        if fall.is_named {
            let topics = if fall.now.key == OFFSETS_RETENTION {
                "the topic of committed offsets"
            } else {
                "all topics without their own value"
            };
            let [old, new] = [fall.before.quoted(), fall.now.quoted()];
            findings.push(needs_care(&format!("properties: {new} deletes records that {old} keeps, in {topics}")));
        } else {
            findings
                .push(Finding::refusal(Reason::RetentionDropped, fall.refusal(cluster, pool, FallOccasion::Change)));
        }
    }
    findings
}

/// Partitions move from the running pool `other` to a new one, so that must keep no less unless a line of its own says so.
pub(crate) fn new_pool_refusals(
    [running, new]: [&ServerProperties; 2],
    other: &Pool,
    cluster: &Cluster,
    pool: &Pool,
) -> Vec<Finding> {
    let falls = retention_falls(running, new).into_iter().filter(|fall| !fall.is_named);
    let messages = falls.map(|fall| fall.refusal(cluster, pool, FallOccasion::NewPool(&other.stateful_set)));
    messages.map(|message| Finding::refusal(Reason::RetentionDropped, message)).collect()
}

/// Without the chart, the variables of the pool are not known yet, and the review of its StatefulSet compares it. That
/// review cannot see a pool that leaves the settings now, nor that a line has had no reader.
fn check_new_pool<'a>(update: SettingsUpdate<'_>, pool: &Pool, others: impl Iterator<Item = &'a Pool>) -> Vec<Finding> {
    let variables = update.variables.get(&pool.stateful_set);
    let new = pool_properties(update.now, pool, variables.map_or(&[], |lines| &lines.next));

    let mut findings = Vec::new();
    for other in others.filter(|other| other.roles.is_broker()) {
        let mut running = pool_properties(update.before, other, update.variables_of(other));
        running.of_other_roles.retain(|line| !update.before.pools.iter().any(|one| line.is_for(one.roles)));
        let refusals = new_pool_refusals([&running, &new], other, update.now, pool);

        if variables.is_some() {
            findings.extend(refusals);
        } else if update.now.pool(&other.stateful_set).is_none_or(|kept| !kept.roles.is_broker()) {
            let advice =
                format!(". With a variable, keep {} in the settings until the new pool exists", other.stateful_set);
            findings.extend(refusals.into_iter().map(|one| Finding { message: one.message + &advice, ..one }));
        } else {
            let later = new_pool_refusals([&running.with_other_roles(Vec::new()), &new], other, update.now, pool);
            findings.extend(refusals.into_iter().filter(|refusal| !later.contains(refusal)));
        }
    }
    findings
}
