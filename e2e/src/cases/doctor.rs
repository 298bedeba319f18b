//! `kraftlet doctor` must find nothing in a healthy cluster. For each fault it must print the cause as its first
//! finding and exit with the right code, and it must find nothing after the fault is repaired.
//!
//! `kubectl kraftlet doctor` must name the same node first. It runs against a stand-in for the API server.

use std::fs;

use anyhow::{Result, ensure};

use crate::api_stand_in::ApiStandIn;
use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::{ProcessOutput, output_of, run_command};

/// One case, which tests one fault after another. Each is repaired before the next.
pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/doctor", 4, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), LOCAL_CA)?;
    cluster.bring_up()?;
    create_topic_with_one_replica(context, &cluster)?;
    cluster.start_sidecars()?;
    let healthy = expect_healthy(context, &cluster, &["--all"])?;
    context.verify("the output for a healthy cluster is one line", healthy.stdout.lines().count() == 1)?;
    expect_healthy(context, &cluster, &["--pod-name", "demo-2"])?;

    // The stand-in for the API server has no record of the cluster.
    expect_first_from_outside(context, &cluster, "warning  settings  ClusterNotMarkedFormed")?;
    cluster.set_formed()?;
    let advice = expect_first_from_outside(context, &cluster, "warning  topics  PartitionsNotReplicated")?;
    context.verify_observed("the plugin has no other finding", advice.contains("1 finding: "), advice)?;

    // Each agent may repeat its renewal some minutes after a change of the CA's files, so that fault comes last.
    let faults: [fn(&CaseContext<'_>, &mut TestCluster) -> Result<()>; 8] = [
        sidecar_stopped,
        property_changed,
        stores_replaced,
        kafka_suspended,
        reassignment_stalled,
        nodes_stopped,
        change_ends_node,
        ca_key_lost,
    ];
    for fault in faults {
        // Each function also repairs the fault.
        fault(context, &mut cluster)?;
        expect_healthy(context, &cluster, &["--all"])?;
    }
    let json = doctor(&cluster, &["--all", "--output", "json"])?.stdout;
    context.verify("the JSON output has no findings", json.contains("\"findings\": []"))
}

/// It has fewer replicas than the cluster's `min.insync.replicas`, which is no fault. It stays during all faults.
fn create_topic_with_one_replica(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let node = cluster.node("demo-0")?;
    context.verify("min.insync.replicas is 2", node.property("min.insync.replicas")? == "2")?;
    run_tool(context, cluster, "TopicCommand", &["--create", "--topic", "single", "--replica-assignment", "0"])
}

fn run_tool(context: &CaseContext<'_>, cluster: &TestCluster, class: &str, flags: &[&str]) -> Result<()> {
    let mut tool = cluster.release.tool(&context.testbed.cache, &format!("org.apache.kafka.tools.{class}"))?;
    tool.args(["--bootstrap-server", &cluster.node("demo-0")?.listener_at(9092)?]);
    output_of(tool.arg("--command-config").arg(cluster.client()?.properties).args(flags)).map(drop)
}

/// Waits until the first finding of `kubectl kraftlet doctor` begins with `first`. Returns its output.
fn expect_first_from_outside(context: &CaseContext<'_>, cluster: &TestCluster, first: &str) -> Result<String> {
    let api = ApiStandIn::start(cluster)?;
    let output = context.eventually(&format!("the plugin prints {first:?} first"), || {
        let finished = api.plugin("doctor")?;
        let lines = finished.stdout.split_inclusive('\n');
        let findings = String::from_iter(lines.skip_while(|line| line.starts_with("clients ") || *line == "\n"));
        ensure!(findings.starts_with(first), "{}", finished.output());
        Ok(finished.stdout)
    })?;
    context.note(&output);
    Ok(output)
}

fn doctor(cluster: &TestCluster, arguments: &[&str]) -> Result<ProcessOutput> {
    let mut command = cluster.kraftlet_command("");
    command.env_remove("POD_NAME").arg("doctor").arg("--settings").arg(cluster.settings_file());
    run_command(command.args(arguments))
}

/// Waits until doctor finds nothing. Agents and nodes need some time after a start or a repair.
fn expect_healthy(context: &CaseContext<'_>, cluster: &TestCluster, arguments: &[&str]) -> Result<ProcessOutput> {
    context.eventually(&format!("doctor {arguments:?} finds nothing"), || {
        let finished = doctor(cluster, arguments)?;
        let healthy = finished.code() == 0 && finished.stdout.lines().any(|line| line.starts_with("healthy: "));
        ensure!(healthy, "{}", finished.output());
        Ok(finished)
    })
}

/// Waits until doctor has a finding with each reason in `want`, and none with a reason in `absent`. Returns its output.
pub(crate) fn expect_reasons(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    want: &[&str],
    absent: &[&str],
) -> Result<String> {
    context.eventually(&format!("doctor reports {want:?}, and not {absent:?}"), || {
        let finished = doctor(cluster, &["--all"])?;
        // Otherwise a reason may only be absent because its agent does not respond.
        ensure!(absent.is_empty() || finished.code() == 0, "it exits with {}\n{}", finished.code(), finished.output());
        let is_reported = |reason: &&str| finished.stdout.lines().any(|line| line.ends_with(&format!("  {reason}")));
        ensure!(want.iter().all(is_reported) && !absent.iter().any(is_reported), "{}", finished.stdout);
        Ok(finished.stdout)
    })
}

/// Waits until doctor exits with `code`, prints the finding `first` first, and prints lines that begin with `others`.
fn expect_findings(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    code: i32,
    first: &str,
    others: &[&str],
) -> Result<ProcessOutput> {
    let claim = format!("doctor exits with {code}, prints {first:?} first, and prints {others:?}");
    context.eventually(&claim, || {
        let finished = doctor(cluster, &["--all"])?;
        let lines: Vec<&str> = finished.stdout.lines().collect();
        let is_printed = |other: &&str| lines.iter().any(|line| line.starts_with(*other));
        let found = lines.first() == Some(&first) && others.iter().all(is_printed);
        ensure!(found && finished.code() == code, "it exits with {}\n{}", finished.code(), finished.output());
        Ok(finished)
    })
}

fn sidecar_stopped(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.node_mut("demo-1")?.sidecar.stop()?;
    let found = expect_findings(context, cluster, 1, "critical  demo-1: agent  AgentNotRunning", &[])?;
    context.verify_observed("doctor has no other finding", found.stdout.contains("1 finding: "), found.output())?;
    let has_message = found.stderr.contains("demo-1: agent: no agent is running");
    context.verify_observed("standard error has the message of the finding", has_message, found.stderr)?;
    expect_first_from_outside(context, cluster, "critical  demo-1: ")?;
    cluster.start_sidecar("demo-1")
}

fn property_changed(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let before = fs::read_to_string(cluster.settings_file())?;
    cluster.edit_settings(|text| format!("{text}properties: {{all: {{num.partitions: \"3\"}}}}\n"))?;
    let mut files = Vec::new();
    for pod in cluster.pods() {
        files.push(format!("{pod}: {}", cluster.node(&pod)?.properties_file().display()));
    }
    let first = format!("warning  {}  RestartPending", files.join(", "));
    let found = expect_findings(context, cluster, 0, &first, &[])?;
    let named = found.stdout.contains("num.partitions is unset, expected 3");
    context.verify_observed("the finding names the changed property", named, found.output())?;
    Ok(fs::write(cluster.settings_file(), before)?)
}

/// The keystore of another node, then a truststore with the CA of another cluster.
fn stores_replaced(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let keystore = cluster.node("demo-0")?.store_folder().join("keystore.pem");
    let other = cluster.node("demo-1")?.store_folder().join("keystore.pem");
    // A running agent would correct the truststore. The stopped one is a fault of its own.
    cluster.node_mut("demo-0")?.sidecar.stop()?;
    let agent = "critical  demo-0: agent  AgentNotRunning";
    let before = fs::read(&keystore)?;
    replace_file(&keystore, fs::read(&other)?)?;
    expect_findings(context, cluster, 1, "critical  demo-0: certificate node  HostNotCovered", &[agent])?;
    replace_file(&keystore, before)?;

    cluster.create_other_cluster("other")?;
    let truststore = keystore.with_file_name("truststore.pem");
    let before = fs::read(&truststore)?;
    replace_file(&truststore, fs::read(cluster.folder.join("other/ca/ca.crt"))?)?;
    let content = format!("  - {} contains CN=kraftlet CA ", truststore.display());
    // There is no finding about the nodes whose leaves it rejects.
    let others = [agent, content.as_str(), "  - TruststoreMismatch: ", "2 findings: "];
    expect_findings(context, cluster, 1, "critical  demo-0: certificate node  ChainIncomplete", &others)?;
    replace_file(&truststore, before)?;
    cluster.start_sidecar("demo-0")
}

fn kafka_suspended(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.node("demo-1")?.kafka.suspend()?;
    let first = "critical  demo-1: Kafka  KafkaNotResponding";
    expect_findings(context, cluster, 1, first, &["  - QuorumDegraded: "])?;
    expect_first_from_outside(context, cluster, first)?;
    cluster.node("demo-1")?.kafka.resume()
}

/// The lowest throttle still lets 1 MiB pass in 11 s, so these 60 MB take ten minutes. A partition with one replica would
/// be below its minimum during the move.
fn reassignment_stalled(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    run_tool(context, cluster, "TopicCommand", &["--create", "--topic", "moving", "--replica-assignment", "0:2"])?;
    cluster.client()?.call(&["fill", "moving", "0", "1", "6000", "10000"])?;
    let plan = cluster.folder.join("reassignment.json").display().to_string();
    fs::write(&plan, r#"{"version": 1, "partitions": [{"topic": "moving", "partition": 0, "replicas": [0, 1]}]}"#)?;
    let reassign = |flags: &[&str]| {
        let flags = [&["--reassignment-json-file", plan.as_str()], flags].concat();
        run_tool(context, cluster, "reassign.ReassignPartitionsCommand", &flags)
    };
    reassign(&["--execute", "--throttle", "10"])?;
    let output = expect_first_from_outside(context, cluster, "warning  demo-1: condition  ReassignmentStalled")?;
    context.verify_observed("the finding names the partition", output.contains("moving-0"), output)?;
    reassign(&["--cancel"])?;
    run_tool(context, cluster, "TopicCommand", &["--delete", "--topic", "moving"])
}

fn nodes_stopped(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.node_mut("demo-2")?.kafka.stop()?;
    expect_findings(context, cluster, 1, "critical  demo-2: Kafka  KafkaNotRunning", &["  - QuorumDegraded: "])?;
    expect_first_from_outside(context, cluster, "critical  demo-2: ")?;
    voters_edited(context, cluster)?;
    cluster.node_mut("demo-1")?.kafka.kill()?;
    // The stopped nodes explain the lost majority.
    let first = "outage  demo-1: Kafka, demo-2: Kafka  KafkaNotRunning";
    expect_findings(context, cluster, 1, first, &["  - QuorumMajorityLost: "])?;
    expect_first_from_outside(context, cluster, "critical  demo-1: ")?;
    cluster.start_kafka("demo-1")?;
    cluster.start_kafka("demo-2")
}

/// Kafka in demo-2 is down, and does not start with the edited voters.
fn voters_edited(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let (key, node) = ("controller.quorum.voters", cluster.node("demo-2")?);
    let (file, voters) = (node.properties_file(), node.property(key)?);
    let (before, edited) = (fs::read_to_string(&file)?, voters.replace(",2@", ",7@"));
    replace_file(&file, before.replace(&voters, &edited))?;
    cluster.start_kafka("demo-2")?;
    cluster.node_mut("demo-2")?.kafka.wait()?;
    let first = format!("critical  demo-2: {}  PropertiesMismatch", file.display());
    let difference = format!("  - {key} is {edited}, expected {voters}");
    expect_findings(context, cluster, 1, &first, &[difference.as_str(), "  - KafkaNotRunning: "])?;
    Ok(replace_file(&file, before)?)
}

/// The settings get a property that `init` accepts and Kafka does not, and one pod is restarted with it.
fn change_ends_node(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let before = fs::read_to_string(cluster.settings_file())?;
    cluster.edit_settings(|text| format!("{text}properties: {{all: {{metric.reporters: no.such.Reporter}}}}\n"))?;
    cluster.stop_pod("demo-2")?;
    cluster.start_pod("demo-2")?;
    cluster.node_mut("demo-2")?.kafka.wait()?;
    let others = [
        "  the node is down after a change to the settings (metric.reporters); do not restart the other nodes",
        "  - still without the change: demo-0, demo-1",
        "  - KafkaNotRunning: ",
        "  next: kraftlet explain --pod-name demo-2",
        "  do not restart this pod while demo-2 is down",
    ];
    expect_findings(context, cluster, 1, "critical  demo-2: node  NodeDownAfterChange", &others)?;
    replace_file(&cluster.settings_file(), before)?;
    cluster.node_mut("demo-2")?.sidecar.stop()?;
    cluster.start_pod("demo-2")
}

fn ca_key_lost(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let ca = cluster.folder.join("ca");
    let (key, lost) = (ca.join("ca.key"), cluster.folder.join("lost.key"));
    fs::rename(&key, &lost)?;
    order_renewals(cluster)?;
    let first = "warning  demo-0: condition, demo-1: condition, demo-2: condition  CaKeyMissing";
    let error = format!("  certificate node: {0}/ca.crt exists but {0}/ca.key does not", ca.display());
    expect_findings(context, cluster, 0, first, &[error.as_str()])?;
    fs::rename(&lost, &key)?;
    order_renewals(cluster)
}

fn order_renewals(cluster: &TestCluster) -> Result<()> {
    for node in cluster.nodes.values() {
        let response = node.agent()?.order("/v1/renew", "")?;
        ensure!((200..300).contains(&response.status), "the agent of {} rejected the order: {response:?}", node.pod);
    }
    Ok(())
}
