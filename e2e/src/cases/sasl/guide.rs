//! Follows the guide for SCRAM, PLAIN and OAuth. Only the right secret may log in.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cases::sasl::guide_node::{GuideNode, NODE_NAME, POD};
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;
use crate::process::{ProcessOutput, run_command};
use crate::wait;

const PASSWORD: &str = r#"a"b'c\n d;%s ü\"#;

/// References with Kafka's own handler, which are not safe, as a negative control.
const FORMER_GUIDE: &str = r#"
extraListeners: [{name: FORMER, port: 9094, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}]
settings:
  scramUsers: [{name: reports, mechanism: SCRAM-SHA-512, passwordFile: /etc/users/reports}]
  properties:
    all:
      listener.name.former.plain.sasl.server.callback.handler.class:
        org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler
      config.providers: dir
      config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
      config.providers.dir.param.allowed.paths: /etc/users
      listener.name.former.plain.sasl.jaas.config: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required user_reports="${dir:/etc/users:reports}";
"#;

const REFERENCE: &str = "${dir:/etc/users:reports}";

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut node = GuideNode::new(context)?;
    node.add_values(
        node.block("how-to/sasl.md#SCRAM", "sh")?.split("END").nth(1).context("no values")?.trim_start_matches('\''),
    )?;
    node.add_values(&node.block("how-to/sasl.md#PLAIN", "yaml")?)?;
    node.add_values(&node.block("how-to/sasl.md#OAuth", "yaml")?)?;
    node.add_values(&node.localized(FORMER_GUIDE))?;

    let users = context.folder.join("users");
    context.verify("without the folder, the guide leaves the Secret", write_jaas_line(context, &node).is_err())?;
    fs::create_dir(&users)?;
    fs::write(users.join("legacy"), b"\xff\xfea\0")?;
    context.verify("so it does with a file in UTF-16", write_jaas_line(context, &node).is_err())?;

    fs::write(users.join("legacy"), format!("{PASSWORD}\r\n"))?;
    fs::write(users.join("reports"), format!("{PASSWORD}\n"))?;
    fs::write(users.join("empty@example.com"), "")?;
    init_with_users(context, &mut node)?;

    fs::remove_file(users.join("reports"))?;
    node.start_kafka()?;
    let reference = node.localized(REFERENCE);
    context
        .verify("the control accepts the text of a reference", node.connect("FORMER")?.plain("reports", &reference)?)?;
    check_passwords(context, &node)?;
    check_tokens(context, &node)?;
    node.cluster.start_sidecar(POD)?;
    check_acls(context, &node)?;

    node.cluster.stop_pod(POD)?;
    node.add_values(&format!("settings: {{superUsers: ['User:{NODE_NAME}']}}"))?;
    init_with_users(context, &mut node)?;
    node.start_kafka()?;
    let token = node.issuer.token_with("client_id", json!(NODE_NAME))?;
    context.verify("the nodes' name logs in once superUsers has it", node.connect("TOKEN")?.bearer(&token)?)?;
    check_removal(context, &node)?;
    remove_scram_user(context, &node)
}

/// Runs the guide's commands up to the creation of the Secret.
fn write_jaas_line(context: &CaseContext<'_>, node: &GuideNode) -> Result<()> {
    let commands = node.block("how-to/sasl.md#PLAIN", "sh")?;
    let (commands, _) = commands.split_once("kubectl").context("the guide creates no Secret")?;
    context.run(Command::new("bash").args(["-c", &format!("{commands}END")]).current_dir(&context.folder))
}

fn init_with_users(context: &CaseContext<'_>, node: &mut GuideNode) -> Result<()> {
    write_jaas_line(context, node)?;
    context.note(node.init()?.require_success("kraftlet init")?.output());
    Ok(())
}

fn check_passwords(context: &CaseContext<'_>, node: &GuideNode) -> Result<()> {
    for password in [PASSWORD, "wrong", "", &node.localized(REFERENCE)] {
        let want = password == PASSWORD;
        let plain = node.connect("PASSWORD")?.plain("reports", password)?;
        context.verify(&format!("PLAIN accepts {password:?}: {want}"), plain == want)?;
        let scram = node.connect("LOGIN")?.scram("reports", password)?;
        context.verify(&format!("SCRAM accepts {password:?}: {want}"), scram == want)?;
    }
    context.verify("an empty file admits no client", !node.connect("PASSWORD")?.plain("empty@example.com", "")?)
}

fn check_tokens(context: &CaseContext<'_>, node: &GuideNode) -> Result<()> {
    let issuer = &node.issuer;
    context.verify("a valid token logs in", node.connect("TOKEN")?.bearer(&issuer.valid_token()?)?)?;

    for (defect, token) in [
        ("empty", String::new()),
        ("unsigned", issuer.unsigned_token()),
        ("signed by another key", issuer.token_of_other_key()?),
        ("expired", issuer.token_with("exp", json!(jiff::Timestamp::now().as_second() - 600))?),
        ("for another audience", issuer.token_with("aud", json!("other"))?),
        ("of another issuer", issuer.token_with("iss", json!("other"))?),
        ("named like the nodes", issuer.token_with("client_id", json!(NODE_NAME))?),
        ("named like the nodes, between blanks", issuer.token_with("client_id", json!(format!(" {NODE_NAME} ")))?),
    ] {
        context.verify(&format!("a token that is {defect} is rejected"), !node.connect("TOKEN")?.bearer(&token)?)?;
    }
    Ok(())
}

fn check_acls(context: &CaseContext<'_>, node: &GuideNode) -> Result<()> {
    for topic in ["orders", "invoices"] {
        node.cluster.client()?.round_trip(topic, 10)?;
    }
    context.eventually("the guide's client consumes its topic", || {
        consume_with_token(node, "orders")?.require_success("the client").map(drop)
    })?;

    let output = consume_with_token(node, "invoices")?.output();
    context.verify_observed("it is denied another topic", output.contains("TopicAuthorizationException"), &output)
}

fn consume_with_token(node: &GuideNode, topic: &str) -> Result<ProcessOutput> {
    let port = format!(":{}", node.port("TOKEN")?);
    let of_guide = node.block("how-to/sasl.md#OAuth", "properties")?;
    let client = node.cluster.client_with(|written| written.replace(":9092", &port) + &of_guide)?;

    run_command(node.token_client("ClusterClient").arg(client.properties).args(["consume", topic, "10"]))
}

/// The node has restarted without the file of `reports`.
fn check_removal(context: &CaseContext<'_>, node: &GuideNode) -> Result<()> {
    context.verify("the other user still logs in", node.connect("PASSWORD")?.plain("legacy", PASSWORD)?)?;
    for listener in ["PASSWORD", "FORMER"] {
        for password in [PASSWORD, "", &node.localized(REFERENCE)] {
            let is_accepted = node.connect(listener)?.plain("reports", password)?;
            context.verify(&format!("{listener} rejects the removed user with {password:?}"), !is_accepted)?;
        }
    }

    context.verify("deleting the file revokes no SCRAM login", node.connect("LOGIN")?.scram("reports", PASSWORD)?)
}

fn remove_scram_user(context: &CaseContext<'_>, node: &GuideNode) -> Result<()> {
    let command = node.block("reference/clients.md#SCRAM users of a new cluster", "sh")?;
    run_tools(context, &node.cluster, command.split_once("/run/kraftlet/").context("the guide runs no tool")?.1)?;
    context.eventually("the guide's command revokes it", || {
        wait::holds(!node.connect("LOGIN")?.scram("reports", PASSWORD)?, || "the user logs in".to_owned())
    })
}
