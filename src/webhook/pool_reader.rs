//! Reads the variables of the pools of a cluster, their pods and their PVCs, for the review of a change.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::fmt::Display;

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use crate::base::{Reason, error_chain};
use crate::cluster::{Cluster, PoolVariables, PropertyLine, PropertyOrigin, VariableLines, decides_fate_of_records};
use crate::inject::variable_lines;
use crate::kubernetes::{
    ApiClient, ApiResource, ApiResult, CLUSTER_ANNOTATION, RETENTION_VALUES_ANNOTATION, TENANT_PAGE_SIZE, annotation,
};
use crate::manifest::InjectionRefusal;
use crate::validation;
use crate::webhook::whole_stateful_set;
use crate::workloads::{KnownMetadata, Pod};

pub(super) struct PoolReader<'a, F> {
    pub api: &'a ApiClient,
    pub namespace: &'a str,
    /// Is called before each request to the API server.
    pub count_read: &'a F,
}

#[derive(Deserialize)]
struct ListedClaim {
    metadata: KnownMetadata,
}

/// These limit the reads and the memory of a review. They suffice for two pools in each zone, with a hundred variables.
const MAX_POOLS_WITH_VARIABLES: usize = 8;
const MAX_VARIABLE_BYTES: usize = 8 * 1024;

/// A rollout has two, and one more for each change that interrupts it.
const MAX_TEMPLATES: usize = 4;

impl<F: Fn() -> Result<(), InjectionRefusal>> PoolReader<'_, F> {
    /// The variables that a change of the settings may meet.
    pub(super) async fn variables_for_change(
        &self,
        before: &Cluster,
        now: &Cluster,
        config_maps: [&Value; 2],
    ) -> Result<PoolVariables, InjectionRefusal> {
        let [old_values, new_values] = config_maps.map(|map| annotation(map, RETENTION_VALUES_ANNOTATION));
        let [old_pools, new_pools] = [before, now]
            .map(|cluster| Vec::from_iter(cluster.pools.iter().map(|pool| (&pool.stateful_set, pool.roles))));
        let has_same_pools = old_pools == new_pools;
        let has_same_properties = before.properties.by_name() == now.properties.by_name() && old_values == new_values;
        let has_same_rights = before.rights.entries.keys().eq(now.rights.entries.keys());
        if has_same_properties && has_same_pools && has_same_rights {
            return Ok(PoolVariables::new());
        }

        let [_, new_map] = config_maps;
        let names = before.pools.iter().map(|pool| pool.stateful_set.as_str()).collect();
        let mut variables = self.variables(names, now, config_maps).await?;
        for (name, lines) in variables.iter_mut().filter(|(_, lines)| !lines.outdated.is_empty()) {
            lines.outdated.extend(self.variables_of_pods(before, name).await?);
        }
        let added = now.pools.iter().filter(|pool| before.pool(&pool.stateful_set).is_none());
        let mut announced = validation::announced_pools(added, variables.values().next(), new_map, now);
        variables.append(&mut announced);
        Ok(variables)
    }

    /// Those of the StatefulSets with these `names`. One that cannot be read is left out, unless one of the old and the new
    /// ConfigMap announces variables for it.
    pub(super) async fn variables(
        &self,
        mut names: Vec<&str>,
        cluster: &Cluster,
        config_maps: [&Value; 2],
    ) -> Result<PoolVariables, InjectionRefusal> {
        let [_, new_map] = config_maps;
        let is_announced =
            |name: &str| config_maps.iter().any(|map| !validation::announced_variables(map, name).is_empty());
        names.sort_by_cached_key(|name| !is_announced(name));

        let mut variables = PoolVariables::new();
        for name in names.into_iter().take(MAX_POOLS_WITH_VARIABLES) {
            (self.count_read)()?;
            let set = match whole_stateful_set::read(self.api, self.namespace, name).await {
                Ok(Some(set)) => set,
                Err(error) if is_announced(name) && !error.is_not_found() => {
                    return Err(unreadable(format!("StatefulSet {name}"), &error));
                }
                _ => continue,
            };
            let lines = validation::pool_variables(&set, new_map, cluster);
            let announced = validation::announced_variables(new_map, name);
            let [stored, next] = [lines.stored, lines.next].map(|lines| within_limit(lines, &announced));
            variables.insert(name.to_owned(), VariableLines { stored, next, ..lines });
        }
        Ok(variables)
    }

    pub(super) async fn list_pods(
        &self,
        cluster: &Cluster,
        add: &mut (dyn FnMut(Pod) + Send),
    ) -> Result<(), InjectionRefusal> {
        (self.count_read)()?;
        let selection =
            ListParams::default().labels(&format!("{CLUSTER_ANNOTATION}={}", cluster.name)).limit(TENANT_PAGE_SIZE);
        let listed =
            async { self.api.for_each(&ApiResource::PODS.in_namespace(self.namespace)?, selection, add).await };
        listed.await.map(drop).map_err(|error| unreadable("the pods", &error))
    }

    /// Reads one pod of each template. Only these still show a variable that the StatefulSet has lost.
    async fn variables_of_pods(
        &self,
        cluster: &Cluster,
        set: &str,
    ) -> Result<Vec<Vec<PropertyLine>>, InjectionRefusal> {
        let mut by_template = BTreeMap::new();
        let mut add = |pod: Pod| {
            let is_of_set = pod.metadata.controlling_owner().is_some_and(|owner| owner.name == set);
            if is_of_set && by_template.len() < MAX_TEMPLATES {
                by_template.entry(pod.metadata.labels.revision).or_insert(pod.metadata.name);
            }
        };
        self.list_pods(cluster, &mut add).await?;

        let mut variables = Vec::new();
        for name in by_template.values() {
            (self.count_read)()?;
            let pod = match whole_stateful_set::read_pod(self.api, self.namespace, name).await {
                Err(error) if error.is_not_found() => None,
                result => result.map_err(|error| unreadable(format!("pod {name}"), &error))?,
            };
            variables.extend(pod.map(|pod| within_limit(variable_lines(&pod, cluster), &[])));
        }
        Ok(variables)
    }
}

/// Whether the namespace has a PVC with such a name.
pub(super) async fn has_claim(
    api: &ApiClient,
    namespace: &str,
    is_wanted: impl Fn(&str) -> bool + Sync,
) -> ApiResult<bool> {
    let mut has_claim = false;
    let mut add = |claim: ListedClaim| has_claim |= is_wanted(&claim.metadata.name);
    let selection = ListParams::default().limit(TENANT_PAGE_SIZE);
    api.for_each(&ApiResource::CLAIMS.in_namespace(namespace)?, selection, &mut add).await?;
    Ok(has_claim)
}

pub(super) fn unreadable(object: impl Display, error: &dyn std::error::Error) -> InjectionRefusal {
    InjectionRefusal::new(Reason::SettingsUnreadable, format!("{object} cannot be read: {}", error_chain(error)))
}

/// Omits the lines that exceed [`MAX_VARIABLE_BYTES`]. Those for records have that room for themselves, with the
/// `announced` variables, which may be misspelt.
fn within_limit(mut lines: Vec<PropertyLine>, announced: &[&str]) -> Vec<PropertyLine> {
    let mut for_records = MAX_VARIABLE_BYTES;
    let mut for_others = MAX_VARIABLE_BYTES;
    lines.retain(|line| {
        let is_announced =
            matches!(&line.origin, PropertyOrigin::Environment(name) if announced.contains(&name.as_str()));
        let room = if is_announced || decides_fate_of_records(&line.key) { &mut for_records } else { &mut for_others };
        let Some(left) = room.checked_sub(line.key.len() + line.value.len()) else { return false };
        *room = left;
        true
    });
    lines.shrink_to_fit();
    lines
}
