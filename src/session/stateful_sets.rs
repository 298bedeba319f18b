//! Finds clusters by their StatefulSets, which also exist while there is no pod.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::kubernetes::{ApiClient, ApiResource, ApiResult, ResourcePath, is_dns_name};
use crate::manifest;
use crate::workloads::{ClusterPod, StatefulSet};

/// By the names of namespace and cluster.
pub(crate) type SetsByCluster = BTreeMap<(String, String), Vec<StatefulSet>>;

/// The StatefulSets at `path` whose Kafka kraftlet configures. `pods` save the reads of their clusters' settings.
pub(crate) async fn sets_by_cluster(
    api: &ApiClient,
    path: &ResourcePath,
    pods: &[ClusterPod],
) -> ApiResult<SetsByCluster> {
    let mut clusters = SetsByCluster::new();
    for set in api.list::<StatefulSet>(path, "").await? {
        let Some(config_map) = set.config_map().filter(|name| is_dns_name(name)) else { continue };
        let namespace = &set.metadata.namespace;
        let cluster = cluster_name(api, namespace, config_map, pods).await?;
        clusters.entry((namespace.clone(), cluster)).or_default().push(set);
    }
    Ok(clusters)
}

/// Those of one cluster in the namespace of `api`.
pub(crate) async fn sets_of_cluster(api: &ApiClient, cluster: &str) -> ApiResult<Vec<StatefulSet>> {
    let mut clusters = sets_by_cluster(api, &ApiResource::STATEFUL_SETS.in_namespace(api.namespace())?, &[]).await?;
    Ok(clusters.remove(&(api.namespace().to_owned(), cluster.to_owned())).unwrap_or_default())
}

/// Without readable settings this is the name of their ConfigMap, which is the same with the chart.
async fn cluster_name(api: &ApiClient, namespace: &str, config_map: &str, pods: &[ClusterPod]) -> ApiResult<String> {
    let mut metadata = pods.iter().map(|pod| &pod.metadata);
    let of_pod = metadata.find(|pod| pod.namespace == namespace && pod.annotations.config_map() == Some(config_map));
    if let Some(name) = of_pod.and_then(|pod| pod.labels.cluster.clone()).filter(|name| is_dns_name(name)) {
        return Ok(name);
    }
    let stored = match api.get(&ApiResource::CONFIG_MAPS.named(namespace, config_map)?).await {
        Err(error) if error.is_not_found() || error.is_forbidden() => Value::Null,
        read => read?,
    };
    Ok(manifest::parse_settings(&stored).map_or_else(|_| config_map.to_owned(), |cluster| cluster.name.clone()))
}
