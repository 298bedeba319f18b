//! Commits grant, narrow and remove the rights of real clients. Meanwhile an application with librdkafka is restarted on a
//! schedule, and `doctor` finds one that is not.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::json;

use crate::cases::kubernetes::kubeconfigs;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::images;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::CLIENT_PROPERTIES;
use crate::kubernetes::volumes::create_volumes;
use crate::{repository, wait};

/// Twice the shortest interval of a CronJob, and some time for the restart.
const LIFETIME: Duration = Duration::from_secs(150);

const KCAT: &str = "kubectl exec -i shop -c shop -- kcat -F /run/kraftlet-client/librdkafka.conf";

/// The options of kcat for each kind of client, and its error without the right.
const PRODUCER: (&str, &str) = ("-P -t orders", "Topic authorization failed");
const OTHER_PRODUCER: (&str, &str) = ("-P -t orders-eu", "Topic authorization failed");
const CONSUMER: (&str, &str) = ("-X auto.offset.reset=earliest -e -G shop orders", "authorization failed");
const TRANSACTION: (&str, &str) = ("-P -t orders -X transactional.id=pay-1", "Transactional Id authorization failed");

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let node = &kafka.cluster.node;
    node.import_image(&images::clients(kafka.context, &node.programs.path("kubectl"))?)?;
    create_volumes(kafka)?;
    commit(kafka, &reader, "")?;
    let by_hand = "for topic in orders orders-eu ticks; do /run/kraftlet/kafka topics --create --topic $topic; done
        /run/kraftlet/kafka acls --add --allow-principal User:CN=access.load --consumer --topic ticks --group load";
    kafka.in_kafka("events-0", by_hand)?;
    start_applications(kafka)?;
    let started_at = Instant::now();
    expect_rights(kafka, &reader, &[], &[PRODUCER, CONSUMER, TRANSACTION])?;

    commit(kafka, &reader, "produce: ['orders*'], consume: [orders], groups: [shop], transactionalIds: ['pay-*']")?;
    expect_rights(kafka, &reader, &[PRODUCER, OTHER_PRODUCER, TRANSACTION, CONSUMER], &[])?;
    expect_forgotten_pod_named(kafka)?;
    kubeconfigs::run(kafka, &reader)?;
    kafka.expect_no_restarts(true)?;

    kafka.kubectl(&["delete", "pod", &kafka.leader()?, "--wait=false"])?;
    commit(kafka, &reader, "produce: [orders], consume: [orders]")?;
    expect_rights(kafka, &reader, &[PRODUCER], &[OTHER_PRODUCER, CONSUMER, TRANSACTION])?;
    commit(kafka, &reader, "")?;
    expect_rights(kafka, &reader, &[], &[PRODUCER])?;
    kafka.expect_healthy()?;
    // While an agent restarts, the leader closes `orders` as a precaution. It undoes that in its next round.
    kafka.context.eventually("the ACLs by hand stay, and none of the removed rights", || {
        let acls = kafka.in_kafka("events-0", "/run/kraftlet/kafka acls --list")?;
        wait::holds(acls.contains("principal=User:CN=access.load") && !acls.contains("orders"), || acls)
    })?;
    wait::poll(3 * LIFETIME, "three lifetimes have passed", || {
        Ok(wait::holds(started_at.elapsed() > 3 * LIFETIME, String::new))
    })?;
    expect_ticks(kafka)?;
    kafka.kubectl(&["delete", "cronjobs,deployments", "--all"]).map(drop)
}

/// Installs or upgrades the release with these keys in the entry of `shop`, and waits until they are in force.
fn commit(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, rights: &str) -> Result<()> {
    let lifetime = LIFETIME.as_secs();
    let values = format!(
        "cpu: 100m
memory: 1Gi
image: {{pullPolicy: Never}}
settings:
  properties: {{all: {{offsets.topic.num.partitions: 1, transaction.state.log.num.partitions: 1}}}}
  clients:
    allow:
    - {{namespace: access, serviceAccount: ticker, lifetime: {lifetime}s, produce: [ticks]}}
    - {{namespace: access, serviceAccount: load, lifetime: {lifetime}s}}
    - {{namespace: access, serviceAccount: default, commonName: shop, {rights}}}
"
    );
    fs::write(reader.folder.join("values.yaml"), values)?;
    reader.run("helm upgrade --install events manifests/kafka -f values.yaml\n", "")?;
    kafka.context.eventually("the status shows that the rights are in force", || {
        reader.run("kubectl kraftlet status\n", "clients.allow: ..., in force")
    })
}

fn start_applications(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["create", "serviceaccount", "ticker"])?;
    for name in ["restarted", "forgotten"] {
        kafka.apply(&include_str!("../../../kubernetes/ticker.yaml").replace("NAME", name))?;
    }
    kafka.kubectl(&["scale", "deployment", "restarted", "--replicas=2"])?;
    kafka.kubectl(&["label", "deployment", "restarted", "restart-for-certificate=true"])?;
    let restart = fs::read_to_string(repository().join("manifests/examples/application/restart.yaml"))?;
    let image = "localhost/clients:1\n            imagePullPolicy: Never";
    kafka.apply(&restart.replace("0 3,15 * * *", "* * * * *").replace("alpine/kubectl:1.34.1", image))?;
    let container = json!({
        "name": "shop", "image": "localhost/clients:1", "imagePullPolicy": "Never",
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "shop", "annotations": {"kraftlet.dev/client": "events"}},
        "spec": {
            "containers": [container],
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        },
    });
    kafka.apply(&pod.to_string())?;
    // The control for `doctor`: a client with the engine, whose connections outlive their certificate too.
    let consumer = format!(
        "CLASSPATH=/run/kraftlet-client/ssl-engine.jar exec /opt/kafka/bin/kafka-console-consumer.sh --topic ticks \
         --from-beginning --bootstrap-server events-bootstrap:9092 --command-config {CLIENT_PROPERTIES} --group load"
    );
    kafka.start_pod_with_sidecar("load", &["bash", "-c", &consumer])?;
    kafka.kubectl(&["wait", "pod", "shop", "--for=condition=Ready", "--timeout=300s"]).map(drop)
}

/// A broker has the ACLs a moment after the leader.
fn expect_rights(
    kafka: &KafkaPods<'_>,
    reader: &PageReader<'_>,
    allowed: &[(&str, &str)],
    denied: &[(&str, &str)],
) -> Result<()> {
    for client in allowed {
        let command = format!("echo an order | {KCAT} {}\n", client.0);
        let want = if *client == CONSUMER { "an order" } else { "" };
        kafka.context.eventually(&format!("kcat {} succeeds", client.0), || reader.run(&command, want))?;
    }
    for (options, error) in denied {
        let command = format!("echo an order | {KCAT} {options} || true\n");
        kafka.context.eventually(&format!("kcat {options} is denied"), || reader.run(&command, error))?;
    }
    Ok(())
}

fn expect_forgotten_pod_named(kafka: &KafkaPods<'_>) -> Result<()> {
    let started_at = Instant::now();
    kafka.context.eventually("a node counts a certificate for the alert", || {
        let counts = kafka.pods.iter().map(|pod| kafka.status_at(pod, "/access/listeners/0/expiringCertificates"));
        let is_counted = counts.flatten().any(|count| count == 1);
        // By then, the first certificate of the control is near its end too.
        wait::holds(is_counted && started_at.elapsed() > LIFETIME * 3 / 4, || "none does".to_owned())
    })?;
    let printed = kafka.run_plugin(&["doctor"])?.output();
    let is_right = printed.contains("pod access/forgotten-") && printed.matches("pod access/").count() == 1;
    kafka.context.verify_observed("doctor names the pod that is not restarted, and no other", is_right, printed)
}

fn expect_ticks(kafka: &KafkaPods<'_>) -> Result<()> {
    let times = kafka.context.eventually("the application has delivered records for three lifetimes", || {
        let consumed = kafka.kubectl(&["logs", "load", "-c", "load"])?;
        let times = consumed.lines().filter_map(|line| line.strip_prefix("restarted ")?.trim().parse().ok());
        let mut times: Vec<u64> = times.collect();
        times.sort_unstable();
        let span = times.last().zip(times.first()).map(|(last, first)| last - first).context("there is no record")?;
        wait::holds(span >= 3 * LIFETIME.as_secs(), || format!("for {span} s")).map(|()| times)
    })?;
    let pause = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
    let restarts =
        kafka.kubectl(&["get", "replicasets", "-l", "application=restarted", "-o", "name"])?.lines().count() - 1;
    kafka.context.report(&format!("{} records, {restarts} rolling restarts, longest pause {pause} s\n", times.len()));
    kafka.context.verify("it was restarted at least twice in each lifetime", restarts >= 6)
}
