//! Follows the guide for OAuth with a real Keycloak, a Java consumer and librdkafka, through a change of the signing key.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::Value;

use crate::cases::kubernetes::python_client;
use crate::cases::sasl::guide_node::{GuideNode, POD};
use crate::cases::sasl::keycloak_server::KeycloakServer;
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;
use crate::process::ChildProcess;
use crate::wait;

const GUIDE: &str = "how-to/sasl.md#OAuth";

/// Kafka logs this for each token that it rejects.
const REJECTED: &str = "Could not validate the access token";

const REFRESH_KEY: &str = "jwks.endpoint.refresh.ms";

/// It assigns its partition, because the Java consumer is in the only group that the guide allows. It ends at any error.
const PYTHON_CONSUMER: &str = r#"
import sys
from confluent_kafka import Consumer, TopicPartition

properties = dict(line.split("=", 1) for line in sys.argv[1].splitlines())
consumer = Consumer(properties | {"group.id": "analytics", "enable.auto.commit": False, "error_cb": sys.exit})
consumer.assign([TopicPartition("orders", 0, 0)])
while True:
    if (record := consumer.poll(1)) is not None:
        print(record.error() or record.value().decode(), flush=True)
"#;

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut node = GuideNode::new(context)?;
    let keycloak = KeycloakServer::start(context, &node.cluster.addresses.of_node(1))?;
    node.provider_url.clone_from(&keycloak.url);
    start_node(context, &mut node)?;

    context
        .verify("a token with the audience logs in", node.connect("TOKEN")?.bearer(&keycloak.token("analytics")?)?)?;
    let of_other = keycloak.token("other")?;
    let audience = token_part(&of_other, 1)?["aud"].to_string();
    let earlier_lines = node.cluster.node(POD)?.kafka.log_lines();
    context
        .verify(&format!("one for the audience {audience} is refused"), !node.connect("TOKEN")?.bearer(&of_other)?)?;
    let log = &node.cluster.node(POD)?.kafka;
    context
        .eventually("its audience is the reason", || log.check_logged(earlier_lines, &[REJECTED, "Audience (aud)"]))?;

    let earlier_lines = log.log_lines();
    let consumers = [start_java(context, &node)?, start_librdkafka(context, &node)?];
    expect_delivery(context, &node, &consumers, "with the first key")?;
    change_key(context, &node, &keycloak)?;
    expect_delivery(context, &node, &consumers, "with the next key")?;
    context.verify("no login has failed", log.check_logged(earlier_lines, &[REJECTED]).is_err())?;

    let is_accepted = node.connect("CONTROL")?.bearer(&keycloak.token("analytics")?)?;
    context.verify("the control, with Kafka's default interval, refuses the next key", !is_accepted)
}

/// The listener TOKEN fetches the keys every 3 s, in place of the guide's five minutes. CONTROL lacks that property.
fn start_node(context: &CaseContext<'_>, node: &mut GuideNode) -> Result<()> {
    let values = node.block(GUIDE, "yaml")?;
    node.add_values(&values.replace(&format!("{REFRESH_KEY}: 300000"), &format!("{REFRESH_KEY}: 3000")))?;

    let (listener, _) = values.split_once("\n  clients:").context("the guide allows no client")?;
    let control = Vec::from_iter(listener.lines().filter(|line| !line.contains(REFRESH_KEY))).join("\n");
    node.add_values(&control.replace("TOKEN, port: 9098", "CONTROL, port: 9094").replace(".token.", ".control."))?;

    context.note(node.init()?.require_success("kraftlet init")?.output());
    node.start_kafka()?;
    node.cluster.start_sidecar(POD)?;
    run_tools(context, &node.cluster, "kafka topics --create --topic orders --partitions 1")?;
    context.eventually("the guide's ACLs are in force", || {
        let acls = run_tools(context, &node.cluster, "kafka acls --list --principal User:analytics")?;
        wait::holds(acls.contains("name=orders") && acls.contains("name=analytics"), || acls)
    })
}

fn start_java(context: &CaseContext<'_>, node: &GuideNode) -> Result<ChildProcess> {
    let truststore = node.cluster.node(POD)?.store_folder().join("truststore.pem");
    let trust = format!("ssl.truststore.type=PEM\nssl.truststore.location={}\n", truststore.display());
    let properties = context.folder.join("java.properties");
    fs::write(&properties, trust + &node.block(GUIDE, "properties")?)?;

    let tool = node.cluster.release.tool(&context.testbed.cache, "org.apache.kafka.tools.consumer.ConsoleConsumer")?;
    let mut java = node.with_token_url(tool);
    java.args(["--bootstrap-server", &address(node)?, "--topic", "orders", "--group", "analytics", "--from-beginning"]);
    ChildProcess::start("Java", java.arg("--command-config").arg(properties), &context.folder.join("java.log"))
}

fn start_librdkafka(context: &CaseContext<'_>, node: &GuideNode) -> Result<ChildProcess> {
    let truststore = node.cluster.node(POD)?.store_folder().join("truststore.pem");
    let of_guide = node.block("how-to/sasl.md#OAuth with librdkafka", "properties")?;
    let properties =
        format!("bootstrap.servers={}\nssl.ca.location={}\n{of_guide}", address(node)?, truststore.display());

    let mut python = Command::new("python3");
    python.env("PYTHONPATH", python_client(context)?).args(["-c", PYTHON_CONSUMER, &properties]);
    ChildProcess::start("librdkafka", &mut python, &context.folder.join("librdkafka.log"))
}

fn address(node: &GuideNode) -> Result<String> {
    node.cluster.node(POD)?.listener_at(node.port("TOKEN")?)
}

fn expect_delivery(
    context: &CaseContext<'_>,
    node: &GuideNode,
    consumers: &[ChildProcess],
    record: &str,
) -> Result<()> {
    run_tools(context, &node.cluster, &format!("echo {record} | kafka console-producer --sync --topic orders"))?;
    for consumer in consumers {
        wait::poll(wait::DEADLINE, &format!("{} has the record {record:?}", consumer.log.display()), || {
            let printed = fs::read_to_string(&consumer.log)?;
            consumer.check_running().context(printed.clone())?;
            Ok(wait::holds(printed.contains(record), || printed))
        })?;
    }
    context.note(format_args!("true: both consumers read {record}"));
    Ok(())
}

/// Returns when no token of the first key is valid. No connection outlasts its token, so the consumers then use the next key.
fn change_key(context: &CaseContext<'_>, node: &GuideNode, keycloak: &KeycloakServer) -> Result<()> {
    let signing_key = || anyhow::Ok(token_part(&keycloak.token("analytics")?, 0)?["kid"].clone());
    let first_key = signing_key()?;
    keycloak.add_passive_key()?;

    // The first fetch may have begun before the key was published.
    let log = &node.cluster.node(POD)?.kafka;
    for _ in 0..2 {
        let earlier_lines = log.log_lines();
        context
            .eventually("Kafka fetches the keys", || log.check_logged(earlier_lines, &["JWKS refresh", "complete"]))?;
    }
    context.verify("the first key still signs", signing_key()? == first_key)?;

    keycloak.activate_key()?;
    context.verify("the next key signs", signing_key()? != first_key)?;
    let token = keycloak.token("analytics")?;
    context.verify("its first login succeeds", node.connect("TOKEN")?.bearer(&token)?)?;

    let expires_at = token_part(&token, 1)?["exp"].as_i64().context("the token does not expire")?;
    context.eventually("all tokens of the first key have expired", || {
        ensure!(jiff::Timestamp::now().as_second() > expires_at, "some may be valid");
        Ok(())
    })
}

/// Part 0 is the header, and part 1 has the claims (RFC 7519).
fn token_part(token: &str, index: usize) -> Result<Value> {
    let part = token.split('.').nth(index).context("the token is no JWT")?;
    Ok(serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(part)?)?)
}
