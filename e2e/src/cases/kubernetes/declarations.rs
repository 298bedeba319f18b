//! Topics by `helm upgrade`, and SCRAM users by a Secret, as the guides describe them. Only the mount restarts pods.

use anyhow::{Context, Result};

use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::guides::clients::with_password;
use crate::cases::kubernetes::old_records::{FAST_CHECKS, OldRecord};
use crate::cases::kubernetes::page_reader::PageReader;
use crate::cases::kubernetes::pool_retention::approve;
use crate::kubernetes::kafka::KafkaPods;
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
