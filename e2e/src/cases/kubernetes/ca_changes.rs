//! cert-manager renews the CA of the nodes twice. Each time a pod is deleted and all pods are restarted, without a command
//! of kraftlet. A third CA reaches the nodes by the renewal of only one of them.

use std::time::Instant;

use anyhow::Result;

use crate::cases::kubernetes::cert_manager::{CertManagerPrograms, renew_certificate};
use crate::cases::kubernetes::repairs::{expect_record, write_record};
use crate::kubernetes::kafka::KafkaPods;

const VALUES: &str = include_str!("../../../../manifests/kafka/examples/cert-manager.yaml");

const CA: &str = "company-ca";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    kafka.apply(include_str!("../../../kubernetes/cert-manager-ca.yaml"))?;
    kafka.install_chart(&[VALUES])?;
    let reader = write_record(kafka)?;

    for pod in ["events-0", "events-2"] {
        renew_certificate(kafka, CA, CA)?;
        replace_pod(kafka, pod)?;

        kafka.kubectl(&["rollout", "restart", "statefulset/events"])?;
        kafka.kubectl(&["rollout", "status", "statefulset/events", "--timeout=900s"])?;
        kafka.expect_healthy()?;
        kafka.expect_no_restarts(true)?;
    }

    let before = kafka.presented_leaves()?;
    renew_certificate(kafka, CA, CA)?;
    kafka.expect_plugin_succeeds(&["renew", "events-1", "--wait"])?;
    kafka.expect_automatic_renewals(&before)?;
    expect_record(&reader)
}

fn replace_pod(kafka: &KafkaPods<'_>, pod: &str) -> Result<()> {
    let before = kafka.presented_leaves()?;
    kafka.kubectl(&["delete", "pod", pod])?;
    let deleted_at = Instant::now();

    kafka.expect_automatic_renewals(&before)?;
    kafka
        .context
        .report(&format!("all nodes use the new CA {} s after {pod} was gone\n", deleted_at.elapsed().as_secs()));

    kafka.expect_healthy()?;
    kafka.expect_no_restarts(true)
}
