//! Benchmarks. Each runs alone on the machine, and measures everything that it compares in the same run. A benchmark
//! fails if a figure misses its limit; a missed goal is only printed.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;

use crate::agent_poller::{AgentPoller, PodSelection};
use crate::bench::{BenchmarkFigure, percentile};
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout, ReloadFlag};
use crate::harness::case::{CaseContext, TestCase};
use crate::process::{output_of, resident_kb};
use crate::testbed::release::ClassArchive;
use crate::workload::Workload;
use crate::{bench, wait};

const RELEASE: &str = "4.4.0";

/// The limit for the sidecar's own memory (`RssAnon`). The pods of a machine share the pages of the binary.
const SIDECAR_MEMORY_KB: f64 = 8_000_000.0 / 1024.0;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::benchmark("bench/init", init),
        TestCase::benchmark("bench/kafka-start", kafka_start),
        TestCase::benchmark("bench/renewals", renewals),
        TestCase::benchmark("bench/probes", probes),
        TestCase::benchmark("bench/fleet", fleet),
    ]
}

fn one_node_cluster(context: &CaseContext<'_>, folder: &str, reload: ReloadFlag) -> Result<TestCluster> {
    let spec = ClusterSpec::new(RELEASE, NodeLayout::Combined).replicas(1).reload(reload);
    let kraftlet = context.testbed.release_binary()?;
    let mut cluster = TestCluster::of_binary(context.testbed, &context.folder.join(folder), &spec, kraftlet)?;
    cluster.release.has_fast_keystores = false;
    Ok(cluster)
}

/// Compares `kraftlet init` with `kafka-storage format` for the same node with an empty disk: wall time and peak
/// memory.
///
/// kraftlet also writes server.properties, and issues and checks a certificate. The CA exists before the first run, and
/// Kafka's jars are in the page cache.
fn init(context: &CaseContext<'_>) -> Result<()> {
    /// Each round measures both programs, so that other load on the machine affects both.
    const ROUNDS: usize = 7;
    const RUNS: &str = "31";
    let mut cluster = one_node_cluster(context, "init", ReloadFlag::Engine)?;
    cluster.init_all()?;
    let node = cluster.node("demo-0")?;
    let properties = context.folder.join("server.properties");
    fs::copy(node.properties_file(), &properties)?;
    let meta = fs::read_to_string(node.data_folder().join("meta.properties"))?;
    let id = meta.lines().find_map(|line| line.strip_prefix("cluster.id=")).context("there is no cluster.id")?;
    let measure = bench::build_program(context, "measure")?;
    let (pod, data) = (node.folder.display().to_string(), node.data_folder().display().to_string());
    let run_kraftlet = |prepare: &str, command: &str| {
        let mut run = Command::new(&measure);
        run.args([RUNS, prepare]).arg(&cluster.programs.kraftlet).arg(command);
        run.env("KRAFTLET_SETTINGS", cluster.settings_file()).env("POD_NAME", "demo-0").env("POD_NAMESPACE", "default");
        run_measure(&mut run)
    };
    let (mut kraftlet, mut storage_tool, mut start, mut plan) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        start.push(run_kraftlet("true", "--version")?);
        plan.push(run_kraftlet(&format!("rm -rf '{pod}'"), "explain")?);
        kraftlet.push(run_kraftlet(&format!("rm -rf '{pod}'"), "init")?);
        // The JVM options are those of kafka-run-class.sh.
        let mut format = Command::new(&measure);
        format.args(["1", &format!("rm -rf '{data}' && mkdir -p '{data}'"), "java", "-Xmx256M", "-server"]);
        format.args(["-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]);
        format.args(["-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true", "-cp"]);
        format.arg(format!("{}/*", cluster.release.libs.display())).arg("kafka.tools.StorageTool");
        format.args(["format", "--cluster-id", id, "--config"]).arg(&properties);
        storage_tool.push(run_measure(&mut format)?);
    }
    let median_and_peak = |name: &str, rounds: &[(f64, f64)]| {
        let median = percentile(&rounds.iter().map(|one| one.0).collect::<Vec<_>>(), 50);
        let peak = rounds.iter().map(|one| one.1).fold(0.0, f64::max);
        context.report(&format!("{name:21} {:8.2} ms  {:6.1} MB\n", median / 1000.0, peak / 1024.0));
        (median, peak)
    };
    // The parts of `init`: the start of the process, and then the plan without the certificate.
    median_and_peak("kraftlet --version", &start);
    median_and_peak("kraftlet explain", &plan);
    let (time, memory) = median_and_peak("kraftlet init", &kraftlet);
    let (kafka_time, kafka_memory) = median_and_peak("kafka-storage format", &storage_tool);
    let figures = [
        BenchmarkFigure::at_least("init, times faster than kafka-storage", kafka_time / time, 100.0, 30.0),
        BenchmarkFigure::at_least("init, times less memory than kafka-storage", kafka_memory / memory, 7.0, 5.0),
    ];
    bench::report(context, &figures)
}

/// Measures how much a class data sharing archive shortens the start of a node, from the start of the JVM until the
/// broker is registered. This concerns the duration of the other cases, not kraftlet.
fn kafka_start(context: &CaseContext<'_>) -> Result<()> {
    const ROUNDS: u32 = 7;
    let spec = ClusterSpec::new(RELEASE, NodeLayout::Combined).replicas(1);
    let archived = context.testbed.release(RELEASE)?;
    let plain = archived.clone().with_archive(ClassArchive::Unused);
    let (mut with_s, mut without_s) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        for (name, release, times) in [("with", &archived, &mut with_s), ("without", &plain, &mut without_s)] {
            let folder = context.folder.join(format!("{name}-{round}"));
            let mut cluster = TestCluster::from_spec_and_release(context.testbed, &folder, &spec, release.clone())?;
            cluster.init_all()?;
            // Starts the client first, because its start is not part of the measured time.
            cluster.java_client()?;
            let started_at = Instant::now();
            cluster.start_all()?;
            cluster.wait_for_all_brokers()?;
            times.push(started_at.elapsed().as_secs_f64());
        }
    }
    let (with_s, without_s) = (percentile(&with_s, 50), percentile(&without_s, 50));
    // The times depend on the machine, so only their ratio has a limit.
    context.report(&format!("a node starts in {with_s:.2} s with a class archive, and in {without_s:.2} s without\n"));
    let figure = BenchmarkFigure::at_least("times faster with the class archive", without_s / with_s, 1.3, 1.0);
    bench::report(context, &[figure])
}

/// Runs the program `measure` and returns the median time in microseconds and the peak memory in kilobytes.
pub(super) fn run_measure(command: &mut Command) -> Result<(f64, f64)> {
    let output = output_of(command)?;
    let (time, memory) = output.trim().split_once('\t').context("the output of measure has no tab")?;
    Ok((time.parse()?, memory.parse()?))
}

/// Measures renewals under load, alternately with the engine and with the Admin API, from the write of the keystore
/// until a handshake with every listener has shown the new leaf. Then measures Kafka without kraftlet, and the memory
/// and CPU use of the sidecar.
fn renewals(context: &CaseContext<'_>) -> Result<()> {
    const ROUNDS: usize = 50;
    const IDLE: Duration = Duration::from_secs(60);
    let mut engine = loaded_node(context, "engine", ReloadFlag::Engine)?;
    let mut admin = loaded_node(context, "admin-api", ReloadFlag::AdminApi)?;
    let idle_cpu = idle_cpu_percent(&engine.cluster, IDLE)?;
    let idle_memory = engine.sidecar_kb("RssAnon")?;
    context.report(&format!("idle sidecar with the pages of the binary: {} KB\n", engine.sidecar_kb("VmRSS")?));
    for _ in 0..ROUNDS {
        engine.renew()?;
        admin.renew()?;
    }
    let (sidecar_ms, kafka_ms) = (percentile(&engine.sidecar_cpu_ms, 50), percentile(&engine.kafka_cpu_ms, 50));
    context.report(&format!(
        "CPU of a renewal with the engine, p50: sidecar {sidecar_ms:.1} ms, Kafka {kafka_ms:.1} ms\n"
    ));
    let memory = engine.sidecar_kb("RssAnon")?.max(admin.sidecar_kb("RssAnon")?);
    let kafka = reload_without_sidecar(context, &mut admin, ROUNDS)?;
    engine.finish(context)?;
    admin.finish(context)?;
    let (engine, admin) = (engine.renewals_ms, admin.renewals_ms);
    let row = |name: &str, ms: &[f64]| {
        let (count, p50, p99) = (ms.len(), percentile(ms, 50), percentile(ms, 99));
        format!("{name:10} {count:4} renewals, p50 {p50:8.1} ms, p99 {p99:8.1} ms\n")
    };
    context.report(&(row("engine", &engine) + &row("admin-api", &admin) + &row("kafka", &kafka)));
    let ratio = |ms: &[f64]| percentile(ms, 50) / percentile(&kafka, 50);
    let figures = [
        BenchmarkFigure::at_most("engine, ratio to Kafka without kraftlet", ratio(&engine), 0.05, 0.3),
        BenchmarkFigure::at_most("Admin API, ratio to Kafka without kraftlet", ratio(&admin), 1.2, 3.6),
        sidecar_memory("idle sidecar, own memory, KB", idle_memory),
        sidecar_memory("sidecar after the renewals, own memory, KB", memory),
        BenchmarkFigure::at_most("idle sidecar, CPU, % of a core", idle_cpu, 0.05, 0.3),
    ];
    bench::report(context, &figures)
}

fn sidecar_memory(name: impl Into<String>, measured_kb: f64) -> BenchmarkFigure {
    BenchmarkFigure::at_most(name, measured_kb, SIDECAR_MEMORY_KB, SIDECAR_MEMORY_KB)
}

/// A cluster of one node with a sidecar and clients, and the durations of its renewals.
struct LoadedNode {
    cluster: TestCluster,
    workload: Option<Workload>,
    renewals_ms: Vec<f64>,
    sidecar_cpu_ms: Vec<f64>,
    /// Includes the work for the clients during each renewal.
    kafka_cpu_ms: Vec<f64>,
}

fn loaded_node(context: &CaseContext<'_>, name: &str, reload: ReloadFlag) -> Result<LoadedNode> {
    let mut cluster = one_node_cluster(context, name, reload)?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    let workload = Workload::start(&cluster, &cluster.client()?.properties, 30)?;
    Ok(LoadedNode {
        cluster,
        workload: Some(workload),
        renewals_ms: Vec::new(),
        sidecar_cpu_ms: Vec::new(),
        kafka_cpu_ms: Vec::new(),
    })
}

impl LoadedNode {
    fn renew(&mut self) -> Result<()> {
        let mut renew = self.cluster.programs.command(&["renew", "--wait", "--pod-name", "demo-0", "--settings"]);
        let node = self.cluster.node("demo-0")?;
        let (sidecar, kafka) = (node.sidecar.pid()?, node.kafka.pid()?);
        let before = (cpu_ns(sidecar)?, cpu_ns(kafka)?);
        output_of(renew.arg(self.cluster.settings_file()))?;
        self.sidecar_cpu_ms.push((cpu_ns(sidecar)? - before.0) / 1e6);
        self.kafka_cpu_ms.push((cpu_ns(kafka)? - before.1) / 1e6);
        let metrics = node.agent()?.metrics()?;
        let line = metrics.lines().find(|line| line.starts_with("kraftlet_last_verify_duration_seconds{"));
        let seconds = line.and_then(|line| line.rsplit(' ').next()).context("the metrics have no duration")?;
        let seconds: f64 = seconds.parse()?;
        self.renewals_ms.push(1000.0 * seconds);
        Ok(())
    }

    fn sidecar_kb(&self, key: &str) -> Result<f64> {
        resident_kb(self.cluster.node("demo-0")?.sidecar.pid()?, key)
    }

    /// Stops the clients and verifies that none of their requests failed.
    fn finish(&mut self, context: &CaseContext<'_>) -> Result<()> {
        let workload = self.workload.take().context("the clients have been stopped already")?;
        let (summary, _) = workload.stop()?;
        context.note(summary.lines());
        context.verify_that("no request of the clients failed", summary.verify())
    }
}

/// The CPU use of an idle sidecar in percent of a core.
fn idle_cpu_percent(cluster: &TestCluster, time: Duration) -> Result<f64> {
    let sidecar = cluster.node("demo-0")?.sidecar.pid()?;
    let (before, started_at) = (cpu_ns(sidecar)?, Instant::now());
    wait::pause(time);
    let used = cpu_ns(sidecar)? - before;
    Ok(100.0 * used / started_at.elapsed().as_nanos() as f64)
}

/// The CPU time of all threads of a process, also of those that have ended.
pub(super) fn cpu_ns(pid: u32) -> Result<f64> {
    let time = clock_getcpuclockid(Pid::from_raw(pid.cast_signed()))?.now()?;
    Ok(Duration::from(time).as_nanos() as f64)
}

/// Measures the same node under the same load without a sidecar: a Java client has Kafka reload the last two keystores
/// alternately. Returns milliseconds.
fn reload_without_sidecar(context: &CaseContext<'_>, admin: &mut LoadedNode, rounds: usize) -> Result<Vec<f64>> {
    let keystore = admin.cluster.node("demo-0")?.store_folder().join("keystore.pem");
    let (first, second) = (context.folder.join("first.pem"), context.folder.join("second.pem"));
    fs::copy(&keystore, &first)?;
    admin.renew()?;
    fs::copy(&keystore, &second)?;
    admin.cluster.node_mut("demo-0")?.sidecar.stop()?;
    let mut timer = admin.cluster.release.program("ReloadTimer");
    timer.arg(admin.cluster.client()?.properties).args([&keystore, &first, &second]);
    timer.args([&rounds.min(30).to_string(), "0"]).args(admin.cluster.node("demo-0")?.listeners()?);
    let lines = output_of(&mut timer)?;
    lines.lines().map(|line| Ok(line.split_whitespace().next().unwrap_or_default().parse::<f64>()?)).collect()
}

/// Measures the agent's response times to 1000 probes a second while Kafka is running, suspended and stopped. Nine of
/// ten probes reuse a connection. A response time counts from the planned time of the request.
fn probes(context: &CaseContext<'_>) -> Result<()> {
    const RATE: &str = "1000";
    const SECONDS: &str = "30";
    let mut cluster = one_node_cluster(context, "probes", ReloadFlag::Engine)?;
    cluster.init_all()?;
    cluster.start_sidecars()?;
    let agents = AgentPoller::start(&cluster)?;
    cluster.start_all()?;
    let probes = bench::build_program(context, "probes")?;
    let mut figures = Vec::new();
    for state in ["running", "suspended", "stopped"] {
        match state {
            "suspended" => cluster.node("demo-0")?.kafka.suspend()?,
            "stopped" => {
                cluster.node("demo-0")?.kafka.resume()?;
                cluster.node_mut("demo-0")?.kafka.kill()?;
            }
            _ => {}
        }
        let ready = if state == "running" { "200" } else { "503 .*" };
        agents.expect(context, 1, &[(PodSelection::All, "readyz", ready)])?;
        let address = cluster.node("demo-0")?.agent()?.read_address()?.to_string();
        let output = output_of(Command::new(&probes).args([&address, RATE, SECONDS]))?;
        context.report(&format!("Kafka {state}\n{output}"));
        figures.extend(probe_figures(state, &output)?);
        let memory = resident_kb(cluster.node("demo-0")?.sidecar.pid()?, "RssAnon")?;
        figures.push(sidecar_memory(format!("Kafka {state}: sidecar's own memory, KB"), memory));
    }
    bench::report(context, &figures)
}

/// Reads the output of the program `probes`. Its columns are path, requests, errors, and the p50, p99 and maximum in
/// microseconds. The row `machine` is from [`bench::measure_machine_delay`], and is added to the limit.
fn probe_figures(state: &str, output: &str) -> Result<Vec<BenchmarkFigure>> {
    let rows: Vec<Vec<&str>> = output.lines().map(|line| line.split('\t').collect()).collect();
    let number =
        |row: &[&str], index: usize| -> Result<f64> { Ok(row.get(index).context("a row is too short")?.parse()?) };
    let machine = rows.iter().find(|row| row.first() == Some(&"machine")).context("the output has no row `machine`")?;
    let machine_delay_ms = number(machine, 4)? / 1000.0;
    let mut figures = Vec::new();
    for row in rows.iter().filter(|row| row.first().is_some_and(|path| path.starts_with('/'))) {
        let path = row.first().copied().unwrap_or_default();
        let figure = |name: &str, measured: f64, goal: f64, limit: f64| {
            let name = format!("Kafka {state}: {path} {name}");
            BenchmarkFigure::at_most(name, measured, goal, limit)
        };
        figures.push(figure("errors", number(row, 2)?, 0.0, 0.0));
        figures.push(figure("p99 ms", number(row, 4)? / 1000.0, 1.0, 5.0 + machine_delay_ms));
    }
    ensure!(!figures.is_empty(), "the output of probes has no figures: {output}");
    Ok(figures)
}

/// Measures the duration of an admission review, and the memory of webhook and signer after 10,000 requests each. Their
/// rates are only printed.
fn fleet(context: &CaseContext<'_>) -> Result<()> {
    let output = output_of(Command::new(bench::build_fleet()?).args(["10000", "10"]))?;
    context.report(&output);
    let value = |name: &str| {
        let found = output.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t')?.parse::<f64>().ok());
        found.with_context(|| format!("the output has no figure {name:?}"))
    };
    let at_most = |name, goal, limit| value(name).map(|found| BenchmarkFigure::at_most(name, found, goal, limit));
    let figures = [
        at_most("p99 ms of a review at 300 a second", 1.0, 20.0 + value("p99 ms of the machine's delay")?)?,
        at_most("peak memory of the webhook, KB", 15_000.0, 15_000.0)?,
        at_most("peak memory of the signer, KB", 15_000.0, 15_000.0)?,
    ];
    bench::report(context, &figures)
}
