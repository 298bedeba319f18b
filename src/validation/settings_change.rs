//! Admits or refuses a change of the settings, by the findings of [`crate::cluster::CHANGE_RULES`].

use std::collections::BTreeSet;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::SystemTime;

use serde_json::Value;

use crate::base::reporting::quoted;
use crate::base::{Finding, Reason};
use crate::cluster::{
    Cluster, ClusterIdentity, PodLines, Pool, SettingsUpdate, id_refusal, makes_anonymous_a_super_user,
};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, REVISION_ANNOTATION, STOPPED_ANNOTATION, annotation, annotation_lists, object_name,
};
use crate::manifest::InjectionRefusal;
use crate::validation::former_agents::FormerAgents;
use crate::validation::running_revisions::{RunningRevisions, changed_staged_key};
use crate::validation::variables::is_newly_accepted;
use crate::validation::waivers::Waiver;
use crate::workloads::StatefulSet;

/// The change from one ConfigMap with valid settings to another.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProposedChange<'a> {
    pub before: &'a Cluster,
    pub now: &'a Cluster,
    /// The old and the new one.
    pub config_maps: [&'a Value; 2],
    pub namespace: &'a str,
    pub variables: &'a PodLines,
    pub time: SystemTime,
}

/// What Kubernetes has stored in the namespace of a change. Most changes need none of it, so it is read on demand.
pub(crate) trait StoredObjects {
    /// Those that exist.
    async fn stateful_sets(&self, names: BTreeSet<String>) -> Result<Vec<StatefulSet>, InjectionRefusal>;

    async fn running_revisions(&self, cluster: &Cluster) -> Result<RunningRevisions, InjectionRefusal>;

    async fn former_agents(&self, cluster: &Cluster) -> Result<FormerAgents, InjectionRefusal>;

    /// The record of the cluster with this name.
    async fn identity(&self, name: &str) -> Result<Option<ClusterIdentity>, InjectionRefusal>;
}

/// The API server passes on at most 4096 characters of warnings.
const MAX_WARNINGS: usize = 16;

/// Returns the warnings, or all refusals at once. Each [`Waiver`] applies to the refusals of its own step and of earlier ones.
pub(crate) async fn review_change(
    change: ProposedChange<'_>,
    stored: &impl StoredObjects,
) -> Result<Vec<String>, InjectionRefusal> {
    let ProposedChange { before, now, config_maps, namespace, variables, time } = change;
    let [_, new_map] = config_maps;

    // The two versions of the settings.
    let compared =
        SettingsUpdate { before, now, namespace, is_of_chart: change.is_of_chart(), variables, time }.findings();
    let mut findings = Vec::from_iter(compared.into_iter().map(|finding| change.unless_accepted(finding)));

    // The StatefulSets.
    let sets = stored.stateful_sets(change.needed_stateful_sets(&findings)).await?;
    findings.extend(change.stopped_refusal(&sets));
    if let Some(revert) = change.revert(&sets) {
        revert.apply(&mut findings);
    }

    // The pods: the next stage of a change must wait until they have the last one.
    if let Some(key) = change.staged_key() {
        let running = stored.running_revisions(before).await?;
        if running.are_all_of(new_map) {
            Waiver::RunningPods.apply(&mut findings);
        }
        findings.extend(running.skipped_stage(key, config_maps).map(|finding| change.unless_accepted(finding)));
    }

    // The record of the cluster.
    if let Some(name) = change.needed_identity(&findings) {
        let recorded = stored.identity(name).await?;
        check_recorded_id(now, before, recorded.as_ref())?;
        if recorded.is_some_and(|identity| !identity.formed) {
            Waiver::NotFormed.apply(&mut findings);
        }
    }

    if let Some(refusal) = change.refusal(&findings) {
        return Err(refusal);
    }
    if findings.iter().any(FormerAgents::may_apply) {
        stored.former_agents(before).await?.check(&findings)?;
    }
    if let Some(key) = FormerAgents::added_key(config_maps) {
        stored.former_agents(before).await?.check_key(key)?;
    }
    Ok(findings.iter().take(MAX_WARNINGS).map(Finding::with_reason).collect())
}

/// [`review_change`] without an API server, for tests and fuzzing.
pub fn review_in_empty_namespace(
    before: &Cluster,
    now: &Cluster,
    config_maps: [&Value; 2],
    namespace: &str,
) -> Result<Vec<String>, InjectionRefusal> {
    let time = SystemTime::UNIX_EPOCH;
    let change = ProposedChange { before, now, config_maps, namespace, variables: &PodLines::new(), time };
    KnownObjects::default().review(change)
}

/// A namespace without pods, for a review without an API server.
#[derive(Default)]
pub(crate) struct KnownObjects {
    pub stateful_sets: Vec<StatefulSet>,
    pub identity: Option<ClusterIdentity>,
}

impl KnownObjects {
    pub(crate) fn review(&self, change: ProposedChange<'_>) -> Result<Vec<String>, InjectionRefusal> {
        match pin!(review_change(change, self)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => unreachable!("no read of a known object waits"),
        }
    }
}

impl StoredObjects for KnownObjects {
    async fn stateful_sets(&self, names: BTreeSet<String>) -> Result<Vec<StatefulSet>, InjectionRefusal> {
        Ok(self.stateful_sets.iter().filter(|set| names.contains(&set.metadata.name)).cloned().collect())
    }

    async fn running_revisions(&self, _: &Cluster) -> Result<RunningRevisions, InjectionRefusal> {
        Ok(RunningRevisions::default())
    }

    async fn former_agents(&self, _: &Cluster) -> Result<FormerAgents, InjectionRefusal> {
        Ok(FormerAgents::default())
    }

    async fn identity(&self, _: &str) -> Result<Option<ClusterIdentity>, InjectionRefusal> {
        Ok(self.identity.clone())
    }
}

impl ProposedChange<'_> {
    /// Only the chart writes revisions.
    fn is_of_chart(&self) -> bool {
        let [_, new_map] = self.config_maps;
        annotation(new_map, REVISION_ANNOTATION).is_some()
    }

    fn has_other_revisions(&self) -> bool {
        let [old, new] = self.config_maps.map(|map| annotation(map, REVISION_ANNOTATION));
        old != new
    }

    fn has_other_nodes(&self) -> bool {
        pool_sizes(self.before) != pool_sizes(self.now)
    }

    /// Whether an annotation that the old ConfigMap has too is ignored for this refusal.
    fn needs_new_annotation(&self, finding: &Finding) -> bool {
        Waiver::NewAnnotation.covers(finding)
            || makes_anonymous_a_super_user(self.before, self.now).as_ref() == Some(finding)
    }

    /// Applies the waivers by annotation.
    fn unless_accepted(&self, finding: Finding) -> Finding {
        let reason = finding.reason;
        let [in_old, in_new] = self.config_maps.map(|map| annotation_lists(map, ACCEPT_ANNOTATION, reason.name()));
        for (waiver, is_given) in [
            (Waiver::Annotation, in_new && !(in_old && self.needs_new_annotation(&finding))),
            (Waiver::NewAnnotation, is_newly_accepted(reason, self.config_maps)),
            (Waiver::FormerAnnotation, in_old),
        ] {
            if is_given && waiver.reasons().contains(&reason) {
                return waiver.warning(&finding);
            }
        }
        finding
    }

    /// The StatefulSets that [`Self::stopped_refusal`] and [`Self::revert`] need.
    fn needed_stateful_sets(&self, findings: &[Finding]) -> BTreeSet<String> {
        let may_be_revert = self.is_of_chart() && findings.iter().any(|finding| Waiver::Revert.covers(finding));
        if !may_be_revert && !self.has_other_nodes() {
            return BTreeSet::new();
        }
        self.before.pools.iter().chain(&self.now.pools).map(|pool| pool.stateful_set.clone()).collect()
    }

    /// Refuses other nodes for a stopped cluster. A node that leaves could not be drained, and neither could an added one
    /// after a revert. Settings may still return to the nodes that the `stored` StatefulSets have.
    fn stopped_refusal(&self, stored: &[StatefulSet]) -> Option<Finding> {
        let [_, new_map] = self.config_maps;
        let is_stopped = annotation(new_map, STOPPED_ANNOTATION) == Some("true")
            || stored.iter().any(|set| set.stopped_replicas().is_some());
        let found = stored.iter().map(|set| (&set.metadata.name, set.node_count() as usize));
        if !is_stopped || !self.has_other_nodes() || pool_sizes(self.now) == found.collect() {
            return None;
        }
        let message = "pools and their replicas cannot change while the cluster is stopping, stopped or starting; \
                       change them in a separate step, while the cluster runs";
        Some(Finding::refusal(Reason::NodeNotDrained, message))
    }

    /// The waiver for a change that returns to what the `stored` StatefulSets have.
    fn revert(&self, stored: &[StatefulSet]) -> Option<Waiver> {
        // The annotation has a revision for each pool, in their order.
        let [_, new_map] = self.config_maps;
        let pools = self.now.pools.iter().zip(annotation(new_map, REVISION_ANNOTATION).unwrap_or_default().split(','));
        let wanted = pools.map(|(pool, revision)| (&pool.stateful_set, pool.ordinals().len(), Some(revision)));
        let found = stored.iter().map(|set| (&set.metadata.name, set.node_count() as usize, set.settings_revision()));
        if BTreeSet::from_iter(wanted) != BTreeSet::from_iter(found) {
            return None;
        }
        if self.has_other_revisions() {
            return Some(Waiver::Revert);
        }

        let has_other_replicas =
            !self.before.pools.iter().map(Pool::ordinals).eq(self.now.pools.iter().map(Pool::ordinals));
        has_other_replicas.then_some(Waiver::RevertOfReplicas)
    }

    /// A changed key that may need stages.
    fn staged_key(&self) -> Option<&'static str> {
        if self.is_of_chart() && self.has_other_revisions() { changed_staged_key(self.config_maps) } else { None }
    }

    /// The name of the cluster whose record is needed: if the settings gain or lose their id, or have none and are refused.
    fn needed_identity(&self, findings: &[Finding]) -> Option<&str> {
        match (&self.before.cluster_id, &self.now.cluster_id) {
            (Some(_), Some(_)) => None,
            (Some(_), None) => Some(&self.now.name),
            (None, Some(_)) => Some(&self.before.name),
            (None, None) => {
                findings.iter().any(|finding| Waiver::NotFormed.covers(finding)).then_some(&self.before.name)
            }
        }
    }

    /// All refusals in one. It names the annotation if that waives them all.
    fn refusal(&self, findings: &[Finding]) -> Option<InjectionRefusal> {
        let refusals = Vec::from_iter(findings.iter().filter(|finding| finding.is_refusal()));
        let first = refusals.first()?;
        let message = Vec::from_iter(refusals.iter().map(|finding| finding.message.as_str())).join(". Also: ");
        let is_acceptable = |finding| Waiver::Annotation.covers(finding) || Waiver::NewAnnotation.covers(finding);
        if let Some(lasting) = refusals.iter().find(|finding| !is_acceptable(finding)) {
            return Some(InjectionRefusal::new(lasting.reason, message));
        }

        let reasons = BTreeSet::from_iter(refusals.iter().map(|finding| finding.reason.name()));
        let reasons = Vec::from_iter(reasons).join(",");
        let lead = if first.reason == Reason::QuorumTypeChanged {
            "Then"
        } else if first.reason == Reason::PropertiesInvalid {
            "If a properties file or an environment variable of the pods overrides this value,"
        } else if first.reason == Reason::PropertiesUnused {
            "If a plug-in reads this key, or a properties file or envFrom of the pods has the same value,"
        } else {
            "To do it anyway, or if the cluster has never run,"
        };
        let place = if self.is_of_chart() { "in the chart's value settingsAnnotations" } else { "on the ConfigMap" };
        let needs_new_annotation = refusals.iter().any(|finding| self.needs_new_annotation(finding));
        let when =
            if needs_new_annotation { ". Add it in this same change: an existing annotation is ignored" } else { "" };
        let message = format!("{message}. {lead} set the annotation {ACCEPT_ANNOTATION}: {reasons} {place}{when}");
        Some(InjectionRefusal::new(first.reason, message))
    }
}

fn pool_sizes(cluster: &Cluster) -> BTreeSet<(&String, usize)> {
    cluster.pools.iter().map(|pool| (&pool.stateful_set, pool.ordinals().len())).collect()
}

/// Checks settings that gain or lose their `clusterId`, against the record of the cluster.
fn check_recorded_id(
    now: &Cluster,
    before: &Cluster,
    recorded: Option<&ClusterIdentity>,
) -> Result<(), InjectionRefusal> {
    let formed_id = recorded.filter(|identity| identity.formed).map(|identity| &identity.cluster_id);
    match (&before.cluster_id, &now.cluster_id, formed_id) {
        (Some(old), None, _) if formed_id != Some(old) => Err(id_refusal(old, "a generated one").into()),
        (None, Some(new), Some(old)) if old != new => Err(id_refusal(old, &new.to_string()).into()),
        _ => Ok(()),
    }
}

/// Refuses a pod template with a revision that the stored ConfigMap does not list. Helm and kubectl continue after a
/// refused ConfigMap. The pods would then restart with the old settings, and not again for the new ones.
pub fn check_revision(revision: &str, config_map: &Value) -> Result<(), InjectionRefusal> {
    if config_map.is_null() || annotation_lists(config_map, REVISION_ANNOTATION, revision) {
        return Ok(());
    }
    let message = format!(
        "the pod template is for revision {} of the settings, which ConfigMap {} does not have; apply the ConfigMap \
         first, and check whether it was refused",
        quoted(revision),
        object_name(config_map)
    );
    Err(InjectionRefusal::new(Reason::SettingsMissing, message))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;
    use crate::base::HasReason;
    use crate::manifest::parse_settings;

    const ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";

    fn config_map(more: &str) -> Value {
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nkafkaVersion: 4.4.0\n\
             pools: [{{statefulSet: events, roles: [broker, controller], replicas: 3}}]\n{more}"
        );
        json!({"data": {"cluster.yaml": settings}})
    }

    fn check_settings(now: &Value, before: &Value) -> Result<Vec<String>, InjectionRefusal> {
        review_in_empty_namespace(&parse_settings(before).unwrap(), &*parse_settings(now)?, [before, now], "prod")
    }

    #[test]
    fn name_of_a_cluster_without_an_id_cannot_change() {
        let refusal = check_settings(&config_map("name: b"), &config_map("name: a")).unwrap_err();
        assert_eq!(refusal.reason(), Reason::ClusterIdChanged);
    }

    #[test]
    fn pool_of_the_chart_keeps_its_brokers_until_the_drain() {
        let of_chart = |pools: &str| {
            let settings = format!(
                "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nkafkaVersion: 4.4.0\n\
                 quorum: {{type: dynamic}}\npools: [{pools}]"
            );
            json!({"metadata": {"annotations": {REVISION_ANNOTATION: "1a"}}, "data": {"cluster.yaml": settings}})
        };
        let pool = |name: &str, roles: &str, first: u32| {
            format!("{{statefulSet: {name}, roles: [{roles}], replicas: 3, nodeIds: {{first: {first}}}}},")
        };
        let combined = pool("a", "broker, controller", 0);
        let before = of_chart(&(combined.clone() + &pool("b", "broker", 1000)));
        for (pools, want) in [
            (pool("a", "controller", 0) + &pool("b", "broker", 1000), Some(Reason::NodeNotDrained)),
            (combined.clone() + &pool("c", "broker", 1002), Some(Reason::NodeIdsChanged)),
            (combined.clone() + &pool("c", "broker", 2000), None),
            (combined.clone(), None),
        ] {
            let mut now = of_chart(&pools);
            assert_eq!(check_settings(&now, &before).err().map(|refusal| refusal.reason()), want, "{pools}");
            now["metadata"].take();
            assert!(check_settings(&now, &before).is_ok(), "{pools}");
        }
    }

    #[test]
    fn id_moves_between_settings_and_state_only_unchanged() {
        let own = format!("clusterId: {ID}\nformed: true");
        let formed = ClusterIdentity::of_formed_cluster(ID.parse().unwrap());
        let new = ClusterIdentity::of_new_cluster("other".parse().unwrap(), BTreeMap::new());
        for (before, now, recorded, want) in [
            ("", own.as_str(), Some(&formed), None),
            ("", &own, Some(&new), None),
            ("", &own, None, None),
            ("", "clusterId: other\nformed: true", Some(&formed), Some(Reason::ClusterIdChanged)),
            ("", &format!("clusterId: {ID}"), Some(&formed), None),
            (&own, "", Some(&formed), None),
            (&own, "", Some(&new), Some(Reason::ClusterIdChanged)),
            (&own, "", None, Some(Reason::ClusterIdChanged)),
        ] {
            let cluster = |more: &str| parse_settings(&config_map(&format!("name: events\n{more}"))).unwrap();
            let refusal = check_recorded_id(&cluster(now), &cluster(before), recorded).err();
            assert_eq!(refusal.map(|refusal| refusal.reason()), want, "{before:?} {now:?} {recorded:?}");
        }
    }

    #[test]
    fn template_needs_a_revision_of_the_stored_settings() {
        let stored = json!({"metadata": {"name": "events", "annotations": {REVISION_ANNOTATION: "1a,2b"}}});
        assert_eq!(["1a", "2b", "3c"].map(|revision| check_revision(revision, &stored).is_ok()), [true, true, false]);
    }
}
