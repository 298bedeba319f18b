//! All checks of a StatefulSet, apart from those of its Service and its annotations.

use serde_json::Value;

use crate::cluster::Cluster;
use crate::inject::checks::properties::ConfigMapLookup;
use crate::inject::checks::{heap, names, pod_spec, ports, properties, volumes};
use crate::inject::plan;
use crate::kubernetes::object_name;
use crate::manifest::{InjectionRefusal, KafkaContainer};

/// The warnings for a StatefulSet whose Kafka kraftlet configures. `namespace` is `None` if it is unknown.
pub(crate) fn warnings(
    set: &Value,
    namespace: Option<&str>,
    cluster: &Cluster,
    config_maps: ConfigMapLookup<'_>,
) -> Result<Vec<String>, InjectionRefusal> {
    let pod = set.pointer("/spec/template").unwrap_or(&Value::Null);
    let kafka = KafkaContainer::find(pod)?;
    let pool = plan::pool(object_name(set), cluster)?;
    let mut warnings = names::pod_warnings(pod, namespace, cluster);
    warnings.extend(names::address_warnings(object_name(set), cluster));
    warnings.extend(heap::warning(&kafka));
    warnings.extend(pod_spec::probe_warning(&kafka, pool, cluster));
    warnings.extend(ports::warnings(pod, &kafka, pool, cluster));
    warnings.extend(pod_spec::spreading_warning(pod));
    if let Some(replicas) = set.pointer("/spec/replicas").filter(|replicas| !replicas.is_u64()) {
        warnings.push(format!(
            "spec.replicas is {replicas}, which the API server refuses: expected a number without quotes"
        ));
    }
    warnings.extend(volumes::warnings(set, &kafka, pool, cluster));
    warnings.extend(volumes::fixed_file_warnings(&kafka, cluster));
    warnings.extend(volumes::users_folder_warnings(set, cluster));
    warnings.extend(properties::override_warnings(&kafka));
    warnings.extend(properties::config_map_warnings(&kafka, pool, cluster, config_maps));
    Ok(warnings)
}
