//! Reads the variables of the pools of a cluster, their pods and their PVCs, for the review of a change.
//!
//! This file does I/O.

use std::fmt::Display;

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use crate::base::{Reason, error_chain};
use crate::cluster::{Cluster, PodLines, Pool, PropertyLine, decides_fate_of_records};
use crate::inject::variable_lines;
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, CLUSTER_ANNOTATION, TENANT_PAGE_SIZE};
use crate::manifest::InjectionRefusal;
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

impl<F: Fn() -> Result<(), InjectionRefusal>> PoolReader<'_, F> {
    /// The variables that a change of the settings may meet.
    pub(super) async fn variables_for_change(
        &self,
        before: &Cluster,
        now: &Cluster,
    ) -> Result<PodLines, InjectionRefusal> {
        let [old_pools, new_pools] = [before, now]
            .map(|cluster| Vec::from_iter(cluster.pools.iter().map(|pool| (&pool.stateful_set, pool.roles))));
        let has_same_properties = before.properties.by_name() == now.properties.by_name();
        let has_same_rights = before.rights.entries.keys().eq(now.rights.entries.keys());
        if has_same_properties && old_pools == new_pools && has_same_rights && before.topics == now.topics {
            return Ok(PodLines::new());
        }
        self.variables(before.pools.iter().collect(), now).await
    }

    /// The variables of the StatefulSets of these pools. One that cannot be read is left out.
    pub(super) async fn variables(&self, pools: Vec<&Pool>, cluster: &Cluster) -> Result<PodLines, InjectionRefusal> {
        let mut variables = PodLines::new();
        for pool in pools.into_iter().take(MAX_POOLS_WITH_VARIABLES) {
            (self.count_read)()?;
            if let Ok(Some(set)) = whole_stateful_set::read(self.api, self.namespace, &pool.stateful_set).await {
                let template = set.pointer("/spec/template").unwrap_or(&Value::Null);
                variables.insert(pool.stateful_set.clone(), within_limit(variable_lines(template, cluster)));
            }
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

/// Omits the lines that exceed [`MAX_VARIABLE_BYTES`]. Those for records have that room for themselves.
fn within_limit(mut lines: Vec<PropertyLine>) -> Vec<PropertyLine> {
    let mut for_records = MAX_VARIABLE_BYTES;
    let mut for_others = MAX_VARIABLE_BYTES;
    lines.retain(|line| {
        let room = if decides_fate_of_records(&line.key) { &mut for_records } else { &mut for_others };
        let Some(left) = room.checked_sub(line.key.len() + line.value.len()) else { return false };
        *room = left;
        true
    });
    lines.shrink_to_fit();
    lines
}
