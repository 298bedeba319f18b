//! cert-manager issues the signer's CA below a company's root. A Java client and a librdkafka client get the truststore of
//! the manual once, and have only a password besides.

use std::cell::Cell;
use std::fs;
use std::os::unix::fs::symlink;

use anyhow::Result;

use crate::cases::kubernetes::cert_manager::{CertManagerPrograms, renew_certificate_in};
use crate::cases::kubernetes::guides::clients::python_client;
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::cases::kubernetes::vault::{TOKEN, VaultServer};
use crate::kubernetes::kafka::KafkaPods;

pub(super) struct PasswordClients<'a> {
    kafka: &'a KafkaPods<'a>,
    pub(super) reader: PageReader<'a>,
    written_records: Cell<u32>,
}

pub(super) const VALUES: &str = "
extraListeners:
- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
settings:
  superUsers: ['User:reports', 'User:CN=billing']
";

/// The ClusterIssuer `company` has the root. `narrow` has a CA below it, which permits no further CA.
const CREATE_ISSUERS: &str = r#"
key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650 -addext keyUsage=critical,keyCertSign)
openssl req -x509 "${key[@]}" -subj '/DC=com/DC=example/CN=Example Root' -keyout company.key -out company.crt
openssl req -x509 "${key[@]}" -subj '/CN=Example Issuing' -keyout narrow.key -out narrow.crt -CA company.crt -CAkey company.key \
  -config /dev/null -addext basicConstraints=critical,CA:TRUE,pathlen:0
cat company.crt >> narrow.crt
kubectl create namespace cert-manager
for name in company narrow; do
  kubectl create secret tls $name -n cert-manager --cert=$name.crt --key=$name.key
  kubectl apply -f - <<END
apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: $name}
spec: {ca: {secretName: $name}}
END
done
"#;

const JAVA_PROPERTIES: &str = r#"
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=/tmp/truststore.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="reports" password="secret";
"#;

/// SCRAM with Kafka 4 needs librdkafka 2.6.1, which is newer than that of Debian's kcat.
const PYTHON_PRODUCER: &str = r#"
import sys
from confluent_kafka import Producer

producer = Producer({
    "bootstrap.servers": sys.argv[1], "security.protocol": "SASL_SSL", "ssl.ca.location": "truststore.pem",
    "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "reports", "sasl.password": "secret", "enable.idempotence": True,
})
producer.produce("orders", sys.argv[2])
sys.exit(producer.flush(120))
"#;

const ISSUE_CLIENT_FILES: &str = r#"
kubectl kraftlet client billing | kubectl apply --server-side -f -
mkdir billing
for file in ca.crt tls.crt tls.key librdkafka.conf; do
  kubectl get secret events-client-billing -o go-template="{{index .data \"$file\" | base64decode}}" > billing/$file
done
"#;

const READ_WITH_CERTIFICATE: &str = "(cd billing; timeout 60 kcat -F librdkafka.conf -C -t orders -e)";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    create_issuer(kafka)?;
    apply_certificate(kafka)?;
    kafka.install_chart(&[VALUES])?;
    let clients = PasswordClients::create(kafka)?;
    let reader = &clients.reader;

    renew_ca(kafka)?;
    reader.follow("how-to/own-ca.md#See which CA signs")?;
    rotate(kafka, &clients)?;

    change_certificate(kafka, "{issuerRef: {name: narrow}}")?;
    kafka.context.eventually("doctor names the cause", || reader.run("kubectl kraftlet doctor\n", "pathlen:0"))?;
    reader.run("! kubectl kraftlet rotate-ca --dry-run\n", "pathlen:0")?;
    kafka.renew_all()?;
    clients.expect_served("beside an unusable CA")?;

    change_certificate(kafka, "{issuerRef: {name: company}, subject: {organizationalUnits: [Kafka, Platform]}}")?;
    kafka
        .context
        .eventually("the next CA is trusted", || reader.run("kubectl kraftlet status\n", "from ...OU=Platform"))?;
    rotate(kafka, &clients)?;
    kafka.expect_no_restarts(true)?;

    restore_after_cert_manager(kafka, &clients)?;
    lock_out_without_input(kafka, &clients)
}

/// The ClusterIssuer of the guide, with a real Vault.
pub(super) fn from_vault(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _vault = VaultServer::start(kafka)?;
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    kafka.cluster.kubectl(&["create", "namespace", "cert-manager"])?;
    let token = format!("--from-literal=token={TOKEN}");
    kafka.cluster.kubectl(&["create", "secret", "generic", "vault", "-n", "cert-manager", &token])?;
    let guide = read_page("reference/certificate-sources.md#A CA from Vault")?;
    PageReader::new(kafka)?.follow_text(&guide.replace("https://vault.example.com", "http://127.0.0.1"))?;

    apply_certificate(kafka)?;
    kafka.install_chart(&[VALUES, "replicas: 1"])?;
    let clients = PasswordClients::create(kafka)?;
    renew_ca(kafka)?;
    rotate(kafka, &clients)
}

pub(super) fn create_issuer(kafka: &KafkaPods<'_>) -> Result<()> {
    PageReader::new(kafka)?.run(CREATE_ISSUERS, "")
}

/// Applies the example of the guide, and waits for its CA.
pub(super) fn apply_certificate(kafka: &KafkaPods<'_>) -> Result<()> {
    let example = include_str!("../../../../manifests/examples/company-ca/certificate.yaml")
        .replace("kafka.events", &ca_name(kafka))
        .replace("kafka.shop", &format!("{}.load billing", kafka.namespace));
    let wait = "kubectl wait -n kraftlet-ca certificates --all --for=condition=Ready --timeout=5m";
    PageReader::new(kafka)?.run(&format!("kubectl apply -f - <<'END'\n{example}END\n{wait}\n"), "")
}

fn ca_name(kafka: &KafkaPods<'_>) -> String {
    format!("{}.events", kafka.namespace)
}

fn renew_ca(kafka: &KafkaPods<'_>) -> Result<()> {
    renew_certificate_in(kafka, "kraftlet-ca", &ca_name(kafka), &ca_name(kafka)).map(drop)
}

fn change_certificate(kafka: &KafkaPods<'_>, spec: &str) -> Result<()> {
    let patch = format!("--patch=spec: {spec}");
    kafka
        .cluster
        .kubectl(&["patch", "certificate", &ca_name(kafka), "-n", "kraftlet-ca", "--type=merge", &patch])
        .map(drop)
}

pub(super) fn rotate(kafka: &KafkaPods<'_>, clients: &PasswordClients<'_>) -> Result<()> {
    let before = kafka.presented_leaves()?;
    kafka.expect_plugin_succeeds(&["rotate-ca", "--trusted-outside", "--quiet-period=5s", "--timeout=5m"])?;
    kafka.check_all_leaves_changed(&before)?;
    clients.expect_served("after a change of the CA")
}

/// Only the disks and `kraftlet-state` remain. cert-manager, the signer and the pods are back before the backup is.
fn restore_after_cert_manager(kafka: &KafkaPods<'_>, clients: &PasswordClients<'_>) -> Result<()> {
    let reader = &clients.reader;
    reader.run(ISSUE_CLIENT_FILES, "")?;
    reader.follow_text(&read_page("how-to/back-up-and-restore.md#Back up")?.replace("-n kafka", ""))?;

    kafka.kill_pods()?;
    kafka.scale_to_zero("signer")?;
    reader.run(
        "kubectl delete certificates,secrets -n kraftlet-ca --field-selector metadata.name!=kraftlet-serving\n",
        "",
    )?;
    kafka.kubectl(&["delete", "configmap", "kraftlet-trust"])?;

    apply_certificate(kafka)?;
    kafka.scale_up("signer")?;
    kafka.upgrade_chart(&[])?;
    let log = "kubectl logs events-0 -c kraftlet-init\n";
    kafka.context.eventually("the pods wait for their CA", || reader.run(log, "restore the signer's copy"))?;

    reader.run("! kubectl create -f kraftlet-cas.yaml\n", "AlreadyExists...copy-of-")?;
    reader.follow("how-to/back-up-and-restore.md#With your own CA")?;
    kafka.expect_healthy()?;
    clients.expect_served("after the restore")?;
    kafka.context.verify_that("a certificate of the restored CA works", reader.run(READ_WITH_CERTIFICATE, "record 1"))
}

/// The rotation that the restore has begun is completed, although the user's Secret is deleted.
fn lock_out_without_input(kafka: &KafkaPods<'_>, clients: &PasswordClients<'_>) -> Result<()> {
    let reader = &clients.reader;
    reader.run(&format!("kubectl delete certificate,secret {} -n kraftlet-ca\n", ca_name(kafka)), "")?;
    reader.run("! kubectl kraftlet rotate-ca\n", "lock-out all completes")?;
    kafka.expect_plugin_succeeds(&["rotate-ca", "--lock-out=all", "--timeout=5m"])?;

    clients.expect_served("after the restored CA is removed")?;
    let refused = reader.run(&format!("! {READ_WITH_CERTIFICATE}\n"), "alert");
    kafka.context.verify_that("its certificate is locked out", refused)?;
    reader.run("! kubectl kraftlet renew events-0 --wait\n", "CaLost")
}

impl<'a> PasswordClients<'a> {
    pub(super) fn create(kafka: &'a KafkaPods<'a>) -> Result<Self> {
        kafka.run_tool(
            "events-0",
            "configs",
            "--alter --user reports --add-config 'SCRAM-SHA-512=[password=secret]'",
        )?;
        kafka.run_tool("events-0", "topics", "--create --topic orders --partitions 1")?;
        let reader = PageReader::new(kafka)?;
        reader.follow("certificates.md#The truststore for clients")?;
        fs::write(reader.folder.join("password.properties"), JAVA_PROPERTIES)?;
        fs::write(reader.folder.join("produce.py"), PYTHON_PRODUCER)?;
        symlink(python_client(kafka.context)?, reader.folder.join("python"))?;

        let clients = Self { kafka, reader, written_records: Cell::new(0) };
        clients.expect_served("with the first CA")?;
        Ok(clients)
    }

    /// librdkafka writes a record, and Java reads all of them. Both start anew, so they verify the current leaves.
    pub(super) fn expect_served(&self, when: &str) -> Result<()> {
        let count = self.written_records.get() + 1;
        self.written_records.set(count);
        let server = format!("events-bootstrap.{}.svc.cluster.local:9095", self.kafka.namespace);
        let commands = format!(
            "python3 produce.py {server} 'record {count}'
             for file in truststore.pem password.properties; do
               kubectl exec -i events-0 -c kafka -- bash -c \"busybox cat > /tmp/$file\" < $file
             done
             kubectl exec events-0 -c kafka -- /run/kraftlet/kafka console-consumer --bootstrap-server {server} \
               --command-config /tmp/password.properties --topic orders --partition 0 --offset earliest \
               --max-messages {count} --timeout-ms 120000\n"
        );

        self.reader.publish_addresses()?;
        let want = String::from_iter((1..=count).map(|number| format!("record {number}\n")));
        self.kafka.context.verify_that(&format!("both clients work {when}"), self.reader.run(&commands, &want))
    }
}
