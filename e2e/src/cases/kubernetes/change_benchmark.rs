//! Times the commit of a property and of a right beside rolling restarts of the same pods, under load.

use std::time::Instant;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::bench::BenchmarkFigure;
use crate::cases::kubernetes::rotation_benchmark::{CommandCost, start_steady_load};
use crate::kubernetes::kafka::KafkaPods;
use crate::{bench, wait};

const COMMITS: usize = 15;
const RESTARTS: usize = 5;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[&kafka.values_for_application()])?;
    start_steady_load(kafka)?;
    let first_pod = kafka.uid("events-2")?;

    let retention = |hours: usize| json!({"properties": {"all": {"log.retention.hours": hours}}});

    // The JVMs are seconds old, and have yet to load the classes for a change.
    let mut first = CommandCost::default();
    commit(kafka, &mut first, &retention(199), "properties: ")?;

    let mut property = CommandCost::default();
    let mut right = CommandCost::default();
    for round in 0..COMMITS {
        commit(kafka, &mut property, &retention(200 + round), "properties: ")?;
        let applications = json!({"namespace": kafka.namespace, "serviceAccount": "*"});
        let entry = json!({"principal": "User:CN=reports", "consume": [format!("topic-{round}")]});
        commit(kafka, &mut right, &json!({"clients": {"allow": [applications, entry]}}), "clients.allow: ")?;
    }
    kafka.context.verify("no pod has restarted", kafka.uid("events-2")? == first_pod)?;

    let mut restart = CommandCost::default();
    restart.measure(kafka, &["restart"])?;
    kafka.upgrade_chart(&["minReadySeconds: 60"])?;
    let mut paused = CommandCost::default();
    for _ in 0..kafka.context.testbed.size(1, RESTARTS) {
        paused.measure(kafka, &["restart"])?;
    }
    kafka.end_load(true)?;

    for (name, cost) in [
        ("the first property", &first),
        ("a property", &property),
        ("a right", &right),
        ("restart", &restart),
        ("restart, minReadySeconds 60", &paused),
    ] {
        cost.report(kafka, name);
    }
    let figures = [
        BenchmarkFigure::at_least(
            "a property, times faster than a restart",
            restart.median() / property.median(),
            40.0,
            10.0,
        ),
        BenchmarkFigure::at_least(
            "a right, times faster than a restart",
            restart.median() / right.median(),
            40.0,
            10.0,
        ),
    ];
    bench::report(kafka.context, &figures)
}

/// From the start of `helm upgrade` until the line of `status` with this beginning confirms the change.
fn commit(kafka: &KafkaPods<'_>, cost: &mut CommandCost, settings: &Value, beginning: &str) -> Result<()> {
    let since = Timestamp::now();
    let begun = Instant::now();
    kafka.upgrade_chart(&[&json!({"settings": settings}).to_string()])?;
    kafka.context.note(format_args!("helm has taken {:.2?}", begun.elapsed()));

    // The pauses of `wait::until` last up to a second, and would count.
    loop {
        let status = kafka.run_plugin(&["status"])?.stdout;
        if status.lines().any(|line| line.starts_with(beginning) && line.ends_with(", in force")) {
            break;
        }
        ensure!(begun.elapsed() < wait::DEADLINE, "the change is not in force: {status}");
    }
    cost.record(kafka, begun.elapsed(), since)
}
