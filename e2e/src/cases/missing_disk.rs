//! The broker that Kafka has fenced last returns without its disk, or without one of two. Kafka would elect it.
//!
//! Each case starts whatever `init` lets start, takes the ways out as they are printed, and then reads the records. With
//! an earlier release in `KRAFTLET_FAULT_BINARY`, it shows the loss.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::cases::last_replica::{advises_elections, elect_unclean_leaders};
use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::{Combined, Dedicated};
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::wait;

const TOPIC: &str = "orders";
const RECORDS: u32 = 300;
const CONTROLLER: &str = "demo-0";
const SURVIVOR: &str = "broker-0";
const LAST: &str = "broker-1";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/missing-disk/edit-alone", 4, edit_alone),
        TestCase::standalone(CaseTag::Kafka, "kafka/missing-disk/new-quorum", 4, new_quorum),
        TestCase::standalone(CaseTag::Kafka, "kafka/missing-disk/entry-left-behind", 4, entry_left_behind),
        TestCase::standalone(CaseTag::Kafka, "kafka/missing-disk/dropped", 4, dropped),
        TestCase::standalone(CaseTag::Kafka, "kafka/missing-disk/removed", 2, removed),
    ]
}

fn edit_alone(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = stopped_brokers(context, 1)?;
    cluster.node_mut(CONTROLLER)?.kafka.stop()?;
    cluster.remove_record()?;
    fs::remove_dir_all(cluster.node(LAST)?.data_folder())?;
    cluster.start_pod(LAST)?;
    context.eventually("its agent responds", || cluster.node(LAST)?.agent()?.status())?;

    cluster.set_formed()?;
    let refusal = cluster.try_init(CONTROLLER, &cluster.settings_file(), &[])?.output();
    context.note(&refusal);
    let mut waiting = vec![CONTROLLER, SURVIVOR];
    if printed(&refusal, "kubectl delete pod") == Some("kubectl delete pod broker-1 -n default") {
        let node = cluster.node_mut(LAST)?;
        node.kafka.kill_if_started();
        node.sidecar.stop()?;
        waiting.push(LAST);
    }
    start_and_read(context, &mut cluster, &waiting)
}

/// The only controller is the majority. `kafka/recover-quorum` continues from the state at the end.
fn new_quorum(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = stopped_brokers(context, 1)?;
    cluster.node_mut(CONTROLLER)?.kafka.stop()?;
    cluster.remove_record()?;
    fs::remove_dir_all(cluster.node(CONTROLLER)?.data_folder())?;
    cluster.start_pod(CONTROLLER)?;
    context.eventually("the empty disk has formed a new quorum", || {
        ensure!(cluster.node(CONTROLLER)?.agent()?.status()?["quorum"]["leader"] == 0, "it has no leader");
        Ok(())
    })?;

    // Its disk shows that to a new pod too.
    cluster.set_formed()?;
    cluster.stop_pod(CONTROLLER)?;
    cluster.start_pod(CONTROLLER)?;
    context.eventually("its new agent has seen the leader", || {
        ensure!(cluster.node(CONTROLLER)?.agent()?.status()?["quorum"]["leader"] == 0, "it has not");
        Ok(())
    })?;
    for pod in [SURVIVOR, LAST] {
        let output = cluster.try_init(pod, &cluster.settings_file(), &[])?.output();
        let is_refused =
            output.contains("[EmptyDiskTakenForNew]") && output.contains("give those pods empty disks again");
        context.verify_observed(&format!("{pod} does not start"), is_refused, output)?;
    }
    Ok(())
}

fn entry_left_behind(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = stopped_brokers(context, 1)?;
    cluster.edit_settings(|text| text.replace("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [{LAST}]\n")))?;
    fs::remove_dir_all(cluster.node(LAST)?.data_folder())?;
    start_and_read(context, &mut cluster, &[SURVIVOR, LAST])
}

fn dropped(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = stopped_brokers(context, 2)?;
    set_log_dirs(&cluster, &log_dirs(&cluster, 1))?;
    start_and_read(context, &mut cluster, &[SURVIVOR, LAST])?;

    // One broker after the other can do without the directory.
    set_log_dirs(&cluster, &log_dirs(&cluster, 1))?;
    for pod in [LAST, SURVIVOR] {
        cluster.node_mut(pod)?.kafka.stop()?;
        let output = cluster.init(pod)?.output();
        context.verify_observed(
            "the other broker leads its partitions",
            output.contains("EmptyDiskVerified"),
            output,
        )?;
        cluster.start_kafka(pod)?;
        read_records(context, &cluster, 2)?;
    }
    Ok(())
}

/// Follows "Remove a log directory" in `docs/reference/repairs.md` with a single node.
fn removed(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = new_cluster(context, Combined(1), 2)?;
    cluster.start_pod(CONTROLLER)?;
    cluster.wait_for_all_brokers()?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;

    let kept = cluster.node(CONTROLLER)?.data_folder();
    let moves = (0..3).map(|index| json!({"topic": TOPIC, "partition": index, "replicas": [0], "log_dirs": [kept]}));
    let plan = json!({"version": 1, "partitions": Vec::from_iter(moves)});
    let reassign = "kafka reassign-partitions --execute --reassignment-json-file /dev/stdin";
    run_tools(context, &cluster, &format!("echo '{plan}' | {reassign}"))?;
    let second = kept.with_file_name("second");
    context.eventually("the second directory has no replica", || {
        ensure!(kraftlet::storage::is_without_replicas(&second), "it has some");
        Ok(())
    })?;

    set_log_dirs(&cluster, &log_dirs(&cluster, 1))?;
    cluster.stop_pod(CONTROLLER)?;
    fs::remove_dir_all(second)?;
    cluster.start_pod(CONTROLLER)?;
    read_records(context, &cluster, 1)
}

fn new_cluster(context: &CaseContext<'_>, layout: SmallLayout, dirs: usize) -> Result<TestCluster> {
    let mut cluster = small_cluster(context, "4.4.0", layout, LOCAL_CA)?;
    if let Some(binary) = std::env::var_os("KRAFTLET_FAULT_BINARY") {
        cluster.programs.kraftlet = binary.into();
    }
    if dirs > 1 {
        set_log_dirs(&cluster, &log_dirs(&cluster, dirs))?;
    }
    Ok(cluster)
}

/// Two brokers with records, which have stopped one after the other.
fn stopped_brokers(context: &CaseContext<'_>, dirs: usize) -> Result<TestCluster> {
    let mut cluster = new_cluster(context, Dedicated(1), dirs)?;
    cluster.edit_settings(|text| text.replace("[broker], replicas: 1", "[broker], replicas: 2"))?;
    cluster.add_pods(vec![LAST.to_owned()]);
    cluster.bring_up()?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    read_records(context, &cluster, 2)?;
    [SURVIVOR, LAST].iter().try_for_each(|pod| cluster.node_mut(pod)?.kafka.stop())?;
    Ok(cluster)
}

fn log_dirs(cluster: &TestCluster, count: usize) -> String {
    let paths = ["data", "second"].map(|name| cluster.folder.join("pods/{pod}").join(name));
    format!("logDirs: {}", json!(paths[..count]))
}

fn set_log_dirs(cluster: &TestCluster, line: &str) -> Result<()> {
    let settings = fs::read_to_string(cluster.settings_file())?;
    let former = settings.lines().find(|line| line.contains("logDirs")).context("the settings have no logDirs")?;
    cluster.edit_settings(|text| text.replace(former, &format!("  {line}")))
}

fn start_and_read(context: &CaseContext<'_>, cluster: &mut TestCluster, pods: &[&str]) -> Result<()> {
    for pod in pods {
        wait::poll(wait::DEADLINE, &format!("init of {pod} succeeds"), || {
            let finished = cluster.try_init(pod, &cluster.settings_file(), &[])?;
            let output = finished.output();
            if let Some(line) = printed(&output, "logDirs: [") {
                context.note(&output);
                set_log_dirs(cluster, line)?;
            } else if advises_elections(&output) {
                context.note(&output);
                elect_unclean_leaders(context, cluster, SURVIVOR)?;
            }
            Ok(wait::holds(finished.code() == 0, || output))
        })?;
        cluster.start_kafka(pod)?;
    }
    cluster.wait_for_all_brokers()?;

    // If a broker is unfenced before its replicas are assigned to a new directory, its next start elects it.
    cluster.node_mut(LAST)?.kafka.stop()?;
    cluster.start_kafka(LAST)?;
    read_records(context, cluster, 2)
}

fn read_records(context: &CaseContext<'_>, cluster: &TestCluster, replicas: u32) -> Result<()> {
    cluster.wait_for_all_brokers()?;
    let client = cluster.client()?;
    context.eventually("all replicas are in sync", || client.call(&["in-sync", TOPIC, &replicas.to_string(), "5"]))?;
    context.verify_that("all records are consumed", client.consume(TOPIC, RECORDS)).map(drop)
}

/// The first text in backquotes that contains `part`.
fn printed<'a>(message: &'a str, part: &str) -> Option<&'a str> {
    message.lines().flat_map(|line| line.split('`').skip(1).step_by(2)).find(|quoted| quoted.contains(part))
}
