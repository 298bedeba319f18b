//! The manifests of `kraftlet new-cluster`: how the scheduler spreads their pods, and the rack, the heap and the metrics
//! of a running node.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use regex::Regex;
use serde_json::json;

use crate::cases::kubernetes::page_reader::read_page;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::{OwnManifests, parse_yaml};
use crate::kubernetes::volumes::create_volume;
use crate::process::output_of;
use crate::wait;

pub(super) const PODS: &[&str] = &["events-0"];

const GUIDE: &str = include_str!("../../../../docs/how-to/monitoring.md");

/// Names and zones of `Node` objects without a kubelet. Pods are scheduled on them, and never start.
const MACHINES: [(&str, &str); 4] =
    [("stand-in-1", "north"), ("stand-in-2", "north"), ("stand-in-3", "south"), ("stand-in-4", "west")];

const STAND_IN_LABEL: &str = "stand-in";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    spread_over_machines(kafka)?;
    disks_on_one_machine(kafka)?;

    kafka.kubectl(&["delete", "statefulset", "spread", "bound", "--ignore-not-found"])?;
    kafka.kubectl(&["delete", "pods", "-l", "app in (spread, bound)", "--force"])?;
    kafka.cluster.kubectl(&["delete", "persistentvolumes", "-l", STAND_IN_LABEL, "--wait=false"])?;
    kafka.cluster.kubectl(&["delete", "nodes", "-l", STAND_IN_LABEL])?;

    running_node(kafka)?;
    cleaner_without_memory(kafka)
}

/// Kafka survives this error, and only its log shows it.
fn cleaner_without_memory(kafka: &KafkaPods<'_>) -> Result<()> {
    let alter = "/run/kraftlet/kafka configs --alter --entity-type brokers --entity-name 0 \
        --add-config log.cleaner.dedupe.buffer.size=1073741824";
    kafka.kubectl(&["exec", "events-0", "-c", "kafka", "--", "bash", "-ec", alter])?;
    kafka.expect_findings(&[
        "critical  events-0: Kafka  KafkaOutOfMemory",
        "Kafka is still running",
        "events-0: Kafka has logged",
    ])
}

fn spread_over_machines(kafka: &KafkaPods<'_>) -> Result<()> {
    for (name, zone) in MACHINES {
        let labels =
            json!({STAND_IN_LABEL: "true", "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone});
        let resources = json!({"cpu": "16", "memory": "64Gi", "pods": "10"});
        let status = json!({"capacity": resources, "conditions": [{"type": "Ready", "status": "True"}]});
        let metadata = json!({"name": name, "labels": labels});
        let machine = json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status});
        kafka.kubectl_with(&["create", "-f", "-"], &machine.to_string())?.require_success("kubectl create")?;
    }
    kafka.context.eventually("the machines have no taints", || {
        let taints = kafka.cluster.kubectl(&["get", "nodes", "-o", "jsonpath={.items[*].spec.taints}"])?;
        wait::holds(taints.trim().is_empty(), || taints)
    })?;

    let mut manifests = OwnManifests::of_new_cluster(kafka, "spread", "")?;
    manifests.remove_claims();
    for spec in manifests.stateful_set_specs() {
        // The selector keeps the pods away from the real machine.
        spec["template"]["spec"]["nodeSelector"] = json!({STAND_IN_LABEL: "true"});
    }
    kafka.apply(&manifests.render())?;

    kafka.context.eventually("three pods are in three zones, and each has the zone of its machine", || {
        let mut zones = BTreeSet::new();
        for pod in kafka.list("pods")? {
            let machine = MACHINES.iter().find(|(name, _)| pod["spec"]["nodeName"] == *name);
            let (_, zone) = machine.context("a pod is not scheduled")?;
            ensure!(pod["metadata"]["annotations"]["kraftlet.dev/zone"] == *zone, "want {zone}: {}", pod["metadata"]);
            zones.insert(zone);
        }
        wait::holds(zones.len() == 3, || format!("{zones:?}"))
    })
}

/// The scheduler counts the other machines as empty, although these disks cannot move there.
fn disks_on_one_machine(kafka: &KafkaPods<'_>) -> Result<()> {
    let [(machine, _), ..] = MACHINES;
    let on_machine = json!([{"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]}]);
    for ordinal in 0..3 {
        let claim = format!("data-bound-{ordinal}");
        let metadata = json!({"name": format!("{}-{claim}", kafka.namespace), "labels": {STAND_IN_LABEL: "true"}});
        let spec = json!({
            "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/stand-in"},
            "claimRef": {"namespace": kafka.namespace, "name": claim},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": on_machine}]}},
        });
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec});
        kafka.apply(&volume.to_string())?;
    }
    kafka.apply(&OwnManifests::of_new_cluster(kafka, "bound", "")?.render())?;
    kafka.context.eventually("each pod is scheduled on the machine with its disk", || {
        let found = kafka.kubectl(&["get", "pods", "-l", "app=bound", "-o", "jsonpath={.items[*].spec.nodeName}"])?;
        wait::holds(found.split_whitespace().eq([machine; 3]), || found)
    })
}

fn running_node(kafka: &KafkaPods<'_>) -> Result<()> {
    create_volume(kafka, "events-0")?;
    let page = read_page("reference/own-manifests.md#Replace features of the chart")?;
    let variable = page.lines().find(|line| line.contains("name: KAFKA_OPTS")).context("the guide has no variable")?;
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", "--replicas 1")?;
    for spec in manifests.stateful_set_specs() {
        let variables = spec["template"]["spec"]["containers"][0]["env"].as_array_mut();
        variables.context("Kafka has no variables")?.push(parse_yaml(variable)?[0].take());
    }
    kafka.apply(&manifests.render())?;

    kafka.expect_ready()?;
    kafka.context.eventually("Kafka uses the zone of its machine as its rack", || {
        let rack = kafka.status_at("events-0", "/rack")?;
        wait::holds(rack == "zone-a", || rack.to_string())
    })?;

    // Kafka creates the series of a topic with their first event. A record without a key fails in a compacted topic.
    let produce = "echo record | /run/kraftlet/kafka console-producer --topic orders
        /run/kraftlet/kafka console-consumer --topic orders --partition 0 --offset 0 --max-messages 1
        /run/kraftlet/kafka topics --topic stock --create --config cleanup.policy=compact
        echo record | /run/kraftlet/kafka console-producer --topic stock";
    kafka.kubectl(&["exec", "events-0", "-c", "kafka", "--", "bash", "-ec", produce])?;

    let address = format!("http://{}:9404/metrics", kafka.field("pod", "events-0", "{.status.podIP}")?);
    let metrics = output_of(kafka.cluster.node.in_network("curl".as_ref()).args(["--silent", "--fail", &address]))?;
    let (_, table) = GUIDE.split_once("| series |").context("the guide lists no series")?;
    for series in Regex::new(r"`((?:kafka|jvm)_\w+)`")?.captures_iter(table) {
        let is_exposed = metrics.lines().any(|line| line.starts_with(&series[1]));
        kafka.context.verify(&format!("the JMX agent exposes {}", &series[1]), is_exposed)?;
    }
    let heap = metrics.lines().find_map(|line| line.strip_prefix(r#"jvm_memory_max_bytes{area="heap"} "#));
    let share = heap.context("the metrics have no heap")?.parse::<f64>()? / f64::from(1 << 30);
    // The JVM does not count one of its survivor spaces.
    kafka.context.verify_observed("the heap is half of the memory limit", (0.47..=0.5).contains(&share), share)
}
