//! The guides to certificates from the kubelet and from cert-manager.

use anyhow::Result;

use crate::cases::kubernetes::cert_manager::CertManagerPrograms;
use crate::cases::kubernetes::getting_started::continue_with;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volume;

pub(crate) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    continue_with(kafka, |kafka, reader| {
        use_pod_certificates(kafka, reader)?;
        use_cert_manager(kafka, reader)
    })
}

fn use_pod_certificates(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.follow("certificates.md#Pod certificates")?;
    kafka.expect_healthy()?;
    reader.run("kubectl delete job shop\n", "")?;
    reader.follow("getting-started.md#3. Connect an application")
}

fn use_cert_manager(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let _cert_manager = CertManagerPrograms::install(kafka)?.start_all(kafka)?;
    create_volume(kafka, "payments-0")?;
    reader.follow("certificates.md#Start a cluster with cert-manager")?;
    kafka.apply(include_str!("../../../../kubernetes/cert-manager-client.yaml"))?;
    reader.run("kubectl wait pod billing --for=jsonpath='{.status.phase}'=Succeeded --timeout=5m\n", "")?;
    reader.run("helm uninstall payments; kubectl kraftlet remove payments --confirm\n", "is removed")
}
