//! What an idle agent costs its Kafka: the CPU time and the bytes of one node with and without its agent. The requests
//! and bytes of a much larger cluster come from a model.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::bench::BenchmarkFigure;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::harness::case::{CaseContext, TestCase};
use crate::process::{BUILD_DEADLINE, output_within};
use crate::testbed::programs::cargo;
use crate::{bench, wait};

const POD: &str = "demo-0";
const PARTITIONS_PER_TOPIC: u32 = 50;

/// The agent lists the log directories once in this time.
const MEASURE_TIME: Duration = Duration::from_secs(60);

/// Linux keeps 15 characters of the names of Kafka's network threads and request handlers.
const REQUEST_THREADS: &str = "data-plane-kafk";

/// Of Kafka's process: counters, or their rates.
#[derive(Debug, Clone, Copy)]
pub(super) struct KafkaUsage {
    pub cpu: f64,
    request_cpu: f64,
    /// Read and written, on sockets and in files.
    bytes: f64,
}

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/watching", run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut model = cargo(&["test", "--workspace", "--test", "it", "--", "--nocapture"]);
    model.args(["watching_200_000_partitions", "verdict_queries_every_peer"]).env("KRAFTLET_MODEL_NODES", "100");
    let output = output_within(&mut model, BUILD_DEADLINE)?;
    let lines: Vec<&str> = output.lines().filter(|line| line.contains("model: ")).collect();
    context.verify_observed("the model has printed its figures", !lines.is_empty(), &output)?;
    context.report(&(lines.join("\n") + "\n"));

    let cluster = &mut small_cluster(context, "4.4.0", SmallLayout::Combined(1), LOCAL_CA)?;
    cluster.programs.kraftlet = context.testbed.release_binary()?;
    cluster.init_all()?;
    let node = cluster.node(POD)?;
    let mut java = cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder);
    // This variable takes precedence over the command line.
    cluster.node_mut(POD)?.kafka.start(java.env("_JAVA_OPTIONS", "-Xmx2g"))?;
    cluster.wait_for_all_brokers()?;

    let mut figures = Vec::new();
    let mut topics = 0;
    for partitions in [1_000, 10_000] {
        while topics * PARTITIONS_PER_TOPIC < partitions {
            let count = PARTITIONS_PER_TOPIC.to_string();
            cluster.client()?.call(&["fill", &format!("shop.orders.v1.{topics:05}"), "0", &count, "0", "0"])?;
            topics += 1;
        }
        wait_for_logs(context, cluster, partitions)?;
        let with = measure_with_agent(context, cluster, partitions)?;
        let without = measure(cluster)?;
        for (name, usage) in [("no agent", without), ("with the agent", with)] {
            let (cpu, requests, kb) = (100.0 * usage.cpu, 100.0 * usage.request_cpu, usage.bytes / 1000.0);
            context.report(&format!(
                "{partitions} partitions, {name}: {cpu:.2} % of a core, {requests:.2} % for requests, {kb:.1} kB/s\n"
            ));
        }
        let added_cpu = 100.0 * (with.request_cpu - without.request_cpu);
        let added_kb = (with.bytes - without.bytes) / 1000.0;
        figures.push(BenchmarkFigure::at_most(
            format!("{partitions} partitions, added % of a core"),
            added_cpu,
            1.0,
            2.0,
        ));
        figures.push(BenchmarkFigure::at_most(format!("{partitions} partitions, added kB/s"), added_kb, 20.0, 20.0));
    }
    bench::report(context, &figures)
}

/// The broker creates the logs after the controller has responded.
fn wait_for_logs(context: &CaseContext<'_>, cluster: &mut TestCluster, partitions: u32) -> Result<()> {
    cluster.stop_java_client()?;
    let checkpoint = cluster.node(POD)?.data_folder().join("replication-offset-checkpoint");
    context.eventually(&format!("the broker has {partitions} partitions"), || {
        let text = fs::read_to_string(&checkpoint)?;
        let count = text.lines().nth(1).unwrap_or_default();
        wait::holds(count == partitions.to_string(), || count.to_owned())
    })
}

fn measure_with_agent(context: &CaseContext<'_>, cluster: &mut TestCluster, partitions: u32) -> Result<KafkaUsage> {
    cluster.start_sidecar(POD)?;
    let agent = cluster.node(POD)?.agent()?;
    context.eventually("the agent has read all partitions", || {
        agent.check_leaf_verified()?;
        agent.check_response_contains("/v1/safe-to-stop", &format!("{partitions} partitions"))
    })?;
    let usage = measure(cluster)?;
    let started_at = Instant::now();
    let verdict = agent.prestop()?.body;
    let seconds = started_at.elapsed().as_secs_f64();
    context.verify_observed("the stop is safe", verdict.contains("\"safe\": true"), verdict)?;
    context.report(&format!("{partitions} partitions: the verdict on a stop after {seconds:.1} s\n"));
    cluster.node_mut(POD)?.sidecar.stop()?;
    Ok(usage)
}

/// Returns cores and bytes a second.
fn measure(cluster: &TestCluster) -> Result<KafkaUsage> {
    let pid = cluster.node(POD)?.kafka.pid()?;
    let before = counters(pid)?;
    let started_at = Instant::now();
    wait::pause(MEASURE_TIME);
    let after = counters(pid)?;
    let seconds = started_at.elapsed().as_secs_f64();
    Ok(KafkaUsage {
        cpu: (after.cpu - before.cpu) / seconds,
        request_cpu: (after.request_cpu - before.request_cpu) / seconds,
        bytes: (after.bytes - before.bytes) / seconds,
    })
}

/// The CPU time that the Kafka of these pods has spent on requests.
pub(super) fn request_cpu_seconds(cluster: &TestCluster, pods: &[impl AsRef<str>]) -> Result<f64> {
    // A read fails if one of the JVM's threads ends meanwhile.
    let of_pod = |pod| wait::until("the CPU time is read", || counters(cluster.node(pod)?.kafka.pid()?));
    pods.iter().map(|pod| Ok(of_pod(pod.as_ref())?.request_cpu)).sum()
}

pub(super) fn cpu_seconds(pid: u32) -> Result<f64> {
    wait::until("the CPU time is read", || Ok(counters(pid)?.cpu))
}

/// Returns seconds and bytes since the start of the process (proc_pid_io(5), and `sched-stats.rst` of Linux).
pub(super) fn counters(pid: u32) -> Result<KafkaUsage> {
    let mut usage = KafkaUsage { cpu: 0.0, request_cpu: 0.0, bytes: 0.0 };
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?.path();
        let statistics = fs::read_to_string(thread.join("schedstat"))?;
        let seconds = statistics.split(' ').next().context("schedstat is empty")?.parse::<f64>()? / 1e9;
        usage.cpu += seconds;
        if fs::read_to_string(thread.join("comm"))?.starts_with(REQUEST_THREADS) {
            usage.request_cpu += seconds;
        }
    }
    for line in fs::read_to_string(format!("/proc/{pid}/io"))?.lines() {
        if let Some(("rchar" | "wchar", count)) = line.split_once(": ") {
            usage.bytes += count.parse::<f64>()?;
        }
    }
    Ok(usage)
}
