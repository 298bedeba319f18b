//! cert-manager renews a CA twice. Each time a pod is deleted and all pods are restarted, without a command
//! of kraftlet.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use kraftlet::state::CaOwner;

use crate::cases::kubernetes::cert_manager::{
    CertManagerPrograms, SECRET, create_node_certificate, renew_certificate, renew_certificate_in, start_clients_of_ca,
};
use crate::cases::kubernetes::company_ca;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::cases::kubernetes::repairs::{expect_record, write_record};
use crate::kubernetes::chart::NODE_SECRET;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::CLIENT_PROPERTIES;
use crate::wait;

const VALUES: &str = include_str!("../../../../manifests/kafka/examples/cert-manager.yaml");

const CA: &str = "company-ca";

/// The recommended way. The first stage lasts a day, so the clock is advanced for one CA, by the stage's annotation.
pub(super) fn of_signer(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    let name = format!("{}.events", kafka.namespace);
    let reader = |kafka: &KafkaPods<'_>, script: &str| PageReader::new(kafka)?.run(script, "");
    company_ca::create_issuer(kafka)?;
    company_ca::apply_certificate(kafka)?;
    kafka.install_chart(&[&kafka.values_for_application()])?;
    kafka.start_load("load")?;

    let renew = || renew_certificate_in(kafka, "kraftlet-ca", &name, &name);
    let delete_and_restart = |pod: &str| {
        kafka.delete_pods(&[pod])?;
        kafka.expect_healthy()?;
        restart_all(kafka)
    };
    renew()?;
    delete_and_restart("events-0")?;

    await_next_ca_in_application(kafka)?;
    let copy = CaOwner::from_secret_name(&name).context("no name of a CA")?.copy_name();
    reader(
        kafka,
        &format!(
            "kubectl annotate secret {copy} -n kraftlet-ca --overwrite kraftlet.dev/next-trusted-since=2000-01-01T00:00:00Z\n"
        ),
    )?;
    let events = "kubectl events --for configmap/kraftlet-trust | grep NextCaActive\n";
    kafka.context.eventually("the next CA signs", || reader(kafka, events))?;
    renew()?;
    delete_and_restart("events-2")?;

    // On call, the rest needs no waiting.
    kafka.expect_plugin_succeeds(&["rotate-ca", "--quiet-period=5s", "--timeout=5m"])?;
    let acknowledged = kafka.end_load(true)?;
    kafka.context.report(&format!("{acknowledged} records, none failed\n"));
    Ok(())
}

/// Its sidecar asks the signer every ten minutes. Only a run at full size waits for that.
fn await_next_ca_in_application(kafka: &KafkaPods<'_>) -> Result<()> {
    if !kafka.context.testbed.is_full_size {
        let url = "http://127.0.0.1:9642/v1/client/refresh";
        kafka.in_application(&["/bin/busybox", "wget", "-qO-", "--post-data={}", url])?;
    }

    let file = CLIENT_PROPERTIES.replace("client.properties", "truststore.pem");
    wait::poll(Duration::from_mins(12), "the application trusts both CAs and their root", || {
        let trusted = kafka.in_application(&["/bin/busybox", "cat", &file])?;
        Ok(wait::holds(trusted.matches("BEGIN CERTIFICATE").count() == 3, || trusted))
    })
}

/// The Secret of the nodes gets a new CA only with its next leaf.
pub(super) fn of_secret(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    kafka.apply(include_str!("../../../kubernetes/cert-manager-ca.yaml"))?;
    create_node_certificate(kafka, "kafka")?;
    kafka.install_chart(&[NODE_SECRET])?;
    let reader = write_record(kafka)?;

    start_clients_of_ca(kafka, CA)?;
    let renewed = renew_certificate(kafka, "events-node", SECRET)?;
    for pod in &kafka.pods {
        kafka.expect_leaf_after_renew(pod, &renewed, false)?;
    }
    kafka.expect_all_present(&renewed)?;
    kafka.expect_no_restarts(true)?;
    kafka.stop_clients()?;

    for pod in ["events-0", "events-2"] {
        renew_certificate(kafka, CA, CA)?;
        renew_certificate(kafka, "events-node", SECRET)?;
        replace_pod(kafka, pod)?;
        restart_all(kafka)?;
    }
    expect_record(&reader)
}

/// A third CA reaches the nodes by the renewal of only one of them.
pub(super) fn of_requests(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    kafka.apply(include_str!("../../../kubernetes/cert-manager-ca.yaml"))?;
    kafka.install_chart(&[VALUES])?;
    let reader = write_record(kafka)?;

    for pod in ["events-0", "events-2"] {
        renew_certificate(kafka, CA, CA)?;
        replace_pod(kafka, pod)?;
        kafka.expect_no_restarts(true)?;
        restart_all(kafka)?;
    }

    let before = kafka.presented_leaves()?;
    renew_certificate(kafka, CA, CA)?;
    kafka.expect_plugin_succeeds(&["renew", "events-1", "--wait"])?;
    kafka.expect_automatic_renewals(&before)?;
    expect_record(&reader)
}

fn replace_pod(kafka: &KafkaPods<'_>, pod: &str) -> Result<()> {
    let before = kafka.presented_leaves()?;
    kafka.delete_pods(&[pod])?;
    let deleted_at = Instant::now();

    kafka.expect_automatic_renewals(&before)?;
    kafka
        .context
        .report(&format!("all nodes use the new CA {} s after {pod} was gone\n", deleted_at.elapsed().as_secs()));

    kafka.expect_healthy()?;

    // Kafka ends after a minute without a controller, and a kubelet can take longer to bring a Secret to the other pods.
    let restarts: u32 = kafka.field("pod", pod, "{.status.containerStatuses[0].restartCount}")?.parse()?;
    kafka.context.verify_observed("Kafka has not crashed in a loop", restarts <= 1, restarts)
}

fn restart_all(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["rollout", "restart", "statefulset/events"])?;
    kafka.kubectl(&["rollout", "status", "statefulset/events", "--timeout=900s"])?;
    kafka.expect_healthy()?;
    kafka.expect_no_restarts(true)
}
