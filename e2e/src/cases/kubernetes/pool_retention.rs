//! A pool keeps its retention by a variable, while the line for all pools gets shorter.

use anyhow::{Context, Result};

use crate::cases::kubernetes::from_git::expect_formed;
use crate::kubernetes::kafka::KafkaPods;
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
