//! `kraftlet init` on a broker that was the last replica in sync, and has lost its disk.
//!
//! Kafka would elect its empty replicas, and the other broker would delete its records. The case follows "If the last
//! replica in sync is lost" in `docs/reference/repairs.md`. Then it overrides the check, to show that the records depend on it.

use std::fs;

use anyhow::{Result, ensure};
use jiff::Timestamp;

use crate::cluster::settings::SmallLayout::Dedicated;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::cluster::{TestCluster, files};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::process::run_command;
use crate::wait;

const TOPIC: &str = "orders";
const RECORDS: u32 = 100;
const SURVIVOR: &str = "broker-0";
const LAST: &str = "broker-1";

/// `kafka-leader-election.sh`.
const ELECTION_TOOL: &str = "org.apache.kafka.tools.LeaderElectionCommand";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/last-replica", 4, last_replica)]
}

fn last_replica(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Dedicated(1), LOCAL_CA)?;
    cluster.edit_settings(|text| text.replace("[broker], replicas: 1", "[broker], replicas: 2"))?;
    cluster.add_pods(vec![LAST.to_owned()]);
    start_new_brokers(context, &mut cluster)?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    cluster.client()?.call(&["fill", "single", "11", "1", "1", "1"])?;

    lose_last_replica(context, &mut cluster)?;
    elect_unclean_leaders(context, &cluster, SURVIVOR)?;
    let output = cluster.init(LAST)?.output();
    for text in ["reports 3 replicas to copy to this node", "the records of single-0 had no other replica"] {
        context.verify_observed(&format!("init prints: {text}"), output.contains(text), &output)?;
    }
    cluster.start_kafka(LAST)?;
    context.eventually("both replicas are in sync", || cluster.client()?.call(&["in-sync", TOPIC, "2", "5"]))?;
    context.verify_that("all records are consumed", cluster.client()?.consume(TOPIC, RECORDS))?;

    lose_last_replica(context, &mut cluster)?;
    override_erases_the_records(context, &mut cluster)
}

/// The brokers are formatted when the quorum has a leader and no broker runs: one before and one after `formed: true`.
fn start_new_brokers(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.init("demo-0")?;
    cluster.start_kafka("demo-0")?;
    let controller = cluster.node("demo-0")?;
    let client = KraftletClient::read(&controller.store_folder())?;
    context.eventually("the quorum has a leader", || client.quorum(&controller.listener_at(9093)?)?)?;
    for pod in [SURVIVOR, LAST] {
        let output = cluster.init(pod)?.output();
        context.verify_observed(&format!("{pod} is new"), output.contains("node id is not registered"), &output)?;
        if pod == SURVIVOR {
            cluster.set_formed()?;
        }
    }
    cluster.start_kafka(SURVIVOR)?;
    cluster.start_kafka(LAST)?;
    cluster.wait_for_all_brokers()
}

/// Both brokers stop, and the second loses its disk. The first starts again with all records, but is not in sync.
fn lose_last_replica(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.node_mut(SURVIVOR)?.kafka.stop()?;
    let last = cluster.node_mut(LAST)?;
    last.kafka.stop()?;
    fs::remove_dir_all(last.data_folder())?;
    expect_wait(context, cluster, LAST, &["EmptyDiskPartitionsUnknown", "broker 10: cannot connect"])?;
    cluster.start_kafka(SURVIVOR)?;
    cluster.wait_for_brokers(1)?;
    expect_wait(context, cluster, LAST, &["EmptyDiskPartitionsAtRisk", "no leader for orders-0, orders-1, orders-2;"])
}

fn override_erases_the_records(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    context.verify("the other broker has records", stored_bytes(cluster)? > 0)?;
    cluster.edit_settings(|text| {
        text.replace("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [{LAST}@{}]\n", Timestamp::now()))
    })?;
    context.verify("init reports the override", cluster.init(LAST)?.output().contains("EmptyDiskLossAccepted"))?;
    cluster.start_kafka(LAST)?;
    cluster.wait_for_all_brokers()?;
    // If the broker is unfenced before its replicas are assigned to the new directory, its next start elects it.
    if !has_all_leaders(cluster)? {
        cluster.node_mut(LAST)?.kafka.stop()?;
        cluster.start_kafka(LAST)?;
    }
    context.eventually("the other broker has deleted all records", || {
        let bytes = stored_bytes(cluster)?;
        ensure!(bytes == 0, "it has {bytes} bytes");
        Ok(())
    })
}

/// Runs init until it prints all `texts`. It must exit with 1 each time, and must not format the disk.
pub(crate) fn expect_wait(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    pod: &str,
    texts: &[&str],
) -> Result<()> {
    let settings = cluster.settings_file();
    let output = wait::poll(wait::DEADLINE, &format!("init of {pod} prints {texts:?}"), || {
        let finished = cluster.try_init(pod, &settings, &[])?;
        let output = finished.output();
        ensure!(finished.code() == 1, "init of {pod} exits with {}; want 1:\n{output}", finished.code());
        Ok(wait::holds(texts.iter().all(|text| output.contains(text)), || output.clone()).map(|()| output))
    })?;
    context.note(output);
    context.verify(&format!("{pod} waits, and is not formatted"), !cluster.node(pod)?.data_folder().exists())
}

/// Whether `init` reports partitions without a leader, and prints the command for their elections.
pub(crate) fn advises_elections(output: &str) -> bool {
    output.contains("no leader for") && output.contains("--confirm`")
}

/// Kafka's tool stands in for `recover-quorum`, which needs pods. Both elect the same if the running replicas are equal.
/// `kubernetes/cures` runs the printed command.
pub(crate) fn elect_unclean_leaders(context: &CaseContext<'_>, cluster: &TestCluster, pod: &str) -> Result<()> {
    let node = cluster.node(pod)?;
    let mut tool = cluster.release.tool(&context.testbed.cache, ELECTION_TOOL)?;
    tool.args(["--bootstrap-server", &node.listener_at(9092)?]);
    tool.arg("--command-config").arg(node.run_folder().join("client.properties"));
    let output = run_command(tool.args(["--election-type", "unclean", "--all-topic-partitions"]))?.output();
    // The exit code is 1 if a partition has no running replica.
    let is_elected = output.contains("Successfully completed leader election (UNCLEAN)");
    context.verify_observed("the tool elects leaders", is_elected, &output)
}

fn has_all_leaders(cluster: &TestCluster) -> Result<bool> {
    let node = cluster.node(SURVIVOR)?;
    let client = KraftletClient::read(&node.store_folder())?;
    Ok(client.topics(&node.listener_at(9092)?)?.iter().all(|partition| partition.contains("has leader")))
}

/// The size of the topic's segments on the broker that has kept its disk.
fn stored_bytes(cluster: &TestCluster) -> Result<u64> {
    let data = cluster.node(SURVIVOR)?.data_folder();
    let partitions: Vec<_> = (0..3).map(|index| data.join(format!("{TOPIC}-{index}"))).collect();
    let files = files::walk(&partitions)?;
    let segments = files.iter().filter(|(path, _)| path.extension().is_some_and(|extension| extension == "log"));
    Ok(segments.map(|(_, metadata)| metadata.len()).sum())
}
