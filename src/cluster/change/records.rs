//! What a change of the properties or of a pool's variables does to records.
//!
//! A shorter retention is only a warning here. The agents see the real values, and hold it back.

use crate::base::{Finding, Reason};
use crate::cluster::broker_retention::{StoredRetention, broker_retention};
use crate::cluster::change::update::SettingsUpdate;
use crate::cluster::dead_lines::{PodLines, SeenVariables, added_dead_lines};
use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::property_check::property_warning;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::retention::Retention;
use crate::cluster::server_properties::ServerProperties;

pub(super) fn check(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (old_pool, pool) in update.kept_pools().filter(|(old, new)| old.roles.is_broker() && new.roles.is_broker()) {
        let before = pool_retention(update.before, old_pool, update.variables_of(pool));
        let now = pool_retention(update.now, pool, update.variables_of(pool));
        findings.extend(shorter_retention(pool, before, &now));
    }

    // The chart may change the variables together with the settings, which it applies first.
    let no_variables = PodLines::new();
    let lasting = if update.is_of_chart { &no_variables } else { update.variables };
    let seen = SeenVariables { stored: update.variables, lasting };
    let before = update.before.properties.all_lines();
    findings.extend(added_dead_lines(&before, &update.now.properties.all_lines(), update.now, seen));
    findings
}

/// The properties of the user that can be seen outside a pod.
pub(crate) fn pool_properties(cluster: &Cluster, pool: &Pool, variables: &[PropertyLine]) -> ServerProperties {
    ServerProperties::of_roles([&cluster.properties.all_lines(), variables].concat(), pool.roles)
}

pub(crate) fn pool_retention(cluster: &Cluster, pool: &Pool, variables: &[PropertyLine]) -> Retention {
    broker_retention(&pool_properties(cluster, pool, variables))
}

/// The warning has no approval, because a file or `envFrom` may give the brokers other values.
pub(crate) fn shorter_retention(pool: &Pool, before: Retention, now: &Retention) -> Option<Finding> {
    let change = StoredRetention::new(before).held_change(&pool.stateful_set, now)?;
    let message = format!(
        "pool {}: the change of {} deletes records. The brokers apply it only with an approval, which `kubectl kraftlet \
         status` prints",
        pool.stateful_set,
        change.describe()
    );
    Some(property_warning(Reason::RetentionDropped, &message))
}
