//! Changed lines that delete records while a pool's own variable is added, changed or removed.
//!
//! The agents apply a line at once. A variable counts only from the pod's restart on, and not beside a line with a smaller unit.

use crate::base::{Finding, Reason};
use crate::cluster::broker_retention::{Retention, retention_falls, retentions};
use crate::cluster::change::pool_lines::pool_properties;
use crate::cluster::change::update::{SettingsUpdate, VariableLines, needs_care};
use crate::cluster::live_properties::{LiveValue, live_keys};
use crate::cluster::pool::Pool;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::retention::{CLEANUP_POLICY, OFFSETS_RETENTION};
use crate::cluster::server_properties::ServerProperties;

pub(super) fn check(update: SettingsUpdate<'_>, pool: &Pool) -> Vec<Finding> {
    let Some(variables) = update.variables.get(&pool.stateful_set) else { return Vec::new() };
    let of_pods = variables.outdated.iter().chain([&variables.stored]);
    of_pods.flat_map(|running| check_pods(update, pool, variables, running)).collect()
}

/// Compares what the pods with the `running` variables keep at once with what they keep after the rollout.
fn check_pods(
    update: SettingsUpdate<'_>,
    pool: &Pool,
    variables: &VariableLines,
    running: &[PropertyLine],
) -> Vec<Finding> {
    let name = &pool.stateful_set;
    let before = pool_properties(update.before, pool, running);
    let at_once = pool_properties(update.now, pool, running);
    let after_rollout = pool_properties(update.now, pool, &variables.next);
    let wanted = ServerProperties::of_user(variables.next.clone());
    let shortened = shortened_keys(update, &before, &at_once);

    let mut findings = Vec::new();
    let stages = retentions(&at_once).into_iter().zip(retentions(&after_rollout)).zip(retentions(&wanted));
    for ((present, next), wanted) in stages {
        let key = present.key;
        // The policy decides which of the limits Kafka deletes by.
        let is_affected = shortened.iter().any(|other| *other == key || [*other, key].contains(&CLEANUP_POLICY));
        if !is_affected || key == OFFSETS_RETENTION {
            continue;
        }

        if may_keep_less(present, next) {
            let problem = match (present.line.filter(|line| running.contains(line)), next.line) {
                (Some(old), _) => format!("pods of {name} still have their former {}", old.origin),
                (None, Some(new)) => format!("pods of {name} may not have {} yet", new.origin),
                (None, None) => continue,
            };
            findings.push(refusal(&problem, "the change of the variable"));
        } else if let Some((hiding, variable)) = next.line.zip(wanted.line)
            && may_keep_less(next, wanted)
        {
            // A smaller unit is also the way to cut the retention of such a pool without a restart.
            let problem = format!("{} hides {} of {name}", hiding.key, variable.origin);
            if variables.stored.contains(variable) {
                findings.push(needs_care(&format!("properties: {problem}, so that pool loses records too")));
            } else {
                findings.push(refusal(&problem, &format!("a variable for {}", hiding.key)));
            }
        }
    }
    findings
}

/// A value that only the kubelet or a config provider has can be any.
fn may_keep_less(one: Retention<'_>, other: Retention<'_>) -> bool {
    let is_unknown =
        [one.line, other.line].into_iter().any(|line| matches!(LiveValue::of(line), LiveValue::Reference(_)));
    one.line != other.line && (is_unknown || one.keeps_less_than(other))
}

/// The keys of which running brokers will keep less.
fn shortened_keys(update: SettingsUpdate<'_>, before: &ServerProperties, now: &ServerProperties) -> Vec<&'static str> {
    let live = live_keys(update.now.kafka_version);
    let named = retention_falls(before, now).into_iter().filter(|fall| fall.is_named);
    named.map(|fall| fall.now.key).filter(|key| live.contains(key)).collect()
}

fn refusal(problem: &str, variable: &str) -> Finding {
    let message = format!(
        "properties: {problem}, so the new line would delete records of that pool. First apply only {variable}, wait for \
         the rollout, and then change the line"
    );
    Finding::refusal(Reason::RetentionDropped, message)
}
