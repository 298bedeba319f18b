//! The guides that let clients in, and lock them out.

use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use serde_json::json;

use crate::cases::kubernetes::getting_started::continue_with;
use crate::cases::kubernetes::page_reader::{PageReader, read_page, split_page};
use crate::harness::case::CaseContext;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::{append_to, output_of, retried};

const CONFLUENT_KAFKA: &str = "confluent-kafka==2.16.2";

const EXTERNAL: &str = "- {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: '{pod}.kafka.example.com'}";
const LOGIN: &str =
    "- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}";

const PRODUCE_WITH_PYTHON: &str = r#"cd billing; python3 - <<'END'
from confluent_kafka import Producer

with open("librdkafka.conf") as file:
    properties = dict(line.strip().split("=", 1) for line in file)
producer = Producer(properties | {"bootstrap.servers": "events-0.kafka.example.com:9094"})
producer.produce("orders", "order from Python", on_delivery=lambda error, _: print(error or "delivered"))
producer.flush(60)
END
"#;

const PASSWORD_OF_SECRET: &str = "$(kubectl get secret kafka-users -o go-template='{{.data.reports | base64decode}}')";

const WITH_PASSWORD: &str = r#"
password=PASSWORD
kubectl exec -i events-0 -c kafka -- bash -e <<END
echo '$(kubectl get configmap kraftlet-trust -o jsonpath='{.data.events\.truststore\.pem}')' > /tmp/ca.crt
echo 'security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=/tmp/ca.crt
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="USER" password="$password";
' > /tmp/reports.properties
/run/kraftlet/kafka TOOL --bootstrap-server events-bootstrap.kafka.svc.cluster.local:9095 --command-config /tmp/reports.properties
END
"#;

/// Commands that run `tool` with a SCRAM login.
pub(crate) fn with_password(user: &str, password: &str, tool: &str) -> String {
    WITH_PASSWORD.replace("USER", user).replace("PASSWORD", password).replace("TOOL", tool)
}

pub(crate) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    continue_with(kafka, |kafka, reader| {
        reader.follow("how-to/revoke.md#Find and revoke a certificate")?;
        reader.run("kubectl kraftlet revoke --list\n", "CN=kafka.shop")?;
        reader.follow("reference/clients.md#Let others issue client certificates")?;
        reader.run("kubectl kraftlet client ann --as ann > ann.yaml; kubectl get csr\n", "ann ... Approved,Issued")?;
        reader.run("kubectl delete clusterrolebinding,clusterrole,rolebinding,role events-clients\n", "")?;
        use_load_balancers(kafka, reader)?;
        use_password(kafka, reader)?;
        trust_other_ca(reader)
    })
}

pub(super) fn prepare_outside_client(reader: &PageReader<'_>) -> Result<()> {
    reader.follow("how-to/other-clients.md#A certificate in a Secret")?;
    reader.follow("how-to/other-clients.md#Clients outside Kubernetes")
}

/// Does the work of the cloud and of DNS after the Services are created. kube-proxy then serves their addresses.
fn use_load_balancers(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    prepare_outside_client(reader)?;
    let (services, check) = split_page("how-to/other-clients.md#Load balancers", "Without ExternalDNS")?;
    reader.follow_text(&services)?;
    for (ordinal, pod) in kafka.pods.iter().enumerate() {
        // The node has a route to these addresses, and Kubernetes assigns them last (KEP-3070).
        let ip = format!("10.96.0.{}", 100 + ordinal);
        let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}}).to_string();
        kafka.kubectl(&["patch", "service", &format!("{pod}-external"), "--subresource=status", "-p", &status])?;
        writeln!(append_to(&reader.folder.join("hosts"))?, "{ip} {pod}.kafka.example.com")?;
    }
    reader.follow_text(&check)?;
    symlink(python_client(kafka.context)?, reader.folder.join("python"))?;
    reader.run(PRODUCE_WITH_PYTHON, "delivered")
}

pub(crate) fn python_client(context: &CaseContext<'_>) -> Result<PathBuf> {
    context.testbed.cache.entry(CONFLUENT_KAFKA, |folder| {
        let mut pip = Command::new("pip3");
        pip.args(["install", "--quiet", CONFLUENT_KAFKA, "--target"]).arg(folder);
        retried(|| output_of(&mut pip)).map(drop)
    })
}

/// Repeats the earlier listeners in the section's list, as the page asks.
fn add_listener(reader: &PageReader<'_>, link: &str, earlier: &[&str]) -> Result<()> {
    let list = format!("extraListeners:\n{}\n", earlier.join("\n"));
    reader.follow_text(&read_page(link)?.replace("extraListeners:\n", &list))
}

fn use_password(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    add_listener(reader, "how-to/sasl.md#SCRAM", &[EXTERNAL])?;
    let consume =
        "console-consumer --topic orders --group reports --from-beginning --max-messages 1 --timeout-ms 60000";
    let commands = with_password("reports", PASSWORD_OF_SECRET, consume);
    kafka.context.eventually("the user of the Secret consumes", || reader.run(&commands, "first order"))
}

fn trust_other_ca(reader: &PageReader<'_>) -> Result<()> {
    reader.follow("how-to/own-ca.md#Prerequisites")?;
    add_listener(reader, "how-to/other-clients.md#Clients of other CAs", &[EXTERNAL, LOGIN])?;
    let handshake = "openssl s_client -connect $(kubectl get pod events-0 -o jsonpath={.status.podIP}):9096 || true\n";
    reader.run(handshake, "Acceptable client certificate CA names\nExample Root")
}
