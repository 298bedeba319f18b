//! One reading of many groups against `kafka-consumer-groups --all-groups`, and what the readings cost the agent. A single
//! broker coordinates all groups, which is the most expensive placement for its agent.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::bench::BenchmarkFigure;
use crate::cases::consumer_lag::lags;
use crate::cases::consumer_lag::lags::{SETTING, lagging_groups, total};
use crate::cases::watching_benchmark::cpu_seconds;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::harness::case::CaseContext;
use crate::process::{BUILD_DEADLINE, output_within, own_peak_kb};
use crate::{bench, wait};

const POD: &str = "demo-0";

/// The agent's pause between two readings.
const PAUSE: Duration = Duration::from_secs(30);

/// Half of the sidecar's default memory limit.
const MAX_PEAK_MIB: f64 = 32.0;

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let cluster = &mut start(context)?;
    let mut figures = Vec::new();
    for (from, topics) in [(0, 10), (10, 100)] {
        let mut create = lagging_groups(context, cluster)?;
        output_within(create.args(["many", &from.to_string(), &topics.to_string()]), BUILD_DEADLINE)?;
        let size = format!("{} groups, {} partitions", 10 * topics, 50 * topics);
        let started_at = Instant::now();
        let want = lags::of_tool(context, cluster, "--all-groups")?;
        let tool_seconds = started_at.elapsed().as_secs_f64();
        context.verify("the tool prints each group", want.len() == 10 * topics)?;

        cluster.start_sidecar(POD)?;
        let agent = cluster.node(POD)?.agent()?;
        let pid = cluster.node(POD)?.sidecar.pid()?;
        let reading_after = |former: f64| {
            context.eventually("the agent has a new reading, with the lags of Kafka's tool", || {
                // More frequent scrapes would add to the agent's CPU time.
                wait::pause(Duration::from_secs(1));
                let metrics = agent.metrics()?;
                let seconds = total(&metrics, "kraftlet_consumer_lag_read_duration_seconds");
                wait::holds(seconds != former && lags::of_metrics(&metrics)? == want, || metrics).map(|()| seconds)
            })
        };
        let first_seconds = reading_after(0.0)?;

        let cpu_before = cpu_seconds(pid)?;
        let started_at = Instant::now();
        wait::pause(PAUSE);
        let seconds = reading_after(first_seconds)?;
        let cpu = cpu_seconds(pid)? - cpu_before;
        let percent = 100.0 * cpu / started_at.elapsed().as_secs_f64();
        let peak_mib = own_peak_kb(pid)? / 1024.0;
        cluster.node_mut(POD)?.sidecar.stop()?;

        context.report(&format!(
            "{size}: the tool took {tool_seconds:.1} s, the readings {first_seconds:.2} and {seconds:.2} s; {cpu:.2} s of \
             CPU for a reading, a pause and a scrape; load {}",
            fs::read_to_string("/proc/loadavg")?
        ));
        figures.extend([
            BenchmarkFigure::at_least(format!("{size}, times faster than the tool"), tool_seconds / seconds, 10.0, 3.0),
            BenchmarkFigure::at_most(format!("{size}, % of a core for the whole agent"), percent, 1.0, 5.0),
            BenchmarkFigure::at_most(format!("{size}, peak MiB without the binary"), peak_mib, 16.0, MAX_PEAK_MIB),
        ]);
    }
    bench::report(context, &figures)
}

/// Each of 500 groups has an offset in each of 1,000 topics of one partition.
pub(super) fn small_topics(context: &CaseContext<'_>) -> Result<()> {
    let cluster = &mut start(context)?;
    output_within(lagging_groups(context, cluster)?.args(["small", "500", "1000"]), BUILD_DEADLINE)?;
    cluster.start_sidecar(POD)?;
    let agent = cluster.node(POD)?.agent()?;
    let metrics = context.eventually("the agent has read all groups", || {
        wait::pause(Duration::from_secs(1));
        let metrics = agent.metrics()?;
        wait::holds(metrics.contains("kraftlet_consumer_groups_unreadable 0.0"), String::new).map(|()| metrics)
    })?;

    let seconds = total(&metrics, "kraftlet_consumer_lag_read_duration_seconds");
    context.report(&format!("500 groups on 1,000 topics: a reading takes {seconds:.1} s\n"));
    let peak_mib = own_peak_kb(cluster.node(POD)?.sidecar.pid()?)? / 1024.0;
    bench::report(context, &[BenchmarkFigure::at_most("peak MiB without the binary", peak_mib, 16.0, MAX_PEAK_MIB)])
}

/// Starts Kafka, and no agent.
fn start(context: &CaseContext<'_>) -> Result<TestCluster> {
    let mut cluster = small_cluster(context, "4.4.0", SmallLayout::Combined(1), &format!("{LOCAL_CA}{SETTING}"))?;
    cluster.programs.kraftlet = context.testbed.release_binary()?;
    cluster.init_all()?;
    let node = cluster.node(POD)?;
    let mut java = cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder);
    // This variable takes precedence over the command line.
    cluster.node_mut(POD)?.kafka.start(java.env("_JAVA_OPTIONS", "-Xmx2g"))?;
    cluster.wait_for_all_brokers()?;
    Ok(cluster)
}
