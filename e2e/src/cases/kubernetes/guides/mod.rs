//! Follows the guides of the manual. Those of the modules continue from the cluster of the tutorial.

pub(super) mod clients;
pub(super) mod cas;
pub(super) mod changes;

use anyhow::Result;

use crate::cases::kubernetes::cert_manager::CertManagerPrograms;
use crate::cases::kubernetes::combined::{create_volume, create_volumes};
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::kafka::KafkaPods;

pub(super) fn without_helm(kafka: &mut KafkaPods<'_>) -> Result<()> {
    create_volumes(kafka)?;
    create_volume(kafka, "audit-0")?;
    let reader = PageReader::new(kafka)?;
    // The reader begins with an empty Kubernetes.
    reader.run("kubectl delete -k manifests/install; kubectl delete -f manifests/namespaces.yaml\n", "")?;
    reader.follow("how-to/without-helm.md#Install kraftlet and start Kafka")?;
    kafka.expect_healthy()?;
    reader.run("kubectl __complete kraftlet explain events-\n", "events-0\nevents-1\nevents-2")?;
    reader.follow("how-to/without-helm.md#Use your own StatefulSet")?;
    kafka
        .context
        .eventually("audit is healthy", || reader.run("kubectl kraftlet doctor --cluster audit\n", "healthy: "))?;
    reader.run("kubectl delete -f audit.yaml\n", "")?;
    reader.follow("how-to/without-helm.md#Remove everything")?;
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
