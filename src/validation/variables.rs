//! The variables of Kafka's container before and after a commit, and those that `init` certainly refuses.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::base::Reason;
use crate::cluster;
use crate::cluster::{AUTHORIZER_KEY, Cluster, ImageProfile, Pool, PoolVariables, VariableLines};
use crate::inject::{lines_of_env, variable_lines};
use crate::kafka::config_key;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, RETENTION_VALUES_ANNOTATION, RETENTION_VARIABLES_ANNOTATION, REVISION_ANNOTATION, annotation,
    annotation_lists, object_name, text,
};
use crate::manifest::{InjectionRefusal, KafkaContainer};

/// More than Kafka has keys for records.
const MAX_ANNOUNCED_VARIABLES: usize = 32;

/// Refuses a pod template that gains an invalid variable. Nothing overrides a variable, and the running agents do not see
/// it, so they would let a pod stop that cannot start again. One that the old template has too does not block a repair.
pub(crate) fn check_update(old: &Value, new: &Value, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    let (Ok(old), Ok(new)) = (KafkaContainer::find(old), KafkaContainer::find(new)) else { return Ok(()) };
    if old.list("env") == new.list("env") {
        return Ok(());
    }
    let former = cluster::literal_environment(old.list("env"));
    let mut changed = cluster::literal_environment(new.list("env"));
    changed.retain(|variable, value| former.get(variable) != Some(value));
    let mut lines = cluster::properties_from_variables(&changed, new.profile(), cluster).unwrap_or_default();
    lines.retain(|line| config_key(cluster.kafka_version, &line.key).is_some());
    let mut problems = Vec::new();
    // A newer release may accept what the known ones reject.
    if cluster.kafka_version.is_known() {
        problems = cluster::rejected_properties(&lines, cluster.kafka_version, false);
    }
    for line in lines.iter().filter(|line| line.key == AUTHORIZER_KEY) {
        let conflict = cluster::authorizer_conflict(cluster.authorizer, line.value.trim());
        problems.extend(conflict.map(|message| format!("{AUTHORIZER_KEY} ({}): {message}", line.origin)));
    }
    if problems.is_empty() {
        return Ok(());
    }
    let message = format!("container {}: init would refuse the next pod: {}", new.name, problems.join("; "));
    Err(InjectionRefusal::new(Reason::PropertiesInvalid, message))
}

/// Refuses a change of the variables with which a listener for OAuth would reject all tokens, or keep the pod from starting.
pub(crate) fn check_tokens(
    templates: [&Value; 2],
    cluster: &Cluster,
    pool: &Pool,
    namespace: &str,
) -> Result<(), InjectionRefusal> {
    let [before, now] = templates.map(|template| variable_lines(template, cluster));
    if before == now || is_newly_accepted(Reason::PropertiesInvalid, templates) {
        return Ok(());
    }

    let [known, defects] = [before, now].map(|lines| cluster::pool_token_defects(cluster, pool, namespace, lines));
    let Some(defect) = defects.iter().find(|defect| !known.contains(defect)) else { return Ok(()) };
    let message = format!(
        "{defect}. If a file or envFrom has it, give the pod template the annotation {ACCEPT_ANNOTATION}: PropertiesInvalid"
    );
    Err(InjectionRefusal::new(Reason::PropertiesInvalid, message))
}

/// An annotation that was left behind must not admit the next loss of records.
pub(crate) fn is_newly_accepted(reason: Reason, old_and_new: [&Value; 2]) -> bool {
    old_and_new.map(|object| annotation_lists(object, ACCEPT_ANNOTATION, reason.name())) == [false, true]
}

/// The variables of a stored StatefulSet, and those that the new ConfigMap announces for it.
pub(crate) fn pool_variables(set: &Value, config_map: &Value, cluster: &Cluster) -> VariableLines {
    let template = set.pointer("/spec/template").unwrap_or(&Value::Null);
    let kafka = KafkaContainer::find(template).ok();
    let next = kafka.as_ref().map(|kafka| {
        let env = next_env(kafka.list("env"), config_map, object_name(set));
        lines_of_env(&env, kafka.profile(), cluster)
    });

    let count = |path| set.pointer(path).and_then(Value::as_u64).unwrap_or(0);
    VariableLines {
        stored: variable_lines(template, cluster),
        next: next.unwrap_or_default(),
        // An outdated pod may have no variable at all. The caller adds those of the pods that it finds.
        outdated: if is_rolling_out(set) { vec![Vec::new()] } else { Vec::new() },
        profile: kafka.map(|kafka| kafka.profile()),
        has_pods: count("/status/replicas") > 0,
        is_available: count("/status/availableReplicas") > 0,
    }
}

/// The variables for records that the chart gives these pools. `like` is another pool, whose image they are taken to have.
pub(crate) fn announced_pools<'a>(
    pools: impl Iterator<Item = &'a Pool>,
    like: Option<&VariableLines>,
    config_map: &Value,
    cluster: &Cluster,
) -> PoolVariables {
    if annotation(config_map, REVISION_ANNOTATION).is_none() {
        return PoolVariables::new();
    }

    let profile = like.and_then(|lines| lines.profile).unwrap_or(ImageProfile::Apache);
    let announced = |pool: &Pool| {
        let next = lines_of_env(&next_env(&[], config_map, &pool.stateful_set), profile, cluster);
        (pool.stateful_set.clone(), VariableLines { next, ..VariableLines::default() })
    };
    pools.map(announced).collect()
}

/// The entries of `env` after the commit. The chart announces all that concern records, so it removes the others.
fn next_env(stored: &[Value], config_map: &Value, stateful_set: &str) -> Vec<Value> {
    let values = annotation(config_map, RETENTION_VALUES_ANNOTATION).and_then(|json| serde_json::from_str(json).ok());
    let values: BTreeMap<String, Option<String>> = values.unwrap_or_default();
    let is_of_chart = annotation(config_map, REVISION_ANNOTATION).is_some();

    let mut env = if is_of_chart { Vec::new() } else { stored.to_vec() };
    for name in announced_variables(config_map, stateful_set) {
        let known = stored.iter().rfind(|variable| text(variable, "name") == Some(name));
        env.push(match (values.get(&format!("{stateful_set}/{name}")), known) {
            (Some(Some(value)), _) => json!({"name": name, "value": value}),
            // A stored ConfigMap may announce no values.
            (None, Some(known)) => known.clone(),
            (Some(None), _) | (None, None) => json!({"name": name, "valueFrom": {}}),
        });
    }
    env
}

/// The names of the variables for records that the chart gives a StatefulSet together with these settings.
pub(crate) fn announced_variables<'a>(config_map: &'a Value, stateful_set: &str) -> Vec<&'a str> {
    let entries = annotation(config_map, RETENTION_VARIABLES_ANNOTATION).unwrap_or_default().split(',');
    let names = entries.filter_map(|entry| entry.strip_prefix(stateful_set)?.strip_prefix('/'));
    names.take(MAX_ANNOUNCED_VARIABLES).collect()
}

fn is_rolling_out(set: &Value) -> bool {
    let number = |path| set.pointer(path).and_then(Value::as_u64).unwrap_or(0);
    number("/status/observedGeneration") < number("/metadata/generation")
        || number("/status/updatedReplicas") < number("/status/replicas")
}
