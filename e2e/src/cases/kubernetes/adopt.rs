//! Adds kraftlet to a running cluster without TLS, and changes it to TLS, with the files and commands of docs/adopt. No
//! request of the clients may fail.

use anyhow::Result;

use crate::cases::kubernetes::combined::{create_volumes, expect_restart_pending};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::{KafkaVolumes, adapt_to_small_machine};
use crate::repository;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    create_volumes(kafka)?;
    let manifests = include_str!("../../../kubernetes/hand-made.yaml");
    kafka.apply(&adapt_to_small_machine(manifests, KafkaVolumes::Persistent)?)?;
    kafka.expect_ready()?;
    kafka.start_clients(&[])?;

    apply(kafka, "1-beside.yaml")?;
    kafka.kubectl(&["patch", "statefulset", "events", "--patch-file", &file("statefulset-patch.yaml")])?;
    kafka.kubectl(&["rollout", "status", "statefulset", "events", "--timeout=900s"])?;
    let log = kafka.kubectl(&["logs", "events-2", "-c", "kraftlet-init"])?;
    kafka.context.verify_observed("init keeps the disk of the first pod", log.contains("; kept"), &log)?;
    let all = r#"{"spec": {"updateStrategy": {"rollingUpdate": {"partition": 0}}}}"#;
    kafka.kubectl(&["patch", "statefulset", "events", "-p", all])?;
    kafka.kubectl(&["rollout", "status", "statefulset", "events", "--timeout=900s"])?;
    kafka.expect_healthy()?;

    apply(kafka, "2-switch.yaml")?;
    restart(kafka)?;
    kafka.stop_clients()?;
    kafka.client_port = 9095;
    kafka.start_clients_of_signer()?;

    apply(kafka, "3-close.yaml")?;
    restart(kafka)?;
    kafka.stop_clients()
}

fn file(name: &str) -> String {
    repository().join("docs/adopt").join(name).display().to_string()
}

fn apply(kafka: &KafkaPods<'_>, name: &str) -> Result<()> {
    kafka.kubectl(&["apply", "-f", &file(name)]).map(drop)
}

fn restart(kafka: &KafkaPods<'_>) -> Result<()> {
    expect_restart_pending(kafka, true)?;
    kafka.expect_plugin_succeeds(&["restart", "--only-pending"])?;
    kafka.expect_healthy()
}
