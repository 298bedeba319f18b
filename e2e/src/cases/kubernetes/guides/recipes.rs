//! Follows the page of recipes in the cluster of the tutorial, and checks what each does to Kafka or its clients.

use std::fs;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::cases::kubernetes::getting_started::continue_with;
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::cases::kubernetes::repairs::{add_spare_volume, disk_id, expect_record};
use crate::kubernetes::kafka::KafkaPods;
use crate::manual::first_block;

const JSON_LOGS: &str = "recipes.md#Write Kafka's logs as JSON";

/// These share one rolling restart.
const RECIPES_WITH_VALUES: [&str; 4] = [
    "recipes.md#Add a plaintext listener",
    "recipes.md#Restrict TLS versions and cipher suites",
    JSON_LOGS,
    "recipes.md#Change the timing of the readiness probe",
];

const TOOLS: &str = "kubectl exec events-0 -c kafka -- /run/kraftlet/kafka";

const ANONYMOUS: &str = "timeout 60 kcat -b events-bootstrap.kafka.svc.cluster.local:9089";

const STORAGE_CLASS: &str = "apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast}
provisioner: kubernetes.io/no-provisioner";

pub(crate) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    continue_with(kafka, |kafka, reader| {
        reader.follow(JSON_LOGS)?;
        apply_values(reader)?;
        kafka.expect_healthy()?;

        check_anonymous_clients(kafka, reader)?;
        check_handshakes(kafka, reader)?;
        check_logs(kafka)?;
        set_quota(kafka, reader)?;

        // The next recipe upgrades the release after this one.
        reader
            .follow_text(&read_page("recipes.md#Change the PodDisruptionBudget")?.replace("events-broker", "events"))?;
        change_storage_class(kafka, reader)
    })
}

fn apply_values(reader: &PageReader<'_>) -> Result<()> {
    let mut upgrade = "helm upgrade events manifests/kafka --reuse-values --wait --timeout 15m".to_owned();
    for (index, link) in RECIPES_WITH_VALUES.into_iter().enumerate() {
        fs::write(reader.folder.join(format!("recipe-{index}.yaml")), first_block(link, "yaml")?)?;
        upgrade += &format!(" -f recipe-{index}.yaml");
    }
    reader.run(&format!("{upgrade}\nkubectl rollout status statefulset events\n"), "")
}

fn check_anonymous_clients(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.publish_addresses()?;
    reader.run(&format!("{TOOLS} topics --create --topic logs\n"), "")?;
    let round_trip = format!("echo without TLS | {ANONYMOUS} -P -t logs\n{ANONYMOUS} -G logs -o beginning -e logs\n");
    kafka.context.eventually("anonymous clients use their topic", || reader.run(&round_trip, "without TLS"))?;

    reader.run(&format!("! {ANONYMOUS} -C -t orders -e\n"), "Topic authorization failed")?;
    reader.run(&format!("! echo forged | {ANONYMOUS} -P -t orders\n"), "Topic authorization failed")?;
    reader.run(&format!("! echo forged | {ANONYMOUS} -P -t new\n"), "Topic authorization failed")?;
    reader.run(&format!("! {ANONYMOUS} -G shop -e logs\n"), "Group authorization failed")
}

fn check_handshakes(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let address = kafka.field("pod", "events-0", "{.status.podIP}")?;
    for (offer, want) in [
        ("-ciphersuites TLS_AES_256_GCM_SHA384", "Cipher is TLS_AES_256_GCM_SHA384"),
        ("-ciphersuites TLS_AES_128_GCM_SHA256", "alert handshake failure"),
        ("-tls1_2", "alert protocol version"),
    ] {
        reader.run(&format!("openssl s_client -connect {address}:9092 {offer} </dev/null || true\n"), want)?;
    }
    Ok(())
}

/// The log of a start has a message of many lines: Kafka's configuration.
fn check_logs(kafka: &KafkaPods<'_>) -> Result<()> {
    let log = kafka.kubectl(&["logs", "events-0", "-c", "kafka"])?;
    let mut has_configuration = false;
    for line in log.lines() {
        let entry: Value = serde_json::from_str(line).with_context(|| format!("want JSON; found {line}"))?;
        has_configuration |= entry["message"].as_str().is_some_and(|message| message.contains("\n\tlog.dirs = "));
    }
    kafka.context.verify("Kafka's configuration is one entry of the log", has_configuration)
}

fn set_quota(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.follow("recipes.md#Set a quota for a client")?;
    reader.run(&format!("{TOOLS} acls --list --topic orders\n"), "principal=User:CN=kafka.shop,")?;

    let describe = format!("{TOOLS} configs --describe --entity-type users\n");
    kafka
        .context
        .eventually("that principal has the quota", || reader.run(&describe, "CN=kafka.shop...producer_byte_rate"))
}

fn change_storage_class(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let recipe = "recipes.md#Move to another StorageClass";
    kafka.context.verify("the recipe fails without the class", reader.follow(recipe).is_err())?;
    reader.run("kubectl get statefulset events\n", "3/3")?;

    let pod = kafka.uid("events-1")?;
    kafka.apply(STORAGE_CLASS)?;
    reader.follow(recipe)?;
    kafka.context.verify("the pods keep running", kafka.uid("events-1")? == pod)?;

    add_spare_volume(kafka, "events-1")?;
    let class = r#"{"spec": {"storageClassName": "fast"}}"#;
    kafka.kubectl(&["patch", "pv", "kafka-events-1-spare", "-p", class])?;
    let replace = format!("kubectl kraftlet replace events-1 --disk {}", disk_id(kafka, "events-1")?);
    kafka.context.eventually("events-1 can stop", || reader.run(&replace, ""))?;
    reader.run(&format!("{replace} --confirm\n"), "events-1 is a voter and is in sync")?;

    let class = kafka.field("pvc", "data-events-1", "{.spec.storageClassName}")?;
    kafka.context.verify_observed("the new PVC has the new class", class == "fast", &class)?;
    expect_record(reader)
}
