//! What kraftlet's SSL engine costs, compared with Kafka's default factory.
//!
//! One Kafka process has a listener of each kind, so both use the same compiled code and the same memory. They get the
//! same work in short, alternating rounds. The figure is the CPU time of Kafka's threads, on which other load on the
//! machine has little effect.

use std::fs;
use std::time::Instant;

use anyhow::{Context, Result};

use crate::bench;
use crate::bench::{BenchmarkFigure, percentile};
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::connection_client::ConnectionClient;
use crate::harness::case::{CaseContext, TestCase};

const POD: &str = "demo-0";
const ENGINE_PORT: u16 = 9092;
const DEFAULT_PORT: u16 = 9094;

const LISTENERS: &str = "listeners:\n- {name: CONTROLLER, port: 9093, for: [controllers]}\n\
    - {name: INTERNAL, port: 9091, for: [brokers]}\n- {name: CLIENT, port: 9092, for: [clients]}\n\
    - {name: DEFAULT, port: 9094, for: [clients]}\n";

/// The name of each figure, and the command of one round.
const WORK: [(&str, &str); 4] = [
    ("producing 1 kB records", "produce written 5000"),
    ("consuming 1 kB records", "consume read 20000"),
    ("small requests", "requests 1000"),
    ("full handshakes", "handshakes 20"),
];

const WARM_UP_ROUNDS: usize = 8;
const ROUNDS: usize = 24;

/// Only the optimising compiler uses the processor's instructions for AES. Without them, encryption would hide the engine.
const OPTIMISING_COMPILER: &str = "-XX:TieredStopAtLevel=4";

/// Linux keeps 15 characters of the name of a thread.
const REQUEST_THREADS: &str = "data-plane-kafk";
const ENGINE_THREAD: &str = "kraftlet-ssl-en";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/engine", run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let cluster = start_node(context)?;
    let node = cluster.node(POD)?;
    let pid = node.kafka.pid()?;
    let client =
        ConnectionClient::start(&cluster.release, &context.folder.join("connections.log"), OPTIMISING_COMPILER)?;
    let properties = node.run_folder().join("client.properties");
    let measure = |command: &str, port: u16| {
        let before = cpu_seconds(pid, REQUEST_THREADS)?;
        client.call(command, &properties, &node.listener_at(port)?)?;
        anyhow::Ok(cpu_seconds(pid, REQUEST_THREADS)? - before)
    };
    for command in ["create written 1", "create read 1", "produce read 20000"] {
        measure(command, ENGINE_PORT)?;
    }
    let timer_before = cpu_seconds(pid, ENGINE_THREAD)?;
    let started_at = Instant::now();
    let mut figures = Vec::new();
    for (name, command) in WORK {
        let mut ratios = Vec::new();
        for round in 0..WARM_UP_ROUNDS + ROUNDS {
            let is_engine_first = round % 2 == 0;
            let first = measure(command, if is_engine_first { ENGINE_PORT } else { DEFAULT_PORT })?;
            let second = measure(command, if is_engine_first { DEFAULT_PORT } else { ENGINE_PORT })?;
            ratios.push(if is_engine_first { first / second } else { second / first });
        }
        let ratios = &ratios[WARM_UP_ROUNDS..];
        let [low, median, high] = [25, 50, 75].map(|percent| percentile(ratios, percent));
        context.report(&format!("{name}: {median:.3}, half of the rounds from {low:.3} to {high:.3}\n"));
        figures.push(BenchmarkFigure::at_most(format!("{name}, CPU time by that of the default"), median, 1.02, 1.25));
    }
    let share = (cpu_seconds(pid, ENGINE_THREAD)? - timer_before) / started_at.elapsed().as_secs_f64();
    context.report(&format!("the engine's own thread: {:.2} % of a core\n", 100.0 * share));
    let clients = fs::read_to_string(node.run_folder().join("engine/clients.json"))?;
    let is_apart = clients.contains("\"listener\":\"client\"") && !clients.contains("\"listener\":\"default\"");
    context.verify_observed("only one of the two listeners has used the engine", is_apart, clients)?;
    let revoked = fs::read_to_string(node.run_folder().join("engine/revoked.json"))?;
    context.verify_observed("the engine has loaded the list", revoked.contains("\"error\":null"), revoked)?;
    bench::report(context, &figures)
}

/// The engine has 10,000 revoked serial numbers, and the listener DEFAULT does not use it.
fn start_node(context: &CaseContext<'_>) -> Result<TestCluster> {
    let mut cluster = small_cluster(context, "4.4.0", SmallLayout::Combined(1), &format!("{LISTENERS}{LOCAL_CA}"))?;
    cluster.init_all()?;
    let node = cluster.node(POD)?;
    let properties = fs::read_to_string(node.properties_file())?;
    let is_of_engine = |line: &str| line.contains("engine.factory.class") || line.contains("kraftlet.log.dir");
    let kept = properties.lines().filter(|line| !(line.starts_with("listener.name.default.") && is_of_engine(line)));
    fs::write(node.properties_file(), Vec::from_iter(kept).join("\n"))?;
    let serials = String::from_iter((1..=10_000).map(|serial| format!("{serial:x}\n")));
    fs::write(node.run_folder().join("revoked.txt"), format!("revoked 1\nissuer *\n{serials}end\n"))?;
    let mut java = cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder);
    // This variable takes precedence over the command line.
    cluster.node_mut(POD)?.kafka.start(java.env("_JAVA_OPTIONS", OPTIMISING_COMPILER))?;
    cluster.wait_for_all_brokers()?;
    cluster.stop_java_client()?;
    Ok(cluster)
}

/// The CPU time of the threads with this name (`sched-stats.rst` of Linux).
fn cpu_seconds(pid: u32, name: &str) -> Result<f64> {
    let mut nanoseconds = 0.0;
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?.path();
        // Threads of the compiler come and go.
        if fs::read_to_string(thread.join("comm")).is_ok_and(|found| found.starts_with(name)) {
            let statistics = fs::read_to_string(thread.join("schedstat"))?;
            nanoseconds += statistics.split(' ').next().context("schedstat is empty")?.parse::<f64>()?;
        }
    }
    Ok(nanoseconds / 1e9)
}
