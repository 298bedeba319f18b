//! The properties that the variables of Kafka's container set.

use serde_json::Value;

use crate::cluster;
use crate::cluster::{Cluster, ImageProfile, PropertyLine, PropertyOrigin, UNKNOWN_VALUE};
use crate::manifest::KafkaContainer;

/// The properties from the variables of a pod template; none if these are invalid.
pub(crate) fn variable_lines(template: &Value, cluster: &Cluster) -> Vec<PropertyLine> {
    let Ok(kafka) = KafkaContainer::find(template) else { return Vec::new() };
    lines_of_env(kafka.list("env"), kafka.profile(), cluster)
}

/// The same for the entries of a container's `env`.
pub(crate) fn lines_of_env(env: &[Value], profile: ImageProfile, cluster: &Cluster) -> Vec<PropertyLine> {
    let environment = cluster::entry_point_environment(env);
    let mut lines = cluster::properties_from_variables(&environment, profile, cluster).unwrap_or_default();

    // The values from other objects are empty here.
    let literals = cluster::literal_environment(env);
    for line in &mut lines {
        if matches!(&line.origin, PropertyOrigin::Environment(variable) if !literals.contains_key(variable)) {
            UNKNOWN_VALUE.clone_into(&mut line.value);
        }
    }
    lines
}
