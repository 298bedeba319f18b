//! Variables of Kafka's container that `init` certainly refuses.

use serde_json::Value;

use crate::base::Reason;
use crate::cluster;
use crate::cluster::{AUTHORIZER_KEY, Cluster};
use crate::kafka::config_key;
use crate::manifest::{InjectionRefusal, KafkaContainer};

/// Refuses a pod template that gains such a variable. Nothing overrides a variable, and the running agents do not see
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
