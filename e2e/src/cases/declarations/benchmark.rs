//! One commit with 1,000 topics against Kafka's tool for each topic, and what they cost an idle agent.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::bench::BenchmarkFigure;
use crate::cases::watching_benchmark::counters;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;
use crate::{bench, process, wait};

const POD: &str = "demo-0";
const TOPICS: u32 = 1000;
const TOOL_RUNS: u32 = 20;

/// The agent compares the topics once in this time.
const IDLE_TIME: Duration = Duration::from_secs(60);

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let cluster = &mut small_cluster(context, "4.4.0", SmallLayout::Combined(1), LOCAL_CA)?;
    cluster.programs.kraftlet = context.testbed.release_binary()?;
    cluster.bring_up()?;
    cluster.start_sidecar(POD)?;

    let create = "kafka topics --create --topic by-hand-$i --partitions 1 --config retention.ms=2592000000";
    run_tools(context, cluster, "kafka topics --list")?;
    let started_at = Instant::now();
    run_tools(context, cluster, &format!("for i in $(seq {TOOL_RUNS}); do {create}; done"))?;
    let by_tool = started_at.elapsed().as_secs_f64() * f64::from(TOPICS / TOOL_RUNS);

    let created = commit(context, cluster, "2592000000")?;
    let changed = commit(context, cluster, "5184000000")?;
    let with_topics = idle_cpu(cluster)?;
    let peak_mb = process::resident_kb(cluster.node(POD)?.sidecar.pid()?, "VmHWM")? / 1000.0;
    cluster.edit_settings(|text| text.split("topics:").next().unwrap_or_default().to_owned())?;
    // A running agent would continue its rounds for some minutes.
    cluster.node_mut(POD)?.sidecar.stop()?;
    cluster.start_sidecar(POD)?;
    context.eventually("the agent has read all partitions", || {
        cluster
            .node(POD)?
            .agent()?
            .check_response_contains("/v1/safe-to-stop", &format!("{} partitions", TOPICS + TOOL_RUNS))
    })?;
    let added_cpu = 100.0 * (with_topics - idle_cpu(cluster)?);

    context.report(&format!(
        "{TOPICS} topics: created in {created:.1} s, changed in {changed:.1} s, by Kafka's tool in {by_tool:.0} s; \
         the agent has had {peak_mb:.0} MB\n"
    ));
    let figures = [
        BenchmarkFigure::at_least("Kafka's tool / one commit", by_tool / created, 100.0, 50.0),
        BenchmarkFigure::at_most("idle, added % of a core", added_cpu, 0.1, 0.2),
    ];
    bench::report(context, &figures)
}

/// Returns the seconds until the agent has verified all topics. That includes its wait for the changed file.
fn commit(context: &CaseContext<'_>, cluster: &TestCluster, retention: &str) -> Result<f64> {
    let entry =
        |number| format!("- {{name: shop.orders.{number:04}, partitions: 1, config: {{retention.ms: {retention}}}}}\n");
    let entries = String::from_iter((0..TOPICS).map(entry));
    let agent = cluster.node(POD)?.agent()?;
    let former = agent.status()?["declarations"]["topics"]["revision"].take();

    let started_at = Instant::now();
    cluster.edit_settings(|text| format!("{}topics:\n{entries}", text.split("topics:").next().unwrap_or_default()))?;
    context.eventually("all topics are applied", || {
        let report = agent.status()?["declarations"]["topics"].take();
        wait::holds(report["revision"] != former && report["applied"] == TOPICS, || report.to_string())
    })?;
    Ok(started_at.elapsed().as_secs_f64())
}

/// In cores.
fn idle_cpu(cluster: &TestCluster) -> Result<f64> {
    let pid = cluster.node(POD)?.sidecar.pid()?;
    let before = counters(pid)?.cpu;
    wait::pause(2 * IDLE_TIME);
    Ok((counters(pid)?.cpu - before) / (2 * IDLE_TIME).as_secs_f64())
}
