//! What the variables of a new or changed StatefulSet do to records.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::base::{Finding, Reason};
use crate::cluster;
use crate::cluster::{Cluster, PodLines, Pool, PropertyLine, SeenVariables, decides_fate_of_records};
use crate::inject::{AdmissionRequest, variable_lines};
use crate::kubernetes::{ACCEPT_ANNOTATION, REVISION_ANNOTATION, annotation, list, object_name};
use crate::manifest::InjectionRefusal;
use crate::validation::claims::is_recreation;
use crate::validation::variables::is_newly_accepted;

pub(crate) struct VariableChange<'a> {
    request: &'a AdmissionRequest,
    cluster: &'a Cluster,
    pub pool: &'a Pool,
    /// Null for a new StatefulSet.
    old_template: &'a Value,
    template: &'a Value,
    before: Vec<PropertyLine>,
    now: Vec<PropertyLine>,
}

impl<'a> VariableChange<'a> {
    /// `None` if the request leaves the properties of all pools as they are.
    pub(crate) fn of(request: &'a AdmissionRequest, cluster: &'a Cluster) -> Option<Self> {
        let pool = cluster.pool(object_name(&request.object))?;
        let old_template = request.old_object.pointer("/spec/template").unwrap_or(&Value::Null);
        let template = request.object.pointer("/spec/template").unwrap_or(&Value::Null);
        let before = variable_lines(old_template, cluster);
        let now = variable_lines(template, cluster);

        let is_change = if request.old_object.is_null() { !is_recreation(request) } else { before != now };
        is_change.then_some(Self { request, cluster, pool, old_template, template, before, now })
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

    /// Describes a change of a variable for the retention of running brokers, in either direction.
    pub(crate) fn changed_retention(&self) -> Option<Finding> {
        let is_of_retention = |line: &&PropertyLine| cluster::is_retention(cluster::smallest_unit_key(&line.key));
        let is_same = self.before.iter().filter(is_of_retention).eq(self.now.iter().filter(is_of_retention));
        let message = format!("a variable for the retention of pool {} changes", self.pool.stateful_set);
        (self.has_running_brokers() && !is_same).then(|| Finding::warning(Reason::RetentionDropped, message))
    }

    /// Returns the warnings. `others` has the stored variables of the other pools.
    pub(crate) fn check(&self, others: PodLines) -> Result<Vec<String>, InjectionRefusal> {
        let Self { cluster, pool, .. } = *self;
        let own = PodLines::from([(pool.stateful_set.clone(), self.now.clone())]);
        let stored = PodLines::from_iter(others.into_iter().chain(own.clone()));

        let mut findings = if self.request.old_object.is_null() && cluster.is_formed() != Ok(true) {
            cluster::new_cluster_dead_lines(&self.now, cluster, &stored)
        } else {
            // The chart may change the variables of the other pools after this StatefulSet.
            let lasting = if annotation(self.template, REVISION_ANNOTATION).is_some() { &own } else { &stored };
            cluster::added_dead_lines(&self.before, &self.now, cluster, SeenVariables { stored: &stored, lasting })
        };
        if self.has_running_brokers() {
            let before = cluster::pool_retention(cluster, pool, &self.before);
            findings.extend(cluster::shorter_retention(
                pool,
                before,
                &cluster::pool_retention(cluster, pool, &self.now),
            ));
        }

        let templates = [self.old_template, self.template];
        let is_refused = |finding: &Finding| finding.is_refusal() && !is_newly_accepted(finding.reason, templates);
        let refusals = Vec::from_iter(findings.extract_if(.., |finding| is_refused(finding)));
        let Some(first) = refusals.first() else { return Ok(findings.iter().map(Finding::with_reason).collect()) };
        let messages = Vec::from_iter(refusals.iter().map(|refusal| refusal.message.as_str()));
        let message = format!(
            "{}. If a file, envFrom or a plug-in makes this safe, add the annotation {ACCEPT_ANNOTATION}: {} to the \
             pod template (in the chart: podAnnotations)",
            messages.join(". Also: "),
            first.reason
        );
        Err(InjectionRefusal::new(first.reason, message))
    }

    fn has_running_brokers(&self) -> bool {
        self.pool.roles.is_broker() && !self.request.old_object.is_null()
    }
}
