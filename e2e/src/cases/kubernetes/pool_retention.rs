//! Rollbacks, reinstallations and new pools in pods, judged by records that are dated ten days back.

use anyhow::Result;

use crate::cases::approvals::printed_approval;
use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::old_records::{FAST_CHECKS, OldRecord};
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volume;
use crate::wait;

const MONTH: &str = "settings: {properties: {all: {log.retention.hours: 720}}}";

/// An extension, its rollback, a reinstallation with the older values, and then one commit that cuts and pins.
pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let older_values = ["replicas: 1", FAST_CHECKS];
    kafka.install_chart(&older_values)?;
    expect_formed(kafka)?;
    kafka.upgrade_chart(&[MONTH])?;
    expect_status(kafka, "at runtime, in force")?;
    let [pinned, other] = [OldRecord::write(kafka)?, OldRecord::write(kafka)?];

    let reader = PageReader::new(kafka)?;
    reader.run("helm rollback events\n", "deletes records")?;
    expect_held(kafka)?;
    other.verify_kept()?;

    let uid = kafka.uid("events-0")?;
    reader.run("helm get values events -o yaml > older.yaml && helm uninstall events --wait\n", "")?;
    reader.run("helm install events manifests/kafka -f older.yaml\n", "")?;
    kafka.context.eventually("the pod is a new one", || wait::holds(kafka.uid("events-0")? != uid, String::new))?;
    kafka.expect_ready()?;
    let approval = expect_held(kafka)?;
    other.verify_kept()?;

    let pin = format!("{{name: {}, config: {{retention.ms: 2592000000}}}}", pinned.topic);
    kafka.upgrade_chart(&[&format!("settings: {{topics: [{pin}], approvals: [{approval}]}}")])?;
    other.expect_deleted()?;
    pinned.verify_kept()?;

    kafka.upgrade_chart(&["settings: {topics: []}"])?;
    let cut = read_page("how-to/topics-and-companions.md#Cut the retention of a topic")?;
    reader.follow_text(&cut.replace("payments", &pinned.topic))?;
    pinned.expect_deleted()
}

/// The running pool has its retention from `envFrom`, which the webhook cannot see.
pub(super) fn new_pool(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["create", "configmap", "retention", "--from-literal=KAFKA_LOG_RETENTION_HOURS=720"])?;
    let old_pool = "{roles: [broker, controller], envFrom: [{configMapRef: {name: retention}}]}";
    kafka.install_chart(&["replicas: 1", FAST_CHECKS, &format!("pools: [{old_pool}]")])?;
    expect_formed(kafka)?;
    create_volume(kafka, "events-new-0")?;
    let record = OldRecord::write(kafka)?;

    kafka
        .upgrade_chart(&[&format!("pools: [{old_pool}, {{name: new, roles: [broker], nodeIds: {{first: 1000}}}}]")])?;
    kafka.kubectl(&["rollout", "status", "statefulset", "events-new", "--timeout=10m"])?;
    record.verify_kept_on(1000)?;

    approve(kafka)?;
    record.expect_deleted()
}

/// Commits the approval that `status` prints.
pub(super) fn approve(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.upgrade_chart(&[&format!("settings: {{approvals: [{}]}}", expect_held(kafka)?)]).map(drop)
}

/// Returns the approval.
fn expect_held(kafka: &KafkaPods<'_>) -> Result<String> {
    Ok(printed_approval(&expect_status(kafka, "add this entry to `approvals`")?)?.to_owned())
}

fn expect_status(kafka: &KafkaPods<'_>, want: &str) -> Result<String> {
    let status = kafka.context.eventually(&format!("the status has {want:?}"), || {
        let status = kafka.run_plugin(&["status"])?.stdout;
        wait::holds(status.contains(want), || status.clone()).map(|()| status)
    })?;
    kafka.context.note(&status);
    Ok(status)
}
