//! What a short `replica.fetch.backoff.ms` costs while a leader is down: its followers retry until it is fenced, and log
//! each failure with the whole request.

use std::fs;

use anyhow::{Context, Result};

use crate::bench;
use crate::bench::BenchmarkFigure;
use crate::cases::benchmarks::cpu_ns;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, TestCase};

const PARTITIONS: u32 = 300;

/// Of one follower.
struct OutageCost {
    cpu_seconds: f64,
    log_megabytes: f64,
}

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/fetcher", run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let (of_kafka, short) = (measure(context, 1000)?, measure(context, 100)?);
    let figures = [
        BenchmarkFigure::at_most("CPU with 100 ms / with 1 s", short.cpu_seconds / of_kafka.cpu_seconds, 1.5, 3.0),
        BenchmarkFigure::at_most("log with 100 ms / with 1 s", short.log_megabytes / of_kafka.log_megabytes, 3.0, 10.0),
    ];
    bench::report(context, &figures)
}

fn measure(context: &CaseContext<'_>, backoff_ms: u32) -> Result<OutageCost> {
    let folder = context.folder.join(backoff_ms.to_string());
    fs::create_dir(&folder)?;
    let mut cluster =
        TestCluster::from_spec(context.testbed, &folder, &ClusterSpec::new("4.4.0", NodeLayout::Combined))?;
    cluster.set_properties(&format!("all: {{replica.fetch.backoff.ms: {backoff_ms}}}"))?;
    cluster.bring_up()?;
    run_tools(context, &cluster, &format!("kafka topics --create --topic orders --partitions {PARTITIONS}"))?;
    cluster.client()?.wait_in_sync("orders")?;

    // An election would add its own cost.
    let active_controller = cluster.pod_of(cluster.client()?.leader()?)?;
    let mut others = cluster.pods().into_iter().filter(|pod| *pod != active_controller);
    let (killed, follower) = others.next().zip(others.next()).context("the cluster lacks nodes")?;
    let read = |cluster: &TestCluster| {
        let kafka = &cluster.node(&follower)?.kafka;
        anyhow::Ok((cpu_ns(kafka.pid()?)? / 1e9, fs::metadata(&kafka.log)?.len() as f64 / 1e6))
    };

    let (before, earlier_lines) = (read(&cluster)?, cluster.node(&follower)?.kafka.log_lines());
    cluster.node_mut(&killed)?.kafka.kill()?;
    context.eventually("the partitions have other leaders", || {
        cluster.node(&follower)?.kafka.check_logged(earlier_lines, &["Shutdown completed", "ReplicaFetcher"])
    })?;
    let after = read(&cluster)?;

    let cost = OutageCost { cpu_seconds: after.0 - before.0, log_megabytes: after.1 - before.1 };
    context
        .report(&format!("{backoff_ms} ms: {:.2} s of CPU, {:.2} MB of log\n", cost.cpu_seconds, cost.log_megabytes));
    Ok(cost)
}
