//! kraftlet's own Kafka client with real Kafka: SASL logins, requests of the Admin API that make a node reload its
//! stores, and the handshakes that verify the reload.

use std::fs;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::{Combined, Dedicated};
use crate::cluster::settings::{LOCAL_CA, dynamic_quorum_settings, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::java_client::KafkaClient;
use crate::kraftlet_client::KraftletClient;

const PASSWORD: &str = "Sesam \"öffne\" dich";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/reload/combined-with-logins", 4, combined_with_logins),
        TestCase::standalone(CaseTag::Kafka, "kafka/reload/dedicated-4.4.0-static", 4, |context| {
            dedicated(context, "4.4.0", false)
        }),
        TestCase::standalone(CaseTag::Kafka, "kafka/reload/dedicated-3.9.2-dynamic", 4, |context| {
            dedicated(context, "3.9.2", true)
        }),
    ]
}

fn combined_with_logins(context: &CaseContext<'_>) -> Result<()> {
    fs::write(context.folder.join("agent.password"), format!("{PASSWORD}\n"))?;
    let settings = "reload: adminApi
listeners:
- {name: CONTROLLER, port: 9093, for: [controllers], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}
- {name: INTERNAL, port: 9091, for: [brokers], clientAuth: requested}
- {name: CLIENT, port: 9092, for: [clients], securityProtocol: SASL_SSL, \
  saslMechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512]}
agent: {sasl: {mechanism: PLAIN, username: kafka, passwordFile: \"@/agent.password\"}}
superUsers: [\"User:kafka\", \"User:ada\", \"User:b=o,b\"]
scramUsers:
- {name: ada, mechanism: SCRAM-SHA-256, passwordFile: \"@/agent.password\"}
- {name: \"b=o,b\", mechanism: SCRAM-SHA-512, passwordFile: \"@/agent.password\", iterations: 16384}
";
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), &format!("{settings}{LOCAL_CA}"))?;
    for pod in cluster.pods() {
        init_with_logins(&mut cluster, &pod)?;
    }
    cluster.start_all()?;
    cluster.wait_for_brokers_as(&internal_client(&cluster)?, 3)?;
    logins(context, &cluster)?;
    empty_disk_with_login(context, &mut cluster)?;
    combined_reloads(context, &mut cluster)
}

/// Runs init with a JAAS configuration for the user `kafka`, which the nodes use and accept. Returns the output.
fn init_with_logins(cluster: &mut TestCluster, pod: &str) -> Result<String> {
    let quoted = PASSWORD.replace('"', "\\\"");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let jaas = format!("{module} username=\"kafka\" password=\"{quoted}\" user_kafka=\"{quoted}\";");
    let variables = ["CONTROLLER", "CLIENT"].map(|name| format!("KAFKA_LISTENER_NAME_{name}_PLAIN_SASL_JAAS_CONFIG"));
    let environment: Vec<(&str, &str)> = variables.iter().map(|name| (name.as_str(), jaas.as_str())).collect();
    let settings = cluster.settings_file();
    let finished = cluster.try_init(pod, &settings, &environment)?;
    Ok(finished.require_success(&format!("kraftlet init of {pod}"))?.output())
}

/// A client for the inter-broker listener, which needs no login.
fn internal_client(cluster: &TestCluster) -> Result<KafkaClient<'_>> {
    cluster.client_with(|written| {
        let text = written.replace(":9092", ":9091").replace("SASL_SSL", "SSL");
        text.lines().filter(|line| !line.starts_with("sasl")).map(|line| format!("{line}\n")).collect()
    })
}

fn kraftlet_client(cluster: &TestCluster) -> Result<KraftletClient> {
    KraftletClient::read(&cluster.node("demo-0")?.store_folder())
}

fn logins(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let node = cluster.node("demo-0")?;
    let (client, controller) = (node.listener_at(9092)?, node.listener_at(9093)?);
    let request = |mechanism: &str, user: &str, password: &str, address: &str| {
        kraftlet_client(cluster)?.with_login(mechanism, user, password)?.quorum(address)
    };
    for (mechanism, user) in [("PLAIN", "kafka"), ("SCRAM-SHA-256", "ada"), ("SCRAM-SHA-512", "b=o,b")] {
        let result = request(mechanism, user, PASSWORD, &client)?;
        context.verify_that(&format!("a login with {mechanism} succeeds"), result)?;
    }
    let only_plain = "does not accept SASL mechanism SCRAM-SHA-256; it accepts PLAIN";
    let rejected = [
        ("a wrong password", request("PLAIN", "kafka", "other", &client)?, "SASL_AUTHENTICATION_FAILED"),
        ("a wrong SCRAM password", request("SCRAM-SHA-256", "ada", "other", &client)?, "LoginRejected"),
        ("a user of another mechanism", request("SCRAM-SHA-512", "ada", PASSWORD, &client)?, ""),
        ("SCRAM at a controller", request("SCRAM-SHA-256", "ada", PASSWORD, &controller)?, only_plain),
        ("a request without a login", kraftlet_client(cluster)?.quorum(&client)?, ""),
    ];
    for (login, result, text) in rejected {
        expect_failure(context, &format!("{login} is rejected"), result, text)?;
    }
    Ok(())
}

/// Expects an error whose reason or message contains `text`.
fn expect_failure(context: &CaseContext<'_>, claim: &str, result: Result<()>, text: &str) -> Result<()> {
    let is_expected = result.as_ref().is_err_and(|error| error.to_string().contains(text));
    context.verify_observed(claim, is_expected, format_args!("{result:?}"))
}

fn empty_disk_with_login(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.set_formed()?;
    let node = cluster.node_mut("demo-2")?;
    node.kafka.stop()?;
    fs::remove_dir_all(node.data_folder())?;
    // Init formats the disk only if a controller has accepted its login and returned the state of the quorum.
    let output = init_with_logins(cluster, "demo-2")?;
    context.verify("the node is formatted again", output.contains("demo-2/data becomes a metadata directory"))?;
    cluster.start_kafka("demo-2")?;
    cluster.wait_for_brokers_as(&internal_client(cluster)?, 3)
}

fn combined_reloads(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let node = cluster.node("demo-0")?;
    let (internal, client, controller) = (node.listener_at(9091)?, node.listener_at(9092)?, node.listener_at(9093)?);
    let listeners = [internal.as_str(), client.as_str(), controller.as_str()];
    let login = |cluster: &TestCluster| kraftlet_client(cluster)?.with_login("PLAIN", "kafka", PASSWORD);
    context.verify_that("all listeners present the leaf of the keystore", login(cluster)?.verify(&listeners)?)?;
    for round in 1..=3 {
        new_leaf(context, cluster, |cluster| init_with_logins(cluster, "demo-0").map(drop))?;
        context.verify_that("the node accepts the reload request", login(cluster)?.reload_itself(0, &client)?)?;
        context.verify_that(&format!("all listeners present new leaf {round}"), login(cluster)?.verify(&listeners)?)?;
    }
    let result = login(cluster)?.reload_itself(1, &client)?;
    expect_failure(context, "a broker rejects a reload request for another node", result, "")
}

/// Removes the keystore of the first node, so that init issues a new leaf.
fn new_leaf(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    init: impl FnOnce(&mut TestCluster) -> Result<()>,
) -> Result<()> {
    let before = kraftlet_client(cluster)?.leaf();
    fs::remove_file(cluster.node("demo-0")?.store_folder().join("keystore.pem"))?;
    cluster.with_hidden_lock("demo-0", init)?;
    context.verify("init has issued a new leaf", kraftlet_client(cluster)?.leaf() != before)
}

/// Reloads the first of two dedicated controllers with a request to the quorum leader.
fn dedicated(context: &CaseContext<'_>, release: &str, dynamic: bool) -> Result<()> {
    let quorum = if dynamic { dynamic_quorum_settings(context, 0..2)? } else { String::new() };
    let settings = format!("reload: adminApi\n{quorum}{LOCAL_CA}");
    let mut cluster = small_cluster(context, release, Dedicated(2), &settings)?;
    cluster.bring_up()?;
    let controllers = [cluster.node("demo-0")?.listener_at(9093)?, cluster.node("demo-1")?.listener_at(9093)?];
    let controllers = [controllers[0].as_str(), controllers[1].as_str()];
    context.verify_that(
        "the controller presents the leaf of its keystore",
        kraftlet_client(&cluster)?.verify(&controllers[..1])?,
    )?;
    new_leaf(context, &mut cluster, |cluster| cluster.init("demo-0").map(drop))?;
    let result = kraftlet_client(&cluster)?.reload_controller(0, release, &controllers)?;
    if release == "3.9.2" {
        expect_failure(context, "the active controller does not accept the reload request", result, "RestartNeeded")?;
    } else {
        context.verify_that("the active controller accepts the reload request", result)?;
        let presented = kraftlet_client(&cluster)?.verify(&controllers[..1])?;
        context.verify_that("the controller presents the new leaf", presented)?;
        // The request has left a record in the metadata log.
        cluster.restart_all()?;
        let presented = kraftlet_client(&cluster)?.verify(&controllers[..1])?;
        context.verify_that("it presents that leaf after a restart", presented)?;
    }
    let is_trusted = kraftlet_client(&cluster)?.is_trusted_by(controllers[1])?;
    context.verify("the other controller trusts the leaf", is_trusted)
}
