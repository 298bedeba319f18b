//! The two rules about records, for a new or changed StatefulSet.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::base::Finding;
use crate::cluster;
use crate::cluster::{Cluster, PodLines, Pool, PoolVariables, PropertyLine, VariableLines, decides_fate_of_records};
use crate::inject::{AdmissionRequest, variable_lines};
use crate::kubernetes::{ACCEPT_ANNOTATION, REVISION_ANNOTATION, annotation, list, object_name};
use crate::manifest::InjectionRefusal;
use crate::validation::claims::is_recreation;
use crate::validation::variables::{is_newly_accepted, pool_variables};

pub(crate) struct VariableChange<'a> {
    request: &'a AdmissionRequest,
    cluster: &'a Cluster,
    pub pool: &'a Pool,
    /// The old and the new one. A new StatefulSet has no old one.
    templates: [&'a Value; 2],
    before: Vec<PropertyLine>,
    now: Vec<PropertyLine>,
}

/// What exists of a pool whose StatefulSet is created in a cluster that has formed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PoolPast {
    Nothing,
    /// The cluster is installed again, or the PVCs of a new pool were created in advance.
    Claims,
    /// After a deletion with `--cascade=orphan`.
    Pods,
    /// It was not looked for.
    Unknown,
}

impl<'a> VariableChange<'a> {
    /// `None` if the request leaves the properties of all pools as they are.
    pub(crate) fn of(request: &'a AdmissionRequest, cluster: &'a Cluster) -> Option<Self> {
        let pool = cluster.pool(object_name(&request.object))?;
        let sets = [&request.old_object, &request.object];
        let templates = sets.map(|set| set.pointer("/spec/template").unwrap_or(&Value::Null));
        let [before, now] = templates.map(|template| variable_lines(template, cluster));

        let is_change = if request.old_object.is_null() { !is_recreation(request) } else { before != now };
        is_change.then_some(Self { request, cluster, pool, templates, before, now })
    }

    pub(crate) fn needs_other_pools(&self) -> bool {
        let is_for_records = |line: &&PropertyLine| decides_fate_of_records(&line.key);
        self.request.old_object.is_null()
            || self.now.iter().filter(is_for_records).any(|line| !self.before.contains(line))
    }

    /// Whether this PVC is from a template of the StatefulSet, for one of the `pods`.
    pub(crate) fn is_claim_of(&self, claim: &str, pods: &BTreeSet<String>) -> bool {
        let mut templates = list(self.request.object.get("spec"), "volumeClaimTemplates").iter().map(object_name);
        templates.any(|name| claim.strip_prefix(&format!("{name}-")).is_some_and(|pod| pods.contains(pod)))
    }

    /// Returns the warnings. The review of the chart's settings has compared its new pools already.
    pub(crate) fn check(
        &self,
        others: &PoolVariables,
        config_map: &Value,
        past: PoolPast,
    ) -> Result<Vec<String>, InjectionRefusal> {
        let Self { cluster, pool, .. } = *self;
        let pod_lines = self.pod_lines(others, config_map);
        let [before, now] = [&self.before, &self.now].map(|lines| cluster::pool_properties(cluster, pool, lines));

        let mut findings = Vec::new();
        if !self.request.old_object.is_null() {
            findings.extend(cluster::added_dead_lines([&self.before, &self.now], cluster, &pod_lines));
            if pool.roles.is_broker() {
                findings.extend(cluster::shorter_retentions([&before, &now], cluster, pool));
            }
        } else if !cluster.is_formed() {
            findings.extend(cluster::new_cluster_dead_lines(&self.now, cluster, &pod_lines));
        } else {
            let is_of_chart = annotation(config_map, REVISION_ANNOTATION).is_some();
            if past == PoolPast::Nothing && (is_of_chart || others.values().any(|lines| lines.has_pods)) {
                findings.extend(cluster::added_dead_lines([&[], &self.now], cluster, &pod_lines));
            }

            // At a reinstallation, the other pools are starting too.
            let runs = |lines: &&VariableLines| match past {
                PoolPast::Nothing => lines.has_pods,
                PoolPast::Claims => lines.is_available,
                PoolPast::Pods | PoolPast::Unknown => false,
            };
            for other in cluster.pools.iter().filter(|other| other.roles.is_broker() && pool.roles.is_broker()) {
                let Some(variables) = others.get(&other.stateful_set).filter(runs) else { continue };
                let running = cluster::pool_properties(cluster, other, &variables.stored).with_other_roles(Vec::new());
                findings.extend(cluster::new_pool_refusals([&running, &now], other, cluster, pool));
            }
        }

        let is_refused = |finding: &Finding| finding.is_refusal() && !is_newly_accepted(finding.reason, self.templates);
        let refusals = Vec::from_iter(findings.extract_if(.., |finding| is_refused(finding)));
        let Some(first) = refusals.first() else { return Ok(findings.iter().map(Finding::with_reason).collect()) };
        let messages = Vec::from_iter(refusals.iter().map(|refusal| refusal.message.as_str()));
        let message = format!(
            "{}. If this is safe by a file, envFrom or a plug-in, add the annotation {ACCEPT_ANNOTATION}: {} to the pod \
             template (in the chart: podAnnotations)",
            messages.join(". Also: "),
            first.reason
        );
        Err(InjectionRefusal::new(first.reason, message))
    }

    /// The variables of all pools after this commit. If the chart has not announced one of this pool, as after a patch of
    /// its output, those of the others are unknown.
    fn pod_lines(&self, others: &PoolVariables, config_map: &Value) -> PodLines {
        let announced = pool_variables(&self.request.object, config_map, self.cluster).next;
        let mut for_records = self.now.iter().filter(|line| decides_fate_of_records(&line.key));

        let mut pod_lines = PodLines::from([(self.pool.stateful_set.clone(), self.now.clone())]);
        if for_records.all(|line| announced.contains(line)) {
            pod_lines.extend(others.iter().map(|(name, lines)| (name.clone(), lines.next.clone())));
        }
        pod_lines
    }
}
