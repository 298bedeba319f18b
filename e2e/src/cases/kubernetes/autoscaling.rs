//! A HorizontalPodAutoscaler scales dedicated brokers from three to five and back while clients produce and consume,
//! without a change of the settings. Before that, the brokers of one rack restart together.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::cases::kubernetes::scale::expect_replicas_on;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;
use crate::wait;

pub(super) const PODS: &[&str] = &["events-controller-0", "events-broker-0", "events-broker-1", "events-broker-2"];

const OPTIONAL_PODS: [&str; 2] = ["events-broker-3", "events-broker-4"];

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    start(kafka)?;
    restart_rack(kafka)?;
    kafka.start_clients_of_signer()?;
    expect_restart_order(kafka, "brokers with a common partition restart one after the other", 0)?;

    autoscale(kafka, 5)?;
    expect_replicas_on(kafka, &OPTIONAL_PODS)?;
    kafka.expect_healthy()?;

    // After 25 warnings about one object, client-go sends only one in five minutes. Those about missing metrics count too.
    kafka.kubectl(&["delete", "horizontalpodautoscaler", "events-broker"])?;
    autoscale(kafka, 3)?;
    kafka.expect_event("events-broker", "FailedRescale")?;
    kafka.context.eventually("the removed brokers are unregistered", || {
        let log = kafka.kubectl(&["logs", "events-broker-0", "-c", "kraftlet"])?;
        wait::holds(log.matches("BrokerUnregistered").count() == OPTIONAL_PODS.len(), || log)
    })?;
    kafka.expect_no_restarts(true)?;
    kafka.stop_clients()
}

/// The chart cannot leave the number of pods to an autoscaler.
fn start(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", "--mode dedicated --controllers 1")?;
    manifests.allow_anonymous_clients()?;
    manifests.settings["pools"][1]["maxReplicas"] = json!(5);
    manifests.settings["membership"] = json!({"scaleDown": "auto"});

    // All brokers lose their `emptyDir` when the rack restarts, so none can tell `init` that there are no partitions.
    manifests.remove_claims();
    let entries = Vec::from_iter(PODS[1..].iter().map(|pod| format!("{pod}@{}", jiff::Timestamp::now())));
    manifests.settings["storage"] = json!({"formatEmptyDiskOf": entries});

    kafka.brokers = "events-broker";
    kafka.apply(&manifests.render())?;
    kafka.expect_healthy()
}

/// All pods are in one zone, and there is no topic yet.
fn restart_rack(kafka: &KafkaPods<'_>) -> Result<()> {
    let template = json!({"metadata": {"annotations": {"changed": "true"}}});
    let change = json!({"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}, "template": template}});
    kafka.kubectl(&["patch", "statefulset", "events-broker", "-p", &change.to_string()])?;
    kafka.kubectl(&["patch", "pdb", "events-broker", "--type=merge", r#"-p={"spec": {"maxUnavailable": 3}}"#])?;
    kafka.expect_findings(&["PodTemplateOutdated"])?;
    expect_restart_order(kafka, "brokers without a common partition restart together", 2)?;
    let printed = kafka.expect_plugin_succeeds(&["restart", "--only-pending", "--parallel-racks"])?.stdout;
    let before_first_ready = printed.split(": ready again").next().unwrap_or_default();
    let is_parallel = before_first_ready.matches(": evicted").count() == 3 && printed.contains("3 pods of events");
    kafka.context.verify_observed("only the three changed pods are evicted, and at once", is_parallel, &printed)?;
    kafka.expect_healthy()
}

/// `together` is the number of brokers that restart together with the first one.
fn expect_restart_order(kafka: &KafkaPods<'_>, claim: &str, together: usize) -> Result<()> {
    kafka.context.eventually(claim, || {
        let printed = kafka.expect_plugin_succeeds(&["restart", "--parallel-racks", "--dry-run"])?.stdout;
        wait::holds(printed.matches("together with").count() == together, || printed)
    })
}

/// An autoscaler enforces its limits even without metrics.
fn autoscale(kafka: &mut KafkaPods<'_>, replicas: usize) -> Result<()> {
    let target = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events-broker"});
    let autoscaler = json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "events-broker"},
        "spec": {"scaleTargetRef": target, "minReplicas": replicas, "maxReplicas": replicas},
    });
    let started_at = Instant::now();
    kafka.apply(&autoscaler.to_string())?;
    kafka.pods.truncate(1);
    kafka.pods.extend((0..replicas).map(|ordinal| format!("events-broker-{ordinal}")));
    kafka.context.eventually(&format!("there are {replicas} brokers"), || {
        let pods = kafka.kubectl(&["get", "pods", "-l", "role=broker", "-o", "name"])?;
        ensure!(pods.lines().count() == replicas, "{pods}");
        Ok(())
    })?;
    kafka.expect_healthy()?;
    kafka.context.report(&format!("autoscaled to {replicas} brokers in {} s\n", started_at.elapsed().as_secs()));
    Ok(())
}
