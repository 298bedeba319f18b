//! The drain of a broker with a thousand partitions and 2 GB, with a restart of its agent in the middle.
//!
//! For comparison, the partitions first move to that broker with Kafka's own tool and the same throttle.

use std::fs;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result};
use kraftlet::kafka::node_id::NodeId;
use regex::Regex;
use serde_json::json;

use crate::bench::BenchmarkFigure;
use crate::cases::drain::throttle;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CaseContext, CaseTag, TestCase, WHOLE_MACHINE};
use crate::kraftlet_client::KraftletClient;
use crate::process::{output_of, resident_kb};
use crate::{bench, wait};

const POD: &str = "demo-broker-1";
const TOPIC: &str = "large";
const PARTITIONS: i32 = 1000;
const BYTES: f64 = 2e9;
const BYTES_PER_SECOND: u32 = 20_000_000;

/// `kafka-reassign-partitions.sh`.
const REASSIGN_TOOL: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";

pub fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Bench, "bench/drain", WHOLE_MACHINE, run).only_on_request()]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let spec = ClusterSpec::new("4.4.0", NodeLayout::Dedicated).replicas(2);
    let cluster = &mut TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
    cluster.programs.kraftlet = bench::build_release_binary(&[])?;
    bring_up(cluster)?;
    cluster.client()?.call(&["fill", TOPIC, "0", &PARTITIONS.to_string(), "20", "100000"])?;
    let tool_s = move_with_tool(context, cluster)?;

    cluster.edit_settings(|text| text.replace("replicas: 2", "replicas: 1") + &throttle(BYTES_PER_SECOND))?;
    let started_at = Instant::now();
    cluster.start_sidecars()?;
    let (_, mib, _) = wait_for_progress(context, cluster, PARTITIONS)?;
    let (left, _, minutes) = wait_for_progress(context, cluster, PARTITIONS * 6 / 10)?;
    let (first_peak_kb, interrupted_at) = (resident_kb(cluster.node(POD)?.sidecar.pid()?, "VmHWM")?, Instant::now());
    cluster.node_mut(POD)?.sidecar.kill()?;
    cluster.start_sidecar(POD)?;
    context.eventually("the broker is drained", || cluster.node(POD)?.sidecar.check_logged(0, &["BrokerDrained"]))?;
    let (seconds, rest_s) = (started_at.elapsed().as_secs_f64(), interrupted_at.elapsed().as_secs());
    let peak_kb = resident_kb(cluster.node(POD)?.sidecar.pid()?, "VmHWM")?.max(first_peak_kb);

    context.report(&format!("drain {seconds:.0} s, Kafka's tool {tool_s:.0} s; {mib} MiB were reported at first\n"));
    context.report(&format!("with {left} replicas left, {minutes} min were reported, and {rest_s} s were needed\n"));
    context.verify_observed(
        "the reported size is right",
        (f64::from(mib) * 1_048_576.0 / BYTES - 1.0).abs() < 0.01,
        mib,
    )?;
    let figures = [
        BenchmarkFigure::at_most(
            "rate, % of the throttle",
            100.0 * BYTES / seconds / f64::from(BYTES_PER_SECOND),
            100.0,
            110.0,
        ),
        BenchmarkFigure::at_most("time, times that of Kafka's tool", seconds / tool_s, 1.25, 3.0),
        BenchmarkFigure::at_most("sidecar, peak memory, KB", peak_kb, 10_000.0, 12_000.0),
    ];
    bench::report(context, &figures)
}

/// With the optimizing compiler of the JVM, which other cases turn off. Without it, TLS is slower than the throttle.
fn bring_up(cluster: &mut TestCluster) -> Result<()> {
    cluster.init_all()?;
    for node in cluster.nodes.values_mut() {
        let mut java =
            cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder);
        // This variable takes precedence over the command line.
        node.kafka.start(java.env("_JAVA_OPTIONS", "-XX:TieredStopAtLevel=4"))?;
    }
    cluster.wait_for_all_brokers()
}

/// Moves all partitions from broker 0 to broker 1, and returns the seconds.
fn move_with_tool(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<f64> {
    let broker = cluster.first_broker()?;
    let (client, address) = (KraftletClient::read(&broker.store_folder())?, broker.listener_at(9091)?);
    let moves = (0..PARTITIONS).map(|partition| json!({"topic": TOPIC, "partition": partition, "replicas": [1]}));
    let plan = context.folder.join("plan.json");
    fs::write(&plan, json!({"version": 1, "partitions": Vec::from_iter(moves)}).to_string())?;
    let tool = |arguments: &[&str]| -> Result<Command> {
        let mut tool = cluster.release.tool(&context.testbed.cache, REASSIGN_TOOL)?;
        tool.args(["--bootstrap-server", &broker.listener_at(9092)?]).arg("--reassignment-json-file").arg(&plan);
        tool.arg("--command-config").arg(broker.run_folder().join("client.properties")).args(arguments);
        Ok(tool)
    };
    let mut execute = tool(&["--execute", "--throttle", &BYTES_PER_SECOND.to_string()])?;
    let (target, started_at) = (NodeId::try_from(1)?, Instant::now());
    output_of(&mut execute)?;
    context.eventually("all partitions have moved", || {
        let left = client.query(&address, async |one| one.reassignments_of(target).await)?.len();
        wait::holds(left == 0, || format!("{left} are left"))
    })?;
    let seconds = started_at.elapsed().as_secs_f64();
    // This removes the throttle.
    output_of(&mut tool(&["--verify"])?)?;
    Ok(seconds)
}

/// Waits until the agent reports at most so many replicas. Returns them, their MiB, and the minutes if it has them.
fn wait_for_progress(context: &CaseContext<'_>, cluster: &TestCluster, most: i32) -> Result<(i32, u32, String)> {
    let pattern = Regex::new(r"(\d+) replicas with (\d+) MiB left to move(?:, for about (\d+) min)?")?;
    context.eventually(&format!("at most {most} replicas are left"), || {
        let conditions = cluster.node(POD)?.agent()?.status()?["conditions"].to_string();
        let found = pattern.captures(&conditions).with_context(|| conditions.clone())?;
        let (left, minutes): (i32, _) = (found[1].parse()?, found.get(3).map_or("no", |one| one.as_str()));
        wait::holds(left <= most, || conditions.clone())?;
        Ok((left, found[2].parse()?, minutes.to_owned()))
    })
}
