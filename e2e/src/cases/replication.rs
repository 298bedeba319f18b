//! Faults of a broker's replicas that `kraftlet doctor` must name: a topic that is hidden from the agent, a replica that
//! a forgotten throttle keeps out of sync, and a log directory that Kafka has taken offline.

use std::fs;

use anyhow::Result;
use kraftlet::cluster::PLACEHOLDER_CONFIG;
use kraftlet::kafka::{ConfigResource, ConfigUpdate, THROTTLE_RATE_KEYS, THROTTLED_REPLICAS_KEYS};

use crate::cases::doctor::expect_reasons;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::java_client::KafkaClient;
use crate::kraftlet_client::KraftletClient;
use crate::process::output_of;
use crate::wait;

/// A broker and the only controller. It is the leader of all partitions after the other one has restarted.
const COMBINED: &str = "demo-0";
const BROKER: &str = "broker-0";
const BROKER_ID: &str = "10";

/// It has a replica of each partition on both nodes.
const TOPIC: &str = "orders";

const SAFE_TO_STOP: &str = "/v1/safe-to-stop";

/// The nodes are no super users, so they may use only the resources without an ACL. A fetch has a single batch.
const SETTINGS: &str = "properties:\n  all: {allow.everyone.if.no.acl.found: 'true'}\n  \
                        broker: {replica.fetch.max.bytes: 1024, auto.leader.rebalance.enable: 'false'}\n";

const NO_SUPER_USERS: &str = "super.users=User:nobody\n";

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |release: &'static str| {
        let name = format!("kafka/replication/{release}");
        TestCase::standalone(CaseTag::Kafka, name, 3, move |context| run(context, release))
    };
    vec![case("4.4.0"), case("3.7.2")]
}

fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let cluster = &mut small_cluster(context, release, SmallLayout::Dedicated(1), &format!("{LOCAL_CA}{SETTINGS}"))?;
    let log_dirs = format!("/data\", \"{}/pods/{{pod}}/second\"]", cluster.folder.display());
    cluster
        .edit_settings(|text| text.replace("[controller]", "[broker, controller]").replace("/data\"]", &log_dirs))?;
    cluster.init_all()?;
    for pod in cluster.pods() {
        start_without_super_users(cluster, &pod)?;
    }
    cluster.wait_for_all_brokers()?;
    cluster.client()?.round_trip(TOPIC, 3)?;

    hidden_topic(context, cluster)?;
    forgotten_throttle(context, cluster)?;
    offline_log_dir(context, cluster)?;
    for node in cluster.nodes.values() {
        let failure = node.sidecar.check_logged(0, &["MetadataLogNotFollowed", "the response"]);
        context.verify(&format!("Kafka has accepted each fetch of the agent of {}", node.pod), failure.is_err())?;
    }
    Ok(())
}

/// No topic can be hidden from a super user. Kafka gets a copy of the file, so that `doctor` finds the original unchanged.
fn start_without_super_users(cluster: &mut TestCluster, pod: &str) -> Result<()> {
    let node = cluster.node(pod)?;
    let properties = node.folder.join("without-super-users.properties");
    fs::write(&properties, fs::read_to_string(node.properties_file())? + NO_SUPER_USERS)?;
    let mut kafka = cluster.release.server(node.engine_class_path().as_deref(), &properties, &node.folder);
    cluster.node_mut(pod)?.kafka.start(&mut kafka)
}

fn hidden_topic(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    change_acl(context, cluster, &["--add"])?;
    let node = cluster.node(BROKER)?;
    let client = KraftletClient::read(&node.store_folder())?;
    context.eventually("Kafka omits the topic without an error", || {
        let topics = client.topics(&node.listener_at(9091)?)?;
        wait::holds(topics.is_empty(), || topics.join("; "))
    })?;
    cluster.start_sidecars()?;
    let output = expect_reasons(context, cluster, &["PartitionsNotAuthorized"], &[])?;
    let cause = "User:CN=demo-node, or the name that Kafka maps it to, needs the ACL Describe on the topics";
    context.verify_observed("doctor names the principal and the ACL", output.contains(cause), &output)?;
    let agent = cluster.node(BROKER)?.agent()?;
    context.eventually("the broker is not safe to stop, with that cause", || {
        let response = agent.get(SAFE_TO_STOP)?;
        wait::holds(response.status == 503 && response.body.contains(cause), || response.body)
    })?;
    change_acl(context, cluster, &["--remove", "--force"])?;
    expect_reasons(context, cluster, &[], &["PartitionsNotAuthorized"])?;
    context.eventually("the broker is safe to stop", || agent.check_response_contains(SAFE_TO_STOP, "\"safe\": true"))
}

/// Adds or removes an ACL for another user. While the topic has one, the nodes may not describe it.
fn change_acl(context: &CaseContext<'_>, cluster: &TestCluster, flags: &[&str]) -> Result<()> {
    let acl = ["--allow-principal", "User:other", "--operation", "Read", "--topic", TOPIC];
    run_tool(context, cluster, "AclCommand", &[flags, &acl].concat())
}

fn run_tool(context: &CaseContext<'_>, cluster: &TestCluster, class: &str, flags: &[&str]) -> Result<()> {
    let node = cluster.node(COMBINED)?;
    let package = if cluster.release.version.starts_with("3.") { "kafka.admin" } else { "org.apache.kafka.tools" };
    let mut tool = cluster.release.tool(&context.testbed.cache, &format!("{package}.{class}"))?;
    tool.args(["--bootstrap-server", &node.listener_at(9092)?]);
    tool.arg("--command-config").arg(node.run_folder().join("client.properties")).args(flags);
    output_of(&mut tool).map(drop)
}

/// The agent of the broker is not running during the restart, because it would wait five minutes after one.
fn forgotten_throttle(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    set_throttle(cluster)?;
    cluster.stop_pod(BROKER)?;
    let other_agent = cluster.node(COMBINED)?.agent()?;
    context.eventually("the other agent notices that its replicas are the last in sync", || {
        other_agent.check_response_contains(SAFE_TO_STOP, "OtherReplicasNotInSync")
    })?;
    let properties = cluster.node(COMBINED)?.run_folder().join("client.properties");
    let client = KafkaClient { properties, ..cluster.client()? };
    client.call(&["fill", TOPIC, "0", "1", "200", "10000"])?;
    start_without_super_users(cluster, BROKER)?;
    cluster.wait_for_all_brokers()?;
    cluster.start_sidecar(BROKER)?;

    let reasons = ["ReplicationThrottleForgotten", "ReplicasOutOfSync"];
    let output = expect_reasons(context, cluster, &reasons, &[])?;
    context.note(&output);
    for text in [
        &format!("the replica on broker {BROKER_ID} stays out of sync"),
        "follower.replication.throttled.rate=1",
        "throttled in 1 topic (orders)",
    ] {
        context.verify_observed(&format!("doctor prints {text:?}"), output.contains(text), &output)?;
    }
    // As in docs/reference/repairs.md.
    let delete = |kind: &str, name: &str, keys: [&str; 2], additions: &[&str]| {
        let flags = ["--alter", "--entity-type", kind, "--entity-name", name, "--delete-config", &keys.join(",")];
        run_tool(context, cluster, "ConfigCommand", &[&flags, additions].concat())
    };
    let (placeholder, value) = PLACEHOLDER_CONFIG;
    delete("brokers", BROKER_ID, THROTTLE_RATE_KEYS, &["--add-config", &format!("{placeholder}={value}")])?;
    delete("topics", TOPIC, THROTTLED_REPLICAS_KEYS, &[])?;
    expect_reasons(context, cluster, &[], &reasons).map(drop)
}

/// Sets what `kafka-reassign-partitions.sh --throttle 1` leaves until it is run with `--verify`.
fn set_throttle(cluster: &TestCluster) -> Result<()> {
    let values = |keys: [&'static str; 2], value: &str| keys.map(|key| (key, Some(value.to_owned()))).into();
    let updates = [
        ConfigUpdate { resource: ConfigResource::Topic(TOPIC), values: values(THROTTLED_REPLICAS_KEYS, "*") },
        ConfigUpdate { resource: ConfigResource::Node(BROKER_ID.parse()?), values: values(THROTTLE_RATE_KEYS, "1") },
    ];
    let controller = cluster.node(COMBINED)?;
    let client = KraftletClient::read(&controller.store_folder())?;
    client.query(&controller.listener_at(9093)?, async |connection| connection.alter_configs(&updates).await)
}

/// Kafka fails to write its next checkpoint, because the directory has become a file.
fn offline_log_dir(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let log_dir = cluster.node(BROKER)?.folder.join("second");
    fs::rename(&log_dir, log_dir.with_extension("lost"))?;
    fs::write(&log_dir, "")?;
    let output = expect_reasons(context, cluster, &["LogDirOffline"], &[])?;
    context.note(&output);
    let text = format!("broker {BROKER_ID} has taken log directory {} offline", log_dir.display());
    context.verify_observed("doctor names the broker and the directory", output.contains(&text), output)
}
