//! A node whose certificates cert-manager gets from a real Vault. Its pod has a random user and a read-only root file
//! system, as on OpenShift.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::cases::kubernetes::cert_manager::CertManagerPrograms;
use crate::kubernetes::kafka::KafkaPods;
use crate::machine::conda::CondaEnvironment;
use crate::process::{ChildProcess, output_of};
use crate::wait;

pub(super) const VAULT: CondaEnvironment = CondaEnvironment { name: "vault-2.0", packages: &["vault=2.0"] };

pub(super) const PODS: &[&str] = &[POD];

const POD: &str = "events-0";
const EXTERNAL_NAME: &str = "events-0.kafka.example.com";

/// The root token of the server, which listens on the loopback address of the test cluster's network namespace.
pub(super) const TOKEN: &str = "test";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let vault = VaultServer::start(kafka)?;
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    kafka.kubectl(&["create", "secret", "generic", "vault", &format!("--from-literal=token={TOKEN}")])?;
    kafka.apply(include_str!("../../../../manifests/examples/cert-manager/rbac.yaml"))?;
    // The role of docs/reference/certificate-sources.md, but at first with Vault's default type of key.
    let domains = format!("allowed_domains=events-node,events.{}.svc.cluster.local", kafka.namespace);
    let nodes_role = format!("write pki/roles/nodes {domains} allow_bare_domains=true allow_subdomains=true");
    vault.run(kafka, &nodes_role)?;
    // As ACME does, this role refuses the nodes' common name and the names inside Kubernetes.
    vault.run(kafka, "write pki/roles/public allowed_domains=kafka.example.com allow_subdomains=true key_type=any")?;

    let injected = kafka.inject(include_str!("../../../kubernetes/vault-cluster.yaml"), &[])?;
    let has_ids = ["runAsUser", "runAsGroup", "fsGroup:"].iter().any(|key| injected.contains(key));
    kafka.context.verify_observed("the injected manifests have no ids", !has_ids, &injected)?;
    // OpenShift's ranges begin here.
    let user = 1_000_000_000 + std::process::id();
    kafka.apply(&injected.replace("# ids", &format!("runAsUser: {user}\n        fsGroup: {user}")))?;
    kafka.context.eventually("init reports that Vault's default role wants a key of RSA", || {
        let log = kafka.kubectl(&["logs", POD, "-c", "kraftlet-init"])?;
        wait::holds(log.contains("CertificateRequestFailed") && log.contains("keys of type rsa"), || log.clone())
    })?;
    vault.run(kafka, &format!("{nodes_role} key_type=any"))?;
    image_fails_without_kraftlet(kafka, user)?;
    kafka.expect_healthy()?;
    let found = in_kafka(kafka, "busybox id -u")?;
    kafka.context.verify_observed("Kafka has the assigned user", found.trim() == user.to_string(), &found)?;
    external_leaf_has_only_its_name(kafka)?;
    renew(kafka)?;
    clients_and_log(kafka)?;
    kafka.expect_no_restarts(true)
}

/// The image's start script with either of the pod's two restrictions.
fn image_fails_without_kraftlet(kafka: &KafkaPods<'_>, user: u32) -> Result<()> {
    for (name, user, is_read_only) in [("other-user", user, false), ("read-only-root", 1000, true)] {
        kafka.apply(&format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec:\n  restartPolicy: Never\n  containers:\n  \
             - name: kafka\n    image: localhost/apache/kafka:4.4.0\n    imagePullPolicy: Never\n    \
             securityContext: {{runAsUser: {user}, \
             readOnlyRootFilesystem: {is_read_only}, runAsNonRoot: true, allowPrivilegeEscalation: false, \
             capabilities: {{drop: [ALL]}}, seccompProfile: {{type: RuntimeDefault}}}}\n"
        ))?;
        kafka.context.eventually(&format!("without kraftlet, the JVM of the pod {name} does not start"), || {
            let log = kafka.kubectl(&["logs", name])?;
            wait::holds(log.contains("Could not create the Java Virtual Machine"), || log.clone())
        })?;
        kafka.kubectl(&["delete", "pod", name, "--wait=false"])?;
    }
    Ok(())
}

fn external_leaf_has_only_its_name(kafka: &KafkaPods<'_>) -> Result<()> {
    let file = kafka.pki.certificate("public");
    std::fs::write(&file, in_kafka(kafka, "sed -n '/BEGIN CERT/,/END CERT/p' /run/kraftlet/tls/public/keystore.pem")?)?;
    let mut openssl = Command::new("openssl");
    let printed = output_of(openssl.args(["x509", "-noout", "-subject", "-ext", "subjectAltName", "-in"]).arg(file))?;
    let want = format!("subject=CN={EXTERNAL_NAME}X509v3SubjectAlternativeName:DNS:{EXTERNAL_NAME}");
    let has_only_its_name = printed.split_whitespace().collect::<String>() == want;
    kafka.context.verify_observed("the leaf for external clients has only their name", has_only_its_name, &printed)
}

fn renew(kafka: &KafkaPods<'_>) -> Result<()> {
    let leaves = || -> Result<BTreeSet<String>> {
        let channels = kafka.status_at(POD, "/channels")?;
        let leaves = channels.as_array().into_iter().flatten().map(|channel| channel["leaf"]["fingerprint"].as_str());
        leaves.map(|leaf| leaf.map(str::to_owned).context("a channel has no leaf")).collect()
    };
    let before = wait::until("each channel presents a leaf", leaves)?;
    kafka.expect_plugin_succeeds(&["renew", POD, "--wait"])?;
    kafka.context.eventually("the channels present two new leaves from Vault", || {
        let after = leaves()?;
        ensure!(after.len() == 2 && after.is_disjoint(&before), "{after:?} after {before:?}");
        Ok(())
    })
}

fn clients_and_log(kafka: &KafkaPods<'_>) -> Result<()> {
    // Producer and broker unpack the native code of zstd into /tmp.
    let producer = "/opt/kafka/bin/kafka-console-producer.sh --topic orders --sync --compression-codec zstd";
    let server = "--bootstrap-server $(sed -n 's/^bootstrap.servers=//p' /run/kraftlet/client.properties)";
    let produced =
        in_kafka(kafka, &format!("echo one | {producer} {server} --command-config /run/kraftlet/client.properties"));
    kafka.context.verify_that("the pod's client.properties produce a record with zstd", produced)?;
    let external = format!("--bootstrap-server {EXTERNAL_NAME}:9094 --command-config /tmp/external");
    let refused = in_kafka(
        kafka,
        &format!(
            "sed s,tls/node,tls/public, /run/kraftlet/client.properties >/tmp/external; \
             ! /opt/kafka/bin/kafka-topics.sh --create --topic other {external}"
        ),
    );
    kafka.context.verify_that("the external leaf is no super user", refused)?;
    let log = kafka.kubectl(&["logs", POD, "-c", "kafka"])?;
    for logger in ["(org.apache.kafka.controller.QuorumController)", "(kafka.authorizer.logger)"] {
        kafka.context.verify(&format!("the console has lines of {logger}"), log.contains(logger))?;
    }
    let files = in_kafka(kafka, "busybox ls /opt/kafka/logs")?;
    kafka.context.verify_observed("Kafka writes no log file", files.trim().is_empty(), &files)
}

fn in_kafka(kafka: &KafkaPods<'_>, script: &str) -> Result<String> {
    kafka.kubectl(&["exec", POD, "-c", "kafka", "--", "bash", "-c", script])
}

/// Vault in its dev mode, with a root CA at the path `pki`.
pub(super) struct VaultServer {
    program: PathBuf,
    _process: ChildProcess,
}

impl VaultServer {
    pub(super) fn start(kafka: &KafkaPods<'_>) -> Result<Self> {
        let program = VAULT.find(&kafka.context.testbed.cache).context("Vault is not installed")?.join("bin/vault");
        let mut command = kafka.cluster.node.in_network(&program);
        command.args(["server", "-dev", "-dev-no-store-token", &format!("-dev-root-token-id={TOKEN}")]);
        let process = ChildProcess::start("vault", &mut command, &kafka.context.folder.join("vault.log"))?;
        let vault = Self { program, _process: process };
        wait::until("Vault has an engine for PKI", || vault.run(kafka, "secrets enable -max-lease-ttl=8760h pki"))?;
        vault.run(kafka, "write pki/root/generate/internal common_name=vault-root ttl=8760h")?;
        Ok(vault)
    }

    /// No argument may contain spaces.
    fn run(&self, kafka: &KafkaPods<'_>, arguments: &str) -> Result<()> {
        let mut command = kafka.cluster.node.in_network(&self.program);
        command.env("VAULT_ADDR", "http://127.0.0.1:8200").env("VAULT_TOKEN", TOKEN);
        output_of(command.args(arguments.split_whitespace())).map(drop)
    }
}
