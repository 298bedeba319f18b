//! Runs each tool of Kafka that the manual names, on a node with a PKCS12 store whose listeners need a login.

use std::fs;

use anyhow::Result;

use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};

/// It continues the certificate of [`LOCAL_CA`].
const SETTINGS: &str = r#"    store: pkcs12
    storePasswordFile: "@/store.password"
listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}
- {name: CLIENT, port: 9092, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
superUsers: ["User:node"]
"#;

const LOGIN: (&str, &str) = (
    "KAFKA_LISTENER_NAME_INTERNAL_PLAIN_SASL_JAAS_CONFIG",
    r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="pw-81f3" user_node="pw-81f3";"#,
);

/// Each command with the beginning of its output.
const COMMANDS: [(&str, &str); 10] = [
    ("kafka topics --create --topic orders", "Created topic orders."),
    ("echo one | kafka console-producer --topic orders --sync; echo sent", "sent"),
    ("kafka kafka-console-consumer.sh --topic orders --partition 0 --offset 0 --max-messages 1", "one"),
    ("kafka cluster cluster-id", "Cluster ID"),
    ("kafka features describe", "Feature"),
    ("kafka metadata-quorum describe --replication", "NodeId"),
    ("kafka reassign-partitions --list", "No partition reassignments"),
    ("kafka leader-election --election-type preferred --topic orders --partition 0", "Valid replica already elected"),
    ("! kafka topic --list 2>&1", "there is no tool kafka-topic in"),
    ("kafka metadata-quorum --bootstrap-controller CONTROLLER describe --status", "ClusterId"),
];

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |release: &'static str| {
        TestCase::standalone(CaseTag::Kafka, format!("kafka/tools/{release}"), 2, move |context| run(context, release))
    };
    vec![case("4.4.0"), case("3.9.2")]
}

fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    fs::write(context.folder.join("store.password"), "store-81f3")?;
    let mut cluster = small_cluster(context, release, Combined(1), &format!("{LOCAL_CA}{SETTINGS}"))?;
    cluster.try_init("demo-0", &cluster.settings_file(), &[LOGIN])?.require_success("kraftlet init")?;
    let properties = fs::read_to_string(cluster.first_broker()?.run_folder().join("tools.properties"))?;
    context.verify("the configuration of the tools has no password", !properties.contains("-81f3"))?;
    cluster.start_all()?;
    context.eventually("Kafka serves", || run_tools(context, &cluster, "kafka topics --list"))?;
    for (command, want) in COMMANDS {
        let command = command.replace("CONTROLLER", &cluster.first_broker()?.listener_at(9093)?);
        let printed = run_tools(context, &cluster, &command)?;
        context.verify_observed(&format!("{command} prints {want:?}"), printed.starts_with(want), &printed)?;
    }
    Ok(())
}
