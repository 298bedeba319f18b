//! Judges a retention in pods by a record that is dated ten days back.

use anyhow::Result;
use serde_json::json;

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::java_command;
use crate::wait;

/// By default, Kafka checks the retention after 30 s, and then every five minutes.
pub(super) const FAST_CHECKS: &str =
    "settings: {properties: {all: {log.initial.task.delay.ms: 3000, log.retention.check.interval.ms: 500}}}";

pub(super) struct OldRecord<'a> {
    kafka: &'a KafkaPods<'a>,
    pub topic: String,
    /// The file with which a client connects from `events-0`.
    pub properties: &'static str,
}

impl<'a> OldRecord<'a> {
    /// Its new topic has no retention of its own.
    pub(super) fn write(kafka: &'a KafkaPods<'a>) -> Result<Self> {
        let record = Self { kafka, topic: new_topic(), properties: "/run/kraftlet/client.properties" };
        record.client(&["backdate", &record.topic])?;
        Ok(record)
    }

    /// First waits until Kafka has deleted a record that has expired. That needs the cleanup policy `delete`.
    pub(super) fn verify_kept(&self) -> Result<()> {
        let expired = new_topic();
        self.client(&["backdate", &expired, "1000"])?;
        self.verify_outlives(&expired)
    }

    /// The same after a move of its only replica to this broker.
    pub(super) fn verify_kept_on(&self, broker: u32) -> Result<()> {
        let expired = new_topic();
        self.client(&["backdate", &expired, "-1"])?;

        let partitions =
            [&self.topic, &expired].map(|topic| json!({"topic": topic, "partition": 0, "replicas": [broker]}));
        let plan = json!({"version": 1, "partitions": partitions});
        self.kafka.in_kafka("events-0", &format!("echo '{plan}' > /tmp/moves.json"))?;
        let reassign = |step| {
            self.kafka.run_tool(
                "events-0",
                "reassign-partitions",
                &format!("--reassignment-json-file /tmp/moves.json {step}"),
            )
        };
        reassign("--execute")?;
        self.kafka.context.eventually("both records are on the other broker", || {
            let report = reassign("--verify")?;
            wait::holds(report.matches("is completed").count() == 2, || report)
        })?;

        self.kafka.run_tool(
            "events-0",
            "configs",
            &format!("--alter --topic {expired} --add-config retention.ms=1000"),
        )?;
        self.verify_outlives(&expired)
    }

    fn verify_outlives(&self, expired: &str) -> Result<()> {
        wait::until("Kafka deletes an expired record", || wait::holds(self.count(expired)? == 0, String::new))?;

        let count = wait::until("the topic has a leader", || self.count(&self.topic))?;
        self.kafka.context.verify_observed("the ten-day-old record is there", count == 1, count)
    }

    pub(super) fn expect_deleted(&self) -> Result<()> {
        let claim = "as a control, the ten-day-old record is deleted";
        self.kafka.context.eventually(claim, || wait::holds(self.count(&self.topic)? == 0, String::new))
    }

    fn count(&self, topic: &str) -> Result<u32> {
        Ok(self.client(&["count", topic])?.lines().last().unwrap_or_default().parse()?)
    }

    /// Runs a command of `ClusterClient`.
    pub(super) fn client(&self, arguments: &[&str]) -> Result<String> {
        let java = java_command("ClusterClient", &[self.properties]);
        self.kafka.kubectl(&[&["exec", "events-0", "-c", "kafka", "--"], &java[..], arguments].concat())
    }
}

fn new_topic() -> String {
    format!("old-{:08x}", fastrand::u32(..))
}
