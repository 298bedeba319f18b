//! Follows docs/getting-started.md on an empty Kubernetes, and connects librdkafka to its bootstrap address.

use std::io::Write;

use anyhow::Result;

use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volumes;
use crate::process::append_to;

/// The namespace that the page creates.
pub(super) const NAMESPACE: &str = "kafka";

const BOOTSTRAP_HOST: &str = "events-bootstrap.kafka.svc.cluster.local";

const SHOP: &str = "manifests/examples/application/shop.yaml";

/// A script of sed.
const NEVER_PULL: &str = r"s/^\( *\)image: .*/&\n\1imagePullPolicy: Never/";

type GuideSteps = fn(&KafkaPods<'_>, &PageReader<'_>) -> Result<()>;

/// Starts the cluster of the page, and takes `steps` with it.
pub(super) fn continue_with(kafka: &mut KafkaPods<'_>, steps: GuideSteps) -> Result<()> {
    NAMESPACE.clone_into(&mut kafka.namespace);
    steps(kafka, &start_tutorial(kafka)?)
}

/// Follows the page up to the first record. The image of the test replaces its first step.
pub(super) fn start_tutorial<'a>(kafka: &'a KafkaPods<'a>) -> Result<PageReader<'a>> {
    create_volumes(kafka)?;
    let reader = PageReader::new(kafka)?;
    reader.run("kubectl config set-context --current --namespace=default\n", "")?;

    let installation = read_page("getting-started.md#2. Start Kafka")?;
    reader.follow_text(&installation.replace("helm install", "helm install --set image.pullPolicy=Never"))?;
    let application = read_page("getting-started.md#3. Connect an application")?;
    reader.follow_text(&application.replace(SHOP, &format!("<(sed '{NEVER_PULL}' {SHOP})")))?;
    reader.follow("getting-started.md#5. Continue with the guides")?;
    Ok(reader)
}

/// kcat runs outside the pods, so the names of Kubernetes are in its file of hosts.
pub(super) fn connect_librdkafka(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let mut hosts = append_to(&reader.folder.join("hosts"))?;
    let service_ip = kafka.cluster.field(NAMESPACE, "service", "events-bootstrap", "{.spec.clusterIP}")?;
    writeln!(hosts, "{service_ip} {BOOTSTRAP_HOST} events-bootstrap.kafka other.kafka")?;
    for pod in &kafka.pods {
        let ip = kafka.cluster.field(NAMESPACE, "pod", pod, "{.status.podIP}")?;
        writeln!(hosts, "{ip} {pod}.events.kafka.svc.cluster.local events.kafka.svc.cluster.local")?;
    }
    let fetch = r#"kubectl kraftlet client kcat -n kafka | kubectl apply -n kafka --server-side -f -
        for file in ca.crt tls.crt tls.key librdkafka.conf; do
          kubectl get secret events-client-kcat -n kafka -o go-template="{{index .data \"$file\" | base64decode}}" > $file
        done
        cat librdkafka.conf
"#;
    reader.run(fetch, &format!("bootstrap.servers={BOOTSTRAP_HOST}:9092"))?;
    reader.run("kcat -F librdkafka.conf -L\n", "3 brokers")?;
    for host in ["events-bootstrap.kafka", "events.kafka.svc.cluster.local"] {
        reader.run(&format!("kcat -F librdkafka.conf -X bootstrap.servers={host}:9092 -L\n"), "3 brokers")?;
    }
    // The control: the same address under a name that the certificates do not have.
    reader.run(
        "kcat -F librdkafka.conf -X bootstrap.servers=other.kafka:9092 -L -m 3 || true\n",
        "certificate verify failed",
    )
}
