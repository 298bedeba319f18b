//! Follows the guide to plain Kafka, its way back, and then the guide to its end.

use anyhow::Result;

use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::old_records::{FAST_CHECKS, OldRecord};
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::chart::BUSY_MACHINE;
use crate::kubernetes::kafka::KafkaPods;

const GUIDE: &str = "how-to/leave.md";

/// Kafka then starts only with the volumes that kraftlet adds, or with those of the guide.
const READ_ONLY_ROOT: &str = "securityContext: {readOnlyRootFilesystem: true}";

pub(crate) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[BUSY_MACHINE, FAST_CHECKS, READ_ONLY_ROOT])?;
    expect_formed(kafka)?;

    // The files of the running pods lack this line.
    kafka.upgrade_chart(&["settings: {properties: {all: {log.retention.hours: 720}}}"])?;
    let reader = PageReader::new(kafka)?;
    kafka.context.eventually("the line is applied", || {
        reader.run("kubectl kraftlet status", "properties: ... runtime, in force")
    })?;
    let mut record = OldRecord::write(kafka)?;
    record.client(&["round-trip", "orders", "100"])?;

    reader.follow(&format!("{GUIDE}#1. Copy the files of each node"))?;
    // On the way back, the last broker has no controller, and waits until the kubelet kills it.
    let start = read_page(&format!("{GUIDE}#2. Start Kafka without kraftlet"))?;
    reader.follow_text(&start.replace("terminationGracePeriodSeconds: 300", "terminationGracePeriodSeconds: 30"))?;
    reader.follow(&format!("{GUIDE}#If Kafka does not start"))?;
    kafka.expect_healthy()?;

    // These pods have just started.
    let copy = read_page(&format!("{GUIDE}#1. Copy the files of each node"))?;
    reader.follow_text(&copy.replace("kubectl kraftlet restart", "true"))?;
    reader.follow(&format!("{GUIDE}#2. Start Kafka without kraftlet"))?;
    reader.follow(&format!("{GUIDE}#3. Take the objects from Helm"))?;
    kafka.scale_to_zero("webhook")?;
    kafka.scale_to_zero("signer")?;
    kafka.kubectl(&["delete", "pod", "events-2"])?;
    kafka.expect_ready()?;
    let added = kafka.kubectl(&["get", "pods", "-o=jsonpath={.items[*].spec.initContainers[*].name}"])?;
    kafka.context.verify_observed("the pods have only Kafka", added.is_empty(), &added)?;

    record.properties = "/mnt/plain/events-0.client.properties";
    record.client(&["in-sync", "orders", "3", "240"])?;
    record.client(&["consume", "orders", "100"])?;
    record.verify_kept()
}
