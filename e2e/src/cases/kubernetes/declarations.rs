//! Topics by `helm upgrade`, and SCRAM users by a Secret, as the guides describe them. Only the mount restarts pods.

use std::fs;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;

use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::guides::clients::with_password;
use crate::cases::kubernetes::old_records::{FAST_CHECKS, OldRecord};
use crate::cases::kubernetes::page_reader::PageReader;
use crate::cases::kubernetes::pool_retention::approve;
use crate::kubernetes::KAFKA_VERSION;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::{APPLICATION, CLIENT_PROPERTIES, java_command};
use crate::wait;

/// The default keeps a record of ten days.
const TWENTY_DAYS: &str = "settings: {properties: {all: {log.retention.hours: 480}}}";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[FAST_CHECKS, TWENTY_DAYS])?;
    expect_formed(kafka)?;
    let reader = PageReader::new(kafka)?;
    reader.follow("how-to/sasl.md#SCRAM")?;

    let uids = || kafka.pods.iter().map(|pod| kafka.uid(pod)).collect::<Result<Vec<_>>>();
    let before = uids()?;
    reader.follow("how-to/topics-and-companions.md#Create a topic")?;
    existing_topic(kafka, &reader)?;
    users(kafka, &reader)?;
    kafka.context.verify("no pod has restarted", uids()? == before)
}

/// Each commit adds a compacted topic, and the ACL of a producer that is already retrying.
pub(super) fn topics_before_acls(kafka: &mut KafkaPods<'_>) -> Result<()> {
    const COMMITS: usize = 20;
    const CLASS: &str = "RetryingProducer";
    kafka.install_chart(&[&kafka.values_for_application()])?;

    let testbed = kafka.context.testbed;
    let classes = testbed.release(KAFKA_VERSION)?.compile_program(&testbed.cache, CLASS)?;
    let class = BASE64_STANDARD.encode(fs::read(classes.join(format!("{CLASS}.class")))?);
    let script = format!("echo {class} | /bin/busybox base64 -d > /tmp/{CLASS}.class && exec \"$@\"");
    let count = COMMITS.to_string();
    let producer = java_command(CLASS, &[CLIENT_PROPERTIES, &count]);
    kafka.start_pod_with_sidecar(APPLICATION, &[&["bash", "-c", &script, "-"], producer.as_slice()].concat())?;
    let expect_line = |line: String| {
        kafka.context.eventually(&line, || {
            let log = kafka.kubectl(&["logs", APPLICATION, "-c", APPLICATION])?;
            wait::holds(log.lines().any(|found| found == line), || log)
        })
    };

    for last in 0..COMMITS {
        expect_line(format!("denied table-{last}"))?;
        let names = Vec::from_iter((0..=last).map(|number| format!("table-{number}")));
        let topics =
            Vec::from_iter(names.iter().map(|name| json!({"name": name, "config": {"cleanup.policy": "compact"}})));
        let entry = json!({"namespace": kafka.namespace, "serviceAccount": APPLICATION, "produce": names});
        kafka.upgrade_chart(&[&json!({"settings": {"topics": topics, "clients": {"allow": [entry]}}}).to_string()])?;
        expect_line(format!("written table-{last}"))?;
    }

    let described = kafka.run_tool("events-0", "topics", "--describe --topic 'table-.*'")?;
    let compacted = described.matches("cleanup.policy=compact").count();
    kafka.context.verify_observed("every topic is compacted", compacted == COMMITS, described)
}

fn existing_topic(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let record = OldRecord::write(kafka)?;
    let topic = &record.topic;
    let entry = |days: u64| {
        format!(
            "settings: {{topics: [{{name: {topic}, partitions: 2, config: {{retention.ms: {}}}}}]}}",
            days * 86_400_000
        )
    };
    let expect_status = |want: &str| {
        kafka.context.eventually(&format!("status has {want:?}"), || reader.run("kubectl kraftlet status\n", want))
    };
    let by_hand = |value: &str| {
        kafka.run_tool("events-0", "configs", &format!("--alter --topic {topic} --add-config retention.ms={value}"))
    };
    let expect_topic = |want: &str| {
        let found = kafka.run_tool("events-1", "topics", &format!("--describe --topic {topic}"))?;
        kafka.context.verify_observed(
            &format!("the topic has {want}"),
            found.contains(want) && found.contains("PartitionCount: 2"),
            found,
        )
    };

    let refusal = kafka
        .upgrade_chart(&[&entry(1).replace("retention.ms", "retention.days")])
        .err()
        .context("a wrong key is admitted")?;
    kafka.context.verify_observed("a wrong key is refused", refusal.to_string().contains("have no config"), refusal)?;

    kafka.upgrade_chart(&[&entry(1)])?;
    expect_status("topics: 0 of 1 applied...from 20d to 1d deletes records")?;
    for days in [30, 365] {
        kafka.upgrade_chart(&[&entry(days)])?;
        expect_status("topics: 1 of 1 applied")?;
    }
    expect_topic("retention.ms=31536000000")?;
    reader.run("helm rollback events\n", "")?;
    expect_status("topics: 0 of 1 applied...from 365d to 30d deletes records")?;
    kafka.upgrade_chart(&["settings: {topics: []}"])?;
    kafka.upgrade_chart(&[&entry(30)])?;
    approve(kafka)?;
    expect_status("topics: 1 of 1 applied")?;
    expect_topic("retention.ms=2592000000")?;

    by_hand("1000000000")?;
    expect_status("topics: 0 of 1 applied...stays 1000000000")?;
    by_hand("-1")?;
    kafka.upgrade_chart(&[&entry(1)])?;
    expect_status("topics: 0 of 1 applied...from unlimited to 1d")?;
    record.verify_kept()?;

    approve(kafka)?;
    record.expect_deleted()
}

fn users(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let expect_login = |user: &str, password: &str, want: bool| {
        let commands =
            with_password(user, password, "topics --list").replace(".kafka.svc", &format!(".{}.svc", kafka.namespace));
        kafka.context.eventually(&format!("{user} logs in with {password}: {want}"), || {
            let result = reader.run(&commands, "").map_err(|error| format!("{error:#}"));
            let is_rejected = result.as_ref().is_err_and(|error| error.contains("invalid credentials"));
            wait::holds(if want { result.is_ok() } else { is_rejected }, || format!("{result:?}"))
        })
    };
    let save = |file: &str| {
        reader.run(
            &format!("kubectl get secret kafka-users -o go-template='{{{{.data.reports | base64decode}}}}' > {file}\n"),
            "",
        )
    };

    kafka.run_tool("events-0", "configs", "--alter --user tool --add-config 'SCRAM-SHA-512=[password=by-hand]'")?;
    save("old")?;
    expect_login("reports", "$(cat old)", true)?;

    reader.follow("how-to/sasl.md#Create a user, or change a password")?;
    save("new")?;
    expect_login("reports", "$(cat new)", true)?;
    expect_login("reports", "$(cat old)", false)?;

    reader.follow("how-to/sasl.md#Remove a SCRAM user")?;
    expect_login("reports", "$(cat new)", false)?;
    expect_login("tool", "by-hand", true)
}
