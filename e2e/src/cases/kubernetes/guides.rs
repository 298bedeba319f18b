//! Follows the guides in docs/how-to.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use regex::Regex;
use serde_json::{Value, json};

use crate::cases::kubernetes::cert_manager::CertManagerPrograms;
use crate::cases::kubernetes::combined::{create_volume, create_volumes};
use crate::cases::kubernetes::page_reader::{PageReader, split_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::NODE_IP;
use crate::process::{ChildProcess, append_to, output_of, retried};
use crate::repository;

const CONFLUENT_KAFKA: &str = "confluent-kafka==2.16.2";

pub(super) const FIRST_GUIDE: &str = "how-to/without-helm.md";

const ORDER_HEADING: &str = "## Order a new CA";

/// The guides use the cluster of [`FIRST_GUIDE`], so they come before its last step.
pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let (start, _) = split_page(FIRST_GUIDE, "## 4. Remove everything")?;
    create_volumes(kafka)?;
    create_volume(kafka, "audit-0")?;
    let reader = PageReader::new(kafka)?;
    symlink(python_client(kafka)?, reader.folder.join("python"))?;
    // The reader begins with an empty Kubernetes.
    reader.run("kubectl delete -k manifests/install; kubectl delete -f manifests/namespaces.yaml\n", "")?;
    reader.follow_text(&start)?;
    reader.run("kubectl __complete kraftlet explain events-\n", "events-0\nevents-1\nevents-2")?;
    reader.follow("how-to/other-clients.md#Let others issue client certificates")?;
    rotate_ca(&reader)?;
    reader.follow("how-to/revoke.md#Find and revoke a certificate")?;
    reader.run("kubectl kraftlet revoke --list\n", "CN=shop")?;
    // The client gets a new certificate here, which the revocation must not reach.
    reader.follow("how-to/other-clients.md#Clients outside Kubernetes")?;
    use_load_balancers(kafka, &reader)?;
    use_gateway(kafka, &reader)?;
    reader.follow("how-to/other-clients.md#Node ports")?;
    restore_ca(&reader)?;
    reader.run("kcat -F shop/client.conf -C -t orders -e\n", "first order")?;
    let forget = "kubectl exec events-0 -c kraftlet -- kraftlet forget-old-trust --certificate node\n";
    reader.run(forget, "TrustAnchorsCurrent: no CA was removed")?;
    reader.follow("how-to/own-ca.md")?;
    reader.follow("how-to/other-clients.md#Users with passwords")?;
    reader.edit_settings("formed: true\n")?;
    reader.follow("how-to/restart-nodes.md#Change memory and CPU")?;
    reader.follow("how-to/without-helm.md#Use your own StatefulSet")?;
    reader.run("kubectl delete -f audit.yaml; kubectl delete pod audit-0 --grace-period=1 --ignore-not-found\n", "")?;
    order_ca(&reader)?;
    reader.follow("how-to/without-helm.md#4. Remove everything")?;
    // The page ends with the removal of webhook and signer, which the next cases need.
    kafka.cluster.install(kafka.context)
}

/// The guides that start a cluster of their own, with certificates from another source.
pub(super) fn other_sources(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    let reader = PageReader::new(kafka)?;
    let guides = [
        ("certificates.md#Start a cluster with cert-manager", "payments-0"),
        ("certificates.md#Pod certificates", "metrics-0"),
    ];
    for (page, pod) in guides {
        create_volume(kafka, pod)?;
        reader.follow(page)?;
    }
    Ok(())
}

fn python_client(kafka: &KafkaPods<'_>) -> Result<PathBuf> {
    kafka.context.testbed.cache.entry(CONFLUENT_KAFKA, |folder| {
        let mut pip = Command::new("pip3");
        pip.args(["install", "--quiet", CONFLUENT_KAFKA, "--target"]).arg(folder);
        retried(|| output_of(&mut pip)).map(drop)
    })
}

/// Does the work of the cloud and of DNS after the Services are created. kube-proxy then serves their addresses.
fn use_load_balancers(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let (services, listener) = split_page("how-to/other-clients.md#Load balancers", "Add the listener")?;
    reader.follow_text(&services)?;
    for ordinal in 0..kafka.pods.len() {
        // The node has a route to these addresses, and Kubernetes assigns them last (KEP-3070).
        let ip = format!("10.96.0.{}", 100 + ordinal);
        let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}}).to_string();
        kafka.kubectl(&[
            "patch",
            "service",
            &format!("events-balancer-{ordinal}"),
            "--subresource=status",
            "-p",
            &status,
        ])?;
        writeln!(append_to(&reader.folder.join("hosts"))?, "{ip} events-{ordinal}.kafka.example.com")?;
    }
    reader.follow_text(&listener)
}

/// Applies the routes, and consumes through a proxy that follows them. Only that proxy listens on the node's address.
fn use_gateway(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let (node, folder) = (&kafka.cluster.node, repository().join("e2e/kubernetes"));
    // cert-manager depends on this module, so its go.sum has the checksum.
    let mut download = Command::new("go");
    download.args(["mod", "download", "-json", "sigs.k8s.io/gateway-api"]).current_dir(folder.join("cert-manager"));
    let module: Value = serde_json::from_str(&retried(|| output_of(&mut download))?)?;
    let module = module["Dir"].as_str().context("the module has no folder")?;
    let crd = format!("{module}/config/crd/standard/gateway.networking.k8s.io_tlsroutes.yaml");
    kafka.cluster.kubectl(&["apply", "--server-side", "-f", &crd])?;
    kafka.cluster.kubectl(&["wait", "--for=condition=Established", "-f", &crd, "--timeout=60s"])?;
    reader.follow("how-to/other-clients.md#One gateway")?;
    let mut python = node.in_network("python3".as_ref());
    python.arg(folder.join("gateway.py")).args([NODE_IP, "9094"]).arg(node.programs.path("kubectl"));
    python.env("KUBECONFIG", reader.folder.join("kubeconfig"));
    let _gateway = ChildProcess::start("gateway", &mut python, &kafka.context.folder.join("gateway.log"))?;
    let hosts = fs::read_to_string(reader.folder.join("hosts"))?;
    fs::write(reader.folder.join("hosts"), Regex::new(r"10\.96\.0\.\d+")?.replace_all(&hosts, NODE_IP).as_ref())?;
    let consume =
        "cd shop; kcat -F librdkafka.conf -X bootstrap.servers=events-0.kafka.example.com:9094 -C -t orders -e\n";
    kafka.context.eventually("a client consumes through the gateway", || reader.run(consume, "first order"))
}

/// Rotates the CA of three nodes. The client of [`FIRST_GUIDE`] has ended, and gets its new Secret afterwards.
fn rotate_ca(reader: &PageReader<'_>) -> Result<()> {
    reader.run("kubectl kraftlet rotate-ca --quiet-period 10s --lock-out User:CN=shop\n", "the CA is now")?;
    reader.run("kubectl kraftlet client shop --cluster events | kubectl apply --server-side -f -\n", "")
}

/// Deletes the CA between the backup and the restore. The running signer must not replace it.
fn restore_ca(reader: &PageReader<'_>) -> Result<()> {
    reader.follow("how-to/back-up-and-restore.md#Back up")?;
    reader.follow_text(
        "```sh\nkubectl delete secret default.events -n kraftlet-ca\n```\n\nRepeat until the signer reports the loss:\n\n\
         ```sh\nkubectl events --for configmap/kraftlet-trust\n```\n```text\nCaLost\n```\n",
    )?;
    reader.run("kubectl create -f kraftlet-cas.yaml || true\n", "events created")?;
    reader.follow_text("Repeat:\n\n```sh\nkubectl kraftlet renew --all\n```\n```text\nevents-2: LeafRenewed\n```\n")
}

/// Locks out the clients of the other guides, so it comes after them.
fn order_ca(reader: &PageReader<'_>) -> Result<()> {
    let (_, order) = split_page("how-to/back-up-and-restore.md", ORDER_HEADING)?;
    reader.follow_text(&order)
}
