//! Applications with the sidecar run through renewals of their certificates and through two rotations of the CA: one
//! as in the guide, and one with a client that has a Secret.

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::cache::hash_of;
use crate::cases::kubernetes::page_reader::{PageReader, read_page, split_page};
use crate::harness::case::CaseContext;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::document;
use crate::process::{ChildProcess, append_to, output_of, retried};
use crate::{repository, wait};

pub(super) const PODS: &[&str] = &["events-0"];

const APPLICATIONS: &str = "e2e/kubernetes/applications.yaml";

const CONNECT_POM: &str = "e2e/java/connect.xml";

const NAMESPACE: &str = "applications";

const VALUES: &str = "
replicas: 1
settings:
  properties: {all: {offsets.topic.num.partitions: 1}}
  clients:
    lifetime: 2m
    allow:
    - {namespace: clients, serviceAccount: checkout, produce: [orders]}
    - {namespace: applications, serviceAccount: load}
    - {namespace: applications, serviceAccount: connect, commonName: connect}
";

const QUIET_PERIOD: &str = "--quiet-period=15s";

const CONSUME: &str = "-C -t orders -e -m 20";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let connect_jars = connect_jars(kafka.context)?;
    kafka.install_chart(&[VALUES])?;
    let reader = PageReader::new(kafka)?;
    kafka
        .context
        .eventually("the Job has its right", || reader.run("kubectl kraftlet status", "1 permission, in force"))?;
    let (_, job) = split_page("how-to/applications.md", "## 2. Annotate the pod")?;
    reader.follow_text(&job.replace("CN=kafka.", "CN=clients."))?;
    let result = with_applications(kafka, &reader, &connect_jars.display().to_string());
    if result.is_err() {
        kafka.context.note(kafka.cluster.pods_and_logs(NAMESPACE));
    }
    result?;
    kafka.cluster.kubectl(&["delete", "namespace/applications", "persistentvolume/connect-jars", "--wait=false"])?;
    without_webhook(kafka)
}

fn with_applications(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, connect_jars: &str) -> Result<()> {
    start_applications(kafka, connect_jars)?;
    create_connector(kafka, "source", "Source", json!({"topic": "numbers", "file": "/tmp/in"}))?;
    create_connector(kafka, "sink", "Sink", json!({"topics": "numbers", "file": "/tmp/sink"}))?;
    kafka.context.eventually("the producers have sent a record", || {
        in_pod(kafka, "load", &["grep", "-F", "\tleader\t", "/tmp/load.tsv"])
    })?;
    kafka
        .context
        .eventually("the worker has copied a line", || in_pod(kafka, "connect", &["grep", "1", "/tmp/sink"]))?;
    expect_renewals(kafka)?;
    let guide = read_page("how-to/rotate-ca.md")?;
    reader.follow_text(&guide.replace("kraftlet rotate-ca", &format!("kraftlet rotate-ca {QUIET_PERIOD}")))?;
    rotate_with_secret(kafka, reader)?;
    read_with_librdkafka(kafka, reader)?;
    stop_connect(kafka)?;
    let counts = "jsonpath={.items[*].status.initContainerStatuses[*].restartCount}";
    let counts = kubectl(kafka, &["get", "pods", "load", "connect", "-o", counts])?;
    kafka.context.verify_observed("no sidecar was restarted", counts.trim() == "0 0 0 0", &counts)?;
    kafka.expect_no_restarts(true)?;
    stop_load(kafka)
}

fn read_file(path: &str) -> Result<String> {
    fs::read_to_string(repository().join(path)).with_context(|| format!("cannot read {path}"))
}

fn kubectl(kafka: &KafkaPods<'_>, arguments: &[&str]) -> Result<String> {
    kafka.cluster.kubectl(&[&["-n", NAMESPACE], arguments].concat())
}

/// Runs a program of busybox in the container with the name of its pod.
fn in_pod(kafka: &KafkaPods<'_>, pod: &str, command: &[&str]) -> Result<String> {
    kubectl(kafka, &[&["exec", pod, "-c", pod, "--", "/bin/busybox"], command].concat())
}

/// The folder is inside the entry of the cache, which only its owner can read.
pub(crate) fn connect_jars(context: &CaseContext<'_>) -> Result<PathBuf> {
    let key = format!("connect-jars-{}", hash_of(&[read_file(CONNECT_POM)?.as_bytes()]));
    let entry = context.testbed.cache.entry(&key, |folder| {
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "-f"]).arg(repository().join(CONNECT_POM));
        maven.args(["-Pkafka-4", "-DincludeScope=runtime"]);
        maven.arg(format!("-DoutputDirectory={}/jars", folder.display())).arg("dependency:copy-dependencies");
        retried(|| output_of(&mut maven).map(drop))
    })?;
    Ok(entry.join("jars"))
}

/// `kraftlet inject` changes the pod `load`, and the webhook the others.
fn start_applications(kafka: &KafkaPods<'_>, connect_jars: &str) -> Result<()> {
    let acls = format!(
        "/opt/kafka/bin/kafka-acls.sh --bootstrap-server {}:9092 --command-config /run/kraftlet/client.properties \
         --add --operation All --cluster --topic '*' --group '*' --allow-principal User:CN=applications.load \
         --allow-principal User:CN=connect --allow-principal User:CN=shop",
        kafka.hosts("events")[0]
    );
    kafka.kubectl(&["exec", "events-0", "-c", "kafka", "--", "bash", "-c", &acls])?;
    let manifests = read_file(APPLICATIONS)?;
    let load = document(&manifests, "Pod")?;
    let manifests = manifests.replace(&load, &kafka.inject(&load, &[])?).replace("CONNECT_JARS", connect_jars);
    kafka.cluster.kubectl_with(&["apply", "-f", "-"], &manifests)?.require_success("kubectl apply")?;
    kafka.context.eventually("a pod that is not allowed has the Event ClientNotAllowed", || {
        let events = kubectl(kafka, &["events", "--for", "pod/stranger"])?;
        wait::holds(events.contains("ClientNotAllowed"), || events)
    })?;
    let phase = kafka.cluster.field(NAMESPACE, "pod", "stranger", "{.status.phase}")?;
    kafka.context.verify_observed("its application does not start", phase == "Pending", &phase)
}

/// Returns the body of the worker's response.
fn call_connect(kafka: &KafkaPods<'_>, path: &str, arguments: &[&str]) -> Result<String> {
    let ip = kafka.cluster.field(NAMESPACE, "pod", "connect", "{.status.podIP}")?;
    let mut curl = kafka.cluster.node.in_network("curl".as_ref());
    curl.args(["-fsS", "--max-time", "60", "-H", "Content-Type: application/json"]).args(arguments);
    output_of(curl.arg(format!("http://{ip}:8083/connectors{path}")))
}

fn create_connector(kafka: &KafkaPods<'_>, name: &str, kind: &str, mut config: Value) -> Result<()> {
    config["connector.class"] = json!(format!("org.apache.kafka.connect.file.FileStream{kind}Connector"));
    kafka.context.eventually(&format!("the worker has the connector {name}"), || {
        call_connect(kafka, &format!("/{name}/config"), &["-X", "PUT", "-d", &config.to_string()]).map(drop)
    })
}

fn expect_renewals(kafka: &KafkaPods<'_>) -> Result<()> {
    for pod in ["load", "connect"] {
        kafka.context.eventually(&format!("the sidecar of {pod} has renewed its certificate three times"), || {
            let log = kubectl(kafka, &["logs", pod, "-c", "kraftlet-client"])?;
            wait::holds(log.matches("ClientLeafInstalled").count() >= 3, || log)
        })?;
    }
    Ok(())
}

/// Gives the client `shop` a new Secret in this folder, and consumes with it.
fn renew_secret(reader: &PageReader<'_>, folder: &str) -> Result<()> {
    let commands = format!(
        "kubectl kraftlet client shop | kubectl apply --server-side -f -
         mkdir {folder}; cd {folder}
         for file in ca.crt tls.crt tls.key librdkafka.conf; do
           kubectl get secret events-client-shop -o go-template=\"{{{{index .data \\\"$file\\\" | base64decode}}}}\" > $file
         done
         kcat -F librdkafka.conf {CONSUME}\n"
    );
    reader.run(&commands, "order from a job")
}

/// Starts `rotate-ca`, and waits until it has printed these texts in this order.
fn rotate_until(kafka: &KafkaPods<'_>, flags: &[&str], texts: &[&str]) -> Result<(ChildProcess, PathBuf)> {
    let log = kafka.context.folder.join(format!("rotate-ca{}.log", flags.concat()));
    let process = ChildProcess::start("rotate-ca", kafka.plugin(&["rotate-ca", QUIET_PERIOD]).args(flags), &log)?;
    let printed = wait::poll(wait::DEADLINE, &format!("rotate-ca prints {texts:?}"), || {
        process.check_running()?;
        let printed = fs::read_to_string(&log)?;
        let rest = texts.iter().try_fold(printed.as_str(), |rest, text| Some(rest.split_once(text)?.1));
        Ok(wait::holds(rest.is_some(), || printed.clone()).map(|()| printed))
    })?;
    kafka.context.note(printed);
    Ok((process, log))
}

fn rotate_with_secret(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let service = kafka.field("service", "events-bootstrap", "{.spec.clusterIP}")?;
    writeln!(append_to(&reader.folder.join("hosts"))?, "{service} events-bootstrap.clients.svc.cluster.local")?;
    for (pod, host) in kafka.pods.iter().zip(kafka.hosts("events")) {
        writeln!(append_to(&reader.folder.join("hosts"))?, "{} {host}", kafka.field("pod", pod, "{.status.podIP}")?)?;
    }
    renew_secret(reader, "one-ca")?;
    let (first, _) = rotate_until(kafka, &[], &["stage 1 of 3", "waiting for User:CN=shop: it has no sidecar"])?;
    first.signal(Signal::SIGINT)?;
    kafka.context.verify("Ctrl-C ends the command with the exit code 1", first.wait()?.code() == Some(1))?;
    renew_secret(reader, "both-cas")?;
    let held =
        ["stage 1 of 3", "stage 2 of 3", "stage 3 of 3", "waiting for User:CN=shop: it used a certificate of the old"];
    let (second, log) = rotate_until(kafka, &["--trusted-outside"], &held)?;
    reader.run(&format!("cd both-cas; kcat -F librdkafka.conf {CONSUME}\n"), "order from a job")?;
    let warned =
        kafka.expect_plugin_succeeds(&["forget-old-trust", "--certificate=node", "--dry-run", QUIET_PERIOD])?;
    let is_only_shop = warned.stderr.lines().all(|line| line.starts_with("warning: may lock out User:CN=shop: "));
    let claim = "forget-old-trust warns about this client, and about no other";
    kafka.context.verify_observed(claim, is_only_shop && !warned.stderr.is_empty(), warned.output())?;
    kafka.context.verify_that("the client with the old Secret holds the last stage", second.check_running())?;
    renew_secret(reader, "new-ca")?;
    let status = second.wait()?;
    let printed = fs::read_to_string(log)?;
    kafka.context.note(&printed);
    kafka.context.verify_observed("with its new Secret, the rotation ends", status.success(), &printed)?;
    reader.run(&format!("cd new-ca; kcat -F librdkafka.conf {CONSUME}\n"), "order from a job")?;
    reader.run("cd both-cas; kcat -F librdkafka.conf -L -m 3 || echo rejected\n", "rejected")
}

/// kcat runs outside the pod, so it needs another path to the same files.
fn read_with_librdkafka(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let container = kafka.cluster.field(NAMESPACE, "pod", "load", "{.status.containerStatuses[0].containerID}")?;
    let root = format!("/proc/{}/root", kafka.cluster.process_of(&container)?);
    let commands = format!(
        "sed 's|location=|&{root}|' {root}/run/kraftlet-client/librdkafka.conf > injected.conf
         kcat -F injected.conf {CONSUME}\n"
    );
    reader.run(&commands, "order from a job")
}

/// A new connector opens new connections, with the files of the last rotation.
fn stop_connect(kafka: &KafkaPods<'_>) -> Result<()> {
    create_connector(kafka, "late-sink", "Sink", json!({"topics": "numbers", "file": "/tmp/late-sink"}))?;
    in_pod(kafka, "connect", &["touch", "/tmp/stop"])?;
    for file in ["/tmp/sink", "/tmp/late-sink"] {
        let claim = format!("{file} has each line of the source once");
        kafka.context.eventually(&claim, || in_pod(kafka, "connect", &["cmp", "/tmp/in", file]))?;
    }
    kafka.context.note(in_pod(kafka, "connect", &["wc", "-l", "/tmp/in"])?);
    let states = call_connect(kafka, "?expand=status", &[])?;
    kafka.context.verify_observed(
        "three connectors and their tasks run",
        states.matches("RUNNING").count() == 6,
        &states,
    )?;
    let log = kubectl(kafka, &["logs", "connect", "-c", "connect"])?;
    let errors: Vec<&str> =
        log.lines().filter(|line| line.contains("] ERROR ") || line.contains("SSL handshake")).collect();
    kafka.context.verify_observed("the worker has logged no error", errors.is_empty(), errors.join("\n"))
}

fn stop_load(kafka: &KafkaPods<'_>) -> Result<()> {
    // The container may end before the command does.
    let _ = in_pod(kafka, "load", &["kill", "-TERM", "1"]);
    let phase = kafka.context.eventually("the pod ends with its application", || {
        let phase = kafka.cluster.field(NAMESPACE, "pod", "load", "{.status.phase}")?;
        wait::holds(phase != "Running", || phase.clone()).map(|()| phase)
    })?;
    let output = kubectl(kafka, &["logs", "load", "-c", "load"])?;
    kafka.context.note(&output);
    kafka.context.verify_observed("no request failed, and no record was lost", phase == "Succeeded", &output)?;
    let connections = output.lines().find_map(|line| line.strip_prefix("connections\t")?.parse::<u32>().ok());
    let connections = connections.context("the totals have no connections")?;
    kafka.context.verify_observed("the clients have connected again and again", connections > 50, connections)
}

fn without_webhook(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.scale_to_zero("webhook")?;
    let annotated = document(&read_file(APPLICATIONS)?, "Pod")?.replace("  namespace: applications\n", "");
    let annotated = annotated.replace("  serviceAccountName: load\n", "");
    let other = annotated.replace("kraftlet.dev/client:", "example.com/client:");
    let create = |pod: &str| kafka.kubectl_with(&["create", "--dry-run=server", "-f", "-"], pod);
    let (annotated, other) = (create(&annotated)?, create(&other)?);
    let claim = "without the webhook, a pod without the annotation is admitted";
    kafka.context.verify_observed(claim, other.status.success(), other.output())?;
    let is_refused = annotated.stderr.contains("pods.kraftlet.dev");
    kafka.context.verify_observed("a pod with the annotation is refused", is_refused, annotated.output())?;
    kafka.scale_up("webhook")
}
