//! The changes to the variables of Kafka's container that `init` certainly refuses.

use serde_json::Value;

use crate::base::Reason;
use crate::cluster;
use crate::cluster::{AUTHORIZER_KEY, Cluster, Pool};
use crate::inject::variable_lines;
use crate::kafka::config_key;
use crate::kubernetes::{ACCEPT_ANNOTATION, annotation_lists};
use crate::manifest::{InjectionRefusal, KafkaContainer};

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
        "{defect}. If a file or envFrom sets it, give the pod template the annotation {ACCEPT_ANNOTATION}: \
         PropertiesInvalid"
    );
    Err(InjectionRefusal::new(Reason::PropertiesInvalid, message))
}

/// An annotation that was left behind must not admit the next harmful change.
pub(crate) fn is_newly_accepted(reason: Reason, old_and_new: [&Value; 2]) -> bool {
    old_and_new.map(|object| annotation_lists(object, ACCEPT_ANNOTATION, reason.name())) == [false, true]
}
