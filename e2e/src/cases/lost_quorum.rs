//! `storage.formatEmptyDiskOf` rebuilds a static quorum in which two of three combined nodes have lost their disks.

use std::fs;

use anyhow::Result;

use crate::cases::last_replica::expect_wait;
use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};

const TOPIC: &str = "orders";
const RECORDS: u32 = 100;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/lost-quorum", 4, lost_quorum)]
}

fn lost_quorum(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), LOCAL_CA)?;
    cluster.bring_up()?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    cluster.client()?.wait_in_sync(TOPIC)?;
    cluster.set_formed()?;
    format_one_disk(context, &mut cluster)
}

/// The broker in demo-0 keeps running.
fn format_one_disk(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    lose_two_disks(cluster)?;
    expect_wait(
        context,
        cluster,
        "demo-1",
        &["EmptyDiskLeaderMissing", "broker 0 is running and was in sync for all of these partitions"],
    )?;
    let state = fs::read_to_string(cluster.node("demo-0")?.data_folder().join("__cluster_metadata-0/quorum-state"))?;
    let [first, second] = if state.contains("\"leaderId\":1") { ["demo-2", "demo-1"] } else { ["demo-1", "demo-2"] };
    let accepted = format!("storage:\n  formatEmptyDiskOf: [{first}@{}]\n", jiff::Timestamp::now());
    cluster.edit_settings(|text| text.replace("storage:\n", &accepted))?;
    cluster.init(first)?;
    cluster.start_kafka(first)?;
    cluster.edit_settings(|text| text.replace(&accepted, "storage:\n"))?;
    start_last_node(context, cluster, second)
}

fn lose_two_disks(cluster: &mut TestCluster) -> Result<()> {
    for pod in ["demo-1", "demo-2"] {
        let node = cluster.node_mut(pod)?;
        node.kafka.kill()?;
        fs::remove_dir_all(node.data_folder())?;
    }
    Ok(())
}

fn start_last_node(context: &CaseContext<'_>, cluster: &mut TestCluster, pod: &str) -> Result<()> {
    let output = cluster.init(pod)?.output();
    context.verify_observed(
        &format!("{pod} passes the normal checks"),
        output.contains("EmptyDiskVerified"),
        &output,
    )?;
    cluster.start_kafka(pod)?;
    cluster.wait_for_all_brokers()?;
    let client = cluster.client()?;
    client.wait_caught_up(&[0, 1, 2])?;
    client.wait_in_sync(TOPIC)?;
    context.verify_that("all records are consumed", client.consume(TOPIC, RECORDS)).map(drop)
}
