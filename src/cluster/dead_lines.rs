//! Finds the properties for records that have no effect.
//!
//! They are refused when they are added or changed, and in a new cluster. A node that has run with one restarts, and
//! `doctor` fails. Such a line is never passed on to the nodes that it was meant for, because it could delete records.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::{Finding, Reason};
use crate::cluster::config_values::is_same_value;
use crate::cluster::derived_properties::replication_lines;
use crate::cluster::dynamic_configs::{in_smallest_unit, smallest_unit_key};
use crate::cluster::kafka_rules::misspelling_for_records;
use crate::cluster::model::Cluster;
use crate::cluster::pool::{Pool, ProcessRoles};
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::property_readers::is_read_by;
use crate::cluster::record_keys::{decides_fate_of_records, kafka_default, protects_less};
use crate::cluster::server_properties::ServerProperties;
use crate::kafka::MIN_INSYNC_REPLICAS;

/// The lines in the properties files and variables of each pool, by its StatefulSet. Those of a missing pool are unknown.
pub type PodLines = BTreeMap<String, Vec<PropertyLine>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLine {
    pub line: PropertyLine,
    /// The line, the cause, and where the line belongs.
    pub message: String,
}

/// The variables that the webhook knows while it reviews one object of a change.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SeenVariables<'a> {
    pub stored: &'a PodLines,
    /// The part that no later object of the same change can replace.
    pub lasting: &'a PodLines,
}

/// Those of the settings and of each pool.
pub fn dead_lines(cluster: &Cluster, pod_lines: &PodLines) -> Vec<DeadLine> {
    let settings = cluster.properties.all_lines();
    let lines = settings.iter().chain(pod_lines.values().flatten());
    find_among(lines.filter(|line| !has_default(line)), cluster, pod_lines)
}

/// The refusals for a StatefulSet of a new cluster, whose variables are `own`.
///
/// `init` refuses the dead lines of the settings alone. It does not see the variables of other pools, and no longer refuses
/// a broker once the controllers have formed the cluster.
pub(crate) fn new_cluster_dead_lines(own: &[PropertyLine], cluster: &Cluster, pod_lines: &PodLines) -> Vec<Finding> {
    let settings = cluster.properties.all_lines();
    let no_pods = PodLines::new();
    let is_for_records = |line: &&PropertyLine| decides_fate_of_records(&line.key) && !has_default(line);
    let of_settings = find_among(settings.iter().filter(is_for_records), cluster, &no_pods);

    let others = settings.iter().chain(pod_lines.values().flatten()).filter(is_for_records);
    let others = others.filter(|line| !of_settings.iter().any(|dead| dead.line == **line));
    let dead = find_among(own.iter().filter(|line| !has_default(line)).chain(others), cluster, pod_lines);
    dead.into_iter().map(|dead| Finding::refusal(Reason::PropertiesUnused, dead.message)).collect()
}

/// All, as far as one node can tell from its `properties`.
pub fn dead_lines_of_node(cluster: &Cluster, pool: &Pool, properties: &ServerProperties) -> Vec<DeadLine> {
    let all = properties.replaced.iter().chain(&properties.lines).chain(&properties.of_other_roles);
    let own = all.filter(|line| matches!(line.origin, PropertyOrigin::File(_) | PropertyOrigin::Environment(_)));
    dead_lines(cluster, &PodLines::from([(pool.stateful_set.clone(), own.cloned().collect())]))
}

/// A refusal for each property without effect that `now` has and `before` has not, so a cluster that runs with one can make
/// other changes. It is a warning if the rest of the change may give the property its effect.
pub(crate) fn added_dead_lines(
    before: &[PropertyLine],
    now: &[PropertyLine],
    cluster: &Cluster,
    variables: SeenVariables<'_>,
) -> Vec<Finding> {
    let known = BTreeSet::from_iter(before.iter().map(identity));
    let dead = find_among(now.iter().filter(|line| !known.contains(&identity(line))), cluster, variables.stored);
    let lasting = find_among(dead.iter().map(|dead| &dead.line), cluster, variables.lasting);
    let lasting = BTreeSet::from_iter(lasting.iter().map(|dead| identity(&dead.line)));

    let finding = |dead: &DeadLine| {
        if lasting.contains(&identity(&dead.line)) {
            Finding::refusal(Reason::PropertiesUnused, dead.message.clone())
        } else {
            Finding::warning(Reason::PropertiesUnused, format!("unless the variables change too, {}", dead.message))
        }
    };
    dead.iter().map(finding).collect()
}

/// Each line is compared only with the few that decide the fate of records, so the time grows linearly.
fn find_among<'a>(lines: impl Iterator<Item = &'a PropertyLine>, cluster: &Cluster, pods: &PodLines) -> Vec<DeadLine> {
    let for_records = |lines: &[PropertyLine]| {
        Vec::from_iter(lines.iter().filter(|line| decides_fate_of_records(&line.key)).cloned())
    };
    let settings = for_records(&cluster.properties.all_lines());
    let pods = PodLines::from_iter(pods.iter().map(|(pool, lines)| (pool.clone(), for_records(lines))));

    let mut known = BTreeSet::new();
    let mut dead = Vec::new();
    for line in lines.filter(|line| known.insert(identity(line))) {
        let message = if decides_fate_of_records(&line.key) {
            cause(line, &nodes_that_need(line, cluster, &settings, &pods), cluster)
                .map(|cause| format!("{} ({}) {cause}", line.quoted(), line.origin))
        } else {
            misspelling_for_records(line, cluster.kafka_version)
        };
        dead.extend(message.map(|message| DeadLine { line: line.clone(), message }));
    }
    dead
}

/// Why the `nodes` do not do what the line says; `None` if some do, or if they keep more.
fn cause(line: &PropertyLine, nodes: &[(ProcessRoles, ServerProperties)], cluster: &Cluster) -> Option<String> {
    let has_line =
        |properties: &ServerProperties| properties.lines.contains(line) || properties.replaced.contains(line);
    let has_effect = |properties: &ServerProperties| match properties.line_in_use(&line.key) {
        Some(used) => has_value(line, &in_smallest_unit(&used.key, &used.value)),
        None => kafka_default(&line.key).is_some_and(|value| has_value(line, value)),
    };

    // With eligible leader replicas, the active controller stores its own value for all brokers.
    if line.key == MIN_INSYNC_REPLICAS && cluster.metadata_version.has_eligible_leaders() {
        let in_use = |is_broker| {
            let of_kind = nodes.iter().filter(move |(roles, _)| roles.is_broker() == is_broker);
            of_kind.filter_map(|(_, node)| node.line_in_use(MIN_INSYNC_REPLICAS))
        };
        let quoted = |other: &PropertyLine| format!("{} ({})", other.quoted(), other.origin);
        let differs = |other: &&PropertyLine| !has_value(line, &other.value);
        let advice = "set a single value in properties.all";
        if let Some(stored) = in_use(false).find(differs)
            && in_use(true).any(|used| used == line)
        {
            return Some(format!(
                "has no effect, because the controllers store {} for all brokers: {advice}",
                quoted(stored)
            ));
        }

        // Not a variable: two StatefulSets change one after the other, so one of them must be admitted first.
        if let Some(unread) = in_use(true).filter(|used| used.origin != PropertyOrigin::Default).find(differs)
            && line.origin == PropertyOrigin::Settings("controller")
            && in_use(false).any(|used| used == line)
        {
            return Some(format!("would replace {} on all brokers: {advice}", quoted(unread)));
        }
    }

    if nodes.iter().any(|(_, node)| has_effect(node)) {
        return None;
    }
    if !nodes.iter().any(|(_, node)| has_line(node)) {
        return Some("is set only on nodes that ignore it: move it to properties.all in the settings".to_owned());
    }
    let mut in_use =
        nodes.iter().filter(|(_, node)| has_line(node)).filter_map(|(_, node)| node.line_in_use(&line.key));
    let hiding = in_use.find(|used| protects_less(used, line))?;
    Some(format!(
        "is overridden by {} ({}), which retains less data: change or remove the overriding value",
        hiding.quoted(),
        hiding.origin
    ))
}

/// The roles and the properties for records of each kind of node that needs the key of this line.
fn nodes_that_need(
    line: &PropertyLine,
    cluster: &Cluster,
    settings: &[PropertyLine],
    pods: &PodLines,
) -> Vec<(ProcessRoles, ServerProperties)> {
    let has_key = |other: &&PropertyLine| smallest_unit_key(&other.key) == smallest_unit_key(&line.key);

    // A pool whose lines are unknown may have the same file or variable. Pools often share those for the minimum.
    let mut assumed = Vec::new();
    if let Some(own) = pods.values().find(|lines| lines.contains(line)) {
        assumed.extend(own.iter().filter(|other| other.origin == line.origin).cloned());
    } else if line.key == MIN_INSYNC_REPLICAS {
        assumed.extend(pods.values().flatten().filter(|other| other.key == line.key).cloned());
    }

    let mut unknown = BTreeSet::new();
    let mut nodes = Vec::new();
    for pool in cluster.pools.iter().filter(|pool| is_read_by(&line.key, pool.roles)) {
        let own = pods.get(&pool.stateful_set);
        if own.is_some() || unknown.insert(pool.roles) {
            let defaults = replication_lines(cluster, pool.roles);
            let lines = defaults.iter().chain(settings).chain(own.unwrap_or(&assumed)).filter(has_key);
            nodes.push((pool.roles, ServerProperties::of_roles(lines.cloned().collect(), pool.roles)));
        }
    }
    nodes
}

/// Such as the 168 hours of Kafka's sample file.
fn has_default(line: &PropertyLine) -> bool {
    kafka_default(&line.key).is_some_and(|value| has_value(line, value))
}

/// `value` is in the smallest unit.
fn has_value(line: &PropertyLine, value: &str) -> bool {
    is_same_value(&in_smallest_unit(&line.key, &line.value), value)
}

fn identity(line: &PropertyLine) -> (&PropertyOrigin, &str, &str) {
    (&line.origin, &line.key, &line.value)
}
