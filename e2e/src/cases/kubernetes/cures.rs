//! Faults of disks whose printed cure must lose no acknowledged record. Each command is typed as it is printed.

use std::fs;

use anyhow::{Context, Result};

use crate::cases::kubernetes::COMBINED_PODS;
use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::old_disk::{cut_power, expect_refusal, volume};
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::kafka::KafkaPods;

const MOUNT_ADVICE: &str = "may be a volume that is not mounted";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[])?;
    expect_formed(kafka)?;
    let reader = PageReader::new(kafka)?;
    for topic in ["orders", "diverged"] {
        reader.run(&tool("events-0", &format!("topics --create --topic {topic} --replica-assignment 0:1:2")), "")?;
        produce(&reader, "events-0", topic, "1 100", "all")?;
    }

    last_replica_is_lost(kafka, &reader)?;
    volumes_are_not_mounted(kafka, &reader)?;
    files_belong_to_root(kafka, &reader)
}

/// The first text in backquotes that contains `part`.
pub(super) fn printed_command<'a>(log: &'a str, part: &str) -> Result<&'a str> {
    let mut quoted = log.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    quoted.find(|text| text.contains(part)).with_context(|| format!("no command has {part}: {log}"))
}

/// The first replica has the shorter log of `orders`. It has the longer log of `diverged`, but in an older epoch.
fn last_replica_is_lost(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let host = &kafka.cluster.node.machine.host;
    let rule = format!("FORWARD -d {} -p tcp --dport 9091 -j DROP", kafka.field("pod", "events-0", "{.status.podIP}")?);
    host.run_script(&format!("iptables -t mangle -I {rule}"))?;
    produce(reader, "events-0", "diverged", "1001 1050", "1")?;
    cut_power(kafka, &["events-0"])?;
    host.run_script(&format!("iptables -t mangle -D {rule}"))?;

    produce(reader, "events-1", "orders", "101 600", "all")?;
    produce(reader, "events-1", "diverged", "101 120", "all")?;
    // The new leader fences the killed brokers in the order of their ids, so the last one is the last in sync.
    cut_power(kafka, &["events-1", "events-2"])?;
    fs::remove_dir_all(volume(kafka, "events-2"))?;
    fs::create_dir(volume(kafka, "events-2"))?;
    kafka.upgrade_chart(&[])?;

    let refusal = expect_refusal(kafka, "events-2", "no leader for")?;
    kafka.context.verify_observed("init first advises to check the mount", refusal.contains(MOUNT_ADVICE), &refusal)?;
    reader.run(printed_command(&refusal, "recover-quorum")?, "elected leaders for...is not the first")?;
    expect_all_records(kafka, reader)
}

fn volumes_are_not_mounted(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let pods = ["events-1", "events-2"];
    let folders = pods.map(|pod| volume(kafka, pod));
    cut_power(kafka, &pods)?;
    for folder in &folders {
        fs::rename(folder, folder.with_extension("real"))?;
        fs::create_dir(folder)?;
    }
    kafka.upgrade_chart(&[])?;

    let cure = kafka.context.eventually("doctor first advises to check the mounts", || {
        let report = kafka.run_plugin(&["doctor", "-o", "json"])?.stdout;
        let report: serde_json::Value = serde_json::from_str(&report)?;
        let first = &report["findings"][0];
        let advice = first["evidence"][0].as_str().filter(|line| line.contains("events-1 events-2"));
        Ok(advice.and_then(|line| line.split_once("with: ")).with_context(|| first.to_string())?.1.to_owned())
    })?;
    reader.run("kubectl kraftlet recover-quorum\n", &format!("...{MOUNT_ADVICE}...\nSeed..."))?;

    for folder in &folders {
        fs::rename(folder, folder.with_extension("empty"))?;
        fs::rename(folder.with_extension("real"), folder)?;
    }
    reader.run(&cure, "")?;
    expect_all_records(kafka, reader)
}

fn files_belong_to_root(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    cut_power(kafka, &["events-2"])?;
    let partitions = format!("{}/*/orders-0", volume(kafka, "events-2").display());
    reader.run(&format!("chown -R 0:0 {partitions}; chmod -R go-w {partitions}\n"), "")?;
    kafka.upgrade_chart(&[])?;
    kafka.expect_findings(&["KafkaDiskFailed", "fsGroupChangePolicy: Always"])?;

    // A pod that is deleted just as Kafka halts can stay for its whole grace period.
    cut_power(kafka, &["events-2"])?;
    kafka.upgrade_chart(&["podSecurityContext: {fsGroupChangePolicy: Always}"])?;
    reader.run("kubectl rollout status statefulset events --timeout=10m\n", "")?;
    expect_all_records(kafka, reader)
}

fn tool(pod: &str, arguments: &str) -> String {
    format!("kubectl exec -i {pod} -c kafka -- /run/kraftlet/kafka {arguments}")
}

/// Each record is a number of the `range`.
fn produce(reader: &PageReader<'_>, pod: &str, topic: &str, range: &str, acks: &str) -> Result<()> {
    let producer = tool(pod, &format!("console-producer --topic {topic} --request-required-acks {acks}"));
    reader.run(&format!("seq {range} | {producer}\n"), "")
}

fn expect_all_records(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    kafka.expect_healthy()?;
    for (topic, count) in [("orders", 600), ("diverged", 120)] {
        let arguments = format!("--topic {topic} --partition 0 --offset 0 --max-messages {count} --timeout-ms 60000");
        let consumer = tool(COMBINED_PODS[0], &format!("console-consumer {arguments}"));
        reader.run(&format!("{consumer} | diff - <(seq {count})\n"), "")?;
    }
    Ok(())
}
