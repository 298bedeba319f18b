//! Both files of values in the migration guide, with the clients that they are for.

use std::fs;
use std::io::Write;

use anyhow::{Context, Result};

use crate::cases::kubernetes::guides::gateway::start_traefik;
use crate::cases::kubernetes::guides::plugin_jar;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::disks::DISK_SIZE;
use crate::kubernetes::images::KRAFTLET_IMAGE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::{API_IP, NODE_IP};
use crate::kubernetes::volumes::create_volumes;
use crate::manual::{first_block, read_page};
use crate::process::append_to;
use crate::repository;

const POLICIES: &str = include_str!("../../../../kubernetes/company-policies.yaml");

const INGRESS_CLASS: &str = "apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: nginx}
spec: {controller: k8s.io/ingress-nginx}";

/// In addition to the guide's listeners, one with a certificate as ACME gives it.
const PUBLIC_LISTENER: &str = "settings: {certificates: {public: {source: {secret: {name: public}}}}}
extraListeners:
- {name: PUBLIC, port: 9095, for: [clients], clientAuth: none, certificate: public, advertisedHost: '{pod}.example.com'}";

/// Writes the Secret `public`, without `ca.crt`, from a new intermediate CA with the name `$issuer`.
const ISSUE_PUBLIC_LEAF: &str = r#"
issue() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$1 -keyout $1.key -out $1.crt "${@:2}"; }
[ -e root.crt ] || issue root -days 900
issue $issuer -days 800 -CA root.crt -CAkey root.key
issue leaf -days 90 -CA $issuer.crt -CAkey $issuer.key -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:*.example.com'
cat leaf.crt $issuer.crt > chain.crt
kubectl create secret tls public --cert chain.crt --key leaf.key --dry-run=client -o yaml | kubectl apply -f -
"#;

const FETCH_CERTIFICATE: &str = r#"kubectl kraftlet client billing | kubectl apply --server-side -f -
for file in ca.crt tls.crt tls.key librdkafka.conf; do
  kubectl get secret events-client-billing -o go-template="{{index .data \"$file\" | base64decode}}" > $file
done
"#;

const CONSUME_WITH_SCRAM: &str = r#"kubectl exec -i events-1 -c kafka -- bash -e <<END
echo 'security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="user1" password="$(cat users/user1)";
' > /tmp/user1.properties
/run/kraftlet/kafka console-consumer --bootstrap-server events-bootstrap:9092 --command-config /tmp/user1.properties \
  --topic orders --partition 0 --offset 0 --max-messages 1 --timeout-ms 60000
END
"#;

/// A second external listener, whose NetworkPolicy admits no address of the test.
const OFFICE_LISTENER: &str = "extraListeners:
- {name: OFFICE, port: 9096, for: [clients], securityProtocol: PLAINTEXT, advertisedHost: kafka.example.com, advertisedPort: '{30200+nodeId}'}
extraExternal:
- {listener: OFFICE, type: NodePort, firstNodePort: 30200, bootstrap: {host: kafka.example.com}, clients: [{ipBlock: {cidr: 192.0.2.0/24}}]}";

/// Traefik serves the Ingresses, with its provider for the annotations of ingress-nginx.
pub(crate) fn from_strimzi(kafka: &mut KafkaPods<'_>) -> Result<()> {
    create_volumes(kafka)?;
    kafka.apply(INGRESS_CLASS)?;
    let reader = PageReader::new(kafka)?;
    let (image, tag) = KRAFTLET_IMAGE.split_once(':').context("the image has no tag")?;
    let options = format!("--create-namespace --set image.repository={image},image.tag={tag},image.pullPolicy=Never");
    reader.run(&format!("helm install kraftlet manifests/chart -n {SYSTEM_NAMESPACE} {options}\n"), "")?;
    reader.run(&format!("issuer=first{ISSUE_PUBLIC_LEAF}"), "")?;
    install(
        kafka,
        &reader,
        "how-to/migrate.md#From Strimzi",
        &[PUBLIC_LISTENER, &plugin_jar::values(kafka, &reader)?],
    )?;

    reader.publish_addresses()?;
    reader.run(FETCH_CERTIFICATE, "")?;
    let anonymous = format!("kcat -b events-bootstrap.{}.svc.cluster.local:9092", kafka.namespace);
    exchange_record(kafka, &reader, &format!("{anonymous} -t logs"), "without TLS")?;
    exchange_record(kafka, &reader, "kcat -F librdkafka.conf -t invoices", "with mTLS")?;
    reader.run(&format!("! {anonymous} -C -t invoices -e\n"), "Topic authorization failed")?;

    let _controller = start_traefik(kafka, "--providers.kubernetesIngressNGINX")?;
    for host in ["bootstrap", "broker-0", "broker-1", "broker-2"] {
        writeln!(append_to(&reader.folder.join("hosts"))?, "{NODE_IP} {host}.kafka.example.com")?;
    }
    let outside = "kcat -F librdkafka.conf -X bootstrap.servers=bootstrap.kafka.example.com:443 -t invoices";
    exchange_record(kafka, &reader, outside, "through the Ingresses")?;
    stop_first_broker(kafka)?;
    exchange_record(kafka, &reader, outside, "while a broker is down")?;

    reader.run(&format!("issuer=second{ISSUE_PUBLIC_LEAF}"), "")?;
    let address = kafka.field("pod", "events-1", "{.status.podIP}")?;
    let handshake = format!("openssl s_client -connect {address}:9095 -CAfile root.crt -verify_return_error\n");
    kafka.context.eventually("a leaf of another public issuer does not wait for that broker", || {
        // The order skips the wait for the node's slot, of up to ten minutes, but not the check of the peers.
        kafka.run_plugin(&["renew", "events-1"])?;
        reader.run(&handshake, "issuer=...second")
    })
}

/// Kafka, webhook and signer run on workers, which enforce NetworkPolicies.
pub(crate) fn from_bitnami(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.apply(POLICIES)?;
    kafka.cluster.kubectl(&["create", "namespace", SYSTEM_NAMESPACE])?;
    kafka.cluster.kubectl_with(&["apply", "-n", SYSTEM_NAMESPACE, "-f", "-"], POLICIES)?.require_success("kubectl")?;
    let reader = PageReader::new(kafka)?;
    kafka.context.eventually("a workload without a probe is refused", || {
        reader.run("! kubectl create deployment control --image=none --dry-run=server\n", "needs a probe")
    })?;
    kafka.cluster.start_workers(kafka.context)?;

    let reader = PageReader::new(kafka)?;
    reader.run("mkdir users; openssl rand -hex 12 > users/user1\n", "")?;
    reader.follow("how-to/sasl.md#PLAIN")?;
    install(kafka, &reader, "how-to/migrate.md#From Bitnami", &[OFFICE_LISTENER])?;

    let to_kubelet = format!("timeout 5 bash -c ': > /dev/tcp/{NODE_IP}/10250'");
    reader.run(&to_kubelet, "")?;
    kafka.in_kafka("events-0", &format!(": > /dev/tcp/{API_IP}/443"))?;
    kafka.context.verify("other egress is denied", kafka.in_kafka("events-0", &to_kubelet).is_err())?;
    kafka.renew_all()?;

    let login = "kcat -b kafka.example.com:30099 -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN \
                 -X sasl.username=user1";
    let outside = format!("{login} -X sasl.password=$(cat users/user1) -t orders");
    exchange_record(kafka, &reader, &outside, "through the node ports")?;
    reader.run(&format!("! {login} -X sasl.password=wrong -L\n"), "Invalid username or password")?;
    let consume = || reader.run(CONSUME_WITH_SCRAM, "through the node ports");
    kafka.context.eventually("the user of the Secret consumes with SCRAM", consume)?;
    use_second_listener(kafka, &reader)?;
    kafka
        .context
        .eventually("doctor reports a healthy cluster", || reader.run("kubectl kraftlet doctor\n", "healthy: "))?;

    stop_first_broker(kafka)?;
    exchange_record(kafka, &reader, &outside, "while a broker is down")
}

fn use_second_listener(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let office = "kcat -b kafka.example.com:30199";
    reader.run(&format!("! {office} -L\n"), "Failed to acquire metadata")?;

    reader.run(
        "sed s,192.0.2.0/24,0.0.0.0/0, more-0.yaml | helm upgrade events manifests/kafka --reuse-values -f -\n",
        "",
    )?;
    exchange_record(kafka, reader, &format!("{office} -t orders"), "through the second listener")
}

/// Follows a section, with the image and the sizes of the tests.
fn install(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, link: &str, more_values: &[&str]) -> Result<()> {
    let section = read_page(link)?;
    fs::write(reader.folder.join("values.yaml"), first_block(link, "yaml")?)?;
    fs::copy(repository().join("e2e/kubernetes/values/small-machine.yaml"), reader.folder.join("small.yaml"))?;

    let mut options = format!("--set storage={DISK_SIZE} -f values.yaml -f small.yaml");
    for (index, values) in more_values.iter().enumerate() {
        fs::write(reader.folder.join(format!("more-{index}.yaml")), values)?;
        options += &format!(" -f more-{index}.yaml");
    }
    reader.follow_text(&section.replace("-f values.yaml", &options))?;
    kafka.expect_healthy()
}

/// Starts a new producer, and then a new consumer.
fn exchange_record(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, kcat: &str, record: &str) -> Result<()> {
    let commands = format!("echo {record} | timeout 30 {kcat} -P\ntimeout 30 {kcat} -C -e\n");
    kafka.context.eventually(&format!("clients produce and consume {record}"), || reader.run(&commands, record))
}

/// Its next pod finds no machine.
fn stop_first_broker(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.cluster.kubectl(&["cordon", "--selector", "kubernetes.io/hostname"])?;
    kafka.kubectl(&["delete", "pod", "events-0"]).map(drop)
}
