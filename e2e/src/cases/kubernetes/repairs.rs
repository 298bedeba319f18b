//! Follows the guides for a lost disk and for a lost quorum.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::page_reader::{PageReader, split_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;
use crate::kubernetes::volumes::create_volume;
use crate::process::output_of;

const TOOLS: &str = "kubectl exec -i events-0 -c kafka -- /run/kraftlet/kafka";

/// Creates the topic `orders` with the record `first order`.
pub(super) fn write_record<'a>(kafka: &'a KafkaPods<'a>) -> Result<PageReader<'a>> {
    let reader = PageReader::new(kafka)?;
    reader.run(&topics_command("--create --topic orders"), "")?;
    reader.run(&format!("echo 'first order' | {TOOLS} console-producer --topic orders --sync"), "")?;
    expect_record(&reader)?;
    Ok(reader)
}

pub(super) fn expect_record(reader: &PageReader<'_>) -> Result<()> {
    reader.run(&format!("{TOOLS} console-consumer --topic orders --from-beginning --max-messages 1"), "first order")
}

/// Follows the guide for a damaged disk. Then two commands at once complete an interrupted replacement of a node that runs.
pub(super) fn replace_disk(kafka: &mut KafkaPods<'_>) -> Result<()> {
    // Unlike the chart, these have a static quorum and a `clusterId`.
    kafka.install_manifests(&OwnManifests::of_new_cluster(kafka, "events", "")?)?;
    let reader = write_record(kafka)?;

    let check = |arguments: &str, code: i32, want: &str| {
        let finished = kafka.run_plugin(&Vec::from_iter(arguments.split(' ')))?;
        let is_expected = finished.code() == code && finished.output().contains(want);
        kafka.context.verify_observed(&format!("`{arguments}` prints {want:?}"), is_expected, finished.output())
    };
    let old_id = disk_id(kafka, "events-1")?;
    let confirmed = format!("replace events-1 --disk {old_id} --confirm");
    check("replace events-1 --confirm", 0, "events-1 is a voter and is in sync")?;
    reader.run(&topics_command("--create --topic single --replica-assignment 1"), "")?;
    let folder = add_spare_volume(kafka, "events-1")?;
    damage_disk(&folder)?;
    kafka.cluster.kill_container(&kafka.field("pod", "events-1", "{.status.containerStatuses[0].containerID}")?)?;
    check(&confirmed, 2, "events-1 has the only replica of single-0")?;
    kafka.context.verify("no refusal has deleted the disk", disk_id(kafka, "events-1")? == old_id)?;
    reader.run(&topics_command("--delete --topic single"), "")?;
    let (steps, _) = split_page("how-to/replace-a-disk.md", "## Move a node")?;
    // The reader expects blocks without the indentation of a list.
    reader.follow_text(&steps.replace("\n   ", "\n").replace("7b3d358f", &old_id))?;
    let new_id = disk_id(kafka, "events-1")?;
    check(&confirmed, 0, "has already been replaced")?;
    kafka.context.verify("the new disk stays", new_id != old_id && disk_id(kafka, "events-1")? == new_id)?;

    add_spare_volume(kafka, "events-2")?;
    let confirmed = format!("replace events-2 --disk {} --confirm", disk_id(kafka, "events-2")?);
    kafka.context.eventually("events-2 can stop", || {
        kafka.expect_plugin_succeeds(&Vec::from_iter(confirmed.split(' ').take(4)))
    })?;
    check(&format!("{confirmed} --timeout 1s"), 1, "to continue: kubectl kraftlet replace")?;
    let twice = format!("kubectl kraftlet {confirmed} & kubectl kraftlet {confirmed}; wait $!\n");
    reader.run(&twice, "events-2 is a voter and is in sync\nevents-2 is a voter and is in sync")?;
    let describe = topics_command("--describe --under-replicated-partitions");
    reader.run(&format!("lagging=$({describe})\necho \"$lagging\"; test -z \"$lagging\"\n"), "")?;
    let segments = format!("{}/disks/{}/events-2-spare", kafka.cluster.node.folder.display(), kafka.namespace);
    reader.run(&format!("grep -r -a -o 'first order' {segments}\n"), "first order")
}

/// The id that `replace` prints for the claim of the pod.
pub(super) fn disk_id(kafka: &KafkaPods<'_>, pod: &str) -> Result<String> {
    Ok(kafka.field("pvc", &format!("data-{pod}"), "{.metadata.uid}")?.chars().take(8).collect())
}

/// Runs `kafka-topics.sh` in the first pod.
fn topics_command(arguments: &str) -> String {
    format!("{TOOLS} topics {arguments}")
}

/// Creates an empty volume for the next claim of the pod. Returns the folder of its present volume.
pub(super) fn add_spare_volume(kafka: &KafkaPods<'_>, pod: &str) -> Result<PathBuf> {
    let spare = format!("{pod}-spare");
    create_volume(kafka, &spare)?;
    let claim = json!({"spec": {"claimRef": {"name": format!("data-{pod}")}}}).to_string();
    kafka.kubectl(&["patch", "pv", &format!("{}-{spare}", kafka.namespace), "-p", &claim])?;
    Ok(kafka.cluster.node.folder.join("disks").join(&kafka.namespace).join(pod))
}

/// Neither Kafka nor `init` accepts the log directory in this volume afterwards.
fn damage_disk(volume: &Path) -> Result<()> {
    let mut find = Command::new("find");
    let found = output_of(find.arg(volume).args(["-name", "meta.properties"]))?;
    Ok(fs::write(found.lines().next().context("the volume is not formatted")?, "version=damaged\n")?)
}

/// Deletes the volumes of two of three combined nodes, and follows the guide.
pub(super) fn recover_quorum(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[])?;
    let reader = write_record(kafka)?;
    let refused = kafka.run_plugin(&["recover-quorum", "--confirm"])?;
    let is_refused = refused.code() == 2 && refused.output().contains("RecoveryLeaderExists");
    kafka.context.verify_observed("a quorum with a leader is not recovered", is_refused, refused.output())?;
    expect_formed(kafka)?;
    lose_two_disks(kafka)?;
    kafka.upgrade_chart(&[])?;
    reader.follow("how-to/lost-quorum.md")?;
    expect_record(&reader)?;
    kafka.upgrade_chart(&[])?;
    let record = kafka.field("configmap", "events", r"{.data.recovery\.json}")?;
    kafka.context.verify_observed("helm upgrade keeps the record", record.contains("complete"), record)
}

/// Deletes the StatefulSet and two of its three pods, and gives these empty volumes.
fn lose_two_disks(kafka: &KafkaPods<'_>) -> Result<()> {
    // Without the StatefulSet, neither pod is created again while the other one still runs.
    kafka.kubectl(&["delete", "statefulset", "events", "--cascade=orphan"])?;
    kafka.delete_pods(&["events-1", "events-2", "--grace-period=1"])?;
    for pod in ["events-1", "events-2"] {
        kafka.kubectl(&["delete", &format!("pvc/data-{pod}"), &format!("pv/{}-{pod}", kafka.namespace)])?;
        fs::remove_dir_all(kafka.cluster.node.folder.join("disks").join(&kafka.namespace).join(pod))?;
        create_volume(kafka, pod)?;
    }
    Ok(())
}
