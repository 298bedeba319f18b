//! A replication throttle that no reassignment needs blocks a stop only while its topic gets more than its rate.

use anyhow::{Context, Result};

use crate::cases::effective_config::{expect_condition, run_printed_command, set_dynamic};
use crate::cases::full_listener::expect_verdict;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/forgotten-throttle", 3, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster =
        TestCluster::from_spec(context.testbed, &context.folder, &ClusterSpec::new("4.4.0", NodeLayout::Combined))?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    cluster.client()?.round_trip("orders", 3)?;

    for node in cluster.nodes.values() {
        set_dynamic(node, 9091, "follower.replication.throttled.rate", "1024")?;
    }
    run_tools(
        context,
        &cluster,
        "kafka configs --alter --topic orders --add-config 'follower.replication.throttled.replicas=*'",
    )?;
    let node = cluster.node("demo-2")?;
    expect_condition(context, node, "ReplicationThrottleForgotten")?;
    expect_verdict(context, node, 200, "")?;

    run_tools(context, &cluster, "seq -f %01000.0f 2000 | kafka console-producer --topic orders")?;
    expect_verdict(context, node, 503, "permits 1024 bytes/s, and its topics receive")?;

    let status = node.agent()?.status()?;
    run_printed_command(
        context,
        &cluster,
        status["stop"]["blockers"][0]["message"].as_str().context("nothing blocks")?,
    )?;
    let configs = run_tools(context, &cluster, "kafka configs --describe --topic orders")?;
    context.verify_observed("the printed command has ended the throttle", !configs.contains("replicas=*"), &configs)?;
    expect_verdict(context, node, 200, "")
}
