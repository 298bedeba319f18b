//! librdkafka at the bootstrap address, and behind a gateway.

use std::io::Write;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::cases::kubernetes::getting_started::{connect_librdkafka, continue_with};
use crate::cases::kubernetes::guides::clients::prepare_outside_client;
use crate::cases::kubernetes::page_reader::{PageReader, split_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::NODE_IP;
use crate::machine::conda::CondaEnvironment;
use crate::process::{ChildProcess, append_to, output_of, retried};
use crate::repository;

pub(crate) const TRAEFIK: CondaEnvironment = CondaEnvironment { name: "traefik-3.7", packages: &["traefik=3.7"] };

pub(crate) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    continue_with(kafka, |kafka, reader| {
        connect_librdkafka(kafka, reader)?;
        use_gateway(kafka, reader)
    })
}

/// Consumes through Traefik, which follows the routes. Only Traefik listens on the node's address.
fn use_gateway(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let folder = repository().join("e2e/kubernetes");
    // cert-manager depends on this module, so its go.sum has the checksum.
    let mut download = Command::new("go");
    download.args(["mod", "download", "-json", "sigs.k8s.io/gateway-api"]).current_dir(folder.join("cert-manager"));
    let module: Value = serde_json::from_str(&retried(|| output_of(&mut download))?)?;
    let module = module["Dir"].as_str().context("the module has no folder")?;
    let crd = format!("{module}/config/crd/standard");
    kafka.cluster.kubectl(&["apply", "--server-side", "-f", &crd])?;
    kafka.cluster.kubectl(&["wait", "--for=condition=Established", "crds", "--all", "--timeout=60s"])?;
    kafka.apply(include_str!("../../../../kubernetes/gateway.yaml"))?;

    prepare_outside_client(reader)?;
    let (routes, check) = split_page("how-to/other-clients.md#One gateway", "resolve to the Gateway")?;
    reader.follow_text(&routes)?;

    let _gateway = start_traefik(kafka, "--providers.kubernetesGateway")?;
    for pod in &kafka.pods {
        writeln!(append_to(&reader.folder.join("hosts"))?, "{NODE_IP} {pod}.kafka.example.com")?;
    }
    reader.follow_text(&check)
}

/// Starts Traefik on port 443 of the node. `provider` is the flag for the objects that it follows.
pub(super) fn start_traefik(kafka: &KafkaPods<'_>, provider: &str) -> Result<ChildProcess> {
    let node = &kafka.cluster.node;
    let program = TRAEFIK.find(&kafka.context.testbed.cache).context("Traefik is not installed")?.join("bin/traefik");
    let mut traefik = node.in_network(&program);
    traefik.arg(format!("--entryPoints.kafka.address={NODE_IP}:443"));
    traefik.args([provider, "--global.checkNewVersion=false", "--log.level=INFO"]);
    traefik.env("KUBECONFIG", node.kubeconfig("admin"));
    ChildProcess::start("gateway", &mut traefik, &kafka.context.folder.join("gateway.log"))
}
