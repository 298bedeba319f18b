//! Three combined nodes without the chart become five and three again while clients produce and consume. The webhook refuses to remove
//! pods too early.

use std::time::Instant;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;
use crate::kubernetes::{KAFKA_VERSION, images};
use crate::process::output_of;
use crate::wait;

/// A fault in the middle of a change.
type Fault = fn(&KafkaPods<'_>) -> Result<()>;

const ADDED_PODS: [&str; 2] = ["events-3", "events-4"];

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    first_round(kafka, KAFKA_VERSION)?;
    kafka.stop_clients()
}

/// Two more rounds with `kubectl scale`. In each, the leader is killed and a disk is lost.
pub(super) fn three_rounds(kafka: &mut KafkaPods<'_>, release: &str) -> Result<()> {
    kafka.cluster.node.import_image(&images::kafka(kafka.context, release)?)?;
    let manifests = first_round(kafka, release)?;
    round_with_faults(kafka, &manifests, kill_leader, destroy_disk)?;
    round_with_faults(kafka, &manifests, destroy_disk, kill_leader)?;
    kafka.stop_clients()
}

/// Starts the cluster and its clients, and scales as the guide does. Returns the manifests of three nodes.
fn first_round(kafka: &mut KafkaPods<'_>, release: &str) -> Result<OwnManifests> {
    let flags = format!("--quorum dynamic --kafka-version {release}");
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", &flags)?;
    manifests.remove_claims();
    manifests.allow_anonymous_clients()?;
    kafka.apply(&manifests.render())?;
    kafka.expect_healthy()?;
    kafka.expect_findings(&["DataNotPersistent"])?;

    kafka.start_clients_of_signer()?;

    let started_at = Instant::now();
    PageReader::new(kafka)?.follow("how-to/without-helm.md#Add nodes")?;
    expect_replicas_on(kafka, &ADDED_PODS)?;
    scale(kafka, 5, &["--rebalance"], started_at)?;
    expect_refused(kafka, "events", 3, &["its pool in the settings has 5"])?;
    // The votes are removed two minutes after this change.
    kafka.apply(&manifests.render_settings())?;
    expect_refused(kafka, "events", 3, &["controller 3 is a voter"])?;
    kafka.expect_findings(&["NodeRemovalUnfinished"])?;
    let started_at = Instant::now();
    PageReader::new(kafka)?.follow("how-to/without-helm.md#Remove nodes")?;
    scale(kafka, 3, &[], started_at)?;
    kafka.expect_no_restarts(true)?;
    Ok(manifests)
}

fn round_with_faults(
    kafka: &mut KafkaPods<'_>,
    manifests: &OwnManifests,
    while_adding: Fault,
    while_removing: Fault,
) -> Result<()> {
    let started_at = Instant::now();
    let mut grown = manifests.clone();
    grown.settings["pools"][0]["replicas"] = json!(5);
    kafka.apply(&grown.render_settings())?;
    kafka.kubectl(&["scale", "statefulset", "events", "--replicas=5"])?;
    kafka.context.eventually("a new controller has its vote", || {
        let voters = kafka.status_at("events-0", "/quorum/voters")?;
        wait::holds(voters.as_array().is_some_and(|voters| voters.len() > 3), || voters.to_string())
    })?;
    while_adding(kafka)?;
    scale(kafka, 5, &["--rebalance"], started_at)?;
    expect_replicas_on(kafka, &ADDED_PODS)?;

    let started_at = Instant::now();
    kafka.apply(&manifests.render_settings())?;
    kafka.context.eventually("the drain has begun", || {
        let blockers = kafka.status_at("events-4", "/stop/removalBlockers")?.to_string();
        wait::holds(!blockers.contains("NodeInSettings"), || blockers)
    })?;
    while_removing(kafka)?;
    kafka.expect_plugin_succeeds(&[&["drain", "--timeout", "10m"][..], &ADDED_PODS].concat())?;
    // It is refused for some seconds if the quorum elects a leader.
    kafka.context.eventually("kubectl scale is admitted after the drain", || {
        kafka.kubectl(&["scale", "statefulset", "events", "--replicas=3"]).map(drop)
    })?;
    scale(kafka, 3, &[], started_at)
}

fn kill_leader(kafka: &KafkaPods<'_>) -> Result<()> {
    let leader = wait::until("an agent reports the pod of the leader", || {
        let leader = kafka.status_at("events-0", "/quorum/leader")?.as_i64();
        leader.map(|node_id| format!("events-{node_id}")).context("there is no leader")
    })?;
    kill_kafka(kafka, &leader)
}

/// The disk is an `emptyDir`.
fn destroy_disk(kafka: &KafkaPods<'_>) -> Result<()> {
    kill_kafka(kafka, "events-1")?;
    kafka.kubectl(&["delete", "pod", "events-1", "--force", "--grace-period=0"]).map(drop)
}

fn kill_kafka(kafka: &KafkaPods<'_>, pod: &str) -> Result<()> {
    kafka.context.note(format_args!("killing Kafka in {pod}"));
    let container = kafka.field("pod", pod, "{.status.containerStatuses[0].containerID}")?;
    let id = container.trim_start_matches("containerd://");
    output_of(&mut kafka.cluster.node.ctr(&["tasks", "kill", "--signal", "SIGKILL", id])).map(drop)
}

pub(super) fn expect_replicas_on(kafka: &KafkaPods<'_>, pods: &[&str]) -> Result<()> {
    pods.iter().try_for_each(|pod| {
        kafka.context.eventually(&format!("{pod} has replicas"), || {
            let blockers = kafka.status_at(pod, "/stop/removalBlockers")?.to_string();
            wait::holds(blockers.contains("ReplicasNotMoved"), || blockers)
        })
    })
}

/// The command also completes a change that has begun.
fn scale(kafka: &mut KafkaPods<'_>, replicas: usize, flags: &[&str], started_at: Instant) -> Result<()> {
    let count = replicas.to_string();
    kafka.expect_plugin_succeeds(&[&["scale", "--replicas", &count, "--timeout", "10m"], flags].concat())?;
    kafka.context.report(&format!("scaled to {replicas} nodes in {} s\n", started_at.elapsed().as_secs()));
    kafka.pods = (0..replicas).map(|ordinal| format!("events-{ordinal}")).collect();
    kafka.expect_healthy()?;
    let voters = kafka.status_at("events-0", "/quorum/voters")?;
    let has_all = voters.as_array().is_some_and(|voters| voters.len() == replicas);
    kafka.context.verify_observed(&format!("the quorum has {replicas} voters"), has_all, voters)
}

/// With the subresource `scale`, which autoscalers write too, and with the StatefulSet itself, whose dry run gets the
/// refusal as a warning. The dry runs let the wait repeat a request.
pub(super) fn expect_refused(kafka: &KafkaPods<'_>, name: &str, replicas: u32, want: &[&str]) -> Result<()> {
    let change = format!(r#"-p={{"spec": {{"replicas": {replicas}}}}}"#);
    let patch = ["patch", "statefulset", name, "--type=merge", &change];
    for (flags, is_admitted) in
        [(&["--dry-run=server", "--subresource=scale"][..], false), (&["--dry-run=server"], true), (&[], false)]
    {
        // A warning is cut at 250 bytes.
        let want = if is_admitted { &["this would be refused now"] } else { want };
        kafka.context.eventually(&format!("{replicas} replicas get {want:?} {flags:?}"), || {
            let finished = kafka.kubectl_with(&[&patch, flags].concat(), "")?;
            let has_texts = want.iter().all(|text| finished.output().contains(text));
            wait::holds(finished.status.success() == is_admitted && has_texts, || finished.output())
        })?;
    }
    Ok(())
}
