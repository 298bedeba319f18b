//! Adopts running clusters with the steps of docs/adopt. No request of the clients may fail, and no record may be lost.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::cases::kubernetes::combined::expect_restart_pending;
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::stand_ins::{BITNAMI_PASSWORD, login_lines, prepare_bitnami, write_bitnami_stores};
use crate::kubernetes::volumes::create_volumes;
use crate::wait;

/// A stand-in for Bitnami's chart: a dynamic quorum, racks, SASL on all listeners, and JKS and PKCS12 for the clients.
pub(super) fn bitnami(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let protocols =
        "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,CLIENT:SASL_SSL,INTERNAL:SASL_PLAINTEXT\n";
    let set = prepare_bitnami(kafka, protocols)?;
    kafka.pki.root("ca")?;
    let leaf = write_bitnami_stores(kafka, "node")?;
    create_volumes(kafka)?;
    kafka.apply(&set.to_string())?;
    kafka.expect_ready()?;
    kafka.start_clients_with(&["ca"], &login_lines("SCRAM-SHA-256", "user1", BITNAMI_PASSWORD))?;
    let before = identities(kafka, "/opt/bitnami/kafka/config/server.properties")?;

    adopt(kafka)?;
    let after = identities(kafka, "/run/kraftlet/server.properties")?;
    let claim = "every node has the same ids and the same rack as before";
    let is_same = after == before && before.iter().all(|lines| lines.len() == 5);
    kafka.context.verify_observed(claim, is_same, format_args!("{before:?}, then {after:?}"))?;
    kafka.expect_all_present(&leaf)?;
    kafka.stop_clients()
}

/// A StatefulSet with a start script and no TLS. After the adoption, it is changed to TLS.
pub(super) fn hand_made(kafka: &mut KafkaPods<'_>) -> Result<()> {
    create_volumes(kafka)?;
    let manifests = include_str!("../../../kubernetes/hand-made.yaml");
    kafka.apply(manifests)?;
    kafka.expect_ready()?;
    kafka.start_clients(&[])?;
    let settings = fs::read_to_string(adopt(kafka)?.join("settings.yaml"))?;

    change_listeners(kafka, &settings, 1)?;
    change_listeners(kafka, &settings, 2)?;
    kafka.stop_clients()?;
    kafka.client_port = 9095;
    kafka.start_clients_of_signer()?;
    change_listeners(kafka, &settings, 3)?;
    kafka.stop_clients()
}

/// Follows the three steps of the guide. Returns the folder with the manifests.
fn adopt(kafka: &KafkaPods<'_>) -> Result<PathBuf> {
    verify_reading(kafka)?;
    let reader = PageReader::new(kafka)?;
    let reading = read_page("adopt/README.md#1. Read the cluster")?;
    reader.follow_text(&reading.replace("adopt events ", &format!("adopt {} ", kafka.brokers)))?;
    reader.follow("adopt/README.md#2. Apply the manifests")?;
    let replacement = read_page("adopt/README.md#3. Replace the pods")?;
    for pod in kafka.pods.iter().rev() {
        expect_in_sync(kafka)?;
        reader.follow_text(&replacement.replace("events-2", pod))?;
        kafka.expect_ready()?;
    }
    kafka.expect_healthy()?;
    Ok(reader.folder.join("adopted"))
}

fn verify_reading(kafka: &KafkaPods<'_>) -> Result<()> {
    let folder = kafka.context.folder.join("adopted").display().to_string();
    let generation = || kafka.field("statefulset", kafka.brokers, "{.metadata.generation}");
    let before = generation()?;
    let printed =
        kafka.expect_plugin_succeeds(&["adopt", kafka.brokers, "--cluster", "events", "--folder", &folder])?;
    kafka.context.verify("the command has not changed the StatefulSet", generation()? == before)?;
    let has_secret = ["secret-of", "changeit", "PRIVATE"].iter().any(|secret| printed.output().contains(secret));
    kafka.context.verify("the command has printed no password and no key", !has_secret)?;
    let created = kafka.kubectl_with(&["create", "--dry-run=server", "-f", "-"], &printed.stdout)?;
    created.require_success("kubectl create of the printed settings").map(drop)
}

fn expect_in_sync(kafka: &KafkaPods<'_>) -> Result<()> {
    let server = format!("--bootstrap-server={}:9092", kafka.hosts(kafka.brokers).first().context("there is no host")?);
    let tool =
        ["exec", "load", "--", "/opt/kafka/bin/kafka-topics.sh", &server, "--command-config=/load/load.properties"];
    kafka.context.eventually("no partition is under-replicated", || {
        let listed = kafka.kubectl(&[&tool[..], &["--describe", "--under-replicated-partitions"]].concat())?;
        wait::holds(!listed.contains("Partition:"), || listed)
    })
}

/// For each pod, the ids on its disk and its rack in the properties file.
fn identities(kafka: &KafkaPods<'_>, properties: &str) -> Result<Vec<Vec<String>>> {
    let script = format!("sed /^#/d /bitnami/kafka/data/meta.properties; sed -n /^broker.rack=/p {properties}");
    let of_pod = |pod: &String| {
        let printed = kafka.kubectl(&["exec", pod, "-c", "kafka", "--", "/bin/bash", "-c", &script])?;
        Ok(printed.lines().map(str::to_owned).collect())
    };
    kafka.pods.iter().map(of_pod).collect()
}

/// Replaces the listeners, which end the settings, with those of this step in the guide, and restarts the pods.
fn change_listeners(kafka: &KafkaPods<'_>, settings: &str, step: usize) -> Result<()> {
    let block = include_str!("../../../../docs/adopt/README.md").split("```yaml\n").nth(step);
    let listeners = block.and_then(|block| block.split("```").next()).context("the guide has no such listeners")?;
    let (start, _) = settings.split_once("    listeners:").context("the settings have no listeners")?;
    let listeners: String = listeners.lines().flat_map(|line| ["    ", line.trim(), "\n"]).collect();
    kafka.apply(&format!("{start}{listeners}"))?;
    expect_restart_pending(kafka, true)?;
    kafka.expect_plugin_succeeds(&["restart", "--only-pending"])?;
    kafka.expect_healthy()
}
