//! The limit of SCRAM sessions ends the connection of a removed user, and valid clients do not notice it. `doctor` lists
//! the failed login, and `revoke` prints commands that work.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::api_stand_in::{ApiStandIn, PodSource, pod_object};
use crate::cases::kubernetes::python_client;
use crate::cases::sasl::login::SaslConnection;
use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;
use crate::process::ChildProcess;
use crate::wait;

const POD: &str = "demo-0";
const PASSWORD: &str = "8d1f0c6a42e7";

/// Its limit is the default.
const LOGIN_PORT: u16 = 9095;

/// Its limit is five seconds, in the key that kraftlet writes.
const SHORT_PORT: u16 = 9096;

const SETTINGS: &str = r#"listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: CLIENT, port: 9092, for: [clients]}
- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512, PLAIN]}
- {name: SHORT, port: 9096, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
scramUsersFolder: "@/users"
clients:
  allow:
  - {principal: "User:shop", produce: [orders], consume: [orders], groups: ["shop-*"]}
  - {principal: "User:intern", consume: [orders], groups: [intern]}
properties:
  all:
    group.initial.rebalance.delay.ms: 0
    listener.name.short.scram-sha-512.connections.max.reauth.ms: 5000
    listener.name.login.plain.sasl.jaas.config: >-
      org.apache.kafka.common.security.plain.PlainLoginModule required user_legacy="8d1f0c6a42e7";
"#;

/// As `SessionClient.java` with `produce`. It also ends at a warning in librdkafka's log.
const PYTHON_CLIENT: &str = r#"
import logging, os, sys, time
from confluent_kafka import Consumer, Producer

def fail(error):
    print(error, flush=True)
    os._exit(1)

class Reauthentications(logging.Handler):
    count = 0
    def emit(self, record):
        if record.levelno >= logging.WARNING:
            fail(record.getMessage())
        self.count += "REAUTH ->" in record.getMessage()

def start(kind, more):
    handler, logger = Reauthentications(), logging.Logger(kind.__name__)
    logger.addHandler(handler)
    properties = dict(line.split("=", 1) for line in sys.argv[1].splitlines())
    return kind(properties | more | {"error_cb": fail, "debug": "broker", "logger": logger}), handler

producer, of_producer = start(Producer, {"retries": 0})
consumer, of_consumer = start(Consumer, {"group.id": "shop-python", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
records = 0
while True:
    producer.produce("orders", "from librdkafka", on_delivery=lambda error, _: error and fail(error))
    producer.flush()
    for record in consumer.consume(1000, 0.3):
        if record.error():
            fail(record.error())
        records += 1
    print("progress", records, min(of_producer.count, of_consumer.count), flush=True)
"#;

/// The node as a pod.
struct SinglePod {
    address: String,
    kafka_log: PathBuf,
}

#[derive(Debug, Clone, Copy)]
struct ClientProgress {
    records: u64,
    reauthentications: u64,
}

pub(super) fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let cluster = start_cluster(context, release)?;
    let node = cluster.node(POD)?;
    let users = cluster.folder.join("users");
    let pod = SinglePod { address: node.host()?, kafka_log: node.kafka.log.clone() };
    let api = ApiStandIn::with_pods(&cluster, Arc::new(pod))?;

    let session_ms = SaslConnection::open(node, LOGIN_PORT)?.scram_session_ms("shop", PASSWORD)?;
    context.verify("by default, a SCRAM session lasts an hour", session_ms == Some(3_600_000))?;
    let session_ms = SaslConnection::open(node, LOGIN_PORT)?.plain_session_ms("legacy", PASSWORD)?;
    context.verify("a PLAIN session on the same listener has no limit", session_ms == Some(0))?;

    let valid = [start_java(context, &cluster, "shop", "shop-java", "produce")?, start_librdkafka(context, &cluster)?];
    let removed = start_java(context, &cluster, "intern", "intern", "consume")?;
    expect_progress(context, &removed, 1)?;
    let report = api.plugin("doctor")?.output();
    context.verify_observed("doctor lists no login before one has failed", !report.contains("a login"), &report)?;
    context.verify("it does not report the property for a new login", !report.contains("reauth"))?;

    replace_file(&users.join("intern"), "")?;
    context.eventually("the consumer of the removed user ends, although it keeps its ACLs", || {
        let printed = fs::read_to_string(&removed.log)?;
        wait::holds(removed.exit_status().is_some() && printed.contains("during re-authentication"), || printed)
    })?;
    for client in &valid {
        expect_progress(context, client, 4)?;
    }

    check_doctor(context, &cluster, &api)?;
    check_revoke(context, &cluster, &api)
}

fn start_cluster(context: &CaseContext<'_>, release: &str) -> Result<TestCluster> {
    let mut cluster = small_cluster(context, release, SmallLayout::Combined(1), &format!("{LOCAL_CA}{SETTINGS}"))?;
    let users = cluster.folder.join("users");
    fs::create_dir(&users)?;
    for user in ["shop", "intern"] {
        fs::write(users.join(user), PASSWORD)?;
    }
    cluster.bring_up()?;
    cluster.start_sidecars()?;

    run_tools(context, &cluster, "kafka topics --create --topic orders --partitions 1")?;
    // A trial login could fail, and `doctor` would list it.
    context.eventually("both users have their logins and their ACLs", || {
        let listed = run_tools(context, &cluster, "kafka configs --describe --entity-type users; kafka acls --list")?;
        let wanted = ["user-principal 'shop'", "user-principal 'intern'", "name=shop-", "name=intern"];
        wait::holds(wanted.iter().all(|text| listed.contains(text)), || listed)
    })?;
    Ok(cluster)
}

fn logs_in(cluster: &TestCluster, user: &str) -> Result<bool> {
    SaslConnection::open(cluster.node(POD)?, SHORT_PORT)?.scram(user, PASSWORD)
}

fn common_properties(cluster: &TestCluster) -> Result<String> {
    let address = cluster.node(POD)?.listener_at(SHORT_PORT)?;
    Ok(format!("bootstrap.servers={address}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n"))
}

fn start_java(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    user: &str,
    group: &str,
    mode: &str,
) -> Result<ChildProcess> {
    let truststore = cluster.node(POD)?.store_folder().join("truststore.pem");
    let properties = context.folder.join(format!("{group}.properties"));
    let own = format!(
        "ssl.truststore.type=PEM\nssl.truststore.location={}\ngroup.id={group}\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{user}\" password=\"{PASSWORD}\";\n",
        truststore.display()
    );
    fs::write(&properties, common_properties(cluster)? + &own)?;

    let classes = cluster.release.compile_program(&context.testbed.cache, "SessionClient")?;
    let mut java = cluster.release.program_in(&classes, "SessionClient");
    java.arg(properties).args(["orders", mode]);
    ChildProcess::start(group, &mut java, &context.folder.join(format!("{group}.log")))
}

fn start_librdkafka(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<ChildProcess> {
    let truststore = cluster.node(POD)?.store_folder().join("truststore.pem");
    let own = format!("ssl.ca.location={}\nsasl.username=shop\nsasl.password={PASSWORD}", truststore.display());

    let mut python = Command::new("python3");
    python.env("PYTHONPATH", python_client(context)?).args([
        "-c",
        PYTHON_CLIENT,
        &(common_properties(cluster)? + &own),
    ]);
    ChildProcess::start("librdkafka", &mut python, &context.folder.join("librdkafka.log"))
}

/// Waits until the client has logged in again so many more times, and has read further records. It ends at any error.
fn expect_progress(context: &CaseContext<'_>, client: &ChildProcess, reauthentications: u64) -> Result<()> {
    let mut first = None;
    let last = wait::poll(wait::DEADLINE, &format!("{} shows progress", client.log.display()), || {
        let printed = fs::read_to_string(&client.log)?;
        client.check_running().context(printed.clone())?;
        Ok(last_progress(&printed).and_then(|now| {
            let first = *first.get_or_insert(now);
            let holds =
                now.records > first.records && now.reauthentications >= first.reauthentications + reauthentications;
            wait::holds(holds, || format!("{now:?}")).map(|()| now)
        }))
    })?;
    context.note(format_args!("true: {} has no error, and {last:?}", client.log.display()));
    Ok(())
}

fn last_progress(printed: &str) -> Result<ClientProgress> {
    let line = printed.lines().rev().find_map(|line| line.strip_prefix("progress ")?.split_once(' '));
    let (records, reauthentications) = line.context("the client has printed no progress")?;
    Ok(ClientProgress { records: records.parse()?, reauthentications: reauthentications.parse()? })
}

fn check_doctor(context: &CaseContext<'_>, cluster: &TestCluster, api: &ApiStandIn) -> Result<()> {
    let is_accepted = SaslConnection::open(cluster.node(POD)?, LOGIN_PORT)?.plain("legacy", "wrong")?;
    context.verify("a wrong PLAIN password is rejected", !is_accepted)?;
    let is_offered = SaslConnection::open(cluster.node(POD)?, LOGIN_PORT)?.bearer("token").is_ok();
    context.verify("so is a mechanism that the listener lacks", !is_offered)?;

    let report = context.eventually("doctor lists these three kinds of failed logins", || {
        let report = api.plugin("doctor")?.output();
        let causes = ["the SCRAM user does not exist", "the PLAIN user does not exist", "does not offer"];
        let has_all = causes.iter().all(|cause| report.contains(cause));
        wait::holds(has_all && report.matches("denied a login from 127.").count() == 3, || report.clone())?;
        Ok(report)
    })?;
    context.note(report);
    Ok(())
}

fn check_revoke(context: &CaseContext<'_>, cluster: &TestCluster, api: &ApiStandIn) -> Result<()> {
    let steps = api.plugin("revoke --principal User:intern")?.output();
    let names_secret = steps.contains(&format!("the Secret that is mounted at {}/users", cluster.folder.display()));
    context.verify_observed("revoke names the folder of the Secret", names_secret, &steps)?;
    let acls = run_tools(context, cluster, &tool_commands(&steps))?;
    context.verify_observed("its command lists the user's ACLs", acls.contains("name=intern"), &acls)?;

    let user = "o'neil@example.com";
    let create = format!("kafka configs --alter --user \"{user}\" --add-config 'SCRAM-SHA-512=[password={PASSWORD}]'");
    run_tools(context, cluster, &create)?;
    context.eventually("a user that cannot be a key logs in", || wait::holds(logs_in(cluster, user)?, String::new))?;
    let steps = api.plugin(&format!("revoke --principal User:{user}"))?.output();
    context.note(&steps);
    run_tools(context, cluster, &tool_commands(&steps))?;
    context.eventually("the commands of revoke delete it", || wait::holds(!logs_in(cluster, user)?, String::new))
}

/// What the printed `kubectl exec` commands run in Kafka's container.
fn tool_commands(steps: &str) -> String {
    let commands = steps.lines().filter_map(|line| line.split_once(" demo-0 -c kafka -- "));
    Vec::from_iter(commands.map(|(_, command)| command)).join("\n")
}

impl PodSource for SinglePod {
    fn pods(&self) -> Vec<Value> {
        let status = json!({
            "phase": "Running", "podIP": self.address, "conditions": [{"type": "Ready", "status": "True"}],
            "initContainerStatuses": [{"name": "kraftlet", "state": {"running": {}}}],
            "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
        });
        vec![pod_object(POD, &status)]
    }

    fn connect(&self, _: &str, port: u16) -> Result<TcpStream> {
        Ok(TcpStream::connect((self.address.as_str(), port))?)
    }

    /// Each line has a timestamp, as from the kubelet.
    fn log(&self, _: &str, _: &str, _: bool) -> Result<String> {
        let now = jiff::Timestamp::now();
        let log = fs::read_to_string(&self.kafka_log)?;
        Ok(log.lines().flat_map(|line| [now.to_string(), format!(" {line}\n")]).collect())
    }

    fn delete(&self, pod: &str, _: &Value) -> Result<()> {
        bail!("only the case can stop {pod}")
    }
}
