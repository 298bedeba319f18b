//! Reviews a change of the settings, and reads the other ConfigMaps that this needs.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::SystemTime;

use serde_json::Value;

use crate::base::Reason;
use crate::cluster::{Cluster, ClusterIdentity, IDENTITY_KEY, PodLines};
use crate::inject::{AdmissionRequest, InjectionPlan, PlanResult, check_new_topics};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, ApiClient, ApiResource, CLUSTER_ANNOTATION, REVISION_ANNOTATION, SETTINGS_KEY, annotation,
    annotation_lists,
};
use crate::manifest::InjectionRefusal;
use crate::state::{ConfigMapData, STATE_CONFIG_MAP, StateRecord};
use crate::validation::{FormerAgents, ProposedChange, RunningRevisions, StoredObjects, VariableChange};
use crate::webhook::pool_reader::{PoolReader, has_claim, unreadable};
use crate::webhook::state_keeper::COPY_INTERVAL;
use crate::workloads::{Pod, StatefulSet};
use crate::{cluster, manifest, state, validation};

pub(crate) struct SettingsChange<'a, F> {
    pub api: &'a ApiClient,
    pub request: &'a AdmissionRequest,
    /// Is called before each request to the API server.
    pub count_read: F,
}

/// One commit may change all StatefulSets, and the reads of a namespace are limited.
const MAX_COMPARED_POOLS: usize = 3;

impl<F: Fn() -> Result<(), InjectionRefusal>> SettingsChange<'_, F> {
    /// Puts the warnings about the change before those of `plan`, because the API server drops the last of many.
    pub(crate) async fn check(&self, plan: InjectionPlan) -> PlanResult {
        let mut warnings = match self.request.resource.resource.as_str() {
            "configmaps" => self.check_change(&self.request.old_object, &self.request.object).await?,
            "statefulsets" => self.check_stateful_set().await?,
            _ => return Ok(plan),
        };
        warnings.extend(plan.warnings);
        Ok(InjectionPlan { warnings, ..plan })
    }

    /// Checks the variables of a StatefulSet beside those of the other pools, and returns the warnings.
    pub(crate) async fn check_variables(&self, cluster: &Cluster) -> Result<Vec<String>, InjectionRefusal> {
        let Some(change) = VariableChange::of(self.request, cluster) else { return Ok(Vec::new()) };
        if self.is_reinstallation(&change, cluster).await {
            return Ok(Vec::new());
        }
        if let Some(changed) = change.changed_retention() {
            self.former_agents(cluster).await?.check(&[changed])?;
        }

        let mut others = PodLines::new();
        if change.needs_other_pools() {
            let pools = cluster.pools.iter().filter(|pool| pool.stateful_set != change.pool.stateful_set);
            others = self.pools().variables(pools.take(MAX_COMPARED_POOLS).collect(), cluster).await?;
        }
        change.check(others)
    }

    /// A pool that has run must start again with the variables that it had.
    async fn is_reinstallation(&self, change: &VariableChange<'_>, cluster: &Cluster) -> bool {
        if !self.request.old_object.is_null() || cluster.is_formed() != Ok(true) {
            return false;
        }
        let pods = BTreeSet::from_iter(change.pool.pods().map(|pod| pod.to_string()));
        cluster.pools.len() == 1
            || has_claim(self.api, &self.request.namespace, |claim| change.is_claim_of(claim, &pods))
                .await
                .unwrap_or(false)
    }

    /// A StatefulSet that names another ConfigMap changes its settings, so these get the checks of such a change.
    async fn check_stateful_set(&self) -> Result<Vec<String>, InjectionRefusal> {
        let AdmissionRequest { object, old_object, .. } = self.request;
        let Some(old_name) = template_annotation(old_object, CLUSTER_ANNOTATION) else { return Ok(Vec::new()) };
        let Some(name) = template_annotation(object, CLUSTER_ANNOTATION) else { return Ok(Vec::new()) };
        let old_revision = template_annotation(old_object, REVISION_ANNOTATION);
        let new_revision = template_annotation(object, REVISION_ANNOTATION).filter(|new| old_revision != Some(new));
        if name == old_name && new_revision.is_none() {
            return Ok(Vec::new());
        }
        let after = self.read(name).await?;
        if let Some(revision) = new_revision {
            validation::check_revision(revision, &after)?;
        }
        if name == old_name {
            return Ok(Vec::new());
        }
        self.check_change(&self.read(old_name).await?, &after).await
    }

    async fn check_change(&self, before: &Value, after: &Value) -> Result<Vec<String>, InjectionRefusal> {
        let namespace = &self.request.namespace;
        let mut warnings = Vec::new();
        let Some(stored) = manifest::settings_text(before) else {
            return manifest::parse_settings(after).map_or(Ok(warnings), |new| check_new_topics(&new));
        };
        let parsed = cluster::parse_settings(SETTINGS_KEY, stored.as_bytes()).ok();
        let Some(cluster) = parsed.or_else(|| cluster::parse_known_settings(stored.as_bytes())) else {
            // A refusal would also keep out the change that corrects them.
            let message = "the previous settings cannot be read, so this change was not checked; compare the clusterId \
                           yourself. init still guards the disks and the retention";
            return Ok(vec![Reason::ChangeNeedsCare.with_message(message)]);
        };
        if !after.is_null() {
            let now = manifest::parse_settings(after)?;
            let variables = self.pools().variables_for_change(&cluster, &now).await?;
            let change = ProposedChange {
                before: &cluster,
                now: &now,
                config_maps: [before, after],
                namespace,
                variables: &variables,
                time: SystemTime::now(),
            };
            warnings = validation::review_change(change, self).await?;
        }
        self.check_records(&cluster, before, after).await?;
        Ok(warnings)
    }

    /// Refuses to replace or to leave a ConfigMap of settings while only that has a record.
    async fn check_records(&self, cluster: &Cluster, before: &Value, after: &Value) -> Result<(), InjectionRefusal> {
        let old_records = records_of(before);
        let new_records = records_of(after);
        let is_accepted = |record: &StateRecord| {
            let reason = record.reason_of_loss().name();
            [after, &self.request.object].iter().any(|object| annotation_lists(object, ACCEPT_ANNOTATION, reason))
        };
        let first_lost = |state: &ConfigMapData| {
            let mut lost = state::lost_records(cluster, [&old_records, &new_records, state], SystemTime::now());
            lost.find(|record| !is_accepted(record))
        };
        if first_lost(&ConfigMapData::new()).is_none() {
            return Ok(());
        }
        first_lost(&records_of(&self.read(STATE_CONFIG_MAP).await?)).map_or(Ok(()), |record| Err(loss_refusal(record)))
    }

    fn pools(&self) -> PoolReader<'_, F> {
        PoolReader { api: self.api, namespace: &self.request.namespace, count_read: &self.count_read }
    }

    /// Null if the ConfigMap does not exist.
    pub(crate) async fn read(&self, name: &str) -> Result<Value, InjectionRefusal> {
        (self.count_read)()?;
        let find = async { self.api.find(&ApiResource::CONFIG_MAPS.named(&self.request.namespace, name)?).await };
        find.await.map(Option::unwrap_or_default).map_err(|error| unreadable(format!("ConfigMap {name}"), &error))
    }
}

impl<F: Fn() -> Result<(), InjectionRefusal>> StoredObjects for SettingsChange<'_, F> {
    async fn stateful_sets(&self, names: BTreeSet<String>) -> Result<Vec<StatefulSet>, InjectionRefusal> {
        let mut sets = Vec::new();
        for name in names {
            (self.count_read)()?;
            let find = async {
                self.api.find::<StatefulSet>(&ApiResource::STATEFUL_SETS.named(&self.request.namespace, &name)?).await
            };
            sets.extend(find.await.map_err(|error| unreadable(format!("StatefulSet {name}"), &error))?);
        }
        Ok(sets)
    }

    /// The pods of a removed pool do not restart again, so they do not count.
    async fn running_revisions(&self, cluster: &Cluster) -> Result<RunningRevisions, InjectionRefusal> {
        let mut running = RunningRevisions::default();
        let mut add = |pod: Pod| {
            if pod.metadata.controlling_owner().is_some_and(|owner| cluster.pool(&owner.name).is_some()) {
                running.add(&pod);
            }
        };
        self.pools().list_pods(cluster, &mut add).await?;
        Ok(running)
    }

    async fn former_agents(&self, cluster: &Cluster) -> Result<FormerAgents, InjectionRefusal> {
        let mut former = FormerAgents::default();
        self.pools().list_pods(cluster, &mut |pod| former.add(&pod, cluster)).await?;
        Ok(former)
    }

    async fn identity(&self, name: &str) -> Result<Option<ClusterIdentity>, InjectionRefusal> {
        (self.count_read)()?;
        let identity = state::read_identity(&self.api.with_namespace(&self.request.namespace), name).await;
        identity.map_err(|error| unreadable(format!("ConfigMap {STATE_CONFIG_MAP}"), &error))
    }
}

fn template_annotation<'a>(stateful_set: &'a Value, name: &str) -> Option<&'a str> {
    annotation(stateful_set.pointer("/spec/template")?, name)
}

/// The keys of a ConfigMap that end in the name of a record.
fn records_of(config_map: &Value) -> ConfigMapData {
    let is_record =
        |key: &str| key.ends_with(IDENTITY_KEY) || StateRecord::ALL.iter().any(|record| key.ends_with(record.name()));
    let entries = config_map.get("data").and_then(Value::as_object).into_iter().flatten();
    entries
        .filter(|(key, _)| is_record(key))
        .filter_map(|(key, text)| Some((key.clone(), text.as_str()?.to_owned())))
        .collect()
}

fn loss_refusal(record: StateRecord) -> InjectionRefusal {
    let reason = record.reason_of_loss();
    let message = format!(
        "only the current ConfigMap has {}, and this change would lose it; try again in {} minutes, when it has been \
         copied to ConfigMap {STATE_CONFIG_MAP}, or run kubectl kraftlet revoke --restore. To discard it, set the \
         annotation {ACCEPT_ANNOTATION}: {reason}",
        record.name(),
        COPY_INTERVAL.as_secs() / 60
    );
    InjectionRefusal::new(reason, message)
}
