//! The changes and faults that only one of the tools gets.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::cases::kubernetes::COMBINED_PODS;
use crate::cases::kubernetes::from_git::delivery::{CommitTarget, Delivery};
use crate::cases::kubernetes::scale::expect_replicas_on;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volume;
use crate::process::output_of;
use crate::wait;

/// An image that does not exist, and more pods than the machines take.
pub(super) fn revert_bad_commits(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    let good = delivery.git.values.clone();
    let start = delivery.begin()?;
    delivery.git.values["image"]["tag"] = json!("missing");
    delivery.apply()?;
    expect_pod(delivery.kafka, "events-2", "{.status.containerStatuses[0].state.waiting.reason}", "ErrImageNeverPull")?;
    delivery.git.values = good.clone();
    delivery.apply()?;
    delivery.finish("a missing image and its revert", &start, &["events-2"])?;

    let start = delivery.begin()?;
    delivery.kafka.cluster.kubectl(&["cordon", "-l", "kubernetes.io/hostname"])?;
    delivery.git.values["replicas"] = json!(4);
    delivery.apply()?;
    expect_pod(delivery.kafka, "events-3", "{.status.conditions[0].reason}", "Unschedulable")?;
    delivery.git.values = good;
    delivery.apply_until_admitted()?;
    delivery.kafka.cluster.kubectl(&["uncordon", "-l", "kubernetes.io/hostname"])?;
    delivery.finish("a pod that never starts, and its revert", &start, &[])
}

/// After `kubectl kraftlet scale`, Helm changes both fields that the plugin has changed.
pub(super) fn upgrade_after_plugin(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    let start = delivery.begin()?;
    // The machines take no new pod, so that the way back needs no drain. The command ends while it waits for the pod.
    delivery.kafka.cluster.kubectl(&["cordon", "-l", "kubernetes.io/hostname"])?;
    let scaled = delivery.kafka.run_plugin(&["scale", "--replicas", "4", "--timeout", "2s"])?.output();
    delivery.kafka.context.verify_observed("the plugin scales", scaled.contains("scaled from 3 to 4"), &scaled)?;
    delivery.apply_until_admitted()?;
    delivery.kafka.cluster.kubectl(&["uncordon", "-l", "kubernetes.io/hostname"])?;
    delivery.finish("an upgrade after the plugin", &start, &[])
}

pub(super) fn add_and_remove_pool(delivery: &mut Delivery<'_, '_, impl CommitTarget>) -> Result<()> {
    create_volume(delivery.kafka, "events-more-0")?;
    let combined = json!({"roles": ["broker", "controller"]});
    let more = json!({"name": "more", "roles": ["broker"], "replicas": 1, "nodeIds": {"first": 1000}});
    delivery.commit("a new pool", &[], |values| values["pools"] = json!([combined, more]))?;
    delivery.kafka.run_tool("events-0", "topics", "--create --topic single --replica-assignment 1000")?;
    // No broker can take this topic's fourth replica. Without it, the drain could end before the tool deletes the pool.
    delivery.kafka.run_tool("events-0", "topics", "--create --topic wide --replica-assignment 0:1:2:1000")?;
    expect_replicas_on(delivery.kafka, &["events-more-0"])?;
    let start = delivery.begin()?;
    delivery.git.values_mut()["pools"] = json!([combined]);
    delivery.expect_refused_once("events-more cannot be deleted yet")?;
    delivery.kafka.run_tool("events-0", "topics", "--delete --topic wide")?;
    delivery.apply_until_admitted()?;
    delivery.finish("one pool less", &start, &[])?;
    let offline = delivery.kafka.run_tool("events-0", "topics", "--describe --unavailable-partitions")?;
    delivery.kafka.context.verify_observed("its only replica was moved", offline.trim().is_empty(), &offline)
}

pub(super) fn replace_disk(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    let kafka = &*delivery.kafka;
    let directory_id = || {
        let voters = kafka.status_at("events-0", "/quorum/voters")?;
        let voter = voters.as_array().into_iter().flatten().find(|voter| voter["nodeId"] == 1);
        voter.and_then(|voter| voter["directoryId"].as_str()).map(str::to_owned).context("node 1 has no vote")
    };
    let former = directory_id()?;
    kafka.cluster.provide_disks()?;
    kafka.kubectl(&["delete", "pvc", "data-events-1", "--wait=false"])?;
    kafka.kubectl(&["delete", "pod", "events-1", "--grace-period=1"])?;
    kafka.context.eventually("the new disk votes under another directory id", || {
        let found = directory_id()?;
        wait::holds(found != former, || found)
    })?;
    kafka.expect_healthy()
}

pub(super) fn install_again(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    let start = delivery.begin()?;
    let offsets = |kafka: &KafkaPods<'_>| kafka.run_tool("events-0", "get-offsets", "--topic load");
    let before = offsets(delivery.kafka)?;
    output_of(&mut delivery.git.helm(delivery.kafka, &["uninstall", "events", "--cascade", "orphan"]))?;
    delivery.kafka.delete_pods(&["-l", "app=events", "--grace-period=1"])?;
    delivery.apply()?;
    delivery.finish("a second installation", &start, &[&["events"], COMBINED_PODS].concat())?;
    delivery.kafka.context.eventually("the topic has all its records", || {
        let found = offsets(delivery.kafka)?;
        wait::holds(found == before && found.contains("load:0:"), || found)
    })
}

/// The next pod makes the webhook restore the record.
pub(super) fn lose_state(delivery: &mut Delivery<'_, '_, impl CommitTarget>) -> Result<()> {
    let start = delivery.begin()?;
    let before = expect_formed(delivery.kafka)?;
    delivery.kafka.kubectl(&["delete", "configmap", "kraftlet-state"])?;
    delivery.kafka.kubectl(&["delete", "pod", "events-2", "--grace-period=1"])?;
    let restored = expect_formed(delivery.kafka)?;
    delivery.kafka.context.verify_observed("the identity is the same", restored == before, &restored)?;
    delivery.finish("a lost state", &start, &["events-2"])
}

/// Returns the record.
pub(crate) fn expect_formed(kafka: &KafkaPods<'_>) -> Result<Value> {
    kafka.context.eventually("the state has the cluster as formed, without directory ids", || {
        let text = kafka.field("configmap", "kraftlet-state", r"{.data.events\.identity\.json}")?;
        let identity: Value = serde_json::from_str(&text)?;
        wait::holds(identity["formed"] == true && identity["initialControllers"] == json!({}), || text)?;
        Ok(identity)
    })
}

fn expect_pod(kafka: &KafkaPods<'_>, pod: &str, path: &str, want: &str) -> Result<()> {
    kafka.context.eventually(&format!("{pod} is {want}"), || {
        let found = kafka.field("pod", pod, path)?;
        wait::holds(found == want, || found)
    })
}
