//! Times `kubectl kraftlet renew --all` and `rotate-ca` beside a rolling restart of the same pods, under load.
//!
//! Without a reload, a renewal needs one rolling restart, and a new CA three: trust it, use it, remove the old one.

use std::time::Instant;

use anstream::adapter::strip_str;
use anyhow::Result;
use kraftlet::on_call::{Cell, render_table};

use crate::bench;
use crate::bench::BenchmarkFigure;
use crate::cases::kubernetes::COMBINED_PODS;
use crate::cases::kubernetes::combined::create_volumes;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::KafkaVolumes;
use crate::kubernetes::production::{CLIENT_PROPERTIES, java_command};
use crate::workload::{WorkloadEventKind, parse_events};

struct CommandCost {
    seconds: f64,
    /// Of the quorum and of partitions, as the clients have seen them.
    leader_changes: usize,
}

struct ClusterCosts {
    nodes: usize,
    renewal: CommandCost,
    rotation: CommandCost,
    restart: CommandCost,
}

/// The nodes have run for longer, but not for the default of ten minutes.
const ROTATE_CA: [&str; 2] = ["rotate-ca", "--quiet-period=5s"];

const EVENT_FILE: &str = "/tmp/load.tsv";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let context = kafka.context;
    let small = KafkaPods::new(context, kafka.cluster, "rotation-small", COMBINED_PODS)?;
    let three = measure_cluster(&small, "combined")?;
    small.delete()?;
    kafka.brokers = "events-broker";
    let six = measure_cluster(kafka, "dedicated")?;
    context.report(&table(&[&three, &six]));
    let changes = [&three, &six].map(|costs| costs.renewal.leader_changes + costs.rotation.leader_changes);
    context.verify("the clients notice the changes of leaders in a restart", three.restart.leader_changes > 0)?;
    let figures = [
        BenchmarkFigure::at_least(
            "renew --all, times faster",
            three.restart.seconds / three.renewal.seconds,
            20.0,
            3.0,
        ),
        BenchmarkFigure::at_least(
            "rotate-ca, times faster",
            3.0 * three.restart.seconds / three.rotation.seconds,
            20.0,
            3.0,
        ),
        BenchmarkFigure::at_most(
            "renew --all, six nodes by three",
            six.renewal.seconds / three.renewal.seconds,
            1.2,
            5.0,
        ),
        BenchmarkFigure::at_most(
            "rotate-ca, six nodes by three",
            six.rotation.seconds / three.rotation.seconds,
            1.2,
            5.0,
        ),
        BenchmarkFigure::at_most("changes of leaders without restarts", changes.iter().sum::<usize>() as f64, 0.0, 0.0),
    ];
    bench::report(context, &figures)
}

/// Fails if a record of the application has failed.
fn measure_cluster(kafka: &KafkaPods<'_>, example: &str) -> Result<ClusterCosts> {
    create_volumes(kafka)?;
    kafka.apply(&kafka.with_application_allowed(&kafka.example(example, KafkaVolumes::Persistent)?))?;
    kafka.expect_healthy()?;
    kafka.start_application(&java_command("LoadClient", &[CLIENT_PROPERTIES, "load", "30", EVENT_FILE]))?;
    kafka.expect_clients_running()?;
    // The JVMs load the classes for a reload at the first one.
    kafka.renew_all()?;
    let costs = ClusterCosts {
        nodes: kafka.pods.len(),
        renewal: measure(kafka, &["renew", "--all"])?,
        rotation: measure(kafka, &ROTATE_CA)?,
        restart: measure(kafka, &["restart"])?,
    };
    kafka.end_load(true)?;
    Ok(costs)
}

fn measure(kafka: &KafkaPods<'_>, command: &[&str]) -> Result<CommandCost> {
    let before = leader_changes(kafka)?;
    let started_at = Instant::now();
    kafka.expect_plugin_succeeds(command)?;
    let seconds = started_at.elapsed().as_secs_f64();
    kafka.expect_healthy()?;
    Ok(CommandCost { seconds, leader_changes: leader_changes(kafka)? - before })
}

fn leader_changes(kafka: &KafkaPods<'_>) -> Result<usize> {
    let events = parse_events(&kafka.in_application(&["/bin/busybox", "cat", EVENT_FILE])?)?;
    let kinds = [WorkloadEventKind::Leader, WorkloadEventKind::PartitionLeader];
    Ok(events.iter().filter(|event| kinds.contains(&event.kind)).count())
}

fn table(clusters: &[&ClusterCosts]) -> String {
    let mut rows = Vec::new();
    for costs in clusters {
        for (command, cost) in
            [("renew --all", &costs.renewal), ("rotate-ca", &costs.rotation), ("restart", &costs.restart)]
        {
            let columns = [
                costs.nodes.to_string(),
                command.to_owned(),
                format!("{:.1}", cost.seconds),
                cost.leader_changes.to_string(),
            ];
            rows.push(columns.map(Cell::plain));
        }
    }
    strip_str(&render_table(["NODES", "COMMAND", "SECONDS", "LEADER CHANGES"], &rows)).to_string()
}
