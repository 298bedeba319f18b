//! All nodes crash and disks are lost, in a cluster without a webhook in which no person has set `formed`.

use std::fs;

use anyhow::{Result, ensure};

use crate::cases::last_replica::{advises_elections, elect_unclean_leaders};
use crate::cluster::TestCluster;
use crate::cluster::files::FolderContent;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, dynamic_quorum_settings, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::harness::shared::wait_until_healthy;
use crate::wait;

const TOPIC: &str = "orders";
const RECORDS: u32 = 600;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/unmarked/static", 4, |context| run(context, LOCAL_CA)),
        TestCase::standalone(CaseTag::Kafka, "kafka/unmarked/dynamic", 4, |context| {
            run(context, &(dynamic_quorum_settings(context, 0..3)? + LOCAL_CA))
        }),
    ]
}

fn run(context: &CaseContext<'_>, settings: &str) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), settings)?;
    cluster.bring_up()?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    for pod in cluster.pods() {
        one_disk_is_lost(context, &mut cluster, &pod)?;
    }
    only_kafka_crashes(context, &mut cluster)?;
    most_disks_are_lost(context, &mut cluster)
}

/// Takes the way out that the refusal prints, after the edit alone has started no node.
fn one_disk_is_lost(context: &CaseContext<'_>, cluster: &mut TestCluster, emptied: &str) -> Result<()> {
    let good = others(cluster, &[emptied]);
    crash(cluster, &[emptied])?;
    let is_new = cluster.init(emptied)?.output().contains("the cluster is treated as new");
    context.verify(&format!("{emptied} starts as the node of a new cluster"), is_new)?;
    cluster.start_kafka(emptied)?;
    expect_refused(context, cluster, &good)?;
    cluster.set_formed()?;
    expect_refused(context, cluster, &good)?;

    replace_all_pods(cluster)?;
    let meta_properties = cluster.node(emptied)?.data_folder().join("meta.properties");
    let formatted = fs::read(&meta_properties)?;
    expect_waiting(context, cluster, emptied, "EmptyDiskPartitionsUnknown")?;
    for pod in &good {
        cluster.init(pod)?;
        cluster.start_kafka(pod)?;
    }
    rejoin(context, cluster, emptied)?;
    context.verify(&format!("{emptied} is not formatted again"), fs::read(&meta_properties)? == formatted)?;
    cluster.edit_settings(|text| text.replace("formed: true", "formed: false"))
}

/// The other pods stay, so no `init` can keep their Kafka from starting.
fn only_kafka_crashes(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.start_sidecars()?;
    wait_until_healthy(cluster)?;
    cluster.remove_record()?;
    cluster.nodes.values_mut().try_for_each(|node| node.kafka.kill())?;
    replace_pod(cluster, "demo-0")?;
    fs::remove_dir_all(cluster.node("demo-0")?.data_folder())?;

    expect_waiting(context, cluster, "demo-0", "as the agent of node")?;
    others(cluster, &["demo-0"]).iter().try_for_each(|pod| cluster.start_kafka(pod))?;
    rejoin(context, cluster, "demo-0")
}

/// `kafka/recover-quorum` continues from the state at the end.
fn most_disks_are_lost(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let emptied = ["demo-1", "demo-2"];
    crash(cluster, &emptied)?;
    let good_disk = [cluster.node("demo-0")?.data_folder()];
    let before = FolderContent::read(&good_disk)?;
    emptied.iter().try_for_each(|pod| cluster.init(pod).map(drop))?;
    emptied.iter().try_for_each(|pod| cluster.start_kafka(pod))?;
    wait::until("the empty disks have formed a new quorum", || {
        let has_records = kraftlet::storage::has_metadata_records(&cluster.node("demo-1")?.data_folder());
        wait::holds(has_records, || "demo-1 has no metadata records".to_owned())
    })?;
    expect_refused(context, cluster, &["demo-0".to_owned()])?;

    crash(cluster, &emptied)?;
    cluster.set_formed()?;
    emptied.iter().try_for_each(|pod| expect_waiting(context, cluster, pod, "EmptyDiskPartitionsUnknown"))?;
    let changes = FolderContent::read(&good_disk)?.changes_since(&before);
    context.verify_observed("the good disk is unchanged", changes.is_empty(), format_args!("{changes:?}"))
}

fn crash(cluster: &mut TestCluster, emptied: &[&str]) -> Result<()> {
    cluster.remove_record()?;
    replace_all_pods(cluster)?;
    emptied.iter().try_for_each(|pod| Ok(fs::remove_dir_all(cluster.node(pod)?.data_folder())?))
}

fn replace_all_pods(cluster: &mut TestCluster) -> Result<()> {
    cluster.pods().iter().try_for_each(|pod| replace_pod(cluster, pod))
}

/// Kills its processes, and empties its run folder.
fn replace_pod(cluster: &mut TestCluster, pod: &str) -> Result<()> {
    let node = cluster.node_mut(pod)?;
    node.kafka.kill_if_started();
    node.sidecar.kill_if_started();
    fs::remove_dir_all(node.run_folder())?;
    Ok(fs::create_dir(node.run_folder())?)
}

fn expect_refused(context: &CaseContext<'_>, cluster: &mut TestCluster, pods: &[String]) -> Result<()> {
    for pod in pods {
        let finished = cluster.try_init(pod, &cluster.settings_file(), &[])?;
        let is_refused = finished.code() == 2 && finished.output().contains("[ClusterNotMarkedFormed]");
        context.verify_observed(&format!("{pod} does not start"), is_refused, finished.output())?;
    }
    Ok(())
}

fn expect_waiting(context: &CaseContext<'_>, cluster: &mut TestCluster, pod: &str, text: &str) -> Result<()> {
    let finished = cluster.try_init(pod, &cluster.settings_file(), &[])?;
    let waits = finished.code() == 1 && finished.output().contains(text);
    context.verify_observed(&format!("{pod} waits: {text}"), waits, finished.output())
}

/// Runs `init` until it succeeds, and elects leaders if it advises that. All replicas then have all records.
fn rejoin(context: &CaseContext<'_>, cluster: &mut TestCluster, emptied: &str) -> Result<()> {
    let good = others(cluster, &[emptied]);
    wait::until(&format!("init of {emptied} succeeds"), || {
        let finished = cluster.try_init(emptied, &cluster.settings_file(), &[])?;
        let output = finished.output();
        if advises_elections(&output) {
            elect_unclean_leaders(context, cluster, &good[0])?;
        }
        ensure!(finished.code() == 0, "{output}");
        Ok(())
    })?;
    cluster.start_kafka(emptied)?;
    cluster.wait_for_all_brokers()?;
    let client = cluster.client()?;
    client.wait_in_sync(TOPIC)?;
    context
        .verify_that(&format!("with a new disk of {emptied}, all records remain"), client.consume(TOPIC, RECORDS))
        .map(drop)
}

fn others(cluster: &TestCluster, pods: &[&str]) -> Vec<String> {
    cluster.pods().into_iter().filter(|pod| !pods.contains(&pod.as_str())).collect()
}
