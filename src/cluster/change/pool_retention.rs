//! Changed lines that delete records while a pool's own variable is added, changed or removed.
//!
//! The agents apply a line at once. A variable counts only from the pod's restart on, and not beside a line with a smaller unit.

use crate::base::{Finding, Reason};
use crate::cluster::change::pool_lines::{is_shortened, pool_properties};
use crate::cluster::change::update::{SettingsUpdate, VariableLines, needs_care};
use crate::cluster::live_properties::{LiveValue, live_keys};
use crate::cluster::pool::Pool;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::retention::{CLEANUP_POLICY, OFFSETS_RETENTION, RETENTION_DEFAULTS};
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
    for (key, default) in RETENTION_DEFAULTS.into_iter().filter(|(key, _)| *key != OFFSETS_RETENTION) {
        // The policy decides which of the limits Kafka deletes by.
        if !shortened.iter().any(|other| *other == key || [*other, key].contains(&CLEANUP_POLICY)) {
            continue;
        }

        let [present, next] = [&at_once, &after_rollout].map(|properties| properties.line_in_use(key));
        if may_keep_less(key, default, &at_once, &after_rollout) {
            let problem = match (present.filter(|line| running.contains(line)), next) {
                (Some(old), _) => format!("pods of {name} still have their former {}", old.origin),
                (None, Some(new)) => format!("pods of {name} may not have {} yet", new.origin),
                (None, None) => continue,
            };
            findings.push(refusal(&problem, "the change of the variable"));
        } else if let Some((hiding, variable)) = next.zip(wanted.line_in_use(key))
            && may_keep_less(key, default, &after_rollout, &wanted)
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
fn may_keep_less(key: &str, default: &str, one: &ServerProperties, other: &ServerProperties) -> bool {
    let [line, other_line] = [one, other].map(|properties| properties.line_in_use(key));
    let is_unknown = [line, other_line].into_iter().any(|line| matches!(LiveValue::of(line), LiveValue::Reference(_)));
    line != other_line && (is_unknown || is_shortened(key, default, other, one))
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
