//! Times `kubectl kraftlet renew --all` and `rotate-ca` beside a rolling restart of the same pods, under load.
//!
//! Without a reload, a renewal needs one rolling restart, and a new CA three: trust it, use it, remove the old one.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use jiff::Timestamp;

use crate::bench::{BenchmarkFigure, percentile};
use crate::cases::kubernetes::own_ca::{ROTATE_TO_OWN_CA, store_new_ca};
use crate::harness::scheduler::{read_stat, unused_percent};
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::chart::DEDICATED;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::{ChildProcess, append_to};
use crate::workload::{WorkloadEvent, WorkloadEventKind, parse_events};
use crate::{bench, wait};

/// Of all runs of one command.
#[derive(Default)]
pub(super) struct CommandCost {
    seconds: Vec<f64>,
    /// Of the quorum and of partitions, as the clients have seen them.
    leader_changes: usize,
    /// The longest wait of a record for its acknowledgement.
    slowest_ms: u64,
}

const ROUNDS: usize = 5;

/// The nodes have run for longer, but not for the default of ten minutes.
pub(super) const ROTATE_CA: [&str; 2] = ["rotate-ca", "--quiet-period=5s"];

const EVENT_FILE: &str = "/tmp/load.tsv";

pub(super) fn combined(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[&kafka.values_for_application()])?;
    run(kafka)
}

pub(super) fn dedicated(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.brokers = "events-broker";
    kafka.install_chart(&[DEDICATED, &kafka.values_for_application()])?;
    run(kafka)
}

/// Fails if a record of the application has failed.
fn run(kafka: &KafkaPods<'_>) -> Result<()> {
    start_steady_load(kafka)?;
    let mut renewal = CommandCost::default();
    let mut rotation = CommandCost::default();
    let mut restart = CommandCost::default();
    let restarts = kafka.context.testbed.size(1, ROUNDS);
    for round in 0..ROUNDS {
        prepare_round(kafka)?;
        renewal.measure(kafka, &["renew", "--all"])?;
        rotation.measure(kafka, &ROTATE_CA)?;
        if round < restarts {
            restart.measure(kafka, &["restart"])?;
        }
    }

    let mut own_rotation = CommandCost::default();
    for _ in 0..ROUNDS {
        prepare_round(kafka)?;
        store_new_ca(kafka)?;
        own_rotation.measure(kafka, &ROTATE_TO_OWN_CA)?;
    }

    let with_long_backoff = rotate_with_long_backoff(kafka)?;

    for (command, cost) in [
        ("renew --all", &renewal),
        ("rotate-ca", &rotation),
        ("rotate-ca, own CA", &own_rotation),
        ("rotate-ca, own CA, backoff of 1 s", &with_long_backoff),
        ("restart", &restart),
    ] {
        cost.report(kafka, command);
    }
    kafka.end_load(true)?;
    kafka.context.verify("the clients notice the changes of leaders in a restart", restart.leader_changes > 0)?;
    let changes = renewal.leader_changes + rotation.leader_changes + own_rotation.leader_changes;
    let figures = [
        BenchmarkFigure::at_least("renew --all, times faster", restart.median() / renewal.median(), 80.0, 10.0),
        BenchmarkFigure::at_least("rotate-ca, times faster", 3.0 * restart.median() / rotation.median(), 30.0, 5.0),
        BenchmarkFigure::at_least("own CA, times faster", 3.0 * restart.median() / own_rotation.median(), 30.0, 5.0),
        BenchmarkFigure::at_most(
            "pause / pause with a backoff of 1 s",
            own_rotation.slowest_ms as f64 / with_long_backoff.slowest_ms as f64,
            0.5,
            1.0,
        ),
        BenchmarkFigure::at_most("changes of leaders without restarts", changes as f64, 0.0, 0.0),
    ];
    bench::report(kafka.context, &figures)
}

/// With Kafka's default for `replica.fetch.backoff.ms`.
fn rotate_with_long_backoff(kafka: &KafkaPods<'_>) -> Result<CommandCost> {
    kafka.upgrade_chart(&["settings: {properties: {all: {replica.fetch.backoff.ms: 1000}}}"])?;
    for set in kafka.kubectl(&["get", "statefulsets", "-o", "name"])?.lines() {
        kafka.kubectl(&["rollout", "status", set, "--timeout", "15m"])?;
    }

    let mut cost = CommandCost::default();
    for _ in 0..ROUNDS {
        prepare_round(kafka)?;
        store_new_ca(kafka)?;
        cost.measure(kafka, &ROTATE_TO_OWN_CA)?;
    }
    Ok(cost)
}

/// In a new cluster, a partition can need ten seconds for its first record. The later ones queue behind it.
pub(super) fn start_steady_load(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.start_load("load")?;
    load_events(kafka, Timestamp::now()).map(drop)
}

/// The renewal makes a new JVM load the classes for a reload.
fn prepare_round(kafka: &KafkaPods<'_>) -> Result<()> {
    restart_signer(kafka)?;
    kafka.context.eventually("the new signer issues", || kafka.expect_plugin_succeeds(&["renew", "--all"])).map(drop)
}

/// Rounds in a row would exceed the signer's rate limit for a pod, which its restart resets.
pub(super) fn restart_signer(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.cluster.kubectl(&["delete", "pods", "-n", SYSTEM_NAMESPACE, "-l", "kraftlet.dev/component=signer"])?;
    kafka.cluster.kubectl(&["rollout", "status", "-n", SYSTEM_NAMESPACE, "deployment/kraftlet-signer"]).map(drop)
}

impl CommandCost {
    /// The log of the case gets each line of the command with its time, which shows where the command waits.
    pub(super) fn measure(&mut self, kafka: &KafkaPods<'_>, arguments: &[&str]) -> Result<()> {
        let since = Timestamp::now();
        let log = kafka.context.folder.join("plugin.log");
        let mut command = kafka.plugin(arguments);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(append_to(&log)?);
        let stat = read_stat();
        let started_at = Instant::now();
        let plugin = ChildProcess::spawn("the plugin", &mut command, &log)?;
        for line in BufReader::new(plugin.streams().1.context("the plugin has no output")?).lines() {
            kafka.context.note(format_args!("+{:.2} s {}", started_at.elapsed().as_secs_f64(), line?));
        }
        let duration = started_at.elapsed();
        kafka.context.note(format_args!(
            "the cores were idle or niced for {} % of that time",
            unused_percent(&stat, &read_stat())
        ));

        let has_succeeded = plugin.wait()?.success();
        kafka.context.verify_observed(
            &format!("{arguments:?} succeeds"),
            has_succeeded,
            std::fs::read_to_string(log)?,
        )?;
        kafka.expect_healthy()?;
        self.record(kafka, duration, since)
    }

    /// Adds one run, with the events of the clients `since` its start. A record that was sent before does not count. One
    /// that is still outstanding does.
    pub(super) fn record(&mut self, kafka: &KafkaPods<'_>, duration: Duration, since: Timestamp) -> Result<()> {
        kafka.context.note(format_args!("this run has taken {duration:.2?}"));
        self.seconds.push(duration.as_secs_f64());
        let until = Timestamp::now();
        for event in load_events(kafka, until)?.iter().filter(|event| event.at >= since) {
            match event.kind {
                WorkloadEventKind::Leader | WorkloadEventKind::PartitionLeader => self.leader_changes += 1,
                WorkloadEventKind::Slow => {
                    let wait_ms = event.detail.parse()?;
                    let sent_at = event.at - Duration::from_millis(wait_ms);
                    if sent_at < since || wait_ms <= self.slowest_ms {
                        continue;
                    }
                    self.slowest_ms = wait_ms;
                }
                _ => {}
            }
            kafka.context.note(format_args!("{event:?}"));
        }
        Ok(())
    }

    pub(super) fn report(&self, kafka: &KafkaPods<'_>, name: &str) {
        let [least, median, most] = [0, 50, 100].map(|percent| percentile(&self.seconds, percent));
        let changes = self.leader_changes;
        let slowest = if self.slowest_ms == 0 { "under 50".to_owned() } else { self.slowest_ms.to_string() };
        kafka.context.report(&format!("{name}: {median:.2} s ({least:.2} to {most:.2}), {changes} changes of leaders, slowest record {slowest} ms\n"));
    }

    pub(super) fn median(&self) -> f64 {
        percentile(&self.seconds, 50)
    }
}

/// Waits until the clients have seen all that happened `until` that time, so that nothing counts for the next command.
fn load_events(kafka: &KafkaPods<'_>, until: Timestamp) -> Result<Vec<WorkloadEvent>> {
    wait::until("no record is outstanding, and the clients know the leader", || {
        let log = kafka.in_application(&["/bin/busybox", "cat", EVENT_FILE])?;
        wait::holds(log.lines().filter_map(settled_at).any(|at| at >= until), String::new)?;
        parse_events(&log)
    })
}

/// The time of a line with the clients' counts, if each sent record has its result and the quorum's leader is known.
fn settled_at(line: &str) -> Option<Timestamp> {
    let fields = Vec::from_iter(line.split('\t'));
    let [at, sent, acknowledged, failed, .., leader, _] = fields[..] else { return None };
    let count = |field: &str| field.parse::<u64>().ok();
    let is_settled = count(acknowledged)? + count(failed)? >= count(sent)? && leader != "-";
    is_settled.then_some(at.parse().ok()?)
}
