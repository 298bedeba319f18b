//! A pool keeps its retention by a variable, while the line for all pools gets shorter, or another pool is added.

use anyhow::{Context, Result};

use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::old_records::{FAST_CHECKS, OldRecord};
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volume;
use crate::wait;

const MONTH: &str = "settings: {properties: {all: {log.retention.hours: 720}}}";
const VARIABLE: &str = "env: [{name: KAFKA_LOG_RETENTION_HOURS, value: '720'}]";

/// The size shows when a broker has got this commit.
const DAY: &str = "settings: {properties: {all: {log.retention.hours: 24, message.max.bytes: 3000000}}}";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[MONTH])?;
    expect_formed(kafka)?;

    expect_refused(kafka, "the line with the variable", &[DAY, VARIABLE])?;
    kafka.upgrade_chart(&[VARIABLE])?;
    expect_refused(kafka, "the line during the rollout", &[DAY])?;

    kafka.kubectl(&["rollout", "status", "statefulset", "events", "--timeout=10m"])?;
    kafka.upgrade_chart(&[DAY])?;
    kafka.pods.iter().try_for_each(|pod| expect_month(kafka, pod))
}

/// Under `compact`, a variable of one day deletes nothing. It must be gone before the policy gets `delete`.
pub(super) fn changed_variable(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let compact = "settings: {properties: {all: {log.cleanup.policy: compact}}}";
    let delete = &compact.replace("compact", "'compact,delete'");
    let [day, unlimited] = &["24", "-1"].map(|hours| VARIABLE.replace("720", hours));
    let as_line = &format!("env: []\n{}", MONTH.replace("720", "-1"));
    kafka.install_chart(&["replicas: 1", FAST_CHECKS, compact, day])?;
    expect_formed(kafka)?;
    let record = OldRecord::write(kafka)?;

    expect_refused(kafka, "the policy with a changed variable", &[delete, unlimited])?;
    expect_refused(kafka, "the policy with a variable that becomes a line", &[delete, as_line])?;

    // The finalizer keeps the outdated pod.
    let finalizers = |list| format!(r#"-p={{"metadata": {{"finalizers": [{list}]}}}}"#);
    kafka.kubectl(&["patch", "pod", "events-0", "--type=merge", &finalizers(r#""example.com/hold""#)])?;
    let uid = kafka.uid("events-0")?;
    kafka.upgrade_chart(&[as_line])?;
    expect_refused(kafka, "the policy during the rollout", &[delete])?;
    kafka.kubectl(&["patch", "pod", "events-0", "--type=merge", &finalizers("")])?;

    kafka.expect_replaced("events-0", &uid)?;
    kafka.upgrade_chart(&[delete])?;
    record.verify_kept()?;

    let cut = read_page("how-to/topics-and-companions.md#Cut the retention of a topic")?;
    PageReader::new(kafka)?.follow_text(&cut.replace("payments", &record.topic))?;
    record.expect_deleted()
}

/// Takes both ways out of the refusal, with an old record on the new broker.
pub(super) fn new_pool(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let old_pool = format!("{{roles: [broker, controller], {VARIABLE}}}");
    let with_new_pool =
        |env: &str| format!("pools: [{old_pool}, {{name: new, roles: [broker], nodeIds: {{first: 1000}}, {env}}}]");
    kafka.install_chart(&["replicas: 1", FAST_CHECKS, &format!("pools: [{old_pool}]")])?;
    expect_formed(kafka)?;
    create_volume(kafka, "events-new-0")?;
    let record = OldRecord::write(kafka)?;

    let refusal = kafka.upgrade_chart(&[&with_new_pool("")]).err().context("the new pool is admitted")?.to_string();
    let has_ways_out =
        ["720", "168"].iter().all(|hours| refusal.contains(&format!("KAFKA_LOG_RETENTION_HOURS={hours}")));
    kafka.context.verify_observed("the refusal names both variables", has_ways_out, &refusal)?;

    kafka.upgrade_chart(&[&with_new_pool(VARIABLE)])?;
    kafka.kubectl(&["rollout", "status", "statefulset", "events-new", "--timeout=10m"])?;
    record.verify_kept_on(1000)?;

    kafka.upgrade_chart(&[&with_new_pool(&VARIABLE.replace("720", "168"))])?;
    record.expect_deleted()
}

fn expect_refused(kafka: &KafkaPods<'_>, change: &str, values: &[&str]) -> Result<()> {
    let refusal = kafka.upgrade_chart(values).err().with_context(|| format!("{change} is admitted"))?.to_string();
    kafka.context.verify_observed(&format!("{change} is refused"), refusal.contains("wait for the rollout"), &refusal)
}

fn expect_month(kafka: &KafkaPods<'_>, pod: &str) -> Result<()> {
    let arguments = format!("--describe --all --broker {}", pod.trim_start_matches("events-"));
    let configs = kafka.context.eventually(&format!("{pod} has the commit"), || {
        let configs = kafka.run_tool(pod, "configs", &arguments)?;
        wait::holds(configs.contains(" message.max.bytes=3000000"), || configs.clone())?;
        Ok(configs)
    })?;

    let has_month = configs.contains(" log.retention.hours=720") && configs.contains(" log.retention.ms=null");
    kafka.context.verify_observed(&format!("Kafka of {pod} reports a retention of a month"), has_month, &configs)
}
