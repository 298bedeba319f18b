//! Follows the guide for old disks, first with one and then with all. A copy of a volume's folder stands in for a snapshot.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::cases::kubernetes::COMBINED_PODS;
use crate::cases::kubernetes::page_reader::split_page;
use crate::cases::kubernetes::repairs::write_record;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::output_of;
use crate::wait;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[])?;
    let reader = write_record(kafka)?;
    let (one_disk, all_disks) = split_page("how-to/old-disk.md", "## If all disks were restored on purpose")?;
    take_snapshots(kafka)?;

    // The new leader fences the killed brokers in the order of their ids, so the last one is the last in sync.
    restore(kafka, &["events-2"])?;
    expect_refusal(kafka, "events-2", "--confirm`")?;
    reader.follow_text(&one_disk)?;
    kafka.expect_healthy()?;

    restore(kafka, COMBINED_PODS)?;
    let refusal = expect_refusal(kafka, "events-0", "[DiskOutdated]")?;
    kafka.expect_findings(&["InitFailed", "RecoveryMajorityIntact"])?;
    let command = refusal.split('`').nth(1).context("the refusal has no command")?;
    let in_guide = command.replace(&format!(" -n {}", kafka.namespace), "");
    kafka.context.verify("the guide has the command of the refusal", all_disks.contains(&in_guide))?;
    reader.run(command, "patched")?;
    reader.follow_text(&all_disks)?;
    kafka.expect_healthy()?;
    kafka.context.eventually("the webhook records the nodes again", || recorded_offset(kafka))?;
    reader.run(&format!("grep -r -a -o 'first order' {}\n", volume(kafka, "events-2").display()), "first order")
}

/// Returns when the record is newer than the snapshots.
fn take_snapshots(kafka: &KafkaPods<'_>) -> Result<()> {
    for pod in &kafka.pods {
        let folder = volume(kafka, pod);
        // Kafka may rename a file meanwhile.
        wait::until("the volume is copied", || {
            output_of(Command::new("cp").arg("-aT").arg(&folder).arg(folder.with_extension("snapshot")))
        })?;
    }
    let committed = kafka.status_at("events-0", "/quorum/highWatermark")?.as_i64().context("there is no leader")?;
    kafka.context.eventually("the record is newer than the snapshots", || {
        let offset = recorded_offset(kafka)?;
        wait::holds(offset > committed + 20, || format!("it has offset {offset}"))
    })
}

/// Kills all pods, and starts them again with the snapshots of some.
fn restore(kafka: &KafkaPods<'_>, pods: &[&str]) -> Result<()> {
    cut_power(kafka, COMBINED_PODS)?;
    for pod in pods {
        let folder = volume(kafka, pod);
        fs::remove_dir_all(&folder)?;
        output_of(Command::new("cp").arg("-aT").arg(folder.with_extension("snapshot")).arg(&folder))?;
    }
    kafka.upgrade_chart(&[])
}

/// Kills these pods. Their StatefulSet is deleted, so that they stay away until the next upgrade of the chart.
pub(super) fn cut_power(kafka: &KafkaPods<'_>, pods: &[&str]) -> Result<()> {
    kafka.kubectl(&["delete", "statefulset", "events", "--cascade=orphan", "--ignore-not-found"])?;
    let containers = pods.iter().map(|pod| kafka.field("pod", pod, "{.status.containerStatuses[0].containerID}"));
    let containers = containers.collect::<Result<Vec<_>>>()?;
    kafka.kubectl(&[&["delete", "pods", "--grace-period=1", "--wait=false"], pods].concat())?;
    for container in containers {
        // The container may have ended already.
        let _ = kafka.cluster.kill_container(&container);
    }
    kafka.delete_pods(&[&["--grace-period=1", "--ignore-not-found"], pods].concat())
}

pub(super) fn expect_refusal(kafka: &KafkaPods<'_>, pod: &str, text: &str) -> Result<String> {
    kafka.context.eventually(&format!("init of {pod} prints {text}"), || {
        let log = kafka.kubectl(&["logs", pod, "--container", kraftlet::kubernetes::INIT_CONTAINER])?;
        ensure!(log.contains(text), "{log}");
        Ok(log)
    })
}

/// The lowest offset of the three nodes.
fn recorded_offset(kafka: &KafkaPods<'_>) -> Result<i64> {
    let text = kafka.field("configmap", "kraftlet-state", r"{.data.events\.log-ends\.json}")?;
    let record: Value = serde_json::from_str(&text)?;
    let offsets = ["0", "1", "2"].map(|node_id| record["nodes"][node_id]["endOffset"].as_i64());
    offsets.into_iter().min().flatten().with_context(|| format!("a node is missing in {text}"))
}

pub(super) fn volume(kafka: &KafkaPods<'_>, pod: &str) -> PathBuf {
    kafka.cluster.node.folder.join("disks").join(&kafka.namespace).join(pod)
}
