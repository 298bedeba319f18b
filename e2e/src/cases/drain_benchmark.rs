//! The drain of a broker with a thousand partitions and 2 GB, with a restart of its agent in the middle.
//!
//! For comparison, the partitions first move to that broker with Kafka's own tool and the same throttle.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result};
use kraftlet::kafka::NodeId;
use regex::Regex;
use serde_json::json;

use crate::bench::BenchmarkFigure;
use crate::cases::drain::throttle;
use crate::cluster::TestCluster;
use crate::cluster::files::walk;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CaseContext, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::process::{output_of, own_peak_kb};
use crate::{bench, wait};

const POD: &str = "demo-broker-1";
const TOPIC: &str = "large";
const PARTITIONS: i32 = 1000;
const BYTES: f64 = 2e9;
const BYTES_PER_SECOND: u32 = 20_000_000;

/// `kafka-reassign-partitions.sh`.
const REASSIGN_TOOL: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";

const MIB: f64 = 1_048_576.0;

/// What the agent has reported at one time, and the records on the disk of the target.
struct ProgressSample {
    at: Instant,
    replicas: i32,
    mib: f64,
    minutes: Option<f64>,
    arrived_bytes: f64,
}

impl ProgressSample {
    /// In percent of all bytes. The agent counts a replica with all its bytes until its move has ended.
    fn size_error(&self) -> f64 {
        100.0 * (self.mib * MIB + self.arrived_bytes - BYTES).abs() / BYTES
    }
}

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/drain", run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let spec = ClusterSpec::new("4.4.0", NodeLayout::Dedicated).replicas(2);
    let cluster = &mut TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
    cluster.programs.kraftlet = context.testbed.release_binary()?;
    bring_up(cluster)?;
    cluster.client()?.call(&["fill", TOPIC, "0", &PARTITIONS.to_string(), "20", "100000"])?;
    let tool_s = move_with_tool(context, cluster)?;

    cluster.edit_settings(|text| text.replace("replicas: 2", "replicas: 1") + &throttle(BYTES_PER_SECOND))?;
    let started_at = Instant::now();
    cluster.start_sidecars()?;
    let first = wait_for_progress(context, cluster, PARTITIONS)?;
    // By now, Kafka has used up the burst that its throttle allows.
    let early = wait_for_progress(context, cluster, PARTITIONS * 8 / 10)?;
    let middle = wait_for_progress(context, cluster, PARTITIONS * 4 / 10)?;
    let first_peak_kb = own_peak_kb(cluster.node(POD)?.sidecar.pid()?)?;
    let interrupted_at = Instant::now();
    cluster.node_mut(POD)?.sidecar.kill()?;
    cluster.start_sidecar(POD)?;
    context.eventually("the broker is drained", || cluster.node(POD)?.sidecar.check_logged(0, &["BrokerDrained"]))?;
    let (seconds, rest_s) = (started_at.elapsed().as_secs_f64(), interrupted_at.elapsed().as_secs_f64());
    let peak_kb = own_peak_kb(cluster.node(POD)?.sidecar.pid()?)?.max(first_peak_kb);

    let (mib, left, minutes) = (first.mib, middle.replicas, middle.minutes.context("no time is reported")?);
    context.report(&format!("drain {seconds:.0} s, Kafka's tool {tool_s:.0} s; {mib} MiB were reported at first\n"));
    context.report(&format!("with {left} replicas left, {minutes} min were reported, and {rest_s:.0} s were needed\n"));
    let percent = |bytes: f64, seconds: f64| 100.0 * bytes / seconds / f64::from(BYTES_PER_SECOND);
    let steady = percent(middle.arrived_bytes - early.arrived_bytes, (middle.at - early.at).as_secs_f64());
    let size_error = [&first, &early, &middle].map(ProgressSample::size_error).into_iter().fold(0.0, f64::max);
    context.verify_observed("the first size is right", (mib * MIB / BYTES - 1.0).abs() < 0.01, mib)?;
    let figures = [
        BenchmarkFigure::at_most("rate of the whole drain, % of the throttle", percent(BYTES, seconds), 100.0, 110.0),
        BenchmarkFigure::at_most("steady rate, % above or below the throttle", (steady - 100.0).abs(), 10.0, 30.0),
        BenchmarkFigure::at_most("error of the reported size, % of all", size_error, 10.0, 15.0),
        // It is rounded up to minutes.
        BenchmarkFigure::at_most("error of the reported time, s", (60.0 * minutes - rest_s).abs(), 60.0, 90.0),
        BenchmarkFigure::at_most("time, times that of Kafka's tool", seconds / tool_s, 1.25, 3.0),
        BenchmarkFigure::at_most("sidecar, peak of its own memory, KB", peak_kb, 6_000.0, 8_000.0),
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

/// Waits until the agent reports at most so many replicas.
fn wait_for_progress(context: &CaseContext<'_>, cluster: &TestCluster, most: i32) -> Result<ProgressSample> {
    let pattern = Regex::new(r"(\d+) replicas with (\d+) MiB left to move(?:, about (\d+) min remaining)?")?;
    context.eventually(&format!("at most {most} replicas are left"), || {
        let conditions = cluster.node(POD)?.agent()?.status()?["conditions"].to_string();
        let found = pattern.captures(&conditions).with_context(|| conditions.clone())?;
        let (replicas, minutes) = (found[1].parse()?, found.get(3).map(|one| one.as_str().parse()).transpose()?);
        wait::holds(replicas <= most, || conditions.clone())?;
        let files = walk(&[cluster.first_broker()?.data_folder()])?;
        let is_segment =
            |path: &Path| path.extension() == Some("log".as_ref()) && !path.to_string_lossy().contains("-delete");
        let arrived_bytes = files.iter().filter(|(path, _)| is_segment(path)).map(|(_, file)| file.len() as f64).sum();
        Ok(ProgressSample { at: Instant::now(), replicas, mib: found[2].parse()?, minutes, arrived_bytes })
    })
}
