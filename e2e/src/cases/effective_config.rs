//! What Kafka really uses: dynamic configs that override the file, principal mapping rules, and the clients of tiered
//! storage. Each command that an agent prints is run as it is.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use kraftlet::kafka::{ConfigResource, MIN_INSYNC_REPLICAS, NodeId};
use serde_json::Value;

use crate::cases::doctor::expect_reasons;
use crate::cluster::TestCluster;
use crate::cluster::node::TestNode;
use crate::cluster::settings::SmallLayout::Dedicated;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::cluster::snapshots::write_until_snapshots;
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::process::output_of;
use crate::testbed::release;
use crate::{repository, wait};

const TOPIC: &str = "orders";
const CONTROLLER: &str = "demo-0";
const BROKER: &str = "broker-0";
const THREADS: &str = "num.io.threads";
const KEYSTORE: &str = "listener.name.client.ssl.keystore.location";

/// The usual mapping rule, tiered storage, and a plug-in with the node's keystore. The engine of tiered storage's
/// clients reports to a folder of its own.
const PROPERTIES: &str = r#"properties:
  all:
    ssl.principal.mapping.rules: "RULE:^CN=(.*?)$/$1/,DEFAULT"
    num.io.threads: "4"
  broker:
    remote.log.storage.system.enable: "true"
    remote.log.storage.manager.class.name: DiscardingRemoteStorage
    remote.log.storage.manager.class.path: "@/plugin"
    remote.log.metadata.manager.listener.name: INTERNAL
    rlmm.config.remote.log.metadata.topic.num.partitions: "1"
    rlmm.config.remote.log.metadata.topic.replication.factor: "2"
    rlmm.config.remote.log.metadata.common.client.kraftlet.log.dir: "@/plugin/tiered"
    reporter.ssl.keystore.location: "@/pods/broker-0/run/tls/node/keystore.pem"
"#;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/effective-config/overrides", 4, overrides),
        TestCase::standalone(CaseTag::Kafka, "kafka/effective-config/finalize", 3, finalize),
    ]
}

/// The message of the condition with this reason, as soon as the node's agent reports it.
pub(crate) fn expect_condition(context: &CaseContext<'_>, node: &TestNode, reason: &str) -> Result<String> {
    let message = context.eventually(&format!("{} reports {reason}", node.pod), || {
        let found = condition(node, reason)?.context("there is no such condition")?;
        Ok(found["message"].as_str().unwrap_or_default().to_owned())
    })?;
    context.note(&message);
    Ok(message)
}

pub(crate) fn expect_no_condition(context: &CaseContext<'_>, node: &TestNode, reason: &str) -> Result<()> {
    context.eventually(&format!("{} does not report {reason}", node.pod), || {
        let found = condition(node, reason)?;
        wait::holds(found.is_none(), || format!("{found:?}"))
    })
}

fn condition(node: &TestNode, reason: &str) -> Result<Option<Value>> {
    let status = node.agent()?.status()?;
    Ok(status["conditions"].as_array().into_iter().flatten().find(|found| found["reason"] == reason).cloned())
}

fn overrides(context: &CaseContext<'_>) -> Result<()> {
    let mut javac = Command::new("javac");
    let jars = release::jars(&context.testbed.cache, "4.4.0", &context.folder)?;
    javac.arg("-cp").arg(jars.join("*")).arg("-d").arg(context.folder.join("plugin"));
    output_of(javac.arg(repository().join("e2e/java/src/DiscardingRemoteStorage.java")))?;
    let mut cluster = small_cluster(context, "4.4.0", Dedicated(1), &format!("{LOCAL_CA}{PROPERTIES}"))?;
    cluster.edit_settings(|text| text.replace("[broker], replicas: 1", "[broker], replicas: 2"))?;
    cluster.add_pods(vec!["broker-1".to_owned()]);
    cluster.bring_up()?;
    nodes_work_with_mapping_rules(context, &cluster)?;
    cluster.start_sidecars()?;
    plugin_clients_reload_or_are_reported(context, &cluster)?;

    wait_until_properties_observed(context, &cluster)?;
    let (broker, controller) = (cluster.node(BROKER)?, cluster.node(CONTROLLER)?);
    let copy = context.folder.join("copy.pem");
    fs::copy(broker.store_folder().join("keystore.pem"), &copy)?;
    set_dynamic(broker, 9091, KEYSTORE, &copy.display().to_string())?;
    set_dynamic(broker, 9091, THREADS, "5")?;
    set_dynamic(controller, 9093, THREADS, "5")?;
    cluster.edit_settings(|text| text.replace("  broker:\n", "  broker:\n    min.insync.replicas: \"2\"\n"))?;
    expect_min_isr(context, &cluster, "2")?;
    run_tools(
        context,
        &cluster,
        "kafka configs --alter --entity-type brokers --entity-default --add-config min.insync.replicas=1",
    )?;

    let reported = [
        (broker, "MinIsrOverridden"),
        (broker, "StoreOverridden"),
        (broker, "PropertyOverridden"),
        (controller, "PropertyOverridden"),
    ];
    let messages = reported.iter().map(|(node, reason)| expect_condition(context, node, reason));
    let messages: Vec<String> = messages.collect::<Result<_>>()?;
    expect_min_isr(context, &cluster, "1")?;
    only_effective_changes_need_a_restart(context, &cluster)?;
    snapshot_overrides(context, &cluster)?;
    for message in messages {
        run_printed_command(context, &cluster, &message)?;
    }
    for (node, reason) in reported {
        expect_no_condition(context, node, reason)?;
    }
    expect_min_isr(context, &cluster, "2")?;
    deleted_overrides_stay_deleted(context, &mut cluster)
}

/// An agent replaces a value that it first sees beside a different property only when the property changes again.
fn wait_until_properties_observed(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    for pod in cluster.brokers()? {
        context.eventually(&format!("the properties of {pod} are in force"), || {
            let properties = cluster.node(&pod)?.agent()?.status()?["properties"].clone();
            wait::holds(properties["inForce"] == true, || properties.to_string())
        })?;
    }
    Ok(())
}

/// Deleted configs can return only if a snapshot has them, and the broker has no others.
fn snapshot_overrides(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    write_until_snapshots(cluster)?;
    let mut keys = dynamic_keys(cluster)?;
    keys.sort();
    context.verify_observed("the broker has only the two overrides", keys == [KEYSTORE, THREADS], keys.join(", "))
}

fn deleted_overrides_stay_deleted(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.restart_kafka(BROKER)?;
    let keys = dynamic_keys(cluster)?;
    let are_deleted = !keys.iter().any(|key| key == KEYSTORE || key == THREADS);
    context.verify_observed("no deleted override returns after a restart", are_deleted, keys.join(", "))
}

fn dynamic_keys(cluster: &TestCluster) -> Result<Vec<String>> {
    Ok(cluster.client()?.call(&["dynamic", &cluster.node(BROKER)?.id()?.to_string()])?.concat())
}

fn nodes_work_with_mapping_rules(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    cluster.client()?.round_trip(TOPIC, 10)?;
    context.eventually("both replicas are in sync", || cluster.client()?.call(&["in-sync", TOPIC, "2", "5"]))?;
    // The listener for clients has only the user's rule, as all listeners would have without kraftlet's.
    let broker = cluster.node(BROKER)?;
    let (client, node_id) = (KraftletClient::read(&broker.store_folder())?, node_id(broker)?);
    let response = client.query(&broker.listener_at(9092)?, async |kafka| kafka.node_configs(node_id, &[]).await);
    let error = response.err().map(|error| format!("{error:#}")).unwrap_or_default();
    context.verify_observed("the rule alone locks a node out", error.contains("CLUSTER_AUTHORIZATION_FAILED"), &error)
}

fn plugin_clients_reload_or_are_reported(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let broker = cluster.node(BROKER)?;
    let first = KraftletClient::read(&broker.store_folder())?;
    context.eventually("tiered storage has created its topic", || {
        first.topic_config(&broker.listener_at(9091)?, "__remote_log_metadata", MIN_INSYNC_REPLICAS)
    })?;
    let message = expect_condition(context, broker, "PluginClientNotReloadable")?;
    context.verify("only the other plug-in is reported", message.contains(" reporter.* "))?;
    let not_after = broker.agent()?.status()?["certificates"][0]["installed"]["notAfter"].clone();
    let mut new_leaves = Vec::new();
    for pod in cluster.brokers()? {
        let node = cluster.node(&pod)?;
        node.agent()?.expect_order_result(context, "/v1/renew", "every channel uses the new certificate")?;
        new_leaves.push(KraftletClient::read(&node.store_folder())?.leaf());
    }
    ensure!(!new_leaves.contains(&first.leaf()), "the leaf has not changed");
    // Both brokers write this report.
    context.eventually("the clients of tiered storage have loaded the new leaf", || {
        let report = fs::read_to_string(context.folder.join("plugin/status.jsonl"))?;
        wait::holds(new_leaves.iter().any(|leaf| report.contains(&leaf.to_string())), || report)
    })?;
    let found = condition(broker, "PluginClientNotReloadable")?.map(|found| found["deadline"].clone());
    context.verify_observed("the deadline is the end of the first leaf", found == Some(not_after), format!("{found:?}"))
}

/// Another changed key shows that the agents and doctor have compared the new settings.
fn only_effective_changes_need_a_restart(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    expect_reasons(context, cluster, &["MinIsrOverridden"], &["RestartPending"])?;
    cluster.edit_settings(|text| text.replace("  all:\n", "  all:\n    num.partitions: \"2\"\n"))?;
    for node in cluster.nodes.values() {
        context.eventually(&format!("{} needs a restart only for num.partitions", node.pod), || {
            let keys = node.agent()?.status()?["changedKeys"].to_string();
            wait::holds(keys == r#"["num.partitions"]"#, || keys)
        })?;
    }
    Ok(())
}

/// The features of 4.1 would replace the broker's value by that of the controller.
fn finalize(context: &CaseContext<'_>) -> Result<()> {
    let properties = "properties: {broker: {min.insync.replicas: '2'}, controller: {min.insync.replicas: '1'}}";
    let settings = format!("metadataVersion: '4.0'\n{properties}\n{LOCAL_CA}");
    let mut cluster = small_cluster(context, "4.4.0", Dedicated(1), &settings)?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    cluster.client()?.round_trip(TOPIC, 1)?;
    let agent = cluster.node(BROKER)?.agent()?;
    agent.expect_order_result(context, "/v1/check-features", "min.insync.replicas of broker 10 from 2 to 1")?;
    cluster.node(CONTROLLER)?.agent()?.expect_order_result(
        context,
        "/v1/finalize-features",
        "cannot query the brokers",
    )?;
    run_printed_command(context, &cluster, &agent.execute_order("/v1/finalize-features")?)?;
    agent.expect_order_result(context, "/v1/finalize-features", "metadata.version is 4.4-IV2")?;
    expect_min_isr(context, &cluster, "2")
}

/// Runs the end of a message in a shell.
pub(crate) fn run_printed_command(context: &CaseContext<'_>, cluster: &TestCluster, message: &str) -> Result<()> {
    let (_, printed) = message.split_once("container: ").with_context(|| format!("no command in {message:?}"))?;
    context.verify_that(&format!("{printed} succeeds"), run_tools(context, cluster, printed)).map(drop)
}

pub(crate) fn set_dynamic(node: &TestNode, port: u16, key: &str, value: &str) -> Result<()> {
    let resource = ConfigResource::Node(node_id(node)?);
    let client = KraftletClient::read(&node.store_folder())?;
    client.query(&node.listener_at(port)?, async |kafka| kafka.alter_config(resource, key, Some(value)).await)
}

/// Waits until this value applies to a topic that has none of its own.
fn expect_min_isr(context: &CaseContext<'_>, cluster: &TestCluster, want: &str) -> Result<()> {
    let broker = cluster.node(BROKER)?;
    let (client, address) = (KraftletClient::read(&broker.store_folder())?, broker.listener_at(9091)?);
    let topic = ConfigResource::Topic(TOPIC);
    client.query(&address, async |kafka| kafka.alter_config(topic, MIN_INSYNC_REPLICAS, None).await)?;
    context.eventually(&format!("Kafka uses min.insync.replicas={want}"), || {
        let found = client.topic_config(&address, TOPIC, MIN_INSYNC_REPLICAS)?;
        wait::holds(found == want, || found)
    })
}

pub(crate) fn node_id(node: &TestNode) -> Result<NodeId> {
    Ok(i32::try_from(node.id()?)?.try_into()?)
}
