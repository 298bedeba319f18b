//! Changed lines that delete records which a pool's own variable is meant to keep.
//!
//! The agents apply a line at once. A variable counts only from the pod's restart on, and not beside a line with a smaller unit.

use crate::base::{Finding, Reason};
use crate::cluster::change::pool_lines::{is_shortened, pool_properties};
use crate::cluster::change::update::{SettingsUpdate, VariableLines, needs_care};
use crate::cluster::live_properties::{LiveValue, live_keys};
use crate::cluster::pool::Pool;
use crate::cluster::retention::{CLEANUP_POLICY, RETENTION_DEFAULTS};
use crate::cluster::server_properties::ServerProperties;

pub(super) fn check(update: SettingsUpdate<'_>, pool: &Pool) -> Vec<Finding> {
    let name = &pool.stateful_set;
    let Some(VariableLines { stored, announced, is_rolling_out }) = update.variables.get(name) else {
        return Vec::new();
    };

    let in_all_pods = if *is_rolling_out { &[][..] } else { stored };
    let before = pool_properties(update.before, pool, in_all_pods);
    let at_once = pool_properties(update.now, pool, in_all_pods);
    let shortened = shortened_keys(update, &before, &at_once);

    let variables = [stored.as_slice(), announced].concat();
    let after_rollout = pool_properties(update.now, pool, &variables);
    let wanted = ServerProperties::of_user(variables);

    let mut findings = Vec::new();
    for (key, default) in RETENTION_DEFAULTS {
        let Some(variable) = wanted.line_in_use(key) else { continue };

        // Another policy makes Kafka delete by limits that it has ignored so far.
        let is_affected = shortened.contains(&key) || shortened.contains(&CLEANUP_POLICY);
        let is_unknown = LiveValue::of(Some(variable)).named().is_none();
        let may_keep_more = is_unknown || is_shortened(key, default, &wanted, &at_once);
        if !is_affected || !may_keep_more || at_once.line_in_use(key) == Some(variable) {
            continue;
        }

        let origin = &variable.origin;
        let Some(hiding) = after_rollout.line_in_use(key).filter(|line| *line != variable) else {
            findings.push(refusal(&format!("pods of {name} may not have {origin} yet"), "the variable"));
            continue;
        };

        // A smaller unit is also the way to cut the retention of such a pool without a restart.
        let problem = format!("{} hides {origin} of {name}", hiding.key);
        if announced.contains(variable) {
            findings.push(refusal(&problem, &format!("a variable for {}", hiding.key)));
        } else {
            findings.push(needs_care(&format!("properties: {problem}, so that pool loses records too")));
        }
    }
    findings
}

/// The keys of which running brokers will keep less.
fn shortened_keys(update: SettingsUpdate<'_>, before: &ServerProperties, now: &ServerProperties) -> Vec<&'static str> {
    let live = live_keys(update.now.kafka_version);
    let applied =
        RETENTION_DEFAULTS.into_iter().filter(|(key, _)| live.contains(key) && now.uses_new_line(key, before));
    applied.filter(|(key, default)| is_shortened(key, default, before, now)).map(|(key, _)| key).collect()
}

fn refusal(problem: &str, variable: &str) -> Finding {
    let message = format!(
        "properties: {problem}, so the new line would delete records of that pool. First apply only {variable}, wait for \
         the rollout, and then change the line"
    );
    Finding::refusal(Reason::RetentionDropped, message)
}
