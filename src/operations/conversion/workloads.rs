//! Finds the workloads that run Kafka, and refuses manifests that are not those of one cluster without kraftlet.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::base::Reason;
use crate::kubernetes::{CLUSTER_ANNOTATION, INJECT_ANNOTATION, annotation, list, object_name, text};
use crate::manifest::{InjectionRefusal, KafkaContainer};
use crate::operations::conversion::file_objects::{FileObjects, namespace};
use crate::operations::conversion::former_config::{FormerConfig, known_profile};
use crate::operations::conversion::former_pool::{ConversionOptions, FormerPool, NEW_MANIFESTS, roles};
use crate::workloads::KAFKA_CONTAINER;

/// The pools, those with brokers first.
pub(super) fn find_pools<'a>(
    all: &[&'a Value],
    options: &ConversionOptions<'_>,
) -> Result<Vec<FormerPool<'a>>, InjectionRefusal> {
    InjectionRefusal::join(all.iter().map(|object| annotation_refusal(object)))?;

    let objects = FileObjects::new(all);
    let workloads = kafka_workloads(all, &objects, options);
    let mut brokers = 0_u32;
    for (workload, _, config) in &workloads {
        if roles(object_name(workload), config, options).ok().is_none_or(|roles| roles.is_broker()) {
            let replicas = workload.pointer("/spec/replicas").and_then(Value::as_u64).unwrap_or(1);
            brokers = brokers.saturating_add(replicas.max(1).try_into().unwrap_or(u32::MAX));
        }
    }

    let mut pools = Vec::new();
    let mut refusals = Vec::new();
    for (workload, index, config) in workloads {
        match FormerPool::read(workload, index, config, objects.beside(workload), brokers, options) {
            Ok(pool) => pools.push(pool),
            Err(refusal) => refusals.push(refusal),
        }
    }
    if refusals.is_empty() {
        refusals.extend(check_one_cluster(all, &pools, options).err());
    }
    if !refusals.is_empty() {
        InjectionRefusal::join(refusals.into_iter().map(Some).chain(pools.iter().map(|pool| pool.refusal.clone())))?;
    }
    pools.sort_by_key(|pool| !pool.roles.is_broker());
    Ok(pools)
}

/// A second run would print another cluster id, which the disks refuse.
fn annotation_refusal(object: &Value) -> Option<InjectionRefusal> {
    let pod = object.pointer("/spec/template")?;
    let found = [INJECT_ANNOTATION, CLUSTER_ANNOTATION].into_iter().find(|name| annotation(pod, name).is_some())?;
    let message = format!(
        "the pods of {} already have the annotation {found}, and converting them again would give them a different \
         cluster id; check this file with kraftlet inject --check, or convert the original file",
        object_name(object)
    );
    Some(InjectionRefusal::new(Reason::ManifestInvalid, message))
}

/// Each workload with the index of Kafka's container. Clients and Kafka Connect often run in Kafka's image, so that alone
/// counts only with a disk, or if nothing else is found.
fn kafka_workloads<'a>(
    all: &[&'a Value],
    objects: &FileObjects<'a>,
    options: &ConversionOptions<'_>,
) -> Vec<(&'a Value, usize, FormerConfig)> {
    let mut nodes = Vec::new();
    let mut others = Vec::new();
    for &workload in all.iter().filter(|object| text(object, "kind") != Some("Job")) {
        let is_stateful = text(workload, "kind") == Some("StatefulSet");
        let has_flag = is_stateful && options.roles.iter().any(|(name, _)| name == object_name(workload));
        let Some((index, config)) = kafka_container(workload, objects, has_flag) else { continue };
        let has_disk = !list(workload.get("spec"), "volumeClaimTemplates").is_empty();
        let runs_connect =
            ["connect-distributed", "connect-standalone", "mirror-maker"].iter().any(|name| config.scripts.has(name));
        let is_node = has_flag
            || config.has("process.roles")
            || (is_stateful && config.is_of_node())
            || (has_disk && !runs_connect);
        if is_node {
            nodes.push((workload, index, config));
        } else {
            others.push((workload, index, config));
        }
    }
    if nodes.is_empty() { others } else { nodes }
}

/// The index and the properties of the container that has Kafka's name or image, or the properties of a node.
/// If `--roles` names the workload, its likeliest container counts in any case.
pub(super) fn kafka_container<'a>(
    workload: &'a Value,
    objects: &FileObjects<'a>,
    has_flag: bool,
) -> Option<(usize, FormerConfig)> {
    let pod = workload.pointer("/spec/template")?;
    let objects = objects.beside(workload);
    let found = KafkaContainer::find(pod).ok();
    let mut likeliest = None;
    for (index, container) in list(pod.get("spec"), "containers").iter().enumerate() {
        if found.as_ref().is_some_and(|kafka| kafka.container != container) {
            continue;
        }
        let config = FormerConfig::read(&objects, pod, container);
        let has_image = text(container, "image").and_then(known_profile).is_some();
        let is_named = has_image || text(container, "name") == Some(KAFKA_CONTAINER);
        if is_named || config.is_of_node() {
            return Some((index, config));
        }
        likeliest.get_or_insert((index, config));
    }
    likeliest.filter(|_| has_flag)
}

fn check_one_cluster(
    all: &[&Value],
    pools: &[FormerPool<'_>],
    options: &ConversionOptions<'_>,
) -> Result<(), InjectionRefusal> {
    let names = Vec::from_iter(pools.iter().map(FormerPool::name));
    let namespaces = BTreeSet::from_iter(pools.iter().map(|pool| namespace(pool.set)));
    let cluster_ids = BTreeSet::from_iter(pools.iter().filter_map(|pool| pool.config.literal("cluster.id")));

    let sets = all.iter().filter(|object| text(object, "kind") == Some("StatefulSet"));
    let sets = Vec::from_iter(sets.map(|set| object_name(set))).join(", ");

    let message = if pools.is_empty() && !sets.is_empty() {
        format!(
            "no StatefulSet is recognised as Kafka (found {sets}); select Kafka's StatefulSet with --roles \
             NAME=broker,controller, and add --kafka-version unless its image tag is the Kafka version"
        )
    } else if pools.is_empty() {
        format!("the manifests have no StatefulSet that runs Kafka; add one, or {NEW_MANIFESTS}")
    } else if namespaces.len() > 1 || cluster_ids.len() > 1 {
        format!("{} differ in their namespaces or cluster ids; use a separate file for each cluster", names.join(", "))
    } else if let Some((unknown, _)) = options.roles.iter().find(|(name, _)| !names.contains(&name.as_str())) {
        format!("--roles names {unknown}, expected one of {}", names.join(", "))
    } else if !pools.iter().any(|pool| pool.roles.is_controller()) || !pools.iter().any(|pool| pool.roles.is_broker()) {
        format!(
            "{} lacks brokers or controllers; include all StatefulSets of the cluster in the file",
            names.join(", ")
        )
    } else {
        return Ok(());
    };
    Err(InjectionRefusal::new(Reason::ManifestInvalid, message))
}
