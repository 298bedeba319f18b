//! A cluster that follows docs/production.md, on three machines with local disks and NetworkPolicies in force. While
//! clients produce, every machine is drained and restarted, one is cut off, and one is lost for good.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::kubernetes::chart::DEDICATED;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::{CLIENT_PROPERTIES, java_command};
use crate::process::run_command;
use crate::wait;

pub(super) const PODS: &[&str] = &[
    "events-controller-0",
    "events-controller-1",
    "events-controller-2",
    "events-broker-0",
    "events-broker-1",
    "events-broker-2",
];

const TOPIC: &str = "load";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.brokers = "events-broker";
    kafka.start_production(DEDICATED)?;
    verify_placement(kafka)?;
    kafka.start_load(TOPIC)?;
    verify_network_policy(kafka)?;

    upgrade_machines(kafka)?;
    kafka.verify_isr_history("events-controller-0")?;
    cut_off_leader(kafka)?;
    lose_machine(kafka)?;

    let acknowledged = kafka.end_load(true)?;
    verify_replicas(kafka, acknowledged)?;
    kafka.verify_isr_history("events-controller-0")?;
    verify_placement(kafka)?;
    expect_no_findings(kafka)
}

fn running_workers(kafka: &KafkaPods<'_>) -> Vec<String> {
    kafka.cluster.workers.iter().filter(|worker| worker.is_on()).map(|worker| worker.name.clone()).collect()
}

fn verify_placement(kafka: &KafkaPods<'_>) -> Result<()> {
    for machine in running_workers(kafka) {
        let pods = kafka.pods_on(&machine)?;
        let is_spread = pods.len() == 2 && pods.iter().filter(|pod| pod.contains("broker")).count() == 1;
        kafka.context.verify_observed(
            &format!("{machine} has a broker and a controller"),
            is_spread,
            pods.join(" "),
        )?;
    }
    Ok(())
}

/// The same request succeeds from a Kafka pod on another machine, so it is the policy that stops it.
fn verify_network_policy(kafka: &KafkaPods<'_>) -> Result<()> {
    let url = format!("http://{}:9640/v1/status", kafka.field("pod", "events-broker-0", "{.status.podIP}")?);
    let request_from = |pod: &str| {
        let mut curl = kafka.command_in_pod(pod, "curl")?;
        run_command(curl.args(["-fsS", "--max-time", "10", &url]))
    };
    let allowed = request_from("events-broker-1")?;
    kafka.context.verify_observed("a peer reaches the port of an agent", allowed.status.success(), &allowed.stderr)?;
    let forbidden = request_from("load")?;
    // This is curl's exit code for a connection that is refused.
    kafka.context.verify_observed("the application is refused at that port", forbidden.code() == 7, forbidden.output())
}

/// As the upgrade of a node pool, it goes on as soon as a machine is back. Only the refused evictions make it wait.
fn upgrade_machines(kafka: &KafkaPods<'_>) -> Result<()> {
    let before = uids(kafka)?;
    for machine in running_workers(kafka) {
        kafka.cluster.drain(kafka.context, &machine)?;
        let worker = kafka.cluster.machine(&machine)?;
        worker.switch_off()?;
        worker.switch_on()?;
        kafka.cluster.kubectl(&["uncordon", &machine])?;
    }
    expect_whole(kafka)?;
    kafka.context.verify("every pod was replaced", uids(kafka)?.is_disjoint(&before))
}

/// The evictions begin when Kafka has noticed the fault. `faults/pods` asks for them in the seconds before.
fn cut_off_leader(kafka: &KafkaPods<'_>) -> Result<()> {
    let before = uids(kafka)?;
    let machine = kafka.machine_of(&leader(kafka)?)?;
    let unreachable = kafka.pods_on(&machine)?;
    let needed: Vec<&String> = kafka.pods.iter().filter(|pod| !unreachable.contains(pod)).collect();
    kafka.cluster.machine(&machine)?.cut_off()?;
    kafka.context.note(format_args!("{machine} is cut off"));
    let broker = needed.last().context("all pods are on one machine")?;
    kafka.context.eventually("Kafka reports partitions at their minimum of in-sync replicas", || {
        let listed = kafka.run_tool(broker, "topics", "--describe --at-min-isr-partitions")?;
        wait::holds(listed.contains(TOPIC), || listed)
    })?;
    let mut refused = BTreeSet::new();
    let claim = "kraftlet refuses the evictions of all other pods, also after the machine is not ready";
    wait::poll(wait::DEADLINE, claim, || {
        let is_noticed = kafka.cluster.check_not_ready(&machine).is_ok();
        for pod in &needed {
            let eviction = kafka.evict(pod, "")?;
            ensure!(!eviction.status.success(), "the eviction of {pod} is admitted while {machine} is cut off");
            if is_noticed && eviction.stderr.contains("DisruptionUnsafe") && refused.insert(*pod) {
                kafka.context.note(eviction.stderr);
            }
        }
        Ok(wait::holds(refused.len() == needed.len(), || format!("it has refused {refused:?}")))
    })?;
    kafka.cluster.machine(&machine)?.reconnect()?;
    expect_whole(kafka)?;
    kafka.context.verify("the cluster has healed with the same pods", uids(kafka)? == before)
}

fn lose_machine(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let machine = kafka.machine_of("events-controller-1")?;
    let lost = kafka.pods_on(&machine)?;
    let worker = kafka.cluster.machine(&machine)?;
    worker.switch_off()?;
    let zone = worker.zone.clone();
    kafka.context.eventually(&format!("the first finding of doctor names {machine}"), || {
        let report: Value = serde_json::from_str(&kafka.run_plugin(&["doctor", "-o", "json"])?.stdout)?;
        let first = &report["findings"][0];
        wait::holds(first["subject"].as_str().is_some_and(|subject| subject.contains(&machine)), || first.to_string())
    })?;
    let early = kafka.run_plugin(&["replace", "events-controller-1", "--confirm"])?;
    let is_refused = early.code() == 2 && early.output().contains("ReplacementBlocked");
    kafka.context.verify_observed("replace refuses while the machine may still run", is_refused, early.output())?;

    kafka.cluster.add_workers(&[&zone])?;
    kafka.cluster.kubectl(&["taint", "node", &machine, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"])?;
    for pod in &lost {
        kafka.expect_plugin_succeeds(&["replace", pod, "--confirm"])?;
    }
    kafka.context.verify_that("all replicas are in sync when replace ends", check_in_sync(kafka))?;
    kafka.context.verify_that("all three controllers vote when replace ends", check_voters(kafka))?;
    kafka.cluster.kubectl(&["delete", "node", &machine])?;
    expect_whole(kafka)
}

fn expect_no_findings(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("doctor has no findings", || {
        let report: Value = serde_json::from_str(&kafka.run_plugin(&["doctor", "-o", "json"])?.stdout)?;
        wait::holds(report["findings"].as_array().is_some_and(Vec::is_empty), || report["findings"].to_string())
    })
}

/// The clients have read each record when it was new. This shows that it is still there, on the new disk too.
fn verify_replicas(kafka: &KafkaPods<'_>, acknowledged: u64) -> Result<()> {
    let offsets = kafka.run_tool("events-broker-0", "get-offsets", &format!("--topic {TOPIC}"))?;
    let stored: u64 = offsets.lines().filter_map(|line| line.rsplit(':').next()?.parse::<u64>().ok()).sum();
    let claim = format!("the partitions have all {acknowledged} acknowledged records");
    kafka.context.verify_observed(&claim, stored == acknowledged, &offsets)?;
    let script = format!("busybox sha256sum /var/lib/kafka/data/log/{TOPIC}-[012]/*.log");
    let of_broker = |ordinal| kafka.in_kafka(&format!("events-broker-{ordinal}"), &script);
    let hashes = (0..3).map(of_broker).collect::<Result<BTreeSet<String>>>()?;
    kafka.context.verify_observed("all brokers have the same segments", hashes.len() == 1, format_args!("{hashes:?}"))
}

fn expect_whole(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("Kafka has all replicas in sync", || check_in_sync(kafka))?;
    kafka.context.eventually("Kafka has three voters that are caught up", || check_voters(kafka))?;
    kafka.expect_healthy()
}

fn check_in_sync(kafka: &KafkaPods<'_>) -> Result<()> {
    ask_kafka(kafka, &["in-sync", TOPIC, "3", "10"]).map(drop)
}

fn check_voters(kafka: &KafkaPods<'_>) -> Result<()> {
    ask_kafka(kafka, &["caught-up", "10", "1000", "1001", "1002"]).map(drop)
}

/// The pod of the quorum's leader.
fn leader(kafka: &KafkaPods<'_>) -> Result<String> {
    let node_id = kafka.status_at("events-controller-0", "/quorum/leader")?.as_i64().context("there is no leader")?;
    Ok(format!("events-controller-{}", node_id - 1000))
}

/// Runs a command of `e2e/java/src/ClusterClient.java` in the application's pod.
fn ask_kafka(kafka: &KafkaPods<'_>, arguments: &[&str]) -> Result<String> {
    kafka.in_application(&java_command("ClusterClient", &[&[CLIENT_PROPERTIES], arguments].concat()))
}

fn uids(kafka: &KafkaPods<'_>) -> Result<BTreeSet<String>> {
    kafka.pods.iter().map(|pod| kafka.uid(pod)).collect()
}
